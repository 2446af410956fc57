#include "region/services/pubsub/key_events.h"

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>

namespace atolldb::pubsub {

namespace {

// The position of a letter is its bit in EventFlags, on disk and on the wire: never reorder.
constexpr BytesView kEventLetters = "g$lshzxetdnKE";
constexpr uint32_t letter_bit(char letter) { return 1U << kEventLetters.find(letter); }
constexpr uint32_t kBitsOfLetterA = letter_bit('n') - 1, kBitsOfClasses = letter_bit('K') - 1;
constexpr BytesView kKeyspace = "__keyspace@", kKeyevent = "__keyevent@", kAfterDatabase = "__:";

struct EventName {
  BytesView name;
  uint32_t flag;
  constexpr EventName(BytesView text, char letter) : name(text), flag(letter_bit(letter)) {}
};
// The order is that of KeyEvent.
constexpr auto kEventNames = std::to_array<EventName>({
    {"new", 'n'},
    {"set", '$'},
    {"incrby", '$'},
    {"sadd", 's'},
    {"srem", 's'},
    {"hset", 'h'},
    {"hincrby", 'h'},
    {"hexpire", 'h'},
    {"hpersist", 'h'},
    {"hdel", 'h'},
    {"hexpired", 'h'},
    {"zadd", 'z'},
    {"zincr", 'z'},
    {"zrem", 'z'},
    {"lpush", 'l'},
    {"rpush", 'l'},
    {"linsert", 'l'},
    {"lset", 'l'},
    {"lpop", 'l'},
    {"rpop", 'l'},
    {"lrem", 'l'},
    {"xgroup-create", 't'},
    {"xgroup-setid", 't'},
    {"xgroup-createconsumer", 't'},
    {"xgroup-delconsumer", 't'},
    {"xgroup-destroy", 't'},
    {"xadd", 't'},
    {"xdel", 't'},
    {"expire", 'g'},
    {"persist", 'g'},
    {"del", 'g'},
    {"expired", 'x'},
});
static_assert(kEventNames.size() == static_cast<size_t>(KeyEvent::expired) + 1);
static_assert(kEventNames.size() == 8 * sizeof(KeyEvents), "each bit that a peer may send has a name");

struct MergedNames {
  BytesView names;  // Each name stands between two spaces.
  const char* instead;
};
constexpr auto kMergedNames = std::to_array<MergedNames>({
    {" append setrange setbit pfadd ", "'set'"},
    {" incrbyfloat ", "'incrby'"},
    {" hincrbyfloat ", "'hincrby'"},
    {" spop ", "'srem'"},
    {" sinterstore sunionstore sdiffstore ", "'sadd'"},
    {" zpopmin zpopmax zremrangebyscore zremrangebyrank zremrangebylex ", "'zrem'"},
    {" zinterstore zunionstore zdiffstore zrangestore georadiusstore geosearchstore ", "'zadd'"},
    {" ltrim ", "'lpop', 'rpop' and 'lrem'"},
    {" xtrim ", "'xdel'"},
    {" rename_from move_from ", "'del'"},
    {" rename_to move_to copy_to restore sortstore ",
     "the write of the key's type, such as 'set' or 'rpush'"},
    {" xsetid keymiss ", nullptr},
});

Bytes event_channel(BytesView kind, KeyView key, BytesView rest) {
  return Bytes(kind).append(std::to_string(key.database())).append(kAfterDatabase).append(rest);
}

BytesView after_database(BytesView channel) {
  const size_t at = channel.find(kAfterDatabase);
  return at == BytesView::npos ? BytesView() : channel.substr(at + kAfterDatabase.size());
}

}  // namespace

Result<EventFlags> EventFlags::parse(BytesView letters) {
  EventFlags flags;
  for (const char letter : letters) {
    if (letter == 'm') return {Errc::invalid, "reads cause no events, so leave out the class 'm'"};
    if (letter != 'A' && kEventLetters.find(letter) == BytesView::npos)
      return {Errc::invalid,
              "found an unknown class of events, expected letters of 'A" + Bytes(kEventLetters) + "'"};
    flags.bits |= letter == 'A' ? kBitsOfLetterA : letter_bit(letter);
  }
  return flags;
}

std::string EventFlags::letters() const {
  const bool has_all = (bits & kBitsOfLetterA) == kBitsOfLetterA;
  std::string out = has_all ? "A" : "";
  for (const char letter : kEventLetters.substr(has_all ? kEventLetters.find('n') : 0))
    if (has(letter)) out.push_back(letter);
  return out;
}

bool EventFlags::has(char letter) const { return (bits & letter_bit(letter)) != 0; }

bool EventFlags::selects(KeyEvent event) const {
  return (bits & kEventNames[static_cast<size_t>(event)].flag) != 0;
}

bool EventFlags::selects_any(KeyEvents events) const {
  for (uint32_t left = events.bits; left != 0; left &= left - 1)
    if (selects(static_cast<KeyEvent>(std::countr_zero(left)))) return true;
  return false;
}

bool EventFlags::publish_any() const { return (bits & kBitsOfClasses) != 0 && (bits & ~kBitsOfClasses) != 0; }

void each_notification(EventFlags flags, KeyView key, KeyEvents events,
                       const std::function<void(Message&&)>& send) {
  for (uint8_t i = 0; !events.empty(); events.remove(KeyEvent{i++})) {
    if (!events.has(KeyEvent{i}) || !flags.selects(KeyEvent{i})) continue;
    const BytesView name = kEventNames[i].name;
    if (flags.has('K')) send({Kind::channel, event_channel(kKeyspace, key, key.bytes()), Bytes(name)});
    if (flags.has('E')) send({Kind::channel, event_channel(kKeyevent, key, name), Bytes(key.bytes())});
  }
}

KeyView notified_key(const Message& message) {
  const BytesView channel = message.channel, number = channel.substr(channel.find('@') + 1);
  uint8_t database = 0;
  std::from_chars(number.data(), number.data() + number.size(), database);
  return {channel.starts_with(kKeyspace) ? after_database(channel) : BytesView(message.payload),
          static_cast<uint8_t>(database % kDatabases)};
}

bool may_match_events(BytesView pattern) {
  const BytesView literal = pattern.substr(0, pattern.find_first_of("*?[\\"));
  return literal.starts_with(kEventChannelPrefix) || kEventChannelPrefix.starts_with(literal);
}

std::optional<std::string> why_never_notified(BytesView name) {
  if (!name.starts_with(kKeyevent)) return std::nullopt;
  const Bytes event(after_database(name)), word = " " + event + " ";
  const auto* merged = std::ranges::find_if(
      kMergedNames, [&](const MergedNames& one) { return one.names.find(word) != BytesView::npos; });
  if (merged == kMergedNames.end()) return std::nullopt;
  return "the event '" + event +
         "' is never published, because events name changes of data and not commands" +
         (merged->instead != nullptr ? std::string("; subscribe to ") + merged->instead : "");
}

}  // namespace atolldb::pubsub

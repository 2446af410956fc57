#include "tools/atoll/transfer/redis/key_reader.h"

#include <thread>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/redis/portion_reader.h"

namespace atolldb::tools::migration {
namespace {

// An exact size costs the server a walk through the key, so one pipeline measures no more than this exactly.
constexpr uint64_t kMeasuredBytesMax = 8u << 20;
// An estimate rests on five items. A key with more items than that takes more memory than this.
constexpr uint64_t kEstimateIsExactBytes = 128;
constexpr uint64_t kReplyOverheadBytes = 48;
// The size that is assumed for each key of a server that does not tell sizes.
constexpr uint64_t kGuessedBytes = 32u << 10;
constexpr int kBreaksMax = 3;
// A cache that fills has almost no free memory just before its first eviction. The reader waits for that
// eviction, so that it does not cause it.
constexpr int kFillingPausesMax = 50;
constexpr std::chrono::milliseconds kFillingPause(100);

}  // namespace

Status KeyReader::read(std::span<const size_t> indexes, const KeyVisitor& visit) {
  std::vector<Wanted> all;
  all.reserve(indexes.size());
  for (const size_t index : indexes) all.push_back({index, kGuessedBytes});
  if (!server_.tells_sizes()) return read_measured(all, visit);
  if (Status estimated = measure(all, false); !estimated) return estimated;
  for (Batch rest = all; !rest.empty();) {
    const Batch group = take_within(rest, kMeasuredBytesMax);
    rest = rest.subspan(group.size());
    if (Status measured = measure(group, true); !measured) return measured;
    if (Status visited = read_measured(group, visit); !visited) return visited;
  }
  return ok();
}

// The result always has the first key.
KeyReader::Batch KeyReader::take_within(Batch keys, uint64_t bytes) {
  size_t count = 0;
  for (uint64_t sum = 0; count < keys.size(); ++count) {
    sum += keys[count].bytes + kReplyOverheadBytes;
    if (sum > bytes && count > 0) break;
  }
  return keys.first(count);
}

Status KeyReader::measure(Batch keys, bool is_exact) {
  std::vector<Wanted*> asked;
  for (Wanted& key : keys)
    if (!is_exact || key.bytes > kEstimateIsExactBytes) asked.push_back(&key);
  if (asked.empty()) return ok();
  const auto replies = server_.ask([&](Connection& connection) {
    connection.queue({"SELECT", std::to_string(database_)});
    for (const Wanted* key : asked)
      connection.queue({"MEMORY", "USAGE", names_[key->index], "SAMPLES", is_exact ? "0" : "5"});
  });
  if (!replies) return replies.error();
  for (size_t i = 0; i < asked.size(); ++i)
    asked[i]->bytes = static_cast<uint64_t>(parse_integer((*replies)[1 + i].text).value_or(0));
  return ok();
}

Status KeyReader::read_measured(Batch keys, const KeyVisitor& visit) {
  for (int breaks = 0, pauses = 0; !keys.empty();) {
    if (Status asked = server_.ask_free_memory(); !asked) return asked;
    const bool may_fill = server_.limits().is_nearly_full();
    const auto portions = read_if_large(keys.front());
    if (!portions) {
      if (!may_fill || portions.error().code != Errc::refused || ++pauses > kFillingPausesMax)
        return portions.error();
      std::this_thread::sleep_for(kFillingPause);
      continue;
    }
    const bool may_batch =
        !portions->has_value() && (server_.tells_sizes() || server_.limits().has_room_for_all_keys());
    const Batch batch = may_batch ? take_within(keys, server_.limits().batch_bytes()) : keys.first(1);
    const auto arrived = dump(batch, *portions, visit);
    if (!arrived) return arrived.error();
    if (*arrived) {
      keys = keys.subspan(batch.size());
      breaks = 0;
      continue;
    }
    // A server that answers again at once may have an output limit that it does not reveal.
    if (const auto back = server_.ask([](Connection&) {}); !back) return back.error();
    if (batch.size() > 1 && server_.limits().lower()) continue;
    if (++breaks == kBreaksMax) return undeliverable(batch.front());
  }
  return ok();
}

// A DUMP is often much smaller than its key, so it is worth a try at a limit that only closes the connection.
Result<std::optional<Bytes>> KeyReader::read_if_large(const Wanted& key) {
  const uint64_t room = server_.limits().reply_bytes_max();
  const bool may_be_dumped = may_evict_ || key.bytes <= room;
  if (!server_.tells_sizes() || (may_be_dumped && key.bytes <= server_.limits().output_bytes_max()))
    return std::optional<Bytes>();
  auto portions = read_in_portions(server_, database_, names_[key.index], key.bytes);
  if (portions) return std::optional(std::move(*portions));
  if (portions.error().code != Errc::refused) return portions.error();
  if (may_be_dumped) return std::optional<Bytes>();
  return {Errc::refused,
          "found " + std::to_string(key.bytes) + " bytes in the key " +
              rdb::Entry{database_, names_[key.index]}.text() + ", expected at most " + std::to_string(room) +
              ": a larger reply could take " + server_.address().text() +
              " beyond its maxmemory, where it evicts keys or refuses writes. The key cannot be read in "
              "portions (" +
              portions.error().message +
              "). Raise maxmemory, import from a replica or an RDB file, or pass --allow-eviction."};
}

Result<bool> KeyReader::dump(Batch keys, const std::optional<Bytes>& portions, const KeyVisitor& visit) {
  bool is_exact = false;
  const auto replies = server_.ask(
      [&](Connection& connection) {
        is_exact = server_.has_exact_times();
        connection.queue({"SELECT", std::to_string(database_)});
        for (const Wanted& key : keys) {
          connection.queue({portions ? "TYPE" : "DUMP", names_[key.index]});
          connection.queue({is_exact ? "PEXPIRETIME" : "PTTL", names_[key.index]});
        }
        connection.queue({"INFO", "commandstats"});
      },
      Server::OnBreak::fail);
  if (!replies) return server_.has_broken() ? Result<bool>(false) : replies.error();
  // After SWAPDB, the replies may come from another database than the keys that were read before.
  if (Status same = server_.check_swaps(Info(replies->back().text)); !same) return same.error();
  const uint64_t base_ms = is_exact ? 0 : wall_now_ms();
  for (size_t i = 0; i < keys.size(); ++i) {
    const Reply& payload = (*replies)[1 + 2 * i];
    const int64_t time = parse_integer((*replies)[2 + 2 * i].text).value_or(kNoKey - 1);
    if (time < kNoKey || (!payload.is_null() && payload.text.empty()))
      return strange_reply(server_.address(), "DUMP or PTTL");
    const bool exists = !payload.is_null() && time != kNoKey;
    const uint64_t until_ms = !exists || time == kNoTtl ? 0 : base_ms + static_cast<uint64_t>(time);
    const rdb::Entry entry{database_, names_[keys[i].index], until_ms};
    const Bytes& content = portions ? *portions : payload.text;
    if (Status visited = visit(keys[i].index, entry, exists ? BytesView(content) : BytesView()); !visited)
      return visited.error();
  }
  return true;
}

Error KeyReader::undeliverable(const Wanted& key) const {
  return {Errc::refused,
          server_.address().text() + " has closed the connection " + std::to_string(kBreaksMax) +
              " times instead of sending the key " + rdb::Entry{database_, names_[key.index]}.text() +
              ", which probably exceeds its client-output-buffer-limit or maxmemory-clients. Raise that "
              "limit, or import an RDB file."};
}

}  // namespace atolldb::tools::migration

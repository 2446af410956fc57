// Replicas that do what expiry_lockstep.py says, a line a step, and answer with what they found. One replica
// stands for a region, as in the model.

#include <algorithm>
#include <iostream>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <vector>

#include "crdt/encoding/codec.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/replica.h"
#include "crdt/types/counters/counters.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/sets/sets.h"
#include "crdt/types/strings/strings.h"
#include "tests/crdt/map_rows.h"

using namespace atolldb;
using namespace atolldb::crdt;

namespace {

const Placement kPlacement{{1, 2}, 1};
constexpr const char* kKeep = "keep";

// And the baselines of deleted totals that wait in them.
class NotingRows final : public MapRows {
 public:
  void note_old_baselines(BytesView row_key, uint64_t which) override { noted[Bytes(row_key)] = which; }
  std::map<Bytes, uint64_t> noted, gathered;
};

struct Region {
  explicit Region(uint16_t node)
      : actor{NodeNumber{node}, 1, 1}, replica(PartitionId{0}, kPlacement, rows, kClearedAtOnceMax) {}
  NotingRows rows;
  Actor actor;
  Replica replica;
};

struct Replicas {
  std::vector<std::unique_ptr<Region>> regions;
  std::vector<Delta> deltas;
  std::map<std::string, NamedContext> contexts;
};

uint64_t deadline_of(const std::string& word) { return word == "never" ? kNever : std::stoull(word); }
std::string text_of(uint64_t until_ms) { return until_ms == kNever ? "never" : std::to_string(until_ms); }

Result<Mutation> mutate(Replicas& all, Replica& replica, const std::string& kind, const Bytes& key,
                        std::istream& line, const std::string& until, const Dot& dot, Hlc hlc) {
  std::string arg, more;
  line >> arg >> more;
  if (kind == "set") return strings::set(replica, key, arg, dot, hlc);
  if (kind == "set_ctx") return strings::set_with_context(replica, key, arg, all.contexts.at(more), dot, hlc);
  if (kind == "delete") return replica.del(key, dot, hlc);
  if (kind == "add") return counters::add(replica, key, std::stoll(arg), dot, hlc);
  if (kind == "sadd") return sets::add(replica, key, {arg}, dot, hlc);
  if (kind == "srem") return sets::remove(replica, key, {arg}, dot, hlc);
  if (kind == "hset") return maps::set(replica, key, {{arg, more}}, dot, hlc);
  if (kind == "hdel") return maps::remove(replica, key, {arg}, dot, hlc);
  if (kind == "hadd") return maps::add(replica, key, arg, std::stoll(more), dot, hlc);
  if (kind == "expire") return crdt::set_deadline(replica, key, deadline_of(until), dot, hlc);
  return {Errc::invalid, "no such write: " + kind};
}

// write REGION KEY NOW COUNTER KIND UNTIL ARGUMENTS; removals have the kind "remove".
std::string write(Replicas& all, std::istream& line) {
  size_t region = 0;
  std::string key, kind, until;
  uint64_t now = 0, counter = 0;
  line >> region >> key >> now >> counter >> kind >> until;
  const bool is_conditional = kind.ends_with("_nx");
  if (is_conditional) kind.resize(kind.size() - 3);
  Region& at = *all.regions.at(region);
  const Dot dot{at.actor, counter};
  at.replica.set_time(now);
  Delta delta;
  delta.key = Key(key);
  delta.dots.insert(dot);
  if (kind == "remove") {
    Expired expired = crdt::remove_expired(at.replica, delta.key, dot);
    if (expired.delta) delta = std::move(*expired.delta);
  } else {
    const Hlc hlc{Hlc::from_wall(now).value + counter};
    Result<Mutation> done = mutate(all, at.replica, kind, Bytes(key), line, until, dot, hlc);
    if (!done && done.error().code != Errc::wrong_type) return "error " + done.error().message;
    if (!done || !done->delta) return "nothing";
    delta = std::move(*done->delta);
    if (is_conditional) crdt::spare_expired(at.replica, delta);
    if (kind != "expire")
      crdt::date(at.replica, delta, until == kKeep ? std::nullopt : std::optional(deadline_of(until)),
                 kind == "set_ctx");
  }
  Result<Delta> read = decode_delta(encode(delta));
  if (!read) return "error " + read.error().message;
  if (encode(*read) != encode(delta)) return "error a delta that is read has other bytes";
  at.replica.apply(*read);
  all.deltas.push_back(std::move(*read));
  return "done";
}

// deliver REGION DELTAS...
std::string deliver(Replicas& all, std::istream& line) {
  size_t region = 0, number = 0;
  line >> region;
  std::optional<Delta> delta;
  while (line >> number) delta = delta ? coalesce(*delta, all.deltas.at(number)) : all.deltas.at(number);
  const Result<Delta> read = decode_delta(encode(*delta));
  if (!read) return "error " + read.error().message;
  all.regions.at(region)->replica.apply(*read);
  return "done";
}

// exchange RECEIVER SENDER
std::string exchange(Replicas& all, std::istream& line) {
  size_t receiver = 0, sender = 0;
  line >> receiver >> sender;
  Replica& from = all.regions.at(sender)->replica;
  Replica& to = all.regions.at(receiver)->replica;
  const Replica::Scan scan = from.begin_scan();
  to.begin_pull(scan.clock);
  Bytes cursor;
  for (bool last = false; !last;) {
    const Replica::Chunk chunk = from.scan(scan.number, cursor, 64);
    const Result<bool> received = to.receive(cursor, chunk);
    if (!received) return "error " + received.error().message;
    last = *received;
    cursor = chunk.next;
  }
  from.end_scan(scan.number);
  return "done";
}

std::string joined(std::vector<std::string> words) {
  std::ranges::sort(words);
  std::string out;
  for (const std::string& word : words) out += (out.empty() ? "" : ",") + word;
  return out.empty() ? "-" : out;
}

// read REGION KEY NOW: type, value, deadline, siblings, journal records
std::string read(Replicas& all, std::istream& line) {
  size_t region = 0;
  std::string key;
  uint64_t now = 0;
  line >> region >> key >> now;
  Replica& replica = all.regions.at(region)->replica;
  replica.set_time(now);
  const Key name{BytesView(key)};
  std::string type = "none", value = "-";
  size_t siblings = 0;
  const Result<strings::Shown> shown = strings::read(replica, name);
  if (!shown) return "error " + shown.error().message;
  if (shown->type == Type::string) {
    type = "string";
    value = shown->value;
    siblings = strings::siblings(replica, name)->values.size();
  } else if (shown->type == Type::set) {
    type = "set";
    value = joined(sets::members(replica, name, {}, 100)->elements);
  } else if (shown->type == Type::map) {
    type = "map";
    const Result<maps::Fields> fields = maps::fields(replica, name, {}, 100, 1 << 20);
    std::vector<std::string> words;
    for (const auto& [field, held] : fields->fields) words.push_back(field + "=" + held);
    value = joined(std::move(words));
  }
  if (replica.type(name) != shown->type) return "error the type alone is another one";
  const Life life = crdt::life_of(replica, name);
  const size_t records = crdt::conflicts_at(replica, name, journal_place()).size();
  return type + " " + value + " " + (life.present ? text_of(life.until_ms) : "absent") + " " +
         std::to_string(siblings) + " " + std::to_string(records);
}

// gather REGION, collect REGION: baselines of deleted totals
void gather(Region& region) {
  region.rows.noted.merge(region.rows.gathered);
  region.rows.gathered = std::exchange(region.rows.noted, {});
}
void collect(Region& region) {
  for (const auto& [row_key, which] : std::exchange(region.rows.gathered, {}))
    region.replica.drop_baselines(row_key, which);
}

std::string answer(Replicas& all, std::istream& line) {
  std::string word;
  line >> word;
  if (word == "write") return write(all, line);
  if (word == "deliver") return deliver(all, line);
  if (word == "exchange") return exchange(all, line);
  if (word == "read") return read(all, line);
  size_t region = 0;
  line >> region;
  if (word == "begin") {  // with so many regions
    all = {};
    for (size_t node = 1; node <= region; ++node)
      all.regions.push_back(std::make_unique<Region>(static_cast<uint16_t>(node)));
  } else if (word == "left") {
    return std::to_string(all.regions.at(region)->rows.rows.size());
  } else if (word == "gather") {
    gather(*all.regions.at(region));
  } else if (word == "collect") {
    collect(*all.regions.at(region));
  } else if (word == "restart") {
    line >> all.regions.at(region)->actor.start;
  } else if (word == "context") {  // REGION KEY NOW NUMBER
    std::string key, number;
    uint64_t now = 0;
    line >> key >> now >> number;
    all.regions.at(region)->replica.set_time(now);
    all.contexts[number] = strings::siblings(all.regions.at(region)->replica, Key(BytesView(key)))->context;
  } else {
    return "error no such step: " + word;
  }
  return "done";
}

}  // namespace

int main() {
  Replicas all;
  for (std::string line; std::getline(std::cin, line);) {
    std::istringstream words(line);
    std::cout << answer(all, words) << std::endl;
  }
}

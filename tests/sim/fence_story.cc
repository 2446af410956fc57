#include "tests/sim/fence_story.h"

#include <algorithm>
#include <array>
#include <deque>

#include "crdt/bits/extent.h"
#include "region/request/request_receipt.h"
#include "tests/sim/extent_history.h"
#include "tests/sim/fence_oracle.h"
#include "tests/sim/redis_client.h"
#include "tests/sim/run.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

using region::Op;
using region::Outcome;
using region::Request;
using region::Response;

// The load of the change feed writes to the cache, too.
constexpr uint8_t kSessionDatabase = 8, kCacheDatabase = 9;
constexpr uint64_t kStoryShareBytes = 80U << 10;

// In these commands, # stands for the key, and @ for the word of a write.
struct CollectionCommands {
  const char *add, *read;
};
constexpr auto kStoryCollections = std::to_array<CollectionCommands>({{"HSET # @ 1", "HKEYS #"},
                                                                      {"HINCRBY # @ 1", "HKEYS #"},
                                                                      {"SADD # @", "SMEMBERS #"},
                                                                      {"ZINCRBY # 1 @", "ZRANGE # 0 -1"},
                                                                      {"RPUSH # @", "LRANGE # 0 -1"},
                                                                      {"XADD # * f @", "XRANGE # - +"}});

class FenceStory {
 public:
  FenceStory(World& world, const Plan& plan, const Faults& faults)
      : world_(world), plan_(plan), faults_(faults), dice_(plan.seed ^ 0x66656e636573) {
    // The checkers of plain operations leave keys that begin with "g" alone.
    for (const char* name : {"g{f}source", "g{f}target", "g:session"})
      subjects_.push_back({.key = Key(name, kSessionDatabase)});
    subjects_.push_back({.key = Key("g:flags", kSessionDatabase), .is_bitmap = true});
    subjects_.push_back({.key = Key("g:visit", kSessionDatabase), .may_vanish = true});
    subjects_.push_back({.key = Key("g:entry", kCacheDatabase), .may_vanish = true});
    for (const Key& key : {Key("g:basket", kSessionDatabase), Key("g:object", kCacheDatabase)})
      subjects_.push_back({.key = key,
                           .may_vanish = key.database() == kCacheDatabase,
                           .collection = &kStoryCollections.at(dice_.below(kStoryCollections.size()))});
    world_.facts().on_update = std::bind_front(&FenceStory::note, this);
    for (Subject& subject : subjects_)
      for (uint64_t bursts = 1 + dice_.below(6); bursts > 0; --bursts) plan_burst(subject);
    const uint64_t shares = world_.topology().cache_bytes_max(kCacheDatabase) / kStoryShareBytes;
    for (uint64_t i = 0; i < 40 * shares; ++i) world_.at(any_time(), [this] { fill_cache(); });
    if (dice_.chance(1, 4)) world_.at(any_time(), [this] { change_settings(); });
    if (dice_.chance(1, 3)) world_.at(any_time(), [this] { overflow_fences(); });
    world_.at(kPlanBegins, [this] { sample(); });
  }
  FenceStory(const FenceStory&) = delete;
  FenceStory& operator=(const FenceStory&) = delete;
  ~FenceStory() { world_.facts().on_update = {}; }

  Verdict finish() {
    std::optional<std::string> wrong;
    const auto is_clean = [&] {
      wrong = what_fails([this] {
        expect(world_.converged() && world_.serving(), "the replicas do not converge");
        for (uint32_t i = 0; i < world_.machines(); ++i)
          if (is_member(i)) expect_clean(i);
      });
      return !wrong;
    };
    world_.run_until(is_clean, kConvergenceBound, Duration::seconds(2));
    is_over_ = true;
    if (wrong) verdict_.fail(*wrong);
    for (const Subject& subject : subjects_)
      for (uint32_t i = 0; i < world_.machines(); ++i)
        if (is_member(i)) judge_end(subject, i);
    for (const Subject& subject : subjects_) judge_content(subject);
    return verdict_;
  }

 private:
  // A reply does not name its update, which is one of the updates that the region has made meanwhile.
  struct Ack : Response {
    std::vector<Dot> candidates;
  };
  struct Subject {
    Key key;
    bool is_bitmap = false;
    bool may_vanish = false;  // The key gets short TTLs, or lies in the cache.
    const CollectionCommands* collection = nullptr;
    FenceOracle oracle = {};
    // Each acknowledged write has a word or a bit with its own number, and its candidates.
    std::map<uint32_t, std::vector<Dot>> writes = {};
    std::set<uint32_t> appends = {};  // These writes are APPEND commands.
    // These updates may contain a delete. An update that creates a key and deletes it again clears nothing.
    std::set<Dot> deletes = {};
  };

  static Bytes word(uint32_t number) { return "<" + std::to_string(number) + ">"; }
  static uint32_t bit(uint32_t number) { return number + number % 3 * 40'000; }
  Instant any_time() {
    return kPlanBegins + Duration{static_cast<int64_t>(dice_.below((plan_.ends - kPlanBegins).ns))};
  }
  PartitionId partition_of(const Subject& subject) const {
    return world_.topology().placement.place(subject.key).partition;
  }
  bool is_member(uint32_t machine) const {
    return world_.serves(machine) && world_.belongs(machine) && !faults_.absent(world_.region_of(machine));
  }
  std::optional<uint32_t> any_machine() {
    const auto at = static_cast<uint32_t>(dice_.below(plan_.world.regions));
    if (faults_.absent(at)) return std::nullopt;
    const std::vector<uint32_t> machines = world_.known_to_clients(at);
    return machines.empty() ? std::nullopt : std::optional(machines[dice_.below(machines.size())]);
  }
  void trace(uint32_t machine, const std::string& line) {
    world_.on_line(world_.now(), machine, LogLevel::info, line);
  }

  void note(const Update& update, const crdt::Delta& delta) {
    for (const crdt::Part& part : delta.parts)
      for (const crdt::KeyFence& fence : part.key_fences)
        for (Subject& subject : subjects_)
          if (fence.is_range() && subject.key.database() == kCacheDatabase) {
            world_.probes().hit(Probe::range_fenced);
            subject.oracle.note_range(fence.stamp);
          }
    for (const auto& [key, parts] : delta.sections())
      if (const auto subject = std::ranges::find(subjects_, key, &Subject::key); subject != subjects_.end()) {
        subject->oracle.note(world_, update, parts);
        trace(update.machine, "update " + to_string(update.dot) + " of " + subject->key.bytes() +
                                  (subject->oracle.is_winning_delete(update.dot) ? " leaves a fence" : ""));
      }
  }

  // -- Clients and the operator

  // The writes of a burst are about as far apart as the regions.
  void plan_burst(Subject& subject) {
    const Instant begins = any_time();
    for (uint64_t left = 2 + dice_.below(4); left > 0; --left)
      world_.at(std::min(plan_.ends, begins + Duration::millis(static_cast<int64_t>(dice_.below(250)))),
                [this, &subject] { dice_.chance(1, 4) ? remove(subject) : write(subject); });
  }

  void send(Request request, const std::function<void(const Ack&)>& on_done) {
    const std::optional<uint32_t> machine = any_machine();
    if (!machine) return;
    if (has_weak_writes_ && (request.op == Op::set || request.op == Op::del) && dice_.chance(1, 2))
      request.w = 1;
    request.by_user = region::should_guard(request, region::Guarding::all) && dice_.chance(2, 3);
    const std::string name = info_of(request.op).name + (" " + request.key.bytes().substr(0, 20)) + " " +
                             (request.op == Op::bitfield
                                  ? word(numbers_)
                                  : request.value.substr(0, std::min<size_t>(request.value.find('\r'), 30))) +
                             (request.w == 1 ? " weak" : "");
    const Bytes key = request.key.bytes();
    const size_t first = world_.facts().updates().size();
    world_.request(*machine, std::move(request), [=, this, at = *machine](const Response* response) {
      if (response == nullptr) return;
      trace(at, name + " -> " + response->message);
      Ack ack{*response, {}};
      for (const uint32_t index : world_.facts().of_key(key))
        if (const Update& update = world_.facts().updates()[index];
            index >= first && update.region == world_.region_of(at))
          ack.candidates.push_back(update.dot);
      if (ack.outcome == Outcome::done) on_done(ack);
    });
  }

  region::Expiry any_ttl(const Subject& subject) {
    return {region::Expiry::Kind::in, 1 + dice_.below(4'000) + (subject.may_vanish ? 0 : 100'000'000'000)};
  }

  void write(Subject& subject) {
    const uint32_t number = ++numbers_;
    Request request{.op = Op::set, .key = subject.key, .value = word(number)};
    const uint64_t choice = dice_.below(10);
    if (choice == 0) {
      request = {.op = Op::expire, .key = subject.key, .expiry = any_ttl(subject)};
    } else if (choice == 1) {
      request = transaction(subject, "PERSIST " + subject.key.bytes());
    } else if (subject.collection != nullptr) {
      request = transaction(subject, spell(subject.collection->add, subject, number));
    } else if (subject.is_bitmap) {
      request = bit_request(subject.key.bytes(), bit(number), true);
      request.key = subject.key;
    } else if (choice < 4) {
      request.op = Op::append;
      if (dice_.chance(1, 3)) request.value.append(crdt::kWholeStringBytesMax, '.');
    } else {
      if (choice < 6)
        request.condition = choice == 4 ? region::Condition::absent : region::Condition::present;
      if (dice_.chance(1, 2)) request.expiry = any_ttl(subject);
    }
    if (request.op == Op::append) subject.appends.insert(number);
    send(std::move(request), [number, choice, &subject](const Ack& response) {
      if (choice > 1) subject.writes[number] = response.candidates;
    });
  }

  static Bytes spell(Bytes command, const Subject& subject, uint32_t number) {
    if (const size_t at = command.find('@'); at != Bytes::npos) command.replace(at, 1, word(number));
    return command.replace(command.find('#'), 1, subject.key.bytes());
  }

  static Request transaction(const Subject& subject, const Bytes& commands) {
    return {.op = Op::transaction, .key = subject.key, .value = commands + "\r\n"};
  }

  void remove(Subject& subject) {
    const Bytes& name = subject.key.bytes();
    const uint64_t choice = dice_.below(6);
    const auto expect_win = [this, &subject](const Ack& reply) { judge_delete(subject, reply); };
    const auto if_reply_is = [expect_win](const char* success) {
      return [=](const Ack& response) {
        if (response.values.at(0).starts_with(success)) expect_win(response);
      };
    };
    if (choice < 3 && &subject == &subjects_.front() && plan_.world.by_slots) {
      send(transaction(subject, "RENAME " + name + " " + subjects_[1].key.bytes()), if_reply_is("+OK"));
    } else if (choice == 0 && subject.collection == nullptr) {
      send({.op = Op::getdel, .key = subject.key}, [expect_win](const Ack& response) {
        if (response.found) expect_win(response);
      });
    } else if (choice == 1) {
      send(transaction(subject, "EXPIRE " + name + " -1"), if_reply_is(":1"));
    } else if (choice == 3 && !subject.is_bitmap) {
      const uint32_t number = ++numbers_;
      const char* refill = subject.collection != nullptr ? subject.collection->add : "SET # @";
      send(transaction(subject, "DEL " + name + "\r\n" + spell(refill, subject, number)),
           [=, &subject](const Ack& response) {
             expect_win(response);
             subject.writes[number] = response.candidates;
           });
    } else {
      send({.op = Op::del, .key = subject.key}, expect_win);
    }
  }

  void fill_cache() {
    static constexpr std::array kCommands{"SET # ",           "SETEX # 9 ",  "APPEND # ",
                                          "HSET # a 1 b ",    "SADD # a ",   "ZADD # 1 ",
                                          "RPUSH # a ",       "XADD # * a ", "HINCRBY # n 1\nHSET # a ",
                                          "INCR #\nPFADD #s "};
    const uint64_t number = dice_.below(8 * kCommands.size() * plan_.world.partitions);
    Bytes lines = kCommands.at(number % kCommands.size());
    for (size_t at = lines.find('#'); at != Bytes::npos; at = lines.find('#'))
      lines.replace(at, 1, "g:page" + std::to_string(number));
    lines += word(++numbers_).append(2'000 + dice_.below(5'000), 'x');
    if (const std::optional<uint32_t> machine = any_machine())
      client_.send(*machine, "SELECT " + std::to_string(kCacheDatabase) + "\n" + lines,
                   [](const RedisReply&) {});
  }

  // The fences of these long keys exceed four shares of a whole database, so ranges have to replace them.
  void overflow_fences() {
    for (size_t i = 0; i < kOverflowKeys; ++i)
      send({.op = Op::del,
            .key = Key("g:" + std::to_string(i) + Bytes(kOverflowKeyBytes, '.'), kCacheDatabase)},
           [](const Ack&) {});
  }

  // The cache shrinks, and the other database loses its setting. Earlier deletes must still win.
  void change_settings() {
    if (world_.revision().moves() || world_.revision().changes_regions()) return;
    topology::Topology file = world_.revision().target();
    file.databases = {{kCacheDatabase, file.cache_bytes_max(kCacheDatabase) / 5 * 4, true}};
    has_changed_settings_ = true;
    if (world_.apply(file, dice_.next())) trace(0, "the settings of the databases change");
  }

  // -- The judge

  void judge_delete(Subject& subject, const Ack& ack) {
    subject.deletes.insert(ack.candidates.begin(), ack.candidates.end());
    const bool wins = std::ranges::any_of(ack.candidates,
                                          std::bind_front(&FenceOracle::is_winning_delete, &subject.oracle));
    if (wins) world_.probes().hit(Probe::fence_left);
    was_one_region_ |= present_regions(world_.revision().file).size() < 2;
    if (!wins && !was_one_region_ && !(has_changed_settings_ && subject.key.database() == kSessionDatabase))
      verdict_.fail("the delete at " + std::to_string(world_.now().ns / 1'000'000) + " ms of " +
                    subject.key.bytes() + " leaves no fence");
  }

  // Returns the dots of the visible strings, or nothing if the machine has no readable replica.
  std::optional<std::set<Dot>> read_siblings(const Subject& subject, uint32_t machine) {
    const auto found = nlohmann::json::parse(world_.ask(machine, Op::inspect, subject.key), nullptr, false);
    if (!found.contains("siblings") || found["replica"] != true) return std::nullopt;
    std::set<Dot> dots;
    for (const auto& sibling : found["siblings"])
      for (const uint32_t index : world_.facts().of_key(subject.key.bytes()))
        if (const Dot& dot = world_.facts().updates()[index].dot; sibling["dot"] == to_string(dot))
          dots.insert(dot);
    return dots;
  }

  void judge_shown(const Subject& subject, const std::string& where, const Dot& dot,
                   const crdt::DotSet& had) {
    ++verdict_.judged;
    if (const Update* missed = subject.oracle.find_missed_delete(dot, had))
      verdict_.fail(where + " shows " + to_string(dot) + " of " + subject.key.bytes() + " at " +
                    std::to_string(world_.now().ns / 1'000'000) + " ms, whose writer lacked the delete " +
                    to_string(missed->dot));
  }

  void sample() {
    if (is_over_) return;
    world_.at(world_.now() + Duration::millis(100), [this] { sample(); });
    was_one_region_ |= present_regions(world_.revision().file).size() < 2;
    const auto machine = static_cast<uint32_t>(dice_.below(world_.machines()));
    const Subject& subject = subjects_[dice_.below(subjects_.size())];
    const Facts& facts = world_.facts();
    if (!is_member(machine) || facts.ahead(machine, partition_of(subject))) return;
    // In its own region, a conditional write is logged long before it is merged.
    crdt::DotSet merged;
    for (const uint32_t index : facts.of_key(subject.key.bytes()))
      if (const Update& update = facts.updates()[index];
          facts.synced(machine, update.partition).contains(update.dot) &&
          facts.had(machine, update.partition).contains(update.dot) &&
          (!update.conditional || update.region != world_.region_of(machine)))
        merged.insert(update.dot);
    for (const Dot& dot : read_siblings(subject, machine).value_or(std::set<Dot>()))
      judge_shown(subject, world_.name(machine), dot, merged);
  }

  void judge_end(const Subject& subject, uint32_t machine) {
    const std::optional<std::set<Dot>> siblings = read_siblings(subject, machine);
    if (!siblings) return;
    const crdt::DotSet& had = world_.facts().had(machine, partition_of(subject));
    had_in_end_[partition_of(subject)].join(had);
    for (const Dot& dot : *siblings) judge_shown(subject, world_.name(machine), dot, had);
    for (const uint32_t index : world_.facts().of_key(subject.key.bytes()))
      if (const Dot& dot = world_.facts().updates()[index].dot; !subject.may_vanish && had.contains(dot) &&
                                                                subject.oracle.must_stay(dot) &&
                                                                !siblings->contains(dot))
        verdict_.fail(world_.name(machine) + " has lost " + to_string(dot) + " of " + subject.key.bytes() +
                      ", whose writer had all deletes");
  }

  // A collection or a string in extents consists of many writes, and each of them has to follow the deletes.
  void judge_content(const Subject& subject) {
    const auto value = std::make_shared<std::optional<Bytes>>();
    const auto has_read = [&] {
      if (!*value && subject.collection == nullptr)
        send({.op = Op::get, .key = subject.key}, [value](const Ack& r) { *value = r.value; });
      else if (!*value)
        send(transaction(subject, spell(subject.collection->read, subject, 0)),
             [value](const Ack& r) { *value = r.values.at(0); });
      return value->has_value();
    };
    if (!world_.run_until(has_read, kConvergenceBound, Duration::millis(50)))
      verdict_.fail(subject.key.bytes() + " cannot be read after the faults have ended");
    const Bytes shown = value->value_or("");
    std::set<Dot> shown_appends;
    for (const auto& [number, candidates] : subject.writes)
      if (subject.appends.contains(number) && shown.find(word(number)) != Bytes::npos)
        shown_appends.insert(candidates.begin(), candidates.end());
    const auto lacks_delete = [&](const Dot& dot) {
      return subject.oracle.find_missed_delete(dot, had_in_end_[partition_of(subject)], shown_appends) !=
             nullptr;
    };
    const auto must_show = [&](const Dot& dot) {
      return subject.collection != nullptr && !subject.may_vanish && !subject.deletes.contains(dot) &&
             subject.oracle.follows_all_clears(dot) && had_in_end_[partition_of(subject)].contains(dot);
    };
    for (const auto& [number, candidates] : subject.writes) {
      const bool is_shown = subject.is_bitmap ? crdt::BitField{.offset = bit(number)}.read(shown) == 1
                                              : shown.find(word(number)) != Bytes::npos;
      if (is_shown && std::ranges::all_of(candidates, lacks_delete))
        verdict_.fail(subject.key.bytes() + " contains the write " + word(number) +
                      ", whose writer lacked a delete");
      if (!is_shown && !candidates.empty() && std::ranges::all_of(candidates, must_show))
        verdict_.fail(subject.key.bytes() + " has lost the write " + word(number) +
                      ", whose writer had all deletes");
    }
  }

  void expect_clean(uint32_t machine) {
    std::map<uint8_t, uint64_t> stored;
    std::set<Bytes> long_keys;
    uint64_t fenced = 0;
    const bool is_intact = world_.walk_rows(machine, [&](BytesView row_key, BytesView row) {
      const auto parts = crdt::parse_row_key(row_key);
      if (!parts || (parts->key.database() != kSessionDatabase && parts->key.database() != kCacheDatabase))
        return;
      if (is_reply_record(parts->key)) return;
      uint64_t bytes = crdt::digest_of_row(row_key, parts->name.tag, row).value_or(crdt::RowDigest()).bytes;
      if (bytes > 0 && crdt::is_of_long_key(row_key) && long_keys.emplace(parts->prefix).second)
        bytes += crdt::size_in_fingerprint(parts->key.bytes());
      stored[parts->key.database()] += bytes;
      if (parts->name == crdt::fence_row() && !crdt::decode_stored(parts->name, row).key_fences.empty())
        ++fenced;
    });
    if (!is_intact) return;
    const auto status = nlohmann::json::parse(world_.ask(machine, Op::status));
    const auto has = [&](uint64_t count) { return world_.name(machine) + " has " + std::to_string(count); };
    if (status.at("evicted") > 0) world_.probes().hit(Probe::key_evicted);
    expect(status.at("fences_dropped") == 0, world_.name(machine) + " has dropped fences without need");
    // A fence waits for all regions, and for the nodes that an operator keeps out of their rings. A clock
    // that was ahead can add half a minute.
    if (has_right_clocks(plan_) && !faults_.awaits_lost_region() &&
        std::ranges::none_of(world_.revision().out, &topology::OutNode::by_hand))
      expect(fenced == 0 && status.at("fenced_keys") == 0,
             has(fenced) + " keys with fences, and reports " + status.at("fenced_keys").dump());
    // The pools of the nodes add up to the size of the cache, but overlap while a preferred node does not
    // lead.
    const topology::Topology& file = world_.revision().file;
    const uint64_t size = file.cache_bytes_max(kCacheDatabase),
                   overlap = (size - file.cache_share(kCacheDatabase)) / 2;
    expect(stored[kCacheDatabase] <= size + overlap, has(stored[kCacheDatabase]) + " bytes in a cache");
    for (const auto& database : status.at("databases"))
      if (const uint8_t number = database.at("number");
          number == kSessionDatabase || number == kCacheDatabase)
        expect(database.at("bytes") == stored[number],
               has(stored[number]) + " bytes, and reports " + database.dump());
  }

  World& world_;
  const Plan& plan_;
  const Faults& faults_;
  Prng dice_;
  const bool has_weak_writes_ = dice_.chance(1, 3);
  RedisClient client_{world_};
  std::deque<Subject> subjects_;
  std::map<PartitionId, crdt::DotSet> had_in_end_;
  uint32_t numbers_ = 0;
  bool was_one_region_ = false, has_changed_settings_ = false, is_over_ = false;
  Verdict verdict_{"fences"};
};

}  // namespace

void plan_fence_story(Plan& plan) {
  const uint64_t shares =
      make_topology(plan.world).placement.is_whole(kCacheDatabase) ? 1 : plan.world.partitions;
  plan.world.databases = {{kSessionDatabase, 0, true}, {kCacheDatabase, shares * kStoryShareBytes, true}};
}

std::function<Verdict()> begin_fence_story(World& world, const Plan& plan, const Faults& faults) {
  return [story = std::make_shared<FenceStory>(world, plan, faults)] { return story->finish(); };
}

}  // namespace atolldb::sim

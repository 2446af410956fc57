#include "tests/sim/stream_story.h"

#include <algorithm>

#include "crdt/types/streams/stream_items.h"
#include "tests/sim/redis_client.h"
#include "tests/sim/run.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {

namespace {

constexpr uint32_t kStoryRegions = 3;

Instant moment_between(const Plan& plan, uint64_t first_percent, uint64_t last_percent, Prng& dice) {
  const auto share = static_cast<int64_t>(Span{1'000 * first_percent, 1'000 * last_percent}.draw(dice));
  return kPlanBegins + Duration{(plan.ends - kPlanBegins).ns / 100'000 * share};
}

class StreamStory {
 public:
  StreamStory(World& world, const Plan& plan, const Faults& faults)
      : world_(world), plan_(plan), faults_(faults), dice_(plan.seed ^ 0x73747265), client_(world) {
    world_.at(kPlanBegins, [this] { start_readers(); });
    sometimes(18, 0, 100, [this] { add_some(jobs_, any_region()); });
    sometimes(8, 0, 100, [this, writer = any_region()] { add_some(log_, writer); });
    sometimes(8, 0, 100, [this] { add_reused([](const RedisReply&) {}); });
    sometimes(2, 20, 90, [this] { add_reused([this](const RedisReply&) { clear_reused(); }); });
    sometimes(6, 20, 100, [this] { claim(everywhere_, any_region()); });
    sometimes(8, 20, 100, [this] { claim(moving_, faults_.absent(doomed_) ? heir_ : doomed_); });
    sometimes(1, 30, 90, [this] { add(jobs_, other_, [this] { rewind(); }); });
    // The last entry to arrive is late, and has to wake a reader by itself.
    world_.at(plan.ends, [this] { add(jobs_, other_, [this] { add(jobs_, heir_); }); });
    sometimes(6, 0, 100, [this] { write_other_types(any_region()); });
  }

  Verdict finish() {
    has_final_regions_ = true;
    const auto wrong = what_fails([this] {
      settle();
      judge_additions(jobs_);
      judge_additions(log_);
      for (uint32_t region = 0; region < plan_.world.regions; ++region)
        if (!faults_.absent(region)) judge_follower(region);
      for (Group* group : {&everywhere_, &moving_, &rewound_, &of_reused_}) judge_group(*group);
      judge_other_types();
    });
    if (wrong) verdict_.fail(*wrong);
    return verdict_;
  }

 private:
  // The value of an entry's only field is unique.
  struct Entry {
    Bytes id, value;
    bool operator==(const Entry&) const = default;
  };
  struct Addition {
    Bytes key;
    uint32_t region = 0;
    RedisReply reply = {};
  };
  struct Group {
    Bytes key, name;
    bool delivers_once = false;  // in each region
    std::set<std::pair<uint32_t, Bytes>> delivered = {};
    std::map<Bytes, Instant> processed = {};  // for each value, when its last XACK ended
    Instant owed_from{0};                     // A rewind asks for all entries again.
  };
  struct Field {
    Bytes name;
    bool is_short_lived = false;
  };

  // A reader that has missed its wake-up is woken when its node repeats the wait, a second later. A read
  // whose frame was lost in the last fault ends with its timeout of five seconds, and is then sent again.
  static constexpr Duration kWokenWithin = Duration::seconds(5);

  static std::vector<Entry> entries_in(const RedisReply& reply) {
    std::vector<Entry> entries;
    for (size_t i = 1; i + 1 < reply.words.size(); ++i)
      if (reply.words[i] == "field") entries.push_back({reply.words[i - 1], reply.words[i + 1]});
    return entries;
  }
  static Bytes read_command(const Group& group, const Bytes& consumer, const Bytes& options) {
    return "XREADGROUP GROUP " + group.name + " " + consumer + options + " STREAMS " + group.key + " >";
  }

  // -- Sending

  uint32_t any_region() { return static_cast<uint32_t>(dice_.below(plan_.world.regions)); }
  void later(std::function<void()> step) { world_.at(world_.now() + Duration::millis(200), std::move(step)); }
  void sometimes(int times, uint64_t first_percent, uint64_t last_percent,
                 const std::function<void()>& step) {
    while (times-- > 0)
      world_.at(moment_between(plan_, first_percent, last_percent, dice_), std::function(step));
  }

  // The clients of a lost region end with its nodes. A join may found a region even after the faults.
  void send(uint32_t region, const Bytes& command, OnRedisReply then) {
    std::vector<uint32_t> running;
    for (uint32_t i = 0; i < plan_.world.nodes; ++i)
      if (world_.running(world_.machine(region, i))) running.push_back(world_.machine(region, i));
    if (running.empty() && (has_final_regions_ ? faults_.absent(region) : faults_.lost(region))) return;
    // A removed node refuses clients, and runs on if a lost region keeps the topology change from ending.
    if (world_.now() > plan_.ends)
      std::erase_if(running,
                    [this](uint32_t i) { return world_.revision().file.find(world_.node(i)) == nullptr; });
    const uint32_t machine =
        running.empty() ? world_.machine(region, 0) : running[dice_.below(running.size())];
    const size_t weight = command.find(" BLOCK 0 ") == Bytes::npos ? 1 : 0;
    awaited_ += weight;
    client_.send(machine, command,
                 [this, machine, command, weight, then = std::move(then)](const RedisReply& reply) {
                   awaited_ -= weight;
                   last_reply_ = world_.now();
                   Bytes line = command + " -> " + reply.error;
                   for (const Bytes& word : reply.words) line.append(word).append(" ");
                   world_.on_line(world_.now(), machine, LogLevel::info, line);
                   then(reply);
                 });
  }

  // Sends one command on `key`, at times within a script or a transaction.
  void send_in_any_form(uint32_t region, const Bytes& key, Bytes command, OnRedisReply then) {
    const uint64_t form = dice_.below(8);
    if (form == 0) command = "MULTI\n" + command + "\nEXEC";
    if (form == 1) command = "EVAL \"return redis.call(unpack(ARGV))\" 1 " + key + " " + command;
    send(region, command, std::move(then));
  }

  RedisReply call(const Bytes& command) {
    const auto reply = std::make_shared<RedisReply>();
    send(heir_, command, [reply](const RedisReply& got) { *reply = got; });
    world_.run_until([this] { return awaited_ == 0; }, Duration::seconds(30), Duration::millis(1));
    expect(reply->is_done(), command + " fails after the faults have ended: " + reply->error);
    return *reply;
  }

  // -- Writers

  Bytes new_value() { return "v" + std::to_string(++values_); }

  void add(const Bytes& key, uint32_t region, const std::function<void()>& then = {}) {
    const Bytes value = new_value();
    Addition& addition = additions_[value] = {key, region};
    send_in_any_form(region, key, "XADD " + key + " * field " + value,
                     [&addition, then](const RedisReply& reply) {
                       addition.reply = reply;
                       if (then) then();
                     });
  }
  // Simultaneous additions can share a batch.
  void add_some(const Bytes& key, uint32_t region) {
    for (int left = dice_.chance(1, 4) ? 3 : 1; left > 0; --left) add(key, region);
  }

  void add_reused(OnRedisReply then) {
    send(other_, "XADD " + reused_ + " MAXLEN 5 1-* field " + new_value(), std::move(then));
  }
  void clear_reused() {
    const bool expires = has_right_clocks(plan_) && dice_.chance(1, 2);
    send(other_, expires ? "PEXPIRE " + reused_ + " 20" : "DEL " + reused_, [](const RedisReply&) {});
  }

  void rewind() {
    send(heir_, "XGROUP SETID " + jobs_ + " " + rewound_.name + " 0",
         [this, began = world_.now()](const RedisReply& reply) {
           if (reply.is_done()) rewound_.owed_from = began;
         });
  }

  // Calls `note` if the write is sure to survive.
  void write(uint32_t region, const Bytes& command, std::function<void()> note) {
    send(region, command, [this, region, note = std::move(note)](const RedisReply& reply) {
      if (reply.is_done() && (region == heir_ || region == other_)) note();
    });
  }

  void write_other_types(uint32_t region) {
    const Field field{new_value(), has_right_clocks(plan_) && dice_.chance(1, 2)};
    const uint64_t score = *scores_.insert(1 + dice_.below(1'000));
    write(region, "PFADD g:visitors " + field.name, [this, field] { visitors_ += " " + field.name; });
    write(region, "ZADD g:scores GT " + std::to_string(score) + " best",
          [this, score] { high_score_ = std::max(high_score_, score); });
    // A pipeline relies on ordered connections between nodes, which seeds with datagrams do not have.
    send(region, "HSET g:fields " + field.name + " x", [this, region, field](const RedisReply& reply) {
      if (!reply.is_done()) return;
      const Bytes seconds = field.is_short_lived ? "1" : "100000";
      write(region, "HEXPIRE g:fields " + seconds + " FIELDS 1 " + field.name,
            [this, field] { fields_.push_back(field); });
    });
  }

  // -- Readers

  void start_readers() {
    for (uint32_t region = 0; region < plan_.world.regions; ++region) {
      follow(region);
      consume(everywhere_, region);
    }
    for (const uint32_t region : {heir_, other_}) consume(rewound_, region);
    consume(of_reused_, heir_);
    create(moving_, [this] {
      for (int consumer = 0; consumer < 2; ++consumer) consume(moving_, doomed_);
      take_over();
    });
  }

  void take_over() {
    if (!faults_.absent(doomed_) && world_.now() < plan_.ends) return later([this] { take_over(); });
    for (int consumer = 0; consumer < 2; ++consumer) consume(moving_, heir_);
  }

  // Only one region creates groups, because concurrent creations may deliver entries again.
  void create(const Group& group, const std::function<void()>& then) {
    send(heir_, "XGROUP CREATE " + group.key + " " + group.name + " 0 MKSTREAM",
         [then](const RedisReply&) { then(); });
  }

  // In the end all readers wait without a timeout, so only a wake-up lets them go on.
  Bytes read_options() {
    const bool is_timed = world_.now() < plan_.ends && dice_.chance(1, 4);
    return " COUNT " + std::to_string(1 + dice_.below(8)) + (is_timed ? " BLOCK 300" : " BLOCK 0");
  }

  void follow(uint32_t region) {
    const Bytes last = followed_[region].empty() ? "0" : followed_[region].back().id;
    send(region, "XREAD" + read_options() + " STREAMS " + log_ + " " + last,
         [this, region](const RedisReply& reply) {
           std::ranges::move(entries_in(reply), std::back_inserter(followed_[region]));
           reply.is_done() ? follow(region) : later([this, region] { follow(region); });
         });
  }

  void consume(Group& group, uint32_t region) {
    const Bytes consumer = "c" + std::to_string(dice_.below(3));
    send(region, read_command(group, consumer, read_options()),
         [this, &group, region](const RedisReply& reply) {
           const auto go_on = [this, &group, region] { consume(group, region); };
           const auto pause = [this, go_on] { later(go_on); };
           if (reply.error.starts_with("-NOGROUP") && region == heir_) return create(group, pause);
           if (!reply.is_done()) return pause();
           world_.probes().hit(Probe::stream_delivery, entries_in(reply).size());
           for (const Entry& entry : entries_in(reply))
             if (group.delivers_once && !group.delivered.emplace(region, entry.value).second)
               verdict_.fail("the group " + group.name + " delivers " + entry.value + " twice in one region");
           // Entries with the same id share a pending entry, so the consumer of such entries drops none.
           if (group.key != reused_ && dice_.chance(1, 3)) return go_on();
           process(group, region, entries_in(reply), pause);
         });
  }

  void claim(Group& group, uint32_t region) {
    send_in_any_form(region, group.key, "XAUTOCLAIM " + group.key + " " + group.name + " claimer 200 0",
                     [this, &group, region](const RedisReply& reply) {
                       if (dice_.chance(3, 4)) process(group, region, entries_in(reply), [] {});
                     });
  }

  void process(Group& group, uint32_t region, const std::vector<Entry>& entries,
               const std::function<void()>& then) {
    if (entries.empty()) return then();
    Bytes command = "XACK " + group.key + " " + group.name;
    for (const Entry& entry : entries) command.append(" ").append(entry.id);
    send(region, command, [this, &group, entries, then](const RedisReply& reply) {
      const Instant ended = reply.outcome == region::Outcome::unknown ? Instant::never() : world_.now();
      for (const Entry& entry : entries)
        group.processed[entry.value] = std::max(group.processed[entry.value], ended);
      then();
    });
  }

  // -- The judge

  void settle() {
    Instant busy = world_.now();
    const auto is_quiet = [&] {
      busy = awaited_ == 0 && world_.converged() && world_.serving() ? std::max(busy, last_reply_)
                                                                     : world_.now();
      return world_.now() - busy > kWokenWithin;
    };
    expect(world_.run_until(is_quiet, kConvergenceBound, Duration::seconds(2)),
           "the replicas do not converge, or the clients of streams do not come to rest");
  }

  std::vector<Entry> surviving(const Bytes& key) { return entries_in(call("XRANGE " + key + " - +")); }

  void judge_additions(const Bytes& key) {
    std::map<Bytes, Bytes> ids;
    std::map<uint32_t, std::optional<crdt::streams::Id>> last_of;
    for (const Entry& entry : surviving(key)) {
      const Addition& addition = additions_.at(entry.value);
      expect(ids.emplace(entry.value, entry.id).second, entry.value + " was added twice");
      expect(addition.reply.outcome != region::Outcome::rejected, entry.value + " was refused and added");
      last_of[addition.region] = crdt::streams::parse_id(entry.id);
    }
    expect(call("XLEN " + key).words.at(0) == std::to_string(ids.size()), "XLEN of " + key + " is wrong");
    for (const auto& [value, addition] : additions_) {
      if (addition.key != key || !addition.reply.is_done()) continue;
      const Bytes& id = addition.reply.words.back();
      // A lost region may lose only the end of its lane.
      if (faults_.lost(addition.region) && crdt::streams::parse_id(id) > last_of[addition.region]) continue;
      expect(ids[value] == id, value + " is lost, or has changed its id");
      ++verdict_.judged;
    }
  }

  void judge_follower(uint32_t region) {
    const std::vector<Entry> all = surviving(log_);
    expect(followed_[region] == all, "XREAD in region r" + std::to_string(region) + " has got " +
                                         std::to_string(followed_[region].size()) +
                                         " entries, which are not the " + std::to_string(all.size()) +
                                         " entries of the stream");
    verdict_.judged += all.size();
  }

  void judge_group(Group& group) {
    const Bytes subject = "the group " + group.name, names = group.key + " " + group.name;
    expect(call(read_command(group, "judge", "")).words.empty(),
           subject + " has entries, and its reader is not woken");
    process(group, heir_, entries_in(call("XAUTOCLAIM " + names + " judge 0 0 COUNT 1000")), [] {});
    for (const Entry& entry : surviving(group.key)) {
      expect(group.processed[entry.value] > group.owed_from, subject + " has missed " + entry.value);
      ++verdict_.judged;
    }
    // An expired entry keeps its reused id pending for as long as a lost region could still extend its TTL.
    if (group.key == reused_ && faults_.awaits_lost_region()) return;
    expect(call("XPENDING " + names).words.at(0) == "0",
           subject + " has pending entries that nobody can claim");
  }

  void judge_other_types() {
    expect(std::stoull(call("PFCOUNT g:visitors").words.at(0)) <= scores_.size(), "PFCOUNT counts too many");
    if (!visitors_.empty())
      expect(call("PFADD g:visitors" + visitors_).words.at(0) == "0", "a PFADD is lost");
    if (high_score_ > 0) {
      const std::vector<Bytes> shown = call("ZSCORE g:scores best").words;
      const uint64_t score = shown.empty() ? 0 : std::stoull(shown.front());
      expect(score >= high_score_ && scores_.contains(score),
             "the high score has gone down, or was never written");
    }
    for (const Field& field : fields_) {
      const int64_t ttl = std::stoll(call("HTTL g:fields FIELDS 1 " + field.name).words.at(0));
      expect(field.is_short_lived ? ttl == -2 : ttl > 0,
             "the field " + field.name + " has the TTL " + std::to_string(ttl));
    }
  }

  World& world_;
  const Plan& plan_;
  const Faults& faults_;
  Prng dice_;
  RedisClient client_;
  const uint32_t doomed_ = plan_.streams->doomed, heir_ = plan_.streams->heir, other_ = plan_.streams->other;
  // The checkers of plain operations leave keys with this first letter alone.
  const Bytes jobs_ = "g:jobs", log_ = "g:log", reused_ = "g:reused";
  Group everywhere_{jobs_, "everywhere", true}, moving_{jobs_, "moving", true}, rewound_{jobs_, "rewound"},
      of_reused_{reused_, "reused"};
  std::map<Bytes, Addition> additions_;  // by value
  std::map<uint32_t, std::vector<Entry>> followed_;
  std::multiset<uint64_t> scores_;  // Each call of write_other_types() adds one.
  uint64_t high_score_ = 0, values_ = 0;
  Bytes visitors_;
  std::vector<Field> fields_;
  size_t awaited_ = 0;  // Reads that may block for ever are not counted.
  Instant last_reply_{0};
  bool has_final_regions_ = false;
  Verdict verdict_{"streams"};
};

}  // namespace

void plan_stream_story(Plan& plan) {
  Prng dice(plan.seed ^ 0x6c6f7374);
  ensure(plan.world.regions == kStoryRegions, "a scenario with streams has three regions");
  const auto doomed = static_cast<uint32_t>(plan.seed % kStoryRegions);
  plan.streams = {doomed, (doomed + 1) % kStoryRegions, (doomed + 2) % kStoryRegions};
  const auto add = [&](FaultKind kind, Instant at, Span lasts_ms) {
    plan.faults.push_back({static_cast<uint32_t>(plan.faults.size()), at,
                           Duration::millis(static_cast<int64_t>(lasts_ms.draw(dice))), kind, doomed,
                           static_cast<uint32_t>((doomed + 1 + dice.below(2)) % kStoryRegions), dice.next()});
  };
  add(FaultKind::cut_regions, moment_between(plan, 20, 55, dice), {500, 6'000});
  add(FaultKind::give_up_region, moment_between(plan, 55, 85, dice), {100, 3'000});
  std::ranges::stable_sort(plan.faults, {}, &PlannedFault::at);
}

std::function<Verdict()> begin_stream_story(World& world, const Plan& plan, const Faults& faults) {
  return [story = std::make_shared<StreamStory>(world, plan, faults)] { return story->finish(); };
}

}  // namespace atolldb::sim

#include "tests/sim/group_runs.h"

#include <map>

#include "storage/interface/delta_stream.h"
#include "tests/sim/group_load.h"
#include "tests/sim/redis_client.h"
#include "tests/sim/replica_stage.h"
#include "wan/core/message.h"

namespace atolldb::sim {
namespace {

class GroupStage : public ReplicaStage {
 public:
  static constexpr const char *kJob = "{g}job", *kQueue = "{g}queue";
  static constexpr Duration kElection = Duration::seconds(3), kCrossing = Duration::seconds(1);

  explicit GroupStage(const WorldOptions& chosen) : ReplicaStage(chosen) {}
  static WorldOptions options(uint64_t seed, uint32_t regions, uint32_t nodes = 3) {
    WorldOptions out = Stage::options(seed, regions, nodes);
    out.partitions = 1;
    out.by_slots = true;
    return out;
  }
  static region::Request script(const Bytes& key, BytesView source) {
    region::Request out = request(Op::script, key, source);
    widen_to_group(out);
    return out;
  }
  static region::Request set_if_absent(const Bytes& key, BytesView value) {
    region::Request out = request(Op::set, key, value);
    out.condition = region::Condition::absent;
    return out;
  }
  // This value alone fills the window of a stream that has just begun.
  static Bytes large_value() { return Bytes(storage::DeltaStream::kWindowBytesLeast, 'v') + "!"; }
  uint32_t far() const { return world.machine(1, 0); }
  // The stage has one partition, so a transaction on several groups makes a wide update.
  void start_transaction(uint32_t machine, const Bytes& commands) {
    redis_.send(machine, "MULTI\n" + commands + "\nEXEC", [](const RedisReply&) {});
    world.run_for(Duration::millis(20));
  }

  // From now on, the first region's followers hear of no commit, and no new coordinator there gets its
  // opening committed. The network also loses the frames with `text` that go to the region `not_to`.
  void withhold_outcomes(const Bytes& text = {}, uint32_t not_to = 0) {
    world.network().loses = [this, text, not_to](uint32_t, uint32_t to, BytesView frame) {
      if (!text.empty() && world.region_of(to) == not_to && frame.find(text) != BytesView::npos) return true;
      const ReplicaMessages found(frame);
      const auto has_outcome = [](const region::Append& append) {
        return std::ranges::count(append.entries, region::kFinal, &region::Entry::judged) > 0;
      };
      return world.region_of(to) == 0 &&
             (found.tells_progress || std::ranges::any_of(found.appends, has_outcome));
    };
  }
  void expect_both_everywhere(BytesView entry) {
    world.network().loses = {};
    const auto shows_both = [&](uint32_t machine) {
      return held(machine, kJob) == "the job" && !held(machine, kQueue).empty();
    };
    expect(wait([&] { return shows_both(y) && shows_both(far()); }, Duration::seconds(20)),
           "the stream has stalled");
    expect(get(y, kQueue) == entry && get(far(), kQueue) == entry, "the queue entry is wrong");
  }

 private:
  RedisClient redis_{world};
};

// Two coordinators each log a write alone. A third election lets the first write hold, and a fourth election
// finds both.
void let_writes_miss_each_other(GroupStage& s, const std::function<void(uint32_t machine)>& write) {
  s.withhold_outcomes("ALONE");
  for (const uint32_t machine : {s.x, s.y}) {
    write(machine);
    s.world.kill(machine, false);
    s.world.run_for(s.kElection);
  }
  s.withhold_outcomes();
  uint32_t third = s.y;
  s.world.network().on_send = [&third](Instant, uint32_t from, uint32_t, BytesView frame) {
    if (!ReplicaMessages(frame).appends.empty()) third = from;
  };
  s.world.start(s.x);
  expect(s.world.run_until([&] { return third != s.y; }, kRepairedWithin), "there is no third election");
  s.world.run_for(Duration::millis(20));
  s.world.kill(third, false);
  s.world.start(s.y);
  s.converge();
}

// Each script writes its key if the other script's key is absent.
void scripts_miss_each_other(uint64_t seed) {
  GroupStage s(GroupStage::options(seed, 1));
  let_writes_miss_each_other(s, [&s](uint32_t machine) {
    const Bytes other = machine == s.x ? s.kQueue : s.kJob;
    s.start(machine, s.script(machine == s.x ? s.kJob : s.kQueue,
                              "if not redis.call('GET','" + other +
                                  "') then redis.call('SET',KEYS[1],('alone'):upper()) end"));
  });
  const Bytes both = s.get(s.y, s.kJob) + s.get(s.y, s.kQueue);
  expect(both == "ALONE", "of two scripts that exclude each other, the keys hold '" + both + "'");
}

// The second write is a transaction, which only reads the group of the first write.
void transaction_misses_write(uint64_t seed) {
  GroupStage s(GroupStage::options(seed, 1));
  let_writes_miss_each_other(s, [&s](uint32_t machine) {
    if (machine == s.x)
      s.start(machine, s.set_if_absent("read", "ALONE"));
    else
      s.start_transaction(machine, "GET read\nSET a ALONE");
  });
  const Bytes both = s.get(s.y, "read") + s.get(s.y, "a");
  expect(both == "ALONE", "of a transaction and a write that it has missed, the keys hold '" + both + "'");
}

// Machine x acknowledges two writes that were pending together. Its successor replicates a new verdict on
// only the first write, and dies too.
void writes_of_one_epoch(uint64_t seed) {
  GroupStage s(GroupStage::options(seed, 1, 5));
  s.withhold_outcomes();
  const auto first = s.start(s.x, s.set_if_absent(s.kJob, s.large_value()), {});
  const auto second = s.start(s.x, s.set_if_absent(s.kQueue, "the entry"));
  expect(s.is_done(first) && s.is_done(second), "the writes are not acknowledged");
  s.world.kill(s.x, false);
  s.world.network().loses = [&s](uint32_t from, uint32_t, BytesView frame) {
    return from == s.y && frame.find("the entry") != BytesView::npos;
  };
  s.world.run_for(s.kCrossing);
  s.world.kill(s.y, false);
  s.converge();
  expect(s.get(s.z, s.kQueue) == "the entry", "an acknowledged write has lost against another key's write");
}

// The second region finishes a job and lets it expire. The third region misses that update, and the first
// region is the first to remove expired keys.
void finished_job_expires(uint64_t seed) {
  GroupStage s(GroupStage::options(seed, 3));
  s.set(s.far(), s.kJob, "the job");
  s.set(s.far(), s.kQueue, "the entry");
  s.converge();
  s.world.network().loses = [&s](uint32_t, uint32_t to, BytesView frame) {
    return s.world.region_of(to) == 2 && frame.find("finished") != BytesView::npos;
  };
  s.call(s.far(),
         s.script(s.kJob, "redis.call('SET',KEYS[1],'finished','PX',50) redis.call('DEL','{g}queue')"));
  s.world.run_for(Duration::seconds(8));
  const uint32_t third = s.world.machine(2, 0);
  expect(s.get(third, s.kQueue) == "the entry", "the third region has received the withheld update");
  expect(s.get(third, s.kJob) == "the job", "a region shows an entry without its job");
  s.converge();
  expect(s.wait([&] { return s.total("expired") > 0; }), "the expired job is never removed");
}

// The successor of x cannot apply an acknowledged write yet.
void write_meets_inherited(uint64_t seed) {
  GroupStage s(GroupStage::options(seed, 1));
  s.world.use_old_clients();
  s.withhold_outcomes();
  s.call(s.x, s.set_if_absent(s.kJob, "the job"));
  s.world.kill(s.x, false);
  s.world.run_for(s.kElection);
  const auto entry = s.start(s.y, s.request(region::Op::set, s.kQueue, "the entry"));
  s.start(s.y, s.request(region::Op::set, "other", "value"));
  expect(s.held(s.y, "other") == "value", "a write waits for an inherited write of another group");
  expect(s.held(s.y, s.kQueue).empty(), "a write has passed an inherited write of its group");
  s.converge();
  expect(s.is_done(entry), "a write does not go on after the inherited write");
}

// The inherited write does not name all groups that it has read.
void write_meets_inherited_transaction(uint64_t seed) {
  GroupStage s(GroupStage::options(seed, 1));
  s.withhold_outcomes();
  s.start_transaction(s.x, "SET a 1\nGET b\nGET c");
  s.world.kill(s.x, false);
  s.world.run_for(s.kElection);
  s.world.use_old_clients();
  const auto write = s.start(s.y, s.request(region::Op::set, "c", "later"));
  expect(s.held(s.y, "c").empty(), "a write has passed an inherited write that has read its key");
  s.converge();
  expect(s.is_done(write) && s.get(s.y, "a") == "1", "a write does not go on after the inherited write");
}

// The network loses the job on its way to the second region. In odd seeds, the writes are not guarded.
void job_is_lost(uint64_t seed, region::Op op) {
  GroupStage s(GroupStage::options(seed, 2));
  if (seed % 2 == 1) s.world.use_old_clients();
  s.withhold("the job", {s.x, s.y, s.z});
  s.start(s.x, s.request(region::Op::set, s.kJob, "the job"));
  s.start(s.x, s.request(op, s.kQueue, op == region::Op::set ? "1" : ""), s.kCrossing);
  expect(s.get(s.far(), s.kQueue).empty(), "a queue entry shows before its job");
  s.expect_both_everywhere("1");
}

// The job of the second region waits for a paused script.
void job_meets_script(uint64_t seed) {
  WorldOptions options = GroupStage::options(seed, 2);
  options.clears.at_once_max = 1;
  GroupStage s(options);
  const auto script = s.start(s.x, s.script(s.kJob, "redis.call('GET',KEYS[1]) for i=1,1000000 do end"));
  s.set(s.far(), s.kJob, "the job");
  for (const char* key : {s.kQueue, "other"}) s.set(s.far(), key, "1");
  s.world.run_until([&] { return s.held(s.x, "other") == "1"; }, Duration::seconds(10), Duration::millis(20));
  expect(!s.is_done(script), "an update of another group has waited for a script");
  expect(s.get(s.x, s.kQueue).empty(), "a queue entry has passed its waiting job");
  s.expect_both_everywhere("1");
}

// The job is a further key of a wide update.
void wide_job_meets_script(uint64_t seed) {
  WorldOptions options = GroupStage::options(seed, 2);
  options.clears.at_once_max = 1;
  GroupStage s(options);
  const auto script = s.start(s.x, s.script(s.kJob, "redis.call('GET',KEYS[1]) for i=1,1000000 do end"));
  s.start_transaction(s.far(), "SET a 1\nSET {g}job \"the job\"");
  s.set(s.far(), s.kQueue, "1");
  s.world.run_for(Duration::millis(300));
  expect(!s.is_done(script), "the script has ended too early");
  expect(s.get(s.x, s.kQueue).empty(), "a queue entry has passed its waiting job");
  s.expect_both_everywhere("1");
}

// The successor of x inherits the job as a pending write, and logs it again behind the queue entry.
void job_is_inherited(uint64_t seed) {
  GroupStage s(GroupStage::options(seed, 2));
  s.world.use_old_clients();
  s.withhold_outcomes("{g}", 1);
  s.call(s.x, s.set_if_absent(s.kJob, "the job"));
  s.start(s.x, s.request(region::Op::set, s.kQueue, s.large_value()));
  s.world.kill(s.x, false);
  s.withhold_outcomes();
  s.world.run_for(s.kElection);
  expect(s.get(s.far(), s.kQueue).empty(), "a queue entry shows before its inherited job");
  s.expect_both_everywhere(s.large_value());
}

// The job of the second region reaches only x, which then dies. The queue entry comes from that region, too,
// or from a script at x that has read the job.
void job_is_uncommitted(uint64_t seed, bool by_script) {
  GroupStage s(GroupStage::options(seed, 2));
  s.withhold("the job", {s.x, s.far(), s.far() + 1, s.far() + 2});
  s.start(s.far(), s.request(region::Op::set, s.kJob, "the job"), Duration::millis(500));
  expect(s.held(s.x, s.kJob) == "the job", "the job has not arrived");
  s.start(by_script ? s.x : s.far(),
          s.script(s.kQueue, "redis.call('SET',KEYS[1],redis.call('EXISTS','{g}job'))"),
          Duration::millis(500));
  s.world.kill(s.x, false);
  s.world.run_for(s.kElection);
  expect(s.get(s.y, s.kQueue).empty(), "a failover has kept a queue entry without its job");
  if (!by_script) s.expect_both_everywhere("1");
}

// Without slots, a write can have read an uncommitted update of its own key.
void value_is_uncommitted(uint64_t seed) {
  WorldOptions options = GroupStage::options(seed, 2);
  options.by_slots = false;
  GroupStage s(options);
  s.withhold("the job", {s.x, s.far(), s.far() + 1, s.far() + 2});
  s.start(s.far(), s.request(region::Op::set, s.kJob, "the job"), Duration::millis(500));
  expect(s.held(s.x, s.kJob) == "the job", "the job has not arrived");
  s.start(s.x,
          s.request(region::Op::script, s.kJob, "redis.call('SET',KEYS[1],redis.call('STRLEN',KEYS[1]))"),
          Duration::millis(500));
  s.world.kill(s.x, false);
  s.world.run_for(s.kElection);
  expect(s.get(s.y, s.kJob).empty(), "a failover has kept a write without the update that it has read");
}

// Machine z lacks the job. The second region gets an offer that z could have made as an earlier coordinator.
void follower_offers_sync(uint64_t seed) {
  GroupStage s(GroupStage::options(seed, 2));
  const uint32_t receiver = s.set(s.far(), "other", "value");
  Bytes offer;
  s.world.network().on_send = [&](Instant, uint32_t from, uint32_t to, BytesView frame) {
    if (from == s.z && to == receiver) offer = region::encode_header(ReplicaMessages(frame).header);
  };
  s.world.run_for(s.kCrossing);
  s.withhold("the job", {s.x, s.y});
  s.start(s.x, s.request(region::Op::set, s.kJob, "the job"));
  s.start(s.x, s.request(region::Op::set, s.kQueue, "1"), s.kCrossing);
  expect(s.held(s.z, s.kQueue) == "1" && !offer.empty(), "the follower lacks the queue entry, too");
  wan::encode(wan::Exchange{}, offer);
  s.send(s.z, receiver, offer);
  s.world.run_for(s.kCrossing * 2);
  expect(s.get(s.far(), s.kQueue).empty(), "a sync has brought a queue entry without its job");
  s.expect_both_everywhere("1");
}

// The disks of both followers fill up while a write is pending. In even seeds, an election inherits the
// write.
void followers_fill_up(uint64_t seed) {
  WorldOptions options = GroupStage::options(seed, 1);
  options.disk = {.memtable_bytes = 64U << 10, .log_segment_bytes = 64U << 10};
  GroupStage s(options);
  for (const uint32_t machine : {s.y, s.z}) s.world.disk(machine).capacity_bytes = 0;
  const auto write = [&s](int number) {
    return s.start(s.x,
                   s.script(s.kJob, "redis.call('MSET',KEYS[1]," + std::to_string(number) +
                                        ",'{g}queue',('v'):rep(2000))"),
                   Duration::millis(50));
  };
  int last = 0;
  while (s.is_done(write(last))) expect(++last < 500, "the disks do not fill up");
  if (seed % 2 == 0) {
    s.world.kill(s.x, false);
    s.world.start(s.x);
  }
  s.world.run_for(Duration::seconds(10));
  const auto read = s.start(s.x, s.request(region::Op::get, s.kJob));
  expect(s.is_done(read), "a pending write blocks its key on full disks");
  expect(s.held(s.y, s.kJob) == read->value, "a full replica has not applied a committed write");
  expect(write(0)->code == Errc::full, "a write is not refused although no quorum has room");
  s.call(s.x, s.request(region::Op::del, s.kQueue));
}

// Machine y has acknowledged a write of two keys, and hears of its commit late or not at all.
void local_read_meets_pending(uint64_t seed) {
  GroupStage s(GroupStage::options(seed, 1));
  region::Request read = s.request(region::Op::get, s.kQueue);
  read.local = true;
  const auto write = [&s](const Bytes& number) {
    region::Request script = s.script(s.kJob, "redis.call('MSET',KEYS[1],1,'{g}queue'," + number + ")");
    script.w = 3;
    s.call(s.x, std::move(script));
  };
  for (const char* number : {"1", "2", "3"}) {
    write(number);
    expect(s.start(s.y, read, Duration::millis(400))->value == number,
           "a local read misses a write that all replicas have");
  }
  s.withhold_outcomes();
  write("4");
  expect(s.start(s.y, read, Duration::millis(600))->value == "3", "a local read waits without a limit");
}

using GroupRun = void (*)(uint64_t);
const std::map<std::string, GroupRun, std::less<>>& all_group_runs() {
  static const std::map<std::string, GroupRun, std::less<>> kRuns{
      {"group: write skew", scripts_miss_each_other},
      {"group: wide rival", transaction_misses_write},
      {"group: inherited wide write", write_meets_inherited_transaction},
      {"group: waiting wide job", wide_job_meets_script},
      {"group: one epoch", writes_of_one_epoch},
      {"group: inherited write", write_meets_inherited},
      {"group: lost job", [](uint64_t seed) { job_is_lost(seed, region::Op::set); }},
      {"group: lost job, increment", [](uint64_t seed) { job_is_lost(seed, region::Op::add); }},
      {"group: expired job", finished_job_expires},
      {"group: full disks", followers_fill_up},
      {"group: local read", local_read_meets_pending},
      {"group: waiting job", job_meets_script},
      {"group: inherited job", job_is_inherited},
      {"group: uncommitted job", [](uint64_t seed) { job_is_uncommitted(seed, false); }},
      {"group: uncommitted job, script", [](uint64_t seed) { job_is_uncommitted(seed, true); }},
      {"group: uncommitted value, no slots", value_is_uncommitted},
      {"group: sync from a follower", follower_offers_sync}};
  return kRuns;
}

}  // namespace

std::vector<std::string> group_runs() {
  std::vector<std::string> names;
  for (const auto& run : all_group_runs()) names.push_back(run.first);
  return names;
}

std::optional<std::string> run_group(std::string_view name, uint64_t seed) {
  const auto run = all_group_runs().find(name);
  ensure(run != all_group_runs().end(), "a scripted run has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim

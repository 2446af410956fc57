#include "tests/sim/pipeline_runs.h"

#include <map>

#include "region/request/refusals.h"
#include "region/request/request_transaction.h"
#include "region/resp/connection/connection.h"
#include "tests/resp/abilities.h"
#include "tests/sim/replica_stage.h"

namespace atolldb::sim {
namespace {

// A Redis client is connected to the machine `port`, which is y at first.
class PipelineStage : public ReplicaStage {
 public:
  PipelineStage(uint64_t seed, bool by_slots) : ReplicaStage(options_with(seed, by_slots)) {
    node_.placement = world.topology().placement;
    resp::set_ability(node_, resp::Ability::transactions, true);
    resp::set_ability(node_, resp::Ability::two_phase_commit, true);
  }

  // Another client's transaction delays all writes of the key for 2 seconds.
  void hold(const Bytes& key) { call(z, holder_of(key)); }
  static region::Request holder_of(const Bytes& key) {
    region::Request part = request(Op::transaction, key);
    part.args = {Bytes(), "holder"};
    set_flag(part, region::TransactionFlag::uncommitted);
    set_flag(part, region::TransactionFlag::stays_open);
    return part;
  }
  void send_lines(BytesView commands) { connection_.receive(commands, asked_); }
  void lose_first_request() {
    const resp::Asked lost = std::move(asked_.front());
    asked_.erase(asked_.begin());
    connection_.answer(lost.slot, lost.number, region::uncertain(Errc::timeout, "no reply"), asked_);
  }
  // Returns the replies that arrive in this time.
  Bytes serve(Duration time) {
    const auto pump = [this] {
      for (resp::Asked& one : std::exchange(asked_, {})) {
        const auto answer = [this, slot = one.slot, number = one.number](const region::Response* response) {
          if (response != nullptr) connection_.answer(slot, number, region::Response(*response), asked_);
        };
        world.request(port, std::move(one.request), answer, "client1");
      }
      return connection_.idle();
    };
    world.run_until(pump, time, Duration::micros(100));
    Bytes replies;
    for (const Bytes& part : connection_.take_output()) replies += part;
    return replies;
  }
  int64_t queued() { return call(z, request(Op::llen, "queue")).number; }

  uint32_t port = y;

 private:
  static WorldOptions options_with(uint64_t seed, bool by_slots) {
    WorldOptions out = options(seed);
    out.by_slots = by_slots;
    return out;
  }

  resp::Node node_;
  resp::Connection connection_{1, {}, node_, dice, {.pipeline_first = 64}};
  std::vector<resp::Asked> asked_;
};

void group_keeps_order(uint64_t seed) {
  PipelineStage s(seed, true);
  s.hold("user");
  s.send_lines("SET user 1\nSET {user}:name 2\nSET other 3\n");
  s.serve(Duration::millis(200));
  expect(s.held(s.x, "{user}:name").empty(), "a write overtakes an earlier write of its group");
  expect(s.held(s.x, "other") == "3", "a write waits for another group");
  expect(s.serve(Duration::seconds(5)) == "+OK\r\n+OK\r\n+OK\r\n", "the writes do not succeed");
}

// The hash has two pages, so its read has to wait for its turn behind the delayed SET.
void open_read_keeps_order(uint64_t seed) {
  PipelineStage s(seed, seed % 3 != 0);
  const Bytes key = seed % 3 == 1 ? "{g}hash" : "hash";
  Bytes fields;
  for (int field = 0; field < 1'500; ++field) fields += " " + std::to_string(field) + " v";
  s.send_lines("HSET " + key + fields + "\n");
  s.serve(Duration::seconds(1));
  s.hold("job");
  s.send_lines("SET job 1\nHKEYS " + key + "\nHLEN " + key + "\nDEL " + key + "\nHKEYS " + key + "\n");
  const Bytes replies = s.serve(Duration::seconds(5));
  expect(replies.starts_with("+OK\r\n*1500\r\n") && replies.ends_with(":1500\r\n:1\r\n*0\r\n"),
         "a write overtakes a read of several pages: " + replies.substr(0, 100));
}

void entry_waits_for_job(uint64_t seed) {
  PipelineStage s(seed, seed % 2 == 0);
  s.hold("job");
  s.send_lines("SET job 1\nLPUSH queue job\nSET other 3\n");
  s.serve(Duration::millis(200));
  expect(s.queued() == 0, "a queue entry overtakes its job");
  expect(s.held(s.x, "other") == "3", "a write of another key waits behind the entry");
  expect(s.serve(Duration::seconds(5)) == "+OK\r\n:1\r\n+OK\r\n", "the writes do not succeed");
}

// A node of version 0.6 updates the queue first, and hides that key until it has written the job.
void entry_is_hidden(uint64_t seed) {
  PipelineStage s(seed, true);
  region::Request part =
      s.request(region::Op::transaction, "queue", "*3\r\n$5\r\nLPUSH\r\n$5\r\nqueue\r\n$3\r\njob\r\n");
  part.args = {Bytes(), "holder"};
  region::Request last = part;
  set_flag(part, region::TransactionFlag::goes_on);
  s.call(s.y, std::move(part));
  const auto read = s.start(s.z, s.request(region::Op::llen, "queue"), Duration::millis(100));
  expect(!s.is_done(read), "a hidden entry is read before its job is written");
  last.value.clear();
  last.passes_holds = true;
  s.call(s.y, std::move(last));
  s.world.run_for(Duration::millis(100));
  expect(read->number == 1, "the entry stays hidden");
}

void entry_fails_with_job(uint64_t seed) {
  PipelineStage s(seed, seed % 2 == 0);
  s.send_lines("SET job 1\nLPUSH queue job\n");
  s.lose_first_request();
  const Bytes replies = s.serve(Duration::seconds(1));
  expect(s.queued() == 0 && replies.find("\n-TIMEOUT not carried out") != Bytes::npos,
         "a queue entry goes ahead without its job");
}

// The seed chooses whether the DEL shares the update of the refused command, follows it, or overtakes it.
void refusal_discards_transaction(uint64_t seed) {
  PipelineStage s(seed, true);
  const Bytes copy = seed % 3 == 0 ? "{key}copy" : "copy", ttl = seed % 3 == 2 ? "EXPIRE copy 99\n" : "";
  s.send_lines("MULTI\nSETRANGE " + copy + " 600000000 old\nDEL key\n" + ttl + "EXEC\n");
  const Bytes replies = s.serve(Duration::seconds(5));
  expect(replies.find("-EXECABORT nothing was done: TOOLARGE") != Bytes::npos && s.held(s.x, "key") == "old",
         "a transaction goes on after a refusal: " + replies);
}

// The first write is still on the old connection when the new connection is ready for the second write.
void order_survives_reconnect(uint64_t seed) {
  PipelineStage s(seed, true);
  s.set(s.y, "key", "old");
  Bytes late;
  s.world.network().loses = [&](uint32_t, uint32_t, BytesView frame) {
    if (!late.empty() || frame.find("first") == BytesView::npos) return false;
    late = frame;
    return true;
  };
  s.send_lines("SET key first\n");
  Bytes replies = s.serve(Duration::millis(5));
  s.world.link_news(s.y, s.x, false);
  s.send_lines("SET key second\n");
  replies += s.serve(Duration::millis(20));
  s.world.link_news(s.y, s.x, true);
  if (seed % 3 != 0) s.send(s.y, s.x, late);
  replies += s.serve(Duration::millis(900));
  expect(replies == "+OK\r\n+OK\r\n" && s.held(s.x, "key") == "second",
         "a write overtakes an earlier write of its key: " + replies);
}

// With N = 1, a node's first forwarded increments are sent back for new request ids. An increment of the held
// key is sent back only after its wait.
void waiting_forward_keeps_order(uint64_t seed) {
  using region::Op;
  WorldOptions options = Stage::options(seed, 1, 1);
  options.nodes = 2;
  options.partitions = 1;
  options.by_slots = seed % 2 == 1;
  for (const Op op : {Op::set, Op::add}) {
    Stage s(options);
    const uint32_t owner = s.world.machine(s.world.ring(0).replicas(PartitionId{})[0]);
    s.call(owner, PipelineStage::holder_of("job"));
    int done = 0, forwards = 0;
    s.world.network().loses = [&forwards](uint32_t, uint32_t, BytesView frame) {
      if (frame.find("first") != BytesView::npos) ++forwards;
      return false;
    };
    for (region::Request write :
         {ReplicaStage::request(op, "job", op == Op::set ? "first" : ""),
          ReplicaStage::request(Op::add, "other"), ReplicaStage::request(Op::set, "job", "5")}) {
      s.world.request(
          1 - owner, std::move(write),
          [&done](const region::Response* response) {
            if (response != nullptr && response->outcome == region::Outcome::done) ++done;
          },
          "client1");
      s.world.run_for(Duration::millis(20));
    }
    s.world.run_for(Duration::seconds(5));
    expect(forwards <= 1, "a waiting write is sent back because of a later write");
    expect(done == 3, "the writes do not succeed");
    expect(s.call(owner, ReplicaStage::request(Op::get, "job")).value == "5",
           "a write overtakes an earlier write that has waited for its key");
  }
}

// The woken client sends its move only at the next call of serve().
void read_follows_woken_move(uint64_t seed) {
  PipelineStage s(seed, true);
  if (seed % 2 == 1) s.port = s.x;
  s.send_lines("BLMOVE {q}waiting {q}active LEFT LEFT 0\n");
  s.serve(Duration::millis(100));
  s.call(s.z, {.op = region::Op::rpush, .key = Key("{q}waiting"), .args = {"job"}});
  const auto read = s.start(s.z, s.request(region::Op::llen, "{q}active"), Duration::millis(20));
  expect(s.serve(Duration::millis(100)) == "$3\r\njob\r\n", "the item is not moved");
  s.world.run_for(Duration::millis(20));
  expect(read->number == 1, "a read after the push misses the moved item");
}

// The seed chooses how far the bundle has come when its coordinator dies.
void bundle_survives_failover(uint64_t seed) {
  PipelineStage s(seed, true);
  s.send_lines("INCR {g}a\nINCR {g}b\nGET {g}a\nINCR {g}a\n");
  Bytes replies = s.serve(Duration::micros(200 * static_cast<int64_t>(1 + seed % 8)));
  s.world.kill(s.x, false);
  s.send_lines("INCR {g}b\nINCR {g}a\n");
  replies += s.serve(Duration::seconds(10));
  expect(replies == ":1\r\n:1\r\n$1\r\n1\r\n:2\r\n:2\r\n:3\r\n",
         "the commands do not run once and in order: " + replies);
}

// The read's reply would not fit a receipt. The coordinator dies as soon as it has applied the increment.
void bundle_reads_much(uint64_t seed) {
  PipelineStage s(seed, true);
  s.set(s.x, "{g}large", Bytes(2'200'000, 'v'));
  s.world.run_for(Duration::seconds(1));
  s.send_lines("INCR {g}a\nGET {g}large\n");
  Bytes replies;
  for (int step = 0; step < 5'000 && s.held(s.x, "{g}a").empty(); ++step)
    replies += s.serve(Duration::micros(100));
  expect(replies.empty(), "the increment is answered before the failover");
  s.world.kill(s.x, false);
  replies = s.serve(Duration::seconds(10));
  expect(replies.starts_with(":1\r\n$2200000\r\n"), "a reply is lost: " + replies.substr(0, 200));
}

const std::map<std::string, void (*)(uint64_t), std::less<>>& runs_of_pipelines() {
  static const std::map<std::string, void (*)(uint64_t), std::less<>> runs{
      {"pipeline: group", group_keeps_order},
      {"pipeline: open read", open_read_keeps_order},
      {"pipeline: entry", entry_waits_for_job},
      {"pipeline: hidden entry", entry_is_hidden},
      {"pipeline: large read", bundle_reads_much},
      {"pipeline: refusal", refusal_discards_transaction},
      {"pipeline: reconnect", order_survives_reconnect},
      {"pipeline: waiting forward", waiting_forward_keeps_order},
      {"pipeline: woken move", read_follows_woken_move},
      {"pipeline: failed job", entry_fails_with_job},
      {"pipeline: failover", bundle_survives_failover}};
  return runs;
}

}  // namespace

std::vector<std::string> pipeline_runs() {
  std::vector<std::string> names;
  for (const auto& [name, run] : runs_of_pipelines()) names.push_back(name);
  return names;
}

std::optional<std::string> run_pipeline(std::string_view name, uint64_t seed) {
  const auto run = runs_of_pipelines().find(name);
  ensure(run != runs_of_pipelines().end(), "a scripted run has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim

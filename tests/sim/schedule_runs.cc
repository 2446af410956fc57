#include "tests/sim/schedule_runs.h"

#include <map>
#include <set>

#include "region/core/state/patience.h"
#include "region/request/request_list.h"
#include "region/request/request_transaction.h"
#include "tests/sim/replica_stage.h"

namespace atolldb::sim {
namespace {

// All keys are in one group.
class OneGroup : public ReplicaStage {
 public:
  // A script spends about 100 ms in this loop, and pauses every millisecond.
  static Bytes pauses() { return " for i=1,600000 do end "; }

  explicit OneGroup(uint64_t seed, uint32_t regions = 1, size_t rows_at_once = 10)
      : ReplicaStage([&] {
          WorldOptions out = options(seed, regions);
          out.by_slots = true;
          out.whole_databases = UINT16_MAX;
          out.clears.at_once_max = rows_at_once;
          return out;
        }()) {}

  static region::Request program(Op op, const std::vector<Bytes>& declared, BytesView text) {
    region::Request out = request(op, declared.front(), text);
    if (region::is_transaction(op)) out.args = {"", "name"};
    region::use_group(out, {});
    for (const Bytes& key : declared) region::declare_key(out, key);
    return out;
  }
  Answer script(const std::vector<Bytes>& declared, BytesView text, Duration time = Duration::millis(20)) {
    return start(x, program(Op::script, declared, text), time);
  }
  void finish(const std::vector<Answer>& answers, Duration limit = Duration::seconds(4)) {
    world.network().loses = {};
    const auto are_done = [&] { return std::ranges::all_of(answers, is_done); };
    expect(world.run_until(are_done, limit, Duration::millis(5)), "a request does not end");
  }
  // Increments the key "unsafe" at the coordinator alone.
  void write_uncommitted() {
    world.use_old_clients();
    withhold("unsafe");
    start(x, request(Op::add, "unsafe"));
    expect(held(x, "unsafe") == "1", "the increment is not in the coordinator's rows");
  }
};

void script_meets_pending_key(uint64_t seed) {
  OneGroup s(seed);
  s.withhold("first");
  const auto first = s.script({"lock"}, "return redis.call('SETNX','lock','first')");
  const auto second = s.script({"a"}, "redis.call('INCR','a') return redis.pcall('SETNX','lock','second')");
  s.finish({first, second});
  expect(first->value == ":1\r\n" && second->value == ":0\r\n", "two scripts have got the same lock");
  expect(s.get(s.y, "a") == "1", "an undone script has left a trace");
}

void script_meets_uncommitted_key(uint64_t seed) {
  OneGroup s(seed);
  s.write_uncommitted();
  s.script({"a"}, "redis.call('SET','a',redis.call('GET','unsafe'))");
  s.world.kill(s.x, false);
  s.world.network().loses = {};
  s.world.run_for(Duration::seconds(3));
  expect(s.get(s.y, "a") == s.get(s.y, "unsafe"), "a failover has kept the copy of a lost write");
}

void read_meets_uncommitted_key(uint64_t seed) {
  OneGroup s(seed);
  s.write_uncommitted();
  const auto read = s.start(s.x, OneGroup::program(region::Op::transaction_read, {"a"}, "MGET a unsafe\r\n"));
  expect(!OneGroup::is_done(read), "a read of several keys has shown an uncommitted write");
  s.finish({read});
}

// Each of the two counters has an uncommitted increment at all times, unless the increments wait.
void script_beside_increments(uint64_t seed) {
  OneGroup s(seed);
  s.world.use_old_clients();
  std::vector<OneGroup::Answer> increments;
  const auto increment = [&] {
    for (const char* key : {"b", "c"})
      increments.push_back(s.start(s.x, OneGroup::request(region::Op::add, key), Duration::micros(40)));
  };
  increment();
  const auto script =
      s.script({"a"}, "redis.call('INCR','b') for i=1,20000 do end redis.call('INCR','c')", {});
  while (!OneGroup::is_done(script) && increments.size() < 1'000) increment();
  expect(OneGroup::is_done(script), "a script starves beside increments of its undeclared keys");
  s.finish(increments);
  for (const char* key : {"b", "c"})
    expect(s.get(s.y, key) == std::to_string(increments.size() / 2 + 1), "an increment is lost or doubled");
}

void scripts_cross(uint64_t seed) {
  OneGroup s(seed);
  const Bytes text = "for _, key in ipairs(KEYS) do redis.call('INCR',key) end";
  s.finish({s.script({"a", "b"}, text, {}), s.script({"b", "c"}, text, {}), s.script({"c", "a"}, text, {})});
  for (const char* key : {"a", "b", "c"}) expect(s.get(s.y, key) == "2", "a script is lost or doubled");
}

void scripts_share_update(uint64_t seed) {
  OneGroup s(seed, 1, 1'000);
  std::set<Bytes> updates;
  s.world.network().loses = [&](uint32_t, uint32_t, BytesView frame) {
    if (frame.find("shared") == BytesView::npos) return false;
    const ReplicaMessages messages(frame);
    for (const region::Append& append : messages.appends)
      for (const region::Entry& entry : append.entries) updates.emplace(entry.delta);
    return false;
  };
  for (int i = 0; i < 40; i += 2) {
    s.script({std::to_string(i)}, "redis.call('INCR','shared')", {});
    s.start(s.x,
            OneGroup::program(region::Op::transaction, {std::to_string(i + 1), "shared"}, "INCR shared\r\n"),
            {});
  }
  s.world.run_for(Duration::millis(500));
  s.world.network().loses = {};
  expect(s.get(s.y, "shared") == "40", "a request is lost or doubled");
  expect(!updates.empty() && updates.size() <= 4,
         "40 overlapping requests need " + std::to_string(updates.size()) + " updates");
}

void script_pauses_with_keys(uint64_t seed) {
  OneGroup s(seed);
  const auto script = s.script({"a"}, "local n = redis.call('GET','b') or 0" + OneGroup::pauses() +
                                          "redis.call('SET','b',n + 1) redis.call('INCR','later')");
  expect(s.get(s.y, "key") == "old" && s.get(s.y, "b").empty(), "a read has seen a paused script");
  const auto increment = s.start(s.y, OneGroup::request(region::Op::add, "b"), {});
  s.call(s.y, OneGroup::program(region::Op::transaction, {"c"}, "MSET c 1 later 10\r\n"));
  expect(!OneGroup::is_done(script), "requests on unrelated keys have waited for a script");
  s.finish({script, increment});
  expect(s.get(s.y, "b") == "2" && s.get(s.y, "later") == "11", "a paused script has lost a write");
}

// The long read would see "b" from before the script, and "c" from after it.
void reads_meet_paused_script(uint64_t seed) {
  OneGroup s(seed);
  const auto script = s.script({"a"}, "redis.call('MSET','b',1,'c',1)" + OneGroup::pauses());
  const auto read = [&](const Bytes& between) {
    return s.start(s.x, OneGroup::program(region::Op::script_read, {"b"},
                                          "local n = redis.call('EXISTS','b')" + between +
                                              " return n + redis.call('EXISTS','c')"));
  };
  expect(read({})->value == ":0\r\n", "a short read of several keys has waited for a script");
  const auto long_read = read(OneGroup::pauses());
  s.finish({script, long_read});
  expect(long_read->value == ":2\r\n", "a long read has seen a part of a script");
}

void write_meets_pending_reader(uint64_t seed) {
  OneGroup s(seed);
  s.withhold("copy");
  const auto script = s.script({"copy"}, "redis.call('SET','copy',redis.call('GET','key'))");
  expect(s.get(s.x, "key") == "old", "a key that was only read has changed");
  const auto write = s.start(s.x, OneGroup::request(region::Op::set, "key", "new"));
  expect(s.held(s.x, "key") == "old", "the rows have a write without the script that precedes it");
  s.finish({script, write});
}

void update_meets_many_scripts(uint64_t seed) {
  OneGroup s(seed, 2);
  std::vector<OneGroup::Answer> scripts;
  scripts.reserve(20);
  for (int i = 0; i < 20; ++i)
    scripts.push_back(
        s.script({i % 2 == 0 ? "a" : "b"}, OneGroup::pauses(), Duration::millis(i == 0 ? 50 : 0)));
  s.call(s.world.machine(1, 0), OneGroup::program(region::Op::transaction, {"a"}, "MSET a far b far\r\n"));
  s.world.run_until([&] { return s.held(s.x, "b") == "far"; }, Duration::seconds(5), Duration::millis(10));
  expect(std::ranges::count_if(scripts, OneGroup::is_done) < 12, "an update from another region starves");
  s.finish(scripts);
}

// The updates change the two keys in turn, and each key has a queue of long scripts.
void updates_meet_many_scripts(uint64_t seed) {
  OneGroup s(seed, 2);
  std::vector<OneGroup::Answer> scripts;
  scripts.reserve(20);
  for (int i = 0; i < 20; ++i)
    scripts.push_back(
        s.script({i % 2 == 0 ? "a" : "b"}, OneGroup::pauses(), Duration::millis(i == 0 ? 50 : 0)));
  for (int i = 0; i < 20; ++i) s.set(s.world.machine(1, 0), i % 2 == 0 ? "a" : "b", std::to_string(i));
  s.world.run_until([&] { return s.held(s.x, "b") == "19"; }, Duration::seconds(5), Duration::millis(10));
  expect(std::ranges::count_if(scripts, OneGroup::is_done) < 12, "each update waits for another script");
}

void script_lists_keys(uint64_t seed) {
  OneGroup s(seed);
  const auto script = s.script(
      {"a"}, "local n = redis.call('DBSIZE')" + OneGroup::pauses() + "return redis.call('DBSIZE') - n");
  const auto write = s.start(s.y, OneGroup::request(region::Op::set, "new", "v"));
  expect(s.get(s.y, "key") == "old" && !OneGroup::is_done(script), "a read has waited for a script");
  s.finish({script, write});
  expect(script->value == ":0\r\n", "a script has seen a key appear: " + script->value);
}

// With steps of one row, the drafts behind the first share about 64 KiB. The first draft also runs scripts,
// so that the next draft waits for `wait_min`.
void drafts_lack_memory(uint64_t seed, Duration wait_min) {
  OneGroup s(seed, 1, 1);
  const auto fill = [&](const Bytes& key, int items, size_t item_bytes, int64_t scripts = 0) {
    Bytes text;
    for (int i = 0; i < items; ++i) text += "RPUSH " + key + " " + Bytes(item_bytes, 'v') + "\r\n";
    for (int64_t i = 0; i < scripts; ++i) text += "EVAL \"" + OneGroup::pauses() + "\" 1 " + key + "\r\n";
    text += "DEL " + key + "\r\nINCR " + key + "\r\n";
    region::Request transaction = OneGroup::program(region::Op::transaction, {key}, text);
    transaction.args[1] = key;  // Drafts with the same name would share their place in the line.
    region::mark_as_patient(transaction);
    return s.start(s.x, std::move(transaction), {});
  };
  const auto first = fill("a", 600, 2'000, wait_min.as_millis() / 180);  // A script takes 200 ms here.
  const auto large = fill("b", 40, 20'000), small = fill("c", 4, 1);
  s.finish({small});
  s.world.run_for(wait_min);
  expect(!OneGroup::is_done(first), "the first transaction has ended too early");
  s.finish({large}, Duration::seconds(4) + wait_min);
  expect(OneGroup::is_done(first), "two large transactions have kept their memory at the same time");
  for (const char* key : {"a", "b", "c"}) expect(s.get(s.y, key) == "1", "a transaction is lost");
}

// The key "b" expires while a script that removes its TTL is paused. The read arrives after that time.
void key_expires_in_script(uint64_t seed, const Bytes& text, region::Request&& read) {
  OneGroup s(seed);
  s.call(s.x, OneGroup::program(region::Op::transaction, {"b"}, "SET b v PX 40\r\n"));
  const auto script = s.script({"a"}, text, Duration::millis(60));
  const auto answer = s.start(s.y, std::move(read));
  expect(!OneGroup::is_done(script), "the script has ended before the read");
  s.finish({script, answer});
  expect(s.get(s.y, "b") == "v", "a key has expired between two commands of a script");
  expect(answer->value == "v" || std::ranges::count(answer->values, "b") == 1,
         "a key has come back after a client saw it expired");
}

void further_key_expires(uint64_t seed, region::Op op) {
  key_expires_in_script(seed, "redis.call('PERSIST','b')" + OneGroup::pauses(),
                        OneGroup::request(op, op == region::Op::get ? "b" : ""));
}

void unused_key_expires(uint64_t seed) {
  key_expires_in_script(seed, "redis.call('DBSIZE')" + OneGroup::pauses() + "redis.call('PERSIST','b')",
                        OneGroup::request(region::Op::get, "b"));
}

// Both keys expire while the script pauses between its two reads.
void declared_keys_expire_together(uint64_t seed) {
  OneGroup s(seed);
  s.call(s.x, OneGroup::program(region::Op::transaction, {"a", "b"}, "SET a v PX 60\r\nSET b v PX 60\r\n"));
  const auto script = s.script({"a", "b"}, "local a = redis.call('EXISTS','a')" + OneGroup::pauses() +
                                               "return a + redis.call('EXISTS','b')");
  s.finish({script});
  expect(script->value == ":2\r\n", "a key has expired in the middle of a script");
}

// The script declares neither key. It starts again, and then finds both keys expired.
void undeclared_keys_expire_together(uint64_t seed) {
  OneGroup s(seed);
  s.call(s.x, OneGroup::program(region::Op::transaction, {"a", "b"}, "SET a v PX 60\r\nSET b v PX 60\r\n"));
  const auto script = s.script({"runs"}, "redis.call('INCR','runs') local a = redis.call('EXISTS','a')" +
                                             OneGroup::pauses() + "return a + redis.call('EXISTS','b')");
  s.finish({script});
  expect(script->value == ":0\r\n", "a script has found only one of two keys with the same TTL");
  expect(s.get(s.y, "runs") == "1", "an undone script has left a trace");
}

void field_expires_in_script(uint64_t seed) {
  OneGroup s(seed);
  s.call(s.x,
         OneGroup::program(region::Op::transaction, {"b"}, "HSET b f v\r\nHPEXPIRE b 40 FIELDS 1 f\r\n"));
  const auto script = s.script(
      {"a"}, "redis.call('HLEN','b')" + OneGroup::pauses() + "redis.call('HPERSIST','b','FIELDS',1,'f')",
      Duration::millis(60));
  const auto read = s.start(s.y, OneGroup::request(region::Op::hlen, "b"));
  s.finish({script, read});
  expect(read->number == 1, "a field has come back after a client saw it expired");
}

// The script has its whole group, and the key "b" expires meanwhile.
void lasting_key_is_read(uint64_t seed) {
  OneGroup s(seed);
  s.call(s.x, OneGroup::program(region::Op::transaction, {"b"}, "SET b v PX 40\r\n"));
  const auto script = s.script({"a"}, "redis.call('DBSIZE')" + OneGroup::pauses(), Duration::millis(60));
  expect(s.get(s.y, "key") == "old" && !OneGroup::is_done(script), "a key without a TTL waits for an expiry");
  s.finish({script});
}

// Each transaction locks a key that then expires, and abandons its lock. The next one begins before that lock
// ends.
void drafts_overlap_listing(uint64_t seed) {
  OneGroup s(seed);
  OneGroup::Answer listing;
  for (int round = 0; round < 12; ++round) {
    const Bytes key = std::to_string(round);
    s.start(s.x, OneGroup::program(region::Op::transaction, {key}, "SET " + key + " v PX 100\r\n"));
    region::Request hold = OneGroup::program(region::Op::transaction, {key}, "PERSIST " + key + "\r\n");
    hold.args[1] = "lock" + key + ".";
    set_flag(hold, region::TransactionFlag::stays_open);
    s.start(s.x, std::move(hold), Duration::millis(500));
    if (!listing) listing = s.start(s.y, OneGroup::request(region::Op::keys, ""));
  }
  expect(OneGroup::is_done(listing), "a listing starves beside drafts whose keys expire");
}

// Another node asks for several locks on one key, and never uses or renews any of them.
void locks_are_abandoned(uint64_t seed) {
  OneGroup s(seed);
  for (int round = 0; round < 4; ++round) {
    region::Request lock = OneGroup::program(region::Op::transaction, {"a"}, "SET a abandoned\r\n");
    lock.args[1] = "lock" + std::to_string(round);
    set_flag(lock, region::TransactionFlag::stays_open);
    s.start(s.y, std::move(lock));
  }
  s.world.run_for(Duration::seconds(2));
  const auto write = s.start(s.x, OneGroup::request(region::Op::set, "a", "next"), Duration::seconds(2));
  expect(OneGroup::is_done(write), "each abandoned request for a lock blocks its key for a whole lease");
}

// One of the script's keys expires every 50 ms, for longer than finish() waits.
void keys_keep_expiring(uint64_t seed) {
  OneGroup s(seed);
  s.finish({s.script({"a"}, "for i=1,120 do redis.call('SET',i,'v','PX',200 + 50 * i) end")});
  s.world.run_for(Duration::millis(250));
  s.finish({s.script({"a"}, "for i=1,120 do redis.call('PERSIST',i) end" + OneGroup::pauses())});
  s.world.run_for(Duration::seconds(7));
  expect(s.get(s.y, "10") == "v" && s.get(s.y, "120") == "v", "the script has not changed its keys");
}

void hold_covers_keys(uint64_t seed) {
  OneGroup s(seed);
  region::Request hold = OneGroup::program(region::Op::transaction, {"a", "b"}, "SET a 5\r\n");
  set_flag(hold, region::TransactionFlag::stays_open);
  s.call(s.y, std::move(hold));
  const auto script = s.script({"c", "b", "a"}, "return redis.call('INCR','b')");
  const auto increment = s.start(s.z, OneGroup::request(region::Op::add, "b"));
  expect(!OneGroup::is_done(increment) && s.get(s.x, "a").empty(), "a hold does not isolate its keys");
  region::Request commit = OneGroup::program(region::Op::transaction, {"a"}, "MSET b 5 c 5\r\n");
  set_flag(commit, region::TransactionFlag::continues);
  region::arg::PartsBefore::set(commit, 1);
  commit.passes_holds = true;
  s.call(s.y, std::move(commit));
  s.finish({script, increment});
  expect(script->value == ":6\r\n" && increment->value == "7",
         "the waiting requests do not follow the holder");
}

// Neither request of the transaction names enough keys for the whole group, but both together do.
void hold_grows_to_group(uint64_t seed) {
  OneGroup s(seed);
  const auto part = [](const Bytes& prefix, BytesView commands, region::TransactionFlag flag) {
    std::vector<Bytes> keys{"a"};
    while (keys.size() < 2'100) keys.push_back(prefix + std::to_string(keys.size()));
    region::Request out = OneGroup::program(region::Op::transaction, keys, commands);
    set_flag(out, flag);
    return out;
  };
  s.call(s.x, part("held", "SET a 5\r\n", region::TransactionFlag::stays_open));
  const auto script = s.script(
      {"b"}, "local n = redis.call('GET','b') or 0" + OneGroup::pauses() + "redis.call('SET','b',n + 1)");
  region::Request commit = part("declared", "INCR b\r\n", region::TransactionFlag::continues);
  region::arg::PartsBefore::set(commit, 1);
  commit.passes_holds = true;
  s.finish({script, s.start(s.x, commit)});
  expect(s.get(s.y, "b") == "2", "a transaction has written the key of a paused script");
}

OneGroup::Answer wait_for_jobs(OneGroup& s) {
  return s.start(s.y, {.op = region::Op::await_items,
                       .value = region::Wait{.connection = 1}.encode(),
                       .args = {"jobs"},
                       .by_user = true});
}

// A client of y waits for an item. It is woken, and then either moves the item or is gone (rule 43).
void read_follows_push(uint64_t seed) {
  using region::Op;
  for (const bool moves : {true, false}) {
    OneGroup s(seed);
    wait_for_jobs(s);
    s.start(s.x, {.op = Op::rpush, .key = "jobs", .args = {"job"}}, Duration::millis(20));
    const auto read = s.start(s.x, {.op = Op::llen, .key = "jobs"}, Duration::millis(20));
    region::Request move =
        OneGroup::program(Op::transaction, {"jobs", "active"}, "RPOPLPUSH jobs active\r\n");
    region::arg::IsWoken::set(move, true);
    if (moves) s.call(s.y, std::move(move));
    s.finish({read});
    expect(read->number == (moves ? 0 : 1), "a read has overtaken a woken client");
  }
}

region::Response pop_as_woken(OneGroup& s) {
  region::Request pop{.op = region::Op::lpop, .key = "jobs", .amount = 1};
  pop.passes_holds = true;
  return s.call(s.y, std::move(pop));
}

// The woken client takes its time. A script sees the items that it has pushed, but no earlier ones (rule 43).
void scripts_meet_woken_client(uint64_t seed) {
  OneGroup s(seed);
  wait_for_jobs(s);
  const auto first = s.script({"a"}, "redis.call('RPUSH','jobs',1) return redis.call('LLEN','jobs')");
  expect(first->value == ":1\r\n", "a script has not seen its own item");
  const auto second = s.script({"b"}, "return redis.call('RPUSH','jobs',2)");
  pop_as_woken(s);
  s.finish({second});
  expect(second->value == ":1\r\n", "a script has counted a woken client's item");
}

// A newly sent blocking pop takes the first item. The woken client is still blocked until its wait is back.
void woken_client_finds_nothing(uint64_t seed) {
  using region::Op;
  OneGroup s(seed);
  const auto push = [&] { s.call(s.x, {.op = Op::rpush, .key = "jobs", .args = {"job"}}); };
  wait_for_jobs(s);
  push();
  s.call(s.x, {.op = Op::lpop, .key = "jobs", .value = Bytes(region::kPopMayBlock), .amount = 1});
  expect(pop_as_woken(s).values.empty(), "an item is popped twice");
  push();
  const auto rival = s.start(s.x, {.op = Op::lpop, .key = "jobs", .amount = 1}, Duration::millis(20));
  wait_for_jobs(s);
  expect(pop_as_woken(s).values.size() == 1, "a later pop has taken the item of a returning client");
  s.finish({rival}, Duration::millis(50));
}

const std::map<std::string, void (*)(uint64_t), std::less<>>& runs_of_schedules() {
  static const std::map<std::string, void (*)(uint64_t), std::less<>> runs{
      {"schedule: pending key", script_meets_pending_key},
      {"schedule: uncommitted key", script_meets_uncommitted_key},
      {"schedule: uncommitted read", read_meets_uncommitted_key},
      {"schedule: increments", script_beside_increments},
      {"schedule: crossing", scripts_cross},
      {"schedule: shared update", scripts_share_update},
      {"schedule: pause", script_pauses_with_keys},
      {"schedule: reads", reads_meet_paused_script},
      {"schedule: pending reader", write_meets_pending_reader},
      {"schedule: arrival", update_meets_many_scripts},
      {"schedule: arrivals", updates_meet_many_scripts},
      {"schedule: large drafts", [](uint64_t seed) { drafts_lack_memory(seed, {}); }},
      {"schedule: long line", [](uint64_t seed) { drafts_lack_memory(seed, Duration::seconds(63)); }},
      {"schedule: listing", script_lists_keys},
      {"schedule: declared keys expire", declared_keys_expire_together},
      {"schedule: undeclared keys expire", undeclared_keys_expire_together},
      {"schedule: expiry", [](uint64_t seed) { further_key_expires(seed, region::Op::get); }},
      {"schedule: expiry, listing", [](uint64_t seed) { further_key_expires(seed, region::Op::keys); }},
      {"schedule: expiry, unused key", unused_key_expires},
      {"schedule: expiry, other key", lasting_key_is_read},
      {"schedule: expiry, many drafts", drafts_overlap_listing},
      {"schedule: expiry, field", field_expires_in_script},
      {"schedule: woken client", read_follows_push},
      {"schedule: woken client, scripts", scripts_meet_woken_client},
      {"schedule: vain pop", woken_client_finds_nothing},
      {"schedule: abandoned locks", locks_are_abandoned},
      {"schedule: large hold", hold_grows_to_group},
      {"schedule: many expiries", keys_keep_expiring},
      {"schedule: hold", hold_covers_keys}};
  return runs;
}

}  // namespace

std::vector<std::string> schedule_runs() {
  std::vector<std::string> names;
  for (const auto& [name, run] : runs_of_schedules()) names.push_back(name);
  return names;
}

std::optional<std::string> run_schedule(std::string_view name, uint64_t seed) {
  const auto run = runs_of_schedules().find(name);
  ensure(run != runs_of_schedules().end(), "a scripted run has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim

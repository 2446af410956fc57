// Several writes as one update, held against the same writes one by one.

#include <catch2/catch.hpp>
#include <deque>

#include "crdt/base/prng.h"
#include "crdt/deltas/context_codec.h"
#include "crdt/replica/conflicts.h"
#include "crdt/types/maps/maps.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "tests/crdt/site.h"
#include "tests/script/rig.h"

using namespace atolldb;
using crdt::Site;
using region::Op;
using region::Request;
using region::Response;

namespace {

using Writes = std::vector<Request>;
constexpr uint64_t kNowMs = 10'000;

Request on_key(Op op, std::vector<Bytes> args = {}, int64_t amount = 0, Bytes value = {},
               uint64_t until_ms = 0) {
  Request request;
  request.op = op;
  request.key = "k";
  request.args = std::move(args);
  request.amount = amount;
  request.value = std::move(value);
  if (until_ms > 0) request.expiry = {region::Expiry::Kind::at, until_ms};
  return request;
}
Request set_to(Bytes value, uint64_t until_ms = 0) {
  return on_key(Op::set, {}, 0, std::move(value), until_ms);
}
Request add_to(int64_t amount) { return on_key(Op::add, {}, amount); }

Bytes told(const Response& response) {
  Bytes out = response.message + "|" + response.value + "|" + std::to_string(response.number) +
              (response.found ? "+" : "-");
  for (const Bytes& value : response.values) out += value + ",";
  return out;
}

// Stands for a script that gives these commands.
struct Giving final : region::Interpreter {
  struct Ended final : Running {
    explicit Ended(bool fails) : failed(fails) {}
    std::optional<Ran> resume(uint64_t&) override { return Ran{"", true, failed}; }
    size_t memory_bytes() const override { return 0; }
    bool failed;
  };

  explicit Giving(Writes commands) : writes(std::move(commands)) {}
  std::unique_ptr<Running> begin_script(const Request&, const Context& context) override {
    region::ScriptBudget budget(UINT32_MAX, 0);
    for (const Request& write : writes) answers.push_back(told(context.key->perform(write, budget)));
    return std::make_unique<Ended>(fails);
  }
  std::unique_ptr<region::TransactionCommands> begin_transaction(uint64_t) override { return nullptr; }
  Bytes digest_of(BytesView source) const override { return Bytes(source); }

  Writes writes;
  std::vector<Bytes> answers;
  bool fails = false;
};

// Every update takes the way through its bytes, as it does between nodes.
crdt::Delta sent(const crdt::Delta& delta) {
  Result<crdt::Delta> decoded = crdt::decode_update(crdt::encode(delta));
  INFO((decoded ? "" : decoded.error().message));
  REQUIRE(decoded);
  return std::move(*decoded);
}

struct OpenGate final : region::GroupDraft::Gate {
  explicit OpenGate(crdt::Replica& data) : replica(data) {}
  bool take(KeyView) override { return true; }
  std::optional<Response> take_and_list(const Request&) override { return std::nullopt; }
  crdt::Replica& stored() override { return replica; }
  crdt::Replica& replica;
};

struct Writer : Site {
  explicit Writer(uint16_t node, size_t cleared_at_once_max = crdt::kClearedAtOnceMax)
      : Site(node, cleared_at_once_max) {}

  void merge(const crdt::Delta& delta) {
    if (replica.ready(delta) && replica.apply(delta)) merged.push_back(delta);
  }
  void merge_all(const std::vector<crdt::Delta>& deltas) {
    for (size_t before = SIZE_MAX; before != merged.size();) {
      before = merged.size();
      for (const crdt::Delta& delta : deltas) merge(delta);
    }
  }
  Bytes write(const Request& request, crdt::Hlc stamp = crdt::Hlc::from_wall(kNowMs)) {
    replica.set_time(stamp.wall_ms());
    auto mutation = region::mutate_value(replica, request, {actor, counter + 1}, stamp);
    if (!mutation) return told(region::rejected(mutation.error()));
    if (const auto& delta = mutation->delta) {
      ++counter;
      if (replica.dated() || request.expiry.gives_deadline())
        region::give_deadline(replica, request, stamp, *mutation);
      merge(sent(*delta));
    }
    return told(region::response_of(request, *mutation));
  }
  std::vector<Bytes> write_as_one(const Writes& writes,
                                  crdt::DotSharing sharing = crdt::DotSharing::within_rows) {
    replica.set_time(kNowMs);
    const Bytes before = everything();
    OpenGate gate(replica);
    const Dot provisional{actor, counter + (is_further_key ? uint64_t{1} << 32 : 1)};
    region::GroupDraft draft(
        replica, is_further_key ? "first" : "k",
        {provisional, crdt::Hlc::from_wall(kNowMs), sharing, nullptr, {.packed_from = packed_from}}, &gate);
    Giving script(writes);
    uint64_t steps = 0;
    testing::run_script(draft, script, {}, 0, steps);
    REQUIRE(everything() == before);
    if (const auto update = draft.take_update({actor, counter + 1})) {
      ++counter;
      REQUIRE(replica.ready(*update));
      merge(sent(*update));
    }
    return script.answers;
  }
  Bytes shown(uint64_t now_ms = kNowMs, bool with_deadline = true) {
    replica.set_time(now_ms);
    Bytes out = with_deadline ? told(region::read_value(replica, on_key(Op::type))) : "";
    for (const Op op : {Op::get, Op::smembers, Op::hgetall}) {
      Response response = region::read_value(replica, on_key(op));
      response.number = 0;
      out += " " + told(response);
    }
    return out;
  }
  std::vector<crdt::Conflict> lost() { return crdt::conflicts_at(replica, "k", crdt::journal_place()); }

  std::vector<crdt::Delta> merged;
  size_t packed_from = SIZE_MAX;
  bool is_further_key = false;  // Drafts begin on another key, so their first write runs on the stored rows.
};

void meet(Writer& a, Writer& b) {
  a.merge_all(b.merged);
  b.merge_all(a.merged);
}

Request any_write(Prng& random, uint64_t kind) {
  const auto name = [&] { return Bytes(1, static_cast<char>('a' + random.below(3))); };
  const auto value = [&] { return random.chance(1, 4) ? name() : std::to_string(1 + random.below(9)); };
  const uint64_t deadlines[] = {0, 0, kNowMs - 1, kNowMs + 100, kNowMs + 200};
  const uint64_t deadline = deadlines[random.below(5)];
  switch (random.chance(1, 4) ? random.below(3)
                              : 3 + 2 * (random.chance(1, 8) ? random.below(4) : kind) + random.below(2)) {
    case 0:
      return on_key(Op::expire, {}, 0, {}, deadline);
    case 1:
      return on_key(random.chance(1, 2) ? Op::del : Op::expire, {}, 0, {}, deadline);
    case 2:
      return random.chance(1, 2) ? set_to(value(), deadline) : on_key(Op::append, {}, 0, "1");
    case 3:
      return set_to(value(), deadline);
    case 4:
      return add_to(static_cast<int64_t>(1 + random.below(5)));
    case 5:
      return on_key(Op::sadd, {name(), name()});
    case 6:
      return on_key(Op::srem, {name(), name()});
    case 7:
      return on_key(Op::hset, {name(), value()});
    case 9:
      return on_key(Op::hadd, {name()}, static_cast<int64_t>(1 + random.below(5)));
    default:
      return on_key(Op::hdel, {name(), name()});
  }
}

bool has(const Writes& writes, Op op) { return std::ranges::find(writes, op, &Request::op) != writes.end(); }
bool deletes(const Writes& writes) { return has(writes, Op::del) || has(writes, Op::expire); }

// Three regions write, and hear of some of each other's updates. Then the first one runs a script, and its
// twin the same commands one by one.
void compare_with_twin(uint64_t seed) {
  Prng random(seed);
  const uint64_t kind = random.below(4);
  const size_t cleared_at_once_max = random.chance(1, 2) ? 0 : 1000;
  std::deque<Writer> sites;
  for (uint16_t node = 1; node <= 3; ++node) sites.emplace_back(node, cleared_at_once_max);
  for (uint64_t i = random.below(14), stamp = kNowMs - 100; i > 0; --i) {
    Writer &site = sites[random.below(3)], &other = sites[random.below(3)];
    site.write(any_write(random, kind), crdt::Hlc::from_wall(++stamp));
    for (const crdt::Delta& delta : std::vector(other.merged))
      if (random.chance(2, 3)) site.merge(delta);
  }
  Writer &one = sites[0], twin(1, cleared_at_once_max);
  twin.merge_all(one.merged);
  twin.counter = one.counter;
  one.is_further_key = seed % 2 == 0;
  if (seed % 3 == 0) one.packed_from = 0;
  Writes writes(1 + random.below(6));
  std::vector<Bytes> answers;
  std::string story;
  for (Request& write : writes) {
    answers.push_back(twin.write(write = any_write(random, kind)));
    story += " op " + std::to_string(static_cast<int>(write.op)) + " " + write.value + " until " +
             std::to_string(write.expiry.ms);
  }
  INFO("seed " << seed << ":" << story);
  // A delete of what the draft has just made is no update. So timers stay for values that are under way, and
  // so does what has expired, which another region may have prolonged.
  const bool timed = !crdt::inspect(one.replica, "k", 0).timers.empty() || one.shown() == Writer(4).shown();
  const std::vector<Bytes> of_draft = one.write_as_one(writes);
  REQUIRE(of_draft == answers);
  for (const uint64_t now_ms : {kNowMs, kNowMs + 150, kNowMs + 250})
    REQUIRE(one.shown(now_ms) == twin.shown(now_ms));

  for (size_t i = 1; i < 3; ++i) {
    one.merge_all(sites[i].merged);
    twin.merge_all(sites[i].merged);
  }
  // A draft's items share one dot, so overwriting one of them does not take a timer's anchor away.
  const bool anchors_differ =
      has(writes, Op::expire) && (has(writes, Op::sadd) || has(writes, Op::hset) || has(writes, Op::hadd));
  if (!(timed && deletes(writes)) && !anchors_differ)
    for (const uint64_t now_ms : {kNowMs, kNowMs + 150, kNowMs + 250})
      REQUIRE(one.shown(now_ms) == twin.shown(now_ms));
  meet(one, sites[1]);
  meet(one, sites[2]);
  for (Writer& site : sites) site.write(any_write(random, kind));
  for (int round = 0; round < 2; ++round)
    for (size_t i = 1; i < 3; ++i) meet(one, sites[i]);
  for (Writer& site : sites)
    while (site.replica.sweeping()) site.replica.sweep(100);
  for (size_t i = 1; i < 3; ++i) REQUIRE(one.replica.digest() == sites[i].replica.digest());
}

}  // namespace

TEST_CASE("draft: any writes on any state, one update shows what they would one by one", "[script]") {
  const char* runs = std::getenv("ATOLL_MODEL_RUNS");
  for (uint64_t seed = 1; seed <= (runs != nullptr ? std::stoull(runs) : 20'000); ++seed)
    compare_with_twin(seed);
}

TEST_CASE("draft: two regions set a counter and add to it, both increments count", "[script]") {
  const Bytes start = GENERATE("0", "100");
  Writer eu(1), us(2);
  eu.write_as_one({set_to(start, kNowMs + 100), add_to(3)});
  us.write_as_one({set_to(start), add_to(4), on_key(Op::expire, {}, 0, {}, kNowMs + 100)});
  meet(eu, us);
  CHECK(eu.get("k") == std::to_string(std::stoi(start) + 7));
  CHECK(us.get("k") == eu.get("k"));
  CHECK(eu.siblings("k").size() == 2);
  CHECK(eu.shown(kNowMs + 100) == Writer(3).shown());
}

TEST_CASE("draft: a value and its sum are overwritten unseen, the journal has both and brings the sum back",
          "[script]") {
  Writer eu(1), us(2);
  eu.write_as_one({set_to("100"), add_to(3)});
  us.write(set_to("text"), crdt::Hlc::from_wall(kNowMs + 1));
  meet(eu, us);
  us.write(set_to("5"));
  meet(eu, us);
  std::vector<crdt::Conflict> lost = eu.lost();
  std::ranges::sort(lost, {}, &crdt::Conflict::what);
  REQUIRE(lost.size() == 2);
  CHECK(lost[0].value == "100");
  CHECK(lost[1].value == "3");
  eu.run(crdt::write_back(eu.replica, "k", lost[1], {}, eu.dot(), eu.hlc()));
  CHECK(eu.get("k") == "8");
  CHECK(eu.lost().size() == 1);
}

TEST_CASE("draft: a value behind a text is restored, the record of its sum stays", "[script]") {
  Writer eu(1), us(2);
  eu.write_as_one({set_to("100"), add_to(3)});
  us.write(set_to("text"), crdt::Hlc::from_wall(kNowMs + 1));
  meet(eu, us);
  const crdt::Conflict value = crdt::conflicts_at(eu.replica, "k", crdt::string_row()).front();
  sent(*eu.run(crdt::write_back(eu.replica, "k", value, {}, eu.dot(), eu.hlc())).delta);
  CHECK(eu.get("k") == "100");
  REQUIRE(eu.lost().size() == 1);
  CHECK(eu.lost().front().what == crdt::Hidden::added);
}

TEST_CASE("draft: beside older versions, no value shares its dot with a total", "[script]") {
  Writer eu(1);
  eu.write_as_one({set_to("100"), add_to(3)}, crdt::DotSharing::none);
  CHECK(eu.siblings("k") == std::vector<Bytes>{"103"});
  eu.write_as_one({set_to("0"), add_to(3)}, crdt::DotSharing::none);
  CHECK(eu.siblings("k").empty());
  CHECK(eu.get("k") == "3");
}

TEST_CASE("draft: a counter is reset and counted after a concurrent SET, the later value shows", "[script]") {
  Writer eu(1), us(2);
  eu.write(set_to("7"), crdt::Hlc::from_wall(kNowMs - 1));
  us.write_as_one({set_to("0"), add_to(10)},
                  GENERATE(crdt::DotSharing::between_rows, crdt::DotSharing::within_rows));
  meet(eu, us);
  CHECK(eu.get("k") == "10");
  CHECK(eu.siblings("k") == std::vector<Bytes>{"0", "7"});
}

TEST_CASE("draft: a field is set and counted in two regions, both increments count", "[script]") {
  const int start = GENERATE(0, 100);
  Writer eu(1), us(2);
  for (Writer* site : {&eu, &us})
    site->write_as_one({on_key(Op::hset, {"f", std::to_string(start)}), on_key(Op::hadd, {"f"}, 2)});
  meet(eu, us);
  CHECK(eu.fields("k").at("f") == std::to_string(start + 4));
  eu.write(on_key(Op::hadd, {"f"}, 1));
  meet(eu, us);
  CHECK(us.fields("k").at("f") == std::to_string(start + 5));
}

TEST_CASE("draft: a field's value and sum lose to a text, each can be restored", "[script]") {
  Writer eu(1), us(2);
  eu.write_as_one({on_key(Op::hset, {"f", "100"}), on_key(Op::hadd, {"f"}, 3)});
  us.write(on_key(Op::hset, {"f", "text"}), crdt::Hlc::from_wall(kNowMs + 1));
  meet(eu, us);
  const auto restore = [&](std::vector<crdt::Conflict> conflicts, crdt::Hidden what) {
    REQUIRE(conflicts.size() == 2);
    const crdt::Conflict& one = conflicts[conflicts[0].what == what ? 0 : 1];
    sent(eu.run(crdt::write_back(eu.replica, "k", one, {}, eu.dot(), eu.hlc())).delta.value());
  };
  SECTION("while they are siblings") {
    restore(crdt::conflicts_at(eu.replica, "k", crdt::field_row("f")), crdt::Hidden::added);
    CHECK(eu.fields("k").at("f") == "3");
    CHECK(eu.lost().at(0).value == "100");
  }
  SECTION("from the journal") {
    us.write(GENERATE(on_key(Op::hset, {"f", "5"}), on_key(Op::del)));
    us.write(on_key(Op::hset, {"f", "5"}));
    meet(eu, us);
    restore(eu.lost(), crdt::Hidden::added);
    CHECK(eu.fields("k").at("f") == "8");
    CHECK(eu.lost().at(0).value == "100");
  }
}

TEST_CASE("draft: a field's value and sum are superseded, the value is a conflict", "[script]") {
  Writer eu(1), us(2);
  eu.write_as_one({on_key(Op::hset, {"f", "100"}), on_key(Op::hadd, {"f"}, 3)});
  us.merge(sent(crdt::superseded(eu.merged.back())));
  REQUIRE(us.lost().size() == 1);
  CHECK(us.lost().front().value == "100");
}

TEST_CASE("draft: SET and EXPIRE, a concurrent increment expires with the value", "[script]") {
  Writer eu(1), us(2);
  eu.write_as_one({set_to("5"), on_key(Op::expire, {}, 0, {}, kNowMs + 100)});
  us.write(add_to(3));
  meet(eu, us);
  CHECK(us.get("k") == "8");
  CHECK(us.shown(kNowMs + 100) == Writer(3).shown());
  us.write(on_key(Op::expire, {}, 0, {}, kNowMs + 50));
  CHECK(us.shown(kNowMs + 50) == Writer(3).shown());
}

TEST_CASE("draft: EXPIRE and APPEND beside an older timer that awaits a value, the new TTL holds",
          "[script]") {
  Writer eu(1), us(2), ap(3);
  eu.write(set_to("a"));
  ap.write(set_to("b"));
  us.merge_all({eu.merged.back(), ap.merged.back()});
  us.write(on_key(Op::expire, {}, 0, {}, kNowMs + 900));
  eu.merge(us.merged.back());
  const Request expire = on_key(Op::expire, {}, 0, {}, kNowMs + 100), append = on_key(Op::append, {}, 0, "c");
  eu.write_as_one(
      GENERATE_COPY(Writes{expire, append}, Writes{append, expire}, Writes{expire, append, append}));
  if (GENERATE(false, true)) eu.write(append);
  CHECK(eu.shown(kNowMs + 99) != Writer(4).shown());
  CHECK(eu.shown(kNowMs + 100) == Writer(4).shown());
}

TEST_CASE("draft: a superseded increment of a field is no conflict", "[script]") {
  Writer eu(1), us(2);
  eu.write(on_key(Op::hadd, {"f"}, 5));
  us.merge_all(eu.merged);
  eu.write_as_one({on_key(Op::hadd, {"f"}, 1), on_key(Op::hset, {"g", "late"})});
  const crdt::Delta superseded = crdt::superseded(eu.merged.back());
  us.merge(sent(superseded));
  CHECK(us.fields("k") == std::map<Bytes, Bytes>{{"f", "5"}});
  REQUIRE(us.lost().size() == 1);
  CHECK(us.lost().front().value == "late");
  CHECK(us.journal("k").size() == 1);
  CHECK(crdt::written_down(superseded.parts).size() == 1);
}

TEST_CASE("draft: a script fails between two others, it leaves no trace", "[script]") {
  Writer eu(1);
  eu.replica.set_time(kNowMs);
  const Dot dot = eu.dot();
  region::GroupDraft draft(eu.replica, "k", {dot, crdt::Hlc::from_wall(kNowMs)});
  Giving first({on_key(Op::hset, {"f", "6"})}), second({on_key(Op::del), on_key(Op::hadd, {"f"}, 100)}),
      third({on_key(Op::hadd, {"f"}, 1)});
  second.fails = true;
  if (GENERATE(false, true)) draft.expect_releases();
  uint64_t steps = 0;
  CHECK(testing::run_script(draft, first, {}, 0, steps).number == 1);
  CHECK(testing::run_script(draft, second, {}, 0, steps).number == 0);
  CHECK(testing::run_script(draft, third, {}, 0, steps).number == 1);
  eu.merge(draft.take_update(dot).value());
  CHECK(eu.fields("k").at("f") == "7");
}

TEST_CASE("draft: savepoints nest and share their rows, only the released writes remain", "[script]") {
  for (uint64_t seed = 1; seed <= 2'000; ++seed) {
    CAPTURE(seed);
    Prng random(seed);
    const uint64_t kind = random.below(4);
    Writer eu(1), twin(1);
    const Request stored = any_write(random, kind);
    for (Writer* site : {&eu, &twin}) site->write(stored);
    const Dot dot = eu.dot();
    region::KeyDraft draft(eu.replica, "k",
                           {.first_dot = dot,
                            .stamp = crdt::Hlc::from_wall(kNowMs),
                            .direct = seed % 2 == 0 ? &eu.replica : nullptr});
    draft.expect_releases();
    Writes kept;
    std::vector<Bytes> answers;
    std::vector<size_t> savepoints;
    for (int step = 0; step < 20 || !savepoints.empty(); ++step) {
      if (random.chance(1, 30)) draft.stop_sharing();
      if (random.chance(1, 3)) {
        answers.push_back(told(draft.perform(kept.emplace_back(any_write(random, kind)))));
      } else if (random.below(3) >= savepoints.size()) {
        draft.savepoint();
        savepoints.push_back(kept.size());
      } else {
        const bool keeps = random.chance(3, 4);
        keeps ? draft.release() : draft.roll_back();
        if (!keeps) kept.resize(savepoints.back());
        answers.resize(kept.size());
        savepoints.pop_back();
      }
    }
    if (const auto update = draft.take_update(dot)) eu.merge(sent(*update));
    REQUIRE(twin.write_as_one(kept) == answers);
    for (const uint64_t now_ms : {kNowMs, kNowMs + 150}) REQUIRE(eu.shown(now_ms) == twin.shown(now_ms));
  }
}

TEST_CASE("draft: a batch sets items on the stored rows, the same replies and update as on a copy",
          "[script]") {
  for (uint64_t seed = 1; seed <= 600; ++seed) {
    CAPTURE(seed);
    Prng random(seed);
    const auto next_write = [&] {
      const Op ops[] = {Op::hset, Op::sadd, Op::zadd};
      return on_key(ops[random.chance(1, 20) ? random.below(3) : seed % 3],
                    {std::to_string(random.below(20)), std::to_string(random.below(20))});
    };
    Writer eu(1);
    for (uint64_t left = random.below(10); left > 0; --left) eu.write(next_write());
    if (seed % 7 == 0) eu.write(on_key(Op::expire, {}, 0, {}, kNowMs + 100));
    region::KeyDraft::Setting setting{.first_dot = {eu.actor, 1'000},
                                      .stamp = crdt::Hlc::from_wall(kNowMs),
                                      .origin = {.records_basis = seed % 2 == 0}};
    region::KeyDraft copy(eu.replica, "k", setting);
    setting.direct = &eu.replica;
    region::KeyDraft direct(eu.replica, "k", setting);
    for (uint64_t left = 1 + random.below(6); left > 0; --left) {
      const Request write = next_write();
      REQUIRE(told(direct.perform(write)) == told(copy.perform(write)));
    }
    const Dot dot = eu.dot();
    REQUIRE(crdt::encode(direct.take_update(dot).value_or(crdt::Delta())) ==
            crdt::encode(copy.take_update(dot).value_or(crdt::Delta())));
  }
}

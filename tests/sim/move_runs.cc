#include "tests/sim/move_runs.h"

#include <map>

#include "region/core/state/patience.h"
#include "region/request/request_move.h"
#include "region/request/request_transaction.h"
#include "tests/sim/replica_stage.h"

namespace atolldb::sim {
namespace {

using region::MoveStep;

// The first move holds the only member of the set "jobs", and has not removed it yet.
class HeldMember : public ReplicaStage {
 public:
  explicit HeldMember(uint64_t seed) : ReplicaStage(options(seed)) {
    call(y, step(Op::sadd, MoveStep::none, ' '));
    version_ = call(y, step(Op::sismember, MoveStep::hold_if_present, '1')).value;
  }

  // Returns a request as the Redis port of version 0.6 sends it. The move's name consists of the letter
  // `move`.
  static region::Request step(Op op, MoveStep kind, char move) {
    region::Request out = request(op, "jobs", Bytes(region::kMoveNameBytes, move));
    out.args = {"job"};
    region::MoveStepArg::set(out, kind);
    region::mark_as_patient(out);
    return out;
  }
  // Returns whether the first move gets the reply 1.
  bool finish_first() {
    region::Request removal = step(Op::srem, MoveStep::finish, '1');
    removal.value += version_;
    return call(y, std::move(removal)).number == 1;
  }

 private:
  Bytes version_;
};

void rival_waits(uint64_t seed) {
  HeldMember s(seed);
  const auto rival = s.start(s.z, HeldMember::step(region::Op::sismember, MoveStep::hold_if_present, '2'));
  expect(!HeldMember::is_done(rival), "two moves hold the same member");
  expect(s.finish_first(), "a move that holds its member does not remove it");
  s.world.run_for(Duration::millis(100));
  expect(HeldMember::is_done(rival) && !rival->found,
         "the second move does not find that the member has gone");
}

// A failover drops the hold, and a move in the other direction brings the member back.
void member_returns(uint64_t seed) {
  HeldMember s(seed);
  s.world.kill(s.x, false);
  s.world.run_for(Duration::seconds(3));
  s.call(s.z, HeldMember::step(region::Op::sadd, MoveStep::finish, '2'));
  expect(!s.finish_first() && s.call(s.z, HeldMember::step(region::Op::sismember, MoveStep::none, ' ')).found,
         "a late removal loses a member that another move has brought back");
}

// A transaction has added 5 to the string "count" in an open draft, and has not committed that draft yet.
class OpenDraft : public ReplicaStage {
 public:
  explicit OpenDraft(uint64_t seed) : ReplicaStage(options(seed)) {
    call(y, request(Op::set, "count", "10"));
    region::Request part = transaction("*3\r\n$6\r\nINCRBY\r\n$5\r\ncount\r\n$1\r\n5\r\n");
    set_flag(part, region::TransactionFlag::uncommitted);
    set_flag(part, region::TransactionFlag::stays_open);
    expect(call(y, std::move(part)).number == region::kDraftIsOpen, "the draft does not stay open");
  }

  Answer commit() {
    region::Request last = transaction({});
    set_flag(last, region::TransactionFlag::continues);
    region::arg::PartsBefore::set(last, 1);
    return start(y, std::move(last), Duration::seconds(1));
  }

 private:
  static region::Request transaction(BytesView commands) {
    region::Request out = request(Op::transaction, "count", commands);
    out.args = {"", "name"};
    out.passes_holds = true;
    return out;
  }
};

void write_waits_for_draft(uint64_t seed) {
  OpenDraft s(seed);
  expect(s.get(s.z, "count") == "10", "a read sees the writes of an open draft");
  const auto rival = s.start(s.z, OpenDraft::request(region::Op::add, "count"));
  expect(!OpenDraft::is_done(rival), "a write passes the open draft of its key");
  expect(OpenDraft::is_done(s.commit()), "an open draft cannot be committed");
  expect(OpenDraft::is_done(rival) && rival->value == "16" && s.get(s.z, "count") == "16",
         "the waiting write does not follow the transaction");
}

// The draft is lost by a failover if the seed is odd, and by the end of its hold otherwise.
void draft_is_lost(uint64_t seed) {
  OpenDraft s(seed);
  if (seed % 2 == 1) s.world.kill(s.x, false);
  s.world.run_for(Duration::seconds(3));
  const auto commit = s.commit();
  expect(commit->outcome == region::Outcome::rejected && commit->code == Errc::busy,
         "the commit of a lost draft is not refused");
  expect(s.get(s.z, "count") == "10", "a refused transaction has taken effect");
}

const std::map<std::string, void (*)(uint64_t), std::less<>>& runs_of_moves() {
  static const std::map<std::string, void (*)(uint64_t), std::less<>> runs{
      {"move: rival", rival_waits},
      {"move: return", member_returns},
      {"move: open draft", write_waits_for_draft},
      {"move: lost draft", draft_is_lost}};
  return runs;
}

}  // namespace

std::vector<std::string> move_runs() {
  std::vector<std::string> names;
  for (const auto& [name, run] : runs_of_moves()) names.push_back(name);
  return names;
}

std::optional<std::string> run_move(std::string_view name, uint64_t seed) {
  const auto run = runs_of_moves().find(name);
  ensure(run != runs_of_moves().end(), "a scripted run has one of the listed names");
  return what_fails([&] { run->second(seed); });
}

}  // namespace atolldb::sim

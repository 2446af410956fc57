#include "tests/sim/move_runs.h"

#include "region/core/state/patience.h"
#include "region/request/request_move.h"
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

  // Returns a request as the Redis port sends it. The move's name consists of the letter `move`.
  static region::Request step(Op op, MoveStep kind, char move) {
    region::Request out = request(op, "jobs", Bytes(region::kMoveNameBytes, move));
    out.args = {"job"};
    out.amount = static_cast<int64_t>(kind);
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

constexpr std::string_view kRivalRun = "move: rival", kReturnRun = "move: return";

}  // namespace

std::vector<std::string> move_runs() { return {std::string(kRivalRun), std::string(kReturnRun)}; }

std::optional<std::string> run_move(std::string_view name, uint64_t seed) {
  ensure(name == kRivalRun || name == kReturnRun, "a scripted run has one of the listed names");
  return what_fails([&] { name == kRivalRun ? rival_waits(seed) : member_returns(seed); });
}

}  // namespace atolldb::sim

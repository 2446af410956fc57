#include "tests/sim/commit/forwarded_runs.h"

#include <set>

#include "tests/sim/commit/stage.h"

namespace atolldb::sim {
namespace {

// The transactions append to both keys of the stage, and are forwarded to the coordinator of `deciding`.
class ForwardingStage : public TwoPhaseStage {
 public:
  explicit ForwardingStage(uint64_t seed) : TwoPhaseStage(seed) {
    share_commits([this](uint32_t machine, region::Request&& request, OnResponse&& done) {
      const size_t receipts =
          region::is_transaction(request.op) ? region::commit_step_of(request).receipts.size() : 0;
      receipts_max = std::max(receipts_max, receipts);
      if (holds_requests) return held.push_back({std::move(request), std::move(done)});
      if (receipts > 0 && dies_after_decision)
        done = [this, machine](const region::Response*) { world.kill(machine, false); };
      world.request(machine, std::move(request), std::move(done));
    });
  }

  Bytes transaction() const { return "MULTI\nAPPEND " + prepared + " +\nAPPEND " + deciding + " +\nEXEC"; }
  Call forward() {
    note_meeting(client_at, deciding);
    Call call = start(client_at, transaction());
    expect(call->seen.front().op == region::Op::forwarded_transaction, "the transaction is not forwarded");
    return call;
  }
  void expect_once(const Call& call) {
    await(call);
    settle();
    for (const Bytes& key : {prepared, deciding})
      expect(ask(client_at, "GET " + key) == "old+", "a forwarded transaction has not run exactly once");
    expect(call->has_reply({"4", "4"}), "a forwarded transaction has a wrong reply: " + call->reply->bytes);
  }

  size_t receipts_max = 0;
  bool holds_requests = false, dies_after_decision = false;
  std::vector<HeldCall::Held> held;
};

}  // namespace

// One client at each node sends transactions, and nothing but their conflicts tells the nodes to forward.
void nodes_share_commits(uint64_t seed) {
  constexpr int kRounds = 30;
  ForwardingStage s(seed);
  std::set<Bytes> lengths;
  for (int round = 0; round < kRounds; ++round) {
    std::vector<ForwardingStage::Call> calls;
    for (const uint32_t machine : {0, 1, 2}) calls.push_back(s.begin(machine, s.transaction()));
    for (const auto& call : calls) {
      s.await(call);
      expect(call->reply->is_done(), "a transaction has failed: " + call->reply->error);
      const Bytes& length = call->reply->words.back();
      expect(call->has_reply({length, length}) && lengths.insert(length).second,
             "a transaction is not isolated");
    }
  }
  expect(s.ask(0, "STRLEN " + s.prepared) == std::to_string(3 + 3 * kRounds),
         "transactions are lost or doubled");
  expect(s.receipts_max > 1, "the transactions of different nodes share no commit");
}

void forwarded_reply_is_lost(uint64_t seed) {
  ForwardingStage s(seed);
  s.dies_after_decision = true;
  const ForwardingStage::Call call = s.forward();
  expect(!s.world.running(s.deciding_at), "the transaction does not come to its decision");
  s.dies_after_decision = false;
  s.expect_once(call);
}

// The sender's timeout passes while the other node has not even asked for the locks.
void forwarded_commit_comes_late(uint64_t seed) {
  ForwardingStage s(seed);
  s.holds_requests = true;
  const ForwardingStage::Call call = s.forward();
  s.run_ms(8'500);
  s.holds_requests = false;
  for (HeldCall::Held& one : std::exchange(s.held, {}))
    s.world.request(s.deciding_at, std::move(one.request), std::move(one.done));
  s.expect_once(call);
}

}  // namespace atolldb::sim

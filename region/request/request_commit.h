#pragma once
// The requests of a commit across groups (rule 108, "One commit across groups", in
// docs/internals/replication/commit.md).
//
// A transaction request with arg::HasCommitStep has a *lock name* and an encoded CommitStep in args[1]. The
// lock name consists of the transaction's id and the *grant* of its lock on the group. The request that takes
// the lock has a grant of zeros. While the draft stays open, each response ends with an encoded LockState.
//
// With CommitStep::is_stamped, the response to a prepare begins with an encoded PreparedState.
//
// Op::settle. key: the key of the transaction's requests to the group; value: a lock name, or the
// transaction's id and an encoded Ending. See SettleAction.
//
// Op::forwarded_transaction (rule 119). key: a busy key that the transaction writes; value: the commands, in
// the Redis protocol. It takes ForwardsResp3.
// - Response::found: the commands have run. Otherwise they never will, and the sender commits them itself.
// - Response::values: their replies.
// - Response::number: a bit for each group, in the order of their names, that another node has used too.

#include <optional>
#include <vector>

#include "crdt/deltas/prerequisites.h"
#include "region/request/request_transaction.h"
#include "region/request/versioned.h"

namespace atolldb::region {

inline constexpr uint8_t kCommitVersion = 1;

// Says what a group's last request does with the draft. These numbers are sent between nodes.
enum class CommitRole : uint8_t {
  alone = 0,    // It commits the writes, if there are any. No other group depends on them.
  prepare = 1,  // It logs the writes in a record, and keeps the keys locked.
  decide = 2,   // It commits the writes together with the decision.
};

// Says how a group's writes can take part in a move of data between groups (rule 117).
struct WriteKinds {
  bool adds = false, removes = false;
  bool only_adds() const { return adds && !removes; }
  void fields(auto& io) { io(adds, removes); }
};

// Describes a prepared group of a transaction that moves data.
struct MovingPart {
  Dot record;  // This update has written the group's record. The counter is 0 if the group has changed
               // nothing.
  WriteKinds kinds;
  void fields(auto& io) { io(record, kinds); }
};

// The receipt (rule 46) of a forwarded transaction. The first three fields are those of its request id.
struct CarriedReceipt {
  NodeNumber sender{};
  uint64_t made_ms = 0, nonce = 0;
  Bytes response;  // This is the encoded response to the forwarded transaction.
  void fields(auto& io) { io(sender, made_ms, nonce, response); }
};
using ForwardsResp3 = arg::Flag<1, Op::forwarded_transaction>;

struct CommitStep {
  CommitRole role = CommitRole::alone;
  uint32_t extra_lease_ms = 0;  // A transaction with thousands of locks renews each of them less often.
  // A group that prepares names the deciding group by its key, and that group names all prepared groups.
  std::vector<Key> peers = {};
  bool is_stamped = false;  // The transaction gets one timestamp (rule 118).
  // Only a decision has these: the latest timestamp of any prepare and, for a move, one part for each peer.
  crdt::Hlc stamp = {};
  std::vector<MovingPart> parts = {};
  bool shows_replies = false;  // The response fills LockState::replies.
  // The request that commits forwarded transactions has the key to which they were sent, and their receipts.
  Key busy_key = {};
  std::vector<CarriedReceipt> receipts = {};
  void fields(auto& io) {
    io(role, extra_lease_ms, peers);
    const bool is_forwarded = shows_replies || !receipts.empty();
    io.behind(is_stamped || is_forwarded, is_stamped, stamp, parts);
    io.behind(is_forwarded, shows_replies, busy_key, receipts);
  }
};

struct LockState {
  Bytes grant = Bytes(kGrantBytes, '\0');
  uint64_t update_bytes = 0;  // This estimate is 0 only if the draft has no writes.
  uint64_t reply_bytes = 0;
  bool takes_stamps = false;        // The coordinator accepts CommitStep::is_stamped.
  WriteKinds kinds = {};            // This stays empty in a cluster with one region.
  std::vector<Bytes> replies = {};  // These are the replies so far, unless they exceed kShownReplyBytesMax.
  void fields(auto& io) {
    io(grant, update_bytes, reply_bytes);
    io.behind(takes_stamps || !replies.empty(), takes_stamps, kinds);
    io.behind(!replies.empty(), replies);
  }
};
inline constexpr size_t kShownReplyBytesMax = 256U << 10;

struct PreparedState {
  Dot record;  // See MovingPart::record.
  crdt::Hlc stamp;
  void fields(auto& io) { io(record, stamp); }
};

// Describes the update that applies a prepared group or removes a decision.
struct Ending {
  crdt::Hlc stamp;  // This is the transaction's timestamp, or zero if it has none.
  crdt::Prerequisites prerequisites = {};
  void fields(auto& io) { io(stamp, prerequisites); }
};
inline Bytes encode(const Ending& ending) {
  return ending.stamp == crdt::Hlc{} ? Bytes() : encode_versioned(kCommitVersion, ending);
}
// Returns the defaults for bytes that are not valid.
inline Ending decode_ending(BytesView bytes) {
  if (bytes.empty()) return {};
  auto ending = decode_versioned<Ending>(kCommitVersion, bytes, "the ending of a transaction");
  return ending ? std::move(*ending) : Ending();
}

// These numbers are sent between nodes, so they must never change.
enum class SettleAction : uint8_t {
  // Response::found: the group has a record of the transaction. The request fails with Errc::busy while the
  // transaction has its lock on the group, and may therefore still write a record. The value of a decision's
  // response is the Ending for a prepared group.
  inquire = 0,
  apply = 1,   // The reply is sent when the prepared update is committed.
  abort = 2,   // The lock ends, and the prepared update is dropped.
  unlock = 3,  // The lock ends. The transaction may lock the group again.
  forget = 4,  // The decision is removed.
  renew = 5,   // The lease of the transaction's lock begins again, whatever its grant. This needs format 17.
};
using SettleActionArg = arg::Choice<SettleAction::renew, Op::settle>;

inline void set_commit_step(Request& transaction, BytesView lock_name, const CommitStep& step) {
  transaction.args[1] = Bytes(lock_name) + encode_versioned(kCommitVersion, step);
  arg::HasCommitStep::set(transaction, true);
}

// Returns the defaults for a request without a valid step.
inline CommitStep commit_step_of(const Request& transaction) {
  if (!arg::HasCommitStep::of(transaction) || name_of_transaction(transaction).size() != kLockNameBytes)
    return {};
  auto step = decode_versioned<CommitStep>(
      kCommitVersion, BytesView(transaction.args[1]).substr(kLockNameBytes), "a step of a commit");
  return step ? std::move(*step) : CommitStep();
}

inline Request request_to_settle(SettleAction action, KeyView key, BytesView lock_name) {
  Request request{.op = Op::settle, .key = Key(key), .value = Bytes(lock_name)};
  SettleActionArg::set(request, action);
  request.passes_holds = request.needs_quorum = true;
  return request;
}

}  // namespace atolldb::region

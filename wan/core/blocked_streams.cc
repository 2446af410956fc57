// Keeps the updates of partitions that take none for a while, because a key is locked, an election runs or a
// disk is full. Those updates wait apart from the queue of parcels, so the other partitions continue. If too
// many updates wait, the receiver drops further ones, and asks for them when it has room.

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/deltas/delta.h"
#include "crdt/deltas/prerequisites.h"
#include "wan/core/streams.h"

namespace atolldb::wan {

// Returns false if the update was dropped for lack of room.
bool Streams::park(const Key& key, Receiving& receiving, BytesView delta,
                   const std::shared_ptr<const crdt::DotSet>& held) {
  const auto decoded = crdt::decode_outline(delta, 0);
  if (!decoded) return true;
  const Placement placement = port_.placement();
  const uint64_t group = placement.is_wide(decoded->key, decoded->more, &crdt::Section::key) &&
                                 !canary("wide_arrival_has_one_group")
                             ? Backlog::kAllGroups
                             : siphash24(placement.seed, placement.stored_group_of(decoded->key).bytes()) +
                                   decoded->key.database();
  const bool has_prerequisites = crdt::has_prerequisites(delta) && !canary("waiting_move_blocks_stream");
  if (backlog_.add(
          key, {decoded->dot(), Bytes(delta), crdt::only_removes(*decoded), group, held, has_prerequisites}))
    return true;
  if (!misses(key.first, receiving)) receiving.missing = decoded->dot();
  if (!std::exchange(receiving.dropped, true)) dropped_.push_back(key);
  return false;
}

void Streams::retry_blocked() {
  enter_backlog(SIZE_MAX);
  const auto enters = [this](const Key& key, const Backlog::Delta& delta) {
    return enter(key, delta.bytes, *delta.held, &delta) == Backlog::Entered::yes;
  };
  // While the store is full, deletions skip the queue. Only a few do per tick, as they wait for a checkpoint.
  if (!port_.has_room())
    backlog_.drain_removes(kRemovesATick, enters);
  else if (!canary("arrival_blocks_other_keys"))
    backlog_.drain_small(SIZE_MAX, enters);
  invited_ = 0;
  invite_again();
  invite(dropped_.size());
}

bool Streams::misses(PartitionId partition, const Receiving& receiving) const {
  return receiving.missing && !port_.committed(partition).contains(*receiving.missing);
}

void Streams::enter_backlog(size_t refusals) {
  backlog_.drain(refusals, [this](const Key& key, const Backlog::Delta& delta) {
    return enter(key, delta.bytes, *delta.held, &delta);
  });
}

// Asks senders to resend dropped updates once backlog_ has room, so that they need not wait for a timeout.
// Only a few are asked at a time, or they would fill backlog_ again at once. Checks at most `looks` streams.
void Streams::invite(size_t looks) {
  for (size_t left = std::min(looks, dropped_.size()); left > 0 && invited_ < kInvitedMax; --left) {
    const Key key = dropped_.front();
    dropped_.pop_front();
    const auto at = receiving_.find(key);
    if (at == receiving_.end()) continue;
    const bool ours = port_.coordinates(key.first);  // If not, the sender turns to the new coordinator.
    // A blocked partition may keep backlog_ full for long. Unblocked partitions bypass it, and need not wait.
    if (ours && !backlog_.takes_more() && !port_.may_enter(key.first)) {
      dropped_.push_back(key);
      continue;
    }
    at->second.dropped = false;
    if (!ours) continue;
    at->second.invitations = 0;
    ++invited_;
    invite(key, at->second);
  }
}

void Streams::invite(const Key& key, Receiving& receiving) {
  receiving.invited = true;
  receiving.invited_at = now_.monotonic;
  ++receiving.invitations;
  missing_.insert(key);
  acknowledge(key.first, key.second, receiving, true);
}

// Repeats requests to resend, since a request or the resent updates may be lost while newer updates arrive.
void Streams::invite_again() {
  std::erase_if(missing_, [this](const Key& key) {
    const auto at = receiving_.find(key);
    if (at == receiving_.end() || at->second.dropped) return true;
    if (!port_.coordinates(key.first) || !misses(key.first, at->second)) return true;
    if (now_.monotonic - at->second.invited_at < kInviteEvery + port_.delay(at->second.sender)) return false;
    if (at->second.invitations == kInvitationsMax) return true;
    invite(key, at->second);
    return false;
  });
}

}  // namespace atolldb::wan

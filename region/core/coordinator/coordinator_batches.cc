// A coordinator runs the writes that depend on the order of a key's items: rule 43.

#include <utility>

#include "region/core/coordinator/coordinator.h"
#include "region/core/operations/write_batch.h"

namespace atolldb::region {

// On a full disk each write is a batch of its own, since it may only remove.
void Coordinator::run_batch(const Key& key) {
  if (!may_begin_draft()) return key_waits_.pause(key);
  const KeyWaits::Waiter* next = key_waits_.next_batched(key);
  if (!next->request.seen.empty() && partition_.data().dated()) raise_to_seen(next->request);
  const crdt::Hlc stamp = next_stamp();
  partition_.data().set_time(stamp.wall_ms());
  WriteBatch batch(partition_.data(), {node_.actor(), partition_.last_of(node_.actor()) + 1}, stamp,
                   dot_sharing());
  std::vector<Ran> ran;
  do {
    if (work_.out.refused_forwards().overtakes(next->to)) {
      replies_.reject(key_waits_.take_first(key).to, Errc::unavailable, kWouldOvertake);
      break;
    }
    std::optional<WriteBatch::Ran> one = batch.run(next->request);
    if (!one) break;
    if (Response& response = one->response; !one->wrote && !next->request.seen.empty()) {
      if (response.outcome == Outcome::done) response.behind = session_waits_.behind(next->request);
      response.stale = response.behind.has_value();
    }
    ran.push_back({key_waits_.take_first(key), std::move(one->response), one->wrote});
    next = key_waits_.next_batched(key);
  } while (next != nullptr && !batch.is_full() && node_.store.has_room() && !has_seen_later(next->request));
  partition_.data().note_passed(batch.passed());
  std::optional<crdt::Delta> update = batch.take_update();
  // The next batch waits until this one's update is settled. Without an update, it would run in this event.
  const bool yields = !update && batch.is_full();
  end_batch(std::move(ran), update, stamp);
  if (yields) return key_waits_.pause(key);
  key_waits_.end_turn(key);
}

}  // namespace atolldb::region

// A coordinator runs the scripts of a key: rule 23.

#include <utility>

#include "crdt/base/canary.h"
#include "region/core/coordinator.h"
#include "region/core/reads.h"
#include "region/core/script_batch.h"

namespace atolldb::region {

namespace {
constexpr size_t kBatchMax = 64;
// A turn that finds no room counts as so long, so that the key is looked at again a millisecond later.
constexpr Duration kVainTurn = Duration::micros(250);
}  // namespace

struct Coordinator::Ran {
  KeyWaits::Waiter waiter;
  Response response;
};

void Coordinator::run_scripts(const Key& key) {
  if (!active_ || deposed()) return;
  const KeyWaits::Waiter* first = key_waits_.next_script(key);
  const bool checkpoint_awaited = !node_.store.has_room() && !node_.store.disk_full(storage::Room::plenty);
  if (first != nullptr && (checkpoint_awaited || !may_enter())) {
    work_.scripts.spend(kVainTurn);
  } else if (first != nullptr) {
    if (!first->request.seen.empty() && partition_.data().dated()) raise_to_seen(first->request);
    const Dot dot{node_.actor(), partition_.last_of(node_.actor()) + 1};
    const crdt::Hlc stamp = next_stamp();
    partition_.data().set_time(stamp.wall_ms());
    ScriptBatch batch(partition_.data(), key, dot, stamp, node_.all_are_recent());
    std::vector<Ran> ran = take_scripts(key, batch);
    partition_.data().note_passed(batch.passed());
    if (node_.held.damaged.contains(partition_.id))
      for (const Ran& one : ran) replies_.reject(one.waiter.to, Errc::unavailable, kBeingRepaired);
    else if (std::optional<crdt::Delta>& update = batch.update())
      commit_scripts(std::move(ran), *update, stamp);
    else
      for (auto& [waiter, response] : ran)
        answer_read(waiter.request, waiter.to, waiter.deadline, std::move(response));
    work_.scripts.spend_until(node_.host.interpreter->time_used());
  }
  key_waits_.end_turn(key);
  run_waiting();
}

// Runs the first script, and those behind it while there is time. On a full disk each is a batch of its own,
// since it may only remove. So is one whose session has seen a later time than the batch's.
std::vector<Coordinator::Ran> Coordinator::take_scripts(const Key& key, ScriptBatch& batch) {
  Interpreter& interpreter = *node_.host.interpreter;
  const auto is_ahead = [this](const SeenIn& seen) {
    return crdt::Hlc{seen.stamp}.wall_ms() > partition_.data().time();
  };
  std::vector<Ran> out;
  while (const KeyWaits::Waiter* next = key_waits_.next_script(key)) {
    if (work_.out.refused_forwards().overtakes(next->to)) {
      replies_.reject(key_waits_.take_script(key).to, Errc::unavailable, kWouldOvertake);
      break;
    }
    if (!out.empty() && std::ranges::any_of(next->request.seen, is_ahead)) break;
    auto [response, steps] = batch.run(interpreter, next->request, work_.prng.next());
    work_.scripts.spend_until(interpreter.time_used(), steps);
    work_.scripts.note_length(next->request, steps, interpreter.steps_max(), node_.now.monotonic);
    if (!response) break;
    if (response->number == 0 && !next->request.seen.empty()) {
      response->behind = session_waits_.behind(next->request);
      response->stale = response->behind.has_value();  // as the session has chosen
    }
    out.push_back({key_waits_.take_script(key), std::move(*response)});
    if (!batch.is_open() || out.size() == kBatchMax || !node_.store.has_room() ||
        !work_.scripts.has_time(node_.now.monotonic))
      break;
  }
  return out;
}

// A script that has only read waits for the update, too: it may have seen the writes of others.
void Coordinator::commit_scripts(std::vector<Ran>&& ran, crdt::Delta& delta, crdt::Hlc stamp) {
  const auto reject_all = [&](Errc code, const std::string& why) {
    for (const Ran& one : ran) replies_.reject(one.waiter.to, code, why);
  };
  const auto bytes = encode_bounded(delta);
  if (!bytes) return reject_all(bytes.error().code, bytes.error().message);
  Entry entry{stamp, {}, *bytes, epoch_, Verdict::unchanged, epoch_};
  if (canary(Canary::script_without_verdict)) entry = {stamp, {}, *bytes};
  const Merged merged = partition_.merge(epoch_, entry, delta);
  if (merged == Merged::damaged) return reject_all(Errc::unavailable, kBeingRepaired);
  if (merged == Merged::no_room) return reject_all(Errc::full, why_no_room());
  ensure(merged == Merged::merged, "a fresh delta merges");
  const Dot dot = delta.dot();
  send_entered(dot, entry);
  for (auto& [waiter, response] : ran) {
    const bool wrote = response.number != 0;
    PendingAnswer answer = answer_to(waiter.request, waiter.to, waiter.deadline, std::move(response));
    wait_for_row(answer, partition_.unsettled_of(delta.key));
    answer.stamp = stamp;
    if (wrote)
      wait_for_copies(waiter.request, std::move(answer), dot, stamp);
    else
      answers_.add(std::move(answer));
  }
}

}  // namespace atolldb::region

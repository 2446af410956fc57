#include "region/core/coordinator/key_waits.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/conditions.h"

namespace atolldb::region {

namespace {
constexpr size_t kWaitingBytesMax = 64u << 20;  // of a node
// The limit for a partition's conditional writes that wait: promises and exchanges carry all in one message.
constexpr size_t kPendingBytesMax = 2u << 20;
constexpr const char* kLongTransaction =
    "the request timed out during a large transaction on its key; send smaller transactions";
}  // namespace

bool KeyWaits::try_open() {
  if (verdicts_.all_were_held()) return true;
  if (!verdicts_.all_held()) return false;
  for (const auto& [key, queue] : waiting_) released_.push_back(key);
  return true;
}

bool KeyWaits::hold(const Request& request, const ReplyTo& to, Instant deadline, bool stale) {
  const bool behind = !partition_.pending().empty() && partition_.awaits_verdict(request.key) &&
                      !canary(Canary::verdict_overtaken);
  const bool queued = !waiting_.empty() &&
                      (stale ? is_in_transaction(request.key) : waiting_.contains(request.key)) &&
                      !(canary(Canary::transaction_overtaken) && !runs_on_draft(request.op) &&
                        is_in_transaction(request.key));
  const bool held_back = lacks_replicas(request);
  const bool free = !behind && !queued && !held_back && try_open();
  const bool paused = free && waits_for_replies(request, to);
  if (free && !paused && !runs_on_draft(request.op)) return false;
  if (!has_room_for(request)) {
    replies_.reject(
        to, Errc::busy,
        runs_script(request.op)
            ? kTooManyScripts
            : "too many requests wait for replicas to acknowledge earlier writes; try again soon");
    return true;
  }
  work_.load.blocked_bytes += bytes_of(request);
  ++work_.load.waiting;
  if (runs_script(request.op)) work_.scripts.note_waiting(request);
  waiting_[request.key].push_back({request, to, deadline});
  if (held_back) held_back_.insert(request.key);
  if (paused)
    released_.push_back(request.key);
  else if (free)
    ask_for_turn(request);
  return true;
}

// The router holds back new reads in the same way. It has let these pass before they began to wait.
bool KeyWaits::waits_for_replies(const Request& request, const ReplyTo& to) const {
  return work_.answers.are_many(node_.now.monotonic, to.via, work_.out.bytes()) && reads_key(request.op) &&
         !runs_on_draft(request.op);
}

bool KeyWaits::has_room_for(const Request& request) const {
  return work_.load.blocked_bytes + bytes_of(request) <= kWaitingBytesMax &&
         (!runs_script(request.op) || work_.scripts.has_room_for(request));
}

// A write that began with too few replicas would be answered as unknown, and might take effect long after. A
// conditional one would also be acknowledged by replicas that lack what it has to follow (rule 13), and not
// be carried out there; and of those only so many may be under way.
bool KeyWaits::lacks_replicas(const Request& request) const {
  if (reads_key(request.op)) return false;
  if (runs_on_draft(request.op) && has_own_unsettled(request.key)) return true;
  if (is_conditional(request)) {
    const auto* before = partition_.journalled(request.key);
    if (before != nullptr && !partition_.settled().covers(*before)) return true;
  }
  return !quorum_.reaches(request.w) ||
         (partition_.pending_bytes() >= kPendingBytesMax && is_conditional(request));
}

// A takeover may lose these updates and keep a script that was made of them. Those of other regions come
// again.
bool KeyWaits::has_own_unsettled(KeyView key) const {
  if (canary(Canary::script_on_unsettled_rows)) return false;
  const auto is_ours = [this](const Actor& actor) { return node_.region_of(actor.node) == node_.region; };
  if (std::ranges::any_of(partition_.unsettled_bulk().entries(), is_ours, &crdt::DotSet::Entry::actor))
    return true;
  const auto of_key = partition_.unsettled_of(key);
  return of_key != nullptr && std::ranges::any_of(partition_.unsettled(), [&](const auto& one) {
           return one.second.of_key == of_key && is_ours(one.first.actor);
         });
}

void KeyWaits::ask_for_turn(const Request& first) {
  if (!in_turn_.insert(first.key).second) return;
  if (is_transaction(first.op))
    due_.push_back(first.key);
  else
    work_.scripts.add({partition_.id, first.key}, first);
}

std::optional<Key> KeyWaits::take_due() {
  if (due_.empty()) return std::nullopt;
  Key key = std::move(due_.back());
  due_.pop_back();
  return key;
}

void KeyWaits::pause(const Key& key) { work_.scripts.add({partition_.id, key}, Request{}); }

bool KeyWaits::is_in_transaction(const Key& key) const {
  const auto at = waiting_.find(key);
  return at != waiting_.end() && at->second.front().begun != nullptr;
}

void KeyWaits::refuse(const Waiter& waiter, const Error& why) const {
  Response response = rejected(why);
  if (waiter.partly_done) {
    response.outcome = Outcome::unknown;
    response.message =
        "the first commands of this very large transaction may be done, and then: " + why.message;
  }
  replies_.send(waiter.to, std::move(response));
}

KeyWaits::Waiter* KeyWaits::next_ready(const Key& key) {
  const auto at = waiting_.find(key);
  if (at == waiting_.end() || !try_open() || partition_.merging() || partition_.awaits_verdict(key))
    return nullptr;
  Waiter& first = at->second.front();
  return lacks_replicas(first.request) ? nullptr : &first;
}

const KeyWaits::Waiter* KeyWaits::next_script(const Key& key) {
  const Waiter* first = next_ready(key);
  return first != nullptr && runs_script(first->request.op) ? first : nullptr;
}

KeyWaits::Waiter* KeyWaits::next_transaction(const Key& key) {
  Waiter* first = next_ready(key);
  return first != nullptr && is_transaction(first->request.op) ? first : nullptr;
}

KeyWaits::Waiter KeyWaits::take_first(const Key& key) {
  const auto at = waiting_.find(key);
  Waiter first = std::move(at->second.front());
  at->second.pop_front();
  if (at->second.empty()) waiting_.erase(at);
  forget(first);
  return first;
}

void KeyWaits::end_turn(const Key& key) {
  in_turn_.erase(key);
  if (waiting_.contains(key)) released_.push_back(key);
}

void KeyWaits::forget(const Waiter& waiter) const {
  if (runs_script(waiter.request.op)) work_.scripts.note_gone(waiter.request);
  work_.load.blocked_bytes -= bytes_of(waiter.request);
  --work_.load.waiting;
}

void KeyWaits::return_to_router(Waiter& waiter) const {
  work_.effects.give_back(std::move(waiter.to), std::move(waiter.request), waiter.deadline);
}

void KeyWaits::run(const Execute& execute) {
  if (!try_open() || partition_.merging())
    return;  // while it merges an exchange, rows are ahead of the clock
  std::vector<Key> keys = std::exchange(released_, {});
  if (partition_.pending_bytes() < kPendingBytesMax && quorum_.reaches())
    for (const Key& key : std::exchange(held_back_, {})) keys.push_back(key);
  for (const Key& key : keys) {
    auto node = waiting_.extract(key);  // execute() may hold other requests of the key
    if (node.empty()) continue;
    Queue& queue = node.mapped();
    while (!queue.empty() && !partition_.awaits_verdict(key) && !lacks_replicas(queue.front().request)) {
      if (runs_on_draft(queue.front().request.op)) {
        ask_for_turn(queue.front().request);
        break;
      }
      if (waits_for_replies(queue.front().request, queue.front().to)) {
        released_.push_back(key);
        break;
      }
      const Waiter next = std::move(queue.front());
      queue.pop_front();
      forget(next);
      const size_t returned = work_.effects.given_back();
      execute(next.request, next.to, next.deadline);
      if (work_.effects.given_back() == returned) continue;
      for (Waiter& waiter : queue) {  // behind one that found no room and comes again
        forget(waiter);
        return_to_router(waiter);
      }
      queue.clear();
    }
    if (queue.empty()) continue;
    if (lacks_replicas(queue.front().request)) held_back_.insert(key);
    waiting_.insert(std::move(node));
  }
}

void KeyWaits::expire(Errc code, const char* why, Instant due) {
  for (auto at = waiting_.begin(); at != waiting_.end();) {
    const bool at_turn = in_turn_.contains(at->first);
    const bool of_transaction = is_transaction(at->second.front().request.op);
    const auto gone = std::erase_if(at->second, [&](Waiter& waiter) {
      if (due < waiter.deadline) return false;
      forget(waiter);
      // Nobody can say here that nothing happened of an increment that is asked about again.
      if (waiter.to.unsure)
        return_to_router(waiter);
      else if (code == Errc::timeout && at_turn)
        refuse(waiter, {code, of_transaction ? kLongTransaction : kNoTurn});
      else
        refuse(waiter, {code, why});
      return true;
    });
    if (gone > 0) released_.push_back(at->first);  // a read may not have to wait
    at = at->second.empty() ? waiting_.erase(at) : std::next(at);
  }
}

}  // namespace atolldb::region

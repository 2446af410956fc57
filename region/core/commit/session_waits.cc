#include "region/core/commit/session_waits.h"

#include <algorithm>
#include <string>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr size_t kBehindBytesMax = 64u << 20;  // for the whole node

// Returns how long the session must wait because it may have seen a key expire that has not expired here.
uint64_t expiry_wait_ms(const Term& term, const SeenIn& seen) {
  if (!term.partition.data().dated() || canary("session_waits_for_no_expiry")) return 0;
  const uint64_t seen_ms = crdt::Hlc{seen.stamp}.wall_ms();
  const uint64_t here_ms = std::max(term.node.session_time_ms_max(), term.partition.stamp().wall_ms());
  const bool waits = seen_ms > here_ms && seen_ms <= term.node.peer_time_ms_max() &&
                     term.node.held.deadlines.first_of(term.partition.id) <= seen_ms;
  return waits ? seen_ms - here_ms : 0;
}
}  // namespace

// A region that was removed in an orderly way has delivered all that its sessions have seen (rule 28).
crdt::Hlc SessionWaits::covered_of(RegionId region) const {
  const topology::RegionState* state = term_.node.revision.state_of(region);
  if (state == nullptr || state->left_in == 0) return term_.partition.remote.covered_of(region);
  return std::max(term_.partition.remote.covered_of(region),
                  crdt::Hlc{state->given_up ? state->safe_stamp : UINT64_MAX});
}

// What a session saw in this region needs no check: the coordinator has it, as the quorum will confirm.
std::optional<Behind> SessionWaits::most_missing(const Request& request, bool with_gone) const {
  if (canary("token_ignored")) return std::nullopt;
  std::optional<Behind> out;
  for (const SeenIn& seen : request.seen) {
    if (with_gone && term_.node.predates_disks(seen)) return Behind{seen.region, 0};
    if (const uint64_t wait_ms = expiry_wait_ms(term_, seen); wait_ms > 0 && !out)
      out = Behind{seen.region, wait_ms};
    if (seen.region == term_.node.region || (!with_gone && is_gone(seen.region))) continue;
    const crdt::Hlc covered = covered_of(seen.region);
    const crdt::Hlc wanted{seen.stamp};
    if (wanted <= covered) continue;
    const bool known = covered != crdt::Hlc{};
    const uint64_t ms = known ? std::max<uint64_t>(1, wanted.wall_ms() - covered.wall_ms()) : 0;
    if (!out || ms == 0 || (out->ms != 0 && ms > out->ms)) out = Behind{seen.region, ms};
  }
  return out;
}

Response SessionWaits::too_far_behind(const Request& request, const Behind& behind) const {
  const std::string here = term_.node.home().name, there = term_.node.topology.region(behind.region).name;
  const std::string by_how_much =
      behind.ms == 0
          ? "region " + here + " is behind what this session has seen in " + there +
                ", and does not know by how much: " + there +
                " has sent no watermark for this key's partition since the local coordinator was elected"
          : "region " + here + " is " + std::to_string(behind.ms) +
                " ms behind what this session has seen in " + there;
  const bool has_new_disks = std::ranges::any_of(request.seen, [&](const SeenIn& seen) {
    return seen.region == behind.region && term_.node.predates_disks(seen);
  });
  const std::string lost = "region " + there +
                           (has_new_disks ? " has lost all of its disks" : " was given up") +
                           ", and some of what this session has seen there may be lost: begin a new session";
  Response response = rejected(Errc::behind, has_new_disks || is_gone(behind.region) ? lost : by_how_much);
  response.behind = behind;
  return response;
}

bool SessionWaits::hold(const Request& request, const ReplyTo& to, Instant deadline) {
  // If a region has lost all disks since the session used it, the session's token no longer advances. Later
  // requests could not wait for this write, so it is refused. A restore (put_back) is exempt, because it uses
  // its token only to wait for increments.
  const bool restores = request.op == Op::put_back || request.op == Op::put_back_conditionally;
  const bool is_untracked_write =
      !reads_key(request.op) && !restores && std::ranges::any_of(request.seen, [this](const SeenIn& seen) {
        return term_.node.predates_disks(seen);
      });
  const bool refuses = request.on_behind == OnBehind::refuse || is_untracked_write;
  const auto missing = refuses ? behind(request) : awaited(request);
  if (!missing) return false;
  // A request that does not wait asks, too. Nobody repeats a lost watermark after a region's last session has
  // moved away, so the session would otherwise count as behind forever.
  want_watermarks(request);
  if (request.on_behind == OnBehind::stale) return false;
  if (refuses) {
    term_.replies.send_uncommitted(request, to, too_far_behind(request, *missing));
    return true;
  }
  const size_t bytes = bytes_of(request);
  if (term_.work.load.behind_bytes + bytes > kBehindBytesMax) {
    term_.replies.reject(to, Errc::busy,
                         "too many requests wait for other regions at this node; try again soon");
    return true;
  }
  term_.work.load.behind_bytes += bytes;
  ++term_.work.load.waiting;
  waiters_.push_back({request, to, deadline, bytes});
  waiters_.back().to.trace.wait_for(slow::Cause::replica, term_.now());
  return true;
}

void SessionWaits::want_watermarks(const Request& request) {
  for (const SeenIn& seen : request.seen) {
    const crdt::Hlc stamp{seen.stamp};
    if (seen.region == term_.node.region || is_gone(seen.region) || stamp <= covered_of(seen.region))
      continue;
    crdt::Hlc& wanted = term_.work.effects.for_streams().wanted[{term_.partition.id, seen.region}];
    wanted = std::max(wanted, stamp);
  }
}

void SessionWaits::forget(const Waiter& waiter) const {
  term_.work.load.behind_bytes -= waiter.bytes;
  --term_.work.load.waiting;
}

std::list<SessionWaits::Waiter> SessionWaits::take_ready() {
  std::list<Waiter> ready;
  for (auto at = waiters_.begin(); at != waiters_.end();) {
    const auto next = std::next(at);
    if (!awaited(at->request)) {
      forget(*at);
      at->to.trace.wait_for(slow::Cause::queue, term_.now());
      ready.splice(ready.end(), waiters_, at);
    }
    at = next;
  }
  return ready;
}

void SessionWaits::tick() {
  for (auto at = waiters_.begin(); at != waiters_.end();) {
    const auto missing = awaited(at->request);
    if (term_.now() < at->deadline || (!missing && !term_.partition.staging.is_merging())) {
      want_watermarks(at->request);  // The watermark that was requested earlier may have been lost.
      ++at;
      continue;
    }
    term_.replies.send_uncommitted(
        at->request, at->to,
        missing ? too_far_behind(at->request, *missing)
                : rejected(Errc::timeout,
                           "the request timed out while this replica was merging an anti-entropy sync"));
    forget(*at);
    at = waiters_.erase(at);
  }
}

void SessionWaits::return_all() {
  for (Waiter& waiter : waiters_) {
    forget(waiter);
    term_.work.effects.give_back(std::move(waiter.to), std::move(waiter.request), waiter.deadline);
  }
  waiters_.clear();
}

}  // namespace atolldb::region

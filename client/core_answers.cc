// Decides how responses, lost links and timeouts affect a request. core.h states the rules.

#include <algorithm>
#include <memory>

#include "client/core.h"
#include "region/request/refusals.h"
#include "region/request/request_library.h"
#include "topology/places.h"

namespace atolldb::client {
namespace {

using region::Op;
using region::Outcome;
using region::Response;

constexpr uint32_t kBehindsAtOnce = 3;  // retries without backoff; more in a row suggest no coordinator
constexpr Duration kAvoid = Duration::millis(2'000);
// A follower forwards reads if its version is old, its pages are cold, or the keys are being written.
constexpr Duration kPauseAfterForwardedRead = Duration::millis(100);

// Gives the region the id that it has in the client's topology, where departed regions keep their names.
void renumber_behind(const topology::Topology& known, Response& response) {
  const auto name = region::take_behind_name(response);
  if (!name) return;
  const auto at = std::ranges::find(known.regions, *name, &topology::Region::name);
  response.behind->region = at == known.regions.end() ? topology::kNoRegion : at->id;
}

}  // namespace

// ---- completing requests

void Core::complete(uint32_t index, Response&& response) {
  const Slot& slot = slots_[index];
  if (slot.question) {
    end_trial_read(slot, response);
    return release(index);
  }
  completions_.push_back({std::move(slots_[index].callback), std::move(response)});
  release(index);
}

// Fails the request. A write's outcome is `unknown` if any of its attempts may have taken effect.
void Core::fail(uint32_t index, Errc code, std::string message) {
  const Slot& slot = slots_[index];
  Response response;
  response.outcome =
      slot.maybe_happened && !region::is_read(slot.request.op) ? Outcome::unknown : Outcome::rejected;
  response.code = code;
  response.message = std::move(message);
  complete(index, std::move(response));
}

std::string Core::last_words(const Slot& slot) const {
  if (!slot.last_error.empty()) return slot.last_error;
  if (slot.target.node && topology_->find(*slot.target.node) != nullptr)
    return describe(*slot.target.node) + ": not connected";
  if (!config_.site.empty()) return "no node of site " + config_.site + " answers";
  return "no node of region " + topology_->region(slot.region).name + " answers";
}

void Core::expire(uint32_t index) {
  Slot& slot = slots_[index];
  if (slot.behind) return complete(index, std::move(*slot.behind));
  if (slot.state == State::sent) {
    leave_open(slot);
    count_error(slot.link, "no answer in time");
  }
  const bool rejections_only = !slot.maybe_happened && !slot.last_error.empty();
  std::string message = slot.tries == 0
                            ? "the request timed out before it could be sent to any node"
                            : "the request timed out after " + std::to_string(slot.tries) + " attempts";
  if (!slot.last_error.empty())
    message += "; " + slot.last_error;
  else if (slot.state == State::sent)
    message += "; " + describe(node_of(LinkId{slot.link})) + ": no answer in time";
  else if (slot.target.node)
    message += "; " + last_words(slot);
  fail(index, rejections_only ? slot.last_code : Errc::timeout, std::move(message));
}

void Core::close() {
  for (uint32_t index = 0; index < slots_.size(); ++index) {
    Slot& slot = slots_[index];
    if (slot.state == State::unused) continue;
    if (slot.state == State::sent) leave_open(slot);
    fail(index, Errc::unavailable, "the client was closed");
  }
}

// ---- answers

void Core::handle_response(Instant now, LinkId link, Response&& response) {
  now_ = now;
  links_[link.index].avoid_until = Instant{INT64_MIN};
  hear(now, link.index, response);
  learn_guarding(now, link, response);
  const bool is_pong = response.correlation >= kHealthCorrelation;
  if (is_pong || response.correlation == 0) learn_health(now, link, response);
  if (is_pong) return;
  if (response.correlation == 0) return handle_refused_frame(now, link, response);
  const auto index = static_cast<uint32_t>(response.correlation & (kSlotsMax - 1));
  const uint64_t sequence = response.correlation >> kSlotBits;
  if (index >= slots_.size() || slots_[index].state == State::unused) return;
  Slot& slot = slots_[index];
  if (sequence < slot.first_sequence || sequence > slot.sequence) return;
  if (!slot.request.key.empty())
    routes_.learn(topology_->find(node_of(link))->region, slot.partition, response);
  if (response.coordinator != NodeNumber{} && topology_->find(response.coordinator) == nullptr)
    doubts_topology_ = true;
  if (response.behind) renumber_behind(*topology_, response);
  const bool last = sequence == slot.sequence;
  if (last && slot.state == State::sent) count_answer(now, slot, response);
  if (slot.inquiry && sequence > slot.first_sequence && region::ends_inquiry(response))
    return end_inquiry(now, index, std::move(response));
  if (response.outcome == Outcome::done) {
    // Only the last attempt's response completes a retried plain write. Otherwise, an attempt that is still
    // in flight could overwrite the caller's next write.
    if (!last && !region::is_read(slot.request.op) && !slot.request.id) return;
    if (slot.suits_follower && response.coordinator != node_of(link) && response.stamp_ms != 0)
      asks_followers_from_ = now + kPauseAfterForwardedRead;
    measure(now, slot);
    return complete(index, std::move(response));
  }
  if (response.behind && region::reads_key(slot.request.op))
    slot.behind = std::make_unique<Response>(response);
  if (!last || slot.state != State::sent) return;  // a later attempt is under way, and its answer counts
  if (response.outcome == Outcome::rejected)
    handle_rejected(now, index, link, std::move(response));
  else
    handle_unknown(now, index, std::move(response));
}

// Tries the next region, as this one is behind the session. If all are, waits in the first region.
bool Core::go_elsewhere(Instant now, uint32_t index) {
  Slot& slot = slots_[index];
  if (!slot.target.elsewhere || slot.target.node || slot.target.region || slot.maybe_happened) return false;
  slot.tried = 0;
  if (!to_next_region(slot)) {
    slot.target.elsewhere = false;
    slot.request.on_behind = region::OnBehind::wait;
  }
  route(now, index);
  return true;
}

// Returns whether a session's read may keep waiting: its attempt has timed out, but the request has not.
bool Core::may_wait_on(const Slot& slot) const {
  return region::reads_key(slot.request.op) && slot.request.on_behind == region::OnBehind::wait &&
         slot.attempt_due < slot.deadline;
}

// Handles an attempt that has certainly had no effect.
void Core::handle_rejected(Instant now, uint32_t index, LinkId link, Response&& response) {
  Slot& slot = slots_[index];
  if (slot.request.regions > 1 && region::is_unknown_operation(response))
    response.message = "the node's version cannot wait for other regions; upgrade the cluster";
  const NodeNumber node = node_of(link);
  slot.last_code = response.code;
  slot.last_error = describe(node) + ": " + response.message;
  switch (response.code) {
    case Errc::behind:
      if (response.behind && go_elsewhere(now, index)) return;
      if (response.behind && may_wait_on(slot)) return wait(now, index);
      if (response.behind) break;  // The session asked to be notified that the region is behind.
      if (slot.request.id && !slot.maybe_happened && slot.behinds++ < kBehindsAtOnce)
        return route(now, index);
      return wait(now, index);
    case Errc::busy:
    case Errc::full:  // a checkpoint may make room
      return wait(now, index);
    case Errc::unavailable:
    case Errc::timeout:
      if (response.coordinator == NodeNumber{} || response.coordinator == node)
        routes_.forget_coordinator(slot.region, slot.partition);
      mark_tried(slot, node);
      return wait(now, index);
    case Errc::version:
      mark_tried(slot, node);
      return route(now, index);
    default:
      break;
  }
  if (slot.maybe_happened && !region::is_read(slot.request.op)) {
    response.outcome = Outcome::unknown;
    response.message = "an earlier attempt may have happened; the last answer: " + response.message;
  }
  complete(index, std::move(response));
}

void Core::handle_unknown(Instant now, uint32_t index, Response&& response) {
  Slot& slot = slots_[index];
  if (response.code == Errc::unavailable || response.code == Errc::timeout) blame_region(now, slot);
  if (!may_repeat(slot) || response.code == Errc::unreplicated) return complete(index, std::move(response));
  leave_open(slot);
  slot.last_code = response.code;
  slot.last_error = describe(node_of(LinkId{slot.link})) + ": " + response.message;
  wait(now, index);
}

// Handles a node's refusal of a whole frame. After a protocol version mismatch, the node has executed nothing
// on this connection. After any other refusal, it is unknown which requests were affected.
void Core::handle_refused_frame(Instant now, LinkId link, const Response& response) {
  const NodeNumber node = node_of(link);
  const std::string why = describe(node) + ": " + response.message;
  links_[link.index].avoid_until = now + kAvoid;
  for (uint32_t index = 0; index < slots_.size(); ++index) {
    Slot& slot = slots_[index];
    if (slot.link != link.index || slot.state != State::sent) continue;
    if (response.code != Errc::version) {
      handle_lost(now, index, why);
      continue;
    }
    slot.last_code = Errc::version;
    slot.last_error = why;
    mark_tried(slot, node);
    route(now, index);
  }
}

// ---- silence

// A repeated push would add its items twice, and a repeated pop would drop items that nobody has received. A
// repeated conditional write would find its own value, and report that its condition does not hold.
bool Core::repeats_blindly(const Slot& slot) const {
  const Op op = slot.request.op;
  const bool pops = region::has_trait(op, region::op_table::kReadsFirst) && region::removes(slot.request);
  const bool is_conditional = slot.request.condition != region::Condition::none || op == Op::set_if;
  return config_.retry_unknown_writes && !region::runs_on_draft(op) && !pops && !is_conditional &&
         !region::takes_request_id(op) && op != Op::command && op != Op::publish && op != Op::await_items;
}

bool Core::may_repeat(const Slot& slot) const {
  return region::is_read(slot.request.op) || slot.request.id || repeats_blindly(slot);
}

// Records that the attempt may have taken effect. The exception is an increment whose id has no timestamp:
// such an attempt only asks for a timestamp, and no node executes it.
void Core::leave_open(Slot& slot) {
  const auto& id = slot.request.id;
  if (region::takes_request_id(slot.request.op) && id && id->made_ms == 0) return;
  slot.maybe_happened = true;
}

// The attempt will have no answer: its link is gone.
void Core::handle_lost(Instant now, uint32_t index, const std::string& why, Errc code) {
  Slot& slot = slots_[index];
  mark_tried(slot, node_of(LinkId{slot.link}));
  count_error(slot.link, why);
  slot.last_code = code;
  slot.last_error = why;
  if (slot.state == State::sent) {
    leave_open(slot);
    if (!may_repeat(slot)) return fail(index, Errc::unavailable, why);
  }
  route(now, index);
}

// Handles an overdue attempt. Other nodes are now preferred. A request that cannot be retried keeps waiting.
void Core::handle_timeout(Instant now, uint32_t index) {
  Slot& slot = slots_[index];
  if (const Instant due = links_[slot.link].moved_at + config_.attempt_timeout; due > now) {
    slot.attempt_due = due;
    return arm(index, due);
  }
  // A node that waits for other regions, for items or for messages is not slow.
  const bool awaits_news = region::awaits_news(slot.request);
  if ((slot.request.regions > 1 || awaits_news) && slot.state == State::sent && !links_[slot.link].silent)
    return arm(index, now + config_.attempt_timeout);
  links_[slot.link].avoid_until = now + kAvoid;
  // A guarded write also keeps waiting at a node that shows signs of life, since an inquiry would cancel it.
  const bool is_guarded = region::has_receipt_id(slot.request) && !slot.inquiry && !links_[slot.link].silent;
  if (slot.state == State::sent && !awaits_news && (is_guarded || !may_repeat(slot)))
    return arm(index, slot.deadline);
  handle_lost(now, index, describe(node_of(LinkId{slot.link})) + ": no answer in time");
}

}  // namespace atolldb::client

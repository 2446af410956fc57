// Guards writes, and inquires about those whose replies are lost (region/request/request_receipt.h).

#include <algorithm>
#include <memory>
#include <utility>

#include "client/core.h"
#include "region/request/quorums.h"

namespace atolldb::client {

using region::Guarding;

// A write that `retry_unknown_writes` covers is not guarded, because it may go on in another region.
bool Core::may_guard(const Slot& slot, Guarding guarding) const {
  const region::Request& request = slot.request;
  const bool may_be_weak = region::asks_for_weak_write(request.w) &&
                           region::has_trait(request.op, region::op_table::kMayBeWeak) &&
                           !topology_->is_stretched();
  return region::should_guard(request, guarding) && !may_be_weak && !repeats_blindly(slot);
}

// Adds the question to the outgoing frame if it is due. Returns whether the write has to wait for the answer,
// which only the first writes in a region do. An older node would ignore the ids of some writes.
bool Core::ask_what_is_guarded(Instant now, Link& link, const Slot& slot) {
  if (!may_guard(slot, Guarding::all)) return false;
  const std::optional<Guarding>& known = guards_[raw(slot.region)].guarding;
  if (now - link.guarding_asked_at >= Duration::seconds(known > Guarding::nothing ? 10 : 1)) {
    link.guarding_asked_at = now;
    outgoing_.push_back(&ask_guarding_);
  }
  return !known;
}

void Core::learn_guarding(Instant now, LinkId link, const region::Response& response) {
  const topology::Node* node = topology_->find(node_of(link));
  if (node == nullptr) return;
  Guards& guards = guards_[raw(node->region)];
  const bool has_refused_frame = response.correlation == 0 && !guards.guarding;
  if (response.correlation != kGuardingCorrelation && !has_refused_frame) return;
  const bool is_known = response.number >= 0 && response.number <= static_cast<int64_t>(Guarding::all);
  guards = {is_known ? static_cast<Guarding>(response.number) : Guarding::nothing, response.stamp_ms, now};
  // A stretched cluster with one replica needs no guards, but may have grown before the next write.
  if (topology_->is_stretched()) guards.guarding = Guarding::all;
  for (uint32_t index = 0; index < links_.size(); ++index) mark_ready(index);
}

// Gives the attempt a new id, or makes it an inquiry. Returns false if the request is not guarded.
bool Core::guard_attempt(Instant now, Slot& slot) {
  region::Request& request = slot.request;
  if (slot.maybe_happened) {
    if (!region::has_receipt_id(request)) return false;
    slot.inquiry = std::make_unique<region::Request>(region::inquiry_about(request));
    return true;
  }
  request.id.reset();
  const Guards& guards = guards_[raw(slot.region)];
  if (!may_guard(slot, guards.guarding.value_or(Guarding::nothing))) return false;
  // A coordinator that has refused the estimated time has named its own.
  const uint64_t told_ms = routes_.known(slot.region, slot.partition).stamp_ms;
  const uint64_t estimated_ms = guards.stamp_ms + static_cast<uint64_t>((now - guards.heard_at).as_millis());
  request.id =
      region::make_receipt_id(slot.region, node_of(LinkId{slot.link}),
                              slot.behinds > 0 ? told_ms : std::max(told_ms, estimated_ms), dice_.next());
  request.attempt = 1;
  slot.first_sequence = slot.sequence;
  return true;
}

void Core::end_inquiry(Instant now, uint32_t index, region::Response&& response) {
  if (auto reply = region::reply_from_inquiry(std::move(response))) return complete(index, std::move(*reply));
  Slot& slot = slots_[index];
  slot.inquiry.reset();
  slot.maybe_happened = false;
  slot.first_sequence = slot.sequence + 1;
  slot.tried = 0;
  slot.state = State::waiting;
  route(now, index);
}

}  // namespace atolldb::client

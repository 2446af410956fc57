#include "region/node/tracking_port.h"

#include "region/node/copy_waits.h"
#include "region/request/versioned.h"
#include "region/services/peer_port.h"

namespace atolldb::node {

namespace {
constexpr BytesView kRouteOfPoll = "\xfft";  // No client port has routes as short as this one.

struct Nudge {
  std::vector<PartitionId> partitions;
  void fields(auto& io) { io(partitions); }
};
}  // namespace

Status TrackingPort::handle_message(BytesView message) {
  const auto nudge = region::decode_versioned<Nudge>(services::message_type::nudge, message, "a nudge");
  if (!nudge) return nudge.error();
  for (const PartitionId partition : nudge->partitions) tracker_->handle_nudge(partition);
  return ok();
}

void TrackingPort::flush_now() {
  const region::NodeState& state = node_.state();
  for (const tracking::Tracker::Poll& poll : tracker_->advance(state.now.monotonic)) send(poll);
  for (auto& [to, partitions] : node_.work().tracked.take_nudges()) {
    if (to == state.self) {
      for (const PartitionId partition : partitions) tracker_->handle_nudge(partition);
    } else if (state.peers.find(to) != nullptr) {
      node_.work().out.send_encoded(
          to, region::encode_versioned(services::message_type::nudge, Nudge{std::move(partitions)}));
    }
  }
  node_.work().tracked.expire(state.now.monotonic);
}

void TrackingPort::send(const tracking::Tracker::Poll& poll) {
  const region::NodeState& state = node_.state();
  if (state.revision.has_left(state.self))
    return tracker_->handle_reply(state.now.monotonic, poll.id, nullptr);
  region::Request request = partition_read(state, region::Op::track, poll.partition);
  request.value = region::encode_versioned(region::kTrackingVersion, poll.value);
  request.deadline_ms = static_cast<uint32_t>(tracking::Tracker::kPollTimeout.as_millis());
  ++polls_in_flight_;
  node_.handle_request(state.now, {.client = Bytes(kRouteOfPoll), .correlation = poll.id},
                       std::move(request));
}

void TrackingPort::take_replies(Output& output) {
  std::erase_if(output.replies, [this](const ClientReply& reply) {
    if (reply.to.route != kRouteOfPoll) return false;
    --polls_in_flight_;
    const region::Response& response = reply.response;
    const auto news =
        region::decode_versioned<region::TrackingNews>(region::kTrackingVersion, response.value, "a reply");
    const bool is_done = news && response.outcome == region::Outcome::done;
    tracker_->handle_reply(node_.state().now.monotonic, response.correlation, is_done ? &*news : nullptr);
    return true;
  });
  output.next_deadline = std::min(output.next_deadline, tracker_->next_deadline());
}

}  // namespace atolldb::node

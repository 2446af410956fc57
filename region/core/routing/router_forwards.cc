// The part of Router that forwards a request to another node, and that receives a forwarded request.

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "region/core/commit/retries.h"
#include "region/core/routing/inquiries.h"
#include "region/core/routing/router.h"
#include "region/core/state/patience.h"
#include "region/request/request_codec.h"

namespace atolldb::region {

namespace {
constexpr const char* kLacksSource = "the script's source has not reached the key's coordinator";
}  // namespace

Placed Router::forward(Job& job, NodeNumber to) {
  ensure(to != node_.self && !job.request.forwarded, "a request is forwarded once, to another node");
  ForwardWindow& window = window_of(channel_of(job));
  if (!window.try_send(to, node_.now.monotonic)) return Placed::nobody;
  if (!job.request.id && should_guard(job.request, guarding_for(job)))
    guard(job, known_.time_at_coordinator(job.partition));
  if (takes_request_id(job.request.op) && !job.request.id) {
    job.request.id = known_.make_id(job.partition, job.renamed);
    job.request.attempt = 1;
    job.named = true;
  }
  job.request.forwarded = true;  // The flag is set only for encoding, since the job may still run here.
  job.request.deadline_ms =
      static_cast<uint32_t>(std::max<int64_t>(1, (job.deadline - node_.now.monotonic).as_millis()));
  const uint64_t token = ++next_token_;
  window.note_sent(to, token);
  // A busy window over a long link never empties, and would count as stuck.
  if (node_.topology.is_stretched()) window.end_wait();
  Forward message{token, {}, window.refused(), has_nobody_else(job, to), job.to.weak};
  // A write that changes nothing is confirmed like a read, or later reads would be answered before it.
  const bool may_only_read =
      is_read(job.request.op) || (is_guarded(job.request) && !job.request.passes_holds);
  if (may_only_read && !node_.own.joining && partitions_.peek(job.partition) != nullptr)
    message.promised = partitions_.acceptor(job.partition).promise_for(to, node_.journal.durable);
  if (job.unsure && is_inquiry(job.request)) {
    work_.out.forward(to, message, routed_inquiry_about(job.request));
  } else if (may_have_sources(job.request)) {
    scripts_.forward(to, message, job.request);
  } else {
    work_.out.forward(to, message, job.request);
  }
  job.request.forwarded = false;
  job.sent_to = to;
  job.to.trace.wait_for(slow::Cause::replica, node_.now.monotonic);
  forwarded_[token] = std::make_unique<Job>(std::move(job));
  return Placed::yes;
}

ForwardWindow& Router::window_of(const Channel& channel) {
  std::vector<ForwardWindow>& windows = channel.second ? weak_windows_ : windows_;
  if (windows.empty()) windows.resize(node_.topology.placement.partitions);
  return windows[raw(channel.first)];
}

const Bytes* Router::forwarded_value(NodeNumber to, uint64_t token) const {
  const auto* job = forwarded_.find(token);
  return job != nullptr && (*job)->sent_to == to ? &(*job)->request.value : nullptr;
}

// Returns whether no replica other than `to` would serve the request. Only then may `to` take a weak write
// (rules 35 and 36) without a quorum, since the other replicas may otherwise have a coordinator.
bool Router::has_nobody_else(const Job& job, NodeNumber to) const {
  const auto replicas = node_.replicas(job.partition);
  const auto is_up = [&](NodeNumber node) {
    return node != to && (node == node_.self || node_.peers.up(node));
  };
  if (!job.to.weak) return std::ranges::none_of(replicas, is_up);
  const auto votes = [&](NodeNumber node) {
    return is_up(node) &&
           (node == node_.self ? node_.own.standing == Standing::vote : node_.peers.votes(node));
  };
  return job.returns >= replicas.size() ||
         std::ranges::count_if(replicas, votes) < int64_t{node_.rings.target(job.partition).promises()};
}

void Router::on_forward(NodeNumber from, uint32_t process, const Forward& forward) {
  const bool fresh = seen_[from].take(process, forward.token);
  if (!fresh && !canary("forwarded_twice")) return;
  Request request;
  if (!decode_forwarded(forward.request, request)) return;
  request.forwarded = true;
  ReplyTo to;
  to.correlation = request.correlation;
  to.via = from;
  to.token = forward.token;
  to.process = process;
  const KeyPlace place = locate_request(node_.topology.placement, request);
  to.partition = place.partition;
  if (forward.promised.node == node_.self && forward.promised.start == node_.own.start)
    to.promised_epoch = forward.promised.number;
  if (const Peer* sender = node_.peers.find(from)) to.promised_in_start = sender->start;
  to.in_order = request.attempt <= 1;  // For a retry, the sender itself holds later requests back.
  to.heard = forward.refused;
  to.nobody_else = forward.nobody_else;
  to.weak = forward.weak && can_be_weak(request);
  const bool lacks_source = may_have_sources(request) &&
                            !scripts_.restore(forward.omitted_sources, request) &&
                            !canary("digest_runs_as_source");
  if (lacks_source || work_.out.refused_forwards().overtakes(to)) {
    // Even this refusal names the coordinator, because the sender routes by the latest reply.
    partitions_.wake(to.partition);
    coordinators_.retire_if_deposed(to.partition);
    const Coordinator* mine = coordinators_.peek(to.partition);
    const NodeNumber who = mine == nullptr ? known_.likely(to.partition).value_or(NodeNumber{})
                           : !mine->term().quorum.may_be_passed_over() ? node_.self
                                                                       : NodeNumber{};
    return reject(node_, work_, to, Errc::unavailable, lacks_source ? kLacksSource : kWouldOvertake, who);
  }
  accept(to, std::move(request), place);
}

}  // namespace atolldb::region

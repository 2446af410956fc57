#include "region/resp/waits/held_replies.h"

#include <algorithm>
#include <utility>

#include "region/request/refusals.h"

namespace atolldb::resp {

namespace {
constexpr size_t kOpenReplyBytesMax = 1U << 20;

bool may_be_acknowledged_weakly(const Request& request, const Node& node) {
  const bool asks = request.w == 0 ? node.w == 1 && node.r < node.n : request.w == 1 || is_sloppy(request);
  return asks && node.n != 1 && !request.needs_quorum && has_trait(request.op, region::op_table::kMayBeWeak);
}

bool hands_out_removed_data(const Command& command) {
  return is_named(command, {"blmpop", "blpop", "brpop", "bzmpop", "bzpopmax", "bzpopmin", "getdel", "hgetdel",
                            "lmpop", "lpop", "rpop", "spop", "zmpop", "zpopmax", "zpopmin"});
}
}  // namespace

uint8_t regions_required(const Session& session, const Node& node) {
  return std::max({uint8_t{1}, session.regions, node.access->regions_of(session.who)});
}

std::optional<std::string> HeldReplies::require_regions(const Command& command, const Session& session,
                                                        const Node& node) {
  const uint8_t regions = regions_required(session, node);
  if (regions == 1) return std::nullopt;
  regions_ = regions;
  is_active_ = true;
  const std::optional<Error> refusal = node.refusal_of_regions(regions, hands_out_removed_data(command));
  return refusal ? std::optional("UNAVAILABLE " + refusal->message) : std::nullopt;
}

void HeldReplies::note_request(uint32_t slot, Request& request, Session& session, const Node& node) {
  const uint32_t partitions = node.placement.partitions;
  if (regions_ != 0)
    request.needs_quorum = true;
  else if (may_be_acknowledged_weakly(request, node))
    session.written.has_weak_writes = true;
  if (regions_ == 0 && session.written.has_all(partitions)) return;
  const auto note = [&](PartitionId partition) {
    session.written.add(partition, partitions);
    if (regions_ == 0) return;
    needs_[slot].partitions.insert(partition);
    needs_[slot].regions = regions_;
  };
  const region::OpInfo& info = region::info_of(request.op);
  if (has_trait(request.op, region::op_table::kByCursor))
    note(node.placement.partition_of(request.args.empty() ? 0 : read_big_endian(request.args.front())));
  else if (info.effect == region::OpEffect::write ||
           (reads_key(request.op) && info.site != region::OpSite::partition))
    note(node.placement.partition_of_key(request.key));
}

void HeldReplies::end_slot(uint32_t slot) {
  const auto need = needs_.extract(slot);
  if (need.empty()) return;
  open_.need.partitions.merge(need.mapped().partitions);
  open_.need.regions = std::max(open_.need.regions, need.mapped().regions);
}

// Two errors say that a write exists: that of a counted increment, and that of an existing consumer group.
void HeldReplies::end_reply(bool of_script, Output& output) {
  const BytesView text = open_.reply.front();
  if (text.starts_with('-') && !of_script && !open_.has_begun && !text.starts_with("-COUNTED") &&
      !text.starts_with("-BUSYGROUP"))
    open_.need = {};
  if (Held ended = std::exchange(open_, {}); !ended.reply.empty()) hold(std::move(ended), output);
}

// The last byte stays, so that the client never has a complete reply too early.
void HeldReplies::pass_if_large(Output& output) {
  if (open_.reply.size() < kOpenReplyBytesMax) return;
  Bytes bytes = std::exchange(open_.reply, {}).joined();
  open_.reply.tail().push_back(bytes.back());
  open_.has_begun = true;
  bytes.pop_back();
  Held beginning;
  beginning.reply.append(std::move(bytes));
  hold(std::move(beginning), output);
}

void HeldReplies::hold(Held&& held, Output& output) {
  bytes_ += held.reply.size();
  held_.emplace(next_ticket_++, std::move(held));
  release(output);
}

void HeldReplies::release(Output& output) {
  for (; !held_.empty() && held_.begin()->second.need.regions == 0; held_.erase(held_.begin())) {
    Held& first = held_.begin()->second;
    bytes_ -= first.reply.size();
    is_broken_ |= first.has_begun && first.has_failed;
    if (!is_broken_) output.append(std::move(first.reply));
  }
}

// A command from another port has one timeout for its write and its wait.
std::optional<HeldReplies::Wait> HeldReplies::take_wait(const Session& session, const Node& node) {
  for (auto at = held_.lower_bound(first_unasked_); at != held_.end(); ++at) {
    first_unasked_ = at->first + 1;
    const Need& need = at->second.need;
    if (need.regions == 0) continue;
    const int64_t left_ms = session.timeout_ms - (node.statistics->now() - session.since).as_millis();
    const uint32_t ms = session.timeout_ms == 0 ? session.regions_timeout_ms
                                                : static_cast<uint32_t>(std::max<int64_t>(1, left_ms));
    return Wait{(1U << kTicketBits) | static_cast<uint32_t>(at->first & kTicketMask),
                request_to_await(need.partitions, false, need.regions, ms)};
  }
  return std::nullopt;
}

bool HeldReplies::answer(uint32_t number, const Response& response, const Node& node, Output& output) {
  const auto at = held_.find(next_ticket_ - ((next_ticket_ - number) & kTicketMask));
  if (at == held_.end()) return true;
  Held& held = at->second;
  const auto reached = static_cast<uint32_t>(response.outcome == region::Outcome::done ? response.number : 1);
  if (reached < held.need.regions) {
    held.has_failed = true;
    bytes_ -= std::exchange(held.reply, {}).size();
    node.statistics->leave();
    Writer(held.reply, Protocol::resp2, *node.statistics)
        .error(failure_text(region::unreplicated(reached, held.need.regions)));
    bytes_ += held.reply.size();
  }
  held.need = {};
  release(output);
  return !is_broken_;
}

}  // namespace atolldb::resp

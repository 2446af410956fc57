#include "region/resp/waits/held_replies.h"

#include <algorithm>
#include <utility>

#include "crdt/base/redis_reply.h"
#include "crdt/base/reply_head.h"
#include "region/request/quorums.h"
#include "region/request/refusals.h"
#include "region/request/request_transaction.h"
#include "region/resp/dispatch/one_group.h"

namespace atolldb::resp {

namespace effect = region::effect;

namespace {
constexpr size_t kOpenReplyBytesMax = 1U << 20;
constexpr size_t kVisitedGroupsMax = 65'536;  // All further groups of a transaction count as visited.
// Libraries give up on a reply after as little as one second, and the popped item would then be lost.
constexpr uint32_t kPopWaitMsMax = 500;
// A wait without a limit is repeated at this interval, so that it ends if its client has gone.
constexpr uint32_t kRepeatedWaitMs = 2000;

bool may_be_acknowledged_weakly(const Request& request, const Node& node) {
  return region::writes_weakly(request.w, node) && !request.needs_quorum &&
         has_trait(request.op, region::op_table::kMayBeWeak);
}

bool contains_bulk_string(BytesView reply) {
  for (size_t at = reply.find('$'); at != BytesView::npos; at = reply.find('$', at + 1))
    if ((at == 0 || reply[at - 1] == '\n') && !reply.substr(at).starts_with("$-1")) return true;
  return false;
}

size_t offset_of_last_value(BytesView values) {
  size_t offset = 0, nested = 0;
  for (BytesView rest = values; !rest.empty();) {
    if (nested == 0)
      offset = values.size() - rest.size();
    else
      --nested;
    const std::optional<ReplyHead> head = take_reply_token(rest);
    if (!head) break;
    nested += head->items;
  }
  return offset;
}

uint32_t effects_of_row(const Command& command, const std::vector<BytesView>& words) {
  if ((command.flags & Command::kPops) != 0) return effect::kPops;
  const std::span<const BytesView> all = words;
  const bool swaps =
      command.has(Command::kSwaps) ||
      (command.has(Command::kSwapsWithGet) &&
       (command.is_in("bitmap") ? has_option(all.subspan(2), "set") : has_option(all.subspan(3), "get")));
  return effect::kStores | (swaps ? effect::kPops : 0);
}

// A requirement of more regions than the cluster has is a refusal too, so it must not have the code ERR.
Failure failure_of_regions(const Error& refusal) {
  return Failure(
      Error{refusal.code == Errc::invalid ? cause::kNeedsOperator : refusal.code, refusal.message});
}

bool has_queued_write(const Session& session) {
  const auto writes = [](const QueuedCommand& one) { return (one.command->flags & Command::kWrite) != 0; };
  return session.queued &&
         std::any_of(session.queued->commands().rbegin(), session.queued->commands().rend(), writes);
}

// Without `anywhere`, the search ends at the latest write, which has checked the commands before it.
bool has_queued_read(const Session& session, bool anywhere) {
  if (!session.queued) return false;
  for (auto at = session.queued->commands().rbegin(); at != session.queued->commands().rend(); ++at) {
    if (at->command->has(Command::kReadOnly | Command::kScript)) return true;
    if (!anywhere && at->command->has(Command::kWrite)) break;
  }
  return false;
}

// A command from another port has one timeout for its write and its wait. A pop's reply has to arrive
// earlier.
uint32_t region_wait_ms(const Session& session, Instant now, bool is_pop) {
  if (session.timeout_ms == 0)
    return std::min(session.regions_timeout_ms, is_pop ? kPopWaitMsMax : UINT32_MAX);
  const int64_t left_ms = session.timeout_ms - (now - session.since).as_millis();
  return static_cast<uint32_t>(std::max<int64_t>(1, is_pop ? left_ms / 2 : left_ms));
}
}  // namespace

uint8_t regions_required(const Session& session, const Node& node) {
  return std::max({uint8_t{1}, session.regions, node.access->regions_of(session.who)});
}

std::optional<Failure> HeldReplies::require_regions(const Command& command,
                                                    const std::vector<BytesView>& words,
                                                    const Session& session, const Node& node) {
  const uint8_t regions = regions_required(session, node);
  if (regions == 1) return std::nullopt;
  is_active_ = true;
  is_relayed_ = session.id == 0;
  const uint32_t effects = effects_of_row(command, words);
  const bool is_program = session.queued || (command.flags & Command::kScript) != 0;
  admitted_ = {{}, regions, is_program ? 0 : effects, is_program};
  if (const auto refusal = node.refusal_of_regions(regions, region::may_return_destroyed(effects)))
    return failure_of_regions(*refusal);
  if (!is_program) return std::nullopt;
  // A coordinator cannot refuse pops before format 15, or in a transaction that also writes to other groups.
  // This node then refuses every write that may follow a read.
  bool coordinator_refuses = node.cluster_has(Ability::format_15),
       may_follow_read = command.has(Command::kScript);
  if (session.queued) {
    const std::optional<KeyView> key = key_of_sole_group(command, words, session.database, node.placement);
    if (key && !has_queued_write(session)) sole_group_ = Key(node.placement.group_of(*key));
    coordinator_refuses = coordinator_refuses && key && node.placement.group_of(*key) == sole_group_;
    if (!coordinator_refuses)
      may_follow_read |= has_queued_read(session, std::exchange(sole_group_, std::nullopt).has_value());
  }
  if (!coordinator_refuses && !may_follow_read) return std::nullopt;
  const std::optional<Error> refusal = node.refusal_of_regions(regions, true);
  if (refusal && !coordinator_refuses) return failure_of_regions(*refusal);
  admitted_.refuses_pops = refusal.has_value();
  return std::nullopt;
}

void HeldReplies::note_request(uint32_t slot, Request& request, Session& session, const Node& node) {
  const uint32_t partitions = node.placement.partitions;
  if (admitted_.regions != 0)
    request.needs_quorum = true;
  else if (may_be_acknowledged_weakly(request, node))
    session.written.has_weak_writes = true;
  if (admitted_.regions == 0 && session.written.has_all(partitions)) return;
  const auto note = [&](PartitionId partition) {
    session.written.add(partition, partitions);
    if (admitted_.regions == 0) return;
    // A slot makes its first request before the next command is admitted.
    Need& need = needs_.try_emplace(slot, admitted_).first->second;
    need.partitions.insert(partition);
    if ((!need.is_program && request.op != Op::bitfield) || region::reads_key(request.op)) return;
    if (!region::arg::ReportsEffects::belongs_to(request.op)) {
      need.effects |= region::effects_of(request);
      return;
    }
    region::arg::ReportsEffects::set(request, true);
    region::arg::RefusesPops::set(request, need.refuses_pops);
    if (!region::is_uncommitted(request)) ++need.reports_missing;
  };
  const region::OpInfo& info = region::info_of(request.op);
  if (has_trait(request.op, region::op_table::kByCursor))
    note(node.placement.partition_of(request.args.empty() ? 0 : read_big_endian(request.args.front())));
  else if (info.effect == region::OpEffect::write ||
           (reads_key(request.op) && info.site != region::OpSite::partition))
    note(node.placement.partition_of_key(request.key));
}

// A draft sees only the reads of its own requests. The parts of an open draft count once, with its commit.
void HeldReplies::note_step(uint32_t slot, const Request& request, const Node& node) {
  if (admitted_.regions == 0 || !admitted_.is_program || request.op == Op::watch ||
      request.op == Op::settle || region::is_uncommitted(request))
    return;
  if (request.op == Op::transaction_read && request.value.empty() &&
      !has_flag(request, region::TransactionFlag::continues))
    return;  // This request only unlocks its group.
  if (visited_groups_.size() < kVisitedGroupsMax &&
      visited_groups_.insert(KeyHash()(node.placement.group_of(request.key))).second)
    return;
  if (const auto at = needs_.find(slot); at != needs_.end()) at->second.revisits_group = true;
}

void HeldReplies::add_report(uint32_t slot, const Response& response) {
  const auto at = needs_.find(slot);
  if (at == needs_.end() || at->second.reports_missing == 0 || (response.hidden & effect::kReported) == 0)
    return;
  --at->second.reports_missing;
  at->second.effects |= response.hidden;
}

void HeldReplies::end_slot(uint32_t slot) {
  const auto ended = needs_.extract(slot);
  if (ended.empty()) return;
  Need& need = ended.mapped();
  if (need.reports_missing > 0) need.effects |= effect::kDestroysRead | effect::kStores;
  if (need.revisits_group && (need.effects & effect::kDestroys) != 0) need.effects |= effect::kDestroysRead;
  open_.need.partitions.merge(need.partitions);
  open_.need.regions = std::max(open_.need.regions, need.regions);
  open_.need.effects |= need.effects;
}

// Two errors say that a write exists: that of a counted increment, and that of an existing consumer group.
void HeldReplies::end_reply(bool of_script, Output& output) {
  const ErrorCode code = open_.reply.outcome().code;
  if (code != ErrorCode::none && code != ErrorCode::counted && code != ErrorCode::busy_group && !of_script &&
      !open_.has_begun)
    open_.need = {};
  if (const uint32_t effects = open_.need.effects; region::may_return_destroyed(effects)) {
    const BytesView front = open_.reply.front();
    const bool has_items = (effects & effect::kPops) != 0 || open_.has_begun || contains_bulk_string(front);
    // A number may stand for destroyed data or only confirm the write, so such a reply keeps waiting.
    if (has_items || front.size() < open_.reply.size() || !region::lacks_data(front))
      open_.on_timeout = has_items && (effects & effect::kStores) == 0 ? OnTimeout::reply : OnTimeout::wait;
  }
  visited_groups_.clear();
  if (Held ended = std::exchange(open_, {}); !ended.reply.empty()) hold(std::move(ended), output);
}

void HeldReplies::pass_if_large(Output& output) {
  if (open_.reply.size() < kOpenReplyBytesMax || is_relayed_) return;
  open_.has_begun = true;
  hold({std::exchange(open_.reply, {})}, output);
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
    output.append(std::move(first.reply));
  }
}

std::optional<HeldReplies::Wait> HeldReplies::take_wait(const Session& session, const Node& node) {
  for (auto at = held_.lower_bound(first_unasked_); at != held_.end(); ++at) {
    first_unasked_ = at->first + 1;
    Held& held = at->second;
    const Need& need = held.need;
    if (need.regions == 0 || held.asked_at) continue;
    const Instant now = node.statistics->now();
    held.asked_at = now;
    const uint32_t ms = held.on_timeout == OnTimeout::wait && !is_relayed_
                            ? kRepeatedWaitMs
                            : region_wait_ms(session, now, held.on_timeout == OnTimeout::reply);
    return Wait{(1U << kTicketBits) | static_cast<uint32_t>(at->first & kTicketMask),
                request_to_await(need.partitions, false, need.regions, ms)};
  }
  return std::nullopt;
}

// Replaces the reply with an error. If the reply has begun, the error replaces only its last element.
void HeldReplies::fail(Held& held, uint32_t reached, const Node& node) {
  Bytes result = std::exchange(held.reply, {}).joined();
  bytes_ -= result.size();
  if (const size_t kept = held.has_begun ? offset_of_last_value(result) : 0; kept > 0) {
    held.reply.append(result.substr(0, kept));
    result.erase(0, kept);
  }
  node.statistics->leave();
  Writer(held.reply, Protocol::resp2, *node.statistics)
      .error(Failure(region::unreplicated(reached, held.need.regions)));
  if (is_relayed_) {
    held.reply.append(std::move(result));
  } else if (held.on_timeout == OnTimeout::wait) {
    // The result may be the only copy of removed data, and a Redis client can receive only one reply.
    Bytes& line = held.reply.tail();
    line.replace(line.size() - 2, 2, "; result: ");
    held.reply.append(redis_reply_as_json(result, result.size() > kOpenReplyBytesMax));
    held.reply.append(BytesView("\r\n"));
  }
  bytes_ += held.reply.size();
}

bool HeldReplies::answer(uint32_t number, const Response& response, bool may_go_on, bool has_commands,
                         const Node& node, Output& output) {
  const auto at = held_.find(next_ticket_ - ((next_ticket_ - number) & kTicketMask));
  if (at == held_.end()) return true;
  Held& held = at->second;
  const auto reached = static_cast<uint32_t>(response.outcome == region::Outcome::done ? response.number : 1);
  if (reached < held.need.regions && held.on_timeout != OnTimeout::reply) {
    // An early answer means that the node is stopping, or has no room for the wait.
    const bool has_timed_out =
        held.asked_at && node.statistics->now() - *held.asked_at >= Duration::millis(kRepeatedWaitMs / 2);
    if (held.on_timeout == OnTimeout::wait && may_go_on && has_timed_out) {
      held.asked_at.reset();
      first_unasked_ = std::min(first_unasked_, at->first);
      return true;
    }
    // A client may overlook an error in the last element, so the reply is cut off unless that would lose
    // data.
    if (held.has_begun && held.on_timeout == OnTimeout::fail && !has_commands &&
        std::next(at) == held_.end()) {
      bytes_ -= held.reply.size();
      held_.erase(at);
      return false;
    }
    fail(held, reached, node);
  }
  held.need = {};
  release(output);
  return true;
}

}  // namespace atolldb::resp

#include "region/resp/older/commit_in_turn.h"

#include <algorithm>
#include <numeric>
#include <optional>
#include <set>
#include <utility>

#include "region/request/refusals.h"
#include "region/resp/transactions/key_commands.h"

namespace atolldb::resp {

namespace {

// A relay is a source that is also the destination of another command.
enum class Turn : uint8_t { read, write, entry, relay, source };

// Returns when the group commits. The index of a command orders the groups of one turn.
std::pair<Turn, uint32_t> turn_of(const TransactionPlan& plan, const GroupCommands& group) {
  std::pair<Turn, uint32_t> turn{Turn::read, 0};
  bool is_copied = false, is_destination = false;
  for (const Piece& piece : group.pieces) {
    const Command& command = *plan.commands()[piece.command].command;
    const bool combines = piece.combined_keys > 0;
    const bool writes = writes_key_at(command, combines ? piece.key_word - 1 : 0);
    const bool is_source = combines && (!writes || (piece.key_word == 1 && moves_from_first_key(command)));
    is_copied |= is_source;
    is_destination |= combines && !is_source;
    if (!writes || turn.first == Turn::source) continue;
    const Turn kind = is_copied ? Turn::source : command.entry != EntryKind::none ? Turn::entry : Turn::write;
    turn = std::max(turn, {kind, piece.command});
  }
  if (turn.first == Turn::source && is_destination) turn.first = Turn::relay;
  return turn;
}

// Returns the indexes of the step's groups in the order of their commits.
std::vector<size_t> order_of_commits(const TransactionPlan& plan, const Step& step) {
  std::vector<std::pair<Turn, uint32_t>> turns;
  turns.reserve(step.groups.size());
  for (const GroupCommands& group : step.groups) turns.push_back(turn_of(plan, group));
  std::vector<size_t> order(turns.size());
  std::iota(order.begin(), order.end(), 0);
  std::ranges::stable_sort(order, {}, [&turns](size_t index) { return turns[index]; });
  return order;
}

// No order of commits keeps all values of such a transaction safe.
bool renames_in_circle(const TransactionPlan& plan, const Step& step) {
  std::set<KeyView, KeyLess> sources, destinations;
  for (const uint32_t index : step.combining) {
    const Command& command = *plan.commands()[index].command;
    if (!command.has(Command::kMoves) || !command.has(Command::kIsolated)) continue;
    const std::vector<KeyView> keys = plan.keys_of(index);
    const KeyView source = plan.group_of(keys.front()), destination = plan.group_of(keys.back());
    if (sources.contains(destination) && destinations.contains(source)) return true;
    sources.insert(source);
    destinations.insert(destination);
  }
  return false;
}

// A coordinator of version 0.5 commits its group despite a refusal. A script's own errors look like refusals.
std::optional<Error> refusal_among(const TransactionPlan& plan, const LockedGroups::Participant& group) {
  const auto is_script = [&](const Piece& one) {
    return plan.commands()[one.command].command->has(Command::kScript);
  };
  if (!group.response || std::ranges::any_of(group.commands->pieces, is_script)) return std::nullopt;
  for (const Bytes& reply : group.response->values)
    if (reply.starts_with('-'))
      if (auto refusal = RefusalCheck().refusal_in(decode_reply(Bytes(reply)))) return refusal;
  return std::nullopt;
}

}  // namespace

Task<> commit_in_turn(Conversation& c, const TransactionPlan& plan, const Step& step, LockedGroups& locked) {
  if (renames_in_circle(plan, step)) {
    locked.failure =
        region::rejected(Failure(ErrorCode::not_offered,
                                 "a transaction can rename keys in a circle once the upgrade is complete")
                             .error());
    co_return;
  }
  bool has_written = false, has_locks = true;
  const std::vector<size_t> order = order_of_commits(plan, step);
  for (const size_t index : order) {
    LockedGroups::Participant& group = locked.participants[index];
    Response response =
        co_await c.ask(has_locks ? locked.last_request(group) : locked.request_without_lock(group));
    // A failover has ended this lock, and it is too late to begin again. The remaining groups then run as in
    // version 0.6. Their locks end first, because a rival may have this group and wait for them.
    if (has_locks && has_written && response.outcome == region::Outcome::rejected &&
        response.code == Errc::busy && step.combining.empty()) {
      has_locks = false;
      co_await locked.release(c);
      response = co_await c.ask(locked.request_without_lock(group));
    }
    if (response.outcome == region::Outcome::done) {
      has_written = has_written || response.number != 0;
      locked.accept_last(group, std::move(response));
      const std::optional<Error> refusal = refusal_among(plan, group);
      if (!refusal) continue;
      response = region::rejected(*refusal);
    }
    // A transaction without an effect can be repeated as a whole.
    if (!has_written && response.outcome == region::Outcome::rejected)
      for (LockedGroups::Participant& read : locked.participants) read.response.reset();
    locked.failure = std::move(response);
    locked.failed_participant = &group;
    co_return;
  }
}

std::vector<Step> steps_in_turn(const TransactionPlan& plan, const Step& step) {
  std::vector<Step> steps;
  for (const size_t index : order_of_commits(plan, step))
    steps.push_back({.kind = Step::Kind::group, .groups = {step.groups[index]}, .settings = step.settings});
  return steps;
}

}  // namespace atolldb::resp

#include "region/resp/transactions/commit_in_turn.h"

#include <algorithm>
#include <numeric>
#include <set>
#include <utility>

#include "region/request/refusals.h"

namespace atolldb::resp {

namespace {

bool moves_from_first_key(const Command& command) { return command.has(Command::kMoves | Command::kSwaps); }

// Returns the indexes of the step's groups in the order of their commits.
std::vector<size_t> order_of_commits(const TransactionPlan& plan, const Step& step) {
  enum class Turn : uint8_t { read, write, entry, source };
  std::vector<std::pair<Turn, uint32_t>> turns;
  for (const GroupCommands& group : step.groups) {
    std::pair<Turn, uint32_t>& turn = turns.emplace_back(Turn::read, 0);
    bool is_copied = false;
    for (const Piece& piece : group.pieces) {
      const Command& command = *plan.commands()[piece.command].command;
      const bool writes = writes_key_at(command, piece.combined_keys > 0 ? piece.key_word - 1 : 0);
      is_copied |=
          piece.combined_keys > 0 && (!writes || (piece.key_word == 1 && moves_from_first_key(command)));
      if (!writes || turn.first == Turn::source) continue;
      const Turn kind = is_copied                          ? Turn::source
                        : command.entry != EntryKind::none ? Turn::entry
                                                           : Turn::write;
      turn = {std::max(turn.first, kind), piece.command};
    }
  }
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

}  // namespace

Routine commit_in_turn(Conversation& c, const TransactionPlan& plan, const Step& step, LockedGroups& locked) {
  if (renames_in_circle(plan, step)) {
    locked.failure =
        region::rejected(Failure(ErrorCode::not_offered,
                                 "a transaction can rename keys in a circle once the upgrade is complete")
                             .error());
    co_return;
  }
  bool has_written = false;
  const std::vector<size_t> order = order_of_commits(plan, step);
  for (const size_t index : order) {
    LockedGroups::Group& group = locked.groups[index];
    Response response = co_await c.ask(locked.last_request(group));
    if (response.outcome == region::Outcome::done) {
      has_written = has_written || response.number != 0;
      locked.accept_last(group, std::move(response));
      continue;
    }
    group.is_locked = false;
    // A transaction without an effect can be repeated as a whole.
    if (!has_written && response.outcome == region::Outcome::rejected)
      for (LockedGroups::Group& read : locked.groups) read.response.reset();
    locked.failure = std::move(response);
    locked.failed_group = &group;
    co_return;
  }
}

std::vector<Step> steps_in_turn(const TransactionPlan& plan, const Step& step) {
  std::vector<Step> steps;
  for (const size_t index : order_of_commits(plan, step))
    steps.push_back({.kind = Step::Kind::group, .groups = {step.groups[index]}});
  return steps;
}

}  // namespace atolldb::resp

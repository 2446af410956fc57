#include "region/resp/connection/way.h"

#include <algorithm>

#include "region/resp/connection/request_order.h"
#include "region/resp/dispatch/each_group.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/dispatch/portions.h"
#include "region/resp/transactions/exec.h"
#include "region/resp/transactions/key_commands.h"
#include "region/resp/transactions/lone_command.h"
#include "region/resp/transactions/transaction_plan.h"

namespace atolldb::resp {

namespace {

constexpr size_t kOneRequestBytesMax = 1U << 20;

bool is_large_zadd(const Command& command, const std::vector<BytesView>& words) {
  return command.has(Command::kPortions) && words.size() > 2 + 2 * kElementsAtOnce;
}

bool is_conditional_zadd(const Command& command, const std::vector<BytesView>& words) {
  if (!command.has(Command::kPortions)) return false;
  const BytesView option = words[equals(words[2], "ch") ? 3 : 2];
  return equals(option, "nx") || equals(option, "xx") || equals(option, "gt") || equals(option, "lt");
}

// A pop from the first of several keys changes only one key, and a move that may block commits by itself.
bool moves_or_stores_across_groups(const Command& command, const std::vector<BytesView>& words,
                                   const Session& session, const Node& node) {
  return command.has(Command::kWrite) && combines_keys(command) && !command.has(Command::kPops) &&
         (!command.has(Command::kBlocks) || (command.has(Command::kOneGroup) && session.id == 0)) &&
         !keys_of(command, words).empty() &&
         !key_of_sole_group(command, words, session.database, node.placement);
}

bool stores_into_source(const Command& command, const std::vector<BytesView>& words) {
  if (writes_key_at(command, 0) == writes_key_at(command, 1)) return false;
  const std::vector<BytesView> keys = keys_of(command, words);
  return std::ranges::count(keys, keys.front()) > 1;
}

// Returns whether the session has chosen to be served this command without a quorum, which a transaction
// needs. These conditions mirror region/core/routing/ways.cc, which decides if a request needs a quorum.
bool prefers_availability(const Command& command, const std::vector<BytesView>& words, const Session& session,
                          const Node& node) {
  const auto is_elsewhere = [&node](const region::SeenIn& seen) { return seen.region != node.region_id; };
  if (command.has(Command::kIsolated | Command::kOneGroup, words) ||
      (session.on_behind != region::OnBehind::stale && std::ranges::any_of(session.seen, is_elsewhere)))
    return false;
  if (!command.has(Command::kWrite)) return reads_weakly(session.r, node) && session.watched.tokens.empty();
  const bool reads_first = command.routine != nullptr && !command.has(Command::kOneStep);
  return writes_weakly(session.w, node) && !reads_first && !is_conditional_zadd(command, words) &&
         !command.has(Command::kLooksFirst);
}

// Returns false if the command has to run as Way::direct in place of Way::lone.
bool can_be_lone(const Command& command, const std::vector<BytesView>& words, const Session& session,
                 const Node& node) {
  return node.cluster_has(Ability::transactions) && !prefers_availability(command, words, session, node) &&
         Transaction::bytes_of(words) <= Transaction::kBytesMax;
}

// The first round of such a command completes it or has no effect, so small collections need no transaction.
bool has_harmless_first_round(const Command& command, const std::vector<BytesView>& words) {
  if (command.has(Command::kLooksFirst)) return true;
  return (command.flags & (Command::kReadOnly | Command::kScript)) == Command::kReadOnly &&
         sole_key_of(command, words).has_value();
}

// A weak session cannot use the bundles that keep the order of a group's reads.
bool may_be_open_read(const Command& command, const std::vector<BytesView>& words, const Session& session,
                      const Node& node) {
  return !command.has(Command::kWrite | Command::kBlocks) && has_harmless_first_round(command, words) &&
         !reads_weakly(session.r, node) && !writes_weakly(session.w, node) &&
         node.cluster_has(Ability::transactions);
}

// An older coordinator would let a joined command take the item that its bundle has pushed for a blocked
// client.
bool may_be_joined(const Command& command, const std::vector<BytesView>& words, const Session& session,
                   const Node& node) {
  if (!node.stretched || command.routine == nullptr || session.tracking ||
      !node.cluster_has(Ability::bundled_pops) || command.has(Command::kScript) || is_atolls_own(command))
    return false;
  // A joined write fits into a transaction, or goes on in portions while its pipeline waits (falls_back()).
  constexpr uint64_t kFits = Command::kReadOnly | Command::kIsolated | Command::kPops | Command::kLooksFirst;
  const bool may_delay = !command.has(Command::kOneStep | Command::kBlocks);
  return ((may_delay && (command.has(kFits) || stores_from_sources(command))) ||
          command.has(Command::kJoins, words)) &&
         Transaction::bytes_of(words) <= kOneRequestBytesMax &&
         key_of_sole_group(command, words, session.database, node.placement).has_value();
}

}  // namespace

// Blocking pops send transactions by themselves.
Way way_of(const Command& command, const std::vector<BytesView>& words, const Session& session,
           const Node& node, bool is_pipelined) {
  if (command.control == Control::exec)
    return is_pipelined && group_of_pipelined_exec(session, node) ? Way::joined_exec : Way::exec;
  const auto lone_if_possible = [&] {
    return can_be_lone(command, words, session, node) ? Way::lone : Way::direct;
  };
  if (is_pipelined && may_be_joined(command, words, session, node)) return Way::joined;
  if (!session.write_checks.empty()) return Way::group;
  if (command.has(Command::kIsolated)
          ? node.placement.by_slots
          : !command.has(Command::kBlocks) &&
                spans_one_group(command, words, session.database, node.placement)) {
    if (prefers_availability(command, words, session, node)) return Way::direct;
    const bool is_short =
        command.has(Command::kOneStep) && Transaction::bytes_of(words) <= kOneRequestBytesMax;
    return is_short ? Way::group : lone_if_possible();
  }
  if (command.has(Command::kIsolated) || comes_in_portions(command, words.size()) ||
      is_large_zadd(command, words) || stores_into_source(command, words) ||
      repeats_its_key(command, words) || moves_or_stores_across_groups(command, words, session, node))
    return lone_if_possible();
  if (repeats_one_of_its_groups(command, words, session.database, node.placement) &&
      node.cluster_has(Ability::format_15) && !prefers_availability(command, words, session, node))
    return Way::each_group;
  return is_pipelined && may_be_open_read(command, words, session, node) ? Way::open_read : Way::direct;
}

void begin_way(Way way, const Command& command, const std::vector<BytesView>& words, CommandRun& run,
               const Node& node) {
  Conversation& c = *run.conversation();
  if (way == Way::lone) return c.run(run_lone(c, node, transaction_of(command, words, *node.room)));
  if (way == Way::exec) return c.run(run_exec(c, node));
  if (way == Way::joined_exec) return c.run(run_joined_exec(c, node));
  if (way == Way::group || way == Way::joined) {
    c.counts_lookups = command.has(Command::kReadOnly);
    if (!c.session->write_checks.empty()) return c.run(run_checked(c, node));
    if (node.cluster_has(Ability::format_15)) c.attempt = Attempt::group;
    return c.run(run_at_coordinator(c, node));
  }
  if (way == Way::each_group) c.attempt = Attempt::each_group;
  const bool is_probe = has_harmless_first_round(command, words);
  if ((is_probe || stores_from_sources(command)) && can_be_lone(command, words, *c.session, node))
    c.isolation = is_probe ? Isolation::for_second_round : Isolation::on_request;
  Call call{Words<BytesView>(words), *c.session, node, c.random, c.reply};
  run.begin(command, call, RunsOn::port);
}

// A session that may wait for another region keeps the usual timeout, so that it learns of the lag in time.
void make_patient(region::Request& request, const Session& session) {
  if (!region::is_transaction(request.op)) return;
  set_flag(request, region::TransactionFlag::yields);
  // A commit across groups keeps its other locks while it waits for a lost request.
  if (region::arg::HasCommitStep::of(request)) return;
  if (!session.continued || request.seen.empty()) request.deadline_ms += kLonePatienceMs;
}

}  // namespace atolldb::resp

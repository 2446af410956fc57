#include "region/resp/transactions/commit_settings.h"

#include <algorithm>
#include <vector>

namespace atolldb::resp {

void Consistency::apply_to(Session& session) const {
  session.r = r;
  session.w = w;
  session.on_behind = on_behind;
}

// A quorum of 0 stands for the topology's quorum.
void Consistency::raise_to(const Consistency& other, const Node& node) {
  const auto larger = [](uint32_t a, uint32_t b, uint32_t usual) {
    return static_cast<uint8_t>((a == 0 ? usual : a) >= (b == 0 ? usual : b) ? a : b);
  };
  r = larger(r, other.r, node.r);
  w = larger(w % region::kSloppy, other.w % region::kSloppy, node.w) | (w & other.w & region::kSloppy);
  if (other.on_behind != region::OnBehind::stale) on_behind = other.on_behind;
}

SessionSettings::SessionSettings(const Session& session)
    : database(session.database),
      consistency(session),
      seen(session.seen),
      continued(session.continued),
      has_lost_history(session.has_lost_history) {}

void SessionSettings::apply_to(Session& session) const {
  session.database = database;
  consistency.apply_to(session);
  session.seen = seen;
  session.continued = continued;
  session.has_lost_history = has_lost_history;
}

// ATOLL.TOKEN BEHIND only reads the session, and so does a command whose optional arguments are omitted.
bool changes_settings(const QueuedCommand& queued) {
  const Command& command = *queued.command;
  if (queued.words.size() == 1 && command.arity < 0) return false;
  if (command.control == Control::token) return !equals(queued.words[1], "behind");
  return command.control == Control::select || sets_consistency(command);
}

namespace {

// Runs the commands that set the consistency on a scratch session, and gives their tokens to the real
// session.
Consistency anticipate_settings(Conversation& c, const Node& node, const TransactionPlan& plan,
                                const Step& step, Consistency strictest) {
  Session scratch;
  strictest.apply_to(scratch);
  const auto swap_tokens = [&scratch, &session = *c.session] {
    std::swap(scratch.seen, session.seen);
    std::swap(scratch.continued, session.continued);
    std::swap(scratch.has_lost_history, session.has_lost_history);
  };
  swap_tokens();
  Statistics uncounted;
  Output dropped;
  uint32_t first = UINT32_MAX;
  for (const GroupCommands& group : step.groups)
    if (!group.pieces.empty()) first = std::min(first, group.pieces.front().command);
  for (const uint32_t index : step.settings) {
    const QueuedCommand& queued = plan.commands()[index];
    const std::vector<BytesView> words = queued.views();
    Call call{Words<BytesView>(words), scratch, node, c.random, Writer(dropped, scratch.protocol, uncounted)};
    const bool had_token = scratch.continued;
    queued.command->run(call);
    if (!had_token) strictest.on_behind = scratch.on_behind;
    if (index < first) strictest = Consistency(scratch);
    strictest.raise_to(Consistency(scratch), node);
  }
  swap_tokens();
  return strictest;
}

}  // namespace

std::optional<Protocol> protocol_chosen_by(const QueuedCommand& queued) {
  if (queued.command->control != Control::hello || queued.words.size() < 2) return std::nullopt;
  for (size_t at = 2; at < queued.words.size();) {
    const bool authenticates = equals(queued.words[at], "auth");
    if (!authenticates && !equals(queued.words[at], "setname")) return std::nullopt;
    at += authenticates ? 3 : 2;
    if (at > queued.words.size()) return std::nullopt;
  }
  if (queued.words[1] == "2") return Protocol::resp2;
  return queued.words[1] == "3" ? std::optional(Protocol::resp3) : std::nullopt;
}

Task<> with_strictest_settings(Conversation& c, const Node& node, const TransactionPlan& plan,
                               const Step& step, Consistency initial, Task<> commit) {
  Session& session = *c.session;
  SessionSettings before(session);
  anticipate_settings(c, node, plan, step, initial).apply_to(session);
  co_await commit;
  // The session keeps only the timestamp of the commit itself.
  for (const region::SeenIn& own : session.seen)
    if (own.region == node.region_id) region::join(before.seen, own);
  before.apply_to(session);
}

}  // namespace atolldb::resp

// The commands of transactions. WATCH collects tokens, MULTI queues the next commands (transaction.h), and
// EXEC runs them (exec.h).

#include <algorithm>
#include <memory>
#include <utility>

#include "region/request/limit_errors.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/transactions/exec.h"

namespace atolldb::resp {
namespace {

constexpr const char* kNoWatchYet =
    "WATCH works once every node of all regions runs version 0.4 or later; 'atoll status' shows "
    "the versions";

void multi(Call& call) {
  if (call.session.queued) return call.reply.error("ERR MULTI calls can not be nested");
  call.session.queued = std::make_unique<Transaction>(*call.node.queued);
  call.reply.ok();
}

void discard(Call& call) {
  if (!call.session.queued) return call.reply.error("ERR DISCARD without MULTI");
  call.session.drop_transaction();
  call.reply.ok();
}

// The coordinators are not notified: they forget watches by themselves.
void unwatch(Call& call) {
  call.session.watched = {};
  call.reply.ok();
}

// Enters the keys that are not watched yet, still without their tokens. Returns why they cannot be watched.
std::optional<Failure> add_watches(Conversation& c, const Node& node, std::vector<Key>& added) {
  constexpr size_t kWatchBytes = 192;  // beside its key
  WatchedKeys& watched = *c.watched;
  if (watched.tokens.empty()) watched.hold = Hold(*node.queued);
  for (const Bytes& word : c.words.from(1)) {
    Key key(word, c.database);
    if (watched.tokens.contains(key)) continue;
    if (watched.tokens.size() == WatchedKeys::kCountMax)
      return Failure(
          ErrorCode::too_large,
          region::with_key_named(
              "a connection may watch at most " + std::to_string(WatchedKeys::kCountMax) + " keys", word));
    if (!watched.hold.grow(kWatchBytes + key.size()))
      return Failure(ErrorCode::busy,
                     "watched keys and queued commands fill this node's memory for them; try again soon");
    watched.tokens.emplace(key, Bytes());
    added.push_back(std::move(key));
  }
  return std::nullopt;
}

Task<> watch(Conversation& c, const Node& node) {
  if (c.watched == nullptr || !node.cluster_has(Ability::transactions)) {
    c.reply.error(c.watched == nullptr ? "ERR WATCH inside MULTI is not allowed"
                                       : Failure(ErrorCode::not_offered, kNoWatchYet));
    co_return;
  }
  std::vector<Key> added;
  if (const auto fault = add_watches(c, node, added)) {
    c.watched->failed = true;
    c.reply.error(*fault);
    co_return;
  }
  std::vector<region::Request> requests;
  requests.reserve(added.size());
  for (const Key& key : added) requests.push_back(request_of(region::Op::watch, key.bytes()));
  std::vector<region::Response> responses = co_await c.ask_all(std::move(requests));
  for (size_t i = 0; i < added.size(); ++i) c.watched->tokens[added[i]] = std::move(responses[i].value);
  const auto lacks_token = [&](const Key& key) { return c.watched->tokens[key].empty(); };
  c.watched->failed = c.watched->failed || std::ranges::any_of(added, lacks_token);
  if (!c.any_failed(responses)) c.reply.ok();
}

constexpr uint64_t kTransactionFlags = kFast | kAtOnce;

constexpr Command kTransactionCommands[] = {
    {"discard", 1, kTransactionFlags, kKeyless, "transactions", "Drops what was queued since MULTI.",
     discard},
    controlling(Control::exec, {"exec", 1, kAtOnce, kKeyless, "transactions",
                                "Carries out what was queued since MULTI, atomically.", nullptr, run_exec}),
    controlling(Control::multi, {"multi", 1, kTransactionFlags, kKeyless, "transactions",
                                 "Queues the commands that follow, up to EXEC.", multi}),
    {"unwatch", 1, kFast | kRepeatable, kKeyless, "transactions", "Forgets the watched keys.", unwatch},
    {"watch", -2, kTransactionFlags, key_range(kInspects, 1, -1), "transactions",
     "Makes the next EXEC answer null if one of the keys changes.", nullptr, watch},
};

}  // namespace

std::span<const Command> transaction_commands() { return kTransactionCommands; }

}  // namespace atolldb::resp

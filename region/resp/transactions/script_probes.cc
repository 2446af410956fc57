// Finds the groups of a transaction's scripts whose declared keys do not show them (script_call.h).

#include <utility>

#include "region/request/request_script.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/dispatch/script_call.h"
#include "region/resp/protocol/script_digest.h"
#include "region/resp/transactions/execution.h"

namespace atolldb::resp {

namespace {

using SourcesByDigest = std::map<Bytes, region::KnownScripts::Source>;

ScriptCall script_call_at(const TransactionPlan& plan, uint32_t command) {
  return {Words<Bytes>(plan.commands()[command].words), plan.database_of(command), plan.placement()};
}

// An EVALSHA may rely on an EVAL or a SCRIPT LOAD of its own transaction.
SourcesByDigest queued_sources(const TransactionPlan& plan) {
  SourcesByDigest sources;
  for (const QueuedCommand& queued : plan.commands()) {
    const Command& command = *queued.command;
    const bool loads = command.is_in("scripting") && command.has(Command::kConfigures, queued.views());
    if (!loads && (!command.has(Command::kScript) || command.has(Command::kByDigest))) continue;
    const Bytes& text = queued.words[loads ? 2 : 1];
    if (text.size() <= region::kScriptBytesMax)
      sources[script_digest(text)] = std::make_shared<const Bytes>(text);
  }
  return sources;
}

}  // namespace

// A script without keys that is the only command runs by itself, and moves to its group.
std::vector<uint32_t> TransactionPlan::scripts_to_probe(const Node& node) const {
  std::vector<uint32_t> scripts;
  for (uint32_t index = 0; index < commands_.size() && placement_.by_slots; ++index) {
    const Command& command = *commands_[index].command;
    if (command.has(Command::kScript) && !placement_.is_whole(database_of(index)))
      if (const ScriptCall script = script_call_at(*this, index);
          script.needs_probe_in_transaction(command, node)) {
        if (commands_.size() == 1 && !script.deciding_key() && !script.is_ambiguous()) continue;
        scripts.push_back(index);
      }
  }
  return scripts;
}

void TransactionPlan::place_script(uint32_t command, std::optional<Key> key) {
  if (key)
    script_keys_.emplace(command, *std::move(key));
  else if (const std::vector<KeyView> declared = keys_of(command); !declared.empty())
    script_keys_.emplace(command, declared.front());
}

std::vector<KeyView> TransactionPlan::keys_of(uint32_t command) const {
  if (const auto placed = script_keys_.find(command); placed != script_keys_.end())
    return script_call_at(*this, command).keys_in_group_of(placed->second);
  return placed_keys_of(*commands_[command].command, commands_[command].views(), database_of(command),
                        placement_);
}

// A script that is unknown, or that fails before it uses a key, gets its error when its step runs.
Task<> Execution::probe_scripts(Conversation& c) {
  SourcesByDigest sources = queued_sources(plan_);
  const std::vector<uint32_t> scripts = plan_.scripts_to_probe(node_);
  for (const uint32_t index : scripts) {
    const Command& command = *plan_.commands()[index].command;
    const ScriptCall script = script_call_at(plan_, index);
    const Bytes digest = script.digest(command);
    if (!sources.contains(digest)) sources[digest] = co_await find_script(c, node_, digest);
    Response found;
    if (sources[digest] != nullptr) {
      Request probe = script.request(sources[digest], std::nullopt, !command.has(Command::kWrite),
                                     Bytes(rights_), grant_);
      probe.key.move_to(script.database);
      found = co_await c.ask(std::move(probe));
      if (found.outcome != region::Outcome::done) co_return stop(Failure(found));
    }
    std::optional<Key> key = script.key_found_by(found);
    if (script.deciding_key()) {
      using enum region::FirstKey;
      const bool stays = !key || script.declares_group_of(*key);
      node_.scripts->note_first_key(digest, stays ? as_declared : elsewhere);
      if (stays) continue;
    }
    plan_.place_script(index, std::move(key));
  }
  plan_steps();
}

}  // namespace atolldb::resp

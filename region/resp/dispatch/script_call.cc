#include "region/resp/dispatch/script_call.h"

#include <utility>

#include "region/request/arguments.h"
#include "region/request/request_transaction.h"
#include "region/resp/protocol/script_digest.h"

namespace atolldb::resp {

std::optional<BytesView> ScriptCall::deciding_key() const {
  if (is_ambiguous()) return std::nullopt;
  for (size_t i = 0; i < keys; ++i)
    if (!words[3 + i].empty() || !placement.by_slots) return words[3 + i];
  return std::nullopt;
}

bool ScriptCall::declares_group_of(KeyView key) const {
  const std::optional<BytesView> declared = deciding_key();
  return declared && placement.are_in_one_group(key, {*declared, database});
}

Bytes ScriptCall::digest(const Command& command) const {
  return command.has(Command::kByDigest) ? lower(words[1]) : script_digest(words[1]);
}

bool ScriptCall::needs_probe_in_transaction(const Command& command, const Node& node) const {
  return !deciding_key() || (may_leave_group(node) &&
                             node.scripts->first_key_of(digest(command)) != region::FirstKey::as_declared);
}

Request ScriptCall::request(region::KnownScripts::Source source, std::optional<BytesView> key, bool read_only,
                            Bytes&& rights, const pubsub::Grant& grant) const {
  Request call = request_of(!key        ? Op::script_alone
                            : read_only ? Op::script_read
                                        : Op::script,
                            key.value_or(BytesView()));
  call.source = std::move(source);
  const Words arguments = words.from(3 + keys);
  if (placement.by_slots) {
    call.args.reserve(region::kGroupArgs + arguments.size());
    region::use_group(call, std::move(rights));
    for (size_t i = 0; i < keys; ++i) region::declare_key(call, words[3 + i]);
  }
  call.args.insert(call.args.end(), arguments.begin(), arguments.end());
  region::arg::ReadOnly::set(call, read_only && !key);
  grant.add_to(call);
  return call;
}

std::optional<Key> ScriptCall::key_found_by(const Response& probe) const {
  if (probe.values.empty() || probe.number != database) return std::nullopt;
  return Key(KeyView(probe.values.front(), database));
}

std::vector<KeyView> ScriptCall::keys_in_group_of(KeyView first) const {
  std::vector<KeyView> all{first};
  for (size_t i = 0; i < keys; ++i)
    if (const KeyView key(words[3 + i], database);
        key.size() > 0 && key != first && placement.are_in_one_group(key, first))
      all.push_back(key);
  return all;
}

Task<region::KnownScripts::Source> find_script(Conversation& c, const Node& node, BytesView digest) {
  if (node.scripts->find(digest) == nullptr)
    co_await c.ask({.op = Op::find_scripts, .args = {Bytes(digest)}});
  co_return node.scripts->find(digest);
}

}  // namespace atolldb::resp

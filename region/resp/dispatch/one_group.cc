#include "region/resp/dispatch/one_group.h"

#include <algorithm>
#include <utility>

#include "region/request/refusals.h"
#include "region/request/request_own_keys.h"
#include "region/request/write_checks.h"
#include "region/resp/dispatch/channels.h"
#include "region/resp/dispatch/fallback.h"
#include "region/resp/dispatch/script_call.h"
#include "region/resp/protocol/script_digest.h"

namespace atolldb::resp {

std::vector<KeyView> placed_keys_of(const Command& command, std::span<const BytesView> words,
                                    uint8_t database, const Placement& placement) {
  std::vector<KeyView> keys = keys_in(database, command, words);
  if (!command.has(Command::kScript) || !placement.by_slots) return keys;
  std::erase(keys, KeyView({}, database));
  if (keys.size() > 1)
    std::erase_if(keys,
                  [&, first = keys.front()](KeyView key) { return !placement.are_in_one_group(key, first); });
  return keys;
}

// A key that nobody may use must fail only its own command, and not the other commands of its group.
std::optional<KeyView> key_of_sole_group(const Command& command, std::span<const BytesView> words,
                                         uint8_t database, const Placement& placement) {
  if (command.has(Command::kAtOnce)) return std::nullopt;
  const auto is_fit = [&](KeyView key) {
    return !placement.by_slots || (key.size() <= kKeyBytesMax && !region::is_own(key));
  };
  // MOVE names one key, but uses it in two databases.
  if (has_one_key(command) && !command.has(Command::kIsolated)) {
    const KeyView key(words[1], database);
    return is_fit(key) ? std::optional(key) : std::nullopt;
  }
  const std::vector<KeyView> keys = placed_keys_of(command, words, database, placement);
  const auto belongs = [&](KeyView key) {
    return placement.are_in_one_group(key, keys.front()) && is_fit(key);
  };
  if (keys.empty() || !std::ranges::all_of(keys, belongs)) return std::nullopt;
  return keys.front();
}

bool spans_one_group(const Command& command, std::span<const BytesView> words, uint8_t database,
                     const Placement& placement) {
  if (!placement.by_slots || words.size() < 3 || has_one_key(command) || command.has(Command::kScript))
    return false;
  const auto at = static_cast<size_t>(command.first_key);
  const size_t second = at + static_cast<size_t>(command.key_step);
  if (command.last_key == -1 &&
      (second >= words.size() ||
       !placement.are_in_one_group({words[at], database}, {words[second], database})))
    return false;  // This spares most commands on untagged keys the list of their keys.
  const std::optional<KeyView> first = key_of_sole_group(command, words, database, placement);
  return first &&
         std::ranges::any_of(keys_of(command, words), [&](BytesView key) { return key != first->bytes(); });
}

GroupCall call_on_keys(const Conversation& c, const Node& node, const std::vector<BytesView>& words,
                       const std::vector<KeyView>& keys) {
  GroupCall call(keys.front(), c.writes);
  call.add(words, std::min<size_t>(GroupCall::kCommandMs * keys.size(), region::kDeadlineDefaultMs));
  if (node.placement.by_slots) {
    region::use_group(call.request, node.access->key_rights(c.who));
    for (const KeyView key : keys) region::declare_key(call.request, key);
  }
  region::arg::Resp3::set(call.request, c.reply.three());
  return call;
}

GroupCall call_of_command(const Conversation& c, const Node& node) {
  const std::vector<BytesView> words(c.words.begin(), c.words.end());
  return call_on_keys(c, node, words,
                      placed_keys_of(*find_command(words.front()), words, c.database, node.placement));
}

void write_last_reply(Conversation& c, Response&& response) {
  if (c.failed(response)) return;
  if (response.values.empty())
    return c.reply.error(Failure(ErrorCode::unknown, "the keys' coordinator has sent no reply"));
  Bytes& reply = response.values.back();
  if (reply.starts_with('-')) return c.reply.error(Failure(decode_reply(std::move(reply))));
  c.output.append(std::move(reply));
}

Task<> run_at_coordinator(Conversation& c, const Node& node) {
  GroupCall call = call_of_command(c, node);
  // The rights have been checked, and the user may only read some of the keys.
  const region::Who user = std::exchange(c.who, region::kNodeItself);
  Response response = co_await c.ask_replies(call);
  c.who = user;
  if (!falls_back(c, response)) co_return write_last_reply(c, std::move(response));
  co_await find_command(c.words.front())->routine(c, node);
}

Task<> run_checked(Conversation& c, const Node& node) {
  const std::vector<BytesView> words(c.words.begin(), c.words.end());
  const Command& command = *find_command(words.front());
  if (command.has(Command::kPublishes) || !key_of_sole_group(command, words, c.database, node.placement))
    co_return c.reply.error(
        Failure(ErrorCode::not_offered,
                "found an Idempotency-Key with a command that names no key, or keys of several "
                "groups; name the keys of one group, or leave the header out"));
  region::WriteChecks checks = region::decode_checks(c.session->write_checks).value();
  region::KnownScripts::Source text;
  const bool runs_script = command.entry == EntryKind::script;
  if (runs_script && !command.has(Command::kByDigest))
    node.scripts->add(script_digest(c.words[1]), c.words[1]);
  if (runs_script && command.has(Command::kByDigest)) {
    text = co_await find_script(c, node, lower(c.words[1]));
    // NOSCRIPT is not recorded, because the client goes on with EVAL under the same idempotency key.
    if (!text) checks.kept_ms = 0;
  }
  std::vector<KeyView> keys = placed_keys_of(command, words, c.database, node.placement);
  std::optional<Key> used;
  if (runs_script && (text || !command.has(Command::kByDigest))) {
    const ScriptCall script(c.words, c.database, node.placement);
    // A retry may reach any node, so what this node knows of the script must not choose the group.
    if (script.may_leave_group(node)) {
      Request probe = script.request(text ? text : std::make_shared<const Bytes>(c.words[1]), std::nullopt,
                                     false, node.access->key_rights(c.who), c.grant);
      region::arg::IsRepeatable::set(probe, true);  // A retry has to find the same key, which has the record.
      const Response found = co_await c.ask(std::move(probe));
      if (c.failed(found)) co_return;
      used = script.key_found_by(found);
      if (used && !script.declares_group_of(*used)) keys = script.keys_in_group_of(*used);
    }
  }
  Request request = call_on_keys(c, node, words, keys).next_request();
  if (text) request.args.push_back(*text);
  if (c.publishes) c.grant.add_to(request);
  request.args.front() = region::encode_checks(checks);
  region::arg::HasChecks::set(request, true);
  c.who = region::kNodeItself;  // The rights have been checked, and the user may only read some of the keys.
  Response response = co_await c.ask(std::move(request));
  if (response.code == Errc::version) response.code = Errc::unavailable;
  const region::CheckResult result = region::check_result_of(response);
  if (result == region::CheckResult::unchecked) co_return write_last_reply(c, std::move(response));
  const bool is_recorded = checks.kept_ms != 0 || result != region::CheckResult::ran;
  if (is_recorded) c.session->check_result = static_cast<uint8_t>(result);
  c.has_run = c.publishes && is_recorded;
  response.values.resize(region::kCheckedReplyAt + 1);
  if (response.values.back().empty()) co_return c.reply.ok();  // The HTTP port words the error.
  std::vector<Request> publications;
  for (pubsub::Message& message : pubsub::take_messages(response.values.back()))
    if (result == region::CheckResult::ran) publications.push_back(publish_request(std::move(message)));
  if (!publications.empty()) co_await c.ask_all(std::move(publications));
  write_last_reply(c, std::move(response));
}

}  // namespace atolldb::resp

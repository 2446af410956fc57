// Script commands. The Redis port caches sources by digest, and sends the source to the node that runs it.

#include "region/request/arguments.h"
#include "region/request/request_script.h"
#include "region/resp/commands/acl_rules.h"
#include "region/resp/dispatch/channels.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/script_call.h"
#include "region/resp/dispatch/subcommands.h"
#include "region/resp/protocol/script_digest.h"

namespace atolldb::resp {
namespace {

constexpr size_t kScriptArgumentBytesMax = 20u << 20;  // This exceeds the largest value, and fits a frame.
// A key that contains the time can change between two runs.
constexpr int kScriptMovesMax = 4;

std::optional<Failure> too_long(BytesView text, const Node* node) {
  if (text.size() <= region::kShortScriptBytesMax) return std::nullopt;
  const bool is_upgraded = node == nullptr || node->cluster_has(Ability::format_15);
  const size_t limit = is_upgraded ? region::kScriptBytesMax : region::kShortScriptBytesMax;
  if (text.size() <= limit) return std::nullopt;
  return Failure(ErrorCode::too_large, "found a script of " + std::to_string(text.size()) +
                                           " bytes, expected at most " + std::to_string(limit) +
                                           (is_upgraded ? "" : " until every node runs version 0.6"));
}

// At a coordinator, KeyCommands adds the transaction's rights.
Request script_request(const Conversation& c, const Node& node, const ScriptCall& script,
                       region::KnownScripts::Source source, std::optional<BytesView> key, bool read_only) {
  Request request =
      script.request(std::move(source), key, read_only,
                     node.access->key_rights(c.session != nullptr ? c.session->who : c.who), c.grant);
  region::arg::Resp3::set(request, c.reply.three());
  return request;
}

// Forwards a script's reply. The statistics count a script's error like any other error.
void pass_on_reply(Conversation& c, Response&& ran) {
  if (c.failed(ran)) return;
  c.has_run = true;
  if (ran.value.starts_with('-') && ran.value.ends_with("\r\n"))
    c.reply.error(decode_error(BytesView(ran.value).substr(1, ran.value.size() - 3)));
  else
    c.output.append(std::move(ran.value));
}

// The requests that publish a script's messages, which are taken out of its reply. The script has taken
// effect, so its reply stands even if they fail.
std::vector<Request> publications_of(Conversation& c, Response& ran) {
  std::vector<Request> requests;
  if (!c.publishes) return requests;
  for (pubsub::Message& message : pubsub::take_messages(ran.value))
    requests.push_back(publish_request(std::move(message), c.session));
  return requests;
}

// EVAL caches the source at once, because clients send EVALSHA after an EVAL without waiting for its reply.
template <bool by_digest, bool read_only>
Task<> eval(Conversation& c, const Node& node) {
  const Bytes digest = by_digest ? lower(c.words[1]) : script_digest(c.words[1]);
  region::KnownScripts::Source text = node.scripts->find(digest);
  const bool is_new = !by_digest && text == nullptr;
  if (!by_digest) {
    if (is_new) node.scripts->add(digest, c.words[1]);
    // Two sources can have the same SHA-1, and EVAL has to run its own.
    if (is_new || *text != c.words[1]) text = std::make_shared<const Bytes>(c.words[1]);
  } else if (text == nullptr) {
    c.delay_pipeline();
    text = co_await find_script(c, node, digest);
  }
  if (text == nullptr)
    co_return c.reply.error(Failure(ErrorCode::no_script, "No matching script. Please use EVAL."));
  const ScriptCall script(c.words, c.database, node.placement);
  using region::FirstKey;
  std::optional<BytesView> key = script.deciding_key();
  const bool learns = key && !c.is_at_coordinator() && script.may_leave_group(node);
  // A script without a key runs on this node until it uses a key. EXEC has chosen the group of any other.
  const bool may_move = key ? learns && c.publishes : node.placement.by_slots && !c.is_at_coordinator();
  const FirstKey known = key && may_move ? node.scripts->first_key_of(digest) : FirstKey::as_declared;
  if (known == FirstKey::elsewhere) key.reset();
  // Later commands also wait for a script's first call. Some programs send a new source with every EVAL, so
  // EVAL delays them only if its source concatenates strings.
  c.delay_pipeline((may_move && !key) || (known == FirstKey::unknown && (by_digest || text->contains(".."))));
  Request call = script_request(c, node, script, text, key, read_only);
  Response ran = co_await c.ask(std::move(call));
  if (learns && (known == FirstKey::unknown || !ran.values.empty()))
    node.scripts->note_first_key(digest, ran.values.empty() ? FirstKey::as_declared : FirstKey::elsewhere);
  const uint8_t database = key ? c.database : static_cast<uint8_t>(ran.number);
  for (int moves = 0; may_move && !ran.values.empty() && moves < kScriptMovesMax; ++moves) {
    if (Response turn = co_await c.pause(Conversation::Pause::new_start);
        turn.outcome != region::Outcome::done) {
      ran = std::move(turn);
      break;
    }
    Request moved = script_request(c, node, script, text, ran.values.front(), read_only);
    moved.key.move_to(database);
    region::arg::FirstDatabasePlusOne::set(moved, static_cast<uint8_t>(c.database + 1));
    c.names_databases = true;
    c.disregard_answers();
    // The request carries the user's rights. Its key only routes it, so the user need not be able to write
    // it.
    const region::Who who = std::exchange(c.who, region::kNodeItself);
    ran = co_await c.ask(std::move(moved));
    c.who = who;
  }
  if (is_new && ran.outcome == region::Outcome::done && !ran.found) node.scripts->forget(digest);
  if (std::vector<Request> requests = publications_of(c, ran); !requests.empty()) {
    co_await c.pause(Conversation::Pause::turn);
    co_await c.ask_all(std::move(requests));
  }
  if (c.session != nullptr && ran.value.starts_with('-'))
    note_script_error(node, *c.session, lower(c.words[0]), ran.value);
  pass_on_reply(c, std::move(ran));
}

Task<> load_script(Conversation& c, const Node& node) {
  const Bytes& text = c.words[2];
  if (const auto fault = too_long(text, &node)) {
    c.reply.error(*fault);
    co_return;
  }
  const Bytes digest = script_digest(text);
  Request check = request_of(Op::script_alone, {});
  check.value = text;
  region::arg::OnlyCompile::set(check, true);
  Response checked = co_await c.ask(std::move(check));
  if (!checked.found) {
    pass_on_reply(c, std::move(checked));
    co_return;
  }
  node.scripts->add(digest, text);
  c.reply.bulk(BytesView(digest));
}

Task<> scripts_exist(Conversation& c, const Node& node) {
  const Words digests = c.words.from(2);
  Request lookup = request_of(Op::find_scripts, {});
  for (const Bytes& digest : digests)
    if (Bytes name = lower(digest); node.scripts->find(name) == nullptr)
      lookup.args.push_back(std::move(name));
  if (!lookup.args.empty()) co_await c.ask(std::move(lookup));
  c.reply.array(digests.size());
  for (const Bytes& digest : digests) c.reply.integer(node.scripts->find(lower(digest)) != nullptr ? 1 : 0);
}

Task<> forget_scripts(Conversation& c, const Node& node) {
  if (c.words.size() > 3 ||
      (c.words.size() == 3 && !equals(c.words[2], "sync") && !equals(c.words[2], "async"))) {
    c.reply.error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
    co_return;
  }
  if (may_run_on_server(*node.access, c.who, "script|flush")) c.who = region::kNodeItself;
  const Response done = co_await c.ask(request_of(Op::forget_scripts, {}));
  if (!c.failed(done)) c.reply.ok();
}

// SCRIPT KILL stops nothing, because no script blocks the node, and every script ends with its budget.
Task<> kill_or_help(Conversation& c) {
  if (equals(c.words[1], "kill"))
    c.reply.error("NOTBUSY No scripts in execution right now.");
  else
    write_help(c.reply, *find_command(c.words[0]));
  co_return;
}

Task<> about_scripts(Conversation& c, const Node& node) {
  if (equals(c.words[1], "load")) return load_script(c, node);
  if (equals(c.words[1], "exists")) return scripts_exist(c, node);
  return equals(c.words[1], "flush") ? forget_scripts(c, node) : kill_or_help(c);
}

constexpr Subcommand kOfScript[] = {{"exists", -3, "<sha1> ...", nullptr},
                                    {"flush", -2, "[ASYNC|SYNC]", nullptr},
                                    {"kill", 2, "", nullptr},
                                    {"load", 3, "<script>", nullptr, kConfigures}};

constexpr uint64_t kEval = kScript | kOneStep;

constexpr Command kScriptCommands[] = {
    {"eval", -3, kEval | kWrite, counted_keys(kChanges, 2), "scripting",
     "Runs a Lua script on the keys of one group.", nullptr, eval<false, false>},
    {"eval_ro", -3, kEval | kReadOnly, counted_keys(kReads, 2), "scripting",
     "EVAL for a script that only reads.", nullptr, eval<false, true>},
    {"evalsha", -3, kEval | kWrite | kByDigest | kOfCelery, counted_keys(kChanges, 2), "scripting",
     "Runs a known script, named by its SHA-1.", nullptr, eval<true, false>},
    {"evalsha_ro", -3, kEval | kReadOnly | kByDigest, counted_keys(kReads, 2), "scripting",
     "EVALSHA for a script that only reads.", nullptr, eval<true, true>},
    {"script", -2, kRepeatable, kKeyless, "scripting", "Manages the script cache: LOAD, EXISTS, FLUSH.",
     nullptr, about_scripts, kOfScript},
};

}  // namespace

std::optional<Failure> script_fault(const Command& command, const std::vector<BytesView>& words,
                                    uint8_t database, const Node* node) {
  const auto keys = parse_number(words[2]);
  if (!keys) return kNotANumber;
  if (*keys < 0) return "ERR Number of keys can't be negative";
  if (static_cast<uint64_t>(*keys) > words.size() - 3)
    return "ERR Number of keys can't be greater than number of args";
  if (*keys > 1 && (node == nullptr || !node->placement.by_slots))
    return Failure(
        ErrorCode::not_offered,
        "found a script with " + std::to_string(*keys) +
            " keys, expected one or none, since each key may have another coordinator: keep what belongs "
            "together in the fields of one hash, run a script for each key, or move to a cluster with "
            "placement by slots");
  if (*keys > 1 && !node->cluster_has(Ability::format_15) &&
      names_several_groups(node->placement, Words<BytesView>(words), static_cast<size_t>(*keys), database))
    return cross_slot("the keys of the script are not in one group");
  if (!command.has(kByDigest))
    if (auto fault = too_long(words[1], node)) return fault;
  size_t bytes = 0;
  for (size_t i = 3; i < words.size(); ++i) bytes += words[i].size();
  if (bytes <= kScriptArgumentBytesMax && words.size() <= region::kElementsMax) return std::nullopt;
  return Failure(ErrorCode::too_large,
                 "found " + std::to_string(words.size() - 3) + " arguments of " + std::to_string(bytes) +
                     " bytes, expected at most " + std::to_string(region::kElementsMax - 3) + " of " +
                     std::to_string(kScriptArgumentBytesMax >> 20) + " MiB together for a script");
}

std::span<const Command> script_commands() { return kScriptCommands; }

}  // namespace atolldb::resp

#include "region/script/commands.h"

#include <algorithm>

#include "crdt/base/ensure.h"
#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/resp/dispatch/channels.h"
#include "region/resp/dispatch/command_rules.h"
#include "region/resp/dispatch/command_run.h"
#include "region/resp/dispatch/flushes.h"
#include "region/resp/dispatch/key_scope.h"
#include "region/resp/dispatch/render.h"
#include "region/resp/dispatch/subcommands.h"
#include "region/resp/transactions/key_commands.h"
#include "region/script/meter.h"

namespace atolldb::script {

namespace {

using resp::Command;

constexpr uint64_t kCommandSteps = 120, kRefusedSteps = 500, kAnsweredValueSteps = 20, kPublishSteps = 100;
constexpr size_t kWordShown = 128;

// ATOLL.* commands are excluded because they refer to updates by id, and buffered writes have no ids yet. The
// commands that store sets, and those on all keys, need groups of several keys.
bool is_for_scripts(const Command& command, bool has_groups) {
  const bool stores = writes_key_at(command, 0) && !writes_key_at(command, 1);
  if (resp::walks_database(command) || stores) return has_groups;
  if (command.has(Command::kAnywhere | Command::kPublishes) || command.control == resp::Control::select)
    return true;
  return !command.keys.empty() && (command.flags & (Command::kAtOnce | Command::kScript)) == 0 &&
         BytesView(command.group) != "atoll";
}

// Scripts may probe for the other commands, such as INFO and OBJECT FREQ, with redis.pcall(). `command` is
// nullptr if Atoll does not offer it.
bool carries_data(const Command* command, const std::vector<BytesView>& words) {
  if (command == nullptr) return resp::has_use(words[0], resp::kMovesData);
  if ((command->flags & (Command::kAtOnce | Command::kScript)) != 0 ||
      resp::subcommand_fault(*command, words))
    return false;
  return !command->keys.empty() || resp::walks_database(*command) ||
         (command->flags & (Command::kWrite | Command::kPublishes)) != 0;
}

// Redis never refuses a declared key while a script runs, so no script is prepared for that.
bool deletes_undeclared_key(const region::Request& script, const Command& command,
                            const std::vector<BytesView>& words) {
  const auto is_deleted = [&](const region::DeclaredKey& one) { return one.key.bytes() == words[1]; };
  return command.has(Command::kEachKey) && command.has(Command::kClears) && words.size() == 2 &&
         std::ranges::none_of(region::declared_keys_of(script), is_deleted);
}

// Returns how many random draws with repetition the command requests through a negative count.
size_t repetitions(const Command& command, const std::vector<BytesView>& words) {
  if (!command.has(Command::kHasCount) || command.has(Command::kWrite) || words.size() < 3) return 0;
  return static_cast<size_t>(
      -std::clamp<int64_t>(resp::parse_number(words[2]).value_or(0), -resp::kRepeatedMax, 0));
}

// The steps that a command takes by itself, beside those of its requests.
uint64_t own_steps(const Command& command, const std::vector<BytesView>& words) {
  return kCommandSteps + kAnsweredValueSteps * repetitions(command, words);
}

// Returns how often a coroutine may traverse its responses: once, and once per pattern character.
size_t passes_of(const Command& command, const std::vector<BytesView>& words) {
  if (!command.has(Command::kMatches)) return command.routine != nullptr ? 1 : 0;
  size_t letters = 1;
  for (size_t i = command.first_key == 0 ? 1 : 3; i < words.size(); ++i) letters += words[i].size();
  return letters;
}

}  // namespace

Commands::Commands() {
  node_.wall_us = [this] { return now_ms_ * 1000; };
}

void Commands::begin(const Run& run) {
  now_ms_ = run.context.now_ms;
  rules_ = pubsub::Grant::command_rules_of(run.script);
  const uint8_t first = region::arg::FirstDatabasePlusOne::of(run.script);
  session_.database = first == 0 ? run.script.key.database() : static_cast<uint8_t>((first - 1) % kDatabases);
}

std::unique_ptr<region::TransactionCommands> Commands::begin_transaction(uint64_t seed) const {
  return std::make_unique<resp::KeyCommands>(node_, seed);
}

// Errors that Redis would not have do not begin with ERR, as in resp::unknown_command().
std::optional<resp::Failure> Commands::why_not(const Run& run, const std::vector<BytesView>& words) const {
  const Command* command = resp::find_command(words.front());
  if (command == nullptr) {
    const Bytes name(words.front().substr(0, kWordShown));
    if (const char* why = resp::why_not_offered(name))
      return resp::Failure(resp::ErrorCode::not_offered,
                           "unknown command '" + name +
                               "' called from script: this command is not allowed (not offered: " + why +
                               ")");
    return "ERR Unknown Redis command called from script: '" + name + "'";
  }
  if (!resp::takes(command->arity, words.size()))
    return "ERR Wrong number of args calling Redis command from script";
  if (command->has(Command::kClusterPort)) return resp::kNoClusterSupport;
  if (!is_for_scripts(*command, node_.placement.by_slots))
    return resp::Failure(
        resp::ErrorCode::not_offered,
        std::string("This Redis command is not allowed from script: '") + command->name + "'");
  if (auto fault = resp::subcommand_fault(*command, words)) return fault;
  if (!rules_.empty())
    if (const resp::Action action = resp::action_of(*command, words); !rules_allow(rules_, action))
      return resp::Failure(resp::ErrorCode::no_permission,
                           "this user has no permissions to run the '" + action.name() + "' command");
  if (run.read_only && (command->flags & (Command::kWrite | Command::kPublishes)) != 0)
    return "ERR Write commands are not allowed from read-only scripts.";
  if ((command->flags & Command::kPublishes) != 0 && !pubsub::Grant::of(run.script).allows(words[1]))
    return resp::why_no_messages(node_).value_or(
        resp::Failure(resp::ErrorCode::no_permission, region::kNoChannel));
  return why_not_keys(run, *command, words);
}

// Returns whether these are the script's first keys, and begin in another group of the request's database.
bool Commands::begins_elsewhere(const Run& run, const std::vector<BytesView>& keys) const {
  const resp::KeyScope scope(node_.placement, run.script);
  return !run.has_used_key && !keys.empty() && scope.has_group() &&
         session_.database == run.script.key.database() && !scope.contains({keys.front(), session_.database});
}

// A script that has no key yet may use any group, because it starts again at that group's coordinator.
std::optional<resp::Failure> Commands::why_not_keys(const Run& run, const Command& command,
                                                    const std::vector<BytesView>& words) const {
  const resp::KeyScope scope(node_.placement, run.script);
  const uint8_t database = session_.database;
  const bool has_key = run.context.key != nullptr, may_move = !has_key && scope.has_group();
  if (resp::walks_database(command) &&
      !(may_move ? node_.placement.is_whole(database) : scope.contains_database(database)))
    return resp::Failure(
        resp::ErrorCode::cross_slot,
        std::string("'") + command.name +
            "' uses all keys of a database, so its script has to run in a whole database, such as /1 in the "
            "URL");
  const std::vector<BytesView> keys = resp::keys_of(command, words);
  for (const BytesView key : keys) {
    if (may_move || (has_key && scope.contains({key, database}))) continue;
    const std::string what = "Script attempted to access the key '" + Bytes(key.substr(0, kWordShown));
    if (begins_elsewhere(run, keys))
      return scope.why_forbidden(command, keys, database)
          .value_or(resp::cross_slot(what + "', which is not in the group that was chosen for the script"));
    if (scope.has_group()) return resp::cross_slot(what + "', which is not in the group of its first key");
    return resp::Failure(resp::ErrorCode::not_offered, what +
                                                           "', which it has not named: a script may use only "
                                                           "the one key that it is given as KEYS[1], in the "
                                                           "database of its connection");
  }
  return scope.why_forbidden(command, keys, database);
}

Bytes Commands::call(Run& run, const std::vector<BytesView>& words, bool is_tried) {
  resp::Output out;
  command_ = resp::find_command(words.front());
  check_ = {};
  run_command(run, words, out);
  if (!run.budget.is_spent()) end_if_refused(run, words, out, is_tried);
  return run.budget.spend_bytes(out.size()) ? std::move(out).joined() : Bytes();
}

// A script for Redis does not expect a refusal, and might go on to delete what it has failed to copy.
void Commands::end_if_refused(Run& run, const std::vector<BytesView>& words, const resp::Output& reply,
                              bool is_tried) const {
  const std::optional<Error> refusal = check_.refusal_in(reply);
  if (!refusal) return;
  // Redis, too, checks the user's permissions while a script runs.
  if (refusal->code == Errc::forbidden && !region::KeyRights(region::key_rights_of(run.script)).is_confined())
    return;
  // Scripts for Redis Cluster try to delete a key, and leave it to their client if it is in another slot.
  if (is_tried && !run.wanted && reply.outcome().code == resp::ErrorCode::cross_slot &&
      session_.database == run.script.key.database() && deletes_undeclared_key(run.script, *command_, words))
    return;
  run.refusal = general_code(refusal->code);
  if (!carries_data(command_, words)) return;
  run.fatal_error = resp::Failure(reply).text;
  run.budget.spend_all();
}

void Commands::run_command(Run& run, const std::vector<BytesView>& words, resp::Output& out) {
  if (const auto fault = why_not(run, words)) {
    if (run.budget.spend(kRefusedSteps) && fault->code == resp::ErrorCode::cross_slot)
      if (const std::vector<BytesView> keys = resp::keys_of(*command_, words); begins_elsewhere(run, keys))
        run.wanted = Key(KeyView(keys.front(), session_.database));
    return writer(out, run.protocol).error(*fault);
  }
  const Command& command = *command_;
  if (run.has_short_read && resp::may_destroy_unread(command))
    return writer(out, run.protocol)
        .error(resp::Failure(resp::ErrorCode::too_large, resp::kWriteAfterShortRead));
  command_bytes_ = 0;
  for (const BytesView word : words) command_bytes_ += word.size();
  if (!run.budget.spend(own_steps(command, words)) || !run.budget.require_memory(command_bytes_)) return;
  if ((command.flags & Command::kPublishes) != 0)
    publish(run, command, words, out);
  else
    run_on_keys(run, command, words, out);
  if (region::arg::ReportsReads::of(run.script) && command.has(Command::kReadOnly)) {
    if (!run.undeclared_reads) run.undeclared_reads = std::make_unique<pubsub::UndeclaredReads>(run.script);
    for (const BytesView key : resp::keys_of(command, words)) run.undeclared_reads->note(key);
  }
  if (resp::is_flush_command(command) && out.front().starts_with('+') &&
      !std::exchange(run.flushed_database, session_.database))
    run.messages.push_back(resp::flush_notice(session_.database));
}

// The client's node publishes the message later. The reply counts the subscribers that this node knows now.
void Commands::publish(Run& run, const Command& command, const std::vector<BytesView>& words,
                       resp::Output& out) const {
  resp::Writer reply = writer(out, run.protocol);
  const size_t bytes = pubsub::kEntryBytes + words[1].size() + words[2].size();
  if (const Status fits = pubsub::check_name(words[1]); !fits)
    return reply.error(resp::Failure(fits.error()));
  if (words[2].size() > pubsub::kPayloadBytesMax ||
      run.message_bytes + bytes > pubsub::kScriptMessageBytesMax)
    return reply.error(resp::Failure(
        resp::ErrorCode::too_large,
        "a script can publish messages of " + std::to_string(pubsub::kPayloadBytesMax >> 20) +
            " MiB each, and of " + std::to_string(pubsub::kScriptMessageBytesMax >> 20) + " MiB together"));
  const pubsub::Kind kind = resp::kind_of(command);
  const Result<int64_t> subscribers = node_.audience(kind, words[1]);
  if (!subscribers) return reply.error(resp::Failure(subscribers.error()));
  if (!run.budget.spend(kPublishSteps)) return;
  run.message_bytes += bytes;
  run.messages.push_back({kind, Bytes(words[1]), Bytes(words[2])});
  reply.integer(region::arg::IsRepeatable::of(run.script) ? 0 : *subscribers);
}

void Commands::run_on_keys(Run& run, const Command& command, const std::vector<BytesView>& words,
                           resp::Output& out) {
  resp::Call call{resp::Words<BytesView>(words), session_, node_, run.random, writer(out, run.protocol)};
  resp::CommandRun running;
  running.begin(command, call, resp::RunsOn::write_buffer);
  if (call.request) running.answer(0, perform(run, *call.request), call.reply);
  if (running.conversation() == nullptr) return;
  const size_t passes = passes_of(command, words), copies = repetitions(command, words);
  while (running.is_suspended())
    for (resp::Conversation::Asked& asked : running.next_requests()) {
      running.answer(asked.number, perform(run, asked.request, passes, copies), call.reply);
      run.budget.spend(std::exchange(running.conversation()->steps, 0));
    }
  run.has_short_read |= running.conversation()->is_cut_short;
  out = running.take_reply();
}

// The script may pause before each request. The command traverses the response `passes` times, and puts up to
// `copies` further copies of a value into its reply.
region::Response Commands::perform(Run& run, region::Request& request, size_t passes, size_t copies) {
  ensure(!run.read_only || region::reads_key(request.op), "a command that only reads asks for no write");
  if (run.context.key == nullptr) {
    if (!run.budget.is_spent()) run.wanted = request.key;
    run.budget.spend_all();
    return region::rejected(Errc::invalid, {});
  }
  const resp::KeyScope scope(node_.placement, run.script);
  run.has_used_key = true;
  region::Response response;
  if (const Status allowed = scope.check(request); charge(kCommandSteps))
    response = allowed ? run.context.key->perform(request, run.budget) : region::rejected(allowed.error());
  check_.note(*command_, response);
  if (request.op == region::Op::keys) scope.hide(response);
  run.budget.spend(kAnsweredValueSteps * response.values.size());
  size_t bytes = 0, largest = 0;
  for (const Bytes& value : response.values) {
    bytes += value.size();
    largest = std::max(largest, value.size());
  }
  run.budget.spend_uninterrupted((passes * bytes + copies * largest) / region::ScriptBudget::kBytesInStep);
  run.budget.require_memory(command_bytes_ += bytes + response.value.size());
  if (charge(0)) return response;
  return region::rejected(Errc::invalid, {});  // The refusal ends the command.
}

}  // namespace atolldb::script

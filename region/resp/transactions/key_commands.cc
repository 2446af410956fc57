#include "region/resp/transactions/key_commands.h"

#include <algorithm>
#include <utility>

#include "crdt/base/size_limits.h"
#include "region/request/arguments.h"
#include "region/request/limit_errors.h"
#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/request/request_library.h"
#include "region/request/request_script.h"
#include "region/resp/dispatch/subcommands.h"
#include "region/resp/protocol/script_digest.h"

namespace atolldb::resp {

namespace {
// The replies of a bundle have to fit into its receipt (rule 46).
constexpr size_t kRepliesOfBundleBytesMax = 1'792U << 10;

bool is_within(const KeyScope& scope, const Command& command, std::span<const BytesView> keys,
               uint8_t database) {
  if ((command.flags & Command::kAtOnce) != 0) return false;
  if (walks_database(command)) return scope.contains_database(database);
  const auto is_in_scope = [&](BytesView key) { return scope.contains({key, database}); };
  if (command.has(Command::kScript) && scope.has_group())
    return true;  // The script's own commands are checked.
  return !keys.empty() && std::ranges::all_of(keys, is_in_scope);
}

Error malformed_transaction(const std::string& found) {
  return {Errc::invalid,
          "found " + found + " in a transaction, expected commands on its key; nothing was done"};
}

// Returns the error of an encoded request, unless Redis would have that error too (refusal_check.h).
std::optional<Error> refusal_of_encoded(const region::Request& request, const region::Response& response) {
  using enum Errc;
  if (response.outcome == region::Outcome::done) {
    const auto code = region::runs_script(request.op) ? region::refusal_of_script(response) : std::nullopt;
    if (!code || !response.value.starts_with('-')) return std::nullopt;
    return Error{*code, response.value.substr(1, response.value.find('\r') - 1)};
  }
  const Errc code = response.code;
  if (code == invalid || code == wrong_type || code == not_found || code == overflow) return std::nullopt;
  return Error{code == unavailable ? version : code, response.message};  // See fail_if_refused().
}
}  // namespace

std::optional<BytesView> sole_key_of(const Command& command, std::span<const BytesView> words) {
  if ((command.flags & Command::kAtOnce) != 0) return std::nullopt;
  if (has_one_key(command)) return words[1];
  const std::vector<BytesView> keys = keys_of(command, words);
  if (keys.empty() || std::ranges::count(keys, keys.front()) != std::ssize(keys)) return std::nullopt;
  return keys.front();
}

bool repeats_its_key(const Command& command, std::span<const BytesView> words) {
  constexpr uint64_t kWritesInOneStep = Command::kWrite | Command::kOneStep;
  if ((command.flags & kWritesInOneStep) != kWritesInOneStep || command.last_key >= 0) return false;
  const size_t second = 1 + static_cast<size_t>(command.key_step);
  return second < words.size() && words[second] == words[1] && sole_key_of(command, words).has_value();
}

// The memory budget (Room) is unlimited, because a command that was refused for lack of memory would leave a
// gap in the transaction. The coordinator bounds held_bytes() for the transaction as a whole.
KeyCommands::KeyCommands(const Node& node, uint64_t seed) : node_(node), random_(seed) {
  node_.room = std::make_shared<Room>(SIZE_MAX / 2);
}

Result<const region::Request*> KeyCommands::next(const region::Request& transaction) {
  is_uncommitted_ = region::is_uncommitted(transaction);
  transaction_ = &transaction;
  const size_t bytes_max =
      region::arg::IsBundle::of(transaction)
          ? kRepliesOfBundleBytesMax
          : limit_of(SizeLimit::transaction_reply_bytes, region::kTransactionReplyBytesMax);
  while (reply_bytes_ <= bytes_max) {
    if (failure_) return *failure_;
    if (answered_ == asked_.size()) {
      if (read_ == transaction.value.size()) return static_cast<const region::Request*>(nullptr);
      if (const Status begun = begin_command(transaction); !begun) return begun.error();
    } else if (region::Request& request = asked_[answered_].request; request.op == region::Op::find_scripts) {
      answer({});  // No lookup is needed: the request has all script sources that the region knows.
    } else if (const Status allowed = adopt(transaction, request); !allowed) {
      answer(region::rejected(allowed.error()));
    } else {
      return static_cast<const region::Request*>(&request);
    }
  }
  return {Errc::too_large,
          region::with_key_named("the replies to a transaction's commands on one key have more than " +
                                     std::to_string(bytes_max >> 20) +
                                     " MiB together, and nothing was done to that key; read less at once",
                                 transaction.key.bytes())};
}

BytesView KeyCommands::rights_of_command(const region::Request& transaction) const {
  return confined_rights_.empty() ? region::key_rights_of(transaction) : BytesView(confined_rights_);
}

KeyScope KeyCommands::scope_of_command(const region::Request& transaction) const {
  if (!region::is_wide(transaction)) return {node_.placement, transaction};
  return {node_.placement, transaction, {home_, transaction.key.database()}, rights_of_command(transaction)};
}

// Lets the next command of a wide transaction use the key's group, unless a marker has chosen its group.
Status KeyCommands::choose_group(const region::Request& transaction, BytesView key) {
  if (!region::is_wide(transaction) || std::exchange(has_marker_, false)) return ok();
  if (!node_.placement.contains(region::scope_of(transaction), {key, transaction.key.database()}))
    return malformed_transaction("a key of another partition");
  home_ = key;
  confined_rights_.clear();
  return ok();
}

Status KeyCommands::take_marker(const region::Request& transaction, const std::vector<BytesView>& words) {
  has_marker_ = false;
  if (Status chosen = choose_group(transaction, words[2]); !chosen) return chosen;
  has_marker_ = true;
  std::vector<KeyView> keys;
  for (const BytesView key : std::span(words).subspan(3)) keys.emplace_back(key, transaction.key.database());
  if (!keys.empty())
    confined_rights_ = region::KeyRights(region::key_rights_of(transaction)).confined_to(keys);
  return ok();
}

// Checks a command's request. A script gets the transaction's key, group and rights, whatever its own request
// says.
Status KeyCommands::adopt(const region::Request& transaction, region::Request& request) const {
  const KeyScope scope = scope_of_command(transaction);
  if (request.op == Op::script_alone) {
    request.op = region::arg::ReadOnly::of(request) ? Op::script_read : Op::script;
    request.key = Key(scope.home());
  }
  if (region::runs_script(request.op) && scope.has_group()) {
    const bool has_keys = region::uses_group(request);
    region::use_group(request, Bytes(rights_of_command(transaction)));
    if (!has_keys) region::declare_key(request, request.key);
    if (!scope.contains(request.key)) request.key = Key(scope.home());
    region::name_sender(request, region::named_sender_of(transaction));
  } else if (region::uses_group(request)) {
    request.args.erase(request.args.begin(), request.args.begin() + region::kGroupArgs);
    region::arg::UsesGroup::set(request, false);
  }
  return scope.check(request);
}

Status KeyCommands::begin_command(const region::Request& transaction) {
  parser_.next();
  if (parser_.parse(BytesView(transaction.value).substr(read_)) != Parsed::command || parser_.words().empty())
    return malformed_transaction("bytes that are no command");
  read_ += parser_.size();
  const std::vector<BytesView>& words = parser_.words();
  asked_.clear();
  answered_ = 0;
  command_ = nullptr;
  check_ = {};
  if (words.size() > 2 && words[0].empty() && words[1].empty() && region::is_wide(transaction))
    return take_marker(transaction, words);
  if (words.front().empty()) return begin_encoded(transaction, words);
  const Command* command = find_command(words.front());
  // A dry run is marked with DISCARD. No client can queue a command with kAtOnce.
  if (region::arg::IsDryRun::of(transaction) && command != nullptr && command->has(Command::kAtOnce))
    return ok();
  command_ = command;
  if (command == nullptr || !takes(command->arity, words.size()) || subcommand_fault(*command, words) ||
      unfit_key(*command, words, transaction.key.database(), &node_))
    return malformed_transaction("an unknown or malformed command");
  std::vector<BytesView> keys = keys_of(*command, words);
  if (Status chosen =
          choose_group(transaction, keys.empty() ? BytesView(transaction.key.bytes()) : keys.front());
      !chosen)
    return chosen;
  const KeyScope scope = scope_of_command(transaction);
  session_.database = transaction.key.database();
  if (!is_within(scope, *command, keys, session_.database))
    return malformed_transaction("a command on other keys");
  if (command->has(Command::kScript))
    std::erase_if(keys, [&](BytesView key) { return !scope.contains({key, session_.database}); });
  if (transaction.op == region::Op::transaction_read && (command->flags & Command::kWrite) != 0)
    return malformed_transaction("a write among reads");
  if (has_short_read_ && may_destroy_unread(*command)) return {Errc::too_large, kWriteAfterShortRead};
  session_.protocol = region::arg::Resp3::of(transaction) ? Protocol::resp3 : Protocol::resp2;
  Output output;
  if (const auto fault = scope.why_forbidden(*command, keys, session_.database)) {
    Writer(output, session_.protocol, *node_.statistics).error(*fault);
    end_command(std::move(output));
    return ok();
  }
  if (command->has(Command::kScript)) {
    learn_scripts(transaction);
    run_.open({words.begin(), words.end()}, session_.protocol, session_.database, node_, random_,
              Hold(*node_.room))
        .grant = pubsub::Grant::of(transaction);
  }
  Call call{Words<BytesView>(words), session_, node_, random_,
            Writer(output, session_.protocol, *node_.statistics)};
  run_.begin(*command, call, RunsOn::write_buffer);
  render_ = call.render;
  if (run_.conversation() != nullptr)
    take_asked();
  else if (call.request)
    asked_.push_back({0, std::move(*call.request)});
  else
    end_command(std::move(output));
  return ok();
}

Status KeyCommands::begin_encoded(const region::Request& transaction, const std::vector<BytesView>& words) {
  auto requests = region::decode_requests(words.size() == 2 || words.size() == 3 ? words[1] : BytesView());
  if (!requests || requests->size() != 1) return malformed_transaction("bytes that are no request");
  region::Request& request = requests->front();
  const bool is_on_value =
      region::is_known(request.op) && region::info_of(request.op).site == region::OpSite::value;
  if (Status chosen = choose_group(transaction, request.key.bytes()); !chosen) return chosen;
  const KeyScope scope = scope_of_command(transaction);
  if (!(is_on_value || (region::runs_script(request.op) && scope.has_group())) ||
      !scope.contains(request.key))
    return malformed_transaction("a request that is not on the key's value");
  if (transaction.op == region::Op::transaction_read && !region::reads_key(request.op))
    return malformed_transaction("a write among reads");
  if (const size_t source = region::arg::SourceIndex::of(request); source != 0) {
    if (source >= transaction.args.size()) return malformed_transaction("a script without a source");
    region::KnownScripts::Source& shared = sources_[source % sources_.size()];
    if (!shared || *shared != transaction.args[source])
      shared = std::make_shared<const Bytes>(transaction.args[source]);
    request.source = shared;
  }
  request.key.move_to(transaction.key.database());
  expected_digest_ = words.size() == 3 ? words[2] : BytesView();
  asked_.push_back({0, std::move(request)});
  return ok();
}

void KeyCommands::end_encoded(region::Response&& response) {
  if (region::DiscardsOnRefusal::of(*transaction_))
    failure_ = refusal_of_encoded(asked_.front().request, response);
  // The remaining TTL would change the digest. Only version 0.4 uses digests, and never keeps a draft open.
  const bool has_digest =
      !expected_digest_.empty() || (is_uncommitted_ && !region::stays_open(*transaction_));
  if (asked_.front().request.op == region::Op::type && has_digest) {
    response.number = 0;
    response.values.clear();
  }
  const region::Response* const one[] = {&response};
  if (!expected_digest_.empty()) {
    if (script_digest(region::encode_responses(one)) != expected_digest_)
      failure_ = {Errc::busy,
                  "the key has changed since a command on several keys has read it, and nothing was done to "
                  "this key"};
    return;
  }
  reply_bytes_ +=
      (is_uncommitted_ ? replies_of_part_ : replies_).emplace_back(region::encode_responses(one)).size();
}

bool KeyCommands::is_independent() const {
  return region::arg::IsBundle::of(*transaction_) && command_ == nullptr;
}

// The later members of a bundle would get the dot that the context names.
std::optional<size_t> KeyCommands::expect_provisional() {
  if (command_ == nullptr || run_.conversation() != nullptr || region::arg::IsBundle::of(*transaction_))
    return std::nullopt;
  provisional_.push_back({replies_.size(), render_, session_.protocol});
  return replies_.size();
}

Bytes KeyCommands::rewrite_reply(size_t index, region::Response&& response) {
  const Provisional& reply = *std::ranges::lower_bound(provisional_, index, {}, &Provisional::index);
  Output output;
  Writer writer(output, reply.protocol, *node_.statistics);
  render_outcome(writer, std::move(response), reply.render);
  return std::move(output).joined();
}

std::vector<Bytes> KeyCommands::end_part() {
  read_ = 0;
  knows_texts_ = false;
  for (const Bytes& reply : replies_of_part_) reply_bytes_ -= reply.size();
  return std::exchange(replies_of_part_, {});
}

void KeyCommands::learn_scripts(const region::Request& transaction) {
  if (std::exchange(knows_texts_, true)) return;
  node_.scripts = std::make_shared<region::KnownScripts>();
  const size_t first =
      region::kTransactionTextsFrom + (region::uses_group(transaction) ? region::kGroupArgs : 0);
  for (size_t i = first; i < pubsub::arguments_of(transaction).size(); ++i)
    if (const Bytes& text = transaction.args[i]; text.size() <= region::kScriptBytesMax)
      node_.scripts->add(script_digest(text), text);
}

// Collects the next requests of the command's coroutine, or the command's reply if the coroutine has ended.
void KeyCommands::take_asked() {
  asked_ = run_.next_requests();
  steps_ += std::exchange(run_.conversation()->steps, 0);
  answered_ = 0;
  if (run_.is_suspended()) return;
  has_short_read_ |= run_.conversation()->is_cut_short;
  end_command(run_.take_reply());
}

void KeyCommands::answer(region::Response&& response) {
  const Op op = asked_[answered_].request.op;
  if (command_ != nullptr) check_.note(*command_, response);
  has_written_ |= response.outcome == region::Outcome::done && !region::runs_script(op) &&
                  region::info_of(op).effect == region::OpEffect::write;
  if (op == Op::keys) scope_of_command(*transaction_).hide(response);
  const uint32_t number = asked_[answered_++].number;
  if (command_ == nullptr) return end_encoded(std::move(response));
  Output output;
  run_.answer(number, std::move(response), Writer(output, session_.protocol, *node_.statistics));
  if (run_.conversation() == nullptr) return end_command(std::move(output));
  if (answered_ == asked_.size()) take_asked();
}

// A single command outside MULTI keeps its error as a reply if there is nothing to discard. Its sender would
// otherwise try it again without a transaction (lone_command.h).
void KeyCommands::fail_if_refused(const Output& reply) {
  if (!has_written_ && (region::is_yielding(*transaction_) || region::arg::HasChecks::of(*transaction_)))
    return;
  failure_ = check_.refusal_in(reply);
  // Clients see both codes as UNAVAILABLE, but the router would repeat the request until its timeout.
  if (failure_ && failure_->code == Errc::unavailable) failure_->code = Errc::version;
  if (failure_ && is_lasting(failure_->code)) failure_->code = cause::kNeedsUpgrade;
}

void KeyCommands::end_command(Output&& output) {
  fail_if_refused(output);
  Bytes reply = std::move(output).joined();
  if (!provisional_.empty() && provisional_.back().index == replies_.size()) {
    last_large_.reset();  // The final reply may be large, even if this one is not.
  } else if (reply.size() >= region::kLargeReplyBytes && !pubsub::has_messages(reply) &&
             !region::arg::IsBundle::of(*transaction_)) {
    if (last_large_ && replies_[*last_large_] == reply)
      Bytes().swap(reply);
    else
      last_large_ = replies_.size();
  }
  reply_bytes_ += reply.size();
  replies_.push_back(std::move(reply));
}

}  // namespace atolldb::resp

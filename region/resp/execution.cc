#include "region/resp/execution.h"

#include <algorithm>
#include <array>
#include <set>
#include <utility>

#include "region/resp/protocol/script_digest.h"

namespace atolldb::resp {

namespace {

// Errors of the node and its region, and not of the command.
constexpr std::array<BytesView, 5> kNotDone = {"-UNAVAILABLE ", "-BUSY ", "-FULL ", "-BEHIND ", "-TIMEOUT "};
constexpr BytesView kNobodyKnows = "-UNKNOWN ";
constexpr const char* kNoRoomForReplies =
    "-BUSY replies that wait for earlier ones fill this node's memory for them; read less in one transaction";
constexpr size_t kWordsInMillisecond = 4;  // a large transaction gets this much more time
constexpr size_t kCommandMs = 10;  // and this much for each command, which may have to copy a large value

bool may_change_something(const Command& command) {
  constexpr std::array<BytesView, 4> kHarmless = {"echo", "ping", "time", "unwatch"};
  return (command.flags & Command::kReadOnly) == 0 &&
         std::ranges::find(kHarmless, BytesView(command.name)) == kHarmless.end();
}

bool names_digest(const Command& command) { return BytesView(command.name).starts_with("evalsha"); }

void append_command(Bytes& out, const std::vector<BytesView>& words) {
  out.append("*").append(std::to_string(words.size())).append("\r\n");
  for (const BytesView word : words)
    out.append("$").append(std::to_string(word.size())).append("\r\n").append(word).append("\r\n");
}

region::Response not_carried_out(region::Outcome outcome, Errc code, const char* why) {
  region::Response response;
  response.outcome = outcome;
  response.code = code;
  response.message = why;
  return response;
}

// The error is counted later, once for each command that gets it.
Bytes error_reply(const region::Response& response) {
  Bytes text = failure_text(response);
  std::ranges::replace_if(
      text, [](char c) { return c == '\r' || c == '\n'; }, ' ');
  return "-" + text + "\r\n";
}

}  // namespace

Execution::Execution(Session& session, const Node& node, Prng& random)
    : node_(node),
      protocol_(session.protocol),
      transaction_(std::move(session.queued)),
      watched_(std::exchange(session.watched, {})),
      steps_(
          plan_transaction(transaction_->commands(), session.database, watched_, node.takes_transactions())),
      replies_(transaction_->commands(), *node.room),
      claimant_(watched_.tokens.empty() ? Bytes() : random_place(random)) {}

// -- steps

// Until something has changed, a group on a watched key checks its watch again within its update.
bool Execution::is_guarded(const Step& step) const {
  return step.kind == Step::Kind::group && !has_changed_ && watched_.tokens.contains(step.key);
}

bool Execution::can_begin() const {
  if (next_ == steps_.size()) return false;
  return running_.empty() || (steps_[next_].joins && !runs_guarded_ && !is_guarded(steps_[next_]));
}

const QueuedCommand* Execution::begin_step() {
  const Step& step = steps_[running_.emplace_back(next_++)];
  runs_guarded_ = is_guarded(step);
  return step.kind == Step::Kind::command ? &transaction_->commands()[step.pieces.front().command] : nullptr;
}

Routine Execution::routine(Conversation& conversation) {
  const Step& step = steps_[running_.back()];
  conversation.names_databases = true;
  if (step.kind == Step::Kind::group) return run_group(conversation, step, runs_guarded_);
  return step.kind == Step::Kind::check ? check_watches(conversation, step.writes)
                                        : release_watches(conversation);
}

void Execution::end_step(Output&& reply, bool of_script) {
  const Step& step = steps_[running_.front()];
  running_.pop_front();
  if (step.kind == Step::Kind::command) {
    const Piece& piece = step.pieces.front();
    note_outcome(of_script ? BytesView() : reply.front(),
                 may_change_something(*transaction_->commands()[piece.command].command));
    replies_.set(piece, std::move(reply));
  }
  if (replies_.is_overfull()) stop(kNoRoomForReplies);
  if (watch_failed_ || !stopped_by_.empty()) skip_steps();
}

// `reply`: how the step's reply begins.
void Execution::note_outcome(BytesView reply, bool changes) {
  const bool not_done =
      std::ranges::any_of(kNotDone, [&](BytesView code) { return reply.starts_with(code); });
  if (not_done || reply.starts_with(kNobodyKnows)) stop(reply);
  any_done_ = any_done_ || !not_done;
  has_changed_ = has_changed_ || (changes && !not_done);
}

void Execution::stop(BytesView why) {
  if (stopped_by_.empty()) stopped_by_ = why.substr(1, why.find('\r') - 1);
}

// Answers the commands that have not begun. The release of claims is still to come.
void Execution::skip_steps() {
  const auto reply = std::make_shared<const Bytes>(
      "-EXECABORT not begun, because one before it was not carried out: " + stopped_by_ + "\r\n");
  for (; next_ < steps_.size() && steps_[next_].kind != Step::Kind::release; ++next_)
    for (const Piece& piece : steps_[next_].pieces) replies_.set(piece, reply);
}

// -- the reply

bool Execution::write_next(Output& output) {
  if (is_written_) return false;
  if (!has_head_) return has_head_ = write_head(output);
  const size_t left = transaction_->commands().size() - replies_.written();
  // Whoever has the whole reply may tell other clients, and those must find the claims released.
  if (left <= 1 && !has_ended()) return false;
  if (left > 0 && !replies_.has_next()) return false;
  if (left > 0) replies_.write_next(output);
  is_written_ = left <= 1;
  return true;
}

bool Execution::write_head(Output& output) {
  const bool is_open = !any_done_ || (!watched_.tokens.empty() && !has_changed_);
  if (is_open && !has_ended()) return false;
  Writer reply(output, protocol_, *node_.statistics);
  node_.statistics->leave();
  is_written_ = watch_failed_ || (!any_done_ && !stopped_by_.empty());
  if (watch_failed_)
    reply.null_array();
  else if (is_written_)
    reply.error("EXECABORT nothing was done: " + stopped_by_);
  else
    reply.array(transaction_->commands().size());
  return true;
}

// -- groups

Routine Execution::run_group(Conversation& c, const Step& step, bool guarded) {
  if (region::Request lookup = lookup_of_texts(step); !lookup.args.empty()) co_await c.ask(std::move(lookup));
  region::Request request = request_of_group(step, c.reply.protocol());
  if (guarded) request.args[0] = watched_.tokens.find(step.key)->second;
  Hold held(*node_.room);
  if (!held.grow(region::bytes_of(request))) {
    fail_group(step, not_carried_out(region::Outcome::rejected, Errc::busy, kNoRoomForCommands));
    co_return;
  }
  region::Response response = co_await c.ask(std::move(request));
  if (response.outcome != region::Outcome::done) {
    fail_group(step, response);
  } else if (!response.found && guarded) {
    watch_failed_ = true;
  } else if (response.values.size() != step.pieces.size()) {
    fail_group(step, not_carried_out(region::Outcome::unknown, Errc::corrupt,
                                     "the key's coordinator has not sent one reply for each command"));
  } else {
    note_outcome({}, response.number != 0);
    take_replies(step, std::move(response.values));
  }
}

// Remembers the texts of the group's scripts, as EVAL does. The request names the digests that are unknown
// here.
region::Request Execution::lookup_of_texts(const Step& step) const {
  std::set<Bytes> missing;
  for (const Piece& piece : step.pieces) {
    const auto& [command, words] = transaction_->commands()[piece.command];
    if ((command->flags & Command::kScript) == 0) continue;
    if (!names_digest(*command))
      node_.scripts->add(script_digest(words[1]), words[1]);
    else if (Bytes digest = lower(words[1]); node_.scripts->find(digest) == nullptr)
      missing.insert(std::move(digest));
  }
  region::Request lookup = request_of(region::Op::find_scripts, {});
  lookup.args.assign(missing.begin(), missing.end());
  return lookup;
}

region::Request Execution::request_of_group(const Step& step, Protocol protocol) const {
  region::Request request;
  request.op = step.writes ? region::Op::transaction : region::Op::transaction_read;
  request.key = Key(step.key);
  request.amount = protocol == Protocol::resp3 ? region::kScriptResp3 : 0;
  request.args = {Bytes(), claimant_};
  std::set<const Bytes*> texts;
  size_t word_count = 0;
  for (const Piece& piece : step.pieces) {
    const QueuedCommand& queued = transaction_->commands()[piece.command];
    const std::vector<BytesView> words = words_of(queued, piece);
    append_command(request.value, words);
    word_count += words.size();
    const Bytes* text = names_digest(*queued.command) ? node_.scripts->find(lower(words[1])) : nullptr;
    if (text != nullptr && texts.insert(text).second) request.args.push_back(*text);
  }
  const size_t needed_ms = region::default_deadline_ms(request) + word_count / kWordsInMillisecond +
                           step.pieces.size() * kCommandMs;
  request.deadline_ms = static_cast<uint32_t>(std::min<size_t>(needed_ms, region::kDeadlineMaxMs));
  return request;
}

void Execution::take_replies(const Step& step, std::vector<Bytes>&& replies) {
  std::shared_ptr<const Bytes> large;  // an empty reply repeats it
  for (size_t i = 0; i < replies.size(); ++i) {
    const Piece& piece = step.pieces[i];
    const bool is_large = replies[i].size() >= region::kLargeReplyBytes;
    count_call(piece, replies[i]);
    if (is_large || (replies[i].empty() && large)) {
      if (is_large) large = std::make_shared<const Bytes>(std::move(replies[i]));
      replies_.set(piece, large);
    } else {
      Output reply;
      reply.append(std::move(replies[i]));
      replies_.set(piece, std::move(reply));
    }
  }
}

// Each command of the group gets the error. A key that no command can use is the commands' own fault, and the
// transaction goes on as in Redis.
void Execution::fail_group(const Step& step, const region::Response& response) {
  const auto reply = std::make_shared<const Bytes>(error_reply(response));
  const bool is_unfit_key = step.key.size() > kKeyBytesMax || response.code == Errc::refused;
  if (is_unfit_key || response.outcome == region::Outcome::unknown)
    note_outcome(*reply, !is_unfit_key);
  else
    stop(*reply);
  for (const Piece& piece : step.pieces) {
    count_call(piece, *reply);
    replies_.set(piece, reply);
  }
}

void Execution::count_call(const Piece& piece, BytesView reply) const {
  if (piece.key_word > 1) return;
  node_.statistics->begin(transaction_->commands()[piece.command].command->number);
  if (reply.starts_with('-')) node_.statistics->fail(reply.substr(1, reply.find('\r') - 1));
}

// -- watches

region::Request Execution::watch_request(const Key& key, region::WatchAction action) const {
  region::Request request;
  request.op = region::Op::watch;
  request.key = key;
  request.amount = static_cast<int64_t>(action);
  request.args = {watched_.tokens.at(key), claimant_};
  return request;
}

// The lowest key is claimed before the others, so that of two transactions that watch the same keys one wins.
Routine Execution::check_watches(Conversation& c, bool claims) {
  const auto action = claims ? region::WatchAction::claim : region::WatchAction::check;
  auto key = watched_.tokens.begin();
  while (key != watched_.tokens.end() && !watch_failed_ && stopped_by_.empty()) {
    const auto end = claims && key == watched_.tokens.begin() ? std::next(key) : watched_.tokens.end();
    std::vector<region::Request> requests;
    for (auto at = key; at != end; ++at) requests.push_back(watch_request(at->first, action));
    const std::vector<region::Response> responses = co_await c.ask_all(std::move(requests));
    for (const region::Response& response : responses) {
      if (response.outcome != region::Outcome::done)
        stop(error_reply(response));
      else if (!response.found)
        watch_failed_ = true;
      else if (claims)
        claimed_.push_back(key->first);
      ++key;
    }
  }
}

// A claim whose release fails ends by itself.
Routine Execution::release_watches(Conversation& c) {
  std::vector<region::Request> requests;
  requests.reserve(claimed_.size());
  for (const Key& key : claimed_) requests.push_back(watch_request(key, region::WatchAction::release));
  co_await c.ask_all(std::move(requests));
}

}  // namespace atolldb::resp

// Sends a transaction as one request (region/request/request_transaction.h), which the core guards like any
// other write.

#include "client/transaction.h"

#include <strings.h>

#include <array>
#include <thread>

#include "client/internals.h"
#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/request/request_library.h"
#include "region/request/request_transaction.h"

namespace atolldb::client {
namespace {

constexpr const char* kOtherDatabase = "found a key of another database, expected that of the client";

void append_words(Bytes& out, const std::vector<Bytes>& words) {
  out.append("*").append(std::to_string(words.size())).append("\r\n");
  for (const Bytes& word : words)
    out.append("$").append(std::to_string(word.size())).append("\r\n").append(word).append("\r\n");
}

// An error that a script has returned stays a value, because the script may have written.
region::Response response_of_step(const region::Request& request, const Bytes& reply) {
  if (request.op != region::Op::command) {
    auto decoded = region::decode_responses(reply);
    if (decoded && decoded->size() == 1) return std::move(decoded->front());
    return region::uncertain(Errc::corrupt,
                             "the transaction has taken effect, but this reply cannot be read");
  }
  if (!reply.starts_with('-') || strncasecmp(request.args.front().c_str(), "eval", 4) == 0)
    return {.value = reply};
  return region::rejected(reply.starts_with("-WRONGTYPE") ? Errc::wrong_type : Errc::invalid,
                          reply.substr(1, reply.find('\r') - 1));
}

// Returns all replies, or as many as could be fetched. The first value of a portion continues the last value
// of the portion before.
std::vector<Bytes> fetch_replies(Caller& caller, const Key& home, region::Response&& first) {
  std::vector<Bytes> replies = std::move(first.values);
  for (Bytes cursor = std::move(first.value); !cursor.empty() && !replies.empty();) {
    auto portion = caller.run(
        raw_call({.op = region::Op::transaction_replies, .key = home, .args = {cursor}, .deadline_ms = 0}));
    std::vector<Bytes>& values = portion.value.values;
    if (!portion.done() || values.empty()) {
      replies.pop_back();
      break;
    }
    replies.back() += values.front();
    std::move(values.begin() + 1, values.end(), std::back_inserter(replies));
    cursor = std::move(portion.value.value);
  }
  return replies;
}

}  // namespace

Transaction::Transaction(Client& client) : caller_(client), client_(client) {}
Transaction::Transaction(Session& session) : caller_(session), client_(Internals::client_of(session)) {}

void Transaction::note_failure(Errc code, const std::string& message) {
  if (!failure_) failure_ = Error{code, message};
}

Reply<Unit> Transaction::watch_key_of(const region::Request& call) {
  if (call.key.database() == 0 || call.key.database() == Internals::database_of(client_))
    return watch(call.key.bytes());
  note_failure(Errc::invalid, kOtherDatabase);
  return rejection<Unit>({Errc::invalid, kOtherDatabase});
}

Reply<Unit> Transaction::watch(BytesView key) {
  if (watch_tokens_.contains(Bytes(key))) return {};
  const Reply<region::Response> watched =
      Internals::reads_stale(client_)
          ? rejection<region::Response>({Errc::invalid,
                                         "a watch cannot protect reads that may be stale; open the client "
                                         "without the option `local`, and with a read quorum above 1"})
          : caller_.run(raw_call({.op = region::Op::watch, .key = Key(key), .deadline_ms = 0}));
  if (watched.done())
    watch_tokens_.emplace(key, watched.value.value);
  else
    note_failure(watched.code, watched.message);
  return outcome_of<Unit>(watched);
}

// The keys of a Redis command are not known here, so the coordinator checks them.
Result<region::Request> Transaction::make_request() {
  if (failure_) return *failure_;
  const Placement& placement = Internals::topology_of(client_).placement;
  const uint8_t database = Internals::database_of(client_);
  region::Request request{.args = std::vector<Bytes>(region::kTransactionTextsFrom), .deadline_ms = 0};
  bool needs_write =
      Internals::reads_stale(client_);  // A read of such a client could bypass the coordinator.
  std::map<Bytes, Bytes> keys = watch_tokens_;
  for (Step& step : steps_) {
    region::Request& call = step.request;
    needs_write = needs_write || !region::reads_key(call.op);
    if (call.op == region::Op::command && !call.args.empty() && !call.args.front().empty()) {
      append_words(request.value, call.args);
      continue;
    }
    if (region::info_of(call.op).site != region::OpSite::value && !region::runs_script(call.op))
      return {Errc::invalid, std::string("found the operation '") + region::info_of(call.op).name +
                                 "' in a transaction, expected only calls on the value of a key"};
    if (call.args.size() > region::kClientFrameItemsMax ||
        region::encoded_bytes_max(call) > region::kClientFrameBytesMax)
      return {Errc::too_large, "a call of the transaction is larger than a frame"};
    if (call.key.database() != 0 && call.key.database() != database) return {Errc::invalid, kOtherDatabase};
    call.key.move_to(database);
    keys.try_emplace(call.key.bytes());
    append_words(request.value,
                 {Bytes(), region::encode_requests(std::array<const region::Request*, 1>{&call})});
  }
  request.op = needs_write ? region::Op::transaction : region::Op::transaction_read;
  request.key = Key(keys.empty() ? steps_.front().request.key.bytes() : keys.begin()->first, database);
  region::arg::Resp3::set(request, true);
  region::DiscardsOnRefusal::set(request, true);
  if (placement.by_slots) region::use_group(request, {});  // The node fills in the user's rights.
  for (const auto& [key, token] : keys) {
    if (!placement.are_in_one_group({key, database}, request.key))
      return {Errc::invalid,
              placement.by_slots
                  ? "found keys of several groups in a transaction, expected one group; give the "
                    "keys the same hash tag, as in {user1}:name, or use a whole database"
                  : "found several keys in a transaction, but this cluster has no groups of keys"};
    region::add_watch(request, {key, database}, token);
  }
  return request;
}

Reply<Committed> Transaction::commit() {
  has_lost_watch_ = false;
  if (!failure_ && steps_.empty() && watch_tokens_.empty()) return {};
  Result<region::Request> request = make_request();
  if (!request) return end_without_replies(rejection<Committed>(request.error()));
  const Key home = request->key;
  Reply<region::Response> ran = caller_.run(raw_call(*std::move(request)));
  if (!ran.done() && !ran.value.found) return end_without_replies(outcome_of<Committed>(ran));
  if (ran.value.found) return finish_steps(std::move(ran), home);
  has_lost_watch_ = true;
  return end_without_replies(rejection<Committed>(
      {Errc::busy, "a watched key has changed, or has got another coordinator; nothing was done"}));
}

// With Errc::unreplicated, the calls have their values although the transaction is not done.
Reply<Committed> Transaction::finish_steps(Reply<region::Response>&& first, const Key& home) {
  Reply<Committed> reply = outcome_of<Committed>(first);
  const std::vector<Bytes> replies = fetch_replies(caller_, home, std::move(first.value));
  const Bytes* last_large = nullptr;  // A Redis command's reply is empty if it repeats this one.
  for (size_t i = 0; i < steps_.size(); ++i) {
    const region::Request& request = steps_[i].request;
    if (i >= replies.size()) {
      steps_[i].finish(
          region::uncertain(Errc::unavailable, "the transaction has taken effect, but this reply is lost"));
      continue;
    }
    if (request.op == region::Op::command && replies[i].size() >= region::kLargeReplyBytes)
      last_large = &replies[i];
    region::Response response =
        response_of_step(request, replies[i].empty() && last_large != nullptr ? *last_large : replies[i]);
    response.node = reply.node;
    if (!steps_[i].finish(std::move(response))) ++reply.value.failed_calls;
  }
  steps_.clear();
  watch_tokens_.clear();
  return reply;
}

Reply<Committed> Transaction::end_without_replies(Reply<Committed> reply) {
  for (const Step& step : std::exchange(steps_, {}))
    step.finish({.outcome = reply.outcome, .code = reply.code, .message = reply.message, .node = reply.node});
  watch_tokens_.clear();
  failure_.reset();
  return reply;
}

// The pauses are random, so that rivals do not keep failing each other.
Reply<Committed> Transaction::run(const std::function<Status()>& body, int attempts_max) {
  for (int attempt = 1;; ++attempt) {
    if (const Status wanted = body(); !wanted) note_failure(wanted.error().code, wanted.error().message);
    Reply<Committed> reply = commit();
    if (!has_lost_watch_ || attempt >= attempts_max) return reply;
    const uint64_t pause_us_max = uint64_t{500} << std::min(attempt, 8);
    std::this_thread::sleep_for(std::chrono::microseconds(entropy() % pause_us_max));
  }
}

}  // namespace atolldb::client

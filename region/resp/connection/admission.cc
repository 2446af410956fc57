#include "region/resp/connection/admission.h"

#include <algorithm>
#include <utility>

#include "region/resp/connection/way.h"
#include "region/resp/dispatch/channels.h"
#include "region/resp/dispatch/one_group.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/subcommands.h"
#include "region/resp/transactions/exec.h"

namespace atolldb::resp {

namespace {
// A minimum wait makes commands under a high rate limit begin in batches, instead of each waking the loop.
constexpr Duration kSlowedAtLeast = Duration::millis(1);

// Returns whether the command replies even after CLIENT REPLY OFF or SKIP.
bool is_always_answered(const Command* command, const std::vector<BytesView>& words, const Session& session) {
  if (command == nullptr || !takes(command->arity, words.size())) return false;
  if (command->control == Control::reset) return true;
  const bool turns_on = command->has(Command::kMutes, words) && words.size() == 3 && equals(words[2], "on");
  return !session.queued && (turns_on || command->has(Command::kSubscribes));
}

// A message must not overtake the writes that it announces. The broker keeps the order of a run of PUBLISH
// commands by itself. A subscriber must not get messages in a new protocol before the reply to HELLO, and
// its subscriptions must be confirmed before AUTH ends them.
bool follows_for_messages(const Command& command, const Pipeline& pipeline) {
  if (!command.has(Command::kPublishes))
    return pipeline.session().subscriber && command.has(Command::kAuthenticates);
  return !pipeline.latest_command().has(Command::kPublishes);
}

// Commands on other groups take effect after an earlier EXEC, whichever way that EXEC runs.
bool follows_pipelined_exec(const Command& command, const std::vector<BytesView>& words,
                            const Pipeline& pipeline, const Node& node) {
  const std::optional<KeyView> key =
      key_of_sole_group(command, words, pipeline.session().database, node.placement);
  if (key) return node.placement.group_of(*key) != pipeline.sole_group();
  return command.control != Control::multi && !command.has(Command::kMarksNext, words);
}

std::optional<Failure> why_not_with_messages(const Command& command, const Session& session,
                                             const Node& node) {
  const BytesView name = command.name;
  const bool subscribes = command.has(Command::kSubscribes);
  if (session.queued) {
    // A change of user may end subscriptions, and the reply to EXEC has no place for their confirmations.
    if (subscribes || (session.subscriber && command.has(Command::kAuthenticates) && !node.access->is_open()))
      return Failure(
          ErrorCode::not_offered,
          "'" + Bytes(name) + "' cannot be part of a transaction; send it before MULTI or after EXEC");
    return command.has(Command::kPublishes) ? why_no_messages(node) : std::nullopt;
  }
  if (subscribes || session.protocol == Protocol::resp3 || command.has(Command::kWhileSubscribed))
    return std::nullopt;
  return "ERR Can't execute '" + Bytes(name) +
         "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context";
}

std::optional<Failure> check_health(Session& session, const Node& node) {
  const region::HealthSigns health = node.health();
  if (!session.pings.note_ping(health.state, node.ping_mode) || !follows_health(session, node))
    return std::nullopt;
  // The failover clients know this code from a Redis server that cannot serve yet.
  return Failure("LOADING this node is " + Bytes(name_of(health.state)) + ": " +
                 Bytes(describe(health.reason)) + "; use another region");
}
}  // namespace

// Returns whether the command must wait for all earlier commands:
// - EXEC and commands on all keys must see their effects.
// - After a change of quorum, requests take other paths and could overtake earlier requests.
// - A session token must not apply to the later requests of an open read.
// - A blocking pop must not leave after its client has gone.
// - An entry of several requests, such as SMOVE, must not wait halfway.
// - A read must not overtake a WATCH, and the watched keys must stay until their tokens have arrived.
bool Admission::follows_all(const Command* command, const std::vector<BytesView>& words,
                            const Pipeline& pipeline) const {
  const Session& session = pipeline.session();
  if (pipeline.replies().is_muted && is_always_answered(command, words, session)) return true;
  if (pipeline.awaits_watch() && (command == nullptr || !watches_keys(*command))) return true;
  if (session.queued)
    return command != nullptr && command->control == Control::exec &&
           (!pipeline.sole_group() ||
            group_of_pipelined_exec(session, node_) != KeyView(*pipeline.sole_group()));
  if (command == nullptr || !takes(command->arity, words.size())) return false;
  if (command->has(Command::kSetsQuorum) || follows_for_messages(*command, pipeline)) return true;
  if (command->control == Control::token && pipeline.has_open_read()) return true;
  if (pipeline.sole_group() && follows_pipelined_exec(*command, words, pipeline, node_)) return true;
  if (node_.stretched && command->routine != nullptr &&
      way_of(*command, words, session, node_, true) == Way::joined)
    return false;
  if (pipeline.may_hold_requests() && (command->has(Command::kBlocks) || command->control == Control::reset))
    return true;
  if (command->routine == nullptr) return false;
  return looks_at_all_keys(*command) || pipeline.escapes_order(*command, words) ||
         (command->entry != EntryKind::none && !command->has(Command::kOneStep));
}

// Applies the user's limits to the next command. Returns false if it has to wait, or the connection has
// ended. AUTH is exempt, so the limits of `default` keep nobody from authenticating as another user.
bool Admission::charge(const Command* command, const std::vector<BytesView>& words, size_t bytes,
                       Pipeline& pipeline) {
  Session& session = pipeline.session();
  const auto& allowance = node_.access->allowance_of(session.who);
  if (std::exchange(paid_bytes_, std::nullopt) || !allowance) return true;
  if (allowance->has_limits() && command != nullptr && is_for_anybody(*command, words)) return true;
  if (const auto refusal = take_seat(*node_.access, session.who, session)) {
    pipeline.reply_error(*refusal);
    return false;
  }
  if (!allowance->has_limits()) return true;
  // The expected replies of the commands in flight are charged in advance. Otherwise a pipeline of small
  // reads could exceed the byte rate limit by minutes' worth at once.
  const size_t advance =
      std::max(prepaid_bytes_, pipeline.replies().expected_reply_bytes() * pipeline.size()) - prepaid_bytes_;
  prepaid_bytes_ += advance;
  const Instant now = node_.statistics->now(), begins = allowance->reserve(now, bytes + advance);
  if (begins <= now) return true;
  slowed_until_ = std::max(begins, now + kSlowedAtLeast);
  paid_bytes_ = bytes;
  return false;
}

void Admission::charge_output(size_t bytes, region::Allowance& limits) {
  const size_t prepaid = std::min(prepaid_bytes_, bytes);
  prepaid_bytes_ -= prepaid;
  limits.charge(node_.statistics->now(), 0, bytes - prepaid);
}

void Admission::cancel(const Session& session) {
  if (region::Allowance* limits = session.seat.limits(); limits != nullptr && paid_bytes_)
    limits->refund(node_.statistics->now(), *paid_bytes_);
  paid_bytes_.reset();
  slowed_until_.reset();
}

// Requires: the command begins next.
void Admission::apply_reply_mode(const Command* command, const std::vector<BytesView>& words,
                                 Pipeline& pipeline) {
  Session& session = pipeline.session();
  if (!pipeline.replies().is_muted) return;
  pipeline.replies().is_muted = !is_always_answered(command, words, session);
  if (session.replies == Replies::skip_next) session.replies = Replies::on;
}

void Admission::submit(const Command* command, const std::vector<BytesView>& words, Pipeline& pipeline,
                       std::vector<Asked>& asked) const {
  Session& session = pipeline.session();
  Redirects* redirects = pipeline.redirects();
  // The command may end the subscriptions.
  if (session.subscriber) pipeline.replies().release_messages(session);
  if (command == nullptr || (command->has(Command::kClusterPort) && redirects == nullptr)) {
    // These words reveal a web page's HTTP request, whose body would otherwise be run as commands.
    if (equals(words.front(), "post") || equals(words.front(), "host:")) session.closing = true;
    return pipeline.refuse(unknown_command(words, session.queued != nullptr));
  }
  const auto reject = [&](const Failure& fault) {
    node_.statistics->reject(command->number);
    pipeline.refuse(fault);
  };
  if (!takes(command->arity, words.size())) return reject(wrong_arity(command->name));
  if (const auto fault = subcommand_fault(*command, words)) return reject(*fault);
  if (const auto fault = unfit_key(*command, words, session.database, &node_)) return reject(*fault);
  if (const auto fault = check_rights(node_, session, *command, words)) return reject(*fault);
  if (session.queued && command->keys.empty() && command->has(Command::kMutes | Command::kTracks, words))
    return reject(
        Failure(ErrorCode::not_offered,
                "'client|" + lower(words[1]) + "' cannot be part of a transaction; send it before MULTI"));
  if (session.queued && command->has(Command::kOnCopies))
    return reject(
        Failure(ErrorCode::not_offered, "'" + Bytes(command->name) + "' cannot be part of a transaction"));
  if (!command->has(Command::kChecksHealth) || session.queued)
    session.pings.note_other_command();
  else if (const auto fault = check_health(session, node_))
    return reject(*fault);
  if (command->has(Command::kWrite))
    if (const auto fault = pipeline.replies().held.admit_write(*command, words, session, node_)) {
      pipeline.note_refused_write(*command, errc_of(fault->code));
      return reject(*fault);
    }
  if (session.subscriber || session.queued)
    if (const auto fault = why_not_with_messages(*command, session, node_)) return reject(*fault);
  if (redirects != nullptr)
    if (const auto error = redirects->turn_away(*command, words, session, pipeline.replies().is_muted))
      return reject(*error);
  session.is_default |=
      !node_.access->is_open() && session.who == region::Who{} && !is_for_anybody(*command, words);
  if (!node_.monitors.empty()) show_to_monitors(node_, session, *command, words);
  if (!session.queued || command->has(Command::kAtOnce)) return pipeline.begin(*command, words, asked);
  if (const auto fault = unfit_for_transaction(*command, words, session.database, node_))
    return pipeline.refuse(*fault);
  const std::optional<Failure> fault = session.queued->queue(*command, words);
  fault ? pipeline.reply_error(*fault) : pipeline.reply_status("QUEUED");
}

}  // namespace atolldb::resp

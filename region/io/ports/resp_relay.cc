// Runs the Redis commands that arrive at the HTTP port and at the port for C++ clients (Op::command). Each
// command gets a connection without a socket, so it behaves exactly as it does at the Redis port. So does
// each transaction that another node forwards.

#include <algorithm>
#include <utility>

#include "region/io/ports/http_server.h"
#include "region/io/ports/resp_server.h"
#include "region/request/request_codec.h"
#include "region/request/write_checks.h"
#include "region/resp/transactions/forwarded_commits.h"

namespace atolldb::region {
namespace {

constexpr size_t kRelayedReplyBytesMax = kClientFrameBytesMax - (1U << 20);

// XREAD and XREADGROUP wait only with the option BLOCK.
bool would_block(const resp::Command& command, const std::vector<BytesView>& words) {
  return (command.flags & resp::Command::kBlocks) != 0 &&
         (!command.is_in("stream") || resp::find_option_value(words, 1, "block"));
}

// Returns what to do instead, if the command needs a connection that lasts. Otherwise, returns nullptr.
const char* remedy_without_connection(const resp::Command& command, const std::vector<BytesView>& words) {
  using resp::Command;
  if (command.is_in("transactions")) return "send a script with EVAL, which is atomic too";
  if (command.control == resp::Control::select) return "name the database in the request's options";
  if (command.has(Command::kAuthenticates)) return "send the request with a user's password or key";
  if ((command.flags & resp::Command::kOnCopies) != 0)
    return "name the regions or the quorum in the write's options";
  if (command.control == resp::Control::token) return "send the request in a session";
  if (would_block(command, words))
    return "use a form that does not wait, such as LPOP, or XREAD without BLOCK";
  if (command.has(Command::kOnConnection | Command::kSubscribes) && !command.has(Command::kAnywhere, words))
    return "use a Redis client";
  const bool sets_quorum = command.has(Command::kSetsQuorum) && !command.has(Command::kClusterPort);
  return sets_quorum ? "name the quorums in the request's options" : nullptr;
}

Status check_relayed(const std::vector<BytesView>& words, const resp::ParserLimits& limits) {
  if (words.empty()) return {Errc::invalid, "ERR found no command, expected its name and its arguments"};
  const auto large =
      std::ranges::find_if(words, [&](BytesView word) { return word.size() > limits.bulk_bytes_max; });
  if (large != words.end()) {
    std::vector<BytesView> first_words(words.begin(), large);
    first_words.emplace_back();  // The empty word stands for the oversized argument.
    return {Errc::too_large, "TOOLARGE an argument has more than " + std::to_string(limits.bulk_bytes_max) +
                                 " bytes" + resp::note_of_last_key(first_words)};
  }
  const resp::Command* command = resp::find_command(words.front());
  const char* remedy = command != nullptr ? remedy_without_connection(*command, words) : nullptr;
  if (remedy == nullptr) return ok();
  return {Errc::invalid,
          "NOTOFFERED '" + Bytes(command->name) + "' needs a connection to the Redis port; " + remedy};
}

// An error of a command that has run stays a value, because clients repeat some rejected requests.
void move_error_to_outcome(Response& response, bool has_run) {
  using resp::ErrorCode;
  const ErrorCode code = resp::decode_outcome(response.value).code;
  if (code == ErrorCode::none || code == ErrorCode::counted || (has_run && code != ErrorCode::unreplicated))
    return;
  // The command's reply follows UNREPLICATED (held_replies.h). After a failed check, it is a placeholder.
  const size_t end = response.value.find('\n') + 1;
  const bool has_result =
      code == ErrorCode::unreplicated && static_cast<CheckResult>(response.number) <= CheckResult::replayed;
  response.message = resp::Failure(resp::decode_reply(response.value.substr(0, end))).text;
  response.value.erase(0, has_result ? end : Bytes::npos);
  response.outcome =
      code == ErrorCode::unknown || code == ErrorCode::unreplicated ? Outcome::unknown : Outcome::rejected;
  response.code = resp::errc_of(code);
}

}  // namespace

Status RespServer::relay(const ClientServer::Accepted& accepted, Instant now) {
  set_now(std::max(now, now_));
  if (const auto poll = SubscriptionPoll::of(accepted.request)) return take_poll(accepted, *poll);
  if (draining_) return {Errc::unavailable, "this node is stopping; use another one"};
  // The other half of the table remains for Redis clients that have left.
  if (peers_.closed_count() > limits_.connections_max / 2) return {Errc::busy, resp::kNoRoomForCommands};
  const Request& request = accepted.request;
  const std::vector<BytesView> words(request.args.begin(), request.args.end());
  if (Status fit = check_relayed(words, limits_.connection.parser); !fit) return fit;
  const slow::Port port = HttpServer::is_own(accepted.client) ? slow::Port::http : slow::Port::client;
  Peer& peer = peers_.add(-1, [&](const Name&) {
    return resp::Connection(0, {.peer = accepted.from, .port = port}, node_, random_, limits_.connection);
  });
  peer.has_ended = peer.is_deaf = true;
  peer.relayed = std::make_unique<Peer::Relayed>();
  peer.relayed->route = accepted.client.route;
  peer.relayed->response.correlation = request.correlation;
  peer.relayed->is_in_session = request.session;
  if (const resp::Command* command = resp::find_command(words.front())) {
    peer.relayed->writes = (command->flags & resp::Command::kWrite) != 0;
    // The request's own port has charged for the first key.
    if (const auto& allowance = node_.access->allowance_of(accepted.who);
        allowance && allowance->has_limits())
      allowance->charge(now_, std::max<size_t>(1, keys_of(*command, words).size()) - 1, 0);
  }
  peer.connection.run_alone(request, words, accepted.who, peer.asked);
  took(peer);
  return ok();
}

// An empty response makes the sender commit the transaction itself.
void RespServer::commit_forwarded(ForwardedTransaction&& forwarded) {
  if (draining_ || peers_.closed_count() > limits_.connections_max / 2) {
    forwarded_replies_.emplace_back(std::move(forwarded.to), Response());
    return;
  }
  Peer& peer = peers_.add(-1, [&](const Name& name) {
    return resp::Connection(0, {.handle = name.packed()}, node_, random_, limits_.connection);
  });
  peer.has_ended = peer.is_deaf = true;
  peer.relayed = std::make_unique<Peer::Relayed>();
  peer.relayed->forwarded_by = std::move(forwarded.to);
  peer.connection.run_forwarded(std::move(forwarded.request), peer.asked);
  took(peer);
}

void RespPeer::Relayed::note(const Response& part) {
  response.stale |= part.stale;
  if (part.behind) response.behind = part.behind;
  if (is_in_session) response.seen = std::max(response.seen, part.seen);
}

void RespPeer::Relayed::append(const std::vector<Bytes>& output) {
  for (const Bytes& buffer : output) {
    reply_bytes += buffer.size();
    if (reply_bytes <= kRelayedReplyBytesMax) response.value += buffer;
  }
}

void RespServer::end_relay(Peer& peer) {
  Peer::Relayed& relayed = *peer.relayed;
  Response& response = relayed.response;
  if (relayed.forwarded_by) {
    forwarded_replies_.emplace_back(*std::move(relayed.forwarded_by),
                                    resp::decode_forwarded_reply(response.value));
    return;
  }
  response.number = peer.connection.session().check_result;
  if (relayed.reply_bytes > kRelayedReplyBytesMax) {
    response.value = Bytes();
    response.outcome = relayed.writes ? Outcome::unknown : Outcome::rejected;
    response.code = Errc::too_large;
    response.message = "TOOLARGE the reply has more than " + std::to_string(kRelayedReplyBytesMax >> 20) +
                       " MiB; read less at once";
  } else {
    move_error_to_outcome(response, peer.connection.session().has_run_despite_error);
  }
  relayed_replies_.push_back({{std::move(relayed.route)}, std::move(response)});
}

}  // namespace atolldb::region

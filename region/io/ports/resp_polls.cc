// Serves the subscriptions of C++ clients (SubscriptionPoll). Each subscription is a connection without a
// socket, so it has the rights and the limits of any subscriber. The client fetches the connection's output
// with one poll at a time. A poll that is out of sequence ends the subscription, so no output is skipped
// unnoticed.

#include <span>
#include <utility>

#include "region/io/ports/resp_server.h"
#include "region/request/refusals.h"
#include "region/resp/dispatch/group_call.h"

namespace atolldb::region {
namespace {

// The server's ticks are a second apart, and a poll ends with the first tick after this time.
constexpr Duration kPollHeld = Duration::millis(SubscriptionPoll::kHeldMsMax / 4);
constexpr size_t kSubscribedNamesBytesMax = 1U << 20;
constexpr const char* kSubscriptionEnded =
    "the node has ended the subscription, because it was read too slowly, its user has lost a permission, or "
    "the node is stopping or has restarted";

void append_subscription(Bytes& out, BytesView command, std::span<const Bytes> names) {
  std::vector<BytesView> words{command};
  words.insert(words.end(), names.begin(), names.end());
  if (!names.empty()) resp::append_command(out, words);
}

}  // namespace

Status RespServer::take_poll(const ClientServer::Accepted& accepted, const SubscriptionPoll& poll) {
  if (poll.sequence == 0) return open_polled(accepted, poll);
  const auto found = polled_.find({accepted.who.number, poll.id});
  if (found == polled_.end()) return {Errc::not_found, kSubscriptionEnded};
  Peer& peer = *peers_.find(found->second);
  if (poll.sequence != peer.polled->sequence + 1 || peer.polled->route) {
    close(peer);
    return {Errc::not_found, kSubscriptionEnded};
  }
  hold_poll(peer, accepted, poll);
  return ok();
}

Status RespServer::open_polled(const ClientServer::Accepted& accepted, const SubscriptionPoll& poll) {
  if (draining_) return {Errc::unavailable, "this node is stopping; use another one"};
  // Relayed commands may fill another quarter of the table.
  if (polled_.size() >= limits_.connections_max / 4 || peers_.closed_count() > limits_.connections_max / 2)
    return {Errc::busy, "this node has reached its limit of subscriptions of C++ clients"};
  const std::span<const Bytes> args = accepted.request.args;
  const std::pair name_of_client(accepted.who.number, poll.id);
  if (args.size() < 2 || poll.channels >= args.size() || polled_.contains(name_of_client))
    return {Errc::invalid, "a subscription needs a new id, and at least one channel or pattern"};
  Bytes commands;
  append_subscription(commands, "subscribe", args.subspan(1, poll.channels));
  append_subscription(commands, "psubscribe", args.subspan(1 + poll.channels));
  if (commands.size() > kSubscribedNamesBytesMax)
    return {Errc::too_large, "the names of a subscription have more than 1 MiB; open several subscriptions"};
  Peer& peer = peers_.add(-1, [&](const Name& name) {
    resp::Endpoint endpoint{.peer = accepted.from, .port = slow::Port::client};
    endpoint.handle = name.packed();
    return resp::Connection(0, std::move(endpoint), node_, random_, limits_.connection);
  });
  peer.polled = std::make_unique<Peer::Polled>();
  peer.polled->name = name_of_client;
  polled_.emplace(name_of_client, peer.name);
  hold_poll(peer, accepted, poll);
  if (accepted.who != Who{}) peer.connection.sign_in(accepted.who);
  peer.connection.receive(commands, peer.asked);
  took(peer);
  return ok();
}

void RespServer::hold_poll(Peer& peer, const ClientServer::Accepted& accepted, const SubscriptionPoll& poll) {
  peer.polled->route = accepted.client.route;
  peer.polled->correlation = accepted.request.correlation;
  peer.polled->sequence = poll.sequence;
  peer.heard = now_;
  queue(peer);
}

void RespServer::reply_to_poll(Peer::Polled& polled, Response&& response) {
  if (!polled.route) return;
  response.correlation = polled.correlation;
  relayed_replies_.push_back({{*std::exchange(polled.route, std::nullopt)}, std::move(response)});
}

// Without a poll, the output stays in the connection, where it counts as unread.
void RespServer::write_polled(Peer& peer) {
  if (peer.connection.closing()) return close(peer);
  Peer::Polled& polled = *peer.polled;
  if (!polled.route ||
      !(peer.connection.has_output() || polled.may_have_missed || now_ - peer.heard >= kPollHeld))
    return;
  Response response{.found = std::exchange(polled.may_have_missed, false)};
  for (Bytes& buffer : peer.connection.take_output())
    response.value.empty() ? response.value = std::move(buffer) : response.value += buffer;
  reply_to_poll(polled, std::move(response));
  peer.heard = now_;
  peer.connection.set_unwritten(0, false, peer.asked);
  took(peer);
}

void RespServer::look_after_polled(Peer& peer) {
  if (now_ - peer.heard > limits_.unread_max && !peer.polled->route) return close(peer);
  queue(peer);
}

// The connection then ends like one whose socket was closed.
void RespServer::end_polls(Peer& peer) {
  reply_to_poll(*peer.polled, rejected(Errc::not_found, kSubscriptionEnded));
  polled_.erase(peer.polled->name);
  peer.polled.reset();
  peer.has_ended = peer.is_deaf = true;
  peer.connection.end_input();
  peer.connection.stop();
}

void RespServer::note_possible_message_loss() {
  for (const auto& [id, name] : polled_) {
    Peer& peer = *peers_.find(name);
    peer.polled->may_have_missed = true;
    queue(peer);
  }
}

}  // namespace atolldb::region

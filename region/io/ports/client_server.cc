#include "region/io/ports/client_server.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "region/io/log/log_line.h"
#include "region/request/refusals.h"
#include "region/request/request_codec.h"

namespace atolldb::region {
namespace {

constexpr size_t kPendingKeptMax = 256;  // An emptied response queue keeps its memory up to this capacity.

constexpr uint32_t kFirstKeyed = 1u << 31;

// The client's timeout has been running while its frame waited for the event loop. With the whole timeout, a
// write could still begin after its client has given up (rule 77).
void deduct_wait(Request& request, Duration waited) {
  constexpr Duration kNegligible = Duration::millis(50);
  if (waited < kNegligible || request.deadline_ms == 0) return;
  if (may_be_deferred(request) || request.op == Op::command)
    request.deadline_ms -=
        static_cast<uint32_t>(std::min(waited, longest_wait(request.deadline_ms)).as_millis());
}

// Tracks the remaining capacity of a frame of responses.
class FrameRoom {
 public:
  bool take(const Response& response) {
    const size_t size = encoded_bytes_max(response);
    if (messages_ == 0 || size > bytes_ || response.values.size() > items_) return false;
    --messages_;
    bytes_ -= size;
    items_ -= response.values.size();
    return true;
  }

 private:
  size_t messages_ = kClientFrameMessagesMax, bytes_ = kClientFrameBytesMax, items_ = kClientFrameItemsMax;
};

// Requires: each response fits into a frame.
std::vector<std::vector<Response>> split(std::vector<Response>&& responses) {
  std::vector<std::vector<Response>> frames(1);
  FrameRoom room;
  for (auto& response : responses) {
    if (!room.take(response)) {
      frames.emplace_back();
      room = {};
      room.take(response);
    }
    frames.back().push_back(std::move(response));
  }
  return frames;
}

size_t payload_bytes(const Request& request) {
  size_t bytes = request.key.size() + request.value.size();
  for (const Bytes& arg : request.args) bytes += arg.size();
  return bytes;
}

Response rejection_of(uint64_t correlation, NodeNumber node, Errc code, std::string message) {
  Response response = rejected(code, std::move(message));
  response.correlation = correlation;
  response.node = node;
  return response;
}

}  // namespace

Result<std::unique_ptr<ClientServer>> ClientServer::open(const topology::Node& node,
                                                         const ClientLimits& limits, EventLog& log,
                                                         const std::vector<topology::Address>& addresses) {
  auto listener = Listener::open(addresses.empty() ? ListenAddresses{node.client} : addresses, "client");
  if (!listener) return listener.error();
  return std::unique_ptr<ClientServer>(
      new ClientServer(std::move(*listener), std::nullopt, nullptr, node, limits, log));
}

Result<std::unique_ptr<ClientServer>> ClientServer::open_keyed(
    ClientKeys& keys, const topology::Node& node, const ClientLimits& limits, EventLog& log,
    const std::vector<topology::Address>& addresses, const std::string& secret_key,
    const std::string& cluster_secret_key) {
  const topology::Address by_default = topology::keyed_client(node.client);
  if (by_default.port == 0)
    return {Errc::io, "found client port " + std::to_string(node.client.port) + " of node " + node.name +
                          ", expected at most " + std::to_string(UINT16_MAX - topology::kKeyedClientOffset) +
                          ": clients with keys connect " + std::to_string(topology::kKeyedClientOffset) +
                          " above it"};
  auto listener = Listener::open(addresses.empty() ? ListenAddresses{by_default} : addresses, "client key");
  if (!listener) return listener.error();
  ZmtpSecurity security{CurveKeys(secret_key),
                        [&keys](const std::string& address, const std::string& public_key) {
                          return keys.authorize(address, public_key);
                        }};
  if (!cluster_secret_key.empty()) security.cluster_keys.emplace(cluster_secret_key);
  return std::unique_ptr<ClientServer>(
      new ClientServer(std::move(*listener), security, &keys, node, limits, log));
}

ClientServer::ClientServer(Listener listener, std::optional<ZmtpSecurity> security, ClientKeys* keys,
                           const topology::Node& node, const ClientLimits& limits, EventLog& log)
    : node_(node),
      limits_(limits),
      log_(log),
      keys_(keys),
      sockets_(std::move(listener), std::move(security), limits.sockets, node.name, log),
      in_flight_(limits.in_flight, keys_ != nullptr ? kFirstKeyed : 0) {}

void ClientServer::set_linger(Duration duration) { sockets_.set_linger(duration); }

bool ClientServer::receive(Instant now, size_t frames_max, std::vector<Accepted>& requests) {
  size_t bytes = 0;
  for (size_t i = 0; i < frames_max && bytes < kClientFrameBytesMax; ++i) {
    const auto message = sockets_.take();
    if (!message) return false;
    bytes += message->bytes ? message->bytes->size() : 0;
    take_frame(now, *message, requests);
  }
  return true;
}

// Identifies the client. Returns nothing if the connection must be refused.
std::optional<ClientServer::Sender> ClientServer::sender_of(const ZmtpSession::Client& client) const {
  if (keys_ == nullptr) return Sender{{}, client.address};
  // A client that chooses a routing id expects to get the replies to its earlier connections, and never will.
  if (client.named) return std::nullopt;
  const std::string_view user = client.user;
  Who who;
  const auto [end, error] = std::from_chars(user.data(), user.data() + user.size(), who.number);
  if (error != std::errc{} || who == Who{}) return std::nullopt;
  // The key may have gone to another user since the client connected.
  if (!is_node_key(who) && !access_->knows(who))
    who = access_->who_has(kCurveSecret, user.substr(user.find(' ') + 1)).value_or(who);
  return Sender{who, {}};
}

void ClientServer::take_frame(Instant now, const ZmtpServer::Message& message,
                              std::vector<Accepted>& requests) {
  ++stats_.frames_received;
  const auto sender = sender_of(message.from->client);
  const uint32_t client = client_number(message.from);
  if (!sender) {
    ++stats_.refused_frames;
    return refuse_frame(client, Errc::forbidden,
                        "found a connection that gives itself a name (ZMQ_ROUTING_ID), expected none");
  }
  if (!turned_away_.empty() && clients_[client].in_flight == 0)
    return refuse_frame(client, Errc::version, turned_away_);
  auto decoded = message.bytes
                     ? decode_client_requests(*message.bytes, limits_.by_slots)
                     : Result<std::vector<Request>>(
                           Errc::corrupt, "found a message of several parts, expected one frame in one part");
  if (decoded) {
    const Duration waited = now - message.arrived;
    const bool is_excess = watch_.refuses(now, waited);
    if (is_excess) watch_.note_refused();
    watch_.note_served(now, waited, number_of_.size(), is_excess ? 0 : 1);
    for (auto& request : *decoded) {
      if (waited >= OverloadWatch::kLongWait && refuse_if_late(now, waited, client, request)) continue;
      deduct_wait(request, waited);
      if (access_->is_open() || admit(now, client, sender->who, request))
        accept(client, *sender, std::move(request), requests);
    }
    return;
  }
  ++stats_.refused_frames;
  refuse_frame(client, decoded.error().code, decoded.error().message);
  if (const auto held_back = refused_log_.allow(now))
    log_.write(LogLevel::warn, "client frame refused node=" + node_.name +
                                   log_field("reason", decoded.error().message) +
                                   " held_back=" + std::to_string(*held_back));
}

// A rejection with correlation number 0 applies to all unanswered requests of the client.
void ClientServer::refuse_frame(uint32_t client, Errc code, std::string why) {
  queue(client, rejection_of(0, node_.number, code, std::move(why)));
}

// The code `version` is the only one after which a client knows that nothing of its frame was done.
void ClientServer::turn_away(const std::string& why) {
  turned_away_ = why;
  for (const auto& [id, number] : number_of_)
    if (clients_[number].in_flight == 0) refuse_frame(number, Errc::version, why);
}

// Returns true if the request was rejected, because its frame has waited too long for the event loop.
bool ClientServer::refuse_if_late(Instant now, Duration waited, uint32_t number, const Request& request) {
  const bool is_excess = watch_.refuses(now, waited, request.deadline_ms);
  const bool has_timed_out = request.deadline_ms != 0 && waited > Duration::millis(request.deadline_ms);
  if (!(is_excess || has_timed_out) || !(may_be_deferred(request) || request.op == Op::command)) return false;
  ++stats_.requests;
  stats_.busy += is_excess ? 1 : 0;
  overload_refusals_ += is_excess ? 1 : 0;
  queue(number,
        rejection_of(request.correlation, node_.number, is_excess ? Errc::busy : Errc::timeout,
                     is_excess ? kOverloaded : "the request timed out before this node could begin it"));
  return true;
}

// Applies the user's limits. Returns false if the request has been answered.
bool ClientServer::admit(Instant now, uint32_t number, Who who, const Request& request) {
  if (has_trait(request.op, op_table::kFreeOfLimits)) return true;
  Client& client = clients_[number];
  const auto& allowance = access_->allowance_of(who);
  client.allowance = allowance && allowance->has_limits() ? allowance : nullptr;
  // A shared read would count as one request. Without findings, the library reads each key by itself.
  if (client.allowance && request.op == Op::get_many) {
    ++stats_.requests;
    queue(number, Response{.correlation = request.correlation, .node = node_.number});
    return false;
  }
  std::optional<Limit> reached;
  if (const auto seat = client.peer->seat.lock(); seat && !seat->take(allowance))
    reached = Limit::connections;
  else if (client.allowance)
    if (const auto refusal = allowance->try_begin(now, payload_bytes(request))) reached = refusal->limit;
  if (!reached) return true;
  ++stats_.requests;
  queue(number,
        rejection_of(request.correlation, node_.number, Errc::busy, allowance->why_limited(*reached)));
  return false;
}

void ClientServer::accept(uint32_t number, const Sender& sender, Request&& request,
                          std::vector<Accepted>& requests) {
  ++stats_.requests;
  Client& client = clients_[number];
  const char* busy = why_busy(client);
  if (busy == nullptr) {
    if (auto place = in_flight_.take({number, bytes_of(request), request.correlation})) {
      ++client.in_flight;
      requests.push_back({{std::move(*place)}, std::move(request), sender.who, sender.from});
      return;
    }
    busy = "this node has reached its limit of requests in flight";
  }
  ++stats_.busy;
  queue(number, rejection_of(request.correlation, node_.number, Errc::busy, busy));
}

// Returns why the client's next request must be rejected, or nullptr.
const char* ClientServer::why_busy(const Client& client) const {
  if (client.in_flight >= limits_.requests_per_client_max)
    return "this connection has reached its limit of requests in flight; wait for responses";
  return why_too_much_waits(client);
}

const char* ClientServer::why_too_much_waits(const Client& client) const {
  if (client.waiting->load() > limits_.waiting_bytes_busy)
    return "this connection has too many unread responses";
  if (waiting_->load() > limits_.waiting_bytes_all_busy)
    return "this node's buffer for unread responses is full";
  return nullptr;
}

bool ClientServer::may_begin(const node::ClientId& to) {
  const InFlight::Place* place = in_flight_.find(to.route);
  const char* busy = place == nullptr ? nullptr : why_too_much_waits(clients_[place->client]);
  if (busy == nullptr) return true;
  ++stats_.busy;
  reply(to, rejection_of(0, node_.number, Errc::busy, busy));
  return false;
}

std::string ClientServer::address_of(const node::ClientId& client) const {
  const InFlight::Place* place = in_flight_.find(client.route);
  return place == nullptr ? std::string() : clients_[place->client].peer->client.address;
}

uint64_t ClientServer::connection_of(const node::ClientId& client) const {
  return uint64_t{in_flight_.find(client.route)->client} + 1 + (keys_ != nullptr ? kFirstKeyed : 0);
}

void ClientServer::reply(const node::ClientId& to, Response&& response) {
  const auto place = in_flight_.give_back(to.route);
  if (!place) {
    ++stats_.dropped;
    return;
  }
  --clients_[place->client].in_flight;
  response.correlation = place->correlation;
  queue(place->client, std::move(response));
}

void ClientServer::queue(uint32_t number, Response&& response) {
  Client& client = clients_[number];
  if (client.pending.empty()) to_flush_.push_back(number);
  client.pending.push_back(std::move(response));
}

uint32_t ClientServer::client_number(const std::shared_ptr<const ZmtpServer::Peer>& peer) {
  if (const auto known = number_of_.find(peer->id); known != number_of_.end()) return known->second;
  if (number_of_.size() >= forget_at_) forget_idle();
  if (free_.empty()) {
    free_.push_back(static_cast<uint32_t>(clients_.size()));
    clients_.emplace_back();
  }
  const uint32_t number = free_.back();
  free_.pop_back();
  Client& client = clients_[number];
  client.waiting = std::make_shared<wan::ByteGauge>();
  client.waiting->total = waiting_;
  client.peer = peer;
  number_of_.emplace(peer->id, number);
  return number;
}

// Removes the entries of idle clients. They only cost memory, so this runs whenever the table has doubled.
void ClientServer::forget_idle() {
  for (uint32_t number = 0; number < clients_.size(); ++number) {
    Client& client = clients_[number];
    const bool idle =
        client.in_flight == 0 && client.pending.empty() && client.waiting && client.waiting->load() == 0;
    if (!client.peer || !idle) continue;
    number_of_.erase(client.peer->id);
    client = Client{};
    free_.push_back(number);
  }
  forget_at_ = std::max<size_t>(64, 2 * number_of_.size());
}

void ClientServer::flush(Instant now) {
  if (to_flush_.empty()) return;
  for (const uint32_t number : to_flush_) flush_client(now, clients_[number]);
  to_flush_.clear();
  sockets_.flush();
}

void ClientServer::flush_client(Instant now, Client& client) {
  uint64_t dropped = 0;
  const auto send_frame = [&](const std::vector<Response>& frame) {
    (send(client, frame) ? stats_.responses : dropped) += frame.size();
  };
  if (client.allowance)
    for (const Response& response : client.pending)
      client.allowance->charge(now, 0, bytes_of_values(response));
  for (auto& response : client.pending)
    if (!FrameRoom().take(response))
      response = rejection_of(response.correlation, node_.number, Errc::too_large,
                              "the answer is larger than one frame may be; ask for less at a time");
  if (FrameRoom room;
      std::ranges::all_of(client.pending, [&](const Response& response) { return room.take(response); }))
    send_frame(client.pending);
  else
    for (const auto& frame : split(std::move(client.pending))) send_frame(frame);
  client.pending.clear();
  if (client.pending.capacity() > kPendingKeptMax) client.pending = {};
  if (dropped == 0) return;
  stats_.dropped += dropped;
  if (const auto held_back = dropped_log_.allow(now))
    log_.write(LogLevel::info, "client gone or not reading node=" + node_.name + " responses_dropped=" +
                                   std::to_string(dropped) + " held_back=" + std::to_string(*held_back));
}

bool ClientServer::send(Client& client, const std::vector<Response>& responses) {
  if (client.waiting->load() > limits_.waiting_bytes_max || waiting_->load() > limits_.waiting_bytes_all_max)
    return false;
  return sockets_.send(*client.peer, encode_responses(responses), client.waiting);
}

}  // namespace atolldb::region

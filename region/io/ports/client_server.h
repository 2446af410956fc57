#pragma once
// The port for C++ clients and the `atoll` command: a ZeroMQ ROUTER (zmtp_server.h) that takes frames of
// requests and gives frames of responses (docs/internals/formats/client.md). What is wrong with a frame is
// answered, and the connection lives on.
//
// A node with users has a second one for clients that sign in with a CURVE key: ClientKeys binds each
// connection to its user.
//
// Bounds (G9): a frame's size; requests in flight for each client and for all, in number and bytes; response
// bytes that wait for a client that does not read. Beyond the first limits a request is answered busy and
// nothing of it happens; beyond the hard limit of waiting bytes responses are dropped, and the client's
// deadline tells it. A request beyond its user's limits (allowance.h) is answered busy too.
//
// One thread, the protocol loop, calls everything; nothing blocks.

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/log.h"
#include "crdt/base/result.h"
#include "crdt/base/time.h"
#include "region/io/net/zmtp_server.h"
#include "region/io/ports/in_flight.h"
#include "region/io/security/client_keys.h"
#include "region/node/engine.h"
#include "region/request/request.h"
#include "region/request/request_access.h"
#include "wan/io/counted_message.h"
#include "wan/io/log_limit.h"

namespace atolldb::region {

struct ClientLimits {
  ZmtpLimits sockets;
  InFlight::Limits in_flight;                // of all clients
  uint32_t requests_per_client_max = 8'192;  // in flight
  size_t waiting_bytes_busy =
      16u << 20;  // responses that a client has not taken: its requests are answered busy
  size_t waiting_bytes_max = 256u << 20;  // of one client: further responses to it are dropped
  size_t waiting_bytes_all_busy = 64u << 20;
  size_t waiting_bytes_all_max = 512u << 20;
  bool by_slots = false;  // Clients must have the same Placement::by_slots as the cluster.
};

struct ClientStats {
  uint64_t frames_received = 0, requests = 0, responses = 0;
  uint64_t refused_frames = 0;  // not decodable, or of another version
  uint64_t busy = 0;            // requests over a limit
  uint64_t dropped = 0;         // responses to clients that went away or do not read
};

class ClientServer {
 public:
  struct Accepted {
    node::ClientId client;
    Request request;
    Who who = {};           // whoever has not signed in
    std::string from = {};  // at the port without encryption: the client's IP address
  };

  // Binds these addresses, or the node's client address where there are none. Errc::io: one cannot be bound.
  static Result<std::unique_ptr<ClientServer>> open(const topology::Node& node, const ClientLimits& limits,
                                                    EventLog& log,
                                                    const std::vector<topology::Address>& addresses = {});
  // For clients with keys. `secret_key`: the node's, Z85. `keys` outlives the server.
  static Result<std::unique_ptr<ClientServer>> open_keyed(ClientKeys& keys, const topology::Node& node,
                                                          const ClientLimits& limits, EventLog& log,
                                                          const std::vector<topology::Address>& addresses,
                                                          const std::string& secret_key,
                                                          const std::string& cluster_secret_key = {});

  void set_access(std::shared_ptr<const Access> access) {
    if (keys_ != nullptr) keys_->set_access(access);
    access_ = std::move(access);
  }
  // Appends the requests of at most `frames_max` frames. True: there may be more.
  bool receive(Instant now, size_t frames_max, std::vector<Accepted>& requests);
  // Of a request that was received, before it is begun: answers to those before it may wait by now. False: it
  // has been answered busy.
  bool may_begin(const node::ClientId& client);
  // Queues the response for the next flush, under the correlation that the client gave the request. Each
  // accepted request is answered once; what else comes is dropped.
  void reply(const node::ClientId& client, Response&& response);
  // Returns the IP address from which a request in flight has come.
  std::string address_of(const node::ClientId& client) const;
  // Returns a number above 0 that identifies the connection of a request in flight, among both ports.
  uint64_t connection_of(const node::ClientId& client) const;
  // Returns how many requests were refused for overload since the last call.
  size_t take_overload_refusals() { return std::exchange(overload_refusals_, 0); }
  // Sends what is queued, one frame a client where it fits.
  void flush(Instant now);
  int fd() const { return sockets_.fd(); }
  // Whether this one has accepted the request that is to be answered.
  bool owns(const node::ClientId& client) const { return in_flight_.find(client.route) != nullptr; }
  // Tells clients that nothing of what they send from now on is carried out: the client library asks other
  // nodes instead, for two seconds. Leaves out those that have a request in work: they would repeat it.
  void turn_away(const std::string& why);
  // Lets the responses that were sent leave for up to this long when the server is closed.
  void set_linger(Duration duration);
  ClientStats stats() const { return stats_; }
  size_t input_bytes() const { return sockets_.input_bytes(); }
  // Connections that memory is kept for: at most twice those that wait for something, and at least 64.
  size_t clients_known() const { return number_of_.size(); }

 private:
  struct Client {
    std::shared_ptr<const ZmtpServer::Peer> peer;  // null: this entry is free
    uint32_t in_flight = 0;
    std::vector<Response> pending;
    std::shared_ptr<wan::ByteGauge> waiting;
    std::shared_ptr<Allowance> allowance;  // It pays for the responses; null if the user has no limits.
  };

  // The client at the other end of a message's connection.
  struct Sender {
    Who who;
    std::string from;
  };

  ClientServer(Listener listener, std::optional<ZmtpSecurity> security, ClientKeys* keys,
               const topology::Node& node, const ClientLimits& limits, EventLog& log);
  std::optional<Sender> sender_of(const ZmtpSession::Client& client) const;
  void take_frame(Instant now, const ZmtpServer::Message& message, std::vector<Accepted>& requests);
  bool refuse_if_late(Instant now, Duration waited, uint32_t number, const Request& request);
  bool admit(Instant now, uint32_t number, Who who, const Request& request);
  void accept(uint32_t client, const Sender& sender, Request&& request, std::vector<Accepted>& requests);
  const char* why_busy(const Client& client) const;
  const char* why_too_much_waits(const Client& client) const;
  void queue(uint32_t client, Response&& response);
  void refuse_frame(uint32_t client, Errc code, std::string why);
  uint32_t client_number(const std::shared_ptr<const ZmtpServer::Peer>& peer);
  void forget_idle();
  void flush_client(Instant now, Client& client);
  bool send(Client& client, const std::vector<Response>& responses);

  const topology::Node& node_;
  const ClientLimits limits_;
  EventLog& log_;
  ClientKeys* const keys_;  // This is null at the port without encryption.
  ZmtpServer sockets_;
  std::shared_ptr<const Access> access_ = std::make_shared<Access>();
  InFlight in_flight_;
  OverloadWatch watch_;
  size_t overload_refusals_ = 0;
  std::string turned_away_;  // why; empty: requests are taken
  std::vector<Client> clients_;
  std::unordered_map<uint64_t, uint32_t> number_of_;  // by connection id
  std::vector<uint32_t> free_;                        // entries of clients_
  size_t forget_at_ = 64;                             // clients known: look for idle ones then
  std::vector<uint32_t> to_flush_;  // clients with pending responses, in order of the first one
  std::shared_ptr<wan::ByteGauge> waiting_ = std::make_shared<wan::ByteGauge>();
  wan::LogLimit refused_log_, dropped_log_;
  ClientStats stats_;
};

}  // namespace atolldb::region

#pragma once
// Serves the HTTP port. One thread accepts connections, reads requests, writes answers and closes stalled
// connections. Each worker thread handles one request at a time: it passes the operations to the event loop,
// and waits for the replies. The loop is woken by a descriptor, and never waits for these threads.
//
// These are bounded (G9): connections, each request's headers and body, requests that wait for a worker, and
// the total bytes of bodies and of unread answers. Beyond a bound, a request gets status 503. A stalled
// client occupies no thread, and is disconnected after a while. Requests on keys may occupy all their
// workers, so /readyz and similar paths have separate workers, and /healthz needs none.
//
// A busy node must not look dead. A connection beyond the limit is therefore kept as a surplus connection
// until its request shows whether it is a health check or a scrape, which is answered. Any other request is
// refused.

#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>
#include <unordered_map>
#include <vector>

#include "crdt/base/log.h"
#include "crdt/base/result.h"
#include "crdt/base/time.h"
#include "region/http/metrics.h"
#include "region/http/paths/listed_conflicts.h"
#include "region/http/protocol/sites.h"
#include "region/io/net/handshakes.h"
#include "region/io/net/listener.h"
#include "region/io/os/event_fd.h"
#include "region/io/ports/client_server.h"
#include "region/io/ports/shared_answer.h"
#include "region/request/health.h"
#include "topology/revision.h"
#include "wan/io/log_limit.h"

namespace atolldb::region {

struct HttpLimits {
  size_t connections_max = 512;
  size_t refused_max = 128;  // surplus connections; the oldest of them gives its place to a new one
  size_t workers = 32;
  size_t far_workers = 512;  // These are started on demand, in place of workers that wait for other regions.
  size_t node_workers = 2;   // for requests about the node instead of keys
  size_t waiting_max = 256;  // requests that wait for a worker of either kind
  size_t head_bytes_max = 32u << 10;
  size_t body_bytes_max = 16u << 20;
  size_t body_bytes_all_max = 64u << 20;
  size_t output_bytes_all_max = 64u << 20;
  Duration idle_max = Duration::seconds(75);         // Load balancers keep idle connections for 60 s.
  Duration head_max = Duration::seconds(10);         // from the headers' first byte to their last
  Duration body_silent_max = Duration::seconds(10);  // between two pieces of a body
  Duration body_max = Duration::seconds(60);         // from the request's first byte to its last
  Duration surplus_max = Duration::seconds(2);       // for the request of a surplus connection
  Duration unread_max = Duration::seconds(30);       // for the client to read an answer
};

class HttpServer {
 public:
  // `sites` says which web pages may call. `tls` must outlive the server, or be nullptr to disable TLS. Fails
  // with Errc::io if an address cannot be bound.
  static Result<std::unique_ptr<HttpServer>> open(
      const ListenAddresses& addresses, const std::string& node, const HttpLimits& limits, EventLog& log,
      const topology::Revision& revision, http::Sites sites,
      std::shared_ptr<const Access> access = std::make_shared<Access>(), TlsFiles* tls = nullptr);
  // Answers waiting requests with the outcome *unknown*, and briefly tries to send the remaining output.
  ~HttpServer();

  // -- for the protocol loop

  void set_health(HealthState state) { health_ = state; }
  // Readable when there are requests.
  int fd() const { return asked_fd_.get(); }
  void take_requests(std::vector<ClientServer::Accepted>& requests);
  static bool is_own(const node::ClientId& to) {
    return to.route.size() == kNameBytes && to.route.front() == kDoor;
  }
  void reply(const node::ClientId& to, Response&& response);
  // Returns the address from which a request in flight has come.
  std::string address_of(const node::ClientId& client) const;
  // Sets the function that provides the event loop's metrics. reply() calls it.
  void set_figures(std::function<http::Figures()> figures) { figures_ = std::move(figures); }
  // Stops accepting connections, and closes each connection after its pending answer.
  void begin_drain();
  // While this is set, no connection is kept alive after its request, but new connections are accepted.
  void set_parting(bool parting);

  // Replaces the users and their permissions.
  void set_access(std::shared_ptr<const Access> access, bool awaits_users = false);

  http::DoorFigures door_figures() const;
  // Returns how many requests on keys have found their queue full since the last call.
  size_t take_overload_refusals() { return overload_refusals_.exchange(0); }
  int64_t certificate_ends_s() const { return handshakes_ ? handshakes_->certificate_ends_s() : 0; }
  // Replaces the topology in which the regions of nodes are looked up.
  void adopt(const topology::Revision& revision);

 private:
  static constexpr char kDoor = 'h';
  static constexpr size_t kNameBytes = 9;  // kDoor and an 8-byte ticket; no other port uses this length
  struct Connection;
  struct Ticket;

  HttpServer(const std::string& node, const HttpLimits& limits, EventLog& log,
             const topology::Revision& revision, http::Sites&& sites);
  void start();

  // -- the thread of the connections
  void look_after();
  bool take_back();
  void wait();
  void accept();
  void welcome(int fd, const std::string& from, Handshakes::Agreed* agreed);
  size_t count_admitted() const;
  bool drop_surplus();
  bool admit(Connection& connection);
  bool make_room(const Access& access);
  void read(Connection& connection);
  void go_on(Connection& connection, BytesView bytes);
  bool has_room_for_bodies() const;
  void hand_over(Connection& connection);
  void answered(Connection& connection);
  void flush(Connection& connection);
  void write(Connection& connection);
  void linger(Connection& connection);
  void expire(Connection& connection);
  void expire_request(Connection& connection);
  // The answer leaves at `late_until`, or at once if that time has passed.
  void refuse(Connection& connection, const http::Answer& why, Instant late_until = {});
  void busy(Connection& connection, const char* message);

  // -- a worker
  struct Queue {
    std::deque<Connection*> waiting;
    std::condition_variable work;
  };
  void work(Queue& queue);
  void carry_out(Connection& connection);
  http::Answer answer(Connection& connection);
  struct Caller {
    Who who;
    std::optional<http::Answer> refusal;  // if set, the request is refused without being examined
  };
  static bool must_use_tls(const Connection& connection, const Access& access);
  http::Answer answer_health_check(const Connection& connection);
  Caller sign_in(Connection& connection, const Access& access);
  static std::optional<http::Answer> apply_limits(Connection& connection, const Access& access, Who who);
  void note_unknown(const Connection& connection);
  bool may_send_much(const Connection& connection) const;
  void refuse_unknown(Connection& connection);
  Response ask(Request&& request, Who who, http::Figures* figures, std::string_view from = {});
  std::string metrics(Who who);

  const std::string node_;
  std::shared_ptr<const topology::Revision> latest_revision() const;
  std::shared_ptr<const Access> access() const;

  const http::Sites sites_;
  const HttpLimits limits_;
  EventLog& log_;
  std::function<http::Figures()> figures_;
  Listener listener_;
  const EventFd wake_fd_, asked_fd_;

  // Only the connection thread uses these members, unless noted otherwise.
  std::vector<std::unique_ptr<Connection>> connections_;
  wan::LogLimit refused_log_;
  wan::LogLimit wrong_log_, unknown_log_{Duration::seconds(60)};  // guarded by mutex_
  Instant now_, flush_until_, accept_again_;

  SharedAnswer cluster_answer_;
  std::atomic<HealthState> health_ = HealthState::avoid;
  std::mutex listed_mutex_;
  http::ListedConflicts listed_;  // guarded by listed_mutex_

  mutable std::mutex mutex_;
  std::shared_ptr<const topology::Revision> revision_;
  std::shared_ptr<const Access> access_;
  // These are the last rights that the node had while it awaited its users. A worker may still hold them.
  std::shared_ptr<const Access> provisional_access_;
  Queue keys_, node_calls_;
  std::vector<Connection*> returned_;  // the connections whose answers are ready
  std::vector<ClientServer::Accepted> asked_;
  std::unordered_map<uint64_t, Ticket*> tickets_;
  uint64_t last_ticket_ = 0;
  bool stopping_ = false;  // The workers must exit.
  bool closing_ = false;   // The connection thread must exit.

  std::atomic<bool> draining_{false}, parting_{false};
  std::atomic<size_t> output_bytes_{0}, count_{0};
  std::atomic<uint64_t> opened_{0}, refused_{0}, overload_refusals_{0};
  std::unique_ptr<Handshakes> handshakes_;  // null without TLS
  size_t far_waits_ = 0, far_workers_ = 0;
  std::vector<std::thread> workers_;
  std::thread connections_thread_;
};

}  // namespace atolldb::region

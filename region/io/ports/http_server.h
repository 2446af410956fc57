#pragma once
// The HTTP port. One thread looks after the connections: it accepts, reads requests, writes answers, ends
// what does not go on. A few others carry a whole request out each: they hand what it asks to the protocol
// loop, and wait for the answer. The loop is woken by a descriptor and never waits for any of them.
//
// Bounds (G9): connections; for each, a head and a body; requests that wait for a thread; the bytes of all
// bodies, and those of answers that are not taken. Past them a request is answered 503. Who sends or takes
// nothing for a while is ended, and holds no thread meanwhile. Calls that wait for keys may hold all of
// theirs; /readyz and its like have others, and /healthz needs none.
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
#include "topology/revision.h"
#include "wan/io/log_limit.h"

namespace atolldb::region {

struct HttpLimits {
  size_t connections_max = 512;
  size_t refused_max = 128;  // surplus connections; the oldest of them gives its place to a new one
  size_t workers = 32;
  size_t node_workers = 2;   // for what asks for the node itself, and no key
  size_t waiting_max = 256;  // requests that wait for a worker of either kind
  size_t head_bytes_max = 32u << 10;
  size_t body_bytes_max = 16u << 20;
  size_t body_bytes_all_max = 64u << 20;
  size_t output_bytes_all_max = 64u << 20;
  Duration idle_max = Duration::seconds(75);         // load balancers keep theirs for 60
  Duration head_max = Duration::seconds(10);         // from its first byte to its last
  Duration body_silent_max = Duration::seconds(10);  // between two pieces of a body
  Duration body_max = Duration::seconds(60);         // from the request's first byte to its last
  Duration surplus_max = Duration::seconds(2);       // for the request of a surplus connection
  Duration unread_max = Duration::seconds(30);       // an answer that is not taken
};

class HttpServer {
 public:
  // `sites`: whose calls are taken. `tls`: none, connections are unencrypted; outlives it. Errc::io: an
  // address cannot be bound.
  static Result<std::unique_ptr<HttpServer>> open(
      const ListenAddresses& addresses, const std::string& node, const HttpLimits& limits, EventLog& log,
      const topology::Revision& revision, http::Sites sites,
      std::shared_ptr<const Access> access = std::make_shared<Access>(), TlsFiles* tls = nullptr);
  // Answers what waits *unknown*, and writes for a moment what is there to be written.
  ~HttpServer();

  // -- for the protocol loop

  // Readable when there are requests.
  int fd() const { return asked_fd_.get(); }
  void take_requests(std::vector<ClientServer::Accepted>& requests);
  static bool is_own(const node::ClientId& to) {
    return to.route.size() == kNameBytes && to.route.front() == kDoor;
  }
  void reply(const node::ClientId& to, Response&& response);
  // How the loop tells its figures; called within reply().
  void set_figures(std::function<http::Figures()> figures) { figures_ = std::move(figures); }
  // Takes no more connections; each one ends with the answer it waits for.
  void begin_drain();
  // While this is set, no connection is kept alive after its request, but new connections are accepted.
  void set_parting(bool parting);

  // Other rights hold.
  void set_access(std::shared_ptr<const Access> access);

  http::DoorFigures door_figures() const;
  int64_t certificate_ends_s() const { return handshakes_ ? handshakes_->certificate_ends_s() : 0; }
  // Another topology gives nodes their regions.
  void adopt(const topology::Revision& revision);

 private:
  static constexpr char kDoor = 'h';
  static constexpr size_t kNameBytes = 9;  // door 1 | ticket 8; no other door's names are as long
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
    std::optional<http::Answer> refusal;  // before anything is looked at
  };
  Caller sign_in(Connection& connection, const Access& access);
  static std::optional<http::Answer> apply_limits(Connection& connection, const Access& access, Who who);
  void note_unknown(const Connection& connection);
  bool may_send_much(const Connection& connection) const;
  void refuse_unknown(Connection& connection);
  Response ask(Request&& request, Who who, http::Figures* figures);
  std::string metrics();

  const std::string node_;
  std::shared_ptr<const topology::Revision> latest_revision() const;
  std::shared_ptr<const Access> access() const;

  const http::Sites sites_;
  const HttpLimits limits_;
  EventLog& log_;
  std::function<http::Figures()> figures_;
  Listener listener_;
  const EventFd wake_fd_, asked_fd_;

  // Of the thread of the connections.
  std::vector<std::unique_ptr<Connection>> connections_;
  wan::LogLimit refused_log_;
  wan::LogLimit wrong_log_, unknown_log_{Duration::seconds(60)};  // guarded by mutex_
  Instant now_, flush_until_, accept_again_;

  SharedAnswer cluster_answer_;
  std::mutex listed_mutex_;
  http::ListedConflicts listed_;  // guarded by listed_mutex_

  mutable std::mutex mutex_;
  std::shared_ptr<const topology::Revision> revision_;
  std::shared_ptr<const Access> access_;
  Queue keys_, node_calls_;
  std::vector<Connection*> returned_;  // by workers
  std::vector<ClientServer::Accepted> asked_;
  std::unordered_map<uint64_t, Ticket*> tickets_;
  uint64_t last_ticket_ = 0;
  bool stopping_ = false;  // workers end
  bool closing_ = false;   // the thread of the connections does

  std::atomic<bool> draining_{false}, parting_{false};
  std::atomic<size_t> output_bytes_{0}, count_{0};
  std::atomic<uint64_t> opened_{0}, refused_{0};
  std::unique_ptr<Handshakes> handshakes_;  // none: connections are unencrypted
  std::vector<std::thread> workers_;
  std::thread connections_thread_;
};

}  // namespace atolldb::region

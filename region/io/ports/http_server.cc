#include "region/io/ports/http_server.h"

#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <ctime>

#include "crdt/base/base64.h"
#include "crdt/base/edited_line.h"
#include "crdt/base/errc_name.h"
#include "region/http/protocol/exchange.h"
#include "region/io/net/client_socket.h"
#include "region/io/os/clock.h"
#include "region/io/ports/http_connection.h"
#include "region/io/security/access_rules.h"
#include "region/request/refusals.h"

namespace atolldb::region {
namespace {

constexpr size_t kSmallAnswer = 64u << 10;       // Smaller answers skip the check that they fit the buffer.
constexpr size_t kSmallNodeAnswer = 256u << 10;  // Monitoring must work while slow clients fill the buffer.
constexpr Duration kLateBy = Duration::seconds(1);
// The node itself replies at a request's timeout. A worker waits this much longer for a late reply.
constexpr Duration kGrace = Duration::seconds(1);

http::Answer unread() {
  return http::failure(rejected(Errc::busy, "this node's buffer for unread responses is full"));
}

// Identifies the caller. Returns nothing if the name or password is wrong, or the header is malformed.
std::optional<Who> who_calls(const Access& access, const http::Call& call,
                             const ClientCertificate& certificate) {
  constexpr BytesView kBasic = "Basic ";
  // A password overrides the client certificate, which may belong to a proxy that forwards the request.
  if (!call.authorization)
    return access.who_has(kCertificateSecret, certificate.digest_at(std::time(nullptr))).value_or(Who{});
  const BytesView found = *call.authorization;
  const bool basic =
      found.size() > kBasic.size() && strncasecmp(found.data(), kBasic.data(), kBasic.size()) == 0;
  const auto text = basic ? base64_decoded(without_blanks(found.substr(kBasic.size()))) : std::nullopt;
  const size_t colon = text ? text->find(':') : Bytes::npos;
  if (colon == Bytes::npos) return std::nullopt;
  return access.sign_in(BytesView(*text).substr(0, colon),
                        password_secret(BytesView(*text).substr(colon + 1)));
}

}  // namespace

struct HttpServer::Ticket {
  Response response;
  http::Figures* figures = nullptr;
  std::string_view from;
  bool done = false;
  std::condition_variable answered;
};

Result<std::unique_ptr<HttpServer>> HttpServer::open(const ListenAddresses& addresses,
                                                     const std::string& node, const HttpLimits& limits,
                                                     EventLog& log, const topology::Revision& revision,
                                                     http::Sites sites, std::shared_ptr<const Access> access,
                                                     TlsFiles* tls) {
  std::unique_ptr<HttpServer> server(new HttpServer(node, limits, log, revision, std::move(sites)));
  auto listener = Listener::open(addresses, "HTTP");
  if (!listener) return listener.error();
  server->listener_ = std::move(*listener);
  server->access_ = std::move(access);
  if (tls != nullptr) {
    server->handshakes_ = std::make_unique<Handshakes>(*tls, TlsDoor::http, node, log);
    server->handshakes_->ask_for_certificates(server->access_->knows_certificates());
  }
  server->start();
  return server;
}

HttpServer::HttpServer(const std::string& node, const HttpLimits& limits, EventLog& log,
                       const topology::Revision& revision, http::Sites&& sites)
    : node_(node),
      sites_(std::move(sites)),
      limits_(limits),
      log_(log),
      revision_(std::make_shared<topology::Revision>(revision)) {}

void HttpServer::adopt(const topology::Revision& revision) {
  auto next = std::make_shared<topology::Revision>(revision);
  const std::lock_guard lock(mutex_);
  revision_ = std::move(next);
}

std::shared_ptr<const Access> HttpServer::access() const {
  const std::lock_guard lock(mutex_);
  return access_;
}

void HttpServer::set_access(std::shared_ptr<const Access> access, bool awaits_users) {
  if (handshakes_) handshakes_->ask_for_certificates(access->knows_certificates());
  const std::lock_guard lock(mutex_);
  access_ = std::move(access);
  if (awaits_users) provisional_access_ = access_;
}

std::shared_ptr<const topology::Revision> HttpServer::latest_revision() const {
  const std::lock_guard lock(mutex_);
  return revision_;
}

HttpServer::~HttpServer() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    for (auto& [number, ticket] : tickets_) {
      ticket->response = uncertain(Errc::unavailable, "this node has stopped");
      ticket->done = true;
      ticket->answered.notify_one();
    }
    tickets_.clear();
  }
  keys_.work.notify_all();
  node_calls_.work.notify_all();
  for (std::thread& worker : workers_) worker.join();
  {
    const std::lock_guard lock(mutex_);
    closing_ = true;
  }
  if (connections_thread_.joinable()) {
    wake_fd_.signal();
    connections_thread_.join();
  }
}

void HttpServer::start() {
  const std::lock_guard lock(mutex_);  // A worker may start further workers.
  connections_thread_ = std::thread([this] { look_after(); });
  for (size_t i = 0; i < limits_.workers; ++i) workers_.emplace_back([this] { work(keys_); });
  for (size_t i = 0; i < limits_.node_workers; ++i) workers_.emplace_back([this] { work(node_calls_); });
}

void HttpServer::begin_drain() {
  draining_ = true;
  wake_fd_.signal();
}

void HttpServer::set_parting(bool parting) {
  parting_ = parting;
  wake_fd_.signal();
}

http::DoorFigures HttpServer::door_figures() const { return {count_, opened_, refused_}; }

// -- Called by the event loop

void HttpServer::take_requests(std::vector<ClientServer::Accepted>& requests) {
  asked_fd_.drain();
  const std::lock_guard lock(mutex_);
  std::move(asked_.begin(), asked_.end(), std::back_inserter(requests));
  asked_.clear();
}

std::string HttpServer::address_of(const node::ClientId& client) const {
  uint64_t number = 0;
  memcpy(&number, client.route.data() + 1, sizeof number);
  const std::lock_guard lock(mutex_);
  const auto at = tickets_.find(number);
  return at == tickets_.end() ? std::string() : std::string(at->second->from);
}

void HttpServer::reply(const node::ClientId& to, Response&& response) {
  uint64_t number = 0;
  if (!is_own(to)) return;
  memcpy(&number, to.route.data() + 1, sizeof number);
  const std::lock_guard lock(mutex_);
  const auto at = tickets_.find(number);
  if (at == tickets_.end()) return;  // The worker has timed out and withdrawn its ticket.
  Ticket& ticket = *at->second;
  if (ticket.figures != nullptr && figures_) *ticket.figures = figures_();
  ticket.response = std::move(response);
  ticket.done = true;
  tickets_.erase(at);
  ticket.answered.notify_one();  // This needs the lock, because the waking worker destroys the ticket.
}

// -- Run by the worker threads

// Passes a request to the event loop, and blocks until the reply. At most one request per worker waits here.
Response HttpServer::ask(Request&& request, Who who, http::Figures* figures, std::string_view from) {
  const bool read = is_read(request.op);
  if (request.deadline_ms == 0) request.deadline_ms = default_deadline_ms(request);
  const auto until = std::chrono::steady_clock::now() + std::chrono::milliseconds(request.deadline_ms) +
                     std::chrono::nanoseconds(kGrace.ns);
  const bool waits_far = !read && std::max(request.regions, access()->regions_of(who)) > 1;
  Ticket ticket;
  ticket.figures = figures;
  ticket.from = from;
  std::unique_lock lock(mutex_);
  if (stopping_) return rejected(Errc::unavailable, "this node is stopping; use another one");
  if (waits_far && far_waits_ == limits_.far_workers)
    return rejected(Errc::busy, "too many HTTP requests wait for other regions; try again soon");
  if (waits_far && far_waits_ == far_workers_) {
    try {
      workers_.emplace_back([this] { work(keys_); });
    } catch (const std::system_error&) {
      return rejected(Errc::busy,
                      "this node cannot start a thread to wait for other regions; try again soon");
    }
    ++far_workers_;
  }
  far_waits_ += waits_far ? 1 : 0;
  const uint64_t number = ++last_ticket_;
  Bytes name(kNameBytes, kDoor);
  memcpy(name.data() + 1, &number, sizeof number);
  tickets_.emplace(number, &ticket);
  asked_.push_back({{name}, std::move(request), who});
  asked_fd_.signal();
  ticket.answered.wait_until(lock, until, [&] { return ticket.done; });
  far_waits_ -= waits_far ? 1 : 0;
  if (ticket.done) return std::move(ticket.response);
  tickets_.erase(number);
  const auto queued = std::find_if(asked_.begin(), asked_.end(),
                                   [&](const auto& accepted) { return accepted.client.route == name; });
  const bool not_begun = queued != asked_.end();
  if (not_begun) asked_.erase(queued);
  const char* why = "the node did not reply before the timeout";
  return read || not_begun ? rejected(Errc::timeout, why) : uncertain(Errc::timeout, why);
}

std::string HttpServer::metrics(Who who) {
  const auto revision = latest_revision();
  const auto figures = std::make_unique<http::Figures>();
  const Response response = ask({.op = Op::status}, who, figures.get());
  if (response.outcome != Outcome::done) return {};
  figures->users = access()->figures_of_limited();
  if (const topology::Node* self = revision->file.find(node_)) figures->zone = self->zone;
  for (const RegionId id : topology::present_regions(revision->file))
    figures->regions.push_back(revision->file.region(id).name);
  return http::metrics_text(*figures, response.value);
}

void HttpServer::work(Queue& queue) {
  pthread_setname_np(pthread_self(), "http worker");
  std::unique_lock lock(mutex_);
  while (true) {
    queue.work.wait(lock, [&] { return stopping_ || !queue.waiting.empty(); });
    if (stopping_) return;
    Connection& connection = *queue.waiting.front();
    queue.waiting.pop_front();
    lock.unlock();
    carry_out(connection);
    lock.lock();
    returned_.push_back(&connection);
    wake_fd_.signal();
  }
}

void HttpServer::carry_out(Connection& connection) {
  http::Answer answer = this->answer(connection);
  sites_.share(connection.call, answer);
  connection.answered = true;
  connection.close = draining_ || parting_ || connection.surplus || !connection.call.keep_alive;
  connection.output = http::answer_bytes(answer, connection.call, connection.close, system_now().wall_ms);
}

// A wrong password is answered one second late. An Authorization header overrides a client certificate.
bool HttpServer::must_use_tls(const Connection& connection, const Access& access) {
  return !access.is_open() && connection.far && !connection.tls && !access.takes_far_plain();
}

// Load balancers check a node without TLS and without a password, and learn only the node's state.
http::Answer HttpServer::answer_health_check(const Connection& connection) {
  http::Door door;
  door.may = [](Need need, KeyView) { return need == Need::nothing; };
  door.state = [this] { return ask({.op = Op::status}, kNodeItself, nullptr); };
  door.health = health_;
  return http::answer(connection.call, door);
}

HttpServer::Caller HttpServer::sign_in(Connection& connection, const Access& access) {
  if (access.is_open()) return {};
  if (must_use_tls(connection, access))
    return {{},
            http::failure(403, name_of(Errc::forbidden),
                          "unencrypted connections are taken from the node's own machine only")};
  if (const auto who = who_calls(access, connection.call, connection.certificate)) {
    connection.known |= access.knows(*who);
    return {*who, std::nullopt};
  }
  connection.late_until = system_now().monotonic + kLateBy;
  const std::lock_guard lock(mutex_);
  if (&access == provisional_access_.get())
    return {{},
            http::failure(rejected(Errc::unavailable,
                                   "this node cannot check passwords until another node has confirmed the "
                                   "cluster's users; retry, or use another node"))};
  if (const auto held_back = wrong_log_.allow(system_now().monotonic))
    log_.write(LogLevel::warn, "wrong name or password node=" + node_ + " door=http client=" +
                                   peer_address(connection.fd) + " held_back=" + std::to_string(*held_back));
  return {{}, http::unauthorized("found a wrong name or password")};
}

// Returns the refusal if the caller is over a limit. A call is admitted or refused as a whole.
std::optional<http::Answer> HttpServer::apply_limits(Connection& connection, const Access& access, Who who) {
  const auto& allowance = access.allowance_of(who);
  if (!connection.seat.take(allowance)) {
    connection.call.keep_alive = false;
    return http::limited(allowance->why_limited(Limit::connections), {});
  }
  if (connection.seat.limits() == nullptr) return std::nullopt;
  const size_t bytes = connection.call.target.size() + connection.call.body.size();
  const auto refusal = allowance->try_begin(system_now().monotonic, bytes);
  if (!refusal) return std::nullopt;
  return http::limited(allowance->why_limited(refusal->limit), refusal->retry_after);
}

// Logs an unauthenticated client, because an operator must find these before removing the user `default`.
void HttpServer::note_unknown(const Connection& connection) {
  const std::lock_guard lock(mutex_);
  if (const auto held_back = unknown_log_.allow(system_now().monotonic))
    log_.write(LogLevel::info, "a client does not sign in node=" + node_ + " door=http client=" +
                                   peer_address(connection.fd) + " held_back=" + std::to_string(*held_back));
}

// Only a known user may send a large body, so that callers without rights cannot fill the node's memory.
bool HttpServer::may_send_much(const Connection& connection) const {
  constexpr size_t kLittle = 64u << 10;
  const http::Call* call = connection.reader.begun();
  if (connection.body_bytes <= kLittle || call == nullptr) return true;
  const std::shared_ptr<const Access> access = this->access();
  const auto who = who_calls(*access, *call, connection.certificate);
  return access->is_open() || (who && access->knows(*who));
}

// Refuses a large request before its body is read, with the answer that a small request would get.
void HttpServer::refuse_unknown(Connection& connection) {
  connection.call = *connection.reader.begun();
  connection.late_until = {};
  http::Answer refusal = sign_in(connection, *access()).refusal.value_or(http::unauthorized());
  sites_.share(connection.call, refusal);
  refuse(connection, refusal, connection.late_until);
}

http::Answer HttpServer::answer(Connection& connection) {
  if (auto refused = sites_.refuse(connection.call)) return std::move(*refused);
  const std::shared_ptr<const Access> access = this->access();
  if (is_health_check(connection.call) && must_use_tls(connection, *access))
    return answer_health_check(connection);
  // A load balancer sends the client's next connection to a node that can serve it.
  if (HealthSigns{health_}.is_out() && !asks_for_node(connection.call)) connection.call.keep_alive = false;
  Caller caller = sign_in(connection, *access);
  if (caller.refusal) return std::move(*caller.refusal);
  if (output_bytes_ > limits_.output_bytes_all_max && !is_probe(connection.call)) return unread();
  const bool is_free = asks_for_node(connection.call);
  if (auto refused = is_free ? std::nullopt : apply_limits(connection, *access, caller.who))
    return std::move(*refused);
  const auto note_default = [&] {
    if (!access->is_open() && caller.who == Who{}) note_unknown(connection);
  };
  const http::Door door{[&](Request&& request) {
                          note_default();
                          return ask(std::move(request), caller.who, nullptr, connection.from);
                        },
                        [&] {
                          note_default();
                          return metrics(caller.who);
                        },
                        [this](RegionId id) { return latest_revision()->file.region(id).name; },
                        [this](NodeNumber node) { return latest_revision()->region_name_of(node); },
                        [&](Need need, KeyView key) { return access->may(caller.who, need, key); },
                        [this] { return ask({.op = Op::status}, kNodeItself, nullptr); },
                        [this](const std::function<void(http::ListedConflicts&)>& use) {
                          const std::lock_guard lock(listed_mutex_);
                          use(listed_);
                        },
                        [&](const std::function<http::Answer()>& make) {
                          return cluster_answer_.get(
                              access->may(caller.who, Need::all_read) ? kNodeItself : caller.who, make);
                        },
                        access->user_of(caller.who),
                        !access->is_open(),
                        sites_.has_console,
                        [this] { return latest_revision()->file.placement; },
                        [this] { return latest_revision()->file.digest; },
                        health_};
  http::Answer answer = http::answer(connection.call, door);
  const size_t size = answer.body.size();
  const size_t small = is_free ? kSmallNodeAnswer : kSmallAnswer;
  // A refused answer is never added to the total, even briefly, or it could get small answers refused too.
  size_t held = output_bytes_;
  do {
    if (size > small && held + size > limits_.output_bytes_all_max) {
      ++refused_;
      // A pop or a Redis command has run by now, so its error must not say that it had no effect.
      if (connection.call.method != "POST") return unread();
      return http::failure(uncertain(Errc::busy, "this node's buffer for unread responses is full"));
    }
  } while (!output_bytes_.compare_exchange_weak(held, held + size));
  if (Allowance* limits = connection.seat.limits(); limits != nullptr && !is_free)
    limits->charge(system_now().monotonic, 0, size);
  connection.output_bytes = size;
  return answer;
}

}  // namespace atolldb::region

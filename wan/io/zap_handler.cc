#include "wan/io/zap_handler.h"

#include <sys/eventfd.h>
#include <unistd.h>

#include <array>
#include <utility>

#include "wan/io/curve_keys.h"

namespace atolldb::wan {
namespace {

constexpr size_t kRefusalsKeptMax = 16;

// A ZAP request (RFC 27) has: version, request id, domain, address, identity, mechanism, credentials.
constexpr size_t kRequestParts = 7;

std::vector<std::string> receive_parts(zmq::socket_t& socket) {
  std::vector<std::string> parts;
  for (zmq::message_t part; topology::try_receive(socket, part);) {
    parts.push_back(part.to_string());
    if (!part.more()) break;
  }
  return parts;
}

void send_parts(zmq::socket_t& socket, const std::array<std::string, 6>& parts) {
  for (size_t i = 0; i < parts.size(); ++i)
    topology::try_send(socket, zmq::buffer(parts[i]), i + 1 < parts.size());
}

}  // namespace

ZapHandler::ZapHandler(zmq::socket_t socket, int stop_fd, int event_fd)
    : socket_(std::move(socket)), stop_fd_(stop_fd), event_fd_(event_fd) {}

Result<std::unique_ptr<ZapHandler>> ZapHandler::start(zmq::context_t& context,
                                                      const topology::Topology& topology,
                                                      const topology::Node& self) {
  auto socket = topology::open_socket(context, zmq::socket_type::rep);
  if (!socket) return socket.error();
  if (const int error = topology::zmq_error_of([&] { socket->bind("inproc://zeromq.zap.01"); }))
    return {Errc::io, std::string("the ZAP handler cannot start: ") + zmq_strerror(error)};
  const int stop = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK), event = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
  ensure(stop >= 0 && event >= 0, "no file descriptor for an eventfd");
  std::unique_ptr<ZapHandler> handler(new ZapHandler(std::move(*socket), stop, event));

  handler->self_ = self.number;
  handler->region_ = self.region;
  handler->adopt(topology);
  handler->thread_ = std::thread([raw = handler.get()] { raw->run(); });
  return handler;
}

void ZapHandler::adopt(const topology::Topology& topology) {
  const std::lock_guard lock(mutex_);
  node_of_.clear();
  neighbours_.clear();
  for (const auto& node : topology.nodes) {
    if (node.number == self_)
      own_key_ = node.public_key;
    else if (node.region == region_)
      neighbours_.insert(node.public_key);
    else
      node_of_.emplace(node.public_key, node.number);
  }
}

ZapHandler::~ZapHandler() {
  eventfd_write(stop_fd_, 1);
  if (thread_.joinable()) thread_.join();
  close(stop_fd_);
  close(event_fd_);
}

void ZapHandler::run() {
  std::array<zmq::pollitem_t, 2> items{zmq::pollitem_t{socket_.handle(), 0, ZMQ_POLLIN, 0},
                                       zmq::pollitem_t{nullptr, stop_fd_, ZMQ_POLLIN, 0}};
  // An error means that the ZeroMQ context is shutting down.
  while (topology::zmq_error_of([&] { zmq::poll(items); }) == 0 && items[1].revents == 0)
    if (items[0].revents != 0) answer_one();
}

Result<std::string> ZapHandler::find_peer(const std::string& public_key) const {
  const auto found = node_of_.find(public_key);
  if (found != node_of_.end()) return std::to_string(raw(found->second)) + ' ' + public_key;
  if (public_key == own_key_) return {Errc::forbidden, "it is this node's own key, held by another process"};
  if (neighbours_.contains(public_key))
    return {Errc::forbidden, "it is a node of this region: those use the ring port"};
  return {Errc::forbidden, "the key does not stand in the topology"};
}

void ZapHandler::answer_one() {
  const auto request = receive_parts(socket_);
  if (request.empty()) return;
  Refusal refusal;
  std::string user;
  if (request.size() != kRequestParts || request[0] != "1.0" || request[5] != "CURVE") {
    refusal.reason = "no CURVE handshake";
  } else {
    refusal.public_key = key_text(request[6]);
    const std::lock_guard lock(mutex_);
    auto found = find_peer(refusal.public_key);
    if (found)
      user = std::move(*found);
    else
      refusal.reason = found.error().message;
  }
  const std::string id = request.size() > 1 ? request[1] : std::string();
  const bool accepted = refusal.reason.empty();
  // A refusal has status 300 (temporary) and not 400. After a 400 the other side never reconnects, so a node
  // whose key is added later would stay disconnected.
  const char* const status = accepted ? "200" : "300";
  send_parts(socket_, {"1.0", id, status, accepted ? "OK" : "refused", user, ""});
  if (accepted) return;
  if (request.size() > 3) refusal.address = request[3];
  note(std::move(refusal));
}

void ZapHandler::note(Refusal refusal) {
  refused_.fetch_add(1, std::memory_order_relaxed);
  {
    const std::lock_guard lock(mutex_);
    if (refusals_.size() < kRefusalsKeptMax) refusals_.push_back(std::move(refusal));
  }
  eventfd_write(event_fd_, 1);
}

std::vector<ZapHandler::Refusal> ZapHandler::take_refusals() {
  uint64_t count = 0;
  if (read(event_fd_, &count, sizeof count) < 0) return {};
  const std::lock_guard lock(mutex_);
  return std::exchange(refusals_, {});
}

}  // namespace atolldb::wan

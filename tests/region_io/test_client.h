#pragma once
// A client that is not bound by our client library: a bare DEALER with any bytes.

#include <catch2/catch.hpp>
#include <map>
#include <string>
#include <vector>
#include <zmq.hpp>

#include "region/request/request_codec.h"
#include "topology/topology.h"

namespace atolldb::region {

class TestClient {
 public:
  // `options`: for zmq_setsockopt(), with their bytes.
  explicit TestClient(const topology::Address& server, const std::map<int, std::string>& options = {})
      : context_(zmq_ctx_new()), socket_(zmq_socket(context_, ZMQ_DEALER)) {
    const int zero = 0;
    zmq_setsockopt(socket_, ZMQ_LINGER, &zero, sizeof zero);
    // Everything a test sends reaches the server's side of the connection; nothing piles up on this one.
    zmq_setsockopt(socket_, ZMQ_RCVHWM, &receive_max_, sizeof receive_max_);
    zmq_setsockopt(socket_, ZMQ_SNDHWM, &zero, sizeof zero);
    for (const auto& [option, value] : options)
      REQUIRE(zmq_setsockopt(socket_, option, value.data(), value.size()) == 0);
    REQUIRE(zmq_connect(socket_, server.endpoint().c_str()) == 0);
  }
  ~TestClient() {
    zmq_close(socket_);
    zmq_ctx_term(context_);
  }
  TestClient(const TestClient&) = delete;
  TestClient& operator=(const TestClient&) = delete;

  void send(const std::vector<std::string>& parts) {
    for (size_t i = 0; i < parts.size(); ++i)
      REQUIRE(zmq_send(socket_, parts[i].data(), parts[i].size(), i + 1 < parts.size() ? ZMQ_SNDMORE : 0) >=
              0);
  }
  void send(const std::vector<Request>& requests) { send({encode_requests(requests)}); }

  // For something to arrive, a few milliseconds at most.
  void wait() {
    zmq_pollitem_t item{socket_, 0, ZMQ_POLLIN, 0};
    zmq_poll(&item, 1, 5);
  }
  // Appends what has arrived to `responses` and counts the frames.
  void take() {
    for (zmq::message_t part; zmq_msg_recv(part.handle(), socket_, ZMQ_DONTWAIT) >= 0; ++frames) {
      auto decoded = decode_responses(part.to_string_view());
      REQUIRE(decoded.has_value());
      for (auto& response : *decoded) responses.push_back(std::move(response));
    }
  }

  std::vector<Response> responses;
  size_t frames = 0;

 private:
  const int receive_max_ = 4;
  void* context_;
  void* socket_;
};

inline Request request(uint64_t correlation, Op op = Op::ping, Bytes key = {}, Bytes value = {}) {
  Request made;
  made.correlation = correlation;
  made.op = op;
  made.key = std::move(key);
  made.value = std::move(value);
  return made;
}

}  // namespace atolldb::region

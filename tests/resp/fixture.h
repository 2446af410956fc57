#pragma once
// One connection against a node that answers when and in which order the test wants.

#include <catch2/catch.hpp>
#include <optional>
#include <vector>

#include "region/resp/connection/connection.h"
#include "tests/resp/encode.h"

namespace atolldb::resp {

struct Fixture {
  Node node;
  Prng random{1};
  ConnectionLimits limits;
  std::optional<Connection> connection;
  std::vector<Connection::Asked> asked;

  Connection& get() {
    if (!connection) connection.emplace(1, Endpoint{"test:1", "node:2", 3}, node, random, limits);
    return *connection;
  }
  void send(const std::vector<Bytes>& words) { get().receive(encode(words), asked); }
  Connection::Asked next() {
    REQUIRE_FALSE(asked.empty());
    Connection::Asked first = std::move(asked.front());
    asked.erase(asked.begin());
    return first;
  }
  void answer(const Connection::Asked& to, region::Response&& response) {
    get().answer(to.slot, to.number, std::move(response), asked);
  }
  void answer_value(const Connection::Asked& to, BytesView value) {
    region::Response response;
    response.found = true;
    response.value = value;
    answer(to, std::move(response));
  }
  Bytes output() {
    Bytes out;
    for (const Bytes& buffer : get().take_output()) out += buffer;
    get().set_unwritten(0, false, asked);
    return out;
  }
};

}  // namespace atolldb::resp

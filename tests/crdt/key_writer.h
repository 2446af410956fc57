#pragma once
// What the tests of keys that expire have in common.

#include <catch2/catch.hpp>

#include "crdt/replica/expiry.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt {

inline constexpr uint64_t kFirstEnd = 5'000, kExtendedEnd = 900'000;

// A replica of the key "k" whose writes are completed as a coordinator completes them.
struct KeyWriter {
  explicit KeyWriter(uint16_t node)
      : actor{NodeNumber{node}, 1, 7}, replica(PartitionId{0}, Site::placement(), rows) {}

  Dot next() const { return {actor, counter + 1}; }
  Hlc stamp() const { return {Hlc::from_wall(replica.time()).value + counter % 1'000}; }
  Delta commit(const Delta& delta) {
    Result<Delta> sent = decode_delta(encode(delta));
    REQUIRE(sent);
    ++counter;
    replica.apply(*sent);
    return std::move(*sent);
  }
  Delta write(Result<Mutation> made, std::optional<uint64_t> until_ms = {}) {
    REQUIRE(made);
    crdt::date(replica, made->update(), until_ms, false);
    return commit(made->update());
  }
  Delta add(const Amount& amount) { return write(counters::add(replica, "k", amount, next(), stamp())); }
  Delta insert(const Bytes& member) { return write(sets::add(replica, "k", {member}, next(), stamp())); }
  Delta set_if_absent(BytesView value, uint64_t until_ms) {
    Result<Mutation> made = strings::set(replica, "k", value, next(), stamp());
    crdt::spare_expired(replica, made->update());
    return write(std::move(made), until_ms);
  }
  Delta expire(uint64_t until_ms) {
    return commit(crdt::set_deadline(replica, "k", until_ms, next(), stamp())->update());
  }
  void remove_expired() {
    while (const std::optional<Delta> removal = crdt::remove_expired(replica, "k", next()).delta)
      commit(*removal);
  }
  Bytes value() { return strings::read(replica, "k")->value; }
  uint64_t members() { return *sets::count(replica, "k"); }

  MapRows rows;
  Actor actor;
  uint64_t counter = 0;
  Replica replica;
};

}  // namespace atolldb::crdt

#pragma once
// A replica whose one actor issues dots and stamps in order: for tests that are told as stories.

#include <catch2/catch.hpp>
#include <vector>

#include "crdt/replica/expiry.h"
#include "crdt/replica/replica.h"
#include "crdt/types/counters/counters.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/sets/sets.h"
#include "crdt/types/strings/strings.h"
#include "tests/crdt/clear.h"
#include "tests/crdt/key_counts.h"
#include "tests/crdt/map_rows.h"

namespace atolldb::crdt {

struct Site {
  explicit Site(uint16_t node, size_t cleared_at_once_max = kClearedAtOnceMax)
      : actor{NodeNumber{node}, 1, 7}, replica(PartitionId{0}, placement(), rows, cleared_at_once_max) {}
  static Placement placement() { return {{1, 2}, 1}; }
  Dot dot() { return {actor, ++counter}; }
  Hlc hlc() const { return {1000 + counter}; }

  // Applies what a mutator found and answers it.
  Mutation run(Result<Mutation> found) {
    REQUIRE(found);
    if (found->delta)
      REQUIRE(replica.apply(*found->delta));
    else
      --counter;
    if (rows.rows.size() < 40) CHECK(counts_its_keys(replica, rows));
    return std::move(found).value();
  }
  Mutation set(BytesView k, BytesView v) {
    const Dot d = dot();
    return run(strings::set(replica, k, v, d, hlc()));
  }
  Mutation del(BytesView k) {
    const Dot d = dot();
    return run(replica.del(k, d, hlc()));
  }
  Mutation add(BytesView k, int64_t n) {
    const Dot d = dot();
    return run(counters::add(replica, k, n, d, hlc()));
  }
  Mutation sadd(BytesView k, const std::vector<BytesView>& elements) {
    const Dot d = dot();
    return run(sets::add(replica, k, elements, d, hlc()));
  }
  Mutation srem(BytesView k, const std::vector<BytesView>& elements) {
    const Dot d = dot();
    return run(sets::remove(replica, k, elements, d, hlc()));
  }
  Mutation clear(BytesView k) {
    const Dot d = dot();
    return run(clear_collections(replica, k, d));
  }
  Mutation hset(BytesView k, const std::vector<maps::FieldValue>& fields) {
    const Dot d = dot();
    return run(maps::set(replica, k, fields, d, hlc()));
  }
  Mutation hdel(BytesView k, const std::vector<BytesView>& fields) {
    const Dot d = dot();
    return run(maps::remove(replica, k, fields, d, hlc()));
  }
  Mutation hadd(BytesView k, BytesView field, int64_t n) {
    const Dot d = dot();
    return run(maps::add(replica, k, field, n, d, hlc()));
  }
  Mutation set_with_context(BytesView k, BytesView v, const NamedContext& named) {
    const Dot d = dot();
    return run(strings::set_with_context(replica, k, v, named, d, hlc()));
  }
  // With a deadline for what it writes.
  Mutation dated(Result<Mutation> found, uint64_t until_ms) {
    REQUIRE(found);
    crdt::date(replica, *found->delta, until_ms, false);
    return run(std::move(found));
  }
  Mutation expire(BytesView k, uint64_t until_ms) {
    const Dot d = dot();
    return run(crdt::set_deadline(replica, k, until_ms, d, hlc()));
  }
  bool take(const Mutation& from) { return replica.apply(*from.delta); }

  std::map<Bytes, Bytes> fields(BytesView k) {
    const Result<maps::Fields> page = maps::fields(replica, k, {}, 1000, 1 << 20);
    REQUIRE(page);
    return {page->fields.begin(), page->fields.end()};
  }
  Bytes get(BytesView k) { return strings::read(replica, k)->value; }
  std::vector<Bytes> siblings(BytesView k) {
    std::vector<Bytes> out;
    for (const Sibling& s : crdt::inspect(replica, k, 0).siblings) out.push_back(s.value);
    return out;
  }
  std::vector<Bytes> journal(BytesView k) {
    std::vector<Bytes> out;
    for (const Sibling& s : crdt::inspect(replica, k, 0).journal) out.push_back(s.value);
    return out;
  }
  // What a client that reads siblings names.
  NamedContext named(BytesView k) {
    NamedContext out;
    const Inspection all = crdt::inspect(replica, k, 0);
    for (const Sibling& s : all.siblings) out.dots.push_back({s.dot, std::nullopt, 0});
    for (const RunningTotal& t : all.totals)
      if (!t.sum.empty()) out.dots.push_back({t.dot, t.started, std::stoll(t.sum)});
    return out;
  }
  // Everything that this replica holds, to compare byte for byte.
  Bytes everything() const {
    Bytes out = replica.encode_state();
    for (const auto& [key, row] : rows.rows) out += key + row;
    return out;
  }

  MapRows rows;
  Actor actor;
  uint64_t counter = 0;
  Replica replica;
};

// A complete exchange, in chunks of about that size. Answers how many.
inline size_t exchange(Site& from, Site& to, size_t bytes_max = 1 << 16) {
  const Replica::Scan scan = from.replica.begin_scan();
  to.replica.begin_pull(scan.clock);
  Bytes cursor;
  for (size_t chunks = 1;; ++chunks) {
    const Replica::Chunk chunk = from.replica.scan(scan.number, cursor, bytes_max);
    const Result<bool> last = to.replica.receive(cursor, chunk);
    REQUIRE(last);
    cursor = chunk.next;
    if (!*last) continue;
    from.replica.end_scan(scan.number);
    return chunks;
  }
}

}  // namespace atolldb::crdt

#include "region/core/replica/partial_expiry.h"

#include <catch2/catch.hpp>

#include "tests/crdt/key_writer.h"

namespace atolldb::region {

TEST_CASE("partial expiry: only the last row of a large hash has TTLs, the feed finds each", "[region]") {
  crdt::KeyWriter eu(1), us(2), ap(3);
  std::map<crdt::RowName, Bytes> names;
  for (int i = 0; i < 2'100; ++i) names[crdt::field_row(std::to_string(i))] = std::to_string(i);
  const auto set = [](crdt::KeyWriter& region, BytesView field, uint64_t until_ms) {
    return region.write(crdt::maps::set(region.replica, "k", {{field, "v"}}, region.next(), region.stamp()),
                        until_ms);
  };
  for (const auto& [row, field] : names) set(eu, field, crdt::kNever);
  const auto& [last_row, last_field] = *names.rbegin();
  eu.replica.apply(set(us, last_field, 1'000));
  eu.replica.apply(set(ap, last_field, 2'000));
  eu.replica.set_time(1'500);
  const crdt::KeyState key(eu.replica, "k", crdt::KeyState::to_read);
  CHECK(find_partial_expiry(key, 999).changes_key);
  CHECK_FALSE(find_partial_expiry(key, 1'000).changes_key);
  CHECK(find_partial_expiry(key, 999).next_ms == 2'000);
  CHECK(find_expiry_of_rows(key, {last_row}).next_ms == 2'000);
}

}  // namespace atolldb::region

// The settings of databases in topology files and revisions.

#include "topology/databases.h"

#include <catch2/catch.hpp>
#include <map>

#include "tests/topology/small_topology.h"
#include "topology/change.h"
#include "topology/format.h"
#include "topology/reverts.h"

namespace atolldb::topology {
namespace {

Result<Topology> with_database(const std::string& lines) {
  return parse(std::string(testing::kSmall) + "\n[[database]]\n" + lines + "\n", "small.toml");
}

TEST_CASE("databases: sizes have the units of redis.conf, and are printed without rounding", "[topology]") {
  const std::map<std::string, uint64_t> sizes{
      {"20GiB", 20ULL << 30}, {"2gb", 2ULL << 30}, {" 1.5 GB ", 3ULL << 29}, {"512m", 512'000'000},
      {"4Gi", 4ULL << 30},    {"65537", 65'537},   {"64kb", 65'536},         {"1024TiB", 1ULL << 50}};
  const Placement placement{{}, 1};
  for (const auto& [text, bytes] : sizes) {
    CHECK(*parse_cache_size(text, placement, 0) == bytes);
    CHECK(*parse_cache_size(exact_size(bytes), placement, 0) == bytes);
  }
  for (const char* text : {"", "GiB", "-1gb", "1,5gb", "1.2.3gb", "1e9", "2 gigs", "50%", "inf", "65535",
                           "1025TiB", "99999999999999999999999"})
    CHECK_FALSE(parse_cache_size(text, placement, 0));
}

TEST_CASE("databases: each partition of a spread database needs a share", "[topology]") {
  const Placement placement{{}, 256, true, kUsualWholeDatabases};
  CHECK(parse_cache_size("1MiB", placement, 1));
  CHECK(parse_cache_size("16MiB", placement, 0));
  CHECK_THAT(parse_cache_size("16m", placement, 0).error().message,
             Catch::Contains("at least 16MiB") && Catch::Contains("256 partitions"));
}

TEST_CASE("databases: sections are sorted, formatted, hashed and compared", "[topology]") {
  const Topology plain = *with_database("number = 3\ndeletes_win = false");
  const Topology file =
      *with_database("number = 2\ndeletes_win = true\n[[database]]\nnumber = 0\ncache_bytes_max = '2gb'");
  CHECK(plain.databases.empty());
  CHECK(file.databases == std::vector<DatabaseSettings>{{0, 2ULL << 30, true}, {2, 0, true}});
  CHECK(parse(format(file), "again.toml")->databases == file.databases);
  CHECK(file.file_hash() != plain.file_hash());
  CHECK(change_of(plain, file).done == std::vector<std::string>{"database 0: cache of 2GiB, was plain",
                                                                "database 2: deletes win, was plain"});
}

TEST_CASE("databases: a wrong section is refused with its cause", "[topology]") {
  const std::map<std::string, std::string> causes{
      {"deletes_win = true", "number"},
      {"number = 16\ndeletes_win = true", "0 to 15"},
      {"number = 1", "no setting"},
      {"number = 1\ncache_bytes_max = 20", "counts bytes"},
      {"number = 1\ncache_bytes_max = true", "a size such as"},
      {"number = 1\ncache_bytes_max = '2 gigs'", "units"},
      {"number = 1\ncache_bytes_max = '2gb'\ndeletes_win = false", "always win"},
      {"number = 1\ncache_bytes_max = '2gb'\nevict = 'lfu'", "only keys with a TTL"},
      {"number = 1\ndeletes_win = true\nevict = 'volatile'", "without cache_bytes_max"},
      {"number = 1\ndeletes_win = true\n[[database]]\nnumber = 1", "second time"}};
  for (const auto& [lines, cause] : causes)
    CHECK_THAT(with_database(lines).error().message, Catch::Contains(cause));
}

TEST_CASE("databases: an older program that skips the settings is told from an operator", "[topology]") {
  Revision now{*parse(testing::kSmall, "small.toml")};
  const auto apply = [](Revision next, uint64_t gibibytes) {
    const Topology before = next.file;
    ++next.number;
    set_database(next.file.databases, {1, gibibytes << 30});
    note_replaced(before, next);
    return next;
  };
  for (const uint64_t size : {1U, 0U, 1U, 2U, 1U}) {
    now = apply(now, size);
    Revision skipped = now;
    skipped.file.databases.clear();
    CHECK(drops_databases_unknowingly(now, apply(skipped, 0)) == (size != 0));
    CHECK_FALSE(drops_databases_unknowingly(now, apply(now, 0)));
  }
}

TEST_CASE("databases: the eviction policy is written only if set, and no older program drops it",
          "[topology]") {
  const Topology all = *with_database("number = 1\ncache_bytes_max = '2gb'\nevict = 'allkeys'");
  const Revision now{*with_database("number = 1\ncache_bytes_max = '2gb'\nevict = 'volatile'")};
  CHECK_THAT(format(all), !Catch::Contains("evict"));
  CHECK(parse(format(now.file), "again.toml")->spares_keys_without_ttl(1));
  Revision next{all};
  next.number = now.number + 1;
  CHECK(drops_databases_unknowingly(now, next));
  note_replaced(now.file, next);
  CHECK_FALSE(drops_databases_unknowingly(now, next));
}

}  // namespace
}  // namespace atolldb::topology

// Commands that go through many keys or fields, against a node that has them at the hashes that the test
// wants.

#include <map>
#include <set>

#include "crdt/base/big_endian.h"
#include "tests/crdt/evenness.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

using region::Op;
using region::Request;
using region::Response;

// Answers as region/core/operations/read_keys.cc and map_operations.cc do, with pages of `page` items.
struct Store : Fixture {
  explicit Store(uint32_t partitions) { node.placement.partitions = partitions; }

  uint64_t first_hash(uint64_t partition) const {
    return static_cast<uint64_t>(((Uint128{partition} << 64) + node.placement.partitions - 1) /
                                 node.placement.partitions);
  }

  Response keys(const Request& request) const {
    Response out;
    uint64_t from = request.args.empty() ? 0 : read_big_endian(request.args[0]);
    const auto partition = static_cast<uint64_t>((Uint128{from} * node.placement.partitions) >> 64);
    if (from - first_hash(partition) < 1u << 16) from = first_hash(partition);
    const bool last = partition + 1 == node.placement.partitions;
    const uint64_t end = last ? 0 : first_hash(partition + 1);
    for (auto at = items.lower_bound(from); at != items.end() && (last || at->first < end); ++at) {
      if (out.values.size() == 2 * page) {
        append_big_endian(out.value, at->first);
        return out;
      }
      out.values.insert(out.values.end(), {at->second, "string"});
    }
    if (!last) append_big_endian(out.value, ((end + 0xffff) >> 16) << 16);
    return out;
  }

  Response fields(const Request& request) const {
    Response out;
    auto at = request.args.empty() ? items.begin()
                                   : items.upper_bound(read_big_endian(request.args[0].substr(0, 8)));
    for (; at != items.end(); ++at) {
      if (out.values.size() == 2 * page) {
        append_big_endian(out.value, std::prev(at)->first);
        out.value += Bytes(8, '\xff');
        return out;
      }
      out.values.insert(out.values.end(), {at->second, "v"});
    }
    return out;
  }

  // The reply, and how many questions it took.
  Bytes call(const std::vector<Bytes>& words) {
    send(words);
    for (questions = 0; !asked.empty(); ++questions) {
      const auto one = next();
      answer(one, one.request.op == Op::keys ? keys(one.request) : fields(one.request));
    }
    return output();
  }

  std::map<uint64_t, Bytes> items;  // by hash
  size_t page = 512;
  int questions = 0;
};

std::vector<Bytes> bulks(BytesView reply) {
  std::vector<Bytes> out;
  for (size_t at = reply.find('$'); at != BytesView::npos; at = reply.find('$', at)) {
    const size_t begin = reply.find('\n', at) + 1;
    const size_t size = std::stoul(Bytes(reply.substr(at + 1, begin - at - 3)));
    out.emplace_back(reply.substr(begin, size));
    at = begin + size;
  }
  return out;
}

TEST_CASE("RESP SCAN: a small store, all of it in one call", "[resp]") {
  Store store(256);
  for (uint64_t i = 0; i < 8; ++i) store.items[i << 61] = std::to_string(i);
  for (const char* count : {"10", "1000"}) {
    const auto found = bulks(store.call({"SCAN", "0", "COUNT", count}));
    CHECK(found == std::vector<Bytes>{"0", "0", "1", "2", "3", "4", "5", "6", "7"});
  }
  CHECK(bulks(store.call({"SCAN", "0", "MATCH", "7"})) == std::vector<Bytes>{"0", "7"});
  CHECK(bulks(store.call({"SCAN", "-1"})).front() == "0");
  CHECK(store.call({"DBSIZE"}) == ":8\r\n");
}

TEST_CASE("RESP SCAN: any COUNT and any number of partitions, each key once and no page empty", "[resp]") {
  for (const uint32_t partitions : {1u, 3u, 256u, 1000u}) {
    Store store(partitions);
    store.page = 20;
    Prng prng(partitions);
    for (int i = 0; i < 3000; ++i) store.items[prng.next()] = std::to_string(i);
    for (const char* count : {"1", "10", "700", "100000"}) {
      std::map<Bytes, int> seen;
      Bytes cursor = "0";
      do {
        const auto found = bulks(store.call({"SCAN", cursor, "COUNT", count}));
        REQUIRE((found.size() > 1 || found.front() == "0"));
        cursor = found.front();
        for (size_t i = 1; i < found.size(); ++i) ++seen[found[i]];
      } while (cursor != "0");
      CHECK(seen.size() == store.items.size());
      CHECK(std::all_of(seen.begin(), seen.end(), [](const auto& one) { return one.second == 1; }));
    }
  }
}

TEST_CASE("RESP SCAN: nothing matches, a call looks at so many keys and ends", "[resp][G9]") {
  Store store(256);
  Prng prng(1);
  for (int i = 0; i < 100'000; ++i) store.items[prng.next()] = std::to_string(i);
  const auto found = bulks(store.call({"SCAN", "0", "MATCH", "x"}));
  REQUIRE(found.size() == 1);
  CHECK(found.front() != "0");
  CHECK(store.questions < 10);
}

TEST_CASE("RESP at random: few keys or fields, each as likely as any other whatever the hashes are",
          "[resp]") {
  constexpr int kDraws = 2000;
  for (const std::vector<Bytes>& words :
       std::vector<std::vector<Bytes>>{{"RANDOMKEY"}, {"HRANDFIELD", "k"}}) {
    Store store(256);
    store.items = {{uint64_t{1} << 62, "a"}, {(uint64_t{1} << 62) + 1, "b"}, {UINT64_MAX, "c"}};
    std::map<Bytes, int> counts;
    for (int i = 0; i < kDraws; ++i) ++counts[bulks(store.call(words)).front()];
    INFO(words.front());
    CHECK(is_even(counts, 3));
  }
}

// Neighbours are drawn from there, and the gaps in front of a thousand of them differ by some percent.
TEST_CASE("RESP at random: many keys or fields, each tenth of them is met as often as the others", "[resp]") {
  constexpr int kDraws = 2000, kTenths = 10;
  for (const std::vector<Bytes>& words :
       std::vector<std::vector<Bytes>>{{"RANDOMKEY"}, {"HRANDFIELD", "k"}}) {
    Store store(16);
    Prng prng(7);
    for (int i = 0; i < 5000; ++i) store.items[prng.next()];
    for (int place = 0; auto& [hash, name] : store.items) {
      name = std::to_string(place / 500) + ":" + std::to_string(place);
      ++place;
    }
    std::map<Bytes, int> counts;
    for (int i = 0; i < kDraws; ++i) ++counts[bulks(store.call(words)).front().substr(0, 1)];
    INFO(words.front());
    CHECK(is_even(counts, kTenths));
  }
}

TEST_CASE("RESP HSCAN: cursors are below 2^53, and each field comes once", "[resp]") {
  Store store(1);
  store.page = 100;
  Prng prng(3);
  for (int i = 0; i < 2200; ++i) store.items[prng.next()] = std::to_string(i);
  std::map<Bytes, int> seen;
  Bytes cursor = "0";
  do {
    const auto found = bulks(store.call({"HSCAN", "k", cursor}));
    cursor = found.front();
    REQUIRE(std::stoull(cursor) < uint64_t{1} << 53);
    for (size_t i = 1; i < found.size(); i += 2) ++seen[found[i]];
  } while (cursor != "0");
  CHECK(seen.size() == store.items.size());
  CHECK(std::all_of(seen.begin(), seen.end(), [](const auto& one) { return one.second == 1; }));
}

// Answers the reads of sets, and counts the members that are read or looked up.
struct Sets : Fixture {
  Response read(const Request& request) {
    const std::set<Bytes>& set = sets[Bytes(request.key.bytes())];
    Response out;
    if (request.op == Op::scard) out.number = static_cast<int64_t>(set.size());
    if (request.op == Op::smismember)
      for (const Bytes& member : request.args) out.values.emplace_back(set.contains(member) ? "1" : "0");
    if (request.op == Op::smembers) {
      auto at = request.args.empty() ? set.begin() : set.upper_bound(request.args[0]);
      while (at != set.end() && out.values.size() < 1000) out.values.push_back(*at++);
      if (at != set.end()) out.value = out.values.back();
    }
    touched += out.values.size();
    return out;
  }
  std::set<Bytes> call(const std::vector<Bytes>& words) {
    touched = 0;
    for (send(words); !asked.empty();) {
      const auto one = next();
      answer(one, read(one.request));
    }
    const std::vector<Bytes> members = bulks(output());
    return {members.begin(), members.end()};
  }

  std::map<Bytes, std::set<Bytes>> sets;
  size_t touched = 0;
};

std::set<Bytes> multiples(int of, int below) {
  std::set<Bytes> out;
  for (int i = 0; i < below; i += of) out.insert(std::to_string(i));
  return out;
}

TEST_CASE("RESP SINTER and SDIFF: one set is large, they cost what the small one costs", "[resp]") {
  Sets store;
  store.sets = {{"small", {"1", "2", "none"}}, {"large", multiples(1, 20'000)}};
  CHECK(store.call({"SINTER", "large", "small"}) == std::set<Bytes>{"1", "2"});
  CHECK(store.touched == 6);
  CHECK(store.call({"SDIFF", "small", "large"}) == std::set<Bytes>{"none"});
  CHECK(store.touched == 6);
  CHECK(store.call({"SINTER", "large", "absent"}).empty());
  CHECK(store.touched == 0);
}

TEST_CASE("RESP SINTER and SDIFF: sets are read or looked up in portions, the result is the same", "[resp]") {
  Sets store;
  store.sets = {{"2", multiples(2, 30'000)}, {"5", multiples(5, 30'000)}, {"11", multiples(11, 30'000)}};
  CHECK(store.call({"SINTER", "2", "11"}) == multiples(22, 30'000));
  CHECK(store.call({"SINTER", "2", "5", "11"}) == multiples(110, 30'000));
  std::set<Bytes> rest = multiples(11, 30'000);
  std::erase_if(rest,
                [](const Bytes& member) { return std::stoi(member) % 2 == 0 || std::stoi(member) % 5 == 0; });
  CHECK(store.call({"SDIFF", "11", "5", "2"}) == rest);
  CHECK(store.call({"SDIFF", "11", "2", "5"}) == rest);
}

}  // namespace
}  // namespace atolldb::resp

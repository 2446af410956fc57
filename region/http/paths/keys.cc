// GET /v1/keys: a page of the region's keys. Keys are stored in the order of their hashes, so a search for a
// prefix has to pass all keys. One call passes a bounded number of them, and may find none.

#include <algorithm>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "crdt/base/big_endian.h"
#include "region/http/paths/console.h"
#include "region/http/protocol/encoding.h"

namespace atolldb::http {
namespace {

constexpr int64_t kKeysLimitDefault = 100, kKeysLimitMax = 1000;
constexpr int kKeyPagesMax = 256;
// A node's page has up to 512 keys, so a call that stops here has passed no more than 10,000.
constexpr size_t kKeysPassedEnough = 10'000 - 512;

// Keys are spread evenly over the hashes, so a cursor tells which share of the keys lies before it. The keys
// of a whole database lie in one of `parts` equal ranges.
double share_before(BytesView cursor, uint64_t parts) {
  return cursor.size() == sizeof(uint64_t)
             ? static_cast<double>((read_big_endian(cursor) * parts) >> 32) / 0x1p32
             : 1;
}

}  // namespace

Answer list_keys(const Exchange& exchange) {
  using nlohmann::json;
  const auto& query = exchange.target.query;
  const auto limit = number(exchange.target, "limit", 1, kKeysLimitMax, kKeysLimitDefault);
  if (!limit) return invalid(limit.error().message);
  const auto wanted = query.find("prefix");
  const BytesView prefix = wanted == query.end() ? BytesView() : BytesView(wanted->second);
  Bytes cursor;
  if (const auto given = query.find("cursor"); given != query.end()) {
    cursor = base64_decoded(given->second).value_or("");
    if (cursor.size() != sizeof(uint64_t))
      return invalid("found another cursor, expected the cursor of the previous page");
  }
  const Placement placement = exchange.door.placement();
  const uint8_t database = exchange.common.key.database();
  const bool is_whole = placement.is_whole(database);
  if (is_whole && cursor.empty())
    append_big_endian(cursor, placement.first_hash(raw(placement.partition_of_whole(database))));
  const auto hash_of_key = [&](BytesView key) { return placement.place({key, database}).hash; };
  json keys = json::array();
  region::Response reads;
  size_t passed = 0;
  for (int pages = 0; pages < kKeyPagesMax; ++pages) {
    region::Request request = exchange.request(region::Op::keys);
    if (!cursor.empty()) request.args = {cursor};
    region::Response page = exchange.door.ask(std::move(request));
    if (failed(page)) return failure(page);
    for (size_t i = 0; i + 1 < page.values.size(); i += 2) {
      // A page of a whole database would exceed a small limit by far, so the response ends inside the page.
      if (is_whole && keys.size() >= static_cast<size_t>(*limit) &&
          hash_of_key(page.values[i]) > hash_of_key(page.values[i - 2])) {
        page.value.clear();
        append_big_endian(page.value, hash_of_key(page.values[i]));
        break;
      }
      if (page.values[i].starts_with(prefix))
        keys.push_back({{"key", json_of(BytesView(page.values[i]))}, {"type", page.values[i + 1]}});
    }
    passed += std::max(page.values.size() / 2, static_cast<size_t>(page.number >> kDatabases));
    reads.stale = reads.stale || page.stale;
    cursor = std::move(page.value);
    if (!cursor.empty() && !placement.may_hold(placement.partition_of(read_big_endian(cursor)), database))
      cursor.clear();
    if (cursor.empty() || passed >= kKeysPassedEnough || keys.size() >= static_cast<size_t>(*limit)) break;
  }
  return marked(json_answer({{"keys", keys},
                             {"cursor", cursor.empty() ? json() : json(base64(cursor))},
                             {"searched", share_before(cursor, is_whole ? placement.partitions : 1)}}),
                reads);
}

}  // namespace atolldb::http

// GET /v1/changes lists the partitions, and GET /v1/changes/{partition} returns a page of one partition's
// feed (docs/reference/changes.md). The node keeps no state: each call resumes a PartitionReader from its
// cursor.

#include <array>

#include "region/http/protocol/exchange.h"
#include "region/http/protocol/names.h"
#include "region/services/feed/events.h"
#include "region/services/feed/piece_json.h"

namespace atolldb::http {
namespace {

// A call ends with the first step that has changes or is complete, or else after this many steps.
constexpr int kFeedStepsMax = 32;

BytesView text_parameter(const Target& target, const char* name) {
  const auto found = target.query.find(name);
  return found == target.query.end() ? BytesView() : BytesView(found->second);
}

// Unlike the paths of keys, the feed selects all databases by default.
std::optional<uint8_t> feed_database(const Exchange& exchange) {
  if (!exchange.target.query.contains("database")) return std::nullopt;
  return exchange.common.key.database();
}

// The key tells the coordinator whether the reader takes strings in pieces.
Result<Key> feed_routing_key(const Placement& placement, BytesView segment, bool pieces) {
  const int64_t wanted = integer(segment).value_or(-1);
  const PartitionId partition{static_cast<uint16_t>(wanted)};
  const std::optional<uint8_t> database = placement.first_database_in(partition);
  if (wanted < 0 || wanted >= placement.partitions || !database)
    return {Errc::invalid, "found another partition, expected one of those that GET /v1/changes lists"};
  for (uint64_t attempt = 0;; ++attempt)
    if (Key key((pieces ? "atoll:feedf:" : "atoll:feed:") + std::to_string(attempt), *database);
        placement.partition_of_key(key) == partition)
      return key;
}

Result<region::PartitionReader> resume_feed(const Exchange& exchange) {
  const Target& target = exchange.target;
  const Placement placement = exchange.door.placement();
  const auto pieces = flag(target, "pieces");
  if (!pieces) return pieces.error();
  const auto key = feed_routing_key(placement, target.path.back(), *pieces);
  if (!key) return key.error();
  const auto limit = number(target, "limit", 1, region::kChangesMax, region::kChangesMax);
  if (!limit) return limit.error();
  const auto names_only = flag(target, "names_only"), from_now = flag(target, "from_now");
  if (!names_only || !from_now) return names_only ? from_now.error() : names_only.error();
  region::PartitionReader reader(exchange.door.cluster_digest(), placement.partition_of_key(*key), *key,
                                 {.prefix = Bytes(text_parameter(target, "prefix")),
                                  .database = feed_database(exchange),
                                  .names_only = *names_only,
                                  .starts_now = *from_now,
                                  .resumes_resets = true,
                                  .page_size = static_cast<uint32_t>(*limit)});
  const auto position = region::token_from_text(text_parameter(target, "cursor"));
  if (!position) return {Errc::invalid, "found a damaged cursor, expected the cursor of the previous page"};
  if (Status resumed = reader.resume(*position); !resumed) return resumed.error();
  return reader;
}

Answer get_feed_page(const Exchange& exchange) {
  auto reader = resume_feed(exchange);
  if (!reader) return invalid(reader.error().message);
  std::string body;
  region::JsonObject page(body);
  page.open("events") += '[';
  region::FeedStep last;
  for (int steps = 0; steps < kFeedStepsMax && !last.complete && last.changes.empty(); ++steps) {
    Request request = reader->request({});
    request.session = false;
    request.by_user = true;
    request.deadline_ms = exchange.common.deadline_ms;
    request.on_behind = exchange.common.on_behind;
    const Response response = exchange.door.ask(std::move(request));
    if (failed(response)) return failure(response);
    auto received = reader->receive(response, {});
    if (!received) return failure(500, name_of(received.error().code), received.error().message);
    if (const std::optional<Error>& trouble = reader->trouble())
      return failure(503, name_of(trouble->code),
                     trouble->message + ": try again, or leave out the cursor to get a reset");
    last = std::move(*received).value_or(region::FeedStep());
    region::append_events(body, last, ',');
  }
  if (body.back() == ',') body.pop_back();
  body += ']';
  page.text("cursor", region::token_text(reader->position())).flag("complete", last.complete).close();
  return content("application/json", std::move(body));
}

Answer list_feed_partitions(const Exchange& exchange) {
  const Placement placement = exchange.door.placement();
  const std::optional<uint8_t> database = feed_database(exchange);
  std::vector<uint32_t> partitions;
  for (uint32_t partition = 0; partition < placement.partitions; ++partition)
    if (region::has_feed(placement, PartitionId{static_cast<uint16_t>(partition)}, database))
      partitions.push_back(partition);
  std::string body;
  region::JsonObject list(body);
  region::append_json_array(list.open("partitions"), partitions,
                            [&body](uint32_t partition) { body += std::to_string(partition); });
  list.close();
  return content("application/json", std::move(body));
}

constexpr std::array<const char*, 6> kFeedParameters{"cursor",     "from_now", "limit",
                                                     "names_only", "pieces",   "prefix"};
constexpr Path::Method kFeedListMethods[] = {{"GET", list_feed_partitions, {}}};
constexpr Path::Method kFeedPageMethods[] = {{"GET", get_feed_page, kFeedParameters}};
constexpr Path kFeedPaths[] = {{"/v1/changes", kFeedListMethods},
                               {"/v1/changes/{partition}", kFeedPageMethods}};

}  // namespace

std::span<const Path> feed_paths() { return kFeedPaths; }

}  // namespace atolldb::http

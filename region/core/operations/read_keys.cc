#include <algorithm>
#include <functional>
#include <numeric>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/ensure.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/extent_string.h"
#include "crdt/rows/row_key.h"
#include "crdt/types/registers/register.h"
#include "region/core/operations/checked_write.h"
#include "region/core/operations/count_keys.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"
#include "region/request/arguments.h"
#include "region/request/request_backup.h"
#include "region/request/request_own_keys.h"

namespace atolldb::region {

namespace {

// A page ends after kPageKeys keys, counted by key_weight(), or when it has visited as many rows as the node
// allows. Looking a key up counts as visiting kRowsOfLookUp rows.
constexpr size_t kPageKeys = 512, kRowsOfLookUp = 16;
constexpr size_t kNameBytesOfRow = 128;  // A page reports this many bytes of long keys as one visited row.
// Once a key's type is known, the walk jumps to the next key after this many further rows.
constexpr size_t kPassedRowsMax = 4;

Bytes encode_place(uint64_t hash) {
  Bytes out;
  append_big_endian(out, hash);
  return out;
}

// Returns the first cursor position in the next partition, or nothing if this partition is the last.
std::optional<uint64_t> behind(const Placement& placement, PartitionId partition) {
  const uint64_t next = raw(partition) + uint64_t{1};
  if (next >= placement.partitions) return std::nullopt;
  return (placement.first_hash(static_cast<uint32_t>(next)) + kCursorStep - 1) / kCursorStep * kCursorStep;
}

uint64_t hash_of(BytesView row_key) {
  return read_big_endian(row_key.substr(sizeof(uint16_t), sizeof(uint64_t)));
}

// Lists one page of the existing keys of a partition, in the order of their hashes. Keys with the same cursor
// position are always on the same page, so no key is on two pages.
class KeyPage {
 public:
  using Visitor = std::function<void(KeyView, crdt::Type)>;
  KeyPage(const NodeState& node, Partition& partition, const Visitor& visit)
      : node_(node), partition_(partition), visit_(visit) {}

  // Returns the hash at which the next page begins, or nothing after the last page of the last partition.
  std::optional<uint64_t> walk(uint64_t from, size_t rows_max) {
    const uint64_t first = node_.topology.placement.first_hash(raw(partition_.id));
    listed_until_ = from / kCursorStep;
    if (from - first < kCursorStep) from = first;
    const Bytes end = crdt::partition_end(partition_.id);
    steps_.left = rows_max;
    at_ = crdt::key_prefix({partition_.id, from}, {});
    while (!at_.empty()) {
      const Bytes begin = std::exchange(at_, {});
      partition_.rows().walk(
          begin, end, [this](BytesView row_key, BytesView row) { return look(row_key, row); }, steps_,
          storage::Detail::summaries);
      passed_ = rows_max - steps_.left + name_bytes_ / kNameBytesOfRow;
      if (next_) return next_;
      if (steps_.stopped_at.empty() || steps_.stopped_at >= end) continue;
      // The steps can run out within a key. The next page has to begin behind all keys of this page.
      const uint64_t hash = hash_of(steps_.stopped_at);
      if (hash / kCursorStep > listed_until_) return hash;
      at_ = std::exchange(steps_.stopped_at, {});
      if (told_ && at_.starts_with(prefix_)) {
        at_ = crdt::key_end(prefix_);  // Without steps, the walk stops at the next entry.
      } else {
        steps_.left = node_.host.walked_max;
        rows_max += steps_.left;
      }
    }
    return behind(node_.topology.placement, partition_.id);
  }
  size_t passed() const { return passed_; }
  void limit(uint8_t database, size_t keys) {
    limited_database_ = database;
    keys_left_ = keys;
  }

 private:
  bool look(BytesView row_key, BytesView row) {
    const auto parts = crdt::parse_row_key(row_key);
    ensure(parts.has_value(), "the store holds row keys");
    if (BytesView(prefix_) != parts->prefix) {
      if ((keys_ >= kPageKeys || keys_left_ == 0) && parts->place.hash / kCursorStep != hash_ / kCursorStep) {
        next_ = parts->place.hash;
        return false;
      }
      prefix_ = parts->prefix;
      hash_ = parts->place.hash;
      told_ = false;
      passed_rows_ = 0;
    }
    if (told_) {
      if (++passed_rows_ < kPassedRowsMax) return true;
      at_ = crdt::key_end(prefix_);
      return false;
    }
    examine(*parts, row);
    return true;
  }

  // Visits the row's key if this row shows that the key exists.
  void examine(const crdt::RowKeyParts& parts, BytesView row) {
    std::optional<crdt::Type> type = partition_.data().type_by(parts, row);
    told_ = !type || *type != crdt::Type::none;
    if (!told_) return;
    KeyView key = parts.key;
    std::optional<Key> long_key;
    if (crdt::is_of_long_key(prefix_)) {
      long_key = crdt::find_key(partition_.rows(), prefix_);
      if (!long_key) return;
      key = *long_key;
      name_bytes_ += key.size();
      keys_ += key_weight(key) - 1;
    }
    if (!type) {
      type = partition_.data().type(key);
      steps_.left -= std::min(steps_.left, kRowsOfLookUp);
    }
    if (*type == crdt::Type::none || is_own(key) || is_unmarked_record(partition_.data(), key)) return;
    ++keys_;
    if (key.database() == limited_database_ && keys_left_ > 0) --keys_left_;
    listed_until_ = std::max(listed_until_, hash_ / kCursorStep);
    visit_(key, *type);
  }

  const NodeState& node_;
  Partition& partition_;
  const Visitor& visit_;
  uint8_t limited_database_ = 0;
  size_t keys_left_ = kPageKeys;  // of that database
  storage::Steps steps_;
  Bytes at_;                      // the row key at which the walk continues after a jump
  std::optional<uint64_t> next_;  // the hash at which the next page begins, once this page is full
  uint64_t listed_until_ = 0;  // the cursor position of the last listed key, or else of the page's beginning
  size_t keys_ = 0, passed_ = 0, name_bytes_ = 0;
  // These fields describe the key that the walk is visiting.
  Bytes prefix_;
  uint64_t hash_ = 0;
  bool told_ = false;
  size_t passed_rows_ = 0;
};

Response page_of(const NodeState& node, Partition& partition, uint64_t from, uint8_t database,
                 size_t keys_max) {
  Response response;
  const KeyPage::Visitor visit = [&](KeyView key, crdt::Type type) {
    response.number |= int64_t{1} << key.database();
    if (key.database() != database) return;
    response.values.emplace_back(key.bytes());
    response.values.emplace_back(name_of(type));
  };
  KeyPage page(node, partition, visit);
  if (keys_max > 0) page.limit(database, keys_max);
  const auto next = page.walk(from, node.host.walked_max);
  response.number |= static_cast<int64_t>(page.passed()) << kDatabases;
  if (next) response.value = encode_place(*next);
  return response;
}

// Returns the only page of a partition that is counted, or nothing if its keys have to be listed.
std::optional<Response> counted_page(const NodeState& node, Partition& partition, uint64_t from,
                                     uint8_t database) {
  const Placement& placement = node.topology.placement;
  if (from - placement.first_hash(raw(partition.id)) >= kCursorStep) return std::nullopt;
  const std::optional<PartitionKeys> counted = count_keys(node, partition, database);
  if (!counted || counted->keys > UINT32_MAX) return std::nullopt;
  const std::optional<uint64_t> next = behind(placement, partition.id);
  return Response{.found = true,
                  .value = next ? encode_place(*next) : Bytes(),
                  .number = static_cast<int64_t>(counted->rows) << kDatabases,
                  .hidden = static_cast<uint32_t>(counted->keys)};
}

// The estimated keys of one partition.
struct KeySample {
  Partition* partition = nullptr;
  KeyCounts counts{};
  size_t rows = 0;
  bool is_exact = false, has_whole_database = false;

  uint64_t total() const { return std::reduce(counts.begin(), counts.end()); }
};

KeySample sample_keys(const NodeState& node, Partition& partition, size_t rows_max) {
  const Placement& placement = node.topology.placement;
  KeySample sample{&partition};
  const KeyPage::Visitor visit = [&](KeyView key, crdt::Type) {
    ++sample.counts[key.database()];
    if (placement.is_whole(key.database())) sample.has_whole_database = true;
  };
  if (partition.data().dated()) partition.tell_time();
  const uint64_t from = placement.first_hash(raw(partition.id));
  KeyPage page(node, partition, visit);
  const auto next = page.walk(from, rows_max);
  sample.rows = page.passed();
  sample.is_exact = !next || next == behind(placement, partition.id);
  if (next && !sample.is_exact)
    for (uint64_t& count : sample.counts)
      count = static_cast<uint64_t>(Uint128{count} * (UINT64_MAX / placement.partitions) / (*next - from));
  return sample;
}

// Takes a small sample of each partition. The errors of equal partitions cancel out, so only those with a
// whole database or a large hash tag get a second, larger sample.
std::vector<KeySample> sample_partitions(const NodeState& node, const Partitions& partitions) {
  constexpr size_t kRowsMin = 16, kRowsOfAllMin = 256 * kRowsMin, kLargeFactor = 4;
  const size_t rows_max = std::max(node.host.walked_max, kRowsOfAllMin);
  std::vector<KeySample> samples;
  size_t rows = 0;
  uint64_t keys = 0;
  for (const auto& [id, partition] : partitions) {
    if (!partition->is_member() || partition->data().is_half_merged()) continue;
    samples.push_back(sample_keys(node, *partition, std::max(kRowsMin, kRowsOfAllMin / partitions.size())));
    if (!samples.back().has_whole_database) keys += samples.back().total();
    rows += samples.back().rows;
    if (rows > rows_max) break;
  }
  std::vector<KeySample*> large;
  for (KeySample& one : samples)
    if (!one.is_exact &&
        (one.has_whole_database || one.total() == 0 || one.total() * samples.size() > kLargeFactor * keys))
      large.push_back(&one);
  for (KeySample* one : large)
    if (rows_max / large.size() > one->rows)
      *one = sample_keys(node, *one->partition, rows_max / large.size());
  return samples;
}

KeyCounts estimate_by_slots(const NodeState& node, const Partitions& partitions) {
  const Placement& placement = node.topology.placement;
  const std::vector<KeySample> samples = sample_partitions(node, partitions);
  KeyCounts counts{};
  for (uint8_t database = 0; database < kDatabases; ++database) {
    uint64_t keys = 0, sampled = 0;
    for (const KeySample& one : samples) {
      keys += one.counts[database];
      if (placement.may_hold(one.partition->id, database)) ++sampled;
    }
    if (placement.is_whole(database))
      counts[database] = sampled > 0 ? keys : kUnknownKeyCount;
    else if (sampled > 0)
      counts[database] = (keys * placement.partitions + sampled / 2) / sampled;
  }
  return counts;
}

}  // namespace

KeyCounts estimate_keys(const NodeState& node, const Partitions& partitions) {
  if (node.topology.placement.by_slots) return estimate_by_slots(node, partitions);
  KeyCounts found{};
  uint64_t keys = 0;
  size_t rows_left = node.host.walked_max;
  Uint128 looked_at = 0;  // how many of the 2^64 hashes the sample covers
  const KeyPage::Visitor visit = [&](KeyView key, crdt::Type) {
    ++found[key.database()];
    ++keys;
  };
  for (const auto& [id, partition] : partitions) {
    if (!partition->is_member()) continue;  // The partition is moving to or from this node.
    if (partition->data().is_half_merged()) continue;
    if (partition->data().dated()) partition->tell_time();
    const uint64_t from = node.topology.placement.first_hash(raw(id));
    KeyPage page(node, *partition, visit);
    looked_at += page.walk(from, rows_left).value_or(0) - from;  // 0 stands for 2^64, the end of all hashes.
    rows_left -= std::min(rows_left, page.passed());
    if (keys >= kPageKeys || rows_left == 0) break;
  }
  // If the sample is the whole of the only partition, its size has wrapped to 0, and the counts are exact.
  if (looked_at == 0) return found;
  for (uint64_t& count : found)
    count = static_cast<uint64_t>(((static_cast<Uint128>(count) << 64) + looked_at / 2) / looked_at);
  return found;
}

Result<uint64_t> place_of(const Request& request) {
  if (request.args.empty()) return uint64_t{0};
  const bool longer = has_trait(request.op, op_table::kLongCursor);
  const size_t size = request.args[0].size();
  if (request.args.size() > (longer ? 2 : 1) || size < sizeof(uint64_t) ||
      (size > sizeof(uint64_t) && !longer))
    return {Errc::invalid, "a place among the keys has 8 bytes"};
  return read_big_endian(BytesView(request.args[0]).substr(0, sizeof(uint64_t)));
}

Result<Response> read_keys(const NodeState& node, Partition& partition, const Request& request) {
  const auto from = place_of(request);
  if (!from) return from.error();
  std::optional<crdt::ReadTime::Rewound> any_time;
  if (arg::WithExpired::of(request)) any_time.emplace(partition.data().read_time());
  if (arg::MayCount::of(request) && !any_time)
    if (auto page = counted_page(node, partition, *from, request.key.database())) return std::move(*page);
  return page_of(node, partition, *from, request.key.database(), arg::PageKeys::of(request));
}

namespace {
BytesView type_to_copy(const crdt::Replica& data, KeyView name, crdt::Type type) {
  if (type == crdt::Type::map || type == crdt::Type::stream) return kCopiedInPieces;
  if (type != crdt::Type::string) return name_of(type);
  const crdt::KeyState key(data, name, crdt::KeyState::to_describe);
  if (crdt::dumped_type(key) == crdt::Type::extents) return kCopiedInPieces;
  const crdt::Register shown = crdt::register_of(key);
  const bool is_sum = shown.totals > 0 || (shown.winner != nullptr && shown.winner->is_copied_sum);
  return is_sum ? kCopiedSum : name_of(type);
}
}  // namespace

Response read_type(crdt::Replica& data, const Request& request) {
  Response response;
  std::optional<crdt::KeyState> dated;
  if (data.dated() && crdt::check_key(request.key))
    dated.emplace(data, request.key, crdt::KeyState::to_describe);
  const crdt::Type type = dated ? dated->type() : data.type(request.key);
  response.found = type != crdt::Type::none;
  if (response.found) response.value = name_of(type);
  if (response.found && !request.args.empty() && request.args.front() == kCopiedInPieces)
    response.value = type_to_copy(data, request.key, type);
  const uint64_t until_ms = dated ? dated->deadline() : crdt::kNever;
  if (until_ms == crdt::kNever) return response;
  response.number = data.ttl_ms(until_ms);
  response.values.push_back(
      std::to_string(arg::StoredTimes::of(request) ? until_ms : data.lead().to_real(until_ms)));
  return response;
}

}  // namespace atolldb::region

#include "storage/tables/lmdb_step_fetch.h"

#include <algorithm>
#include <mutex>
#include <optional>
#include <vector>

#include "crdt/base/big_endian.h"
#include "storage/tables/lmdb_touch.h"

namespace atolldb::storage {
namespace {

// Consecutive steps may overlap, so only the last slices of a step may be cold.
constexpr uint64_t kSlicesOfStep = 4 * kFetchThreads, kSlicesMax = 2 * kSlicesOfStep;
constexpr size_t kRowsOfSliceMin = 4;
// A listing of keys jumps to the next key after a few rows.
constexpr size_t kListedRowsOfKey = 8;
constexpr size_t kPartitionBytes = kKeyHeadBytes - sizeof(uint64_t);

bool lists_keys(const ScanStep& step) { return step.bytes == 0; }

uint16_t partition_in(BytesView key) {
  return static_cast<uint16_t>(read_big_endian(key.substr(0, kPartitionBytes)));
}

uint64_t hash_in(BytesView key) {
  Bytes hash(key.substr(std::min(key.size(), kPartitionBytes), sizeof(uint64_t)));
  hash.resize(sizeof(uint64_t), '\0');
  return read_big_endian(hash);
}

// Returns how many hashes of the first key's partition lie between the keys.
uint64_t hashes_between(BytesView from, BytesView to) {
  if (to <= from || from.size() < kPartitionBytes) return 0;
  return (to.starts_with(from.substr(0, kPartitionBytes)) ? hash_in(to) : UINT64_MAX) - hash_in(from);
}

Bytes key_after_hashes(BytesView from, uint64_t hashes) {
  Bytes key(from.substr(0, kPartitionBytes));
  append_big_endian(key, hash_in(from) + hashes);
  return key;
}

// Walks over the leaves of ranges in one read transaction, and requests the large values on its way.
class LeafWalk {
 public:
  LeafWalk(const LmdbScanSource& source, const ScanStep& step)
      : lock_(source.mapped), txn_(source.env), step_(step) {}

  struct Amount {
    size_t rows = 0, bytes = 0;
  };
  static bool reaches_limit(const Amount& amount, const ScanStep& step) {
    return amount.rows >= step.rows || (!lists_keys(step) && amount.bytes >= step.bytes);
  }

  // Adds the rows to `amount`. Returns the key at which a limit has stopped the walk. That row is fetched
  // too, because a scan's visitor gets the row's value before it can decline it.
  std::optional<BytesView> walk(MDB_dbi table, BytesView from, BytesView to, Amount& amount) {
    RowChecks checks(common_key_head(from, to));
    pass_rows_before(table, from, checks);
    BytesView head;
    size_t rows_of_key = 0;
    bool is_needed = true;
    std::optional<BytesView> stop;
    for (int rc = txn_.seek(table, from); rc == 0;) {
      const BytesView stored = txn_.key();
      if (stored.size() > kChunkNumberBytes && chunk_of(stored) == 0) {
        const BytesView key = stored.substr(0, stored.size() - kChunkNumberBytes);
        rows_of_key = head == key.substr(0, kKeyHeadBytes) ? rows_of_key + 1 : 1;
        head = key.substr(0, kKeyHeadBytes);
        const bool counts = !lists_keys(step_) || rows_of_key == 1;
        if (key >= to || stop) {
          pass_neighbour(checks);
          txn_.next();
          break;
        }
        if (counts && reaches_limit(amount, step_)) stop = key;
        if (lists_keys(step_) && rows_of_key == kListedRowsOfKey) {
          rc = skip_key(table, head, checks);
          continue;
        }
        amount.rows += counts && !stop ? 1 : 0;
        amount.bytes += key.size();
        is_needed = !lists_keys(step_) || !has_summary();
      }
      if (stored.size() > kChunkNumberBytes && chunk_of(stored) != kSummaryChunk) {
        amount.bytes += txn_.data().size() - std::min(txn_.data().size(), kRowHeadBytes);
        if (is_needed) request(txn_.data());
      }
      rc = txn_.next();
    }
    return stop;
  }

  void await_values() const {
    for (const BytesView value : values_) await_value(value);
  }

 private:
  bool has_summary() const { return find_summary(txn_.cursor(), txn_.key(), txn_.data()).has_value(); }

  // A value that directly follows its key lies in the leaf, which is in memory now.
  void request(BytesView value) {
    if (value.data() == txn_.key().data() + txn_.key().size()) return;
    request_value(value);
    values_.push_back(value);
  }

  // A scan looks at two entries on each side of its range, and may verify the nearer ones.
  void pass_neighbour(RowChecks& checks) {
    if (checks.is_worth_verifying(txn_.key(), txn_.data()) && !has_summary()) request(txn_.data());
  }
  void pass_rows_before(MDB_dbi table, BytesView key, RowChecks& checks) {
    if (txn_.seek_before(table, key) != 0) return;
    pass_neighbour(checks);
    txn_.previous();
  }
  int skip_key(MDB_dbi table, BytesView head, RowChecks& checks) {
    const Bytes end = Bytes(head).append(2, '\xff');
    if (txn_.key() >= end) return txn_.next();
    pass_rows_before(table, end, checks);
    return txn_.seek(table, end);
  }

  const std::shared_lock<MapLock> lock_;
  ReadTxn txn_;
  const ScanStep& step_;
  std::vector<BytesView> values_;
};

class LmdbStepFetch final : public StepFetch {
 public:
  LmdbStepFetch(const LmdbScanSource& source, std::shared_ptr<const SideFilters> sides, ScanStep&& step)
      : source_(source),
        table_(step.is_meta ? source.tables.meta() : source.tables.rows()),
        sides_(step.is_meta ? nullptr : std::move(sides)),
        step_(std::move(step)) {
    for (const Batch::Range& range : step_.ranges) plan(range);
    if (parts_.size() == 1) parts_.clear();  // The last pass is as fast.
  }

  size_t parts() const override { return parts_.size(); }

  // The threads take the parts in order, so they stop soon after the step's limit.
  void read_parts() override {
    for (size_t number = next_part_++; number < parts_.size(); number = next_part_++) {
      if (LeafWalk::reaches_limit({rows_, bytes_}, step_)) return;
      const Part& part = parts_[number];
      const LeafWalk::Amount before{rows_, bytes_};
      LeafWalk::Amount amount = before;
      LeafWalk(source_, step_).walk(part.table, part.range.from, part.range.to, amount);
      if (part.table != table_) continue;
      rows_ += amount.rows - before.rows;
      bytes_ += amount.bytes - before.bytes;
    }
  }

  // The rows of side trees and memtables count toward the scan's limits, so the scan ends no later than this.
  void finish() override {
    LeafWalk walk(source_, step_);
    LeafWalk::Amount amount;
    for (const auto& [from, to] : step_.ranges) {
      const LeafWalk::Amount before = amount;
      const std::optional<BytesView> stop = walk.walk(table_, from, to, amount);
      const BytesView end = stop.value_or(to);
      for (SideSet left = sides_in(from, to); left != 0;) {
        LeafWalk::Amount of_side = before;
        walk.walk(source_.tables.sides[take_side(left)], from, end, of_side);
      }
      // The end of a partition lies far behind the partition's last hash, and says nothing of its density.
      if (!step_.is_meta && (stop || hash_in(from) + hashes_between(from, to) < UINT64_MAX))
        source_.densities.note(partition_in(from), hashes_between(from, end), amount.rows - before.rows,
                               amount.bytes - before.bytes);
      if (stop) break;
    }
    walk.await_values();
  }

 private:
  struct Part {
    MDB_dbi table;
    Batch::Range range;
  };

  SideSet sides_in(BytesView from, BytesView to) const {
    return sides_ ? sides_->candidates(common_key_head(from, to)) : 0;
  }

  // Adds the parts of a range, unless the earlier ranges are expected to fill the step twice.
  void plan(const Batch::Range& range) {
    if (slices_ >= kSlicesMax) return;
    const uint64_t hashes = step_.is_meta ? 0 : hashes_between(range.from, range.to);
    const uint64_t span = hashes == 0 ? 0 : source_.densities.span_of(partition_in(range.from), step_);
    const uint64_t width = span / std::clamp<uint64_t>(step_.rows / kRowsOfSliceMin, 1, kSlicesOfStep);
    const Bytes end = width > 0 && span < hashes ? key_after_hashes(range.from, span) : range.to;
    if (hashes == 0 || width > 0)
      for (SideSet left = sides_in(range.from, range.to); left != 0;)
        parts_.push_back({source_.tables.sides[take_side(left)], {range.from, end}});
    Bytes from = range.from;
    for (uint64_t left = hashes; width > 0 && left > width; left -= width) {
      parts_.push_back({table_, {from, key_after_hashes(from, width)}});
      from = parts_.back().range.to;
      if (++slices_ >= kSlicesMax) return;
    }
    parts_.push_back({table_, {std::move(from), range.to}});
  }

  const LmdbScanSource source_;
  const MDB_dbi table_;
  const std::shared_ptr<const SideFilters> sides_;
  const ScanStep step_;
  std::vector<Part> parts_;
  size_t slices_ = 0;
  std::atomic<size_t> next_part_{0}, rows_{0}, bytes_{0};
};

}  // namespace

uint64_t RowDensities::span_of(uint16_t partition, const ScanStep& step) const {
  constexpr float kSpanMax = 0x1p63F;
  const Density& own = of_partitions_[partition % of_partitions_.size()];
  const Density& density = own.span_of_row > 0 ? own : latest_;
  const float by_rows = density.span_of_row * static_cast<float>(step.rows);
  const float by_bytes = lists_keys(step) ? kSpanMax : density.span_of_byte * static_cast<float>(step.bytes);
  return static_cast<uint64_t>(std::min({by_rows, by_bytes, kSpanMax}));
}

void RowDensities::note(uint16_t partition, uint64_t span, size_t rows, size_t bytes) {
  if (span == 0 || rows < kRowsOfSliceMin) return;
  for (Density* density : {&of_partitions_[partition % of_partitions_.size()], &latest_}) {
    density->span_of_row = static_cast<float>(span) / static_cast<float>(rows);
    density->span_of_byte = static_cast<float>(span) / static_cast<float>(bytes);
  }
}

std::unique_ptr<StepFetch> fetch_from_lmdb(const LmdbScanSource& source,
                                           std::shared_ptr<const SideFilters> sides, ScanStep&& step) {
  return std::make_unique<LmdbStepFetch>(source, std::move(sides), std::move(step));
}

}  // namespace atolldb::storage

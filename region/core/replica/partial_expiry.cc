#include "region/core/replica/partial_expiry.h"

#include <algorithm>
#include <utility>

#include "crdt/replica/replica.h"
#include "crdt/rows/field_index.h"
#include "crdt/rows/field_parts.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::region {

namespace {

// This limits the exact examination. Of further rows only the own expiry times are read, and only when a time
// has come, not after each update.
constexpr size_t kExpiringRowsMax = 2'000, kExpiringBytesMax = 1U << 20;

// Collects the times at which the parts of one key expire.
class PartTimes {
 public:
  PartTimes(const crdt::KeyState& key, uint64_t after_ms, bool reads_all)
      : key_(key), data_(key.replica()), after_ms_(after_ms), reads_all_(reads_all) {}

  PartialExpiry read() {
    // The fields that gave a hash its expiry time may have ended before the other fields.
    if (key_.type() == crdt::Type::none) return {.changes_key = key_.has_item_rows() && !fields().empty()};
    read_value();
    if (key_.has_value()) return std::move(found_);
    for (const crdt::Timer& timer : key_.lifetimes().timers()) note_of_key(timer.until_ms);
    // An expired collection of an earlier type may have hidden the present one.
    for (const crdt::Collection& one : crdt::kCollections)
      if (one.type <= key_.type()) read_items(one.tag);
    if (key_.type() >= crdt::Type::map && !fields().empty()) read_fields();
    return std::move(found_);
  }
  PartialExpiry read(const std::vector<crdt::RowName>& rows) {
    std::vector<uint64_t> times;
    for (const crdt::RowName& name : rows)
      if (crdt::is_item(name.tag)) add_times(name.tag, key_.stored(name), &Expiry::until_ms, times);
    for (const uint64_t at_ms : times) note(at_ms);
    found_.rows_read = rows.size();
    return std::move(found_);
  }
  bool has_expired_part() const { return has_expired_part_; }

 private:
  using Expiry = crdt::Lifetimes::Expiry;

  crdt::FieldIndex fields() const { return {data_.rows(), key_.prefix()}; }
  uint64_t latest_field_end_ms() const {
    return fields().absent(data_.time()).value_or(crdt::FieldIndex::Absent()).latest_ms;
  }

  // Returns whether the time has passed without the reader's knowledge.
  bool note(uint64_t at_ms) {
    if (at_ms > data_.time()) {
      found_.next_ms = std::min(found_.next_ms, at_ms);
      return false;
    }
    has_expired_part_ = true;
    return at_ms > after_ms_;
  }
  void note_of_key(uint64_t at_ms) { found_.changes_key |= note(at_ms); }

  void add_times(crdt::RowTag tag, const crdt::Row& row, uint64_t Expiry::*which,
                 std::vector<uint64_t>& times) const {
    for (const crdt::Live& l : row.live) {
      const Expiry expiry = key_.lifetimes().expiry_of(tag, row, l);
      times.push_back(expiry.*which);
      if (expiry.expired_sum) times.push_back(expiry.expired_sum_ms);
      for (const crdt::EarlierSum& sum : l.earlier)
        times.push_back(sum.by_field_ttl ? crdt::field_deadline(row, l, sum) : sum.until_ms);
      // A timer may have extended an earlier sum.
      if (!l.earlier.empty())
        for (const crdt::Timer& timer : key_.lifetimes().timers()) times.push_back(timer.until_ms);
    }
  }

  void read_value() {
    const size_t parts = key_.string().live.size() + key_.totals().size();
    const bool has_collections = key_.has_item_rows() && !(key_.has_value() && key_.hidden_types().empty() &&
                                                           key_.has_items(crdt::RowTag::extent));
    if (!key_.altered() && parts <= (has_collections ? 0 : 1)) return;
    std::vector<uint64_t> times;
    add_times(crdt::RowTag::string, key_.stored_string(), &Expiry::until_ms, times);
    for (const crdt::HeldRow& total : key_.totals())
      add_times(crdt::RowTag::total, key_.stored(total.name), &Expiry::until_ms, times);
    found_.rows_read += parts;
    // The reader knows when the last part expires.
    if (!has_collections) std::erase(times, std::ranges::max(times));
    for (const uint64_t at_ms : times) note_of_key(at_ms);
  }

  // A value ends with a timer, or at its own time unless a timer extends it. The renewal time makes the
  // stand-in skip earlier timers, which may not reach the real value.
  void note_own_time(crdt::RowTag tag, uint64_t own_ms) {
    if (own_ms <= after_ms_ || own_ms > data_.time()) return note_of_key(own_ms);
    if (found_.changes_key) return;
    const crdt::Live stand_in{.dot = {{}, 1}, .until_ms = own_ms, .renewed_ms = own_ms - 1};
    note_of_key(key_.lifetimes().expiry_of(tag, {}, stand_in).until_ms);
  }
  void note_own_times(const crdt::RowName& name, BytesView bytes) {
    if (!crdt::is_dated(bytes)) return;
    if (const uint64_t lone_ms = crdt::lone_deadline_of(bytes); lone_ms != 0)
      return note_own_time(name.tag, lone_ms);
    for (const crdt::Row row = crdt::decode_stored(name, bytes); const crdt::Live& l : row.live) {
      l.superseded ? note_of_key(l.until_ms) : note_own_time(name.tag, l.until_ms);
      for (const crdt::EarlierSum& sum : l.earlier) note_of_key(sum.until_ms);
    }
  }

  // A collection has a count unless items may have expired apart from its timers.
  void read_items(crdt::RowTag tag) {
    if (data_.counts().count(data_, key_.prefix(), tag)) return;
    std::vector<std::pair<crdt::RowName, Bytes>> rows;
    size_t bytes_read = 0;
    // While a timer extends every own time since `after_ms_`, further rows can end only with a timer.
    const auto extends_own_times = [this](const crdt::Timer& timer) {
      return timer.of_items && !timer.is_closed() && key_.lifetimes().is_in_force(timer) &&
             timer.since.wall_ms() <= after_ms_;
    };
    const bool goes_on = reads_all_ && std::ranges::none_of(key_.lifetimes().timers(), extends_own_times);
    key_.walk_stored(tag, [&](BytesView row_key, BytesView bytes) {
      ++found_.rows_read;
      if (rows.size() >= kExpiringRowsMax || bytes_read >= kExpiringBytesMax) {
        note_own_times(crdt::name_in(row_key), bytes);
        found_.has_unread_rows = !reads_all_;
        return goes_on;
      }
      rows.emplace_back(crdt::name_in(row_key), bytes);
      bytes_read += bytes.size();
      return true;
    });
    std::vector<uint64_t> times;
    for (const auto& [name, bytes] : rows)
      add_times(tag, crdt::decode_stored(name, bytes), &Expiry::of_key_ms, times);
    for (const uint64_t at_ms : times) note_of_key(at_ms);
  }

  void read_fields() {
    if (key_.type() != crdt::Type::map) return note_of_key(latest_field_end_ms());
    const bool has_ttl = !key_.lifetimes().timers().empty() || key_.deadline() != crdt::kNever;
    if (has_ttl || !key_.hidden_types().empty())
      note(fields().next_after(data_.time()).value_or(crdt::kNever));
    // An expired field may have decided the hash's expiry time. The report of any field carries the new time.
    if (has_ttl && latest_field_end_ms() > after_ms_)
      for (const crdt::RowId& id : fields().due(data_.time(), 1).value_or(std::vector<crdt::RowId>()))
        found_.fields.push_back({crdt::RowTag::field, id});
    const size_t rows_max = reads_all_ ? SIZE_MAX : kExpiringRowsMax;
    const auto ids = crdt::fields_expiring_in_parts(data_.rows(), key_.prefix(), data_.time(), rows_max);
    found_.has_unread_rows |= ids.size() >= rows_max;
    for (const crdt::RowId& id : ids) {
      const crdt::RowName name{crdt::RowTag::field, id};
      std::vector<uint64_t> times;
      add_times(name.tag, key_.stored(name), &Expiry::of_field_ms, times);
      bool has_changed = false;
      for (const uint64_t at_ms : times) has_changed |= note(at_ms);
      if (has_changed) found_.fields.push_back(name);
      ++found_.rows_read;
    }
  }

  const crdt::KeyState& key_;
  const crdt::Replica& data_;
  const uint64_t after_ms_;
  const bool reads_all_;
  PartialExpiry found_;
  bool has_expired_part_ = false;
};

}  // namespace

PartialExpiry find_partial_expiry(const crdt::KeyState& key, uint64_t after_ms) {
  return PartTimes(key, after_ms, true).read();
}

// The expiry index lists the first time of each row. It lacks later times, which matter once that has passed.
PartialExpiry find_unlisted_expiry(const crdt::KeyState& key) {
  const bool is_collection = key.type() > crdt::Type::string;
  if (!key.replica().dated() || (is_collection && !key.altered() && key.deadline() == crdt::kNever &&
                                 crdt::FieldIndex(key.replica().rows(), key.prefix()).empty()))
    return {};
  PartTimes times(key, key.replica().time(), false);
  PartialExpiry found = times.read();
  // Otherwise each refresh of a collection's TTL would add an entry.
  if (is_collection && !times.has_expired_part() && found.next_ms == key.deadline())
    found.next_ms = crdt::kNever;
  return found;
}

PartialExpiry find_expiry_of_rows(const crdt::KeyState& key, const std::vector<crdt::RowName>& rows) {
  return PartTimes(key, key.replica().time(), false).read(rows);
}

}  // namespace atolldb::region

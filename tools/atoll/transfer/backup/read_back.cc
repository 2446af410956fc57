#include "tools/atoll/transfer/backup/read_back.h"

#include <algorithm>
#include <span>
#include <unordered_map>
#include <utility>

#include "crdt/base/decimal.h"
#include "crdt/bits/sketch_inclusion.h"
#include "crdt/deltas/context_codec.h"
#include "crdt/types/streams/stream_items.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/backup/saved_number.h"
#include "tools/atoll/transfer/cluster/dump.h"
#include "tools/atoll/transfer/cluster/list_pieces.h"
#include "tools/atoll/transfer/cluster/plan.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kCheckedKeysMax = 1024, kCheckedItemsMax = 4096, kCheckedBytesMax = 8U << 20;
// A key that expires within this time may have expired already by its coordinator's clock.
constexpr uint64_t kExpiryMarginMs = 60'000;

// A stream's entry counts as present if any lane has its id with its fields.
uint64_t identity_of(const crdt::PieceItem& item, crdt::Piece::Kind kind) {
  crdt::RowId row{};
  const bool is_entry = kind == crdt::Piece::Kind::stream && !item.values.empty() &&
                        item.name.copy(row.data(), row.size()) == row.size() && crdt::streams::is_entry(row);
  if (!is_entry) return crdt::hash_of({}, item.name).low + static_cast<uint8_t>(kind);
  return crdt::hash_of(BytesView(item.name).substr(sizeof(crdt::streams::Lane)), item.values.front().value)
      .low;
}

}  // namespace

// Describes one saved value of an item.
struct ValueHashes {
  uint64_t name = 0, content = 0, end_ms = 0;
  bool is_shown = false;  // Its piece was not hidden.
  bool may_win = false;   // All values in front of it may have expired.
  bool has_item = false, is_found = false;
};

// Holds one key of the backup, and what has been read back so far. A key without items must be absent.
struct ReadBack::Check {
  Key key;
  Duty duty = Duty::content;
  crdt::Piece::Kind kind{};
  uint64_t first_expiry_ms = UINT64_MAX;  // of the key or a string's sibling
  std::vector<ValueHashes> items;
  std::unordered_map<uint64_t, SavedNumber> numbers;  // by the hashes of the items' names
  size_t bytes = 0;
  Bytes sketch;  // A saved HyperLogLog must be a part of the key's HyperLogLog.
  bool lacks_sketch = false;
  std::optional<crdt::ListVersion> list_version;

  bool exists = false, has_other_type = false, has_other_content = false, has_wrong_counter = false;
  bool is_replaced_list = false;  // A restore leaves such a list alone, as it does a newer string (rule 68).

  void note_values(const crdt::Piece& piece, const crdt::PieceItem& item, uint64_t expired_by_ms) {
    const uint64_t name = identity_of(item, piece.kind);
    const bool is_shown = piece.state == crdt::Piece::State::shown;
    bool may_win = is_shown || !piece.is_string() || first_expiry_ms <= expired_by_ms;
    for (size_t i = 0; i < item.value_count(); ++i) {
      const uint64_t end_ms = expiry_of(piece, item, i).end_ms();
      items.push_back({name, hash_of_value(piece, item, i, name), end_ms, is_shown, may_win});
      // HyperLogLogs unite as soon as one of them wins.
      if (piece.kind == crdt::Piece::Kind::string && first_expiry_ms <= expired_by_ms)
        items.back().is_found = crdt::is_sketch(item.values[i].value);
      may_win = may_win && end_ms <= expired_by_ms;
      if (piece.is_string()) first_expiry_ms = std::min(first_expiry_ms, end_ms);
    }
    if (piece.until_ms != 0) first_expiry_ms = std::min(first_expiry_ms, piece.until_ms);
  }

  void note_number(const crdt::PieceItem& item, uint64_t time_ms) {
    if (item.values.empty() || !Decimal::parse(item.values.front().value)) return;
    const crdt::PieceValue& value = item.values.front();
    auto totals = item.context.empty() ? crdt::NamedContext() : crdt::decode_context(item.context, key);
    const crdt::Hlc stamp = value.stamp != 0 ? crdt::Hlc{value.stamp} : crdt::Hlc::from_wall(time_ms);
    if (totals) numbers[identity_of(item, kind)] = {value.value, stamp, std::move(*totals)};
  }

  void compare_values(const crdt::Piece& held, const crdt::PieceItem& item, uint64_t name) {
    const std::span saved(std::ranges::lower_bound(items, name, {}, &ValueHashes::name),
                          std::ranges::upper_bound(items, name, {}, &ValueHashes::name));
    for (size_t i = 0; i < item.value_count(); ++i) {
      const uint64_t content = hash_of_value(held, item, i, name);
      const bool wins = i == 0 && held.state == crdt::Piece::State::shown;
      bool is_saved = false;
      for (ValueHashes& one : saved) {
        one.has_item = true;
        if (one.content == content && (one.may_win || !wins)) one.is_found = is_saved = true;
      }
      has_other_content = has_other_content || !is_saved;
    }
  }

  void compare(const crdt::Piece& held) {
    exists = true;
    for (const crdt::PieceItem& item : held.items) compare_values(held, item, identity_of(item, held.kind));
    if (held.state != crdt::Piece::State::shown) return;
    if (const auto shown = list_version_in(held); shown && shown != list_version) is_replaced_list = true;
    has_other_type = has_other_type || held.kind != kind;
    for (const crdt::PieceItem& item : held.items) {
      if (held.kind == crdt::Piece::Kind::string && !item.values.empty())
        lacks_sketch = crdt::adds_to_sketch(sketch, item.values.front().value);
      if (item.context.empty() || has_other_type) continue;
      const auto number = numbers.find(identity_of(item, kind));
      const std::optional<crdt::Row> counter = region::decode_counter(item.context);
      has_wrong_counter |= number != numbers.end() && counter && number->second.is_wrong_in(*counter);
    }
  }

  bool has_all_items(uint64_t expired_by_ms) const {
    return std::ranges::all_of(items, [&](const ValueHashes& one) {
      return one.has_item || !one.is_shown || one.end_ms <= expired_by_ms;
    });
  }

  bool has_all_values(uint64_t expired_by_ms) const {
    return std::ranges::all_of(
        items, [&](const ValueHashes& one) { return one.is_found || one.end_ms <= expired_by_ms; });
  }

  bool is_equal(uint64_t expired_by_ms) const {
    return !has_other_content && !has_wrong_counter && has_all_values(expired_by_ms);
  }

  bool fails_duty(uint64_t expired_by_ms) const {
    if (items.empty()) return exists;
    if ((has_wrong_counter || lacks_sketch) && first_expiry_ms > expired_by_ms) return true;
    if (duty == Duty::nothing) return false;
    if (!exists) return !has_all_values(expired_by_ms);
    if (duty == Duty::content)
      return first_expiry_ms > expired_by_ms ? !is_equal(expired_by_ms) : !has_all_values(expired_by_ms);
    if (kind == crdt::Piece::Kind::extents) return false;  // A restore leaves another string alone.
    return !has_other_type && !is_replaced_list && !has_all_items(expired_by_ms);
  }
};

bool ReadBack::Partition::has_lost_keys() const {
  if (!updates_before || !updates_after) return false;
  const auto of_others = static_cast<int64_t>(*updates_after - *updates_before - own_updates);
  return of_others < static_cast<int64_t>(failed_groups);
}

ReadBack::ReadBack(const Cluster& cluster, Selection selection)
    : cluster_(cluster),
      selection_(std::move(selection)),
      routing_keys_(own_routing_keys(cluster, false, true)),
      calls_(cluster.client()),
      partitions_(routing_keys_.size()) {}

Status ReadBack::begin() { return count_updates(&Partition::updates_before); }

void ReadBack::note_update(KeyView key) { ++partitions_[index_of(key)].own_updates; }

// The pages select no key, and are as short as possible.
Status ReadBack::count_updates(std::optional<uint64_t> Partition::*into) {
  const region::DumpQuery query{.prefix = (selection_.prefix + "\xff\x01no key").substr(0, kKeyBytesMax),
                                .page_keys = 1};
  for (size_t i = 0; i < partitions_.size(); ++i) {
    if (Status ran = calls_.run_until_at_most(kCheckedKeysMax); !ran) return ran;
    read_page(i, query, [this, i, into](region::DumpPage&& page) {
      partitions_[i].*into = page.updates;
      return ok();
    });
  }
  return calls_.run_until_at_most(0);
}

// A timestamp that is further ahead than the earlier ones may include a new lead, which expires no key.
Status ReadBack::note_time_of_node(uint64_t stamp_ms) {
  constexpr uint64_t kJitterMs = 1'000;
  const uint64_t now_ms = wall_now_ms();
  if (stamp_ms > now_ms + lead_ms_ + nodes_ahead_ms_ + kJitterMs) {
    const auto time = cluster_.ask_time();
    if (!time) return time.error();
    lead_ms_ = time->lead_ms;
  }
  nodes_ahead_ms_ = std::max(nodes_ahead_ms_, stamp_ms - std::min(stamp_ms, now_ms + lead_ms_));
  return ok();
}

uint64_t ReadBack::expiry_horizon_ms() const { return wall_now_ms() + nodes_ahead_ms_ + kExpiryMarginMs; }

void ReadBack::read_page(size_t partition, const region::DumpQuery& query,
                         std::function<Status(region::DumpPage&&)> then) {
  region::Request request = region::dump_request(routing_keys_[partition], query);
  request.deadline_ms = cluster_.retry_limit_ms();
  auto take = [this, partition, then = std::move(then)](region::Response&& response) -> Status {
    if (response.outcome != region::Outcome::done) {
      return dump_failure(cluster_, selection_, partition, response);
    }
    if (Status noted = note_time_of_node(response.stamp_ms); !noted) return noted;
    auto page = region::dump_page_of(response);
    return page ? then(std::move(*page)) : page.error();
  };
  calls_.start(std::move(request), cluster_.region().id, std::move(take));
}

void ReadBack::expect(const crdt::Piece& piece, Duty duty) {
  if (!next_) {
    next_ = std::make_shared<Check>(Check{piece.key, duty, piece.kind});
    next_->bytes = piece.key.size();
  }
  const bool is_shown = piece.state == crdt::Piece::State::shown;
  const uint64_t expired_by_ms = expiry_horizon_ms();
  if (is_shown && !next_->list_version) next_->list_version = list_version_in(piece);
  for (const crdt::PieceItem& item : piece.items) {
    next_->note_values(piece, item, expired_by_ms);
    next_->bytes += item.name.size() + value_bytes(item);
    if (!is_shown || expiry_of(piece, item, 0).end_ms() <= expired_by_ms) continue;
    if (summed_[piece.key.database()] && duty != Duty::content && piece.kind < crdt::Piece::Kind::list)
      next_->note_number(item, sums_time_ms_);
    if (duty == Duty::items && piece.kind == crdt::Piece::Kind::string &&
        crdt::is_sketch(item.values.front().value))
      next_->sketch = item.values.front().value;
  }
}

Status ReadBack::expect_deleted(KeyView key) {
  next_ = std::make_shared<Check>(Check{Key(key)});
  return end_key();
}

Status ReadBack::end_key() {
  const CheckPointer check = std::exchange(next_, nullptr);
  if (!check) return ok();
  std::ranges::sort(check->items, {}, &ValueHashes::name);
  const auto has_room = [&] {
    return keys_ == 0 || (keys_ < kCheckedKeysMax && items_ + check->items.size() <= kCheckedItemsMax &&
                          bytes_ + check->bytes <= kCheckedBytesMax);
  };
  if (Status ran = calls_.run_until(has_room); !ran) return ran;
  ++keys_;
  items_ += check->items.size();
  bytes_ += check->bytes;
  read(check, region::dump_cursor_at(cluster_.topology().placement, check->key));
  return ok();
}

void ReadBack::read(const CheckPointer& check, Bytes cursor) {
  const Key& key = check->key;
  read_page(index_of(key), {std::move(cursor), key.bytes(), key.database(), 1, !check->numbers.empty()},
            [this, check](region::DumpPage&& page) {
              for (const crdt::Piece& piece : page.pieces)
                if (piece.key == check->key && piece.is_restorable()) check->compare(piece);
              const auto next = region::split_dump_cursor(page.next);
              if (!next || next->second.empty() || next->first != KeyView(check->key)) return judge(*check);
              read(check, std::move(page.next));
              return ok();
            });
}

// Groups beyond the bound are not counted, which makes the check more lenient.
void ReadBack::note_failed(KeyView key) {
  constexpr size_t kFailedGroupsMax = 16'384;
  const Placement& placement = cluster_.topology().placement;
  Partition& partition = partitions_[index_of(key)];
  const KeyView group = placement.group_of(key);
  if (!placement.by_slots ||
      (partition.group_hashes.size() < kFailedGroupsMax &&
       partition.group_hashes.insert(crdt::hash_of({}, group.bytes()).low + group.database()).second))
    ++partition.failed_groups;
}

Status ReadBack::judge(const Check& check) {
  --keys_;
  items_ -= check.items.size();
  bytes_ -= check.bytes;
  const uint64_t expired_by_ms = expiry_horizon_ms();
  if (check.fails_duty(expired_by_ms)) {
    if (!check.exists && evictions_.ask(check.key.database())) {
      ++counts_.evicted;
      return ok();
    }
    note_failed(check.key);
    return failed_.add_key(check.key);
  }
  if (check.is_equal(check.exists ? expired_by_ms : 0)) {
    ++counts_.equal;
  } else if (!check.exists) {
    ++counts_.expired;
  } else {
    ++counts_.different;
    return different_.add_key(check.key);
  }
  return ok();
}

Result<ReadBack::Counts> ReadBack::finish(const Namer& name) {
  Status status = calls_.run_until_at_most(0);
  if (status) status = count_updates(&Partition::updates_after);
  if (status)
    status = different_.drain_keys([&name](KeyView key) {
      name(Finding::different, key);
      return ok();
    });
  if (status)
    status = failed_.drain_keys([&](KeyView key) {
      const bool is_missing = partitions_[index_of(key)].has_lost_keys();
      ++(is_missing ? counts_.missing : counts_.changed);
      name(is_missing ? Finding::missing : Finding::changed, key);
      return ok();
    });
  if (!status) return status.error();
  return counts_;
}

}  // namespace atolldb::tools::backup

#include "tools/atoll/transfer/cluster/dump.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <random>
#include <utility>
#include <vector>

#include "region/request/request_backup.h"
#include "tools/atoll/connect/calls.h"
#include "tools/atoll/transfer/files/file.h"
#include "tools/atoll/transfer/files/patches.h"

namespace atolldb::tools::backup {
namespace {

// A large key or a partition is read again if its coordinator has lost the snapshot.
constexpr uint32_t kSnapshotAttemptsMax = 5;

// Yields the pages of all partitions in order. While the caller works on a page, the next page of that
// partition and the first pages of the following partitions are already in flight.
class Pages {
 public:
  Pages(const Cluster& cluster, const Selection& selection, Meter& meter, const DumpOptions& options)
      : cluster_(cluster),
        selection_(selection),
        meter_(meter),
        options_(options),
        calls_(cluster.client()),
        slots_(options.partitions_in_flight) {
    for (uint32_t ahead = 0; ahead < options_.partitions_in_flight; ++ahead) ask(partition_ + ahead, {});
  }

  bool at_end() const { return partition_ >= partitions(); }
  uint32_t partitions() const {
    return std::min(options_.end_partition, static_cast<uint32_t>(routing_keys_.size()));
  }
  Bytes token() && { return std::move(token_); }

  // Whether the next page comes from the same snapshot as this piece of the latest page.
  bool is_unfinished(const crdt::Piece& piece) const {
    return is_within_partition_ || (is_within_key_ && large_key_ == piece.key);
  }
  // Whether the pieces of the pages before `page`, the latest, can no longer become void.
  bool completes_earlier(const region::DumpPage& page) const {
    return page.pieces.empty() ? !is_within_partition_ && !is_within_key_
                               : !is_unfinished(page.pieces.front());
  }
  // Whether the latest page was empty because a key or partition begins again. Its earlier pieces are void.
  bool has_rewound() const { return has_rewound_; }
  // A partition's first snapshot may have expired while the partition before it was read, so one loss is
  // usual.
  bool is_repeating() const { return (is_within_key_ && attempts_ > 1) || lost_snapshots_ > 1; }

  // Requires: not at_end().
  Result<region::DumpPage> next() {
    std::optional<region::Response>& slot = slots_[partition_ % options_.partitions_in_flight];
    if (Status ran = calls_.run_until([&slot] { return slot.has_value(); }); !ran) return ran.error();
    const region::Response response = std::exchange(slot, std::nullopt).value_or(region::Response());
    if (is_within_partition_ && response.outcome != region::Outcome::done && response.code == Errc::not_found)
      return rewind_partition();
    if (response.outcome != region::Outcome::done)
      return dump_failure(cluster_, selection_, partition_, response);
    auto page = region::dump_page_of(response);
    if (!page) return page;
    if (is_within_partition_ && page->snapshot != snapshot_) return rewind_partition();
    auto joined = region::join_tokens(token_, response.token);
    if (!joined) return joined.error();
    token_ = std::move(*joined);
    has_rewound_ = must_rewind(*page);
    if (has_rewound_) {
      is_within_key_ = false;
      ask(partition_, region::dump_cursor_at(cluster_.topology().placement, large_key_));
      return region::DumpPage();
    }
    note_end_of(*page);
    if (page->pieces.empty()) meter_.advance(partition_, partitions());
    // The keys that the selection leaves out count toward the rate, too.
    if (!selection_.is_everything() && !page->next.empty())
      meter_.admit(options_.page_keys - std::min<size_t>(options_.page_keys, page->pieces.size()));
    if (page->next.empty())
      ask(partition_++ + options_.partitions_in_flight, {});
    else
      ask(partition_, page->next);
    return page;
  }

 private:
  Result<region::DumpPage> rewind_partition() {
    if (++lost_snapshots_ == kSnapshotAttemptsMax)
      return {Errc::unavailable,
              "cannot read partition " + std::to_string(partition_) +
                  " at one moment: its coordinator has lost the snapshot " + std::to_string(lost_snapshots_) +
                  " times, through failovers or a full disk; check `atoll status`, and try again"};
    has_rewound_ = true;
    is_within_partition_ = false;
    ask(partition_, {});
    return region::DumpPage();
  }

  bool must_rewind(const region::DumpPage& page) {
    if (!is_within_key_ || (page.snapshot == snapshot_ && snapshot_ != 0)) return false;
    const bool has_snapshots = page.snapshot != 0 || snapshot_ != 0;
    if (has_snapshots && attempts_ < kSnapshotAttemptsMax) {
      ++attempts_;
      return true;
    }
    if (!std::exchange(has_warned_, true))
      options_.warn("the key " + key_text(large_key_) +
                    " was read in several steps, so items that were added, moved or removed meanwhile may be "
                    "missing or doubled: " +
                    (has_snapshots
                         ? "its coordinator has lost the key's snapshot " + std::to_string(attempts_) +
                               " times, through failovers or a flood of changes"
                         : "its coordinator is older than version 0.5, and takes no snapshots"));
    return false;
  }

  void note_end_of(const region::DumpPage& page) {
    if (at_one_moment_) {
      snapshot_ = page.snapshot;
      is_within_partition_ = !page.next.empty();
      if (!is_within_partition_) lost_snapshots_ = 0;
      return;
    }
    // A page has no piece of the key at its cursor if the page has passed only expired fields.
    const auto cursor = region::split_dump_cursor(page.next);
    is_within_key_ = page.ends_within_key();
    if (!cursor || !is_within_key_) return;
    snapshot_ = page.snapshot;
    if (attempts_ > 0 && KeyView(large_key_) == cursor->first) return;
    large_key_ = Key(cursor->first);
    attempts_ = 1;
    has_warned_ = false;
  }

  void ask(uint32_t partition, Bytes cursor) {
    if (partition >= partitions()) return;
    region::Request request = region::dump_request(routing_keys_[partition],
                                                   {std::move(cursor), selection_.prefix, selection_.database,
                                                    options_.page_keys, false, at_one_moment_});
    request.session = true;
    request.deadline_ms = cluster_.retry_limit_ms();
    calls_.start(std::move(request), cluster_.region().id, [this, partition](region::Response&& response) {
      slots_[partition % options_.partitions_in_flight] = std::move(response);
      return ok();
    });
  }

  const Cluster& cluster_;
  const Selection& selection_;
  Meter& meter_;
  const DumpOptions& options_;
  const std::vector<Key> routing_keys_ = own_routing_keys(cluster_, options_.whole_strings, options_.exact);
  const bool at_one_moment_ = options_.keeps_groups && cluster_.topology().placement.by_slots;
  Calls calls_;
  std::vector<std::optional<region::Response>> slots_;
  uint32_t partition_ = options_.first_partition;
  Bytes token_;
  bool is_within_partition_ = false;  // The next page continues the snapshot of a partition.
  uint32_t lost_snapshots_ = 0;       // of that partition
  // The latest key that has taken several pages.
  Key large_key_;
  uint64_t snapshot_ = 0;
  uint32_t attempts_ = 0;
  bool is_within_key_ = false, has_rewound_ = false, has_warned_ = false;
};

// Turns pieces into lines. It holds one piece back, because only the next piece shows whether the key goes
// on.
class PieceJoiner {
 public:
  explicit PieceJoiner(const LineVisitor& visit) : visit_(visit) {}

  Status add(crdt::Piece&& piece) {
    const bool goes_on = held_ && held_->key == piece.key;
    if (Status visited = release(goes_on); !visited) return visited;
    if (!goes_on) has_content_ = false;
    if (piece.state == crdt::Piece::State::shown) fit_to_key(piece);
    held_ = std::move(piece);
    return ok();
  }
  Status release(bool more) {
    if (!held_) return ok();
    Line line{std::move(*held_), more};
    held_.reset();
    return visit_(std::move(line));
  }

 private:
  // Without a snapshot, a key may change between two pages. Its first piece decides its type and expiry time.
  void fit_to_key(crdt::Piece& piece) {
    if (!std::exchange(has_content_, true)) {
      kind_ = piece.kind;
      until_ms_ = piece.until_ms;
    } else if (piece.kind == kind_ && kind_ != crdt::Piece::Kind::string) {
      piece.until_ms = until_ms_;
    } else {
      piece.state = crdt::Piece::State::hidden;
    }
  }

  const LineVisitor& visit_;
  std::optional<crdt::Piece> held_;
  bool has_content_ = false;
  crdt::Piece::Kind kind_{};
  uint64_t until_ms_ = 0;
};

// Holds the pieces of the unfinished key or partition, and queues the finished pieces for the joiner. The
// caller can thus work on one partition while the nodes read the next partition.
class PieceQueue {
 public:
  PieceQueue(PieceJoiner& joiner, const std::string& spool_folder) : joiner_(joiner), spool_(spool_folder) {}

  // Requires: no piece is held.
  void add_finished(crdt::Piece&& piece) { finished_.push_back(std::move(piece)); }

  Status hold(crdt::Piece&& piece) {
    held_bytes_ += sizeof piece + piece.key.size();
    for (const crdt::PieceItem& item : piece.items) held_bytes_ += sizeof item + item_bytes(item);
    held_.push_back(std::move(piece));
    for (; held_bytes_ > kDecodedBytesMax && !held_.empty(); held_.pop_front())
      if (Status added = spool_.add(region::encode(held_.front())); !added) return added;
    return ok();
  }
  void drop_held() {
    held_.clear();
    spool_.clear();
    held_bytes_ = 0;
  }
  Status finish_held() {
    if (Status released = release(); !released) return released;
    finished_.swap(held_);
    held_bytes_ = 0;
    return spool_.drain([this](BytesView bytes) -> Status {
      auto piece = region::decode_piece(bytes);
      return piece ? joiner_.add(std::move(*piece)) : piece.error();
    });
  }

  // Passes up to `count` finished pieces to the joiner.
  Status release(size_t count = SIZE_MAX) {
    for (; count > 0 && !finished_.empty(); --count, finished_.pop_front())
      if (Status added = joiner_.add(std::move(finished_.front())); !added) return added;
    return ok();
  }

 private:
  // Beyond this size, all held pieces are in the spool.
  static constexpr size_t kDecodedBytesMax = 4U << 20;

  PieceJoiner& joiner_;
  std::deque<crdt::Piece> finished_, held_;
  Spool spool_;
  size_t held_bytes_ = 0;
};

}  // namespace

Error dump_failure(const Cluster& cluster, const Selection& selection, size_t partition,
                   const region::Response& response) {
  Error error = cluster.failure(response);
  if (error.code == Errc::version) return error;
  if (error.code == Errc::forbidden && !selection.several_prefixes.empty())
    return {error.code, "several prefixes are read in one pass over " + Selection{selection.prefix}.text() +
                            ", which this user may not read: authenticate with another --key, or run the "
                            "command once for each --prefix"};
  if (error.code == Errc::forbidden)
    return {error.code, "this user may not read " + Selection{selection.prefix}.text() +
                            ": authenticate with another --key, or select fewer keys with --prefix"};
  return {error.code, "cannot read partition " + std::to_string(partition) + " in region " +
                          cluster.region().name + ": " + error.message};
}

std::vector<Key> own_routing_keys(const Cluster& cluster, bool whole_strings, bool exact) {
  std::random_device random;
  return region::routing_keys(cluster.topology().placement, uint64_t{random()} << 31 ^ random(),
                              whole_strings, exact);
}

Result<Bytes> dump(const Cluster& cluster, const Selection& selection, Meter& meter, const LineVisitor& visit,
                   const DumpOptions& options) {
  Pages pages(cluster, selection, meter, options);
  PieceJoiner joiner(visit);
  PieceQueue queue(joiner, options.spool_folder);
  uint64_t held_keys = 0;
  std::optional<Key> counted_key;
  while (!pages.at_end()) {
    if (options.between_pages)
      if (Status done = options.between_pages(); !done) return done.error();
    auto page = pages.next();
    if (!page) return page.error();
    if (pages.has_rewound()) {
      queue.drop_held();
      meter.uncount_keys(std::exchange(held_keys, 0));
      counted_key.reset();
    }
    if (pages.completes_earlier(*page)) {
      if (Status finished = queue.finish_held(); !finished) return finished.error();
      held_keys = 0;
    }
    for (crdt::Piece& piece : page->pieces) {
      // A slow reader may be the reason why the snapshot was lost.
      if (!pages.is_repeating()) meter.admit(piece.items.size());
      meter.advance_to(piece.hash);
      if (!selection.has(piece.key)) continue;
      // A key counts when it is read, because a whole partition may be held back.
      if (counted_key != piece.key) {
        counted_key = piece.key;
        meter.count_key();
        if (pages.is_unfinished(piece)) ++held_keys;
      }
      if (!pages.is_unfinished(piece))
        queue.add_finished(std::move(piece));
      else if (Status held = queue.hold(std::move(piece)); !held)
        return held.error();
    }
    const bool overlaps = options.keeps_groups && !pages.at_end();
    if (Status released = queue.release(overlaps ? page->pieces.size() : SIZE_MAX); !released)
      return released.error();
  }
  if (Status released = joiner.release(false); !released) return released.error();
  meter.finish();
  return std::move(pages).token();
}

Result<bool> has_keys(const Cluster& cluster, const Selection& selection, Meter& meter) {
  const DumpOptions options;
  for (const Selection& part : selection.split_by_prefix())
    for (Pages pages(cluster, part, meter, options); !pages.at_end();) {
      const auto page = pages.next();
      if (!page) return page.error();
      for (const crdt::Piece& piece : page->pieces)
        if (piece.state == crdt::Piece::State::shown && part.has(piece.key)) return true;
    }
  return false;
}

}  // namespace atolldb::tools::backup

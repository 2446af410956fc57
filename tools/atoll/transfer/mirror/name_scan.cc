#include "tools/atoll/transfer/mirror/name_scan.h"

#include <algorithm>
#include <utility>

#include "crdt/base/big_endian.h"
#include "tools/atoll/connect/calls.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kNamePagesInFlight = 64, kNamesVisitedAtOnce = 500;

class NameScan {
 public:
  NameScan(const Cluster& cluster, const backup::Selection& selection)
      : cluster_(cluster), selection_(selection) {
    for (uint8_t database = 0; database < kDatabases; ++database)
      for (uint32_t partition = 0; selection.has_database(database) && partition < placement_.partitions;
           ++partition) {
        const uint64_t last =
            partition + 1 < placement_.partitions ? placement_.first_hash(partition + 1) - 1 : UINT64_MAX;
        if (placement_.may_hold(PartitionId{static_cast<uint16_t>(partition)}, database))
          unread_.push_back({database, placement_.first_hash(partition), last});
      }
  }

  Status run(const KeysVisitor& visit) {
    while (!unread_.empty() || in_flight_ > 0) {
      while (!unread_.empty() && in_flight_ < kNamePagesInFlight) ask(take_range());
      Status status = calls_.run_until_at_most(--in_flight_);
      if (status && keys_.size() >= kNamesVisitedAtOnce) status = visit(std::exchange(keys_, {}));
      if (!status) return status;
    }
    return visit(keys_);
  }

 private:
  struct Range {
    uint8_t database = 0;
    uint64_t first = 0, last = 0;
    uint64_t stride = UINT64_MAX;  // One page probably covers this many hashes.
  };

  Range take_range() {
    Range range = unread_.back();
    range.last = range.first + std::min(range.stride, range.last - range.first);
    if (range.last == unread_.back().last)
      unread_.pop_back();
    else
      unread_.back().first = range.last + 1;
    return range;
  }

  void ask(const Range& range) {
    region::Request request{.op = region::Op::keys,
                            .key = Key(Bytes(), range.database),
                            .deadline_ms = cluster_.retry_limit_ms()};
    append_big_endian(request.args.emplace_back(), range.first);
    ++in_flight_;
    calls_.start(std::move(request), cluster_.region().id,
                 [this, range](region::Response&& page) { return take_page(range, page); });
  }

  Status take_page(const Range& range, region::Response& page) {
    if (page.outcome != region::Outcome::done) return cluster_.failure(page);
    for (size_t i = 0; i + 1 < page.values.size(); i += 2) {
      Key key(std::move(page.values[i]), range.database);
      if (selection_.has(key) && placement_.place(key).hash <= range.last) keys_.push_back(std::move(key));
    }
    const uint64_t next = page.value.size() == sizeof(uint64_t) ? read_big_endian(page.value) : 0;
    if (next == 0 || next > range.last) return ok();
    // One page may end early by chance, so a range is cut into a bounded number of parts at a time.
    unread_.push_back({range.database, next, range.last,
                       std::max((next - range.first) / 8 * 7, (range.last - next) / kNamePagesInFlight)});
    return ok();
  }

  const Cluster& cluster_;
  const backup::Selection& selection_;
  const Placement& placement_ = cluster_.topology().placement;
  Calls calls_{cluster_.client()};
  std::vector<Range> unread_;  // The newest range is read first, which keeps this stack short.
  size_t in_flight_ = 0;
  std::vector<Key> keys_;
};

}  // namespace

Status scan_names(const Cluster& cluster, const backup::Selection& selection, const KeysVisitor& visit) {
  return NameScan(cluster, selection).run(visit);
}

}  // namespace atolldb::tools::migration

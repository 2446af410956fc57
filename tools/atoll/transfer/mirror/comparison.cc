#include "tools/atoll/transfer/mirror/comparison.h"

#include <algorithm>
#include <array>
#include <utility>

#include "region/rdb/payload_reader.h"
#include "tools/atoll/transfer/cluster/dump.h"
#include "tools/atoll/transfer/mirror/copier.h"
#include "tools/atoll/transfer/mirror/fingerprint.h"
#include "tools/atoll/transfer/mirror/presence.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kComparedAtOnce = 500;

class Comparison {
 public:
  Comparison(const Cluster& cluster, RedisSource& source, Purpose purpose, const ComparisonVisitor& visitor)
      : cluster_(cluster), source_(source), purpose_(purpose), visitor_(visitor) {}

  Result<Compared> run() {
    if (Status judged = purpose_ == Purpose::audit ? ok() : judge_cluster(); !judged) return judged.error();
    const bool lacks_all = handled_ == 0 && purpose_ == Purpose::copy;
    const Status scanned = source_.scan([this, lacks_all](uint64_t database, Names names) {
      compared_.listed[database] += names.size();
      return lacks_all ? report(visitor_.missing, database, names, names.size())
                       : find_missing(database, names);
    });
    if (!scanned) return scanned.error();
    return compared_;
  }

 private:
  // Keys of one database, with what the cluster holds of them.
  struct Batch {
    std::vector<Bytes> names;
    std::vector<Fingerprint> held;
  };

  Status judge_cluster() {
    backup::Meter silent("comparing", 0, backup::Meter::Shown::no);
    const auto token = backup::dump(cluster_, source_.selection(), silent,
                                    [this](backup::Line&& line) { return take(line); });
    if (!token) return token.error();
    for (uint8_t database = 0; database < kDatabases; ++database)
      if (Status judged = judge_held(database); !judged) return judged;
    return ok();
  }

  Status take(const backup::Line& line) {
    if (line.is_shown()) current_.add(line.piece);
    if (line.more || !current_.exists()) return ok();
    const uint8_t database = line.piece.key.database();
    Batch& batch = batches_[database];
    batch.names.push_back(line.piece.key.bytes());
    batch.held.push_back(std::exchange(current_, {}));
    return batch.names.size() < kComparedAtOnce ? ok() : judge_held(database);
  }

  Status judge_held(uint8_t database) {
    const Batch batch = std::exchange(batches_[database], {});
    return batch.names.empty() ? ok() : judge(visitor_.different, database, batch);
  }

  Status find_missing(uint64_t database, Names names) {
    const auto found = look_up(cluster_, database, names, "compare");
    if (!found) return found.error();
    Batch missing;
    for (size_t i = 0; i < names.size(); ++i)
      if ((*found)[i] == kAbsent) missing.names.push_back(names[i]);
    missing.held.resize(missing.names.size());
    return judge(visitor_.missing, database, missing);
  }

  Status judge(const NamesVisitor& visit, uint64_t database, const Batch& batch) {
    std::vector<Bytes> different;
    const Status fetched = source_.fetch(
        database, batch.names, [&](size_t index, const rdb::Entry& entry, BytesView payload) -> Status {
          const auto original = fingerprint_of(entry, payload);
          if (!original) return original.error();
          if (differ(*original, batch.held[index]))
            different.push_back(entry.name);
          else if (original->exists())
            note_equal(entry, payload);
          return ok();
        });
    return fetched ? report(visit, database, different, batch.names.size()) : fetched;
  }

  void note_equal(const rdb::Entry& entry, BytesView payload) {
    ++compared_.equal;
    if (visitor_.equal) visitor_.equal(entry, payload);
  }

  Result<Fingerprint> fingerprint_of(const rdb::Entry& entry, BytesView payload) const {
    Fingerprint print;
    if (payload.empty()) return print;
    const auto unfit =
        rdb::read_dump(payload, entry, limits_of(cluster_), [&print](crdt::Piece&& piece, bool) {
          print.add(piece);
          return ok();
        });
    if (!unfit) return unfit.error();
    if (const std::optional<rdb::Unfit>& reason = *unfit)
      if (Status skipped = visitor_.unfit(entry, *reason); !skipped) return skipped.error();
    return print;
  }

  bool differ(const Fingerprint& original, const Fingerprint& held) const {
    if (purpose_ == Purpose::copy) return original.differs_from(held, Slack::none);
    return original.differs_from(held, source_.has_exact_times() ? Slack::of_clocks : Slack::of_ttls);
  }

  Status report(const NamesVisitor& visit, uint64_t database, Names different, size_t handled) {
    handled_ += handled;
    const Status visited = different.empty() ? ok() : visit(database, different);
    return visited ? visitor_.progress(handled_) : visited;
  }

  const Cluster& cluster_;
  RedisSource& source_;
  const Purpose purpose_;
  const ComparisonVisitor& visitor_;
  Fingerprint current_;
  std::array<Batch, kDatabases> batches_;
  uint64_t handled_ = 0;
  Compared compared_;
};

}  // namespace

Result<Compared> compare(const Cluster& cluster, RedisSource& source, Purpose purpose,
                         const ComparisonVisitor& visitor) {
  return Comparison(cluster, source, purpose, visitor).run();
}

}  // namespace atolldb::tools::migration

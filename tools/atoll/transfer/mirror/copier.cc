#include "tools/atoll/transfer/mirror/copier.h"

#include <algorithm>
#include <utility>

#include "region/rdb/payload_reader.h"
#include "tools/atoll/transfer/files/line.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kKeysBetweenFlushes = 20'000, kLargeKeyBytes = 1u << 20, kDoomedBytesMax = 16u << 20;
// The loader does not wait for a key of one request, so the cost of a large value is estimated.
constexpr int64_t kNanosPerByte = 50;

}  // namespace

rdb::Limits limits_of(const Cluster& cluster) {
  return {wall_now_ms(),
          std::min(crdt::kValueBytesMax, crdt::kRowValuesBytesMax / cluster.topology().regions.size())};
}

Copier::Copier(const Cluster& cluster, RedisSource& source, LossGuard& guard, backup::Witnesses& witnesses,
               uint64_t rate, Observer observer)
    : cluster_(cluster),
      source_(source),
      guard_(guard),
      witnesses_(witnesses),
      observer_(std::move(observer)),
      meter_("copying", rate, backup::Meter::Shown::no) {}

backup::Loader& Copier::loader() {
  if (loader_) return *loader_;
  const backup::Loader::Options options{
      .replaces = true, .time_ms = wall_now_ms(), .on_unanswered = observer_.unanswered};
  return loader_.emplace(cluster_, options, meter_);
}

Status Copier::copy(uint64_t database, Names names) {
  const auto found = look_up(cluster_, database, names, "write");
  if (!found) return found.error();
  return source_.fetch(database, names, [&](size_t index, const rdb::Entry& entry, BytesView payload) {
    return copy_key(entry, payload, (*found)[index]);
  });
}

Status Copier::copy_missing(uint64_t database, Names names) {
  return source_.fetch(database, names, [this](size_t, const rdb::Entry& entry, BytesView payload) {
    return copy_key(entry, payload, kAbsent);
  });
}

Status Copier::admit(const Key& key) {
  const size_t hash = KeyHash()(key);
  if (sent_.contains(hash) || sent_.size() >= kKeysBetweenFlushes || doomed_bytes_ >= kDoomedBytesMax)
    if (Status flushed = flush(); !flushed) return flushed;
  sent_.insert(hash);
  witnesses_.add(key);
  return ok();
}

Status Copier::copy_key(const rdb::Entry& entry, BytesView payload, uint64_t end_before) {
  const std::optional<Key> key = entry.key();
  if (Status admitted = key ? admit(*key) : ok(); !admitted) return admitted;
  const Instant began = monotonic_now();
  const uint64_t now_ms = wall_now_ms(), end_after = end_of(entry.until_ms);
  size_t pieces = 0;
  if (!payload.empty()) {
    const auto unfit = rdb::read_dump(payload, entry, limits_of(cluster_), [&](crdt::Piece&& piece, bool) {
      ++pieces;
      if (!is_cut_short(end_before, end_after, now_ms)) return loader().put(std::move(piece));
      for (const crdt::PieceItem& item : piece.items)
        doomed_bytes_ += sizeof(item) + item.name.size() + backup::value_bytes(item);
      doomed_.push_back(std::move(piece));
      return ok();
    });
    if (!unfit) return unfit.error();
    if (const std::optional<rdb::Unfit>& reason = *unfit)
      if (Status skipped = observer_.unfit(entry, *reason); !skipped) return skipped;
  }
  if (pieces > 1 || payload.size() > kLargeKeyBytes)
    observer_.large(entry.name, std::max(monotonic_now() - began, Duration::nanos(kNanosPerByte) *
                                                                      static_cast<int64_t>(payload.size())));
  if (observer_.copied) observer_.copied(entry, pieces == 0 ? BytesView() : payload);
  if (pieces == 0 && key) absent_.push_back(*key);
  if (key) guard_.note(*key, end_before, pieces == 0 ? kAbsent : end_after, now_ms);
  return ok();
}

Status Copier::flush() {
  if (Status admitted = guard_.admit(); !admitted) return admitted;
  for (const Key& key : std::exchange(absent_, {}))
    if (Status removed = loader().remove(key); !removed) return removed;
  doomed_bytes_ = 0;
  for (crdt::Piece& piece : std::exchange(doomed_, {}))
    if (Status put = loader().put(std::move(piece)); !put) return put;
  if (!loader_) return ok();
  if (Status finished = loader_->finish(); !finished) return finished;
  const backup::Tally tally = loader_->tally();
  abandon();
  written_ += tally[backup::Fate::written];
  for (const std::string& warning : tally.warnings) observer_.warn(warning);
  if (tally[backup::Fate::refused] == 0) return ok();
  return {Errc::refused,
          "the nodes have refused " + std::to_string(tally[backup::Fate::refused]) + " of the keys"};
}

void Copier::abandon() {
  while (loader_ && !loader_->finish()) continue;
  loader_.reset();
  sent_.clear();
  absent_.clear();
  doomed_.clear();
  doomed_bytes_ = 0;
}

}  // namespace atolldb::tools::migration

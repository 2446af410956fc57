#include "region/core/state/large_answers.h"

#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr size_t kReservedReplyBytesMax = 16U << 20;
// Reads that begin together are answered in one event, for which small requests wait. Beyond this size, a
// further read therefore begins only if the latest read is late, or if reads have to cross long links.
constexpr size_t kReplyBytesOfEventMax = 4U << 20;
constexpr Duration kLargeReadLateAfter = Duration::millis(50);
// A read that takes longer probably waits for a lock or a failover, and must not hold up other reads.
constexpr Duration kReplyReservedFor = Duration::seconds(1);
// The Redis port drops large replies beyond 256 MiB. One connection can fill only about half of that.
constexpr size_t kUnreadReplyBytesMax = 192U << 20;
// If the clients read nothing for this long, waiting for them is in vain.
constexpr Duration kReadersAwaitedFor = Duration::millis(500);
constexpr size_t kKnownReplySizes = 4096;
constexpr Duration kReplySizesKeptFor = Duration::seconds(60);
constexpr size_t kManyUnexpectedBytes = 4U << 20;  // within one second
}  // namespace

std::optional<size_t> LargeAnswers::known_size(uint64_t read) const {
  if (sizes_.empty()) return std::nullopt;
  const KnownSize& known = sizes_[read % kKnownReplySizes];
  return known.read == read ? std::optional(known.bytes) : std::nullopt;
}

bool LargeAnswers::has_room() const {
  const bool awaits_readers = unread_ >= kUnreadReplyBytesMax && ticked_ - last_read_ < kReadersAwaitedFor;
  const bool may_overlap = is_stretched_ || ticked_ - last_reserved_ >= kLargeReadLateAfter;
  const size_t most = may_overlap ? kReservedReplyBytesMax : kReplyBytesOfEventMax;
  return (reserved_ < most && !awaits_readers) || canary("large_reads_have_no_window");
}

void LargeAnswers::reserve(Instant now, uint64_t turn, size_t bytes) {
  reservations_[turn] = {bytes, now + kReplyReservedFor};
  reserved_ += bytes;
  last_reserved_ = now;
}

void LargeAnswers::note_reply(const ReplyTo& to, std::optional<size_t> bytes) {
  if (const auto reservation = reservations_.extract(to.turn)) reserved_ -= reservation.mapped().bytes;
  if (!bytes || to.load.id == 0) return;
  if (*bytes >= kLargeBytes) {
    last_large_ = ticked_;
    if (!known_size(to.load.id)) unexpected_bytes_ += *bytes;
    if (unexpected_bytes_ >= kManyUnexpectedBytes) unexpected_size_ = *bytes;
  }
  sizes_.resize(kKnownReplySizes);
  sizes_[to.load.id % kKnownReplySizes] = {to.load.id, *bytes};
}

void LargeAnswers::tick(Instant now, bool is_stretched) {
  is_stretched_ = is_stretched;
  ticked_ = now;
  if (std::exchange(unread_before_, unread_) != unread_) last_read_ = now;
  while (!reservations_.empty() && reservations_.begin()->second.until <= now)
    reserved_ -= reservations_.extract(reservations_.begin()).mapped().bytes;
  if (now < second_end_) return;
  second_end_ = now + Duration::seconds(1);
  if (std::exchange(unexpected_bytes_, 0) < kManyUnexpectedBytes) unexpected_size_ = 0;
  if (now - last_large_ > kReplySizesKeptFor) sizes_ = std::vector<KnownSize>();
}

}  // namespace atolldb::region

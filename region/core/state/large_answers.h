#pragma once
// Accounts for the large replies that a node has built or expects, and that have not been delivered (rule
// 77). A node that builds hundreds of megabytes at once is silent meanwhile, and cannot deliver them in time.
//
// - The client's node remembers which reads have had large replies, and runs only a few of them at a time.
// - A coordinator pauses the reads of large keys while many replies wait for confirmations or for a link.
//   That catches the reads whose size nobody has foreseen, and those that come from many nodes at once.

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "crdt/base/ensure.h"
#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "region/core/state/reply_to.h"

namespace atolldb::region {

class LargeAnswers {
 public:
  static constexpr size_t kLargeBytes = 64U << 10;
  // After a second, the C++ library repeats a read at another node, so the read would be queued twice.
  static constexpr Duration kAwaitedAtMost = Duration::millis(700);

  // -- At the client's node

  // Returns whether any reply has been large recently. Otherwise no read needs a look-up.
  bool expects_any() const { return !sizes_.empty(); }
  // Returns the size of the latest reply to the read with this LoadTicket::id.
  std::optional<size_t> known_size(uint64_t read) const;
  // Returns the size of a recent reply while many large replies come unexpectedly, and otherwise 0.
  size_t unexpected_size() const { return unexpected_size_; }
  bool has_room() const;
  // Takes room for the reply to the request with this turn.
  void reserve(Instant now, uint64_t turn, size_t bytes);
  // Requires: the reply is large, or was expected to be. A failed request has no `bytes`.
  void note_reply(const ReplyTo& to, std::optional<size_t> bytes);
  // Reports the bytes of replies that Redis clients have yet to read.
  void set_unread(size_t bytes) { unread_ = bytes; }
  void tick(Instant now, bool is_stretched = false);

  // -- At the coordinator

  // Counts a reply that waits for confirmations. Returns the period, which remove() needs.
  uint64_t add(Instant now, size_t bytes) {
    waiting_ += bytes;
    if (now - since_ > kPatience) {
      since_ = now;
      recent_ = 0;
      ++period_;
    }
    recent_ += bytes;
    return period_;
  }
  void remove(uint64_t period, size_t bytes) {
    ensure(waiting_ >= bytes, "an answer is removed once");
    waiting_ -= bytes;
    if (period == period_) recent_ -= bytes;
  }
  size_t waiting() const { return waiting_; }

  // Reports the bytes that the link to a node of this region has yet to send.
  void set_unsent(NodeNumber to, size_t bytes) {
    if (bytes >= kUnsentMax)
      full_links_.insert(to);
    else if (!full_links_.empty())
      full_links_.erase(to);
  }

  // Returns whether a large read has to wait. `via` has forwarded the read, or is 0. `output` counts the
  // bytes that wait to be taken from this node. Old replies count only toward a higher limit, or a few reads
  // with an unreachable quorum would hold up all others.
  bool are_many(Instant now, NodeNumber via, size_t output) const {
    return output >= kRecentMax || full_links_.contains(via) ||
           (waiting_ >= kRecentMax &&
            (waiting_ >= kWaitingMax || (recent_ >= kRecentMax && now - since_ <= kPatience)));
  }

 private:
  static constexpr Duration kPatience = Duration::millis(250);
  static constexpr size_t kRecentMax = 32U << 20, kWaitingMax = 80U << 20, kUnsentMax = 16U << 20;

  struct KnownSize {
    uint64_t read = 0;
    size_t bytes = 0;
  };
  struct Reservation {
    size_t bytes = 0;
    Instant until;
  };

  size_t waiting_ = 0;
  size_t recent_ = 0;  // the part of `waiting_` that was added since `since_`
  Instant since_;
  uint64_t period_ = 0;
  std::set<NodeNumber> full_links_;

  std::vector<KnownSize> sizes_;                  // a direct-mapped cache
  std::map<uint64_t, Reservation> reservations_;  // by turn
  size_t reserved_ = 0, unread_ = 0, unread_before_ = 0;
  size_t unexpected_bytes_ = 0, unexpected_size_ = 0;  // The first member counts for one second.
  bool is_stretched_ = false;
  Instant ticked_, last_large_, last_reserved_, last_read_, second_end_;
};

}  // namespace atolldb::region

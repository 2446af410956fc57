#pragma once
// Times a coordinator's offer to hand its partition over to a preferred replica. The coordinator begins no
// new requests during the offer, so an unaccepted offer times out soon, and the next offer has to wait.

#include <utility>

#include "crdt/base/time.h"

namespace atolldb::region {

class HandoverOffer {
 public:
  // Draining takes up to three round trips of `distance`, and the offer and its acceptance take a fourth.
  explicit HandoverOffer(Duration distance = {}) : within_(kWithin + distance * 4) {}

  // Begins or continues the offer. Returns false if the offer has timed out, and during the pause after that.
  // `delay` is the round trip of a slow link to the heir.
  bool stand(Instant now, Duration delay = {}) {
    if (now < not_before_) return false;
    if (!std::exchange(stands_, true)) since_ = now;
    if (now - since_ <= within_ + delay * 4) return true;
    stands_ = false;
    not_before_ = now + kPause;
    return false;
  }
  void withdraw() { stands_ = false; }
  bool stands() const { return stands_; }
  // Returns whether the offer has used so much of its time that the queued requests may not end in the rest.
  bool is_slow(Instant now) const { return stands_ && now - since_ >= kSlowAfter; }
  // Returns whether to send the offer now. It is repeated because the other replica may have missed it.
  bool take_turn(Instant now) {
    if (now - told_ < kEvery) return false;
    told_ = now;
    return true;
  }

 private:
  static constexpr Duration kEvery = Duration::millis(200), kWithin = Duration::seconds(1),
                            kPause = Duration::seconds(10);
  static constexpr Duration kSlowAfter = Duration::millis(300);
  Duration within_;
  bool stands_ = false;
  Instant since_, told_{INT64_MIN / 2}, not_before_{INT64_MIN / 2};
};

}  // namespace atolldb::region

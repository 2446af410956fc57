#pragma once
// Offers a partition to a replica that is preferred to its coordinator. While the offer stands, the
// coordinator begins nothing new, so an offer that is not taken ends soon, and the next one comes later.

#include <utility>

#include "crdt/base/time.h"

namespace atolldb::region {

class HandoverOffer {
 public:
  // False: no offer is made now.
  bool stand(Instant now) {
    if (now < not_before_) return false;
    if (!std::exchange(stands_, true)) since_ = now;
    if (now - since_ <= kWithin) return true;
    stands_ = false;
    not_before_ = now + kPause;
    return false;
  }
  void withdraw() { stands_ = false; }
  bool stands() const { return stands_; }
  // Whether the other replica is to be told now; it may have missed the last time.
  bool take_turn(Instant now) {
    if (now - told_ < kEvery) return false;
    told_ = now;
    return true;
  }

 private:
  static constexpr Duration kEvery = Duration::millis(200), kWithin = Duration::seconds(1),
                            kPause = Duration::seconds(10);
  bool stands_ = false;
  Instant since_, told_{INT64_MIN / 2}, not_before_{INT64_MIN / 2};
};

}  // namespace atolldb::region

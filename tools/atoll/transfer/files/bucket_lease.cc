#include "tools/atoll/transfer/files/bucket_lease.h"

#include <sodium.h>

#include <algorithm>
#include <cstdlib>

#include "tools/atoll/transfer/files/s3_request.h"

namespace atolldb::tools::backup {
namespace {

constexpr std::chrono::seconds kLeaseRenewedEvery{10};
constexpr Duration kLeaseExpiresAfter = Duration::seconds(30), kLeaseAwaitedFor = Duration::seconds(50);
// The window has every valid name of a live lease, even if the lister's own name is off the other way.
constexpr Duration kLeaseNameErrorMax = Duration::seconds(60),
                   kLeaseWindow = kLeaseNameErrorMax * 2 + kLeaseExpiresAfter * 2;
// A new holder removes the leases of this period, so only within it can a holder tell that it had no
// successor.
constexpr Duration kLeaseGapMax = Duration::seconds(3'600);
constexpr Duration kLeaseRemovalsTakeMax = Duration::seconds(2);
constexpr uint64_t kLeaseRenewalsBetweenSweeps = 12;

}  // namespace

BucketLease::~BucketLease() {
  stop_.set_value();
  if (renewer_.valid()) renewer_.wait();
  withdraw();
}

// The first announcement also tells the store's time. Afterwards, a contender writes only when it can win.
Status BucketLease::acquire() {
  // This listing comes first, because some stores create a missing bucket at the first write.
  const auto oldest = LeaseObject::list_oldest(folder_);
  if (!oldest) return oldest.error();
  std::map<std::string, LeaseObject> first_seen, rivals;
  for (const Instant until = monotonic_now() + kLeaseAwaitedFor; monotonic_now() < until;) {
    if (!rivals.empty()) {
      sleep_for(Duration::millis(500 + randombytes_uniform(1'000)));
      const auto objects = LeaseObject::list_since(folder_, store_now_ns() - kLeaseWindow.ns);
      if (!objects) return objects.error();
      rivals = rivals_among(*objects, store_now_ns());
    }
    if (rivals.empty()) {
      holder_ = LeaseObject::new_holder();
      const auto own = announce(store_now_ns() - kLeaseGapMax.ns, true);
      if (!own) return own.error();
      rivals = rivals_among(own->objects, own->time_ns);
      if (rivals.empty() && !own->is_misdated) return hold(*own, *oldest);
      withdraw();
    }
    for (const auto& [holder, newest] : rivals)
      if (first_seen.emplace(holder, newest).first->second.modified_ns != newest.modified_ns)
        return folder_is_busy(folder_);
  }
  return folder_is_busy(folder_);
}

Status BucketLease::check() const {
  if (!is_lost_) return ok();
  return {Errc::busy, "the lock of " + folder_ + " was removed, or taken over by another `atoll backup`"};
}

Result<BucketLease::Announcement> BucketLease::announce(int64_t listed_since_ns, bool is_retried) {
  const int64_t named_ns = store_now_ns();
  written_ = LeaseObject::name_of(named_ns, holder_, renewals_++);
  const auto put =
      send_to_store({.method = "PUT", .path = path_in(folder_, written_), .is_retried = is_retried});
  if (!put) return put.error();
  const Instant confirmed = monotonic_now();
  auto objects = LeaseObject::list_since(folder_, std::min(listed_since_ns, named_ns) - kLeaseWindow.ns);
  if (!objects) return objects.error();
  const auto own = std::ranges::find(*objects, written_, &LeaseObject::name);
  if (own == objects->end())
    return {Errc::io, "the store does not list the lock that was just written to " + folder_};
  const int64_t time_ns = own->modified_ns;
  clock_offset_ns_ = time_ns - confirmed.ns;
  return Announcement{std::move(*objects), time_ns, std::abs(time_ns - named_ns) > kLeaseNameErrorMax.ns};
}

std::map<std::string, LeaseObject> BucketLease::rivals_among(const Objects& objects, int64_t time_ns) const {
  std::map<std::string, LeaseObject> rivals;
  for (const LeaseObject& object : objects) {
    if (object.holder == holder_ || time_ns - object.modified_ns > kLeaseExpiresAfter.ns ||
        object.is_orphaned())
      continue;
    LeaseObject& newest = rivals[object.holder];
    if (object.modified_ns >= newest.modified_ns) newest = object;
  }
  for (const LeaseObject& object : objects)
    if (object.is_end) rivals.erase(object.holder);
  return rivals;
}

// A stalled holder notices that its object is gone. If that object cannot be removed, the new holder leaves
// its own last object behind, which the stalled holder notices instead.
Status BucketLease::hold(const Announcement& won, const Objects& oldest) {
  listed_ = written_;
  renewed_ns_ = won.time_ns;
  // A writer that can read no backup would take each folder for its own.
  if (const auto read = send_to_store({.path = path_in(folder_, listed_)}); !read) return read.error();
  must_leave_trace_ = !std::ranges::all_of(won.objects, [this](const LeaseObject& object) {
    return object.holder == holder_ || remove(object.name).has_value();
  });
  Objects older = oldest;
  std::erase_if(older, [&](const LeaseObject& object) {
    return std::ranges::contains(won.objects, object.name, &LeaseObject::name);
  });
  remove_expired(older);
  renewer_ = std::async(std::launch::async, [this, stop = stop_.get_future()] {
    while (stop.wait_for(kLeaseRenewedEvery) == std::future_status::timeout) (void)renew(false);
  });
  return ok();
}

// After an outage, the lease continues unless another writer may have taken it.
Status BucketLease::renew(bool is_retried) {
  const std::lock_guard guard(mutex_);
  if (is_lost_) return check();
  auto own = announce(renewed_ns_, is_retried);
  if (own && own->is_misdated) own = announce(renewed_ns_, is_retried);
  if (!own) return own.error();
  if (own->is_misdated) return {Errc::unavailable, "the store is too slow to renew the lock of " + folder_};
  const auto is_successor = [this](const LeaseObject& object) {
    return object.holder != holder_ && !object.is_end &&
           object.modified_ns - renewed_ns_ > kLeaseExpiresAfter.ns;
  };
  is_lost_ = own->time_ns - renewed_ns_ > kLeaseGapMax.ns ||
             std::ranges::any_of(own->objects, is_successor) ||
             !std::ranges::contains(own->objects, listed_, &LeaseObject::name);
  if (is_lost_) {
    withdraw();
    return check();
  }
  listed_ = written_;
  renewed_ns_ = own->time_ns;
  tidy_up(own->objects);
  return ok();
}

// A locked bucket lets objects go only after they have left the window of the usual listing.
void BucketLease::tidy_up(const Objects& recent) {
  for (const LeaseObject& object : recent) {
    if (object.holder != holder_ || object.name == listed_ || remove(object.name)) continue;
    has_leftovers_ = true;
    break;
  }
  if (!has_leftovers_ || renewals_ % kLeaseRenewalsBetweenSweeps != 0) return;
  if (const auto oldest = LeaseObject::list_oldest(folder_)) remove_expired(*oldest);
}

void BucketLease::remove_expired(const Objects& objects) const {
  const Instant until = monotonic_now() + kLeaseRemovalsTakeMax;
  for (const LeaseObject& object : objects)
    if (renewed_ns_ - object.modified_ns > kLeaseExpiresAfter.ns &&
        (monotonic_now() > until || !remove(object.name)))
      return;
}

Status BucketLease::remove(const std::string& name) const {
  const auto removed =
      send_to_store({.method = "DELETE", .path = path_in(folder_, name), .is_retried = false});
  return removed || removed.error().code == Errc::not_found ? ok() : removed.error();
}

// If the store fails, the lease expires.
void BucketLease::withdraw() {
  if (written_.empty()) return;
  Status removed = must_leave_trace_ ? Status(Errc::refused, {}) : remove(written_);
  if (removed && !listed_.empty() && listed_ != written_) removed = remove(listed_);
  written_.clear();
  if (removed ? has_leftovers_ : removed.error().code != Errc::unavailable)
    (void)send_to_store({.method = "PUT",
                         .path = path_in(folder_, LeaseObject::name_of_end(store_now_ns(), holder_)),
                         .is_retried = false});
}

}  // namespace atolldb::tools::backup

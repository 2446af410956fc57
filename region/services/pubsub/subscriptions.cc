#include "region/services/pubsub/subscriptions.h"

#include <string>

namespace atolldb::pubsub {

Status Subscriptions::check_room(Kind kind, BytesView name) const {
  if (bytes_ + kEntryBytes + name.size() > limits_.subscription_bytes_max)
    return {Errc::busy, "subscriptions fill this node's memory for them; subscribe at another node"};
  const bool is_pattern = kind == Kind::pattern;
  const size_t names_max = is_pattern ? limits_.patterns_max : limits_.channels_max;
  const size_t bytes_max = is_pattern ? limits_.pattern_bytes_max : limits_.channel_bytes_max;
  const bool fits = topics_[kind].size() < names_max && name_bytes_[kind] + name.size() <= bytes_max;
  if (fits || topics_.find(kind, name) != nullptr) return ok();
  return {Errc::busy, "the clients of one node can subscribe to " + std::to_string(names_max) +
                          (is_pattern ? " patterns" : " channels") + " with names of " +
                          std::to_string(bytes_max >> 10) + " KiB together; subscribe at another node"};
}

Status Subscriptions::add(Kind kind, BytesView name, uint64_t subscriber) {
  if (Status fits = check_name(name); !fits) return fits;
  if (Status room = check_room(kind, name); !room) return room;
  Subscribers& subscribers = topics_[kind][Bytes(name)];
  if (subscribers.empty()) name_bytes_[kind] += name.size();
  const bool is_new = subscribers.insert(subscriber).second;
  ensure(is_new, "a subscriber has each name once");
  ++count_;
  bytes_ += kEntryBytes + name.size();
  log_.set(kind, name, static_cast<uint32_t>(subscribers.size()));
  return ok();
}

void Subscriptions::remove(Kind kind, BytesView name, uint64_t subscriber) {
  const auto found = topics_[kind].find(name);
  const bool had = found != topics_[kind].end() && found->second.erase(subscriber) > 0;
  ensure(had, "only a subscription that exists is removed");
  --count_;
  bytes_ -= kEntryBytes + name.size();
  log_.set(kind, name, static_cast<uint32_t>(found->second.size()));
  if (!found->second.empty()) return;
  name_bytes_[kind] -= name.size();
  topics_[kind].erase(found);
}

}  // namespace atolldb::pubsub

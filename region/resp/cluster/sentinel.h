#pragma once
// Lets the Redis port act as a Redis Sentinel (docs/operations/connecting.md). The daemon owns this object.
//
// Invariant: a service name that has been answered is remembered, so each change of its primary is announced.
// Jedis leaves a dead primary only after such an announcement.

#include <algorithm>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "region/services/pubsub/subscriptions.h"
#include "topology/slot_map.h"

namespace atolldb::resp {

struct Session;

class Sentinel {
 public:
  static constexpr size_t kServicesMax = 1024, kNameBytesMax = 128;
  struct Service {
    uint8_t database = 0;
    bool is_listed = false;  // All nodes know the name in advance, so SENTINEL MASTERS shows it.
  };
  using Services = std::map<Bytes, Service, std::less<>>;

  // `names` are the service names of the node's settings, with their databases.
  Sentinel(std::shared_ptr<topology::SentinelMap> map, const std::map<std::string, uint8_t>& names);

  static bool is_service_name(BytesView name) {
    return !name.empty() && name.size() <= kNameBytesMax &&
           std::ranges::all_of(name, [](char c) { return c > ' ' && c <= '~'; });
  }
  const topology::SentinelMap& map() const { return *map_; }
  const Services& services() const { return services_; }
  // Returns the service's database. Fails if the name is malformed, or if there are too many names.
  Result<uint8_t> register_service(BytesView name);
  // Returns nullptr while clients should ask another node.
  const topology::SlotMap::Member* primary_of(uint8_t database) const;

  // Returns a +switch-master message for each service whose primary has changed since the previous call.
  std::vector<pubsub::Message> take_switches(const pubsub::Subscriptions& subscriptions);
  void note_client(const Session& session);
  // Returns true once in each outage of this node.
  bool take_dismissal() { return std::exchange(map_->must_dismiss, false); }
  // Returns whether the connection is then closed, so that its client asks the Sentinels again.
  bool is_dismissed(const Session& session) const;

 private:
  std::shared_ptr<topology::SentinelMap> map_;
  Services services_;
  std::array<std::string, kDatabases> announced_;  // Each primary has the form "HOST PORT".
  bool was_asked_ = false;
};

}  // namespace atolldb::resp

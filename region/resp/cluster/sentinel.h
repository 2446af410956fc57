#pragma once
// Knows the services that this node offers to Sentinel clients, their primaries and their replicas
// (docs/operations/connecting.md). The daemon owns this object, and sentinel_commands.cc writes the replies.
//
// Invariant: a service name that has been answered is remembered and shared with the region, so each node
// announces each change of its primary. Jedis leaves a dead primary only after such an announcement.

#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "region/services/pubsub/subscriptions.h"
#include "topology/sentinel_map.h"

namespace atolldb::resp {

struct Session;

class Sentinel {
 public:
  using Member = topology::SentinelMap::Member;
  // Clients without a password may fill only half of the table of unconfigured names.
  static constexpr size_t kNamesMax = 1024, kAnonymousNamesMax = kNamesMax / 2;
  struct Service {
    std::string name;
    uint8_t database = 0;
    std::string site = {};  // If this is set, the service prefers the nodes of this site.
  };
  enum class Dismissal : uint8_t { none, after_failover, in_outage };

  // `names` are the service names of the node's settings, with their databases.
  Sentinel(std::shared_ptr<topology::SentinelMap> map, const std::map<std::string, uint8_t>& names);

  const topology::SentinelMap& map() const { return *map_; }
  const Member& self() const { return map_->members.front(); }
  // Returns false while this node is starting or cut off.
  bool has_quorum() const { return map_->primaries.front().has_value(); }
  // All nodes know these services in advance, so SENTINEL MASTERS shows them.
  std::vector<Service> listed_services() const;
  // Fails if the name is malformed, or if it is new and `names_max` unconfigured names are known.
  Result<Service> register_service(BytesView name, size_t names_max);
  // Without a quorum, this returns the best guess among the other nodes, or nullptr if there is none.
  const Member* primary_of(const Service& service) const;
  // Returns the nodes whose replica ports the service's clients may read from.
  std::vector<const Member*> replicas_of(const Service& service) const;
  // Returns a number that rises with each failover of the service.
  uint64_t epoch_of(const Service& service) const;
  // Gives the service another primary. The message of an error is the whole line for the client.
  Status fail_over(const Service& service);

  // The subscribers of the Sentinel port are apart from those of the applications.
  const std::shared_ptr<pubsub::Subscriptions>& subscriptions() const { return subscriptions_; }
  // Returns the messages about everything that has changed since the previous call.
  std::vector<pubsub::Message> take_events();
  // Returns whether the subscribers of the other ports, which have `subscriptions`, get the event too.
  bool is_for_applications(const pubsub::Message& event, const pubsub::Subscriptions& subscriptions) const;
  void note_client(Session& session);
  // Returns a dismissal once in each outage of this node, and once after each failover away from this node.
  Dismissal take_dismissal();
  // Returns whether the connection is then closed, so that its client asks the Sentinels again.
  bool is_dismissed(const Session& session, Dismissal dismissal) const;

 private:
  struct Choice {
    const Member* member = nullptr;
    uint64_t epoch = 0;
  };
  struct Announced {
    NodeNumber node{};
    std::string address;    // This has the form "HOST PORT".
    uint64_t failover = 0;  // the number of the latest SENTINEL FAILOVER
  };

  std::vector<Service> all_services() const;
  const Member* find_member(NodeNumber number) const;
  // Returns the primary that the service would have without SENTINEL FAILOVER. Requires: has_quorum().
  Choice usual_primary_of(const Service& service) const;
  const Member* guess_primary(const Service& service) const;
  uint64_t failovers_of(const Service& service) const;
  void add_switches(const std::vector<Service>& services, std::vector<pubsub::Message>& events);
  void add_member_events(const std::vector<Service>& services, std::vector<pubsub::Message>& events);

  std::shared_ptr<topology::SentinelMap> map_;
  std::map<std::string, uint8_t, std::less<>> configured_;
  std::shared_ptr<pubsub::Subscriptions> subscriptions_;
  std::map<std::string, Announced> announced_;  // by the target of a service
  std::map<NodeNumber, bool> announced_up_;
  bool has_failed_over_ = false;
  bool has_guessed_ = false;  // A client has asked without a quorum, so all primaries are announced again.
};

}  // namespace atolldb::resp

#pragma once
// Finds the servers that hold the keys of a source now. The source's address belongs to a single server, to a
// Sentinel, or to a node of a Redis Cluster. Discovery keeps no connection, and returns no earlier answer.

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/transfer/redis/connection.h"

namespace atolldb::tools::migration {

struct Layout {
  std::vector<Address> servers;
  std::vector<uint16_t> server_of_slot;  // This is empty unless the source is a Redis Cluster.

  size_t server_of(BytesView name) const;
  // Fails with Errc::behind if `later` has any key on another server.
  Status check_same(const Layout& later) const;
};

class Discovery {
 public:
  // `primary_name` selects one of the primaries that a Sentinel monitors. It may be empty if there is one.
  static Result<Discovery> start(const Address& address, const std::string& primary_name);

  // Returns the name of the source for messages.
  std::string name() const;
  // Takes the layout from the first guide that has a complete one. A guide is a Sentinel or a cluster node.
  Result<Layout> find();
  // Lets find() ask another guide first, because a guide that is cut off keeps giving an old answer.
  void change_guide();
  // Checks a layout without relying on one guide. Fails with Errc::behind if any Sentinel names another
  // primary, or if a former replica of a single server has become a primary.
  Status confirm(const Layout& layout);

 private:
  enum class Kind : uint8_t { single, sentinel, cluster };
  struct Replica {
    Address address;
    std::string history;  // The replication id that its primary had.
    bool is_connected = true;
  };

  Status choose_primary(Connection& sentinel);
  Result<Layout> ask_guide(const Address& guide);
  Result<Layout> ask_single(Connection& server);
  Result<Layout> ask_sentinel(Connection& sentinel);
  Result<Layout> ask_cluster_node(Connection& node, const Address& guide);
  void add_guide(Address guide);
  // Returns a message if a replica of the single server has become a primary.
  std::optional<std::string> find_promotion() const;

  Kind kind_ = Kind::single;
  Address address_;
  std::string primary_name_;
  bool guides_take_password_ = true;
  std::deque<Address> guides_;
  std::map<std::string, Replica> replicas_;  // The replicas of a single server, by their addresses.
};

}  // namespace atolldb::tools::migration

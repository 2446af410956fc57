#pragma once
// Remembers which slot owners this node has shown to each client machine. A cluster client keeps its slot map
// for longer than its connections, and lists keys only at the owners in that map. All connections share this
// object.

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"

namespace atolldb::resp {

class ShownMaps {
 public:
  static std::string host_of(const std::string& client) { return client.substr(0, client.rfind(':')); }
  // In all functions, `client` has the form address:port, and `owners` is sorted.
  void note(const std::string& client, const std::vector<NodeNumber>& owners) {
    hosts_[host_of(client)] = {owners, ++count_, false};
    if (hosts_.size() > kHostsMax)
      std::erase_if(hosts_, [this](const auto& host) { return host.second.number + kHostsMax / 2 < count_; });
  }
  // Returns whether the machine's latest map lacks one of the owners.
  bool is_outdated(const std::string& client, const std::vector<NodeNumber>& owners) const {
    const auto at = hosts_.find(host_of(client));
    return at != hosts_.end() && !std::ranges::includes(at->second.owners, owners);
  }
  // Returns true once for each map, because the client may reload at another node. Requires: is_outdated().
  bool try_warn(const std::string& client) {
    return !std::exchange(hosts_.at(host_of(client)).is_warned, true);
  }

 private:
  static constexpr size_t kHostsMax = 16'384;
  struct Shown {
    std::vector<NodeNumber> owners;  // These nodes had slots in the machine's latest map.
    uint64_t number = 0;             // This was `count_` when the machine last read a map.
    bool is_warned = false;
  };

  std::map<std::string, Shown> hosts_;
  uint64_t count_ = 0;
};

}  // namespace atolldb::resp

#pragma once
// Records the topology file and program version that each process of the cluster reports. Two files that
// place partitions differently cannot both be right, so a node that hears of such a conflicting file does not
// join the cluster (memory.h). NodeState owns this class.

#include <map>
#include <string>
#include <vector>

#include "crdt/base/ids.h"
#include "region/core/cluster/protection.h"
#include "region/core/formats/forms.h"
#include "region/core/formats/message.h"
#include "topology/ring.h"

namespace atolldb::region {

class Configurations {
 public:
  struct Other {
    uint64_t file = 0;  // the hash of the node's topology file, or 0 if the node has reported nothing yet
    Bytes version;
    uint32_t forms = 0;
    uint32_t process = 0;   // the process that sent the report
    std::string elsewhere;  // how the node's file places partitions differently; empty if it does not
    uint32_t agreed = 0;    // the format on which, as far as the node knows, the cluster has agreed
  };
  struct News {
    bool file = false, version = false;  // Each is true if the reported value has changed.
  };

  // `rings` contains the rings of all regions.
  Configurations(const topology::Topology& topology, const std::vector<topology::Ring>& rings, Bytes version);

  const Configuration& own() const { return own_; }
  Protection& protection() { return protection_; }
  const Protection& protection() const { return protection_; }
  // Switches to another topology file. The files of other nodes are compared with the new file when those
  // nodes report again.
  void adopt(const topology::Topology& topology, const std::vector<topology::Ring>& rings);
  // Records a node's report. `comparable` is false while the two nodes use different topology revisions.
  News hear(NodeNumber from, uint32_t process, const Configuration& theirs, bool comparable = true);
  // Records how a node's file places partitions differently, without a report. Returns whether that is new.
  bool note_elsewhere(NodeNumber node, std::string elsewhere);

  // Returns nullptr if the node has reported nothing, as with versions that lack Configuration messages.
  const Other* find(NodeNumber node) const;
  // Returns whether the node's file places partitions differently from this node's file.
  bool disagrees(NodeNumber node) const;

 private:
  Configuration own_;
  Protection protection_;
  std::map<NodeNumber, Other> others_;
};

}  // namespace atolldb::region

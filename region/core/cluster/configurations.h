#pragma once
// With which topology file and which version of the program the cluster's processes run, as they say
// themselves. Two files that place partitions differently cannot both be right: a node that hears of another
// one does not join (memory.h). Owned by NodeState.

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
    uint64_t file = 0;  // 0: it has said nothing yet
    Bytes version;
    uint32_t forms = 0;
    uint32_t process = 0;   // that has said so
    std::string elsewhere;  // what its file places elsewhere than this node's; empty: nothing
  };
  struct News {
    bool file = false, version = false;  // another one than before
  };

  // `rings`: of all regions.
  Configurations(const topology::Topology& topology, const std::vector<topology::Ring>& rings, Bytes version);

  const Configuration& own() const { return own_; }
  Protection& protection() { return protection_; }
  const Protection& protection() const { return protection_; }
  // Another file counts here from now on. What others have said of theirs is judged anew when they say it
  // again.
  void adopt(const topology::Topology& topology, const std::vector<topology::Ring>& rings);
  // `comparable`: both go by the same revision; else one of them is about to change its file.
  News hear(NodeNumber from, uint32_t process, const Configuration& theirs, bool comparable = true);
  // Notes how the file of a node differs that cannot report it itself. Returns whether that is news.
  bool note_elsewhere(NodeNumber node, std::string elsewhere);

  // nullptr: it has said nothing, as versions before this message do.
  const Other* find(NodeNumber node) const;
  // Whether its file places partitions elsewhere than this node's.
  bool disagrees(NodeNumber node) const;

 private:
  Configuration own_;
  Protection protection_;
  std::map<NodeNumber, Other> others_;
};

}  // namespace atolldb::region

#pragma once
// Sends the source of a script to each coordinator once, and its digest afterwards (rule 23). The sender does
// not wait for a confirmation. A coordinator that lacks a source sends the request back, like a node that
// does not coordinate, so the requests keep their order (forward_window.h).

#include <map>
#include <set>

#include "region/core/formats/message.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

inline bool may_have_sources(const Request& request) {
  return has_trait(request.op, op_table::kScript | op_table::kTransaction);
}

class ForwardedScripts {
 public:
  ForwardedScripts(const NodeState& node, Work& work) : node_(node), work_(work) {}

  // Sends the request, which is unchanged afterwards.
  void forward(NodeNumber to, Forward message, Request& request);
  // The next attempt of a request that was sent back carries its sources.
  void note_returned(NodeNumber from, Request& request);
  // Caches the sources of a received request, and puts the omitted ones back. Returns false if one is
  // missing.
  bool restore(uint64_t omitted, Request& request);

 private:
  struct Sent {
    Bytes digest;
    std::set<NodeNumber> receivers;
  };
  Sent& record_of(const Bytes& source);

  const NodeState& node_;
  Work& work_;
  std::map<Bytes, Sent> sent_;  // The key is the source. The map has the bounds of KnownScripts.
  size_t sent_bytes_ = 0;
  // This is not the clients' cache, which SCRIPT FLUSH empties and SCRIPT EXISTS shows.
  KnownScripts received_;
};

}  // namespace atolldb::region

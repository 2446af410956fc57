#pragma once
// Sends a coordinator's replies to clients. Each reply names the coordinator, its epoch, and the partition's
// current time. Clients build their next request ids from the epoch and the time.

#include <string>
#include <utility>

#include "crdt/causality/hlc.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"
#include "region/core/state/reply_to.h"
#include "region/request/refusals.h"
#include "region/request/request.h"

namespace atolldb::region {

// Says that a shared read leaves a key to an ordinary read (rule 66). No client gets this response.
inline Response declined() { return {.outcome = Outcome::rejected}; }

class Replies {
 public:
  Replies(const NodeState& node, Work& work, const Partition& partition, const Epoch& epoch)
      : node_(node), work_(work), partition_(partition), epoch_(epoch) {}

  void send(const ReplyTo& to, Response&& response) const;
  // Adds the coordinator's node, epoch and current time to the response. send() does this, too.
  void sign(Response& response) const {
    response.node = node_.self;
    response.coordinator = node_.self;
    response.epoch = epoch_;
    response.stamp_ms = present_ms();
  }
  void reject(const ReplyTo& to, Errc code, std::string message) const {
    send(to, rejected(code, std::move(message)));
  }
  // Sends a reply that has not waited for a commit, and may therefore reflect uncommitted updates.
  void send_uncommitted(const Request& request, const ReplyTo& to, Response&& response) const;
  // Puts the timestamp for the session token into the response, and makes the region send watermarks.
  void note_session(Response& response, crdt::Hlc stamp) const;

  // Returns the time for new request ids.
  uint64_t present_ms() const;

 private:
  const NodeState& node_;
  Work& work_;
  const Partition& partition_;
  const Epoch epoch_;
};

}  // namespace atolldb::region

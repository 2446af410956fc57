#pragma once
// One node's replica of the cluster's users: it takes changes, stores them, and exchanges them with all other
// nodes (rule 61 of docs/internals/replication.md). The engine owns and drives this object.
//
// Invariants:
// - A node names its version to each process of each peer until that process has stored the version. A node
//   that lacks a named version fetches the set from one peer at a time. Equal buckets are not sent.
// - A change takes effect and spreads even if the disk is full, but only stored copies count for its reply.
// - In a cluster without users, nothing is stored or sent.

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "region/services/peer_port.h"
#include "region/services/users/users_host.h"

namespace atolldb::region {

class UserReplica {
 public:
  using Peer = services::PeerPort::Peer;
  using Reply = std::function<void(Response&&)>;

  // No other process may ever have the same `actor`. `check_founding` fails if the cluster cannot begin to
  // keep its users now.
  UserReplica(services::PeerPort& port, UsersHost host, uint64_t actor,
              std::function<Status()> check_founding);

  const UserSet& set() const { return set_; }
  UsersSource source() const { return set_.is_founded() ? UsersSource::cluster : host_.fallback; }
  AccessRules rules() const { return set_.is_founded() ? set_.rules() : host_.file_rules(); }
  // Returns whether the process has just started, and is asking its peers for newer users.
  bool is_starting() const { return is_starting_; }
  // Returns whether the node has a users file that the cluster may have stopped using.
  bool is_file_unconfirmed() const { return host_.is_file_unconfirmed && !set_.is_founded(); }
  // Returns why the users could not be stored, or an empty string.
  const std::string& disk_fault() const { return disk_fault_; }
  // Names the peers that have not confirmed this node's users for some seconds.
  std::vector<std::string> lagging(Instant now) const;
  // Returns whether this node has users that no node of another region is known to have stored.
  bool has_unshipped_changes() const;

  // Carries out Op::change_users or Op::merge_users, and calls `reply` once, now or later.
  void handle_request(Instant now, const Request& request, Reply reply);
  Status handle_message(Instant now, NodeNumber from, BytesView message);
  void flush(Instant now) {
    if (now >= next_flush_) flush_now(now);
  }

 private:
  // The replica keeps this state for the current process of each peer.
  struct Known {
    uint64_t process = 0;
    bool has_spoken = false, awaits_answer = false, wants_set = false;
    UsersVersion has = {}, stored = {};
    uint64_t told = 0, sent = 0;  // the values of `news_` at the last message, and at the last whole set
    Instant ask_again{INT64_MIN}, send_again{INT64_MIN}, fetched{INT64_MIN};
    std::optional<Instant> lags_since = {};
    UserSet::Hashes hashes = {};  // The peer has named these when it last wanted the set.
    // This node names the hashes of this copy until the peer's set arrives, so no change outdates the reply.
    std::shared_ptr<const UserSet> asked_with = {};
  };
  struct Waiting {
    Reply reply;
    UsersVersion version;
    Instant since;
    bool has_changed = false;
  };

  Result<UserSet> changed_by(BytesView encoded_change) const;
  Result<UserSet> merged_with(BytesView encoded_set) const;
  void note_change(Instant now);
  Known& track(const Peer& peer);
  void flush_now(Instant now);
  void store(Instant now);
  void survey(Instant now, const std::vector<Peer>& peers);
  const Peer* choose_source(Instant now, const std::vector<Peer>& peers);
  void tell(Instant now, const Peer& peer, bool wants_set);
  std::optional<Response> response_to(const Waiting& waiting, Instant now,
                                      const std::vector<Peer>& peers) const;

  services::PeerPort& port_;
  const std::function<Status()> check_founding_;
  UsersHost host_;
  const uint64_t actor_;
  UserSet set_;
  std::optional<UserSet> storing_;  // The host is writing this copy.
  UsersVersion stored_, adopted_;
  UsersVersion stable_;  // All nodes have had exactly this version.
  uint64_t news_ = 1;    // This rises whenever the set changes or is stored.
  std::string disk_fault_;
  bool is_starting_;
  std::optional<Instant> started_;
  std::map<NodeNumber, Known> known_;
  std::deque<Waiting> waiting_;
  Instant next_flush_{INT64_MIN}, store_again_{INT64_MIN}, fetch_again_{INT64_MIN};
};

}  // namespace atolldb::region

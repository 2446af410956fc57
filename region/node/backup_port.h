#pragma once
// Connects the backup service with the node: its requests, its view of the node's health, and its part of the
// status. The engine owns and drives this object.

#include <nlohmann/json_fwd.hpp>
#include <optional>

#include "region/core/state/node_state.h"
#include "region/services/backups/standby.h"

namespace atolldb::node {

class BackupPort {
 public:
  BackupPort(const region::NodeState& state, services::PeerPort& peers, const backups::Host& host);

  // Carries out Op::set_backup, Op::report_backup or Op::forget_backups.
  region::Response handle_request(const region::Request& request);
  Status handle_message(BytesView message) { return replica_.handle_message(message); }
  void handle_tick();

  // Returns the latest time that any reported backup can restore, or 0.
  uint64_t restorable_ms() const;
  // Returns the member `backups` of the node's status, which holds no secret.
  nlohmann::ordered_json status() const;

 private:
  bool is_cut_off() const;

  const region::NodeState& state_;
  backups::Replica replica_;
  std::optional<backups::Standby> standby_;
  Instant next_look_{INT64_MIN};
};

}  // namespace atolldb::node

#pragma once
// Decides which commands of one connection to the cluster port get MOVED, and which errors the client may
// retry by itself (docs/reference/cluster-port.md). The Connection owns this object.
//
// Invariant: the client's retries keep the order of each slot's commands. A command is turned away only if no
// later command of its slot has begun, and the later commands that have arrived are then turned away too.

#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// node-redis reloads its slot map only after MOVED. It then fails the commands that are in flight to a node
// that the map lacks.
inline bool is_node_redis(const Session& session) { return session.lib_name.starts_with("node-redis"); }

// A command that the client repeats on another connection would lose these conditions.
inline bool is_tied_to_connection(const Session& session) {
  return !session.watched.tokens.empty() || session.watched.failed || session.continued;
}

// For a while after a handover, even a new connection may belong to a client that has missed the new owner.
inline bool has_just_lost_slots(const Node& node) {
  constexpr Duration kMapsLagFor = Duration::seconds(120);
  const Instant lost_at = node.slot_map->lost_at;
  return lost_at != Instant{} && node.statistics->now() - lost_at < kMapsLagFor;
}

// Returns whether the client's machine has last read a map that lacks one of the present owners.
bool has_outdated_machine(const Session& session, const Node& node);

// Node numbers are never reused, so the id lasts for the node's life.
Bytes member_id(const Node& node, const topology::SlotMap::Member& member);

// Redis writes IPv6 addresses without brackets.
inline std::string host_and_port(const topology::Address& address) {
  return address.host + ":" + std::to_string(address.port);
}

class Redirects {
 public:
  // Requires: the node has a slot map.
  explicit Redirects(const Node& node) : node_(node), map_(*node.slot_map), departures_(map_.departures) {}

  void note_input(size_t bytes) {
    latest_input_at_ = received_;
    received_ += bytes;
  }
  // The next command begins at this byte of the input. It gets the number `next` in the pipeline, in which
  // the commands from `first` on are in flight.
  void note_command(uint64_t at, size_t bytes, uint32_t first, uint32_t next);
  // Returns the error that replaces that command, or nothing if the command runs. A client that has turned
  // its replies off would never repeat a command.
  std::optional<std::string> turn_away(const Command& command, const std::vector<BytesView>& words,
                                       Session& session, bool is_muted);
  // Returns an error that clients retry if that is safe, and otherwise `error`. Without a `number`, the
  // failed command is the latest one. Requires: the error is the node's own, and not a script's.
  Failure make_retryable(const Failure& error, const Session& session, std::optional<uint32_t> number = {});
  // Does the same for a written reply. Returns whether it has replaced the reply.
  bool offer_retry(Output& reply, const Session& session, uint32_t number);

 private:
  static constexpr uint32_t kSeveralSlots = kSlots;
  struct Begun {
    uint32_t number, slot, lane;
  };
  // This command got MOVED only to make its client reload the map.
  struct Prompt {
    uint32_t lane;
    Bytes digest;
    Instant until;
  };

  // The commands of one lane keep their order. A lane is a slot, or all slots of a whole database.
  uint32_t lane_of(uint32_t slot) const { return node_.placement.is_whole(0) ? 0 : slot; }
  const topology::SlotMap::Route& route_of(uint32_t slot) const {
    return map_.routes[raw(topology::partition_for_slot(node_.placement, slot))];
  }
  std::optional<std::string> turn_away_keyless(const Command& command, const std::vector<BytesView>& words,
                                               const Session& session);
  bool may_redirect(const Command& command, const Session& session) const;
  bool try_prompt(const Begun& begun, const std::vector<BytesView>& words);
  void close_lane(uint32_t lane);
  std::string redirect(uint32_t slot) const;
  void count(const Command& command, const Session& session, BytesView key, const Begun& begun) const;

  const Node& node_;
  const topology::SlotMap& map_;
  uint64_t received_ = 0, latest_input_at_ = 0, command_at_ = 0, command_end_ = 0;
  uint32_t number_ = 0;
  std::deque<Begun> begun_;   // the commands in flight that have keys
  std::vector<bool> closed_;  // the lanes whose commands were recently turned away; usually empty
  uint64_t closed_until_byte_ = 0;
  Instant closed_until_;
  uint64_t departures_;  // The client has had a chance to learn of this many of the map's departures.
  std::optional<Prompt> prompt_;
  std::vector<NodeNumber> owners_shown_;  // These nodes had slots when this connection last read the map.
};

}  // namespace atolldb::resp

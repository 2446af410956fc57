#pragma once
// Defines the columns of peer_messages.def. The table lies in this layer because region/core, wan/core and
// the services all own messages, and none of them may include the others.

#include <cstdint>

namespace atolldb::topology {

// The numbers in this range belong to wan/core and the services. region/core passes such messages on unread.
inline constexpr uint8_t kWanTypesFrom = 32, kWanTypesEnd = 128;

// Says where a message waits on a backed-up connection within a region (region/core/cluster/link_lanes.h).
enum class MessageLane : uint8_t {
  votes,  // A commit waits for the message, or no vote may overtake it.
  small_replies,
  replies,  // The message's size chooses between the lanes of small and large replies.
  requests,
  updates,  // Elections and repairs describe a partition's updates, so they must not overtake those updates.
  services,
  syncs,
  fence,  // The message keeps its place among both the requests and the updates.
};

// Names the nodes from which a message is accepted. A handler may demand more, such as a partition's replica.
enum class MessageSender : uint8_t {
  region,     // Only a node of the receiver's region may send the message.
  any,        // Any node of the cluster may send the message.
  relayable,  // The message may also come through another node of the receiver's region, in a Relay.
};

// Says what a node does with a message until it knows whether its own disk is current (rule 15).
enum class WhileJoining : uint8_t { handled, dropped };

struct MessageRules {
  MessageLane lane;
  MessageSender sender;
  WhileJoining while_joining;

  // Describes how a message has arrived.
  struct Arrival {
    bool is_from_region = false, is_relayed = false;
    bool is_joining = false;  // The receiver is joining.
  };
  constexpr bool admits(const Arrival& arrival) const {
    return (!arrival.is_joining || while_joining == WhileJoining::handled) &&
           (arrival.is_from_region || sender != MessageSender::region) &&
           (!arrival.is_relayed || sender == MessageSender::relayable);
  }
};

// Two rows with the same number fail to compile here.
constexpr MessageRules rules_of_message(uint64_t type) {
  switch (type) {
#define ATOLL_CORE_MESSAGE(number, name, Message, lane, sender, joining) \
  case number:                                                           \
    return {MessageLane::lane, MessageSender::sender, WhileJoining::joining};
#define ATOLL_WAN_MESSAGE ATOLL_CORE_MESSAGE
#define ATOLL_SERVICE_MESSAGE ATOLL_CORE_MESSAGE
#include "topology/peer_messages.def"
    default:  // The message is from a newer version, and every handler skips it.
      return {MessageLane::updates, MessageSender::relayable, WhileJoining::dropped};
  }
}

constexpr bool is_passed_on(uint64_t type) { return type >= kWanTypesFrom && type < kWanTypesEnd; }

#define ATOLL_CORE_MESSAGE(number, ...) static_assert(!is_passed_on(number), "choose a number from 128 on");
#define ATOLL_WAN_MESSAGE(number, ...) static_assert(is_passed_on(number), "choose a number from 32 to 127");
#define ATOLL_SERVICE_MESSAGE ATOLL_WAN_MESSAGE
#include "topology/peer_messages.def"

}  // namespace atolldb::topology

#pragma once
// Tells the log what will soon matter to the node's users, while somebody can still do something: little room
// on its disk, a clock that differs from the others', nodes that are silent. Each is said once it has lasted,
// and again when it is over or has become much worse.

#include <functional>
#include <map>
#include <optional>

#include "region/core/state/node_state.h"
#include "region/node/engine.h"

namespace atolldb::node {

// How many times the room that is left would have to double to be no cause for a warning: a tenth of the
// disk, or 20 GiB where that is less. 0: there is enough, or it is not known.
int disk_shortage(const DiskSpace& disk);

class Health {
 public:
  // Delays of messages are below this.
  static constexpr int64_t kClockOffMs = 750;  // A round trip can hide the rest of a second.
  // Restarts, pauses and takeovers are over sooner.
  static constexpr Duration kLasts = Duration::seconds(10);

  // `reaches`: whether what this node sends to a peer arrives there, as far as it knows.
  Health(const region::NodeState& state, std::function<DiskSpace()> disk_space,
         std::function<bool(NodeNumber)> reaches)
      : state_(state), disk_space_(std::move(disk_space)), reaches_(std::move(reaches)) {}

  // Looks once a second.
  void tick();

  DiskSpace disk_space() const { return disk_space_(); }
  // How far this node's wall clock is ahead of the agreed time.
  int64_t clock_ahead_ms() const;
  // For how long nothing has arrived at a peer; zero where it is reached.
  Duration unreached_for(NodeNumber peer) const;

 private:
  struct Gap {
    Instant since, last{INT64_MIN / 2};
  };
  // A state that is told when it has lasted for kLasts.
  class Lasting {
   public:
    enum class News : uint8_t { none, began, ended };
    News look(bool is_so, Instant now);

   private:
    std::optional<Instant> since_;
    bool told_ = false;
  };

  void look_at_disk();
  void look_at_clock();
  void look_at_peers();
  void look_at_links();

  const region::NodeState& state_;
  const std::function<DiskSpace()> disk_space_;
  const std::function<bool(NodeNumber)> reaches_;
  Instant next_{INT64_MIN};
  int shortage_told_ = 0;
  Lasting clock_;
  std::map<NodeNumber, Lasting> silent_;
  std::map<NodeNumber, Gap> unreached_;
};

}  // namespace atolldb::node

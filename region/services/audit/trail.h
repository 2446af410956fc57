#pragma once
// A node's audit trail: the events of the whole cluster, and the one place at which this node adds its own.
// The daemon owns the trail, and only the event loop uses it. The trail does no I/O.
//
// Invariants:
// - Every event of this node is logged.
// - A user adds at most kBurstMax events of a kind in kBurstMs. One further event counts the others. Changes
//   of users and of the topology, whole backups, and the cluster's own events have no such limit.

#include <functional>
#include <map>
#include <utility>

#include "region/services/audit/event_set.h"

namespace atolldb::audit {

class Trail {
 public:
  static constexpr uint64_t kBurstMax = 20, kBurstMs = 10'000;
  static constexpr size_t kTextBytesMax = 400, kKeyBytesKept = 200;

  struct Host {
    std::string node, region;
    uint64_t process = 1;  // This number is random. The ids of this process's events follow it.
    std::function<uint64_t()> wall_ms;
    std::function<void(const Event&)> log = [](const Event&) {};
    std::function<void(const Event&)> store = [](const Event&) {};  // It must not block.
  };
  explicit Trail(Host host) : host_(std::move(host)), last_id_(host_.process) {}

  // `text` says what the actor has done, and may hold any bytes.
  void record(Kind kind, const Actor& actor, std::string_view text) {
    record({.kind = kind, .actor = actor, .text = std::string(text)});
  }
  // Fills in the node and the region, and the id and the time unless the event has them.
  void record(Event event);
  // Adds an event from a peer or from the disk.
  void merge(const Event& event);
  // Records the counts of the bursts that are over, or of all bursts.
  void end_bursts(bool all = false);
  // Returns the events that were recorded since the last call.
  std::vector<Event> take_unsent() { return std::exchange(unsent_, {}); }
  bool has_unsent() const { return !unsent_.empty(); }

  const EventSet& events() const { return events_; }
  Page find(Query query) const;
  uint64_t last_backup_ms() const { return last_backup_ms_; }  // This is 0 if no backup is known.

  // The client ports name the sender of a topology file or join token just before the engine gets it.
  void set_file_sender(Actor actor) { file_sender_ = std::move(actor); }
  Actor take_file_sender() { return std::exchange(file_sender_, {}); }

 private:
  struct Burst {
    uint64_t began_ms = 0, count = 0;
  };

  void complete_and_log(Event& event);
  void keep(Event&& event);

  Host host_;
  uint64_t last_id_, last_backup_ms_ = 0;
  EventSet events_;
  std::vector<Event> unsent_;
  std::map<std::pair<Kind, std::string>, Burst> bursts_;
  Actor file_sender_;
};

}  // namespace atolldb::audit

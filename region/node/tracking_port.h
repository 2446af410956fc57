#pragma once
// Carries the polls of this node's Tracker to their coordinators, and the nudges of this node's coordinators
// to the polling nodes (rule 86 of docs/internals/replication.md). The engine owns and drives it.

#include <memory>
#include <utility>

#include "region/core/node.h"
#include "region/node/engine.h"
#include "region/services/tracking/tracker.h"

namespace atolldb::node {

class TrackingPort {
 public:
  // `tracker` may be null.
  TrackingPort(region::Node& node, std::shared_ptr<tracking::Tracker> tracker)
      : node_(node), tracker_(tracker ? std::move(tracker) : std::make_shared<tracking::Tracker>()) {}

  // Takes a nudge. Errc::corrupt.
  Status handle_message(BytesView message);
  // Sends the polls and nudges that are due. Returns whether take_replies() has to see the next output.
  bool flush() {
    const bool is_in_use = polls_in_flight_ > 0 || !tracker_->is_idle() || !node_.work().tracked.empty();
    if (is_in_use) flush_now();
    return is_in_use;
  }
  // Removes the replies to polls from the output, and adds the tracker's timer.
  void take_replies(Output& output);

 private:
  void flush_now();
  void send(const tracking::Tracker::Poll& poll);

  region::Node& node_;
  const std::shared_ptr<tracking::Tracker> tracker_;
  size_t polls_in_flight_ = 0;
};

}  // namespace atolldb::node

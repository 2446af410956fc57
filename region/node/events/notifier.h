#pragma once
// Publishes the keyspace notifications of the partitions that this node coordinates (rule 60 of
// docs/internals/replication.md). The engine owns and drives it.
//
// Invariants:
// - Events are published in the order of their merges, and only after their updates are committed.
// - An expiry is published only when a watermark covers it, so a deposed coordinator publishes none.
// - Up to its inherited timestamp, a coordinator publishes only what its predecessor has handed over.
// - The notifier holds no state and observes no merge, unless the region has a subscriber, or a client tracks
//   prefixes and so needs the expiries of all keys (rule 86).

#include <array>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "region/core/node.h"
#include "region/core/state/cleanup_pace.h"
#include "region/core/state/key_observer.h"
#include "region/node/events/event_handover.h"
#include "region/node/events/key_change.h"
#include "region/services/pubsub/broker.h"

namespace atolldb::node {

class Notifier final : public region::KeyObserver {
 public:
  Notifier(region::Node& node, pubsub::Broker& broker) : node_(node), broker_(broker) {}

  void handle_tick();
  // Takes an EventHandover. Errc::corrupt.
  Status handle_message(NodeNumber from, BytesView message);
  // Follows the setting and the subscriptions, and publishes what is committed. The engine calls this before
  // it sends anything, so a subscription or setting is in force by the time it is acknowledged.
  void flush() {
    if (flags().bits != 0 || is_observing() || node_.work().tracked.wants_expiries()) flush_now();
  }
  Instant next_deadline() const { return next_step_; }

  void before_election(const region::Partition& partition) override;
  void after_term_change(const region::Partition& partition) override { follow_term(partition.id); }
  void after_writes(const region::Partition& partition, const Dot& dot,
                    std::span<const region::Request* const> writes) override;
  void before_merge(region::Partition& partition, const crdt::Delta& delta, bool in_steps) override;
  void after_merge(region::Partition& partition, bool in_steps) override;
  void before_plain(region::Partition& partition, KeyView key, const Dot& dot, BytesView row_key) override;
  uint64_t expiries_seen_ms(const region::Partition& partition) const override;

 private:
  struct Update {
    Dot dot;
    crdt::Hlc stamp;
  };
  // An update has met this expiry, and only the handover can tell whether the predecessor has reported it.
  struct MetExpiry {
    QueuedEvents queued;
    Bytes prefix;
    uint64_t at_ms;
  };
  // This lasts from a candidacy until the predecessor's handover is adopted or given up.
  struct Succession {
    Epoch predecessor;
    std::optional<EventHandover> handover = {};
    Instant deadline = Instant::never();
    crdt::DotSet merged = {};  // The new coordinator had these updates when it was elected.
    std::vector<MetExpiry> met = {};
  };
  struct Merging {
    Update update;
    Key key;
    KeyChange change;
    uint64_t next_expiry_ms;
    bool had_values;  // Expired values count, too.
  };
  // The state of one partition during one term of its coordinator.
  struct Led {
    PartitionId id;
    Epoch epoch;
    // Predecessors may have published the updates up to `inherited` and those in `published`. A handover
    // lowers the timestamp.
    crdt::Hlc inherited;
    crdt::DotSet published;
    uint64_t syncs;
    DueKeys due;
    Instant next_watermark{INT64_MIN}, next_confirm{INT64_MIN};
    bool has_entered = false;                          // W logs say that the epoch serves.
    std::array<std::vector<Merging>, 2> merging = {};  // The second merge runs in steps.
    std::deque<QueuedEvents> queue = {};
    std::map<Dot, std::map<Key, pubsub::KeyEvents, KeyLess>> list_removals =
        {};  // These removals belong to pending conditional writes.

    bool may_repeat(const QueuedEvents& one) const {
      return one.has_update() && (one.stamp <= inherited || published.contains(one.dot));
    }
  };

  pubsub::EventFlags flags() const { return {node_.disk().event_flags().flags}; }
  bool is_observing() const { return next_step_ != Instant::never(); }
  uint64_t now_ms() const { return node_.state().data_time_ms(); }
  static Update update_of(const region::Partition& partition, const Dot& dot);
  void flush_now();
  void start();
  void stop();
  Led* follow_term(PartitionId id);
  void end_term(PartitionId id);
  void confirm_entered(Led& led);
  void hand_over(const Led& led, const region::Partition& partition);
  bool awaits_handover(const Led& led) const { return successions_.contains(led.id); }
  void advance_succession(Led& led);
  void end_succession(Led& led);
  std::deque<QueuedEvents> take_queue(Led& led);
  void push(Led& led, QueuedEvents&& queued);
  void warn_of_silent_subscriptions();
  size_t report_due(Led& led, size_t entries_max);
  void invalidate_caches(Led& led, const crdt::Replica& data, KeyView key, uint64_t at_ms);
  Merging begin_change(Led& led, const region::Partition& partition, const crdt::Delta& delta,
                       const crdt::SectionView& section);
  pubsub::KeyEvents end_change(Led& led, const crdt::Replica& data, const Merging& merging);
  void keep_for_handover(const Led& led, const crdt::Replica& data, const Update& update,
                         const crdt::SectionView& section);
  bool claim(Led& led, const crdt::KeyRows& key, uint64_t at_ms);
  void enqueue(Led& led, const Update& update, KeyView key, pubsub::KeyEvents events);
  void publish_committed(Led& led);

  region::Node& node_;
  pubsub::Broker& broker_;
  uint64_t since_ms_ = 0;  // The region has had subscribers since this time.
  region::CleanupPace due_pace_;
  Instant next_step_ = Instant::never();
  std::map<PartitionId, Led> led_;
  std::map<PartitionId, Succession> successions_;
  std::set<PartitionId> with_queue_;
  PartitionId last_stepped_{};
  size_t queued_bytes_ = 0;
  uint64_t checked_version_ = 0;  // This is a version of this node's subscriptions.
  std::set<std::string> warnings_;
};

}  // namespace atolldb::node

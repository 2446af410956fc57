#pragma once
// Orders a connection's requests, replies and invalidations for client-side caching (rule 86 of
// docs/internals/replication.md). Functions that take the pipeline require that its session has a Tracking.
//
// Invariants:
// - The requests of a cacheable read leave only when its keys are registered, or have been invalidated.
// - An invalidation is written after the reply of every read that it outdates. If such a reply is late, the
//   invalidation is also written before the reply, because the client may have cached an earlier read.
// - No invalidation is written inside a reply.

#include <list>
#include <map>

#include "region/resp/connection/pipeline.h"

namespace atolldb::resp {

class Caching {
 public:
  struct Answer {
    uint32_t slot, number;
    Response response;
  };

  explicit Caching(const Node& node) : node_(node) {}

  // The next command waits until all earlier commands are answered.
  bool is_waiting() const { return is_waiting_; }
  // Returns true if the next command now waits. Otherwise begin() may follow, while `words` are valid.
  bool await_earlier(const Command* command, const std::vector<BytesView>& words, Pipeline& pipeline,
                     const std::vector<Asked>& asked);
  void begin(const Command* command, Pipeline& pipeline);
  // Further input arrives after all earlier commands have begun.
  void note_new_input(const Tracking& state) {
    if (last_fragile_ == UINT64_MAX) last_fragile_ = state.commands();
  }
  // Takes the requests of the commands that have just begun out of `asked`, if they need a registration.
  void hold_requests(const Pipeline& pipeline, std::vector<Asked>& asked);
  bool holds_requests() const { return holds_requests_; }
  // Returns true if it has taken the response, which has to wait for a poll.
  bool try_defer(uint32_t slot, uint32_t number, Response& response, Pipeline& pipeline);
  // Once the awaited polls have ended, appends the held requests, and returns the deferred responses.
  std::vector<Answer> resume(Pipeline& pipeline, std::vector<Asked>& asked);
  // Writes or redirects the invalidations that may leave now.
  void deliver(Pipeline& pipeline);
  // Returns whether a half-written reply has delayed an invalidation for so long that the client must be
  // disconnected.
  bool is_stuck() const;

 private:
  void note_idle(Pipeline& pipeline);
  bool reads_stale_data(const Session& session) const;
  void pass_on_pending(Pipeline& pipeline);
  void pass_on(const tracking::Invalidation& invalidation, const Session& session, tracking::Cache& target);
  void repeat_if_fragile(const tracking::Invalidation& invalidation, const Tracking& state);
  void pass_on_repeats(const Session& session);
  void write_ready(Pipeline& pipeline);
  void write_message(const Session& session, Writer out) const;

  const Node& node_;
  Tracking::Reads reads_;    // These belong to the next command.
  uint64_t first_open_ = 0;  // All commands with lower numbers have their replies in the output.
  // Commands have begun on an idle pipeline during this call. Their requests begin at this index.
  std::optional<size_t> batch_from_;
  std::vector<Asked> held_;
  std::vector<Answer> deferred_;
  // For NOLOOP, these map recent values of WriteMark::writer to `first_open_`. A full first map becomes the
  // second.
  std::map<uint64_t, uint64_t> own_writes_, older_own_writes_;
  std::pair<std::shared_ptr<const region::Access>, region::Who> rights_;
  bool has_new_rights_ = false;  // A client with prefixes may have cached keys that it may no longer read.
  // The client may have cleared its cache while the commands up to this number were in flight.
  uint64_t last_fragile_ = UINT64_MAX;
  std::list<std::pair<Instant, std::optional<Bytes>>> repeats_;
  size_t repeat_bytes_ = 0;
  Instant pending_since_ = Instant::never(), stalled_since_ = Instant::never();
  bool is_waiting_ = false, holds_requests_ = false;
  bool needs_idle_ = false;  // Invalidations wait until the pipeline is idle.
  bool has_lost_target_ = false;
};

}  // namespace atolldb::resp

#pragma once
// Orders a connection's requests, replies and invalidations for client-side caching (rule 86 of
// docs/internals/replication.md). Functions that take the pipeline require that its session has a Tracking.
//
// Invariants:
// - The requests of a cacheable read leave only when its keys are registered, or have been invalidated. Later
//   commands begin meanwhile, so their keys are registered at once, and their requests keep their order.
// - An invalidation is written after the reply of every read that it outdates. If such a reply is late, the
//   invalidation is also written before the reply, because the client may have cached an earlier read.
// - No invalidation is written inside a reply.
// - As in Redis, a message names one key, or keys of one prefix.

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

  // The next command waits for the replies or the registrations of earlier commands.
  bool is_waiting() const { return is_waiting_; }
  // Returns true if the next command now waits. Otherwise begin() may follow, while `words` are valid.
  bool await_earlier(const Command* command, const std::vector<BytesView>& words, Pipeline& pipeline,
                     const std::vector<Asked>& asked);
  void begin(const Command* command, Pipeline& pipeline);
  // Further input arrives after all earlier commands have begun.
  void note_new_input(const Tracking& state) {
    if (last_fragile_ == UINT64_MAX) last_fragile_ = state.commands();
  }
  // Marks the end of `asked` before the pipeline can append to it. hold_requests() has to follow.
  void note_asked(const std::vector<Asked>& asked) { new_from_ = new_from_.value_or(asked.size()); }
  // Takes the new requests out of `asked`, if they have to follow a registration.
  void hold_requests(const Pipeline& pipeline, std::vector<Asked>& asked);
  bool holds_requests() const { return !held_.empty(); }
  // Returns true if it has taken the response, which has to wait for a poll.
  bool try_defer(uint32_t slot, uint32_t number, Response& response, Pipeline& pipeline);
  // The pipeline is about to get a response. Invalidations that were sent ahead of it have to be repeated.
  static void note_answer(Tracking& state) { state.cache.pending.sent_early = 0; }
  // Appends the held requests whose polls have ended, and returns the deferred responses whose polls have.
  std::vector<Answer> resume(Pipeline& pipeline, std::vector<Asked>& asked);
  // Writes or redirects the invalidations that may leave now.
  void deliver(Pipeline& pipeline);
  // Returns whether the client must be disconnected at once, because a half-written reply has delayed an
  // invalidation for too long, or because the connection was dropped and has not closed in time.
  bool is_stuck() const;

 private:
  using Rights = std::pair<std::shared_ptr<const region::Access>, region::Who>;

  void note_progress(Pipeline& pipeline);
  bool reads_stale_data(const Session& session) const;
  void note_rights(const Session& session);
  void pass_on_pending(Pipeline& pipeline);
  void pass_on(tracking::Invalidation&& invalidation, const Session& session);
  bool is_own(const tracking::Invalidation& invalidation) const;
  void pass_on_repeats(const Session& session);
  void write_ready(Pipeline& pipeline);
  void write_portion(const Session& session, Writer& out);

  const Node& node_;
  Tracking::Reads reads_;           // These belong to the next command.
  uint64_t first_open_ = 0;         // All commands with lower numbers have their replies in the output.
  std::optional<size_t> new_from_;  // The requests of the present call begin at this index.
  // Each of these requests and responses waits until the cache has passed the ticket beside it.
  std::list<std::pair<uint64_t, Asked>> held_;
  std::list<std::pair<uint64_t, Answer>> deferred_;
  // For NOLOOP, these map recent values of WriteMark::writer to `first_open_`. A full first map becomes the
  // second.
  std::map<uint64_t, uint64_t> own_writes_, older_own_writes_;
  // A client with prefixes may have cached keys under any of these rights. The present rights come last.
  std::vector<Rights> rights_;
  bool has_forgotten_rights_ = false;
  // The client may have cleared its cache while the commands up to this number were in flight.
  uint64_t last_fragile_ = UINT64_MAX;
  Instant pending_since_ = Instant::never(), stalled_since_ = Instant::never();
  bool is_waiting_ = false;
  bool needs_idle_ = false;  // Invalidations wait for replies, so no further command begins.
};

}  // namespace atolldb::resp

#pragma once
// Turns the writes of this region's clients into updates, and hands them to the Committer (rule 10 of
// docs/internals/replication.md). A write arrives here when it no longer has to wait in its key's queue.

#include <functional>
#include <span>

#include "crdt/replica/idle_timers.h"
#include "region/core/commit/committer.h"
#include "region/core/commit/read_path.h"
#include "region/core/commit/stable_updates.h"

namespace atolldb::region {

class GrantList;

class WritePath {
 public:
  // This function takes over a write that removes too many items for one event (rule 90).
  using HoldRemoval = std::function<void(const Request& write, const ReplyTo& to, Instant deadline)>;

  WritePath(Term& term, Committer& committer, PendingAnswers& answers, WeakWrites& weak, ReadPath& reads,
            HoldRemoval hold_removal)
      : term_(term),
        committer_(committer),
        answers_(answers),
        weak_(weak),
        reads_(reads),
        hold_removal_(std::move(hold_removal)) {}

  // Executes and answers a single write. Batched writes, scripts and transactions use commit_draft() instead.
  void write(const Request& request, const ReplyTo& from, Instant deadline);
  // Removes the values of the key that had expired by `covered_ms`. Returns when to look at the key again, or
  // crdt::kNever.
  uint64_t remove_expired(KeyView key, uint64_t covered_ms);
  // Folds or collects a portion of the key's marked layers (rule 84). Returns whether more can be done at
  // once. Like an update of another region, this work may pass the key's pending writes.
  bool collect_layers(KeyView key, uint64_t covered_ms);
  // Erases the range of keys around `key`, unless the update `must_wait`. Returns whether the range is
  // erased.
  bool fence_range(KeyView key, uint8_t shift, const std::function<bool(const crdt::Delta&)>& must_wait);
  // Removes the fences of the key's stored string row that a horizon has passed, or all of them if
  // `is_forced`. Does nothing if the removal has to wait.
  void remove_fences(KeyView key, const crdt::Row& string, bool is_forced);

  // Adds the update's dependencies and encodes it. Fails if it exceeds a limit or a node could not read it.
  Result<Bytes> encode(crdt::Delta& delta) { return encode(delta, term_.horizon); }
  // Builds the pending answer for a request that has written.
  PendingAnswer answer_to(const Request& request, const ReplyTo& to, Instant deadline,
                          Response&& response) const;
  // Sends the answer when an earlier update has as many copies as the answer asks for.
  void answer_after(const Dot& update, PendingAnswer&& answer);
  // Submits a batch's update as a conditional write. After an error, the caller has to answer the requests.
  // The caller has ended the watches of the changed keys.
  Status commit_draft(const crdt::Delta& delta, BytesView encoded, BytesView receipts,
                      std::span<const Request* const> writes, std::span<PendingAnswer> answers);
  // Passes the grants of an update that has just been logged to the node's GrantObserver.
  void report_grants(const Dot& update, GrantList& grants);
  const char* why_no_room() const;

 private:
  // A write that has passed all checks.
  struct Write {
    const Request& request;
    const ReplyTo& to;
    Instant deadline;
    Dot dot;
    crdt::Hlc stamp;
    BytesView request_id;
    Acked acked = Acked::by_quorum;
    bool is_lone = false;
    // These are the key's uncommitted updates from before this write.
    std::shared_ptr<const KeyUncommitted> earlier;
  };

  Result<Bytes> encode(crdt::Delta& delta, const crdt::DotSet& passed_fences);
  void add_fences(crdt::Delta& delta, const crdt::DotSet& passed_strings);
  bool answer_by_id(const Request& request, const ReplyTo& to, Instant deadline, BytesView request_id);
  void answer_inquiry(const Request& inquiry, const ReplyTo& to, Instant deadline);
  void refuse_for_room(const Request& request, const ReplyTo& to, Instant deadline);
  bool try_plain_set(Write& write);
  bool try_plain_add(Write& write);
  size_t removal_limit(const Write& write) const;
  bool write_delta(Write& write);
  Merged commit(Write& write, const Update& update, Response&& response);

  Term& term_;
  Committer& committer_;
  PendingAnswers& answers_;
  WeakWrites& weak_;
  ReadPath& reads_;
  const HoldRemoval hold_removal_;
  StableUpdates stable_;
  std::map<Key, crdt::RowId> fold_cursors_;  // These keys are in the middle of a pass through their patches.
  crdt::IdleTimers idle_timers_;
};

}  // namespace atolldb::region

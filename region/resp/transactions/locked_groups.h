#pragma once
// One attempt of a transaction on several groups (rule 108, "One commit across groups", in
// docs/internals/replication/commit.md).
//
// run() locks each participant (participants.h) by opening a draft, a write buffer, at its coordinator, and
// runs all commands on these drafts. A command that combines keys, such as SMOVE, runs on this node, and
// sends its requests to the drafts. The caller then commits the drafts with commit_in_two_phases(), or with
// commit_in_turn() beside older nodes.
//
// Invariants:
// - The transaction waits for a lock only while it has no later lock, so no deadlock can arise.
// - Nothing takes effect before the commit, so a failed attempt can be repeated after release().

#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "region/request/request_commit.h"
#include "region/resp/dispatch/refusal_check.h"
#include "region/resp/transactions/group_step.h"
#include "region/resp/transactions/participants.h"

namespace atolldb::resp {

inline constexpr const char* kOlderCoordinator =
    "a transaction that combines or watches keys of several groups needs the same version on all nodes of "
    "the region; finish the upgrade";

class LockedGroups {
 public:
  // Everything that these members refer to outlives the attempt.
  struct Context {
    const TransactionPlan& plan;
    const Node& node;
    const pubsub::Grant& grant;
    const Bytes& rights;
    Protocol protocol;
    std::optional<KeyView> woken_for;  // A blocked client has been woken for the items of this key.
    bool shows_replies;                // Each participant's `lock` gets the replies before the commit.
  };
  struct Participant : Participants::Members {
    size_t sent = 0;      // This many of the pieces (commands) are sent or skipped.
    uint32_t parts = 0;   // Counts the requests that have carried commands.
    size_t extra_ms = 0;  // The commands sent so far add this much to the timeout of the last request.
    bool is_locked = false, may_be_prepared = false;
    bool is_tried = false;   // The lock may be granted, but its response waits for the rest of its round.
    bool is_ending = false;  // The last request has no response yet.
    region::LockState lock = {};
    std::optional<Response> response = {};  // This response to the last request has the commands' replies.
  };

  // With `keeps_groups_apart`, each group is a participant.
  LockedGroups(const Context& context, const Step& step, Prng& random, bool keeps_groups_apart = false);

  // Returns false while the cluster has nodes that cannot prepare updates.
  bool has_two_phases() const { return has_two_phases_; }
  Task<> run(Conversation& c, bool counts_commands);
  // Returns the request that ends the participant's lock, and that gets the commands' replies.
  Request last_request(Participant& participant, const region::CommitStep& step = {});
  // Returns a request that runs and commits all commands of the participant anew. Requires: the step has no
  // combining command, and the participant is one group.
  Request request_without_lock(const Participant& participant) const;
  // Takes the response to one of those two requests. Returns false, and records why, unless the request has
  // succeeded.
  bool accept_last(Participant& participant, Response&& response);
  // Ends the remaining locks, and drops the prepared updates unless the transaction may have committed.
  Task<> release(Conversation& c);
  // Returns the requests that extend the locks, for one tick. Their responses can be ignored.
  std::vector<Request> renewals();
  bool has_failed() const { return failure || has_failed_watch; }
  // Returns whether the attempt has exceeded a limit that its groups might not exceed separately.
  bool has_joined_too_much() const;
  // Returns nullptr if no participant has the key's group.
  Participant* participant_of(KeyView key) {
    const std::optional<size_t> index = members_.index_of(key);
    return index ? &participants[*index] : nullptr;
  }

  std::vector<Participant> participants;
  Participant* first_awaited = nullptr;  // Other transactions are probably waiting for this lock.
  // The decision carries these receipts. `first_awaited` then has the busy key, and has to decide.
  Key busy_key;
  std::vector<region::CarriedReceipt> receipts;
  std::optional<Response> failure;
  const Participant* failed_participant = nullptr;  // If this is set, `failure` applies to no other.
  bool has_failed_watch = false;
  bool locks_whole_scopes = false;  // The owner sets this before run(). See arg::LocksWholeScope.
  std::vector<std::pair<uint32_t, Output>> combined_replies;  // each combining command's index and reply

 private:
  struct Combining;
  struct Carrier;

  Task<> lock_all(Conversation& c);
  size_t first_recently_busy() const;
  bool is_small() const;
  void note_busy(const Participant& participant) const;
  Task<> run_before(Conversation& c, uint32_t end);
  Task<> run_combining(Conversation& c, std::span<const uint32_t> indexes, bool counts_commands);
  std::vector<Carrier> next_round(std::span<Combining> commands);
  bool deliver(const Carrier& carrier, Response&& response);
  Request request_for(const Participant& participant, GroupCall&& call, region::CommitStep step = {}) const;
  Request next_part(Participant& participant, uint32_t before,
                    std::span<const Conversation::Asked> inner = {});
  Request request_to_unlock(const Participant& participant, region::SettleAction action) const;
  Request renewal_of(const Participant& participant) const;
  void add_watches(Request& request, const Participant& participant) const;
  bool accept_part(Participant& participant, Response& response);
  bool accept_reply(uint32_t command, Conversation& ended, const RefusalCheck& check);
  bool fail(Response why);

  const Context context_;
  const Step& step_;
  const bool has_two_phases_;
  const bool joins_groups_, keeps_groups_apart_;
  const Participants members_;
  const Bytes id_;
  const uint32_t extra_lease_ms_;
  Protocol protocol_;                    // The next commands reply in this protocol.
  size_t next_renewed_ = 0;              // The renewals go on with this participant.
  std::optional<Instant> waits_since_;   // The transaction has been waiting for one lock since this time.
  Instant ends_by_{INT64_MIN};           // The last requests should have reached their coordinators by then.
  std::optional<Instant> renews_until_;  // The last requests that were sent so far are overdue at this time.
  size_t reply_bytes_ = 0;  // The last requests so far have asked for this many bytes of replies.
};

// Commits all participants or none. Requires: run() has succeeded, and has_two_phases().
Task<> commit_in_two_phases(Conversation& c, LockedGroups& locked);

}  // namespace atolldb::resp

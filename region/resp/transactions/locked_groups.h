#pragma once
// One attempt of a transaction on several groups (rule 108, "One commit across groups", in
// docs/internals/replication/commit.md).
//
// run() locks each group by opening a draft, a write buffer, at its coordinator, and runs all commands on
// these drafts. A command that combines keys, such as SMOVE, runs on this node, and sends its requests to the
// drafts. The caller then commits the drafts with commit_in_two_phases(), or with commit_in_turn() beside
// older nodes.
//
// Invariants:
// - The transaction waits for a group only while it has no lock on a later group, so no deadlock can arise.
// - Nothing takes effect before the commit, so a failed attempt can be repeated after release().

#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "region/request/request_commit.h"
#include "region/resp/dispatch/refusal_check.h"
#include "region/resp/transactions/group_step.h"

namespace atolldb::resp {

inline constexpr const char* kOlderCoordinator =
    "a transaction that combines or watches keys of several groups needs the same version on all nodes of "
    "the region; finish the upgrade";

class LockedGroups {
 public:
  // A round of requests goes to at most this many groups, which bounds its memory.
  static constexpr size_t kGroupsOfRoundMax = 8'192;

  // Everything that these members refer to outlives the attempt.
  struct Context {
    const TransactionPlan& plan;
    const Node& node;
    const pubsub::Grant& grant;
    const Bytes& rights;
    Protocol protocol;
    std::optional<KeyView> woken_for;  // A blocked client has been woken for the items of this key.
  };
  struct Group {
    const GroupCommands* commands;
    size_t sent = 0;      // This many of the group's pieces (commands) are sent or skipped.
    uint32_t parts = 0;   // Counts the requests that have carried commands for the group.
    size_t extra_ms = 0;  // The commands sent so far add this much to the timeout of the last request.
    bool is_locked = false, may_be_prepared = false;
    region::LockState lock = {};
    std::optional<Response> response = {};  // This response to the last request has the commands' replies.
  };

  LockedGroups(const Context& context, const Step& step, Prng& random);

  // Returns false while the cluster has nodes that cannot prepare updates.
  bool has_two_phases() const { return has_two_phases_; }
  Routine run(Conversation& c, bool counts_commands);
  // Returns the request that ends the group's lock, and that gets the commands' replies.
  Request last_request(Group& group, const region::CommitStep& step = {});
  // Takes the response to that request. Returns false, and records why, unless the request has succeeded.
  bool accept_last(Group& group, Response&& response);
  // Ends the remaining locks, and drops the prepared updates unless the transaction may have committed.
  Routine release(Conversation& c);
  // Returns the requests that extend the locks, if that is due. Their responses can be ignored.
  std::vector<Request> renewals();
  bool has_failed() const { return failure || has_failed_watch; }

  std::vector<Group> groups;
  Group* first_awaited = nullptr;  // Other transactions are probably waiting for this group.
  std::optional<Response> failure;
  const Group* failed_group = nullptr;  // If this is set, `failure` does not apply to the other groups.
  bool has_failed_watch = false;
  std::vector<std::pair<uint32_t, Output>> combined_replies;  // each combining command's index and reply

 private:
  struct Combining;
  struct Carrier;

  Routine lock_all(Conversation& c);
  size_t first_recently_busy() const;
  void note_busy(const Group& group) const;
  Routine run_before(Conversation& c, uint32_t end);
  Routine run_combining(Conversation& c, std::span<const uint32_t> indexes, bool counts_commands);
  std::vector<Carrier> next_round(std::span<Combining> commands);
  bool deliver(const Carrier& carrier, Response&& response);
  Request request_for(const Group& group, GroupCall&& call, const region::CommitStep& step = {}) const;
  Request next_part(Group& group, uint32_t before, std::span<const Conversation::Asked> inner = {});
  Request request_to_unlock(const Group& group, region::SettleAction action) const;
  Group* find_group(const Request& request);
  bool accept_part(Group& group, Response& response);
  bool accept_reply(uint32_t command, Conversation& ended, const RefusalCheck& check);
  bool fail(Response why);

  const Context context_;
  const Step& step_;
  const bool has_two_phases_;
  const Bytes id_;
  const uint32_t extra_lease_ms_;
  Protocol protocol_;                    // The next commands reply in this protocol.
  Instant renewed_;                      // The latest pass of renewals has begun at this time.
  size_t next_renewed_ = 0;              // That pass goes on with this group.
  std::optional<Instant> renews_until_;  // The last requests that were sent so far are overdue at this time.
  size_t reply_bytes_ = 0;  // The last requests so far have asked for this many bytes of replies.
};

// Commits all groups or none. Requires: run() has succeeded, and has_two_phases().
Routine commit_in_two_phases(Conversation& c, LockedGroups& locked);

}  // namespace atolldb::resp

#pragma once
// Runs the commands of a transaction that combine keys, such as SMOVE and SINTERSTORE, as a part of each
// key's one update (docs/internals/replication.md, rule 24).
//
// The transaction first holds (locks) its keys, by opening a draft, a write buffer, at each key's
// coordinator. The commands then run on this node, and their requests go to the drafts. A key's other
// commands are sent along in order. Finally, each key's group (the step with its commands) commits the draft.
//
// A transaction that hides entries (step_order.h) holds its keys in the same way, also if it combines none.
//
// Invariants:
// - Groups are locked in sorted order, each with one request for all its keys, so two transactions never wait
// for each other.
// - Nothing takes effect before run() has ended, so a failed run can be repeated after release().

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "region/resp/dispatch/refusal_check.h"
#include "region/resp/transactions/group_step.h"

namespace atolldb::resp {

inline constexpr const char* kOlderCoordinator =
    "a transaction with a command on several keys needs the same version on all nodes of the region; finish "
    "the upgrade";

class HeldKeys {
 public:
  static constexpr size_t kKeysMax = 256;  // Beyond this, keys are locked only to keep a key's update whole.

  struct Outcome {
    std::optional<std::string> gave_up;  // This says why the commands must run without locking their keys.
    std::optional<region::Response> failure;  // This is set after a refusal, or a failure in the region.
    std::vector<std::pair<uint32_t, Output>> replies;  // each command's index and reply
  };

  // All arguments outlive the object. `name` identifies the transaction as the owner of its locks.
  HeldKeys(const TransactionPlan& plan, const Node& node, const Bytes& name, const pubsub::Grant& grant,
           const Bytes& rights)
      : plan_(plan), node_(node), name_(name), grant_(grant), rights_(rights) {}

  // Locks the keys and runs the commands of `step`. Marks the `later` steps that must not wait for locks. If
  // a key's commands cannot be one update, they are split if `may_split`, and the run gives up otherwise.
  Routine run(Conversation& c, const Step& step, std::deque<Step>& later, bool may_split);
  Outcome take_outcome() { return std::exchange(outcome_, {}); }
  // Returns whether the latest run has locked any key. release() unlocks the keys that are still locked.
  bool has_holds() const { return !taken_.empty(); }
  Routine release(Conversation& c);
  // Returns whether the latest run has locked all of its keys.
  bool holds_all() const { return has_holds() && taken_.size() == held_.size(); }
  // Returns a request that extends the lock on `key`, and has no effect if that lock has ended.
  region::Request renewal_of(KeyView key) const;
  // Returns whether the group's commands have already run on its write buffer.
  bool has_draft(const Step& group) const;
  // Returns the call that commits that buffer, or otherwise runs and commits the group's commands.
  GroupCall commit_of(const Step& group) const;
  // Notes that the step's update has ended its lock, or has turned it into a lock against reads.
  void note_committed(const Step& group);
  bool hides_any() const { return !hidden_.empty(); }
  std::vector<region::Request> renewals_of_hidden() const;

 private:
  struct Held {
    const Step* group = nullptr;  // the step with the key's commands; valid only during run()
    size_t sent = 0;              // This many of the group's pieces (commands) are sent or skipped.
    size_t had_texts = 0;         // The script sources of this many pieces have been sent.
    uint32_t parts = 0;           // Counts the requests that have carried commands for the key.
    size_t extra_ms = 0;          // The commands sent so far add this much to the commit's timeout.
    bool is_unlocked = false;
  };

  void find_held(const Step& step, std::deque<Step>& later);
  GroupCall take_pieces(Held& held, uint32_t before) const;
  region::Request part_of(GroupCall&& call, Protocol protocol);
  region::Request route(region::Request&& request, uint32_t command, Protocol protocol);
  bool accept(const region::Response& response, bool of_part);
  bool accept_reply(uint32_t command, Conversation& ended, const RefusalCheck& check);
  bool unwrap(region::Response& response);
  void split_groups(std::deque<Step>& later, bool may_split);

  const TransactionPlan& plan_;
  const Node& node_;
  const Bytes& name_;
  const pubsub::Grant& grant_;
  const Bytes& rights_;
  std::map<KeyView, Held, KeyLess> held_;  // by the name of the group
  std::vector<KeyView> taken_;             // Step::key of each locked group
  std::vector<KeyView> hidden_;            // those among them that are locked against reads
  Outcome outcome_;
};

}  // namespace atolldb::resp

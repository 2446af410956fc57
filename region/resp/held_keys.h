#pragma once
// Runs the commands of a transaction that combine keys, such as SMOVE and SINTERSTORE, as a part of each
// key's one update (docs/internals/replication.md, rule 24).
//
// The transaction first holds its keys, by opening a draft of each key at the key's coordinator. The commands
// then run here, with their ordinary routines, and their requests go to the open drafts. The other commands
// of a key are sent along in their order. Each key's group finally commits the draft.
//
// Invariants:
// - Holds are taken in the order of the keys, so two transactions never wait for each other.
// - Nothing takes effect before run() has ended, so a failed run can be repeated after release().

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "region/resp/group_request.h"

namespace atolldb::resp {

class HeldKeys {
 public:
  static constexpr size_t kKeysMax = 256;  // More keys are held only if a key's commands need it.

  struct Outcome {
    std::optional<std::string> gave_up;       // This says why the commands have to run without holds.
    std::optional<region::Response> failure;  // The region cannot serve a key.
    std::vector<std::pair<uint32_t, Output>> replies;  // by command
  };

  // All arguments outlive the object. `name` names the transaction's holds.
  HeldKeys(const TransactionPlan& plan, const Node& node, const Bytes& name, const pubsub::Grant& grant)
      : plan_(plan), node_(node), name_(name), grant_(grant) {}

  // Runs the commands of `step`, and marks those of the `later` steps that pass holds. If a group cannot be
  // one update, it is split, or refused unless `may_split`.
  Routine run(Conversation& c, const Step& step, std::deque<Step>& later, bool may_split);
  Outcome take_outcome() { return std::exchange(outcome_, {}); }
  // Returns whether the latest run has taken holds. release() ends those that no group has ended.
  bool has_holds() const { return !taken_.empty(); }
  Routine release(Conversation& c);
  // Returns whether the latest run has taken all of its holds.
  bool holds_all() const { return has_holds() && taken_.size() == held_.size(); }
  // Returns a request that prolongs the hold on `key`, and has no effect if that hold has ended.
  region::Request renewal_of(KeyView key) const;
  // Returns the request that commits the group's open draft, or nothing if no command has run on that draft.
  std::optional<region::Request> commit_of(const Step& group) const;

 private:
  struct Held {
    const Step* group = nullptr;  // This is valid only during run().
    size_t sent = 0;              // Counts the pieces of the group that have been passed.
    size_t had_texts = 0;         // The scripts among this many pieces have been sent with their sources.
    uint32_t parts = 0;           // Counts the requests that have brought commands to the draft.
    size_t extra_ms = 0;          // Those commands may take this long.
  };

  void find_held(const Step& step, std::deque<Step>& later);
  GroupCommands take_pieces(Held& held, uint32_t before) const;
  region::Request part_of(KeyView key, GroupCommands&& commands, Protocol protocol);
  region::Request route(region::Request&& request, uint32_t command, Protocol protocol);
  bool accept(const region::Response& response, bool of_part);
  bool unwrap(region::Response& response);
  void split_groups(std::deque<Step>& later, bool may_split);

  const TransactionPlan& plan_;
  const Node& node_;
  const Bytes& name_;
  const pubsub::Grant& grant_;
  std::map<KeyView, Held, KeyLess> held_;
  std::vector<KeyView> taken_;
  Outcome outcome_;
};

}  // namespace atolldb::resp

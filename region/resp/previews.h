#pragma once
// Makes the commands of a transaction that combine several keys, such as SMOVE and SINTERSTORE, a part of
// each key's one update (docs/internals/replication.md, rule 24).
//
// Such a command runs here before any group of its keys, with its ordinary routine. Each request that the
// routine makes on a key with a group is previewed: the coordinator runs the key's earlier commands and the
// request on a draft, and drops the draft. The request is then recorded with the digest of its response. The
// key's group repeats the recorded requests, and has no effect unless they get the same responses.
//
// The digests alone make the result correct. To keep them from differing, the coordinators hold the keys from
// the first preview until their groups run. A transaction takes its holds in the order of the keys, so two
// transactions never wait for each other.

#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "region/resp/group_request.h"

namespace atolldb::resp {

class Previews {
 public:
  // Each preview repeats the key's earlier commands, so the work grows with the square of their number.
  static constexpr size_t kCommandsMax = 256, kKeysMax = 256;
  static constexpr size_t kBytesMax = 64U << 20;  // of all previews and replies of one step

  struct Outcome {
    bool gave_up = false;                              // The commands have to run without previews.
    std::optional<region::Response> failure;           // The region cannot serve a key.
    std::vector<std::pair<uint32_t, Output>> replies;  // by command
  };

  // All three arguments outlive the object. `name` names the transaction's holds.
  Previews(const TransactionPlan& plan, const Node& node, const Bytes& name)
      : plan_(plan), node_(node), name_(name) {}

  // Previews the commands of `step`, and marks the `later` steps that pass holds. It changes no key.
  Routine run(Conversation& c, const Step& step, std::deque<Step>& later);
  // Whether the latest step has held keys. release() ends those holds that no group has ended.
  bool has_holds() const { return !taken_.empty(); }
  Routine release(Conversation& c);
  Outcome take_outcome() { return std::exchange(outcome_, {}); }
  // The requests that were recorded for a previewed piece.
  const GroupCommands& recorded(const Piece& piece) { return recorded_[{piece.command, piece.key_word}]; }

 private:
  struct Held {
    const Step* group = nullptr;
    size_t next = 0;        // This piece of the group is not in `earlier` yet.
    GroupCommands earlier;  // without the recorded reads
  };

  bool find_held(const Step& step, std::deque<Step>& later);
  bool can_be_previewed(const Step& group) const;
  Held* held_for(const region::Request& request, uint32_t command);
  region::Request preview_of(KeyView key, GroupCommands&& commands);
  region::Request redirect(const region::Request& request, uint32_t command);
  bool accept(const region::Response& response, bool of_preview);
  bool record(const region::Request& request, uint32_t command, region::Response& response);

  const TransactionPlan& plan_;
  const Node& node_;
  const Bytes& name_;
  std::map<KeyView, Held, KeyLess> held_;                            // of the running step
  std::vector<KeyView> taken_;                                       // likewise
  size_t bytes_ = 0;                                                 // likewise
  std::map<std::pair<uint32_t, uint32_t>, GroupCommands> recorded_;  // by command and key word
  Outcome outcome_;
};

}  // namespace atolldb::resp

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
//
// A hold may end while its transaction waits for the next key. A move whose source is then taken by another
// move would fail between its two groups. A transaction with a move therefore proves that it holds its keys
// before its first group, and renews each hold until the key's group runs.
//
// Each preview repeats the key's earlier commands. So that the work does not grow with the square of their
// number, a window of many moves shares each round of previews (previewed_command.h).

#include <deque>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "region/resp/group_request.h"
#include "region/resp/previewed_command.h"

namespace atolldb::resp {

class Previews {
 public:
  static constexpr size_t kKeysMax = 256;          // More keys are held only if a key's commands need it.
  static constexpr size_t kBytesMax = 256U << 20;  // of all previews and replies of one step

  struct Outcome {
    std::optional<std::string> gave_up;                // Says why the commands have to run without previews.
    std::optional<region::Response> failure;           // The region cannot serve a key.
    std::vector<std::pair<uint32_t, Output>> replies;  // by command
  };

  // All arguments outlive the object. `name` names the transaction's holds.
  Previews(const TransactionPlan& plan, const Node& node, const Bytes& name, const pubsub::Grant& grant)
      : plan_(plan), node_(node), name_(name), grant_(grant) {}

  // Previews the commands of `step`, and marks the `later` steps that pass holds. It changes no key.
  Routine run(Conversation& c, const Step& step, std::deque<Step>& later);
  // Whether the latest step has held keys. release() ends those holds that no group has ended.
  bool has_holds() const { return !taken_.empty(); }
  Routine release(Conversation& c);
  // Whether the latest step has a move, and has taken all of its holds.
  bool needs_holds() const { return needs_holds_ && has_holds(); }
  // A request that prolongs the hold on `key`, and has no effect if that hold has ended.
  region::Request renewal_of(KeyView key);
  Outcome take_outcome() { return std::exchange(outcome_, {}); }
  // The requests that were recorded for a previewed piece.
  const GroupCommands& recorded(const Piece& piece) { return recorded_[{piece.command, piece.key_word}]; }

 private:
  // The beginning of a group.
  struct Prefix {
    size_t next = 0;  // This piece of the group is not in `commands` yet.
    GroupCommands commands;
  };
  struct Held {
    const Step* group = nullptr;
    Prefix earlier;  // without the recorded reads
  };
  using Window = std::deque<PreviewedCommand>;
  struct Question {
    std::vector<std::pair<PreviewedCommand*, size_t>> askers;  // with the places of their exchanges
    bool is_preview = true;
  };
  struct Round {
    std::vector<region::Request> requests;
    std::vector<Question> questions;  // one for each request
  };

  void find_held(const Step& step, std::deque<Step>& later);
  void fill(Window& window, std::span<const Piece> pieces, size_t width, Conversation& c) const;
  static size_t narrow(Window& window);
  bool extend(Prefix& prefix, const Step& group, uint32_t command) const;
  region::Request preview_of(KeyView key, GroupCommands&& commands);
  void add_previews(Window& window, Round& round);
  void renew_holds(Round& round);
  bool accept(const region::Response& response, bool of_preview);
  bool give_up(const std::string& why);  // Returns false.
  bool hand_out(const Question& question, region::Response&& response);
  size_t end_round(Window& window);
  void record(uint32_t command, const PreviewedCommand::Exchange& exchange);

  const TransactionPlan& plan_;
  const Node& node_;
  const Bytes& name_;
  const pubsub::Grant& grant_;
  std::map<KeyView, Held, KeyLess> held_;                            // of the running step
  std::vector<KeyView> taken_;                                       // likewise
  size_t bytes_ = 0;                                                 // likewise
  std::map<std::pair<uint32_t, uint32_t>, GroupCommands> recorded_;  // by command and key word
  bool needs_holds_ = false;
  Outcome outcome_;
};

}  // namespace atolldb::resp

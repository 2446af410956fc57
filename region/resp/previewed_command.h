#pragma once
// One command that combines keys, while its transaction is previewed (previews.h). The responses that it gets
// are guesses until all earlier commands have made their last requests. If a later preview corrects a
// response, the command's routine runs again from its start.

#include <memory>
#include <optional>
#include <vector>

#include "region/resp/dispatch/command.h"
#include "region/resp/transaction_plan.h"

namespace atolldb::resp {

class PreviewedCommand {
 public:
  struct Exchange {
    region::Request request;
    std::optional<region::Response> response = {};
    Bytes digest = {};    // of the encoded response, if a preview has brought it
    uint32_t number = 0;  // in the conversation
  };

  // Runs the routine up to its first requests. `plan`, `node` and `outer` outlive the object.
  PreviewedCommand(const TransactionPlan& plan, uint32_t index, const Node& node, Conversation& outer);

  uint32_t index() const { return index_; }
  // The requests that the next round has to ask, in their order.
  const std::vector<Exchange>& exchanges() const { return exchanges_; }
  void answer(size_t place, region::Response&& response, Bytes&& digest);
  // Hands the round's responses to the routine. Returns whether the routine has ended, with exactly the
  // requests that the round has asked.
  bool go_on();
  // Removes the exchanges whose responses the routine has got. Requires: those responses are no guesses.
  std::vector<Exchange> take_answered();

  bool has_ended() const { return conversation_->done(); }
  Output take_reply() { return std::move(conversation_->output); }

 private:
  void start();
  bool take_requests();

  const TransactionPlan& plan_;
  const uint32_t index_;
  const Node& node_;
  Conversation& outer_;
  std::unique_ptr<Conversation> conversation_;
  std::vector<Exchange> exchanges_;  // Those with a response come first.
  size_t asked_ = 0, answered_ = 0;  // The running routine has made and got so many of them.
  bool is_corrected_ = false;
};

}  // namespace atolldb::resp

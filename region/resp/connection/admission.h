#pragma once
// Decides whether a connection's next command begins now, waits, or is rejected. A command may have to wait
// for all earlier commands (docs/internals/replication.md, rule 50), or for its user's rate limit
// (allowance.h). A command or transaction that has begun is never delayed.

#include "region/resp/connection/pipeline.h"

namespace atolldb::resp {

// In all functions, `command` is nullptr if the first argument names no command.
class Admission {
 public:
  explicit Admission(const Node& node) : node_(node) {}

  bool is_waiting(const Pipeline& pipeline) const {
    return slowed_until_ || (awaits_all_ && !pipeline.empty());
  }
  // Returns true if the command now waits for all earlier commands.
  bool await_earlier(const Command* command, const std::vector<BytesView>& words, const Pipeline& pipeline) {
    return awaits_all_ = !pipeline.empty() && follows_all(command, words, pipeline);
  }
  bool charge(const Command* command, const std::vector<BytesView>& words, size_t bytes, Pipeline& pipeline);
  void charge_output(size_t bytes, region::Allowance& limits);
  const std::optional<Instant>& slowed_until() const { return slowed_until_; }
  void resume() { slowed_until_.reset(); }
  // Refunds the charge for a command that will never begin.
  void cancel(const Session& session);
  static void apply_reply_mode(const Command* command, const std::vector<BytesView>& words,
                               Pipeline& pipeline);
  // Checks the command, and then rejects it, begins it, or queues it after MULTI.
  void submit(const Command* command, const std::vector<BytesView>& words, Pipeline& pipeline,
              std::vector<Asked>& asked) const;

 private:
  bool follows_all(const Command* command, const std::vector<BytesView>& words,
                   const Pipeline& pipeline) const;

  const Node& node_;
  bool awaits_all_ = false;
  std::optional<Instant> slowed_until_;
  std::optional<size_t> paid_bytes_;  // The user's allowance has been charged for the next command.
  size_t prepaid_bytes_ = 0;          // It has also been charged for this much of the coming replies.
};

}  // namespace atolldb::resp

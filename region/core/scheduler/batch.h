#pragma once
// Runs requests of one group on a private copy of their keys (a draft), and combines their writes into
// one update (docs/internals/replication.md, rule 23). Otherwise each would need a round trip to replicas.
//
// A request is a batched write such as LPUSH, a script, or the commands of a transaction on this group. The
// three differ only in where their operations come from, and in the limits on their work.
//
// Invariants:
// - A request that fails or is deferred leaves no trace in the draft, unless it is the batch's first request.
//   If the first request has an error or is blocked, the batch must be dropped.
// - Only the first request can pause, and only if it is a script, a transaction or a large removal.

#include <memory>
#include <optional>

#include "region/core/scheduler/group_draft.h"
#include "region/core/scheduler/large_removal.h"
#include "region/core/scheduler/provisional_reads.h"
#include "region/core/scheduler/script_run.h"

namespace atolldb::region {

Error too_many_keys(KeyView key);

class Batch final : KeyDraft::Meter {
 public:
  enum class Progress : uint8_t {
    ended,
    paused,    // The request has used up its steps. The next call of run() must pass the same request.
    deferred,  // The request cannot share this update, and has to begin the next batch.
    blocked,   // The request has met a busy key, and has to start again when that key is free.
    large,     // The write has done nothing, and has to begin a batch with set_removal().
    filled,    // The removal has filled this update, and has to continue in the next batch.
  };
  struct Ran {
    Progress progress = Progress::ended;
    Response response = {};
    bool wrote = false;
  };

  // `stored`, `interpreter` and `gate` outlive the batch.
  Batch(const crdt::Replica& stored, KeyView key, const KeyDraft::Setting& setting, Interpreter& interpreter,
        GroupDraft::Gate* gate = nullptr)
      : draft_(stored, key, setting, gate), interpreter_(interpreter) {}

  // Runs or resumes a request. A script or transaction subtracts its work from `steps_left`.
  // If a transaction is sent in parts and stays open, the next request must be its next part.
  Result<Ran> run(const Request& request, uint64_t seed, uint64_t& steps_left);
  // Makes the removal the only request of this new batch.
  void set_removal(const LargeRemoval& removal) { removal_ = std::make_unique<LargeRemoval>(removal); }
  const LargeRemoval& removal() const { return *removal_; }
  // Raises the limits of the batch by this factor.
  void widen(size_t factor) { width_ = factor; }
  bool is_full() const;
  // Returns whether transactions have read or written more rows than their timeout allows for.
  bool is_long() const;

  GroupDraft& draft() { return draft_; }
  const GroupDraft& draft() const { return draft_; }
  // Returns the size of the replies of the running transaction, or else of the latest transaction.
  size_t reply_bytes() const { return commands_ ? commands_->reply_bytes() : 0; }
  std::vector<Bytes> copy_replies() const { return commands_->copy_replies(); }
  // Estimates the memory of the draft and of the running command. Replies and scripts have their own bounds.
  size_t memory_bytes() const;
  // Returns the script in which the request has paused, or nullptr.
  const ScriptRun* paused_script() const { return script_.get(); }
  // Undoes the script, if any, in which the request has just paused for the first time. The next call of
  // run() starts that script again.
  void cancel_script();
  // If this is true, no further request may join the batch, because its write would get the dot that the
  // transaction's context names. The transaction's response then has to pass finish_replies().
  bool has_provisional_replies() const { return !provisional_.empty(); }
  Status finish_replies(const crdt::Delta* update, Response& response) {
    return provisional_.repeat(draft_, update, *commands_, response.values);
  }

 private:
  Ran run_read(const Request& read);
  Ran run_on_string_bytes(const Request& request);
  Ran run_write(const Request& write);
  Result<Ran> run_removal(uint64_t& steps_left);
  Ran run_script(const Request& script, uint64_t seed, uint64_t& steps_left);
  std::optional<Response> resume_script(const Request& script, uint64_t seed, uint64_t& steps_left);
  Result<Ran> run_transaction(const Request& transaction, uint64_t seed, uint64_t& steps_left);
  Result<Progress> run_commands(const Request& transaction, uint64_t& steps_left);
  Status perform(const Request& request, uint64_t& steps_left);
  Status read_siblings(const Request& read);
  size_t removal_limit() const;
  Status begin_removal(const Request& write);
  Result<std::optional<Response>> advance_removal();
  Status store_portion(const Request& request);
  Status check_size(KeyView key) const;
  Progress prepare_update(uint64_t& steps_left);
  bool count(BytesView row, bool written) override;

  GroupDraft draft_;
  Interpreter& interpreter_;
  size_t ended_ = 0;  // the number of requests that have ended
  size_t width_ = 1;
  size_t weight_ = 0;  // the work of those requests, measured in written rows
  std::unique_ptr<ScriptRun> script_;
  std::unique_ptr<LargeRemoval> removal_;
  std::optional<Response> response_;  // The response waits here while a large update is being built.

  // The remaining fields describe the present transaction.
  std::unique_ptr<TransactionCommands> commands_;
  ProvisionalReads provisional_;
  bool is_under_way_ = false;  // The transaction has paused, or stays open for a further part.
  uint32_t effects_ = 0;       // This stays 0 unless the transaction has asked for a report.
  uint64_t seed_ = 0;
  uint64_t steps_ = 0;          // the steps that have not been subtracted from `steps_left` yet
  uint64_t command_steps_ = 0;  // A bundle has spent so many steps, apart from scripts and plain requests.
  // While a large STORE result is written in portions, these fields count the arguments that have been stored
  // so far, and the members that those arguments have added.
  size_t replaced_ = 0;
  int64_t replaced_count_ = 0;
  bool stores_portions_ = false;
  size_t metered_rows_ = 0;
  size_t cleared_rows_ = 0;  // The draft has changed so many rows only to clear counters.
};

}  // namespace atolldb::region

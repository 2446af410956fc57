#pragma once
// Consecutive requests of one key that run on one draft and become one update (docs/internals/replication.md,
// rule 23). One by one, a key would take only one such request for each round trip to the replicas.
//
// A request is a batched write such as LPUSH, a script, or the commands of a transaction on this key. The
// three differ only in where their operations come from, and in the limits on their work.
//
// Invariants:
// - A request that fails or is deferred leaves no trace in the draft, unless it is the batch's first request.
//   After an error of the first request, the batch must be dropped.
// - Only the first request can pause, and only if it is a transaction.

#include <memory>

#include "region/core/operations/key_draft.h"
#include "region/request/request_script.h"

namespace atolldb::region {

class Batch final : KeyDraft::Meter {
 public:
  enum class Progress : uint8_t {
    ended,
    paused,    // The request has used up its steps. The next call of run() must pass the same request.
    deferred,  // The request cannot share this update, and has to begin the next batch.
  };
  struct Ran {
    Progress progress = Progress::ended;
    Response response = {};
    bool wrote = false;
  };

  // `stored` and `interpreter` outlive the batch.
  Batch(const crdt::Replica& stored, KeyView key, const KeyDraft::Setting& setting, Interpreter& interpreter)
      : draft_(stored, key, setting), interpreter_(interpreter) {}

  // Runs or resumes a request. A transaction takes its steps, as ScriptBudget counts them, from `steps_left`.
  // After a transaction that stays open, the next request must be the next part of that transaction.
  Result<Ran> run(const Request& request, uint64_t seed, uint64_t& steps_left);
  bool is_full() const;

  KeyDraft& draft() { return draft_; }
  // Returns the size of the replies of the transaction that has not ended yet, or has ended last.
  size_t reply_bytes() const { return commands_ ? commands_->reply_bytes() : 0; }
  // Returns the steps that scripts have taken since the last call.
  uint64_t take_script_steps() { return std::exchange(script_steps_, 0); }

 private:
  Ran run_write(const Request& write);
  Result<Ran> run_transaction(const Request& transaction, uint64_t seed, uint64_t& steps_left);
  Result<Progress> run_commands(const Request& transaction, uint64_t& steps_left);
  Status perform(const Request& request);
  Progress prepare_update(uint64_t& steps_left);
  bool count(BytesView row, bool written) override;

  KeyDraft draft_;
  Interpreter& interpreter_;
  size_t ended_ = 0;   // Counts the requests that have ended.
  size_t weight_ = 0;  // This is the weight of those requests.
  uint64_t script_steps_ = 0;

  // The remaining fields describe the present transaction.
  std::unique_ptr<TransactionCommands> commands_;
  bool is_under_way_ = false;  // It has paused, or stays open for a further part.
  uint64_t seed_ = 0;
  uint64_t steps_ = 0;  // These steps have not been taken from `steps_left` yet.
  // While a large result replaces the key in portions: the arguments that are stored, and the members that
  // they have added.
  size_t replaced_ = 0;
  int64_t replaced_count_ = 0;
};

}  // namespace atolldb::region

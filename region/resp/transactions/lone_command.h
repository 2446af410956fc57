#pragma once
// A lone command is a command outside MULTI that runs as a transaction of its own, because its ordinary task
// would let other clients in between its requests (docs/internals/replication/transactions.md, rule 24).
//
// This class decides what follows an attempt that has failed without an effect. After BUSY, the attempt is
// repeated. A command that no transaction can hold goes on as its ordinary task, if that is allowed.

#include <memory>
#include <vector>

#include "region/resp/dispatch/command.h"
#include "region/resp/dispatch/transaction.h"

namespace atolldb::resp {

// This extends the timeout, because large commands on one key run one at a time and may each take seconds.
inline constexpr uint32_t kLonePatienceMs = 30'000;

// Lets a request of a lone command wait longer than others for its key, and lets those others pass it.
void make_patient(region::Request& request, const Session& session);

class LoneCommand {
 public:
  // Copies the arguments. If they find no room, the only attempt fails with BUSY.
  LoneCommand(const Command& command, const std::vector<BytesView>& words, Room& room);

  // If this is false, the owner makes the next attempt by running words() as Way::direct.
  bool is_atomic() const { return is_atomic_; }
  std::vector<BytesView> words() const { return transaction_->commands().front().views(); }
  // Makes an atomic attempt, which needs a fresh conversation.
  Task<> run(Conversation& c, const Node& node);
  // Returns whether another attempt follows the one that has ended. Otherwise `c` now has the reply.
  bool prepare_next_attempt(Conversation& c);
  // Returns whether the last attempt has writes that may not have taken effect.
  bool has_lost_writes(const Conversation& c) const;

  bool is_due() const { return !awaits_tick_; }
  void tick() { awaits_tick_ = false; }

 private:
  std::shared_ptr<Transaction> transaction_;
  Failure failure_;  // The latest atomic attempt has failed with this error, and has had no effect.
  int attempt_ = 1;
  bool is_atomic_ = true, falls_back_ = false, is_stopped_ = false, awaits_tick_ = false;
};

}  // namespace atolldb::resp

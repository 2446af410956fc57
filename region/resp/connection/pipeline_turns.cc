// The part of Pipeline that continues a coroutine once all earlier commands are answered.
//
// Scripts of different keys end in any order, and their messages leave in the order of the commands. A script
// that starts again in another group follows the earlier commands on that group. A pipelined EXEC also takes
// turns to pass on a large reply as fast as its client reads, and each attempt of a lone command awaits its
// turn.

#include <utility>

#include "region/resp/connection/pipeline.h"

namespace atolldb::resp {

void Pipeline::await_turn(const Slot& slot) {
  ++awaiting_turn_;
  if (!slot.run.conversation()->starts_again || &slot != &slots_.back()) return;
  barrier_ = slot.run.conversation();
  barrier_writes_ = barrier_->writes;
}

// Returns why the oldest command, which is a script, must not start again. A later command that has begun may
// have used the script's keys.
std::optional<Response> Pipeline::refusal_of_new_start() const {
  const Slot& slot = slots_.front();
  if (barrier_ != slot.run.conversation())
    return region::rejected(
        cross_slot(
            "the script uses another group than it declares, and later commands of its pipeline have begun")
            .error());
  if (execution_ || session_.is_bulk || !failed_.refuses(all_commands()[slot.command])) return std::nullopt;
  Response refusal = region::rejected(failed_.refusal().error());
  refusal.follows_failure = true;
  return refusal;
}

void Pipeline::take_turn(std::vector<Asked>& asked) {
  while (awaiting_turn_ > 0) {
    Conversation* first = slots_.front().run.conversation();
    const LoneCommand* lone = slots_.front().lone.get();
    if (first == nullptr || !first->awaits_turn || (lone != nullptr && !lone->is_due()) ||
        ((lone != nullptr || !first->output.empty()) && replies_.is_backed_up()))
      return;
    first->awaits_turn = false;
    --awaiting_turn_;
    if (lone != nullptr) {
      begin_attempt(asked);
      continue;
    }
    auto refusal = std::exchange(first->starts_again, false) ? refusal_of_new_start() : std::nullopt;
    if (!refusal) {
      replies_.append_part(std::move(first->output));
      return take_asked(first_slot_, asked);
    }
    deliver(first_slot_, first->take_asked().front().number, *std::move(refusal), asked);
  }
}

}  // namespace atolldb::resp

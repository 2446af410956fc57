// The part of Pipeline that tells an overloaded node what it may do with a request (rule 77).

#include "region/resp/connection/pipeline.h"

namespace atolldb::resp {

// The renewals of a lock would wait behind a deferred request, and a deferred pop could outlive its client.
region::Deferral Pipeline::deferral_of(uint32_t slot, uint32_t number) const {
  using region::Deferral;
  const uint32_t index = slot - first_slot_;
  if (index >= slots_.size()) return Deferral::none;
  const Conversation* conversation = slots_[index].run.conversation();
  if (execution_ || slots_[index].lone)
    return conversation != nullptr && conversation->renewals ? Deferral::none : Deferral::wait;
  if (all_commands()[slots_[index].command].has(Command::kBlocks)) return Deferral::none;
  if (order_.is_bundle(number) || (conversation != nullptr && !conversation->is_at_first_request()))
    return Deferral::wait;
  return session_.timeout_ms != 0 ? Deferral::timed : Deferral::refusable;
}

}  // namespace atolldb::resp

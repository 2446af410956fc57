// Stewards change rings by themselves, and operators have to agree with them (rules 22, 32 and 33).

#include <set>

#include "region/request/request_revision.h"
#include "tests/sim/world.h"
#include "tests/sim/world_process.h"
#include "topology/agreement.h"

namespace atolldb::sim {

region::FileVote World::ask_vote(uint32_t i, const region::FileBallot& ballot) {
  region::Request request;
  request.op = region::Op::file;
  request.args.push_back(region::encode_ballot(ballot));
  machines_[i].process->engine.handle_request(now_for(i), {"world"}, *region::Access().admit({}, request));
  flush(i, kNotCounted);
  return *region::decode_vote(asked_->values.front());
}

bool World::agree(const topology::Revision& next) {
  if (!options_.nodes_propose()) return true;
  const Bytes bytes = region::encode_revision(next);
  region::FileBallot ballot{next.number, 0, {}};
  uint64_t highest = 0;
  std::vector<RegionId> dead;  // that this revision gives up
  for (const topology::RegionState& state : next.regions)
    if (state.given_up && revision_->has_region(state.region)) dead.push_back(state.region);
  for (const int phase : {0, 1, 2}) {  // looks, asks for promises, and asks to accept
    if (phase == 1) ballot.ballot = highest + 1;
    if (phase == 2) ballot.file = bytes;
    std::set<NodeNumber> given;
    for (uint32_t i = 0; i < machines(); ++i) {
      if (!serves(i) || revision_->file.find(node(i)) == nullptr) continue;
      const region::FileVote vote = ask_vote(i, ballot);
      if (vote.number != next.number) continue;
      if (vote.accepted > 0 && vote.file != bytes) {
        if (options_.has_joins) at(now_, [this, dead] { complete_proposal(dead); });
        return false;
      }
      highest = std::max(highest, vote.promised);
      if (vote.promised == ballot.ballot) given.insert(node(i));
    }
    if (phase > 0 && !are_enough(*revision_, given, dead)) return false;
  }
  return true;
}

// Without stewards, only an operator completes the proposal of a node that was interrupted during a claim.
void World::complete_proposal(const std::vector<RegionId>& dead) {
  region::FileBallot ballot{revision_->number + 1, 0, {}};
  region::FileVote latest;
  uint64_t highest = 0;
  const auto has_quorum = [&] {
    std::set<NodeNumber> given;
    for (uint32_t i = 0; i < machines(); ++i) {
      if (!serves(i) || revision_->file.find(node(i)) == nullptr) continue;
      const region::FileVote vote = ask_vote(i, ballot);
      if (vote.number != ballot.number) continue;
      highest = std::max(highest, vote.promised);
      if (vote.accepted > latest.accepted) latest = vote;
      if (vote.promised == ballot.ballot) given.insert(node(i));
    }
    return are_enough(*revision_, given, dead);
  };
  has_quorum();
  ballot.ballot = highest + 1;
  if (!has_quorum() || latest.accepted == 0) return;
  ballot.file = latest.file;
  if (!has_quorum()) return;
  follow_stewards(region::decode_revision(ballot.file).value());
  apply_again();
}

bool World::set_out(const topology::OutNodes& out, uint64_t dice) {
  const auto next = topology::next_revision_with(*revision_, revision_->target(), out, has_arrived());
  if (!next || !agree(*next)) return false;
  take(*next, dice);
  return true;
}

// A node has begun to use this revision.
void World::follow_stewards(const topology::Revision& revision) {
  const Bytes bytes = region::encode_revision(revision);
  if (used_.try_emplace(revision.number, bytes).first->second != bytes)
    two_revisions_ = "nodes use two revisions with number " + std::to_string(revision.number);
  if (revision.number <= revision_->number) return;
  if (revision.change != revision_->change) probes_.hit(Probe::automatic_change);
  note_agreed(revision);
  at(now_, [this] {
    for (uint32_t i = 0; i < machines(); ++i)
      if (!belongs(i)) retire(i);
  });
}

}  // namespace atolldb::sim

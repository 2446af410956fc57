#include "region/core/healing/proposer.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/request/request_revision.h"
#include "topology/agreement.h"

namespace atolldb::region {

namespace {
constexpr Duration kAttemptMax = Duration::seconds(10);
constexpr unsigned kBallotRoundShift = 32;  // The bits below the round are random.
constexpr Duration kWitnessWait = Duration::seconds(2);

// A node that is a quorum by itself would choose a second revision if its disk were rolled back or cloned.
// The votes of its peers prevent that, so the node waits for them briefly.
bool awaits_witnesses(const NodeState& node, const std::set<NodeNumber>& given, Instant began) {
  const auto has_voted = [&given](const auto& peer) { return given.contains(peer.first); };
  return node.now.monotonic - began < kWitnessWait && !std::ranges::all_of(node.peers.all(), has_voted) &&
         are_enough(node.revision, std::set{node.self}) && !canary("lone_quorum_needs_no_witness");
}
}  // namespace

void Proposer::begin(const topology::Revision& wish) {
  if (wish.number != ballot_.number) {
    highest_ = 0;
    trouble_ = Trouble::none;
  }
  if (voter_.vote().number == wish.number) highest_ = std::max(highest_, voter_.vote().promised);
  const uint64_t round = (highest_ >> kBallotRoundShift) + 1;
  ballot_ = {wish.number, round << kBallotRoundShift | work_.prng.next() >> kBallotRoundShift, {}};
  value_ = wish;
  accepted_ = {};
  given_.clear();
  began_ = node_.now.monotonic;
  state_ = State::preparing;
  ask();
  advance();
}

void Proposer::ask() {
  const Bytes bytes = encode_ballot(ballot_);
  for (const auto& [node, peer] : node_.peers.all())
    if (peer.up && !given_.contains(node)) work_.out.send(node, AskFileVote{bytes});
  if (voter_.answer(bytes)) count(node_.self, voter_.vote());
}

void Proposer::count(NodeNumber from, const FileVote& vote) {
  if (vote.number != ballot_.number) return;
  highest_ = std::max(highest_, vote.promised);
  if ((state_ == State::preparing ? vote.promised : vote.accepted) != ballot_.ballot) return;
  given_.insert(from);
  if (vote.accepted > accepted_.accepted) accepted_ = vote;
}

void Proposer::on_vote(NodeNumber from, const FileVote& vote) {
  if (!is_busy()) return;
  count(from, vote);
  advance();
}

// The quorum is that of the revision before the proposed one, so nothing counts once the node has a later
// one.
void Proposer::advance() {
  while (is_busy() && node_.revision.number + 1 == ballot_.number && are_enough(node_.revision, given_) &&
         !awaits_witnesses(node_, given_, began_)) {
    if (state_ == State::preparing)
      begin_to_accept();
    else
      state_ = State::chosen;
  }
}

void Proposer::begin_to_accept() {
  if (accepted_.accepted > 0) {
    auto found = decode_revision(accepted_.file);
    if (!found || (!found->is_by_steward() && !canary("steward_completes_any_file"))) {
      state_ = State::idle;
      trouble_ = Trouble::foreign;
      return;
    }
    if (!canary("steward_ignores_accepted")) value_ = std::move(*found);
  }
  ballot_.file = encode_revision(value_);
  given_.clear();
  state_ = State::accepting;
  ask();
}

void Proposer::tick() {
  if (node_.revision.number >= ballot_.number) state_ = State::idle;
  if (!is_busy()) return;
  if (highest_ > ballot_.ballot || node_.now.monotonic - began_ > kAttemptMax) {
    state_ = State::idle;
    if (highest_ <= ballot_.ballot) trouble_ = Trouble::no_answer;
    return;
  }
  ask();
  advance();
}

std::optional<topology::Revision> Proposer::take_chosen() {
  if (state_ != State::chosen) return std::nullopt;
  state_ = State::idle;
  return std::move(value_);
}

}  // namespace atolldb::region

#include "region/core/healing/steward.h"

#include <algorithm>
#include <string>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/formats/forms.h"
#include "topology/agreement.h"
#include "topology/ring_needs.h"

namespace atolldb::region {

namespace {
constexpr Duration kSurveyLasts = Duration::millis(3'500);
// A steward acts only from this survey round on, so that it has the answers and knows of any other steward
// with a lower node number, which takes precedence.
constexpr uint32_t kRoundsBeforeActing = 3;
// Nodes notice a failure at slightly different times, so only a longer disagreement causes a warning.
constexpr Duration kDisputedAfter = Duration::seconds(5);
constexpr uint64_t kProposeAgainMs = 3'000;

// A node that has been up for this long counts as being back.
Duration steady_after(Duration out_after) { return Duration{out_after.ns / 10}; }

uint64_t token_of(Instant time) { return static_cast<uint64_t>(time.ns); }
}  // namespace

Steward::Steward(const NodeState& node, Work& work, const HeldPartitions& partitions,
                 const Coordinators& coordinators, Adopt adopt)
    : node_(node),
      work_(work),
      partitions_(partitions),
      coordinators_(coordinators),
      adopt_(std::move(adopt)),
      voter_(node),
      proposer_(node, work, voter_),
      absences_(node),
      number_(node.revision.number),
      out_(node.revision.out) {}

void Steward::configure(Duration out_after, FreeBytes free_bytes) {
  out_after_ = out_after;
  free_bytes_ = std::move(free_bytes);
  if (out_after > Duration{}) remedy_.state = Remedy::State::standby;
}

bool Steward::votes() const {
  return !node_.own.joining && node_.own.standing == Standing::vote && !node_.leaving &&
         node_.revision.file.find(node_.self) != nullptr;
}

// -- What every node does

Survey Steward::survey(uint64_t asked) const {
  Survey out;
  out.asked = asked;
  out.revision = node_.revision.number;
  out.votes = votes();
  if (out_after_ > Duration{}) {
    out.overdue = absences_.missed_for(out_after_);
    out.back = absences_.back_for(steady_after(out_after_));
  }
  for (const auto& [id, partition] : partitions_.all()) {
    out.partitions += partition->is_member() ? 1 : 0;
    const Coordinator* coordinator = node_.rings.moves(id) ? coordinators_.peek(id) : nullptr;
    if (coordinator != nullptr && coordinator->active() && coordinator->ring_change().has_arrived())
      out.arrived.push_back(id);
  }
  const storage::Usage usage = node_.store.usage();
  out.data_bytes = usage.map_bytes + usage.memtable_bytes;
  out.free_bytes = node_.full ? 0 : free_bytes_().value_or(UINT64_MAX);
  out.has_proposal = voter_.has_stewards_proposal();
  if (node_.topology.placement.by_slots)
    for (const auto& [id, size] : node_.held.sizes) out.sizes.emplace_back(id, size.bytes);
  return out;
}

void Steward::on(NodeNumber from, const AskSurvey& m) {
  // Nodes defer to a lower-numbered steward, unless it lacks the current revision and so can achieve nothing.
  if (from < node_.self && node_.peers.up(from) && node_.peers.find(from)->revision >= node_.revision.number)
    lower_asked_ = node_.now.monotonic;
  work_.out.send(from, survey(m.asked));
}

void Steward::on(NodeNumber from, const AskFileVote& m) {
  if (!voter_.answer(m.ballot) || node_.own.joining) return;
  const Bytes vote = encode_vote(voter_.vote());
  work_.out.send(from, FileVoted{vote});
}

void Steward::note_revision() {
  const topology::Revision& now = node_.revision;
  if (std::exchange(number_, now.number) == now.number) return;
  arrived_.clear();
  moves_elsewhere_.reset();
  const topology::OutNodes before = std::exchange(out_, now.out);
  for (const topology::Node& node : now.file.nodes) {
    const topology::OutNode* out = find_out(now.out, node.number);
    if (node.region != node_.region || (out != nullptr) == (find_out(before, node.number) != nullptr))
      continue;
    if (out == nullptr)
      node_.note(LogLevel::info, "a node comes back into the ring peer=" + node.name);
    else
      node_.note(
          out->by_hand ? LogLevel::info : LogLevel::warn,
          "a node goes out of the ring peer=" + node.name + " by=" + (out->by_hand ? "operator" : "steward"));
  }
}

// -- What the steward does

void Steward::on(NodeNumber from, const Survey& m) {
  if (rounds_ == 0) return;
  note_revision();
  if (m.revision == number_)
    for (const PartitionId id : m.arrived)
      if (raw(id) < node_.topology.placement.partitions) arrived_.insert(id);
  Survey& known = surveys_[from];
  if (m.asked >= known.asked && m.asked <= token_of(node_.now.monotonic)) known = m;
}

void Steward::on(NodeNumber from, const FileVoted& m) {
  if (const auto vote = decode_vote(m.vote)) proposer_.on_vote(from, *vote);
}

void Steward::ask_region() {
  rounds_ = std::min(rounds_ + 1, kRoundsBeforeActing);
  const uint64_t now = token_of(node_.now.monotonic);
  std::erase_if(surveys_, [&](const auto& one) {
    return now - one.second.asked > static_cast<uint64_t>(kSurveyLasts.ns) ||
           node_.revision.file.find(one.first) == nullptr;
  });
  for (const NodeNumber node : node_.home().nodes)
    if (node_.peers.up(node)) work_.out.send(node, AskSurvey{now});
  on(node_.self, survey(now));
}

// Returns whether the ring change is complete. As in `atoll topology apply`, that includes waiting until
// removed nodes that still run have begun to shut down, so that they can finish their requests.
bool Steward::has_arrived() const {
  for (uint32_t p = 0; p < node_.topology.placement.partitions; ++p) {
    const PartitionId id{static_cast<uint16_t>(p)};
    if (node_.rings.moves(id) && !arrived_.contains(id)) return false;
  }
  return std::ranges::none_of(node_.peers.all(), [this](const auto& one) {
    return one.second.up && !one.second.leaving && node_.revision.file.find(one.first) == nullptr;
  });
}

Findings Steward::gather() const {
  Findings found;
  found.region = node_.region;
  found.wall_ms = node_.agreed_time_ms();
  std::map<NodeNumber, size_t> missed_by;
  std::map<NodeNumber, size_t> heard_by;
  for (const auto& [node, said] : surveys_) {
    for (const NodeNumber other : std::set(said.overdue.begin(), said.overdue.end())) ++missed_by[other];
    for (const NodeNumber other : std::set(said.back.begin(), said.back.end())) ++heard_by[other];
    if (!said.votes || (node != node_.self && !node_.peers.up(node))) continue;
    const auto free_bytes = said.free_bytes == UINT64_MAX ? std::nullopt : std::optional(said.free_bytes);
    found.able[node] = {free_bytes, said.data_bytes, said.partitions};
    for (const auto& [id, bytes] : said.sizes) found.sizes[id] = std::max(found.sizes[id], bytes);
  }
  for (const auto& [node, count] : missed_by)
    if (absences_.is_most(count) || canary("one_witness_takes_out")) found.overdue.insert(node);
  for (const auto& [node, count] : heard_by)
    if (absences_.is_most(count)) found.back.insert(node);
  for (const NodeNumber node : absences_.missed_for(out_after_ + kDisputedAfter))
    if (!found.overdue.contains(node)) found.disputed.insert(node);
  // A node that most nodes cannot hear is of no use for quorums, even if the steward hears it.
  for (const NodeNumber node : found.overdue) found.able.erase(node);
  found.moves_elsewhere = moves_elsewhere_.value_or(false);
  found.has_arrived = node_.revision.moves() && has_arrived();
  return found;
}

std::optional<Remedy> Steward::why_not_propose() const {
  if (!node_.compatibility.allows(Feature::self_healing))
    return Remedy::wait("old_version", "not every node of the cluster has run version 0.4 or later yet");
  std::set<NodeNumber> voters{node_.self};
  for (const auto& [node, peer] : node_.peers.all()) {
    if (!peer.up) continue;
    if (peer.vote) voters.insert(node);
    // A proposed revision carries this node's topology file, and would overwrite a peer's hand-edited file.
    const Configurations::Other* other = node_.configurations.find(node);
    if (other != nullptr && other->file != node_.configurations.own().file && !peer.joining &&
        !canary("steward_overwrites_edited_file"))
      return Remedy::wait("files_differ", node_.name_of(node) + " uses another topology file than " +
                                              node_.name_of(node_.self) + ". Give all nodes the same file");
  }
  if (const std::string missing = find_missing(node_.revision, voters); !missing.empty())
    return Remedy::wait("no_agreement",
                        "too few nodes are up to agree on a topology change (" + missing + ")");
  return std::nullopt;
}

Remedy Steward::propose(Remedy remedy) {
  if (auto waits = why_not_propose()) {
    waits->text = "the ring cannot change: " + waits->text;
    return *std::move(waits);
  }
  if (!proposer_.is_busy() && node_.now.monotonic >= propose_after_) {
    propose_after_ =
        node_.now.monotonic +
        Duration::millis(static_cast<int64_t>(kProposeAgainMs + work_.prng.below(kProposeAgainMs)));
    remedy.next->steward_number = remedy.next->number;
    proposer_.begin(*remedy.next);
  }
  if (proposer_.trouble() == Proposer::Trouble::foreign)
    return Remedy::wait(
        "begun_by_operator",
        "the ring cannot change: an operator's topology change was interrupted. `atoll topology "
        "apply --resume` completes it");
  if (proposer_.trouble() == Proposer::Trouble::no_answer)
    return Remedy::wait(
        "no_agreement",
        "the ring cannot change: too few nodes have voted for the change. Their disks may be full");
  return remedy;
}

Remedy Steward::act() {
  const topology::Revision& now = node_.revision;
  const bool is_cut_off = !absences_.is_most(absences_.heard());
  if (!votes() || is_cut_off || node_.now.monotonic - lower_asked_ < kSurveyLasts) {
    rounds_ = 0;
    surveys_.clear();
    if (absences_.in_minority() < out_after_) return {Remedy::State::standby, {}, {}, std::nullopt};
    return Remedy::wait("minority", "nodes that reach at most half of their region do not change its ring");
  }
  ask_region();
  if (rounds_ < kRoundsBeforeActing) return {Remedy::State::standby, {}, {}, std::nullopt};
  if (now.moves() && !moves_elsewhere_)
    moves_elsewhere_ = std::ranges::any_of(topology::regions_that_move(now.ring_other(), now.ring_file()),
                                           [this](RegionId id) { return id != node_.region; });
  Remedy remedy = find_remedy(now, gather());
  if (remedy.next) return propose(std::move(remedy));
  // An interrupted steward has left a Paxos proposal behind, which would block an operator's change.
  // Proposing an unchanged revision makes Paxos choose one of the two proposals, and so clears the way.
  const auto is_begun = [&](const auto& one) {
    return one.second.revision == now.number && one.second.has_proposal;
  };
  if (std::ranges::any_of(surveys_, is_begun) && !canary("stewards_proposal_stays")) {
    Remedy same;
    same.next = now;
    ++same.next->number;
    propose(std::move(same));
  }
  return remedy;
}

void Steward::tell(Remedy remedy) {
  remedy.next.reset();
  const Remedy before = std::exchange(remedy_, std::move(remedy));
  if (remedy_.text == before.text) return;
  if (remedy_.state == Remedy::State::waiting)
    node_.note(remedy_.reason == "held" ? LogLevel::info : LogLevel::warn,
               "re-replication waits reason=" + remedy_.reason + " why=\"" + remedy_.text + "\"");
  else if (remedy_.state == Remedy::State::moving)
    node_.note(LogLevel::info, "re-replication is under way what=\"" + remedy_.text + "\"");
  else if (remedy_.state == Remedy::State::idle)
    node_.note(LogLevel::info, "re-replication has nothing more to do");
}

std::string Steward::propose_claim(topology::Revision next) {
  if (!votes()) return node_.name_of(node_.self) + " is not a voting member: use the address of another node";
  // The pause between attempts lets a rival proposer finish, so the pause ends with the rival's revision.
  if (std::exchange(claimed_number_, next.number) != next.number) {
    proposer_.tick();
    propose_after_ = node_.now.monotonic;
  }
  Remedy claim;
  claim.next = std::move(next);
  return propose(std::move(claim)).text;
}

std::optional<topology::Revision> Steward::announce_chosen() {
  auto chosen = proposer_.take_chosen();
  if (!chosen) return chosen;
  // The peers are notified at once, because this node's disk may fail to store the revision.
  for (const NodeNumber node : node_.home().nodes)
    if (node_.peers.up(node)) work_.out.send(node, Revised{*chosen});
  return chosen;
}

void Steward::tick() {
  if (node_.revision.has_left(node_.self)) return;
  proposer_.tick();
  if (const auto chosen = announce_chosen()) {
    if (adopt_(*chosen)) propose_after_ = node_.now.monotonic;
    if (node_.revision.has_left(node_.self)) return;
  }
  note_revision();
  if (out_after_ == Duration{} || node_.own.joining) return;
  absences_.tick(steady_after(out_after_));
  tell(act());
}

}  // namespace atolldb::region

#include "region/core/repair/memory.h"

#include <algorithm>
#include <tuple>

#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"

namespace atolldb::region {

namespace {
// Peer::logged_start is 0 until this process has logged anything about the peer.
bool has_logged_earlier_start(const Peer& peer) {
  return peer.logged_start != 0 && peer.logged_start < peer.start;
}
}  // namespace

void Memory::begin(uint32_t disk_start, storage::LogPosition disk_position, bool lost,
                   storage::Batch&& on_joining) {
  ensure(!joined_, "a process judges its disk once");
  disk_start_ = disk_start;
  disk_position_ = disk_position;
  on_joining_ = std::move(on_joining);
  lost_ = lost;
  own_.gap = disk_start == 0 ? HistoryGap::undecided() : own_.logged.gap;
  own_.start = disk_start + 1;
  own_.random = static_cast<uint32_t>(work_.prng.next() >> 32) | 1;
  if (canary("random_not_of_the_seed")) {
    static uint32_t starts = 0;
    own_.random += 2 * ++starts;
  }
  own_.joining = true;
  own_.standing = Standing::unsure;
  began_ = looked_ = node_.now.monotonic;
  for (const auto& [node, peer] : peers_.all())
    if (peer.local) before_start_[node] = {peer.start, peer.synced};
}

bool Memory::has_local_peers() const { return node_.home().n > 1 && node_.home().nodes.size() > 1; }

void Memory::ask() {
  asked_ = node_.now.monotonic;
  const Hello hello{own_.start, own_.random, disk_start_, disk_position_};
  // Remote nodes that have answered are not asked again: a large cluster has many, and they answer slowly.
  for (const auto& [node, peer] : peers_.all()) {
    if (joined_ ? !is_late_witness(peer) : !peer.local && agreed_.contains(node)) continue;
    work_.out.send(node, node_.configuration());
    work_.out.send(node, hello);
  }
}

// Returns whether a node of every other region has answered.
bool Memory::regions_answered() const {
  for (const auto& [node, peer] : peers_.all())
    if (!peer.local && !regions_.contains(peer.region)) return false;
  return true;
}

void Memory::on_hello(NodeNumber from, const Hello& hello) {
  const Peer& peer = *peers_.find(from);
  Position answer;
  answer.running = peer.runs_beside(hello.random, node_.now.monotonic);
  // A peer with an older topology revision is sent the later revision, and then asks again. A second process
  // is always answered, because `peer` has the revision of the first process.
  if (peer.revision < node_.revision.number && (!answer.running || canary("twin_with_older_revision")))
    return;
  answer.start = hello.start;
  answer.random = hello.random;
  answer.known_start = peer.start;
  answer.known_position = peer.synced;
  answer.known_random = peer.random;
  if (hello.start == peer.start && hello.random == peer.random)  // The peer has joined without this witness.
    std::tie(answer.known_start, answer.known_position) =
        has_logged_earlier_start(peer) ? std::pair(peer.logged_start, peer.logged_position)
                                       : before_start_[from];
  answer.highest_start = std::max({peer.start, peer.forgot, highest_start_in_clocks(from)});
  answer.vouches = own_.vouches;
  if (!peer.local) {
    answer.marked = highest_marker(peer.region);
    answer.has_data =
        std::ranges::any_of(partitions_(), [](Partition* one) { return !one->data().clock().empty(); });
  }
  // The configuration is sent first, because the answer counts only if both nodes' configurations agree.
  work_.out.send(from, node_.configuration());
  work_.out.send(from, answer);
}

// Returns the node's highest incarnation number in any version vector. Peers keep no other record of a node
// that has left the cluster, and that node may return under the same node number.
uint32_t Memory::highest_start_in_clocks(NodeNumber node) const {
  uint32_t highest = 0;
  if (canary("starts_in_clocks_unsaid")) return highest;
  for (const Partition* partition : partitions_())
    for (const auto& entry : partition->data().clock().entries())
      if (entry.actor.node == node) highest = std::max(highest, entry.actor.start);
  return highest;
}

// Chooses an incarnation number above all that other regions may have folded, that is, declared finished.
// Those regions would ignore the writes of a folded incarnation (rule 39). A region whose disks are all
// outdated cannot detect that by itself, so a node with an unconfirmed disk takes the number from the time.
void Memory::start_above_floors() {
  own_.start = std::max(own_.start, highest_start_in_clocks(node_.self) + 1);
  const bool is_confirmed = is_vouched_for_ || regions_answered();
  own_.vouches = is_confirmed && !lost_;
  if (!is_confirmed && !canary("unconfirmed_start_stays_low"))
    own_.start = jumped_to_ = std::max(own_.start, start_by_time(node_.now.wall_ms));
}

void Memory::log_earlier_disk(EarlierDisk earlier) {
  journal_.commit_from_reserve(
      {.records = {to_bytes(StandingRecord{static_cast<uint8_t>(own_.logged.standing), 0, earlier})}});
  own_.earlier_disk_may_return = earlier == EarlierDisk::may_return;
}

void Memory::look_for_skipped_starts(const Partition& partition) {
  const auto is_skipped = [this](const crdt::DotSet::Entry& entry) {
    return entry.actor.node == node_.self && entry.actor.start > disk_start_ &&
           entry.actor.start < jumped_to_;
  };
  if (!node_.store.has_reserve() || std::ranges::none_of(partition.data().clock().entries(), is_skipped))
    return;
  jumped_to_ = 0;
  log_earlier_disk(EarlierDisk::may_return);
  node_.note(LogLevel::warn, "this node has started from an outdated disk, and fetches its later writes");
}

// Returns the region's highest watermark, including those learned from other coordinators of this region.
crdt::Hlc Memory::highest_marker(RegionId region) const {
  crdt::Hlc highest = work_.sessions.marker(region);
  for (const Partition* partition : partitions_())
    highest = std::max(highest, partition->remote.covered_of(region));
  return highest;
}

void Memory::on_position(NodeNumber from, const Position& position) {
  // Other regions treat all timestamps below this region's watermark as covered. New timestamps must be
  // higher, even if this region has lost its disks and its wall clock is behind.
  work_.hlc.restore(position.marked);
  marked_ = std::max(marked_, position.marked);
  if (!own_.joining || joined_ || position.start > own_.start || position.random != own_.random) return;
  if (position.running) {
    if (!twin_since_) twin_since_ = node_.now.monotonic;
    if (node_.now.monotonic - *twin_since_ > kTwinPatience)
      work_.fatal = "another process is running as node " + node_.name_of(node_.self) +
                    "; stop it first, or give this one a topology and a data directory of its own";
    return;
  }
  const auto known = std::pair(position.known_start, position.known_position);
  // An empty disk that has joined without this witness may have taken the number of an earlier incarnation.
  const bool is_of_other_disk = position.known_start == disk_start_ && position.known_random != 0 &&
                                own_.logged.random != 0 && position.known_random != own_.logged.random &&
                                !canary("longer_log_hides_loss");
  const bool older =
      (known > std::pair(disk_start_, disk_position_) || is_of_other_disk) && !canary("old_disk_votes");
  is_outdated_ = is_outdated_ || older;
  if (!lost_ && older) {
    lost_ = true;
    node_.note(LogLevel::warn,
               "this disk is older than what the node acknowledged: it has no vote until exchanges have "
               "repaired it witness=" +
                   node_.name_of(from) + " known_start=" + std::to_string(position.known_start) +
                   " known_position=" + std::to_string(position.known_position.value) + " disk_start=" +
                   std::to_string(disk_start_) + " disk_position=" + std::to_string(disk_position_.value));
  }
  // A node that has lost its disk may have restarted, unseen by its peers, just before its region went down.
  const uint32_t beyond = disk_start_ == 0 && position.highest_start > 0 ? kStartsUnheard : 1;
  own_.start = std::max(own_.start, position.highest_start + beyond);
  agreed_.insert(from);
  const Peer& peer = *peers_.find(from);
  regions_.insert(peer.region);
  // A peer too old to read folded version vectors (rule 38) proves that no incarnation has been folded.
  if (peer.local && (position.vouches || !has_feature(peer, Feature::floors))) is_vouched_for_ = true;
  // Older versions do not say whether they have data.
  if (position.has_data || (!peer.local && peer.vote && !has_feature(peer, Feature::region_changes)))
    others_have_data_ = true;
  try_join();
}

void Memory::on_gaps(NodeNumber from, const Configuration& told) {
  if (node_.configurations.disagrees(from)) return;
  for (const RegionGap& known : told.known_gaps)
    if (raw(known.region) < node_.topology.regions.size() && !canary("gaps_not_passed_on") &&
        work_.lost_history.add(known) && !canary("gaps_passed_on_late"))
      pass_on_gap(known.region);
  const Peer& peer = *peers_.find(from);
  const HistoryGap& gap = told.gap;
  if (gap == HistoryGap::undecided()) return;
  if (!peer.local)
    work_.lost_history.note_present(peer.region, gap);
  else if (std::pair(gap.before, gap.after) < std::pair(own_.gap.before, own_.gap.after))
    set_gap(gap);
}

// A gap has to arrive wherever its region's watermarks do, even if the node that has found it is cut off from
// there. Watermarks travel from their region to all others, and from there to the local replicas.
void Memory::pass_on_gap(RegionId region) {
  for (auto& [node, peer] : peers_.all())
    if (peer.local || region == node_.region) peer.told_configuration = Instant{INT64_MIN / 2};
}

// The watermarks that other regions have heard may be ahead of their data, so widen_gap() checks the gap's
// beginning after the recovery. A node that fetches nothing gets nothing back.
void Memory::begin_gap() {
  set_gap({lost_ ? marked_ : crdt::Hlc{}, lowest_next_stamp()});
  if (node_.has_other_regions()) work_.lost_history.add({node_.region, own_.gap});
}

void Memory::log_gaps(storage::Batch& batch) {
  if (node_.compatibility.allows(Feature::node_watermarks) &&
      work_.lost_history.take_unlogged(lowest_next_stamp()) && !canary("gaps_not_logged"))
    batch.records.push_back(
        to_bytes(GapsRecord{work_.lost_history.all(), work_.lost_history.lasting_ends()}));
}

void Memory::set_gap(const HistoryGap& gap) {
  own_.gap = gap;
  for (auto& [node, peer] : peers_.all()) peer.told_configuration = Instant{INT64_MIN / 2};
}

crdt::Hlc Memory::lowest_next_stamp() const {
  return std::max(work_.hlc.highest(), crdt::Hlc::from_wall(node_.data_time_ms()));
}

// Returns whether a peer whose topology file places partitions differently keeps this node from joining. Any
// such peer that has joined blocks a node with a new disk. A node with a used disk is blocked only by such
// peers that are running in its region.
bool Memory::gives_way_to(const Peer& peer) const {
  if (peer.joining || !node_.configurations.disagrees(peer.node)) return false;
  if (node_.revision.number > 0 && !peer.up) return false;  // An agreed topology overrules a down peer.
  return disk_start_ == 0 || (peer.local && peer.up);
}

// On a node's first run, returns the nodes of its region that have not answered, if there are at least N.
// Those nodes may form an older cluster that holds partitions which this topology file gives to new nodes.
std::vector<NodeNumber> Memory::missing_at_first_start() const {
  std::vector<NodeNumber> missing;
  if (disk_start_ != 0 || lost_) return missing;
  for (const auto& [node, peer] : peers_.all())
    if (peer.local && !agreed_.contains(node) && !dead_.contains(node)) missing.push_back(node);
  // A stretched cluster begins only with all of its nodes, because a site that is cut off may hold its data.
  const auto votes = [this](const auto& one) { return peers_.votes(one.first); };
  if (node_.topology.is_stretched() && std::ranges::none_of(peers_.all(), votes)) return missing;
  return missing.size() < node_.home().n ? std::vector<NodeNumber>() : missing;
}

bool Memory::is_to_be_told() const {
  return node_.host.awaits_file && disk_start_ == 0 && node_.revision.number == 0;
}

// Returns whether the node is new, and could be asked for data that it has never had. That cannot happen if a
// ring change brings the node its data, or if each of its partitions has a voting replica.
bool Memory::may_be_of_new_region() const {
  if (disk_start_ != 0 || lost_ || canary("new_region_votes_empty")) return false;
  if (node_.revision.moves() && node_.revision.other.find(node_.self) == nullptr) return false;
  const auto votes = [this](NodeNumber node) { return peers_.votes(node); };
  return std::ranges::any_of(
      partitions_(), [&](const Partition* one) { return std::ranges::none_of(one->members().all(), votes); });
}

// Returns whether a voting node of another region has yet to say whether it has data. One "no" is not enough,
// because the first node that answers may hold only empty partitions.
bool Memory::awaits_word_of_data() const {
  return !others_have_data_ && std::ranges::any_of(peers_.all(), [this](const auto& one) {
    return !one.second.local && one.second.up && one.second.vote && !agreed_.contains(one.first);
  });
}

// Returns whether this node seems new, and a node of its region has yet to answer. Without this wait, two
// nodes that have lost their disks together would convince each other that the region is new.
bool Memory::awaits_word_of_history() const {
  if (disk_start_ != 0 || lost_ || canary("empty_disks_vouch")) return false;
  return std::ranges::any_of(
      peers_.all(), [this](const auto& one) { return one.second.local && !agreed_.contains(one.first); });
}

bool Memory::awaits_time() const { return !joined_ && peers_.time().is_awaited(lost_); }

std::string Memory::waits_for() const {
  if (is_to_be_told())
    return "it is to join a cluster that runs already, and `atoll topology apply` has not told that cluster "
           "of it. If that cluster has lost all of its disks, start the nodes without --join";
  for (const auto& [node, peer] : peers_.all())
    if (node_.configurations.disagrees(node) && (disk_start_ == 0 || gives_way_to(peer)))
      return node_.name_of(node) +
             " has another topology file: " + node_.configurations.find(node)->elsewhere;
  if (node_.store.disk_full(storage::Room::reserve)) return "its disk is full; give the disk more space";
  if (awaits_consent_to_loss())
    return "its disk has lost writes that no other node has; bring back an intact disk, or accept the loss "
           "with `atoll node forget-disk " +
           node_.name_of(node_.self) + "` and restore a backup";
  if (awaits_time())
    return "it cannot know the time; start more nodes, or check its clock and run `atoll node repair-time " +
           node_.name_of(node_.self) + "`";
  std::string names;
  for (const NodeNumber node : missing_at_first_start())
    names += (names.empty() ? "" : ", ") + node_.name_of(node);
  if (!names.empty() && node_.topology.is_stretched())
    return "its disk is empty, and these nodes, which may hold the cluster's data, have not answered: " +
           names;
  return names.empty() ? ""
                       : "its region begins when fewer than " + std::to_string(node_.home().n) +
                             " nodes are missing, and these have not answered: " + names;
}

// Logs once why the node does not join, for the operator who has started it.
void Memory::tell_if_waiting() {
  if (told_waiting_ || node_.now.monotonic - began_ < kTellAfter) return;
  const std::string why = waits_for();
  if (why.empty()) return;
  told_waiting_ = true;
  node_.note(LogLevel::warn, "this node does not join: " + why);
}

// Returns whether a starting node waits for `node`, which is down. A node that is out of the ring is not
// needed, because the new ring's replicas have heard every log position that covers a committed update.
bool Memory::is_awaited_when_down(NodeNumber node) const {
  const topology::Revision& now = node_.revision;
  const bool has_gone_out = now.is_out(node) && (!now.moves() || find_out(now.other_out, node) != nullptr);
  return node_.topology.strict_disks && !has_gone_out && !dead_.contains(node);
}

void Memory::try_join() {
  if (!own_.joining || joined_) return;
  const Duration since = node_.now.monotonic - std::exchange(looked_, node_.now.monotonic);
  if (since > kAsleepAfter) began_ = began_ + since;  // Time spent suspended does not count as waiting.
  if (!node_.store.has_reserve() || is_to_be_told() || awaits_consent_to_loss()) return;
  const Duration age = node_.now.monotonic - began_;
  // Only a witness at another site may know of a rollback, and its links take longer to open.
  const bool links_may_open = age < peers_.distance() * 8;
  size_t witnesses = 0, against = 0;
  for (const auto& [node, peer] : peers_.all()) {
    if (gives_way_to(peer)) return;
    if (has_local_peers() && !peer.local) continue;
    if (node_.configurations.disagrees(node))
      ++against;
    else if (agreed_.contains(node))
      ++witnesses;
    else if (peer.local ? peer.up || links_may_open || is_awaited_when_down(node)
                        : peer.up && age < kFarAnswersWithin)
      return;
  }
  // If nobody has joined yet and the topology files differ, only a majority with the same file continues.
  if (against > 0 && disk_start_ == 0 && (witnesses + 1) * 2 <= node_.home().nodes.size()) return;
  if (!missing_at_first_start().empty()) return;
  const bool alone = peers_.all().empty();
  const bool lacks_witness = witnesses == 0 && !are_local_peers_dead();
  if (has_local_peers() ? lacks_witness || age < kHearAtLeast : !alone && age < kRegionsWithin) return;
  // An empty disk may belong to an old node in a region that has lost all disks. Only other regions then know
  // the node's earlier incarnations.
  if (canary("start_waits_for_regions") && !regions_answered()) return;
  if (disk_start_ == 0 && !regions_answered() && age < kRegionsWithin) return;
  // The clocks of other regions may yet show that the clocks of this region are wrong (rule 67).
  if (awaits_time() || age < peers_.time().join_delay) return;
  if (awaits_word_of_history() && age < kRegionsWithin) return;
  if (may_be_of_new_region()) {
    if (awaits_word_of_data() && age < kFarAnswersWithin) return;
    lost_ = is_of_new_region_ = others_have_data_ || node_.step == topology::RegionStep::arriving;
    if (lost_)
      node_.note(LogLevel::info, "this node is of a new region, and fetches the data before it serves");
  }
  start_above_floors();
  own_.earlier_disk_may_return = own_.earlier_disk_may_return || (is_outdated_ && !is_loss_accepted_);
  if (is_outdated_ && own_.loss == WriteLoss::accepted) own_.loss = WriteLoss::none;
  // A new region has lost nothing, which its node must still know after a restart.
  if (is_loss_accepted_ || is_of_new_region_) own_.loss = WriteLoss::accepted;
  join(std::exchange(on_joining_, {}));
}

// The record of the node state (StandingRecord) comes first. A power cut may keep only the beginning of a
// batch, and the other records alone would make an empty or outdated disk look current.
void Memory::join(storage::Batch&& batch) {
  ensure(own_.joining, "a node joins once for each start");
  joined_ = true;
  const Standing standing = lost_ ? Standing::lost : Standing::vote;
  const EarlierDisk earlier = own_.earlier_disk_may_return ? EarlierDisk::may_return : EarlierDisk::unsaid;
  if (own_.gap == HistoryGap::undecided()) begin_gap();
  own_.logged.gap = own_.gap;
  batch.records.insert(batch.records.begin(),
                       to_bytes(StandingRecord{static_cast<uint8_t>(standing), 0, earlier, true, own_.gap,
                                               lost_ ? own_.loss : WriteLoss::unsaid}));
  own_.logged.placement = node_.configurations.own().placement;
  batch.records.push_back(to_bytes(StartRecord{own_.start, own_.random, own_.logged.placement}));
  journal_.commit_from_reserve(std::move(batch));
  own_.logged.start = own_.start;
  own_.logged.random = own_.random;
  own_.logged.standing = standing;
  work_.out.run_when(node_.store.log_end(), [this, standing, start = own_.start] {
    if (start != own_.start) return;  // The node has lost its state again.
    own_.joining = false;
    own_.standing = standing;
    node_.note(LogLevel::info,
               "joined start=" + std::to_string(own_.start) + " standing=" + to_string(standing));
  });
}

void Memory::lose(storage::Batch&& batch) {
  ensure(joined_, "a node that has not joined has no memory to lose");
  work_.out.drop_votes();
  own_.start += 1;
  own_.random = static_cast<uint32_t>(work_.prng.next() >> 32) | 1;
  own_.standing = Standing::lost;
  own_.joining = true;
  joined_ = lost_ = true;
  is_of_new_region_ = is_rolled_back_ = told_too_few_ = false;
  regaining_done_ = false;
  exchanged_.clear();
  shared_.forget_all();
  join(std::move(batch));
}

void Memory::fetch_again(const std::set<PartitionId>& partitions, storage::Batch&& batch) {
  for (const PartitionId partition : partitions) {
    exchanged_.erase(partition);
    shared_.forget(partition);
  }
  journal_.commit(std::move(batch));
}

bool Memory::note_forgot(NodeNumber node, uint32_t began) {
  Peer* peer = peers_.find(node);
  if (peer == nullptr) return false;
  if (peers_.note_forgot(node, began)) work_.effects.forgot(node);
  if (began <= peer->logged_forgot) return true;
  if (!node_.store.has_room()) return false;
  journal_.commit({.records = {to_bytes(ForgotRecord{node, began})}});
  peer->logged_forgot = began;
  return true;
}

void Memory::tick() {
  rollbacks_.tick();
  std::erase_if(dead_,
                [this](NodeNumber node) { return peers_.up(node) || own_.standing == Standing::vote; });
  if (own_.joining && !joined_) {
    if (node_.now.monotonic - asked_ >= kAskEvery) ask();
    try_join();
    if (!joined_) tell_if_waiting();
  } else if (!own_.joining && node_.now.monotonic - asked_ >= kAskEvery) {
    ask();
  }
  // The history gap (rule 18) is the time span whose writes the region may have lost. If the wall clock was
  // ahead when the disk was new, the gap is shortened, so that it does not include new sessions.
  if (joined_ && work_.hlc.highest() < own_.gap.before && lowest_next_stamp() < own_.gap.before)
    set_gap({own_.gap.after, lowest_next_stamp()});
  if (!own_.joining && own_.standing == Standing::lost && node_.store.has_room()) regain();
}

void Memory::witness(bool second, bool far_due) {
  if (own_.joining || !node_.store.has_room()) return;
  storage::Batch batch;
  for (auto& [node, peer] : peers_.all()) {
    if (!peer.local && !(second && (far_due || node_.topology.region(peer.region).n == 1))) continue;
    if (peer.synced == peer.logged_position && peer.start == peer.logged_start) continue;
    if (peer.local && has_logged_earlier_start(peer))
      before_start_[node] = {peer.logged_start, peer.logged_position};
    peer.logged_position = peer.synced;
    peer.logged_start = peer.start;
    batch.records.push_back(to_bytes(KnownRecord{node, peer.start, peer.random, peer.synced.value}));
  }
  if (std::exchange(own_.logged.gap, own_.gap) != own_.gap)
    batch.records.push_back(to_bytes(
        StandingRecord{static_cast<uint8_t>(own_.logged.standing), 0, EarlierDisk::unsaid, true, own_.gap}));
  log_gaps(batch);
  if (!batch.empty()) journal_.commit_hearsay(std::move(batch));
}

}  // namespace atolldb::region

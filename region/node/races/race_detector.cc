#include "region/node/races/race_detector.h"

#include <algorithm>

#include "crdt/causality/restrict.h"
#include "crdt/encoding/fields.h"
#include "region/services/peer_port.h"

namespace atolldb::node {

namespace {
constexpr Duration kAnnounceGrantsEvery = Duration::millis(100);
// The other direction of a link may lag behind, so a log outlasts its last announcement.
constexpr Duration kIdleGrantsKeptFor = Duration::seconds(600);

struct GrantsMessage {
  PartitionId partition{};
  std::vector<GrantNotice> notices;
  void fields(auto& io) { io(partition, notices); }
};
}  // namespace

void RaceDetector::after_grants(const region::Partition& partition, const Epoch& epoch, const Dot& dot,
                                std::vector<region::Grant>&& grants) {
  const region::NodeState& state = node_.state();
  std::erase_if(grants, [&state](const region::Grant& grant) {  // Applications fill a cache with SET NX.
    return grant.kind == region::Grant::Kind::lock &&
           state.topology.cache_bytes_max(grant.key.database()) > 0;
  });
  if (grants.empty()) return;
  const auto is_remote = [&](const Actor& actor) { return state.region_of(actor.node) != state.region; };
  OfPartition& own = partitions_[partition.id];
  own.busy_at = state.now.monotonic;
  bytes_ -= own.log.bytes();
  own.log.add(epoch, dot, crdt::restrict_to(partition.data().clock(), is_remote), std::move(grants));
  bytes_ += own.log.bytes();
  while (bytes_ > kBytesMax) make_room();
}

// The largest log gives way, so that one busy partition does not hide the races of the others.
void RaceDetector::make_room() {
  const auto size_of = [](const auto& one) { return one.second.log.bytes(); };
  bytes_ = 0;
  for (const auto& one : partitions_) bytes_ += size_of(one);
  if (bytes_ <= kBytesMax) return;
  GrantLog& largest = std::ranges::max_element(partitions_, {}, size_of)->second.log;
  bytes_ -= largest.bytes();
  largest.shrink_to(largest.bytes() / 8 * 7);
  bytes_ += largest.bytes();
}

// The console of an older node would show the keys of races to users who may not read those keys.
void RaceDetector::handle_tick() {
  const region::NodeState& state = node_.state();
  const bool observes = is_enabled_ && state.has_other_regions() &&
                        state.compatibility.has_agreed_on(region::Feature::race_reports);
  node_.work().grant_observer = observes ? static_cast<GrantObserver*>(this) : nullptr;
  if (state.now.monotonic < next_round_) return;
  next_round_ = state.now.monotonic + kAnnounceGrantsEvery;
  for (auto at = partitions_.begin(); at != partitions_.end();)
    at = advance(at->first, at->second) ? std::next(at) : partitions_.erase(at);
}

// Returns false if the log is no longer needed.
bool RaceDetector::advance(PartitionId id, OfPartition& own) {
  const region::NodeState& state = node_.state();
  const region::Partition* partition = node_.peek(id);
  if (partition == nullptr) return false;
  own.log.note_committed(partition->highest(), partition->commits.committed());
  for (const RegionId other : state.present) {
    if (other == state.region || !own.log.has_unannounced(other)) continue;
    own.busy_at = state.now.monotonic;
    announce(*partition, own.log, other);
  }
  return state.now.monotonic - own.busy_at < kIdleGrantsKeptFor;
}

// A former coordinator has no streams, but still learns which updates all regions hold.
void RaceDetector::announce(const region::Partition& partition, GrantLog& log, RegionId to) {
  const region::NodeState& state = node_.state();
  const auto replicas = state.rings.replicas(to, partition.id);
  const auto target = std::ranges::find_if(replicas, [&](NodeNumber one) { return state.peers.up(one); });
  if (target == replicas.end()) return;
  const crdt::DotSet held =
      crdt::join(streams_.acknowledged(partition.id, to), partition.backlog.confirmed());
  const GrantsMessage grants{partition.id, log.take_notices(to, held)};
  if (grants.notices.empty()) return;
  Bytes message;
  crdt::encode_typed(services::message_type::grants, grants, message, state.compatibility.dot_form());
  node_.work().out.send_encoded(*target, message);
}

// Any replica may have been the coordinator, so all replicas get the message. Most need not decode it.
Status RaceDetector::handle_message(const region::Node::WanMessage& message) {
  const region::NodeState& state = node_.state();
  crdt::Reader reader(message.bytes);
  const size_t elements = reader.array();
  reader.uint(UINT8_MAX);
  crdt::Reader head(reader.rest());
  const auto id = static_cast<PartitionId>(head.uint(state.topology.placement.partitions - 1));
  if (!head.ok()) return head.error("notices of grants");
  const region::Peer* sender = state.peers.find(message.from);
  if (sender == nullptr || sender->local) return ok();
  for (const NodeNumber replica : state.replicas(id))
    if (!message.relayed && replica != state.self && state.peers.up(replica))
      node_.work().out.send(replica, region::Relay{id, message.from, message.bytes});

  const auto own = partitions_.find(id);
  const region::Partition* partition = node_.peek(id);
  if (own == partitions_.end() || partition == nullptr) return ok();
  GrantsMessage grants;
  if (!crdt::decode_typed(reader, elements, grants)) return reader.error("notices of grants");
  GrantLog& log = own->second.log;
  log.note_committed(partition->highest(), partition->commits.committed());
  log.report_races(grants.notices, [&](const region::Grant& grant) {
    records_.add(state.now.monotonic, grant, state.topology.region(sender->region).name);
  });
  return ok();
}

}  // namespace atolldb::node

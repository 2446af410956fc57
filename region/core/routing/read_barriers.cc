#include "region/core/routing/read_barriers.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/origin.h"
#include "region/core/routing/read_points.h"
#include "region/core/state/preload.h"
#include "region/request/request_own_keys.h"

namespace atolldb::region {

namespace {
constexpr Duration kPointsAwaitedFor = Duration::millis(100);
// A failed barrier costs a round trip, so its partitions forward their reads for this long.
constexpr Duration kChoiceKeptFor = Duration::millis(100);
// If the data exceeds the memory, each node should cache only the keys that it coordinates.
constexpr Duration kPauseAfterColdKey = Duration::seconds(1);
// These limits keep the event short in which a barrier's reads run. The Intake paces known large reads.
constexpr size_t kJobsOfBarrierMax = 128, kKeysOfBarrierMax = 4096, kBarrierReplyBytesMax = 1U << 20;
constexpr size_t kSentBarriersMax = 64, kSpareBarriersMax = 4;

bool suits_barrier(const Request& request) {
  return reads_key(request.op) && info_of(request.op).site == OpSite::value &&
         !has_trait(request.op, op_table::kShowsSiblings | op_table::kReadsTime) &&
         !reads_snapshot(request) && !request.forwarded && request.r == 0 && request.w == 0 &&
         request.seen.empty() && !request.id && !request.needs_quorum && !request.passes_holds &&
         !arg::IsWoken::of(request) && step_of(request) == MoveStep::none;
}

// Fetches the state from which the read points of these partitions are computed.
void preload_for_points(const HeldPartitions& partitions, const std::vector<PartitionId>& ids) {
  for (const PartitionId id : ids) {
    const Partition* partition = partitions.peek(id);
    if (partition == nullptr) continue;
    preload_between(partition->epochs, partition->commits.bulk());
    preload_object(partition->data().clock());
    preload_bytes(&partition->staging, 1);
    preload_between(partition->uncommitted_watch, *partition);
    preload_bytes(&partitions.acceptor(id), 1);
  }
  for (const PartitionId id : ids)
    if (const Partition* partition = partitions.peek(id);
        partition != nullptr && partition->coordinator() != nullptr)
      preload_object(partition->coordinator()->term());
}
}  // namespace

ReadBarriers::ReadBarriers(const NodeState& node, Work& work, HeldPartitions& partitions,
                           const Coordinators& coordinators, uint64_t& last_token, ForwardJob forward,
                           ResumePart resume)
    : node_(node),
      work_(work),
      partitions_(partitions),
      coordinators_(coordinators),
      last_token_(last_token),
      forward_(std::move(forward)),
      resume_(std::move(resume)),
      slots_(node.topology.placement.partitions) {}

// -- Joining a barrier

// In a stretched region, a failed barrier would cost a second round trip between sites.
bool ReadBarriers::are_usable() const {
  return node_.home().r == 2 && sent_.size() < kSentBarriersMax && node_.now.monotonic >= cold_until_ &&
         node_.compatibility.allows(Feature::read_barriers) && !node_.topology.is_stretched() &&
         !node_.own.joining && !awaits_protection(node_);
}

// An outdated choice is harmless, because on_points() checks everything again.
NodeNumber ReadBarriers::choose_node(PartitionId partition) {
  Slot& slot = slots_[raw(partition)];
  const Partition* held = partitions_.peek(partition);
  if (held != nullptr && node_.now.monotonic >= slot.chosen_until) {
    const NodeNumber leader = held->promised().node;
    const bool follows =
        held->follows_another() && node_.peers.up(leader) && !node_.rings.moves(partition) &&
        partitions_.acceptor(partition).promise_for(leader, node_.journal.durable).number != 0;
    slot.node = follows ? leader : NodeNumber{};
    slot.chosen_until = node_.now.monotonic + kChoiceKeptFor;
  }
  return slot.node;
}

bool ReadBarriers::suits(PartitionId partition, KeyView key) const {
  return !is_own(key) && !has_record_shape(key) &&
         (work_.load.uncommitted == 0 || is_key_committed(*partitions_.peek(partition), key));
}

ReadBarriers::Barrier& ReadBarriers::open_for(NodeNumber node) {
  for (Barrier& barrier : open_)
    if (barrier.node == node) return barrier;
  if (canary("read_joins_sent_barrier") && !sent_.empty() && sent_.back().node == node) return sent_.back();
  if (spare_.empty()) spare_.emplace_back();
  open_.splice(open_.end(), spare_, spare_.begin());
  Barrier& barrier = open_.back();
  barrier.node = node;
  barrier.own_start = node_.own.start;
  barrier.deadline = node_.now.monotonic + kPointsAwaitedFor;
  barrier.question.token = ++last_token_;
  barrier.question.has_sessions = false;
  barrier.question.partitions.clear();
  barrier.shared_keys = 0;
  return barrier;
}

void ReadBarriers::list(Barrier& barrier, PartitionId partition) {
  AskReadPoints& question = barrier.question;
  if (std::exchange(slots_[raw(partition)].listed_in, question.token) != question.token)
    question.partitions.push_back(partition);
}

bool ReadBarriers::try_add(Job& job) {
  if (job.to.is_of_settler || !suits_barrier(job.request)) return false;
  const NodeNumber node = choose_node(job.partition);
  if (node == NodeNumber{} || !suits(job.partition, job.request.key)) return false;
  // The coordinator has to know of such a read before the DEL that may follow (rule 107).
  if (may_list_tag_set(node_.topology, job.request) && !canary("follower_lists_tag_set")) return false;
  Barrier& barrier = open_for(node);
  if (barrier.jobs.size() == kJobsOfBarrierMax) return false;
  list(barrier, job.partition);
  barrier.question.has_sessions |= job.request.session;
  job.to.trace.wait_for(slow::Cause::replica, node_.now.monotonic);
  barrier.jobs.push_back(std::move(job));
  ++waiting_jobs_;
  return true;
}

bool ReadBarriers::try_add_part(uint64_t token, NodeNumber node,
                                const std::vector<PartitionId>& partition_of_each_key) {
  Barrier& barrier = open_for(node);
  if (barrier.shared_keys + partition_of_each_key.size() > kKeysOfBarrierMax) return false;
  for (const PartitionId partition : partition_of_each_key) list(barrier, partition);
  barrier.question.has_sessions = true;
  barrier.shared_keys += partition_of_each_key.size();
  barrier.shared.push_back(token);
  return true;
}

void ReadBarriers::forward_line(uint64_t line) {
  if (waiting_jobs_ == 0 || canary("write_passes_barrier")) return;
  for (Barriers* barriers : {&open_, &sent_})
    for (Barrier& barrier : *barriers) {
      // The read is usually the latest one.
      const auto at = std::find_if(barrier.jobs.rbegin(), barrier.jobs.rend(),
                                   [line](const Job& one) { return one.to.line == line; });
      if (at == barrier.jobs.rend()) continue;
      Job job = std::move(*at);
      barrier.jobs.erase(std::next(at).base());
      --waiting_jobs_;
      return forward_(std::move(job));
    }
}

void ReadBarriers::send_open() {
  RecentUses::Unreported& unreported = work_.recent_uses.unreported();
  for (Barrier& barrier : open_) {
    if (const auto uses = unreported.find(barrier.node); uses != unreported.end())
      barrier.question.used.swap(uses->second);
    work_.out.send(barrier.node, barrier.question);
    barrier.question.used.clear();
  }
  sent_.splice(sent_.end(), open_);
}

// Sends the uses that no barrier has taken along. A question without a token gets no answer.
void ReadBarriers::report_uses() {
  for (auto& [node, hashes] : std::exchange(work_.recent_uses.unreported(), {}))
    if (!hashes.empty() && node_.peers.up(node))
      work_.out.send(node, AskReadPoints{0, false, {}, std::move(hashes)});
}

// -- The coordinators' side

// A question wakes no partition, because it starts no timer.
void ReadBarriers::on_asked(NodeNumber from, uint32_t process, const AskReadPoints& asked) {
  const Peer& sender = *node_.peers.find(from);
  if (!canary("cache_ignores_followers"))
    for (const uint64_t hash : asked.used) work_.recent_uses.note(hash, node_.data_time_ms());
  if (asked.token == 0) return;
  preload_for_points(partitions_, asked.partitions);
  answer_.token = asked.token;
  answer_.time_ms = node_.data_time_ms();
  answer_.strings_only = work_.awaited.may_reserve_any();
  answer_.points.clear();
  if (sender.random == process && asked.partitions.size() <= slots_.size() && !node_.leaving &&
      !node_.own.joining && node_.region_serves())
    for (const PartitionId id : asked.partitions) {
      const Coordinator* coordinator = coordinators_.peek(id);
      answer_.points.push_back(
          coordinator != nullptr ? issue_read_point(*coordinator, from, asked.has_sessions) : ReadPoint{});
    }
  work_.out.send(from, answer_);
}

// -- Ending a barrier

void ReadBarriers::pause(PartitionId partition) {
  Slot& slot = slots_[raw(partition)];
  slot.node = {};
  slot.chosen_until = node_.now.monotonic + kChoiceKeptFor;
}

void ReadBarriers::on_points(NodeNumber from, uint32_t process, const ReadPoints& answer) {
  const auto at = std::ranges::find_if(
      sent_, [&](const Barrier& one) { return one.question.token == answer.token && one.node == from; });
  if (at == sent_.end()) return;
  const std::vector<PartitionId>& asked = at->question.partitions;
  preload_for_points(partitions_, asked);
  const bool counts = answer.points.size() == asked.size() && at->own_start == node_.own.start &&
                      !node_.own.joining && node_.held.missing.empty();
  for (size_t i = 0; i < asked.size(); ++i) {
    Partition& partition = *partitions_.find(asked[i]);
    const Epoch promised = partitions_.acceptor(asked[i]).promise_for(from, node_.journal.durable);
    if (!counts || !is_at_read_point(partition, promised, process, answer.points[i])) {
      pause(asked[i]);
      continue;
    }
    Slot& slot = slots_[raw(asked[i])];
    slot.passed_in = answer.token;
    slot.is_busy = partition.commits.any_uncommitted();
    slot.seen = answer.points[i].seen;
    // The partition's own timestamp covers the pending writes that this replica has recovered from its disk.
    if (slot.seen != 0)
      partition.last_changes.adopt_floor(promised, std::max(crdt::Hlc{slot.seen}, partition.stamp()));
    slot.time_ms = answer.time_ms + answer.points[i].ahead_ms;
  }
  Barriers ended;
  ended.splice(ended.end(), sent_, at);
  finish_first(ended, answer.strings_only);
}

void ReadBarriers::abandon(const std::function<bool(const Barrier&)>& which) {
  Barriers ended;
  for (Barriers* barriers : {&sent_, &open_})
    for (auto next = barriers->begin(); next != barriers->end();)
      if (const auto at = next++; which(*at)) ended.splice(ended.end(), *barriers, at);
  while (!ended.empty()) {
    for (const PartitionId partition : ended.front().question.partitions) pause(partition);
    finish_first(ended, true);
  }
}

void ReadBarriers::on_connection_lost(NodeNumber node) {
  for (Slot& slot : slots_)
    if (slot.node == node) slot.node = {};
  abandon([node](const Barrier& barrier) { return barrier.node == node; });
}

void ReadBarriers::tick() {
  report_uses();
  abandon([this](const Barrier& barrier) { return node_.now.monotonic >= barrier.deadline; });
}

// Answers or forwards all reads of the first barrier, and removes that barrier from `ended`.
void ReadBarriers::finish_first(Barriers& ended, bool strings_only) {
  Barrier& barrier = ended.front();
  ending_ = barrier.question.token;
  waiting_jobs_ -= barrier.jobs.size();
  for (const uint64_t token : barrier.shared) resume_(token, barrier.node);
  for (Job& job : barrier.jobs)
    if ((strings_only && job.request.op != Op::get) || !try_answer(job, barrier.node))
      forward_(std::move(job));
  barrier.jobs.clear();
  barrier.shared.clear();
  spare_.splice(spare_.begin(), ended, ended.begin());
  if (spare_.size() > kSpareBarriersMax) spare_.pop_back();
}

// Only the coordinator may show that a value has expired, because W logs must have that time first (rule 18).
template <typename Read>
Response ReadBarriers::read_at_point(const KeyPlace& place, KeyView key, const Read& read_rows) {
  const Slot& slot = slots_[raw(place.partition)];
  Partition& partition = *partitions_.find(place.partition);
  bool is_readable = slot.passed_in == ending_ && (!slot.is_busy || is_key_committed(partition, key));
  if (is_readable && prefetch_rows(node_, place)) {
    cold_until_ = node_.now.monotonic + kPauseAfterColdKey;
    is_readable = false;
  }
  crdt::Replica& data = partition.data();
  set_origin_for_read(node_, data);
  if (is_readable)
    data.set_time(canary("barrier_uses_own_time") ? partition.stamp().wall_ms() : slot.time_ms);
  Response response = is_readable ? read_rows(data) : declined();
  response.seen = std::min(slot.seen, partition.last_changes.of(key).value);
  if ((data.passed() > 0 && !canary("barrier_shows_expiry")) || node_.held.damaged.contains(place.partition))
    response = declined();
  if (is_readable) partition.note_use(key);
  return response;
}

Response ReadBarriers::read(PartitionId partition, KeyView key, Bytes& memory) {
  if (work_.out.bytes() >= kBarrierReplyBytesMax) return declined();
  return read_at_point(node_.topology.placement.place_in(partition, key), key,
                       [&](crdt::Replica& data) { return read_string(data, key, &memory); });
}

// The response names the node for which the read has waited, so that the slow log does, too. It has no
// time for request ids, by which the C++ library tells it from the response to a forwarded read.
bool ReadBarriers::try_answer(const Job& job, NodeNumber coordinator) {
  if (work_.out.bytes() >= kBarrierReplyBytesMax && job.to.load.kind != LoadTicket::Kind::large_read)
    return false;
  Response response = read_at_point({job.partition, job.key_hash}, job.request.key,
                                    [&job](crdt::Replica& data) { return read_value(data, job.request); });
  if (response.outcome != Outcome::done) return false;
  if (!job.request.session) response.seen = 0;
  response.node = response.coordinator = coordinator;
  response.epoch = partitions_.peek(job.partition)->promised();
  work_.out.reply(job.to, std::move(response));
  return true;
}

}  // namespace atolldb::region

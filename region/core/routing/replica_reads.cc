#include "region/core/routing/replica_reads.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/checked_write.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/core/operations/reply_sizes.h"
#include "region/core/state/cut_off.h"
#include "region/request/refusals.h"
#include "region/request/request_codec.h"

namespace atolldb::region {

namespace {
// A replica that is slower than this may be frozen. The timeout doubles per retry, as large values are slow.
constexpr Duration kReplicaPatience = Duration::millis(250);
constexpr uint32_t kPatienceDoublingsMax = 4;
// This exceeds the longest interval between a coordinator's reports of its commits.
constexpr Duration kVerdictAwaitedFor = Duration::millis(500);

bool has_running_coordinator(const NodeState& node, const Partition& partition) {
  return partition.follows_another() && node.peers.up(partition.promised().node);
}

// Requires: the key has a pending write.
Dot latest_pending_write(const ConditionalWrites& writes, KeyView key) {
  const auto is_key = [&](const Key& other) { return other == key; };
  std::pair<crdt::Hlc, Dot> latest;
  for (const auto& [dot, write] : writes.pending())
    if (is_key(write.key) || std::ranges::any_of(write.more_keys, is_key))
      latest = std::max(latest, std::pair(write.stamp, dot));
  return latest.second;
}

bool may_succeed_elsewhere(const Response& response) {
  return response.outcome == Outcome::rejected &&
         (response.code == Errc::unavailable || response.code == Errc::refused ||
          response.code == Errc::busy);
}
}  // namespace

// -- Reading from this node's replica

bool ReplicaReads::is_small(const Job& job) const {
  const Partition* partition = partitions_.peek(job.partition);
  return partition != nullptr && has_small_reply(node_, *partition, job.request);
}

std::optional<ReplicaReads::Refusal> ReplicaReads::why_unreadable(const Partition* partition,
                                                                  const Request& request) const {
  // A partition that has moved away stays here without rows, and an arriving partition has only some rows.
  if (partition == nullptr || !partition->is_member()) {
    // C++ clients compute the ring from the topology file alone, and try the next replica after this error.
    if (node_.revision.is_excluded(node_.self))
      return Refusal{Errc::unavailable, "this node is out of the ring; ask another node"};
    return Refusal{Errc::refused, "this node holds no replica of the key"};
  }
  if (!reads_key(request.op)) return Refusal{Errc::invalid, "only reads may ask for this node alone"};
  if (node_.own.standing == Standing::lost)
    return Refusal{Errc::unavailable, "this node is resyncing from its peers; retry on another node"};
  if (node_.own.standing != Standing::vote)
    return Refusal{Errc::unavailable,
                   "this node is starting, and does not know yet whether its disk is current"};
  if (partition->may_show_part(request.key))
    return Refusal{Errc::unavailable,
                   "this node is merging the key from an anti-entropy sync; retry, or ask another node"};
  // The read would block the event loop to finish the merge. Only a client's own `local` read may do that.
  if (partition->awaits_merge(request) && (!request.local || request.forwarded))
    return Refusal{Errc::unavailable, "this node is merging a large update of the key"};
  return std::nullopt;
}

// Returns the coordinator if it is up and may have newer data: this replica lacks committed updates, or has
// not yet applied a conditional write of the key, which the coordinator may already have acknowledged.
std::optional<NodeNumber> ReplicaReads::better_source(const Partition& partition, KeyView key) const {
  const bool is_behind =
      partitions_.acceptor(partition.id).is_behind() || partition.conditional.waits_for(key);
  if (!is_behind || !has_running_coordinator(node_, partition) || canary("behind_replica_answers"))
    return std::nullopt;
  return partition.promised().node;
}

// Returns nothing if the read has been answered.
std::optional<ReplicaReads::Refusal> ReplicaReads::read_here(const Job& job, bool insists) {
  Partition* partition = partitions_.wake(job.partition);
  if (auto refusal = why_unreadable(partition, job.request)) return refusal;
  if (const auto coordinator = insists ? std::nullopt : better_source(*partition, job.request.key)) {
    partitions_.acceptor(job.partition).ask_for_lacking(node_.now.monotonic);
    return Refusal{Errc::unavailable, "this replica is behind its coordinator", *coordinator};
  }
  const Status placed = check_not_displaced(partition->data(), job.request.key);
  Response response = placed ? execute_read(node_, *partition, job.request) : rejected(placed.error());
  if (node_.held.damaged.contains(job.partition)) return Refusal{Errc::unavailable, kBeingRepaired};
  const bool is_pinned = job.request.local && !job.request.forwarded;
  if (job.request.session && !is_pinned && response.outcome == Outcome::done)
    Replies(node_, work_, *partition, Epoch{}).note_session(response, partition->stamp());
  response.stale = true;
  respond(node_, work_, job.to, std::move(response));
  return std::nullopt;
}

Response ReplicaReads::read_at_once(const KeyPlace& place, const Request& request, Bytes& memory) {
  Partition* partition = partitions_.wake(place.partition);
  const bool is_readable = !why_unreadable(partition, request) && !better_source(*partition, request.key) &&
                           !prefetch_rows(node_, place);
  Response response = is_readable ? execute_read(node_, *partition, request, &memory) : declined();
  if (response.outcome == Outcome::done)
    Replies(node_, work_, *partition, Epoch{}).note_session(response, partition->stamp());
  return response;
}

void ReplicaReads::answer_local(const Job& job) {
  if (job.request.forwarded && has_many_replies(job))
    return reject(node_, work_, job.to, cause::kLargeReplies, kTooManyLargeReplies);
  const Partition* partition = partitions_.peek(job.partition);
  if (job.request.forwarded || why_unreadable(partition, job.request) ||
      !partition->conditional.waits_for(job.request.key) || !has_running_coordinator(node_, *partition) ||
      canary("local_read_passes_pending"))
    return answer_now(job);
  // The coordinator may have acknowledged the pending write already. Later writes do not prolong the wait.
  if (!admit_waiting(node_, work_, job)) return;
  // A busy coordinator delays its report of the commit, unless a replica asks for a report.
  work_.out.send(partition->promised().node, ProgressLost{job.partition, partition->promised()});
  const Duration half_of_timeout{(job.deadline - node_.now.monotonic).ns / 2};
  behind_writes_.push_back(
      {job, latest_pending_write(partition->conditional, job.request.key),
       node_.now.monotonic + std::min(kVerdictAwaitedFor + node_.peers.distance(), half_of_timeout)});
}

bool ReplicaReads::awaits_verdict(const LocalRead& read) const {
  const Partition* partition = partitions_.peek(read.job.partition);
  return node_.now.monotonic < read.until && partition != nullptr &&
         partition->conditional.waits(read.write) && has_running_coordinator(node_, *partition);
}

void ReplicaReads::answer_now(const Job& job) {
  const auto refusal = read_here(job, !job.request.forwarded || job.to.nobody_else);
  if (!refusal) return;
  if (raw(refusal->coordinator) != 0) ++work_.counted.reads_passed_on;
  reject(node_, work_, job.to, refusal->code, refusal->why, refusal->coordinator);
}

// -- Finding a replica

// Returns the replicas that may answer. This node comes first if it is a replica.
std::vector<NodeNumber> ReplicaReads::sources(PartitionId partition) const {
  std::vector<NodeNumber> out;
  for (const NodeNumber replica : node_.replicas(partition)) {
    const Peer* peer = node_.peers.find(replica);
    if (replica == node_.self)
      out.insert(out.begin(), replica);
    else if (peer != nullptr && peer->up && peer->vote && !peer->leaving)
      out.push_back(replica);
  }
  return out;
}

void ReplicaReads::begin(Job&& job, NodeNumber first) {
  if (!admit_waiting(node_, work_, job)) return;
  const bool is_replica = std::ranges::count(node_.replicas(job.partition), node_.self) > 0;
  ask({std::move(job), is_replica ? 0 : work_.prng.below(UINT32_MAX)}, first);
}

void ReplicaReads::ask(Read&& read, NodeNumber preferred) {
  Job& job = read.job;
  if (node_.now.monotonic >= job.deadline) {
    forget_waiting(work_, job);
    return reject(node_, work_, job.to, Errc::unavailable,
                  "no replica of the key can be read in this region");
  }
  const std::vector<NodeNumber> all = sources(job.partition);
  if (all.empty() && is_cut_off(node_, job.partition))
    job.deadline = shortened(job.deadline, node_.now.monotonic);
  while (!all.empty() && read.asked++ <= all.size()) {
    const bool is_preferred = std::ranges::count(all, preferred) > 0;
    const NodeNumber to = is_preferred ? preferred : all[read.next % all.size()];
    if (to == node_.self && has_many_replies(job)) {
      waits_for_replies_ = true;
      break;
    }
    if (to == node_.self && begin_prefetch(job)) {
      job.to.trace.wait_for(slow::Cause::page_fault, node_.now.monotonic);
      break;
    }
    if (!is_preferred) ++read.next;
    const bool insists = job.tries++ > 0 || is_preferred;
    if (to != node_.self) return send(std::move(read), to, insists);
    const auto refusal = read_here(job, insists);
    if (!refusal) return forget_waiting(work_, job);
    preferred = refusal->coordinator;
    if (raw(preferred) != 0) ++work_.counted.reads_passed_on;
  }
  read.asked = 0;
  paused_.push_back(std::move(read));
}

void ReplicaReads::send(Read&& read, NodeNumber to, bool insists) {
  Job& job = read.job;
  job.request.local = job.request.forwarded = true;
  job.request.attempt = 2;  // Retries are exempt from the ordering of forwarded requests.
  work_.out.forward(to, {++last_token_, {}, 0, insists}, job.request);
  job.sent_to = to;
  job.to.trace.wait_for(slow::Cause::replica, node_.now.monotonic);
  job.again = node_.now.monotonic + (kReplicaPatience + node_.peers.distance()) *
                                        (int64_t{1} << std::min(job.tries - 1, kPatienceDoublingsMax));
  sent_.emplace(last_token_, std::move(read));
}

void ReplicaReads::on_reply(NodeNumber from, const ForwardReply& reply) {
  const auto at = sent_.find(reply.token);
  if (at == sent_.end() || at->second.job.sent_to != from) return;
  Response response;
  if (!decode_forwarded(reply.response, response)) return;
  Read read = std::move(sent_.extract(at).mapped());
  if (may_succeed_elsewhere(response)) return ask(std::move(read), response.coordinator);
  forget_waiting(work_, read.job);
  work_.out.reply(read.job.to, std::move(response));
}

void ReplicaReads::retry() {
  waits_for_replies_ = false;
  for (Read& read : std::exchange(paused_, {})) ask(std::move(read), {});
  for (LocalRead& read : std::exchange(behind_writes_, {})) {
    if (awaits_verdict(read)) {
      behind_writes_.push_back(std::move(read));
    } else {
      forget_waiting(work_, read.job);
      answer_now(read.job);
    }
  }
}

void ReplicaReads::tick() {
  std::vector<Read> unanswered;
  for (auto at = sent_.begin(); at != sent_.end();) {
    const Job& job = at->second.job;
    if (node_.now.monotonic < std::min(job.again, job.deadline) && node_.peers.up(job.sent_to))
      ++at;
    else
      unanswered.push_back(std::move(sent_.extract(at++).mapped()));
  }
  for (Read& read : unanswered) ask(std::move(read), {});
}

}  // namespace atolldb::region

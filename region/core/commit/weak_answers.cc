#include "region/core/commit/weak_answers.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/core/operations/replies.h"

namespace atolldb::region {

namespace {
constexpr size_t kHintedBytesMax = 64U << 20;  // for all writes that wait for stand-ins
constexpr Duration kStandInPatience = Duration::millis(300), kFullStandInRest = Duration::seconds(1);

bool is_among(const auto& nodes, NodeNumber node) { return std::ranges::find(nodes, node) != nodes.end(); }
}  // namespace

bool may_enter_any_time(const crdt::Delta& delta) {
  const auto adds = [](const crdt::Part& part) {
    return std::ranges::any_of(part.live, [](const crdt::Live& live) { return live.is_total(); });
  };
  return (delta.more.empty() && !delta.any_part(adds)) || canary("increments_hinted");
}

// -- This node's log

void WeakAnswers::add(Answer&& answer) {
  answer.after = canary("weak_reply_before_sync") ? storage::LogPosition{} : node_.store.log_end();
  work_.out.want_sync(answer.after);
  ++work_.load.waiting;
  answer.to.trace.wait_for(slow::Cause::log_sync, node_.now.monotonic);
  syncing_.push_back(std::move(answer));
  serve();
}

void WeakAnswers::serve() {
  while (!syncing_.empty() && syncing_.front().after <= node_.journal.durable) {
    work_.out.reply(syncing_.front().to, std::move(syncing_.front().response));
    syncing_.pop_front();
    --work_.load.waiting;
  }
}

// -- Stand-ins

// Returns the live nodes that follow the replicas on the ring. Other replicas come last, because a replica
// that is up either gets the write anyway, or has failed to acknowledge it.
std::vector<NodeNumber> WeakAnswers::find_stand_ins(PartitionId partition) {
  if (!longer_ring_ || ring_version_ != node_.rings.version()) {
    topology::Topology longer = node_.topology;
    longer.regions[raw(node_.region)].n = 2 * node_.home().n + 2;
    longer_ring_.emplace(longer, node_.region);
    ring_version_ = node_.rings.version();
  }
  std::vector<NodeNumber> out;
  const auto consider = [&](NodeNumber node) {
    const Peer* peer = node_.peers.find(node);
    if (peer == nullptr || !peer->up || peer->joining || peer->leaving || peer->gives_notice || peer->full)
      return;
    const auto full = full_until_.find(node);
    if (!is_among(out, node) && (full == full_until_.end() || full->second <= node_.now.monotonic))
      out.push_back(node);
  };
  std::ranges::for_each(longer_ring_->replicas(partition), consider);
  std::ranges::for_each(node_.home().nodes, consider);
  std::stable_partition(out.begin(), out.end(),
                        [&](NodeNumber node) { return !is_among(node_.replicas(partition), node); });
  return out;
}

const char* WeakAnswers::why_no_hints(PartitionId partition, uint32_t copies) {
  if (hinted_bytes_ >= kHintedBytesMax)
    return "too many sloppy writes wait for their stand-ins; try again soon";
  // The check assumes the worst case, in which all writes that wait for stand-ins go to the same node.
  const auto has_room = [this](NodeNumber node) {
    return node_.peers.find(node)->hint_bytes + hinted_bytes_ < kHintBytesMax;
  };
  if (std::ranges::count_if(find_stand_ins(partition), has_room) + 1 >= int64_t{copies}) return nullptr;
  return "too few nodes are up and have room for hints; start the key's replicas, or write with W = 1";
}

bool WeakAnswers::is_hinted(PartitionId partition, const Dot& dot) const {
  const auto at = kept_.find(partition);
  return at != kept_.end() && at->second.contains(dot);
}

void WeakAnswers::add_hinted(Answer&& answer, PartitionId partition, const Dot& dot, Bytes&& delta,
                             uint32_t copies) {
  ++work_.load.waiting;
  answer.to.trace.cause = slow::Cause::replica;
  hinted_bytes_ += delta.size();
  const auto at = hinted_.emplace(Name{partition, dot}, Hinted{std::move(answer), std::move(delta), copies});
  ask(at.first->first, at.first->second);
}

// Sends the hint to one further stand-in for each missing copy. Nodes that were asked before come last.
void WeakAnswers::ask(const Name& name, Hinted& hinted) {
  std::vector<NodeNumber> next = find_stand_ins(name.first);
  std::erase_if(next, [&](NodeNumber node) { return is_among(hinted.keeping, node); });
  const auto is_new = [&](NodeNumber node) { return !is_among(hinted.asked, node); };
  if (std::ranges::none_of(next, is_new)) hinted.asked.clear();
  std::stable_partition(next.begin(), next.end(), is_new);
  next.resize(std::min(next.size(), hinted.copies - 1 - hinted.keeping.size()));
  for (const NodeNumber node : next) {
    work_.out.send(node, Hint{name.first, hinted.delta, hinted.copies});
    hinted.asked.push_back(node);
  }
  hinted.asked_at = node_.now.monotonic;
}

WeakAnswers::Answer WeakAnswers::take(AllHinted::iterator at) {
  Hinted hinted = std::move(hinted_.extract(at).mapped());
  hinted_bytes_ -= hinted.delta.size();
  --work_.load.waiting;
  return std::move(hinted.answer);
}

void WeakAnswers::on_hint_kept(NodeNumber from, const HintKept& m) {
  const auto at = hinted_.find({m.partition, m.dot});
  if (at == hinted_.end() || is_among(at->second.keeping, from)) return;
  Hinted& hinted = at->second;
  if (!m.kept) {
    full_until_[from] = node_.now.monotonic + kFullStandInRest;
    return ask(at->first, hinted);
  }
  hinted.keeping.push_back(from);
  if (hinted.keeping.size() + 1 < hinted.copies) return;
  kept_[m.partition].insert(m.dot);
  add(take(at));
}

// -- Timeouts

void WeakAnswers::give_up(const Answer& answer, const char* why) {
  Response response = uncertain(Errc::timeout, why);
  response.node = node_.self;
  work_.out.reply(answer.to, std::move(response));
}

void WeakAnswers::tick() {
  const Instant now = node_.now.monotonic;
  work_.load.waiting -= std::erase_if(syncing_, [&](const Answer& answer) {
    if (now < answer.deadline) return false;
    give_up(answer, "the request timed out before the disk synced the write; it may have happened");
    return true;
  });
  for (auto at = hinted_.begin(); at != hinted_.end();) {
    const auto one = at++;
    // A large value takes longer to send and to sync.
    const auto patience = kStandInPatience * static_cast<int64_t>(1 + (one->second.delta.size() >> 22));
    if (now >= one->second.answer.deadline)
      give_up(take(one), "the request timed out before enough nodes kept the write; it may have happened");
    else if (now - one->second.asked_at >= patience)
      ask(one->first, one->second);
  }
}

}  // namespace atolldb::region

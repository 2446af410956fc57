#include "region/node/copy_waits.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/codec.h"
#include "region/core/routing/ways.h"
#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/request/request_receipt.h"
#include "region/request/write_effects.h"

namespace atolldb::node {

namespace {
// No client port has routes as short as these.
constexpr BytesView kRouteOfHeldWrite = "\xffw", kRouteOfRound = "\xffr";
constexpr size_t kWaitBytesMax = 128U << 20, kBytesOfAwaitedPartition = 512;
constexpr Duration kReadPauseMax = Duration::millis(100), kWaitWhileStopping = Duration::seconds(2);
// All repeated reads share this pace, so that many waits for a dead replica do not slow down other clients.
constexpr Duration kPausePerRepeatedRead = Duration::micros(200);
constexpr const char* kTooManyWaits = "too many requests wait for other regions; try again soon";

// An operator may withdraw an arriving region, and a leaving region is about to drop its data.
bool keeps_copies(const region::NodeState& node, RegionId region) {
  return region != node.region && node.revision.step_of(region) == topology::RegionStep::serving;
}

// Counts this region, and those of `regions` that keep their copies.
uint32_t count_with_own(const region::NodeState& node, const std::vector<RegionId>& regions) {
  return 1 + static_cast<uint32_t>(
                 std::ranges::count_if(regions, [&](RegionId region) { return keeps_copies(node, region); }));
}

uint32_t count_within_reach(const region::NodeState& node) {
  std::vector<RegionId> regions = node.present;
  std::erase_if(regions, [&](RegionId region) {
    return std::ranges::none_of(node.peers.all(), [region](const auto& peer) {
      return peer.second.region == region && peer.second.up;
    });
  });
  return count_with_own(node, regions);
}

std::optional<Error> refusal_of_regions(const region::NodeState& node, uint32_t regions, bool pops) {
  if (!node.compatibility.has_agreed_on(region::Feature::copy_waits))
    return Error{cause::kNeedsOperator, node.why_not_agreed(region::op_table::kCopyWaits)};
  const uint32_t serving = count_with_own(node, node.present);
  if (regions <= serving && pops && count_within_reach(node) < regions)
    return Error{Errc::unavailable, "nothing was removed: this node reaches fewer than the " +
                                        std::to_string(regions) + " required regions; try again later"};
  if (regions <= serving) return std::nullopt;
  return Error{Errc::invalid, "nothing was done: writes have to reach " + std::to_string(regions) +
                                  " regions, but the cluster has " + std::to_string(serving) +
                                  "; require fewer regions, or add a region"};
}
}  // namespace

std::optional<Error> CopyWaits::admit(uint32_t regions, bool pops) {
  std::optional<Error> refusal = refusal_of_regions(node_.state(), regions, pops);
  // The last quarter is for the admitted writes of the Redis port, whose waits have not begun yet.
  if (!refusal && bytes_ >= kWaitBytesMax / 4 * 3) refusal = Error{Errc::busy, kTooManyWaits};
  if (refusal) {
    fault_ = refusal->message;
    fault_at_ = now();
  }
  return refusal;
}

std::string CopyWaits::recent_fault() const {
  return now() < fault_at_ + Duration::seconds(60) ? fault_ : "";
}

Status CopyWaits::check(const region::Request& request) const {
  if (auto refusal = refusal_of_regions(node_.state(), 1, false)) return *refusal;
  const uint32_t partitions = node_.state().topology.placement.partitions;
  const BytesView list = request.value;
  for (size_t at = 0; at < list.size(); at += 2)
    if (at + 1 == list.size() || at / 2 >= partitions || read_big_endian(list.substr(at, 2)) >= partitions)
      return {Errc::invalid, "a wait names partitions of the cluster, with two bytes for each"};
  return bytes_ < kWaitBytesMax ? ok() : Status(Errc::busy, kTooManyWaits);
}

void CopyWaits::begin(const region::ReplyTo& to, const region::Request& request) {
  const uint32_t ms =
      std::min({region::arg::WaitMs::of(request), request.deadline_ms, region::kDeadlineMaxMs});
  const Goal goal{region::arg::OfReplicas::of(request), region::arg::Copies::of(request)};
  Wait wait{to, goal, now() + Duration::millis(ms), {}};
  for (BytesView list = request.value; !list.empty(); list.remove_prefix(2))
    wait.partitions.push_back(PartitionId{static_cast<uint16_t>(read_big_endian(list.substr(0, 2)))});
  start(add(std::move(wait)));
}

void CopyWaits::write(const region::ReplyTo& to, region::Request&& request) {
  const Goal goal{false, std::exchange(request.regions, uint8_t{0})};
  const uint32_t effects = region::effects_of(request);
  const bool pops = region::may_return_destroyed(effects);
  std::optional<Error> refusal = admit(goal.copies, pops);
  // The other half is for the Redis port, whose waits begin when their writes have happened.
  if (bytes_ >= kWaitBytesMax / 2) refusal = Error{Errc::busy, kTooManyWaits};
  if (refusal) return region::reject(node_.state(), node_.work(), to, refusal->code, refusal->message);
  const uint32_t ms = request.deadline_ms == 0 ? region::default_deadline_ms(request) : request.deadline_ms;
  const uint64_t id = add({to,
                           goal,
                           now() + Duration::millis(std::min(ms, region::kDeadlineMaxMs)),
                           {node_.state().topology.placement.place(request.key).partition},
                           region::is_inquiry(request),
                           pops && (effects & region::effect::kStores) == 0});
  request.needs_quorum = true;
  node_.handle_request(node_.state().now, {.client = Bytes(kRouteOfHeldWrite), .correlation = id},
                       std::move(request));
}

uint64_t CopyWaits::add(Wait&& wait) {
  bytes_ += kBytesOfAwaitedPartition * wait.partitions.size();
  ++node_.work().load.copy_waits;
  wait.began = now();
  waits_.emplace(++last_id_, std::move(wait));
  return last_id_;
}

void CopyWaits::on_written(uint64_t id, region::Response&& response) {
  const auto at = waits_.find(id);
  if (at == waits_.end()) return;
  const bool is_cancelled = at->second.is_inquiry && !response.found;
  if (response.outcome != region::Outcome::done || is_cancelled) return reply(id, std::move(response));
  bytes_ += region::bytes_of_values(response);
  // A pop's reply has to arrive before its client gives up.
  if (at->second.is_pop)
    at->second.deadline = now() + Duration::millis((at->second.deadline - now()).as_millis() / 2);
  if (bytes_ > kWaitBytesMax) at->second.deadline = now();
  at->second.held = std::move(response);
  start(id);
}

void CopyWaits::start(uint64_t id) {
  Wait& wait = waits_.at(id);
  timeouts_.emplace(wait.deadline, id);
  for (const PartitionId partition : wait.partitions) {
    uint64_t& round = unread_[{partition, wait.goal.of_replicas, wait.goal.copies}];
    if (!rounds_.contains(round)) {
      round = ++last_id_;
      rounds_.emplace(round, Round{partition, wait.goal});
      reads_due_.emplace(now(), round);
    }
    rounds_.at(round).waits.insert(id);
    wait.rounds.insert(round);
  }
  if (wait.rounds.empty()) finish(id);
}

// -- Rounds

region::Request partition_read(const region::NodeState& state, region::Op op, PartitionId partition) {
  region::Request request{.op = op, .needs_quorum = true};
  append_big_endian(request.args.emplace_back(), state.topology.placement.first_hash(raw(partition)));
  if (region::has_loose_quorums(state.home()))
    request.r = static_cast<uint8_t>(state.home().n - state.home().w + 1);
  return request;
}

void CopyWaits::read(uint64_t id) {
  const auto at = rounds_.find(id);
  if (at == rounds_.end()) return;
  const region::NodeState& state = node_.state();
  region::Request request = partition_read(state, region::Op::frontier, at->second.partition);
  request.value = at->second.dots;
  ++reads_in_flight_;
  node_.handle_request(state.now, {.client = Bytes(kRouteOfRound), .correlation = id}, std::move(request));
}

// A read is repeated if it has failed, or if too few replicas have the updates yet.
void CopyWaits::on_read(uint64_t id, region::Response&& response) {
  --reads_in_flight_;
  const auto at = rounds_.find(id);
  if (at == rounds_.end()) return;
  Round& round = at->second;
  crdt::Reader reader(response.value);
  const crdt::DotSet dots = crdt::read_dot_set(reader);
  if (response.outcome == region::Outcome::done && reader.done()) {
    round.replicas = static_cast<uint32_t>(response.number);
    if (finish_if_reached(id)) return;
    if (!round.goal.of_replicas) {
      round.question = ++last_id_;
      round_of_question_.emplace(round.question, id);
      return confirmations_.ask(now(), round.subject(), round.question, dots);
    }
    round.dots = std::move(response.value);
  }
  const Duration paced = kPausePerRepeatedRead * static_cast<int64_t>(reads_due_.size());
  round.read_due = now() + std::max(round.pause, paced);
  reads_due_.emplace(round.read_due, id);
  round.pause = std::min(round.pause * 2, kReadPauseMax);
}

uint32_t CopyWaits::copies_of(const Round& round) const {
  if (!round.goal.of_replicas) return count_with_own(node_.state(), round.holders);
  return std::max<uint32_t>(round.replicas, node_.state().home().w);
}

bool CopyWaits::finish_if_reached(uint64_t id) {
  const Round& round = rounds_.at(id);
  const uint32_t copies = copies_of(round);
  if (copies < round.goal.copies) return false;
  for (const uint64_t waiting : round.waits) {
    Wait& wait = waits_.at(waiting);
    wait.copies = std::min(wait.copies, copies);
    wait.rounds.erase(id);
    if (wait.rounds.empty()) finish(waiting);
  }
  drop_round(id);
  return true;
}

void CopyWaits::drop_round(uint64_t id) {
  const Round& round = rounds_.at(id);
  reads_due_.erase({round.read_due, id});
  confirmations_.withdraw(round.subject(), round.question);
  round_of_question_.erase(round.question);
  rounds_.erase(id);
}

// -- Replies

void CopyWaits::finish(uint64_t id) {
  const region::NodeState& state = node_.state();
  Wait& wait = waits_.at(id);
  uint32_t copies =
      std::min(wait.copies, wait.goal.of_replicas ? state.home().n : count_with_own(state, state.present));
  for (const uint64_t open : wait.rounds) {
    Round& round = rounds_.at(open);
    copies = std::min(copies, copies_of(round));
    round.waits.erase(id);
    if (round.waits.empty()) drop_round(open);
  }
  ++node_.work().counted.copy_waits;
  if (copies < wait.goal.copies) ++node_.work().counted.copy_waits_failed;
  if (copies < wait.goal.copies && !wait.goal.of_replicas) {
    fault_ = "too few regions have confirmed them in time";
    fault_at_ = now();
  }
  if (!wait.held) return reply(id, {.number = copies, .node = state.self});
  bytes_ -= region::bytes_of_values(*wait.held);
  if (copies >= wait.goal.copies || wait.is_pop) return reply(id, std::move(*wait.held));
  region::Response failure = region::unreplicated(copies, wait.goal.copies);
  failure.node = state.self;
  failure.seen = wait.held->seen;
  // The error carries the write's result, which may be the only copy of removed data.
  if (auto result =
          wait.is_inquiry ? region::reply_from_inquiry(std::move(*wait.held)) : std::move(wait.held)) {
    failure.found = result->found;
    failure.value = std::move(result->value);
    failure.values = std::move(result->values);
    failure.number = result->number;
  }
  reply(id, std::move(failure));
}

// The Redis port's held replies delay a stop, and a supervisor would kill the node before its handover.
void CopyWaits::finish_long_waits() {
  constexpr Duration kLong = Duration::millis(region::kDeadlineDefaultMs);
  for (auto at = waits_.begin(); at != waits_.end() && now() - at->second.began >= kLong;) {
    const auto& [id, wait] = *at++;
    if (!wait.rounds.empty()) finish(id);
  }
}

void CopyWaits::reply(uint64_t id, region::Response&& response) {
  const Wait& wait = waits_.at(id);
  response.correlation = wait.to.correlation;
  replies_.emplace_back(wait.to.client, std::move(response));
  bytes_ -= kBytesOfAwaitedPartition * wait.partitions.size();
  --node_.work().load.copy_waits;
  timeouts_.erase({wait.deadline, id});
  waits_.erase(id);
}

void CopyWaits::collect_replies() {
  for (region::ClientReply& one : node_.work().out.take_replies()) {
    const bool is_own = one.to.route == kRouteOfHeldWrite || one.to.route == kRouteOfRound;
    (is_own ? own_replies_ : replies_).push_back(std::move(one));
  }
}

std::vector<region::ClientReply> CopyWaits::take_replies() {
  collect_replies();
  return std::exchange(replies_, {});
}

void CopyWaits::advance() {
  for (const auto& [question, holder] : confirmations_.take_confirmed())
    if (const auto at = round_of_question_.find(question); at != round_of_question_.end()) {
      rounds_.at(at->second).holders.push_back(holder);
      finish_if_reached(at->second);
    }
  collect_replies();
  do {
    for (region::ClientReply& one : std::exchange(own_replies_, {})) {
      const uint64_t id = one.response.correlation;
      if (one.to.route == kRouteOfRound)
        on_read(id, std::move(one.response));
      else
        on_written(id, std::move(one.response));
    }
    unread_.clear();
    while (!reads_due_.empty() && reads_due_.begin()->first <= now())
      read(reads_due_.extract(reads_due_.begin()).value().second);
    collect_replies();
  } while (!own_replies_.empty());
  if (node_.state().host.stopping) finish_long_waits();
  stop_at_ = node_.state().leaving ? std::min(stop_at_, now() + kWaitWhileStopping) : Instant::never();
  while (!timeouts_.empty() && std::min(timeouts_.begin()->first, stop_at_) <= now())
    finish(timeouts_.begin()->second);
}

Instant CopyWaits::next_deadline() const {
  if (!own_replies_.empty()) return now();
  if (timeouts_.empty()) return Instant::never();
  return std::min(timeouts_.begin()->first,
                  reads_due_.empty() ? Instant::never() : reads_due_.begin()->first);
}

}  // namespace atolldb::node

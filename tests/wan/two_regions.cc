#include "tests/wan/two_regions.h"

#include <algorithm>
#include <utility>

namespace atolldb::testing {

namespace {

size_t updates_in(BytesView message) {
  struct Batches : wan::MessageHandler {
    void on(const wan::Parcel& m) override {
      wan::each_batch(m.batches, [this](const wan::Batch& batch, BytesView) { on(batch); });
    }
    void on(const wan::Batch& m) override { updates += m.deltas.size(); }
    size_t updates = 0;
  } batches;
  REQUIRE(wan::dispatch(message, batches));
  return batches.updates;
}

}  // namespace

// -- Link

void Link::set_up(bool up) {
  up_ = up;
  if (!up) messages_.clear();
}

void Link::send(NodeNumber to, BytesView message) {
  if (up_) messages_.push_back({to, Bytes(message)});
}

std::vector<Link::Message> Link::take_arrived() {
  std::vector<Message> arrived, delayed;
  for (Message& message : messages_)
    (delays && delays(static_cast<wan::MessageType>(wan::type_of(message.bytes))) ? delayed : arrived)
        .push_back(std::move(message));
  messages_ = std::move(delayed);
  return arrived;
}

// -- MemoryRegion

MemoryRegion::MemoryRegion(RegionId region, Link& link)
    : region_(region), link_(link), data_(raw(node_of(region))) {}

void MemoryRegion::log(const crdt::Mutation& update, const crdt::Prerequisites& prerequisites) {
  REQUIRE(update.delta);
  Bytes delta = crdt::encode(*update.delta);
  REQUIRE(crdt::add_prerequisites(prerequisites, delta));
  const auto bytes = static_cast<uint32_t>(delta.size());
  outbox_.add({update.delta->dot(), log_end_, bytes});
  log_.emplace(log_end_, delta);
  log_end_.value += bytes;
  note_entered(region_);
}

void MemoryRegion::note_entered(RegionId issuer) {
  entered_ = stamp();
  news_.emplace(kPartition, issuer);
}

void MemoryRegion::drop_log() {
  outbox_.drop_before(log_end_);
  log_.clear();
}

bool MemoryRegion::read_or_mark_lost(PartitionId, const storage::Outbox::Entry& entry, Bytes& delta) {
  const auto at = log_.find(entry.at);
  if (at == log_.end()) return false;
  delta = at->second;
  return true;
}

bool MemoryRegion::enter(PartitionId, BytesView bytes) {
  const auto delta = crdt::decode_delta(bytes);
  REQUIRE(delta);
  if (!data_.replica.ready(*delta) || (!room_ && !crdt::only_removes(*delta))) return false;
  if (data_.replica.apply(*delta)) note_entered(region_of(delta->dot().actor.node));
  return true;
}

bool MemoryRegion::mark(PartitionId, crdt::Hlc at_least, bool entered) {
  marked_ = std::max({marked_, at_least, entered ? entered_ : crdt::Hlc{}});
  highest_ = std::max(highest_, marked_);  // later updates get a higher stamp
  marked_news_ = true;
  return true;
}

void MemoryRegion::handle_message(Now now, BytesView message) {
  updates_received_ += updates_in(message);
  REQUIRE(streams_.handle_message(now, other(), message));
}

void MemoryRegion::step(Now now) {
  if (!news_.empty()) streams_.handle_committed(now, std::exchange(news_, {}));
  if (std::exchange(marked_news_, false)) streams_.handle_marked(now, {kPartition});
  if (waits()) streams_.handle_wanted(now, {{{kPartition, region_of(other())}, wanted_}});
  if (streams_.next_deadline() <= now.monotonic) streams_.handle_tick(now);
  streams_.flush(now);
}

void MemoryRegion::finish_pull(MemoryRegion& from) {
  crdt::exchange(from.data_, data_);
  pulls_ = false;
  ++pulls_done_;
  note_entered(from.region_);
}

// -- TwoRegions

void TwoRegions::heal() {
  link.set_up(true);
  for (MemoryRegion* region : {&a, &b}) region->handle_link_up(now_);
}

void TwoRegions::step() {
  now_.monotonic = now_.monotonic + kStep;
  now_.wall_ms += static_cast<uint64_t>(kStep.as_millis());
  for (const Link::Message& message : link.take_arrived())
    (message.to == a.self() ? a : b).handle_message(now_, message.bytes);
  if (link.up() && a.pulls(MemoryRegion::kPartition)) a.finish_pull(b);
  if (link.up() && b.pulls(MemoryRegion::kPartition)) b.finish_pull(a);
  for (MemoryRegion* region : {&a, &b}) region->step(now_);
}

void TwoRegions::run_for(Duration time) {
  run_until([] { return false; }, time);
}

bool TwoRegions::run_until(const std::function<bool()>& condition, Duration time) {
  for (const Instant end = now_.monotonic + time; now_.monotonic < end; step())
    if (condition()) return true;
  return condition();
}

}  // namespace atolldb::testing

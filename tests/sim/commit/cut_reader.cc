#include "tests/sim/commit/cut_reader.h"

#include <utility>

#include "region/request/request_backup.h"
#include "tests/sim/feed_load.h"

namespace atolldb::sim {

CutReader::CutReader(World& world, uint32_t region, const Bytes& prefix, Instant until,
                     std::function<void(const Keys&)> on_whole, bool makes_barriers)
    : world_(world),
      region_(region),
      until_(until),
      makes_barriers_(makes_barriers),
      on_whole_(std::move(on_whole)),
      dice_(world.options().seed ^ 0x637574),
      rounds_(world.topology().placement.partitions) {
  region::ReaderOptions options{.prefix = prefix};
  // Before a barrier, the reader has to catch up with ordinary pages, which the smallest pages would not
  // allow.
  if (dice_.chance(1, 3))
    options.page_size = (1 + static_cast<uint32_t>(dice_.below(8))) * (makes_barriers ? 16 : 1);
  if (makes_barriers) rounds_.demand_barriers();
  for (Key& key : region::routing_keys(world.topology().placement, 0, true))
    followed_.push_back({{world.topology().digest, PartitionId{static_cast<uint16_t>(followed_.size())},
                          std::move(key), options}});
  world_.at(world_.now(), [this] { poll(); });
}

void CutReader::poll() {
  if (std::exchange(has_news_, false) && (makes_barriers_ ? rounds_.has_moment() : rounds_.is_whole())) {
    Keys keys;
    for (const Followed& partition : followed_)
      keys.insert(partition.complete.begin(), partition.complete.end());
    on_whole_(keys);
  }
  if (world_.now() >= until_) return;
  rounds_.advance(world_.now());
  for (size_t index = 0; index < followed_.size(); ++index) {
    const Followed& partition = followed_[index];
    const bool hurries = rounds_.hurries() && !partition.feed.trouble();
    if (!partition.is_asking && !rounds_.is_paused(index) &&
        (hurries || partition.feed.due() <= world_.now()))
      ask(index);
  }
  world_.at(world_.now() + Duration::millis(20), [this] { poll(); });
}

void CutReader::ask(size_t index) {
  Followed& partition = followed_[index];
  partition.is_asking = true;
  const crdt::Hlc cut = partition.feed.is_dumping() ? crdt::Hlc() : rounds_.cut();
  const region::HoldStep hold = partition.feed.is_dumping() ? region::HoldStep() : rounds_.hold_step(index);
  const auto receive = [this, index, cut, hold](const region::Response* response) {
    followed_[index].is_asking = false;
    if (response == nullptr) return;
    if (hold.begins_ms != 0) return rounds_.note_hold(index, *response);
    if (cut == crdt::Hlc()) return take(index, cut, *response);
    for (const region::Response& page : region::split_pages(region::Response(*response)))
      take(index, cut, page);
  };
  world_.at(world_.now() + (delay ? delay(index) : Duration()),
            [this, receive, request = partition.feed.request(world_.now(), cut, hold)] {
              world_.request(draw_machine_of(world_, region_, dice_), region::Request(request), receive);
            });
}

void CutReader::take(size_t index, crdt::Hlc cut, const region::Response& page) {
  Followed& partition = followed_[index];
  const auto received = partition.feed.receive(page, world_.now());
  if (!received || !*received) return;
  const region::FeedStep& step = **received;
  if (!step.reset.empty()) {
    partition.copy.clear();
    rounds_.note_reset(index);
  }
  for (auto& [key, held] : partition.copy) held.expire(step.time_ms);
  for (const region::Change& change : step.changes) partition.copy[change.piece.key].apply(change);
  if (!step.complete) return;
  partition.complete = partition.copy;
  rounds_.note_complete(index, cut, region::cut_state_of(page), world_.now());
  has_news_ = true;
}

std::vector<Bytes> words_of(const CutReader::Keys& keys, const Key& key) {
  std::vector<Bytes> words;
  if (const auto at = keys.find(key); at != keys.end())
    for (const auto& [id, item] : at->second.items)
      words.push_back(item.values.empty() ? item.name : item.values.front().value);
  return words;
}

}  // namespace atolldb::sim

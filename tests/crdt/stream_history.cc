#include "tests/crdt/stream_history.h"

#include <deque>
#include <set>

#include "crdt/base/prng.h"
#include "crdt/replica/pieces.h"
#include "crdt/types/streams/stream_update.h"
#include "tests/crdt/map_rows.h"

namespace atolldb::crdt {

namespace {

class StreamHistory {
 public:
  explicit StreamHistory(uint64_t seed) : dice_(seed) {
    for (uint16_t number = 0; number < kRegions; ++number) regions_.emplace_back(number);
  }

  std::string run() {
    for (Region& region : regions_) rewind(region);
    for (int step = 0; step < kSteps; ++step) take_step(regions_[dice_.below(kRegions)]);
    Region &first = regions_[0], &second = regions_[1];
    for (const Delta& update : updates_)
      if (first.replica.clock().covers(update.dots) || second.replica.clock().covers(update.dots))
        for (Region* region : {&first, &second}) merge(*region, update);
    if (first.replica.digest() != second.replica.digest()) return "the regions differ";
    if (!survives_backup(first)) return "a put-back has changed the stream";
    while (read(first) || acknowledge(first)) continue;
    std::string missed;
    streams::Stream(first.replica, key_).walk({}, false, [&](const streams::FoundEntry& entry) {
      if (!processed_.contains(entry.dot)) missed = "the group has missed the entry " + text_of(entry.id);
      return missed.empty();
    });
    const bool has_pending =
        !streams::Stream(first.replica, key_).count_pending(streams::group_number("g")).empty();
    return missed.empty() && has_pending ? "a pending entry waits for a lost entry" : missed;
  }

 private:
  static constexpr uint16_t kRegions = 3;
  static constexpr int kSteps = 80;

  struct Region {
    explicit Region(uint16_t number) : last{{NodeNumber{number}, 1, 1}, 0} {
      replica.set_origin({RegionId{number}, kRegions});
    }
    Dot next_dot() { return {last.actor, ++last.counter}; }
    void fail_over() { last = {{last.actor.node, last.actor.start + 1, 1}, 0}; }

    Dot last;
    MapRows rows;
    Replica replica{PartitionId{0}, {{1, 2}, 1}, rows};
  };

  static void merge(Region& region, const Delta& update) {
    if (region.replica.ready(update)) region.replica.apply(update);
  }

  // Returns whether anything was written.
  bool write(Region& region, const std::function<void(streams::StreamUpdate&)>& change) {
    streams::StreamUpdate stream(region.replica, key_, region.next_dot(), Hlc{++time_});
    change(stream);
    const std::optional<Delta> update = stream.finish({}).delta;
    if (update) merge(region, updates_.emplace_back(*decode_update(encode(*update))));
    return update.has_value();
  }

  void take_step(Region& region) {
    const uint64_t draw = dice_.below(100);
    const Bytes fields = streams::pack_fields(std::vector<Bytes>{"f", "v"});
    if (draw < 15)
      write(region, [&](auto& stream) { stream.add({}, fields).value(); });
    else if (draw < 35)
      read(region);
    else if (draw < 45)
      acknowledge(region);
    else if (draw == 45)
      write(region, [](auto& stream) { stream.trim({.max_length = 3}); });
    else if (draw == 46)
      rewind(region);
    else if (draw < 52)
      region.fail_over();
    else
      for (int i = 0; i < 3; ++i)
        merge(region, updates_[updates_.size() - 1 - dice_.below(std::min<size_t>(10, updates_.size()))]);
  }

  void rewind(Region& region) {
    write(region, [](auto& stream) { stream.start_group("g", streams::Id{}, 0).value(); });
  }

  // The consumer always crashes, so only acknowledge() processes an entry.
  bool read(Region& region) {
    return write(region, [](streams::StreamUpdate& stream) {
      if (const auto group = stream.group("g"))
        stream.deliver(*group, "c", true, [](const auto&) { return false; });
    });
  }

  bool acknowledge(Region& region) {
    return write(region, [this](streams::StreamUpdate& stream) {
      std::vector<streams::Pending> all;
      stream.walk_pending_of(streams::group_number("g"), "c", {}, [&all](streams::Pending&& one) {
        all.push_back(std::move(one));
        return true;
      });
      for (const streams::Pending& one : all) {
        if (!stream.has_arrived(one)) continue;
        stream.walk({one.id, one.id}, false,
                    [this](const auto& entry) { return processed_.insert(entry.dot).second; });
        stream.remove(one);
      }
    });
  }

  bool survives_backup(const Region& source) {
    Region copy(kRegions);
    const std::vector<Piece> pieces = dump_key(source.replica, key_, {})->pieces;
    const auto put = [&] { return *put_back(copy.replica, {pieces.front()}, copy.next_dot(), Hlc{++time_}); };
    merge(copy, put().update());
    return put().count == static_cast<int64_t>(PutBackResult::equal) &&
           dump_key(copy.replica, key_, {})->pieces == pieces;
  }

  const Key key_{"stream"};
  Prng dice_;
  std::deque<Region> regions_;
  std::vector<Delta> updates_;
  std::set<Dot> processed_;
  uint64_t time_ = 0;
};

}  // namespace

std::string run_stream_history(uint64_t seed) { return StreamHistory(seed).run(); }

}  // namespace atolldb::crdt

#include "tests/crdt/stream_history.h"

#include <span>

#include "crdt/base/prng.h"
#include "tests/crdt/stream_regions.h"

namespace atolldb::crdt {

namespace {

class StreamHistory : public StreamRegions {
 public:
  explicit StreamHistory(uint64_t seed)
      : dice_(seed),
        survivors_(1 + dice_.below(kRegions)),
        has_twins_(dice_.chance(1, 4)),
        puts_back_(seed % 3 == 1 && !has_twins_) {}

  std::string run() {
    for (Region& region : regions_) rewind(region);
    for (int step = 0; step < kSteps; ++step) {
      if (step == kSteps / 2 && survivors_ == kRegions) lose_writes();
      take_step(regions_[dice_.below(kRegions)]);
    }
    while (regions_.size() > survivors_) regions_.pop_back();
    Region& first = regions_.front();
    for (const Delta& update : updates_)
      if (std::ranges::any_of(regions_,
                              [&](const Region& one) { return one.replica.clock().covers(update.dots); }))
        for (Region& region : regions_) merge(region, update);
    if (first.replica.digest() != regions_.back().replica.digest()) return "the regions differ";
    for (const Conflict& conflict : conflicts(first)) restore_conflict(first, conflict);
    if (!survives_backup(first)) return "a put-back has changed the stream";
    if (has_twins_) acknowledge_one_of_each_id(first);
    if (!has_twins_ && dice_.chance(1, 2)) trim_and_restore(first);
    work(first);
    if (has_dropped_early_) return "a pending entry was removed before its entry had arrived";
    std::string missed = find_missed(first);
    const bool has_pending =
        !streams::Stream(first.replica, key_).count_pending(streams::group_number("g")).empty();
    return missed.empty() && has_pending && survivors_ == 2 ? "a pending entry waits for a lost entry"
                                                            : missed;
  }

  // Two regions take turns at reading. From some point on, the third hears only the first of them.
  std::string run_cut_link() {
    rewind(regions_[0]);
    const uint64_t cut_at = dice_.below(60);
    uint64_t unheard = 0;
    for (uint64_t turn = 0; turn < cut_at + 4; ++turn) {
      const size_t known = turn == 0 ? 0 : updates_.size(), reader = dice_.below(2);
      add(regions_[0]);
      for (const Delta& update : std::span(updates_).subspan(known))
        for (Region& region : regions_) merge(region, update);
      read(regions_[reader]);
      merge(regions_[1 - reader], updates_.back());
      if (reader == 1 && turn >= cut_at)
        ++unheard;
      else
        merge(regions_[2], updates_.back());
    }
    const uint64_t unread = count_unread(regions_[2]);
    return unread == unheard
               ? ""
               : "found " + std::to_string(unread) + " unread entries, expected " + std::to_string(unheard);
  }

 private:
  static constexpr int kSteps = 80;

  // The last region returns to an older state. Its wall clock has gone on, so only explicit ids repeat.
  void lose_writes() {
    std::vector<Delta> log = std::move(regions_.back().log);
    const Dot last = regions_.back().last;
    regions_.pop_back();
    Region& region = regions_.emplace_back(kRegions - 1);
    region.last = last;
    region.fail_over();
    log.resize(log.size() - dice_.below(log.size()));
    for (const Delta& update : log) merge(region, update);
    time_ = Hlc::from_wall(1).value;
  }

  void take_step(Region& region) {
    const uint64_t draw = dice_.below(100);
    const Bytes fields = streams::pack_fields(std::vector<Bytes>{"f", std::to_string(time_)});
    const auto next_id = [this](streams::Stream& stream) {
      return has_twins_ ? streams::WantedId{stream.totals().last.ms + 1 + dice_.below(2), 0}
                        : streams::WantedId{};
    };
    if (draw < 15)
      write(region, [&](auto& stream) { stream.add(next_id(stream), fields).value(); });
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
    else if (puts_back_ && draw < 60)
      remove_last(region);
    else if (puts_back_ && draw < 68 && !removed_.empty())
      restore_entry(region, removed_[dice_.below(removed_.size())]);
    else
      for (int i = 0; i < 3; ++i)
        merge(region, updates_[updates_.size() - 1 - dice_.below(std::min<size_t>(10, updates_.size()))]);
  }

  // The consumer of one entry of each id acknowledges it, and the consumers of the other entries crash.
  void acknowledge_one_of_each_id(Region& region) {
    std::map<streams::Id, Bytes> first;
    write(region, [&first](streams::StreamUpdate& stream) {
      stream.deliver(stream.group("g").value_or(streams::Group{"g"}), "c", true,
                     [&first](const streams::FoundEntry& entry) {
                       first.emplace(entry.id, entry.fields);
                       return true;
                     });
    });
    for (const auto& [id, fields] : first) {
      processed_.insert(fields);
      send_ack(region, id);
    }
  }

  // The entries return unannounced, as after the late extension of a TTL.
  void trim_and_restore(Region& region) {
    const Piece backup = dump_key(region.replica, key_, {})->pieces.front();
    write(region, [](auto& stream) { stream.trim({.max_length = 2}); });
    work(region);
    restore(region, backup, false);
  }

  Prng dice_;
  const size_t survivors_;
  const bool has_twins_;  // The regions use the same explicit ids.
  const bool puts_back_;
};

}  // namespace

std::string run_stream_history(uint64_t seed) {
  if (seed - 1 < kStreamStories) return run_stream_story(seed - 1);
  StreamHistory history(seed);
  return seed % 20 == 0 ? history.run_cut_link() : history.run();
}

}  // namespace atolldb::crdt

#include "tests/crdt/stream_history.h"

#include <deque>
#include <set>
#include <span>

#include "crdt/base/prng.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/piece_type.h"
#include "crdt/replica/pieces.h"
#include "crdt/types/streams/stream_update.h"
#include "tests/crdt/map_rows.h"

namespace atolldb::crdt {

namespace {

class StreamHistory {
 public:
  explicit StreamHistory(uint64_t seed)
      : dice_(seed),
        survivors_(1 + dice_.below(kRegions)),
        has_twins_(dice_.chance(1, 8)),
        puts_back_(seed % 3 == 1 && !has_twins_) {
    for (uint16_t number = 0; number < kRegions; ++number) regions_.emplace_back(number);
  }

  std::string run() {
    for (Region& region : regions_) rewind(region);
    for (int step = 0; step < kSteps; ++step) {
      if (step == kSteps / 2 && survivors_ == kRegions && !has_twins_) lose_writes();
      take_step(regions_[dice_.below(kRegions)]);
    }
    while (regions_.size() > survivors_) regions_.pop_back();
    Region& first = regions_.front();
    for (const Delta& update : updates_)
      if (std::ranges::any_of(regions_,
                              [&](const Region& one) { return one.replica.clock().covers(update.dots); }))
        for (Region& region : regions_) merge(region, update);
    if (first.replica.digest() != regions_.back().replica.digest()) return "the regions differ";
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

  // The put-back of a lane's third entry overtakes the addition of the second.
  std::string run_early_return() {
    rewind(regions_[0]);
    for (int i = 0; i < 3; ++i) add(regions_[0]);
    remove_last(regions_[0]);
    put_one_back(regions_[0]);
    int delivered = 0;
    for (const size_t at : {0U, 1U, 5U, 2U, 3U, 4U}) {
      merge(regions_[1], updates_[at]);
      delivered += read(regions_[1]) ? 1 : 0;
    }
    return delivered == 3 ? "" : "the group has missed an entry that a put-back had overtaken";
  }

  // The second entry expires before its neighbours, and then its TTL is extended.
  std::string run_late_extension(bool is_pending) {
    Region &eu = regions_[0], &us = regions_[1];
    rewind(eu);
    add_at(eu, 1);
    add_at(eu, 2, 1'000);
    add_at(eu, 3);
    hear_all(us);
    while (is_pending && read(eu)) continue;
    eu.replica.set_time(2'000);
    work(eu);
    if (processed_.size() != 2) return "the entry has not expired";
    merge(eu, set_deadline(us.replica, key_, 9'000, us.next_dot(), Hlc{++time_})->update());
    return finish_with(eu, 3);
  }

  // A region loses an entry, adds the entries 20 and 30, and gets the lost entry back.
  std::string run_fork(uint64_t lost_ms, bool loses_top) {
    Region& eu = regions_[0];
    rewind(eu);
    add_at(eu, 1);
    const Delta lost = *update_of(eu, addition(lost_ms));
    eu.fail_over();
    add_at(eu, 20);
    add_at(eu, 30);
    work(eu);
    if (loses_top) {  // A concurrent read lets the group survive the DEL.
      hear_all(regions_[1]);
      add_at(regions_[1], 40);
      read(regions_[1]);
      merge(eu, eu.replica.del(key_, eu.next_dot(), Hlc{++time_})->update());
      hear_all(eu);
    }
    merge(eu, lost);
    return finish_with(eu, loses_top ? 2 : 4);
  }

  // One put-back of the second and fourth entries overtakes the addition of the third.
  std::string run_return_around_addition() {
    Region &eu = regions_[0], &us = regions_[1];
    rewind(eu);
    add_at(eu, 1);
    hear_all(us);
    add_at(eu, 2);
    remove_last(eu);
    add_at(eu, 3);
    add_at(eu, 4);
    remove_last(eu);
    restore(eu, {.key = key_,
                 .kind = Piece::Kind::stream,
                 .items = {streams::piece_item(removed_[0]), streams::piece_item(removed_[1])}});
    merge(us, updates_.back());
    work(us);
    hear_all(us);
    return finish_with(us, 4);
  }

  // After a failover, the third piece of a restore overtakes the second.
  std::string run_interrupted_restore() {
    Region &eu = regions_[0], &us = regions_[1];
    rewind(us);
    for (const uint64_t ms : {1U, 2U, 3U}) {
      if (ms == 3) eu.fail_over();
      restore(eu, {.key = key_,
                   .kind = Piece::Kind::stream,
                   .items = {streams::piece_item(streams::Entry{1, {ms, 0}, fields_of(ms)})}});
      if (ms != 2) merge(us, updates_.back());
    }
    work(us);
    hear_all(us);
    add_at(us, 4);
    return survives_backup(us) ? finish_with(us, 4) : "a put-back has doubled a lane that has no top";
  }

  // A claim finds its entry deleted. Only the claim leaves the region.
  std::string run_lost_deletion() {
    Region &eu = regions_[0], &us = regions_[1];
    rewind(eu);
    add_at(eu, 1);
    read(eu);
    hear_all(us);
    remove_last(eu);
    acknowledge(eu);
    merge(us, updates_.back());
    return finish_with(us, 0);
  }

  std::string run_many_failovers() {
    Region& eu = regions_[0];
    rewind(eu);
    for (uint64_t ms = 1; ms <= 40; ++ms) {
      eu.fail_over();
      add_at(eu, ms);
      if (!read(eu) || read(eu)) return "an entry is not delivered exactly once";
    }
    const streams::Group group = streams::Stream(eu.replica, key_).group("g").value_or(streams::Group());
    return group.cursors.begin()->second.holes.size() == 17 ? "" : "the holes of a cursor have no bound";
  }

 private:
  using Change = std::function<void(streams::StreamUpdate&)>;

  static constexpr uint16_t kRegions = 3;
  static constexpr int kSteps = 80;

  struct Region {
    explicit Region(uint16_t number) : last{{NodeNumber{number}, 1, 1}, 0} {
      replica.set_origin({RegionId{number}, kRegions, true});
    }
    Dot next_dot() { return {last.actor, ++last.counter}; }
    void fail_over() { last = {{last.actor.node, last.actor.start + 1, 1}, 0}; }

    Dot last;
    std::vector<Delta> log;
    MapRows rows;
    Replica replica{PartitionId{0}, {{1, 2}, 1}, rows};
  };

  static void merge(Region& region, const Delta& update) {
    if (region.replica.ready(update) && !region.replica.clock().covers(update.dots))
      region.replica.apply(region.log.emplace_back(update));
  }

  // The last region returns to an older state. Its wall clock has gone on, so its ids do not repeat.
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

  std::optional<Delta> update_of(Region& region, const Change& change) {
    streams::StreamUpdate stream(region.replica, key_, region.next_dot(), Hlc{++time_});
    change(stream);
    return stream.finish({}).delta;
  }

  // Returns whether anything was written.
  bool write(Region& region, const Change& change, uint64_t until_ms = kNever) {
    std::optional<Delta> update = update_of(region, change);
    if (update && until_ms != kNever) date(region.replica, *update, until_ms, false);
    if (update) merge(region, updates_.emplace_back(*decode_update(encode(*update))));
    return update.has_value();
  }

  void take_step(Region& region) {
    const uint64_t draw = dice_.below(100);
    const Bytes fields = streams::pack_fields(std::vector<Bytes>{"f", std::to_string(time_)});
    const auto next_id = [this](streams::Stream& stream) {
      return has_twins_ ? streams::WantedId{stream.totals().last.ms + 1, 0} : streams::WantedId{};
    };
    if (draw < 15)
      write(region, [&](auto& stream) { stream.add(next_id(stream), fields).value(); });
    else if (has_twins_ && draw < 45)
      return;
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
      put_one_back(region);
    else
      for (int i = 0; i < 3; ++i)
        merge(region, updates_[updates_.size() - 1 - dice_.below(std::min<size_t>(10, updates_.size()))]);
  }

  void add(Region& region) {
    write(region, [](auto& stream) {
      stream.add({}, streams::pack_fields(std::vector<Bytes>{"f", "v"})).value();
    });
  }

  static Bytes fields_of(uint64_t ms) {
    return streams::pack_fields(std::vector<Bytes>{"f", std::to_string(ms)});
  }
  static Change addition(uint64_t ms) {
    return [ms](streams::StreamUpdate& stream) { stream.add({ms, 0}, fields_of(ms)).value(); };
  }
  void add_at(Region& region, uint64_t ms, uint64_t until_ms = kNever) {
    write(region, addition(ms), until_ms);
  }

  void hear_all(Region& region) {
    for (const Delta& update : updates_) merge(region, update);
  }

  void work(Region& region) {
    while (read(region) || acknowledge(region)) continue;
  }

  std::string find_missed(const Region& region) const {
    std::string missed;
    streams::Stream(region.replica, key_).walk({}, false, [&](const streams::FoundEntry& entry) {
      if (!processed_.contains(Bytes(entry.fields)))
        missed = "the group has missed the entry " + text_of(entry.id);
      return missed.empty();
    });
    return missed;
  }

  std::string finish_with(Region& region, uint64_t entries) {
    work(region);
    const uint64_t length = streams::Stream(region.replica, key_).length();
    return length == entries ? find_missed(region) : "the stream has " + std::to_string(length) + " entries";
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

  static bool has_received(const Region& region, const streams::Id& id) {
    const auto is_its_row = [&id](const Part& part) {
      return part.name.tag == RowTag::entry && !part.live.empty() && streams::id_in(part.name.id) == id;
    };
    return std::ranges::any_of(region.log, [&](const Delta& update) { return update.any_part(is_its_row); });
  }

  bool acknowledge(Region& region) {
    return write(region, [&](streams::StreamUpdate& stream) {
      std::vector<streams::Pending> all;
      stream.walk_pending_of(streams::group_number("g"), "c", {}, [&all](streams::Pending&& one) {
        all.push_back(std::move(one));
        return true;
      });
      for (const streams::Pending& one : all) {
        if (!stream.has_arrived(one)) continue;
        if (!has_received(region, one.id)) has_dropped_early_ = true;
        bool is_found = false;
        stream.walk({one.id, one.id}, false, [&](const auto& entry) {
          processed_.emplace(entry.fields);
          return is_found = true;
        });
        if (is_found || !stream.may_return(one.id)) stream.remove_pending(one);
      }
    });
  }

  void acknowledge_one_of_each_id(Region& region) {
    while (read(region)) continue;
    std::map<streams::Id, Bytes> first;
    streams::Stream(region.replica, key_).walk({}, false, [&first](const streams::FoundEntry& entry) {
      first.emplace(entry.id, entry.fields);
      return true;
    });
    for (const auto& entry : first) {
      processed_.insert(entry.second);
      write(region, [&](auto& stream) { stream.acknowledge(streams::group_number("g"), entry.first); });
    }
  }

  Mutation restore(Region& region, const Piece& piece, bool announces = true) {
    Mutation result =
        *put_back(region.replica, {.piece = piece, .time_ms = 1}, region.next_dot(), Hlc{++time_}, announces);
    if (result.delta) merge(region, updates_.emplace_back(*decode_update(encode(*result.delta))));
    return result;
  }

  void remove_last(Region& region) {
    write(region, [this](streams::StreamUpdate& stream) {
      stream.walk({}, true, [this](const streams::FoundEntry& last) {
        removed_.push_back({last.lane(), last.id, Bytes(last.fields)});
        return false;
      });
      stream.remove_entries(stream.end_id(true));
    });
  }

  void put_one_back(Region& region) {
    const streams::Entry& entry = removed_[dice_.below(removed_.size())];
    if (has_received(region, entry.id))
      restore(region, {.key = key_, .kind = Piece::Kind::stream, .items = {streams::piece_item(entry)}});
  }

  uint64_t count_unread(const Region& region) const {
    streams::Stream stream(region.replica, key_);
    return stream.count_unread(stream.group("g").value_or(streams::Group()), UINT64_MAX);
  }

  // The entries return unannounced, as after the late extension of a TTL.
  void trim_and_restore(Region& region) {
    const Piece backup = dump_key(region.replica, key_, {})->pieces.front();
    write(region, [](auto& stream) { stream.trim({.max_length = 2}); });
    work(region);
    restore(region, backup, false);
  }

  // The entries of a stream that has passed through Redis are in one lane.
  static Piece in_one_lane(Piece piece) {
    for (PieceItem& item : piece.items)
      if (streams::kPieces.row_of(item.name).tag == RowTag::entry)
        std::fill_n(item.name.begin(), sizeof(streams::Lane), '\0');
    return piece;
  }

  bool survives_backup(const Region& source) {
    Region copy(kRegions);
    const std::vector<Piece> pieces = dump_key(source.replica, key_, {})->pieces;
    restore(copy, pieces.front());
    restore(copy, in_one_lane(pieces.front()));
    return restore(copy, pieces.front()).count == static_cast<int64_t>(PutBackResult::equal) &&
           dump_key(copy.replica, key_, {})->pieces == pieces && count_unread(copy) >= count_unread(source);
  }

  const Key key_{"stream"};
  Prng dice_;
  const size_t survivors_;
  const bool has_twins_;  // The regions use the same explicit ids, and the group reads only in the end.
  const bool puts_back_;
  std::vector<streams::Entry> removed_;
  std::deque<Region> regions_;
  std::vector<Delta> updates_;
  std::set<Bytes> processed_;  // The fields of each entry are unique.
  uint64_t time_ = 0;
  bool has_dropped_early_ = false;
};

}  // namespace

std::string run_stream_history(uint64_t seed) {
  StreamHistory history(seed);
  switch (seed) {
    case 42:
      return history.run_late_extension(false);
    case 43:
      return history.run_late_extension(true);
    case 44:
      return history.run_fork(10, true);
    case 45:
      return history.run_fork(25, false);
    case 46:
      return history.run_return_around_addition();
    case 47:
      return history.run_interrupted_restore();
    case 48:
      return history.run_lost_deletion();
    case 49:
      return history.run_many_failovers();
    case 50:
      return history.run_early_return();
    default:
      return seed % 20 == 0 ? history.run_cut_link() : history.run();
  }
}

}  // namespace atolldb::crdt

#pragma once
// The replicas of three regions with one stream and one consumer group, and the steps of their histories.

#include <deque>
#include <set>

#include "crdt/replica/conflicts.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/piece_type.h"
#include "crdt/replica/pieces.h"
#include "crdt/types/streams/stream_update.h"
#include "tests/crdt/map_rows.h"

namespace atolldb::crdt {

class StreamRegions {
 public:
  StreamRegions() {
    for (uint16_t number = 0; number < kRegions; ++number) regions_.emplace_back(number);
  }
  // Makes further additions look like those of format 12, which had no runs.
  void omit_runs(bool omits) { omits_runs_ = omits; }

 protected:
  using Change = std::function<void(streams::StreamUpdate&)>;

  static constexpr uint16_t kRegions = 3;

  struct Region {
    explicit Region(uint16_t number) : last{{NodeNumber{number}, 1, 1}, 0} {
      replica.set_origin({RegionId{number}, kRegions});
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

  std::optional<Delta> update_of(Region& region, const Change& change) {
    streams::StreamUpdate stream(region.replica, key_, region.next_dot(), Hlc{++time_});
    change(stream);
    std::optional<Delta> update = stream.finish({}).delta;
    if (update && omits_runs_) std::ranges::for_each(update->parts, remove_run);
    return update;
  }

  static void remove_run(Part& part) {
    if (part.name.tag != RowTag::stream_state || part.live.empty()) return;
    std::optional<streams::Item> item = streams::decode_item(part.subject, part.live.back().value);
    if (auto* top = item ? std::get_if<streams::Top>(&*item) : nullptr) {
      top->run.reset();
      part.live.back().value = streams::value_of(*item);
    }
  }

  // Returns whether anything was written.
  bool write(Region& region, const Change& change, uint64_t until_ms = kNever) {
    std::optional<Delta> update = update_of(region, change);
    if (update && until_ms != kNever) date(region.replica, *update, until_ms, false);
    if (update) merge(region, updates_.emplace_back(*decode_update(encode(*update))));
    return update.has_value();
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

  void send_ack(Region& region, const streams::Id& id) {
    write(region, [&](auto& stream) { stream.acknowledge(streams::group_number("g"), id); });
  }

  // Claims all pending entries, and acknowledges each entry that the claim returns.
  bool acknowledge(Region& region) {
    using Found = streams::StreamUpdate::Found;
    std::vector<streams::Id> claimed;
    const bool has_written = write(region, [&](streams::StreamUpdate& stream) {
      std::vector<streams::Pending> all;
      stream.walk_pending_of(streams::group_number("g"), "c", {}, [&all](streams::Pending&& one) {
        all.push_back(std::move(one));
        return true;
      });
      for (streams::Pending& one : all) {
        const Found found = stream.prepare_claim(one);
        if (found == Found::on_its_way) continue;
        if (!has_received(region, one.id)) has_dropped_early_ = true;
        stream.walk({one.id, one.id}, false, [&](const auto& entry) {
          processed_.emplace(entry.fields);
          claimed.push_back(entry.id);
          return true;
        });
        found == Found::entry ? stream.put_pending(one) : stream.remove_pending(one);
      }
    });
    for (const streams::Id& id : claimed) send_ack(region, id);
    return has_written;
  }

  Mutation restore(Region& region, const Piece& piece, bool announces = true,
                   const std::vector<PieceItem>& groups = {}) {
    Mutation result = *put_back(region.replica, {.piece = piece, .time_ms = 1, .context_items = groups},
                                region.next_dot(), Hlc{++time_}, announces);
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

  void restore_entry(Region& region, const streams::Entry& entry) {
    restore(region, {.key = key_, .kind = Piece::Kind::stream, .items = {streams::piece_item(entry)}});
  }

  std::vector<Conflict> conflicts(const Region& region) const {
    std::vector<Conflict> all;
    for (const auto& [key, place] : find_conflicts(region.replica, {}, {}, SIZE_MAX).places)
      std::ranges::move(conflicts_at(region.replica, key, place), std::back_inserter(all));
    return all;
  }

  void restore_conflict(Region& region, const Conflict& conflict) {
    auto restored = write_back(region.replica, key_, conflict, {}, region.next_dot(), Hlc{++time_});
    merge(region, updates_.emplace_back(*decode_update(encode(restored->update()))));
  }

  uint64_t count_unread(const Region& region) const {
    streams::Stream stream(region.replica, key_);
    return stream.count_unread(stream.group("g").value_or(streams::Group()), UINT64_MAX);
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
  bool omits_runs_ = false;
  std::vector<streams::Entry> removed_;
  std::deque<Region> regions_;
  std::vector<Delta> updates_;
  std::set<Bytes> processed_;  // The fields of each entry are unique.
  uint64_t time_ = 0;
  bool has_dropped_early_ = false;
};

}  // namespace atolldb::crdt

// Fixed histories in which an entry appears where a group has already passed.
#include <array>

#include "tests/crdt/stream_history.h"
#include "tests/crdt/stream_regions.h"

namespace atolldb::crdt {

namespace {

class StreamStory : public StreamRegions {
 public:
  // The put-back of a lane's third entry overtakes the addition of the second.
  std::string run_early_return() {
    rewind(regions_[0]);
    for (uint64_t ms = 1; ms <= 3; ++ms) add_at(regions_[0], ms);
    remove_last(regions_[0]);
    restore_entry(regions_[0], removed_.front());
    for (const size_t at : {0U, 1U, 5U, 2U, 3U, 4U}) {
      merge(regions_[1], updates_[at]);
      read(regions_[1]);
    }
    return finish_with(regions_[1], 3);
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
    extend_ttl(us, eu);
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
    if (loses_top) delete_during_read(eu);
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

  // The group reads after each failover, or only after the first three and the last.
  std::string run_many_failovers(bool is_idle) {
    Region& eu = regions_[0];
    rewind(eu);
    uint64_t delivered = 0;
    for (uint64_t ms = 1; ms <= 40; ++ms) {
      eu.fail_over();
      add_at(eu, ms);
      while ((!is_idle || ms <= 3 || ms == 40) && read(eu)) ++delivered;
    }
    if (delivered != 40) return "an entry is not delivered exactly once";
    const streams::Group group = streams::Stream(eu.replica, key_).group("g").value_or(streams::Group());
    return group.cursors.begin()->second.holes.size() + group.seen.size() <= 17
               ? ""
               : "a group grows without a bound";
  }

  // The group passes 20 expired entries between others, and then their TTL is extended.
  std::string run_many_expired_gaps() {
    Region &eu = regions_[0], &us = regions_[1];
    rewind(eu);
    for (uint64_t ms = 1; ms <= 41; ++ms) add_at(eu, ms, ms % 2 == 0 ? 1'000 : kNever);
    hear_all(us);
    eu.replica.set_time(2'000);
    work(eu);
    extend_ttl(us, eu);
    return finish_with(eu, 41);
  }

  // A region loses the entries 25 and 26, and continues from `next_ms` with 20 further coordinators. The
  // lost entries return after their top has expired.
  std::string run_expired_branch(uint64_t next_ms) {
    Region &eu = regions_[0], before_loss(0);
    rewind(before_loss);
    add_at(before_loss, 1);
    hear_all(eu);
    add_at(before_loss, 25);
    add_at(before_loss, 26, 1'000);
    for (uint64_t i = 0; i < 40; ++i) {
      if (i % 2 == 0) eu.fail_over();
      add_at(eu, next_ms + 10 * i);
    }
    work(eu);
    hear_all(eu);
    eu.replica.set_time(2'000);
    merge(eu, *remove_expired(eu.replica, key_, eu.next_dot()).delta);
    if (remove_expired(eu.replica, key_, {{}, 1}).delta) return "the removal of expired rows does not end";
    add_at(eu, 1'000);
    return finish_with(eu, 43);
  }

  // The group skips an entry that a second region has deleted. A third region either never gets the deletion,
  // or restores the entry before it has anything of the stream.
  std::string run_skipped_entry(bool is_restored) {
    Region &eu = regions_[0], &us = regions_[1], &ap = regions_[2];
    rewind(eu);
    add_at(eu, 1);
    add_at(eu, 2);
    hear_all(us);
    remove_last(us);
    hear_all(eu);
    is_restored ? restore_entry(ap, removed_.front()) : updates_.pop_back();
    add_at(eu, 3);
    add_at(eu, 4);
    work(eu);
    hear_all(ap);
    return count_unread(ap) <= 1 ? finish_with(ap, 4) : "the group repeats more than the skipped entry";
  }

  // An id is used again while its first entry is pending and expired.
  std::string run_reused_id() {
    Region &eu = regions_[0], &us = regions_[1];
    rewind(eu);
    add_at(eu, 1, 1'000);
    read(eu);
    hear_all(us);
    eu.replica.set_time(2'000);
    add_twin(eu);
    work(eu);
    if (processed_.size() != 1) return "the expired entry holds up the new one";
    extend_ttl(us, eu);
    return finish_with(eu, 2);
  }

  // Two entries with one id are delivered. One is acknowledged where the other is missing, or after a trim.
  std::string run_shared_pending(bool is_trimmed) {
    Region &eu = regions_[0], &us = regions_[1], &ap = regions_[2];
    rewind(eu);
    hear_all(us);
    add_twin(ap);
    merge(us, updates_.back());
    read(us);
    const Delta delivery = updates_.back();
    add_at(eu, 1);
    read(eu);
    processed_.insert(fields_of(1));
    merge(eu, delivery);
    if (is_trimmed) {
      write(eu, [](auto& stream) { stream.trim({.max_length = 0}); });
      hear_all(eu);
    }
    send_ack(eu, {1, 0});
    work(eu);
    hear_all(eu);
    return finish_with(eu, is_trimmed ? 1 : 2);
  }

  // A restored group keeps its position, whether the stream comes in one piece or item by item.
  std::string run_restored_group() {
    Region &eu = regions_[0], &us = regions_[1], &ap = regions_[2];
    rewind(eu);
    for (uint64_t ms = 1; ms <= 3; ++ms) add_at(eu, ms);
    read(eu);
    read(eu);
    const Piece whole = dump_key(eu.replica, key_, {})->pieces.front();
    restore(us, whole);
    for (const PieceItem& item : whole.items) restore(ap, {.key = key_, .kind = whole.kind, .items = {item}});
    work(eu);
    merge(eu, put_back(eu.replica, {.piece = whole, .mode = PutBackMode::replace}, eu.next_dot(),
                       Hlc{++time_}, true)
                  ->update());
    const auto has_one_left = [this](const Region& region) { return count_unread(region) == 1; };
    return std::ranges::all_of(regions_, has_one_left) ? "" : "a restored group has lost its position";
  }

  // The backup's group has processed 40 of 42 entries. They return in pieces, while the group reads.
  std::string run_restore_beside_group(bool is_recreated) {
    Region &eu = regions_[0], &us = regions_[1];
    rewind(eu);
    for (uint64_t ms = 1; ms <= 42; ++ms) {
      add_at(eu, ms);
      if (ms == 40) work(eu);
    }
    const Piece backup = dump_key(eu.replica, key_, {})->pieces.front();
    if (is_recreated) {
      merge(eu, updates_.emplace_back(eu.replica.del(key_, eu.next_dot(), Hlc{++time_})->update()));
      rewind(eu);
    } else {
      write(eu, [](auto& stream) { stream.trim({.max_length = 0}); });
    }
    add_at(eu, 50);
    work(eu);
    uint64_t delivered = 0;
    for (auto item = backup.items.begin(); item != backup.items.end();) {
      const auto first = std::exchange(item, std::ranges::next(item, 3, backup.items.end()));
      restore(eu, {.key = key_, .kind = backup.kind, .items = {first, item}}, true, backup.items);
      while (read(eu)) ++delivered;
    }
    hear_all(us);
    if (delivered != 2 || count_unread(us) != 0)
      return "a restore repeats processed entries, or hides others";
    rewind(eu);
    restore(eu, backup, true, backup.items);
    return count_unread(eu) == 43 ? finish_with(us, 43) : "a restore has undone a rewind";
  }

  // A lane of format 12 gets its first run while the group reads.
  std::string run_upgrade() {
    Region& eu = regions_[0];
    rewind(eu);
    for (uint64_t ms = 1; ms <= 6; ++ms) {
      eu.fail_over();
      omit_runs(ms < 3);
      add_at(eu, ms);
      if (!read(eu) || read(eu)) return "an entry is not delivered exactly once";
      if (ms < 3) forget_runs(eu);
    }
    return finish_with(eu, 6);
  }

  // A region loses three entries, of which at most the last has a run. They return after a DEL.
  std::string run_old_branch(bool ends_with_run, bool reads_between) {
    Region &eu = regions_[0], before_loss(0);
    omit_runs(true);
    rewind(before_loss);
    add_at(before_loss, 1);
    hear_all(eu);
    hear_all(regions_[1]);
    add_at(before_loss, 10);
    add_at(before_loss, 25);
    omit_runs(!ends_with_run);
    add_at(before_loss, 35);
    const std::vector<Delta> lost = std::exchange(updates_, {});
    omit_runs(false);
    eu.fail_over();
    add_at(eu, 20);
    add_at(eu, 30);
    work(eu);
    delete_during_read(eu);
    for (const Delta& update : lost) {
      merge(eu, update);
      if (reads_between) work(eu);
    }
    return finish_with(eu, 4);
  }

  // A region reads a lane of format 12, and deletes each entry but the first after its delivery.
  std::string run_old_queue(size_t reader) {
    Region& region = regions_[reader];
    omit_runs(true);
    rewind(regions_[0]);
    for (uint64_t ms = 1; ms <= 4; ++ms) add_at(regions_[0], ms);
    omit_runs(false);
    hear_all(region);
    for (uint64_t ms = 1; ms <= 4; ++ms) {
      read(region);
      if (ms > 1) write(region, [ms](auto& stream) { stream.remove_entries({ms, 0}); });
      if (count_unread(region) != 4 - ms) return "an entry is not delivered exactly once";
    }
    return finish_with(region, 1);
  }

  enum class Twist : uint8_t { reused_id, expired_top, removed_top, lowered_before, lowered_after };

  // A region loses the entries 10, 25 and 30 of format 12. They return with a top that hides the fork.
  std::string run_hidden_branch(Twist twist, bool has_old_reader, bool deletes) {
    Region &eu = regions_[0], before_loss(0);
    const auto lower = [](auto& stream) { stream.set_totals({50, 0}, {}, {}); };
    const auto raise = [](auto& stream) { stream.set_totals({60, 0}, {}, {}); };
    const bool expires = twist == Twist::expired_top || twist == Twist::removed_top;
    omit_runs(true);
    rewind(before_loss);
    add_at(before_loss, 1);
    hear_all(eu);
    hear_all(regions_[1]);
    add_at(before_loss, 10);
    add_at(before_loss, 25);
    add_at(before_loss, 30, expires ? 1'000 : kNever);
    if (twist >= Twist::lowered_before) write(before_loss, raise);
    if (twist == Twist::lowered_before) write(before_loss, lower);
    const std::vector<Delta> lost = std::exchange(updates_, {});
    omit_runs(has_old_reader);
    eu.fail_over();
    add_at(eu, twist == Twist::reused_id ? 30 : 35);
    work(eu);
    if (has_old_reader) forget_runs(eu);
    if (deletes) delete_during_read(eu);
    if (has_old_reader) forget_runs(eu);
    omit_runs(false);
    for (const Delta& update : lost) merge(eu, update);
    if (expires) eu.replica.set_time(2'000);
    if (twist == Twist::removed_top) merge(eu, *remove_expired(eu.replica, key_, eu.next_dot()).delta);
    if (twist == Twist::lowered_after) write(eu, lower);
    add_at(eu, 100);
    work(eu);
    return find_missed(eu);
  }

  // A group has processed a lane before the upgrade. The lane is complete, or the reader has written it.
  std::string run_old_reader(bool is_trimmed) {
    Region& eu = regions_[0];
    omit_runs(true);
    rewind(eu);
    for (uint64_t ms = 1; ms <= 4; ++ms) add_at(eu, ms);
    if (is_trimmed)
      write(eu, [](auto& stream) { stream.trim({.max_length = 3}); });
    else
      eu.fail_over();
    work(eu);
    forget_runs(eu);
    omit_runs(false);
    for (uint64_t ms = 5; ms <= 6; ++ms) {
      eu.fail_over();
      add_at(eu, ms);
      if (count_unread(eu) != 1) return "an upgrade repeats processed entries";
      work(eu);
    }
    return find_missed(eu);
  }

 private:
  // A concurrent read of the new entry 40 lets the group survive the DEL.
  void delete_during_read(Region& region) {
    hear_all(regions_[1]);
    add_at(regions_[1], 40);
    read(regions_[1]);
    merge(region, region.replica.del(key_, region.next_dot(), Hlc{++time_})->update());
    hear_all(region);
  }
  // Rewrites the group as a version without runs would have stored it.
  void forget_runs(Region& region) {
    write(region, [](streams::StreamUpdate& stream) {
      streams::Group group = stream.group("g").value();
      group.seen.clear();
      for (auto& [lane, cursor] : group.cursors) cursor.fork = 0;
      stream.put(group);
    });
  }
  void add_twin(Region& region) {
    write(region, [](auto& stream) { stream.add({1, 0}, fields_of(0)).value(); });
  }
  void extend_ttl(Region& in_time, Region& late) {
    merge(late, set_deadline(in_time.replica, key_, 9'000, in_time.next_dot(), Hlc{++time_})->update());
  }
};

std::string run_hidden_branches(StreamStory&) {
  std::string faults;
  for (unsigned variant = 0; variant < 20; ++variant) {
    const std::string fault = StreamStory().run_hidden_branch(static_cast<StreamStory::Twist>(variant / 4),
                                                              (variant & 2U) != 0, (variant & 1U) != 0);
    if (!fault.empty()) faults += "variant " + std::to_string(variant) + ": " + fault + "\n";
  }
  return faults;
}

using StoryRun = std::string (*)(StreamStory&);

constexpr auto kStoryRuns = std::to_array<StoryRun>({
    [](StreamStory& story) { return story.run_late_extension(false); },
    [](StreamStory& story) { return story.run_late_extension(true); },
    [](StreamStory& story) { return story.run_fork(10, true); },
    [](StreamStory& story) { return story.run_fork(25, false); },
    [](StreamStory& story) { return story.run_return_around_addition(); },
    [](StreamStory& story) { return story.run_interrupted_restore(); },
    [](StreamStory& story) { return story.run_lost_deletion(); },
    [](StreamStory& story) { return story.run_many_failovers(false); },
    [](StreamStory& story) { return story.run_many_failovers(true); },
    [](StreamStory& story) { return story.run_early_return(); },
    [](StreamStory& story) { return story.run_restored_group(); },
    [](StreamStory& story) { return story.run_many_expired_gaps(); },
    [](StreamStory& story) { return story.run_expired_branch(30); },
    [](StreamStory& story) { return story.run_skipped_entry(false); },
    [](StreamStory& story) { return story.run_skipped_entry(true); },
    [](StreamStory& story) { return story.run_reused_id(); },
    [](StreamStory& story) { return story.run_fork(25, true); },
    [](StreamStory& story) { return story.run_expired_branch(20); },
    [](StreamStory& story) { return story.run_shared_pending(false); },
    [](StreamStory& story) { return story.run_shared_pending(true); },
    [](StreamStory& story) { return story.run_upgrade(); },
    [](StreamStory& story) { return story.run_restore_beside_group(false); },
    [](StreamStory& story) { return story.run_restore_beside_group(true); },
    [](StreamStory& story) {
      story.omit_runs(true);
      return story.run_fork(25, false);
    },
    [](StreamStory& story) {
      story.omit_runs(true);
      return story.run_fork(10, true);
    },
    [](StreamStory& story) {
      story.omit_runs(true);
      return story.run_fork(25, true);
    },
    [](StreamStory& story) { return story.run_old_branch(false, false); },
    [](StreamStory& story) { return story.run_old_branch(false, true); },
    [](StreamStory& story) { return story.run_old_branch(true, false); },
    [](StreamStory& story) { return story.run_old_queue(0); },
    [](StreamStory& story) { return story.run_old_queue(1); },
    run_hidden_branches,
    [](StreamStory& story) { return story.run_old_reader(false); },
    [](StreamStory& story) { return story.run_old_reader(true); },
});
static_assert(kStreamStories == kStoryRuns.size());

}  // namespace

std::string run_stream_story(uint64_t index) {
  StreamStory story;
  return kStoryRuns.at(index)(story);
}

}  // namespace atolldb::crdt

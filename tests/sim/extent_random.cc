// Random histories of a string in three regions. Their oracles know plain strings, sets of bits, and which
// updates each write had seen.

#include <algorithm>
#include <functional>
#include <map>

#include "tests/sim/extent_regions.h"

namespace atolldb::sim {
namespace {

class RandomExtents : ExtentRegions {
 public:
  using ExtentRegions::ExtentRegions;

  void writes_in_turn() {
    Bytes expected;
    for (int round = 0; round < 12; ++round) {
      std::vector<Request> writes(1 + dice_.below(3));
      for (Request& write : writes) write = draw_write(expected);
      run(dice_.below(3), writes);
      deliver_all();
      if (dice_.chance(1, 3)) clean_up(0);
      expect(value() == expected && conflicts().empty(), "writes in turn yield another string");
      const uint64_t first = dice_.below(8 * expected.size() + 1), wanted = dice_.below(2);
      Request scan = of(Op::bitpos, {}, wanted == 1 ? 3 : 1);
      scan.args = {std::to_string(first), "-1"};
      const uint64_t found =
          crdt::find_bit(expected, wanted == 1, first, 8 * expected.size()).value_or(UINT64_MAX);
      expect(expected.empty() || read(scan).number == static_cast<int64_t>(found), "BITPOS is wrong");
      scan.op = Op::bitcount;
      expect(
          read(scan).number == static_cast<int64_t>(crdt::count_ones(expected, first, 8 * expected.size())),
          "BITCOUNT is wrong");
    }
  }

  // Whatever has lost or is still in flight, each write has its plain effect in its own region (G7).
  void local_effects() {
    for (int round = 0; round < 30; ++round) {
      const size_t at = pass_time();
      Bytes expected = value(at);
      const bool had_hidden_bits = has(lost_bytes(at), ":1:1,");
      std::vector<Request> writes(dice_.chance(1, 4) ? 3 : 1);
      for (Request& write : writes) write = draw_write(expected);
      run(at, writes);
      Bytes found = value(at);
      // Concurrently set bits that have overtaken other updates may take effect only now.
      if (has_gap(at) && had_hidden_bits && found.size() >= expected.size()) {
        found.resize(expected.size());
        std::ranges::transform(found, expected, found.begin(), std::bit_and<char>());
      }
      expect(found == expected, "a write has another effect than on a plain string");
    }
    expect_no_leftovers();
  }

  // The oracle is a set in which an addition wins against a concurrent removal.
  void concurrent_bits() {
    std::map<uint64_t, crdt::DotSet> added, surely_added;
    const bool deletes = dice_.chance(1, 2);
    if (dice_.chance(1, 2)) {
      added[1].insert(sites_[0].next);
      surely_added = added;
      race({of(Op::set, "@" + Bytes(deletes ? 5000 : 0, '\0'))}, {}, {});
    }
    for (int round = 0; round < 30; ++round) {
      const size_t at = pass_time();
      const uint64_t chosen = dice_.below(3) + 50'000 * dice_.below(2);
      const auto remove = [&](uint64_t one) {
        added[one].subtract(sites_[at].data.clock());
        surely_added[one].subtract(sites_[at].past);
      };
      if (deletes && dice_.chance(1, 6) && read(of(Op::type), at).found) {
        for (const auto& [one, dots] : added) remove(one);
        run(at, {of(Op::del)});
        continue;
      }
      const bool sets = !has_bit(chosen, at);
      if (!sets) remove(chosen);
      for (auto* bits : {&added, &surely_added})
        if (sets) (*bits)[chosen].insert(sites_[at].next);
      run(at, {bit(chosen, sets)});
      expect(has_bit(chosen, at) == sets, "SETBIT has no effect");
    }
    settle();
    for (const auto& [one, dots] : added)
      expect(has_bit(one) ? !dots.empty() : surely_added[one].empty(),
             "the bit " + std::to_string(one) + (has_bit(one) ? " has returned" : " has vanished"));
    expect(conflicts().empty() || (deletes && !in_order_), "bits conflict");
    expect_no_leftovers();
  }

  // Each write fills its range with a letter of its own.
  void concurrent_ranges() {
    race({of(dice_.chance(1, 2) ? Op::set : Op::append, base_)}, {}, {});
    std::vector<Range> ranges;
    for (int round = 0; round < 24; ++round) {
      const size_t at = pass_time(), first = (dice_.chance(1, 3) ? 4990 : 1000) + 10 * dice_.below(5);
      Range& one = ranges.emplace_back(Range{
          first, Bytes(dice_.chance(1, 8) ? 2500 : 10 + 10 * dice_.below(2), static_cast<char>(128 + round)),
          sites_[at].next, sites_[at].data.clock(), sites_[at].past});
      // A range that has overtaken the string's first change is hidden, and so has not been seen.
      for (const Bytes hidden = has_gap(at) ? lost_bytes(at) : Bytes(); const Range& earlier : ranges)
        if (has(hidden, earlier.text)) one.seen.erase(earlier.dot);
      const Bytes expected = one.applied_to(value(at));
      run(at, {range(one.first, one.text)});
      expect(value(at) == expected, "SETRANGE has another effect than on a plain string");
      expect_whole(ranges, value(dice_.below(3)));
    }
    deliver_all();
    expect_later_wins(ranges);
    settle();
    expect_later_wins(ranges);
    expect_no_leftovers();
  }

  // Regions rewrite a few overlapping records in bursts. No byte may be older than the last write of that
  // byte which has no later rival.
  void rewritten_ranges() {
    constexpr std::array<std::pair<size_t, size_t>, 5> kRecords{
        {{1010, 20}, {1010, 20}, {1015, 5}, {1025, 15}, {1035, 10}}};
    race({of(Op::append, base_)}, {}, {});
    std::vector<Range> ranges;
    const size_t writers = 2 + dice_.below(2), count = 10 + dice_.below(40);
    while (ranges.size() < count) {
      const size_t at = pass_time() % writers;
      const auto [first, size] = kRecords.at(dice_.below(kRecords.size()));
      for (uint64_t left = dice_.below(20); left > 0; --left) deliver(at, in_order_);
      for (uint64_t left = dice_.chance(1, 2) ? 1 : 1 + dice_.below(9); left > 0; --left) {
        const Range& one =
            ranges.emplace_back(Range{first, Bytes(size, static_cast<char>(128 + ranges.size())),
                                      sites_[at].next, sites_[at].data.clock(), sites_[at].past});
        const Bytes expected = one.applied_to(value(at));
        run(at, {range(one.first, one.text)});
        expect(value(at) == expected, "SETRANGE has another effect than on a plain string");
        expect_whole(ranges, expected);
      }
    }
    deliver_all();
    const Bytes shown = value();
    expect_whole(ranges, shown);
    for (auto one = ranges.begin(); one != ranges.end(); ++one) {
      const auto is_rival = [&one](const Range& later) {
        return later.first < one->end() && one->first < later.end() && !later.seen.contains(one->dot);
      };
      const auto is_older = [&one](unsigned char letter) {
        return letter < static_cast<unsigned char>(one->text[0]);
      };
      expect(std::any_of(one + 1, ranges.end(), is_rival) ||
                 std::ranges::none_of(shown.substr(one->first, one->text.size()), is_older),
             "bytes have returned that " + brief(one->text) + " had replaced");
    }
    expect_no_leftovers();
  }

  // The appends form a tree. Each read shows one path, and the later append wins at each fork.
  void concurrent_appends() {
    race({of(Op::set, base_)}, {}, {});
    std::map<Bytes, Bytes> latest_after{{base_, {}}};
    std::vector<Bytes> words;
    for (int round = 0; round < 24; ++round) {
      const size_t at = pass_time();
      const Bytes log = value(at), text = words.emplace_back(word(round)) + Bytes(300 * dice_.below(5), '-');
      expect(latest_after.contains(log), "no region has written the log");
      run(at, {of(Op::append, text)});
      expect(value(at) == log + text, "APPEND has another effect than on a plain string");
      latest_after[log] = text;
      latest_after[log + text] = {};
    }
    Bytes expected = base_;
    while (!latest_after[expected].empty()) expected += latest_after[expected];
    for (const bool is_folded : {false, true}) {
      is_folded ? settle() : deliver_all();
      expect(value() == expected, "an earlier APPEND wins");
      const Bytes lost = lost_bytes();
      for (const Bytes& one : words)
        expect(has(expected, one) != has(lost, one),
               one + (has(lost, one) ? " shows and is listed" : " has vanished"));
    }
    expect_no_leftovers();
  }

  // A word never returns after a delete has seen it, and no other word vanishes.
  void changes_and_deletes() {
    struct Word {
      Dot dot;
      crdt::DotSet deletes = {};
      bool may_vanish = false;
    };
    std::map<Bytes, Word> words;
    const auto expect_deleted = [&](size_t at) {
      const Bytes shown = value(at);
      expect(shown.find('\0') == Bytes::npos, "a read shows zeros");
      for (const auto& [text, one] : words)
        expect(!one.deletes.intersects(sites_[at].data.clock()) || !has(shown, text), text + " has returned");
    };
    for (int round = 0; round < 30; ++round) {
      const size_t at = pass_time(), kind = dice_.below(12);
      const Site& site = sites_[at];
      const Bytes shown = value(at);
      expect_deleted(at);
      if (kind < 2 && !shown.empty())
        for (auto& [text, one] : words) {
          if (has(shown, text)) one.deletes.insert(site.next);
          one.may_vanish |=
              has(shown, text) || (site.past.contains(one.dot) && !site.data.clock().contains(one.dot));
        }
      if (kind > 0 || shown.empty()) words[word(round)] = {site.next};
      run(at, {shown.empty() ? of(Op::append, word(round) + base_)
               : kind == 0   ? of(Op::del)
               : kind == 1   ? of(Op::set, word(round) + base_)
               : kind < 6    ? range(900 + 8 * round, word(round))
                             : of(Op::append, word(round) + Bytes(400 * dice_.below(3), '-'))});
    }
    for (const bool is_folded : {false, true}) {
      is_folded ? settle() : deliver_all();
      expect_deleted(0);
      const Bytes kept = value() + lost_bytes();
      for (const auto& [text, one] : words) expect(one.may_vanish || has(kept, text), text + " has vanished");
    }
    expect_no_leftovers();
  }

  void anything() {
    for (int round = 0; round < 40; ++round) {
      const size_t at = pass_time();
      std::vector<Request> writes(1 + dice_.below(3));
      for (Request& write : writes) write = draw_any_write();
      run(at, dice_.chance(1, 10) ? std::vector{set_with_context(at)} : writes);
      if (dice_.chance(1, 15)) remove_expired();
      if (const auto all = dice_.chance(1, 5) ? conflicts(at) : std::vector<crdt::Conflict>(); !all.empty())
        dice_.chance(1, 2) ? restore(at, all[dice_.below(all.size())]) : drop(at, all.back());
    }
    expect_losses_in_dump();
    race({}, {of(Op::set, "last")}, {});
    expect(extent_rows() == 0 && value() == "last", "SET leaves extents");
  }

 private:
  struct Range {
    size_t first = 0;
    Bytes text;
    Dot dot;
    crdt::DotSet seen, past;

    size_t end() const { return first + text.size(); }
    Bytes applied_to(Bytes string) const {
      string.resize(std::max(string.size(), end()));
      return string.replace(first, text.size(), text);
    }
  };

  static Bytes word(int round) { return "<" + std::to_string(1000 + round) + ">"; }
  static bool has(BytesView text, BytesView part) { return text.find(part) != BytesView::npos; }

  // Delivers some updates, lets regions clean up, and returns the region that writes next.
  size_t pass_time() {
    for (uint64_t left = dice_.below(pace_); left > 0; --left) {
      const size_t at = dice_.below(3);
      deliver(at, in_order_);
      if (dice_.chance(1, 3)) clean_up(at, dice_.chance(1, 10));
    }
    return dice_.below(3);
  }
  Bytes lost_bytes(size_t at = 0) {
    Bytes all;
    for (const crdt::Conflict& conflict : conflicts(at)) all += conflict.value;
    return all;
  }
  void expect_no_leftovers() {
    race({}, {}, {of(Op::del)});
    expect(!read(of(Op::type)).found, "a deleted string shows");
    for (const auto& [row_key, row] : sites_[0].rows.rows)
      expect(!is_extent_row(row_key), "a deleted string leaves the row " + brief(row_key));
  }

  // Only the writes that follow from a visible write may hide parts of it.
  static void expect_whole(const std::vector<Range>& ranges, const Bytes& shown) {
    for (const Range& one : ranges) {
      if (shown.find(one.text[0]) == Bytes::npos) continue;
      const auto is_right = [&](unsigned char letter) {
        return letter >= 128 &&
               (&ranges.at(letter - 128) == &one || ranges.at(letter - 128).past.contains(one.dot));
      };
      expect(shown.size() >= one.end() &&
                 std::ranges::all_of(shown.substr(one.first, one.text.size()), is_right),
             "a write shows in part");
    }
  }
  // A write that follows from another write without having seen it may count as concurrent.
  void expect_later_wins(const std::vector<Range>& ranges) {
    const Bytes shown = value(), lost = lost_bytes();
    Bytes expected = base_;
    for (auto one = ranges.begin(); one != ranges.end(); ++one) {
      bool may_lose = false, must_lose = false, is_replaced = false;
      for (auto later = one + 1; later != ranges.end(); ++later) {
        if (later->first >= one->end() || one->first >= later->end()) continue;
        may_lose |= !later->seen.contains(one->dot);
        must_lose |= !later->past.contains(one->dot);
        is_replaced |=
            later->past.contains(one->dot) && later->first <= one->first && one->end() <= later->end();
      }
      const bool is_listed = has(lost, one->text);
      const bool loses =
          must_lose || (may_lose && (is_listed || (is_replaced && shown.find(one->text[0]) == Bytes::npos)));
      expect(loses || !is_listed, "a write without a later rival is listed");
      expect(!loses || is_listed || is_replaced, "a losing write is not listed");
      if (!loses) expected = one->applied_to(expected);
    }
    expect(shown == expected, "the string does not consist of the winning writes");
  }

  Request draw_write(Bytes& string) {
    const uint64_t kind = dice_.below(12), offset = dice_.below(2) * dice_.below(12) * 1020 + dice_.below(8);
    const char letter = BytesView("\0\xffxy", 4)[dice_.below(4)];
    const Bytes text(1 + dice_.below(dice_.chance(1, 2) ? 5 : 5000), letter);
    if (kind == 0) return of(Op::del, string = {});
    if (kind == 1) return of(Op::set, string = text);
    if (kind < 8) {
      const size_t first = kind < 5 ? string.size() : offset;
      string.resize(std::max(string.size(), first + text.size()));
      string.replace(first, text.size(), text);
      return kind < 5 ? of(Op::append, text) : range(offset, text);
    }
    const crdt::BitField access{.action = crdt::BitField::Action::set,
                                .width = static_cast<uint8_t>(kind < 11 ? 1 : 60),
                                .offset = static_cast<uint32_t>(8 * offset + dice_.below(8)),
                                .operand = static_cast<int64_t>(dice_.next() >> 1)};
    string.resize(std::max(string.size(), access.bytes_needed()));
    access.write(string, access.operand);
    return field(access);
  }
  Request draw_any_write() {
    Bytes ignored;
    const uint64_t kind = dice_.below(16);
    if (kind < 3) return kind == 0 ? of(Op::expire) : expire(1 + dice_.below(8));
    Request write = kind == 3   ? of(Op::add, {}, 1)
                    : kind == 4 ? of(Op::sadd)
                    : kind == 5 ? of(Op::set, "7")
                                : draw_write(ignored);
    if (kind == 4) write.args = {"member"};
    if (kind == 5) write.condition = region::Condition::absent;
    return write;
  }

  const bool in_order_ = dice_.chance(1, 2);
  const uint64_t pace_ = 3 + dice_.below(10);
};

}  // namespace

void run_random_extent_history(uint64_t seed) {
  using H = RandomExtents;
  constexpr std::array kHistories{&H::writes_in_turn,    &H::local_effects,      &H::concurrent_bits,
                                  &H::concurrent_ranges, &H::concurrent_appends, &H::changes_and_deletes,
                                  &H::anything,          &H::rewritten_ranges};
  (RandomExtents(seed).*kHistories.at(seed % kHistories.size()))();
}

}  // namespace atolldb::sim

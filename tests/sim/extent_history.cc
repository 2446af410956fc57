#include "tests/sim/extent_history.h"

#include <algorithm>

#include "tests/sim/extent_regions.h"
#include "tests/sim/extent_story.h"

namespace atolldb::sim {
namespace {

class ExtentHistory : ExtentRegions {
 public:
  using ExtentRegions::ExtentRegions;

  void reset_meets_bit() {
    race({bit(0)}, {of(Op::del), bit(1)}, {bit(2)});
    expect(value() == "\x60" && conflicts().empty(), "a reset does not leave exactly the new bits");
    run(1, {bit(3), bit(4)});
    deliver_all();
    run(0, {set_with_context(0)});
    run(0, {of(Op::del)});
    run(1, {bit(7)});
    settle();
    expect(value() == "\1" && conflicts().empty(), "replaced bits return");
    run(1, {bit(3)});
    deliver_all();
    Request empty = set_with_context(0);
    empty.value.clear();
    run(0, {empty});
    run(1, {bit(6)});
    deliver_all();
    expect(value() == "\2", "bits return after a SET with a context");
    race({}, {bit(5)}, {bit(5), bit(5, false)});
    expect(has_bit(5), "clearing a bit undoes a concurrent SETBIT");
    run(1, {of(Op::del)});
    expect(crdt::only_removes(sites_[0].inbox.back()), "a full disk would refuse a delete");
    settle();
    expect(
        !crdt::KeyState(sites_[0].data, "k", crdt::KeyState::to_read).has_item_rows() && conflicts().empty(),
        "a deleted bitmap leaves rows");
  }
  void rivals_stay_cheap() {
    for (uint64_t round = 0; round < 10; ++round)
      race({bit(100)}, {of(Op::del), bit(round)}, {bit(50 + round)});
    expect(layers() <= 5, "resets of a busy bitmap pile up layers");
    race({}, {of(Op::set, "a"), bit(8'000'000)}, {of(Op::set, "b"), bit(0)});
    run(0, {bit(9)});
    expect(crdt::encode(sites_[1].inbox.back()).size() < 2000 && is_in_conflict("1000000:1:"),
           "a sparse loser is journalled with its zeros");
  }
  void delete_meets_change() {
    Request member = of(Op::sadd);
    member.args = {"member"};
    race({of(Op::append, base_), expire(1000)}, {}, {});
    run(1, {of(Op::append, "kept")});
    run(0, {of(Op::append, "gone")});
    run(0, {of(Op::del), member});
    run(0, {of(Op::del)});
    clean_up(0);
    expect(layers() == 0 && conflicts().empty(), "a delete waits for other regions");
    settle();
    expect(!read(of(Op::type)).found && is_in_conflict("kept") && !is_in_conflict("gone") &&
               !is_in_conflict(".."),
           "the conflict of a delete is not the concurrent change");
    race({bit(0), expire(1000)}, {of(Op::del)}, {bit(1)});
    expect(value() == "@", "a bit does not survive a delete");
    tick(1000);
    expect(!read(of(Op::type)).found, "a bit loses its TTL when it survives a delete");
  }
  void set_meets_change() {
    race({of(Op::append, base_)}, {of(Op::set, "earlier")}, {of(Op::append, "one")});
    expect(value() == "earlier" && is_in_conflict("one"), "a later change brings a replaced string back");
    race({of(Op::append, base_)}, {of(Op::append, "two")}, {of(Op::set, "later")});
    expect(value() == "later" && is_in_conflict("two") && extent_rows() == 0,
           "an earlier change is not kept");
  }
  void replaced_strings_go_at_once() {
    race({of(Op::append, base_)}, {}, {});
    for (uint64_t round = 0; round < 40; ++round) {
      run(0, {round < 20 ? of(Op::del) : of(Op::set, base_)});
      run(0, {bit(8 * round)});
      clean_up(0);
      expect(extent_rows() < 20, "replaced strings pile up while a region is away");
    }
    run(1, {of(Op::append, "away")});
    settle();
    expect(value().size() == base_.size() && is_in_conflict("away"),
           "the change of an absent region is lost");
  }
  void append_passes_gap() {
    overtaking({of(Op::append, base_)}, of(Op::append, "overtaken"), of(Op::append, "early"));
    run(2, {of(Op::append, "!")});
    deliver_all();
    expect(value() == base_ + "!" && is_in_conflict("overtaken") && is_in_conflict("early"),
           "a run of two regions does not lose together");
    for (const crdt::Conflict& conflict : conflicts()) drop(0, conflict);
    settle();
    expect(value() == base_ + "!" && conflicts().empty(), "lost appends cannot be dropped");
  }
  void changes_overtake() {
    overtaking({of(Op::set, base_)}, of(Op::append, "1"), of(Op::append, "2"));
    expect(value(2) == base_, "a change that overtakes the conversion hides the value");
    overtaking({}, of(Op::append, base_), of(Op::append, "3"));
    expect(value(2) == base_ + "12", "an APPEND shows before an earlier one");
    overtaking({of(Op::del)}, bit(0), bit(1));
    run(2, {bit(2)});
    overtaking({}, bit(90'000), bit(50'000));
    run(2, {bit(20'000)});
    settle();
    expect(read(of(Op::bitcount)).number == 6 && conflicts().empty(),
           "a bit that overtakes another one is lost");
    overtaking({}, of(Op::setrange, "unseen", 3000), bit(3));
    run(2, {of(Op::del)});
    settle();
    expect(is_in_conflict("unseen"), "a delete drops an overtaken change silently");
    race({of(Op::set, "old")}, {}, {});
    run(1, {bit(0), expire(100)});
    deliver(0);
    run(0, {bit(100)});
    overtake(2);
    tick(200);
    run(2, {of(Op::append, "er")});
    expect(value(2) == "older", "a write beside an early head expires at once");
  }
  void range_overtakes_root() {
    overtaking({}, range(9000, "first"), range(5000, "unseen"));
    run(2, {range(5000, "latest")});
    settle();
    expect(value().substr(5000, 6) == "latest" && is_in_conflict("unseen"),
           "a write replaces a range that its region has never shown");
  }
  void write_meets_padding() {
    for (const Request& write : {range(5010, "?"), bit(40'080), of(Op::append, "end")}) {
      overtaking({of(Op::del), of(Op::append, base_)}, of(Op::append, "late"), range(9000, "!"));
      for (const Op op : {Op::get, Op::getrange, Op::pieces})
        expect(read(of(op), 2).outcome == region::Outcome::done, "a read waits for another region");
      run(2, {write});
      settle();
      expect(value().starts_with(base_ + "late") && conflicts().empty(), "padding wins against an APPEND");
    }
  }
  void busy_rivals_agree() {
    for (const size_t at : {0, 1}) run(at, {of(Op::set, std::to_string(at)), bit(100)});
    for (uint64_t round = 0; round < 6; ++round)
      for (const size_t at : {0, 1}) {
        if (round > 1) deliver(at);
        run(at, {bit(200 + 2 * round + at)});
      }
    expect(value(0).front() == value(1).front(), "two busy regions each keep their own string");
    settle();
    expect(value().starts_with("0") || value().starts_with("1"), "two rivals remove each other");
  }
  void busy_logs_agree() {
    race({of(Op::append, base_)}, {}, {});
    for (uint64_t round = 0; round < 8; ++round)
      for (const size_t at : {0, 1}) {
        if (round > 1) deliver(at);
        run(at, {of(Op::append, std::to_string(at))});
      }
    expect(value(0).substr(0, 5003) == value(1).substr(0, 5003), "two busy regions each keep their own log");
  }
  void ranges_meet() {
    race({of(Op::set, base_)}, {range(1023, "AA"), range(2000, "C")}, {range(1024, "BB"), range(2001, "D")});
    Bytes merged = Bytes(base_).replace(1024, 2, "BB").replace(2000, 2, "CD");
    expect(value() == merged && conflicts().size() == 1, "the later of overlapping ranges does not win");
    restore(0, conflicts().front());
    expect(value() == merged.replace(1023, 2, "AA") && is_in_conflict("B") && !is_in_conflict("AA"),
           "a lost range does not come back");
  }
  void increments_meet() {
    const Request increment =
        field({.action = crdt::BitField::Action::add, .width = 16, .offset = 8184, .operand = 1});
    race({of(Op::set, base_)}, {range(7, "same")}, {range(7, "same")});
    expect(conflicts().empty(), "equal writes conflict");
    race({}, {increment}, {increment});
    expect(value().substr(1023, 2) == "./" && conflicts().size() == 1, "an increment vanishes");
  }
  void equal_starts_meet() {
    race({}, {of(Op::set, base_), range(1, "A")}, {of(Op::append, base_), range(2, "B")});
    expect(value() == ".AB" + base_.substr(3) && conflicts().empty(), "equal start values are rivals");
    race({of(Op::del)}, {of(Op::set, base_), range(1, "A")}, {of(Op::set, base_)});
    expect(value() == ".A" + base_.substr(2) && conflicts().empty(), "an unchanged start value is a rival");
  }
  void growth_meets_lost_append() {
    race({of(Op::append, base_)}, {of(Op::append, Bytes(3000, 'B')), of(Op::append, "end")},
         {of(Op::append, "A")});
    run(0, {range(9000, "!")});
    expect(value() == base_ + "A" + Bytes(3999, '\0') + "!" && is_in_conflict("Bend"),
           "a losing APPEND shows, or is not journalled");
    restore(0, conflicts().front());
    expect(value().substr(9000) == "!" + Bytes(3000, 'B') + "end",
           "a lost run does not come back at the end");
  }
  void runs_meet() {
    race({of(Op::append, base_)}, {}, {});
    for (const char* text : {"ab", "cd", "ef"}) run(1, {of(Op::append, text)});
    run(0, {of(Op::append, "XY")});
    settle();
    expect(value() == base_ + "XY" && is_in_conflict("abcdef"), "a run does not lose together");
  }
  void expiry_meets_write() {
    race({of(Op::append, base_)}, {expire(100)}, {of(Op::append, "late")});
    tick(200);
    run(0, {bit(1)});
    remove_expired();
    expect(value() == "@" && layers() == 1 && is_in_conflict("late"),
           "a concurrent EXPIRE drops a write silently");
  }
  void ttls_meet() {
    race({}, {bit(1), expire(100)}, {bit(7), expire(1000)});
    tick(200);
    expect(value() == "A", "a part of a bitmap expires");
    tick(1000);
    remove_expired();
    expect(layers() == 0 && conflicts().empty(), "an expired bitmap leaves rows");
  }
  void conversion_meets_others() {
    race({of(Op::set, "0")}, {bit(7)}, {of(Op::add, {}, 5)});
    expect(value() == "1" && is_in_conflict("5"), "a concurrent increment is no conflict");
    race({}, {of(Op::add, {}, 10)}, {of(Op::add, {}, 20)});
    expect(value() == "31" && layers() == 0, "increments of a bitmap do not add up");
    race({of(Op::set, base_)}, {of(Op::append, "kept")}, {of(Op::del)});
    expect(value().empty() && is_in_conflict("kept"), "a conversion brings a deleted string back");
    race({of(Op::set, base_)}, {of(Op::append, "lost")}, {of(Op::set, "new")});
    run(0, {bit(0, false), of(Op::append, "er")});
    settle();
    expect(value() == "newer" && layers() == 0 && is_in_conflict("lost"),
           "a losing conversion is not journalled");
  }
  void context_meets_write() {
    run(0, {of(Op::append, base_)});
    const Request outdated = set_with_context(0);
    run(0, {of(Op::append, "unread")});
    run(0, {outdated});
    expect(is_in_conflict("unread"), "a context replaces a later write");
    run(0, {set_with_context(0)});
    settle();
    expect(conflicts().empty() && layers() == 0, "a context does not replace what it has read");
  }
  void restores_meet() {
    for (const size_t at : {0, 1}) put_back(at, base_, 0, 2);
    put_back(0, Bytes(5000, 'x'), 2, 6);
    for (const size_t at : {0, 1}) put_back(at, base_, 2, 6);
    run(1, {bit(39'999)});
    settle();
    expect(value() == base_.substr(1) + "/" && conflicts().empty(), "restores do not yield the saved string");
  }
  void restore_is_interrupted() {
    constexpr auto kReplace = crdt::PutBackMode::replace;
    race({of(Op::set, "old")}, {}, {});
    put_back(0, base_, 0, 2, kReplace);
    put_back(0, base_, 4, 6, kReplace);
    settle();
    expect(value() == "old" && conflicts().empty(), "a part of a restored string shows");
    tick(crdt::kStagedLayerMs);
    settle();
    expect(layers() == 0 && conflicts().empty(), "an abandoned restore leaves rows");
    for (const size_t first : {0, 0, 2, 4, 4}) put_back(0, base_, first, first + 2, kReplace);
    deliver(1);
    overtake(1);
    expect(value() == base_ && value(1) == "old", "a restored string is incomplete");
    clean_up(1, true);
    settle();
    expect(value() == base_, "a full disk in another region has undone a restore");
  }
  void loser_is_journalled_twice() {
    run(0, {of(Op::append, base_)});
    run(0, {of(Op::append, "more")});
    run(1, {of(Op::set, "winner")});
    deliver(1);
    deliver(0);
    for (const size_t at : {0, 1}) run(at, {of(Op::del)});
    settle();
    expect(is_in_conflict(base_ + "more"), "one record of a losing string replaces another");
  }
  void write_meets_losers() {
    for (const Request& loser : {of(Op::set, "old"), of(Op::append, base_)}) {
      race({of(Op::del)}, {of(Op::set, "old"), loser}, {of(Op::set, "a"), bit(0), expire(100)});
      const size_t listed = conflicts().size();
      run(0, {bit(9)});
      settle();
      expect(layers() == 1 && conflicts().size() == listed,
             "a write does not move a losing value to the journal");
      tick(200);
      expect(value().empty(), "an overwritten value shows after the TTL");
    }
  }
  void append_meets_range() {
    for (const Request& write : {of(Op::setrange, "/", 4999), bit(39'999)}) {
      race({of(Op::del), of(Op::append, base_)}, {write}, {of(Op::append, "hello")});
      expect(value() == base_.substr(1) + "/hello" && conflicts().empty(),
             "an APPEND conflicts with a write before it");
    }
  }
  void large_appends_meet() {
    race({of(Op::append, base_)}, {of(Op::append, Bytes(size_t{9} << 20, 'B'))},
         {of(Op::append, Bytes(100'000, 'A'))});
    expect(conflicts().size() == 1, "a large APPEND is not one conflict");
    expect_losses_in_dump();
    run(0, {of(Op::del)});
    int64_t kept = 0;
    for (const crdt::Conflict& conflict : conflicts()) kept += std::ranges::count(conflict.value, 'B');
    expect(kept == 9 << 20, "the journal lacks a part of a large APPEND");
    for (const Op op : {Op::get, Op::type, Op::pieces})
      expect(bytes_read_by(of(op)) < 10'000, "a command reads the journal");
  }
  void large_loss_is_counted() {
    race({}, {of(Op::append, Bytes(crdt::kValueBytesMax, 'A')), of(Op::append, "latest")},
         {of(Op::set, "later")});
    run(0, {of(Op::del)});
    expect(dropped_ == 1, "the journal drops a part of a loss without counting it");
    expect(is_in_conflict("latest"), "a truncated record lacks the latest change");
  }
  void costs_stay_small() {
    const auto bytes_sent = [this] { return crdt::encode(sites_[1].inbox.back()).size(); };
    run(0, {bit(UINT32_MAX)});
    expect(bytes_sent() < 500, "a sparse bitmap takes much space");
    run(0, {of(Op::set, Bytes(200'000, '.')), bit(0), expire(1000)});
    for (const Request& write : {bit(800'000), of(Op::append, "line"), of(Op::setrange, "part", 5000)}) {
      run(0, {write, expire(1000)});
      expect(bytes_sent() < 2 * crdt::kExtentBytes, "an update has more than it touches");
    }
    expect(has_bit(800'000, 0) && bytes_read_by(bit_request("k", 800'000, {})) < 3 * crdt::kExtentBytes,
           "GETBIT reads more than it touches");
  }
  // No other region answers, so nothing is folded.
  void costs_stay_small_during_cut() {
    race({of(Op::append, Bytes(200'000, '.'))}, {}, {});
    crdt::MapRows& rows = sites_[0].rows;
    const auto cost_of = [&rows](const auto& work) {
      const uint64_t before = rows.visited + rows.found + rows.puts;
      work();
      return rows.visited + rows.found + rows.puts - before;
    };
    const auto write = [this](uint64_t round) {
      for (const Request& one :
           {of(Op::append, "a line of a log"), bit(8 * round), range(10'000 + 20 * round, "part"),
            range(5000, std::to_string(1000 + round))}) {
        run(0, {one});
        expect(crdt::encode(sites_[1].inbox.back()).size() < 1000, "updates grow during a cut");
      }
      expect(has_bit(8 * round), "a bit is missing");
    };
    std::vector<uint64_t> costs;
    for (uint64_t round = 0; round < 1000; ++round) costs.push_back(cost_of([&] { write(round); }));
    const uint64_t early = *std::max_element(costs.begin(), costs.begin() + 100),
                   late = std::ranges::max(costs);
    expect(late < 3 * early, "changes use " + std::to_string(late) + " rows late in a cut, and " +
                                 std::to_string(early) + " rows at first");
    settle();
    expect(extent_rows() < 220, "folded changes leave rows");
  }
  void rewrites_stay_small() {
    race({of(Op::append, base_)}, {}, {});
    for (uint64_t round = 0; round < 200; ++round) {
      run(0, {range(1000, Bytes(100, static_cast<char>(round)))});
      run(0, {bit(0, round % 2 == 0)});
    }
    size_t bytes = 0;
    for (const auto& [row_key, row] : sites_[0].rows.rows) bytes += row.size();
    expect(bytes < 2 * base_.size(), "rewrites of one record pile up");
  }
  // The third region gets nothing, so nothing is folded before the end.
  void winner_meets_rewrites() {
    for (const size_t size : {20, 3000})
      for (const char last_seen : {'a', 'c', 'g', 'y'}) {
        race({of(Op::del), of(Op::append, base_)}, {}, {});
        for (char letter = 'a'; letter <= 'z'; ++letter) {
          run(0, {range(1010, Bytes(size, letter))});
          if (letter <= last_seen) deliver(1);
        }
        run(1, {range(1005, "the winner")});
        const Bytes expected = value(1);
        settle();
        expect(value() == expected && is_in_conflict("zzz") && !is_in_conflict(Bytes(3, last_seen)),
               "a winner uncovers another version than its region had");
      }
  }
  void copy_meets_fold() {
    race({of(Op::append, base_)}, {}, {});
    for (const char letter : {'a', 'b', 'c', 'd'}) run(0, {range(0, Bytes(8, letter))});
    run(0, {range(2, "XX")});
    deliver_all();
    clean_up(0);
    run(1, {range(6, "YY")});
    settle();
    expect(value().starts_with("ddXXddYY.") && conflicts().empty(), "a copy covers a later write");
  }
  void fold_overtakes_rewrite() {
    race({of(Op::append, base_)}, {range(100, "folded")}, {});  // A first fold would be empty.
    for (const char letter : {'a', 'b', 'c', 'd'}) run(1, {range(0, Bytes(8, letter))});
    run(1, {range(2, "XX")});
    deliver_all();
    run(1, {range(0, Bytes(8, 'e'))});
    deliver(0);
    clean_up(0);
    overtake(2);
    run(2, {range(6, "YY")});
    settle();
    expect(value().starts_with("ddXXddYY."), "a removed version covers a folded write");
  }
  // The latest version of the record is never stable.
  void busy_record_is_folded() {
    race({of(Op::append, base_)}, {}, {});
    for (uint64_t round = 0; round < 100; ++round) {
      run(1, {range(round, "field")});
      deliver_all();
      for (const char letter : {'a', 'b', 'c'}) run(1, {range(0, Bytes(200, letter))});
      while (!sites_[0].inbox.empty()) deliver(0);
      clean_up(0);
    }
    expect(extent_rows() < 25, "a busy record keeps its fields from being folded");
  }
  void rewrites_in_turn_stay_small() {
    race({of(Op::append, base_)}, {}, {});
    for (uint64_t round = 0; round < 200; ++round) {
      run(round % 2, {range(0, Bytes(round % 3 == 0 ? 10 : 20, static_cast<char>(round)))});
      deliver(1 - round % 2);
    }
    expect(extent_rows() < 45 && conflicts().empty(), "the rewrites of two regions pile up");
  }
  void equal_preparations_meet() {
    for (const size_t size : {1, 3000}) {
      race({of(Op::del)}, {}, {});
      for (const size_t at : {1, 0, 2}) {
        run(at, {range(5000, Bytes(size, '\1'))});
        run(at, {bit(40'000 + at)});
      }
      settle();
      expect(value().substr(5000) == "\xe1" + Bytes(size - 1, '\1') && conflicts().empty(),
             "an equal preparation displaces bits");
    }
  }
  void allocations_meet() {
    const Bytes zeros(5000, '\0');
    for (const std::vector<Request>& steps : {std::vector{of(Op::set, "\1"), range(1, zeros)},
                                              {bit(39'999, false), range(0, zeros)},
                                              {of(Op::set), of(Op::append, zeros)}}) {
      race({of(Op::del)}, {}, {});
      for (const size_t at : {0, 1}) {
        for (const Request& step : steps) run(at, {step});
        run(at, {bit(100 + at)});
      }
      settle();
      expect(has_bit(100) && has_bit(101) && conflicts().empty(), "zeros that make room displace bits");
    }
  }
  void survivors_fold_at_once() {
    race({bit(0)}, {}, {});
    run(0, {of(Op::del), bit(1)});
    for (uint64_t one = 0; one < 1100; ++one) run(1, {bit(8 + one)});
    for (int round = 0; round < 4; ++round) {
      deliver_all();
      clean_up(0);
    }
    expect(extent_rows() < 10 && read(of(Op::bitcount)).number == 1101,
           "each fold of surviving bits waits for all regions");
  }
  void lost_bit_stays_lost() {
    race({of(Op::set, "head"), bit(100)}, {}, {});
    run(0, {of(Op::del), of(Op::set, "head")});
    run(1, {bit(200)});
    deliver_all();
    run(0, {bit(300)});
    settle();
    expect(!has_bit(200) && is_in_conflict("b200:"), "a SETBIT brings a lost bit back");
  }
  void lost_change_meets_ttl() {
    race({of(Op::append, base_), expire(100)}, {}, {});
    run(0, {of(Op::del)});
    run(0, {of(Op::append, "new")});
    run(1, {of(Op::append, "lost")});
    deliver_all();
    tick(200);
    expect(value() == "new", "a new string expires with a lost change of the old string");
    race({of(Op::del), of(Op::append, base_), expire(10'000)}, {}, {});
    run(0, {of(Op::del), of(Op::append, base_)});
    run(1, {of(Op::append, "lost")});
    deliver_all();
    run(0, {expire(100)});
    tick(200);
    expect(value().empty(), "a lost change extends the TTL of a new string");
  }
  void delete_overtakes_conversion() {
    race({of(Op::set, base_)}, {}, {});
    for (const uint64_t offset : {10, 20}) run(1, {range(offset, "change")});
    overtake(0);
    run(0, {of(Op::del)});
    settle();
    expect(extent_rows() == 0 && is_in_conflict("@10:6:change"), "an overtaken conversion leaves rows");
  }
  void restore_meets_deleted_winner() {
    run(0, {of(Op::append, base_), of(Op::append, "loser")});
    run(1, {of(Op::append, base_), of(Op::append, "winner")});
    run(1, {of(Op::del)});
    for (const size_t at : {0, 0, 1, 2, 2}) deliver(at);
    clean_up(0);
    restore(2, conflicts(2).at(0));
    settle();
    expect(!value().starts_with(base_ + "loser") && is_in_conflict("loser"),
           "a restored APPEND is at its old place, too");
  }
  // Each region's writes overlap only those of the next region.
  void drop_meets_earlier_loser() {
    const std::vector<std::array<Request, 3>> chains{
        {range(1020, "earliest"), range(1026, "middle"), range(1030, "last")},
        {of(Op::append, "earliest"), range(4996, "middle"), range(4994, "last")},
        {of(Op::append, "earliest"), of(Op::append, "middle" + base_), range(6000, "last")}};
    for (const auto& writes : chains)
      for (const bool restores : {false, true}) {
        ExtentHistory fresh(1);
        fresh.remove_middle_loser(writes, restores);
      }
  }
  void losses_name_their_winner() {
    const auto expect_winner = [this] {
      expect(!conflicts().empty(), "a loss is not listed");
      for (const crdt::Conflict& one : conflicts())
        expect(one.by.size() == 1 && one.by.front().actor.node == sites_[2].next.actor.node,
               "a loss does not name its winner");
    };
    for (const Request& loser : {of(Op::append, "loser"), range(4999, "loser")})
      for (const Request& winner : {of(Op::append, "winner"), range(5000, "winner")}) {
        race({of(Op::del), of(Op::append, base_)}, {}, {});
        run(1, {loser});
        run(2, {winner});
        deliver_all();
        expect_winner();
        settle();
        expect_winner();
      }
  }
  void preparations_lose_no_bit_silently() {
    uint64_t one = 0;
    const auto expect_kept = [this](uint64_t at) {
      expect(has_bit(at) != is_in_conflict("b" + std::to_string(at) + ":1:1"),
             "a bit has vanished, or shows and is listed");
    };
    const Bytes zeros(5000, '\0');
    for (const auto& [start, step] : {std::pair(base_, of(Op::append, zeros)),
                                      {base_ + base_, range(4000, zeros)},
                                      {zeros + zeros, range(4000, zeros)}}) {
      one += 2;
      race({of(Op::set, start)}, {step, bit(50'000 + one)}, {step, bit(50'001 + one)});
      for (const uint64_t at : {50'000, 50'001}) expect_kept(at + one);
    }
    for (const bool is_changed : {false, true}) {
      std::vector reset{of(Op::del), of(Op::set, base_)};
      if (is_changed) reset.push_back(bit(8));
      race({of(Op::set, base_), bit(0)}, reset, {bit(8 * ++one)});
      expect_kept(8 * one);
    }
  }
  void direct_padding_is_noticed() {
    for (uint16_t i = 0; i < 3; ++i)
      sites_[i].data.set_origin({.region = RegionId{i}, .regions = 3, .has_extents = true});
    overtaking({of(Op::append, base_)}, of(Op::append, base_), of(Op::append, "!"));
    expect(value(2) == base_, "a string that ends at its gap cannot be read");
    overtaking({}, of(Op::append, base_), range(15'010, "!"));
    Request part = of(Op::getrange);
    part.args = {"12000", "12001"};
    for (const Request& request :
         {of(Op::get), part, of(Op::bitcount), of(Op::bitpos), bit_request("k", 96'002, {}), of(Op::siblings),
          of(Op::pieces), of(Op::getdel), of(Op::getex), of(Op::add, {}, 1), bit(96'002),
          range(12'000, "?")}) {
      region::KeyDraft draft(
          sites_[2].data, "k",
          {.first_dot = sites_[2].next, .stamp = tick(), .origin = sites_[2].data.origin()});
      expect(draft.perform(request).code == Errc::busy,
             info_of(request.op).name + std::string(" uses zeros in place of an APPEND"));
    }
    part.args = {"1", "0"};
    expect(read(part, 2).number == 15'011, "the length waits for an APPEND");
    deliver_all();
    expect(value(2) == base_ + base_ + "!" + base_ + Bytes(9, '\0') + "!",
           "a complete string cannot be read");
    for (const Request& write : {of(Op::set, "new"), of(Op::del)}) {
      overtaking({of(Op::del), of(Op::append, base_)}, of(Op::append, "late"), range(9000, "!"));
      run(2, {write});
      run(2, {range(9000, "?")});
      expect(value(2) == write.value + Bytes(9000 - write.value.size(), '\0') + "?",
             "a string with a gap cannot be replaced");
    }
  }
  void one_region_writes_in_place() {
    sites_[0].data.set_origin({.has_extents = true});
    run(0, {of(Op::append, base_)});
    const size_t rows = extent_rows();
    for (uint64_t round = 0; round < 20; ++round) run(0, {range(10 * round, "x")});
    expect(extent_rows() == rows, "the changes of a single region add rows");
    run(0, {of(Op::del)});
    expect(layers() == 0, "a single region keeps a deleted string");
  }
  void older_nodes_get_whole_strings() {
    sites_[0].data.set_origin({.regions = 3});
    run(0, {bit(1), of(Op::append, base_), of(Op::setrange, "!", 5001), bit(UINT32_MAX)});
    expect(layers() == 0 && value() == "@" + base_ + "!",
           "extents are written before all nodes can read them");
  }

  void nodes_clean_up() { check_cleanup_of_extents(); }
  void nodes_serve_overtaken() {
    for (const bool loses_bytes : {false, true}) check_overtaken_append(loses_bytes);
  }

 private:
  void remove_middle_loser(const std::array<Request, 3>& writes, bool restores) {
    race({of(Op::append, base_)}, {}, {});
    for (const size_t at : {0, 0, 1, 2}) run(at, {writes.at(at)});
    deliver_all();
    for (const crdt::Conflict& one : conflicts())
      if (one.value.find("middle") != Bytes::npos) restores ? restore(1, one) : drop(1, one);
    settle();
    expect(value().find("rlie") == Bytes::npos && is_in_conflict("earliest") && !is_in_conflict("middle"),
           "the removal of a loser uncovers an earlier loser");
  }
  // The second write follows the first, and reaches the third region alone.
  void overtaking(const std::vector<Request>& before, const Request& first, const Request& second) {
    settle();
    race(before, {}, {});
    run(1, {first});
    deliver(0);
    run(0, {second});
    overtake(2);
  }
};

}  // namespace

std::optional<std::string> run_extent_history(uint64_t seed) {
  using H = ExtentHistory;
  // The five slow stories come first, so that most hunts can skip them.
  constexpr std::array kStories{&H::large_loss_is_counted,
                                &H::large_appends_meet,
                                &H::nodes_serve_overtaken,
                                &H::nodes_clean_up,
                                &H::costs_stay_small_during_cut,
                                &H::reset_meets_bit,
                                &H::rivals_stay_cheap,
                                &H::delete_meets_change,
                                &H::set_meets_change,
                                &H::replaced_strings_go_at_once,
                                &H::append_passes_gap,
                                &H::changes_overtake,
                                &H::write_meets_padding,
                                &H::busy_rivals_agree,
                                &H::busy_logs_agree,
                                &H::ranges_meet,
                                &H::increments_meet,
                                &H::equal_starts_meet,
                                &H::growth_meets_lost_append,
                                &H::runs_meet,
                                &H::expiry_meets_write,
                                &H::ttls_meet,
                                &H::conversion_meets_others,
                                &H::context_meets_write,
                                &H::restores_meet,
                                &H::restore_is_interrupted,
                                &H::loser_is_journalled_twice,
                                &H::write_meets_losers,
                                &H::append_meets_range,
                                &H::costs_stay_small,
                                &H::rewrites_stay_small,
                                &H::one_region_writes_in_place,
                                &H::older_nodes_get_whole_strings,
                                &H::range_overtakes_root,
                                &H::winner_meets_rewrites,
                                &H::copy_meets_fold,
                                &H::fold_overtakes_rewrite,
                                &H::busy_record_is_folded,
                                &H::rewrites_in_turn_stay_small,
                                &H::equal_preparations_meet,
                                &H::allocations_meet,
                                &H::survivors_fold_at_once,
                                &H::lost_bit_stays_lost,
                                &H::lost_change_meets_ttl,
                                &H::delete_overtakes_conversion,
                                &H::restore_meets_deleted_winner,
                                &H::drop_meets_earlier_loser,
                                &H::losses_name_their_winner,
                                &H::preparations_lose_no_bit_silently,
                                &H::direct_padding_is_noticed};
  return what_fails([&] {
    seed - 1 < kStories.size() ? (ExtentHistory(seed).*kStories.at(seed - 1))()
                               : run_random_extent_history(seed);
  });
}

}  // namespace atolldb::sim

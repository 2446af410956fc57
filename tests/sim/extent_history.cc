#include "tests/sim/extent_history.h"

#include <algorithm>
#include <map>
#include <set>

#include "tests/sim/extent_regions.h"
#include "tests/sim/extent_story.h"

namespace atolldb::sim {
namespace {

class ExtentHistory : ExtentRegions {
 public:
  using ExtentRegions::ExtentRegions;

  // -- Stories

  void reset_meets_bit() {
    race({bit(0)}, {of(Op::del), bit(1)}, {bit(2)});
    expect(value() == "\xe0" && conflicts().empty(), "a bitmap does not survive a concurrent reset");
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
    collect(0);
    expect(!read(of(Op::type)).found && conflicts().empty(), "a retired string shows");
    settle();
    expect(value() == base_ + "kept", "a change does not survive a concurrent delete");
    tick(1000);
    expect(!read(of(Op::type)).found, "a string loses its TTL when it survives a delete");
  }
  void set_meets_change() {
    race({of(Op::append, base_)}, {of(Op::set, "earlier")}, {of(Op::append, "1")});
    expect(value() == base_ + "1" && is_in_conflict("earlier"), "a later change loses against SET");
    race({}, {of(Op::append, "2")}, {of(Op::set, "later")});
    expect(value() == "later" && is_in_conflict(base_ + "12"), "an earlier change is not kept whole");
  }
  void retired_strings_are_bounded() {
    race({of(Op::append, base_)}, {}, {});
    for (const bool collects : {true, false}) {
      for (size_t round = 0; round < crdt::kRetiredStringsMax + 2; ++round) {
        run(0, {of(Op::del), bit(round)});
        if (collects) collect(0);
        expect(layers() <= 1 + (collects ? 2 * crdt::kRetiredStringsKept : crdt::kRetiredStringsMax + 1),
               "retired strings pile up");
      }
      run(1, {of(Op::append, "away")});
      settle();
      expect(collects ? value() == base_ + "away" : is_in_conflict("awayaway"),
             "the change of an absent region is lost");
    }
    sites_[0].data.set_origin({.has_extents = true});
    run(0, {of(Op::del)});
    expect(layers() == 0, "a single region retires a string");
  }
  void full_disk_meets_change() {
    race({of(Op::append, Bytes(600'000, '.'))}, {}, {});
    run(0, {of(Op::del)});
    collect(0, {}, true);
    expect(layers() == 0, "a full disk keeps a retired string");
    run(1, {of(Op::append, "late")});
    settle();
    expect(!read(of(Op::type)).found && is_in_conflict("late"),
           "a change of a dropped string shows, or is not listed");
    race({of(Op::set, "new")}, {}, {});
    expect(layers() == 0 && conflicts().size() == 1,
           "a change of a dropped string does not reach the journal");
  }
  void append_passes_gap() {
    race({of(Op::append, base_)}, {}, {});
    run(0, {of(Op::append, "overtaken" + Bytes(120, '-'))});
    deliver(1);
    run(1, {of(Op::append, "early")});
    overtake(2);
    run(2, {of(Op::append, "!")});
    settle();
    expect(is_in_conflict("overtaken"), "the rest of the last extent is not listed");
    for (const crdt::Conflict& conflict : conflicts()) drop(0, conflict);
    expect(!is_in_conflict("overtaken"), "the rest of the last extent cannot be dropped");
  }
  void changes_overtake() {
    overtaking({of(Op::set, base_)}, of(Op::append, "1"), of(Op::append, "2"));
    expect(value(2) == base_, "a change that overtakes the conversion hides the value");
    overtaking({}, of(Op::append, base_), of(Op::append, "3"));
    expect(value(2) == base_ + "12", "an APPEND shows before an earlier one");
    overtaking({}, of(Op::append, base_), of(Op::setrange, "4", 20'000));
    expect(value(2).find('\0') == Bytes::npos, "padding stands in the place of an APPEND");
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
  // COPY, RENAME, MOVE and DUMP read with `get` or `pieces`, and BITOP reads with `getrange`.
  void copy_meets_padding() {
    for (const int64_t offset : {3000, 20'000}) {
      overtaking({of(Op::del), bit(1)}, of(Op::append, "late"), of(Op::setrange, "!", offset));
      for (const Op op : {Op::get, Op::getrange, Op::pieces}) {
        const region::Response copy = read(of(op), 2);
        expect(copy.outcome != region::Outcome::done && copy.code == Errc::unavailable,
               "a copy has padding in the place of an APPEND");
      }
      settle();
      expect(read(of(Op::pieces), 2).values.size() == 1 && value(2).starts_with("@late"),
             "a padded string cannot be copied after its changes have arrived");
    }
  }
  void write_meets_padding() {
    for (const Request& write : {of(Op::setrange, "?", 5010), bit(40'080), of(Op::set, "new"), of(Op::del)}) {
      race({of(Op::del), of(Op::append, base_)}, {}, {});
      run(1, {of(Op::append, "late")});
      deliver(2);
      run(2, {of(Op::setrange, "!", 9000)});
      overtake(0);
      run(0, {write});
      const bool replaces = write.op == Op::set || write.op == Op::del;
      const bool is_readable = read(of(Op::get)).outcome == region::Outcome::done;
      expect(!replaces || (is_readable && value() == write.value), "a padded string cannot be replaced");
      settle();
      expect(replaces || (value().starts_with(base_ + "late") && conflicts().empty()),
             "padding wins against an APPEND");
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
  }
  void ranges_meet() {
    race({of(Op::set, base_)}, {of(Op::setrange, "AA", 10), of(Op::setrange, "C", 2000)},
         {of(Op::setrange, "BB", 11), of(Op::setrange, "D", 4000)});
    Bytes merged = Bytes(base_).replace(10, 2, "AA").replace(2000, 1, "C").replace(4000, 1, "D");
    expect(value() == merged && conflicts().size() == 1, "overlapping ranges do not conflict");
    restore(0, conflicts().front());
    expect(value() == merged.replace(10, 3, ".BB") && is_in_conflict("AA") && !is_in_conflict("BB"),
           "a lost range does not come back");
  }
  void growth_meets_surplus() {
    race({of(Op::append, base_)}, {of(Op::append, "A")}, {of(Op::append, Bytes(3000, 'B') + "end")});
    run(0, {of(Op::setrange, "!", 9000)});
    expect(value() == base_ + "A" + Bytes(3999, '\0') + "!" && is_in_conflict("Bend"),
           "a losing APPEND shows, or is not journalled");
    race({of(Op::del), of(Op::append, base_)}, {of(Op::append, Bytes(120, 'A'))}, {of(Op::append, base_)});
    expect(value().size() == 5 * crdt::kExtentBytes, "a losing APPEND shows behind a full extent");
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
    expect(value() == base_ + "kept", "a conversion does not survive a delete");
    race({of(Op::set, base_)}, {of(Op::append, "lost")}, {of(Op::set, "new")});
    run(0, {bit(0, false), of(Op::append, "er")});
    settle();
    expect(value() == "newer" && layers() == 0 && is_in_conflict(base_ + "lost"),
           "a losing conversion is not journalled whole");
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
      expect(value() == base_.substr(1) + "/" && is_in_conflict("hello"), "a losing APPEND leaves zeros");
    }
  }
  void large_appends_meet() {
    race({of(Op::append, base_)}, {of(Op::append, Bytes(100'000, 'A'))},
         {of(Op::append, Bytes(size_t{9} << 20, 'B'))});
    expect(conflicts().size() == 2, "a run of lost extents is not one conflict");
    expect_losses_in_dump();
    run(0, {of(Op::del)});
    int64_t kept = 0;
    for (const crdt::Conflict& conflict : conflicts()) kept += std::ranges::count(conflict.value, 'B');
    expect(kept == 9 << 20 && conflicts().size() == 2, "the journal lacks a part of a large APPEND");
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
  void older_nodes_get_whole_strings() {
    sites_[0].data.set_origin({.regions = 3});
    run(0, {bit(1), of(Op::append, base_), of(Op::setrange, "!", 5001), bit(UINT32_MAX)});
    expect(layers() == 0 && value() == "@" + base_ + "!",
           "extents are written before all nodes can read them");
  }

  // Whole nodes wait for an absent region, unless their disk is full.
  void nodes_collect_layers() {
    Stage stage(1, 2, 1);
    World& world = stage.world;
    const auto is_collected = [&world] {
      return !nlohmann::json::parse(world.ask(0, Op::inspect, Key("k"))).contains("pieces");
    };
    for (const bool is_cut : {false, true}) {
      stage.call(0, of(Op::append, base_));
      world.run_for(Duration::seconds(2));
      if (is_cut) world.cut(0, 1);
      stage.call(0, of(Op::del));
      expect(stage.wait(is_collected, Duration::seconds(20)) != is_cut,
             "a layer is collected too early or too late");
    }
    // The store first prepares the log segments that serve as its reserve.
    for (int i = 0; i < 2000 && !is_collected(); ++i) {
      if (i == 100) world.disk(0).capacity_bytes = world.disk(0).used_bytes();
      world.request(0, {.op = Op::set, .key = Key(std::to_string(i)), .value = Bytes(5000, 'f')},
                    [](const region::Response*) {});
      world.run_for(Duration::millis(20));
    }
    expect(is_collected(), "a node with a full disk keeps a retired layer");
  }

  void nodes_wait_for_bytes() {
    for (const bool loses_bytes : {false, true}) check_readers_of_padding(loses_bytes);
  }

  void nodes_list_losses() { check_losses_of_survivor(); }

  // -- Random histories

  void writes_in_turn() {
    Bytes expected;
    for (int round = 0; round < 12; ++round) {
      std::vector<Request> writes(1 + dice_.below(3));
      for (Request& write : writes) write = draw_write(expected);
      run(dice_.below(3), writes);
      settle();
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

  // The oracle is a set in which an addition wins against a concurrent removal. A deleted bit may survive
  // together with a concurrent change.
  void concurrent_bits() {
    std::map<uint64_t, crdt::DotSet> added;
    const bool deletes = dice_.chance(1, 4);
    if (!deletes && dice_.chance(1, 2)) {
      added[1].insert(sites_[0].next);
      race({of(Op::set, "@")}, {}, {});
    }
    for (int round = 0; round < 60; ++round) {
      const size_t at = dice_.below(3);
      const uint64_t chosen = dice_.below(3) + 100'000 * dice_.below(2);
      if (dice_.chance(3, 5)) {
        deliver(at);
        collect(at);
      } else if (deletes && dice_.chance(1, 10) && read(of(Op::type), at).found) {
        for (auto& [any, dots] : added) dots.subtract(sites_[at].data.clock());
        run(at, {of(Op::del)});
      } else {
        has_bit(chosen, at) ? added[chosen].subtract(sites_[at].data.clock())
                            : static_cast<void>(added[chosen].insert(sites_[at].next));
        run(at, {bit(chosen, !has_bit(chosen, at))});
      }
    }
    settle();
    if (deletes && !conflicts().empty()) return;
    for (const auto& [one, dots] : added)
      expect(has_bit(one, 0) != dots.empty() || (deletes && dots.empty()),
             "the bit " + std::to_string(one) + " is wrong");
    expect(conflicts().empty(), "bits conflict");
  }

  // Each word lies within one extent. Two regions end with a log that one of them has written.
  void concurrent_appends() {
    const size_t regions = 2 + dice_.below(2);
    race({of(Op::set, Bytes(8192, '.'))}, {}, {});
    std::set<Bytes> logs{value()}, words;
    for (int round = 0; round < 30; ++round) {
      const size_t at = dice_.below(regions);
      deliver(dice_.below(regions), regions == 2);
      expect(value(at).find('\0') == Bytes::npos, "the log has a gap");
      if (dice_.chance(1, 3)) continue;
      Bytes text;
      for (uint64_t left = 1 + dice_.below(6); left > 0; --left)
        text += *words.insert("<" + std::to_string(1000 + words.size()) + ">").first + Bytes(250, '-');
      run(at, {of(Op::append, text)});
      logs.insert(value(at));
    }
    settle();
    expect(value().find('\0') == Bytes::npos, "the log has a gap");
    expect(logs.contains(value()) || (regions == 3 && !conflicts().empty()), "no region has written the log");
    Bytes kept = value();
    for (const crdt::Conflict& conflict : conflicts()) kept += conflict.value;
    for (const Bytes& word : words) expect(kept.find(word) != Bytes::npos, word + " has vanished");
  }

  // No write has a zero byte or pads the string. A word may vanish only if a delete has seen it.
  void appends_and_deletes() {
    std::map<Bytes, Dot> words;
    const bool in_order = dice_.chance(1, 2);
    race({of(Op::append, Bytes(5120, '.'))}, {}, {});
    for (int round = 0; round < 80; ++round) {
      const size_t at = dice_.below(3), kind = dice_.below(40);
      if (kind < 26) {
        deliver(at, in_order);
      } else if (kind < 28) {
        collect(at, {}, dice_.chance(1, 3));
      } else if (kind < 30) {
        std::erase_if(words, [&](const auto& word) { return sites_[at].data.clock().contains(word.second); });
        run(at, {kind == 28 ? of(Op::del) : of(Op::set, Bytes(5120, '.'))});
      } else {
        const Bytes word = "<" + std::to_string(1000 + round) + ">";
        const size_t size = value(at).empty() ? 5120 : 256 * (1 + dice_.below(10));
        if (in_order) words[word] = sites_[at].next;
        run(at, {of(Op::append, word + Bytes(size - word.size(), '-'))});
      }
      expect(value(at).find('\0') == Bytes::npos, "a read shows zeros");
    }
    settle();
    Bytes kept = value();
    expect(kept.find('\0') == Bytes::npos, "zeros stay");
    for (const crdt::Conflict& conflict : conflicts()) kept += conflict.value;
    for (const auto& [word, dot] : words) expect(kept.find(word) != Bytes::npos, word + " has vanished");
  }

  void anything() {
    for (int round = 0; round < 40; ++round) {
      const size_t at = dice_.below(3);
      for (uint64_t left = dice_.below(4); left > 0; --left) deliver(dice_.below(3), false);
      std::vector<Request> writes(1 + dice_.below(3));
      for (Request& write : writes) write = draw_any_write();
      run(at, dice_.chance(1, 10) ? std::vector{set_with_context(at)} : writes);
      if (dice_.chance(1, 15)) remove_expired();
      collect(at, {}, dice_.chance(1, 10));
      if (const auto all = dice_.chance(1, 5) ? conflicts(at) : std::vector<crdt::Conflict>(); !all.empty())
        dice_.chance(1, 2) ? restore(at, all[dice_.below(all.size())]) : drop(at, all.back());
    }
    expect_losses_in_dump();
    race({}, {of(Op::set, "last")}, {});
    expect(layers() == 0 && value() == "last", "SET leaves extents");
  }

 private:
  void race(const std::vector<Request>& before, const std::vector<Request>& first,
            const std::vector<Request>& second) {
    run(0, before);
    settle();
    run(0, first);
    run(1, second);
    settle();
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
  bool has_bit(uint64_t one, size_t at) {
    return read(bit_request("k", static_cast<uint32_t>(one), {}), at).values.at(0) == "1";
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
      return kind < 5 ? of(Op::append, text) : of(Op::setrange, text, static_cast<int64_t>(offset));
    }
    const crdt::BitField field{.action = crdt::BitField::Action::set,
                               .width = static_cast<uint8_t>(kind < 11 ? 1 : 60),
                               .offset = static_cast<uint32_t>(8 * offset + dice_.below(8)),
                               .operand = static_cast<int64_t>(dice_.next() >> 1)};
    string.resize(std::max(string.size(), field.bytes_needed()));
    field.write(string, field.operand);
    Request request = of(Op::bitfield);
    field.append_to(request.value);
    return request;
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

  const Bytes base_ = Bytes(5000, '.');
};

}  // namespace

std::optional<std::string> run_extent_history(uint64_t seed) {
  using H = ExtentHistory;
  constexpr std::array kStories{&H::reset_meets_bit,
                                &H::ranges_meet,
                                &H::growth_meets_surplus,
                                &H::expiry_meets_write,
                                &H::ttls_meet,
                                &H::conversion_meets_others,
                                &H::context_meets_write,
                                &H::restores_meet,
                                &H::costs_stay_small,
                                &H::write_meets_losers,
                                &H::append_meets_range,
                                &H::restore_is_interrupted,
                                &H::loser_is_journalled_twice,
                                &H::older_nodes_get_whole_strings,
                                &H::delete_meets_change,
                                &H::set_meets_change,
                                &H::retired_strings_are_bounded,
                                &H::full_disk_meets_change,
                                &H::changes_overtake,
                                &H::busy_rivals_agree,
                                &H::append_passes_gap,
                                &H::rivals_stay_cheap,
                                &H::nodes_collect_layers,
                                &H::large_appends_meet,
                                &H::large_loss_is_counted,
                                &H::copy_meets_padding,
                                &H::write_meets_padding,
                                &H::nodes_wait_for_bytes,
                                &H::nodes_list_losses};
  constexpr std::array kHistories{&H::writes_in_turn, &H::concurrent_bits, &H::concurrent_appends,
                                  &H::appends_and_deletes, &H::anything};
  const auto run =
      seed - 1 < kStories.size() ? kStories.at(seed - 1) : kHistories.at(seed % kHistories.size());
  return what_fails([=] { (ExtentHistory(seed).*run)(); });
}

}  // namespace atolldb::sim

#include "tests/sim/extent_history.h"

#include <algorithm>
#include <deque>
#include <set>

#include "crdt/deltas/extent_items.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/pieces.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/reads.h"
#include "region/core/scheduler/key_draft.h"
#include "tests/crdt/map_rows.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {
namespace {

using region::Op;
using region::Request;

class ExtentRegions {
 public:
  explicit ExtentRegions(uint64_t seed) : dice_(seed) {
    for (uint16_t i = 0; i < 3; ++i) sites_.emplace_back(i, dice_.chance(1, 2) ? 2 : 1000);
  }

 protected:
  struct Site {
    Site(uint16_t number, size_t cleared_at_once_max)
        : next{{static_cast<NodeNumber>(number + 1), 1, 7}, 1},
          data(PartitionId{0}, {{1, 2}, 1}, rows, cleared_at_once_max) {
      data.set_origin({.region = RegionId{number}, .regions = 3, .records_basis = true, .has_extents = true});
    }
    Dot next;
    crdt::MapRows rows;
    crdt::Replica data;
    std::deque<crdt::Delta> inbox;
  };

  static Request of(Op op, Bytes value = {}, int64_t amount = 0) {
    Request request{.op = op, .key = Key("k"), .value = std::move(value)};
    request.amount = amount;
    return request;
  }
  static Request bit(uint64_t at, bool value = true) {
    return bit_request("k", static_cast<uint32_t>(at), value);
  }
  static Request expire(uint64_t ms) {
    Request request = of(Op::expire);
    request.expiry = {region::Expiry::Kind::in, ms};
    return request;
  }

  crdt::Hlc tick(uint64_t ms = 1) {
    now_ms_ += ms;
    for (Site& site : sites_) site.data.set_time(now_ms_);
    return crdt::Hlc::from_wall(now_ms_);
  }
  void publish(size_t at, const std::optional<crdt::Delta>& delta) {
    if (!delta) return;
    const auto decoded = crdt::decode_update(crdt::encode(*delta));
    expect(decoded.has_value(), "an update cannot be decoded: " + (decoded ? "" : decoded.error().message));
    sites_[at].data.apply(*decoded);
    ++sites_[at].next.counter;
    for (Site& other : sites_)
      if (&other != &sites_[at]) other.inbox.push_back(*decoded);
  }
  void run(size_t at, const std::vector<Request>& writes) {
    Site& site = sites_[at];
    region::KeyDraft draft(site.data, "k",
                           {.first_dot = site.next,
                            .stamp = tick(),
                            .direct = dice_.chance(1, 2) ? &site.data : nullptr,
                            .origin = site.data.origin()});
    for (const Request& write : writes) draft.perform(write);
    publish(at, draft.take_update(site.next));
  }
  void put_back(size_t at, const Bytes& hash, std::vector<crdt::PieceItem> items) {
    crdt::PutBack put{
        .piece = {.key = Key("k"), .kind = crdt::Piece::Kind::extents, .items = std::move(items)},
        .time_ms = 1,
        .context_items = {{.name = hash}}};
    publish(at, crdt::put_back(sites_[at].data, std::move(put), sites_[at].next, tick())->delta);
  }
  // An update may overtake any update that it does not name as its predecessor.
  void deliver(size_t at, bool in_order = true) {
    Site& site = sites_[at];
    if (site.inbox.empty()) return;
    auto update = site.inbox.begin() + static_cast<ptrdiff_t>(in_order ? 0 : dice_.below(site.inbox.size()));
    if (!site.data.clock().covers(update->after)) update = site.inbox.begin();
    site.data.apply(*update);
    site.inbox.erase(update);
  }
  void settle() {
    for (size_t at = 0; at < sites_.size(); ++at) {
      while (!sites_[at].inbox.empty()) deliver(at);
      const Bytes before = value(at);
      while (sites_[at].data.sweeping()) sites_[at].data.sweep(100);
      expect(sites_[at].data.digest() == sites_[0].data.digest() && before == value(), "the regions differ");
    }
  }
  void remove_expired() {
    settle();
    publish(0, crdt::remove_expired(sites_[0].data, "k", sites_[0].next).delta);
  }

  region::Response read(const Request& request, size_t at = 0) {
    return region::read_value(sites_[at].data, request);
  }
  Bytes value(size_t at = 0) { return read(of(Op::get), at).value; }
  size_t layers() { return crdt::stored_layers(crdt::KeyRows(sites_[0].data, "k")).size(); }
  std::vector<crdt::Conflict> conflicts(size_t at = 0) {
    std::vector<crdt::Conflict> all;
    for (const auto& [key, place] : crdt::find_conflicts(sites_[at].data, {}, {}, SIZE_MAX).places)
      std::ranges::move(crdt::conflicts_at(sites_[at].data, key, place), std::back_inserter(all));
    return all;
  }
  bool is_in_conflict(BytesView text) {
    return std::ranges::any_of(
        conflicts(), [text](const crdt::Conflict& one) { return one.value.find(text) != Bytes::npos; });
  }
  void restore(size_t at, const crdt::Conflict& conflict) {
    const crdt::Hlc stamp = tick();
    auto write = crdt::write_back(sites_[at].data, "k", conflict, {}, sites_[at].next, stamp);
    if (!write || !write->delta) return;
    region::give_deadline(sites_[at].data, of(Op::restore), stamp, *write);
    publish(at, write->delta);
  }
  void drop(size_t at, const crdt::Conflict& conflict) {
    crdt::Mutation write;
    crdt::drop_extent_losses({sites_[at].data, "k", crdt::KeyState::to_read}, {conflict}, sites_[at].next,
                             write);
    publish(at, write.delta);
  }
  Request set_with_context(size_t at) {
    Request write = of(Op::set_context, "resolved");
    write.args = {read(of(Op::siblings), at).value};
    return write;
  }

  Prng dice_;
  std::deque<Site> sites_;
  uint64_t now_ms_ = 1'800'000'000'000;
};

class ExtentHistory : ExtentRegions {
 public:
  using ExtentRegions::ExtentRegions;

  // -- Stories

  void reset_meets_bit() {
    race({bit(0)}, {of(Op::del), bit(1)}, {bit(2)});
    expect(value() == "@" && is_in_conflict("0:1:\xa0,1"),
           "a reset leaves old bits, or drops a concurrent bit silently");
    run(1, {of(Op::del)});
    settle();
    expect(layers() == 0 && conflicts().size() == 1, "a delete does not move an orphan to the journal");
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
    expect(conflicts().empty() && layers() == 0, "a context does not replace what it has read");
  }
  void restores_meet() {
    const std::vector<crdt::PieceItem> items = crdt::piece_in_extents(base_).items;
    for (const size_t at : {0, 1}) put_back(at, "saved", {items[0], items[1]});
    run(1, {bit(39'999)});
    put_back(0, "other", {crdt::piece_in_extents(Bytes(5000, 'x')).items[2]});
    put_back(1, "saved", items);
    settle();
    expect(value() == base_.substr(1) + "/" && conflicts().empty(), "restores do not yield the saved string");
  }

  void writes_overtake_restore() {
    const std::vector<crdt::PieceItem> items = crdt::piece_in_extents(base_).items;
    put_back(0, "saved", {items[0]});
    settle();
    run(0, {of(Op::setrange, "here", 0)});
    run(1, {of(Op::append, "there")});
    put_back(0, "saved", items);
    settle();
    expect(conflicts().size() == 2, "a write during a restore drops saved bytes silently");
  }
  void loser_is_journalled_twice() {
    run(0, {of(Op::append, base_)});
    run(1, {of(Op::set, "winner")});
    deliver(1);
    run(0, {of(Op::append, "more")});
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
         {of(Op::append, Bytes(9'000'000, 'B'))});
    run(0, {of(Op::del)});
    int64_t kept = 0;
    for (const crdt::Conflict& conflict : conflicts()) kept += std::ranges::count(conflict.value, 'B');
    expect(kept == 9'000'000 && conflicts().size() == 2, "the journal lacks a part of a large APPEND");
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
    size_t bytes_read = 0;
    crdt::Draft metered(sites_[0].data, "k", sites_[0].next, crdt::DotSharing::within_rows,
                        [&bytes_read](BytesView row, bool) { return (bytes_read += row.size()) < SIZE_MAX; });
    expect(region::read_value(metered.data(), bit_request("k", 800'000, {})).values.at(0) == "1" &&
               bytes_read < 3 * crdt::kExtentBytes,
           "GETBIT reads more than it touches");
  }
  void older_nodes_get_whole_strings() {
    sites_[0].data.set_origin({.regions = 3});
    run(0, {bit(1), of(Op::append, base_), of(Op::setrange, "!", 5001), bit(UINT32_MAX)});
    expect(layers() == 0 && value() == "@" + base_ + "!",
           "extents are written before all nodes can read them");
  }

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

  // The oracle is a set in which an addition wins against a concurrent removal.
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
      expect(has_bit(one, 0) != dots.empty(), "the bit " + std::to_string(one) + " is wrong");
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
      if (dice_.chance(1, 3)) continue;
      Bytes text;
      for (uint64_t left = 1 + dice_.below(6); left > 0; --left)
        text += *words.insert("<" + std::to_string(1000 + words.size()) + ">").first + Bytes(250, '-');
      run(at, {of(Op::append, text)});
      logs.insert(value(at));
    }
    settle();
    expect((logs.contains(value()) && value().find('\0') == Bytes::npos) ||
               (regions == 3 && !conflicts().empty()),
           "no region has written the log");
    Bytes kept = value();
    for (const crdt::Conflict& conflict : conflicts()) kept += conflict.value;
    for (const Bytes& word : words) expect(kept.find(word) != Bytes::npos, word + " has vanished");
  }

  void anything() {
    for (int round = 0; round < 40; ++round) {
      const size_t at = dice_.below(3);
      for (uint64_t left = dice_.below(4); left > 0; --left) deliver(dice_.below(3), false);
      std::vector<Request> writes(1 + dice_.below(3));
      for (Request& write : writes) write = draw_any_write();
      run(at, dice_.chance(1, 10) ? std::vector{set_with_context(at)} : writes);
      if (dice_.chance(1, 15)) remove_expired();
      if (const auto all = dice_.chance(1, 5) ? conflicts(at) : std::vector<crdt::Conflict>(); !all.empty())
        dice_.chance(1, 2) ? restore(at, all[dice_.below(all.size())]) : drop(at, all.back());
    }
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
                                &H::large_appends_meet,
                                &H::writes_overtake_restore,
                                &H::loser_is_journalled_twice,
                                &H::older_nodes_get_whole_strings};
  constexpr std::array kHistories{&H::writes_in_turn, &H::concurrent_bits, &H::concurrent_appends,
                                  &H::anything};
  const auto run =
      seed - 1 < kStories.size() ? kStories.at(seed - 1) : kHistories.at(seed % kHistories.size());
  return what_fails([=] { (ExtentHistory(seed).*run)(); });
}

}  // namespace atolldb::sim

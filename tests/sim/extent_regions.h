#pragma once
// Three regions of one replica each, which change one key and exchange their updates on demand. No fold
// or collection may change what a region reads.

#include <algorithm>
#include <deque>
#include <map>

#include "crdt/base/printable.h"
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
#include "tests/sim/extent_history.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {

class ExtentRegions {
 public:
  explicit ExtentRegions(uint64_t seed) : dice_(seed) {
    for (uint16_t i = 0; i < 3; ++i) sites_.emplace_back(i, dice_.chance(1, 2) ? 2 : 1000);
  }

 protected:
  using Op = region::Op;
  using Request = region::Request;

  struct Site {
    Site(uint16_t number, size_t cleared_at_once_max)
        : next{{static_cast<NodeNumber>(number + 1), 1, 7}, 1},
          data(PartitionId{0}, {{1, 2}, 1}, rows, cleared_at_once_max) {
      data.set_origin({.region = RegionId{number},
                       .regions = 3,
                       .records_basis = true,
                       .has_extents = true,
                       .has_patches = true});
    }
    Dot next;
    crdt::MapRows rows;
    crdt::Replica data;
    std::deque<crdt::Delta> inbox;
    std::vector<crdt::DotSet> clocks{1};  // These are all version vectors that the region has had.
    crdt::DotSet past;                    // These are the merged updates, and all that those follow from.
  };

  static Request of(Op op, Bytes value = {}, int64_t amount = 0) {
    Request request{.op = op, .key = Key("k"), .value = std::move(value)};
    request.amount = amount;
    return request;
  }
  static Request bit(uint64_t at, bool value = true) {
    return bit_request("k", static_cast<uint32_t>(at), value);
  }
  static Request range(uint64_t offset, Bytes text) {
    return of(Op::setrange, std::move(text), static_cast<int64_t>(offset));
  }
  static Request field(const crdt::BitField& access) {
    Request request = of(Op::bitfield);
    access.append_to(request.value);
    return request;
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
  // Abbreviates runs of equal bytes.
  static std::string brief(BytesView bytes) {
    std::string out;
    while (!bytes.empty() && out.size() < 300) {
      const size_t count = std::min(bytes.find_first_not_of(bytes[0]), bytes.size());
      out += count > 4 ? printable(bytes.substr(0, 1)) + "{" + std::to_string(count) + "}"
                       : printable(bytes.substr(0, count));
      bytes.remove_prefix(count);
    }
    return out;
  }
  static void trace(size_t at, const Request& write) {
    if (Stage::trace_to == nullptr) return;
    *Stage::trace_to << at << ": " << info_of(write.op).name << ' ';
    if (write.op != Op::bitfield)
      *Stage::trace_to << write.amount << ' ' << brief(write.value);
    else
      for (const crdt::BitField& one :
           crdt::BitField::decode_all(write.value).value_or(std::vector<crdt::BitField>()))
        *Stage::trace_to << 'u' << int{one.width} << ' ' << one.offset << ' ' << one.operand;
    *Stage::trace_to << '\n';
  }
  void trace(size_t at, const Dot& merged) {
    if (Stage::trace_to == nullptr) return;
    *Stage::trace_to << at << ":   has " << raw(merged.actor.node) - 1 << '.' << merged.counter
                     << (cleanups_.contains(merged) ? " (cleanup)" : "") << " = " << brief(value(at));
    for (const crdt::Conflict& one : conflicts(at)) *Stage::trace_to << " | " << brief(one.value);
    *Stage::trace_to << '\n';
  }
  // Returns whether an update has reached the region before an update that it follows from.
  bool has_gap(size_t at) const { return !sites_[at].data.clock().covers(sites_[at].past); }
  // A cleanup may change a read if it has overtaken a delete or the removal of a loser, or if bits have
  // waited for all that their delete had seen (docs/internals/exceptions.md).
  bool has_unsettled_delete(size_t at) const {
    const Site& site = sites_[at];
    const crdt::KeyState key(site.data, "k", crdt::KeyState::to_read);
    return minus(site.past, site.data.clock()).intersects(deletes_) ||
           (key.awaits_heads() && !key.rootless_heads().empty());
  }
  void merge(size_t at, const crdt::Delta& update) {
    Site& site = sites_[at];
    site.past.join(pasts_.try_emplace(update.dot(), site.past).first->second);
    const bool is_checked = cleanups_.contains(update.dot()) && !has_unsettled_delete(at);
    const region::Response before = is_checked ? read(of(Op::get), at) : region::Response();
    site.data.apply(update);
    trace(at, update.dot());
    if (is_checked) {
      const region::Response after = read(of(Op::get), at);
      expect(before.value == after.value, "a cleanup changes the string");
      expect(before.number == after.number, "a cleanup changes the TTL");
    }
    site.clocks.push_back(site.data.clock());
    site.past.insert(update.dot());
  }
  void publish(size_t at, std::optional<crdt::Delta> delta) {
    if (!delta) return;
    dropped_ += crdt::bound_journal(sites_[at].data, *delta);
    const auto decoded = crdt::decode_update(crdt::encode(*delta));
    expect(decoded.has_value(), "an update cannot be decoded: " + (decoded ? "" : decoded.error().message));
    const auto removes = [](const crdt::Part& part) {
      return part.name == crdt::header_row() || part.name.tag == crdt::RowTag::journal ||
             (part.name == crdt::root_row(crdt::slot_in(part.name.id)) && part.live.empty());
    };
    if (!cleanups_.contains(decoded->dot()) && decoded->any_part(removes)) deletes_.insert(decoded->dot());
    merge(at, *decoded);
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
    for (const Request& write : writes) {
      trace(at, write);
      draft.perform(write);
    }
    publish(at, draft.take_update(site.next));
  }
  // Restores the items from `first` up to `end` of the string `saved`.
  void put_back(size_t at, const Bytes& saved, size_t first, size_t end, crdt::PutBackMode mode = {}) {
    crdt::PutBack put{.piece = crdt::piece_in_extents(saved), .mode = mode, .time_ms = 1};
    std::vector<crdt::PieceItem>& items = put.piece.items;
    put.piece.key = Key("k");
    put.context_items = {crdt::SavedPortion{saved, first, end == items.size()}.item()};
    items.resize(end);
    items.erase(items.begin(), items.begin() + static_cast<ptrdiff_t>(first));
    if (const auto write = crdt::put_back(sites_[at].data, std::move(put), sites_[at].next, tick()))
      publish(at, write->delta);
  }
  // An update may overtake any update that it does not name as its predecessor.
  void deliver(size_t at, bool in_order = true) {
    Site& site = sites_[at];
    if (site.inbox.empty()) return;
    auto update = site.inbox.begin() + static_cast<ptrdiff_t>(in_order ? 0 : dice_.below(site.inbox.size()));
    if (!site.data.ready(*update)) update = site.inbox.begin();
    merge(at, *update);
    site.inbox.erase(update);
  }
  void overtake(size_t at) {
    Site& site = sites_[at];
    if (!site.data.ready(site.inbox.back())) return;
    merge(at, site.inbox.back());
    site.inbox.pop_back();
  }
  // All regions have these updates, and this region has all that they had when they got them.
  crdt::DotSet horizon(size_t at) {
    const crdt::DotSet& arrived = sites_[at].data.clock();
    crdt::DotSet stable = arrived;
    for (const Site& site : sites_)
      stable.intersect(*std::find_if(site.clocks.rbegin(), site.clocks.rend(),
                                     [&](const crdt::DotSet& clock) { return arrived.covers(clock); }));
    return stable;
  }
  // Returns whether the region has made an update. The first region also folds.
  bool clean_up(size_t at, bool is_disk_full = false) {
    Site& site = sites_[at];
    const crdt::DotSet stable = horizon(at);
    tick(0);
    for (int steps = 0;; ++steps) {
      auto delta = crdt::collect_layers(site.data, "k", site.next, {stable, is_disk_full, at == 0}).delta;
      if (!delta) return steps > 0;
      expect(steps < 1000, "a cleanup does not end");
      cleanups_.insert(site.next);
      publish(at, std::move(delta));
    }
  }
  void settle() {
    deliver_all();
    for (int rounds = 0; clean_up(0); ++rounds) {
      expect(rounds < 20, "cleanups do not end");
      deliver_all();
    }
  }
  // The second writes are later than the first.
  void race(const std::vector<Request>& before, const std::vector<Request>& first,
            const std::vector<Request>& second) {
    run(0, before);
    settle();
    run(0, first);
    run(1, second);
    settle();
  }
  void deliver_all() {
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
    settle();
  }

  region::Response read(const Request& request, size_t at = 0) {
    return region::read_value(sites_[at].data, request);
  }
  Bytes value(size_t at = 0) { return read(of(Op::get), at).value; }
  bool has_bit(uint64_t one, size_t at = 0) {
    return read(bit_request("k", static_cast<uint32_t>(one), {}), at).values.at(0) == "1";
  }
  size_t extent_rows() {
    while (sites_[0].data.sweeping()) sites_[0].data.sweep(100);
    return std::ranges::count_if(sites_[0].rows.rows,
                                 [](const auto& row) { return is_extent_row(row.first); });
  }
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
  size_t bytes_read_by(const Request& request) {
    size_t bytes = 0;
    crdt::Draft metered(sites_[0].data, "k", sites_[0].next, crdt::DotSharing::within_rows,
                        [&bytes](BytesView row, bool) { return (bytes += row.size()) < SIZE_MAX; });
    region::read_value(metered.data(), request);
    return bytes;
  }
  void expect_losses_in_dump() {
    std::vector<Bytes> dumped;
    crdt::DumpedKey page;
    do {
      page = *crdt::dump_key(sites_[0].data, "k", page.next);
      for (crdt::Piece& piece : page.pieces)
        if (piece.state == crdt::Piece::State::lost && piece.kind == crdt::Piece::Kind::string)
          dumped.push_back(std::move(piece.items.front().values.front().value));
    } while (!page.next.empty());
    for (const crdt::Conflict& one : conflicts())
      expect(one.row != crdt::RowTag::extent || std::ranges::count(dumped, one.value) > 0,
             "a dump lacks lost extents");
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

  const Bytes base_ = Bytes(5000, '.');
  size_t dropped_ = 0;
  crdt::DotSet cleanups_, deletes_;
  std::map<Dot, crdt::DotSet> pasts_;
  Prng dice_;
  std::deque<Site> sites_;
  uint64_t now_ms_ = 1'800'000'000'000;
};

}  // namespace atolldb::sim

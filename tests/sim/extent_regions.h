#pragma once
// Three regions of one replica each, which change one key and exchange their updates on demand.

#include <algorithm>
#include <deque>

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
  void publish(size_t at, std::optional<crdt::Delta> delta) {
    if (!delta) return;
    dropped_ += crdt::bound_journal(sites_[at].data, *delta);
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
    if (!site.data.clock().covers(update->after)) update = site.inbox.begin();
    site.data.apply(*update);
    site.inbox.erase(update);
  }
  void overtake(size_t at) {
    Site& site = sites_[at];
    if (!site.data.ready(site.inbox.back())) return;
    site.data.apply(site.inbox.back());
    site.inbox.pop_back();
  }
  void collect(size_t at, const crdt::DotSet& stable = {}, bool is_disk_full = false) {
    while (auto delta =
               crdt::collect_layers(sites_[at].data, "k", sites_[at].next, {stable, is_disk_full}).delta) {
      expect(crdt::only_removes(*delta), "a full disk would refuse a collection");
      publish(at, std::move(delta));
    }
  }
  void settle() {
    deliver_all();
    collect(0, sites_[0].data.clock());
    deliver_all();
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

  size_t dropped_ = 0;
  Prng dice_;
  std::deque<Site> sites_;
  uint64_t now_ms_ = 1'800'000'000'000;
};

}  // namespace atolldb::sim

// The string fences of version 0.7, which a cluster writes until it has agreed on format 17.
#include "crdt/rows/fences.h"

#include <algorithm>
#include <array>
#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "crdt/replica/draft.h"
#include "crdt/replica/fencing.h"
#include "crdt/replica/key_fencing.h"
#include "tests/crdt/site.h"

namespace atolldb::crdt {
namespace {

constexpr uint64_t kFencedTtlEnd = uint64_t{1} << 41;

// A replica of the key "k" whose updates are completed as a coordinator completes them.
struct FencedSite : Site {
  using Site::Site;

  Dot next() const { return {actor, counter + 1}; }
  Row row() const { return KeyRows(replica, "k").stored(string_row()); }

  Delta commit(Delta update) {
    carry_fences(replica, horizon, update);
    Result<Delta> sent = decode_delta(encode(update));
    REQUIRE(sent);
    ++counter;
    replica.apply(*sent);
    return std::move(*sent);
  }
  static Delta deletion_on(Replica& data, const Dot& dot) {
    Mutation deletion = *data.del("k", dot, {});
    ask_for_fence(data, "k", dot, deletion);
    date(data, deletion.update(), std::nullopt, false);
    return deletion.update();
  }
  Delta value_on(Replica& data, const Dot& dot, uint64_t until_ms) const {
    Delta update =
        strings::set(data, "k", to_string(next()) + Bytes(counter % 2 * 2'000, 'v'), dot, hlc())->update();
    date(data, update, until_ms, false);
    return update;
  }
  Delta save(uint64_t until_ms = kNever) { return commit(value_on(replica, next(), until_ms)); }
  Delta log_out() { return commit(deletion_on(replica, next())); }
  // Runs a transaction, whose letters stand for DEL and SET.
  Delta transact(std::string_view writes) {
    Draft draft(replica, "k", next(), DotSharing::within_rows, [](BytesView, bool) { return true; });
    for (const char write : writes)
      draft.replace(write == 'd' ? deletion_on(draft.data(), draft.next_dot())
                                 : value_on(draft.data(), draft.next_dot(), kNever));
    return commit(Mutation{draft.update(next())}.update());
  }
  Delta remove_fences() { return commit(keep_visible({replica, "k"}, row(), horizon, next())); }

  DotSet horizon;
};

// Three replicas, and an oracle that knows only which updates each writer had heard of.
class FenceHistory {
 public:
  explicit FenceHistory(uint64_t seed) : dice_(seed), deliveries_(1 + seed % 16) {}

  void step() {
    const size_t index = dice_.below(sites_.size());
    FencedSite& site = sites_[index];
    const uint64_t move = dice_.below(8 + deliveries_);
    const DotSet past = heard_by(site);
    if (move <= 1) log_.push_back({site.save(move == 0 ? kNever : kFencedTtlEnd), past, true, false});
    if (move == 2) log_.push_back({site.log_out(), past, false, true});
    if (move == 3) log_.push_back({site.transact("ds"), past, true, true});
    if (move == 4 && !site.row().live.empty())
      log_.push_back(
          {site.commit(set_deadline(site.replica, "k", kFencedTtlEnd + 1, site.next(), site.hlc())->update()),
           past});
    if (move == 5) exchange(sites_[(index + 1 + dice_.below(2)) % sites_.size()], site);
    if (move == 6) remove_fences(site);
    if (move >= 7) deliver_one(site);
    check(site);
  }

  void finish() {
    for (int round = 0; round < 2; ++round) {
      for (FencedSite& site : sites_) {
        while (deliver_one(site)) check(site);
        REQUIRE(site.rows.rows == sites_.front().rows.rows);
        REQUIRE(site.replica.digest() == sites_.front().replica.digest());
      }
      remove_fences(sites_.front());
    }
    REQUIRE(sites_.back().row().fences.empty());
  }

 private:
  struct Logged {
    Delta delta;
    DotSet past;
    bool sets = false, deletes = false;
  };

  DotSet heard_by(const FencedSite& site) const {
    DotSet heard = site.replica.clock();
    for (const Logged& one : log_)
      if (site.replica.clock().covers(one.delta.dots)) heard.join(one.past);
    return heard;
  }
  bool deliver_one(FencedSite& site) {
    std::vector<const Delta*> ready;
    for (const Logged& one : log_)
      if (!site.replica.clock().covers(one.delta.dots) && site.replica.ready(one.delta))
        ready.push_back(&one.delta);
    return !ready.empty() && site.replica.apply(*ready[dice_.below(ready.size())]);
  }
  void remove_fences(FencedSite& site) {
    if (site.replica.clock().size() < log_.size() || site.row().fences.empty()) return;
    const DotSet past = site.horizon = site.replica.clock();
    for (const FencedSite& other : sites_) site.horizon.intersect(other.replica.clock());
    log_.push_back({site.remove_fences(), past});
  }
  void check(const FencedSite& site) const {
    const DotSet heard = heard_by(site);
    const Row row = site.row();
    for (const Logged& write : log_) {
      if (!write.sets || !site.replica.clock().covers(write.delta.dots)) continue;
      // A replaced fence may hide the value until the delete that has replaced the fence arrives.
      bool may_be_gone =
          find(row.hidden, write.delta.dot()) != nullptr && !site.replica.clock().covers(write.past);
      bool must_be_gone = false;
      for (const Logged& other : log_) {
        if (&other == &write || write.past.covers(other.delta.dots) || !heard.covers(other.delta.dots))
          continue;
        may_be_gone = may_be_gone || other.deletes || (other.sets && other.past.covers(write.delta.dots));
        must_be_gone = must_be_gone || (other.deletes && site.replica.clock().covers(other.delta.dots));
      }
      REQUIRE((row.find(write.delta.dot()) == nullptr ? may_be_gone : !must_be_gone));
    }
  }

  Prng dice_;
  const uint64_t deliveries_;
  std::array<FencedSite, 3> sites_{FencedSite(1), FencedSite(2), FencedSite(3)};
  std::vector<Logged> log_;
};

}  // namespace

TEST_CASE("fences: random histories show no deleted value, lose no good value, and converge") {
  for (uint64_t seed = 0; seed < 1'000; ++seed) {
    CAPTURE(seed);
    FenceHistory history(seed);
    for (int step = 0; step < 50; ++step) history.step();
    history.finish();
  }
}

TEST_CASE("fences: a transaction that deletes anywhere among its writes hides a concurrent value") {
  const std::string_view writes = GENERATE("d", "sd", "ds", "dss", "sds");
  FencedSite eu(1), us(2);
  const Delta fill = us.save();
  eu.transact(writes);
  eu.replica.apply(fill);
  CHECK(eu.row().hidden.size() == 1);
  CHECK(eu.siblings("k").size() == (writes.ends_with('s') ? 1 : 0));
  eu.save();
  CHECK(eu.row().hidden.empty());
  CHECK(eu.journal("k").empty());
}

TEST_CASE("fences: after their removal, a refilled row is plain and a deleted row is gone") {
  FencedSite site(1);
  site.log_out();
  site.save();
  CHECK(is_fenced(site.rows.rows.begin()->second));
  site.horizon = site.replica.clock();
  site.remove_fences();
  CHECK_FALSE(is_dated(site.rows.rows.begin()->second));
  site.log_out();
  site.horizon = site.replica.clock();
  site.remove_fences();
  CHECK(site.rows.rows.empty());
}

TEST_CASE("fences: a row keeps the TTL of a hidden value, and a damaged row is refused") {
  FencedSite eu(1), us(2);
  eu.log_out();
  eu.replica.apply(us.save(kFencedTtlEnd));
  Row row = eu.row();
  CHECK(row.hidden.at(0).until_ms == kFencedTtlEnd);
  const Bytes bytes = encode(row, string_row());
  CHECK_FALSE(decode_row(header_row(), bytes));
  for (size_t size = 0; size < bytes.size(); ++size)
    CHECK_FALSE(decode_row(string_row(), bytes.substr(0, size)));
  row.fences.push_back(row.fences.front());
  CHECK_FALSE(decode_row(string_row(), encode(row, string_row())));
}

}  // namespace atolldb::crdt

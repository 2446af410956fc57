// Exchange by difference (rule 16): which leaves two replicas need not talk about, and what the receiver does
// with them.
//
// An equal leaf holds at the sender what it held here when this replica was asked. What came here since and
// is in the sender's clock, the sender had and has removed: no complete exchange would leave it either.
#include <xxhash.h>

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/encoding/wire.h"
#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

uint64_t idle_sum(BytesView row_key, uint64_t which) {
  return which == 0 ? 0 : XXH3_64bits_withSeed(row_key.data(), row_key.size(), which);
}

void Replica::account_idle(uint32_t leaf, BytesView row_key, uint64_t before, uint64_t after) {
  if (before == after || (!idle_known_ && row_key > check_.at())) return;
  idle_[leaf] += idle_sum(row_key, after) - idle_sum(row_key, before);
}

// After rows of the leaf were changed without store().
void Replica::count_idle(uint32_t leaf) {
  idle_[leaf] = 0;
  const auto add = [&](BytesView key, BytesView bytes) {
    const uint64_t old = old_baselines(decode_stored(parse_row_key(key)->name, bytes));
    account_idle(leaf, key, 0, old);
    return true;
  };
  walk_leaf(leaf, std::cref(add));
}

Bytes Replica::encode_idle_sums() const {
  Bytes out;
  if (!idle_known_) return out;
  Writer writer(out);
  writer.array(2 * static_cast<size_t>(std::ranges::count_if(idle_, [](uint64_t sum) { return sum != 0; })));
  for (uint32_t leaf = 0; leaf < kTreeLeaves; ++leaf) {
    if (idle_[leaf] == 0) continue;
    writer.uint(leaf);
    writer.uint(idle_[leaf]);
  }
  return out;
}

Status Replica::restore_idle_sums(BytesView bytes) {
  if (bytes.empty()) return ok();
  Reader reader(bytes);
  LeafSums sums(kTreeLeaves);
  const size_t fields = reader.array();
  for (size_t i = 0; i < fields && reader.ok(); i += 2) {
    const uint64_t leaf = reader.uint(kTreeLeaves - 1);
    sums[leaf] = reader.uint();
  }
  if (!reader.done()) return reader.error("sums of idle baselines");
  idle_ = std::move(sums);
  idle_known_ = true;
  return ok();
}

uint64_t Replica::sum_of(uint32_t leaf) const { return leaves_[leaf].low + idle_[leaf]; }

// Leaves whose rows are not those that the clock speaks of: a clear has yet to take some out, or some are
// ahead of it.
Leaves Replica::unsettled_leaves() const {
  Leaves out = any_ahead() ? ahead_leaves_ : Leaves();
  for (const auto& [prefix, sweep] : sweeps_) out.set(placement_.leaf_of(hash_in(prefix)));
  return out;
}

LeafSums Replica::sums() const {
  LeafSums out;
  if (ahead_unknown_ || pull_ || steps_) return out;
  const Leaves unsettled = unsettled_leaves();
  for (uint32_t leaf = 0; leaf < kTreeLeaves; ++leaf)
    out.push_back(unsettled[leaf] ? ~sum_of(leaf) : sum_of(leaf));
  return out;
}

Leaves Replica::equal_leaves(const LeafSums& sums) const {
  Leaves out;
  if (sums.size() != kTreeLeaves || !idle_known_ || ahead_unknown_ || pull_) return out;
  for (uint32_t leaf = 0; leaf < kTreeLeaves; ++leaf) out[leaf] = sums[leaf] == sum_of(leaf);
  out &= ~unsettled_leaves();
  for (const auto& [key, dot] : waiting_.rows()) out.reset(placement_.leaf_of(hash_in(key)));
  return out;
}

void Replica::go_on_by(const Difference& difference) {
  if (pull_) pull_->difference = difference;
}

// The parts of a range of row keys that an exchange speaks of.
std::vector<Replica::Span> Replica::spoken_of(BytesView from, BytesView to, const Leaves& equal) const {
  std::vector<Span> out;
  const uint32_t begin = placement_.leaf_of(hash_in(from));
  for (uint32_t leaf = begin; leaf < kTreeLeaves;) {
    if (equal[leaf]) {
      ++leaf;
      continue;
    }
    Span span{leaf, leaf + 1, leaf == begin ? Bytes(from) : leaf_begin(placement_, partition_, leaf),
              Bytes(to)};
    while (span.end < kTreeLeaves && !equal[span.end]) ++span.end;
    if (span.from >= to) break;
    if (span.end < kTreeLeaves) span.to = std::min(span.to, leaf_begin(placement_, partition_, span.end));
    leaf = span.end;
    out.push_back(std::move(span));
  }
  return out;
}

// A chunk has arrived up to `next`: the equal leaves that it passed over are to be as their sender has them.
void Replica::drop_late(BytesView cursor, BytesView next) {
  const Difference& difference = pull_->difference;
  if (difference.equal.none() || canary(Canary::late_dots_stay)) return;
  const DotSet late = minus(pull_->clock, difference.had);
  if (late.empty()) return;
  const uint32_t end = next.empty() ? kTreeLeaves : placement_.leaf_of(hash_in(next));
  for (uint32_t leaf = cursor.empty() ? 0 : placement_.leaf_of(hash_in(cursor)); leaf < end; ++leaf) {
    const bool changed = difference.sums.empty() || difference.sums[leaf] != sum_of(leaf);
    if (difference.equal[leaf] && changed) drop_late(leaf, late);
  }
}

void Replica::drop_late(uint32_t leaf, const DotSet& late) {
  const auto is_late = [&](const auto& one) { return late.contains(one.dot); };
  std::vector<HeldRow> changed;
  const auto look = [&](BytesView key, BytesView bytes) {
    HeldRow held = held_row(*parse_row_key(key), key, bytes, true);
    const size_t gone = std::erase_if(held.row.live, is_late) + std::erase_if(held.row.timers, is_late);
    if (gone == 0) return true;
    held.changed = true;
    if (held.row.live.empty()) held.row.subject.clear();
    changed.push_back(std::move(held));
    return true;
  };
  walk_leaf(leaf, std::cref(look));
  if (changed.empty()) return;
  remembered_.reset();
  for (HeldRow& held : changed) {
    const RowKeyParts parts = *parse_row_key(held.row_key);
    store({parts.key, Bytes(parts.prefix), leaf}, held);
  }
}

}  // namespace atolldb::crdt

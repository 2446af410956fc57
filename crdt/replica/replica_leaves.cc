// Compares rows with the digests that are kept of them. A leaf of the hash tree is a range of rows. Where a
// leaf differs, another replica sends its rows, and the digest says which are right
// (docs/internals/storage.md, Missing rows).
#include <algorithm>

#include "crdt/replica/replica_impl.h"
#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

void Replica::account(uint32_t leaf, BytesView row_key, const std::optional<Digest>& before,
                      const std::optional<Digest>& after) {
  if (before) leaves_[leaf] -= *before, root_ -= *before;
  if (after) leaves_[leaf] += *after, root_ += *after;
  tell_checks(leaf, row_key, before, after);
}

void Replica::apply_row(const KeyPlace& key, BytesView row_key, const std::optional<Digest>& before,
                        const Digest& after, const Dot& dot) {
  account(placement_.leaf_of(key.hash), row_key, before, after);
  clock_.insert(dot);
  remembered_.reset();
  time_.prefix.clear();
}

void Replica::tell_checks(uint32_t leaf, BytesView row_key, const std::optional<Digest>& before,
                          const std::optional<Digest>& after) {
  check_.change(leaf, row_key, before, after);
  for (auto& [number, scan] : scans_) {
    scan.check.change(leaf, row_key, before, after);
    scan.before.change(leaf, row_key, before, after);
  }
}

Replica::Checked Replica::check(size_t rows_max, size_t bytes_max) {
  Checked out;
  size_t bytes_seen = 0;
  bool all = true;
  Bytes last = check_.at();
  if (!idle_known_ && last.empty()) idle_.assign(kTreeLeaves, 0);
  const auto show = [&](BytesView key, BytesView bytes) {
    if (out.rows == rows_max || bytes_seen >= bytes_max) return all = false;
    ++out.rows;
    bytes_seen += bytes.size();
    const std::optional<RowKeyParts> row = parse_row_key(key);
    ensure(row.has_value(), "the store holds row keys");
    const uint32_t leaf = placement_.leaf_of(row->place.hash);
    check_.show(leaf, digest_of_row(key, row->name.tag, bytes), leaves_);
    if (row_type(row->name.tag).may_hold_old_baselines(bytes))
      if (const uint64_t old = old_baselines(decode_stored(row->name, bytes)); old != 0) {
        rows_.note_old_baselines(key, old);
        if (!idle_known_) idle_[leaf] += idle_sum(key, old);
      }
    last = key;
    return true;
  };
  rows_.walk(last.empty() ? partition_begin(partition_) : Bytes(last) + '\0', partition_end(partition_),
             std::cref(show));
  check_.reach(std::move(last));
  if (all) check_.end(leaves_);
  out.differing = check_.take_differing();
  for (const uint32_t leaf : out.differing) counts_.restart_leaf(*this, leaf);
  if (!out.differing.empty()) named_.restart_all();
  out.all = all;
  if (!all) return out;
  check_ = {};
  idle_known_ = true;
  return out;
}

Bytes Replica::leaf_end(uint32_t leaf) const {
  return leaf + 1 < kTreeLeaves ? leaf_begin(placement_, partition_, leaf + 1) : partition_end(partition_);
}

void Replica::walk_leaf(uint32_t leaf, const std::function<bool(BytesView, BytesView)>& visit) const {
  rows_.walk(leaf_begin(placement_, partition_, leaf), leaf_end(leaf), visit);
}

// Rows of the leaf have changed without store().
void Replica::derive_again(uint32_t leaf) {
  count_idle(leaf);
  SortIndexes::rebuild(rows_, leaf_begin(placement_, partition_, leaf), leaf_end(leaf));
}

std::optional<Replica::LeafRows> Replica::leaf_rows(uint32_t leaf, size_t bytes_max) const {
  if (steps_) return std::nullopt;
  LeafRows out;
  out.clock = clock_;
  Digest sum;
  size_t bytes_seen = 0;
  const auto take = [&](BytesView key, BytesView bytes) {
    if (const auto digest = digest_of_row(key, parse_row_key(key)->name.tag, bytes)) sum += *digest;
    bytes_seen += key.size() + bytes.size();
    out.rows.emplace_back(key, bytes);
    return bytes_seen <= bytes_max;
  };
  walk_leaf(leaf, std::cref(take));
  if (bytes_seen > bytes_max) return std::nullopt;
  out.whole = sum == leaves_[leaf] && sweeps_.empty() && !any_ahead() && !pull_;
  return out;
}

// Its own rows and those that only the other one has are mostly what the digest speaks of; or these, and the
// other one's in place of older ones; or the other one's alone, where something that was removed is back.
// Where writes went over missing rows the digest itself is wrong: then equal clocks have equal rows (G3).
bool Replica::mend(uint32_t leaf, const DotSet& clock, bool whole,
                   const std::vector<std::pair<BytesView, BytesView>>& rows, bool outvoted) {
  struct Theirs {
    Bytes key;
    Row row;
    RowName name;
    std::optional<Digest> digest, own;
    bool missing = false;
  };
  ensure(!steps_, "a merge in steps ends before a repair");
  counts_.restart_leaf(*this, leaf);
  named_.restart_all();
  std::map<Bytes, std::optional<Digest>, std::less<>> own;
  Digest sum;
  const auto note = [&](BytesView key, BytesView bytes) {
    const auto digest = digest_of_row(key, parse_row_key(key)->name.tag, bytes);
    if (digest) sum += *digest;
    own.emplace(key, digest);
    return true;
  };
  walk_leaf(leaf, std::cref(note));
  const bool equal = whole && clock == clock_ && !any_ahead() && !pull_;
  if (outvoted ? !equal : sum == leaves_[leaf]) return !outvoted;
  // It may have what was removed here since, and that would stay.
  if (!sweeps_.empty() || !clock.covers(clock_)) return false;

  std::vector<Theirs> theirs;
  Digest with_missing = sum, with_theirs = sum, theirs_alone;
  for (const auto& [key, bytes] : rows) {
    const std::optional<RowKeyParts> parts = parse_row_key(key);
    if (!parts || placement_.place(parts->key).hash != parts->place.hash ||
        parts->place.partition != partition_ || placement_.leaf_of(parts->place.hash) != leaf)
      return false;
    Result<Row> row = decode_row(parts->name, bytes);
    if (!row) return false;
    Theirs one{Bytes(key), std::move(*row), parts->name, digest_of_row(key, parts->name.tag, bytes), {},
               true};
    if (one.digest) theirs_alone += *one.digest;
    if (const auto mine = own.find(key); mine != own.end()) {
      one.missing = false;
      one.own = mine->second;
      own.erase(mine);
      if (one.own == one.digest) continue;
      if (one.own) with_theirs -= *one.own;
    } else if (one.digest) {
      with_missing += *one.digest;
    }
    if (one.digest) with_theirs += *one.digest;
    theirs.push_back(std::move(one));
  }
  const bool enough = !outvoted && with_missing == leaves_[leaf];
  const bool with_own = enough || (!outvoted && with_theirs == leaves_[leaf]);
  if (!with_own && theirs_alone != leaves_[leaf] && !equal) return false;

  remembered_.reset();
  time_.prefix.clear();
  const DotSet unseen = minus(clock, retained());
  for (Theirs& one : theirs) {
    if (enough && !one.missing) continue;
    // As a merge would: what the other one had seen, and does not hold, is void here when it comes.
    if (one.name.tag != RowTag::header && row_type(one.name.tag).format.keeps_context)
      one.row.context.join(unseen);
    one.row.context.subtract(retained());
    for (const Live& l : one.row.live) one.row.context.erase(l.dot);
    if (one.row.empty()) continue;
    if (!one.row.context.empty())
      waiting_.wait(one.key,
                    {one.row.context.entries().back().actor, one.row.context.entries().back().last()});
    tell_checks(leaf, one.key, one.own, one.digest);
    if (const uint64_t first = one.row.first_deadline(); first != kNever) {
      rows_.note_deadline(parse_row_key(one.key)->prefix, first);
      dated_ = true;
    }
    note_item(parse_row_key(one.key)->prefix, one.name, !one.missing, one.row);
    rows_.put(one.key, encode(one.row, one.name), false);
  }
  if (with_own) {
    derive_again(leaf);
    return true;
  }
  for (const auto& [key, digest] : own) {
    if (!digest) continue;
    tell_checks(leaf, key, digest, std::nullopt);
    note_item(parse_row_key(key)->prefix, parse_row_key(key)->name, true, {});
    rows_.erase(key);
  }
  root_ -= leaves_[leaf];
  root_ += leaves_[leaf] = theirs_alone;
  derive_again(leaf);
  return true;
}

// A dot that the clock has and the row does not was either superseded or lost. It counts as superseded only
// if the row holds a write that the other replica has not seen yet.
bool Replica::may_lack(const DotSet& clock, const std::vector<std::pair<BytesView, BytesView>>& rows) const {
  const auto dots_of = [](const Row& row) {
    DotSet dots;
    for (const Live& l : row.live) dots.insert(l.dot);
    for (const Timer& timer : row.timers) dots.insert(timer.dot);
    return dots;
  };
  return std::ranges::any_of(rows, [&](const auto& theirs) {
    const std::optional<RowKeyParts> parts = parse_row_key(theirs.first);
    if (!parts || parts->place.partition != partition_) return true;
    const Result<Row> row = decode_row(parts->name, theirs.second);
    if (!row) return true;
    Bytes bytes;
    const DotSet own = rows_.get(theirs.first, bytes) ? dots_of(decode_stored(parts->name, bytes)) : DotSet();
    return clock.covers(own) && clock_.intersects(minus(dots_of(*row), own));
  });
}

void Replica::recount(uint32_t leaf) {
  counts_.restart_leaf(*this, leaf);
  Digest sum;
  const auto add = [&](BytesView key, BytesView bytes) {
    if (const auto digest = digest_of_row(key, parse_row_key(key)->name.tag, bytes)) sum += *digest;
    return true;
  };
  walk_leaf(leaf, std::cref(add));
  root_ -= leaves_[leaf];
  root_ += leaves_[leaf] = sum;
  derive_again(leaf);
}

}  // namespace atolldb::crdt

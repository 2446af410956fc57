// Finds and repairs the rows that a disk has lost (docs/internals/storage.md, Missing rows). If a leaf's rows
// do not match its digest, another replica sends its rows, and the digest decides which are right.
#include <algorithm>
#include <map>
#include <set>

#include "crdt/replica/replica.h"
#include "crdt/rows/fences.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

namespace {

// Rebuilds a leaf's baseline checksum and sorted-set indexes, after its rows have changed without store().
void derive_again(Rows& rows, LeafDigests& digests, uint32_t leaf) {
  digests.count_idle(rows, leaf);
  SortIndexes::rebuild(rows, digests.begin_of(leaf), digests.end_of(leaf));
}

void walk_names(Rows& rows, const LeafDigests& digests, uint32_t leaf, const Rows::Visitor& visit) {
  rows.walk(name_place(digests.begin_of(leaf)), name_place(digests.end_of(leaf)), visit);
}

struct LeafSurvey {
  Digest sum;
  std::set<Bytes> nameless;  // the prefixes of long keys that have values, but no name entry
};

LeafSurvey survey_leaf(Rows& rows, const LeafDigests& digests, uint32_t leaf) {
  LeafSurvey out;
  const auto add = [&out](BytesView key, BytesView bytes) {
    const std::optional<RowKeyParts> parts = parse_row_key(key);
    const auto digest = parts ? digest_of_row(key, parts->name.tag, bytes) : std::nullopt;
    if (!parts || !digest) return true;
    out.sum += *digest;
    if (is_of_long_key(key)) out.nameless.emplace(parts->prefix);
    return true;
  };
  digests.walk_leaf(rows, leaf, std::cref(add));
  std::erase_if(out.nameless, [&rows](const Bytes& prefix) { return find_key(rows, prefix).has_value(); });
  return out;
}

// Returns whether another row of the same key has a digest. The search gives up among very many baselines,
// and the scrub then corrects the database's size.
bool has_other_digested_row(Rows& rows, BytesView own) {
  constexpr size_t kSearchedRowsMax = 256;
  const BytesView prefix = own.substr(0, own.size() - 1 - sizeof(RowId));
  size_t left = kSearchedRowsMax;
  const auto visit = [&left](BytesView, BytesView row) {
    left = holds_live(row) || is_dated(row) ? 0 : left - 1;
    return left > 0;
  };
  rows.walk(Bytes(own) + '\0', key_end(prefix), std::cref(visit));
  if (left > 0) rows.walk(prefix, own, std::cref(visit));
  return left == 0;
}

}  // namespace

void Replica::account(uint32_t leaf, BytesView row_key, const std::optional<RowDigest>& before,
                      const std::optional<RowDigest>& after) {
  if (!digests_.is_off()) digests_.account(leaf, row_key, before, after);
  if (before.has_value() != after.has_value() && is_of_long_key(row_key) && !digests_.is_off() &&
      !has_other_digested_row(rows_, row_key))
    digests_.account_name(row_key.substr(0, row_key.size() - 1 - sizeof(RowId)), after ? 1 : -1);
  scans_.note_change(leaf, row_key, before, after);
}

void Replica::apply_row(const KeyPlace& key, BytesView row_key, const std::optional<RowDigest>& before,
                        const RowDigest& after, const Dot& dot) {
  account(placement_.leaf_of(key.hash), row_key, before, after);
  clock_.insert(dot);
  remembered_.reset();
  time_.forget_key();
}

LeafDigests::Checked Replica::check(size_t rows_max, size_t bytes_max) {
  LeafDigests::Checked out = digests_.check(rows_, rows_max, bytes_max);
  for (const uint32_t leaf : out.differing) counts_.restart_leaf(*this, leaf);
  if (out.differing.empty()) return out;
  named_.restart_all();
  return out;
}

std::optional<Replica::LeafRows> Replica::leaf_rows(uint32_t leaf, size_t bytes_max) const {
  if (steps_) return std::nullopt;
  LeafRows out;
  out.clock = clock_;
  Digest sum;
  size_t bytes_seen = 0;
  const auto take = [&](BytesView key, BytesView bytes) {
    if (const auto parts = parse_row_key(key))
      if (const auto digest = digest_of_row(key, parts->name.tag, bytes)) sum += *digest;
    bytes_seen += key.size() + bytes.size();
    out.rows.emplace_back(key, bytes);
    return bytes_seen <= bytes_max;
  };
  digests_.walk_leaf(rows_, leaf, std::cref(take));
  walk_names(rows_, digests_, leaf, std::cref(take));
  if (bytes_seen > bytes_max) return std::nullopt;
  out.whole = sum == digests_.leaf(leaf) && sweeps_.empty() && !ahead_.any(clock_) && !pull_;
  return out;
}

// A name matches its fingerprint or not, so it can be taken from a replica with any version vector.
bool Replica::repair_leaf(uint32_t leaf, const DotSet& clock, bool whole,
                          const std::vector<std::pair<BytesView, BytesView>>& rows, bool outvoted) {
  std::map<Bytes, KeyView> names;  // by prefix
  std::vector<std::pair<BytesView, BytesView>> others;
  for (const auto& [place, bytes] : rows) {
    if (const std::optional<Bytes> prefix = prefix_named_at(place)) {
      const KeyView key(bytes, key_in(*prefix).database());
      if (partition_of(place) != partition_ ||
          key_prefix(placement_.place_stored(partition_, key), key) != *prefix)
        return false;
      names.emplace(*prefix, key);
    } else {
      others.emplace_back(place, bytes);
    }
  }
  const LeafSurvey own = survey_leaf(rows_, digests_, leaf);
  const auto is_offered = [&names](const Bytes& prefix) { return names.contains(prefix); };
  const bool lacks_only_names = !outvoted && own.sum == digests_.leaf(leaf) && !own.nameless.empty();
  if (lacks_only_names && std::ranges::none_of(own.nameless, is_offered)) return false;
  if (!repair_rows(leaf, clock, whole, others, outvoted)) return false;
  digests_.forget_key_counts();
  walk_names(rows_, digests_, leaf, [&names](BytesView place, BytesView) {
    if (const std::optional<Bytes> prefix = prefix_named_at(place)) names.try_emplace(*prefix);
    return true;
  });
  for (const auto& [prefix, key] : names) keep_name(prefix, key);
  return true;
}

// Tests three sets of rows against the leaf's digest: the local rows plus the missing rows; the same, but
// with the other replica's version of each row that differs; and the other replica's rows alone, in case a
// deleted row has reappeared here. If a missing row has been overwritten since, the digest itself is wrong.
// The other replica's rows are then taken if the version vectors are equal, which implies equal rows (G3).
bool Replica::repair_rows(uint32_t leaf, const DotSet& clock, bool whole,
                          const std::vector<std::pair<BytesView, BytesView>>& rows, bool outvoted) {
  struct Theirs {
    Bytes key;
    Row row;
    RowName name;
    std::optional<RowDigest> digest, own;
    bool missing = false;
  };
  ensure(!steps_, "a merge in steps ends before a repair");
  counts_.restart_leaf(*this, leaf);
  named_.restart_all();
  std::map<Bytes, std::optional<RowDigest>, std::less<>> own;
  Digest sum;
  const auto note = [&](BytesView key, BytesView bytes) {
    const auto digest = digest_of_row(key, parse_row_key(key)->name.tag, bytes);
    if (digest) sum += *digest;
    own.emplace(key, digest);
    return true;
  };
  digests_.walk_leaf(rows_, leaf, std::cref(note));
  const bool equal = whole && clock == clock_ && !ahead_.any(clock_) && !pull_;
  if (outvoted ? !equal : sum == digests_.leaf(leaf)) return !outvoted;
  // The repair could bring back values that were removed here, but that the other replica still holds.
  if (!sweeps_.empty() || !clock.covers(clock_)) return false;

  std::vector<Theirs> theirs;
  Digest with_missing = sum, with_theirs = sum, theirs_alone;
  for (const auto& [key, bytes] : rows) {
    const std::optional<RowKeyParts> parts = parse_row_key(key);
    if (!parts ||
        (!is_of_long_key(key) && placement_.place_stored(partition_, parts->key).hash != parts->place.hash) ||
        parts->place.partition != partition_ || placement_.leaf_of(parts->place.hash) != leaf)
      return false;
    if (parts->name == fence_row()) continue;  // Only a merge may add a fence, which has to erase its key.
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
  const bool enough = !outvoted && with_missing == digests_.leaf(leaf);
  const bool with_own = enough || (!outvoted && with_theirs == digests_.leaf(leaf));
  if (!with_own && theirs_alone != digests_.leaf(leaf) && !equal) return false;

  remembered_.reset();
  time_.forget_key();
  const auto tell_checks = [&](BytesView key, const std::optional<RowDigest>& before,
                               const std::optional<RowDigest>& after) {
    digests_.note_repaired(leaf, key, before, after);
    scans_.note_change(leaf, key, before, after);
  };
  const DotSet unseen = minus(clock, retained());
  for (Theirs& one : theirs) {
    if (enough && !one.missing) continue;
    // As in a merge, the context records what the other replica has removed, so that late copies are ignored.
    if (one.name.tag != RowTag::header && row_type(one.name.tag).format.keeps_context)
      one.row.context.join(unseen);
    one.row.context.subtract(retained());
    for (const Live& l : one.row.live) one.row.context.erase(l.dot);
    if (one.row.empty()) continue;
    if (!one.row.context.empty()) waiting_.wait_for_last(one.key, one.row.context);
    tell_checks(one.key, one.own, one.digest);
    if (const uint64_t first = any_field_ttl(one.row.live) ? 1 : one.row.first_deadline(); first != kNever) {
      rows_.note_deadline(parse_row_key(one.key)->prefix, first);
      time_.note_dated();
    }
    if (!one.row.fences.empty()) rows_.note_fences(parse_row_key(one.key)->prefix, 0, first_fence_s(one.row));
    note_item(rows_, parse_row_key(one.key)->prefix, one.name, !one.missing, one.row);
    rows_.put(one.key, encode(one.row, one.name), false);
  }
  if (with_own) {
    derive_again(rows_, digests_, leaf);
    return true;
  }
  for (const auto& [key, digest] : own) {
    if (!digest) continue;
    tell_checks(key, digest, std::nullopt);
    note_item(rows_, parse_row_key(key)->prefix, parse_row_key(key)->name, true, {});
    rows_.erase(key);
  }
  digests_.set_leaf(leaf, theirs_alone);
  derive_again(rows_, digests_, leaf);
  return true;
}

// A dot that the other replica holds, and that is in the local version vector but not in the local row, was
// superseded or lost. It counts as superseded only if the local row has a write that the other replica lacks.
bool Replica::may_lack(const DotSet& clock, const std::vector<std::pair<BytesView, BytesView>>& rows) const {
  const auto dots_of = [](const Row& row) {
    DotSet dots;
    for (const Live& l : row.live) dots.insert(l.dot);
    for (const Timer& timer : row.timers) dots.insert(timer.dot);
    for (const Fence& fence : row.fences) dots.insert(fence.dot);
    return dots;
  };
  return std::ranges::any_of(rows, [&](const auto& theirs) {
    if (const std::optional<Bytes> prefix = prefix_named_at(theirs.first))
      return has_lost_name(rows_, *prefix);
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
  digests_.forget_key_counts();
  counts_.restart_leaf(*this, leaf);
  // No replica has these names, so the keys could never be listed, synced or backed up again.
  for (const Bytes& prefix : survey_leaf(rows_, digests_, leaf).nameless) {
    rows_.walk(prefix, key_end(prefix), [&](BytesView key, BytesView) {
      note_item(rows_, prefix, name_in(key), true, {});
      return true;
    });
    erase_rows(rows_, prefix, key_end(prefix));
    remembered_.reset();
    time_.forget_key();
  }
  digests_.set_leaf(leaf, survey_leaf(rows_, digests_, leaf).sum);
  derive_again(rows_, digests_, leaf);
}

}  // namespace atolldb::crdt

// What a walk over all keys sees of each (SCAN, DBSIZE). Most keys are told by one row, and of those that
// have expired there may be many more than live ones: they cost little more than the step past them.

#include <algorithm>

#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

namespace {

Type type_of(RowTag tag) {
  if (tag == RowTag::element) return Type::set;
  return tag == RowTag::field ? Type::map : Type::string;
}

}  // namespace

std::optional<Type> Replica::type_by(const RowKeyParts& row, BytesView bytes) {
  const RowTag tag = row.name.tag;
  if (tag == RowTag::header) return Type::none;
  if (tag == RowTag::journal) return std::nullopt;  // there may be any number of them
  const bool timed =
      tag != RowTag::string && BytesView(time_.prefix) == row.prefix && !time_.of_key.timers().empty();
  if (is_item(tag) && (timed || sweep_of(row.prefix) != nullptr)) return std::nullopt;
  if (!timed && !is_dated(bytes)) return holds_live(bytes) ? type_of(tag) : Type::none;
  if (const uint64_t until_ms = timed ? 0 : latest_deadline(bytes); until_ms != 0) {
    if (until_ms > time_.now_ms) return type_of(tag);
    time_.passed = std::max(time_.passed, until_ms);
    return Type::none;
  }
  Row stored = decode_stored(row.name, bytes);
  if (tag == RowTag::string) {
    time_.of_key = Lifetimes(stored, time_.now_ms);
    time_.prefix = row.prefix;
  }
  strip(row.prefix, row.name, stored);
  return stored.live.empty() ? Type::none : type_of(tag);
}

}  // namespace atolldb::crdt

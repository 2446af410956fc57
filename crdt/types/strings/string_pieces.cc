// Dumps and put-backs of a key's string, together with its counter (crdt/replica/piece_type.h).
#include "crdt/bits/sketch_inclusion.h"
#include "crdt/encoding/sizes.h"
#include "crdt/replica/extent_string.h"
#include "crdt/types/registers/register_pieces.h"
#include "crdt/types/strings/strings.h"

namespace atolldb::crdt::strings {

namespace {

// A saved sketch becomes a sibling of the key's sketch, and reads unite the two (rule 9).
MissingValues missing_sketch(const KeyState& key, WantedItem& wanted) {
  Live& saved = wanted.values.front();
  if (!is_sketch(saved.value) || key.string().live.size() > kSiblingsMax) return {};
  Row row = key.string();
  unite_sketches(row);
  const Live* shown = register_of(row).winner;
  if (shown == nullptr || !adds_to_sketch(saved.value, shown->value)) return {};
  saved.until_ms = key.deadline();  // rule 6
  return {.count = 1};
}

class StringPieces final : public PieceType {
 public:
  Status check(const PieceItem& item) const override {
    if (!item.name.empty()) return {Errc::invalid, "the item of a string has no name"};
    return check_register(item);
  }

  RowName row_of(BytesView) const override { return string_row(); }

  Row held(const KeyState& key, const RowName& name) const override {
    if (has_heads(key)) return held(with_expanded_heads(key, 0), name);
    Row out = totals_of(key);
    out.live.insert(out.live.begin(), key.string().live.begin(), key.string().live.end());
    return out;
  }

  ItemContent content_of(Row&& row, KeyView key) const override {
    unite_sketches(row);
    return register_content(std::move(row), key, true);
  }

  SavedValues values_over_time(Row&& row, KeyView key) const override {
    unite_sketches(row);
    return register_values(std::move(row), key);
  }

  size_t add_missing(const KeyState& key, WantedItem& wanted, std::vector<Part>& parts) const override {
    const Row row = held(key, wanted.row);
    MissingValues missing = missing_sketch(key, wanted);
    if (missing.count == 0) missing = missing_values(row, key.clock(), wanted);
    if (missing.count == 0) return 0;
    Part& string = parts.emplace_back(key.seen_part(wanted.row, key.string()));
    add_beside_siblings(key.string(), wanted, missing, string);
    for (const HeldRow& total : key.totals()) {  // rule 5
      Part& part = parts.emplace_back(Part{.name = total.name, .baseline = total.row.baseline});
      for (const Live& l : total.row.live)
        part.baseline = later(part.baseline, named_baseline(l, wanted.totals));
    }
    return missing.count;
  }
};

constexpr StringPieces kStringPieces;

}  // namespace

constinit const PieceType& kPieces = kStringPieces;

}  // namespace atolldb::crdt::strings

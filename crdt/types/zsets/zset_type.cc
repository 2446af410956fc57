// What the common code asks of sorted sets, where they differ from maps (crdt/types/maps/map_type.h).
#include "crdt/base/printable.h"
#include "crdt/base/score.h"
#include "crdt/types/maps/map_type.h"
#include "crdt/types/registers/register.h"
#include "crdt/types/zsets/zsets.h"

namespace atolldb::crdt::zsets {

namespace {

bool is_score(BytesView text) { return text.size() <= Decimal::kTextBytesMax && parse_score(text); }

void check_scores(Reader& reader, const std::vector<Live>& live) {
  for (const Live& l : live)
    if (l.is_total() ? !is_decimal_sum(l.sum) : !l.standing && !is_score(l.value))
      reader.fail("a member's value is no score");
}

class SortedSetType final : public maps::MapType {
 public:
  constexpr SortedSetType() : MapType(kTag) {}

  Status check_field_value(BytesView value) const override {
    constexpr size_t kShown = 40;
    if (is_score(value)) return ok();
    return {Errc::invalid, "found the score \"" + printable(value.substr(0, kShown)) +
                               "\", expected a number such as 1.5, 2e30 or -inf"};
  }

  void read_live(Reader& reader, const RowName& name, Row& row) const override {
    MapType::read_live(reader, name, row);
    check_scores(reader, row.live);
  }
  void read_part(Reader& reader, size_t contexts, Part& part) const override {
    MapType::read_part(reader, contexts, part);
    check_scores(reader, part.live);
  }

  Bytes sort_key(const Row& row) const override { return sort_key_of(score_of(row), row.subject); }
};

class SortedSetPieces final : public maps::MapPieces {
 public:
  constexpr SortedSetPieces() : MapPieces(kTag) {}

  // An exact sum may have more digits than a score, or exceed its range.
  ItemContent content_of(Row&& row, KeyView key) const override {
    ItemContent content = MapPieces::content_of(std::move(row), key);
    Bytes& shown = content.item.values.front().value;
    if (!content.item.context.empty()) shown = score_text(score_in(shown));
    return content;
  }

  SavedValues values_over_time(Row&& row, KeyView key) const override {
    SavedValues saved = MapPieces::values_over_time(std::move(row), key);
    for (SavedValue& score : saved.values)
      if (score.is_sum) score.value = score_text(score_in(score.value));
    return saved;
  }
};

constexpr SortedSetType kSortedSetType;
constexpr SortedSetPieces kSortedSetPieces;

}  // namespace

constinit const CollectionType& kType = kSortedSetType;
constinit const PieceType& kPieces = kSortedSetPieces;

}  // namespace atolldb::crdt::zsets

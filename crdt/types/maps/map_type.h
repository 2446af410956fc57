#pragma once
// Implements the interfaces of crdt/replica/data_type.h and piece_type.h for maps (Redis hashes). A sorted
// set is a map from members to scores, so its classes derive from these classes, with another RowTag.

#include "crdt/replica/data_type.h"
#include "crdt/replica/piece_type.h"

namespace atolldb::crdt::maps {

class MapType : public CollectionType {
 public:
  constexpr explicit MapType(RowTag tag)
      : CollectionType({.part_fields = 7, .record_fields = 6}), tag_(tag) {}

  // Returns Errc::too_large or Errc::invalid if a field may not have this value.
  virtual Status check_field_value(BytesView value) const;

  // -- Encoding
  void write_live(Writer& writer, const Row& row) const override;
  void read_live(Reader& reader, const RowName& name, Row& row) const override;
  void write_baselines(Writer& writer, const Row& row) const override;
  void read_baselines(Reader& reader, Row& row) const override;
  bool is_plain(BytesView row) const override { return plain_dot(row).has_value(); }
  std::optional<Dot> plain_dot(BytesView row) const override;
  bool may_hold_old_baselines(BytesView row) const override { return !is_plain(row); }
  void write_part(Writer& writer, const Part& part) const override;
  void read_part(Reader& reader, size_t contexts, Part& part) const override;
  void write_record(Writer& writer, const JournalRecord& record) const override;
  void read_record(Reader& reader, JournalRecord& record) const override;

  // -- Merging
  bool merge(const Part& part, Row& row) const override;
  void coalesce(const Part& first, const Part& second, const DotSet& dots, Part& out) const override;

  // -- Writing
  Part remove_row(const KeyState& key, const RowName& name, const Row& row, const Dot& dot,
                  std::vector<Part>& journal) const override;
  void share_dot(const DraftWrites& writes, Part& part, std::vector<Part>& parts) const override;
  void journal_superseded(const Part& part, std::vector<Part>& journal) const override;

  // -- Reading
  uint64_t deadline(const Row& item) const override;
  void inspect(Row&& row, size_t items_max, Inspection& out) const override;

  // -- Conflicts
  bool in_conflict(const Row& item) const override;
  std::vector<Conflict> list_conflicts(const Row& item) const override;
  JournalRecord record(const Row& row, const Live& l) const override;
  bool is_loss(const JournalRecord& record, const std::vector<Live>& live) const override;
  void describe_lost(JournalRecord&& record, Conflict& conflict) const override;
  void describe_shown(const KeyState& key, Conflict& conflict) const override;
  Result<Mutation> write_back(Replica& replica, const WriteBack& request) const override;

 protected:
  ~MapType() = default;

 private:
  const RowTag tag_;
};

// Requires: the tag is that of a MapType.
inline const MapType& map_type(RowTag tag) { return static_cast<const MapType&>(collection_type(tag)); }

class MapPieces : public PieceType {
 public:
  constexpr explicit MapPieces(RowTag tag) : tag_(tag) {}

  Status check(const PieceItem& item) const override;
  RowName row_of(BytesView item_name) const override;
  ItemContent content_of(Row&& row, KeyView key) const override;
  SavedValues values_over_time(Row&& row, KeyView key) const override;
  size_t add_missing(const KeyState& key, WantedItem& wanted, std::vector<Part>& parts) const override;

 protected:
  ~MapPieces() = default;

 private:
  const RowTag tag_;
};

}  // namespace atolldb::crdt::maps

#pragma once
// The common part of collections whose row ids give the order of their items, such as lists and streams. Each
// item is a register without totals. The subject of its row is the row id, which the encoded row does not
// repeat.

#include "crdt/types/registers/register.h"

namespace atolldb::crdt {

inline BytesView subject_of(const RowName& name) { return {name.id.data(), name.id.size()}; }
// Conflicts name such an item by its row id in hexadecimal, as if it were a field.
std::optional<RowName> placed_row_of(RowTag tag, BytesView field);

struct Winner {
  BytesView value;
  Hlc hlc;
  Dot dot;
};
// Finds the winning sibling of an encoded row without copying any value. Returns nothing if there is none.
std::optional<Winner> winner_in(BytesView row);

class PlacedItems : public CollectionType {
 public:
  void write_live(Writer& writer, const Row& row) const override;
  void read_live(Reader& reader, const RowName& name, Row& row) const override;
  bool is_plain(BytesView row) const override;
  void write_part(Writer& writer, const Part& part) const override;
  void read_part(Reader& reader, size_t contexts, Part& part) const override;
  void write_record(Writer& writer, const JournalRecord& record) const override;
  void read_record(Reader& reader, JournalRecord& record) const override;

  uint64_t deadline(const Row& item) const override { return register_of(item).winner->until_ms; }
  JournalRecord record(const Row& row, const Live& l) const override;
  void describe_lost(JournalRecord&& record, Conflict& conflict) const override;
  void describe_shown(const KeyState& key, Conflict& conflict) const override;

 protected:
  constexpr explicit PlacedItems(RowTag tag)
      : CollectionType({.part_fields = 5, .record_fields = 5}), tag_(tag) {}
  ~PlacedItems() = default;
  RowName row_of(const Conflict& conflict) const;

 private:
  RowTag tag_;
};

}  // namespace atolldb::crdt

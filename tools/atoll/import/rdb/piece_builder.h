#pragma once
// Collects the items of one key into pieces, and holds at most one piece at a time. After the first item that
// Atoll cannot hold, no further piece is visited. Errors go to the input, which ends the reading.

#include <optional>

#include "tools/atoll/import/rdb/entry.h"
#include "tools/atoll/import/rdb/input.h"
#include "tools/atoll/import/rdb/repeats.h"

namespace atolldb::tools::migration {

class PieceBuilder {
 public:
  // With an empty `visit`, the builder only checks the items. With `repeats`, a member or field that comes
  // twice counts as damage.
  PieceBuilder(Input& input, const Entry& entry, const Limits& limits, const PieceVisitor& visit,
               Repeats* repeats)
      : input_(input), entry_(entry), limits_(limits), visit_(visit), repeats_(repeats) {}

  const Limits& limits() const { return limits_; }

  // Adds a string or an item of a list.
  void add_value(crdt::Piece::Kind kind, Bytes&& value);
  void add_member(Bytes&& name);
  void add_scored(Bytes&& name, std::optional<double> score);
  // `until_ms` is 0 for a field without a TTL.
  void add_field(Bytes&& name, Bytes&& value, uint64_t until_ms = 0);
  void reject(Obstacle obstacle, std::string detail = {});
  void reject_size(Obstacle obstacle, uint64_t bytes);

  // Visits the last piece. An empty collection yields no piece, as it yields no key in Redis.
  std::optional<Unfit> finish();

 private:
  void add_named(crdt::Piece::Kind kind, Bytes&& name, std::optional<Bytes>&& value);
  void add(crdt::Piece::Kind kind, Bytes&& name, std::optional<Bytes>&& value);
  void release(bool more);

  Input& input_;
  const Entry& entry_;
  const Limits& limits_;
  const PieceVisitor& visit_;
  Repeats* const repeats_;
  const uint64_t scope_ = input_.offset();
  std::optional<Unfit> unfit_ = unfit_of(entry_);
  crdt::Piece piece_;
  size_t bytes_ = 0;  // of the piece
};

}  // namespace atolldb::tools::migration

#pragma once
// Collects the items of one key into pieces, and holds at most one piece at a time. After the first item that
// Atoll cannot hold, no further piece is visited. Errors go to the input, which ends the reading.

#include <optional>

#include "region/rdb/entry.h"
#include "region/rdb/input.h"

namespace atolldb::rdb {

class PieceBuilder {
 public:
  // With an empty `visit`, the builder only checks the items. If `is_repeated` is given, it gets each
  // name, and a name that comes twice counts as damage.
  PieceBuilder(Input& input, const Entry& entry, const Limits& limits, const PieceVisitor& visit,
               std::function<bool(BytesView)> is_repeated)
      : input_(input), entry_(entry), limits_(limits), visit_(visit), is_repeated_(std::move(is_repeated)) {}

  // These read a string. A string that is too long is not read into memory, and rejects the key.
  Bytes read_name() { return read_bounded(kElementBytesMax, Obstacle::long_name); }
  Bytes read_value() { return read_bounded(limits_.value_bytes_max, Obstacle::large_value); }
  Bytes read_packed() { return read_bounded(limits_.packed_bytes_max, Obstacle::large_value); }

  // Reads and adds the value of a string key. A string that exceeds one value is cut into extents.
  Steps read_string();
  // Adds a string or an item of a list.
  void add_value(crdt::Piece::Kind kind, Bytes&& value);
  void add_member(Bytes&& name);
  void add_scored(Bytes&& name, std::optional<double> score);
  // `until_ms` is 0 for a field without a TTL.
  void add_field(Bytes&& name, Bytes&& value, uint64_t until_ms = 0);
  void add_of_stream(crdt::PieceItem&& item);
  void reject(Obstacle obstacle, std::string detail = {});

  bool has_rejected() const { return unfit_.has_value(); }
  // These count all items so far.
  uint64_t items() const { return all_items_; }
  uint64_t bytes() const { return all_bytes_; }

  // Visits the last piece. An empty collection yields no piece, as it yields no key in Redis.
  std::optional<Unfit> finish();

 private:
  Bytes read_bounded(uint64_t bytes_max, Obstacle obstacle);
  void reject_size(Obstacle obstacle, uint64_t bytes);
  void add_named(crdt::Piece::Kind kind, Bytes&& name, std::optional<Bytes>&& value, uint64_t until_ms = 0);
  void add(crdt::Piece::Kind kind, Bytes&& name, std::optional<Bytes>&& value, uint64_t until_ms = 0);
  Steps read_extents(const Input::LargeString& large);
  void add_extent_item(crdt::PieceItem&& item);
  void release(bool more);

  Input& input_;
  const Entry& entry_;
  const Limits& limits_;
  const PieceVisitor& visit_;
  const std::function<bool(BytesView)> is_repeated_;
  std::optional<Unfit> unfit_ = unfit_of(entry_);
  crdt::Piece piece_;
  size_t bytes_ = 0;  // of the piece
  uint64_t all_items_ = 0, all_bytes_ = 0;
};

}  // namespace atolldb::rdb

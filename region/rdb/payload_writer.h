#pragma once
// Turns the pieces of one key into a reply to DUMP. The payload uses plain encodings, and names the oldest
// format version that has them, because a server refuses versions above its own.

#include <optional>

#include "region/rdb/codes.h"
#include "region/rdb/stream_writer.h"

namespace atolldb::rdb {

// These two give the plain encoding of every kind but streams and extents, without the TTLs of fields.
TypeCode plain_code_of(crdt::Piece::Kind kind);
Status append_plain(Bytes& out, crdt::Piece::Kind kind, const crdt::PieceItem& item);

class PayloadWriter {
 public:
  explicit PayloadWriter(SizeForm form = SizeForm::padded) : stream_(form) {}

  // Takes the shown pieces in the order of a dump.
  Status add(const crdt::Piece& piece);
  bool is_empty() const { return !kind_; }
  // Requires: !is_empty().
  Steps finish();
  // Requires: finish() has taken all its steps.
  Result<Bytes> take_payload();

 private:
  void add_plain(crdt::Piece::Kind kind, const crdt::PieceItem& item);
  Status add_extent(const crdt::PieceItem& item);
  void add_run(uint64_t offset, BytesView run);
  Steps write_timed_hash();

  std::optional<crdt::Piece::Kind> kind_;
  uint64_t count_ = 0, length_ = 0;  // For a string in extents, `count_` counts the bytes so far.
  Bytes items_, payload_;
  std::deque<std::pair<uint64_t, uint64_t>>
      field_times_;  // the index and expiry time of each field with a TTL
  uint64_t earliest_ms_ = UINT64_MAX;
  StreamWriter stream_;
  Status status_ = ok();
};

}  // namespace atolldb::rdb

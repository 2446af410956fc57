#pragma once
// Encodes an RDB file piece by piece, so that no key but a stream has to be in memory. A server refuses the
// file unless it ends with the bytes of finish().

#include <cstdint>

#include "crdt/base/result.h"
#include "crdt/deltas/piece.h"

namespace atolldb::rdb {

// The oldest server that reads a file. The first format has no TTLs of fields, and the others encode these
// TTLs differently.
enum class Format : uint8_t { redis_7_0, redis_7_4, valkey_9 };

// An outline has the facts about a key that a file states before the key's items.
struct Outline {
  crdt::Piece::Kind kind = crdt::Piece::Kind::string;
  uint64_t until_ms = 0, items = 0;
  uint64_t earliest_field_ms = UINT64_MAX;  // No field expires before this time by a TTL of its own.

  bool has_field_ttls() const { return earliest_field_ms != UINT64_MAX; }
};

class FileWriter {
 public:
  explicit FileWriter(Format format);

  // Adds a key whose value comes from a PayloadWriter.
  void add_payload(KeyView key, uint64_t until_ms, BytesView payload);
  // Adds any key but a stream. Exactly the outlined items must follow.
  void begin_key(KeyView key, const Outline& outline);
  Status add_items(const crdt::Piece& piece);

  size_t buffered_bytes() const { return out_.size(); }
  // Returns the next bytes of the file.
  Bytes take();
  // Returns the last bytes of the file.
  Bytes finish();

 private:
  void add_head(KeyView key, uint64_t until_ms, char type);

  const Format format_;
  Bytes out_;
  uint64_t crc_ = 0;  // This covers the bytes that have been taken.
  uint8_t database_ = kDatabases;
  Outline current_;  // This describes the current key.
};

}  // namespace atolldb::rdb

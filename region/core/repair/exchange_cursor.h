#pragma once
// Where an exchange stands: a letter, and behind it what that counts by (exchange.h).

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/base/bytes.h"

namespace atolldb::region {

inline constexpr char kIds = 'i', kRows = 'd', kEntries = 'l';

inline bool is(char kind, BytesView cursor) { return !cursor.empty() && cursor.front() == kind; }

// `number` names the next delta that has entered during the scan, and `staged` the next chunk that the sender
// has staged. Unless `sequence` is 0, the backlog's entries from that number on come first.
inline Bytes entries_from(uint64_t number, uint64_t staged = 0, uint64_t sequence = 0) {
  Bytes cursor(1, kEntries);
  append_big_endian(cursor, number);
  append_big_endian(cursor, staged);
  if (sequence != 0) append_big_endian(cursor, sequence);
  return cursor;
}
// A sync resumes at this cursor if all its rows have arrived.
inline constexpr BytesView kBehindRows = "l";

inline uint64_t number_at(size_t at, BytesView cursor) {
  return read_big_endian(cursor.substr(std::min(at, cursor.size()), 8));
}
inline uint64_t number_of(BytesView cursor) { return number_at(1, cursor); }
inline uint64_t staged_of(BytesView cursor) { return number_at(9, cursor); }
inline uint64_t sequence_of(BytesView cursor) { return number_at(17, cursor); }

}  // namespace atolldb::region

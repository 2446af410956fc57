#pragma once
// Where an exchange stands: a letter, and behind it what that counts by (exchange.h).

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/base/bytes.h"

namespace atolldb::region {

inline constexpr char kIds = 'i', kRows = 'd', kEntries = 'l';

inline bool is(char kind, BytesView cursor) { return !cursor.empty() && cursor.front() == kind; }

// `number`: of the next delta that has entered; `staged`: of the next chunk of what lies aside.
inline Bytes entries_from(uint64_t number, uint64_t staged = 0) {
  Bytes cursor(1, kEntries);
  append_big_endian(cursor, number);
  append_big_endian(cursor, staged);
  return cursor;
}

inline uint64_t number_at(size_t at, BytesView cursor) {
  return read_big_endian(cursor.substr(std::min(at, cursor.size()), 8));
}
inline uint64_t number_of(BytesView cursor) { return number_at(1, cursor); }
inline uint64_t staged_of(BytesView cursor) { return number_at(9, cursor); }

}  // namespace atolldb::region

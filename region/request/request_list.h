#pragma once
// The arguments of the operations on lists and of blocking pops (operations.def). An index is a decimal
// number that counts from 0 at the left end, or from -1 at the right end.

#include <cstdint>
#include <optional>

#include "crdt/base/big_endian.h"
#include "region/request/arguments.h"

namespace atolldb::region {

// Request::value of `await_items` and `end_wait`.
struct Wait {
  uint64_t connection = 0;  // A connection has at most one wait.
  uint64_t since_us = 0;    // when its command began to wait; earlier waits are woken first
  enum class For : uint8_t { list, sorted_set, stream, move };
  For kind = For::list;

  Bytes encode() const {
    Bytes out;
    append_big_endian(out, connection);
    append_big_endian(out, since_us);
    out.push_back(static_cast<char>(kind));
    return out;
  }
  static std::optional<Wait> decode(BytesView bytes) {
    if (bytes.size() != 2 * sizeof(uint64_t) + 1) return std::nullopt;
    return Wait{read_big_endian(bytes.substr(0, 8)), read_big_endian(bytes.substr(8, 8)),
                static_cast<For>(bytes.back())};
  }
};

// A *reader* of a stream is one of these letters, followed by the id behind which it reads, or by its group.
inline constexpr char kPlainReader = 'i', kGroupReader = 'g';
// A move between two lists has this letter and its destination in the place of a reader.
inline constexpr char kMovesTo = 'm';

// Request::value of a pop whose command waits if the pop finds nothing. Older nodes ignore the value.
inline constexpr BytesView kPopMayBlock = "b";

// This is Response::number of `await_items`, and the argument of `end_wait`.
enum class WaitEnd : uint8_t { woken = 0, timed_out = 1, unblocked = 2, abandoned = 3 };
using WaitEndArg = arg::Choice<WaitEnd::abandoned, Op::end_wait>;

}  // namespace atolldb::region

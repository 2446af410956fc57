#pragma once
// The pieces that rows and the parts of deltas have in common on the wire (docs/internals/formats/row.md).

#include <utility>
#include <vector>

#include "crdt/encoding/codec.h"
#include "crdt/encoding/wire.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/rows/row.h"

namespace atolldb::crdt {

// Set in the encoded deadline of a string's sibling that is Live::timed, and of a Live::superseded item. It
// also marks a field timer, and an earlier sum that the TTL of its field has ended.
inline constexpr uint64_t kTimedBit = kDeadlineMax + 1;

// Whether the value needs the third field of the deadlines.
inline bool has_life_fields(const Live& l) {
  return l.renewed_ms != 0 || l.since_ms != 0 || !l.earlier.empty() || !l.basis.empty() || has_field_ttl(l) ||
         l.is_head() || l.is_copied_sum;
}

// The deadlines of what is live, in its order, and the timers of a string row.
class Deadlines {
 public:
  Deadlines(const std::vector<Live>& live, const std::vector<Timer>& timers) : live_(live), timers_(timers) {}
  bool any() const {
    if (!timers_.empty()) return true;
    for (const Live& l : live_)
      if (l.until_ms != kNever || l.timed || has_life_fields(l)) return true;
    return false;
  }
  void write(Writer& writer) const;

 private:
  const std::vector<Live>& live_;
  const std::vector<Timer>& timers_;
};
// `bytes`: what write() wrote of these. The reader is told what is wrong.
void read_deadlines(Reader& reader, BytesView bytes, RowTag tag, std::vector<Live>& live,
                    std::vector<Timer>& timers);

// A row without a baseline and a context ends with these bytes, which its digest does not cover.
inline constexpr BytesView kPlainRowTail("\xc0\x90", 2);

// Most dated rows and parts have one value with an expiry time, and nothing else in their deadlines. If that
// time needs eight bytes, as all times since 1971 do, such a *lone deadline* has a fixed encoding.
inline constexpr BytesView kLoneDeadlineHead("\x92\x91\xcf", 3);
inline constexpr size_t kLoneDeadlineBytes = kLoneDeadlineHead.size() + sizeof(uint64_t) + 1;
constexpr bool fits_lone_deadline(uint64_t until_ms) {
  return until_ms > UINT32_MAX && until_ms <= kDeadlineMax;
}
// Requires: fits_lone_deadline(until_ms).
void append_lone_deadline(Bytes& out, uint64_t until_ms);
// Returns the lone deadline with which `bytes` begin, or 0.
uint64_t lone_deadline_in(BytesView bytes);
// Returns the lone deadline of an encoded row, kNever if the row is not dated, and otherwise 0.
inline uint64_t lone_deadline_of(BytesView row) {
  return is_dated(row) ? lone_deadline_in({row.data() + 2, row.size() - 2}) : kNever;
}

// Moves a reader from the beginning of an encoded row to the row's live dots.
void skip_to_live(Reader& reader);

// Appends a dot that was read. The reader fails if the dots are not in their canonical order.
inline void append_in_order(Reader& reader, std::vector<Live>& live, Live&& item) {
  if (!live.empty() && item.dot <= live.back().dot) reader.fail("dots out of order");
  live.push_back(std::move(item));
}

// Live dots that say nothing but the row's subject: an empty array, or the subject and the dots. The caller
// checks that the subject belongs in the row.
void write_subject(Writer& writer, BytesView subject, const std::vector<Live>& live);
std::vector<Live> read_subject(Reader& reader, Bytes& subject);

// Reasons for which readers of several row types fail.
inline constexpr const char* kForeignSubject = "a subject that is not its row's";
inline constexpr const char* kUnknownRecord = "a journal record of no known type";

}  // namespace atolldb::crdt

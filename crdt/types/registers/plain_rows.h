#pragma once
// This file holds the code that the short paths of SET, INCR and GET share. A row is *plain* if it has
// exactly one live dot, and neither an expiry time, a baseline nor a retained context. The short paths read
// and write such rows and their updates as bytes, without building a Row or a Delta.

#include <optional>

#include "crdt/encoding/wire.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

// The row that a short path leaves. The caller stores it together with the update.
struct PlainRow {
  Bytes key, row;
};

// The integer total of one actor.
struct PlainTotal {
  uint64_t counter = 0, started = 0;
  Int128 sum = 0;
};

// The stored row of one actor's total. A short path may read a row with a baseline, but not replace it.
struct TotalRow {
  std::optional<PlainTotal> live;
  bool has_baseline = false;
  Int128 contribution = 0;  // to the counter's value
  bool is_plain() const { return live && !has_baseline; }
};

// Returns nothing if the stored row is not plain.
std::optional<BytesView> read_plain_string(BytesView row);
// The only value of a string row that is plain, except that it may have a lone deadline (row_codec.h).
struct LoneString {
  Dot dot;
  uint64_t until_ms = kNever;
  BytesView value = {};  // borrows from the row
};
std::optional<LoneString> read_lone_string(BytesView row);
// Describes the only value of an item of a hash, set, sorted set or list. The views borrow from the row.
struct LoneItem {
  Dot dot;
  Hlc hlc;
  BytesView subject, value;  // An item of a list has no subject, and a member of a set has no value.
  uint64_t until_ms = kNever;
};
std::optional<LoneItem> read_lone_item(RowTag tag, BytesView row);
// Reads the live dots of an item's row or part. Returns false unless they are one ordinary value.
bool read_lone_value(Reader& reader, RowTag tag, LoneItem& item);
// Returns the name and the value of a field that has one value and nothing else, and otherwise nothing.
std::optional<std::pair<BytesView, BytesView>> read_plain_field(BytesView row);
// Returns nothing if the stored row has an expiry time or a decimal total.
std::optional<TotalRow> read_total_row(BytesView row);
// Reads a total as rows and updates encode it. Returns nothing if the total is decimal or invalid.
std::optional<PlainTotal> read_plain_total(Reader& reader);

RowDigest digest_of_plain(BytesView row_key, BytesView row);
// `live` is the encoding of the row's live dot, and `until_ms` is kNever or a lone deadline.
Bytes encode_lone_row(BytesView live, uint64_t until_ms);

// Returns whether all updates in `clock` are in `seen`, except for earlier updates of the actor of `dot`.
bool has_only_earlier_unseen(const DotSet& clock, const DotSet& seen, const Dot& dot);

// Merges the update `dot`, which replaces the row with the digest `before`, except for storing the new row.
// `live` is the encoding of the new row's live dot. Requires: replica.is_quiet().
PlainRow enter_plain(Replica& replica, const KeyPlace& place, Bytes&& row_key,
                     const std::optional<RowDigest>& before, BytesView live, const Dot& dot,
                     uint64_t until_ms = kNever);

// The fields of an update before its contexts. The key borrows from the encoded update.
struct PlainHead {
  KeyView key;
  Dot dot;
};
inline constexpr BytesView kDatedUpdateHead = "\x96\x03";  // These are the six fields of version 3.
void write(Writer& writer, const PlainHead& head, bool has_deadline = false);
// Returns nothing if the update has several dots or predecessors, or if `has_deadline` is wrong.
std::optional<PlainHead> read_plain_head(Reader& reader, bool has_deadline = false);

}  // namespace atolldb::crdt

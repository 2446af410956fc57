#pragma once
// A delta: the small state that one update produced, mergeable in any order (Almeida, Shoker and Baquero,
// 2018). What rooms above the data types may read of it is declared here; its parts are the business of crdt
// alone.

#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/int128.h"
#include "crdt/base/key.h"
#include "crdt/base/result.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/floors.h"
#include "crdt/causality/hlc.h"
#include "crdt/deltas/part.h"

namespace atolldb::crdt {

struct Delta {
  Key key;
  DotSet dots;  // A merge adds only these dots to the version vector. A coalesced delta has several.
  // These updates of the key must be merged first. They journal values that this delta removes, and that
  // may exist nowhere else.
  DotSet after;
  std::vector<DotSet> contexts;  // what coordinators had seen; parts refer to them by index
  std::vector<Part> parts;
  // A large update takes much memory as parts, so it may be held as an *outline*, which omits so many parts
  // of items. An outline gives the update's answers to ready(), only_removes() and journals(). Merging it
  // takes the encoded update, too.
  size_t omitted = 0;
  // Where a mutator has made the outline: the omitted elements, in row order. They are added just like the
  // one element in `parts`, and come behind it.
  std::vector<BytesView> more_elements = {};
  // A fold has no parts, and its key only places it in its partition.
  std::shared_ptr<const Fold> fold = {};

  size_t rows() const { return parts.size() + omitted; }
  // The update's own dot. Requires: not coalesced.
  Dot dot() const;
};

// Returns the delta's part for a row, or nullptr. The parts need not be sorted.
Part* find_part(Delta& delta, const RowName& name);

// Returns one canonical, versioned MessagePack value (docs/internals/formats/delta.md).
Bytes encode(const Delta& delta, DotForm contexts = DotForm::plain);
// Validates everything, with limits taken from the bytes at hand. Fails with Errc::version, Errc::corrupt or
// Errc::too_large. Returns an outline if the delta has more than `parts_max` parts.
Result<Delta> decode_delta(BytesView bytes, size_t parts_max = SIZE_MAX);
// Also refuses a coalesced delta with Errc::corrupt, because such a delta has no dot of its own.
Result<Delta> decode_update(BytesView bytes);
// Like decode_update(), but returns an outline if the update has more than `parts_max` parts.
Result<Delta> decode_outline(BytesView bytes, size_t parts_max);
// The parts of the items of a valid update, which are decoded a few at a time.
class EncodedItems {
 public:
  explicit EncodedItems(Bytes update);
  bool empty() const { return left_ == 0; }
  // Reads the next `count` parts, and returns those of items.
  std::vector<Part> take(size_t count);

 private:
  Bytes update_;
  size_t contexts_ = 0, offset_ = 0, left_ = 0;
};
// The fields of an encoded update before its parts, which are neither read nor validated.
struct UpdateHead {
  Dot dot;
  size_t rows = 0;
};
Result<UpdateHead> decode_head(BytesView bytes);

// Two deltas of one key that wait together leave as one: dots join, and row by row their contexts.
Delta coalesce(const Delta& first, const Delta& second);

// Whether nothing that it names is there afterwards that was not before: rows shrink or go. What was there
// and nobody was shown may move to the conflict journal.
bool only_removes(const Delta& delta);

// What is left of an update that turns out not to have happened: it covers its dots and supersedes nothing,
// and the values that it would have set stand in the conflict journal.
Delta superseded(const Delta& delta);

// Whether it writes down values that it overwrites unseen.
bool journals(const Delta& delta);

// What a client that was shown siblings names: live dots, and of a total also its start and sum.
struct NamedContext {
  struct Named {
    Dot dot;
    std::optional<uint64_t> total_started;
    Int128 total_sum = 0;
    bool to_journal = false;  // The client may not have seen the value. This field is never encoded.
  };
  std::vector<Named> dots;
};

}  // namespace atolldb::crdt

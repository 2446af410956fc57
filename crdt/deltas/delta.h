#pragma once
// A delta: the small state that one update produced, mergeable in any order (Almeida, Shoker and Baquero,
// 2018). What rooms above the data types may read of it is declared here; its parts are the business of crdt
// alone.

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/int128.h"
#include "crdt/base/key.h"
#include "crdt/base/result.h"
#include "crdt/base/shared_bytes.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/floors.h"
#include "crdt/causality/hlc.h"
#include "crdt/deltas/part.h"

namespace atolldb::crdt {

// A section holds an update's changes to one key. An empty section only makes the key's requests wait.
struct Section {
  Key key;
  std::vector<Part> parts;
};
struct SectionView {
  const Key& key;
  const std::vector<Part>& parts;
};

// A block of compressed parts of items (packed_items.h).
struct PackedItems {
  size_t section = 0, count = 0;
  uint32_t context = 0;  // The context 0 of the parts stands for this context of the update.
  Dot provisional;       // This dot stands for the update's dot.
  Bytes bytes = {};
};

// `key` and `parts` are the first section, and the only one unless the delta comes from join_sections().
struct Delta {
  Key key;
  DotSet dots;  // A merge adds only these dots to the version vector. A coalesced delta has several.
  // These updates of its keys must be merged first. They journal values that this delta removes, and that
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
  // The further sections. Their keys ascend from `key` on, and are all in its group. A wide update may have
  // keys from several groups of one partition.
  std::vector<Section> more = {};
  // These blocks hold the omitted items if a draft has made the outline.
  std::vector<PackedItems> packed = {};

  // A range of all sections, which is its own iterator.
  struct Sections {
    const Delta& delta;
    size_t index = 0;
    Sections begin() const { return *this; }
    size_t end() const { return 1 + delta.more.size(); }
    bool operator!=(size_t last) const { return index != last; }
    void operator++() { ++index; }
    SectionView operator*() const { return delta.section(index); }
  };
  Sections sections() const { return {*this}; }
  SectionView section(size_t index) const {
    return index == 0 ? SectionView{key, parts} : SectionView{more[index - 1].key, more[index - 1].parts};
  }
  bool has_key(KeyView wanted) const;
  std::vector<Key> more_keys() const;
  template <typename Test>
  bool any_key(const Test& test) const {
    return test(key) || std::ranges::any_of(more, test, &Section::key);
  }
  template <typename Test>
  bool any_part(const Test& test) const {
    const auto has_one = [&](const Section& one) { return std::ranges::any_of(one.parts, test); };
    return std::ranges::any_of(parts, test) || std::ranges::any_of(more, has_one);
  }
  size_t rows() const {
    size_t count = parts.size() + omitted;
    for (const Section& one : more) count += one.parts.size();
    return count;
  }
  // The update's own dot. Requires: not coalesced.
  Dot dot() const;
};

// Makes one update of the deltas of different keys (rule 47 of docs/internals/replication.md). A single delta
// is returned unchanged. Requires: the deltas have the same dot, are of one group, and omit only packed
// items.
Delta join_sections(std::vector<Delta>&& of_keys);

// Returns the delta's part for a row, or nullptr. The parts need not be sorted.
Part* find_part(Delta& delta, const RowName& name);

// Returns one canonical, versioned MessagePack value (docs/internals/formats/delta.md).
Bytes encode(const Delta& delta, DotForm contexts = DotForm::plain);
// Validates everything, with limits taken from the bytes at hand. Fails with Errc::version, Errc::corrupt or
// Errc::too_large. Returns an outline if the delta has more than `parts_max` parts, or many packed items.
Result<Delta> decode_delta(BytesView bytes, size_t parts_max = SIZE_MAX);
// Also refuses a coalesced delta with Errc::corrupt, because such a delta has no dot of its own.
Result<Delta> decode_update(BytesView bytes);
// Like decode_update(), but returns an outline if the update has more than `parts_max` parts.
Result<Delta> decode_outline(BytesView bytes, size_t parts_max);
// The parts of the items of a valid update, which are decoded a few at a time, section by section.
class EncodedItems {
 public:
  explicit EncodedItems(SharedBytes update);
  const SharedBytes& update() const { return update_; }
  size_t left_in(size_t section) const { return left_[section] + packed_left_[section]; }
  // Reads at least one and at most `count` of the section's remaining parts, and returns those of items in
  // row order. Requires: nothing is left in earlier sections.
  std::vector<Part> take(size_t section, size_t count);
  // Returns whether take() has dropped a malformed block, which only a faulty sender can have made.
  bool has_dropped() const { return has_dropped_; }

 private:
  std::vector<Part> take_packed(size_t section, size_t count);

  SharedBytes update_;
  BytesView parts_, blocks_;  // These bytes have not been read yet.
  Dot dot_;
  size_t contexts_ = 0;
  std::vector<size_t> left_, packed_left_;
  std::vector<Part> unpacked_;  // This is the rest of the latest block.
  bool has_dropped_ = false;
};
// The fields of an encoded update before its parts, which are neither read nor validated.
struct UpdateHead {
  Dot dot;
  size_t rows = 0;
};
// If `seen` is given, the update's contexts are added to it.
Result<UpdateHead> decode_head(BytesView bytes, DotSet* seen = nullptr);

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
bool journals(const std::vector<Part>& parts);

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

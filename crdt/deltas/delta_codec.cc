#include "crdt/deltas/delta_codec.h"

#include <algorithm>
#include <numeric>
#include <string>
#include <utility>

#include "crdt/deltas/delta.h"
#include "crdt/deltas/packed_items.h"
#include "crdt/encoding/packed_dots.h"
#include "crdt/encoding/sizes.h"
#include "crdt/rows/fences.h"
#include "crdt/rows/row_codec.h"
#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

namespace {

// Version 2 has the key's database behind the key. Keys of database 0 are written in version 1. Version 3 has
// deadlines, and always the database. Version 4 has several keys in place of one, and may have deadlines.
// Version 5 has packed items, which an update of an earlier version follows. Version 6 is the envelope of
// prerequisites.h.
constexpr uint64_t kDeltaVersionPlain = 1, kDeltaVersionDatabase = 2, kDeltaVersionDated = 3,
                   kDeltaVersionSections = 4, kDeltaVersionPacked = 5, kDeltaVersionEnvelope = 6;
constexpr size_t kDeltaFields =
    5;  // version, key, dots, contexts, parts; behind them `after`, where there is one

constexpr size_t kFoldFields = 2;  // A fold has its floors and its issued dots in place of `after`.

void read_fold(Reader& reader, Delta& delta) {
  Fold fold;
  fold.floors = read_packed(reader);
  fold.issued = read_packed(reader);
  if (fold.floors.empty() || floors_of(fold.floors) != fold.floors || !fold.floors.covers(fold.issued))
    reader.fail("a fold has floors, and the dots that were issued beneath them");
  if (delta.rows() > 0 || !delta.more.empty() || fold.floors.intersects(delta.dots))
    reader.fail("a fold has no parts, and its own dot lies above its floors");
  delta.fold = std::make_shared<const Fold>(std::move(fold));
}

bool has_deadlines(const Part& part) {
  return Deadlines(part.live, part.timers).any() || !part.fences.empty();
}

// A delta adds only its own values: its dots name every value that it brings, except superseded anchors
// and closed timers.
bool has_own_dots(const Delta& delta, const Part& part) {
  for (const Live& l : part.live)
    if (l.is_added() && !delta.dots.contains(l.dot)) return false;
  for (const Timer& timer : part.timers)
    if (!timer.is_closed() && !delta.dots.contains(timer.dot)) return false;
  return true;
}

// The encoding of an added element's part, before and behind the element. That part holds no id, so the
// elements of one update usually differ in nothing but their own bytes.
struct ElementFrame {
  Bytes before, behind;
};

ElementFrame frame_of(Part part) {
  const auto encode_with = [&part](BytesView element) {
    Bytes bytes;
    Writer writer(bytes);
    part.subject = element;
    write(writer, part);
    return bytes;
  };
  const Bytes empty = encode_with(""), other = encode_with("x");
  // The first difference is the element's size, which follows one byte for its type.
  const auto size_at = static_cast<size_t>(std::ranges::mismatch(empty, other).in1 - empty.begin());
  return {empty.substr(0, size_at - 1), empty.substr(size_at + 1)};
}

// Passes up to `count_max` valid parts that add an element just as `like` does, and returns their number.
// `last` is the name of the latest part.
size_t pass_more_elements(Reader& reader, const Part& like, size_t count_max, RowName& last) {
  const ElementFrame frame = frame_of(like);
  for (size_t count = 0; count < count_max; ++count) {
    Reader next = reader;
    if (!next.try_raw(frame.before)) return count;
    const RowName name{RowTag::element, hashed_id(next.bin(kElementBytesMax))};
    if (!next.try_raw(frame.behind) || name <= last) return count;
    last = name;
    reader = next;
  }
  return count_max;
}

// Reads one section into `out`, and returns whether any part has deadlines. An outline keeps the first item
// that adds a value, and all items that have to follow other updates.
bool read_parts(Reader& reader, Delta& delta, size_t parts, bool is_outline, std::vector<Part>& out) {
  bool dated = false, adds_item = false;
  RowName last;
  constexpr size_t kReservedPartsMax = 64;  // The number of parts has not been validated yet.
  out.reserve(std::min(parts, kReservedPartsMax));
  for (size_t i = 0; i < parts && reader.ok(); ++i) {
    Part part = read_part(reader, delta.contexts.size());
    if (i > 0 && part.name <= last) reader.fail("parts out of order");
    if (reader.ok() && !has_own_dots(delta, part)) reader.fail("a value under a dot that is not the delta's");
    last = part.name;
    dated = dated || has_deadlines(part);
    if (is_outline && is_item(part.name.tag) && part.after.empty()) {
      const bool adds = std::ranges::any_of(part.live, &Live::is_added);
      if (!adds || std::exchange(adds_item, true)) {
        ++delta.omitted;
        continue;
      }
      if (part.name.tag == RowTag::element && reader.ok()) {
        const size_t passed = pass_more_elements(reader, part, parts - i - 1, last);
        delta.omitted += passed;
        i += passed;
      }
    }
    out.push_back(std::move(part));
  }
  return dated;
}

// Reads the keys of version 4 into `delta`, and returns how many parts each has.
std::vector<size_t> read_section_keys(Reader& reader, Delta& delta) {
  const size_t fields = reader.array();
  if (fields < 4 || fields % 2 != 0) reader.fail("a delta with sections has several keys, each with a count");
  std::vector<size_t> counts;
  BytesView last;
  for (size_t i = 0; i < fields && reader.ok(); i += 2) {
    const BytesView key = reader.bin(kKeyBytesMax);
    if (i > 0 && key <= last) reader.fail("sections out of order");
    (i == 0 ? delta.key : delta.more.emplace_back().key) = Key(key);
    counts.push_back(reader.uint(UINT32_MAX));
    last = key;
  }
  return counts;
}

// Returns whether any part has deadlines. `counts` is empty if the delta has one key.
bool read_sections(Reader& reader, Delta& delta, const std::vector<size_t>& counts, size_t parts_max) {
  const size_t parts = reader.array();
  if (counts.empty()) return read_parts(reader, delta, parts, parts > parts_max, delta.parts);
  if (std::accumulate(counts.begin(), counts.end(), size_t{0}) != parts)
    reader.fail("the sections of a delta do not add up to its parts");
  bool dated = false;
  for (size_t i = 0; i < counts.size() && reader.ok(); ++i)
    dated |= read_parts(reader, delta, counts[i], parts > parts_max,
                        i == 0 ? delta.parts : delta.more[i - 1].parts);
  return dated;
}

// The fields of an encoded update before its parts.
struct EncodedHead {
  BytesView sections;  // This is empty if the update has one key.
  BytesView blocks;    // These are the packed items, if there are any.
  DotSet dots;
  size_t contexts = 0, parts = 0, packed = 0;
};

EncodedHead read_head(Reader& reader, DotSet* seen) {
  EncodedHead head;
  reader.array();
  uint64_t version = reader.uint(kDeltaVersionPacked);
  if (version == kDeltaVersionPacked) {
    size_t left = reader.array();
    head.blocks = reader.rest();
    for (; left > 0 && reader.ok(); --left) head.packed += PackedView::read(reader).head.count;
    head.blocks.remove_suffix(reader.rest().size());
    reader.array();
    version = reader.uint(kDeltaVersionSections);
  }
  if (version == kDeltaVersionSections)
    head.sections = reader.value();
  else
    reader.bin();
  if (version != kDeltaVersionPlain) reader.uint();
  head.dots = read_dot_set(reader);
  head.contexts = reader.array();
  for (size_t i = 0; i < head.contexts && reader.ok(); ++i) {
    if (seen == nullptr)
      reader.skip();
    else
      *seen = join(read_any_form(reader), *seen);
  }
  head.parts = reader.array();
  return head;
}

uint64_t version_of_delta(const Delta& delta) {
  if (!delta.more.empty()) return kDeltaVersionSections;
  if (std::ranges::any_of(delta.parts, has_deadlines)) return kDeltaVersionDated;
  return delta.key.database() == 0 ? kDeltaVersionPlain : kDeltaVersionDatabase;
}

void write_delta_keys(Writer& writer, const Delta& delta) {
  if (delta.more.empty()) return writer.bin(delta.key.bytes());
  writer.array(2 * (1 + delta.more.size()));
  for (const auto& [key, parts] : delta.sections()) {
    writer.bin(key.bytes());
    writer.uint(parts.size());
  }
}

size_t estimate_size(const Delta& delta) {
  size_t size = 56;
  for (const DotSet& c : delta.contexts) size += 8 + 20 * c.entries().size();
  for (const auto& [key, parts] : delta.sections()) {
    size += 8 + key.size();
    for (const Part& part : parts) {
      size += 40 + part.subject.size();
      for (const Live& l : part.live) size += 40 + l.value.size();
    }
  }
  for (const BytesView element : delta.more_elements) size += 40 + element.size();
  for (const PackedItems& block : delta.packed) size += 56 + block.bytes.size();
  return size;
}

// Writes all that precedes the rest of the update, and returns the number of packed items.
size_t write_packed_items(Writer& writer, const std::vector<PackedItems>& blocks) {
  writer.raw(kPackedUpdateHead);
  writer.array(blocks.size());
  size_t items = 0;
  for (const PackedItems& block : blocks) {
    write(writer, block);
    items += block.count;
  }
  return items;
}

Result<Delta> decode_with_packed_items(Reader& reader, size_t parts_max) {
  const BytesView blocks = reader.value();
  if (has_packed_items(reader.rest())) reader.fail("an update has one list of packed items");
  if (has_prerequisites(reader.rest())) reader.fail("prerequisites precede the packed items");
  if (!reader.ok()) return reader.error("delta");
  Result<Delta> delta = decode_delta(reader.rest(), parts_max);
  if (!delta) return delta;
  if (const Status added = add_packed_items(blocks, parts_max, *delta); !added) return added.error();
  return delta;
}

Result<Delta> decode_with_prerequisites(BytesView envelope, size_t parts_max) {
  const BytesView update = enclosed_update(envelope);
  if ((prerequisites_of(envelope).empty() && !is_unordered(envelope)) || has_prerequisites(update))
    return {Errc::corrupt, "delta: version 6 has exactly one list of prerequisites"};
  return decode_delta(update, parts_max);
}

void write_more_elements(Writer& writer, const Part& like, const std::vector<BytesView>& elements) {
  constexpr size_t kElementsAhead = 16;  // In row order, the elements lie all over the memory.
  const ElementFrame frame = frame_of(like);
  for (size_t i = 0; i < elements.size(); ++i) {
    if (i + kElementsAhead < elements.size()) __builtin_prefetch(elements[i + kElementsAhead].data());
    writer.raw(frame.before);
    writer.bin(elements[i]);
    writer.raw(frame.behind);
  }
}

}  // namespace

void write_id(Writer& writer, const RowName& name, size_t size) { writer.bin({name.id.data(), size}); }

void read_id(Reader& reader, RowName& name, size_t size) {
  const BytesView id = reader.bin();
  if (id.size() != size) return reader.fail("a row's id of another size than its tag asks for");
  std::copy(id.begin(), id.end(), name.id.begin());
}

void write_hashed_id(Writer& writer, const Part& part) {
  part.live.empty() ? write_id(writer, part.name) : writer.nil();
}

bool read_hashed_id(Reader& reader, Part& part) {
  if (reader.try_nil()) return false;
  read_id(reader, part.name);
  return true;
}

void finish_hashed_id(Reader& reader, bool has_id, Part& part) {
  if (has_id != part.live.empty()) return reader.fail("an item has either an id or live dots");
  if (!has_id) part.name.id = hashed_id(part.subject);
}

void write_context(Writer& writer, const Part& part) {
  writer.uint(part.context == Part::kNoContext ? 0 : uint64_t{part.context} + 1);
  write(writer, part.extra);
}

void read_context(Reader& reader, size_t contexts, Part& part) {
  const uint64_t context = reader.uint(contexts);
  if (context > 0) part.context = static_cast<uint32_t>(context - 1);
  part.extra = read_dot_set(reader);
}

void write(Writer& writer, const Part& part) {
  const RowType& type = row_type(part.name.tag);
  const Deadlines deadlines(part.live, part.timers);
  const bool dated = deadlines.any() || !part.fences.empty();
  writer.array(type.format.part_fields + (dated ? 1 : 0));
  writer.uint(static_cast<uint64_t>(part.name.tag));
  type.write_part(writer, part);
  if (dated) part.fences.empty() ? deadlines.write(writer) : write_fenced(writer, deadlines, part.fences, {});
}

Part read_part(Reader& reader, size_t contexts) {
  Part part;
  const size_t fields = reader.array();
  const uint64_t tag = reader.uint(static_cast<uint64_t>(kLastRowTag));
  part.name.tag = RowTag{static_cast<uint8_t>(tag)};
  const RowType* type = is_row_tag(tag) ? &row_type(part.name.tag) : nullptr;
  const size_t fields_plain = type != nullptr ? type->format.part_fields : 0;
  if (type == nullptr || (fields != fields_plain && fields != fields_plain + 1)) {
    reader.fail("a part of no known kind");
    return part;
  }
  type->read_part(reader, contexts, part);
  if (fields > fields_plain) {
    BytesView deadlines = reader.value();
    if (holds_fences(deadlines)) {
      std::vector<Live> hidden;
      deadlines = read_fenced(reader, deadlines, part.name.tag, part.fences, hidden);
      if (!hidden.empty()) reader.fail("hidden siblings in a part");
    }
    if (!deadlines.empty()) read_deadlines(reader, deadlines, part.name.tag, part.live, part.timers);
  }
  return part;
}

Bytes encode(const Delta& delta, DotForm contexts) {
  Bytes out;
  out.reserve(estimate_size(delta));
  Writer writer(out);
  const size_t packed = delta.packed.empty() ? 0 : write_packed_items(writer, delta.packed);
  ensure(delta.omitted == delta.more_elements.size() + packed,
         "an outline that was decoded is not encoded again");
  const uint64_t version = version_of_delta(delta);
  const bool plain = version == kDeltaVersionPlain;
  writer.array(kDeltaFields + (plain ? 0 : 1) + (delta.fold ? kFoldFields : delta.after.empty() ? 0 : 1));
  writer.uint(version);
  write_delta_keys(writer, delta);
  if (!plain) writer.uint(delta.key.database());
  write(writer, delta.dots);
  writer.array(delta.contexts.size());
  for (const DotSet& c : delta.contexts)
    contexts == DotForm::packed ? write_packed(writer, c) : write(writer, c);
  writer.array(delta.rows() - packed);
  for (const Part& part : delta.parts) {
    write(writer, part);
    if (delta.omitted > packed && part.name.tag == RowTag::element)
      write_more_elements(writer, part, delta.more_elements);
  }
  for (const Section& section : delta.more)
    for (const Part& part : section.parts) write(writer, part);
  if (delta.fold) {
    write_packed(writer, delta.fold->floors);
    write_packed(writer, delta.fold->issued);
  } else if (!delta.after.empty()) {
    write(writer, delta.after);
  }
  return out;
}

Result<Delta> decode_delta(BytesView bytes, size_t parts_max) {
  Reader reader(bytes);
  const size_t fields = reader.array();
  const uint64_t version = reader.uint();
  if (reader.ok() && (version == 0 || version > kDeltaVersionSections)) {
    if (has_prerequisites(bytes)) return decode_with_prerequisites(bytes, parts_max);
    if (has_packed_items(bytes)) return decode_with_packed_items(reader, parts_max);
    if (version == kDeltaVersionPacked || version == kDeltaVersionEnvelope)
      return {Errc::corrupt, "delta: version " + std::to_string(version) + " has three fields"};
    return {Errc::version, "delta: version " + std::to_string(version) + ", expected 1 to 6"};
  }
  const size_t fields_min = kDeltaFields + (version == kDeltaVersionPlain ? 0 : 1);
  if (fields < fields_min || fields > fields_min + kFoldFields)
    reader.fail("a delta of another number of fields");
  Delta delta;
  std::vector<size_t> counts;
  if (version == kDeltaVersionSections) {
    counts = read_section_keys(reader, delta);
  } else {
    const BytesView key = reader.bin();
    if (key.size() > kKeyBytesMax)
      return {Errc::too_large, "delta: a key of " + std::to_string(key.size()) + " bytes, at most " +
                                   std::to_string(kKeyBytesMax) + " are allowed"};
    delta.key = Key(key);
  }
  if (version != kDeltaVersionPlain) {
    delta.key.move_to(static_cast<uint8_t>(reader.uint(kDatabases - 1)));
    for (Section& section : delta.more) section.key.move_to(delta.key.database());
    if (delta.key.database() == 0 && version == kDeltaVersionDatabase) reader.fail("database 0 is not said");
  }
  delta.dots = read_dot_set(reader);
  if (delta.dots.empty()) reader.fail("a delta has a dot");
  if (!delta.more.empty() && !delta.dots.is_one_dot()) reader.fail("a delta with sections has one dot");
  const size_t contexts = reader.array();
  for (size_t i = 0; i < contexts && reader.ok(); ++i) delta.contexts.push_back(read_any_form(reader));
  const bool dated = read_sections(reader, delta, counts, parts_max);
  if (fields == fields_min + kFoldFields) {
    read_fold(reader, delta);
  } else if (fields > fields_min) {
    delta.after = read_dot_set(reader);
    if (delta.after.empty()) reader.fail("a delta that comes behind no other one says nothing of that");
  }
  if (reader.ok() && delta.more.empty() && (version == kDeltaVersionDated) != dated)
    reader.fail("deadlines and a version that do not go together");
  if (!reader.done()) return reader.error("delta");
  return delta;
}

Result<Delta> decode_update(BytesView bytes) { return decode_outline(bytes, SIZE_MAX); }

Result<UpdateHead> decode_head(BytesView bytes, DotSet* seen) {
  Reader reader(without_prerequisites(bytes));
  const EncodedHead head = read_head(reader, seen);
  if (reader.ok() && !head.dots.is_one_dot()) reader.fail("an update has one dot");
  if (!reader.ok()) return reader.error("delta");
  const DotSet::Entry& own = head.dots.entries().front();
  return UpdateHead{{own.actor, own.last()}, head.parts + head.packed};
}

BytesView encoded_parts(BytesView update) {
  Reader reader(without_prerequisites(update));
  read_head(reader, nullptr);
  return reader.rest();
}

EncodedItems::EncodedItems(SharedBytes update) : update_(std::move(update)) {
  Reader reader(without_prerequisites(update_));
  const EncodedHead head = read_head(reader, nullptr);
  contexts_ = head.contexts;
  parts_ = reader.rest();
  blocks_ = head.blocks;
  Reader sections(head.sections);
  Delta keys;
  left_ = head.sections.empty() ? std::vector{head.parts} : read_section_keys(sections, keys);
  ensure(reader.ok() && sections.ok(), "an update is validated before it is merged");
  dot_ = {head.dots.entries().front().actor, head.dots.entries().front().last()};
  packed_left_.resize(left_.size());
  for (Reader blocks(blocks_); !blocks.at_end();) {
    const PackedItems block = PackedView::read(blocks).head;
    packed_left_[block.section] += block.count;
  }
}

std::vector<Part> EncodedItems::take_packed(size_t section, size_t count) {
  if (unpacked_.empty()) {
    Reader reader(blocks_);
    const PackedView block = PackedView::read(reader);
    blocks_ = reader.rest();
    unpacked_ = block.unpack(dot_).value_or(std::vector<Part>());
    has_dropped_ |= unpacked_.empty();
    packed_left_[section] -= block.head.count - unpacked_.size();
  }
  count = std::min(count, unpacked_.size());
  packed_left_[section] -= count;
  if (count == unpacked_.size()) return std::exchange(unpacked_, {});
  const auto end = unpacked_.begin() + static_cast<ptrdiff_t>(count);
  std::vector<Part> items(std::make_move_iterator(unpacked_.begin()), std::make_move_iterator(end));
  unpacked_.erase(unpacked_.begin(), end);
  return items;
}

std::vector<Part> EncodedItems::take(size_t section, size_t count) {
  if (left_[section] == 0 && packed_left_[section] > 0) return take_packed(section, count);
  Reader reader(parts_);
  size_t& left = left_[section];
  std::vector<Part> items;
  items.reserve(std::min(count, left));
  for (; count > 0 && left > 0; --count, --left)
    if (Part part = read_part(reader, contexts_); is_item(part.name.tag)) items.push_back(std::move(part));
  ensure(reader.ok(), "an update is validated before it is merged");
  parts_ = reader.rest();
  return items;
}

Result<Delta> decode_outline(BytesView bytes, size_t parts_max) {
  auto delta = decode_delta(bytes, parts_max);
  if (delta && !delta->dots.is_one_dot())
    return {Errc::corrupt, "a delta of " + std::to_string(delta->dots.size()) + " updates, expected one"};
  return delta;
}

}  // namespace atolldb::crdt

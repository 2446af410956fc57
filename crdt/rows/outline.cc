#include "crdt/rows/outline.h"

#include "crdt/bits/sketch.h"
#include "crdt/rows/extent_ids.h"
#include "crdt/rows/fences.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kOutlinedValueBytesMin = 1024;

std::optional<Outline> decode_summary(BytesView summary) {
  Reader reader(summary.substr(1));
  const Outline outline{{reader.uint(), reader.uint()}, {reader.uint(), reader.uint()}, reader.rest()};
  return reader.ok() ? std::optional(outline) : std::nullopt;
}

}  // namespace

std::optional<Outline> outline_of(BytesView stored, Bytes& buffer) {
  if (is_summary(stored)) return decode_summary(stored);
  if (stored.size() < kOutlinedValueBytesMin || is_fenced(stored)) return std::nullopt;
  Reader reader(stored);
  skip_to_live(reader);
  if (reader.array() != 3) return std::nullopt;
  reader.bin();   // the dot
  reader.uint();  // the timestamp
  const BytesView before = stored.substr(0, stored.size() - reader.rest().size());
  const BytesView value = reader.bin();
  if (!reader.ok() || value.size() < kOutlinedValueBytesMin) return std::nullopt;
  // Timers treat a sketch differently from other values.
  if (lone_deadline_of(stored) == 0 && is_sketch(value)) return std::nullopt;
  Writer(buffer.assign(before)).bin({});
  buffer.append(reader.rest());
  // A user's value can look like a head, but only the row of a real head is invalid without its value.
  if (is_head_value(value) && !decode_row(string_row(), buffer)) return std::nullopt;
  return Outline{{static_cast<size_t>(value.data() - stored.data()), value.size()}, {}, buffer};
}

Bytes encode_summary(const Outline& outline) {
  Bytes out(1, kSummaryMark);
  Writer writer(out);
  writer.uint(outline.value.offset);
  writer.uint(outline.value.length);
  writer.uint(outline.digest.high);
  writer.uint(outline.digest.low);
  writer.raw(outline.row);
  return out;
}

}  // namespace atolldb::crdt

#include "crdt/types/registers/register_codec.h"

#include <algorithm>

#include "crdt/encoding/sizes.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::crdt {

void write_siblings(Writer& writer, const std::vector<Live>& live) {
  const auto totals = std::count_if(live.begin(), live.end(), [](const Live& l) { return l.is_total(); });
  writer.array(3 * (live.size() - static_cast<size_t>(totals)));
  for (const Live& l : live) {
    if (l.is_total()) continue;
    write(writer, l.dot);
    if (l.standing) {
      writer.nil();
      writer.nil();
    } else {
      if (l.bound != ScoreBound::none) {
        writer.array(2);
        writer.uint(static_cast<uint64_t>(l.bound));
      }
      writer.uint(l.hlc.value);
      writer.bin(l.value);
    }
  }
}

[[gnu::flatten]] std::vector<Live> read_siblings(Reader& reader, bool standing_allowed, bool are_scores) {
  std::vector<Live> live;
  const size_t fields = reader.array();
  if (fields % 3 != 0) reader.fail("a sibling has three fields");
  for (size_t i = 0; i < fields && reader.ok(); i += 3) {
    Live item;
    item.dot = read_dot(reader);
    if (standing_allowed && reader.try_nil()) {
      reader.nil();
      item.standing = true;
    } else {
      if (are_scores && reader.is_array()) {
        reader.array_of(2);
        item.bound = static_cast<ScoreBound>(reader.uint(static_cast<uint64_t>(ScoreBound::at_most)));
        if (item.bound == ScoreBound::none) reader.fail("a bound of no kind");
      }
      item.hlc.value = reader.uint();
      item.value = reader.bin(kValueBytesMax);
    }
    append_in_order(reader, live, std::move(item));
  }
  return live;
}

void write_total(Writer& writer, const Live& total) {
  writer.uint(total.dot.counter);
  writer.uint(total.started);
  writer.int128(total.sum);
}

Live read_total(Reader& reader, const Actor& actor) {
  Live total;
  total.dot = {actor, reader.uint(kDotCounterMax)};
  total.started = reader.uint(total.dot.counter);
  if (total.started == 0) reader.fail("a total starts at one of its actor's counters");
  total.sum = reader.int128();
  return total;
}

void write_baseline_fields(Writer& writer, const Baseline& baseline) {
  const bool is_array = baseline.is_folded() || !baseline.anchors.empty();
  if (is_array) writer.array(2 + baseline.anchors.size());
  writer.uint(baseline.counter);
  if (is_array) baseline.is_folded() ? write(writer, baseline.since) : writer.nil();
  for (const uint64_t anchor : baseline.anchors) writer.uint(anchor);
  writer.int128(baseline.sum);
}

Baseline read_baseline_fields(Reader& reader) {
  Baseline out;
  const bool is_array = reader.is_array();
  const size_t fields = is_array ? reader.array() : 0;
  if (is_array && fields < 2) reader.fail("a baseline's array has at least two fields");
  out.counter = reader.uint(kDotCounterMax);
  if (fields == 2) out.since = read_dot(reader);
  if (fields > 2) reader.nil();
  for (size_t i = 2; i < fields && reader.ok(); ++i) {
    const uint64_t before = out.anchors.empty() ? 0 : out.anchors.back();
    if (out.anchors.emplace_back(reader.uint(out.counter)) <= before) reader.fail("anchors out of order");
  }
  out.sum = reader.int128();
  if (out.counter == 0) reader.fail("a baseline observed at least one add");
  return out;
}

void write_baseline(Writer& writer, const std::optional<Baseline>& baseline) {
  if (!baseline) return writer.nil();
  writer.array(2);
  write_baseline_fields(writer, *baseline);
}

std::optional<Baseline> read_baseline(Reader& reader) {
  if (reader.try_nil()) return std::nullopt;
  reader.array_of(2);
  return read_baseline_fields(reader);
}

void write_register_record(Writer& writer, const JournalRecord& record) {
  if (record.type == RowTag::total) {
    writer.uint(record.started);
    writer.int128(record.sum);
  } else {
    writer.uint(record.hlc.value);
    writer.bin(record.value);
  }
}

void read_register_record(Reader& reader, JournalRecord& record) {
  if (record.type == RowTag::total) {
    record.started = reader.uint(kDotCounterMax);
    record.sum = reader.int128();
  } else if (record.type == RowTag::string) {
    record.hlc.value = reader.uint();
    record.value = reader.bin(kValueBytesMax);
  } else {
    reader.fail(kUnknownRecord);
  }
}

}  // namespace atolldb::crdt

#pragma once
// The pieces that rows and the parts of deltas have in common on the wire (docs/internals/formats/row.md).

#include <optional>
#include <vector>

#include "crdt/encoding/codec.h"
#include "crdt/encoding/wire.h"
#include "crdt/rows/row.h"

namespace atolldb::crdt {

// Set in the encoded deadline of a sibling that is Live::timed.
inline constexpr uint64_t kTimedBit = kDeadlineMax + 1;

// The deadlines of what is live, in its order, and the timers of a string row.
class Deadlines {
 public:
  Deadlines(const std::vector<Live>& live, const std::vector<Timer>& timers) : live_(live), timers_(timers) {}
  bool any() const {
    if (!timers_.empty()) return true;
    for (const Live& l : live_)
      if (l.until_ms != kNever || l.timed) return true;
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

// Siblings: dot, HLC and value of each, or the dot and two nils where it is named as left standing.
void write_siblings(Writer& writer, const std::vector<Live>& live);
std::vector<Live> read_siblings(Reader& reader, bool standing_allowed);

// A total: nothing, or counter, the counter it started at, and sum.
void write_total(Writer& writer, const std::vector<Live>& live);
std::vector<Live> read_total(Reader& reader, const Actor& actor);

// An element or a journal record: nothing, or the subject and its dots.
void write_subject(Writer& writer, BytesView subject, const std::vector<Live>& live);
std::vector<Live> read_subject(Reader& reader, const RowName& name, Bytes& subject);

// A field in a row: nothing, or its name, its siblings, and of each actor that has a total actor, counter,
// start, sum and the baseline that bears on it (digests cover it, so that it stands here).
void write_field(Writer& writer, BytesView name, const std::vector<Live>& live, const Baselines& baselines);
std::vector<Live> read_field(Reader& reader, const RowName& row, Bytes& name, Baselines& baselines);
// The baselines of a field's row that bear on no live total; read_idle_baselines adds to those that do.
void write_idle_baselines(Writer& writer, const std::vector<Live>& live, const Baselines& baselines);
void read_idle_baselines(Reader& reader, const std::vector<Live>& live, Baselines& baselines);

// A field in a delta's part: nothing, or its name, siblings, and totals without baselines.
void write_field_part(Writer& writer, BytesView name, const std::vector<Live>& live);
std::vector<Live> read_field_part(Reader& reader, const RowName& row, Bytes& name);
void write(Writer& writer, const Baselines& baselines);
Baselines read_baselines(Reader& reader);

void write(Writer& writer, const std::optional<Baseline>& baseline);
std::optional<Baseline> read_baseline(Reader& reader);

}  // namespace atolldb::crdt

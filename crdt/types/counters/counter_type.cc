// What the common code asks of counters (crdt/replica/data_type.h).
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/deltas/delta_codec.h"
#include "crdt/encoding/codec.h"
#include "crdt/replica/journal.h"
#include "crdt/types/counters/counters.h"
#include "crdt/types/registers/folded_totals.h"
#include "crdt/types/registers/register_codec.h"
#include "crdt/types/registers/register_conflicts.h"

namespace atolldb::crdt::counters {

namespace {

// An empty array, or the counter, start and sum of the row's total.
void write_live_total(Writer& writer, const std::vector<Live>& live) {
  if (live.empty()) return writer.array(0);
  ensure(live.size() == 1, "an actor has one total a key");
  writer.array(3);
  write_total(writer, live.front());
}

void read_live_total(Reader& reader, const RowName& name, std::vector<Live>& live) {
  const size_t fields = reader.array();
  if (fields == 0) return;
  if (fields != 3) reader.fail("a total has three fields");
  live.push_back(read_total(reader, actor_of(name)));
}

bool is_void(const std::vector<Live>& live, const std::optional<Baseline>& baseline) {
  return baseline && !live.empty() && baseline->voids(live.front().dot);
}

// Keeps the total with the largest counter, unless the baseline voids it (rule 4). Returns whether any total
// was removed.
bool join_totals(std::vector<Live>& live, const std::optional<Baseline>& baseline) {
  const size_t before = live.size();
  if (live.size() > 1) live.erase(live.begin(), live.end() - 1);
  if (is_void(live, baseline)) live.clear();
  return live.size() != before;
}

// Removes the text that hides the sum. The sum is not written again: an update that overwrites it
// concurrently would journal it, and it could then count twice.
Mutation uncover_sum(const KeyState& key, const WriteBack& request) {
  Delta delta = key.begin_delta(request.dot);
  delta.contexts.push_back(key.clock());
  delta.parts = value_type().journal_unseen(key, request);
  Part string = value_type().remove_row(key, string_row(), key.string(), request.dot, delta.parts);
  key.leave_timers(string);  // they apply to the sum
  delta.parts.push_back(std::move(string));
  sort_parts(delta.parts);
  return {std::move(delta), 1, {}};
}

class CounterType final : public DataType {
 public:
  constexpr CounterType() : DataType({.part_fields = 7, .record_fields = 4, .keeps_context = false}) {}

  // -- Encoding

  bool is_valid(const RowName& name) const override { return name == total_row(actor_of(name)); }

  void write_live(Writer& writer, const Row& row) const override { write_live_total(writer, row.live); }
  void read_live(Reader& reader, const RowName& name, Row& row) const override {
    read_live_total(reader, name, row.live);
  }

  void write_baselines(Writer& writer, const Row& row) const override {
    write_baseline(writer, row.baseline);
  }
  void read_baselines(Reader& reader, Row& row) const override {
    row.baseline = read_baseline(reader);
    if (is_void(row.live, row.baseline)) reader.fail("a total that its baseline has voided");
  }

  // Digests cover a baseline that lowers what counts of the live total.
  bool digests_baselines(BytesView live_and_baselines) const override {
    Reader reader(live_and_baselines);
    reader.array_of(3);
    const uint64_t started = read_total(reader, {}).started;
    const std::optional<Baseline> baseline = read_baseline(reader);
    return baseline && started <= baseline->counter;
  }

  bool may_hold_old_baselines(BytesView row) const override { return !holds_live(row); }

  void write_part(Writer& writer, const Part& part) const override {
    write_id(writer, part.name, kActorBytes);
    write_context(writer, part);
    writer.uint(part.after_add);
    write_live_total(writer, part.live);
    part.key_fences.empty() ? write_baseline(writer, part.baseline) : write(writer, part.key_fences);
  }
  void read_part(Reader& reader, size_t contexts, Part& part) const override {
    read_id(reader, part.name, kActorBytes);
    read_context(reader, contexts, part);
    part.after_add = reader.uint(kDotCounterMax);
    read_live_total(reader, part.name, part.live);
    if (part.name != fence_row()) {
      part.baseline = read_baseline(reader);
    } else {
      part.key_fences = read_key_fences(reader);
      if (!part.live.empty() || part.after_add != 0) reader.fail("a total among fences");
    }
    if (!part.live.empty() && part.after_add >= part.live.front().dot.counter)
      reader.fail("an add comes behind an earlier one");
  }

  void write_record(Writer& writer, const JournalRecord& record) const override {
    write_register_record(writer, record);
  }
  void read_record(Reader& reader, JournalRecord& record) const override {
    read_register_record(reader, record);
  }

  // -- Merging

  bool merge(const Part& part, Row& row) const override {
    const std::optional<Baseline> baseline = later(row.baseline, part.baseline);
    const bool raised = baseline != row.baseline;
    row.baseline = baseline;
    row.context.clear();
    return join_totals(row.live, row.baseline) || raised;
  }

  // The coalesced part follows the latest earlier increment that is not one of its own.
  void coalesce(const Part& first, const Part& second, const DotSet& dots, Part& out) const override {
    out.baseline = later(first.baseline, second.baseline);
    join_totals(out.live, out.baseline);
    for (const Part* part : {&first, &second})
      if (part->after_add > 0 && !dots.contains({actor_of(part->name), part->after_add}))
        out.after_add = std::max(out.after_add, part->after_add);
  }

  // -- Writing

  // The total becomes the baseline. A read does not show the total if the winning value is no number.
  Part remove_row(const KeyState& key, const RowName& name, const Row& row, const Dot& dot,
                  std::vector<Part>& journal) const override {
    Part part;
    part.name = name;
    part.baseline = row.baseline;
    for (const Live& l : row.live) {
      if (!canary("set_leaves_totals")) part.baseline = later(part.baseline, Baseline{l.dot.counter, l.sum});
      if (!register_of(key.string()).shows(l) && !register_of(key).shows(l))
        journal.push_back(journal_part(dot, record(row, l)));
    }
    return part;
  }

  // -- Reading

  void inspect(Row&& row, size_t, Inspection& out) const override {
    for (const Live& l : row.live) out.totals.push_back(inspected(l, row.baseline));
  }

  // -- Conflicts

  JournalRecord record(const Row& row, const Live& l) const override {
    return record_of(as_journalled(l, row.baseline), row.live);
  }

  bool is_loss(const JournalRecord& record, const std::vector<Live>& live) const override {
    return is_register_loss(record, live);
  }

  void describe_lost(JournalRecord&& record, Conflict& conflict) const override {
    describe_register_loss(std::move(record), conflict);
  }

  Result<Mutation> write_back(Replica& replica, const WriteBack& request) const override {
    if (!request.conflict.lost)
      return uncover_sum(KeyState(replica, request.key, KeyState::to_read), request);
    return write_back_sum(replica, request, RowId{}, [&](const Amount& amount) {
      return add(replica, request.key, amount, request.dot, request.hlc);
    });
  }
};

constexpr CounterType kInstance;

}  // namespace

constinit const DataType& kType = kInstance;

}  // namespace atolldb::crdt::counters

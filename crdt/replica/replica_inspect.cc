#include <algorithm>

#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

namespace {

// Without a baseline that does not bear on it: replicas need not have the same of those.
RunningTotal inspected(const Live& total, const std::optional<Baseline>& baseline) {
  RunningTotal out{total.dot, total.started, to_decimal(total.sum), 0, {}};
  if (baseline && baseline->counter >= total.started) {
    out.baseline_counter = baseline->counter;
    out.baseline = to_decimal(baseline->sum);
  }
  return out;
}

void sort_siblings(std::vector<Sibling>& siblings) {
  std::sort(siblings.begin(), siblings.end(), [](const Sibling& a, const Sibling& b) {
    return a.hlc != b.hlc ? a.hlc > b.hlc : a.dot > b.dot;
  });
}

void add_field(Row&& row, size_t fields_max, Inspection& out) {
  if (row.live.empty()) return;
  ++out.field_count;
  if (out.fields.size() >= fields_max) return;
  InspectedField field;
  field.name = std::move(row.subject);
  for (Live& l : row.live) {
    if (!l.is_total()) {
      field.siblings.push_back({l.dot, l.hlc, std::move(l.value)});
      continue;
    }
    field.totals.push_back(inspected(l, baseline_of(row.baselines, l.dot.actor)));
  }
  sort_siblings(field.siblings);
  out.fields.push_back(std::move(field));
}

void add_element(Row&& row, size_t elements_max, Inspection& out) {
  if (row.live.empty()) return;
  ++out.element_count;
  if (out.elements.size() >= elements_max) return;
  std::vector<Dot> dots;
  for (const Live& l : row.live) dots.push_back(l.dot);
  out.elements.emplace_back(std::move(row.subject), std::move(dots));
}

void add_record(const Row& row, Inspection& out) {
  if (row.live.empty()) return;
  Result<JournalRecord> record = decode_journal_record(row.subject);
  ensure(record.has_value(), "a stored journal record was validated");
  if (is_mark(*record) || never_counted(*record, row.live)) return;
  Bytes value = record->type == RowTag::total ? to_decimal(record->sum) : std::move(record->value);
  out.journal.push_back({{record->loser, record->hlc, std::move(value)}, std::move(record->field)});
}

}  // namespace

Inspection Replica::inspect(KeyView key, size_t elements_max) {
  Inspection out;
  if (!check_key(key)) return out;
  const At at = locate(key);
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowName name = parse_row_key(row_key)->name;
    Row row = decode_stored(name, bytes);
    strip_cleared(at.prefix, name, row);
    out.context.join(row.context);
    switch (name.tag) {
      case RowTag::header:
        break;
      case RowTag::string:
        for (Live& l : row.live) out.siblings.push_back({l.dot, l.hlc, std::move(l.value), l.until_ms});
        for (const Timer& timer : row.timers) out.timers.emplace_back(timer.dot, timer.until_ms);
        break;
      case RowTag::total:
        for (const Live& l : row.live) out.totals.push_back(inspected(l, row.baseline));
        break;
      case RowTag::element:
        add_element(std::move(row), elements_max, out);
        break;
      case RowTag::journal:
        add_record(row, out);
        break;
      case RowTag::field:
        add_field(std::move(row), elements_max, out);
        break;
    }
    return true;
  };
  rows_.walk(at.prefix, key_end(at.prefix), std::cref(visit));
  sort_siblings(out.siblings);
  const bool adds =
      std::any_of(out.totals.begin(), out.totals.end(), [](const auto& t) { return !t.sum.empty(); });
  if (!out.siblings.empty() || adds)
    out.type = Type::string;
  else if (out.element_count > 0)
    out.type = Type::set;
  else if (out.field_count > 0)
    out.type = Type::map;
  return out;
}

}  // namespace atolldb::crdt

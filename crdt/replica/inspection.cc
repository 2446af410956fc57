#include "crdt/replica/inspection.h"

#include "crdt/replica/data_type.h"
#include "crdt/replica/extent_string.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

namespace {

// Once the listed items have this many bytes in long names, further items are only counted.
constexpr size_t kListedNameBytes = 16U << 20;

void inspect_heads(const KeyRows& key, const std::vector<Live>& heads, Inspection& out) {
  for (const Live& head : heads) {
    const ExtentString string(key, layers_of(head));
    Sibling& sibling = *std::ranges::find(out.siblings, head.dot, &Sibling::dot);
    sibling.length = string.length();
    sibling.value = string.bytes(0, kWholeStringBytesMax);
  }
}

void inspect_record(const Row& row, Inspection& out) {
  JournalRecord record = stored_record(row);
  if (!is_loss(record, row.live)) return;
  Conflict lost = lost_conflict(std::move(record), row.live);
  out.journal.push_back({{lost.dot, lost.hlc, std::move(lost.value)}, std::move(lost.field)});
}

}  // namespace

Inspection inspect(const Replica& replica, KeyView key, size_t items_max, const InspectionBudget& budget) {
  Inspection out;
  if (!check_key(key)) return out;
  const Bytes prefix = key_prefix(replica.place_of(key), key);
  size_t item_rows = 0, item_bytes = 0, name_bytes = 0;
  bool stopped_in_set = false;
  std::vector<Live> heads;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowName name = name_in(row_key);
    if (is_item(name.tag)) {
      if (item_rows >= budget.rows || item_bytes >= budget.bytes) {
        out.is_partial = true;
        stopped_in_set = name.tag == RowTag::element;
        return false;
      }
      ++item_rows;
      item_bytes += bytes.size();
    }
    Row row = decode_stored(name, bytes);
    replica.sweeps().strip(prefix, name, row);
    if (name != fence_row()) out.context.join(row.context);
    for (const KeyFence& fence : row.key_fences) out.fences.push_back(fence.dot);
    for (const Timer& timer : row.timers) out.timers.emplace_back(timer.dot, timer.until_ms);
    for (const Fence& fence : row.fences) out.fences.push_back(fence.dot);
    for (Live& l : row.hidden)
      out.fenced_values.push_back({l.dot, l.hlc, l.is_head() ? Bytes() : std::move(l.value), l.until_ms});
    std::erase_if(row.live, is_stub);
    if (row.live.empty()) return true;
    std::ranges::copy_if(row.live, std::back_inserter(heads), &Live::is_head);
    if (out.type == Type::none) out.type = key_type_of(name.tag);
    if (name_bytes >= kListedNameBytes) items_max = 0;
    if (is_item(name.tag) && row.subject.size() > kShortElementBytesMax) name_bytes += row.subject.size();
    if (name.tag == RowTag::journal)
      inspect_record(row, out);
    else
      data_type(name.tag).inspect(std::move(row), items_max, out);
    return true;
  };
  replica.rows().walk(prefix, key_end(prefix), std::cref(visit));
  if (stopped_in_set) {  // The journal and the fields of a map are stored after the set's members.
    item_rows = item_bytes = 0;
    replica.rows().walk(tag_end(prefix, RowTag::element), key_end(prefix), std::cref(visit));
  }
  inspect_heads(KeyRows(replica, key), heads, out);
  if (out.is_partial && out.type == Type::none) out.type = replica.type(key);
  return out;
}

}  // namespace atolldb::crdt

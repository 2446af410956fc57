#include "crdt/rows/fences.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/encoding/sizes.h"

namespace atolldb::crdt {

namespace {
constexpr size_t kFencedFields = 4, kFieldsOfFence = 3, kFieldsOfHiddenSibling = 3;

void write_or_nil(Writer& writer, const Deadlines& deadlines) {
  deadlines.any() ? deadlines.write(writer) : writer.nil();
}

void read_fences(Reader& reader, std::vector<Fence>& fences) {
  const size_t fields = reader.array();
  if (fields == 0 || fields % kFieldsOfFence != 0) reader.fail("a fence has three fields");
  for (size_t i = 0; i < fields && reader.ok(); i += kFieldsOfFence) {
    Fence fence{read_dot(reader), static_cast<uint32_t>(reader.uint(UINT32_MAX)), read_dot_set(reader)};
    if (fence.at_s == 0) reader.fail("a fence without a time");
    if (!fences.empty() && fence.dot <= fences.back().dot) reader.fail("fences out of order");
    fences.push_back(std::move(fence));
  }
}

void read_hidden_siblings(Reader& reader, std::vector<Live>& hidden) {
  const size_t fields = reader.array();
  if (fields % kFieldsOfHiddenSibling != 0) reader.fail("a sibling has three fields");
  for (size_t i = 0; i < fields && reader.ok(); i += kFieldsOfHiddenSibling)
    append_in_order(
        reader, hidden,
        {.dot = read_dot(reader), .hlc = Hlc{reader.uint()}, .value = Bytes(reader.bin(kValueBytesMax))});
  if (reader.try_nil()) return;
  std::vector<Timer> timers;
  read_deadlines(reader, reader.value(), RowTag::string, hidden, timers);
  if (!timers.empty()) reader.fail("timers among hidden siblings");
}
}  // namespace

uint32_t first_fence_s(const Row& row) {
  return row.fences.empty() ? 0 : std::ranges::min_element(row.fences, {}, &Fence::at_s)->at_s;
}

void reveal_hidden(Row& row) {
  for (Live& sibling : std::exchange(row.hidden, {}))
    if (row.find(sibling.dot) == nullptr) insert_sorted(row.live, std::move(sibling));
}

void apply_fences(Row& row) {
  if (row.fences.empty()) return;
  DotSet held;
  for (Live& sibling : std::exchange(row.live, {})) {
    held.insert(sibling.dot);
    const auto is_followed = [&sibling](const Fence& fence) { return fence.followers.contains(sibling.dot); };
    const bool counts = std::ranges::all_of(row.fences, is_followed) || canary("fence_hides_nothing");
    (counts ? row.live : row.hidden).push_back(std::move(sibling));
  }
  for (Fence& fence : row.fences) fence.followers.intersect(held);
}

bool merge_fences(Row& row, const std::vector<Fence>& carried, const DotTest& is_removed,
                  const DotTest& is_gone) {
  const std::vector<Fence> before = row.fences;
  std::erase_if(row.fences, [&](const Fence& fence) {
    return is_removed(fence.dot) && !std::ranges::binary_search(carried, fence.dot, {}, &Fence::dot);
  });
  for (const Fence& fence : carried) {
    const auto at = std::ranges::lower_bound(row.fences, fence.dot, {}, &Fence::dot);
    if (at != row.fences.end() && at->dot == fence.dot)
      at->followers.join(fence.followers);
    else if (!is_gone(fence.dot))
      row.fences.insert(at, fence);
  }
  apply_fences(row);
  return row.fences != before;
}

void write_fenced(Writer& writer, const Deadlines& deadlines, const std::vector<Fence>& fences,
                  const std::vector<Live>& hidden) {
  writer.array(kFencedFields);
  write_or_nil(writer, deadlines);
  writer.array(kFieldsOfFence * fences.size());
  for (const Fence& fence : fences) {
    write(writer, fence.dot);
    writer.uint(fence.at_s);
    write(writer, fence.followers);
  }
  writer.array(kFieldsOfHiddenSibling * hidden.size());
  for (const Live& sibling : hidden) {
    write(writer, sibling.dot);
    writer.uint(sibling.hlc.value);
    writer.bin(sibling.value);
  }
  write_or_nil(writer, Deadlines(hidden, {}));
}

BytesView read_fenced(Reader& outer, BytesView bytes, RowTag tag, std::vector<Fence>& fences,
                      std::vector<Live>& hidden) {
  Reader reader(bytes);
  reader.array_of(kFencedFields);
  const BytesView deadlines = reader.try_nil() ? BytesView() : reader.value();
  read_fences(reader, fences);
  read_hidden_siblings(reader, hidden);
  if (tag != RowTag::string) outer.fail("fences outside a string");
  if (!reader.done()) outer.fail("fences that cannot be read");
  return deadlines;
}

}  // namespace atolldb::crdt

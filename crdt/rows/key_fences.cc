#include "crdt/rows/key_fences.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"

namespace atolldb::crdt {

namespace {
constexpr size_t kFieldsOfKeyFence = 4;
constexpr uint64_t kRangeShiftMax = 63;
}  // namespace

bool KeyFence::outranks(const KeyFence& other) const {
  if (is_before(other)) return false;
  if (is_range()) return true;
  return kind == other.kind && (kind != Kind::node_deletion || dot.actor.node == other.dot.actor.node ||
                                canary("later_delete_undoes_logout"));
}

bool any_outranks(const KeyFences& fences, const KeyFence& fence) {
  return std::ranges::any_of(fences, [&fence](const KeyFence& one) { return one.outranks(fence); });
}

void add_fence(KeyFences& fences, const KeyFence& fence) {
  if (any_outranks(fences, fence)) return;
  std::erase_if(fences, [&fence](const KeyFence& one) { return fence.outranks(one); });
  fences.insert(std::ranges::find_if(fences, [&fence](const KeyFence& one) { return fence.is_before(one); }),
                fence);
}

void write(Writer& writer, const KeyFences& fences) {
  if (fences.empty()) return writer.nil();
  writer.array(kFieldsOfKeyFence * fences.size());
  for (const KeyFence& fence : fences) {
    writer.uint(fence.stamp);
    write(writer, fence.dot);
    writer.uint(static_cast<uint64_t>(fence.kind));
    writer.uint(fence.shift);
  }
}

KeyFences read_key_fences(Reader& reader) {
  KeyFences fences;
  if (reader.try_nil()) return fences;
  const size_t fields = reader.array();
  if (fields == 0 || fields % kFieldsOfKeyFence != 0) reader.fail("a key's fence has four fields");
  for (size_t i = 0; i < fields && reader.ok(); i += kFieldsOfKeyFence) {
    KeyFence fence{reader.uint(INT64_MAX), read_dot(reader)};
    fence.kind =
        static_cast<KeyFence::Kind>(reader.uint(static_cast<uint64_t>(KeyFence::Kind::node_deletion)));
    fence.shift = static_cast<uint8_t>(reader.uint(fence.is_range() ? kRangeShiftMax : 0));
    if (fence.stamp == 0) reader.fail("a fence without a timestamp");
    if (!fences.empty() && !fences.back().is_before(fence)) reader.fail("fences out of order");
    fences.push_back(fence);
  }
  return fences;
}

}  // namespace atolldb::crdt

#include "storage/tables/checkpoint_state.h"

#include <cstring>

namespace atolldb::storage {
namespace {

template <typename Number>
void put(Bytes& out, Number number) {
  out.append(reinterpret_cast<const char*>(&number), sizeof number);
}

template <typename Number>
bool take(BytesView& from, Number& number) {
  if (from.size() < sizeof number) return false;
  std::memcpy(&number, from.data(), sizeof number);
  from.remove_prefix(sizeof number);
  return true;
}

bool take(BytesView& from, Bytes& key) {
  uint16_t size = 0;
  if (!take(from, size) || from.size() < size) return false;
  key.assign(from.substr(0, size));
  from.remove_prefix(size);
  return true;
}

}  // namespace

Bytes encode(const CheckpointState& state) {
  Bytes out;
  put(out, state.position.value);
  put(out, state.generation);
  put(out, state.runs);
  put(out, state.merging);
  for (const Batch::Range& range : state.damaged)
    for (const Bytes* key : {&range.from, &range.to}) {
      put(out, static_cast<uint16_t>(key->size()));
      out += *key;
    }
  return out;
}

std::optional<CheckpointState> decode_checkpoint(BytesView bytes) {
  CheckpointState state;
  if (!take(bytes, state.position.value)) return std::nullopt;
  if (bytes.empty()) return state;
  if (!take(bytes, state.generation) || !take(bytes, state.runs) || !take(bytes, state.merging))
    return std::nullopt;
  while (!bytes.empty()) {
    Batch::Range range;
    if (!take(bytes, range.from) || !take(bytes, range.to)) return std::nullopt;
    state.damaged.push_back(std::move(range));
  }
  return state;
}

}  // namespace atolldb::storage

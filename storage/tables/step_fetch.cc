#include "storage/tables/step_fetch.h"

#include <bit>

#include "crdt/base/big_endian.h"
#include "crdt/base/prng.h"

namespace atolldb::storage {
namespace {

uint64_t id_with(uint64_t id, uint64_t number) { return Prng(id ^ number).next(); }

uint64_t id_with(uint64_t id, BytesView bytes) {
  for (size_t at = 0; at < bytes.size(); at += sizeof id)
    id = id_with(id, read_big_endian(bytes.substr(at, sizeof id)));
  return id_with(id, bytes.size());
}

uint64_t magnitude_of(size_t size) { return static_cast<uint64_t>(std::bit_width(size)); }

}  // namespace

uint64_t id_of_step(const ScanStep& step) {
  uint64_t id = id_with(step.is_meta ? 1 : 2, magnitude_of(step.rows) << 8 | magnitude_of(step.bytes) << 16);
  for (const auto& [from, to] : step.ranges) id = id_with(id_with(id, from), to);
  return id;
}

uint64_t id_of_step(std::span<const LogPosition> records) {
  return id_with(id_with(0, magnitude_of(records.size()) << 8), records.front().value);
}

}  // namespace atolldb::storage

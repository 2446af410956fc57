#include "region/rdb/payload_reader.h"

#include <algorithm>
#include <vector>

#include "crdt/encoding/digest.h"
#include "region/rdb/codes.h"
#include "region/rdb/foreign.h"
#include "region/rdb/value.h"

namespace atolldb::rdb {
namespace {

// A transaction can write little more than this.
constexpr uint64_t kRestoredBytesMax = 128U << 20, kRestoredItemsMax = 2'200'000;
// One step expands a packed string, which may hold the largest value.
constexpr uint64_t kRestoredPackedBytesMax = crdt::kValueBytesMax + (1U << 20);

// Remembers the hashes of all names in one array, which is freed at once.
class AllNames {
 public:
  explicit AllNames(uint64_t seed) : seed_(std::to_string(seed)) {}

  // Returns whether the name has come before.
  bool operator()(BytesView name) {
    if (++count_ > slots_.size() / 4 * 3)
      for (const uint64_t hash : std::exchange(slots_, std::vector<uint64_t>(2 * slots_.size() + 16)))
        if (hash != 0) insert(hash);
    return insert(std::max<uint64_t>(1, crdt::hash_of(seed_, name).low));
  }

 private:
  bool insert(uint64_t hash) {
    size_t at = (hash >> 32) * slots_.size() >> 32;
    while (slots_[at] != 0 && slots_[at] != hash) at = (at + 1) % slots_.size();
    return std::exchange(slots_[at], hash) == hash;
  }

  Bytes seed_;
  std::vector<uint64_t> slots_;
  size_t count_ = 0;
};

struct Payload {
  explicit Payload(BytesView bytes)
      : value(bytes.substr(0, bytes.size() - std::min<size_t>(bytes.size(), kVersionBytes + sizeof crc))) {
    Input trailer(bytes.substr(value.size()));
    version = trailer.little_endian(kVersionBytes);
    crc = trailer.little_endian(sizeof crc);
  }
  Dialect dialect() const { return version >= kFirstValkeyVersion ? Dialect::valkey : Dialect::redis; }

  BytesView value;
  uint64_t version = 0, crc = 0;
};

Steps read_typed_value(Input& in, Dialect dialect, PieceBuilder& builder) {
  const uint8_t type = in.byte();
  if (type == kKeyMetadataCode) co_return builder.reject(Obstacle::module_type, "metadata of a module");
  if (!is_known_type(type, dialect))
    co_return builder.reject(Obstacle::unknown_type, "type " + std::to_string(type));
  if (TypeCode{type} == TypeCode::array) co_return builder.reject(Obstacle::array);
  if (TypeCode{type} == TypeCode::module)
    co_return builder.reject(Obstacle::module_type, read_module_name(in));
  co_yield read_value(in, type, dialect, builder);
  if (in.left() > 0) in.fail_as_damaged("found further bytes after the value");
}

Result<std::optional<Unfit>> read_dump_once(const Payload& payload, const Entry& entry, const Limits& limits,
                                            const PieceVisitor& visit) {
  Input in(payload.value);
  PieceBuilder builder(in, entry, limits, visit, {});
  read_typed_value(in, payload.dialect(), builder).finish();
  std::optional<Unfit> unfit = builder.finish();
  if (!in.is_ok()) return in.status().error();
  return unfit;
}

Status finish_untrusted(Input& in, PieceBuilder& builder) {
  const std::optional<Unfit> unfit = builder.finish();
  if (unfit ? unfit->obstacle == Obstacle::unknown_type : builder.items() == 0)
    in.fail_as_damaged("found no value");
  if (!in.is_ok() || !unfit) return in.status();
  const bool is_foreign = unfit->obstacle == Obstacle::array || unfit->obstacle == Obstacle::module_type;
  return {is_foreign ? Errc::refused : Errc::too_large,
          "Atoll supports no " + heading_of(unfit->obstacle) +
              (unfit->detail.empty() ? "" : " (" + unfit->detail + ")")};
}

void check_expansion(Input& in, const PieceBuilder& builder) {
  if (std::max(in.expanded_bytes(), builder.bytes()) > kRestoredBytesMax ||
      builder.items() > kRestoredItemsMax)
    in.fail({Errc::too_large, "the payload expands to more than " + std::to_string(kRestoredBytesMax >> 20) +
                                  " MiB or " + std::to_string(kRestoredItemsMax) +
                                  " items; 'atoll import' copies keys of any size"});
}

}  // namespace

Result<std::optional<Unfit>> read_dump(BytesView payload, const Entry& entry, const Limits& limits,
                                       const PieceVisitor& visit) {
  auto checked = read_dump_once(Payload(payload), entry, limits, {});
  if (!checked)
    return {checked.error().code,
            "cannot read the reply to DUMP of the key " + entry.text() + ": " + checked.error().message};
  return *checked || !visit ? checked : read_dump_once(Payload(payload), entry, limits, visit);
}

Steps read_untrusted(BytesView payload, uint64_t seed, const PieceVisitor& visit, Status& status) {
  const Payload parts(payload);
  const BytesView covered = payload.substr(0, parts.value.size() + kVersionBytes);
  uint64_t crc = 0;
  co_yield extend_crc64_in_steps(crc, covered);
  if (covered.size() + sizeof crc != payload.size() || crc != parts.crc) {
    status = Status(Errc::version, "the payload's checksum is wrong");
    co_return;
  }
  const Entry entry;
  const Limits limits{.packed_bytes_max = kRestoredPackedBytesMax};
  Input in(parts.value);
  PieceBuilder builder(in, entry, limits, visit, AllNames(seed));
  Steps steps = read_typed_value(in, parts.dialect(), builder);
  for (uint64_t before = 0, work = 0;
       in.is_ok() && !builder.has_rejected() && (work = steps.advance()) > 0;) {
    check_expansion(in, builder);
    const uint64_t handled = in.expanded_bytes() + builder.bytes();
    co_yield std::max<uint64_t>(work - Steps::kBytesOfStep, handled - std::exchange(before, handled));
  }
  status = finish_untrusted(in, builder);
}

}  // namespace atolldb::rdb

#include "tools/atoll/import/rdb/value.h"

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <limits>
#include <utility>

#include "crdt/base/score.h"
#include "tools/atoll/import/rdb/foreign.h"
#include "tools/atoll/import/rdb/packed.h"

namespace atolldb::tools::migration {
namespace {

using Kind = crdt::Piece::Kind;

// A packed string is held in memory whole. Redis packs a few kilobytes, unless its settings are extreme.
constexpr uint64_t kPackedBytesMax = 256u << 20;
// A reply to DUMP ends with the format version and a checksum.
constexpr size_t kDumpTrailerBytes = 10;
constexpr uint64_t kFirstValkeyVersion = 80;

enum class TypeCode : uint8_t {
  string = 0,
  list = 1,
  set = 2,
  zset_with_text_scores = 3,
  hash = 4,
  zset = 5,
  module = 7,
  hash_zipmap = 9,
  list_ziplist = 10,
  set_intset = 11,
  zset_ziplist = 12,
  hash_ziplist = 13,
  list_of_ziplists = 14,
  stream_1 = 15,
  hash_listpack = 16,
  zset_listpack = 17,
  list_of_listpacks = 18,
  stream_2 = 19,
  set_listpack = 20,
  stream_3 = 21,
  hash_with_times = 22,
  hash_listpack_with_times = 23,
  hash_with_earliest_time = 24,
  hash_listpack_with_earliest_time = 25,
  stream_4 = 26,
  stream_5 = 27,
  array = 28,
};

class ValueReader {
 public:
  ValueReader(Input& in, PieceBuilder& builder) : in_(in), out_(builder) {}

  void read(TypeCode type, Dialect dialect) {
    switch (type) {
      case TypeCode::string:
        return out_.add_value(Kind::string, value());
      case TypeCode::list:
        return each([this] { out_.add_value(Kind::list, value()); });
      case TypeCode::list_ziplist:
        return packed_list(Packing::ziplist);
      case TypeCode::list_of_ziplists:
        return each([this] { packed_list(Packing::ziplist); });
      case TypeCode::list_of_listpacks:
        return each([this] { list_node(); });
      case TypeCode::set:
        return each([this] { out_.add_member(name()); });
      case TypeCode::set_intset:
        return packed_set(Packing::intset);
      case TypeCode::set_listpack:
        return packed_set(Packing::listpack);
      case TypeCode::zset_with_text_scores:
      case TypeCode::zset:
        return each([this, type] { scored_member(type == TypeCode::zset); });
      case TypeCode::zset_ziplist:
        return packed_zset(Packing::ziplist);
      case TypeCode::zset_listpack:
        return packed_zset(Packing::listpack);
      case TypeCode::hash:
        return each([this] { field(0); });
      case TypeCode::hash_zipmap:
        return packed_hash(Packing::zipmap);
      case TypeCode::hash_ziplist:
        return packed_hash(Packing::ziplist);
      case TypeCode::hash_listpack:
        return packed_hash(Packing::listpack);
      case TypeCode::hash_with_times:
        return dialect == Dialect::valkey ? each([this] { valkey_field(); }) : timed_hash(1);
      case TypeCode::hash_with_earliest_time:
        return timed_hash(in_.little_endian(8));
      case TypeCode::hash_listpack_with_earliest_time:
        in_.skip(8);
        return packed_timed_hash();
      case TypeCode::hash_listpack_with_times:
        return packed_timed_hash();
      case TypeCode::stream_1:
        return stream(1);
      case TypeCode::stream_2:
        return stream(2);
      case TypeCode::stream_3:
        return stream(3);
      case TypeCode::stream_4:
        return stream(4);
      case TypeCode::stream_5:
        return stream(5);
      case TypeCode::array:
        skip_array(in_);
        return out_.reject(Obstacle::array);
      case TypeCode::module:
        return out_.reject(Obstacle::module_type, skip_module_value(in_));
    }
  }

 private:
  using Row = std::array<Bytes, 3>;

  template <typename Read>
  void each(const Read& read_one) {
    for (uint64_t count = in_.number(); count > 0 && in_.is_ok(); --count) read_one();
  }

  // A string that is too long is not read into memory.
  Bytes bounded(uint64_t bytes_max, Obstacle obstacle) {
    Bytes text;
    if (const uint64_t size = in_.string(text, bytes_max); size > bytes_max) out_.reject_size(obstacle, size);
    return text;
  }
  Bytes name() { return bounded(kElementBytesMax, Obstacle::long_name); }
  Bytes value() { return bounded(out_.limits().value_bytes_max, Obstacle::large_value); }

  // Reads a packed string, and passes its elements on in rows of `width`.
  template <typename Take>
  void packed(Packing packing, size_t width, const Take& take) {
    Bytes bytes;
    const uint64_t size = in_.string(bytes, kPackedBytesMax);
    if (size > kPackedBytesMax) return out_.reject_size(Obstacle::large_value, size);
    Row row;
    size_t filled = 0;
    const bool is_whole = in_.is_ok() && unpack(packing, bytes, [&](Bytes&& element) {
                            row[filled] = std::move(element);
                            filled = (filled + 1) % width;
                            if (filled == 0) take(row);
                          });
    if (!is_whole || filled != 0) in_.fail_as_damaged(std::string("found a malformed ") + name_of(packing));
  }

  void packed_list(Packing packing) {
    packed(packing, 1, [this](Row& row) { out_.add_value(Kind::list, std::move(row[0])); });
  }
  void packed_set(Packing packing) {
    packed(packing, 1, [this](Row& row) { out_.add_member(std::move(row[0])); });
  }
  void packed_zset(Packing packing) {
    packed(packing, 2, [this](Row& row) { out_.add_scored(std::move(row[0]), parse_score(row[1])); });
  }
  void packed_hash(Packing packing) {
    packed(packing, 2, [this](Row& row) { out_.add_field(std::move(row[0]), std::move(row[1])); });
  }
  void packed_timed_hash() {
    packed(Packing::listpack, 3, [this](Row& row) {
      uint64_t until_ms = 0;
      const char* const end = row[2].data() + row[2].size();
      const auto parsed = std::from_chars(row[2].data(), end, until_ms);
      if (parsed.ec != std::errc() || parsed.ptr != end)
        in_.fail_as_damaged("found a field whose expiry time is not a number");
      out_.add_field(std::move(row[0]), std::move(row[1]), until_ms);
    });
  }

  void list_node() {
    constexpr uint64_t kOneItem = 1, kPackedItems = 2;
    const uint64_t container = in_.number();
    if (container == kOneItem) return out_.add_value(Kind::list, value());
    if (container == kPackedItems) return packed_list(Packing::listpack);
    in_.fail_as_damaged("found a list node of the kind " + std::to_string(container) + ", expected 1 or 2");
  }

  void scored_member(bool is_binary) {
    Bytes member = name();
    const std::optional<double> score =
        is_binary ? std::bit_cast<double>(in_.little_endian(8)) : text_score();
    out_.add_scored(std::move(member), score);
  }

  std::optional<double> text_score() {
    constexpr uint8_t kNotANumber = 253, kPlusInfinity = 254;
    constexpr double kInfinity = std::numeric_limits<double>::infinity();
    const uint8_t size = in_.byte();
    if (size == kNotANumber) return std::nullopt;
    if (size > kNotANumber) return size == kPlusInfinity ? kInfinity : -kInfinity;
    Bytes text;
    in_.raw(size, text);
    return parse_score(text);
  }

  void field(uint64_t until_ms) {
    Bytes field_name = name();
    out_.add_field(std::move(field_name), value(), until_ms);
  }

  // Before each field stands 0, or else its expiry time, counted so that 1 means `earliest_ms`.
  void timed_hash(uint64_t earliest_ms) {
    each([this, earliest_ms] {
      const uint64_t time = in_.number();
      field(time == 0 ? 0 : std::max<uint64_t>(1, earliest_ms + time - 1));
    });
  }

  void valkey_field() {
    Bytes field_name = name(), field_value = value();
    const int64_t time = in_.signed_little_endian(8);
    out_.add_field(std::move(field_name), std::move(field_value),
                   time == -1 ? 0 : std::max<int64_t>(1, time));
  }

  void stream(int layout) {
    skip_stream(in_, layout);
    out_.reject(Obstacle::stream);
  }

  Input& in_;
  PieceBuilder& out_;
};

Result<std::optional<Unfit>> read_dump_once(BytesView payload, const Entry& entry, const Limits& limits,
                                            const PieceVisitor& visit) {
  const size_t value_bytes = payload.size() - std::min(payload.size(), kDumpTrailerBytes);
  const uint64_t version = Input(payload.substr(value_bytes)).little_endian(2);
  const Dialect dialect = version >= kFirstValkeyVersion ? Dialect::valkey : Dialect::redis;
  Input in(payload.substr(0, value_bytes));
  PieceBuilder builder(in, entry, limits, visit, nullptr);
  const uint8_t type = in.byte();
  if (is_known_type(type, dialect)) {
    read_value(in, type, dialect, builder);
    if (in.left() > 0) in.fail_as_damaged("found further bytes after the value");
  } else if (type == kKeyMetadataCode) {
    builder.reject(Obstacle::module_type, "metadata of a module");
  } else {
    builder.reject(Obstacle::unknown_type, "type " + std::to_string(type));
  }
  std::optional<Unfit> unfit = builder.finish();
  if (!in.is_ok()) return in.status().error();
  return unfit;
}

}  // namespace

// Nothing describes the values of type 6, which only the release candidates of Redis 4.0 wrote.
bool is_known_type(uint8_t type, Dialect dialect) {
  const TypeCode last = dialect == Dialect::valkey ? TypeCode::hash_with_times : TypeCode::array;
  return type <= static_cast<uint8_t>(last) && type != 6 && type != 8;
}

void read_value(Input& in, uint8_t type, Dialect dialect, PieceBuilder& builder) {
  ValueReader(in, builder).read(static_cast<TypeCode>(type), dialect);
}

Result<std::optional<Unfit>> read_dump(BytesView payload, const Entry& entry, const Limits& limits,
                                       const PieceVisitor& visit) {
  auto checked = read_dump_once(payload, entry, limits, {});
  if (!checked)
    return {checked.error().code,
            "cannot read the reply to DUMP of the key " + entry.text() + ": " + checked.error().message};
  return *checked || !visit ? checked : read_dump_once(payload, entry, limits, visit);
}

}  // namespace atolldb::tools::migration

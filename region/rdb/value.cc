#include "region/rdb/value.h"

#include <algorithm>
#include <array>
#include <bit>
#include <limits>
#include <utility>

#include "crdt/base/score.h"
#include "region/rdb/codes.h"
#include "region/rdb/foreign.h"
#include "region/rdb/packed.h"
#include "region/rdb/stream_reader.h"

namespace atolldb::rdb {
namespace {

using Kind = crdt::Piece::Kind;

class ValueReader {
 public:
  ValueReader(Input& in, PieceBuilder& builder) : in_(in), out_(builder) {}

  Steps read(TypeCode type, Dialect dialect) {
    switch (type) {
      case TypeCode::string:
        return out_.read_string();
      case TypeCode::list:
        return each([this] { out_.add_value(Kind::list, value()); });
      case TypeCode::list_ziplist:
        return packed_list(Packing::ziplist);
      case TypeCode::list_of_ziplists:
        return list_nodes(Packing::ziplist);
      case TypeCode::list_of_listpacks:
        return list_nodes(Packing::listpack);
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
        out_.reject(Obstacle::array);
        break;
      case TypeCode::module:
        out_.reject(Obstacle::module_type, skip_module_value(in_));
    }
    return repeat(0, {});
  }

 private:
  using Row = std::array<Bytes, 3>;

  // NOLINTNEXTLINE(performance-unnecessary-value-param): a coroutine outlives the arguments of its call.
  Steps repeat(uint64_t count, std::function<void()> read_one) {
    for (; count > 0 && in_.is_ok(); --count) {
      read_one();
      co_yield 0;
    }
  }
  Steps each(std::function<void()> read_one) { return repeat(in_.number(), std::move(read_one)); }

  Bytes name() { return out_.read_name(); }
  Bytes value() { return out_.read_value(); }

  // Reads a packed string, and passes its elements on in rows of `width`.
  // NOLINTNEXTLINE(performance-unnecessary-value-param): see repeat().
  Steps packed(Packing packing, size_t width, std::function<void(Row&)> take) {
    const Bytes bytes = out_.read_packed();
    if (out_.has_rejected()) co_return;
    Unpacker elements(packing, bytes);
    Row row;
    size_t filled = 0;
    while (in_.is_ok() && elements.next(row[filled])) {
      filled = (filled + 1) % width;
      if (filled == 0) take(row);
      co_yield 0;
    }
    if (!elements.is_whole() || filled != 0)
      in_.fail_as_damaged(std::string("found a malformed ") + name_of(packing));
  }

  Steps packed_list(Packing packing) {
    return packed(packing, 1, [this](Row& row) { out_.add_value(Kind::list, std::move(row[0])); });
  }
  Steps packed_set(Packing packing) {
    return packed(packing, 1, [this](Row& row) { out_.add_member(std::move(row[0])); });
  }
  Steps packed_zset(Packing packing) {
    return packed(packing, 2, [this](Row& row) { out_.add_scored(std::move(row[0]), parse_score(row[1])); });
  }
  Steps packed_hash(Packing packing) {
    return packed(packing, 2, [this](Row& row) { out_.add_field(std::move(row[0]), std::move(row[1])); });
  }
  Steps packed_timed_hash() {
    return packed(Packing::listpack, 3, [this](Row& row) {
      const int64_t until_ms = integer_in(row[2]).value_or(-1);
      if (until_ms < 0) return in_.fail_as_damaged("found a field whose expiry time is not a number");
      out_.add_field(std::move(row[0]), std::move(row[1]), static_cast<uint64_t>(until_ms));
    });
  }

  Steps list_nodes(Packing packing) {
    constexpr uint64_t kOneItem = 1, kPackedItems = 2;
    for (uint64_t count = in_.number(); count > 0 && in_.is_ok(); --count) {
      const uint64_t container = packing == Packing::ziplist ? kPackedItems : in_.number();
      if (container == kOneItem)
        out_.add_value(Kind::list, value());
      else if (container == kPackedItems)
        co_yield packed_list(packing);
      else
        in_.fail_as_damaged("found a list node of the kind " + std::to_string(container) +
                            ", expected 1 or 2");
      co_yield 0;
    }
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
  Steps timed_hash(uint64_t earliest_ms) {
    return each([this, earliest_ms] {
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

  Steps stream(int layout) { return read_stream(in_, layout, out_); }

  Input& in_;
  PieceBuilder& out_;
};

}  // namespace

// Nothing describes the values of type 6, which only the release candidates of Redis 4.0 wrote.
bool is_known_type(uint8_t type, Dialect dialect) {
  const TypeCode last = dialect == Dialect::valkey ? TypeCode::hash_with_times : TypeCode::array;
  return type <= static_cast<uint8_t>(last) && type != 6 && type != 8;
}

Steps read_value(Input& in, uint8_t type, Dialect dialect, PieceBuilder& builder) {
  ValueReader reader(in, builder);
  co_yield reader.read(static_cast<TypeCode>(type), dialect);
}

}  // namespace atolldb::rdb

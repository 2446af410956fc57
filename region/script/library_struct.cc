// The library `struct`, which converts between Lua values and binary records. It follows the description of
// the formats in Redis' Lua API reference, with the sizes of a 64-bit little-endian machine.

#include <algorithm>
#include <bit>
#include <optional>

#include "region/script/libraries.h"

namespace atolldb::script {
namespace {

struct RecordField {
  enum class Kind : uint8_t { signed_number, unsigned_number, real, zero, bytes, terminated };
  Kind kind;
  size_t size = 0;  // This is 0 if the size depends on the value.
  size_t padding = 0;
};

// Reads the format, which is the first argument of each function.
class RecordFormat {
 public:
  explicit RecordFormat(lua_State* lua) : lua_(lua), rest_(text_argument(lua, 1)) {}

  // Returns the next field of a record that has `offset` bytes so far, or nothing after the last field.
  std::optional<RecordField> next(size_t offset) {
    while (!rest_.empty() && rest_.front() != '\0') {
      const char letter = take_letter();
      if (letter == '<' || letter == '>') {
        is_big_endian_ = letter == '>';
      } else if (letter == '!') {
        alignment_ = take_size(8);
        if (!std::has_single_bit(alignment_))
          fail(lua_, "alignment " + std::to_string(alignment_) + " is not a power of 2");
      } else if (letter != ' ') {
        RecordField field = field_of(letter);
        if (field.size > 0 && letter != 'c') {
          const size_t unit = std::min(field.size, alignment_);
          field.padding = (unit - (offset & (unit - 1))) & (unit - 1);
        }
        return field;
      }
    }
    return std::nullopt;
  }
  // Returns the position of the number's `i`th least significant byte.
  size_t place_of(size_t i, size_t size) const { return is_big_endian_ ? size - 1 - i : i; }

 private:
  char take_letter() {
    spend(lua_, kValueSteps);
    const char letter = rest_.front();
    rest_.remove_prefix(1);
    return letter;
  }
  size_t take_size(size_t usual) {
    std::optional<size_t> size;
    while (!rest_.empty() && rest_.front() >= '0' && rest_.front() <= '9') {
      size = 10 * size.value_or(0) + static_cast<size_t>(take_letter() - '0');
      if (*size > INT32_MAX) fail(lua_, "integral size overflow");
    }
    return size.value_or(usual);
  }
  RecordField field_of(char letter) {
    using enum RecordField::Kind;
    if (letter == 'x') return {zero, 1};
    if (letter == 'c') return {bytes, take_size(1)};
    if (letter == 's') return {terminated};
    if (letter == 'f' || letter == 'd') return {real, letter == 'f' ? 4U : 8U};
    const size_t at = BytesView("bBhHiIlLT").find(letter);
    if (at == BytesView::npos) fail(lua_, Bytes("invalid format option '") + letter + "'");
    const size_t size = at / 2 == 2 ? take_size(4) : std::min<size_t>(8, size_t{1} << (at / 2));
    if (size > 32) fail(lua_, "integral size " + std::to_string(size) + " is larger than limit of 32");
    return {letter >= 'a' ? signed_number : unsigned_number, size};
  }

  lua_State* const lua_;
  BytesView rest_;
  size_t alignment_ = 1;
  bool is_big_endian_ = false;
};

// C++ leaves the conversion of numbers beyond 64 bits undefined, so their results are spelled out.
uint64_t bits_of_field(const RecordField& field, double number) {
  if (field.kind == RecordField::Kind::real)
    return field.size == 4 ? std::bit_cast<uint32_t>(static_cast<float>(number))
                           : std::bit_cast<uint64_t>(number);
  if (number >= 0) return number < 0x1p64 ? static_cast<uint64_t>(number) : 0;
  return static_cast<uint64_t>(number >= -0x1p63 ? static_cast<int64_t>(number) : INT64_MIN);
}

double number_of_field(const RecordFormat& format, const RecordField& field, BytesView data) {
  const size_t size = std::min<size_t>(field.size, 8);
  uint64_t bits = 0;
  for (size_t i = 0; i < size; ++i)
    bits |= uint64_t{static_cast<uint8_t>(data[format.place_of(i, field.size)])} << (8 * i);
  if (field.kind == RecordField::Kind::real)
    return size == 4 ? std::bit_cast<float>(static_cast<uint32_t>(bits)) : std::bit_cast<double>(bits);
  if (field.kind == RecordField::Kind::unsigned_number || size == 0) return static_cast<double>(bits);
  return static_cast<double>(static_cast<int64_t>(bits << (64 - 8 * size)) >> (64 - 8 * size));
}

int pack_record(lua_State* lua) {
  using enum RecordField::Kind;
  RecordFormat format(lua);
  Bytes out;
  int argument = 1;
  while (const auto field = format.next(out.size())) {
    const bool is_text = field->kind == bytes || field->kind == terminated;
    const BytesView text = is_text ? text_argument(lua, ++argument) : BytesView();
    luaL_argcheck(lua, !is_text || text.size() >= field->size, argument, "string too short");
    const size_t size = field->size > 0 ? field->size : text.size(), at = out.size() + field->padding;
    spend_bytes(lua, size);
    take_memory(lua, field->padding + size + 1);
    out.resize(at + size + (field->kind == terminated ? 1 : 0));
    text.copy(out.data() + at, size);
    if (is_text || field->kind == zero) continue;
    uint64_t bits = bits_of_field(*field, luaL_checknumber(lua, ++argument));
    for (size_t i = 0; i < size; ++i, bits >>= 8)
      out[at + format.place_of(i, size)] = static_cast<char>(bits);
  }
  push(lua, out);
  return 1;
}

// The format c0 takes its size from the previous result, which is then dropped.
size_t pop_previous_size(lua_State* lua) {
  if (lua_gettop(lua) == 2 || lua_isnumber(lua, -1) == 0) fail(lua, "format 'c0' needs a previous size");
  const double size = lua_tonumber(lua, -1);
  lua_pop(lua, 1);
  return size > -1 && size < INT32_MAX ? static_cast<size_t>(size) : INT32_MAX;
}

int unpack_record(lua_State* lua) {
  using enum RecordField::Kind;
  RecordFormat format(lua);
  const BytesView data = text_argument(lua, 2);
  const lua_Integer first = luaL_optinteger(lua, 3, 1);
  luaL_argcheck(lua, first > 0, 3, "offset must be 1 or greater");
  lua_settop(lua, 2);
  auto at = static_cast<size_t>(first - 1);
  while (auto field = format.next(at)) {
    luaL_checkstack(lua, 2, "too many results");
    at += field->padding;
    if (field->kind == bytes && field->size == 0) field->size = pop_previous_size(lua);
    luaL_argcheck(lua, at + field->size <= data.size(), 2, "data string too short");
    const BytesView rest = data.substr(at);
    const size_t size = field->kind == terminated ? rest.find('\0') : field->size;
    spend_bytes(lua, std::min(size, rest.size()));
    if (size == BytesView::npos) fail(lua, "unfinished string in data");
    if (field->kind == bytes || field->kind == terminated)
      push(lua, rest.substr(0, size));
    else if (field->kind != zero)
      lua_pushnumber(lua, number_of_field(format, *field, rest));
    at += size + (field->kind == terminated ? 1 : 0);
  }
  lua_pushnumber(lua, static_cast<double>(at + 1));
  return lua_gettop(lua) - 2;
}

int size_of_record(lua_State* lua) {
  RecordFormat format(lua);
  size_t size = 0;
  while (const auto field = format.next(size)) {
    luaL_argcheck(lua, field->size > 0 || field->kind < RecordField::Kind::bytes, 1,
                  "the options 's' and 'c0' have no fixed size");
    size += field->padding + field->size;
  }
  lua_pushnumber(lua, static_cast<double>(size));
  return 1;
}

}  // namespace

void open_struct(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"pack", pack_record}, {"size", size_of_record}, {"unpack", unpack_record}};
  lua_createtable(lua, 0, std::size(kFunctions));
  add_functions(lua, kFunctions);
}

}  // namespace atolldb::script

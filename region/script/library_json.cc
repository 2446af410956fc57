// The library `cjson`. Debian's lua-cjson cannot serve: it keeps memory outside the state, and pays for
// nothing, so that a table that holds itself twice takes gigabytes. Strings are bytes, as in Redis: they need
// not be UTF-8.

#include <algorithm>
#include <charconv>
#include <climits>
#include <cmath>
#include <cstdlib>
#include <new>
#include <utility>

#include "region/script/libraries.h"

namespace atolldb::script {

namespace {

constexpr int kJsonDepthMax = 1000;
constexpr BytesView kEscaped = "\"\\/\b\f\n\r\t", kEscapes = "\"\\/bfnrt";

// -- settings

enum Choice : int { kOff, kOn, kNull };

// Each instance of the library has its own settings, which are the upvalue of its functions.
struct JsonSettings {
  int encode_max_depth = kJsonDepthMax, decode_max_depth = kJsonDepthMax;
  int number_precision = 14;
  int encode_invalid_numbers = kOff, decode_invalid_numbers = kOn;
  int keep_buffer = kOn;  // has no effect
  // An array is sparse if its highest index exceeds both `sparse_safe` and `sparse_ratio` times its entries.
  // It is then encoded as an object, or refused. With a ratio of 0, no array is sparse.
  int sparse_convert = kOff, sparse_ratio = 2, sparse_safe = 10;
};

JsonSettings& json_settings(lua_State* lua) {
  return *static_cast<JsonSettings*>(lua_touserdata(lua, lua_upvalueindex(1)));
}

// Pads the arguments of a function that changes `count` settings with nil, which leaves a setting as it is.
JsonSettings& settings_to_change(lua_State* lua, int count) {
  luaL_argcheck(lua, lua_gettop(lua) <= count, count + 1, "found too many arguments");
  lua_settop(lua, count);
  return json_settings(lua);
}

// The next two functions take a setting from the argument at `index`, and push the setting's value.
void change_number(lua_State* lua, int index, int& setting, int least, int most) {
  if (!lua_isnil(lua, index)) {
    const lua_Integer given = luaL_checkinteger(lua, index);
    if (given < least || given > most)
      luaL_argerror(lua, index, lua_pushfstring(lua, "expected integer between %d and %d", least, most));
    setting = static_cast<int>(given);
  }
  lua_pushinteger(lua, setting);
}

void change_choice(lua_State* lua, int index, int& setting, Choice last) {
  const char* const names[] = {"off", "on", last == kNull ? "null" : nullptr, nullptr};
  if (lua_isboolean(lua, index))
    setting = lua_toboolean(lua, index) != 0 ? kOn : kOff;
  else if (!lua_isnil(lua, index))
    setting = luaL_checkoption(lua, index, nullptr, names);
  setting == kNull ? push(lua, "null") : lua_pushboolean(lua, setting);
}

template <int JsonSettings::*setting, int most>
int number_setting(lua_State* lua) {
  change_number(lua, 1, settings_to_change(lua, 1).*setting, 1, most);
  return 1;
}

template <int JsonSettings::*setting, Choice last>
int choice_setting(lua_State* lua) {
  change_choice(lua, 1, settings_to_change(lua, 1).*setting, last);
  return 1;
}

int sparse_array_settings(lua_State* lua) {
  JsonSettings& settings = settings_to_change(lua, 3);
  change_choice(lua, 1, settings.sparse_convert, kOn);
  change_number(lua, 2, settings.sparse_ratio, 0, INT_MAX);
  change_number(lua, 3, settings.sparse_safe, 0, INT_MAX);
  return 3;
}

// -- encoding and decoding

class JsonWriter {
 public:
  explicit JsonWriter(lua_State* lua) : lua_(lua), settings_(json_settings(lua)) {}

  // Writes the value on top of the stack, and pops it.
  void value() {
    spend(lua_, kValueSteps);
    const int type = lua_type(lua_, -1);
    if (type == LUA_TSTRING)
      text(text_at(lua_, -1));
    else if (type == LUA_TNUMBER)
      number(lua_tonumber(lua_, -1));
    else if (type == LUA_TTABLE)
      nested_table();
    else if (type == LUA_TBOOLEAN)
      out += lua_toboolean(lua_, -1) != 0 ? "true" : "false";
    else if (type == LUA_TNIL || type == LUA_TLIGHTUSERDATA)
      out += "null";
    else
      refuse(Bytes("Cannot serialise ") + lua_typename(lua_, type) + ": type not supported");
    take_memory(lua_, out.size() - std::exchange(counted_, out.size()));
    lua_pop(lua_, 1);
  }

  Bytes out;

 private:
  [[noreturn]] void refuse(BytesView why) const { fail(lua_, why, depth_); }

  void text(BytesView bytes) {
    spend_bytes(lua_, 4 * bytes.size());
    out += '"';
    for (const char letter : bytes) {
      const auto code = static_cast<unsigned char>(letter);
      if (code >= ' ' && code != 0x7f && letter != '"' && letter != '\\' && letter != '/') {
        out += letter;
        continue;
      }
      spend(lua_, 4);
      if (const size_t known = kEscaped.find(letter); known != BytesView::npos)
        out.append({'\\', kEscapes[known]});
      else
        out.append("\\u00").append({"01234567"[code >> 4], "0123456789abcdef"[code & 15]});
    }
    out += '"';
  }

  void number(double number) {
    if (!std::isfinite(number)) return invalid_number(number);
    spend(lua_, kNumberSteps / 2);
    char digits[32];
    out.append(digits, std::to_chars(digits, std::end(digits), number, std::chars_format::general,
                                     settings_.number_precision)
                           .ptr);
  }

  void invalid_number(double number) {
    if (settings_.encode_invalid_numbers == kOff) refuse("Cannot serialise number: must not be NaN or Inf");
    if (settings_.encode_invalid_numbers == kNull)
      out += "null";
    else
      out += std::isnan(number) ? "nan" : number < 0 ? "-inf" : "inf";
  }

  bool is_sparse(const Shape& shape) const {
    return settings_.sparse_ratio > 0 && shape.highest > settings_.sparse_safe &&
           shape.highest > static_cast<double>(shape.entries) * settings_.sparse_ratio;
  }

  void nested_table() {
    ++depth_;
    table();
    --depth_;
  }

  void table() {
    if (depth_ > std::min(settings_.encode_max_depth, kJsonDepthMax))
      refuse("Cannot serialise, excessive nesting (" + std::to_string(depth_) + ")");
    luaL_checkstack(lua_, 4, "Cannot serialise, excessive nesting");
    const int table = lua_gettop(lua_);
    const Shape shape = shape_of(lua_, table);
    if (!shape.numbered || shape.entries == 0) return object(table);
    if (is_sparse(shape) && settings_.sparse_convert == kOn) return object(table);
    if (is_sparse(shape)) refuse("Cannot serialise table: excessively sparse array");
    for (int i = 1; i <= shape.highest; ++i) {
      out += i == 1 ? '[' : ',';
      lua_rawgeti(lua_, table, i);
      value();
    }
    out += ']';
  }

  void object(int table) {
    out += '{';
    lua_pushnil(lua_);
    for (bool first = true; lua_next(lua_, table) != 0; first = false) {
      if (!first) out += ',';
      if (lua_type(lua_, -2) == LUA_TSTRING) {
        text(text_at(lua_, -2));
      } else if (lua_type(lua_, -2) == LUA_TNUMBER) {
        out += '"';
        number(lua_tonumber(lua_, -2));
        out += '"';
      } else {
        refuse(Bytes("Cannot serialise ") + luaL_typename(lua_, -2) +
               ": table key must be a number or string");
      }
      out += ':';
      value();
    }
    out += '}';
  }

  lua_State* const lua_;
  const JsonSettings& settings_;
  int depth_ = 0;
  size_t counted_ = 0;  // This much of `out` has been counted as memory.
};

class JsonReader {
 public:
  JsonReader(lua_State* lua, BytesView text)
      : lua_(lua), size_(text.size()), rest_(text), settings_(json_settings(lua)) {}

  // Pushes the one value that the text is.
  void all() {
    spend_bytes(lua_, 4 * size_);
    value();
    skip_blanks();
    if (!rest_.empty()) expected("the end");
  }

 private:
  [[noreturn]] void expected(const char* what) const {
    fail(lua_,
         Bytes("Expected ") + what + " but found " + (rest_.empty() ? "the end" : "invalid token") +
             " at character " + std::to_string(size_ - rest_.size() + 1),
         depth_);
  }
  void skip_blanks() { rest_.remove_prefix(std::min(rest_.find_first_not_of(" \t\r\n"), rest_.size())); }
  bool take(BytesView token) {
    if (!rest_.starts_with(token)) return false;
    rest_.remove_prefix(token.size());
    return true;
  }
  bool take_next(BytesView token) {
    skip_blanks();
    return take(token);
  }

  void value() {
    spend(lua_, 2 * kValueSteps);
    if (take_next("\"")) return text();
    if (take("[")) return nested_table("]");
    if (take("{")) return nested_table("}");
    if (take("true")) return lua_pushboolean(lua_, 1);
    if (take("false")) return lua_pushboolean(lua_, 0);
    if (take("null")) return lua_pushlightuserdata(lua_, nullptr);
    lua_pushnumber(lua_, number());
  }

  // Reports whether the next number has a form that strtod() reads and JSON lacks: a plus sign, a leading
  // zero, hexadecimal digits, infinity or NaN.
  bool is_invalid_number() const {
    const char* at = rest_.data() + (rest_.starts_with('-') ? 1 : 0);
    if (at[0] == '0') return (at[1] >= '0' && at[1] <= '9') || at[1] == 'x' || at[1] == 'X';
    return BytesView("+iInN").find(at[0]) != BytesView::npos;
  }

  // The text is a string of Lua, so a zero byte follows it.
  double number() {
    const bool invalid = is_invalid_number();
    if (invalid && settings_.decode_invalid_numbers == kOff) expected("value");
    if (rest_.starts_with('.')) expected("value");
    double number = 0;
    auto [end, error] = std::from_chars(rest_.data(), rest_.data() + rest_.size(), number);
    if (invalid || error == std::errc::result_out_of_range) {
      spend(lua_, kNumberSteps);
      char* behind = nullptr;
      number = std::strtod(rest_.data(), &behind);
      end = behind;
    }
    if (end == rest_.data()) expected("value");
    rest_.remove_prefix(static_cast<size_t>(end - rest_.data()));
    return number;
  }

  void nested_table(BytesView closes) {
    ++depth_;
    table(closes);
    --depth_;
  }

  void table(BytesView closes) {
    if (depth_ > std::min(settings_.decode_max_depth, kJsonDepthMax))
      fail(lua_, "Found too many nested data structures (" + std::to_string(depth_) + ")", depth_);
    luaL_checkstack(lua_, 4, "Found too many nested data structures");
    lua_newtable(lua_);
    if (take_next(closes)) return;
    int count = 0;
    do {
      if (closes == "]") {
        lua_pushinteger(lua_, ++count);
      } else {
        if (!take_next("\"")) expected("object key string");
        spend(lua_, 2 * kValueSteps);
        text();
        if (!take_next(":")) expected("colon");
      }
      value();
      lua_rawset(lua_, -3);
    } while (take_next(","));
    if (!take(closes)) expected(closes == "]" ? "comma or array end" : "comma or object end");
  }

  void text() {
    Bytes out;
    while (true) {
      const auto end =
          std::ranges::find_if(rest_, [](char letter) { return letter == '"' || letter == '\\'; });
      out.append(rest_.begin(), end);
      rest_ = BytesView(end, rest_.end());
      if (take("\"")) return push(lua_, out);
      if (!take("\\") || rest_.empty()) expected("the end of a string");
      spend(lua_, 4);
      if (take("u")) {
        append_utf8(code_point(), out);
        continue;
      }
      const size_t known = kEscapes.find(rest_.front());
      if (known == BytesView::npos) expected("an escape code");
      out += kEscaped[known];
      rest_.remove_prefix(1);
    }
  }

  uint32_t code_unit() {
    uint32_t unit = 0;
    if (rest_.size() < 4 || std::from_chars(rest_.data(), rest_.data() + 4, unit, 16).ptr != rest_.data() + 4)
      expected("four hexadecimal digits");
    rest_.remove_prefix(4);
    return unit;
  }

  // Beyond 0xffff it takes a high and a low surrogate.
  uint32_t code_point() {
    const uint32_t high = code_unit();
    if (high < 0xd800 || high > 0xdfff) return high;
    const uint32_t low = high < 0xdc00 && take("\\u") ? code_unit() : 0;
    if (low < 0xdc00 || low > 0xdfff) expected("a pair of surrogates");
    return 0x10000 + ((high - 0xd800) << 10) + (low - 0xdc00);
  }

  static void append_utf8(uint32_t code, Bytes& out) {
    int more = code < 0x80 ? 0 : code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
    out += static_cast<char>(more == 0 ? code : 0xff80u >> more | code >> (6 * more));
    while (more-- > 0) out += static_cast<char>(0x80 | (code >> (6 * more) & 0x3f));
  }

  lua_State* const lua_;
  const size_t size_;
  BytesView rest_;
  const JsonSettings& settings_;
  int depth_ = 0;
};

int encode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  spend(lua, kNumberSteps);
  JsonWriter writer(lua);
  writer.value();
  push(lua, writer.out);
  return 1;
}

int decode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  JsonReader(lua, text_argument(lua, 1)).all();
  return 1;
}

int new_instance(lua_State* lua) {
  spend(lua, 20 * kValueSteps);
  open_json(lua);
  return 1;
}

}  // namespace

void open_json(lua_State* lua) {
  using Settings = JsonSettings;
  constexpr luaL_Reg kFunctions[] = {
      {"decode", decode_json},
      {"decode_invalid_numbers", choice_setting<&Settings::decode_invalid_numbers, kOn>},
      {"decode_max_depth", number_setting<&Settings::decode_max_depth, INT_MAX>},
      {"encode", encode_json},
      {"encode_invalid_numbers", choice_setting<&Settings::encode_invalid_numbers, kNull>},
      {"encode_keep_buffer", choice_setting<&Settings::keep_buffer, kOn>},
      {"encode_max_depth", number_setting<&Settings::encode_max_depth, INT_MAX>},
      {"encode_number_precision", number_setting<&Settings::number_precision, 14>},
      {"encode_sparse_array", sparse_array_settings},
      {"new", new_instance},
  };
  lua_createtable(lua, 0, std::size(kFunctions) + 3);
  set_name_and_version(lua, "cjson", "2.1.0");
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, -2, "null");
  new (lua_newuserdata(lua, sizeof(Settings))) Settings;
  for (const luaL_Reg& function : kFunctions) {
    lua_pushvalue(lua, -1);
    lua_pushcclosure(lua, function.func, 1);
    lua_setfield(lua, -3, function.name);
  }
  lua_pop(lua, 1);
}

}  // namespace atolldb::script

// The library `cjson`. Debian's lua-cjson cannot serve: it keeps memory outside the state, and pays for
// nothing, so that a table that holds itself twice takes gigabytes. Strings are bytes, as in Redis: they need
// not be UTF-8.

#include <algorithm>
#include <charconv>
#include <cmath>

#include "region/script/libraries.h"

namespace atolldb::script {

namespace {

constexpr int kJsonDepthMax = 1000;
constexpr BytesView kEscaped = "\"\\/\b\f\n\r\t", kEscapes = "\"\\/bfnrt";
constexpr double kSparseFrom = 10;  // items; of a longer array half have to be there

// -- settings: the table that is each function's upvalue

int json_setting(lua_State* lua, const char* name, int otherwise) {
  lua_getfield(lua, lua_upvalueindex(1), name);
  const int value = lua_isnil(lua, -1) ? otherwise
                    : lua_isnumber(lua, -1)
                        ? static_cast<int>(std::clamp<lua_Integer>(lua_tointeger(lua, -1), 0, kJsonDepthMax))
                        : lua_toboolean(lua, -1);
  lua_pop(lua, 1);
  return value;
}

// The second upvalue is the setting's name.
int change_json_setting(lua_State* lua) {
  const char* name = lua_tostring(lua, lua_upvalueindex(2));
  if (!lua_isnoneornil(lua, 1)) {
    lua_settop(lua, 1);
    lua_setfield(lua, lua_upvalueindex(1), name);
  }
  lua_getfield(lua, lua_upvalueindex(1), name);
  return 1;
}

class JsonWriter {
 public:
  explicit JsonWriter(lua_State* lua)
      : lua_(lua),
        depth_max_(json_setting(lua, "encode_max_depth", kJsonDepthMax)),
        digits_(std::clamp(json_setting(lua, "encode_number_precision", 14), 1, 14)),
        takes_invalid_(json_setting(lua, "encode_invalid_numbers", 0) != 0) {}

  // Writes the value on top of the stack, and pops it.
  void value(int depth) {
    spend(lua_, kValueSteps);
    const int type = lua_type(lua_, -1);
    if (type == LUA_TSTRING)
      text(text_at(lua_, -1));
    else if (type == LUA_TNUMBER)
      number(lua_tonumber(lua_, -1));
    else if (type == LUA_TTABLE)
      table(depth + 1);
    else if (type == LUA_TBOOLEAN)
      out += lua_toboolean(lua_, -1) != 0 ? "true" : "false";
    else if (type == LUA_TNIL || type == LUA_TLIGHTUSERDATA)
      out += "null";
    else
      fail(lua_, Bytes("Cannot serialise ") + lua_typename(lua_, type) + ": type not supported");
    lua_pop(lua_, 1);
  }

  Bytes out;

 private:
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
    if (!std::isfinite(number) && !takes_invalid_)
      fail(lua_, "Cannot serialise number: must not be NaN or Inf");
    spend(lua_, kNumberSteps / 2);
    char digits[32];
    out.append(digits,
               std::to_chars(digits, std::end(digits), number, std::chars_format::general, digits_).ptr);
  }

  void table(int depth) {
    if (depth > depth_max_) fail(lua_, "Cannot serialise, excessive nesting (" + std::to_string(depth) + ")");
    luaL_checkstack(lua_, 4, "Cannot serialise, excessive nesting");
    const int table = lua_gettop(lua_);
    const Shape shape = shape_of(lua_, table);
    if (!shape.numbered || shape.entries == 0) return object(table, depth);
    if (shape.highest > std::max(kSparseFrom, 2 * static_cast<double>(shape.entries)))
      fail(lua_, "Cannot serialise table: excessively sparse array");
    for (int i = 1; i <= shape.highest; ++i) {
      out += i == 1 ? '[' : ',';
      lua_rawgeti(lua_, table, i);
      value(depth);
    }
    out += ']';
  }

  void object(int table, int depth) {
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
        fail(lua_,
             Bytes("Cannot serialise ") + luaL_typename(lua_, -2) + ": table key must be a number or string");
      }
      out += ':';
      value(depth);
    }
    out += '}';
  }

  lua_State* const lua_;
  const int depth_max_, digits_;
  const bool takes_invalid_;
};

class JsonReader {
 public:
  JsonReader(lua_State* lua, BytesView text)
      : lua_(lua),
        size_(text.size()),
        rest_(text),
        depth_max_(json_setting(lua, "decode_max_depth", kJsonDepthMax)) {}

  // Pushes the one value that the text is.
  void all() {
    spend_bytes(lua_, 4 * size_);
    value(0);
    skip_blanks();
    if (!rest_.empty()) expected("the end");
  }

 private:
  [[noreturn]] void expected(const char* what) const {
    fail(lua_, Bytes("Expected ") + what + " but found " + (rest_.empty() ? "the end" : "invalid token") +
                   " at character " + std::to_string(size_ - rest_.size() + 1));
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

  void value(int depth) {
    spend(lua_, 2 * kValueSteps);
    if (take_next("\"")) return text();
    if (take("[")) return table(depth + 1, "]");
    if (take("{")) return table(depth + 1, "}");
    if (take("true")) return lua_pushboolean(lua_, 1);
    if (take("false")) return lua_pushboolean(lua_, 0);
    if (take("null")) return lua_pushlightuserdata(lua_, nullptr);
    double number = 0;
    const auto [end, error] = std::from_chars(rest_.data(), rest_.data() + rest_.size(), number);
    if (error != std::errc()) expected("value");
    rest_.remove_prefix(static_cast<size_t>(end - rest_.data()));
    lua_pushnumber(lua_, number);
  }

  void table(int depth, BytesView closes) {
    if (depth > depth_max_)
      fail(lua_, "Found too many nested data structures (" + std::to_string(depth) + ")");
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
      value(depth);
      lua_rawset(lua_, -3);
      check_time(lua_);  // keys may collide in Lua's hash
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
  const int depth_max_;
};

int encode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  spend(lua, kNumberSteps);
  JsonWriter writer(lua);
  writer.value(0);
  push(lua, writer.out);
  return 1;
}

int decode_json(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  JsonReader(lua, text_argument(lua, 1)).all();
  return 1;
}

}  // namespace

void open_json(lua_State* lua) {
  lua_createtable(lua, 0, 8);
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, -2, "null");
  lua_newtable(lua);
  const auto add = [lua](const char* name, lua_CFunction function) {
    lua_pushvalue(lua, -1);
    lua_pushstring(lua, name);
    lua_pushcclosure(lua, function, 2);
    lua_setfield(lua, -3, name);
  };
  add("encode", encode_json);
  add("decode", decode_json);
  for (const char* name : {"decode_max_depth", "encode_invalid_numbers", "encode_keep_buffer",
                           "encode_max_depth", "encode_number_precision"})
    add(name, change_json_setting);
  lua_pop(lua, 1);
}

}  // namespace atolldb::script

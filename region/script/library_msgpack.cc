// The library `cmsgpack`, over msgpack-cxx.

#include <cmath>
#include <msgpack.hpp>

#include "region/script/libraries.h"

namespace atolldb::script {

namespace {

constexpr int kPackedDepthMax = 16;  // deeper tables become nil, as in Redis

class MsgpackWriter {
 public:
  explicit MsgpackWriter(lua_State* lua) : lua_(lua), packer_(*this) {}

  // Writes the value on top of the stack, and pops it.
  void value(int depth) {
    spend(lua_, kValueSteps);
    const int type = lua_type(lua_, -1);
    if (type == LUA_TSTRING) {
      const BytesView text = text_at(lua_, -1);
      spend_bytes(lua_, text.size());
      packer_.pack_str(static_cast<uint32_t>(text.size()));
      write(text.data(), text.size());
    } else if (type == LUA_TNUMBER) {
      number(lua_tonumber(lua_, -1));
    } else if (type == LUA_TBOOLEAN) {
      lua_toboolean(lua_, -1) != 0 ? packer_.pack_true() : packer_.pack_false();
    } else if (type == LUA_TTABLE && depth < kPackedDepthMax) {
      table(depth + 1);
    } else {
      packer_.pack_nil();
    }
    lua_pop(lua_, 1);
  }
  // The packer calls this, too.
  void write(const char* bytes, size_t size) {
    take_memory(lua_, size);
    out.append(bytes, size);
  }

  Bytes out;

 private:
  void number(double number) {
    if (std::floor(number) == number && std::fabs(number) < 0x1p63)
      packer_.pack_int64(static_cast<int64_t>(number));
    else if (static_cast<float>(number) == number)
      packer_.pack_float(static_cast<float>(number));
    else
      packer_.pack_double(number);
  }

  void table(int depth) {
    luaL_checkstack(lua_, 4, "tables are nested too deeply");
    const int table = lua_gettop(lua_);
    const Shape shape = shape_of(lua_, table);
    const auto entries = static_cast<uint32_t>(shape.entries);
    if (shape.numbered && shape.highest == entries) {
      packer_.pack_array(entries);
      for (uint32_t i = 1; i <= entries; ++i) {
        lua_rawgeti(lua_, table, static_cast<int>(i));
        value(depth);
      }
      return;
    }
    packer_.pack_map(entries);
    for (lua_pushnil(lua_); lua_next(lua_, table) != 0;) {
      lua_pushvalue(lua_, -2);
      value(depth);
      value(depth);
    }
  }

  lua_State* const lua_;
  msgpack::packer<MsgpackWriter> packer_;
};

// Pushes the value that msgpack::parse() tells it of. The index of an array's next item lies on the stack.
struct MsgpackReader : msgpack::null_visitor {
  explicit MsgpackReader(lua_State* state) : lua(state) {}

  bool begin_value() const {
    spend(lua, 2 * kValueSteps);
    luaL_checkstack(lua, 3, "tables are nested too deeply");
    return true;
  }
  bool visit_nil() const { return begin_value() && (lua_pushnil(lua), true); }
  bool visit_boolean(bool value) const {
    return begin_value() && (lua_pushboolean(lua, value ? 1 : 0), true);
  }
  bool visit_float64(double value) const { return begin_value() && (lua_pushnumber(lua, value), true); }
  bool visit_float32(float value) const { return visit_float64(value); }
  bool visit_positive_integer(uint64_t value) const { return visit_float64(static_cast<double>(value)); }
  bool visit_negative_integer(int64_t value) const { return visit_float64(static_cast<double>(value)); }
  bool visit_str(const char* bytes, uint32_t size) const {
    spend_bytes(lua, size);
    return begin_value() && (push(lua, size == 0 ? "" : BytesView(bytes, size)), true);
  }
  bool visit_bin(const char* bytes, uint32_t size) const { return visit_str(bytes, size); }
  bool visit_ext(const char*, uint32_t) const { fail(lua, "Bad data format in input."); }
  bool start_map(uint32_t) const { return begin_value() && (lua_newtable(lua), true); }
  bool end_map_value() const {
    lua_rawset(lua, -3);
    return true;
  }
  bool start_array(uint32_t) const { return start_map(0) && (lua_pushinteger(lua, 1), true); }
  bool end_array_item() const {
    const auto index = static_cast<int>(lua_tointeger(lua, -2));
    lua_rawseti(lua, -3, index);
    lua_pop(lua, 1);
    lua_pushinteger(lua, index + 1);
    return true;
  }
  bool end_array() const { return lua_pop(lua, 1), true; }
  void parse_error(size_t, size_t) const { fail(lua, "Bad data format in input."); }
  void insufficient_bytes(size_t, size_t) const { fail(lua, "Missing bytes in input."); }

  lua_State* lua;
};

int pack_values(lua_State* lua) {
  const int count = lua_gettop(lua);
  luaL_argcheck(lua, count > 0, 1, "MessagePack pack needs input.");
  MsgpackWriter writer(lua);
  for (int i = 1; i <= count; ++i) {
    lua_pushvalue(lua, i);
    writer.value(0);
  }
  push(lua, writer.out);
  return 1;
}

// Leaves up to `most` values from the byte `from` on, behind where the next one begins (-1: nowhere).
int unpack_some(lua_State* lua, lua_Integer most, lua_Integer from) {
  const BytesView bytes = text_argument(lua, 1);
  if (most < 0 || from < 0 || static_cast<size_t>(from) > bytes.size())
    fail(lua, "found a limit or offset outside the input of " + std::to_string(bytes.size()) + " bytes");
  lua_settop(lua, 1);
  auto at = static_cast<size_t>(from);
  MsgpackReader reader(lua);
  for (; at < bytes.size() && most > 0; --most) {
    spend(lua, 2 * kValueSteps);
    msgpack::parse(bytes.data(), bytes.size(), at, reader);
  }
  lua_pushinteger(lua, at == bytes.size() ? -1 : static_cast<lua_Integer>(at));
  lua_replace(lua, 1);
  return lua_gettop(lua);
}

}  // namespace

void open_msgpack(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"pack", pack_values},
      {"unpack", [](lua_State* l) { return unpack_some(l, INT32_MAX, 0) - 1; }},
      {"unpack_limit",
       [](lua_State* l) { return unpack_some(l, luaL_checkinteger(l, 2), luaL_optinteger(l, 3, 0)); }},
      {"unpack_one", [](lua_State* l) { return unpack_some(l, 1, luaL_optinteger(l, 2, 0)); }},
  };
  lua_createtable(lua, 0, std::size(kFunctions) + 2);
  add_functions(lua, kFunctions);
  set_name_and_version(lua, "cmsgpack", "lua-cmsgpack 0.4.0");
}

}  // namespace atolldb::script

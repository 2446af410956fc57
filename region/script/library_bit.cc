// The library `bit`: operations on numbers as 32 bits with a sign.

#include <algorithm>
#include <bit>
#include <cmath>
#include <functional>

#include "region/script/libraries.h"

namespace atolldb::script {

namespace {

uint32_t bits_at(lua_State* lua, int index) {
  spend(lua, kValueSteps);
  const double number = std::nearbyint(luaL_checknumber(lua, index));
  return std::fabs(number) < 0x1p63 ? static_cast<uint32_t>(static_cast<int64_t>(number)) : 0;
}

int push_bits(lua_State* lua, uint32_t bits) {
  lua_pushnumber(lua, static_cast<int32_t>(bits));
  return 1;
}

int places(lua_State* lua) { return static_cast<int>(bits_at(lua, 2) % 32); }

template <typename Join>
int join_all(lua_State* lua) {
  uint32_t bits = bits_at(lua, 1);
  for (int i = 2; i <= lua_gettop(lua); ++i) bits = Join()(bits, bits_at(lua, i));
  return push_bits(lua, bits);
}

// A negative number of digits asks for capitals.
int to_hexadecimal(lua_State* lua) {
  const uint32_t bits = bits_at(lua, 1);
  const int64_t asked = lua_isnone(lua, 2) ? 8 : static_cast<int32_t>(bits_at(lua, 2));
  const BytesView digits = asked < 0 ? "0123456789ABCDEF" : "0123456789abcdef";
  Bytes out;
  for (int64_t left = std::min<int64_t>(std::abs(asked), 8); left-- > 0;)
    out += digits[bits >> (4 * left) & 15];
  push(lua, out);
  return 1;
}

}  // namespace

void open_bit(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {
      {"arshift",
       [](lua_State* l) { return push_bits(l, static_cast<int32_t>(bits_at(l, 1)) >> places(l)); }},
      {"band", join_all<std::bit_and<>>},
      {"bnot", [](lua_State* l) { return push_bits(l, ~bits_at(l, 1)); }},
      {"bor", join_all<std::bit_or<>>},
      {"bswap", [](lua_State* l) { return push_bits(l, std::byteswap(bits_at(l, 1))); }},
      {"bxor", join_all<std::bit_xor<>>},
      {"lshift", [](lua_State* l) { return push_bits(l, bits_at(l, 1) << places(l)); }},
      {"rol", [](lua_State* l) { return push_bits(l, std::rotl(bits_at(l, 1), places(l))); }},
      {"ror", [](lua_State* l) { return push_bits(l, std::rotr(bits_at(l, 1), places(l))); }},
      {"rshift", [](lua_State* l) { return push_bits(l, bits_at(l, 1) >> places(l)); }},
      {"tobit", [](lua_State* l) { return push_bits(l, bits_at(l, 1)); }},
      {"tohex", to_hexadecimal},
  };
  lua_createtable(lua, 0, std::size(kFunctions));
  add_functions(lua, kFunctions);
}

}  // namespace atolldb::script

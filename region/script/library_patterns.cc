// string.find, match, gmatch and gsub over patterns that pay for their steps (pattern.h).

#include <algorithm>
#include <cstring>

#include "region/script/libraries.h"
#include "region/script/pattern.h"

namespace atolldb::script {

namespace {

constexpr uint64_t kSearchSteps = 40;

// Takes a '^' off the pattern's beginning.
bool take_anchor(BytesView& pattern) {
  const bool anchored = pattern.starts_with('^');
  pattern.remove_prefix(anchored ? 1 : 0);
  return anchored;
}

// Where the third argument says that a search begins.
size_t search_begin(lua_State* lua, BytesView subject) {
  const lua_Integer given = luaL_optinteger(lua, 3, 1), size = static_cast<lua_Integer>(subject.size());
  return static_cast<size_t>(std::clamp<lua_Integer>(given < 0 ? given + size : given - 1, 0, size));
}

int push_span(lua_State* lua, size_t begin, size_t end) {
  lua_pushnumber(lua, static_cast<double>(begin + 1));
  lua_pushnumber(lua, static_cast<double>(end));
  return 2;
}

int push_no_match(lua_State* lua) {
  lua_pushnil(lua);
  return 1;
}

int find_plain(lua_State* lua, BytesView subject, BytesView wanted, size_t from) {
  const BytesView rest = subject.substr(from);
  const auto* found =
      static_cast<const char*>(memmem(rest.data(), rest.size(), wanted.data(), wanted.size()));
  const size_t passed = found == nullptr ? rest.size() : static_cast<size_t>(found - rest.data());
  spend_bytes(lua, 2 * passed);
  return found == nullptr ? push_no_match(lua) : push_span(lua, from + passed, from + passed + wanted.size());
}

int find_pattern(lua_State* lua) {
  const BytesView subject = text_argument(lua, 1);
  BytesView text = text_argument(lua, 2);
  const size_t from = search_begin(lua, subject);
  spend(lua, kSearchSteps + text.size());
  if (lua_toboolean(lua, 4) != 0 || text.find_first_of("^$*+?.([%-") == BytesView::npos)
    return find_plain(lua, subject, text, from);
  const bool anchored = take_anchor(text);
  Pattern pattern(lua, text, subject);
  const auto found = pattern.search(from, anchored);
  if (!found) return push_no_match(lua);
  const int span = push_span(lua, found->first, found->second);
  return span + (pattern.captures() > 0 ? pattern.push_captures() : 0);
}

int match_pattern(lua_State* lua) {
  const BytesView subject = text_argument(lua, 1);
  BytesView text = text_argument(lua, 2);
  spend(lua, kSearchSteps);
  const bool anchored = take_anchor(text);
  Pattern pattern(lua, text, subject);
  return pattern.search(search_begin(lua, subject), anchored) ? pattern.push_captures() : push_no_match(lua);
}

// The upvalues are subject, pattern, and where the search goes on.
int next_match(lua_State* lua) {
  spend(lua, kSearchSteps);
  Pattern pattern(lua, text_at(lua, lua_upvalueindex(2)), text_at(lua, lua_upvalueindex(1)));
  const auto found = pattern.search(static_cast<size_t>(lua_tointeger(lua, lua_upvalueindex(3))), false);
  if (!found) return 0;
  lua_pushinteger(lua, static_cast<lua_Integer>(std::max(found->second, found->first + 1)));
  lua_replace(lua, lua_upvalueindex(3));
  return pattern.push_captures();
}

int each_match(lua_State* lua) {
  text_argument(lua, 1);
  text_argument(lua, 2);
  lua_settop(lua, 2);
  lua_pushinteger(lua, 0);
  lua_pushcclosure(lua, next_match, 3);
  return 1;
}

void append_paid(lua_State* lua, Bytes& out, BytesView more) {
  spend_bytes(lua, more.size());
  take_memory(lua, more.size());
  out += more;
}

// "%1" to "%9" stand for captures, "%0" for the match, and "%" before any other character for that one.
void append_expanded(lua_State* lua, const Pattern& pattern, BytesView whole, Bytes& out) {
  const BytesView text = text_at(lua, 3);
  spend(lua, text.size());
  take_memory(lua, text.size());
  for (size_t i = 0; i < text.size(); ++i) {
    const bool escaped = text[i] == '%' && i + 1 < text.size();
    const char letter = text[escaped ? ++i : i];
    if (!escaped || letter < '0' || letter > '9') {
      out += letter;
    } else if (letter == '0') {
      append_paid(lua, out, whole);
    } else {
      spend(lua, kValueSteps);
      pattern.push_capture(static_cast<size_t>(letter - '1'));
      append_paid(lua, out, text_at(lua, -1));
      lua_pop(lua, 1);
    }
  }
}

// The third argument is a text, a table or a function.
void append_replacement(lua_State* lua, const Pattern& pattern, BytesView whole, Bytes& out) {
  if (lua_isstring(lua, 3) != 0) return append_expanded(lua, pattern, whole, out);
  spend(lua, kSearchSteps);
  if (lua_istable(lua, 3)) {
    pattern.push_capture(0);
    lua_gettable(lua, 3);
  } else {
    lua_pushvalue(lua, 3);
    lua_call(lua, pattern.push_captures(), 1);
  }
  const bool keeps = lua_toboolean(lua, -1) == 0;
  if (!keeps && lua_isstring(lua, -1) == 0)
    fail(lua, Bytes("invalid replacement value (a ") + luaL_typename(lua, -1) + ")");
  append_paid(lua, out, keeps ? whole : text_at(lua, -1));
  lua_pop(lua, 1);
}

int substitute(lua_State* lua) {
  const BytesView subject = text_argument(lua, 1);
  BytesView text = text_argument(lua, 2);
  luaL_argcheck(lua, lua_isstring(lua, 3) || lua_istable(lua, 3) || lua_isfunction(lua, 3), 3,
                "string/function/table expected");
  const bool anchored = take_anchor(text);
  const lua_Integer most =
      std::min<lua_Integer>(luaL_optinteger(lua, 4, INT32_MAX), anchored ? 1 : INT32_MAX);
  spend(lua, kSearchSteps);
  Pattern pattern(lua, text, subject);
  Bytes out;
  size_t copied = 0;
  lua_Integer count = 0;
  for (size_t from = 0; count < most; ++count) {
    const auto found = pattern.search(from, anchored);
    if (!found) break;
    const auto [begin, end] = *found;
    append_paid(lua, out, subject.substr(copied, begin - copied));
    append_replacement(lua, pattern, subject.substr(begin, end - begin), out);
    copied = end;
    from = std::max(end, begin + 1);
  }
  append_paid(lua, out, subject.substr(copied));
  push(lua, out);
  lua_pushinteger(lua, count);
  return 2;
}

}  // namespace

void open_patterns(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"find", find_pattern},
                                     {"gfind", each_match},
                                     {"gmatch", each_match},
                                     {"gsub", substitute},
                                     {"match", match_pattern}};
  add_functions(lua, kFunctions);
}

}  // namespace atolldb::script

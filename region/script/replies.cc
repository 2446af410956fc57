#include "region/script/replies.h"

#include <algorithm>
#include <charconv>
#include <cmath>

#include "crdt/base/ensure.h"
#include "crdt/base/reply_head.h"
#include "crdt/base/score.h"
#include "crdt/base/size_limits.h"
#include "region/resp/protocol/double_text.h"
#include "region/script/commands.h"
#include "region/script/libraries.h"

namespace atolldb::script {

namespace {

constexpr int kReplyDepthMax = 100;
constexpr size_t kHeadBytesMax = 32;  // the encoded size of a value, excluding its text

// Pushes the entry `tag` of the table on top of the stack and returns true, if the entry has this type.
bool push_entry(lua_State* lua, const char* tag, int type) {
  lua_pushstring(lua, tag);
  lua_rawget(lua, -2);
  if (lua_type(lua, -1) == type) return true;
  lua_pop(lua, 1);
  return false;
}

// A map becomes {map = {key = value}}, and a set {set = {member = true}}.
void push_collection(lua_State* lua, BytesView& bytes, char kind, int count) {
  if (kind != '*') lua_createtable(lua, 0, 1);
  lua_createtable(lua, kind == '*' ? count : 0, kind == '*' ? 0 : count);
  for (int i = 1; i <= count; ++i) {
    if (kind == '*') lua_pushinteger(lua, i);
    push_reply(lua, bytes);
    if (kind == '%') push_reply(lua, bytes);
    if (kind == '~') lua_pushboolean(lua, 1);
    lua_rawset(lua, -3);
  }
  if (kind != '*') lua_setfield(lua, -2, kind == '%' ? "map" : "set");
}

Bytes on_one_line(BytesView text) {
  Bytes out(text);
  std::ranges::replace_if(
      out, [](char letter) { return letter == '\r' || letter == '\n'; }, ' ');
  return out;
}

class ReplyWriter {
 public:
  ReplyWriter(lua_State* lua, resp::Protocol protocol)
      : lua_(lua), reply_(run_of(lua).commands.writer(out, protocol)) {}

  // Writes the value on top of the stack, and pops it.
  void value(int depth) {
    spend(lua_, 2 * kValueSteps);
    grow(kHeadBytesMax);
    const int top = lua_gettop(lua_);
    const int type = lua_type(lua_, top);
    if (type == LUA_TSTRING)
      reply_.bulk(paid(text_at(lua_, top)));
    else if (type == LUA_TNUMBER)
      integer(lua_tonumber(lua_, top));
    else if (type == LUA_TBOOLEAN)
      boolean(lua_toboolean(lua_, top) != 0);
    else if (type != LUA_TTABLE)
      reply_.null();
    else if (depth == kReplyDepthMax || lua_checkstack(lua_, 6) == 0)
      fail(lua_, "the reply is nested too deeply");
    else if (!special(depth + 1))
      array(top, depth + 1);
    lua_settop(lua_, top - 1);
  }

  resp::Output out;

 private:
  void grow(size_t bytes) {
    if ((bytes_ += bytes) > limit_of(SizeLimit::script_reply_bytes, kReplyBytesMax))
      fail(lua_, "the reply is too large");
  }
  BytesView paid(BytesView text) {
    grow(text.size());
    spend_bytes(lua_, 2 * text.size());
    return text;
  }
  void integer(double number) {
    reply_.integer(std::fabs(number) < 0x1p63 ? static_cast<int64_t>(number) : INT64_MIN);
  }
  void boolean(bool value) {
    if (run_of(lua_).protocol == resp::Protocol::resp3) return reply_.boolean(value);
    value ? reply_.integer(1) : reply_.null();
  }
  // Writes a one-line RESP3 value of type `kind`. RESP2 uses a bulk string instead.
  void line(char kind, BytesView text) {
    if (!reply_.three()) return reply_.bulk(text);
    out.tail().append(1, kind).append(text).append("\r\n");
  }

  void write_double(double number) {
    spend(lua_, kNumberSteps / 2);
    line(',', resp::double_text(number));
  }

  // Writes the table on top of the stack if it has a tag such as `err`. Returns false for a plain array.
  bool special(int depth) {
    spend(lua_, 7 * kValueSteps);
    if (const auto error = tagged_text(lua_, "err"))
      reply_.error(resp::decode_error(paid(*error)));
    else if (const auto status = tagged_text(lua_, "ok"))
      reply_.simple(on_one_line(paid(*status)));
    else if (push_entry(lua_, "double", LUA_TNUMBER))
      write_double(lua_tonumber(lua_, -1));
    else if (const auto digits = tagged_text(lua_, "big_number"))
      line('(', on_one_line(paid(*digits)));
    else if (push_entry(lua_, "map", LUA_TTABLE))
      entries(true, depth);
    else if (push_entry(lua_, "set", LUA_TTABLE))
      entries(false, depth);
    else if (push_entry(lua_, "verbatim_string", LUA_TTABLE))
      reply_.verbatim(paid(tagged_text(lua_, "string").value_or("")));
    else
      return false;
    return true;
  }

  void entries(bool with_values, int depth) {
    const int table = lua_gettop(lua_);
    const size_t count = shape_of(lua_, table).entries;
    with_values ? reply_.map(count) : reply_.set(count);
    for (lua_pushnil(lua_); lua_next(lua_, table) != 0;) {
      lua_pushvalue(lua_, -2);
      value(depth);
      if (with_values)
        value(depth);
      else
        lua_pop(lua_, 1);
    }
  }

  // An array ends before its first nil.
  void array(int table, int depth) {
    int count = 0;
    for (bool more = true; more; lua_pop(lua_, 1)) {
      spend(lua_, kValueSteps / 2);
      lua_rawgeti(lua_, table, count + 1);
      more = !lua_isnil(lua_, -1);
      count += more ? 1 : 0;
    }
    reply_.array(static_cast<size_t>(count));
    for (int i = 1; i <= count; ++i) {
      lua_rawgeti(lua_, table, i);
      value(depth);
    }
  }

  lua_State* const lua_;
  resp::Writer reply_;
  size_t bytes_ = 0;
};

}  // namespace

Bytes text_of_number(lua_State* lua, double number) {
  spend(lua, kNumberSteps / 2);
  char digits[32];
  return {digits, std::to_chars(digits, std::end(digits), number, std::chars_format::general, 17).ptr};
}

void push_tagged(lua_State* lua, const char* tag, BytesView text) {
  lua_createtable(lua, 0, 1);
  push(lua, text);
  lua_setfield(lua, -2, tag);
}

std::optional<BytesView> tagged_text(lua_State* lua, const char* tag) {
  if (!push_entry(lua, tag, LUA_TSTRING)) return std::nullopt;
  const BytesView text = text_at(lua, -1);
  lua_pop(lua, 1);
  return text;
}

void push_reply(lua_State* lua, BytesView& bytes) {
  spend(lua, 2 * kValueSteps);
  luaL_checkstack(lua, 4, "replies are nested too deeply");
  const char kind = bytes.front();
  const std::optional<ReplyHead> token = take_reply_token(bytes);
  ensure(token.has_value(), "a handler writes whole replies");
  const ReplyHead& head = *token;
  if (head.type == RedisValue::Type::string) return push(lua, head.text);
  if (head.type == RedisValue::Type::null) return kind == '_' ? lua_pushnil(lua) : lua_pushboolean(lua, 0);
  if (kind == '+' || kind == '-') return push_tagged(lua, kind == '+' ? "ok" : "err", head.text);
  if (kind == '#') return lua_pushboolean(lua, head.text == "t" ? 1 : 0);
  if (kind == ',') {
    lua_createtable(lua, 0, 1);
    lua_pushnumber(lua, parse_score(head.text).value_or(0));
    return lua_setfield(lua, -2, "double");
  }
  if (kind != ':')
    return push_collection(lua, bytes, kind, static_cast<int>(head.items / (kind == '%' ? 2 : 1)));
  int64_t number = 0;
  std::from_chars(head.text.data(), head.text.data() + head.text.size(), number);
  lua_pushnumber(lua, static_cast<double>(number));
}

Bytes reply_of(lua_State* lua, resp::Protocol protocol) {
  ReplyWriter writer(lua, protocol);
  writer.value(0);
  return std::move(writer.out).joined();
}

}  // namespace atolldb::script

#pragma once
// Replies of the Redis protocol as Lua values, and back, by the rules that Redis documents for scripts.

#include "region/script/run.h"

namespace atolldb::script {

inline constexpr size_t kReplyBytesMax = 24u << 20;  // it travels between nodes in one frame

// Pushes the first reply of `bytes`, which a handler of this node has written, and removes it from them.
void push_reply(lua_State* lua, BytesView& bytes);
// Pushes a table with one entry, such as {err = text}.
void push_tagged(lua_State* lua, const char* tag, BytesView text);
// The text under `tag` in the table on top of the stack. Metatables are not asked.
std::optional<BytesView> tagged_text(lua_State* lua, const char* tag);

// Formats a command's argument as `%.17g` does. Stored keys and members depend on this exact text.
Bytes text_of_number(lua_State* lua, double number);
// The value on top of the stack as the reply to a client that speaks `protocol`. Raises an error if it
// would be larger than kReplyBytesMax.
Bytes reply_of(lua_State* lua, resp::Protocol protocol);

}  // namespace atolldb::script

#pragma once
// One run of a script, as the functions that Lua calls see it. Lua is built as C++ here: its errors are
// exceptions, so these functions may hold objects with destructors.

#include <lua5.1/lua.hpp>

#include "crdt/base/prng.h"
#include "region/request/request_script.h"
#include "region/resp/dispatch/writer.h"
#include "region/services/pubsub/script_messages.h"

namespace atolldb::script {

class Commands;

struct Run {
  const region::Request& script;
  const region::Interpreter::Context& context;
  Commands& commands;
  region::ScriptBudget budget;
  Prng random;
  bool read_only = false;
  resp::Protocol protocol = resp::Protocol::resp2;  // of the replies to redis.call()
  int error_line = 0;
  int protected_calls = 0;                     // that are under way
  bool is_command_tried = false;               // pcall() is about to call redis.call directly.
  std::vector<pubsub::Message> messages = {};  // that the script has published
  size_t message_bytes = 0;
  std::unique_ptr<pubsub::UndeclaredReads> undeclared_reads = {};
  std::optional<uint8_t> flushed_database = {};
  std::optional<Key> wanted = {};  // This is the script's first key, if the run has no access to its group.
  bool has_used_key = false;
  std::optional<Errc> refusal = {};  // The script has met an error that Redis would not have raised.
  bool has_short_read = false;       // See resp::may_destroy_unread().
  Bytes fatal_error = {};            // This error has ended the script, and pcall() could not catch it.
};

// Requires: a script runs in this state.
Run& run_of(lua_State* lua);

// These end the script where its budget is spent. No pcall() catches that.
void spend(lua_State* lua, uint64_t steps);
void spend_bytes(lua_State* lua, size_t bytes);
void take_memory(lua_State* lua, size_t bytes);  // for buffers outside the heap of Lua

// Raises an error that begins with the line of the script. `depth` is the number of levels by which the
// caller has recursed; a pcall() that catches the error pays for unwinding them.
[[noreturn]] void fail(lua_State* lua, BytesView why, int depth = 0);
// Raises an error that Redis would not raise. If the script then fails, its transaction is discarded.
[[noreturn]] inline void fail_unlike_redis(lua_State* lua, BytesView why, int depth = 0) {
  run_of(lua).refusal = Errc::invalid;
  fail(lua, why, depth);
}

inline void push(lua_State* lua, BytesView text) { lua_pushlstring(lua, text.data(), text.size()); }
// The views last for the whole run, since nothing is collected. Requires: the value is a string or a number.
inline BytesView text_at(lua_State* lua, int index) {
  size_t size = 0;
  const char* text = lua_tolstring(lua, index, &size);
  return {text, size};
}
inline BytesView text_argument(lua_State* lua, int index) {
  size_t size = 0;
  const char* text = luaL_checklstring(lua, index, &size);
  return {text, size};
}

inline constexpr uint64_t kCallSteps = 12;  // of a function of the libraries
inline constexpr uint64_t kValueSteps =
    12;  // of a value that such a function takes from a table or puts there
inline constexpr uint64_t kNumberSteps = 100;  // of a number that is written as text, or read from it

}  // namespace atolldb::script

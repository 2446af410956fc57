#pragma once
// The functions and tables that a script finds. Each `open_` function pushes one library's table.

#include <span>

#include "region/script/run.h"

namespace atolldb::script {

// Fills an empty state.
void open_libraries(lua_State* lua);
// Sets a global that scripts cannot set, to the value on top of the stack, which it pops.
void set_global(lua_State* lua, const char* name);

// Sets these functions in the table on top of the stack.
void add_functions(lua_State* lua, std::span<const luaL_Reg> functions);

// Sets _NAME and _VERSION in the table on top of the stack. They are those of the library in Redis 7.0.
void set_name_and_version(lua_State* lua, const char* name, const char* version);

void open_patterns(lua_State* lua);  // adds find, match, gmatch and gsub to the table on top of the stack
void open_redis(lua_State* lua);
void open_json(lua_State* lua);
void open_msgpack(lua_State* lua);
void open_bit(lua_State* lua);
void open_struct(lua_State* lua);

// Returns whether the value at `index` is the function redis.call.
bool is_redis_call(lua_State* lua, int index);

// The number of entries of the table, and its highest key if all are whole numbers from 1 on.
struct Shape {
  size_t entries = 0;
  bool numbered = true;
  double highest = 0;
};
Shape shape_of(lua_State* lua, int index);

}  // namespace atolldb::script

#pragma once
// How Lua 5.1.5 lays out the objects whose size decides what an operation costs. Lua's public headers hide
// them, and 5.1.5 is the final release of its series. Structures that end with "and more" are declared only
// as far as the meter reads them. Only Table::marks and the table of all strings are written through them.

#include <cstdint>

#include "region/script/run.h"

namespace atolldb::script::layout {

static_assert(BytesView(LUA_RELEASE) == "Lua 5.1.5");

struct String {
  String* next;  // in its bucket of the table of all strings
  uint8_t type, marks, keyword;
  uint32_t hash;
  size_t size;

  const char* text() const { return reinterpret_cast<const char*>(this + 1); }
};

union Payload {
  const void* object;
  const String* string;
  double number;
  int boolean;
};

struct Value {
  Payload as;
  int type;
};

struct Node {
  Value value;
  Value key;
  const Node* next;  // in the chain of keys that collide
};

struct Table {
  const void* next;
  uint8_t type, marks, absent_metamethods, log2_nodes;
  const Table* metatable;
  const Value* array;
  const Node* nodes;
  const void *last_free_node, *gray_list;
  int array_size;

  uint32_t node_count() const { return 1u << log2_nodes; }
};

// All strings are interned in one hash table.
struct Strings {
  String** buckets;
  uint32_t count;
  int bucket_count;

  String*& bucket(uint32_t hash) const { return buckets[hash & static_cast<uint32_t>(bucket_count - 1)]; }
};

struct State {
  const void* next;
  uint8_t type, marks, status;
  const Value *top, *base;
  Strings* strings;  // and more
};

// The code of a function.
struct Prototype {
  const void* next;
  uint8_t type, marks;
  const Value* constants;
  const uint32_t* code;
  const Prototype* const* inner;
  const void *lines, *locals, *upvalue_names, *source;
  int upvalue_name_count, constant_count, code_size, line_count, inner_count, local_count, first_line,
      last_line;
  const void* gray_list;
  uint8_t upvalue_count, parameter_count, is_vararg, frame_size;
};

struct Closure {
  const void* next;
  uint8_t type, marks, is_of_c, upvalue_count;
  const void *gray_list, *environment;
  const Prototype* prototype;  // and more
};

// An instruction has its operation in the lowest 6 bits, and then the operands A (8), C (9) and B (9).
struct Instruction {
  static constexpr uint32_t kLoadNil = 3, kVararg = 37;

  uint32_t operation() const { return bits & 63; }
  int a() const { return static_cast<int>(bits >> 6 & 255); }
  int b() const { return static_cast<int>(bits >> 23); }
  int jump_offset() const { return static_cast<int>(bits >> 14) - 131'071; }

  uint32_t bits;
};

// -- the compiler

// Ends a list of jumps that wait for their target. Each jump's offset leads to the next jump of the list.
inline constexpr int kNoJump = -1;

struct FunctionInWork {
  const Prototype* prototype;
  const void* constants;
  const FunctionInWork* enclosing;
  const void *lexer, *state, *block;
  int next_instruction, last_target, pending_jumps, free_register, constant_count, inner_count;
  int16_t local_count;
  uint8_t locals_in_scope;  // and more
};

struct Expression {
  int kind;
  Payload detail;
  int jumps_if_true, jumps_if_false;
};

struct Lexer {
  struct Token {
    int kind;
    Payload detail;
  };
  int letter, line, last_line;
  Token token, next_token;
  const FunctionInWork* function;  // and more
};

inline const State& state_of(lua_State* lua) { return *reinterpret_cast<const State*>(lua); }

}  // namespace atolldb::script::layout

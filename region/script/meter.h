#pragma once
// Charges a script for the work that hides inside Lua's instructions and API calls. One instruction may
// compare megabytes, read a number of a million digits, or walk past thousands of keys that collide. Counting
// instructions does not see that work, and a clock would make a script's outcome depend on the machine's
// load.
//
// So Lua's calls of the functions that do such work are redirected at build time (meter_lua.py) to the
// functions metered_NAME in meter_*.cc. They charge the budget, and call Lua's own plain_NAME.
//
// Invariants:
// - A charge depends only on the script, its input and its data.
// - A spent budget raises no error here, because Lua does not expect one from all of these functions. Work on
//   long strings is skipped from then on, and the next allocation, library call or hook ends the script.
// - The script may pause inside any charge, and its budget may be spent when it continues.

#include <cstddef>
#include <cstdint>

#include "region/request/request_script.h"

struct lua_State;

namespace atolldb::script {

namespace layout {
struct Table;
}

// The price of the instructions and calls of a script's code. Both grow with the number of registers that the
// widest instruction or function fills.
struct CodePrices {
  uint64_t instruction = 1, call = 0;
};

class Fiber;

// The part of a run up to its next pause.
struct Slice {
  Fiber* fiber = nullptr;
  uint64_t end = UINT64_MAX;  // The script pauses when ScriptBudget::work() has reached this value.
};
inline constexpr Slice kWithoutPause;

struct Meter {
  region::ScriptBudget& budget;
  CodePrices prices = {};
  const Slice& slice = kWithoutPause;
  uint64_t nesting = 0;                    // calls on the C++ stack that an error would have to unwind
  uint64_t longest_chain = 0;              // of the colliding keys that were seen in any table
  const layout::Table* written = nullptr;  // the table that is taking a key, and may be rehashed for it
};

// The meter of the script that this thread runs, or nullptr. Functions such as strcoll() are given no state.
inline constinit thread_local Meter* current_meter = nullptr;

void pause_script(Meter& meter);

// Both return false if the budget is spent. Outside a run, everything is free.
inline bool charge(uint64_t steps) {
  Meter* meter = current_meter;
  if (meter == nullptr) return true;
  if (meter->budget.spend(steps) && meter->budget.work() >= meter->slice.end) pause_script(*meter);
  return !meter->budget.is_spent();
}
inline bool charge_bytes(size_t bytes) {
  return current_meter == nullptr || (current_meter->budget.spend_bytes(bytes) && charge(0));
}

// Charges for the rehash that a new block of this size begins, if it begins one.
void charge_rehash(Meter& meter, size_t block_bytes);

// Raises the current prices to those of the compiled function on top of the stack.
void note_compiled(lua_State* lua);

// Every write to a read-only table raises an error. Requires: the value at `index` is a table.
void set_read_only(lua_State* lua, int index, bool read_only);
// Raises that error if the value at `index` is a read-only table.
void require_writable(lua_State* lua, int index);

}  // namespace atolldb::script

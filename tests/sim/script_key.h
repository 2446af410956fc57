#pragma once
// Keys of the load `scripts`. The word at a key's end says which script works on it.

#include <array>
#include <cstdint>
#include <string_view>

#include "crdt/base/bytes.h"
#include "crdt/base/ensure.h"

namespace atolldb::sim {

// One region writes each key of the first four kinds, and all regions write those of the others.
enum class ScriptKind : uint8_t {
  tickets,    // a script reads the list of all takers, and sets it with its own name at the end
  lock,       // a script acquires, extends or releases it by a token
  folded,     // plain increments count, and a script sets the key to the sum that it reads
  copies,     // a plain HSET adds a field, and a script adds a copy of each field that it finds
  limiter,    // a script sets a start value unless the key is there, and increments it
  transfer,   // a script adds an amount to one field, and takes it from another
  wide_lock,  // as `lock`; nothing is promised but that replicas become equal
};
inline constexpr std::array<std::string_view, 7> kScriptKindNames{
    ":tickets", ":lock", ":folded", ":copies", ":limiter", ":transfer", ":wide_lock"};

// A limiter gets fewer hits than this, so its first digit (digits.h) tells whether the start value is there.
inline constexpr uint32_t kLimiterStart = 256;
// A script that gets this as its last argument raises an error after its first write.
inline constexpr std::string_view kFail = "fail";

inline bool is_scripted(const Bytes& key) { return key.starts_with('e'); }
inline bool is_of_bank(const Bytes& key) { return key.starts_with("eg"); }  // group_load.h
constexpr bool has_one_region(ScriptKind kind) { return kind < ScriptKind::limiter; }

inline ScriptKind script_kind_of(const Bytes& key) {
  size_t kind = 0;
  while (kind < kScriptKindNames.size() && !key.ends_with(kScriptKindNames[kind])) ++kind;
  ensure(kind < kScriptKindNames.size(), "a key of scripts ends with its kind");
  return static_cast<ScriptKind>(kind);
}

}  // namespace atolldb::sim

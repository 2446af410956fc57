#pragma once
// The reply to a Redis command, with the types of RESP3.

#include <cstdint>
#include <vector>

#include "crdt/base/bytes.h"

namespace atolldb {

struct RedisValue {
  // A `status` is a short text such as OK. An `error` comes from a command that has run, such as a script.
  enum class Type : uint8_t { null, status, error, string, integer, real, boolean, array, set, map };

  Type type = Type::null;
  Bytes text;                     // The bytes of a status, an error or a string, or the digits of a number.
  int64_t integer = 0;            // A boolean is 0 or 1.
  double real = 0;                // An integer also has its value here.
  std::vector<RedisValue> items;  // In a map, names and values alternate.
};

}  // namespace atolldb

#pragma once
// The numbers of the RDB format that its readers and writers share.

#include <cstdint>

namespace atolldb::rdb {

enum class TypeCode : uint8_t {
  string = 0,
  list = 1,
  set = 2,
  zset_with_text_scores = 3,
  hash = 4,
  zset = 5,
  module = 7,
  hash_zipmap = 9,
  list_ziplist = 10,
  set_intset = 11,
  zset_ziplist = 12,
  hash_ziplist = 13,
  list_of_ziplists = 14,
  stream_1 = 15,
  hash_listpack = 16,
  zset_listpack = 17,
  list_of_listpacks = 18,
  stream_2 = 19,
  set_listpack = 20,
  stream_3 = 21,
  hash_with_times = 22,
  hash_listpack_with_times = 23,
  hash_with_earliest_time = 24,
  hash_listpack_with_earliest_time = 25,
  stream_4 = 26,
  stream_5 = 27,
  array = 28,
};

constexpr bool is_stream(TypeCode type) {
  using enum TypeCode;
  return type == stream_1 || type == stream_2 || type == stream_3 || type == stream_4 || type == stream_5;
}

// These codes stand between the keys of a file.
enum class Opcode : uint8_t {
  ram_lru = 107,  // Only Redis Enterprise writes this hint and the next. Each has one number.
  slot_number = 121,
  slot_import = 243,  // Only Valkey's format gives the code this meaning.
  slot_sizes = 244,
  library = 245,
  early_library = 246,  // of the release candidates of Redis 7.0
  module_data = 247,
  idle_time = 248,
  frequency = 249,
  property = 250,
  database_sizes = 251,
  expiry_ms = 252,
  expiry_seconds = 253,
  database = 254,
  end = 255,
};

// These are the flags of a stream's entry.
inline constexpr uint64_t kDeletedEntry = 1, kSharesFieldNames = 2;

// A payload names its format version in this many bytes.
inline constexpr int kVersionBytes = 2;
inline constexpr uint64_t kVersionOfRedis5 = 9, kVersionOfRedis70 = 10, kVersionOfRedis74 = 12;
inline constexpr uint64_t kFirstValkeyVersion = 80;

}  // namespace atolldb::rdb

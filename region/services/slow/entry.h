#pragma once
// An entry of the slow log. Of a command's arguments, it holds only the beginning of the first key, so it can
// reveal neither values nor passwords.

#include <deque>
#include <optional>
#include <string>

#include "region/request/request_access.h"
#include "region/services/slow/ticket.h"
#include "region/services/slow/waits.h"

namespace atolldb::slow {

inline constexpr size_t kShownBytesMax = 128;  // of a key, and of a client's name
inline constexpr std::array kPortNames{"client", "resp", "http"};

struct Entry {
  // Returns the key as `reader` may see it, or nothing if the reader has no right to read the key.
  std::optional<Bytes> key_for(const region::Access& access, region::Who reader) const;

  uint64_t id = 0;
  uint64_t time_ms = 0;  // when the reply left, since 1970
  Waits waits;           // Their total is the request's duration.
  Port port = Port::resp;
  std::string command;
  Bytes key;
  uint64_t key_bytes = 0;  // the size of the whole key, or 0 without a key
  uint8_t database = 0;
  std::string client, client_name, user;
  NodeNumber coordinator{};  // the node that has served the longest of the command's requests
};

// A node sends this part of its slow log to another node (docs/internals/formats/reports.md).
struct Excerpt {
  int64_t threshold_us = 0;
  std::deque<Entry> entries;  // the newest first
};

Bytes encode_excerpt(const Excerpt& excerpt);
std::optional<Excerpt> decode_excerpt(BytesView bytes);

// Returns a text such as "log_sync 12.100 ms, queue 0.250 ms", with the longest wait first.
std::string describe(const Waits& waits);

}  // namespace atolldb::slow

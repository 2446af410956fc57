#pragma once
// Keeps the latest refusals of one node's Redis clients for ACL LOG. All connections share this object. The
// number of entries and the size of each entry are bounded.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <string>
#include <utility>

#include "crdt/base/bytes.h"

namespace atolldb::resp {

// The members have the values of the fields of the same names in Redis.
struct Denial {
  BytesView reason;   // "command", "key", "channel" or "auth"
  BytesView context;  // "toplevel", "multi" or "lua"
  Bytes object;
  friend bool operator==(const Denial&, const Denial&) = default;
};

class AclLog {
 public:
  static constexpr size_t kEntriesMax = 128, kTextBytesMax = 1024;
  struct Entry {
    Denial denial;
    std::string user, client;
    uint64_t id = 0, count = 0, created_ms = 0, updated_ms = 0;
  };

  // As in Redis, a refusal that recurs within a minute is counted in its earlier entry.
  void add(Denial denial, BytesView user, BytesView client, uint64_t now_ms) {
    constexpr uint64_t kRecursWithinMs = 60'000;
    denial.object = Bytes(BytesView(denial.object).substr(0, kTextBytesMax));
    Entry entry{std::move(denial), Bytes(user.substr(0, kTextBytesMax)), {}, next_id_, 0, now_ms, now_ms};
    const auto earlier = std::ranges::find_if(entries_, [&](const Entry& one) {
      return one.denial == entry.denial && one.user == entry.user &&
             now_ms <= one.updated_ms + kRecursWithinMs;
    });
    if (earlier != entries_.end()) {
      entry = std::move(*earlier);
      entries_.erase(earlier);
    } else {
      ++next_id_;
    }
    ++entry.count;
    entry.client = client.substr(0, kTextBytesMax);
    entry.updated_ms = now_ms;
    entries_.push_front(std::move(entry));
    if (entries_.size() > kEntriesMax) entries_.pop_back();
  }
  void clear() { entries_.clear(); }
  const std::deque<Entry>& entries() const { return entries_; }  // The latest entry comes first.

 private:
  std::deque<Entry> entries_;
  uint64_t next_id_ = 0;
};

}  // namespace atolldb::resp

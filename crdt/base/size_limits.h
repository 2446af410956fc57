#pragma once
// Names the size limits that a command can meet while it runs. A test can lower a limit, and so reach it with
// little data. Programs never do that, and error messages always state the real limit.
//
// A new limit needs a row in tests/region/transaction_limits_test.cc.

#include <array>
#include <cstddef>
#include <cstdint>

namespace atolldb {

enum class SizeLimit : uint8_t {
  value_bytes,
  read_bytes,
  field_bytes,
  combined_bytes,
  stored_members,
  taken_items,
  taken_bytes,
  changed_list_items,
  search_results,
  listed_key_bytes,
  lcs_words,
  bit_fields,
  stream_name_bytes,
  stream_entries,
  script_reply_bytes,
  transaction_reply_bytes,
  draft_keys,
  draft_bytes,
  draft_rows,
  update_bytes,
  count
};

// Lowers a limit for as long as the object lives. Requires: the process has one thread.
class LoweredLimit {
 public:
  LoweredLimit(SizeLimit limit, size_t value) : limit_(limit) { value_of(limit) = value; }
  ~LoweredLimit() { value_of(limit_) = 0; }
  LoweredLimit(const LoweredLimit&) = delete;
  LoweredLimit& operator=(const LoweredLimit&) = delete;

 private:
  friend size_t limit_of(SizeLimit limit, size_t real);

  static size_t& value_of(SizeLimit limit) {
    static std::array<size_t, static_cast<size_t>(SizeLimit::count)> values{};
    return values.at(static_cast<size_t>(limit));
  }

  const SizeLimit limit_;
};

inline size_t limit_of(SizeLimit limit, size_t real) {
  const size_t lowered = LoweredLimit::value_of(limit);
  return lowered != 0 ? lowered : real;
}

}  // namespace atolldb

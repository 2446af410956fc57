#pragma once
// Verifies the stored rows that one search or walk meets. A damaged key can hide its row, so a search also
// verifies the rows beside its result (docs/internals/storage.md, "Damaged rows").

#include <optional>

#include "storage/tables/row_format.h"

namespace atolldb::storage {

class RowChecks {
 public:
  // `head` is the partition and the hash with which all sought keys begin, or empty if they have none in
  // common.
  explicit RowChecks(BytesView head) : head_(head) {}

  // Like decode_row(). The row that was decoded last is not verified a second time.
  const std::optional<StoredRow>& decode(BytesView key, BytesView value) {
    if (key.data() == last_key_) return last_;
    last_key_ = key.data();
    return last_ = decode_row(key, value);
  }

  bool is_worth_verifying(BytesView key, BytesView value) const {
    return value.size() <= kInPageBytesMax || (value.size() <= kVerifiedBytesMax && !is_far_from_head(key));
  }

  // Whether a row beside the sought keys can be believed not to be one of them.
  bool is_other_row(BytesView key, BytesView value) {
    if (!is_worth_verifying(key, value)) return true;
    // A sought row is about to be read, or has just been, so its result is kept.
    return (key.starts_with(head_) ? decode(key, value) : decode_row(key, value)).has_value();
  }

 private:
  // Longer values are not read only to be certain of a key.
  static constexpr size_t kVerifiedBytesMax = 16U << 10;
  static constexpr size_t kDamagedBytesMax = 3;

  // The hashes of two neighbouring keys differ in about six of their eight bytes.
  bool is_far_from_head(BytesView key) const {
    if (key.size() < head_.size()) return false;
    size_t differing = 0;
    for (size_t i = 0; i < head_.size(); ++i) differing += key[i] != head_[i] ? 1 : 0;
    return differing > kDamagedBytesMax;
  }

  BytesView head_;
  const char* last_key_ = nullptr;
  std::optional<StoredRow> last_;
};

}  // namespace atolldb::storage

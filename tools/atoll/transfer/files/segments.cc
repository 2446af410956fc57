#include "tools/atoll/transfer/files/segments.h"

#include <algorithm>
#include <numeric>
#include <utility>

#include "crdt/encoding/digest.h"
#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kSegmentDigestBytes = 16, kSegmentKeysMin = 8, kKeysPerCut = 8;
// A key with such a line is a segment by itself, so that it is not written again for a neighbour's sake.
constexpr size_t kLargeLineBytes = 4U << 10;

std::string kept_line(const Place& place, BytesView ending) {
  std::string text;
  append_line(text, {.piece = {.key = place.key, .hash = place.hash}}, LineForm::backup);
  text.pop_back();
  return text.append(ending);
}

}  // namespace

SegmentFilter::SegmentFilter(BytesView secret, Bytes parent_index, std::string spool_folder, Write write)
    : parent_index_(std::move(parent_index)),
      by_digest_(parent_index_.size() / kSegmentDigestBytes),
      write_(std::move(write)),
      held_(std::move(spool_folder)) {
  std::array<unsigned char, crypto_hash_sha256_BYTES> key{};
  crypto_hash_sha256(key.data(), reinterpret_cast<const unsigned char*>(secret.data()), secret.size());
  crypto_generichash_init(&empty_digest_, key.data(), key.size(), kSegmentDigestBytes);
  std::iota(by_digest_.begin(), by_digest_.end(), size_t{0});
  std::ranges::sort(by_digest_, {}, [this](size_t segment) { return parent_digest(segment); });
}

BytesView SegmentFilter::parent_digest(size_t segment) const {
  return BytesView(parent_index_).substr(segment * kSegmentDigestBytes, kSegmentDigestBytes);
}

std::optional<size_t> SegmentFilter::find_in_parent(BytesView digest) const {
  const auto found = std::ranges::lower_bound(by_digest_, digest, {},
                                              [this](size_t segment) { return parent_digest(segment); });
  if (found == by_digest_.end() || parent_digest(*found) != digest) return std::nullopt;
  return *found;
}

Status SegmentFilter::add(const Line& line, BytesView text) {
  if (!std::exchange(within_key_, line.more)) {
    if (text.size() >= kLargeLineBytes)
      if (Status ended = end_segment(); !ended) return ended;
    last_ = {line.piece.hash, line.piece.key};
    if (keys_++ == 0) {
      first_ = last_;
      digest_ = empty_digest_;
    }
  }
  bytes_ += text.size();
  crypto_generichash_update(&digest_, reinterpret_cast<const unsigned char*>(text.data()), text.size());
  if (Status taken = by_digest_.empty() ? write_(text) : held_.add(text); !taken || line.more) return taken;
  // All keys of a hash tag may share Piece::hash, so the cut depends on a hash of the whole name.
  const bool is_cut = keys_ >= kSegmentKeysMin && crdt::hash_of({}, last_.key.bytes()).low % kKeysPerCut == 0;
  return is_cut || (keys_ == 1 && bytes_ >= kLargeLineBytes) ? end_segment() : ok();
}

Status SegmentFilter::end_segment() {
  const uint64_t keys = std::exchange(keys_, 0), bytes = std::exchange(bytes_, 0);
  if (keys == 0) return ok();
  Bytes digest(kSegmentDigestBytes, '\0');
  std::optional<size_t> segment;
  if (keys >= kSegmentKeysMin || bytes >= kLargeLineBytes) {
    crypto_generichash_final(&digest_, reinterpret_cast<unsigned char*>(digest.data()), digest.size());
    segment = find_in_parent(digest);
  }
  index_ += digest;
  if (kept_ && segment != kept_->next_segment)
    if (Status ended = end_kept_range(); !ended) return ended;
  if (!segment) {
    written_keys_ += keys;
    return held_.drain(write_);
  }
  kept_ = KeptRange{kept_ ? kept_->first : first_, last_, *segment + 1};
  held_.clear();
  return ok();
}

Status SegmentFilter::end_kept_range() {
  const std::optional<KeptRange> range = std::exchange(kept_, std::nullopt);
  if (!range) return ok();
  Status written = write_(kept_line(range->first, kKeptKeyEnds));
  if (!written || range->first == range->last) return written;
  return write_(kept_line(range->last, kKeptRangeEnds));
}

Status SegmentFilter::finish() {
  const Status ended = end_segment();
  return ended ? end_kept_range() : ended;
}

}  // namespace atolldb::tools::backup

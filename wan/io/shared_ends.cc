#include "wan/io/shared_ends.h"

#include <algorithm>
#include <map>
#include <utility>

#include "crdt/base/big_endian.h"
#include "wan/io/frame.h"

namespace atolldb::wan {

namespace {
constexpr size_t kBeginningSizeBytes = 3, kComparedBytes = 64;
constexpr size_t kKeptEndBytesMax = 4U << 20;

// The beginning stays uncompressed, so it has to be a small part of the frame.
bool is_most_of(BytesView end, BytesView frame) { return end.size() >= frame.size() - frame.size() / 16; }

BytesView common_end(BytesView a, BytesView b) {
  const BytesView whole = a;
  while (a.size() >= kComparedBytes && b.ends_with(a.substr(a.size() - kComparedBytes))) {
    a.remove_suffix(kComparedBytes);
    b.remove_suffix(kComparedBytes);
  }
  return whole.substr(a.size());
}
}  // namespace

void SharedEnds::announce(const std::vector<BytesView>& frames) {
  struct Group {
    BytesView end;
    bool is_shared = false;
  };
  std::map<BytesView, Group> by_last_bytes;
  for (const BytesView frame : frames) {
    if (frame.size() < kSharedEndBytesMin || frame.size() > kCompressedFrameBytesMax) continue;
    const auto [at, is_new] =
        by_last_bytes.emplace(frame.substr(frame.size() - kSharedEndBytesMin / 2), Group{frame});
    if (is_new) continue;
    if (const BytesView end = common_end(at->second.end, frame); is_most_of(end, frame))
      at->second = {end, true};
  }
  ends_.clear();
  size_t kept = 0;
  for (const auto& [last_bytes, group] : by_last_bytes) {
    if (!group.is_shared || kept >= kKeptEndBytesMax) continue;
    kept += group.end.size();
    ends_.push_back({Bytes(group.end)});
  }
}

bool SharedEnds::pack(Bytes& frame) {
  const auto end = std::ranges::find_if(
      ends_, [&](const End& one) { return is_most_of(one.plain, frame) && frame.ends_with(one.plain); });
  if (end == ends_.end()) return false;
  if (end->packed.empty()) {
    if (!compressor_) compressor_.emplace(0);
    compressor_->restart();
    end->packed = compressor_->compress(end->plain);
  }
  const size_t beginning = frame.size() - end->plain.size();
  Bytes body;
  append_big_endian(body, beginning, kBeginningSizeBytes);
  frame = std::move(body.append(frame, 0, beginning).append(end->packed));
  return true;
}

std::optional<Bytes> SharedEnds::unpack(BytesView body) {
  if (body.size() < kBeginningSizeBytes) return std::nullopt;
  const size_t beginning = read_big_endian(body.substr(0, kBeginningSizeBytes));
  body.remove_prefix(kBeginningSizeBytes);
  if (body.size() < beginning) return std::nullopt;
  if (!decompressor_) decompressor_.emplace(0);
  decompressor_->restart(0);
  std::optional<Bytes> frame = decompressor_->decompress(body.substr(beginning));
  if (frame) frame->insert(0, body.substr(0, beginning));
  return frame;
}

}  // namespace atolldb::wan

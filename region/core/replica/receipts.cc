#include "region/core/replica/receipts.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/base/ensure.h"
#include "crdt/encoding/digest.h"
#include "crdt/encoding/sizes.h"
#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
// docs/internals/formats/records.md describes the encoding.
constexpr char kReceiptsMark = '\xff', kCancellationMark = '\xfe', kShortMark = '\xfd';
// The short receipt of a SET has 15 bytes, which a string holds without an allocation.
constexpr size_t kShortMadeBytes = 6, kShortTagAt = 1 + kShortMadeBytes;
constexpr size_t kMadeBytes = 8, kReceiptsAt = 1 + kMadeBytes, kTagBytes = 8, kReplyLengthBytes = 3;
constexpr size_t kCheckpointPageBytes = 8U << 10, kSyncPageBytes = 256U << 10;
constexpr size_t kReceiptBlockBytes = 512, kReceiptBufferBytesMax = 4096;
constexpr uint8_t kReceiptPageVersion = 1;

using ReceiptsOfUpdate = std::pair<Dot, BytesView>;

struct ReceiptPage {
  Receipts::Forgotten forgotten;
  std::vector<ReceiptsOfUpdate> updates;
  void fields(auto& io) { io(forgotten.any_ms, forgotten.cancelled_ms, updates); }
};

std::vector<ReceiptsOfUpdate> decode_receipt_block(BytesView encoded, size_t updates) {
  std::vector<ReceiptsOfUpdate> out(updates);
  crdt::Reader reader(encoded);
  crdt::FieldsIn io(reader, 0);
  for (ReceiptsOfUpdate& update : out) io(update);
  ensure(reader.done(), "a block holds the receipts that were encoded into it");
  return out;
}

// The tag covers the key, so an inquiry finds only receipts of the key for which its rights were checked.
Bytes receipt_tag(const Request& request) {
  const RequestId id = request.id.value_or(RequestId());
  Bytes name, tag;
  append_big_endian(name, id.nonce, 8);
  append_big_endian(name, id.made_ms, 6);
  append_big_endian(name, request.key.database(), 1);
  append_big_endian(tag, crdt::hash_of(name, request.key.bytes()).low, kTagBytes);
  return tag;
}

uint64_t made_ms_of(const Request& request) { return request.id ? request.id->made_ms : 0; }
uint64_t latest_made_ms(BytesView request_id) {
  return read_big_endian(
      request_id.substr(1, request_id.front() == kShortMark ? kShortMadeBytes : kMadeBytes));
}

Bytes short_reply(BytesView sum) {
  const Response reply{.found = !sum.empty(), .value = Bytes(sum), .number = sum.empty() ? 1 : 0};
  const Response* const one[] = {&reply};
  return encode_responses(one);
}

std::optional<Bytes> find_reply(BytesView request_id, BytesView tag) {
  if (request_id.front() == kShortMark && request_id.substr(kShortTagAt).starts_with(tag))
    return short_reply(request_id.substr(kShortTagAt + kTagBytes));
  if (request_id.front() != kReceiptsMark) return std::nullopt;
  BytesView receipts = request_id.substr(kReceiptsAt);
  while (receipts.size() >= kTagBytes + kReplyLengthBytes) {
    const BytesView reply = receipts.substr(kTagBytes + kReplyLengthBytes,
                                            read_big_endian(receipts.substr(kTagBytes, kReplyLengthBytes)));
    if (receipts.starts_with(tag)) return Bytes(reply);
    receipts.remove_prefix(kTagBytes + kReplyLengthBytes + reply.size());
  }
  return std::nullopt;
}

Receipts::Forgotten latest_of(const Receipts::Forgotten& a, const Receipts::Forgotten& b) {
  return {std::max(a.any_ms, b.any_ms), std::max(a.cancelled_ms, b.cancelled_ms)};
}
}  // namespace

bool Receipts::are_in(BytesView request_id) {
  return request_id.size() >= kReceiptsAt &&
         (request_id.front() == kReceiptsMark || request_id.front() == kShortMark ||
          request_id.front() == kCancellationMark);
}

void Receipts::append(Bytes& request_id, const Request& write, const Response& reply, size_t delta_bytes) {
  Bytes head(1, kReceiptsMark);
  append_big_endian(head, std::max(made_ms_of(write), request_id.empty() ? 0 : latest_made_ms(request_id)),
                    kMadeBytes);
  request_id.replace(0, kReceiptsAt, head);
  const size_t bytes = encoded_bytes_max(reply);
  const bool fits =
      bytes <= kReplyBytesMax && delta_bytes + request_id.size() + bytes <= crdt::kDeltaBytesMax;
  const Response* const one[] = {&reply};
  const Bytes encoded = fits ? encode_responses(one) : Bytes();
  request_id.append(receipt_tag(write));
  append_big_endian(request_id, encoded.size(), kReplyLengthBytes);
  request_id.append(encoded);
}

Bytes Receipts::short_receipt(const Request& write, BytesView sum) {
  Bytes out(1, kShortMark);
  append_big_endian(out, made_ms_of(write), kShortMadeBytes);
  out.append(receipt_tag(write)).append(sum);
  return out;
}

Bytes Receipts::cancellation_of(const Request& inquiry) {
  Bytes out(1, kCancellationMark);
  append_big_endian(out, made_ms_of(inquiry), kMadeBytes);
  return out + receipt_tag(inquiry);
}

BytesView Receipts::kept_of(BytesView request_id, Verdict verdict) {
  const bool is_void = verdict == Verdict::superseded &&
                       (request_id.starts_with(kReceiptsMark) || request_id.starts_with(kShortMark));
  return is_void && !canary("superseded_receipt_counts") ? BytesView() : request_id;
}

crdt::Delta Receipts::superseded(const crdt::Delta& delta, BytesView request_id) {
  return are_in(request_id) ? crdt::Delta{.key = delta.key, .dots = delta.dots} : crdt::superseded(delta);
}

void Receipts::add(BytesView request_id, const Dot& dot) {
  const bool cancels = request_id.front() == kCancellationMark;
  if (!cancels && canary("receipt_not_kept")) return;
  const uint64_t made_ms = latest_made_ms(request_id);
  // The head and the id form the encoding of a ReceiptsOfUpdate. The head keeps its memory between calls.
  thread_local Bytes head;
  head.clear();
  crdt::Writer writer(head);
  writer.array(2);
  crdt::FieldsOut{head}(dot);
  writer.bin_header(request_id.size());
  const size_t bytes = head.size() + request_id.size();
  Slice& slice = open_.encoded;
  if (slice.size() + bytes > kReceiptBlockBytes) close_block();
  if (slice.end + bytes > buffer_bytes_) begin_buffer(bytes);
  char* const end = slice.buffer.get() + slice.end;
  request_id.copy(end + head.copy(end, head.size()), request_id.size());
  slice.end += static_cast<uint32_t>(bytes);
  bytes_ += bytes + (open_.updates++ == 0 ? sizeof(Block) : 0);
  open_.up_to_here = latest_of(open_.up_to_here, {made_ms, cancels ? made_ms : 0});
  if (cancels) cancelled_.emplace(request_id);
  while (bytes_ > kNodeBytesMax) forget_first();
}

void Receipts::close_block() {
  if (open_.updates == 0) return;
  closed_.push_back(open_);
  open_.encoded.begin = open_.encoded.end;
  open_.updates = 0;
}

// bytes() does not count the unused ends of buffers. A large receipt therefore gets a buffer of its own, and
// buffers double only while they are filled.
void Receipts::begin_buffer(size_t bytes_min) {
  close_block();
  const bool follows_large = open_.encoded.end > 0 && closed_.back().updates == 1 &&
                             closed_.back().encoded.size() > kReceiptBlockBytes / 2;
  const size_t grown = std::min({2 * size_t{open_.encoded.end}, bytes_ / 2, kReceiptBufferBytesMax});
  buffer_bytes_ =
      bytes_min > kReceiptBlockBytes / 2 || follows_large ? bytes_min : std::max(grown, 2 * bytes_min);
  open_.encoded = {
      {static_cast<char*>(::operator new(buffer_bytes_)), [](char* at) { ::operator delete(at); }}};
}

// The search visits only the blocks since the id was made. Inquiries are too rare to pay for an index.
std::optional<Receipts::Found> Receipts::find(const Request& request) const {
  const Bytes tag = receipt_tag(request);
  const auto is_earlier = [&](const Block& one) { return one.up_to_here.any_ms < made_ms_of(request); };
  const auto first = std::partition_point(closed_.begin(), closed_.end(), is_earlier);
  for (auto i = static_cast<size_t>(first - closed_.begin()); i < blocks(); ++i) {
    if (block(i).encoded.view().find(tag) == Bytes::npos) continue;
    for (const auto& [dot, request_id] : decode_receipt_block(block(i).encoded.view(), block(i).updates))
      if (auto reply = find_reply(request_id, tag)) return Found{dot, std::move(*reply)};
  }
  return std::nullopt;
}

bool Receipts::is_cancelled(const Request& request) const {
  return !cancelled_.empty() && cancelled_.contains(cancellation_of(request));
}

void Receipts::forget_first() {
  if (closed_.empty()) close_block();
  const Block& first = closed_.front();
  forgotten_ = latest_of(forgotten_, first.up_to_here);
  if (!cancelled_.empty())
    for (const auto& [dot, request_id] : decode_receipt_block(first.encoded.view(), first.updates))
      if (request_id.front() == kCancellationMark) cancelled_.erase(cancelled_.find(request_id));
  bytes_ -= sizeof(Block) + first.encoded.size();
  closed_.pop_front();
  ++dropped_;
  if (blocks() > 0) return;
  open_.up_to_here = {};
  open_.encoded = {};
  buffer_bytes_ = 0;
}

void Receipts::pass_second() {
  close_block();
  ++open_.second;
  while (!closed_.empty() && closed_.front().second + kKeptSeconds < open_.second) forget_first();
}

void Receipts::forget_oldest(size_t bytes) {
  for (const size_t left = bytes_ - std::min(bytes, bytes_); bytes_ > left;) forget_first();
}

Receipts::Page Receipts::page(size_t begin, size_t end, const Forgotten& forgotten) const {
  Page out{forgotten};
  for (size_t i = begin; i < end; ++i) {
    const Block& next = block(i);
    out.updates += next.updates;
    if (!out.slices.empty() && out.slices.back().buffer == next.encoded.buffer)
      out.slices.back().end = next.encoded.end;
    else
      out.slices.push_back(next.encoded);
  }
  return out;
}

// The result is the encoding of a ReceiptPage.
Bytes Receipts::Page::encode() const {
  if (updates == 0 && forgotten.any_ms == 0) return {};
  constexpr size_t kHeadBytesMax = 25;
  size_t bytes = kHeadBytesMax;
  for (const Slice& slice : slices) bytes += slice.size();
  Bytes out;
  out.reserve(bytes);
  crdt::Writer writer(out);
  writer.array(4);
  writer.uint(kReceiptPageVersion);
  writer.uint(forgotten.any_ms);
  writer.uint(forgotten.cancelled_ms);
  writer.array(updates);
  for (const Slice& slice : slices) writer.raw(slice.view());
  return out;
}

Receipts::Page Receipts::page_for_checkpoint() const {
  size_t begin = blocks();
  for (size_t bytes = 0; begin > 0; --begin) {
    bytes += block(begin - 1).encoded.size();
    if (bytes > kCheckpointPageBytes) break;
  }
  return page(begin, blocks(), begin == 0 ? forgotten_ : latest_of(forgotten_, block(begin - 1).up_to_here));
}

// Only the last page has the open block, so no cursor points past a block that can still grow.
Bytes Receipts::page_for_sync(uint64_t& cursor) const {
  const size_t begin = std::min<uint64_t>(cursor - std::min(cursor, dropped_), blocks());
  size_t end = begin;
  for (size_t bytes = 0; end < blocks() && bytes < kSyncPageBytes; ++end) bytes += block(end).encoded.size();
  cursor = end == blocks() ? 0 : dropped_ + end;
  return canary("receipts_not_exchanged") ? Bytes() : page(begin, end, forgotten_).encode();
}

void Receipts::adopt(BytesView page, const crdt::DotSet& known) {
  if (page.empty()) return;
  const auto decoded = decode_versioned<ReceiptPage>(kReceiptPageVersion, page, "a page of receipts");
  if (!decoded) return;
  forgotten_ = latest_of(forgotten_, decoded->forgotten);
  for (const auto& [dot, request_id] : decoded->updates)
    if (are_in(request_id) && !known.contains(dot)) add(request_id, dot);
}

}  // namespace atolldb::region

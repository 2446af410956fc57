#include "region/core/replica/receipts.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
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

struct ReceiptPage {
  Receipts::Forgotten forgotten;
  std::vector<std::pair<Dot, BytesView>> updates;
  void fields(auto& io) { io(forgotten.any_ms, forgotten.cancelled_ms, updates); }
};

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
  up_to_last_ = latest_of(updates_.empty() ? Forgotten() : up_to_last_, {made_ms, cancels ? made_ms : 0});
  updates_.push_back({dot, Bytes(request_id), second_, up_to_last_});
  if (cancels) cancelled_.emplace(request_id);
  bytes_ += sizeof(OfUpdate) + request_id.size();
  while (bytes_ > kNodeBytesMax) forget_first();
}

// The search visits only the updates since the id was made. Inquiries are too rare to pay for an index.
std::optional<Receipts::Found> Receipts::find(const Request& request) const {
  const Bytes tag = receipt_tag(request);
  const auto is_earlier = [&](const OfUpdate& one) { return one.up_to_here.any_ms < made_ms_of(request); };
  for (auto at = std::partition_point(updates_.begin(), updates_.end(), is_earlier); at != updates_.end();
       ++at)
    if (auto reply = find_reply(at->request_id, tag)) return Found{at->dot, std::move(*reply)};
  return std::nullopt;
}

bool Receipts::is_cancelled(const Request& request) const {
  return !cancelled_.empty() && cancelled_.contains(cancellation_of(request));
}

void Receipts::forget_first() {
  const OfUpdate& first = updates_.front();
  forgotten_ = latest_of(forgotten_, first.up_to_here);
  if (first.request_id.front() == kCancellationMark) cancelled_.erase(cancelled_.find(first.request_id));
  bytes_ -= sizeof(OfUpdate) + first.request_id.size();
  updates_.pop_front();
  ++dropped_;
}

void Receipts::pass_second() {
  ++second_;
  while (!updates_.empty() && updates_.front().second + kKeptSeconds < second_) forget_first();
}

void Receipts::forget_oldest(size_t bytes) {
  for (const size_t left = bytes_ - std::min(bytes, bytes_); bytes_ > left;) forget_first();
}

Bytes Receipts::page(size_t begin, size_t end, const Forgotten& forgotten) const {
  if (begin == end && forgotten.any_ms == 0) return {};
  ReceiptPage out{forgotten, {}};
  for (size_t i = begin; i < end; ++i) out.updates.emplace_back(updates_[i].dot, updates_[i].request_id);
  return encode_versioned(1, out);
}

Bytes Receipts::page_for_checkpoint() const {
  size_t begin = updates_.size();
  for (size_t bytes = 0; begin > 0; --begin) {
    bytes += sizeof(Dot) + updates_[begin - 1].request_id.size();
    if (bytes > kCheckpointPageBytes) break;
  }
  return page(begin, updates_.size(),
              begin == 0 ? forgotten_ : latest_of(forgotten_, updates_[begin - 1].up_to_here));
}

Bytes Receipts::page_for_sync(uint64_t& cursor) const {
  const size_t begin = std::min<uint64_t>(cursor - std::min(cursor, dropped_), updates_.size());
  size_t end = begin;
  for (size_t bytes = 0; end < updates_.size() && bytes < kSyncPageBytes; ++end)
    bytes += sizeof(Dot) + updates_[end].request_id.size();
  cursor = end == updates_.size() ? 0 : dropped_ + end;
  return canary("receipts_not_exchanged") ? Bytes() : page(begin, end, forgotten_);
}

void Receipts::adopt(BytesView page, const crdt::DotSet& known) {
  if (page.empty()) return;
  const auto decoded = decode_versioned<ReceiptPage>(1, page, "a page of receipts");
  if (!decoded) return;
  forgotten_ = latest_of(forgotten_, decoded->forgotten);
  for (const auto& [dot, request_id] : decoded->updates)
    if (are_in(request_id) && !known.contains(dot)) add(request_id, dot);
}

}  // namespace atolldb::region

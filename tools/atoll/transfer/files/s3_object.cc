#include "tools/atoll/transfer/files/s3_object.h"

#include <algorithm>

#include "tools/atoll/transfer/files/downloads.h"
#include "tools/atoll/transfer/files/s3_request.h"
#include "tools/atoll/transfer/files/s3_xml.h"

namespace atolldb::tools::backup {
namespace {

constexpr uint64_t kObjectHeadBytes = 2U << 10;  // This usually covers the header of a backup.
constexpr uint64_t kObjectWindowBytesMin = 64U << 10, kObjectWindowBytesMax = 4U << 20;
// S3 limits the number of parts. The small parts serve for 62 GiB, and all parts for 1.5 TiB.
constexpr uint64_t kSmallUploadParts = 4'000, kUploadPartsMax = 10'000;
constexpr uint64_t kSmallUploadPartBytes = 16U << 20, kLargeUploadPartBytes = 256U << 20;

Result<S3Reply> get_object_range(const std::string& path, uint64_t offset, uint64_t bytes) {
  return send_to_store(
      {.path = path, .range = std::to_string(offset) + "-" + std::to_string(offset + bytes - 1)});
}

}  // namespace

Result<ObjectReader> ObjectReader::open(const std::string& path) {
  auto reply = download(path, 0, kObjectHeadBytes);
  if (!reply) return reply.error();
  ObjectReader reader;
  reader.path_ = path;
  reader.etag_ = reply->etag;
  reader.size_ = reply->object_bytes;
  reader.head_ = reader.window_ = std::move(reply->body);
  return reader;
}

Status ObjectReader::move_window(uint64_t offset) {
  const Error changed{Errc::io, path_ + " has changed while it was being read"};
  if (offset >= size_) return changed;
  const bool moves_on = offset >= window_offset_ && offset - window_offset_ <= 2 * window_.size();
  const uint64_t bytes = std::min(
      {size_ - offset, moves_on ? 4 * window_.size() : kObjectWindowBytesMin, kObjectWindowBytesMax});
  auto reply = download(path_, offset, bytes);
  if (!reply) return reply.error();
  if (reply->etag != etag_ || reply->body.size() != bytes) return changed;
  window_offset_ = offset;
  window_ = std::move(reply->body);
  return ok();
}

Status ObjectReader::read(uint64_t offset, size_t bytes, Bytes& out) {
  for (out.clear(); out.size() < bytes;) {
    const uint64_t at = offset + out.size();
    if (at < head_.size() && window_offset_ > 0) {
      window_offset_ = 0;
      window_ = head_;
    }
    if (at < window_offset_ || at - window_offset_ >= window_.size())
      if (Status moved = move_window(at); !moved) return moved;
    out.append(window_, at - window_offset_, bytes - out.size());
  }
  return ok();
}

uint64_t upload_part_bytes(uint64_t expected_bytes, uint64_t sent_parts) {
  if (sent_parts >= kSmallUploadParts) return kLargeUploadPartBytes;
  const uint64_t steps = 1 + expected_bytes / (kSmallUploadParts * kSmallUploadPartBytes / 2);
  return std::min(steps * kSmallUploadPartBytes, kLargeUploadPartBytes);
}

ObjectWriter::~ObjectWriter() {
  if (upload_id_.empty()) return;
  (void)send_to_store(
      {.method = "DELETE", .path = path_, .query = {{"uploadId", upload_id_}}, .is_retried = false});
}

Status ObjectWriter::write(BytesView bytes) {
  for (const uint64_t chosen = chosen_upload_part_bytes();;) {
    const size_t part_bytes = chosen != 0 ? chosen : upload_part_bytes(expected_bytes_, parts_);
    const BytesView taken = bytes.substr(0, part_bytes - buffer_.size());
    if (!buffer_.empty()) buffer_.reserve(part_bytes);
    buffer_.append(taken);
    bytes.remove_prefix(taken.size());
    if (bytes.empty()) return ok();
    if (Status sent = send_part(); !sent) return sent;
    buffer_.clear();
  }
}

Status ObjectWriter::send_part() {
  if (parts_ == kUploadPartsMax)
    return {Errc::too_large, path_ +
                                 " would exceed 10,000 parts; raise ATOLL_S3_PART_MIB, or divide the keys "
                                 "with --database or --prefix"};
  if (upload_id_.empty()) {
    const auto begun = send_to_store({.method = "POST",
                                      .path = path_,
                                      .query = {{"uploads", ""}},
                                      .root = "InitiateMultipartUploadResult"});
    if (!begun) return begun.error();
    upload_id_ = element_text(begun->body, "UploadId");
  }
  const std::string number = std::to_string(++parts_);
  const auto sent =
      send_to_store({"PUT", path_, {{"partNumber", number}, {"uploadId", upload_id_}}, buffer_});
  if (!sent) return sent.error();
  receipts_ += "<Part><PartNumber>" + number + "</PartNumber><ETag>" + sent->etag + "</ETag></Part>";
  sent_bytes_ += buffer_.size();
  return ok();
}

Status ObjectWriter::finish() {
  if (parts_ == 0) {
    const auto sent = send_to_store({"PUT", path_, {}, buffer_});
    return sent ? ok() : sent.error();
  }
  const Status sent = send_part();
  return sent ? complete_upload() : sent;
}

// If only the reply was lost, the repeated request finds no upload, or is not allowed to replace the object.
// The object's size and last bytes therefore decide. The last bytes of a backup are its checksum.
Status ObjectWriter::complete_upload() {
  const std::string list = "<CompleteMultipartUpload>" + receipts_ + "</CompleteMultipartUpload>";
  const auto completed =
      send_to_store({"POST", path_, {{"uploadId", upload_id_}}, list, {}, "CompleteMultipartUploadResult"});
  if (!completed && completed.error().code == Errc::unavailable) return completed.error();
  const uint64_t tail_bytes = std::min<uint64_t>(buffer_.size(), kObjectWindowBytesMin);
  auto stored = get_object_range(path_, 0, 1);
  if (stored && stored->object_bytes == sent_bytes_)
    stored = get_object_range(path_, sent_bytes_ - tail_bytes, tail_bytes);
  const bool is_whole = stored && stored->object_bytes == sent_bytes_ && buffer_.ends_with(stored->body);
  if (!completed && !is_whole) return completed.error();
  upload_id_.clear();
  if (!stored) return stored.error();
  if (is_whole) return ok();
  (void)send_to_store({"DELETE", path_});
  return {Errc::io, "the store has not kept " + path_ + " as it was sent: found " +
                        std::to_string(stored->object_bytes) + " bytes, expected " +
                        std::to_string(sent_bytes_)};
}

}  // namespace atolldb::tools::backup

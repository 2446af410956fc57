#include "tools/atoll/transfer/files/envelope.h"

#include <openssl/evp.h>

#include <array>

#include "crdt/base/base64.h"
#include "crdt/base/printable.h"
#include "region/request/request_token.h"
#include "tools/atoll/transfer/files/json_members.h"
#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::backup {
namespace {

constexpr std::string_view kEndLineBegins = R"({"end":true,)", kEndLineEnds = "\"}\n";
constexpr size_t kRawFrameHeaderBytes = 9;

// Returns a Zstandard frame header (RFC 8878, 3.1.1): the magic number, no flags and a window of 1 KiB,
// followed by the header of the only block, which is uncompressed.
Bytes raw_frame_header(size_t content_bytes) {
  Bytes header("\x28\xb5\x2f\xfd\x00\x00", 6);
  const size_t block = content_bytes << 3 | 1;
  for (int shift = 0; shift < 24; shift += 8) header += static_cast<char>(block >> shift);
  return header;
}

}  // namespace

Sha256::Sha256() : context_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
  ensure(context_ && EVP_DigestInit_ex(context_.get(), EVP_sha256(), nullptr) == 1, "OpenSSL has SHA-256");
}

void Sha256::add(BytesView bytes) {
  ensure(EVP_DigestUpdate(context_.get(), bytes.data(), bytes.size()) == 1, "hashing cannot fail");
}

std::string Sha256::finish() {
  std::array<unsigned char, 32> digest{};
  ensure(EVP_DigestFinal_ex(context_.get(), digest.data(), nullptr) == 1, "hashing cannot fail");
  return hex_digits_of(digest);
}

std::string header_line(const Header& header, const std::string& topology) {
  std::string line;
  JsonObject object(line);
  const uint64_t plain_format = header.from_feed ? kFeedFormat : kDumpedFormat;
  const uint64_t format = header.is_segmented     ? kSegmentedFormat
                          : header.is_exact       ? kExactFormat
                          : header.is_encrypted() ? kEncryptedFormat
                                                  : plain_format;
  object.number("atoll", format).text("cluster", header.cluster).text("cluster_id", header.cluster_id);
  object.text("region", header.region).number("began_ms", header.began_ms);
  header.is_full() ? object.null("parent") : object.text("parent", header.parent);
  if (!header.selection.prefix.empty()) object.text("prefix_base64", base64(header.selection.prefix));
  if (header.selection.database) object.number("database", *header.selection.database);
  if (header.left_out.any()) object.number("left_out", header.left_out.to_ulong());
  if (header.is_torn) object.flag("torn", true);
  if (header.partitions > 0) object.number("partitions", header.partitions);
  if (!header.cursors.empty()) object.text("cursors", base64(header.cursors));
  add_numbers(object, "lacks", header.lacks);
  if (format != plain_format) object.number("content_format", plain_format);
  if (header.is_encrypted()) {
    object.text("encrypted_to", header.seal.key_ids);
    object.text("seal", base64(header.seal.boxes)).close();
    return line;
  }
  if (!header.users.empty()) object.text("users", base64(header.users));
  add_numbers(object, "notifications", header.notifications);
  object.text("topology", topology).close();
  return line;
}

Result<Header> parse_header(std::string_view line) {
  JsonMembers members(line);
  const uint64_t version = members.number("atoll");
  if (members.valid() && (version < kDumpedFormat || version > kSegmentedFormat))
    return {Errc::version, "found backup format " + std::to_string(version) + ", expected at most format " +
                               std::to_string(kSegmentedFormat) + "; use a newer `atoll`"};
  Header header{members.text("cluster"), members.text("cluster_id"), members.text("region"),
                members.number("began_ms")};
  header.is_exact = version >= kExactFormat;
  header.is_segmented = version == kSegmentedFormat;
  header.is_torn = members.has("torn");
  if (members.has("left_out")) header.left_out = members.number("left_out");
  if (version == kEncryptedFormat || (header.is_exact && members.has("seal")))
    header.seal = {members.text("encrypted_to"), members.decoded("seal", base64_decoded)};
  header.from_feed =
      (version >= kEncryptedFormat ? members.number("content_format") : version) == kFeedFormat;
  if (members.has("users")) header.users = members.decoded("users", base64_decoded);
  if (members.has("topology")) header.topology = members.text("topology");
  header.lacks = members.numbers("lacks");
  header.notifications = members.numbers("notifications");
  if (members.has("cursors")) header.cursors = members.decoded("cursors", base64_decoded);
  if (members.has("partitions")) header.partitions = static_cast<uint32_t>(members.number("partitions"));
  if (members.has("parent")) header.parent = members.text("parent");
  if (members.has("prefix_base64"))
    header.selection.prefix = members.decoded("prefix_base64", base64_decoded);
  const uint64_t database = members.has("database") ? members.number("database") : 0;
  if (members.has("database")) header.selection.database = static_cast<uint8_t>(database);
  if (!members.valid() || database >= kDatabases)
    return {Errc::corrupt, "its first line is not the header of a backup"};
  return header;
}

std::string claims_of(const Summary& summary) {
  std::string line;
  JsonObject object(line);
  // Version 0.4 needs `keys` to get as far as the header, from which it learns that the format is newer.
  object.flag("end", true).number("keys", summary.keys.value_or(0));
  if (!summary.keys) object.number("read_ms", summary.read_ms);
  object.number("changed", summary.changed);
  object.number("deleted", summary.deleted)
      .number("bytes", summary.bytes)
      .number("ended_ms", summary.ended_ms);
  if (summary.header_bytes > 0 || summary.index_bytes > 0)
    object.number("header_bytes", summary.header_bytes).number("index_bytes", summary.index_bytes);
  object.text("token", region::token_text(summary.token)).open("sha256") += '"';
  return line;
}

Bytes end_frame(Summary& summary, Sha256& checksum) {
  const std::string line = claims_of(summary);
  Bytes frame = raw_frame_header(line.size() + kUncheckedBytes) + line;
  ensure(frame.size() + kUncheckedBytes <= kEndFrameBytesMax, "the token of one region is short");
  checksum.add(frame);
  summary.sha256 = checksum.finish();
  return frame.append(summary.sha256).append(kEndLineEnds);
}

std::string end_line(const Summary& summary) {
  return claims_of(summary).append(summary.sha256).append(kEndLineEnds);
}

std::optional<Summary> parse_end_line(std::string_view line) {
  JsonMembers members(line);
  Summary summary{members.number("keys"),     members.number("changed"),
                  members.number("deleted"),  members.number("bytes"),
                  members.number("ended_ms"), members.decoded("token", region::token_from_text),
                  members.text("sha256")};
  if (members.has("read_ms")) {
    summary.keys.reset();
    summary.read_ms = members.number("read_ms");
  }
  if (members.has("header_bytes")) {
    summary.header_bytes = members.number("header_bytes");
    summary.index_bytes = members.number("index_bytes");
  }
  return members.valid() ? std::optional(std::move(summary)) : std::nullopt;
}

std::optional<EndFrame> parse_end_frame(BytesView tail) {
  const size_t at = tail.rfind(kEndLineBegins);
  if (at == BytesView::npos || at < kRawFrameHeaderBytes) return std::nullopt;
  const BytesView line = tail.substr(at);
  if (tail.substr(at - kRawFrameHeaderBytes, kRawFrameHeaderBytes) != raw_frame_header(line.size()))
    return std::nullopt;
  std::optional<Summary> summary = parse_end_line(line);
  if (!summary) return std::nullopt;
  const std::string unchecked = summary->sha256 + std::string(kEndLineEnds);
  if (unchecked.size() != kUncheckedBytes || !line.ends_with(unchecked)) return std::nullopt;
  return EndFrame{std::move(*summary), kRawFrameHeaderBytes + line.size(),
                  std::string(line.substr(0, line.size() - kUncheckedBytes))};
}

}  // namespace atolldb::tools::backup

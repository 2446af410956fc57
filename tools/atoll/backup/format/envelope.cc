#include "tools/atoll/backup/format/envelope.h"

#include <openssl/evp.h>

#include <array>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "crdt/base/printable.h"
#include "region/request/request_token.h"
#include "tools/atoll/backup/format/json_writer.h"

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

// Reads the members of a JSON object, and remembers whether one of them was missing or had another type.
class Members {
 public:
  explicit Members(std::string_view text)
      : object_(nlohmann::json::parse(text.data(), text.data() + text.size(), nullptr, false)) {}

  bool has(const char* name) const { return !at(name).is_null(); }
  uint64_t number(const char* name) {
    valid_ = valid_ && at(name).is_number_unsigned();
    return valid_ ? at(name).get<uint64_t>() : 0;
  }
  std::string text(const char* name) {
    valid_ = valid_ && at(name).is_string();
    return valid_ ? at(name).get<std::string>() : "";
  }
  Bytes decoded(const char* name, std::optional<Bytes> (*decode)(BytesView)) {
    std::optional<Bytes> bytes = decode(text(name));
    valid_ = valid_ && bytes;
    return bytes.value_or("");
  }
  bool valid() const { return valid_; }

 private:
  const nlohmann::json& at(const char* name) const {
    static const nlohmann::json kNull;
    const auto found = object_.find(name);
    return found == object_.end() ? kNull : *found;
  }

  const nlohmann::json object_;
  bool valid_ = true;
};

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
  object.number("atoll", kFormatVersion)
      .text("cluster", header.cluster)
      .text("cluster_id", header.cluster_id);
  object.text("region", header.region).number("began_ms", header.began_ms);
  header.is_full() ? object.null("parent") : object.text("parent", header.parent);
  if (!header.selection.prefix.empty()) object.text("prefix_base64", base64(header.selection.prefix));
  if (header.selection.database) object.number("database", *header.selection.database);
  object.text("topology", topology).close();
  return line;
}

Result<Header> parse_header(std::string_view line) {
  Members members(line);
  if (const uint64_t version = members.number("atoll"); members.valid() && version != kFormatVersion)
    return {Errc::version, "found backup format " + std::to_string(version) + ", expected format " +
                               std::to_string(kFormatVersion) + "; use a newer `atoll`"};
  Header header{members.text("cluster"), members.text("cluster_id"), members.text("region"),
                members.number("began_ms")};
  if (members.has("parent")) header.parent = members.text("parent");
  if (members.has("prefix_base64"))
    header.selection.prefix = members.decoded("prefix_base64", base64_decoded);
  const uint64_t database = members.has("database") ? members.number("database") : 0;
  if (members.has("database")) header.selection.database = static_cast<uint8_t>(database);
  if (!members.valid() || database >= kDatabases)
    return {Errc::corrupt, "its first line is not the header of a backup"};
  return header;
}

Bytes end_frame(Summary& summary, Sha256& checksum) {
  std::string line;
  JsonObject object(line);
  object.flag("end", true).number("keys", summary.keys).number("changed", summary.changed);
  object.number("deleted", summary.deleted)
      .number("bytes", summary.bytes)
      .number("ended_ms", summary.ended_ms);
  object.text("token", region::token_text(summary.token)).open("sha256") += '"';
  Bytes frame = raw_frame_header(line.size() + kUncheckedBytes) + line;
  ensure(frame.size() + kUncheckedBytes <= kEndFrameBytesMax, "the token of one region is short");
  checksum.add(frame);
  summary.sha256 = checksum.finish();
  return frame.append(summary.sha256).append(kEndLineEnds);
}

std::optional<EndFrame> parse_end_frame(BytesView tail) {
  const size_t at = tail.rfind(kEndLineBegins);
  if (at == BytesView::npos || at < kRawFrameHeaderBytes) return std::nullopt;
  const BytesView line = tail.substr(at);
  if (tail.substr(at - kRawFrameHeaderBytes, kRawFrameHeaderBytes) != raw_frame_header(line.size()))
    return std::nullopt;
  Members members(line);
  Summary summary{members.number("keys"),     members.number("changed"),
                  members.number("deleted"),  members.number("bytes"),
                  members.number("ended_ms"), members.decoded("token", region::token_from_text),
                  members.text("sha256")};
  const std::string unchecked = summary.sha256 + std::string(kEndLineEnds);
  if (!members.valid() || unchecked.size() != kUncheckedBytes || !line.ends_with(unchecked))
    return std::nullopt;
  return EndFrame{std::move(summary), kRawFrameHeaderBytes + line.size()};
}

}  // namespace atolldb::tools::backup

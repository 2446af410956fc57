#include "tools/atoll/transfer/files/envelope_list.h"

#include <zstd.h>

#include <sstream>

#include "crdt/base/base64.h"
#include "tools/atoll/transfer/files/json_members.h"
#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::backup {
namespace {

constexpr std::string_view kEnvelopeListBegins = R"({"envelopes":)";
constexpr uint64_t kEnvelopeListBytesMax = 64U << 20;

std::string text_of_envelope_list(const std::string& marker) {
  Bytes record;
  const auto file = File::open(marker);
  if (!file || !file->read(0, std::min(file->size(), kEnvelopeListBytesMax), record)) return {};
  const size_t at = record.rfind(kEnvelopeListBegins);
  if (at == Bytes::npos) return {};
  const Bytes frame = JsonMembers(BytesView(record).substr(at)).decoded("envelopes", base64_decoded);
  const uint64_t bytes = ZSTD_getFrameContentSize(frame.data(), frame.size());
  if (bytes > kEnvelopeListBytesMax) return {};
  std::string text(bytes, '\0');
  const bool is_whole = ZSTD_decompress(text.data(), text.size(), frame.data(), frame.size()) == bytes;
  // zstd has no checksum by default, so the text ends with its own.
  constexpr size_t kDigits = 64;
  if (!is_whole || bytes < kDigits) return {};
  Sha256 checksum;
  checksum.add(BytesView(text).substr(0, bytes - kDigits));
  return text.ends_with(checksum.finish()) ? text.substr(0, bytes - kDigits) : "";
}

}  // namespace

std::string envelope_list_of(const Folder& folder) {
  std::string text;
  for (const Folder::Entry& entry : folder.entries()) {
    if (!entry.envelope || entry.envelope->header.is_full() || entry.listed.etag.empty()) continue;
    JsonObject object(text);
    object.bytes("object", entry.name + entry.listed.etag)
        .number("bytes", entry.envelope->file_bytes)
        .close();
    text += '\n' + header_line(entry.envelope->header, {}) + '\n' + end_line(entry.envelope->summary);
  }
  if (text.empty()) return {};
  Sha256 checksum;
  checksum.add(text);
  text += checksum.finish();
  Bytes frame(ZSTD_compressBound(text.size()), '\0');
  const size_t bytes = ZSTD_compress(frame.data(), frame.size(), text.data(), text.size(), 1);
  ensure(ZSTD_isError(bytes) == 0, "zstd can compress");
  frame.resize(bytes);
  return std::string(kEnvelopeListBegins) + '"' + base64(frame) + "\"}\n";
}

std::map<std::string, Envelope> read_envelope_list(const std::string& marker) {
  std::map<std::string, Envelope> envelopes;
  std::istringstream lines(text_of_envelope_list(marker));
  for (std::string name, first, last;
       std::getline(lines, name) && std::getline(lines, first) && std::getline(lines, last);) {
    JsonMembers members(name);
    const std::string version = path_in(folder_of(marker), members.text("object"));
    const uint64_t bytes = members.number("bytes");
    auto header = parse_header(first);
    auto summary = parse_end_line(last);
    if (members.valid() && header && summary)
      envelopes[version] = {std::move(*header), std::move(*summary), bytes};
  }
  return envelopes;
}

}  // namespace atolldb::tools::backup

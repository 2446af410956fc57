#include "tools/atoll/transfer/files/page_file.h"

#include <zstd.h>

#include <charconv>

#include "crdt/base/base64.h"
#include "crdt/base/big_endian.h"
#include "crdt/base/placement.h"
#include "crdt/encoding/digest.h"
#include "region/request/request_token.h"
#include "tools/atoll/transfer/files/folder.h"
#include "tools/atoll/transfer/files/json_members.h"
#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::backup {
namespace {

// A block's head is a skippable frame of 37 bytes (RFC 8878, 3.1.2), so `zstd -dc` prints only the lines.
constexpr BytesView kBlockMagic("\x5a\x2a\x4d\x18\x25\x00\x00\x00", 8);
constexpr size_t kBlockHeadBytes = 8 + 37, kLinkBytes = 8;
constexpr size_t kBlockEndsAfterBytes = 4U << 20, kBlockBytesMax = kLineBytesMax + 2 * kBlockEndsAfterBytes;
constexpr uint32_t kPagePartitionsMax = 65'536;

// Each link covers the link before it, so a block cannot be left out or moved.
uint64_t next_link(uint64_t link, BytesView head) {
  Bytes before;
  append_big_endian(before, link);
  return crdt::hash_of(before, head).low;
}

// `atoll backup list` and --keep need the header and the bases, so these blocks are never encrypted.
bool is_readable_kind(PageBlock::Kind kind) {
  return kind == PageBlock::Kind::header || kind == PageBlock::Kind::base;
}

Bytes context_of_block(PageBlock::Kind kind, uint64_t offset, uint64_t time_ms, uint64_t asked_ms) {
  Bytes context(1, static_cast<char>(kind));
  for (const uint64_t number : {offset, time_ms, asked_ms}) append_big_endian(context, number);
  return context;
}

PageBlock parse_block_head(BytesView head, uint64_t offset) {
  head.remove_prefix(kBlockMagic.size());
  const auto take = [&head](size_t bytes) {
    return read_big_endian(std::exchange(head, head.substr(bytes)).substr(0, bytes));
  };
  return {
      static_cast<PageBlock::Kind>(take(1)), offset + kBlockHeadBytes, take(4), take(8), take(8), take(8)};
}

std::optional<PageRecord> parse_page_record(BytesView line, uint32_t partitions) {
  constexpr BytesView kChangeBegins = R"({"hash":")";
  if (line.starts_with(kChangeBegins)) {
    uint64_t hash = 0;
    std::from_chars(line.data() + kChangeBegins.size(), line.data() + line.size(), hash, 16);
    return PageRecord{PageRecord::Kind::change, raw(Placement{.partitions = partitions}.partition_of(hash)),
                      line};
  }
  JsonMembers members(line);
  PageRecord record;
  if (members.has("base")) {
    record = {
        .kind = PageRecord::Kind::base, .base = members.text("base"), .lacks = members.numbers("lacks")};
  } else if (members.has("mark_ms")) {
    record = {.kind = PageRecord::Kind::mark,
              .mark = {members.number("mark_ms"), members.number("asked_ms"), members.number("read_ms"),
                       members.decoded("token", region::token_from_text)}};
    if (members.has("users_ms")) record.mark.users_ms = members.number("users_ms");
    if (members.has("users")) record.mark.users = members.decoded("users", base64_decoded);
    if (members.has("topology")) record.mark.topology = members.text("topology");
    record.mark.notifications = members.numbers("notifications");
  } else {
    const bool is_reset = members.has("reset");
    const uint64_t partition = members.number(is_reset ? "reset" : "complete");
    if (partition >= partitions) return std::nullopt;
    record = {is_reset ? PageRecord::Kind::reset : PageRecord::Kind::complete,
              static_cast<uint32_t>(partition)};
  }
  return members.valid() ? std::optional(std::move(record)) : std::nullopt;
}

Status check_page_checksums(const std::string& part) {
  auto reader = PageReader::open(page_file_of(part));
  if (!reader) return reader.error();
  Status walked = reader->walk([&](const PageBlock& block) { return reader->check_checksum(block); });
  if (walked && reader->tear()) return reader->damage(reader->whole_bytes(), "the last block has changed");
  return walked;
}

}  // namespace

Result<std::vector<std::string>> page_files_in(const std::string& folder) {
  const auto files = StoredPages::list(folder);
  if (!files) return files.error();
  std::vector<std::string> paths;
  paths.reserve(files->size());
  for (const StoredPages& file : *files) paths.push_back(file.path);
  return paths;
}

Result<PageWriter> PageWriter::create(const std::string& folder, Header header, const Recipients& recipients,
                                      Duration part_every, uint64_t number) {
  const std::string path = path_in(folder, kPageFolder);
  if (Status created = create_folder(path); !created) return created.error();
  if (number == 0) {
    const auto earlier = StoredPages::list(folder);
    if (!earlier) return earlier.error();
    number = earlier->empty() ? 1 : earlier->back().number + 1;
  }
  const std::string name = numbered_name(number, header.began_ms, kPageSuffix);
  PageWriter writer(PartWriter(path_in(path, name), part_every, check_page_checksums));
  if (!recipients.empty()) writer.stream_ = CipherStream::create(recipients, header.seal);
  writer.lines_ = header_line(header, {}) + '\n';
  if (writer.stream_) writer.stream_->bind_to(writer.lines_);
  Status status = writer.write_block(PageBlock::Kind::header);
  if (status) status = writer.parts_.flush();
  if (!status) return status.error();
  return writer;
}

Status PageWriter::add(const Line& change) {
  append_line(lines_, change, LineForm::backup);
  lines_ += '\n';
  return lines_.size() < kBlockEndsAfterBytes ? ok() : write_block(PageBlock::Kind::changes);
}

void PageWriter::add_reset(uint32_t partition) {
  JsonObject(lines_).number("reset", partition).close();
  lines_ += '\n';
}

void PageWriter::add_complete(uint32_t partition) {
  JsonObject(lines_).number("complete", partition).close();
  lines_ += '\n';
}

Status PageWriter::add_base(const std::string& sha256) { return write_base(sha256, {}); }

// A base is readable without the secret key, and version 0.5 skips a base that names no backup.
Status PageWriter::add_lacks(const ByRegion& lacks) { return write_base({}, lacks); }

Status PageWriter::write_base(const std::string& sha256, const ByRegion& lacks) {
  if (stream_ && !lines_.empty())
    if (Status written = write_block(PageBlock::Kind::changes); !written) return written;
  JsonObject object(lines_);
  add_numbers(object.text("base", sha256), "lacks", lacks);
  object.close();
  lines_ += '\n';
  return write_block(PageBlock::Kind::base);
}

Status PageWriter::add_mark(const Mark& mark) {
  JsonObject object(lines_);
  object.number("mark_ms", mark.time_ms).number("asked_ms", mark.asked_ms).number("read_ms", mark.read_ms);
  if (mark.users_ms != 0) object.number("users_ms", mark.users_ms);
  if (!mark.users.empty()) object.text("users", base64(mark.users));
  if (!mark.topology.empty()) object.text("topology", mark.topology);
  add_numbers(object, "notifications", mark.notifications);
  object.text("token", region::token_text(mark.token)).close();
  lines_ += '\n';
  return write_block(PageBlock::Kind::mark, mark);
}

Result<std::string> PageWriter::finish() {
  if (!lines_.empty())
    if (Status written = write_block(PageBlock::Kind::changes); !written) return written.error();
  if (Status stored = parts_.flush(); !stored) return stored.error();
  return std::to_string(link_);
}

Status PageWriter::write_block(PageBlock::Kind kind, const Mark& mark) {
  Bytes frame(ZSTD_compressBound(lines_.size()), '\0');
  const size_t bytes = ZSTD_compress(frame.data(), frame.size(), lines_.data(), lines_.size(), 1);
  if (ZSTD_isError(bytes) != 0)
    return {Errc::io, std::string("cannot compress: ") + ZSTD_getErrorName(bytes)};
  frame.resize(bytes);
  if (stream_ && !is_readable_kind(kind))
    frame = stream_->encrypt(
        frame, context_of_block(kind, parts_.size() + kBlockHeadBytes, mark.time_ms, mark.asked_ms));
  lines_.clear();
  Bytes block(kBlockMagic);
  block += static_cast<char>(kind);
  append_big_endian(block, frame.size(), 4);
  for (const uint64_t number : {crdt::hash_of({}, frame).low, mark.time_ms, mark.asked_ms})
    append_big_endian(block, number);
  link_ = next_link(link_, block);
  append_big_endian(block, link_);
  return parts_.append(block += frame, mark.time_ms <= mark.asked_ms + kRestoreLagMsMax ? mark.time_ms : 0);
}

Result<PageReader> PageReader::open(const std::string& path, const Keyring* keys) {
  if (number_in(file_name_of(path), kPageSuffix)) {
    const auto stored = StoredPages::find(path);
    if (!stored) return stored.error();
    PageReader reader(stored->open(), keys);
    reader.named_bytes_ = stored->named_bytes;
    reader.has_lost_much_ = stored->has_lost_much();
    return reader;
  }
  auto file = File::open(path);
  if (!file) return file.error();
  return PageReader(std::move(*file), keys);
}

Error PageReader::damage(uint64_t offset, const std::string& reason) const {
  return {Errc::corrupt, file_.name() + " is damaged at byte " + std::to_string(offset) + ": " + reason};
}

std::optional<std::string> PageReader::tear() const {
  if (offset_ < named_bytes_)
    return file_.name() + " has a missing or damaged part at byte " + std::to_string(offset_) +
           "; only the pages before it can be restored";
  if (offset_ == file_.size()) return std::nullopt;
  return file_.name() + " ends with a torn page at byte " + std::to_string(offset_) +
         ", as a crash or a full disk leaves it; only the pages before it can be restored";
}

Status PageReader::walk(const std::function<Status(const PageBlock&)>& visit, uint64_t last_offset) {
  while (offset_ < last_offset) {
    const auto found = next();
    if (!found) return found.error();
    const std::optional<PageBlock>& block = *found;
    if (!block && has_lost_much_) return damage(offset_, "a part is missing or truncated");
    if (!block) break;
    if (Status visited = visit(*block); !visited) return visited;
  }
  return ok();
}

Result<std::optional<PageBlock>> PageReader::next() {
  const std::optional<PageBlock> none;
  if (file_.size() - offset_ < kBlockHeadBytes) return none;
  Bytes bytes;
  if (Status got = file_.read(offset_, kBlockHeadBytes, bytes); !got) return got.error();
  const BytesView head = BytesView(bytes).substr(0, kBlockHeadBytes - kLinkBytes);
  const uint64_t link = next_link(link_, head);
  if (link != read_big_endian(BytesView(bytes).substr(head.size()))) {
    if (Status is_last = check_that_no_block_follows(); !is_last) return is_last.error();
    return none;
  }
  const PageBlock block = parse_block_head(head, offset_);
  const uint64_t end = block.offset + block.bytes;
  if (end > file_.size()) return none;
  // A power failure can leave the last block with its full length and without its content.
  if (end == file_.size())
    if (const auto content = content_of(block); !content && content.error().code == Errc::corrupt)
      return none;
  if (offset_ == 0)
    if (Status parsed = read_header(block); !parsed) return parsed.error();
  offset_ = end;
  link_ = link;
  return std::optional(block);
}

Status PageReader::check_that_no_block_follows() const {
  if (const uint64_t left = file_.size() - offset_; left <= kBlockBytesMax) {
    Bytes rest;
    if (Status got = file_.read(offset_, left, rest); !got) return got;
    if (rest.find(kBlockMagic, 1) == Bytes::npos) return ok();
  }
  return damage(offset_, "the head of a block does not match its checksum");
}

Status PageReader::read_header(const PageBlock& block) {
  const auto line = lines_of(block);
  if (!line) return line.error();
  auto header = parse_header(*line);
  if (!header) return {header.error().code, file_.name() + ": " + header.error().message};
  if (header->partitions == 0 || header->partitions > kPagePartitionsMax)
    return damage(0, "its header lacks the number of partitions");
  header_ = std::move(*header);
  if (!header_.is_encrypted() || keys_ == nullptr) return ok();
  const auto stream = CipherStream::open(file_.name(), header_.seal, *keys_);
  if (!stream) return stream.error();
  stream_.emplace(*stream).bind_to(*line);
  return ok();
}

Result<Bytes> PageReader::content_of(const PageBlock& block) const {
  if (block.bytes > kBlockBytesMax) return damage(block.offset, "a block is too large");
  Bytes frame;
  if (Status got = file_.read(block.offset, block.bytes, frame); !got) return got.error();
  if (crdt::hash_of({}, frame).low != block.checksum)
    return damage(block.offset, "a block does not match its checksum");
  return frame;
}

Status PageReader::check_checksum(const PageBlock& block) const {
  const auto content = content_of(block);
  return content ? ok() : content.error();
}

Status PageReader::read_all(const std::function<Status(const PageRecord&)>& visit) {
  return walk([&](const PageBlock& block) { return read(block, visit); });
}

Result<Bytes> PageReader::lines_of(const PageBlock& block) {
  auto content = content_of(block);
  if (!content) return content;
  Bytes& frame = *content;
  if (header_.is_encrypted() && !is_readable_kind(block.kind)) {
    if (!stream_) return Bytes();
    auto message =
        stream_->decrypt(frame, context_of_block(block.kind, block.offset, block.time_ms, block.asked_ms));
    if (!message) return damage(block.offset, "the file was changed after its encryption");
    frame = std::move(*message);
  }
  const uint64_t size = ZSTD_getFrameContentSize(frame.data(), frame.size());
  Bytes lines(size <= kBlockBytesMax ? size : 0, '\0');
  if (ZSTD_decompress(lines.data(), lines.size(), frame.data(), frame.size()) != lines.size() ||
      !lines.ends_with('\n'))
    return damage(block.offset, "a block cannot be decompressed");
  return lines;
}

Status PageReader::read(const PageBlock& block, const std::function<Status(const PageRecord&)>& visit) {
  if (block.kind == PageBlock::Kind::header) return ok();
  const auto lines = lines_of(block);
  if (!lines) return lines.error();
  for (BytesView rest = *lines; !rest.empty();) {
    const size_t end = rest.find('\n');
    const std::optional<PageRecord> record = parse_page_record(rest.substr(0, end), header_.partitions);
    if (!record) return damage(block.offset, "a block has an unknown line");
    if (header_.is_encrypted() && is_readable_kind(block.kind) && record->kind != PageRecord::Kind::base)
      return damage(block.offset, "a block has a line that should be encrypted");
    if (Status visited = visit(*record); !visited) return visited;
    rest.remove_prefix(end + 1);
  }
  return ok();
}

}  // namespace atolldb::tools::backup

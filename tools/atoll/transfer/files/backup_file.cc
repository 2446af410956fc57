#include "tools/atoll/transfer/files/backup_file.h"

#include <zstd.h>

#include <algorithm>
#include <utility>

#include "tools/atoll/transfer/files/line_parser.h"
#include "tools/atoll/transfer/files/segments.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kReadBytes = 64u << 10, kHeaderReadBytes = 2u << 10;
// A header holds the topology file, the cursors and the users, each of a few MiB at most.
constexpr size_t kHeaderBytesMax = 16u << 20;
constexpr BytesView kZstdMagic = "\x28\xb5\x2f\xfd";

}  // namespace

Result<Envelope> BackupFile::read_envelope(const std::string& path) {
  auto file = open_unchecked(path);
  if (!file) return file.error();
  return std::move(file->envelope_);
}

Result<BackupFile> BackupFile::open(const std::string& path) { return load(File::open(path), true); }

Result<BackupFile> BackupFile::load(Result<File> opened, bool check) {
  if (!opened) return opened.error();
  BackupFile file(std::move(*opened));
  Status status = file.read_end();
  if (status && check) status = file.check_checksum();
  if (status) status = file.read_header();
  if (!status) return status.error();
  return file;
}

Error BackupFile::damage(const std::string& reason) const {
  return {Errc::corrupt, name() + " is damaged: " + reason};
}

Status BackupFile::read_end() {
  const uint64_t size = envelope_.file_bytes = file_.size();
  const size_t tail_bytes = std::min<uint64_t>(size, kEndFrameBytesMax);
  Bytes bytes;
  if (Status read = file_.read(size - tail_bytes, tail_bytes, bytes); !read) return read;
  if (auto end = parse_end_frame(bytes)) {
    envelope_.summary = std::move(end->summary);
    claims_ = std::move(end->claims);
    const Summary& summary = envelope_.summary;
    lines_end_ = size - end->bytes - summary.index_bytes;
    if (summary.index_bytes > size - end->bytes || summary.header_bytes > lines_end_)
      return {Errc::corrupt, name() + " is truncated or damaged: it is shorter than its end line claims"};
    return ok();
  }
  if (Status read = file_.read(0, std::min<uint64_t>(size, kZstdMagic.size()), bytes); !read) return read;
  if (size == 0) return {Errc::corrupt, name() + " is empty, expected a backup"};
  if (!kZstdMagic.starts_with(bytes))
    return {Errc::corrupt, name() +
                               " is not a backup: found no zstd data, expected a file as `atoll backup` " +
                               "wrote it; `atoll import` reads plain JSON lines"};
  return {Errc::corrupt, name() + " is truncated or damaged: found no end line with a checksum at its end"};
}

Status BackupFile::check_checksum() const {
  Sha256 checksum;
  Bytes chunk;
  const uint64_t checked = file_.size() - kUncheckedBytes;
  for (uint64_t offset = 0; offset < checked; offset += chunk.size()) {
    if (Status read = file_.read(offset, std::min<uint64_t>(checked - offset, kReadBytes), chunk); !read)
      return read;
    checksum.add(chunk);
  }
  if (checksum.finish() == envelope_.summary.sha256) return ok();
  return damage("its content does not match its SHA-256 checksum");
}

Status BackupFile::read_header() {
  LineCursor cursor(*this);
  const auto line = cursor.take();
  if (!line) return line.error();
  auto header = parse_header(*line);
  if (!header && header.error().code == Errc::version)
    return {Errc::version, name() + ": " + header.error().message};
  if (!header) return damage(header.error().message);
  if (stream_) header->seal = std::move(envelope_.header.seal);
  envelope_.header = std::move(*header);
  return ok();
}

Status BackupFile::unlock(const Keyring& keys) {
  if (!is_locked()) return ok();
  auto stream = CipherStream::open(name(), envelope_.header.seal, keys);
  if (!stream) return stream.error();
  LineCursor cursor(*this);
  const auto readable_header = cursor.take();
  if (!readable_header) return readable_header.error();
  stream->bind_to(*readable_header);
  stream_ = *stream;
  return read_header();
}

Result<Bytes> BackupFile::read_index() const {
  Bytes index;
  if (Status read = file_.read(lines_end_, envelope_.summary.index_bytes, index); !read) return read.error();
  if (!envelope_.header.is_encrypted()) index.erase(0, kIndexHeadBytes);
  return index;
}

LineCursor::LineCursor(const BackupFile& file)
    : file_(&file), context_(ZSTD_createDCtx(), ZSTD_freeDCtx), stream_(file.stream_) {
  // Without the key, only the readable header of an encrypted file is in reach.
  const uint64_t header_bytes = file.envelope_.summary.header_bytes;
  file_offset_ = stream_ ? header_bytes : 0;
  file_end_ = stream_ || header_bytes == 0 ? file.lines_end_ : header_bytes;
  ensure(
      context_ && ZSTD_isError(ZSTD_DCtx_setParameter(context_.get(), ZSTD_d_windowLogMax, kWindowLog)) == 0,
      "zstd can decompress");
}

Error LineCursor::damage_in_line(const std::string& reason) const {
  return file_->damage("line " + std::to_string(lines_taken_ + 1) + ": " + reason);
}

Status LineCursor::read_input() {
  const size_t bytes_max = stream_             ? kMessageBytes + CipherStream::kBytesAddedToMessage
                           : lines_taken_ == 0 ? kHeaderReadBytes
                                               : kReadBytes;
  const size_t bytes = std::min<uint64_t>(file_end_ - file_offset_, bytes_max);
  if (Status read = file_->file_.read(file_offset_, bytes, input_); !read) return read;
  file_offset_ += bytes;
  input_used_ = 0;
  if (!stream_ || bytes == 0) return ok();
  auto message = stream_->decrypt(input_, file_offset_ == file_end_ ? file_->claims_ : "");
  if (!message)
    return file_->damage("it was changed after its encryption, which shows at byte " +
                         std::to_string(file_offset_ - bytes));
  input_ = std::move(*message);
  return ok();
}

Status LineCursor::decompress() {
  if (input_used_ == input_.size()) {
    drained_ = file_offset_ == file_end_ && frame_ended_;
    if (drained_) return ok();
    if (Status read = read_input(); !read) return read;
  }
  // Assigning a new buffer gives back the memory that a large line has needed.
  if (buffer_used_ > 0) Bytes(buffer_, std::exchange(buffer_used_, 0)).swap(buffer_);
  const size_t before = buffer_.size();
  buffer_.resize(before + kReadBytes);
  ZSTD_inBuffer in{input_.data(), input_.size(), input_used_};
  ZSTD_outBuffer out{buffer_.data(), buffer_.size(), before};
  const size_t result = ZSTD_decompressStream(context_.get(), &out, &in);
  if (ZSTD_isError(result) != 0)
    return file_->damage(std::string("it cannot be decompressed: ") + ZSTD_getErrorName(result));
  buffer_.resize(out.pos);
  input_used_ = in.pos;
  frame_ended_ = result == 0;
  if (input_.empty() && out.pos == before && !frame_ended_)
    return file_->damage("its zstd data is truncated");
  return ok();
}

Result<BytesView> LineCursor::peek(size_t wanted) {
  for (size_t searched = 0;;) {
    const BytesView rest = BytesView(buffer_).substr(buffer_used_);
    if (const size_t end = rest.find('\n', searched); end != BytesView::npos) return rest.substr(0, end + 1);
    if (rest.size() >= wanted || drained_) return rest;
    searched = rest.size();
    if (Status status = decompress(); !status) return status.error();
  }
}

Result<BytesView> LineCursor::take() {
  const bool is_header = lines_taken_ == 0;
  const uint64_t claimed = file_->envelope_.summary.bytes, left = claimed - bytes_taken_;
  const size_t bytes_max = is_header ? kHeaderBytesMax : std::min<uint64_t>(left, kLineBytesMax);
  auto line = peek(bytes_max + 1);
  if (!line) return line;
  if (line->size() > bytes_max && !is_header && bytes_max == left)
    return file_->damage("it decompresses to more than the " + std::to_string(claimed) +
                         " bytes that its end line claims");
  if (line->size() > bytes_max)
    return damage_in_line("found more than " + std::to_string(bytes_max) + " bytes in one line");
  if (!line->ends_with('\n')) return damage_in_line("the line is incomplete");
  buffer_used_ += line->size();
  bytes_taken_ += is_header ? 0 : line->size();
  ++lines_taken_;
  return line->substr(0, line->size() - 1);
}

Status LineCursor::advance() {
  ensure(!file_->is_locked(), "a file is unlocked before its keys are read");
  if (lines_taken_ == 0)
    if (const auto header = take(); !header) return header.error();
  const auto text = peek(kHeadBytesMax);
  if (!text) return text.error();
  const uint64_t claimed = file_->envelope_.summary.bytes;
  at_end_ = text->empty();
  if (at_end_ && bytes_taken_ != claimed)
    return file_->damage("it decompresses to " + std::to_string(bytes_taken_) +
                         " bytes, but its end line claims " + std::to_string(claimed));
  if (at_end_) return ok();
  if (text->size() > claimed - bytes_taken_) return take().error();
  auto head = parse_head(text->substr(0, kHeadBytesMax));
  if (!head) return damage_in_line(head.error().message);
  Place place{head->piece.hash, std::move(head->piece.key)};
  if (lines_taken_ > 1 && (place < place_ || (place == place_ && (is_deletion_ || head->deleted))))
    return damage_in_line("the key " + key_text(place.key) + " is out of order");
  if (head->deleted && file_->envelope_.header.is_full())
    return damage_in_line("found a deletion, expected none in a full backup");
  is_patch_ = head->patch.has_value();
  if (is_patch_ && !file_->envelope_.header.from_feed)
    return damage_in_line("found a patch, expected none in format 1");
  if (file_->envelope_.header.names_kept_keys()) {
    const BytesView whole = text->ends_with('\n') ? text->substr(0, text->size() - 1) : BytesView();
    ends_kept_range_ = whole.ends_with(kKeptRangeEnds);
    is_kept_ = ends_kept_range_ || whole.ends_with(kKeptKeyEnds);
  }
  place_ = std::move(place);
  is_deletion_ = head->deleted;
  return ok();
}

Result<Line> LineCursor::read() {
  const auto text = take();
  if (!text) return text.error();
  auto line = parse(*text);
  if (!line) return line;
  if (Status moved = advance(); !moved) return moved.error();
  if (line->more == (!at_end_ && place_.key == line->piece.key)) return line;
  return file_->damage(line->more ? "the last line of a key has \"more\""
                                  : "the key " + key_text(line->piece.key) + " appears twice");
}

Result<Line> LineCursor::parse(BytesView text) const {
  if (is_kept_) return Line{.piece = {.key = place_.key, .hash = place_.hash}};
  auto line = parse_line(text);
  const auto damage = [this](const std::string& reason) {
    return file_->damage("line " + std::to_string(lines_taken_) + ": " + reason);
  };
  if (!line) return damage(line.error().message);
  if (line->piece.key != place_.key || line->deleted != is_deletion_ || line->patch.has_value() != is_patch_)
    return damage("found its names in another order than the format requires");
  return line;
}

}  // namespace atolldb::tools::backup

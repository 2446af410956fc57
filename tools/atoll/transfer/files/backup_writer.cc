#include "tools/atoll/transfer/files/backup_writer.h"

#include <zstd.h>

#include <utility>

#include "tools/atoll/transfer/files/json_writer.h"
#include "tools/atoll/transfer/files/line_parser.h"

namespace atolldb::tools::backup {
namespace {

// Keys come in the order of their hashes, so a higher level finds few further matches.
constexpr int kCompressionLevel = 1;
constexpr size_t kCompressAfterBytes = 128u << 10;

}  // namespace

BackupWriter::BackupWriter(File& out, Header header, const std::string& topology, const Chain* parent,
                           const std::string& spool_folder, Encryption encryption)
    : out_(out), context_(ZSTD_createCCtx(), ZSTD_freeCCtx), held_(spool_folder) {
  for (const auto& [parameter, value] :
       {std::pair(ZSTD_c_compressionLevel, kCompressionLevel), std::pair(ZSTD_c_windowLog, kWindowLog),
        std::pair(ZSTD_c_checksumFlag, 1)})
    ensure(context_ && ZSTD_isError(ZSTD_CCtx_setParameter(context_.get(), parameter, value)) == 0,
           "zstd can compress");
  const bool is_encrypted = !encryption.recipients.empty();
  const bool has_index = !header.from_feed && (is_encrypted || !encryption.index_secret.empty());
  if (parent != nullptr) {
    if (!has_index) parent_ = std::make_unique<ChainCursor>(*parent);
    header.parent = parent->newest().envelope().summary.sha256;
  }
  header.seal = {};
  header.is_segmented = has_index && !is_encrypted && parent != nullptr;
  header_line_ = header_line(header, topology) + '\n';
  envelope_.header = std::move(header);
  if (is_encrypted) begin_encryption(encryption.recipients);
  if (has_index)
    segments_ = std::make_unique<SegmentFilter>(encryption.index_secret, std::move(encryption.parent_index),
                                                spool_folder, [this](BytesView text) { return write(text); });
}

void BackupWriter::begin_encryption(const Recipients& recipients) {
  CipherStream& stream = stream_.emplace(CipherStream::create(recipients, envelope_.header.seal));
  std::string line = header_line(envelope_.header, {});
  stream.bind_to(line);
  line += '\n';
  readable_header_.resize(ZSTD_compressBound(line.size()));
  const size_t bytes = ZSTD_compress2(context_.get(), readable_header_.data(), readable_header_.size(),
                                      line.data(), line.size());
  ensure(ZSTD_isError(bytes) == 0, "zstd can compress");
  readable_header_.resize(bytes);
  envelope_.summary.header_bytes = bytes;
}

Status BackupWriter::add(const Line& line) {
  text_.clear();
  append_line(text_, line, LineForm::backup);
  return add_text(line, text_);
}

// Quotes within keys and values are escaped, so these names occur only as names.
Status BackupWriter::add_key(ChainCursor& cursor) {
  if (cursor.is_patched()) return cursor.visit_key([this](Line&& line) { return add(line); });
  for (bool more = true; more;) {
    const auto next = cursor.next_line();
    if (!next) return next.error();
    const BytesView text = next->value_or(BytesView());
    const bool is_plain = !text.empty() && !text.contains(R"("more":)") && !text.contains(R"("state":)");
    const Result<Line> line = is_plain
                                  ? Line{.piece = {.key = cursor.place()->key, .hash = cursor.place()->hash}}
                                  : parse_line(text);
    if (!line) return line.error();
    if (Status added = add_text(*line, text); !added) return added;
    more = line->more;
  }
  return ok();
}

// `line` needs no items.
Status BackupWriter::add_text(const Line& line, BytesView text) {
  if (!within_key_)
    if (Status begun = begin_key(line); !begun) return begun;
  within_key_ = line.more;
  counter_.add(line);
  if (segments_) return segments_->add(line, text);
  return unchanged_ ? compare(text) : write(text);
}

Status BackupWriter::begin_key(const Line& line) {
  Place place{line.piece.hash, line.piece.key};
  if (place_ >= place)
    return {Errc::corrupt, "the cluster has returned the key " + key_text(place.key) + " out of order"};
  if (Status deleted = delete_keys_before(&place); !deleted) return deleted;
  unchanged_ = parent_ && parent_->place() != nullptr && *parent_->place() == place;
  place_ = std::move(place);
  parent_must_move_ = unchanged_;
  if (!unchanged_) ++(line.deleted ? envelope_.summary.deleted : envelope_.summary.changed);
  return ok();
}

Status BackupWriter::delete_keys_before(const Place* place) {
  for (; parent_; parent_must_move_ = true) {
    if (std::exchange(parent_must_move_, false))
      if (Status moved = parent_->next_key(); !moved) return moved;
    const Place* const old = parent_->place();
    if (old == nullptr || (place != nullptr && *old >= *place)) break;
    std::string deletion;
    append_line(deletion, {.piece = {.key = old->key, .hash = old->hash}, .deleted = true}, LineForm::backup);
    ++envelope_.summary.deleted;
    if (Status written = write(deletion); !written) return written;
  }
  return ok();
}

// Equal lines agree on `more`, so both versions of the key end with the same line. A patch equals no line of
// a dump, so a patched key is written again.
Status BackupWriter::compare(BytesView text) {
  const auto old = parent_->next_line();
  if (!old) return old.error();
  if (*old == text) {
    if (within_key_) return held_.add(text);
    held_.clear();
    return ok();
  }
  unchanged_ = false;
  ++envelope_.summary.changed;
  if (Status written = held_.drain([this](BytesView held) { return write(held); }); !written) return written;
  return write(text);
}

Status BackupWriter::write(BytesView text) {
  plain_.append(text) += '\n';
  envelope_.summary.bytes += text.size() + 1;
  return plain_.size() < kCompressAfterBytes ? ok() : compress_lines(false);
}

Status BackupWriter::compress(BytesView plain, Ends ends) {
  const ZSTD_EndDirective directive = ends == Ends::frame   ? ZSTD_e_end
                                      : ends == Ends::block ? ZSTD_e_flush
                                                            : ZSTD_e_continue;
  compressed_.resize(ZSTD_CStreamOutSize());
  ZSTD_inBuffer in{plain.data(), plain.size(), 0};
  for (bool done = false; !done;) {
    ZSTD_outBuffer out{compressed_.data(), compressed_.size(), 0};
    const size_t left = ZSTD_compressStream2(context_.get(), &out, &in, directive);
    if (ZSTD_isError(left) != 0)
      return {Errc::io, std::string("cannot compress: ") + ZSTD_getErrorName(left)};
    done = ends == Ends::nothing ? in.pos == in.size : left == 0;
    if (Status written = encrypt_and_emit({compressed_.data(), out.pos}, ends == Ends::frame && done);
        !written)
      return written;
  }
  return ok();
}

// The header has its own block, so that a reader of the header downloads no keys.
Status BackupWriter::compress_lines(bool is_last) {
  Status status = header_line_.empty() ? ok() : compress(std::exchange(header_line_, {}), Ends::block);
  if (status) status = compress(plain_, is_last ? Ends::frame : Ends::nothing);
  out_.start_write_back();
  plain_.clear();
  return status;
}

// The head of a skippable frame is a magic number and the size (RFC 8878, 3.1.2).
Bytes BackupWriter::index_part() const {
  const Bytes& index = segments_->index();
  if (stream_) return index;
  Bytes head("\x5b\x2a\x4d\x18");
  for (int shift = 0; shift < 32; shift += 8) head += static_cast<char>(index.size() >> shift);
  return head + index;
}

Status BackupWriter::encrypt_and_emit(BytesView compressed, bool is_last) {
  if (!stream_) return emit(compressed);
  Bytes out = std::exchange(readable_header_, {});
  BytesView rest = unencrypted_.append(compressed);
  for (; rest.size() > kMessageBytes; rest.remove_prefix(kMessageBytes))
    out += stream_->encrypt(rest.substr(0, kMessageBytes), {});
  if (is_last) out += stream_->encrypt(rest, claims_of(envelope_.summary));
  unencrypted_.erase(0, unencrypted_.size() - rest.size());
  return emit(out);
}

Status BackupWriter::emit(BytesView bytes) {
  checksum_.add(bytes);
  return out_.write(bytes);
}

Result<Envelope> BackupWriter::finish(uint64_t ended_ms, Bytes token, uint64_t read_ms) {
  ensure(!within_key_, "the last line of a key has no `more`");
  if (!envelope_.header.from_feed) envelope_.summary.keys = counter_.keys();
  envelope_.summary.read_ms = read_ms;
  envelope_.summary.ended_ms = ended_ms;
  envelope_.summary.token = std::move(token);
  Status status = segments_ ? segments_->finish() : delete_keys_before(nullptr);
  const Bytes index = segments_ ? index_part() : Bytes();
  envelope_.summary.index_bytes = index.size();
  if (segments_) envelope_.summary.changed = segments_->written_keys();
  if (status) status = compress_lines(true);
  if (status) status = emit(index);
  if (status) status = out_.write(end_frame(envelope_.summary, checksum_));
  if (status) status = out_.sync();
  if (!status) return status.error();
  envelope_.file_bytes = out_.size();
  return envelope_;
}

Result<Bytes> compress_block(BytesView block) {
  Bytes frame(ZSTD_compressBound(block.size()), '\0');
  const size_t bytes =
      ZSTD_compress(frame.data(), frame.size(), block.data(), block.size(), kCompressionLevel);
  if (ZSTD_isError(bytes) != 0)
    return {Errc::io, std::string("cannot compress: ") + ZSTD_getErrorName(bytes)};
  frame.resize(bytes);
  return frame;
}

bool decompress_block(BytesView frame, size_t bytes, Bytes& block) {
  block.resize(bytes);
  return ZSTD_decompress(block.data(), bytes, frame.data(), frame.size()) == bytes;
}

}  // namespace atolldb::tools::backup

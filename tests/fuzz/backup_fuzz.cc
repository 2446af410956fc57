// A backup, a file of changes or an import file is either read, or refused with a message that names the
// file. The first byte chooses the kind. Two kinds are plain lines, which the target compresses and gives
// their checksums.

#include <sodium.h>
#include <sys/mman.h>
#include <unistd.h>
#include <zstd.h>

#include "crdt/base/big_endian.h"
#include "crdt/encoding/digest.h"
#include "tests/fuzz/input.h"
#include "tools/atoll/transfer/files/backup_file.h"
#include "tools/atoll/transfer/files/import_file.h"
#include "tools/atoll/transfer/files/json_writer.h"
#include "tools/atoll/transfer/files/line_parser.h"
#include "tools/atoll/transfer/files/page_file.h"

namespace atolldb::tools::backup {
namespace {

// The encrypted files of the corpus belong to the secret key whose bytes are all zero.
const Keyring& corpus_keys() {
  static const Keyring keys = [] {
    start_sodium();
    BackupSecretKey key;
    crypto_scalarmult_base(key.public_key.bytes.data(), key.bytes.data());
    return Keyring{key};
  }();
  return keys;
}

Bytes compressed(BytesView lines) {
  Bytes frame(ZSTD_compressBound(lines.size()), '\0');
  frame.resize(ZSTD_compress(frame.data(), frame.size(), lines.data(), lines.size(), 1));
  return frame;
}

Bytes backup_of(BytesView lines) {
  const Bytes frame = compressed(lines);
  Summary summary;
  summary.bytes = lines.size() - (lines.find('\n') + 1);
  Sha256 checksum;
  checksum.add(frame);
  return frame + end_frame(summary, checksum);
}

// Makes a block of each line (docs/internals/formats/backup.md).
Bytes pages_of(fuzz::Input& input) {
  Bytes file, link(8, '\0');
  while (!input.at_end()) {
    const Bytes frame = compressed(Bytes(input.until('\n')) + '\n');
    Bytes head("\x5a\x2a\x4d\x18\x25\x00\x00\x00", 8);
    head += static_cast<char>(file.empty() ? PageBlock::Kind::header : PageBlock::Kind::changes);
    append_big_endian(head, frame.size(), 4);
    append_big_endian(head, crdt::hash_of({}, frame).low);
    head.append(16, '\0');
    const uint64_t next = crdt::hash_of(link, head).low;
    link.clear();
    append_big_endian(link, next);
    file.append(head).append(link).append(frame);
  }
  return file;
}

// An export writes the lines that it has read from a backup.
void export_line(const Result<Line>& line) {
  std::string text;
  if (line) append_line(text, *line, LineForm::exported);
}

Status read_backup(const std::string& path) {
  (void)BackupFile::open(path);
  auto file = BackupFile::adopt(*File::open(path));  // This skips the checksum.
  if (!file) return file.error();
  if (const auto index = file->read_index(); !index) return index.error();
  if (Status unlocked = file->unlock(corpus_keys()); !unlocked) return unlocked;
  LineCursor cursor(*file);
  if (Status moved = cursor.advance(); !moved) return moved;
  while (!cursor.at_end()) {
    const auto line = cursor.read();
    if (!line) return line.error();
    export_line(line);
  }
  return ok();
}

Status read_pages(const std::string& path) {
  auto reader = PageReader::open(path, &corpus_keys());
  const auto visit = [&reader](const PageRecord& record) {
    fuzz::check(record.partition < reader->header().partitions, "a record's partition exists");
    if (record.kind == PageRecord::Kind::change) export_line(parse_line(record.line));
    return ok();
  };
  return reader->walk([&](const PageBlock& block) { return reader->read(block, visit); });
}

Status read_import(const std::string& path) {
  return walk_import_file(*File::open(path), [](const Line&) { return ok(); });
}

void read_as_file(BytesView content, Status (*parse)(const std::string&)) {
  const Descriptor file(::memfd_create("backup", 0));
  fuzz::check(::write(file.get(), content.data(), content.size()) == std::ssize(content),
              "the input is stored");
  const std::string path = "/proc/self/fd/" + std::to_string(file.get());
  const Status status = parse(path);
  fuzz::check(status || status.error().message.find(path) != std::string::npos, "a refusal names the file");
}

}  // namespace
}  // namespace atolldb::tools::backup

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace atolldb::tools::backup;
  atolldb::fuzz::Input input(data, size);
  const size_t kind = input.below(5);
  if (kind == 0) read_as_file(input.rest(), read_backup);
  if (kind == 1) read_as_file(backup_of(input.rest()), read_backup);
  if (kind == 2) read_as_file(input.rest(), read_pages);
  if (kind == 3) read_as_file(pages_of(input), read_pages);
  if (kind == 4) read_as_file(input.rest(), read_import);
  return 0;
}

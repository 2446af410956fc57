// Any bytes as an RDB file, or as a reply to DUMP, are either read or refused with a message. Every piece
// that the reader yields is within Atoll's limits, and the pieces of a key end properly.

#include "crdt/base/score.h"
#include "region/rdb/output.h"
#include "region/rdb/payload_reader.h"
#include "region/rdb/rdb_file.h"
#include "tests/fuzz/input.h"

namespace {

using namespace atolldb;
using namespace atolldb::rdb;
using fuzz::check;

// Short inputs can exceed this limit on values.
constexpr Limits kLimits{.now_ms = 1'800'000'000'000, .value_bytes_max = 300};

void check_piece(const crdt::Piece& piece) {
  using Kind = crdt::Piece::Kind;
  check(piece.key.size() <= kKeyBytesMax && piece.key.database() < kDatabases, "a key is one that Atoll has");
  check(!piece.items.empty() && piece.items.size() <= (piece.kind == Kind::string ? 1 : crdt::kPieceItemsMax),
        "a piece has as many items as a put-back takes");
  for (const crdt::PieceItem& item : piece.items) {
    check(item.name.size() <= kElementBytesMax, "a name is within the limit");
    check(item.values.size() == (piece.kind == Kind::set ? 0 : 1), "all items but members have one value");
    for (const crdt::PieceValue& value : item.values) {
      check(value.value.size() <= kLimits.value_bytes_max, "a value is within the limit");
      check(piece.kind != Kind::zset || parse_score(value.value).has_value(), "a score is a number");
    }
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const BytesView bytes(reinterpret_cast<const char*>(data), size);
  bool is_within_key = false;
  size_t pieces = 0;
  const PieceVisitor take = [&](crdt::Piece&& piece, bool more) {
    check_piece(piece);
    is_within_key = more;
    ++pieces;
    return ok();
  };
  if (!begins_as_rdb(bytes)) {
    const auto unfit = read_dump(bytes, {0, "key"}, kLimits, take);
    check(unfit && !*unfit ? !is_within_key : pieces == 0, "a reply to DUMP yields a whole key or nothing");
    Bytes payload(bytes.substr(0, size - std::min(size, sizeof(uint64_t))));
    append_little_endian(payload, extend_crc64(0, payload));
    const PieceVisitor ignore = [](crdt::Piece&&, bool) { return ok(); };
    Status status = ok();
    read_untrusted(payload, 1, ignore, status).finish();
    check(!status || unfit.has_value(), "RESTORE accepts nothing that an import finds damaged");
    return 0;
  }
  Input in(size, [bytes](uint64_t offset, size_t count, Bytes& out) {
    check(offset + count <= bytes.size(), "nothing is read beyond the end");
    out = bytes.substr(offset, count);
    return ok();
  });
  const RdbVisitor visitor{.wants =
                               [&](const Entry& entry) {
                                 check(!is_within_key, "a key ends before the next one begins");
                                 return !entry.name.starts_with('-');
                               },
                           .piece = take,
                           .unfit = [&](const Entry*, const Unfit&) { is_within_key = false; }};
  const auto facts = walk_rdb(in, kLimits, visitor);
  check(facts ? in.left() == 0 && !is_within_key : !facts.error().message.empty(),
        "a file is read to its end, or refused with a message");
  return 0;
}

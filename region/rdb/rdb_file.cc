#include "region/rdb/rdb_file.h"

#include <algorithm>
#include <bitset>
#include <utility>

#include "crdt/base/printable.h"
#include "crdt/base/slots.h"
#include "region/rdb/codes.h"
#include "region/rdb/foreign.h"
#include "region/rdb/repeats.h"
#include "region/rdb/value.h"

namespace atolldb::rdb {
namespace {

constexpr BytesView kRedisMagic = "REDIS", kValkeyMagic = "VALKEY";
constexpr size_t kHeaderBytes = 9;
constexpr int kFirstVersionWithChecksum = 5, kLatestRedisVersion = 14, kLatestValkeyVersion = 80;
// `redis-cli --rdb -` cannot cut off the hexadecimal mark with which a server ends the transfer.
constexpr uint64_t kTransferMarkBytes = 40;
constexpr uint64_t kTextBytesMax = 1u << 20, kShownLineBytesMax = 80;

constexpr const char* kAofAdvice =
    "start redis-server with the append-only files, and import from that server, or from the file that its "
    "SAVE command writes";

bool is_digits(BytesView text, BytesView digits = "0123456789") {
  return !text.empty() && text.find_first_not_of(digits) == BytesView::npos;
}

bool begins_as_aof(BytesView head) {
  return (head.starts_with('*') && is_digits(head.substr(1, 1))) || head.starts_with("#TS:");
}

class RdbWalk {
 public:
  RdbWalk(Input& in, const Limits& limits, const RdbVisitor& visitor)
      : in_(in), limits_(limits), visitor_(visitor) {}

  Result<RdbFacts> run() {
    read_header();
    for (uint8_t code = in_.byte(); in_.is_ok() && Opcode{code} != Opcode::end; code = in_.byte()) read(code);
    read_checksum();
    read_rest();
    if (!in_.is_ok()) return in_.status().error();
    return facts_;
  }

 private:
  void read_header() {
    in_.raw(std::min<uint64_t>(kHeaderBytes, in_.left()), header_);
    dialect_ = header_.starts_with(kValkeyMagic) ? Dialect::valkey : Dialect::redis;
    const size_t magic_bytes = (dialect_ == Dialect::valkey ? kValkeyMagic : kRedisMagic).size();
    if (header_.size() == kHeaderBytes && begins_as_rdb(header_) && is_digits(header_.substr(magic_bytes)))
      version_ = std::stoi(header_.substr(magic_bytes));
    if (version_ > 0) return;
    const std::string found = header_.empty() ? "an empty file" : "\"" + printable(header_) + "\"";
    in_.fail({Errc::invalid, "found " + found + ", expected the header of an RDB file, such as REDIS0011"});
  }

  void read(uint8_t code) {
    if (is_known_type(code, dialect_)) return read_key(code);
    if (code == kKeyMetadataCode && dialect_ == Dialect::redis) return read_key_metadata();
    switch (Opcode{code}) {
      case Opcode::database:
        entry_.database = in_.number();
        return;
      case Opcode::expiry_ms:
        return set_expiry(in_.signed_little_endian(8));
      case Opcode::expiry_seconds:
        return set_expiry(1000 * in_.signed_little_endian(4));
      case Opcode::property:
        return read_property();
      case Opcode::slot_import:
        return read_slot_import();
      case Opcode::slot_sizes:
        facts_.is_cluster_node = true;
        in_.number();
        [[fallthrough]];
      case Opcode::database_sizes:
        in_.number();
        [[fallthrough]];
      case Opcode::idle_time:
      case Opcode::ram_lru:
      case Opcode::slot_number:
        in_.number();
        return;
      case Opcode::frequency:
        return in_.skip(1);
      case Opcode::library:
        return report(Obstacle::functions, first_line());
      case Opcode::early_library:
        return read_early_library();
      case Opcode::module_data:
        return report(Obstacle::module_data, skip_module_value(in_));
      case Opcode::end:
        break;
    }
    fail_for_unknown(code);
  }

  void fail_for_unknown(uint8_t code) {
    const bool is_newer =
        version_ > (dialect_ == Dialect::valkey ? kLatestValkeyVersion : kLatestRedisVersion);
    in_.fail({is_newer ? Errc::version : Errc::corrupt,
              "found the unknown type " + std::to_string(code) + " at byte " +
                  std::to_string(in_.offset() - 1) + ", and cannot tell where its value ends. " +
                  (is_newer ? "The format " + header_ + " is newer than this program"
                            : "The file is damaged, or comes from another kind of server") +
                  ". An import from the running server can skip such keys: atoll import redis://HOST"});
  }

  void set_expiry(int64_t ms) { entry_.until_ms = ms == -1 ? 0 : std::max<int64_t>(1, ms); }

  void read_key(uint8_t type) {
    // A name that is too long to read is too long for Atoll as well.
    if (in_.string(entry_.name, crdt::kValueBytesMax) > crdt::kValueBytesMax)
      entry_.name.assign(kKeyBytesMax + 1, '?');
    else if (in_.is_ok() && keys_.add(entry_.database, entry_.name))
      in_.fail_as_damaged("found the key " + entry_.text() + " twice");
    if (!in_.is_ok()) return;
    const bool is_wanted = visitor_.wants(entry_);
    PieceBuilder builder(in_, entry_, limits_, is_wanted ? visitor_.piece : no_visitor_,
                         [this, scope = in_.offset()](BytesView name) { return items_.add(scope, name); });
    if (has_moving_slots_ && moving_slots_[slot_of(entry_.name)]) builder.reject(Obstacle::moving_slot);
    read_value(in_, type, dialect_, builder).finish();
    const std::optional<Unfit> unfit = builder.finish();
    if (unfit && is_wanted && in_.is_ok()) visitor_.unfit(&entry_, *unfit);
    entry_.until_ms = 0;
  }

  void read_key_metadata() {
    constexpr uint64_t kClassBytes = 4;
    for (uint64_t count = in_.number(); count > 0 && in_.is_ok(); --count) {
      in_.skip(kClassBytes);
      skip_module_fields(in_);
    }
    report(Obstacle::module_data, "metadata of a key");
  }

  // The record names a migration into this node, and its ranges of slots. Until the migration ends, the node
  // hides its keys of these slots, because they may be incomplete or outdated.
  void read_slot_import() {
    facts_.is_cluster_node = has_moving_slots_ = true;
    in_.skip_string();
    for (uint64_t ranges = in_.number(); ranges > 0 && in_.is_ok(); --ranges) {
      const uint64_t first = in_.number(), last = in_.number();
      if (first > last || last >= kSlots)
        return in_.fail_as_damaged("found the slots " + std::to_string(first) + " to " +
                                   std::to_string(last) +
                                   " in a slot migration, expected a range within 0 to 16383");
      moving_slots_ |= ~std::bitset<kSlots>() >> (kSlots - 1 - (last - first)) << first;
    }
  }

  void read_property() {
    const std::string name = first_line(), value = first_line();
    if ((name == "aof-base" || name == "aof-preamble") && value == "1") facts_.is_aof_base = true;
    if (name == "lua") facts_.has_scripts = true;
    if (name == "slot-info") facts_.is_cluster_node = true;
  }

  void read_early_library() {
    const std::string name = first_line();
    in_.skip_string();                         // the engine
    if (in_.number() != 0) in_.skip_string();  // a description
    in_.skip_string();                         // the source
    report(Obstacle::functions, name);
  }

  std::string first_line() {
    Bytes text;
    in_.string(text, kTextBytesMax);
    return printable(utf8_beginning(BytesView(text).substr(0, text.find('\n')), kShownLineBytesMax));
  }

  void report(Obstacle obstacle, std::string detail) const {
    if (in_.is_ok()) visitor_.unfit(nullptr, {obstacle, std::move(detail)});
  }

  // A server with the setting `rdbchecksum no` writes zeros.
  void read_checksum() {
    if (version_ < kFirstVersionWithChecksum) return;
    const uint64_t computed = in_.checksum(), stored = in_.little_endian(8);
    facts_.has_checksum = stored != 0;
    if (facts_.has_checksum && stored != computed)
      in_.fail({Errc::corrupt, "the data is damaged: its checksum does not match its content"});
  }

  void read_rest() {
    const uint64_t bytes = in_.left(), end = in_.offset();
    Bytes rest;
    in_.raw(std::min(bytes, kTransferMarkBytes), rest);
    if (bytes == 0 || (bytes == kTransferMarkBytes && is_digits(rest, "0123456789abcdef"))) return;
    const std::string found = "found " + std::to_string(bytes) +
                              " further bytes after the end of the RDB data at byte " + std::to_string(end);
    in_.fail({Errc::invalid,
              found + (begins_as_aof(rest)
                           ? ", which are the commands of an append-only file: " + std::string(kAofAdvice)
                           : ", expected none; import each RDB file by itself")});
  }

  Input& in_;
  const Limits& limits_;
  const RdbVisitor& visitor_;
  const PieceVisitor no_visitor_;
  Bytes header_;
  Dialect dialect_ = Dialect::redis;
  int version_ = 0;
  Entry entry_;
  Repeats keys_, items_;
  std::bitset<kSlots> moving_slots_;
  bool has_moving_slots_ = false;
  RdbFacts facts_;
};

}  // namespace

bool begins_as_rdb(BytesView head) { return head.starts_with(kRedisMagic) || head.starts_with(kValkeyMagic); }

std::optional<std::string> mistaken_for_rdb(BytesView head) {
  if (begins_as_aof(head) || head.starts_with("file "))
    return std::string("found ") + (head.starts_with("file ") ? "the manifest of " : "") +
           "an append-only file (AOF), expected an RDB file or JSON lines: " + kAofAdvice;
  using Compression = std::pair<BytesView, const char*>;
  for (const auto& [magic, program] :
       {Compression("\x1f\x8b", "gzip"), Compression("BZh", "bzip2"),
        Compression("\xfd\x37\x7a\x58\x5a", "xz"), Compression("\x28\xb5\x2f\xfd", "zstd")})
    if (head.starts_with(magic))
      return std::string("found ") + program +
             " data, expected an RDB file or JSON lines: decompress it, as in `" + program +
             " -dc FILE | atoll import -`" +
             (BytesView(program) == "zstd" ? ". `atoll restore` reads Atoll's own backups" : "");
  return std::nullopt;
}

Result<RdbFacts> walk_rdb(Input& in, const Limits& limits, const RdbVisitor& visitor) {
  return RdbWalk(in, limits, visitor).run();
}

}  // namespace atolldb::rdb

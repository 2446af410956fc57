#include "region/rdb/file_writer.h"

#include <utility>

#include "region/rdb/codes.h"
#include "region/rdb/input.h"
#include "region/rdb/output.h"
#include "region/rdb/payload_writer.h"

namespace atolldb::rdb {

FileWriter::FileWriter(Format format) : format_(format) {
  if (format == Format::valkey_9)
    out_ = "VALKEY0" + std::to_string(kFirstValkeyVersion);
  else
    out_ = "REDIS00" + std::to_string(format == Format::redis_7_0 ? kVersionOfRedis70 : kVersionOfRedis74);
}

// A file may select a database any number of times, so the keys need no order.
void FileWriter::add_head(KeyView key, uint64_t until_ms, char type) {
  if (std::exchange(database_, key.database()) != key.database())
    append_number(out_ += static_cast<char>(Opcode::database), database_);
  if (until_ms != 0) append_little_endian(out_ += static_cast<char>(Opcode::expiry_ms), until_ms);
  append_string(out_ += type, key.bytes());
}

void FileWriter::add_payload(KeyView key, uint64_t until_ms, BytesView payload) {
  add_head(key, until_ms, payload.front());
  payload.remove_suffix(kVersionBytes + sizeof crc_);
  out_ += payload.substr(1);
}

void FileWriter::begin_key(KeyView key, const Outline& outline) {
  current_ = outline;
  ensure(!current_.has_field_ttls() || format_ != Format::redis_7_0, "the format has TTLs of fields");
  const TypeCode type = !current_.has_field_ttls()    ? plain_code_of(outline.kind)
                        : format_ == Format::valkey_9 ? TypeCode::hash_with_times
                                                      : TypeCode::hash_with_earliest_time;
  add_head(key, outline.until_ms, static_cast<char>(type));
  if (type == TypeCode::hash_with_earliest_time) append_little_endian(out_, outline.earliest_field_ms);
  if (type != TypeCode::string) append_number(out_, outline.items);
}

Status FileWriter::add_items(const crdt::Piece& piece) {
  for (const crdt::PieceItem& item : piece.items) {
    if (current_.has_field_ttls() && format_ == Format::redis_7_4)
      append_field_time(out_, item.until_ms, current_.earliest_field_ms);
    if (Status appended = append_plain(out_, piece.kind, item); !appended) return appended;
    if (current_.has_field_ttls() && format_ == Format::valkey_9)
      append_little_endian(out_, item.until_ms == 0 ? UINT64_MAX : item.until_ms);
  }
  return ok();
}

Bytes FileWriter::take() {
  crc_ = extend_crc64(crc_, out_);
  return std::exchange(out_, {});
}

Bytes FileWriter::finish() {
  out_ += static_cast<char>(Opcode::end);
  Bytes rest = take();
  append_little_endian(rest, crc_);
  return rest;
}

}  // namespace atolldb::rdb

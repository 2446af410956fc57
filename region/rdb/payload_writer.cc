#include "region/rdb/payload_writer.h"

#include <algorithm>
#include <bit>

#include "crdt/base/score.h"
#include "crdt/deltas/extent_items.h"
#include "crdt/encoding/sizes.h"
#include "region/rdb/codes.h"
#include "region/rdb/input.h"
#include "region/rdb/output.h"

namespace atolldb::rdb {
namespace {

using Kind = crdt::Piece::Kind;

// The payload of a longer string would exceed the limit on RESTORE's argument.
constexpr uint64_t kUncompressedBytesMax = crdt::kValueBytesMax - 16;

}  // namespace

TypeCode plain_code_of(Kind kind) {
  if (kind == Kind::string) return TypeCode::string;
  if (kind == Kind::set) return TypeCode::set;
  if (kind == Kind::map) return TypeCode::hash;
  return kind == Kind::zset ? TypeCode::zset : TypeCode::list;
}

Status append_plain(Bytes& out, Kind kind, const crdt::PieceItem& item) {
  if (kind != Kind::string && kind != Kind::list) append_string(out, item.name);
  if (kind == Kind::zset) {
    const std::optional<double> score = parse_score(item.values.front().value);
    if (!score) return {Errc::overflow, "the key has a score that no payload can hold"};
    append_little_endian(out, std::bit_cast<uint64_t>(*score));
  } else if (kind != Kind::set) {
    append_string(out, item.values.front().value);
  }
  return ok();
}

Status PayloadWriter::add(const crdt::Piece& piece) {
  if (kind_ && (kind_ != piece.kind || piece.kind == Kind::string))
    return {Errc::busy, "the key has changed while it was read; try again"};
  kind_ = piece.kind;
  for (const crdt::PieceItem& item : piece.items) {
    if (item.values.empty() && kind_ != Kind::set) return {Errc::corrupt, "an item of the key has no value"};
    if (kind_ < Kind::stream)
      add_plain(piece.kind, item);
    else if (Status added = kind_ == Kind::stream ? stream_.add(item) : add_extent(item); !added)
      return added;
  }
  return status_;
}

void PayloadWriter::add_plain(Kind kind, const crdt::PieceItem& item) {
  if (Status appended = append_plain(items_, kind, item); !appended) status_ = std::move(appended);
  if (item.until_ms != 0) {
    field_times_.emplace_back(count_, item.until_ms);
    earliest_ms_ = std::min(earliest_ms_, item.until_ms);
  }
  ++count_;
}

Status PayloadWriter::add_extent(const crdt::PieceItem& item) {
  bool fits = true;
  if (crdt::is_length_item(item))
    fits = count_ == 0 && (length_ = crdt::length_in(item)) <= crdt::kBitmapBytesMax;
  else
    crdt::plane_in(item).visit_runs([&](size_t at, BytesView run) {
      const uint64_t offset = crdt::offset_of_slot(crdt::slot_of_item(item)) + at;
      fits = fits && offset >= count_ && offset + run.size() <= length_;
      if (fits) add_run(offset, run);
    });
  return fits ? ok() : Status(Errc::busy, "the key has changed while it was read; try again");
}

// Adds the zeros up to `offset`, and then the run. A string that exceeds one value is written as LZF, in
// which three bytes repeat the previous byte up to 264 times.
void PayloadWriter::add_run(uint64_t offset, BytesView run) {
  constexpr uint64_t kLiteralMax = 32, kRepeatsMin = 9, kRepeatsMax = 264;
  uint64_t zeros = offset - std::exchange(count_, offset + run.size());
  if (length_ <= kUncompressedBytesMax) return static_cast<void>(items_.append(zeros, '\0').append(run));
  if (zeros > kRepeatsMin) {
    items_.append(2, '\0');
    for (--zeros; zeros >= kRepeatsMin; zeros -= std::min(zeros, kRepeatsMax))
      items_ += {'\xe0', static_cast<char>(std::min(zeros, kRepeatsMax) - kRepeatsMin), '\0'};
  }
  const Bytes rest = Bytes(zeros, '\0').append(run);
  for (size_t at = 0; at < rest.size(); at += kLiteralMax) {
    const BytesView literal = BytesView(rest).substr(at, kLiteralMax);
    (items_ += static_cast<char>(literal.size() - 1)) += literal;
  }
}

Steps PayloadWriter::write_timed_hash() {
  append_little_endian(payload_, earliest_ms_);
  append_number(payload_, count_);
  Input fields(items_);
  for (uint64_t index = 0; index < count_; ++index) {
    const bool has_ttl = !field_times_.empty() && field_times_.front().first == index;
    append_field_time(payload_, has_ttl ? field_times_.front().second : 0, earliest_ms_);
    if (has_ttl) field_times_.pop_front();
    const uint64_t begin = fields.offset();
    fields.skip_string();
    fields.skip_string();
    payload_.append(items_, begin, fields.offset() - begin);
    co_yield fields.offset() - begin;
  }
}

Steps PayloadWriter::finish() {
  constexpr size_t kFrameBytesMax = 32;
  if (kind_ == Kind::extents) add_run(length_, {});
  payload_.reserve(items_.size() + kFrameBytesMax);
  if (kind_ == Kind::stream) {
    payload_ += static_cast<char>(TypeCode::stream_2);
    co_yield stream_.write(payload_, status_);
    append_little_endian(payload_, kVersionOfRedis70, kVersionBytes);
  } else if (kind_ == Kind::extents) {
    constexpr char kCompressedString = '\xc3';
    payload_ += static_cast<char>(TypeCode::string);
    if (length_ > kUncompressedBytesMax) append_number(payload_ += kCompressedString, items_.size());
    append_number(payload_, length_);
    append_little_endian(payload_ += items_, kVersionOfRedis5, kVersionBytes);
  } else if (!field_times_.empty()) {
    payload_ += static_cast<char>(TypeCode::hash_with_earliest_time);
    co_yield write_timed_hash();
    append_little_endian(payload_, kVersionOfRedis74, kVersionBytes);
  } else {
    payload_ += static_cast<char>(plain_code_of(kind_.value_or(Kind::string)));
    if (kind_ != Kind::string) append_number(payload_, count_);
    append_little_endian(payload_ += items_, kVersionOfRedis5, kVersionBytes);
  }
  uint64_t crc = 0;
  const BytesView content = payload_;
  co_yield extend_crc64_in_steps(crc, content);
  append_little_endian(payload_, crc);
}

Result<Bytes> PayloadWriter::take_payload() {
  if (!status_) return status_.error();
  return std::move(payload_);
}

}  // namespace atolldb::rdb

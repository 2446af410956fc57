#include "region/rdb/piece_builder.h"

#include <utility>

#include "crdt/base/printable.h"
#include "crdt/base/score.h"
#include "crdt/deltas/extent_items.h"
#include "crdt/encoding/sizes.h"
#include "region/request/request.h"

namespace atolldb::rdb {
namespace {

constexpr size_t kPieceBytes = 256u << 10, kShownNameBytesMax = 100;

}  // namespace

void PieceBuilder::add_value(crdt::Piece::Kind kind, Bytes&& value) { add(kind, {}, std::move(value)); }

void PieceBuilder::add_member(Bytes&& name) {
  add_named(crdt::Piece::Kind::set, std::move(name), std::nullopt);
}

void PieceBuilder::add_scored(Bytes&& name, std::optional<double> score) {
  if (!score || std::isnan(*score)) return input_.fail_as_damaged("found a score that is not a number");
  add_named(crdt::Piece::Kind::zset, std::move(name), score_text(*score));
}

void PieceBuilder::add_field(Bytes&& name, Bytes&& value, uint64_t until_ms) {
  if (until_ms > region::kExpiryMsMax) reject(Obstacle::late_expiry);
  if (until_ms == 0 || until_ms > limits_.now_ms)
    add_named(crdt::Piece::Kind::map, std::move(name), std::move(value), until_ms);
}

void PieceBuilder::add_of_stream(crdt::PieceItem&& item) {
  add_named(crdt::Piece::Kind::stream, std::move(item.name), std::move(item.values.front().value));
}

Steps PieceBuilder::read_string() {
  Bytes value;
  Input::LargeString large;
  input_.string(value, limits_.value_bytes_max, &large);
  if (large.size == 0) {
    add_value(crdt::Piece::Kind::string, std::move(value));
  } else if (limits_.value_bytes_max >= crdt::kWholeStringBytesMax && large.size <= crdt::kBitmapBytesMax) {
    co_yield read_extents(large);
  } else {
    input_.skip(large.stored);
    reject_size(Obstacle::large_value, large.size);
  }
}

Steps PieceBuilder::read_extents(const Input::LargeString& large) {
  add_extent_item(crdt::length_item(large.size));
  return input_.large_string(large, [this](uint64_t offset, BytesView part) {
    std::vector<crdt::PieceItem> items;
    crdt::append_extent_items(items, offset, part);
    for (crdt::PieceItem& item : items) add_extent_item(std::move(item));
  });
}

void PieceBuilder::add_extent_item(crdt::PieceItem&& item) {
  add(crdt::Piece::Kind::extents, std::move(item.name), std::move(item.values.front().value));
}

Bytes PieceBuilder::read_bounded(uint64_t bytes_max, Obstacle obstacle) {
  Bytes text;
  if (const uint64_t size = input_.string(text, bytes_max); size > bytes_max) reject_size(obstacle, size);
  return text;
}

void PieceBuilder::reject(Obstacle obstacle, std::string detail) {
  if (!unfit_) unfit_ = Unfit{obstacle, std::move(detail)};
}

void PieceBuilder::reject_size(Obstacle obstacle, uint64_t bytes) {
  reject(obstacle, std::to_string(bytes) + " bytes");
}

void PieceBuilder::add_named(crdt::Piece::Kind kind, Bytes&& name, std::optional<Bytes>&& value,
                             uint64_t until_ms) {
  if (name.size() > kElementBytesMax) reject_size(Obstacle::long_name, name.size());
  if (!unfit_ && is_repeated_ && is_repeated_(name))
    input_.fail_as_damaged("found \"" + printable(utf8_beginning(name, kShownNameBytesMax)) +
                           "\" twice in one collection");
  add(kind, std::move(name), std::move(value), until_ms);
}

void PieceBuilder::add(crdt::Piece::Kind kind, Bytes&& name, std::optional<Bytes>&& value,
                       uint64_t until_ms) {
  const size_t value_bytes = value ? value->size() : 0, bytes = name.size() + value_bytes;
  const size_t counted = value_bytes + crdt::counted_name_bytes(name.size());
  if (counted > limits_.value_bytes_max) reject_size(Obstacle::large_value, counted);
  ++all_items_;
  all_bytes_ += bytes;
  if (unfit_ || !visit_) return;
  if (piece_.items.size() == crdt::kPieceItemsMax || bytes_ + bytes > kPieceBytes) release(true);
  piece_.kind = kind;
  crdt::PieceItem& item = piece_.items.emplace_back();
  item.name = std::move(name);
  item.until_ms = until_ms;
  if (value) item.values.push_back({std::move(*value)});
  bytes_ += bytes;
}

void PieceBuilder::release(bool more) {
  crdt::Piece piece = std::exchange(piece_, {});
  bytes_ = 0;
  if (piece.items.empty() || !input_.is_ok()) return;
  piece.key = Key(entry_.name, static_cast<uint8_t>(entry_.database));
  piece.until_ms = entry_.until_ms;
  if (const Status visited = visit_(std::move(piece), more); !visited) input_.fail(visited.error());
}

std::optional<Unfit> PieceBuilder::finish() {
  if (!unfit_) release(false);
  return unfit_;
}

}  // namespace atolldb::rdb

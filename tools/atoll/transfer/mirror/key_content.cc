#include "tools/atoll/transfer/mirror/key_content.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "crdt/base/score.h"
#include "region/rdb/payload_reader.h"
#include "region/rdb/payload_writer.h"
#include "tools/atoll/transfer/cluster/load_steps.h"

namespace atolldb::tools::migration {
namespace {

constexpr uint64_t kItemOverheadBytes = 32, kKeysListedMax = 10;

std::string describe_if_disputed(const crdt::PieceItem& item) {
  const Bytes& value = item.values.front().value;
  if (value.size() < rdb::kDisputedLengths.front()) return {};
  const auto decoded = crdt::streams::decode_item(item.name, value);
  const auto* const entry = decoded ? std::get_if<crdt::streams::Entry>(&*decoded) : nullptr;
  if (entry == nullptr) return {};
  for (const BytesView text : crdt::streams::unpack_fields(entry->fields))
    if (std::ranges::count(rdb::kDisputedLengths, text.size()) > 0)
      return "its entry " + text_of(entry->id) + " has a field of exactly " + counted(text.size(), "byte");
  return {};
}

}  // namespace

Status KeyContent::add(crdt::Piece&& piece) {
  const auto has_expired = [this](const auto& it) { return it.until_ms != 0 && it.until_ms <= now_ms_; };
  if (has_expired(piece) || piece.state == crdt::Piece::State::lost) return ok();
  std::erase_if(piece.items, has_expired);
  if (piece.state == crdt::Piece::State::hidden) omissions_.siblings += piece.items.size();
  if (piece.state != crdt::Piece::State::shown || piece.items.empty()) return ok();
  for (crdt::PieceItem& item : piece.items) {
    if (item.values.empty() && piece.kind != crdt::Piece::Kind::set)
      return {Errc::corrupt, "an item of the key " + backup::key_text(key_) + " has no value"};
    if (drops_field_ttls_ && std::exchange(item.until_ms, 0) != 0) ++omissions_.field_ttls;
  }
  note(piece);
  if (!first_.items.empty()) return further_.add(region::encode(piece));
  first_ = std::move(piece);
  return ok();
}

void KeyContent::note(const crdt::Piece& piece) {
  outline_.kind = piece.kind;
  outline_.until_ms = piece.until_ms;
  outline_.items += piece.items.size();
  fingerprint_.add(piece);
  const bool is_list = piece.kind == crdt::Piece::Kind::list;
  for (const crdt::PieceItem& item : piece.items) {
    if (is_list || piece.kind == crdt::Piece::Kind::zset)
      queued_.add(key_.bytes(), is_list, is_list ? item.values.front().value : item.name);
    if (item.until_ms != 0) outline_.earliest_field_ms = std::min(outline_.earliest_field_ms, item.until_ms);
    if (!item.values.empty()) siblings_ += item.values.size() - 1;
    has_unfit_score_ |= piece.kind == crdt::Piece::Kind::zset && !parse_score(item.values.front().value);
    if (piece.kind == crdt::Piece::Kind::stream && !needs_size_form())
      disputed_entry_ = describe_if_disputed(item);
    bytes_ += kItemOverheadBytes + item.name.size() + backup::value_bytes(item);
  }
}

Status KeyContent::fit_to_redis(bool skips, std::optional<rdb::SizeForm> form) {
  omissions_.siblings += std::exchange(siblings_, 0);
  if (has_unfit_score_) return reject("a score is beyond the range of a double", skips);
  if (outline_.kind != crdt::Piece::Kind::stream) return ok();
  if (needs_size_form() && !form)
    return reject(
        disputed_entry_ + ", on whose encoding the versions of Redis disagree", skips,
        "Pass --rdb-sizes padded for Redis 7.0, or --rdb-sizes shortest for Redis 8.8 or Valkey 9.1");
  auto payload = drain_to_payload(form.value_or(rdb::SizeForm::padded));
  if (!payload)
    return payload.error().code == Errc::invalid ? reject(payload.error().message, skips) : payload.error();
  stream_payload_ = std::move(*payload);
  auto merged = fingerprint_of_payload(key_, outline_.until_ms, stream_payload_);
  if (!merged) return merged.error();
  fingerprint_ = std::move(*merged);
  return ok();
}

Status KeyContent::reject(const std::string& reason, bool skips, const char* remedy) {
  if (!skips)
    return {Errc::refused, "Redis cannot hold the key " + backup::key_text(key_) + ": " + reason + ". " +
                               remedy + ", or pass --skip-unsupported to leave it out."};
  *this = KeyContent(key_, drops_field_ttls_);
  omissions_.is_skipped = true;
  return ok();
}

Status KeyContent::drain(const std::function<Status(crdt::Piece&&)>& visit) {
  if (first_.items.empty()) return ok();
  first_.key.move_to(key_.database());
  if (Status visited = visit(std::exchange(first_, {})); !visited) return visited;
  return further_.drain([&](BytesView bytes) -> Status {
    auto piece = region::decode_piece(bytes);
    if (piece) piece->key.move_to(key_.database());
    return piece ? visit(std::move(*piece)) : piece.error();
  });
}

Result<Bytes> KeyContent::drain_to_payload(rdb::SizeForm form) {
  if (!stream_payload_.empty()) return std::exchange(stream_payload_, {});
  rdb::PayloadWriter writer(form);
  if (Status added = drain([&writer](crdt::Piece&& piece) { return writer.add(piece); }); !added)
    return added.error();
  writer.finish().finish();
  return writer.take_payload();
}

backup::LineVisitor join_lines(bool drops_field_ttls, ContentVisitor visit) {
  const auto held = std::make_shared<std::optional<KeyContent>>();
  return [held, drops_field_ttls, visit = std::move(visit)](backup::Line&& line) {
    KeyContent& key = *held ? **held : held->emplace(line.piece.key, drops_field_ttls);
    if (Status added = key.add(std::move(line.piece)); !added || line.more) return added;
    Status visited = visit(std::move(key));
    held->reset();
    return visited;
  };
}

Result<Fingerprint> fingerprint_of_payload(KeyView key, uint64_t until_ms, BytesView payload) {
  Fingerprint print;
  if (payload.empty()) return print;
  const auto unfit = rdb::read_dump(payload, {key.database(), Bytes(key.bytes()), until_ms}, {},
                                    [&print](crdt::Piece&& piece, bool) {
                                      print.add(piece);
                                      return ok();
                                    });
  if (!unfit) return unfit.error();
  if (unfit->has_value()) print.items = UINT64_MAX;
  return print;
}

rdb::Limits limits_of(const Cluster& cluster) { return {wall_now_ms(), backup::value_bytes_max(cluster)}; }

void KeyList::add(KeyView key) {
  if (count++ < kKeysListedMax) lines += "\n  " + backup::key_text(key);
}

void Tally::add(const KeyContent& key) {
  keys += key.exists() ? 1 : 0;
  siblings += key.omissions().siblings;
  field_ttls += key.omissions().field_ttls;
  if (key.omissions().is_skipped) skipped.add(key.key());
}

void Tally::warn(const backup::Arguments& arguments) const {
  if (siblings > 0)
    arguments.warn("left out " + counted(siblings, "losing value") +
                   " of concurrent writes; `atoll conflicts` lists such values");
  if (field_ttls > 0) arguments.warn("left out the TTLs of " + counted(field_ttls, "hash field"));
  if (skipped.count > 0)
    arguments.warn("left out " + counted(skipped.count, "key") + " that Redis cannot hold:" + skipped.lines);
}

backup::JsonObject& Tally::describe(backup::JsonObject& object) const {
  object.number("keys", keys).number("skipped", skipped.count);
  return object.number("siblings_left_out", siblings).number("field_ttls_left_out", field_ttls);
}

}  // namespace atolldb::tools::migration

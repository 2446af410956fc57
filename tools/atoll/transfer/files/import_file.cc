#include "tools/atoll/transfer/files/import_file.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <optional>
#include <utility>

#include "crdt/base/edited_line.h"
#include "crdt/base/score.h"
#include "crdt/deltas/extent_items.h"
#include "crdt/encoding/sizes.h"
#include "crdt/types/streams/stream_items.h"
#include "region/request/request_own_keys.h"
#include "tools/atoll/transfer/files/line_parser.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kImportReadBytes = 256u << 10;
constexpr size_t kImportPieceBytes = 256u << 10;
// An earlier expiry time is in 1973, and was certainly meant as seconds or as a duration.
constexpr uint64_t kExpiryMsMin = 100'000'000'000;

// Says what a file that begins with `text` instead of an object probably is.
std::string instead_of_object(BytesView text) {
  if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff") ||
      text.substr(0, 2).find('\0') != BytesView::npos)
    return "found UTF-16 or binary data, expected JSON lines: save the file with the encoding UTF-8";
  if (text.starts_with('['))
    return "found a JSON array, expected one object for each key: convert the file with `jq -c '.[]'`";
  return "found \"" + printable(utf8_beginning(text.substr(0, text.find_first_of("\r\n")), 40)) +
         R"(", expected an object such as {"key":"a","value":"1"})";
}

// Cuts a file into its top-level JSON objects by counting brackets. The parser judges everything else.
class ObjectSplitter {
 public:
  explicit ObjectSplitter(const File& file) : file_(file) {}

  // Returns the text of the next object, which is valid until the next call, or an empty text at the end.
  Result<BytesView> next() {
    if (Status skipped = skip_blanks(); !skipped) return skipped.error();
    first_line_ = line_;
    if (rest().empty()) return BytesView();
    if (rest()[0] != '{' || rest().starts_with(BytesView("{\0", 2)))
      return mistake_in_line(file_, line_, instead_of_object(rest()));
    Scan scan;
    while (!scan.reaches_end_of(rest()) && scan.bytes <= kLineBytesMax && offset_ < file_.size())
      if (Status read = read_more(); !read) return read.error();
    const BytesView object = rest().substr(0, scan.bytes);
    used_ += object.size();
    line_ += scan.line_feeds;
    return object;
  }
  uint64_t first_line() const { return first_line_; }
  uint64_t position() const { return offset_ - rest().size(); }

 private:
  struct Scan {
    size_t bytes = 0, depth = 0, line_feeds = 0;
    bool in_string = false, escaped = false;

    // A line feed in a string ends the scan, because the string lacks its closing quote.
    bool reaches_end_of(BytesView text) {
      const char* const data = text.data();
      while (bytes < text.size()) {
        const char c = data[bytes++];
        if (c == '\n') ++line_feeds;
        if (c == '\n' && in_string) return true;
        if (in_string) {
          in_string = escaped || c != '"';
          escaped = !escaped && c == '\\';
        } else if (c == '"') {
          in_string = true;
        } else if (c == '{' || c == '[') {
          ++depth;
        } else if ((c == '}' || c == ']') && --depth == 0) {
          return true;
        }
      }
      return false;
    }
  };

  BytesView rest() const { return BytesView(buffer_).substr(used_); }

  Status read_more() {
    buffer_.erase(0, std::exchange(used_, 0));
    const size_t bytes = std::min<uint64_t>(file_.size() - offset_, kImportReadBytes);
    if (Status read = file_.read(offset_, bytes, chunk_); !read) return read;
    offset_ += bytes;
    buffer_ += chunk_;
    return ok();
  }

  // Files that were joined with `cat` have byte-order marks between their objects.
  Status skip_blanks() {
    for (;;) {
      if (rest().size() < kHeadBytesMax && offset_ < file_.size())
        if (Status read = read_more(); !read) return read;
      const BytesView text = rest();
      if (text.starts_with(kByteOrderMark)) {
        used_ += kByteOrderMark.size();
        continue;
      }
      if (text.empty() || BytesView(" \t\r\n").find(text[0]) == BytesView::npos) return ok();
      if (text[0] == '\n' || (text[0] == '\r' && !text.starts_with("\r\n"))) ++line_;
      ++used_;
    }
  }

  const File& file_;
  uint64_t offset_ = 0, line_ = 1, first_line_ = 1;
  Bytes buffer_, chunk_;
  size_t used_ = 0;
};

// Drops the repeated members of a set. In other collections, a repeated name is a mistake, which is returned.
std::optional<std::string> drop_repeats(crdt::Piece& piece) {
  std::vector<crdt::PieceItem>& items = piece.items;
  std::ranges::sort(items, {}, &crdt::PieceItem::name);
  const auto twice = std::ranges::adjacent_find(items, {}, &crdt::PieceItem::name);
  if (twice != items.end() && piece.kind == crdt::Piece::Kind::stream)
    return R"(found two records of one id, lane, group or consumer in "stream", expected one)";
  if (twice != items.end() && piece.kind != crdt::Piece::Kind::set)
    return (piece.kind == crdt::Piece::Kind::map ? "found the field \"" : "found the member \"") +
           printable_name(twice->name) + "\" twice, expected it once";
  items.erase(std::unique(twice, items.end()), items.end());
  return std::nullopt;
}

std::optional<std::string> mistake_in_expiry(uint64_t until_ms) {
  if (until_ms == 0 || until_ms >= kExpiryMsMin) return std::nullopt;
  return "found " + std::to_string(until_ms) +
         R"( for "expires_ms", expected a time in milliseconds since 1970, such as 1798300000000)";
}

// Drops repeated members, contexts and positions. Returns the mistake in the piece, if it has one.
std::optional<std::string> tidy_items(crdt::Piece& piece) {
  const bool is_list = piece.kind == crdt::Piece::Kind::list;
  if (auto mistake = is_list ? std::nullopt : drop_repeats(piece)) return mistake;
  for (crdt::PieceItem& item : piece.items) {
    if (auto mistake = mistake_in_expiry(item.until_ms)) return mistake;
    item.context.clear();
    if (is_list) item.name.clear();
    if (piece.kind == crdt::Piece::Kind::zset)
      for (crdt::PieceValue& score : item.values)
        score.value = score_text(parse_score(score.value).value_or(0));
    if (item.values.size() > 1 + crdt::kSiblingsMax || value_bytes(item) > crdt::kSiblingsBytesMax)
      return "found more siblings than a string or field can have, expected at most " +
             std::to_string(crdt::kSiblingsMax) + " siblings, and together " +
             std::to_string(crdt::kSiblingsBytesMax) + " bytes";
    const auto expires = [](const crdt::PieceValue& value) { return value.until_ms != 0; };
    if (piece.kind != crdt::Piece::Kind::string && std::ranges::any_of(item.values, expires))
      return R"(found "expires_ms" in a sibling, expected it beside "key" or "field")";
  }
  return std::nullopt;
}

// Checks that the lines of one key fit together.
class KeyLines {
 public:
  // Returns the mistake, if the line cannot follow the line before. Gives the line its key's expiry time.
  std::optional<std::string> add(Line& line) {
    crdt::Piece& piece = line.piece;
    if (line.deleted) return R"(found "deleted", expected content: an import deletes no keys)";
    if (line.patch) return R"(found "patch", expected a whole key; `atoll restore` reads backups)";
    if (needs_exact_form(piece))
      return R"(found "expiries" or "own_times", expected a line of an export; `atoll restore` reads backups)";
    piece.is_bitmap = false;
    if (region::is_own(piece.key)) return "found the key " + key_text(piece.key) + ", but " + region::kWhyOwn;
    if (continues_ && piece.key != key_) return "found another key, expected " + continuation();
    if (!continues_) has_content_ = false;
    if (!continues_) lanes_.clear();
    if (!continues_) next_slot_ = 0;
    key_ = piece.key;
    continues_ = line.more;
    if (!line.is_shown()) return std::nullopt;
    if (auto mistake = mistake_in_expiry(piece.until_ms)) return mistake;
    if (!std::exchange(has_content_, true)) {
      kind_ = piece.kind;
      until_ms_ = piece.until_ms;
    } else if (piece.kind != kind_ || kind_ == crdt::Piece::Kind::string) {
      return "found a second type or value for the key " + key_text(key_) + ", expected one";
    } else if (piece.until_ms != 0 && piece.until_ms != until_ms_) {
      return R"(found another "expires_ms" than in the key's first line, expected the same)";
    }
    piece.until_ms = until_ms_;
    if (kind_ == crdt::Piece::Kind::stream) add_missing_tops(line);
    return kind_ == crdt::Piece::Kind::extents ? mistake_in_extents(piece) : tidy_items(piece);
  }
  bool continues() const { return continues_; }
  std::string continuation() const {
    return "a further line of the key " + key_text(key_) + R"(, whose last line has "more":true)";
  }

 private:
  struct LaneSoFar {
    crdt::streams::Top top;
    bool has_own_top = false;
  };

  std::optional<std::string> mistake_in_extents(const crdt::Piece& piece) {
    for (const crdt::PieceItem& item : piece.items) {
      const uint64_t slot = crdt::slot_of_item(item);
      if (slot < next_slot_ || (next_slot_ == 0 && !crdt::is_length_item(item)))
        return R"(found "pieces" out of order, expected the length, and then at most one piece for each 1024 bytes)";
      next_slot_ = slot + 1;
      if (crdt::is_length_item(item))
        length_ = crdt::length_in(item);
      else if (crdt::end_of_item(item) > length_)
        return "found a piece behind the length " + std::to_string(length_) + ", expected a larger length";
    }
    return std::nullopt;
  }

  // A file may list only the entries of a stream. Each lane then gets its top in the key's last line.
  void add_missing_tops(Line& line) {
    namespace streams = crdt::streams;
    for (const crdt::PieceItem& item : line.piece.items) {
      const auto record =
          streams::decode_item(item.name, item.values.front().value).value_or(streams::Group());
      if (const auto* top = std::get_if<streams::Top>(&record)) lanes_[top->lane].has_own_top = true;
      if (const auto* entry = std::get_if<streams::Entry>(&record)) {
        streams::Top& top = lanes_[entry->lane].top;
        top = {.lane = entry->lane, .last = std::max(top.last, entry->id), .added = top.added + 1};
      }
    }
    if (line.more) return;
    if (lanes_.empty()) lanes_.try_emplace(streams::kImportedLane);
    for (const auto& [number, lane] : lanes_)
      if (!lane.has_own_top) line.piece.items.push_back(streams::piece_item(lane.top));
  }

  std::map<crdt::streams::Lane, LaneSoFar> lanes_;
  Key key_;
  bool continues_ = false, has_content_ = false;
  crdt::Piece::Kind kind_{};
  uint64_t until_ms_ = 0;
  uint64_t length_ = 0, next_slot_ = 0;  // These describe a string in extents.
};

Status visit_in_pieces(Line&& line, const LineVisitor& visit) {
  if (line.piece.items.size() == 1) return visit(std::move(line));
  std::vector<crdt::PieceItem> items = std::exchange(line.piece.items, {});
  for (auto at = items.begin(); at != items.end();) {
    Line part = line;
    for (size_t bytes = 0; at != items.end() && part.piece.items.size() < crdt::kPieceItemsMax; ++at) {
      bytes += at->name.size() + value_bytes(*at);
      if (bytes > kImportPieceBytes && !part.piece.items.empty()) break;
      part.piece.items.push_back(std::move(*at));
    }
    part.more = line.more || at != items.end();
    if (Status visited = visit(std::move(part)); !visited) return visited;
  }
  return ok();
}

}  // namespace

Error mistake_in_line(const File& file, uint64_t number, const std::string& mistake) {
  return {Errc::invalid, file.name() + ":" + std::to_string(number) + ": " + mistake};
}

Status walk_import_file(const File& file, const LineVisitor& visit) {
  ObjectSplitter objects(file);
  KeyLines key;
  for (uint64_t last = 0;; last = objects.first_line()) {
    const auto text = objects.next();
    if (!text) return text.error();
    if (text->empty() && key.continues())
      return mistake_in_line(file, last, "found the end of the file, expected " + key.continuation());
    if (text->empty()) return ok();
    const uint64_t number = objects.first_line();
    if (text->size() > kLineBytesMax && text->find('\n') > kLineBytesMax)
      return mistake_in_line(file, number,
                             "found a line of more than 64 MiB, expected a shorter one: continue a large "
                             R"(collection in further lines, with "more":true in all but the last)");
    auto line = parse_line(*text, number);
    if (!line) return mistake_in_line(file, number, line.error().message);
    line->offset = objects.position();
    if (const auto mistake = key.add(*line)) return mistake_in_line(file, number, *mistake);
    if (Status visited = visit_in_pieces(std::move(*line), visit); !visited) return visited;
  }
}

}  // namespace atolldb::tools::backup

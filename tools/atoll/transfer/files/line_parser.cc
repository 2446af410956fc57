#include "tools/atoll/transfer/files/line_parser.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <nlohmann/json.hpp>
#include <utility>

#include "crdt/base/base64.h"
#include "crdt/base/json_string.h"
#include "crdt/base/score.h"
#include "crdt/encoding/sizes.h"
#include "crdt/rows/row_key.h"
#include "region/request/request.h"
#include "tools/atoll/transfer/files/stream_json.h"

namespace atolldb::tools::backup {
namespace {

using crdt::Piece;

enum class Name : uint8_t {
  key,
  value,
  members,
  fields,
  scores,
  items,
  stream,
  pieces,
  database,
  expires_ms,
  field,
  member,
  score,
  position,
  stamp,
  siblings,
  context,
  more,
  state,
  hash,
  deleted,
  patch,
  read_ms,
  removed,
  expiries,
  own_times,
  bitmap,
  uniform,
  copied,
  base64,
};
constexpr auto kNames = std::to_array<std::string_view>(
    {"key",      "value",      "members", "fields",  "scores",  "items",    "stream",  "pieces",
     "database", "expires_ms", "field",   "member",  "score",   "position", "stamp",   "siblings",
     "context",  "more",       "state",   "hash",    "deleted", "patch",    "read_ms", "removed",
     "expiries", "own_times",  "bitmap",  "uniform", "copied",  "base64"});

template <typename... Names>
constexpr uint32_t bits(Names... names) {
  return ((1u << static_cast<unsigned>(names)) | ...);
}

constexpr uint32_t kOfString = bits(Name::value, Name::stamp, Name::siblings, Name::context);
constexpr uint32_t kOfContent = bits(Name::value, Name::members, Name::fields, Name::scores, Name::items,
                                     Name::stream, Name::pieces, Name::deleted);
constexpr uint32_t kOfHead = bits(Name::hash, Name::key, Name::database, Name::deleted, Name::patch);
constexpr uint32_t kOfPatch = bits(Name::patch, Name::read_ms, Name::removed);
constexpr uint32_t kOfExactFlags = bits(Name::own_times, Name::bitmap, Name::uniform, Name::copied);

// The arrays and objects of a line. An `entry` is a field of a hash, a member of a sorted set or an item of a
// list. An `entry_map` is the short form of fields and scores, such as {"name":"Ada"}.
enum class Within : uint8_t { line, members, entries, entry_map, entry, siblings, sibling, base64, stream };

// How the entries of a collection are written.
struct EntryForm {
  Name content;  // The name of all entries in the line.
  Piece::Kind kind;
  Name name, value;
  const char* example;
};
constexpr std::array kEntryForms{EntryForm{Name::fields, Piece::Kind::map, Name::field, Name::value,
                                           R"(an object such as {"field":"a","value":"1"})"},
                                 EntryForm{Name::scores, Piece::Kind::zset, Name::member, Name::score,
                                           R"(an object such as {"member":"a","score":1.5})"},
                                 EntryForm{Name::items, Piece::Kind::list, Name::position, Name::value,
                                           R"(an object such as {"value":"1"})"}};

std::string in_quotes(std::string_view text) {
  const BytesView beginning = utf8_beginning(text, 40);
  return "\"" + printable(beginning) + (beginning.size() < text.size() ? "...\"" : "\"");
}

std::string names_text(uint32_t names) {
  std::string text;
  for (size_t i = 0; i < kNames.size(); ++i)
    if ((names >> i & 1) != 0) text += (text.empty() ? "" : ", ") + in_quotes(kNames[i]);
  return text;
}

std::optional<uint64_t> whole_number(std::string_view text, int base = 10) {
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number, base);
  return error == std::errc() && end == text.data() + text.size() ? std::optional(number) : std::nullopt;
}

// Programs that compute times in floating point write forms such as 4102444800000.0 and 4.1024448e12. A
// double holds every allowed time exactly. Returns 0 for a text that is no allowed time.
uint64_t expiry_ms_of(std::string_view text) {
  double ms = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), ms);
  const bool is_allowed = error == std::errc() && end == text.data() + text.size() && ms >= 1 &&
                          ms <= static_cast<double>(region::kExpiryMsMax);
  return is_allowed ? static_cast<uint64_t>(std::ceil(ms)) : 0;
}

// A value that is no array, and no object other than {"base64":"..."}.
struct Scalar {
  enum class Type : uint8_t { string, number, decoded, flag, null };
  Type type = Type::null;
  std::string& text;

  bool is_bytes() const { return type != Type::flag && type != Type::null; }
  std::string shown() const {
    return type == Type::string ? in_quotes(text) : type == Type::decoded ? "base64" : text.substr(0, 40);
  }
};

// Receives the events of nlohmann's SAX parser, and builds the line from them. A handler that returns false
// stops the parser.
class LineBuilder {
 public:
  LineBuilder(std::string_view text, uint64_t number, bool head_only) : text_(text), head_only_(head_only) {
    line_.number = number;
  }

  Result<Line> finish() && {
    if (!mistake_.empty()) return {Errc::invalid, std::move(mistake_)};
    return std::move(line_);
  }

  bool null() { return take(Scalar::Type::null, "null"); }
  bool boolean(bool value) { return take(Scalar::Type::flag, value ? "true" : "false"); }
  bool number_integer(int64_t value) { return take(Scalar::Type::number, std::to_string(value)); }
  bool number_unsigned(uint64_t value) { return take(Scalar::Type::number, std::to_string(value)); }
  bool number_float(double, const std::string& spelling) { return take(Scalar::Type::number, spelling); }
  bool string(std::string& text) { return take({Scalar::Type::string, text}); }
  bool binary(nlohmann::json::binary_t&) { return unexpected("binary data"); }

  bool start_object(size_t) {
    if (is_in_records()) return open_node(JsonNode::Type::object);
    if (depth_ == 0) return enter(Within::line);
    if (top().within == Within::entries) {
      line_.piece.items.emplace_back();
      return enter(Within::entry);
    }
    if (top().within == Within::siblings) {
      item().values.emplace_back();
      return enter(Within::sibling);
    }
    if (is_at(Name::fields) || is_at(Name::scores)) return enter_entries(Within::entry_map);
    return wants_bytes() ? enter(Within::base64) : unexpected("an object");
  }

  bool start_array(size_t) {
    if (is_in_records()) return open_node(JsonNode::Type::array);
    if (is_at(Name::stream) || is_at(Name::pieces) || is_at(Name::expiries)) return enter(Within::stream);
    if (is_at(Name::members)) return enter(Within::members);
    if (is_at(Name::fields) || is_at(Name::scores) || is_at(Name::items))
      return enter_entries(Within::entries);
    if (!is_at(Name::siblings)) return unexpected("an array");
    if (item().values.empty()) item().values.emplace_back();
    return enter(Within::siblings);
  }

  bool key(std::string& text) {
    if (!nodes_.empty()) {
      node_name_ = std::move(text);
      return true;
    }
    Level& level = top();
    if (level.within == Within::entry_map) return add_item(std::move(text));
    if (level.within == Within::entry && is_in(Name::items) && level.named == 0 && text == "base64") {
      line_.piece.items.pop_back();  // The object is no entry, but the bytes of an item.
      level.within = Within::base64;
    }
    const auto index = static_cast<size_t>(std::ranges::find(kNames, text) - kNames.begin());
    const uint32_t bit = index < kNames.size() ? 1u << index : 0, allowed = names_within(level.within);
    if (head_only_ && depth_ == 1 && (bit & kOfHead) == 0) {
      finish_line(level);
      return false;
    }
    if ((bit & allowed) == 0) return unknown_name(text);
    if ((level.named & bit) != 0) return fail("found " + in_quotes(text) + " twice, expected it once");
    level.named |= bit;
    level.given |= bit;
    level.name = static_cast<Name>(index);
    return true;
  }

  bool end_array() {
    if (!nodes_.empty()) return close_node();
    --depth_;
    return true;
  }

  bool end_object() {
    if (!nodes_.empty()) return close_node();
    const Level level = levels_[--depth_];
    if (level.within == Within::line) return finish_line(level) && !head_only_;
    if (level.within == Within::entry)
      return (is_in(Name::items) || require(level, form_->name)) && require(level, form_->value);
    if (level.within == Within::sibling) return require(level, value_name());
    if (level.within != Within::base64) return true;
    return level.given == 0 ? unexpected("an empty object") : take({Scalar::Type::decoded, decoded_});
  }

  // The library's message reads "[...] parse error at line 1, column 9: syntax error while ... - REASON".
  bool parse_error(size_t offset, const std::string&, const nlohmann::json::exception& error) {
    std::string_view reason = error.what();
    if (const size_t dash = reason.find(" - "); dash != std::string_view::npos)
      reason.remove_prefix(dash + 3);
    reason = reason.substr(0, std::min<size_t>(reason.find("; last read"), 200));
    const std::string_view before = text_.substr(0, offset == 0 ? 0 : offset - 1);
    const auto lines = static_cast<uint64_t>(std::ranges::count(before, '\n'));
    const std::string line = lines == 0 ? "" : "line " + std::to_string(line_.number + lines) + ", ";
    const size_t column = before.size() - (before.rfind('\n') + 1) + 1;
    return fail("found invalid JSON at " + line + "column " + std::to_string(column) + ": " +
                printable(reason));
  }

 private:
  struct Level {
    Within within = Within::line;
    Name name = Name::key;  // The name whose value comes next.
    uint32_t named = 0;     // The names that the object has.
    uint32_t given = 0;     // The same names without those whose value is null.
  };

  Level& top() { return levels_[depth_ - 1]; }
  bool enter(Within within) {
    levels_[depth_++] = {within};
    return true;
  }
  bool enter_entries(Within within) {
    form_ = &*std::ranges::find(kEntryForms, top().name, &EntryForm::content);
    return enter(within);
  }
  // Whether the parser is within the value of this name of the line.
  bool is_in(Name name) const { return depth_ > 1 && levels_[0].name == name; }
  bool is_in_records() const { return is_in(Name::stream) || is_in(Name::pieces) || is_in(Name::expiries); }
  Name value_name() const { return is_in(Name::scores) ? Name::score : Name::value; }
  uint32_t names_within(Within within) const {
    if (within == Within::line)
      return ~bits(Name::field, Name::member, Name::score, Name::position, Name::base64);
    if (within == Within::entry)
      return bits(form_->name, form_->value, Name::stamp, Name::siblings, Name::context) |
             (is_in(Name::fields) ? bits(Name::expires_ms) : 0);
    return within == Within::sibling ? bits(value_name(), Name::stamp, Name::expires_ms) : bits(Name::base64);
  }
  bool has_names() {
    return depth_ > 0 &&
           (top().within == Within::line || top().within == Within::entry || top().within == Within::sibling);
  }
  bool is_at(Name name) { return has_names() && top().name == name; }
  bool wants_bytes() {
    return is_at(Name::key) || is_at(Name::value) || is_at(Name::field) || is_at(Name::member) ||
           (depth_ == 2 && (is_in(Name::members) || is_in(Name::items) ||
                            (is_in(Name::fields) && top().within == Within::entry_map)));
  }
  bool wants_score() {
    return is_at(Name::score) || (is_in(Name::scores) && top().within == Within::entry_map);
  }

  // Returns the string or entry that the parser is in.
  crdt::PieceItem& item() { return is_in(form_->content) ? line_.piece.items.back() : string_; }
  crdt::PieceValue& value() {
    std::vector<crdt::PieceValue>& values = item().values;
    if (values.empty()) values.emplace_back();
    return top().within == Within::sibling ? values.back() : values.front();
  }
  bool add_item(Bytes name) {
    line_.piece.items.emplace_back().name = std::move(name);
    return true;
  }

  // A record of a stream is collected whole, because its names tell its kind.
  bool open_node(JsonNode::Type type, std::string text = {}) {
    constexpr size_t kRecordDepthMax = 4;
    nodes_.push_back({type, std::exchange(node_name_, {}), std::move(text)});
    return nodes_.size() <= kRecordDepthMax ||
           fail("found deeply nested values in " + names_text(bits(levels_[0].name)) + ", expected records");
  }
  bool close_node() {
    JsonNode node = std::move(nodes_.back());
    nodes_.pop_back();
    if (!nodes_.empty()) {
      nodes_.back().children.push_back(std::move(node));
      return true;
    }
    if (is_in(Name::expiries)) return take_expiry(node);
    auto record = (is_in(Name::stream) ? parse_stream_record : parse_extent_record)(std::move(node));
    if (record) line_.piece.items.push_back(std::move(*record));
    return record || fail("in " + names_text(bits(levels_[0].name)) + ": " + record.error().message);
  }
  bool take_expiry(const JsonNode& node) {
    std::array<uint64_t, 3> numbers{};
    bool is_valid = node.type == JsonNode::Type::array && node.children.size() == numbers.size();
    for (size_t i = 0; is_valid && i < numbers.size(); ++i) {
      numbers[i] = whole_number(node.children[i].text).value_or(UINT64_MAX);
      is_valid = numbers[i] <= region::kExpiryMsMax;
    }
    expiries_.emplace_back(numbers[0], crdt::PieceExpiry{numbers[1], numbers[2]});
    return is_valid || fail(R"(found another value in "expiries", expected an item's index and two times)");
  }
  bool give_expiries() {
    std::vector<crdt::PieceItem>& items = line_.piece.items;
    for (const auto& [index, expiry] : expiries_) {
      if (index >= items.size())
        return fail("found the index " + std::to_string(index) + R"( in "expiries", expected one below )" +
                    std::to_string(items.size()));
      items[index].expiries.push_back(expiry);
    }
    return std::ranges::all_of(expiries_,
                               [&](const auto& one) {
                                 return items[one.first].expiries.size() >= items[one.first].value_count();
                               }) ||
           fail(R"(found too few "expiries" for an item, expected one for each of its values)");
  }
  bool take_node(const Scalar& scalar) {
    const auto other = scalar.type == Scalar::Type::null ? JsonNode::Type::null : JsonNode::Type::flag;
    return open_node(scalar.is_bytes() ? JsonNode::Type::text : other, std::move(scalar.text)) &&
           close_node();
  }

  bool take(Scalar::Type type, std::string text) { return take({type, text}); }
  bool take(const Scalar& scalar) {
    if (is_in_records()) return take_node(scalar);
    if (wants_bytes()) return scalar.is_bytes() ? take_bytes(scalar.text) : unexpected(scalar.shown());
    if (wants_score()) return take_score(scalar) || unexpected(scalar.shown());
    if (depth_ > 0 && top().within == Within::base64) return take_base64(scalar, decoded_);
    if (!has_names()) return unexpected(scalar.shown());
    if (scalar.type != Scalar::Type::null) return take_attribute(scalar) || unexpected(scalar.shown());
    top().given &= ~bits(top().name);  // jq writes null for a name that its input lacks.
    return true;
  }

  bool take_bytes(Bytes& bytes) {
    if (top().within == Within::members) return add_item(std::move(bytes));
    if (top().within == Within::entries) line_.piece.items.emplace_back();
    if (is_at(Name::key))
      line_.piece.key = Key(std::move(bytes), line_.piece.key.database());
    else if (is_at(Name::field) || is_at(Name::member))
      item().name = std::move(bytes);
    else
      value().value = std::move(bytes);
    return true;
  }

  bool take_score(const Scalar& scalar) {
    if (scalar.text == "+inf") scalar.text = "inf";
    if (!parse_score(scalar.text)) return false;
    value().value = std::move(scalar.text);
    return true;
  }

  bool take_base64(const Scalar& scalar, Bytes& out) {
    auto bytes = scalar.type == Scalar::Type::string ? base64_decoded(scalar.text) : std::nullopt;
    if (!bytes) return unexpected(scalar.shown());
    out = std::move(*bytes);
    return true;
  }

  // Returns false if the scalar does not fit the current name.
  bool take_attribute(const Scalar& scalar) {
    const auto number = [&](Scalar::Type type, uint64_t& out, int base = 10) {
      const auto parsed = scalar.type == type ? whole_number(scalar.text, base) : std::nullopt;
      out = parsed.value_or(0);
      return parsed.has_value();
    };
    if ((bits(top().name) & kOfExactFlags) != 0)
      return scalar.type == Scalar::Type::flag && scalar.text == "true";
    switch (top().name) {
      case Name::database: {
        uint64_t database = 0;
        if (!number(Scalar::Type::number, database) || database >= kDatabases) return false;
        line_.piece.key.move_to(static_cast<uint8_t>(database));
        return true;
      }
      case Name::expires_ms: {
        uint64_t& until_ms = top().within == Within::sibling ? value().until_ms
                             : top().within == Within::entry ? item().until_ms
                                                             : line_.piece.until_ms;
        until_ms = expiry_ms_of(scalar.text);
        return until_ms != 0;
      }
      case Name::stamp:
        return number(Scalar::Type::string, value().stamp);
      case Name::hash:
        return number(Scalar::Type::string, line_.piece.hash, 16);
      case Name::position:
        item().name = position_of(scalar.text).value_or(Bytes());
        return !item().name.empty();
      case Name::context:
        return take_base64(scalar, item().context);
      case Name::state:
        line_.piece.state = scalar.text == "lost" ? Piece::State::lost : Piece::State::hidden;
        return scalar.text == "lost" || scalar.text == "hidden";
      case Name::more:
        line_.more = scalar.text == "true";
        return scalar.type == Scalar::Type::flag;
      case Name::deleted:
        line_.deleted = true;
        return scalar.type == Scalar::Type::flag && scalar.text == "true";
      case Name::patch:
        return take_patched_type(scalar.text);
      case Name::read_ms:
        return line_.patch && number(Scalar::Type::number, line_.patch->read_ms);
      case Name::removed:
        return line_.patch && take_removed(scalar, *line_.patch);
      default:
        return false;
    }
  }

  bool take_patched_type(std::string_view content) {
    // The collections have the same order in Name and in Piece::Kind.
    const auto name = static_cast<Name>(std::ranges::find(kNames, content) - kNames.begin());
    static_assert(static_cast<Piece::Kind>(Name::members) == Piece::Kind::set &&
                  static_cast<Piece::Kind>(Name::pieces) == Piece::Kind::extents);
    if (name < Name::value || name > Name::pieces) return false;
    line_.patch = Patch();
    line_.piece.kind = static_cast<Piece::Kind>(name);
    return true;
  }

  bool take_removed(const Scalar& scalar, Patch& patch) {
    Bytes ids;
    if (!take_base64(scalar, ids) || ids.size() % sizeof(crdt::RowId) != 0) return false;
    for (size_t at = 0; at < ids.size(); at += sizeof(crdt::RowId))
      ids.copy(patch.removed.emplace_back().data(), sizeof(crdt::RowId), at);
    return true;
  }

  bool finish_line(const Level& level) {
    if (!require(level, Name::key)) return false;
    if (head_only_) return require(level, Name::hash);
    Piece& piece = line_.piece;
    const uint32_t content = (level.given & kOfContent) | (line_.patch ? bits(piece.kind) : 0);
    if (content == 0 || (content & (content - 1)) != 0)
      return fail(
          "found " + (content == 0 ? "no content" : names_text(content)) +
          R"(, expected exactly one of "value", "members", "fields", "scores", "items", "stream" and "pieces")");
    if (content != bits(Name::value) && (level.given & kOfString) != 0)
      return fail("found " + names_text(level.given & kOfString) + R"( without "value", expected both)");
    piece.has_own_times = (level.given & bits(Name::own_times)) != 0;
    piece.is_bitmap = (level.given & bits(Name::bitmap)) != 0;
    piece.has_copied_sums = (level.given & bits(Name::copied)) != 0;
    line_.is_uniform = (level.given & bits(Name::uniform)) != 0;
    if (line_.patch && content == bits(Name::value) && (line_.is_shown() || !require(level, Name::value)))
      return fail("found a patch of a string, expected the whole string");
    if (content == bits(Name::value)) piece.items.push_back(std::move(string_));
    if (content == bits(Name::members)) piece.kind = Piece::Kind::set;
    if (content == bits(Name::stream)) piece.kind = Piece::Kind::stream;
    if (content == bits(Name::pieces)) piece.kind = Piece::Kind::extents;
    if (content == bits(form_->content)) piece.kind = form_->kind;
    if (piece.items.empty() && !line_.deleted && !(line_.patch && line_.is_shown()))
      return fail("found empty " + names_text(content) +
                  ", expected at least one: an empty key cannot exist");
    return give_expiries() && fits("a key", piece.key.size(), kKeyBytesMax) &&
           std::ranges::all_of(piece.items, [this](const crdt::PieceItem& one) { return fits(one); });
  }

  bool fits(const crdt::PieceItem& one) {
    if (!fits("a member or field name", one.name.size(), kElementBytesMax)) return false;
    return std::ranges::all_of(one.values, [&](const crdt::PieceValue& each) {
      return fits("a value", each.value.size(),
                  crdt::kValueBytesMax - crdt::counted_name_bytes(one.name.size()));
    });
  }
  bool fits(const char* what, size_t bytes, size_t bytes_max) {
    return bytes <= bytes_max || fail(std::string("found ") + what + " of " + std::to_string(bytes) +
                                      " bytes, expected at most " + std::to_string(bytes_max));
  }

  bool require(const Level& level, Name name) {
    return (level.given & bits(name)) != 0 ||
           fail("found an object without " + names_text(bits(name)) + ", expected that name in it");
  }

  bool unknown_name(const std::string& text) {
    if (top().within == Within::base64) {
      --depth_;
      return unexpected("an object");
    }
    if (depth_ == 1 && text == "atoll")
      return fail("found the header of a backup, expected a key; `atoll restore` reads backups");
    const uint32_t internal = bits(Name::context, Name::position, Name::hash, Name::deleted, Name::expiries) |
                              kOfPatch | kOfExactFlags;
    return fail("found the name " + in_quotes(text) + ", expected one of " +
                names_text(names_within(top().within) & ~internal));
  }

  const char* expectation() {
    if (depth_ == 0) return R"(an object such as {"key":"a","value":"1"})";
    if (wants_bytes()) return R"(a string, a number or {"base64":"..."})";
    if (top().within == Within::base64 || is_at(Name::context)) return "base64 with padding";
    if (wants_score()) return R"(a score such as 1.5, "inf" or "-inf")";
    if (top().within == Within::entries) return form_->example;
    if (top().within == Within::siblings)
      return is_in(Name::scores) ? R"(an object such as {"score":1.5})"
                                 : R"(an object such as {"value":"1"})";
    if (is_at(Name::position)) return "32 hexadecimal digits in quotes";
    if (is_at(Name::database))
      return "a whole number from 0 to 15, without quotes, a decimal point or an exponent";
    if (is_at(Name::expires_ms))
      return "a time in milliseconds since 1970 and before the year 10889, such as 1798300000000, or null "
             "for no TTL";
    if (is_at(Name::stamp) || is_at(Name::hash)) return "digits in quotes";
    if ((bits(top().name) & kOfPatch) != 0) return "a patch as `atoll backup` writes it";
    if (is_at(Name::state)) return R"("hidden" or "lost")";
    if (is_at(Name::fields) || is_at(Name::scores)) return "an object or an array";
    if ((bits(top().name) & kOfExactFlags) != 0) return "true";
    return is_at(Name::more) || is_at(Name::deleted) ? "true" : "an array";
  }

  bool unexpected(const std::string& found) {
    std::string where;
    if (depth_ > 0)
      where =
          has_names() ? " for " + names_text(bits(top().name)) : " in " + names_text(bits(levels_[0].name));
    return fail("found " + found + where + ", expected " + expectation());
  }

  bool fail(std::string mistake) {
    if (mistake_.empty()) mistake_ = std::move(mistake);
    return false;
  }

  const std::string_view text_;
  const bool head_only_;
  std::array<Level, 6> levels_;  // The deepest nesting is the base64 value of a field's sibling.
  size_t depth_ = 0;
  const EntryForm* form_ = kEntryForms.data();  // The form of the entries that began last.
  Line line_;
  crdt::PieceItem string_;
  Bytes decoded_;
  std::vector<JsonNode> nodes_;  // the open arrays and objects of a stream's record
  std::string node_name_;
  std::vector<std::pair<uint64_t, crdt::PieceExpiry>> expiries_;  // Each has the index of its item.
  std::string mistake_;
};

// Gives the builder the same events as nlohmann's parser, which is much slower. Returns false unless the
// text, as far as the builder reads it, is an object of plain strings and positive integers without blanks.
bool parse_flat_object(std::string_view text, LineBuilder& builder) {
  std::string token;
  const auto skip = [&text](char expected) {
    if (!text.starts_with(expected)) return false;
    text.remove_prefix(1);
    return true;
  };
  const auto take_string = [&] {
    if (!skip('"')) return false;
    text.remove_prefix(token.assign(text.data(), plain_json_length(text)).size());
    return skip('"');
  };
  if (!skip('{') || !builder.start_object(0)) return false;
  do {
    if (!take_string()) return false;
    if (!builder.key(token)) return true;
    if (!skip(':')) return false;
    if (text.starts_with('"')) {
      if (!take_string() || !builder.string(token)) return false;
      continue;
    }
    const std::string_view digits = text.substr(0, text.find_first_not_of("0123456789"));
    const std::optional<uint64_t> number = whole_number(digits);
    if (!number || digits.starts_with('0') || !builder.number_unsigned(*number)) return false;
    text.remove_prefix(digits.size());
  } while (skip(','));
  return text == "}" && builder.end_object();
}

Result<Line> build_line(std::string_view text, uint64_t number, bool head_only) {
  if (LineBuilder flat(text, number, head_only); parse_flat_object(text, flat))
    return std::move(flat).finish();
  LineBuilder builder(text, number, head_only);
  nlohmann::json::sax_parse(text.data(), text.data() + text.size(), &builder);
  return std::move(builder).finish();
}

}  // namespace

Result<Line> parse_line(std::string_view text, uint64_t number) { return build_line(text, number, false); }

Result<Line> parse_head(std::string_view text) { return build_line(text, 0, true); }

}  // namespace atolldb::tools::backup

#include "tools/atoll/transfer/files/stream_json.h"

#include <algorithm>
#include <charconv>

#include "crdt/base/base64.h"
#include "crdt/deltas/extent_items.h"
#include "crdt/replica/piece_type.h"
#include "crdt/types/streams/stream_items.h"

namespace atolldb::tools::backup {
namespace {

namespace streams = crdt::streams;

// Takes the members out of one object. The first mistake is kept, and later calls return arbitrary values.
class RecordReader {
 public:
  RecordReader(JsonNode&& object, std::string& mistake)
      : members_(std::move(object.children)), mistake_(mistake) {
    std::erase_if(members_, [](const JsonNode& member) { return member.type == Type::null; });
    if (object.type != Type::object)
      fail(R"(found a record that is no object, expected one such as {"id":"1-1","fields":["a","1"]})");
  }

  streams::Item item() {
    if (has("pending"))
      return streams::Pending{group_number(), position("pending"), bytes("consumer"), number("delivered_ms"),
                              has("deliveries") ? number("deliveries") : 1};
    if (has("consumer")) return streams::Consumer{group_number(), bytes("consumer"), number("seen_ms")};
    if (has("group")) return group();
    if (has("last_id"))
      return streams::Top{lane(), id("last_id"), id_or("max_deleted_id", {}), number("entries_added")};
    return streams::Entry{lane(), position("id"), fields()};
  }

  crdt::PieceItem extent() {
    if (has("length")) return crdt::length_item(number("length", crdt::kBitmapBytesMax));
    if (!has("offset")) fail(R"(found a record without "length" or "offset", expected one of them)");
    const uint64_t offset = number("offset", crdt::kBitmapBytesMax);
    const Bytes padded = Bytes(offset % crdt::kExtentBytes, '\0') + bytes("value");
    if (padded.size() > crdt::kExtentBytes)
      unexpected("value", "bytes that end by the next multiple of 1024");
    return crdt::item_in_slot(crdt::slot_at(offset), crdt::BitPlane::of(padded).pack());
  }

  // An absent number is 0.
  uint64_t number(const char* name, uint64_t max = UINT64_MAX) {
    if (!has(name)) return 0;
    const std::string text = take(name).text;
    uint64_t value = 0;
    const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
    if (error != std::errc() || end != text.data() + text.size() || value > max)
      unexpected(name, "a whole number from 0 to " + std::to_string(max));
    return value;
  }

  void finish() {
    if (!members_.empty())
      fail("found a surplus \"" + printable_name(members_.front().name) +
           "\" in a record, expected the names that `atoll export` prints");
  }

 private:
  using Type = JsonNode::Type;

  bool has(const char* name) const { return std::ranges::count(members_, name, &JsonNode::name) > 0; }
  JsonNode take(const char* name) {
    const auto found = std::ranges::find(members_, name, &JsonNode::name);
    if (found == members_.end()) {
      fail(std::string("found a record without \"") + name + "\", expected that name in it");
      return {};
    }
    JsonNode member = std::move(*found);
    members_.erase(found);
    return member;
  }
  void fail(std::string mistake) {
    if (mistake_.empty()) mistake_ = std::move(mistake);
  }
  void unexpected(const char* name, const std::string& expected) {
    fail(std::string("found a wrong value for \"") + name + "\", expected " + expected);
  }

  Bytes bytes(const char* name) { return bytes_in(take(name), name); }
  Bytes bytes_in(JsonNode&& node, const char* name) {
    if (node.type == Type::text) return std::move(node.text);
    if (node.children.size() == 1 && node.children[0].name == "base64" && node.children[0].type == Type::text)
      if (auto decoded = base64_decoded(node.children[0].text)) return std::move(*decoded);
    unexpected(name, R"(a string, a number or {"base64":"..."})");
    return {};
  }
  std::vector<JsonNode> array(const char* name) {
    JsonNode node = take(name);
    if (node.type != Type::array) unexpected(name, "an array");
    return std::move(node.children);
  }
  streams::Lane lane() { return static_cast<streams::Lane>(number("lane", streams::kLastLane)); }
  streams::Id id(const char* name) {
    const std::optional<streams::Id> parsed = streams::parse_id(take(name).text);
    if (!parsed) unexpected(name, R"(an id such as "1798300000000-0")");
    return parsed.value_or(streams::Id());
  }
  streams::Id id_or(const char* name, const streams::Id& otherwise) {
    return has(name) ? id(name) : otherwise;
  }
  streams::Id position(const char* name) {
    const streams::Id parsed = id(name);
    if (parsed == streams::Id()) unexpected(name, "an id above 0-0");
    if (const Status fits = check_id(parsed); !fits) fail(fits.error().message);
    return parsed;
  }

  Bytes fields() {
    std::vector<Bytes> all;
    for (JsonNode& field : array("fields")) all.push_back(bytes_in(std::move(field), "fields"));
    if (all.empty() || all.size() % 2 != 0)
      unexpected("fields", "one or more pairs of a field and its value");
    return streams::pack_fields(all);
  }

  streams::GroupNumber group_number() {
    if (!has("group_number")) return streams::group_number(bytes("group"));
    const uint64_t value = number("group_number", UINT32_MAX);
    if (value <= uint64_t{streams::kLastLane} + 1) unexpected("group_number", "the number of a group");
    return static_cast<streams::GroupNumber>(value);
  }

  streams::Group group() {
    streams::Group out{.name = bytes("group"), .last = id("last_delivered_id")};
    if (has("group_number") && group_number() != streams::group_number(out.name))
      unexpected("group_number",
                 std::to_string(streams::group_number(out.name)) + " for a group of this name");
    out.start = id_or("start_id", out.last);
    if (has("entries_read")) out.entries_read = number("entries_read");
    for (JsonNode& node : has("cursors") ? array("cursors") : std::vector<JsonNode>()) {
      RecordReader cursor(std::move(node), mistake_);
      out.cursors[cursor.lane()] = {cursor.id("from"), cursor.id("to")};
      cursor.finish();
    }
    return out;
  }

  std::vector<JsonNode> members_;
  std::string& mistake_;
};

}  // namespace

Result<crdt::PieceItem> parse_extent_record(JsonNode&& record) {
  if (record.type != JsonNode::Type::object)
    return {Errc::invalid,
            R"(found a record that is no object, expected one such as {"offset":0,"value":"a"})"};
  std::string mistake;
  RecordReader reader(std::move(record), mistake);
  crdt::PieceItem item = reader.extent();
  item.values.front().stamp = reader.number("stamp");
  reader.finish();
  if (!mistake.empty()) return {Errc::invalid, std::move(mistake)};
  return item;
}

Result<crdt::PieceItem> parse_stream_record(JsonNode&& record) {
  std::string mistake;
  RecordReader reader(std::move(record), mistake);
  const streams::Item parsed = reader.item();
  const uint64_t stamp = reader.number("stamp");
  reader.finish();
  if (!mistake.empty()) return {Errc::invalid, std::move(mistake)};
  crdt::PieceItem item = streams::piece_item(parsed);
  item.values.front().stamp = stamp;
  if (const Status fits = crdt::piece_type(crdt::Type::stream).check(item); !fits) return fits.error();
  return item;
}

}  // namespace atolldb::tools::backup

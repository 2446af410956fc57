#include "tools/atoll/conflicts/conflict_merge.h"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "crdt/base/utf8.h"
#include "tools/atoll/base/json_bytes.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/conflicts/conflict_text.h"

namespace atolldb::tools {
namespace {

using MergeLine = nlohmann::ordered_json;

MergeLine written_by(const topology::Revision& names, const char* type, const Dot& dot, uint64_t wall_ms) {
  return {{"type", type},
          {"region", dot.counter == 0 ? MergeLine() : MergeLine(names.region_name_of(dot.actor.node))},
          {"time", wall_ms == 0 ? MergeLine() : MergeLine(precise_time_of(wall_ms))}};
}

void put_items(MergeLine& object, BytesView list) {
  const std::vector<BytesView> items = items_of_list(list);
  const bool is_text = std::ranges::all_of(items, [](BytesView item) { return is_utf8(item); });
  MergeLine& all = object[is_text ? "items" : "items_base64"] = MergeLine::array();
  for (const BytesView item : items) all.push_back(is_text ? Bytes(item) : base64(item));
}

MergeLine winner_of(const topology::Revision& names, const region::ConflictEntry& entry) {
  const crdt::Type collection = shown_collection(entry);
  const char* const type = collection != crdt::Type::none      ? crdt::name_of(collection)
                           : !entry.in_field                   ? "string"
                           : entry.item_of == crdt::Type::none ? "field"
                           : entry.item_of == crdt::Type::zset ? "score"
                                                               : "item";
  MergeLine out = written_by(names, type, entry.shown_dot, entry.shown_ms);
  if (is_whole_list(entry)) put_items(out, entry.shown);
  if (collection == crdt::Type::none) put_bytes(out, "value", entry.shown);
  return out;
}

MergeLine loser_of(const topology::Revision& names, const region::ConflictEntry& entry) {
  MergeLine out = written_by(names, kind_of(entry), entry.dot, entry.wall_ms);
  if (is_whole_list(entry)) put_items(out, entry.value);
  if (!is_collection(entry.what)) put_bytes(out, "value", entry.value);
  return out;
}

std::optional<Bytes> answered_bytes(const nlohmann::json& text, bool is_base64) {
  if (!text.is_string()) return std::nullopt;
  return is_base64 ? base64_decoded(text.get<std::string>()) : text.get<std::string>();
}

// Returns what was expected if the member is wrong, and otherwise nullptr.
const char* read_decision(const std::string& name, const nlohmann::json& member, MergeAnswer& out) {
  using enum MergeAnswer::Kind;
  const bool is_base64 = name.ends_with("_base64");
  if (name == "skip") return member == true ? nullptr : "true";
  if (name == "keep") {
    if (!member.is_number_unsigned()) return "the index of one of the values";
    out.kind = keep;
    out.kept = member.get<size_t>();
    return nullptr;
  }
  if (name.starts_with("value")) {
    std::optional<Bytes> bytes = answered_bytes(member, is_base64);
    if (!bytes) return is_base64 ? "a string in base64" : "a string";
    out.kind = value;
    out.value = std::move(*bytes);
    return nullptr;
  }
  const char* const expected =
      is_base64 ? "an array of one or more strings in base64" : "an array of one or more strings";
  if (!member.is_array() || member.empty()) return expected;
  out.kind = items;
  for (const nlohmann::json& item : member) {
    const std::optional<Bytes> bytes = answered_bytes(item, is_base64);
    if (!bytes) return expected;
    out.value += std::to_string(bytes->size()) + ":" + *bytes + ",";
  }
  return nullptr;
}

}  // namespace

std::string merge_question(const topology::Revision& names,
                           std::span<const region::ConflictEntry> conflicts) {
  const region::ConflictEntry& first = conflicts.front();
  MergeLine out{{"id", first.id}, {"database", first.key.database()}};
  put_bytes(out, "key", first.key.bytes());
  if (first.in_field) put_bytes(out, "field", first.field);
  out["type"] = kind_of(first);
  out["values"].push_back(winner_of(names, first));
  for (const region::ConflictEntry& entry : conflicts) out["values"].push_back(loser_of(names, entry));
  return out.dump();
}

Result<MergeAnswer> parse_merge_answer(std::string_view line) {
  constexpr std::array kDecisions{"value", "value_base64", "items", "items_base64", "keep", "skip"};
  const nlohmann::json answer = nlohmann::json::parse(line, nullptr, false);
  const auto is_given = [&answer](const char* name) { return answer.contains(name); };
  if (!answer.is_object() || !answer.contains("id") || !answer["id"].is_string() ||
      std::ranges::count_if(kDecisions, is_given) != 1)
    return {Errc::invalid,
            R"(expected a JSON object with "id" and one of "value", "items", "keep" and "skip")"};
  MergeAnswer out{.id = answer["id"].get<std::string>()};
  const std::string name = *std::ranges::find_if(kDecisions, is_given);
  if (const char* expected = read_decision(name, answer[name], out))
    return {Errc::invalid, "expected \"" + name + "\" to be " + expected};
  return out;
}

}  // namespace atolldb::tools

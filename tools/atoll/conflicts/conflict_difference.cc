#include "tools/atoll/conflicts/conflict_difference.h"

#include <algorithm>
#include <nlohmann/json.hpp>

#include "crdt/base/printable.h"
#include "crdt/base/utf8.h"
#include "tools/atoll/conflicts/conflict_text.h"

namespace atolldb::tools {
namespace {

// Sorted objects are parsed in logarithmic time for each member.
using Document = nlohmann::json;

constexpr int kDocumentDepthMax = 100;  // Documents are compared and printed recursively.
constexpr size_t kDifferencesPrinted = 20, kDifferencesMax = 1000, kDifferenceBytes = 60, kAroundBytes = 24;

bool continues_character(BytesView text, size_t at) {
  return at < text.size() && (static_cast<uint8_t>(text[at]) & 0xc0) == 0x80;
}

bool has_two_values(const region::ConflictEntry& entry) {
  if (is_whole_list(entry)) return !entry.lost;
  return entry.what == crdt::Hidden::value && entry.item_of < crdt::Type::stream && entry.shown_bytes > 0;
}

bool nests_deeply(BytesView text) {
  int depth = 0;
  bool is_quoted = false;
  for (size_t i = 0; i < text.size() && depth <= kDocumentDepthMax; ++i) {
    if (text[i] == '\\')
      ++i;
    else if (text[i] == '"')
      is_quoted = !is_quoted;
    else if (!is_quoted)
      depth += (text[i] == '[' || text[i] == '{') - (text[i] == ']' || text[i] == '}');
  }
  return depth > kDocumentDepthMax;
}

// Returns no array or object unless the text is one.
Document document_of(const region::ConflictEntry& entry, BytesView text) {
  if (!is_whole_list(entry)) return nests_deeply(text) ? Document() : Document::parse(text, nullptr, false);
  Document items = Document::array();
  for (const BytesView item : items_of_list(text))
    items.push_back(is_utf8(item) ? Bytes(item) : printable(item));
  return items;
}

// A null pointer stands for a member that only the other document has.
void compare_documents(const Document::json_pointer& path, const Document* shown, const Document* value,
                       nlohmann::ordered_json& out) {
  if (out.size() >= kDifferencesMax) return;
  const bool are_both = shown != nullptr && value != nullptr;
  if (are_both && shown->is_object() && value->is_object()) {
    for (const auto& [name, member] : shown->items())
      compare_documents(path / name, &member, value->contains(name) ? &value->at(name) : nullptr, out);
    for (const auto& [name, member] : value->items())
      if (!shown->contains(name)) compare_documents(path / name, nullptr, &member, out);
  } else if (are_both && shown->is_array() && value->is_array()) {
    for (size_t i = 0; i < std::max(shown->size(), value->size()); ++i)
      compare_documents(path / i, i < shown->size() ? &shown->at(i) : nullptr,
                        i < value->size() ? &value->at(i) : nullptr, out);
  } else if (!are_both || *shown != *value) {
    nlohmann::ordered_json one{{"path", path.to_string()}};
    if (shown != nullptr) one["shown"] = *shown;
    if (value != nullptr) one["value"] = *value;
    out.push_back(std::move(one));
  }
}

std::string excerpt_of(BytesView text) {
  const BytesView beginning = utf8_beginning(text, kDifferenceBytes);
  return printable(beginning) + (beginning.size() < text.size() ? "..." : "");
}

std::string member_text(const nlohmann::ordered_json& difference, const char* side) {
  return difference.contains(side) ? excerpt_of(difference[side].dump()) : "(absent)";
}

// Returns the text from shortly before `at` on, and a line that marks the `length` bytes from `at` on.
std::string marked_text(const char* label, BytesView text, size_t at, size_t length) {
  size_t from = at - std::min(at, kAroundBytes);
  while (from > 0 && continues_character(text, from)) --from;
  const auto width_of = [](const std::string& printed) {
    return static_cast<size_t>(std::ranges::count_if(printed, [](char c) { return (c & 0xc0) != 0x80; }));
  };
  const std::string before =
      std::string(label) + (from > 0 ? "..." : "") + printable(text.substr(from, at - from));
  const size_t marked = width_of(printable(utf8_beginning(text.substr(at, length), kDifferenceBytes)));
  return before + excerpt_of(text.substr(at)) + "\n" + std::string(width_of(before), ' ') +
         std::string(std::max<size_t>(1, marked), '^') + "\n";
}

std::string text_of_differing_bytes(BytesView shown, BytesView value, size_t at) {
  size_t common_end = 0;
  while (at + common_end < std::min(shown.size(), value.size()) &&
         shown[shown.size() - 1 - common_end] == value[value.size() - 1 - common_end])
    ++common_end;
  return "\nThe values differ from byte " + std::to_string(at) + " on:\n\n" +
         marked_text("  shown      ", shown, at, shown.size() - at - common_end) +
         marked_text("  not shown  ", value, at, value.size() - at - common_end);
}

}  // namespace

size_t first_difference(BytesView a, BytesView b) {
  auto at = static_cast<size_t>(std::ranges::mismatch(a, b).in1 - a.begin());
  for (int back = 0; back < 3 && at > 0 && (continues_character(a, at) || continues_character(b, at)); ++back)
    --at;
  return at;
}

nlohmann::ordered_json differences_of(const region::ConflictEntry& entry) {
  nlohmann::ordered_json out = nlohmann::ordered_json::array();
  if (!has_two_values(entry)) return out;
  if (has_whole_values(entry)) {
    const Document shown = document_of(entry, entry.shown), value = document_of(entry, entry.value);
    if (shown.is_structured() && shown.type() == value.type())
      compare_documents(Document::json_pointer(), &shown, &value, out);
  }
  // The end of a shortened value is no difference.
  const auto is_cut_short = [](const Bytes& text, uint64_t bytes, const Bytes& other) {
    return text.size() < bytes && other.starts_with(text);
  };
  if (out.empty() && entry.shown != entry.value &&
      !is_cut_short(entry.shown, entry.shown_bytes, entry.value) &&
      !is_cut_short(entry.value, entry.value_bytes, entry.shown))
    out.push_back(nlohmann::ordered_json{{"offset", first_difference(entry.shown, entry.value)}});
  return out;
}

std::string differences_text(const region::ConflictEntry& entry) {
  if (!has_two_values(entry)) return "";
  const nlohmann::ordered_json all = differences_of(entry);
  if (all.empty() && has_whole_values(entry)) return "\nThe values are equal.\n";
  if (all.empty())
    return "\nThe node has sent only the first " +
           std::to_string(std::min(entry.shown.size(), entry.value.size())) +
           " bytes of a value, and the values are equal that far.\n";
  if (all.front().contains("offset"))
    return text_of_differing_bytes(entry.shown, entry.value, all.front()["offset"].get<size_t>());
  std::string out = is_whole_list(entry) ? "\nThe lists differ at these indexes:\n\n"
                                         : "\nThe JSON values differ at these paths:\n\n";
  for (size_t i = 0; i < std::min(all.size(), kDifferencesPrinted); ++i)
    out += "  " + excerpt_of(all[i]["path"].get<std::string>()) + ": " + member_text(all[i], "shown") +
           " is shown, and not " + member_text(all[i], "value") + "\n";
  if (all.size() > kDifferencesPrinted)
    out += "  ... and at others; --json lists up to " + std::to_string(kDifferencesMax) + "\n";
  return out;
}

}  // namespace atolldb::tools

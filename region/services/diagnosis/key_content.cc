#include "region/services/diagnosis/key_content.h"

#include <array>

namespace atolldb::diagnosis {
namespace {

using Json = nlohmann::ordered_json;

constexpr std::array kContentFields{"type",          "pieces", "siblings",     "totals",     "elements",
                                    "element_count", "fields", "field_count",  "more_items", "journal",
                                    "expires_ms",    "fences", "fenced_values"};

// Older nodes leave out some of the fields that newer nodes send as null.
Json without_nulls(const Json& value) {
  if (!value.is_structured()) return value;
  Json out = value.is_array() ? Json::array() : Json::object();
  for (const auto& [name, item] : value.items()) {
    if (value.is_array())
      out.push_back(without_nulls(item));
    else if (!item.is_null())
      out[name] = without_nulls(item);
  }
  return out;
}

}  // namespace

Json content_of(const Json& inspection) {
  Json content = Json::object();
  for (const char* field : kContentFields)
    if (inspection.contains(field)) content[field] = inspection[field];
  return without_nulls(content);
}

}  // namespace atolldb::diagnosis

#pragma once
// Picks elements out of the XML replies of S3 and STS.

#include <string>
#include <string_view>
#include <utility>

namespace atolldb::tools::backup {

// Returns the content of the next element of that name, or nothing, and removes all up to its end from `xml`.
inline std::string_view take_element(std::string_view& xml, std::string_view name) {
  const std::string opening = "<" + std::string(name) + ">", closing = "</" + std::string(name) + ">";
  const size_t begin = xml.find(opening), end = xml.find(closing, begin);
  if (end == std::string_view::npos) return xml = {};
  const std::string_view content = xml.substr(begin + opening.size(), end - begin - opening.size());
  xml.remove_prefix(end + closing.size());
  return content;
}

// Returns the text of the first element of that name.
inline std::string element_text(std::string_view xml, std::string_view name) {
  using Entity = std::pair<std::string_view, const char*>;
  std::string text(take_element(xml, name));
  for (const auto& [entity, character] :
       {Entity("&lt;", "<"), Entity("&gt;", ">"), Entity("&quot;", "\""), Entity("&#34;", "\""),
        Entity("&apos;", "'"), Entity("&#39;", "'"), Entity("&amp;", "&")})
    for (size_t at = 0; (at = text.find(entity, at)) != std::string::npos; ++at)
      text.replace(at, entity.size(), character);
  return text;
}

}  // namespace atolldb::tools::backup

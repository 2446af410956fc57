#include "tools/atoll/deploy/kubernetes_yaml.h"

#include <nlohmann/json.hpp>
#include <sstream>

#include "topology/wording.h"

namespace atolldb::tools {

std::string fill_in(std::string_view text, const Placeholders& values) {
  std::string out;
  for (size_t begin = text.find('@'); begin != std::string_view::npos; begin = text.find('@')) {
    const size_t end = text.find('@', begin + 1);
    out.append(text.substr(0, begin)).append(values.at(text.substr(begin + 1, end - begin - 1)));
    text.remove_prefix(end + 1);
  }
  return out.append(text);
}

std::string yaml_string(const std::string& text) { return nlohmann::json(text).dump(); }

// Every template has the kind at the top level, and then the name as the first field of the metadata.
std::vector<std::string> objects_in(const std::string& manifest) {
  constexpr std::string_view kKind = "kind: ", kName = "  name: ";
  std::vector<std::string> objects;
  std::istringstream lines(manifest);
  std::string kind;
  for (std::string line; std::getline(lines, line);) {
    if (line.starts_with(kKind)) kind = line.substr(kKind.size());
    if (kind.empty() || !line.starts_with(kName)) continue;
    objects.push_back(lowercase(kind) + "/" + line.substr(kName.size()));
    kind.clear();
  }
  return objects;
}

}  // namespace atolldb::tools

#include "tools/atoll/base/json_bytes.h"

#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "crdt/base/utf8.h"

namespace atolldb::tools {
void put_bytes(nlohmann::ordered_json& object, const std::string& name, BytesView bytes) {
  if (is_utf8(bytes))
    object[name] = std::string(bytes);
  else
    object[name + "_base64"] = base64(bytes);
}

std::string text_of(const nlohmann::ordered_json& object, const std::string& field) {
  const auto found = object.find(field);
  if (found == object.end() || found->is_null()) return "-";
  return found->is_string() ? found->get<std::string>() : found->dump();
}

}  // namespace atolldb::tools

#pragma once
// JSON that commands print and read. Byte strings: as text where they are UTF-8, otherwise in base64 under
// "<name>_base64".

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "crdt/base/bytes.h"
#include "crdt/base/printable.h"

namespace atolldb::tools {

void put_bytes(nlohmann::ordered_json& object, const std::string& name, BytesView bytes);

// A field as text; "-" where there is none.
std::string text_of(const nlohmann::ordered_json& object, const std::string& field);

}  // namespace atolldb::tools

#include "region/services/audit/event.h"

#include <algorithm>

#include "crdt/base/printable.h"
#include "region/request/versioned.h"

namespace atolldb::audit {

namespace {
constexpr uint8_t kVersion = 1;

template <typename Argument>
Result<Argument> decode_argument(BytesView bytes, const char* what) {
  auto argument = region::decode_versioned<Argument>(kVersion, bytes, what);
  if (!argument) return {Errc::invalid, argument.error().message};
  return argument;
}

// Requires: `text` is printable. An empty text becomes null.
std::string json_member(const std::string& name, std::string_view text) {
  std::string out = ",\"" + name + "\":";
  if (text.empty()) return out + "null";
  out += '"';
  for (const char letter : text) {
    if (letter == '"' || letter == '\\') out += '\\';
    out += letter;
  }
  return out + '"';
}
}  // namespace

const char* name_of(Kind kind) {
  const auto number = static_cast<size_t>(kind);
  return number < kKindNames.size() ? kKindNames[number] : "other";
}

Result<std::vector<Kind>> parse_kinds(std::string_view names) {
  std::vector<Kind> kinds;
  while (!names.empty()) {
    const std::string_view name = names.substr(0, names.find(','));
    names.remove_prefix(std::min(names.size(), name.size() + 1));
    const auto* const found = std::find(kKindNames.begin(), kKindNames.end(), name);
    if (found == kKindNames.end()) {
      std::string why = "found the kind '" + printable_name(name) + "', expected one of:";
      for (const char* known : kKindNames) why.append(" ").append(known);
      return {Errc::invalid, why};
    }
    kinds.push_back(static_cast<Kind>(found - kKindNames.begin()));
  }
  return kinds;
}

std::string shown_key(const Event& event) { return printable(event.key) + (event.is_key_cut ? "..." : ""); }

std::string json_of(const Event& event) {
  return "{\"time_ms\":" + std::to_string(event.time_ms) + json_member("id", hex_word(event.id)) +
         json_member("kind", name_of(event.kind)) + json_member("user", event.actor.user) +
         json_member("address", event.actor.address) + json_member("node", event.node) +
         json_member("region", event.region) + json_member("text", event.text) +
         json_member("key", shown_key(event)) + "}";
}

region::Request request_for(const Query& query) {
  return {.op = region::Op::events, .value = region::encode_versioned(kVersion, query)};
}
region::Request request_for(const Report& report) {
  return {.op = region::Op::report_event, .value = region::encode_versioned(kVersion, report)};
}
Bytes encode_page(const Page& page) { return region::encode_versioned(kVersion, page); }

Result<Query> decode_query(BytesView bytes) { return decode_argument<Query>(bytes, "a query for events"); }
Result<Report> decode_report(BytesView bytes) { return decode_argument<Report>(bytes, "a reported event"); }
Result<Page> decode_page(BytesView bytes) {
  return region::decode_versioned<Page>(kVersion, bytes, "a list of events");
}

Bytes encode_actor(const Actor& actor) {
  Bytes bytes;
  crdt::Writer writer(bytes);
  writer.bin(actor.user);
  writer.bin(actor.address);
  return bytes;
}

std::optional<Actor> decode_actor(BytesView bytes) {
  crdt::Reader reader(bytes);
  Actor actor{Bytes(reader.bin()), Bytes(reader.bin())};
  return reader.ok() ? std::optional(std::move(actor)) : std::nullopt;
}

}  // namespace atolldb::audit

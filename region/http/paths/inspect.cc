// GET /v1/inspect: what every replica in every region holds of one key. The key stands in the query, because
// browsers rewrite the keys "." and ".." in a path, and the empty key has no path.

#include <algorithm>
#include <charconv>

#include "region/http/paths/console.h"
#include "region/http/paths/gathered.h"
#include "region/http/protocol/encoding.h"
#include "region/request/request_own_keys.h"
#include "region/services/diagnosis/key_content.h"

namespace atolldb::http {
namespace {

using OrderedJson = nlohmann::ordered_json;

// The replicas that hold the same content.
struct KeyVersion {
  OrderedJson content;
  const OrderedJson* report = nullptr;  // of the first replica
  OrderedJson replicas = OrderedJson::array();
};

// Brings a part of a node's report into the form of the HTTP API: bytes are a string or {"base64": ...}, and
// whatever has a dot names the node and the region that wrote it.
OrderedJson in_api_form(const OrderedJson& part, const Gathered& cluster, const Door& door) {
  constexpr BytesView kEncoded = "_base64";
  if (!part.is_structured()) return part;
  OrderedJson out = part.is_array() ? OrderedJson::array() : OrderedJson::object();
  for (const auto& [name, item] : part.items()) {
    if (part.is_array())
      out.push_back(in_api_form(item, cluster, door));
    else if (name.ends_with(kEncoded))
      out[name.substr(0, name.size() - kEncoded.size())] = {{"base64", item}};
    else if (name != "hlc")  // JavaScript would round a number of 64 bits.
      out[name] = in_api_form(item, cluster, door);
  }
  if (!part.is_object() || !part.contains("dot")) return out;
  const std::string dot = part.value("dot", "");
  uint16_t writer = 0;
  std::from_chars(dot.data(), dot.data() + dot.size(), writer);
  const topology::Node* node = cluster.topology.find(NodeNumber{writer});
  out["node"] = node == nullptr ? OrderedJson() : OrderedJson(node->name);
  out["region"] = door.region_of(NodeNumber{writer});
  return out;
}

// Says why a replica's report shows nothing of the key. Returns an empty string if it does.
std::string why_not_inspected(const Gathered& cluster, const Gathered::Node& node) {
  if (node.report.is_null()) return cluster.why_missing(node);
  return node.report.value("replica", false) ? ""
                                             : node.report.value("refused", "holds no replica at present");
}

bool lists_all_items(const OrderedJson& content) {
  return !content.contains("more_items") &&
         content.value("elements", OrderedJson::array()).size() >=
             content.value("element_count", size_t{0}) &&
         content.value("fields", OrderedJson::array()).size() >= content.value("field_count", size_t{0});
}

OrderedJson version_json(const KeyVersion& version, const Gathered& cluster, const Door& door) {
  OrderedJson content = version.content;
  for (const char* name : {"value", "value_base64", "value_bytes", "hyperloglog_count", "error"})
    if (version.report->contains(name)) content[name] = version.report->at(name);
  OrderedJson out = in_api_form(content, cluster, door);
  out["replicas"] = version.replicas;
  return out;
}

Answer inspection_answer(const Gathered& cluster, const Key& key, const Door& door) {
  std::vector<KeyVersion> versions;
  OrderedJson missing = OrderedJson::array();
  for (const Gathered::Node& node : cluster.nodes) {
    OrderedJson replica{{"node", node.place.name}, {"region", node.region}};
    if (const std::string why = why_not_inspected(cluster, node); !why.empty()) {
      replica["why"] = why;
      missing.push_back(std::move(replica));
      continue;
    }
    OrderedJson content = diagnosis::content_of(node.report);
    auto same = std::ranges::find_if(versions, [&](const KeyVersion& one) { return one.content == content; });
    if (same == versions.end()) same = versions.insert(same, {std::move(content), &node.report});
    replica["committed"] = node.report.value("settled", false);
    replica["coordinates"] = node.report.value("coordinator", "") == node.place.name;
    same->replicas.push_back(std::move(replica));
  }
  std::ranges::stable_sort(versions, std::greater(),
                           [](const KeyVersion& one) { return one.replicas.size(); });
  OrderedJson listed = OrderedJson::array();
  for (const KeyVersion& version : versions) listed.push_back(version_json(version, cluster, door));
  const bool is_whole = std::ranges::all_of(versions, lists_all_items, &KeyVersion::content);
  return ordered_answer({{"key", OrderedJson(json_of(BytesView(key.bytes())))},
                         {"database", key.database()},
                         {"partition", raw(cluster.topology.placement.place(key).partition)},
                         {"equal", versions.size() == 1 && missing.empty()},
                         {"all_items", is_whole},
                         {"versions", listed},
                         {"missing", missing}});
}

}  // namespace

Answer inspect_key(const Exchange& exchange) {
  const auto given = exchange.target.query.find("key");
  if (given == exchange.target.query.end()) return invalid("found no key, expected ?key= and the key");
  const Key key(given->second, exchange.common.key.database());
  if (region::is_own(key)) return failure(403, "refused", region::kWhyOwn);
  region::Request request = exchange.request(region::Op::inspect_all);
  request.key = key;
  return answer_gathered(exchange.door.ask(std::move(request)), [&](const Gathered& cluster) {
    return inspection_answer(cluster, key, exchange.door);
  });
}

}  // namespace atolldb::http

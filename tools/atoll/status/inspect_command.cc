// `atoll inspect KEY` shows what every replica in every region stores for a key, and where they differ.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <chrono>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <thread>
#include <vector>

#include "crdt/base/utf8.h"
#include "region/services/diagnosis/key_content.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/json_bytes.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/connect/topology_in_use.h"
#include "topology/ring.h"

namespace atolldb::tools {
namespace {

using client::Client;
using diagnosis::content_of;
using topology::Topology;
using Json = nlohmann::ordered_json;

constexpr size_t kShownBytesMax = 200;  // The table cuts longer values short.
constexpr size_t kShownElementsMax = 20;
// Followers apply an acknowledged write only when they learn of its commit (rule 12 of
// docs/internals/replication.md), and other regions get it later still. Such a difference is no fault.
constexpr std::chrono::milliseconds kAgreementAwaitedFor{2000}, kFirstInspectionPause{20};

struct Replica {
  const topology::Node* node = nullptr;
  Json answer;  // This is the node's reply, or {"unreachable": why}.
  bool reachable() const { return !answer.contains("unreachable"); }
};

// Groups the replicas that hold the same content for the key.
struct Group {
  Json content;
  std::vector<const Replica*> replicas;
};

// Returns the letter that comes `index` places after `first`, such as "B" for 1 and 'A'.
std::string letter(size_t index, char first) {
  return std::string(1, static_cast<char>(first + std::min<size_t>(index, 25)));
}

std::vector<Replica> ask_replicas(Client& client, const Topology& topology, KeyView key) {
  const PartitionId partition = topology.placement.place(key).partition;
  std::vector<NodeNumber> nodes;
  for (const topology::Region& region : topology.regions) {
    const topology::Ring ring(topology, region.id);
    const auto replicas = ring.replicas(partition);
    nodes.insert(nodes.end(), replicas.begin(), replicas.end());
  }
  region::Request request;
  request.op = region::Op::inspect;
  request.key = Key(key);
  const std::vector<region::Response> answers = ask_nodes(client, nodes, request);
  std::vector<Replica> out;
  for (size_t i = 0; i < nodes.size(); ++i) {
    const bool done = answers[i].outcome == region::Outcome::done;
    Json answer = done ? Json::parse(answers[i].value, nullptr, false) : Json();
    if (!answer.is_object())
      answer = {{"unreachable", done ? "an answer that is not a JSON object" : answers[i].message}};
    out.push_back({topology.find(nodes[i]), std::move(answer)});
  }
  return out;
}

std::vector<Group> group(const std::vector<Replica>& replicas) {
  std::vector<Group> groups;
  for (const Replica& replica : replicas) {
    if (!replica.reachable()) continue;
    const Json content = content_of(replica.answer);
    auto same =
        std::find_if(groups.begin(), groups.end(), [&](const Group& g) { return g.content == content; });
    if (same == groups.end()) same = groups.insert(groups.end(), Group{content, {}});
    same->replicas.push_back(&replica);
  }
  std::stable_sort(groups.begin(), groups.end(),
                   [](const Group& a, const Group& b) { return a.replicas.size() > b.replicas.size(); });
  return groups;
}

bool all_agree(const std::vector<Replica>& replicas, const std::vector<Group>& groups) {
  return groups.size() == 1 &&
         std::all_of(replicas.begin(), replicas.end(), [](const Replica& r) { return r.reachable(); });
}

// Returns the field's text. A binary field is stored under the name "<field>_base64".
std::string bytes_text(const Json& object, const std::string& field) {
  const std::string encoded = field + "_base64";
  std::string text =
      object.contains(encoded) ? "base64:" + text_of(object, encoded) : printable(text_of(object, field));
  if (text.size() <= kShownBytesMax) return text;
  const size_t bytes = object.value(field + "_bytes", text.size());  // The node cuts long names short.
  return std::string(utf8_beginning(text, kShownBytesMax)) + "... (" + std::to_string(bytes) + " bytes)";
}

// Returns a time such as "2026-11-21T10:50:23.417Z", or "-" if the field is missing.
std::string wall_time(const Json& sibling, const char* name = "wall_ms") {
  const auto found = sibling.find(name);
  if (found == sibling.end() || !found->is_number_unsigned()) return "-";
  return precise_time_of(found->get<uint64_t>());
}

// Returns the index of `value` in `distinct`, after appending the value if it is new.
size_t place_among(std::vector<Json>& distinct, const Json& value) {
  const auto found = std::find(distinct.begin(), distinct.end(), value);
  const auto place = static_cast<size_t>(found - distinct.begin());
  if (found == distinct.end()) distinct.push_back(value);
  return place;
}

std::string clock_text(const Json& clock) {
  if (!clock.is_object()) return clock.is_string() ? clock.get<std::string>() : clock.dump();
  std::string out;
  for (const auto& [actor, counters] : clock.items())
    out += (out.empty() ? "" : ", ") + actor + ":" +
           (counters.is_string() ? counters.get<std::string>() : counters.dump());
  return out;
}

void print_replicas(const std::vector<Replica>& replicas, const std::vector<Group>& groups,
                    const Topology& topology) {
  Table table({{"replica"}, {"region"}, {"holds"}, {"clock"}, {"settled"}, {"epoch"}, {"coordinator"}});
  std::vector<Json> clocks;
  for (const Replica& replica : replicas) {
    const Json& answer = replica.answer;
    const std::string& region = topology.region(replica.node->region).name;
    if (!replica.reachable()) {
      table.add({replica.node->name, region, "no answer: " + text_of(answer, "unreachable")});
      continue;
    }
    size_t at = 0;
    while (groups[at].content != content_of(answer)) ++at;
    table.add({replica.node->name, region, letter(at, 'A'),
               letter(place_among(clocks, answer.value("clock", Json())), 'a'), text_of(answer, "settled"),
               text_of(answer, "epoch"), text_of(answer, "coordinator")});
  }
  table.print(std::cout);
  std::cout << "\n";
  for (size_t i = 0; i < clocks.size(); ++i)
    std::cout << "clock " << letter(i, 'a') << ": " << clock_text(clocks[i]) << "\n";
}

void print_siblings(const std::string& heading, const Json& siblings) {
  if (!siblings.is_array() || siblings.empty()) return;
  Table table({{"  " + heading}, {"dot"}, {"hlc"}, {"wall clock"}});
  for (const Json& sibling : siblings)
    table.add({"  " + bytes_text(sibling, "value"), text_of(sibling, "dot"), text_of(sibling, "hlc"),
               wall_time(sibling)});
  table.print(std::cout);
}

void print_totals(const Json& totals) {
  if (!totals.is_array() || totals.empty()) return;
  std::cout << "  running totals by actor:\n";
  for (const Json& total : totals) std::cout << "    " << printable(total.dump()) << "\n";
}

std::string element_text(const Json& element) {
  if (element.is_string()) return printable(element.get<std::string>());
  if (!element.is_object()) return printable(element.dump());
  std::string dots;
  for (const Json& dot : element.value("dots", Json::array()))
    dots += (dots.empty() ? "" : " ") + (dot.is_string() ? dot.get<std::string>() : dot.dump());
  return bytes_text(element, "element") + "  " + dots;
}

void print_elements(const Json& content) {
  const auto elements = content.find("elements");
  if (elements == content.end() || !elements->is_array() || elements->empty()) return;
  const std::string type = text_of(content, "type");
  std::cout << "  " << text_of(content, "element_count")
            << (type == "list"     ? " items from left to right"
                : type == "stream" ? " entries, region by region"
                                   : " elements")
            << ", each with its dots:\n";
  for (size_t i = 0; i < std::min(kShownElementsMax, elements->size()); ++i)
    std::cout << "    " << element_text((*elements)[i]) << "\n";
  if (elements->size() > kShownElementsMax) std::cout << "    ... --json shows " << elements->size() << "\n";
}

void print_fields(const Json& content) {
  const Json fields = content.value("fields", Json::array());
  if (!fields.is_array() || fields.empty()) return;
  const bool has_scores = text_of(content, "type") == "zset";
  const char* noun = has_scores                             ? "member"
                     : text_of(content, "type") == "stream" ? "consumer group"
                                                            : "field";
  std::cout << "  " << text_of(content, "field_count") << " " << noun << "s:\n";
  for (size_t i = 0; i < std::min(kShownElementsMax, fields.size()); ++i) {
    std::cout << "  " << noun << " " << bytes_text(fields[i], "field");
    if (fields[i].contains("expires_ms")) std::cout << ", expires " << wall_time(fields[i], "expires_ms");
    std::cout << (has_scores ? ", score " + bytes_text(fields[i], "value") : "") << "\n";
    print_siblings(has_scores ? "score" : "value", fields[i].value("siblings", Json()));
    print_totals(fields[i].value("totals", Json()));
  }
  if (fields.size() > kShownElementsMax) std::cout << "  ... --json shows " << fields.size() << "\n";
}

std::string timer_text(const Json& timer) {
  const std::string until = wall_time(timer, "expires_ms");
  std::string text = text_of(timer, "dot") + (until == "-" ? " removes the TTL" : " expires " + until);
  const auto names = timer.value("names", std::vector<std::string>());
  if (!names.empty()) text += ", for the values";
  for (const std::string& dot : names) text += " " + dot;
  if (const Json seen = timer.value("seen", Json()); !seen.empty()) text += ", has seen " + clock_text(seen);
  return timer.value("closed", false) ? text + ", covers no other values" : text;
}

// Replicas with equal content may hold different timers, so the heading names the replica.
void print_timers(const Replica& replica) {
  std::string lines;
  for (const Json& timer : replica.answer.value("timers", Json::array()))
    lines += "    key: " + timer_text(timer) + "\n";
  const Json fields = replica.answer.value("fields", Json::array());
  for (const Json& timer : replica.answer.value("field_timers", Json::array()))
    if (const size_t at = timer.value("field_index", fields.size());
        at < std::min(kShownElementsMax, fields.size()))
      lines += "    field " + bytes_text(fields[at], "field") + ": " + timer_text(timer) + "\n";
  if (!lines.empty()) std::cout << "  TTL changes stored on " << replica.node->name << ":\n" << lines;
}

void print_groups(const std::vector<Group>& groups) {
  for (size_t i = 0; i < groups.size(); ++i) {
    const Json& content = groups[i].content;
    std::cout << "\n" << letter(i, 'A') << ": " << text_of(content, "type") << "\n";
    if (const std::string until = wall_time(content, "expires_ms"); until != "-")
      std::cout << "  expires " << until << "\n";
    if (const Json& answer = groups[i].replicas.front()->answer; answer.contains("hyperloglog_count"))
      std::cout << "  a HyperLogLog of about " << text_of(answer, "hyperloglog_count") << " elements\n";
    print_siblings("value", content.value("siblings", Json()));
    if (const Json pieces = content.value("pieces", Json()); pieces.is_object())
      std::cout << "  stored pieces: " << text_of(pieces, "count") << "\n";
    print_totals(content.value("totals", Json()));
    print_elements(content);
    print_fields(content);
    print_timers(*groups[i].replicas.front());
    print_siblings("overwritten unseen", content.value("journal", Json()));
    for (const std::string& dot : content.value("fences", std::vector<std::string>()))
      std::cout << "  fence: the delete " << dot << " hides concurrent writes\n";
    print_siblings("hidden by a fence", content.value("fenced_values", Json()));
  }
}

Json json_of(const Topology& topology, KeyView key, const std::vector<Replica>& replicas,
             const std::vector<Group>& groups) {
  Json out;
  put_bytes(out, "key", key.bytes());
  if (key.database() > 0) out["database"] = key.database();
  out["partition"] = raw(topology.placement.place(key).partition);
  if (topology.placement.is_whole(key.database()))
    out["whole_database"] = true;
  else if (topology.placement.by_slots)
    out["slot"] = slot_of(key.bytes());
  out["equal"] = all_agree(replicas, groups);
  out["replicas"] = Json::array();
  for (const Replica& replica : replicas) {
    Json one = {{"node", replica.node->name}, {"region", topology.region(replica.node->region).name}};
    one.update(replica.answer);
    out["replicas"].push_back(std::move(one));
  }
  return out;
}

std::string reason_for_partition(const Placement& placement, KeyView key) {
  if (!placement.by_slots) return {};
  return placement.is_whole(key.database()) ? " (whole database)"
                                            : " (slot " + std::to_string(slot_of(key.bytes())) + ")";
}

int run_inspect(const Globals& globals, KeyView key) {
  const auto cluster = open_cluster_in_use(globals);
  if (!cluster) return report("inspect", cluster.error());
  const Topology& topology = cluster->topology();
  std::vector<Replica> replicas = ask_replicas(cluster->client(), topology, key);
  // A node that is out of the ring has been replaced by another replica.
  Topology rings = topology;
  if (std::ranges::any_of(replicas, [](const Replica& one) { return !one.answer.value("replica", false); }))
    if (const auto now = cluster->ask_revision(); now && !now->out.empty()) {
      rings = without_out(topology, now->out);
      replicas = ask_replicas(cluster->client(), rings, key);
    }
  std::vector<Group> groups = group(replicas);
  const auto deadline = std::chrono::steady_clock::now() + kAgreementAwaitedFor;
  // The pauses grow, because inspecting a large key is expensive for the nodes.
  for (auto pause = kFirstInspectionPause;
       groups.size() > 1 && std::chrono::steady_clock::now() + pause < deadline; pause *= 3) {
    std::this_thread::sleep_for(pause);
    replicas = ask_replicas(cluster->client(), rings, key);
    groups = group(replicas);
  }
  if (globals.json) {
    std::cout << json_of(topology, key, replicas, groups).dump() << "\n";
  } else {
    std::cout << "key " << printable_name(key.bytes())
              << (key.database() > 0 ? ", database " + std::to_string(key.database()) : "") << ", partition "
              << raw(topology.placement.place(key).partition) << reason_for_partition(topology.placement, key)
              << "\n";
    print_replicas(replicas, groups, topology);
    if (groups.size() > 1) std::cout << "\nDIFFERENT: " << groups.size() << " versions\n";
    print_groups(groups);
  }
  return all_agree(replicas, groups) ? 0 : kFailedStatus;
}

}  // namespace

void register_inspect(CLI::App& app, Globals& globals) {
  CLI::App& command =
      add_command(app, globals, "inspect", "Show what every replica in every region stores for a key");
  auto key = std::make_shared<std::string>();
  command.add_option("KEY", *key, "The key")->required();
  auto database = std::make_shared<uint8_t>(uint8_t{0});
  command.add_option("--database", *database, "The key's database number")
      ->check(CLI::Range(0, kDatabases - 1))
      ->default_str("0");
  command.callback(
      [&globals, key, database] { globals.exit_status = run_inspect(globals, KeyView(*key, *database)); });
}

}  // namespace atolldb::tools

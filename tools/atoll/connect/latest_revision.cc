#include "tools/atoll/connect/latest_revision.h"

#include <algorithm>
#include <map>
#include <utility>

#include "region/request/request_revision.h"
#include "tools/atoll/base/whole_file.h"
#include "tools/atoll/connect/node_calls.h"
#include "topology/copies/stamped_file.h"
#include "topology/format.h"
#include "topology/region_steps.h"

namespace atolldb::tools {
namespace {

constexpr size_t kFirstContacts = 9, kContactsAtOnce = 64, kEnoughRevisions = 3;
constexpr uint32_t kRevisionWithinMs = 4'000;
constexpr Duration kFurtherRevisionsWithin = Duration::millis(100),
                   kAllRevisionsWithin = Duration::seconds(3);

// Says which regions have given each other up. `answers` has the revision that each node uses.
std::string find_split(const std::map<NodeNumber, topology::Revision>& answers) {
  for (const auto& [number, own] : answers) {
    const topology::Node* node = own.file.find(number);
    if (node == nullptr || own.regions.empty()) continue;
    for (const auto& [other_number, other] : answers) {
      const topology::Node* apart = other.file.find(other_number);
      if (apart == nullptr || !topology::has_split(own, node->region, other)) continue;
      return "nodes " + node->name + " and " + apart->name +
             " run as separate clusters, because a region was given up while it was only cut off. Keep one "
             "of "
             "them, and pass a file with only its nodes as -t "
             "(docs/operations/regions.md#two-regions-gave-each-other-up)";
    }
  }
  return {};
}

// A node of a new region has the number 0 until it joins, and was started with the next file.
bool is_later(const topology::Revision& one, const topology::Revision& other) {
  if (one.number != other.number) return one.number > other.number;
  return one.file.regions.size() < other.file.regions.size();
}

// Fails with Errc::refused if the cluster has split in two.
Result<topology::Revision> latest_of(const std::map<NodeNumber, topology::Revision>& answers) {
  ensure(!answers.empty(), "some node has answered");
  if (std::string why = find_split(answers); !why.empty()) return {Errc::refused, std::move(why)};
  const topology::Revision* latest = &answers.begin()->second;
  for (const auto& [node, revision] : answers)
    if (is_later(revision, *latest)) latest = &revision;
  return *latest;
}

// Returns whether the node failed to answer for a reason that says nothing about its version.
bool is_silent(const NodeAnswer& answer) {
  if (!answer.response) return true;
  const region::Response& response = *answer.response;
  return response.outcome != region::Outcome::done &&
         (response.code == Errc::busy || response.code == Errc::timeout ||
          response.code == Errc::unavailable);
}

// Collects the revisions with which the nodes of a copy answer.
class RevisionSurvey {
 public:
  explicit RevisionSurvey(const TopologyCopy& copy) : copy_(copy) {}

  void ask(const std::vector<Contact>& contacts, const std::string& secret_key) {
    region::Request request{.op = region::Op::file};
    request.deadline_ms = kRevisionWithinMs;
    const auto results = call_contacts(contacts, secret_key, request, copy_.topology.placement.by_slots,
                                       [this](const region::Response& response) { return note(response); });
    for (size_t i = 0; i < results.size(); ++i) {
      const Error error = results[i] ? Error{results[i]->code, results[i]->message} : results[i].error();
      if (results[i] && results[i]->outcome == region::Outcome::done) {
        const auto revision = region::decode_revision(results[i]->value);
        if (!revision && revision.error().code == Errc::forbidden) failure_ = revision.error();
        if (revision && revision->file.digest != copy_.topology.digest)
          strangers_[contacts[i].address.text()] = revision->file.cluster;
        continue;
      }
      have_all_answered_ = false;
      if (failure_.code != Errc::forbidden)
        failure_ = {error.code == Errc::forbidden ? error.code : Errc::unavailable,
                    contacts[i].address.text() + ": " + error.message};
    }
  }

  bool is_decided() const { return recent_ > 0; }

  Result<topology::Revision> result() const {
    // The numbers of all nodes go back when a cluster is restored from a cold copy.
    const bool is_usable = is_decided() || (have_all_answered_ && !answers_.empty());
    auto latest = is_usable ? latest_of(answers_) : failure_;
    for (const topology::Node& node : (latest ? latest->file : copy_.topology).nodes)
      if (const auto stranger = strangers_.find(node.client.text()); stranger != strangers_.end())
        return {Errc::refused, stranger->first + ", the address of " + node.name +
                                   ", now belongs to another cluster, which is called " + stranger->second};
    return latest;
  }

 private:
  Duration note(const region::Response& response) {
    const Duration full = Duration::millis(kRevisionWithinMs);
    auto revision = region::decode_revision(response.value);
    if (!revision || revision->file.digest != copy_.topology.digest) return full;
    if (revision->number >= copy_.number) ++recent_;
    // A region that was given up since the copy was made may run on as a separate cluster.
    const bool may_have_split =
        std::ranges::any_of(revision->given_up_nodes(revision->number),
                            [this](NodeNumber node) { return copy_.topology.find(node) != nullptr; });
    answers_[response.node] = std::move(*revision);
    if (may_have_split || recent_ == 0) return full;
    return recent_ < kEnoughRevisions ? kFurtherRevisionsWithin : Duration();
  }

  const TopologyCopy& copy_;
  std::map<NodeNumber, topology::Revision> answers_;
  std::map<std::string, std::string> strangers_;  // the names of other clusters, by address
  size_t recent_ = 0;                             // the number of answers that are not older than the copy
  bool have_all_answered_ = true;
  Error failure_{Errc::unavailable, "no node answers"};
};

}  // namespace

Result<TopologyCopy> load_copy(const std::string& path) {
  auto loaded = topology::load(path);
  if (!loaded) return loaded.error();
  return TopologyCopy{std::move(*loaded), topology::stamped_number(read_whole(path))};
}

bool is_same_cluster(const topology::Topology& a, const topology::Topology& b) {
  return a.digest == b.digest && std::ranges::any_of(a.nodes, [&b](const topology::Node& node) {
           const topology::Node* other = b.find(node.number);
           return other != nullptr && other->client.text() == node.client.text();
         });
}

Result<topology::Revision> ask_revision(const topology::Topology& known) {
  return ask_revision(known, numbers_in(known));
}

Result<topology::Revision> ask_revision(const topology::Topology& known,
                                        const std::vector<NodeNumber>& nodes) {
  std::map<NodeNumber, topology::Revision> answers;
  std::string older, foreign;
  for (const NodeAnswer& answer : ask_nodes(known, nodes, {.op = region::Op::file}, kAllRevisionsWithin)) {
    if (is_silent(answer)) continue;
    if (answer.response->code == Errc::forbidden)
      return {Errc::forbidden, known.find(answer.node)->name + ": " + answer.response->message};
    const auto revision = region::decode_revision(answer.response->value);
    if (!revision && revision.error().code == Errc::forbidden) return revision.error();
    if (answer.response->outcome != region::Outcome::done || !revision) {
      older = known.find(answer.node)->name;
      continue;
    }
    if (revision->file.digest == known.digest)
      answers[answer.node] = *revision;
    else
      foreign = known.find(answer.node)->client.text() + " belongs to cluster " + revision->file.cluster +
                ", and the topology file describes another cluster. If you have edited the file: " +
                topology::why_another_cluster(revision->file, known);
  }
  if (!older.empty())
    return {
        Errc::version,
        "node " + older + " runs a version that reads the topology file only at startup: upgrade it first"};
  if (!answers.empty()) return latest_of(answers);
  if (!foreign.empty()) return {Errc::refused, std::move(foreign)};
  return {Errc::unavailable, "no node answers: is -t the file that the nodes use?"};
}

std::vector<std::vector<Contact>> contact_groups(const topology::Topology& topology) {
  std::vector<std::vector<Contact>> groups(1);
  for (size_t rank = 0; rank < topology.nodes.size(); ++rank)
    for (const topology::Region& region : topology.regions) {
      if (rank >= region.nodes.size()) continue;
      if (groups.back().size() == (groups.size() == 1 ? kFirstContacts : kContactsAtOnce))
        groups.emplace_back();
      const topology::Node& node = *topology.find(region.nodes[rank]);
      groups.back().push_back({node.client, node.public_key});
    }
  return groups;
}

Result<topology::Revision> find_latest_revision(const TopologyCopy& copy, const std::string& secret_key,
                                                const std::optional<Contact>& last_resort) {
  auto groups = contact_groups(copy.topology);
  if (last_resort) groups.push_back({*last_resort});
  RevisionSurvey survey(copy);
  for (const std::vector<Contact>& group : groups)
    if (!survey.is_decided()) survey.ask(group, secret_key);
  return survey.result();
}

topology::Topology with_known_addresses(const topology::Topology& file, const topology::Topology& known) {
  topology::Topology used = topology::without_empty_places(file);
  for (topology::Node& node : used.nodes)
    if (const topology::Node* own = known.find(node.number);
        own != nullptr && own->public_key == node.public_key)
      node.client = own->client;
  return used;
}

}  // namespace atolldb::tools

#include "tools/atoll/connect/latest_revision.h"

#include <algorithm>
#include <iostream>
#include <map>
#include <utility>

#include "region/request/request_revision.h"
#include "tools/atoll/base/whole_file.h"
#include "tools/atoll/connect/known_cluster.h"
#include "topology/copies/stamped_file.h"
#include "topology/format.h"
#include "topology/region_steps.h"

namespace atolldb::tools {
namespace {

constexpr size_t kFirstContacts = 9, kContactsAtOnce = 64, kEnoughRevisions = 3;
constexpr uint32_t kRevisionWithinMs = 4'000;
constexpr Duration kFurtherRevisionsWithin = Duration::millis(100);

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
bool is_silent(const region::Response& response) {
  return response.outcome != region::Outcome::done &&
         (!is_from_node(response) || response.code == Errc::busy || response.code == Errc::timeout ||
          response.code == Errc::unavailable);
}

// Collects the revisions with which the nodes of a topology answer.
class RevisionSurvey {
 public:
  RevisionSurvey(const topology::Topology& known, const RevisionSearch& search)
      : known_(known), search_(search) {}

  // Returns the contacts that may answer with another key. If the key was left out only as a trial, those are
  // the contacts that refuse the request. Otherwise, they are the contacts that were not reached.
  std::vector<Contact> ask(const std::vector<Contact>& contacts, const std::string& secret_key,
                           bool is_trial = false) {
    const auto results = call_contacts(
        contacts, secret_key, {.op = region::Op::file, .deadline_ms = kRevisionWithinMs},
        known_.placement.by_slots, [this](const region::Response& response) { return note(response); });
    std::vector<Contact> again;
    for (size_t i = 0; i < results.size(); ++i) {
      const bool is_forbidden = (results[i] ? results[i]->code : results[i].error().code) == Errc::forbidden;
      if (is_trial ? is_forbidden : !results[i] && !is_forbidden) again.push_back(contacts[i]);
      if (!is_trial || !is_forbidden) note_failure(contacts[i].address.text(), results[i]);
    }
    return again;
  }

  bool is_decided() const { return recent_ > 0; }

  Result<topology::Revision> result() const {
    if (objection_ && !search_.is_quick) return *objection_;
    // The numbers of all nodes go back when a cluster is restored from a cold copy.
    const bool is_usable = is_decided() || (have_all_answered_ && !answers_.empty());
    auto latest = is_usable ? latest_of(answers_) : failure_;
    // A change of the topology must be able to remove a node whose address another cluster has taken.
    if (is_usable && !search_.is_quick) return latest;
    for (const topology::Node& node : (latest ? latest->file : known_).nodes)
      if (const auto stranger = strangers_.find(node.client.text()); stranger != strangers_.end())
        return {Errc::refused, describe_stranger(node, stranger->second)};
    return latest;
  }

 private:
  // Keeps a revision of this cluster, and returns how much longer to wait for the other nodes.
  Duration note(const region::Response& response) {
    const Duration full = Duration::millis(kRevisionWithinMs);
    auto revision = region::decode_revision(response.value);
    if (!revision || revision->file.digest != known_.digest) return full;
    if (revision->number >= search_.known_number) ++recent_;
    // A region that was given up since the known topology may run on as a separate cluster.
    const bool may_have_split =
        std::ranges::any_of(revision->given_up_nodes(revision->number),
                            [this](NodeNumber node) { return known_.find(node) != nullptr; });
    answers_[response.node] = std::move(*revision);
    if (!search_.is_quick || may_have_split || recent_ == 0) return full;
    return recent_ < kEnoughRevisions ? kFurtherRevisionsWithin : Duration();
  }

  void note_failure(const std::string& address, const Result<region::Response>& answer) {
    if (!answer || answer->outcome != region::Outcome::done) {
      const Error error = answer ? Error{answer->code, answer->message} : answer.error();
      have_all_answered_ = false;
      if (search_.is_quick && failure_.code != Errc::forbidden)
        failure_ = {error.code == Errc::forbidden ? error.code : Errc::unavailable,
                    address + ": " + error.message};
    }
    if (!answer || is_silent(*answer)) return;
    const topology::Node* node = known_.find(answer->node);
    const std::string name = node != nullptr ? node->name : address;
    const auto revision = region::decode_revision(answer->value);
    if (revision && revision->file.digest != known_.digest) strangers_[address] = revision->file;
    if (revision || (objection_ && objection_->code == Errc::forbidden)) return;
    if (answer->code == Errc::forbidden)
      objection_ = Error{Errc::forbidden, name + ": " + answer->message};
    else if (revision.error().code == Errc::forbidden)
      objection_ = failure_ = revision.error();
    else
      objection_ = Error{
          Errc::version,
          "node " + name + " runs a version that reads the topology file only at startup: upgrade it first"};
  }

  std::string describe_stranger(const topology::Node& node, const topology::Topology& other) const {
    if (search_.is_quick)
      return node.client.text() + ", the address of " + node.name +
             ", now belongs to another cluster, which is called " + other.cluster;
    return node.client.text() + " belongs to cluster " + other.cluster +
           ", and the topology file describes another cluster. If you have edited the file: " +
           topology::why_another_cluster(other, known_);
  }

  const topology::Topology& known_;
  const RevisionSearch& search_;
  std::map<NodeNumber, topology::Revision> answers_;
  std::map<std::string, topology::Topology> strangers_;  // other clusters, by address
  size_t recent_ = 0;  // the number of answers that are not older than the known topology
  bool have_all_answered_ = true;
  std::optional<Error> objection_;  // A single node can rule out a change of the topology.
  Error failure_{Errc::unavailable, "no node answers: is -t the file that the nodes use?"};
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

void warn_if_refused(const Result<topology::Revision>& found) {
  if (!found && found.error().code == Errc::refused)
    std::cerr << "atoll: warning: " << found.error().message << "\n";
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

Result<topology::Revision> KnownCluster::ask_revision(const RevisionSearch& search) const {
  const auto secret_key = key_.secret();
  if (!secret_key) return secret_key.error();
  std::vector<Contact> all;
  for (const topology::Node& node : topology_.nodes)
    if (search.nodes.empty() || std::ranges::count(search.nodes, node.number) > 0)
      all.push_back({node.client, node.public_key});
  auto groups = search.is_quick ? contact_groups(topology_) : std::vector(1, all);
  if (search.last_resort) groups.push_back({*search.last_resort});
  RevisionSurvey survey(topology_, search);
  for (const std::vector<Contact>& group : groups) {
    if (survey.is_decided()) break;
    const std::vector<Contact> unreached = survey.ask(group, *secret_key);
    if (unreached.empty() || search.is_quick || key_.requires_encryption || secret_key->empty()) continue;
    // A node without users accepts no key. A node that insists on a key was only slow at first.
    survey.ask(survey.ask(unreached, "", true), *secret_key);
  }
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

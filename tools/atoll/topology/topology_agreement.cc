#include "tools/atoll/topology/topology_agreement.h"

#include <algorithm>
#include <chrono>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "region/request/file_vote.h"
#include "region/request/request_revision.h"
#include "tools/atoll/base/clock.h"
#include "topology/agreement.h"
#include "topology/ring.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

using region::FileBallot;
using region::FileVote;
using topology::Region;
using topology::Revision;
using topology::Topology;

constexpr Duration kAgreeWithin = Duration::seconds(8);
constexpr Duration kVoteWithin = Duration::seconds(2);
constexpr Duration kWriteWithin = Duration::seconds(4);
constexpr Duration kPause = Duration::millis(300);
constexpr int kRoundShift = 32;

std::string another_file(uint64_t number) {
  return "the nodes have begun to agree on another file with number " + std::to_string(number) +
         ": somebody applies one now, or was interrupted. Try again in a minute; `atoll topology apply "
         "--resume` continues that change";
}

void pause(std::random_device& entropy) { sleep_for(kPause + Duration::nanos(entropy() % kPause.ns)); }

struct Votes {
  std::set<NodeNumber> given;
  std::set<NodeNumber> older;  // nodes whose version is too old to vote
  uint64_t highest = 0;        // the highest ballot that any node has promised
  FileVote accepted;           // the vote with the highest accepted ballot
  uint64_t known = 0;          // the highest revision number that any node uses
  std::string forbidden;       // the error message if a node refuses this user
};

// Asks the nodes that the file lists; the others have no vote.
Votes ask_for_votes(const KnownCluster& present, std::vector<NodeNumber> nodes, const FileBallot& ballot) {
  std::erase_if(nodes, [&](NodeNumber node) { return present.topology().find(node) == nullptr; });
  region::Request request;
  request.op = region::Op::file;
  request.args.push_back(region::encode_ballot(ballot));
  Votes out;
  for (const NodeAnswer& answer : present.ask_each(nodes, request, kVoteWithin)) {
    if (answer.response && answer.response->code == Errc::forbidden) out.forbidden = answer.response->message;
    if (!answer.done()) continue;
    if (const auto revision = region::decode_revision(answer.response->value))
      out.known = std::max(out.known, revision->number);
    if (answer.response->values.empty()) {
      out.older.insert(answer.node);
      continue;
    }
    const auto vote = region::decode_vote(answer.response->values.front());
    if (!vote || vote->number != ballot.number) continue;
    out.highest = std::max(out.highest, vote->promised);
    if (vote->accepted > out.accepted.accepted) out.accepted = *vote;
    if (vote->promised == ballot.ballot && (ballot.file.empty() || vote->accepted == ballot.ballot))
      out.given.insert(answer.node);
  }
  return out;
}

// A recovering node may have forgotten an earlier vote. Its vote counts only beside those of all surviving
// nodes of its region, because any of them may be the last to know an agreed revision (rule 103).
std::set<NodeNumber> without_unsure_votes(const std::set<NodeNumber>& given, const Topology& file,
                                          const Statuses& statuses) {
  std::set<NodeNumber> counted = given;
  std::erase_if(counted, [&](NodeNumber node) {
    const auto& status = statuses.at(node);
    if (status.value("standing", "") == "vote") return false;
    const auto peers = status.value("peers", nlohmann::ordered_json::object());
    const auto is_missed = [&](NodeNumber other) {
      const auto peer = peers.find(file.find(other)->name);
      return !given.contains(other) && peer != peers.end() && peer->value("up", false);
    };
    return !status.value("awaited_nodes", nlohmann::ordered_json()).empty() ||
           std::ranges::any_of(file.region(file.find(node)->region).nodes, is_missed);
  });
  return counted;
}

std::string too_few_votes(const std::string& missing, const Statuses& statuses) {
  std::vector<std::string> waiting;
  for (const auto& [node, status] : statuses)
    if (status.value("standing", "vote") != "vote") waiting.push_back(status.value("node", ""));
  if (waiting.empty())
    return "too few nodes answer to agree on a topology file (" + missing +
           "): nothing was handed over; start more of them, and apply again";
  return "too few nodes can vote on a topology file (" + missing +
         "): nothing was handed over. These nodes run, but are "
         "starting or recovering: " +
         joined(waiting) + ". `atoll status` says what they wait for";
}

// ---- Older versions agree on a revision by writing it to a key.

enum class Written : uint8_t { yes, other, not_now };

// Whether enough replicas of the key run to accept a write.
bool takes_writes(const Topology& file, const Region& region, uint64_t number, const Statuses& statuses) {
  const PartitionId partition = file.placement.place(key_of_file(number, region)).partition;
  const topology::Ring ring(file, region.id);
  const auto replicas = ring.replicas(partition);
  const auto votes = std::ranges::count_if(replicas, [&](NodeNumber node) {
    const auto status = statuses.find(node);
    return status != statuses.end() && status->second.value("standing", "") == "vote";
  });
  return votes >= std::min<ptrdiff_t>(region.w, std::ssize(replicas));
}

Written write_key(const KnownCluster& present, const Region& region, uint64_t number, const Bytes& bytes,
                  const Statuses& statuses) {
  region::Request request;
  request.key = key_of_file(number, region);
  if (!takes_writes(present.topology(), region, number, statuses)) return Written::not_now;
  const auto asked =
      std::ranges::find_if(region.nodes, [&](NodeNumber node) { return statuses.contains(node); });
  const auto ask = [&] {
    auto answers = present.ask_each({*asked}, request, kWriteWithin);
    return std::move(answers.front().response);
  };
  request.op = region::Op::set;
  request.value = bytes;
  request.condition = region::Condition::absent;
  const auto written = ask();
  if (written && written->outcome == region::Outcome::done && written->number > 0) return Written::yes;
  request.op = region::Op::get;
  request.value.clear();
  request.condition = {};
  const auto found = ask();
  if (!found || found->outcome != region::Outcome::done || !found->found) return Written::not_now;
  return found->value == bytes ? Written::yes : Written::other;
}

}  // namespace

Key key_of_file(uint64_t number, const Region& region) {
  return Key("atoll:topology:" + std::to_string(number) + ":" + region.name);
}

Status agree_on(const KnownCluster& known, const Revision& now, const Revision& next,
                const std::vector<RegionId>& dead) {
  const Bytes bytes = region::encode_revision(next);
  const Topology present = now.with_leaving();
  const Statuses statuses = known.with(present).statuses(numbers_outside(present, dead));
  std::random_device entropy;
  // Older versions cannot read revisions with region changes or excluded nodes, and stewards write no keys.
  const auto is_old_form = [](const Revision& one) {
    return one.regions.empty() && !one.excludes_nodes() && one.invitations.empty();
  };
  const bool has_keys = is_old_form(now) && is_old_form(next) && !next.is_by_steward();
  bool in_all = has_keys;  // This stays true if every region stores the key.
  for (const Region& region : now.file.regions) {
    if (!has_keys) break;
    Written written = Written::not_now;  // The write is retried, as a failover may be in progress.
    for (const Instant end = monotonic_now() + kWriteWithin;; pause(entropy)) {
      written = write_key(known.with(now.file), region, next.number, bytes, statuses);
      if (written != Written::not_now || monotonic_now() >= end ||
          !takes_writes(now.file, region, next.number, statuses))
        break;
    }
    if (written == Written::other) return {Errc::refused, another_file(next.number)};
    in_all &= written == Written::yes;
  }
  std::vector<NodeNumber> nodes;  // Silent nodes are left out, because each would cost a timeout.
  for (const auto& [node, status] : statuses) nodes.push_back(node);
  const bool asks_recovering = !dead.empty() && std::ranges::any_of(statuses, [](const auto& one) {
    return one.second.value("awaits_regions", false);
  });
  uint64_t highest = 0;
  std::string missing, older;
  for (const Instant end = monotonic_now() + kAgreeWithin; monotonic_now() < end; pause(entropy)) {
    FileBallot ballot{
        next.number, ((highest >> kRoundShift) + 1) << kRoundShift | entropy(), {}, asks_recovering};
    for (const bool accept : {false, true}) {
      if (accept) ballot.file = bytes;
      Votes votes = ask_for_votes(known.with(now.file), nodes, ballot);
      if (asks_recovering) votes.given = without_unsure_votes(votes.given, now.file, statuses);
      if (!votes.forbidden.empty()) return {Errc::forbidden, votes.forbidden};
      highest = std::max(highest, votes.highest);
      if (votes.known >= next.number) return {Errc::refused, another_file(next.number)};
      if (votes.accepted.accepted > 0 && votes.accepted.file != bytes)
        return {Errc::refused, another_file(next.number)};
      missing = find_missing(now, votes.given, dead);
      older = joined(votes.older, [&](NodeNumber node) { return now.file.find(node)->name; });
      std::set<NodeNumber> all = votes.given;
      all.insert(votes.older.begin(), votes.older.end());
      if (!missing.empty() && in_all && are_enough(now, all)) return ok();
      if (!missing.empty()) break;
      if (accept) return ok();
    }
  }
  if (!older.empty())
    return {Errc::version,
            "the region takes no writes now, and " + older +
                " cannot agree on a topology file without them: nothing was handed over. Upgrade these "
                "nodes, and apply again"};
  return {Errc::unavailable, too_few_votes(missing, statuses)};
}

std::optional<Revision> find_begun(const KnownCluster& known, const Revision& now,
                                   const std::vector<NodeNumber>& nodes) {
  const uint64_t number = now.number + 1;
  const Votes votes = ask_for_votes(known.with(now.file), nodes, {number, 0, {}});
  if (votes.accepted.accepted > 0)
    if (auto found = region::decode_revision(votes.accepted.file)) return *found;
  if (!now.regions.empty() || now.excludes_nodes() || !now.invitations.empty()) return std::nullopt;
  region::Request read;
  read.op = region::Op::get;
  const Region& first = now.file.regions.front();
  read.key = key_of_file(number, first);
  const auto is_first = [&](NodeNumber node) { return std::ranges::count(first.nodes, node) > 0; };
  const auto asked = std::ranges::find_if(nodes, is_first);
  if (asked == nodes.end()) return std::nullopt;
  for (const NodeAnswer& answer : known.with(now.file).ask_each({*asked}, read, kVoteWithin))
    if (answer.done() && answer.response->found)
      if (auto found = region::decode_revision(answer.response->value)) return *found;
  return std::nullopt;
}

}  // namespace atolldb::tools

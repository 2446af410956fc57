#include "region/core/hot_survey.h"

#include <utility>

#include "region/core/formats/forms.h"
#include "region/core/repair/clock_gaps.h"
#include "region/core/routing/job.h"

namespace atolldb::region {

namespace {
bool counts_hot_keys(const Peer& peer) { return has_feature(peer, Feature::peer_reports); }
}  // namespace

void HotSurvey::begin(const ReplyTo& to) {
  if (open_.size() >= kOpenMax)
    return reject(node_, work_, to, Errc::busy, "too many clients are asking for hot keys; try again soon");
  const auto at = open_.try_emplace(++last_token_).first;
  Round& survey = at->second;
  survey.to = to;
  survey.until = node_.now.monotonic + kPatience + node_.peers.distance();
  survey.reports.push_back(own_report());
  ++work_.load.waiting;
  for (const auto& [number, peer] : node_.peers.all()) {
    if (!peer.local) continue;
    if (peer.up && counts_hot_keys(peer)) {
      work_.out.send(number, AskHotKeys{at->first});
      survey.awaited.insert(number);
    } else {
      survey.missing[number] = peer.up ? "older" : "down";
    }
  }
  if (survey.awaited.empty()) end(at);
}

// Returns this node's hot keys, and names the partitions that it coordinates, even those without requests.
HotReport HotSurvey::own_report() const {
  HotReport report = keys_.report(node_.now.monotonic);
  for (const auto& [id, partition] : partitions_.all())
    if (const auto coordinator = coordinator_to_report(*partition))
      report.partitions.push_back({id, node_.name_of(*coordinator), {}});
  return report;
}

// A coordinator of an older version sends no report, so the partition's other replicas name it instead.
std::optional<NodeNumber> HotSurvey::coordinator_to_report(const Partition& partition) const {
  if (leads(partition)) return node_.self;
  const NodeNumber promised = partition.promised().node;
  const Peer* peer = partition.is_member() ? node_.peers.find(promised) : nullptr;
  return peer != nullptr && peer->up && !counts_hot_keys(*peer) ? std::optional(promised) : std::nullopt;
}

void HotSurvey::on_asked(NodeNumber from, const AskHotKeys& asked) {
  if (node_.region_of(from) != node_.region) return;
  const Bytes report = encode_hot_report(own_report());
  work_.out.send(from, HotAnswer{asked.token, report});
}

void HotSurvey::on_answer(NodeNumber from, const HotAnswer& answer) {
  const auto at = open_.find(answer.token);
  if (at == open_.end() || at->second.awaited.erase(from) == 0) return;
  if (auto report = decode_hot_report(answer.report))
    at->second.reports.push_back(std::move(*report));
  else
    at->second.missing[from] = "silent";
  if (at->second.awaited.empty()) end(at);
}

void HotSurvey::tick() {
  keys_.tick(node_.now.monotonic);
  while (!open_.empty() && open_.begin()->second.until <= node_.now.monotonic) end(open_.begin());
}

void HotSurvey::end(Open::iterator at) {
  Round& survey = at->second;
  for (const NodeNumber number : survey.awaited) survey.missing[number] = "silent";
  HotReport report = sum_of(survey.reports);
  report.region = node_.home().name;
  for (const auto& [number, why] : survey.missing) report.missing.push_back({node_.name_of(number), why});
  respond(node_, work_, survey.to, {.value = encode_hot_report(report)});
  --work_.load.waiting;
  open_.erase(at);
}

}  // namespace atolldb::region

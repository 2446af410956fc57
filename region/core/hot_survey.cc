#include "region/core/hot_survey.h"

#include <utility>

#include "region/core/formats/forms.h"
#include "region/core/repair/clock_gaps.h"

namespace atolldb::region {

namespace {
bool counts_hot_keys(const Peer& peer) { return has_feature(peer, Feature::peer_reports); }
}  // namespace

void HotSurvey::begin(const ReplyTo& to) {
  if (survey_.size() >= kOpenMax)
    return reject(node_, work_, to, Errc::busy, "too many clients are asking for hot keys; try again soon");
  Tally tally{{own_report()}, {}};
  std::vector<NodeNumber> peers;
  for (const auto& [number, peer] : node_.peers.all()) {
    if (!peer.local) continue;
    tally.missing[number] = !peer.up ? "down" : counts_hot_keys(peer) ? "silent" : "older";
    if (peer.up && counts_hot_keys(peer)) peers.push_back(number);
  }
  ++work_.load.waiting;
  survey_.ask(to, peers, AskHotKeys{++last_token_}, kPatience + node_.peers.distance(), std::move(tally));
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
  const Bytes report = encode_hot_report(own_report());
  work_.out.send(from, HotAnswer{asked.token, report});
}

void HotSurvey::on_answer(NodeNumber from, const HotAnswer& answer) {
  survey_.collect(from, answer.token, [&](Tally& tally) {
    if (auto report = decode_hot_report(answer.report)) {
      tally.reports.push_back(std::move(*report));
      tally.missing.erase(from);
    }
    return true;
  });
}

void HotSurvey::tick() {
  keys_.tick(node_.now.monotonic);
  survey_.tick();
}

Response HotSurvey::finish(const Tally& tally) {
  HotReport report = sum_of(tally.reports);
  report.region = node_.home().name;
  for (const auto& [number, why] : tally.missing) report.missing.push_back({node_.name_of(number), why});
  --work_.load.waiting;
  return {.value = encode_hot_report(report)};
}

}  // namespace atolldb::region

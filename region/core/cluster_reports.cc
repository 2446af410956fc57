#include "region/core/cluster_reports.h"

#include <string>
#include <utility>

#include "region/request/request_revision.h"

namespace atolldb::region {

// An answer that was meant for an earlier process of this node must not match a question of this process.
uint64_t ClusterReports::next_token() { return uint64_t{node_.own.random} << 32 | ++tokens_; }

NodeReport ClusterReports::without_report(NodeNumber number) const {
  using State = NodeReport::State;
  NodeReport out;
  out.node = number;
  out.state = State::never_heard;
  const Peer* peer = node_.peers.find(number);
  if (peer == nullptr || !peer->heard_of()) return out;
  if (const auto* configuration = node_.configurations.find(number)) out.version = configuration->version;
  if (peer->up) {
    out.state = !has_feature(*peer, Feature::peer_reports) ? State::too_old : State::awaited;
    out.votes = node_.peers.votes(number);
    return out;
  }
  out.state = peer->deaf && !peer->silent ? State::deaf : State::silent;
  out.ms = static_cast<uint64_t>((node_.now.monotonic - peer->heard).as_millis());
  return out;
}

NodeReport ClusterReports::own_report(Bytes&& json) const {
  const bool votes = !node_.own.joining && node_.own.standing == Standing::vote;
  return {node_.self, NodeReport::State::reported,        0,
          votes,      node_.configurations.own().version, std::move(json)};
}

Response ClusterReports::response_of(const Reports& reports) const {
  Response response;
  response.value = encode_revision(node_.revision);
  for (const auto& [number, report] : reports) response.values.push_back(encode_node_report(report));
  return response;
}

void ClusterReports::ask_if_due(NodeNumber number, Source& source) {
  const Instant now = node_.now.monotonic;
  const bool is_open = source.token != 0;
  const Duration pause = is_open ? kRepeatAfter + node_.peers.delay(node_.now, number) : kRefreshEvery;
  if (now - source.asked < pause) return;
  if (!is_open) source.owed_since = now;
  source.asked = now;
  source.token = next_token();
  work_.out.send(number, AskReport{source.token, false, {}});
}

void ClusterReports::answer_cluster(const ReplyTo& to) {
  const Instant now = last_request_ = node_.now.monotonic;
  Reports reports;
  reports[node_.self] = own_report(node_.host.status_report());
  for (const auto& [number, peer] : node_.peers.all()) {
    NodeReport& report = reports[number] = without_report(number);
    if (report.state != NodeReport::State::awaited) {
      sources_.erase(number);
      continue;
    }
    Source& source = sources_[number];
    ask_if_due(number, source);
    const bool is_valid =
        !source.json.empty() && source.process == peer.speaks && now - source.received <= kKeptFor;
    if (is_valid) {
      report.state = NodeReport::State::reported;
      report.json = source.json;
      report.ms = static_cast<uint64_t>((now - source.written).as_millis());
    } else if (source.token != 0) {
      report.ms = static_cast<uint64_t>((now - source.owed_since).as_millis());
    }
  }
  respond(node_, work_, to, response_of(reports));
}

void ClusterReports::begin_inspection(const ReplyTo& to, const Key& key) {
  if (key.size() > kKeyBytesMax)
    return reject(node_, work_, to, Errc::too_large,
                  "found a key of " + std::to_string(key.size()) + " bytes, expected at most " +
                      std::to_string(kKeyBytesMax));
  if (inspections_.size() >= kInspectionsMax)
    return reject(node_, work_, to, Errc::busy, "too many keys are being inspected; try again soon");
  Reports reports;
  std::vector<NodeNumber> peers;
  const PartitionId partition = node_.topology.placement.place(key).partition;
  for (const RegionId home : node_.present)
    for (const NodeNumber number : node_.rings.replicas(home, partition)) {
      NodeReport& report = reports[number];
      report = number == node_.self ? own_report(node_.host.key_report(key)) : without_report(number);
      if (report.state != NodeReport::State::awaited) continue;
      report.ms = static_cast<uint64_t>(kInspectionPatience.as_millis());
      peers.push_back(number);
    }
  inspections_.ask(to, peers, AskReport{next_token(), true, key}, kInspectionPatience, std::move(reports));
}

void ClusterReports::collect_slow_logs(const ReplyTo& to, int64_t count) {
  constexpr int64_t kCountDefault = 128, kCountMax = 1'024;
  if (count < 0 || count > kCountMax)
    return reject(
        node_, work_, to, Errc::invalid,
        "found a count of " + std::to_string(count) + ", expected 1 to " + std::to_string(kCountMax));
  if (inspections_.size() >= kInspectionsMax)
    return reject(node_, work_, to, Errc::busy, "too many reports are being collected; try again soon");
  const AskSlowLog question{next_token(), static_cast<uint64_t>(count == 0 ? kCountDefault : count)};
  Reports reports;
  std::vector<NodeNumber> peers;
  reports[node_.self] = own_report(node_.host.slow_report(question.count));
  for (const auto& [number, peer] : node_.peers.all()) {
    NodeReport& report = reports[number] = without_report(number);
    if (peer.up && !has_feature(peer, Feature::slow_log)) report.state = NodeReport::State::too_old;
    if (report.state == NodeReport::State::awaited) peers.push_back(number);
  }
  inspections_.ask(to, peers, question, kInspectionPatience, std::move(reports));
}

void ClusterReports::on_asked(NodeNumber from, const AskSlowLog& asked) {
  const Bytes entries = node_.host.slow_report(asked.count);
  work_.out.send(from, Report{asked.token, entries});
}

void ClusterReports::on_asked(NodeNumber from, const AskReport& asked) {
  if (asked.key.size() > kKeyBytesMax) return;
  const Bytes json = asked.of_key ? node_.host.key_report(asked.key) : node_.host.status_report();
  work_.out.send(from, Report{asked.token, json});
}

void ClusterReports::on_report(NodeNumber from, uint32_t process, const Report& report) {
  inspections_.collect(from, report.token, [&](Reports& reports) {
    NodeReport& replica = reports[from];
    replica.state = NodeReport::State::reported;
    replica.ms = 0;
    replica.json = report.json;
    return true;
  });
  const auto found = sources_.find(from);
  if (found == sources_.end() || report.token == 0 || found->second.token != report.token) return;
  Source& source = found->second;
  source.token = 0;
  source.json = report.json;
  source.process = process;
  source.written = source.asked;
  source.received = node_.now.monotonic;
}

void ClusterReports::tick() {
  if (node_.now.monotonic - last_request_ > kKeptFor) sources_.clear();
  inspections_.tick();
}

}  // namespace atolldb::region

#include "tools/atoll/drill/verification.h"

#include <deque>
#include <memory>

#include "tools/atoll/base/clock.h"

namespace atolldb::tools {
namespace {

constexpr size_t kForeignKeysMax = 1'000'000;
constexpr Duration kVerifyPause = Duration::millis(50);

Result<std::unique_ptr<client::Client>> open_for_reads(const KnownCluster& known) {
  client::Options options{.region = known.topology().regions.front().name};
  options.attempt_timeout_ms = kVerifyDeadlineMs;
  options.in_flight_max = kVerifyInFlight * static_cast<uint32_t>(known.topology().nodes.size() + 1);
  return known.open_client(options);
}

Result<region::Response> scan_page(client::Client& client, const topology::Node& node, Bytes&& cursor) {
  region::Request request;
  request.op = region::Op::scan;
  request.local = true;
  request.deadline_ms = kVerifyDeadlineMs;
  request.args.push_back(std::move(cursor));
  client::Target target;
  target.node = node.number;
  auto response = client.call(std::move(request), target);
  if (response.outcome == region::Outcome::done) return response;
  return {response.code, node.name + " does not list its keys: " + response.message};
}

Status collect_foreign(client::Client& client, const topology::Node& node, bool loaded, KeySet& foreign) {
  Bytes cursor;
  do {
    auto page = scan_page(client, node, std::move(cursor));
    if (!page) return page.error();
    for (Bytes& key : page->values) {
      if (!is_drill_key(key)) {
        foreign.insert(std::move(key));
      } else if (!loaded) {
        return {Errc::refused, "the cluster holds a drill's keys already, such as " + key + " on " +
                                   node.name +
                                   "; a drill needs a fresh cluster: atoll dev down --wipe, atoll dev up; or "
                                   "compare what is there with --verify-only"};
      }
    }
    if (foreign.size() > kForeignKeysMax) {
      return {Errc::refused,
              "the cluster holds more than a million other keys; a drill is for fresh clusters"};
    }
    cursor = std::move(page->value);
  } while (!cursor.empty());
  return ok();
}

}  // namespace

Result<KeySet> find_foreign_keys(const KnownCluster& known, bool loaded) {
  const auto client = open_for_reads(known);
  if (!client) return client.error();
  KeySet foreign;
  for (const topology::Node& node : known.topology().nodes)
    if (Status collected = collect_foreign(**client, node, loaded, foreign); !collected)
      return collected.error();
  return foreign;
}

Status verify_nodes(const KnownCluster& known, const Expectation& expected, const KeySet& foreign,
                    Progress& progress, DrillReport& report) {
  const Instant began = monotonic_now();
  const auto client = open_for_reads(known);
  if (!client) return client.error();
  Calls calls(**client);
  std::deque<Verifier> verifiers;
  uint64_t all = 1;
  for (const topology::Region& region : known.topology().regions)
    for (const NodeNumber node : region.nodes)
      all += verifiers.emplace_back(node, known.topology(), expected, foreign, calls).total();
  for (Verifier& verifier : verifiers) verifier.start();
  while (!calls.is_idle()) {
    if (Status ran = calls.run_arrived(kVerifyPause); !ran) return ran;
    uint64_t answered = 0;
    for (const Verifier& verifier : verifiers) answered += verifier.answered();
    progress.update(answered, all, "comparing every node: " + std::to_string(answered) + " reads");
  }
  for (const Verifier& verifier : verifiers) report.nodes.push_back(verifier.verdict());
  report.verify_seconds = (monotonic_now() - began).as_seconds();
  return ok();
}

}  // namespace atolldb::tools

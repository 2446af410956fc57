// `atoll events` lists the audit trail. Every node has a copy, but a node that is cut off may have events
// that the others lack, so the command merges the answers of all nodes.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <iostream>
#include <map>
#include <memory>
#include <set>
#include <utility>

#include "crdt/base/printable.h"
#include "region/request/refusals.h"
#include "region/services/audit/event_set.h"
#include "tools/atoll/base/command.h"
#include "tools/atoll/base/output.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/calls.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/topology_in_use.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

constexpr uint32_t kEventsDefault = 100, kEventsTimeoutMs = 3'000;
constexpr size_t kPrintedIdsMax = 100'000;

struct EventsOptions {
  std::string since, kinds, user, region;
  uint32_t count = 0;
  bool follow = false;
};

Result<audit::Query> query_of(const EventsOptions& given) {
  const auto kinds = audit::parse_kinds(given.kinds);
  if (!kinds) return {Errc::invalid, "--kind: " + kinds.error().message};
  audit::Query query{.kinds = *kinds, .user = given.user, .region = given.region};
  const uint64_t now_ms = wall_now_ms();
  if (given.since.empty())
    query.limit = kEventsDefault;
  else if (const std::optional<uint64_t> time = parse_time_or_age(given.since))
    query.since_ms = *time;
  else
    return {Errc::invalid, "--since: found '" + printable(given.since) +
                               "', expected a duration such as 2h, or a time such as " + time_of(now_ms)};
  if (given.count != 0) query.limit = given.count;
  return query;
}

std::string line_of_event(const audit::Event& event) {
  constexpr size_t kKindWidth = 11;
  std::string kind = name_of(event.kind);
  kind.resize(kKindWidth, ' ');
  std::string line = time_of(event.time_ms) + "  " + event.node + "  " + kind;
  if (!event.actor.user.empty()) line += event.actor.user + " ";
  if (!event.actor.address.empty()) line += "(" + event.actor.address + ") ";
  return line + event.text + (event.key.empty() ? "" : ": " + shown_key(event));
}

// Prints each event once, however many nodes have it and however often they restart.
class EventPrinter {
 public:
  EventPrinter(Cluster cluster, audit::Query query, bool json)
      : cluster_(std::move(cluster)), query_(std::move(query)), json_(json) {}

  // Asks all nodes, and prints the new events. Fails if the user is refused, or if no node answers at first
  // or for long.
  Status poll() {
    const bool is_first = !answered_at_;
    if (!is_first && cluster_.latest_revision().number > cluster_.revision().number) {
      auto current = cluster_.current();
      if (!current) return current.error();
      cluster_ = std::move(*current);
    }
    Round round = ask_nodes_for_news();
    if (round.has_answer)
      answered_at_ = monotonic_now();
    else if (!answered_at_ || round.failure.code == Errc::forbidden ||
             monotonic_now() - *answered_at_ > Duration::millis(cluster_.retry_limit_ms()))
      return round.failure;
    const audit::Page page = round.events.find(query_);
    if (round.has_earlier || page.has_earlier) {
      query_.since_ms = page.events.front().time_ms;
      say("these are the latest " + counted(page.events.size(), "event") + "; --since or --count shows more");
    }
    query_.limit = UINT32_MAX;
    for (const audit::Event& event : page.events) print(event);
    Status flushed = flush_output();
    if (is_first && page.events.empty()) say("no event matches");
    for (const auto& [kind, until_ms] : round.dropped)
      if (is_first && until_ms >= query_.since_ms)
        say(std::string("events of the kind ") + name_of(kind) + " before " + time_of(until_ms) +
            " may have been dropped for lack of room; the nodes' logs have them");
    note_missing(std::move(round.missing));
    return flushed;
  }
  bool is_complete() const { return missing_.empty(); }

 private:
  using Missing = std::map<std::string, std::set<std::string>>;  // the names of nodes, by the reason
  struct Round {
    audit::EventSet events{SIZE_MAX};
    bool has_answer = false, has_earlier = false;
    std::map<audit::Kind, uint64_t> dropped;
    Missing missing;
    Error failure{Errc::unavailable, "no node answers; `atoll status` says why"};
  };

  static void say(const std::string& text) { std::cerr << "atoll events: " << text << '\n'; }

  Round ask_nodes_for_news() {
    Round round;
    Calls calls(cluster_.client());
    for (const topology::Node& node : cluster_.topology().nodes) {
      audit::Query query = query_;
      if (const auto cursor = cursors_.find(node.number); cursor != cursors_.end())
        query.after = cursor->second;
      region::Request request = request_for(query);
      request.deadline_ms = kEventsTimeoutMs;
      calls.start(std::move(request), {node.number, std::nullopt},
                  [this, &node, &round](region::Response&& response) {
                    take(node, response, round);
                    return ok();
                  });
    }
    (void)calls.run_until_at_most(0);
    return round;
  }

  void take(const topology::Node& node, const region::Response& response, Round& round) {
    if (const auto page = audit::decode_page(response.value)) {
      round.has_answer = true;
      cursors_[node.number] = page->next;
      for (const audit::Event& event : page->events) round.events.add(event);
      round.has_earlier |= page->has_earlier;
      round.dropped.insert(page->dropped.begin(), page->dropped.end());
    } else if (region::is_unknown_operation(response)) {
      round.missing["an older version, which records nothing, runs on "].insert(node.name);
      round.failure = {Errc::version,
                       "the nodes run an older version, which records no events; upgrade them"};
    } else if (response.code == Errc::forbidden) {
      round.missing["this user is refused by "].insert(node.name);
      round.failure = {response.code, response.message};
    } else {
      round.missing["there is no answer from "].insert(node.name);
    }
  }

  void print(const audit::Event& event) {
    if (!printed_ids_.insert(event.id).second) return;
    std::cout << (json_ ? audit::json_of(event) : line_of_event(event)) << '\n';
    printed_.emplace(event.time_ms, event.id);
    if (printed_.size() <= kPrintedIdsMax) return;
    query_.since_ms = printed_.begin()->first + 1;
    printed_ids_.erase(printed_.begin()->second);
    printed_.erase(printed_.begin());
  }

  void note_missing(Missing&& missing) {
    if (missing == missing_) return;
    missing_ = std::move(missing);
    if (missing_.empty()) say("all nodes answer again");
    for (const auto& [why, names] : missing_)
      say("the list may be incomplete, because " + why + joined(names));
  }

  Cluster cluster_;
  audit::Query query_;
  const bool json_;
  std::optional<Instant> answered_at_;
  std::map<NodeNumber, audit::Cursor> cursors_;
  std::set<uint64_t> printed_ids_;
  std::set<std::pair<uint64_t, uint64_t>> printed_;  // the same ids, behind their times
  Missing missing_;
};

int run_events(const Globals& globals, const EventsOptions& given) {
  const auto query = query_of(given);
  if (!query) return report("events", query.error());
  auto cluster = open_cluster_in_use(globals);
  if (!cluster) return report("events", cluster.error());
  if (!given.region.empty() && cluster->topology().find_region(given.region) == nullptr)
    std::cerr << "atoll events: the cluster has no region '" << printable(given.region) << "' at present\n";
  EventPrinter printer(std::move(*cluster), *query, globals.json);
  for (;; sleep_for(Duration::millis(500))) {
    if (const Status polled = printer.poll(); !polled) return report("events", polled.error());
    if (!given.follow) return printer.is_complete() ? 0 : kFailedStatus;
  }
}

}  // namespace

void register_events(CLI::App& app, Globals& globals) {
  CLI::App& events = add_command(app, globals, "events",
                                 "List who has changed the cluster, and its failovers and automatic changes");
  const auto options = std::make_shared<EventsOptions>();
  const std::vector<std::string> kinds(audit::kKindNames.begin(), audit::kKindNames.end());
  events.add_option("--since", options->since,
                    "Only events since a duration ago (2h) or a time (2026-11-21T10:50Z)");
  events.add_option("--kind", options->kinds, "Only these kinds, with commas between them: " + joined(kinds));
  events.add_option("--user", options->user, "Only the events of this user");
  events.add_option("--region", options->region, "Only the events that this region has recorded");
  events
      .add_option("--count", options->count, "Only the latest N events (default: 100, or all with --since)")
      ->check(CLI::Range(1U, 1'000'000U));
  events.add_flag("--follow", options->follow, "Keep running, and print new events");
  events.callback([&globals, options] { globals.exit_status = run_events(globals, *options); });
}

}  // namespace atolldb::tools

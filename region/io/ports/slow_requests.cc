#include "region/io/ports/slow_requests.h"

#include <nlohmann/json.hpp>

#include "crdt/base/printable.h"
#include "region/io/os/clock.h"
#include "region/io/ports/http_server.h"
#include "region/request/node_report.h"

namespace atolldb::region {
namespace {

using SlowJson = nlohmann::ordered_json;

constexpr size_t kSpareRoutesMax = 4'096;
constexpr size_t kMergedEntriesMax = 1'024;  // Their JSON is written in one iteration of the event loop.

// The operator's requests stay out of the log, and so do writes that wait for other regions on purpose.
bool belongs_in_slow_log(const Request& request) {
  const OpInfo& info = info_of(request.op);
  if (http::is_bulk_transfer(info)) return false;
  return info.effect == OpEffect::read || (info.effect == OpEffect::write && request.regions <= 1) ||
         info.site == OpSite::broker;
}

const char* why_log_is_missing(NodeReport::State state) {
  using enum NodeReport::State;
  return state == too_old ? "older" : state == silent || state == never_heard ? "down" : "silent";
}

SlowJson json_of_slow_entry(const slow::Entry& entry, const std::optional<Bytes>& key,
                            const topology::Node& at, const topology::Topology& topology) {
  SlowJson waits;
  for (size_t i = 0; i < slow::kCauses; ++i)
    waits[slow::kCauseNames[i]] = slow::micros_of(entry.waits.times[i]);
  const topology::Node* coordinator = topology.find(entry.coordinator);
  return {{"id", entry.id},
          {"node", at.name},
          {"region", topology.region(at.region).name},
          {"time_ms", entry.time_ms},
          {"duration_us", slow::micros_of(entry.waits.total())},
          {"port", slow::kPortNames[static_cast<size_t>(entry.port)]},
          {"command", printable(entry.command)},
          {"key", key && entry.key_bytes > 0 ? SlowJson(printable(*key)) : SlowJson()},
          {"key_hidden", !key && entry.key_bytes > 0},
          {"database", entry.database},
          {"client", printable(entry.client)},
          {"client_name", printable(entry.client_name)},
          {"user", printable(entry.user)},
          {"coordinator", coordinator != nullptr ? coordinator->name : ""},
          {"cause", entry.waits.name_of_longest()},
          {"waits_us", std::move(waits)}};
}

}  // namespace

void SlowRequests::begin_turn(Instant now) {
  work_began_ = now;
  faults_.begin_work(now);
  if (!continues_turn_) log_.tracer().timeline().begin_turn(now);
}

Instant SlowRequests::end_work() {
  const Instant now{monotonic_time().ns}, began = std::exchange(work_began_, now);
  log_.tracer().timeline().note_blocked(began, now, slow::Cause::page_fault, faults_.end_work(began, now));
  return now;
}

Instant SlowRequests::begin_output(Now earlier) {
  const Instant now = end_work();
  log_.set_now({now, earlier.wall_ms + static_cast<uint64_t>((now - earlier.monotonic).as_millis())});
  return now;
}

void SlowRequests::sync(storage::Store& store) {
  const Instant began = end_work();
  store.sync();
  work_began_ = {monotonic_time().ns};
  log_.tracer().timeline().note_blocked(began, work_began_, slow::Cause::log_sync, work_began_ - began);
}

void SlowRequests::end_turn(bool has_frames_left) {
  const Instant now = end_work();
  continues_turn_ = has_frames_left;
  if (!continues_turn_) log_.tracer().timeline().end_turn(now);
}

void SlowRequests::begin(const ClientServer::Accepted& accepted, Instant now) {
  const Request& request = accepted.request;
  if (!belongs_in_slow_log(request) && request.op != Op::slow_log) return;
  if (!spare_.empty()) {
    spare_.back().key() = accepted.client.route;
    pending_.insert(std::move(spare_.back()));
    spare_.pop_back();
  }
  const OpInfo& info = info_of(request.op);
  const bool has_key = info.need == Need::read || info.need == Need::write;
  Pending& pending = pending_[accepted.client.route];
  pending.ticket =
      log_.begin(info.name, has_key ? KeyView(request.key) : KeyView({}, request.key.database()), now);
  pending.who = accepted.who;
}

void SlowRequests::end(const node::ClientId& to, Response& response) {
  ByRoute::node_type taken = pending_.extract(to.route);
  if (!taken) return;
  const Pending& pending = taken.mapped();
  if (http::Meter::op_of(response.correlation) == Op::slow_log) {
    if (response.outcome == Outcome::done)
      response.value = merge_logs(std::exchange(response.values, {}), pending.who);
  } else if (log_.is_slow(*pending.ticket)) {
    const slow::Port port = HttpServer::is_own(to) ? slow::Port::http : slow::Port::client;
    log_.add(*pending.ticket, {port, address_of_(to), {}, access_->user_of(pending.who)});
  }
  if (spare_.size() < kSpareRoutesMax) spare_.push_back(std::move(taken));
}

std::string SlowRequests::merge_logs(const std::vector<Bytes>& reports, Who reader) const {
  SlowJson entries = SlowJson::array(), nodes = SlowJson::array(), missing = SlowJson::array();
  std::vector<std::pair<slow::Entry, const topology::Node*>> all;
  for (const Bytes& bytes : reports) {
    const auto report = decode_node_report(bytes);
    const topology::Node* at = report ? topology_.find(report->node) : nullptr;
    if (at == nullptr) continue;
    if (auto excerpt = slow::decode_excerpt(report->json)) {
      nodes.push_back({{"node", at->name}, {"threshold_us", excerpt->threshold_us}});
      for (slow::Entry& entry : excerpt->entries) all.emplace_back(std::move(entry), at);
    } else {
      missing.push_back({{"node", at->name}, {"why", why_log_is_missing(report->state)}});
    }
  }
  std::ranges::stable_sort(all, std::greater(), [](const auto& one) { return one.first.time_ms; });
  all.resize(std::min(all.size(), kMergedEntriesMax));
  for (const auto& [entry, at] : all)
    entries.push_back(json_of_slow_entry(entry, entry.key_for(*access_, reader), *at, topology_));
  return SlowJson{{"entries", std::move(entries)}, {"nodes", nodes}, {"missing", missing}}.dump(
      -1, ' ', false, SlowJson::error_handler_t::replace);
}

}  // namespace atolldb::region

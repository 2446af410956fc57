#include "tools/atoll/bench/load.h"

#include <sys/prctl.h>

#include <algorithm>
#include <utility>

#include "crdt/base/ensure.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/connect/calls.h"
#include "tools/atoll/connect/connect.h"

namespace atolldb::tools {
namespace {

using region::Outcome;
using region::Request;
using region::Response;

constexpr uint64_t kFillInFlight = 256;
constexpr Duration kPacerStep = Duration::millis(1);  // the longest time that the pacing thread sleeps

}  // namespace

Result<std::unique_ptr<Load>> Load::open(const KnownCluster& known, const LoadConfig& config) {
  auto client = known.open_client(config.client);
  if (!client) return client.error();
  std::string name = config.client.node.empty() ? config.client.region : config.client.node;
  if (name.empty()) name = known.topology().region((*client)->region()).name;
  return std::unique_ptr<Load>(new Load(config, std::move(name), std::move(*client)));
}

Load::Load(const LoadConfig& config, std::string name, std::unique_ptr<client::Client> client)
    : config_(config), name_(std::move(name)), workload_(config.workload), client_(std::move(client)) {
  for (const MixPart& part : config.workload.mix) {
    result_.operations.emplace_back();
    result_.operations.back().name = part.name;
  }
}

Load::~Load() { stop(); }

// ---- Loading the keys before a run

Status Load::fill(const std::function<void(uint64_t done)>& progress) {
  Calls calls(*client_);
  uint64_t done = 0;
  for (uint64_t next = 0; next < config_.workload.keys; ++next) {
    if (Status ran = calls.run_until_at_most(kFillInFlight - 1); !ran) return ran;
    progress(done);
    Request request = workload_.make_fill(next);
    request.deadline_ms = config_.client.deadline_ms;
    calls.start(std::move(request), [&done](Response&& response) {
      ++done;
      return response.outcome == Outcome::done ? ok() : Error{response.code, std::move(response.message)};
    });
  }
  return calls.run_until_at_most(0);
}

// ---- Generating requests

void Load::start() {
  if (config_.rate > 0) {
    pacer_ = std::thread([this] { run_schedule(); });
    return;
  }
  // The first requests are all built now: once one is sent, only the client's thread may use workload_.
  std::vector<std::pair<Flight*, Request>> first;
  while (first.size() < config_.in_flight && !enough()) {
    const size_t part = workload_.pick();
    first.emplace_back(new Flight{{}, static_cast<uint32_t>(part)}, workload_.make(part));
  }
  flying_ = first.size();
  for (auto& [flight, request] : first) {
    flight->start = monotonic_now();
    if (launch(std::move(request), flight)) continue;
    delete flight;
    one_less();
  }
}

void Load::begin_measuring() { measure_from_ = monotonic_now().ns; }

void Load::stop() {
  stopping_ = true;
  if (pacer_.joinable()) pacer_.join();
  for (uint64_t flying = flying_; flying != 0; flying = flying_) flying_.wait(flying);
  result_.hedges = client_->hedges();
  result_.retries = client_->retries() - result_.hedges;  // The client counts hedged reads as retries.
}

bool Load::launch(Request&& request, Flight* flight) {
  request.deadline_ms = config_.client.deadline_ms;
  request.local = config_.client.local;
  config_.quorum.apply_to(request);
  return client_->send(std::move(request),
                       [this, flight](Response&& response) { land(flight, std::move(response)); });
}

void Load::one_less() {
  if (flying_.fetch_sub(1) == 1) flying_.notify_all();
}

// Returns true if no further request should be sent, because the run is stopping or has sent all requests.
bool Load::enough() {
  if (stopping_) return true;
  if (config_.requests == 0 || measure_from_ == INT64_MAX) return false;
  return ++measured_launches_ > config_.requests;
}

void Load::land(Flight* flight, Response&& response) {
  const Instant now = monotonic_now();
  record(*flight, now, response);
  if (config_.rate == 0 && !enough()) {
    const size_t part = workload_.pick();
    *flight = Flight{now, static_cast<uint32_t>(part)};
    if (launch(workload_.make(part), flight)) return;
  }
  delete flight;
  one_less();
}

void Load::record(const Flight& flight, Instant now, const Response& response) {
  if (flight.start.ns < measure_from_.load(std::memory_order_relaxed)) return;
  result_.last_end = now;
  OperationResult& operation = result_.operations[flight.part];
  if (response.outcome == Outcome::done) {
    operation.latency.record(now - flight.start);
    operation.hits += response.found;
    completed_.fetch_add(1, std::memory_order_relaxed);
    return;
  }
  ++(response.outcome == Outcome::rejected ? operation.rejected : operation.unknown);
  auto& failures = result_.failures[std::string(name_of(response.outcome)) + " " + name_of(response.code)];
  if (failures.count++ == 0) failures.example = response.message;
  failed_.fetch_add(1, std::memory_order_relaxed);
}

// Sends requests at a fixed rate. An overdue request is sent at once, and its latency still counts from the
// time at which it was due.
void Load::run_schedule() {
  prctl(PR_SET_TIMERSLACK, 1);  // A timer slack of 1 ns keeps this thread from waking 50 us late.
  const Instant begin = monotonic_now();
  const double period_ns = 1e9 / config_.rate;
  for (uint64_t i = 0; !stopping_;) {
    const Instant due = begin + Duration::nanos(static_cast<int64_t>(static_cast<double>(i) * period_ns));
    const Instant now = monotonic_now();
    if (due > now) {
      sleep_for(std::min(std::max(due - now, Duration::micros(50)), kPacerStep));
      continue;
    }
    if (enough()) break;  // enough() counts a request, so it is called only when one is due.
    ++i;
    const size_t part = workload_.pick();
    auto* flight = new Flight{due, static_cast<uint32_t>(part)};
    ++flying_;
    if (launch(workload_.make(part), flight)) continue;
    delete flight;
    one_less();
    ++result_.overrun;
  }
  schedule_over_ = true;
}

}  // namespace atolldb::tools

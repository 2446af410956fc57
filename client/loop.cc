#include "client/loop.h"

#include <pthread.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <system_error>
#include <utility>

#include "client/learned_topology.h"
#include "crdt/base/ensure.h"
#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/request/request_revision.h"

namespace atolldb::client {
namespace {

constexpr Duration kProgressEvery = Duration::millis(50);  // well below CoreConfig::silence
constexpr Duration kIdleMax = Duration::seconds(10);
constexpr Duration kAskForTopologyEvery = Duration::seconds(5);
constexpr Duration kRefreshTopologyEvery = Duration::seconds(10);
constexpr uint32_t kTopologyDeadlineMs = 2'000;

// Counts the forks that have led to this process. A child increments the count before fork() returns.
std::atomic<uint64_t> forks{0};

thread_local const Loop* loop_of_thread = nullptr;

void count_forks() {
  static const int counted = pthread_atfork(nullptr, nullptr, [] { forks.fetch_add(1); });
  ensure(counted == 0, "a handler of forks can be set");
}

// Leaves signals that are sent to the process to the application's threads. A thread still gets those that it
// causes itself, such as SIGSEGV.
void block_signals() {
  sigset_t set;
  sigfillset(&set);
  for (const int own : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGTRAP, SIGABRT}) sigdelset(&set, own);
  pthread_sigmask(SIG_BLOCK, &set, nullptr);
}

Instant monotonic_now() {
  return {std::chrono::duration_cast<std::chrono::nanoseconds>(
              std::chrono::steady_clock::now().time_since_epoch())
              .count()};
}

// Returns whether `frame` holds the reply of this very node to a request for its topology.
bool comes_from(BytesView frame, const topology::Topology& cluster, const topology::Node& node) {
  const auto responses = region::decode_responses(frame);
  if (!responses || responses->empty() || responses->front().node != node.number) return false;
  const auto revision = region::decode_revision(responses->front().value);
  if (!revision || revision->file.digest != cluster.digest) return false;
  const topology::Node* const found = revision->file.find(node.number);
  return found != nullptr && (node.public_key.empty() || found->public_key == node.public_key);
}

}  // namespace

Result<std::unique_ptr<Loop>> Loop::start(const CoreConfig& config, topology::Topology topology,
                                          ClientKey key, OnMove on_move) {
  count_forks();
  std::optional<zmq::context_t> context;
  const int failure = topology::zmq_error_of([&] { context.emplace(); });
  if (!context) return {Errc::io, std::string("client: no ZeroMQ context: ") + zmq_strerror(failure)};
  const int wake_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
  if (wake_fd < 0) return {Errc::io, std::string("client: no eventfd: ") + std::strerror(errno)};
  std::unique_ptr<Loop> loop(new Loop(config, std::move(topology), std::move(key), std::move(on_move),
                                      *std::move(context), wake_fd));
  try {
    loop->thread_ = std::thread([raw = loop.get()] { raw->run(); });
  } catch (const std::system_error& error) {
    return {Errc::io, std::string("client: no thread: ") + error.what()};
  }
  return loop;
}

Loop::Loop(const CoreConfig& config, topology::Topology topology, ClientKey key, OnMove on_move,
           zmq::context_t&& context, int wake_fd)
    : topology_(std::move(topology)),
      in_flight_max_(config.in_flight_max),
      any_region_(config.any_region),
      on_move_(std::move(on_move)),
      context_(std::move(context)),
      wake_fd_(wake_fd),
      forks_(forks.load()),
      present_(std::make_unique<topology::Topology>(topology_)),
      core_(config, *present_),
      links_(context_, core_.links(), std::move(key)) {}

Loop::~Loop() {
  stopping_ = true;
  resume_thread();
  if (thread_.joinable()) thread_.join();
  ::close(wake_fd_);
}

void Loop::wake() {
  const uint64_t one = 1;
  ensure(write(wake_fd_, &one, sizeof one) == sizeof one || errno == EAGAIN, "the eventfd cannot be written");
}

bool Loop::on_thread() const { return loop_of_thread == this; }

bool Loop::forked() const { return forks_ != forks.load(std::memory_order_relaxed); }

bool Loop::send(region::Request&& request, const Target& target, Callback&& callback) {
  if (forked()) {
    callback(region::rejected(
        Errc::unavailable,
        "this client was opened before the process was forked; open a new client in the child process"));
    return true;
  }
  if (in_flight_.fetch_add(1) >= in_flight_max_ || stopping_) {
    in_flight_.fetch_sub(1);
    return false;
  }
  const bool is_alone = take_is_alone();
  if (!is_driver()) {
    if (!try_to_drive_or_enqueue(request, target, callback, is_alone)) return true;
    now_ = monotonic_now();
  } else if (on_thread()) {
    has_sent_as_driver_ = true;
  }
  ensure(core_.submit(now_, std::move(request), target, std::move(callback), is_alone),
         "the core counts otherwise");
  return true;
}

void Loop::set_round_trips(RoundTrips round_trips) {
  {
    const std::lock_guard lock(mutex_);
    round_trips_ = std::move(round_trips);
  }
  resume_thread();
}

std::vector<NodeStatistics> Loop::statistics() {
  if (forked()) return {};
  if (is_driver()) return core_.statistics();
  std::future<std::vector<NodeStatistics>> answer;
  {
    const std::lock_guard lock(mutex_);
    answer = inquirers_.emplace_back().get_future();
  }
  resume_thread();
  return answer.get();
}

// ---- the driver

void Loop::take_inbox() {
  RoundTrips round_trips;
  {
    const std::lock_guard lock(mutex_);
    taken_.swap(inbox_);
    round_trips.swap(round_trips_);
    for (auto& inquirer : inquirers_) inquirer.set_value(core_.statistics());
    inquirers_.clear();
  }
  if (!round_trips.empty()) core_.set_round_trips(now_, round_trips);
  for (Submission& one : taken_)
    ensure(core_.submit(now_, std::move(one.request), one.target, std::move(one.callback), one.is_alone),
           "the core counts otherwise");
  taken_.clear();
}

bool Loop::settle() {
  for (;;) {
    if (const std::vector<Move> moves = core_.take_moves(); on_move_) moves_.append_range(moves);
    if (!moves_.empty() && !on_thread()) return true;
    for (const Move& move : std::exchange(moves_, {})) on_move_(move);
    std::vector<Completion> completions = core_.take_completions();
    if (completions.empty()) break;
    in_flight_.fetch_sub(static_cast<uint32_t>(completions.size()));
    // The thread leaves before it wakes the caller, whose next call would otherwise find it still driving.
    const bool has_left = on_thread() && core_.in_flight() == 0 && try_to_leave_for_caller();
    for (Completion& one : completions) one.callback(std::move(one.response));
    if (has_left) return false;
  }
  flush_links();
  return true;
}

void Loop::flush_links() {
  for (const LinkId link : core_.take_closes()) links_.close(link);
  for (const LinkId link : core_.take_opens()) {
    const topology::Node* const node = present_->find(core_.node_of(link));
    links_.open(link, node->client, node->public_key);
  }
  for (const LinkId link : core_.take_ready()) flush(link);
  retries_.store(core_.retries(), std::memory_order_relaxed);
  hedges_.store(core_.hedges(), std::memory_order_relaxed);
}

void Loop::flush(LinkId link) {
  while (!links_.stuck(link)) {
    Bytes frame = core_.take_frame(now_, link);
    if (frame.empty()) return;
    links_.send(link, std::move(frame));
  }
}

Duration Loop::idle_time(Instant until) {
  const Instant look = core_.in_flight() > 0 ? look_for_progress_at_ : Instant::never();
  const Instant deadline = std::min({core_.next_deadline(), look, until});
  if (deadline == Instant::never()) return kIdleMax;
  return std::max(Duration{}, std::min(kIdleMax, deadline - now_));
}

void Loop::look_for_progress() {
  if (now_ < look_for_progress_at_ || core_.in_flight() == 0) return;
  look_for_progress_at_ = now_ + kProgressEvery;
  for (const LinkId link : links_.take_progress()) core_.handle_progress(now_, link);
}

// Asks a node of the home region for the current topology; older versions do not support this. If the home
// region does not answer, it may have left, so the other regions are asked in turn. A client that may use any
// region also asks periodically, to learn of new regions before it needs them.
void Loop::ask_for_topology() {
  if (now_ < ask_for_topology_at_) return;
  if (refresh_topology_at_ == Instant()) refresh_topology_at_ = now_ + kRefreshTopologyEvery;
  if (!core_.take_doubt() && (!any_region_ || now_ < refresh_topology_at_)) return;
  ask_for_topology_at_ = now_ + kAskForTopologyEvery;
  refresh_topology_at_ = now_ + kRefreshTopologyEvery;
  region::Request request;
  request.op = region::Op::file;
  request.deadline_ms = kTopologyDeadlineMs;
  Target target;
  const std::vector<RegionId> regions = present_regions(*present_);
  if (failed_questions_ > 0) target.region = regions[failed_questions_ % regions.size()];
  const bool taken = core_.submit(now_, std::move(request), target,
                                  [this](region::Response&& response) { take_topology(response); });
  if (taken) in_flight_.fetch_add(1);
  has_sent_as_driver_ = true;
}

void Loop::take_topology(const region::Response& response) {
  failed_questions_ = response.outcome == region::Outcome::done ? 0 : failed_questions_ + 1;
  if (response.outcome != region::Outcome::done) return;
  const auto revision = region::decode_revision(response.value);
  if (!revision || revision->file.digest != present_->digest || revision->number < present_number_ ||
      (revision->number == present_number_ && revision->file.file_hash() == present_hash_))
    return;
  auto next = std::make_unique<topology::Topology>(learned_topology(*present_, *revision));
  present_number_ = revision->number;
  core_.adopt(*next);
  links_.grow(core_.links());
  present_ = std::move(next);
  present_hash_ = revision->file.file_hash();
}

// The core regards the link as opening until the reply has come, so no call reaches another cluster.
void Loop::ask_for_identity(LinkId link) {
  const region::Request request{.correlation = 1, .op = region::Op::file, .deadline_ms = kTopologyDeadlineMs};
  links_.send(link, region::encode_client_requests(std::array{&request}, present_->placement.by_slots));
}

void Loop::check_identity(LinkId link, BytesView frame) {
  if (!comes_from(frame, *present_, *present_->find(core_.node_of(link))))
    return drop(link, "the server at the last working address has not proved to be this node; " +
                          links_.lookup_fault(link));
  links_.note_proven(link);
  on_up(link);
}

void Loop::drop(LinkId link, const std::string& why) {
  links_.close(link);
  core_.handle_link_down(now_, link, why);
}

bool Loop::step() {
  now_ = monotonic_now();
  if (on_thread()) take_inbox();
  look_for_progress();
  core_.handle_tick(now_);
  ask_for_topology();
  return settle();
}

void Loop::wait_for_events(Instant until) {
  idle_ = true;
  bool news = false;
  {
    const std::lock_guard lock(mutex_);
    news = has_news();
  }
  const bool woken = links_.poll(wake_fd_, news ? Duration{} : idle_time(until), *this);
  idle_ = false;
  uint64_t wakes = 0;
  if (woken) ensure(read(wake_fd_, &wakes, sizeof wakes) == sizeof wakes, "the eventfd was readable");
}

void Loop::run() {
  block_signals();
  loop_of_thread = this;
  driving_ = std::this_thread::get_id();
  while (!stopping_) step() ? wait_for_events() : park();
  take_inbox();
  core_.close();
  for (Completion& one : core_.take_completions()) one.callback(std::move(one.response));
}

void Loop::on_up(LinkId link) {
  if (links_.is_unproven(link)) return ask_for_identity(link);
  core_.handle_link_up(now_, link);
  flush(link);
}

void Loop::on_down(LinkId link, const Error& why) {
  now_ = monotonic_now();
  core_.handle_link_down(now_, link, why.message, why.code);
}

void Loop::on_writable(LinkId link) { flush(link); }

void Loop::on_frame(LinkId link, BytesView frame) {
  now_ = monotonic_now();
  if (links_.is_unproven(link)) return check_identity(link, frame);
  auto responses = region::decode_responses(frame);
  if (!responses) return drop(link, responses.error().message);
  for (region::Response& response : *responses) core_.handle_response(now_, link, std::move(response));
}

}  // namespace atolldb::client

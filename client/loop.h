#pragma once
// The client's thread: takes requests from any thread, drives the core and the links, and calls back.
//
// While one application thread makes blocking calls and nothing else is in flight, the client's thread parks,
// and that caller drives the loop itself (loop_callers.cc). Each call then saves two thread switches.
//
// Invariants:
// - Only the driver uses the core and the links.
// - A caller runs only the callbacks of blocking calls. It hands any other work back to the client's thread.

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <functional>
#include <future>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "client/core.h"
#include "client/links.h"
#include "crdt/base/result.h"
#include "topology/topology.h"

namespace atolldb::client {

class Loop final : private Links::Handler {
 public:
  using OnMove = std::function<void(const Move&)>;

  // Starts the thread. Errc::io: no thread, socket or eventfd to be had.
  static Result<std::unique_ptr<Loop>> start(const CoreConfig& config, topology::Topology topology,
                                             ClientKey key = {}, OnMove on_move = {});
  ~Loop() override;

  [[nodiscard]] bool send(region::Request&& request, const Target& target, Callback&& callback);
  // Announces that this thread will block until the requests that it sends next have completed. The thread
  // has to call drive_until() before it blocks. With `is_alone`, it sends only one request.
  static void expect_blocking(bool is_alone = false);
  // Drives a loop until `is_done` returns true, if this thread has become its driver. It may return earlier.
  static void drive_until(const std::function<bool()>& is_done);
  void set_round_trips(RoundTrips round_trips);
  // The process has forked since: the thread is in the other one, and what goes through the sockets would be
  // read there.
  bool forked() const;
  bool on_thread() const;
  // As the client was opened with it.
  const topology::Topology& topology() const { return topology_; }
  // Waits for the loop's thread, so that counting needs no lock.
  std::vector<NodeStatistics> statistics();
  uint64_t retries() const { return retries_.load(std::memory_order_relaxed); }
  uint64_t hedges() const { return hedges_.load(std::memory_order_relaxed); }

  // Before this time, mget() sends a request for each key.
  std::atomic<std::chrono::steady_clock::time_point> shares_reads_from;

 private:
  struct Submission {
    region::Request request;
    Target target;
    Callback callback;
    bool is_alone = false;
  };

  enum class Driver : uint8_t { thread, caller, nobody };

  Loop(const CoreConfig& config, topology::Topology topology, ClientKey key, OnMove on_move,
       zmq::context_t&& context, int wake_fd);
  void run();
  void take_inbox();
  // Calls back, opens and sends until nothing is left. Returns false if the client's thread has stopped
  // driving.
  bool settle();
  bool step();
  void flush_links();
  void wait_for_events(Instant until = Instant::never());
  bool has_news() const {
    return !inbox_.empty() || !round_trips_.empty() || !inquirers_.empty() || stopping_;
  }
  bool is_driver() const { return driving_.load(std::memory_order_relaxed) == std::this_thread::get_id(); }
  // -- loop_callers.cc
  static bool take_is_alone();
  bool try_to_drive_or_enqueue(region::Request& request, const Target& target, Callback& callback,
                               bool is_alone);
  bool try_to_leave_for_caller();
  void park();
  void drive_as_caller(const std::function<bool()>& is_done) noexcept;
  void resume_thread();
  void flush(LinkId link);
  Duration idle_time(Instant until);
  void look_for_progress();
  void ask_for_topology();
  void take_topology(const region::Response& response);
  void ask_for_identity(LinkId link);
  void check_identity(LinkId link, BytesView frame);
  void drop(LinkId link, const std::string& why);
  void wake();

  void on_up(LinkId link) override;
  void on_down(LinkId link, const Error& why) override;
  void on_frame(LinkId link, BytesView frame) override;
  void on_writable(LinkId link) override;

  const topology::Topology topology_;
  const uint32_t in_flight_max_;
  const bool any_region_;
  const OnMove on_move_;
  zmq::context_t context_;
  const int wake_fd_;

  // Any thread.
  std::mutex mutex_;
  std::vector<Submission> inbox_;  // guarded by mutex_
  RoundTrips round_trips_;         // guarded by mutex_; news for the core
  std::vector<std::promise<std::vector<NodeStatistics>>>
      inquirers_;  // guarded by mutex_; one for each thread
  // The mutex also guards these five members.
  Driver driver_ = Driver::thread;
  std::thread::id last_sender_;
  bool is_lone_caller_ = false;  // One thread has sent the last two requests.
  bool has_callbacks_ = false;   // A request whose sender does not block may be in flight.
  bool was_driven_ = false;      // A caller has driven since the parked thread last looked.
  std::condition_variable resumed_;
  std::atomic<std::thread::id> driving_;
  std::atomic<uint32_t> in_flight_{0};  // taken and not called back
  std::atomic<bool> idle_{false};       // the thread waits, or is about to
  std::atomic<bool> stopping_{false};
  const uint64_t forks_;  // of this process when the loop began
  std::atomic<uint64_t> retries_{0}, hedges_{0};

  // The driver.
  std::unique_ptr<const topology::Topology>
      present_;                // that the cluster goes by, as far as this client has heard
  uint64_t present_hash_ = 0;  // 0: not heard of
  uint64_t present_number_ = 0;
  size_t failed_questions_ = 0;  // for the topology, since the last answer
  Instant ask_for_topology_at_, refresh_topology_at_, look_for_progress_at_;
  Core core_;
  Links links_;
  Instant now_;
  std::vector<Submission> taken_;
  bool has_sent_as_driver_ =
      false;                 // A callback or the loop itself has sent a request that may be in flight.
  std::vector<Move> moves_;  // Only the client's thread reports these.
  std::thread thread_;
};

}  // namespace atolldb::client

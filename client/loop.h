#pragma once
// The client's thread: takes requests from any thread, drives the core and the links, and calls back.

#include <atomic>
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
  void set_round_trips(RoundTrips round_trips);
  // The process has forked since: the thread is in the other one, and what goes through the sockets would be
  // read there.
  bool forked() const;
  bool on_thread() const { return std::this_thread::get_id() == thread_.get_id(); }
  // As the client was opened with it.
  const topology::Topology& topology() const { return topology_; }
  // Waits for the loop's thread, so that counting needs no lock.
  std::vector<NodeStatistics> statistics();
  uint64_t retries() const { return retries_.load(std::memory_order_relaxed); }
  uint64_t hedges() const { return hedges_.load(std::memory_order_relaxed); }

  // A node has refused Op::get_many, which needs the right to read every key.
  std::atomic<bool> refuses_shared_reads{false};

 private:
  struct Submission {
    region::Request request;
    Target target;
    Callback callback;
  };

  Loop(const CoreConfig& config, topology::Topology topology, ClientKey key, OnMove on_move,
       zmq::context_t&& context, int wake_fd);
  void run();
  void take_inbox();
  void settle();  // until nothing is left to call back, open or send
  void flush(LinkId link);
  Duration idle_time();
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
      inquirers_;                       // guarded by mutex_; one for each thread
  std::atomic<uint32_t> in_flight_{0};  // taken and not called back
  std::atomic<bool> idle_{false};       // the thread waits, or is about to
  std::atomic<bool> stopping_{false};
  const uint64_t forks_;  // of this process when the loop began
  std::atomic<uint64_t> retries_{0}, hedges_{0};

  // The loop's thread.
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
  std::thread thread_;
};

}  // namespace atolldb::client

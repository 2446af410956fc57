#pragma once
// Requests in flight whose responses are handled on the caller's thread. The caller bounds their number.

#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <utility>

#include "client/client.h"
#include "crdt/base/time.h"

namespace atolldb::tools {

class Calls {
 public:
  using Then = std::function<Status(region::Response&&)>;

  // The client may outlive this object. Responses that arrive afterwards are dropped.
  explicit Calls(client::Client& client) : client_(client) {}

  void start(region::Request&& request, RegionId region, Then then) {
    start(std::move(request), client::Target{std::nullopt, region}, std::move(then));
  }
  void start(region::Request&& request, const client::Target& target, Then then) {
    count(client_.send(std::move(request), target, on_arrival(std::move(then))));
  }
  // Sends the request to the client's default target.
  void start(region::Request&& request, Then then) {
    count(client_.send(std::move(request), on_arrival(std::move(then))));
  }

  // Handles responses until `is_done` returns true, or a handler fails. A handler may start further requests.
  template <typename IsDone>
  Status run_until(const IsDone& is_done) {
    while (!is_done()) {
      ensure(open_ > 0, "a request is in flight while its caller waits");
      if (ready_.empty()) {
        std::unique_lock lock(inbox_->mutex);
        inbox_->arrived.wait(lock, [this] { return !inbox_->answers.empty(); });
        ready_.swap(inbox_->answers);
      }
      Answer answer = std::move(ready_.front());
      ready_.pop_front();
      --open_;
      if (Status handled = answer.then(std::move(answer.response)); !handled) return handled;
    }
    return ok();
  }
  // Waits at most `wait` for a response, and handles the responses that have arrived.
  Status run_arrived(Duration wait) {
    if (ready_.empty()) {
      std::unique_lock lock(inbox_->mutex);
      inbox_->arrived.wait_for(lock, std::chrono::nanoseconds(wait.ns),
                               [this] { return !inbox_->answers.empty(); });
      ready_.swap(inbox_->answers);
    }
    return run_until([this] { return ready_.empty(); });
  }
  bool is_idle() const { return open_ == 0; }
  Status run_until_at_most(size_t open) {
    return run_until([this, open] { return open_ <= open; });
  }

 private:
  struct Answer {
    Then then;
    region::Response response;
  };
  struct Inbox {
    std::mutex mutex;
    std::condition_variable arrived;
    std::deque<Answer> answers;
  };

  client::Callback on_arrival(Then then) const {
    return [inbox = inbox_, then = std::move(then)](region::Response&& response) mutable {
      const std::lock_guard lock(inbox->mutex);
      inbox->answers.push_back({std::move(then), std::move(response)});
      inbox->arrived.notify_one();
    };
  }
  void count(bool taken) {
    ensure(taken, "callers keep fewer requests in flight than the client allows");
    ++open_;
  }

  client::Client& client_;
  const std::shared_ptr<Inbox> inbox_ = std::make_shared<Inbox>();
  std::deque<Answer> ready_;
  size_t open_ = 0;
};

}  // namespace atolldb::tools

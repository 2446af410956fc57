// Polls a subscription at its node (SubscriptionPoll). One poll is in flight at a time, and the next one
// leaves only when the deliveries of the last one are taken, so the client holds at most one response. Any
// failed poll may have carried messages, so it leads to a new subscription and a gap.

#include "client/subscription.h"

#include <deque>
#include <future>
#include <utility>

#include "client/internals.h"
#include "crdt/base/reply_head.h"
#include "region/request/refusals.h"
#include "region/request/request_library.h"

namespace atolldb::client {

class Subscription::State {
 public:
  using Time = std::chrono::steady_clock::time_point;

  State(Client& client, Topics topics) : client_(client), topics_(std::move(topics)) { start_over(); }
  ~State() { close(); }
  State(const State&) = delete;
  State& operator=(const State&) = delete;

  // Handles one response. Returns false if none has arrived by `end`.
  Result<bool> step(Time end) {
    Internals::check_may_wait(client_);
    if (!in_flight_.valid()) send_poll();
    if (in_flight_.wait_until(end) != std::future_status::ready) return false;
    const Status taken = take(in_flight_.get());
    if (taken) return true;
    close();
    start_over();
    return taken.error();
  }
  bool is_confirmed() const { return unconfirmed_ == 0; }

  std::deque<Delivery> ready;

 private:
  void start_over() {
    poll_ = {.id = entropy(), .channels = topics_.channels.size()};
    unconfirmed_ = topics_.channels.size() + topics_.patterns.size();
    node_.reset();
  }

  region::Request request() const {
    return {.op = region::Op::command,
            .value = poll_.encode(),
            .args = {"SUBSCRIBE"},
            .deadline_ms = client_.deadline_ms() + region::SubscriptionPoll::kHeldMsMax};
  }

  void send_poll() {
    const auto promise = std::make_shared<std::promise<region::Response>>();
    in_flight_ = promise->get_future();
    const Callback done = [promise](region::Response&& response) { promise->set_value(std::move(response)); };
    region::Request poll = request();
    if (!node_) {
      poll.key = Key(std::to_string(poll_.id));  // The key spreads the subscriptions over the nodes.
      poll.args.append_range(topics_.channels);
      poll.args.append_range(topics_.patterns);
    }
    if (!(node_ ? client_.send(std::move(poll), {.node = node_}, done) : client_.send(std::move(poll), done)))
      done(region::rejected(Errc::busy, "the client has reached its limit of requests in flight"));
  }

  // If this request is lost, the node ends the subscription after a timeout.
  void close() {
    poll_.sequence = region::SubscriptionPoll::kCloses;
    if (node_) (void)client_.send(request(), {.node = node_}, [](region::Response&&) {});
  }

  Status take(const region::Response& response) {
    if (response.outcome != region::Outcome::done) return take_failure(response);
    node_ = response.node;
    ++poll_.sequence;
    if (Status parsed = take_output(response.value); !parsed) {
      gap_ = parsed.error().message;
      return parsed;
    }
    // The failure of the previous node is the better explanation, and often also interrupts a link.
    if (response.found && !gap_) gap_ = "a link between two nodes was interrupted";
    if (is_confirmed()) report_gap();
    return ok();
  }

  Status take_failure(const region::Response& response) {
    gap_ = response.message;
    if (is_from_node_without_waits(response.code, response.message))
      return {Errc::version,
              "the node is older than version 0.8, and has no subscriptions for C++ clients; upgrade the "
              "cluster"};
    const bool is_refused =
        response.outcome == region::Outcome::rejected && (!node_ || response.code == Errc::busy);
    if (is_refused) return {response.code, response.message};
    start_over();
    return ok();
  }

  void report_gap() {
    if (gap_) ready.push_back({.kind = Delivery::Kind::gap, .reason = *std::exchange(gap_, std::nullopt)});
  }

  Status take_output(BytesView output) {
    std::vector<BytesView> words;
    while (!output.empty()) {
      const std::optional<ReplyHead> head = take_reply_token(output);
      if (head && head->type == RedisValue::Type::error) return error_of(head->text);
      words.clear();
      while (head && words.size() < head->items)
        if (const auto word = take_reply_token(output))
          words.push_back(word->text);
        else
          break;
      if (!head || words.size() != head->items || words.size() < 3)
        return {Errc::corrupt, "the node has sent a malformed message"};
      take_push(words);
    }
    return ok();
  }

  // Messages count from the last confirmation on. Those before it belong to the gap.
  void take_push(const std::vector<BytesView>& words) {
    const bool has_pattern = words[0] == "pmessage";
    if (!is_confirmed()) {
      if ((words[0] == "subscribe" || words[0] == "psubscribe") && --unconfirmed_ == 0) report_gap();
    } else if (has_pattern || words[0] == "message") {
      ready.push_back({.kind = Delivery::Kind::message,
                       .channel = Bytes(words[words.size() - 2]),
                       .payload = Bytes(words.back()),
                       .pattern = has_pattern ? Bytes(words[1]) : Bytes()});
    }
  }

  static Error error_of(BytesView text) {
    for (const auto& [prefix, code] :
         {std::pair("NOPERM", Errc::forbidden), std::pair("NOAUTH", Errc::forbidden),
          std::pair("TOOLARGE", Errc::too_large), std::pair("BUSY", Errc::busy)})
      if (text.starts_with(prefix)) return {code, Bytes(text)};
    return {Errc::unavailable, Bytes(text)};
  }

  Client& client_;
  const Topics topics_;
  region::SubscriptionPoll poll_;   // This is the next or the present request.
  std::optional<NodeNumber> node_;  // This is set once a node has opened the subscription.
  size_t unconfirmed_ = 0;          // The node has yet to confirm so many names.
  std::optional<std::string> gap_;  // This is the reason for a gap that has not been reported.
  std::future<region::Response> in_flight_;
};

Subscription::Subscription(std::unique_ptr<State> state) : state_(std::move(state)) {}
Subscription::Subscription(Subscription&& other) noexcept = default;
Subscription& Subscription::operator=(Subscription&& other) noexcept = default;
Subscription::~Subscription() = default;

Result<Subscription> Subscription::open(Client& client, Topics topics) {
  if (topics.channels.empty() && topics.patterns.empty())
    return {Errc::invalid, "found nothing to subscribe to, expected at least one channel or pattern"};
  auto state = std::make_unique<State>(client, std::move(topics));
  // The time suffices for a request to fail with its own reason.
  const auto end = end_of_wait(
      std::chrono::milliseconds(2 * (client.deadline_ms() + region::SubscriptionPoll::kHeldMsMax)));
  while (!state->is_confirmed()) {
    const Result<bool> stepped = state->step(end);
    if (!stepped) return stepped.error();
    if (!*stepped) return {Errc::timeout, "no node has confirmed the subscription in time"};
  }
  return Subscription(std::move(state));
}

Reply<Delivery> Subscription::next(std::chrono::milliseconds timeout) {
  const auto end = end_of_wait(timeout);
  while (state_->ready.empty()) {
    const Result<bool> stepped = state_->step(end);
    if (!stepped) return rejection<Delivery>(stepped.error());
    if (!*stepped) return {};
  }
  Reply<Delivery> reply{.value = std::move(state_->ready.front())};
  state_->ready.pop_front();
  return reply;
}

}  // namespace atolldb::client

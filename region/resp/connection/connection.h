#pragma once
// One client's connection without its socket. A command waits in the InputBuffer, passes the Admission, runs
// in the Pipeline, and leaves its reply in the ReplyQueue. Commands run together, and reply in order.
//
// The commands in flight, the unread output and the waiting input are bounded (G9). At a bound, nothing more
// is read, so a slow reader delays only itself.

#include <utility>
#include <vector>

#include "region/resp/connection/admission.h"
#include "region/resp/connection/caching.h"
#include "region/resp/connection/input_buffer.h"

namespace atolldb::resp {

class Connection {
 public:
  using Asked = resp::Asked;

  // `node` and `random` outlive the connection.
  Connection(uint64_t id, Endpoint&& endpoint, const Node& node, Prng& random, const ConnectionLimits& limits)
      : node_(node),
        input_(limits.parser),
        admission_(node),
        pipeline_(id, std::move(endpoint), node, random, limits) {}

  // By a certificate, before the first command.
  void sign_in(region::Who who);
  // Runs the only command of this connection, with the database, quorums, session and timeout of `options`.
  void run_alone(const region::Request& options, const std::vector<BytesView>& words, region::Who who,
                 std::vector<Asked>& asked);
  // Makes an Op::forwarded_transaction the only work of this connection. Its output is then the encoded
  // response (forwarded_commits.h).
  void run_forwarded(region::Request&& transaction, std::vector<Asked>& asked);
  // Bytes that have arrived.
  void receive(BytesView bytes, std::vector<Asked>& asked);
  // The answer to what was asked. Another one to the same is ignored.
  void answer(uint32_t slot, uint32_t number, region::Response&& response, std::vector<Asked>& asked);
  // A published message for this subscriber, from render_message(). False: the client has too much unread,
  // and has to be disconnected.
  bool push(BytesView message);
  size_t unread_message_bytes() const;
  // Continues after the node's Tracker has woken this connection. Returns false if an invalidation cannot be
  // delivered in time, so that the client has to be disconnected at once.
  bool wake(std::vector<Asked>& asked);
  // Continues the transaction that has waited for another connection's commit (shared_commits.h).
  void resume_transaction(region::Response&& response, std::vector<Asked>& asked) {
    answer(first_slot(), 0, std::move(response), asked);
  }
  // Writes a monitor's lines, unless they have to follow a reply. Returns false if too many are unread.
  bool show(Monitor& monitor);
  // Returns the output in order. The owner reports with set_unwritten() how much of it is still unsent.
  std::vector<Bytes> take_output();
  // `pressed`: all connections together have too much output that waits.
  void set_unwritten(size_t bytes, bool pressed, std::vector<Asked>& asked);

  // The client sends nothing more and may still read: what it sent is executed and answered.
  // A blocking pop is the exception: it pops nothing, and drops the commands behind it.
  void end_input() { pipeline_.end_input(); }
  // Continues the tasks that wait for a tick, and renews locks.
  void tick(Instant now, std::vector<Asked>& asked);
  // The next command waits until this time because of the user's limits.
  const std::optional<Instant>& slowed_until() const { return admission_.slowed_until(); }
  // The owner calls resume() at this time, because a gathering (request_order.h) or the wait above ends.
  std::optional<Instant> resumes_at() const {
    return pipeline_.gathers_until() ? pipeline_.gathers_until() : slowed_until();
  }
  void resume(std::vector<Asked>& asked);
  // Ends the connection: commands in flight are answered, and a transaction that has begun is finished. Then
  // comes the error `why`, and the commands behind them are dropped.
  void end(BytesView why);
  // Works like end(), but sends no error. Commands that have not begun are left to another node.
  void stop();
  // Works like stop(), unless the client would then repeat writes. In that case the connection stays open,
  // and answers all further commands with errors. The owner calls stop() when the pipeline has ended.
  void interrupt();
  bool is_interrupted() const { return pipeline_.is_interrupted(); }
  bool is_in_large_write() const { return pipeline_.hang_up().is_large_write(); }

  // A blocking pop waits for an item.
  bool is_waiting() const {
    return pipeline_.barrier() != nullptr && pipeline_.barrier()->blocking.is_waiting;
  }
  // Asks to end that wait, if the connection is closed or closing. Requires: is_waiting().
  void end_abandoned_wait(std::vector<Asked>& asked);
  // Makes a blocked command of a cluster client end with MOVED. Requires: the node has withdrawn.
  void redirect_wait() {
    if (pipeline_.redirects() != nullptr && is_waiting() && !is_tied_to_connection(session()))
      pipeline_.abandon_wait();
  }

  // Says what an overloaded node may do with this request. Requires: region::may_be_deferred().
  region::Deferral deferral_of(uint32_t slot, uint32_t number) const {
    return pipeline_.deferral_of(slot, number);
  }
  bool has_long_pipeline() const {
    constexpr size_t kCommandsMin = 16, kInputBytesMin = 2048;
    return pipeline_.commands_in_flight() >= kCommandsMin || input_.buffered().size() >= kInputBytesMin;
  }

  bool has_output() const { return pipeline_.replies().has_output(); }
  bool takes_input() const {
    return !closing() && !pipeline_.has_input_ended() && input_.buffered().size() < input_wanted();
  }
  // The connection closes once all replies are written.
  bool closing() const { return session().closing; }
  bool finished() const {
    return !pipeline_.has_work() && !has_output() &&
           (closing() || (pipeline_.has_input_ended() && (input_.empty() || !blocked())));
  }
  bool idle() const { return !pipeline_.has_work() && input_.empty() && !session().subscriber; }
  // A transaction, a write of several steps or a read-ahead has begun and may have more to ask, or a write
  // has yet to reach other regions.
  bool is_half_done() const { return pipeline_.is_half_done(); }
  // The replies of this connection may wait for other regions.
  bool holds_replies() const { return pipeline_.replies().held.is_active(); }
  // The beginning of a command waits for its end.
  bool is_half_sent() const { return !input_.empty() && !blocked(); }
  size_t input_bytes() const { return input_.capacity(); }
  size_t output_bytes() const {
    return pipeline_.replies().queued_bytes() + pipeline_.replies().held.open_bytes();
  }
  uint64_t commands() const { return commands_; }
  uint32_t first_slot() const { return pipeline_.first_slot(); }
  const Session& session() const { return pipeline_.session(); }

 private:
  size_t input_wanted() const;
  bool blocked() const {
    return admission_.is_waiting(pipeline_) || pipeline_.is_blocked() || caching_.is_waiting();
  }
  // Begins the commands in `bytes`, and returns their size.
  size_t begin_commands(BytesView bytes, std::vector<Asked>& asked);
  bool try_read_ahead(const Command* command, BytesView input, std::vector<Asked>& asked);
  bool holds_messages() const;
  void accept(uint32_t slot, uint32_t number, region::Response&& response, std::vector<Asked>& asked);
  void go_on(std::vector<Asked>& asked);

  const Node& node_;
  InputBuffer input_;
  Admission admission_;
  Pipeline pipeline_;
  uint64_t commands_ = 0;
  Caching caching_{node_};
};

}  // namespace atolldb::resp

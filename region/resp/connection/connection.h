#pragma once
// One client's connection without its socket: bytes in, requests out, answers in, bytes out. Commands that
// follow each other without waiting begin at once, and are answered in their order. RequestOrder decides when
// their requests leave.
//
// Bounds (G9): commands in work, output that the client has not taken, and input that waits for either. Past
// them nothing more is read, which TCP tells the client: a slow reader hurts only itself. How large replies
// will be is not known when commands begin: a connection begins with few at a time, and has as many in work
// as would fit if they were all like the largest of the latest replies. A read whose reply
// finds no room all the same is repeated later (postponed_reads.h).
//
// A connection whose user is over a rate limit (allowance.h) begins its next command later. A command or
// transaction that has begun is never held up.

#include <cstdint>
#include <deque>
#include <memory>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/prng.h"
#include "region/resp/cluster/redirects.h"
#include "region/resp/connection/command_timer.h"
#include "region/resp/connection/hang_up.h"
#include "region/resp/connection/postponed_reads.h"
#include "region/resp/connection/read_ahead.h"
#include "region/resp/connection/request_order.h"
#include "region/resp/dispatch/command_run.h"
#include "region/resp/dispatch/refusal_check.h"
#include "region/resp/dispatch/session.h"
#include "region/resp/protocol/output.h"
#include "region/resp/protocol/parser.h"
#include "region/resp/transactions/failed_writes.h"
#include "region/resp/waits/held_replies.h"

namespace atolldb::resp {

class Execution;

struct ConnectionLimits {
  ParserLimits parser;
  size_t pipeline_max = 1024;                 // commands in work
  size_t pipeline_items_max = 16'384;         // their members and fields, which have to be served in time
  size_t pipeline_first = 4;                  // before any has been answered; one more with each answer
  size_t output_bytes_max = 1u << 20;         // waiting: no further command is begun
  size_t output_bytes_pressed = 64u << 10;    // the same, while all connections together have too much
  size_t input_bytes_max = 256u << 10;        // waiting whole: nothing more is read
  size_t message_bytes_max = 8u << 20;        // of published messages that wait, without the largest of them
  size_t input_bytes_unread_max = 32u << 20;  // the same, behind output that the client has to read first
};

class Connection {
 public:
  using Asked = resp::Asked;

  // `node` and `random` outlive the connection.
  Connection(uint64_t id, Endpoint&& endpoint, const Node& node, Prng& random,
             const ConnectionLimits& limits);
  ~Connection();
  Connection(Connection&&) noexcept;

  // By a certificate, before the first command.
  void sign_in(region::Who who);
  // Runs the only command of this connection, with the database, quorums, session and timeout of `options`.
  void run_alone(const region::Request& options, const std::vector<BytesView>& words, region::Who who,
                 std::vector<Asked>& asked);
  // Bytes that have arrived.
  void receive(BytesView bytes, std::vector<Asked>& asked);
  // The answer to what was asked. Another one to the same is ignored.
  void answer(uint32_t slot, uint32_t number, region::Response&& response, std::vector<Asked>& asked);
  // A published message for this subscriber, from render_message(). False: the client has too much unread,
  // and has to be disconnected.
  bool push(BytesView message);
  size_t unread_message_bytes() const;
  // What is to be written, in order. `unwritten`: what was taken before and has not left yet.
  std::vector<Bytes> take_output();
  // `pressed`: all connections together have too much output that waits.
  void set_unwritten(size_t bytes, bool pressed, std::vector<Asked>& asked);

  // The client sends nothing more and may still read: what it sent is carried out and answered.
  // A blocking pop is the exception: it pops nothing, and drops the commands behind it.
  void end_input();
  // Answers a wrong password once its time has come, repeats a lone command that has found no room, and
  // renews holds.
  void tick(Instant now, std::vector<Asked>& asked);
  // The next command waits until this time because of the user's limits. The owner then calls resume().
  const std::optional<Instant>& slowed_until() const { return slowed_until_; }
  void resume(std::vector<Asked>& asked);
  // Ends the connection: commands in work are answered, and a transaction that has begun is finished. Then
  // comes the error `why`, and the commands behind them are dropped.
  void end(BytesView why);
  // The same without a word: commands that have not begun are left to another node.
  void stop();
  // Works like stop(), unless the client would then repeat writes. In that case the connection stays open,
  // and answers all further commands with errors. The owner calls stop() when the pipeline has ended.
  void interrupt();
  bool is_interrupted() const { return is_interrupted_; }
  bool is_in_large_write() const { return hang_up_.is_large_write(); }

  // A blocking pop waits for an item.
  bool is_waiting() const { return barrier_ != nullptr && barrier_->blocking.is_waiting; }
  // Asks to end that wait, if the connection is closed or closing. Requires: is_waiting().
  void end_abandoned_wait(std::vector<Asked>& asked);
  // Makes a blocked command of a cluster client end with MOVED. Requires: the node has withdrawn.
  void redirect_wait() {
    if (redirects_ && is_waiting() && !is_tied_to_connection(session_))
      barrier_->blocking.is_abandoned = true;
  }

  bool has_output() const { return !output_.empty(); }
  bool takes_input() const { return !closing() && !ended_ && input_.size() - read_ < input_wanted(); }
  // Once all is answered and written.
  bool closing() const { return session_.closing; }
  bool finished() const {
    return !has_work() && output_.empty() && (closing() || (ended_ && !(has_input() && blocked())));
  }
  bool idle() const { return !has_work() && !has_input() && !session_.subscriber; }
  // A transaction, a write of several steps or a read-ahead has begun and may have more to ask, or a write
  // has yet to reach other regions.
  bool is_half_done() const {
    return is_in_transaction() || read_ahead_.is_waiting() || (barrier_ != nullptr && barrier_writes_) ||
           (held_.is_active() && (!held_.empty() || (!slots_.empty() && barrier_ == nullptr)));
  }
  // The beginning of a command waits for its end.
  bool is_half_sent() const { return has_input() && !blocked(); }
  size_t input_bytes() const { return input_.capacity(); }
  size_t output_bytes() const { return output_bytes_ + ahead_bytes_ + held_.bytes(); }  // not taken yet
  uint64_t commands() const { return commands_; }
  uint32_t first_slot() const { return first_slot_; }  // of the commands in work
  const Session& session() const { return session_; }

 private:
  struct Slot {
    CommandRun run;
    Call::Later later = nullptr;
    std::optional<region::Behind> behind;  // the furthest of its answers
    Protocol protocol = Protocol::resp2;
    uint16_t command = 0;  // Command::number
    RefusalCheck check;    // Only the steps of a transaction use this.
    Instant begun;
    slow::Ticket ticket;
    bool done = false;
    bool read = false, writes = false;
    bool of_script = false;  // its reply may be any error, and says nothing of the region
    uint32_t items = 0;      // members and fields of its request
    Hold held;               // by the request, until it is answered
    Output reply;            // rendered before its turn
    size_t reply_bytes = 0;

    // Marks the command as answered, and returns the bytes that now wait for their turn.
    size_t finish() {
      done = true;
      return reply_bytes;
    }
  };

  bool has_input() const { return input_.size() != read_ || parser_.passes_over(); }
  bool is_in_transaction() const { return execution_ != nullptr || lone_ != nullptr; }
  bool has_work() const {
    return !slots_.empty() || is_in_transaction() || !held_.empty() || read_ahead_.is_waiting();
  }
  size_t input_wanted() const;
  size_t output_bytes_max() const {
    return pressed_ ? limits_.output_bytes_pressed : limits_.output_bytes_max;
  }
  bool is_unread() const;
  // The same without the replies that wait behind the oldest command, which the client cannot read yet.
  bool is_backed_up() const { return output_bytes_ + unwritten_ + held_.bytes() >= output_bytes_max(); }
  bool blocked() const;
  bool is_known() const { return node_.access->knows(session_.who); }
  size_t pipeline_max() const;
  void note_reply(size_t bytes);
  // Begins the commands that lie in `bytes`; how many bytes they were.
  size_t begin_commands(BytesView bytes, std::vector<Asked>& asked);
  void begin_buffered(std::vector<Asked>& asked);
  // In these two functions, `command` is nullptr if the first word names no command.
  bool admit(const Command* command, const std::vector<BytesView>& words);
  void begin_command(const Command* command, const std::vector<BytesView>& words, std::vector<Asked>& asked);
  void run_command(const Command& command, const std::vector<BytesView>& words, region::Who who,
                   std::vector<Asked>& asked);
  void begin_routine(const Command& command, const std::vector<BytesView>& words, region::Who who,
                     std::vector<Asked>& asked);
  Slot slot_for_routine(const Command& command, const std::vector<BytesView>& words, region::Who who,
                        Hold&& hold);
  // False: the conversation has ended already.
  bool converse(Slot&& slot, std::vector<Asked>& asked);
  void queue(const Command& command, const std::vector<BytesView>& words);
  void take_asked(uint32_t slot, std::vector<Asked>& asked);
  void deliver(uint32_t slot, uint32_t number, region::Response&& response, std::vector<Asked>& asked);
  uint32_t next_slot() const { return first_slot_ + static_cast<uint32_t>(slots_.size()); }
  // connection_order.cc
  void apply_reply_mode(const Command* command, const std::vector<BytesView>& words);
  bool follows_all(const Command* command, const std::vector<BytesView>& words) const;
  bool follows_pipelined_exec(const Command& command, const std::vector<BytesView>& words) const;
  bool escapes_order(const Command& command, const std::vector<BytesView>& words) const;
  bool refuse_after_failure(const Command& command);
  void refuse_for_memory(const Command& command);
  bool try_read_ahead(const Command* command, BytesView input, std::vector<Asked>& asked);
  void reply_from_read_ahead(const Command& command, const std::vector<BytesView>& words);
  // connection_transactions.cc
  void begin_execution(const Command& exec, std::vector<Asked>& asked);
  void run_transaction(std::vector<Asked>& asked);
  void begin_step(std::vector<Asked>& asked);
  void end_execution();
  void end_transaction();
  bool try_make_lone(const Command& command, const std::vector<BytesView>& words, Output& error);
  bool try_restart(Slot& slot);
  void renew_holds(std::vector<Asked>& asked);
  // connection_messages.cc
  bool follows_for_messages(const Command& command) const;
  std::optional<std::string> why_not_with_messages(const Command& command) const;
  bool holds_messages() const;
  void release_messages();
  void let_publish(Conversation& script) const;
  void take_turn(std::vector<Asked>& asked);

  void prepare(region::Request& request) const;
  bool fits(const Slot& slot, const region::Response& response) const;
  bool postpones(uint32_t number, const region::Response& response);
  void heard(Slot& slot, const region::Response& response);
  void hang_up_if_due(const Slot& slot, const region::Response& response);
  void refuse(BytesView text);
  void reply_error(BytesView text);
  Writer writer(Output& output, Protocol protocol) { return Writer(output, protocol, *node_.statistics); }
  Output& replies() { return is_muted_ ? dropped_ : held_.is_active() ? held_.open_reply() : output_; }
  Output& output_for_new_slot(Slot& slot);
  void push_done(Slot&& slot);
  void finish_slots();
  void go_on(std::vector<Asked>& asked);

  const Node& node_;
  Prng& random_;
  const ConnectionLimits limits_;
  Session session_;
  CommandParser parser_;
  Bytes input_;      // what is not begun
  size_t read_ = 0;  // of input_
  std::deque<Slot> slots_;
  uint32_t first_slot_ = 0;          // the number of slots_.front()
  Conversation* barrier_ = nullptr;  // nothing is begun until it is done
  bool barrier_writes_ = false;
  std::unique_ptr<Execution> execution_;  // while there is one, every slot is one of its steps
  std::unique_ptr<Execution> lone_;       // This attempt of a lone command begins when no slot is left.
  Bytes last_error_;                      // from end(); it follows the execution's reply
  PostponedReads postponed_;
  RequestOrder order_;
  ReadAhead read_ahead_{node_};
  FailedWrites failed_;
  std::unique_ptr<Redirects> redirects_;  // This is set at the cluster port.
  HeldReplies held_;
  CommandTimer timer_{node_};
  // While this is set, all commands in work belong to this group, and `exec_slot_` is that of the last EXEC.
  std::optional<Key> exec_group_;
  uint32_t exec_slot_ = 0;
  uint64_t received_ = 0;       // counts the bytes of all input
  bool is_last_input_ = false;  // No input follows the command that begins.
  HangUp hang_up_;
  bool has_hung_up_ = false;  // The rest of the latest command's reply is dropped.
  Output output_, dropped_;
  bool is_muted_ = false;  // Replies go to `dropped_`. This changes only while no command is in flight.
  size_t output_bytes_ = 0, ahead_bytes_ = 0, unwritten_ = 0;
  size_t items_in_work_ = 0;
  size_t awaiting_turn_ = 0;  // conversations
  size_t answered_ = 0;       // up to pipeline_max
  size_t reply_bytes_ = 1;    // of the largest of the latest replies
  bool pressed_ = false;
  bool ended_ = false;
  bool is_interrupted_ = false;
  std::optional<Instant> wrong_password_;  // since then this command waits for its answer:
  uint32_t wrong_slot_ = 0;
  bool awaits_all_ = false;  // the next command begins when those in work are answered
  std::optional<Instant> slowed_until_;
  std::optional<size_t> paid_bytes_;  // The user's allowance has been charged for the next command.
  size_t prepaid_bytes_ = 0;          // It has also been charged for this much of the coming replies.
  uint64_t commands_ = 0;
};

}  // namespace atolldb::resp

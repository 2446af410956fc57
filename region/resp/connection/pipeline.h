#pragma once
// Runs the admitted commands of one connection, and passes their replies to the ReplyQueue in the order of
// the commands. Each command in flight has a numbered slot, and RequestOrder decides when its requests leave.
// A command is either one plain request, or one task (way.h).

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "region/request/overload.h"
#include "region/resp/cluster/redirects.h"
#include "region/resp/connection/command_timer.h"
#include "region/resp/connection/failed_writes.h"
#include "region/resp/connection/hang_up.h"
#include "region/resp/connection/postponed_reads.h"
#include "region/resp/connection/read_ahead.h"
#include "region/resp/connection/reply_queue.h"
#include "region/resp/connection/request_order.h"
#include "region/resp/connection/way.h"

namespace atolldb::resp {

class Pipeline {
 public:
  Pipeline(uint64_t id, Endpoint&& endpoint, const Node& node, Prng& random, const ConnectionLimits& limits);

  void note_input(size_t bytes, bool follows_buffered);
  // The next command has `bytes` bytes, and begins at byte `at` of the connection's input.
  void note_command(uint64_t at, size_t bytes, bool is_last) {
    is_last_input_ = is_last;
    failed_.note_command_at(at);
    if (redirects_) redirects_->note_command(at, bytes, first_slot_, next_slot());
  }
  // Runs an admitted command.
  void begin(const Command& command, const std::vector<BytesView>& words, std::vector<Asked>& asked);
  // Runs a task of the node itself, which counts as no command. Requires: empty().
  void begin_own(const std::function<Task<>(Conversation&)>& task, std::vector<Asked>& asked);
  void refuse(const Failure& error) {
    if (session_.queued) session_.queued->refuse();
    reply_error(error);
    note_cross_slot();
  }
  // Makes the pipeline's later queue entries fail. The write's error has to be the next reply.
  void note_refused_write(const Command& write, Errc code) {
    failed_.note(next_slot() - 1, write.entry, code);
  }
  void reply_error(const Failure& error);
  void reply_status(BytesView status);
  void answer(uint32_t slot, uint32_t number, Response&& response, std::vector<Asked>& asked);
  // Continues the work that has waited for a response or for the client.
  void advance(std::vector<Asked>& asked);
  // Appends the requests that may leave now.
  void release(std::vector<Asked>& asked);
  // Returns whether a command has ended its delay, so that advance() is due.
  bool tick(Instant now, std::vector<Asked>& asked);
  void prepare(Request& request) const;

  void end_input() {
    ended_ = true;
    abandon_wait();
  }
  // Returns whether the connection has to stay open, because its client would otherwise repeat writes.
  bool try_interrupt(bool has_input) {
    abandon_wait();
    return is_interrupted_ = is_interrupted_ || hang_up_.may_repeat_writes(session_, has_input);
  }
  void abandon_wait() {
    if (barrier_ != nullptr) barrier_->blocking.is_abandoned = true;
  }

  bool is_known() const { return node_.access->knows(session_.who); }
  bool is_unread() const {
    const size_t bytes = replies_.unread_bytes();
    return bytes >= replies_.bytes_max() || (bytes >= kUnreadBeforeSignIn && !is_known());
  }
  bool is_blocked() const;
  region::Deferral deferral_of(uint32_t slot, uint32_t number) const;
  size_t commands_in_flight() const { return slots_.size(); }
  bool has_commands() const { return !slots_.empty() || read_ahead_.is_waiting(); }
  bool has_work() const { return has_commands() || !replies_.held.empty(); }
  bool is_half_done() const {
    return exclusive_slots_ > 0 || read_ahead_.is_waiting() || (barrier_ != nullptr && barrier_writes_) ||
           !splits_.empty() ||
           (replies_.held.is_active() &&
            (!replies_.held.empty() || (!slots_.empty() && barrier_ == nullptr)));
  }
  bool streams_reply() const { return barrier_ != nullptr && barrier_->streams_reply; }
  bool has_input_ended() const { return ended_; }
  bool is_interrupted() const { return is_interrupted_; }
  bool has_hung_up() const { return has_hung_up_; }
  bool has_open_read() const;
  bool may_hold_requests() const { return order_.may_hold_any(); }
  std::optional<Instant> gathers_until() const { return order_.gathers_until(); }
  void end_gathering() { order_.end_gathering(); }
  bool escapes_order(const Command& command, const std::vector<BytesView>& words) const;
  bool empty() const { return slots_.empty(); }
  size_t size() const { return slots_.size(); }
  uint32_t first_slot() const { return first_slot_; }
  uint64_t received() const { return received_; }
  const Command& latest_command() const { return all_commands()[slots_.back().command]; }
  bool awaits_watch() const { return watch_slot_.has_value(); }
  const std::optional<Key>& sole_group() const { return sole_group_; }
  Conversation* barrier() const { return barrier_; }
  Redirects* redirects() const { return redirects_.get(); }
  const HangUp& hang_up() const { return hang_up_; }
  ReadAhead& read_ahead() { return read_ahead_; }
  Session& session() { return session_; }
  const Session& session() const { return session_; }
  ReplyQueue& replies() { return replies_; }
  const ReplyQueue& replies() const { return replies_; }

 private:
  static constexpr size_t kUnreadBeforeSignIn = 64U << 10;

  enum class OpenRead : uint8_t { none, first_request, goes_on };

  struct Slot {
    CommandRun run;
    Call::Later later = nullptr;
    std::optional<region::Behind> behind;  // the largest lag of its responses
    Protocol protocol = Protocol::resp2;
    uint16_t command = 0;  // Command::number
    Instant begun;
    slow::Ticket ticket;
    bool done = false;
    bool read = false, writes = false;
    bool has_run = false;       // See Conversation::has_run.
    bool is_exclusive = false;  // See is_exclusive(Way).
    OpenRead open_read = OpenRead::none;
    uint64_t group = 0;  // This is RequestOrder's number for the group of an open read.
    uint32_t items = 0;  // its share of ConnectionLimits::pipeline_items_max
    Hold held;           // the memory of the unanswered request
    Output reply;        // rendered before its turn
    size_t reply_bytes = 0;

    // Marks the command as answered, and returns the bytes that now wait for their turn.
    size_t finish() {
      done = true;
      return reply_bytes = reply.size();
    }
  };

  // Describes a command that goes on in portions, because a coordinator has refused its call of a group.
  struct Split {
    std::vector<uint32_t> refused;  // These are the numbers of the refused calls.
    Response outcome;               // This is the first failure of the region among the portions, if any.
  };

  static void require_quorum_read(Request& request) {
    request.r = 0;
    request.needs_quorum |= region::is_read(request.op);
  }
  void add_own_region(Request& request) const;
  void send_request(const Command& command, const std::vector<BytesView>& words, Call& call, Slot&& slot,
                    std::vector<Asked>& asked);
  void begin_task(const Command& command, const std::vector<BytesView>& words, std::vector<Asked>& asked);
  Conversation& open_conversation(Slot& slot, const std::vector<BytesView>& words, uint8_t database,
                                  region::Who who, Hold&& hold);
  // Takes the slot of a task that has just begun. Returns false if the task has already ended.
  bool add_task(Slot&& slot, std::vector<Asked>& asked);
  void block_later_commands(Conversation& conversation) {
    barrier_ = &conversation;
    barrier_writes_ = conversation.writes;
  }
  void send_requests_of_task(uint32_t slot, std::vector<Asked>& asked);
  void finish_request(uint32_t slot, uint32_t number, Response&& response, std::vector<Asked>& asked);
  void deliver(uint32_t number, uint32_t part, region::Response&& response, std::vector<Asked>& asked);
  void continue_task(uint32_t number, std::vector<Asked>& asked);
  void end_task(uint32_t number);
  void end_command(Slot& slot, uint32_t number);
  uint32_t next_slot() const { return first_slot_ + static_cast<uint32_t>(slots_.size()); }
  void note_cross_slot() { node_.statistics->cross_slot.note_client(session_, node_); }
  void refuse_for_memory(const Command& command);
  void reply_from_read_ahead(const Command& command, const std::vector<BytesView>& words);
  void go_on_as_lone(Slot& slot);
  bool awaits_many_values() const;
  bool try_read_later(uint32_t number, const Response& first_page);
  void pause_group(Slot& slot);
  [[gnu::cold]] void answer_beside_splits(uint32_t slot, uint32_t number, Response&& response,
                                          std::vector<Asked>& asked);
  void renew_locks(std::vector<Asked>& asked);
  void note_pause(const Slot& slot);
  void resume(uint32_t number, Response&& verdict, std::vector<Asked>& asked);
  Response verdict_on_turn();
  void take_turn(std::vector<Asked>& asked);
  bool fits(const Slot& slot, const region::Response& response) const;
  bool postpones(uint32_t number, const region::Response& response);
  void hang_up_if_due(const Slot& slot, const region::Response& response);
  Writer writer(Output& output, Protocol protocol) { return Writer(output, protocol, *node_.statistics); }
  // A reply goes straight to the output if no earlier reply is pending. Otherwise it waits in its slot.
  bool is_next_direct() const { return slots_.empty() && !replies_.held.is_active(); }
  Output& output_for_new_slot(Slot& slot) { return is_next_direct() ? replies_.next() : slot.reply; }
  void push_done(Slot&& slot);
  void finish_slots();

  const Node& node_;
  Prng& random_;
  Session session_;
  ReplyQueue replies_;
  std::deque<Slot> slots_;
  uint32_t first_slot_ = 0;          // the number of slots_.front()
  Conversation* barrier_ = nullptr;  // No command begins until this coroutine has ended.
  bool barrier_writes_ = false;
  PostponedReads postponed_;
  RequestOrder order_;
  std::map<uint32_t, Split> splits_;  // by slot
  ReadAhead read_ahead_{node_};
  FailedWrites failed_;
  std::unique_ptr<Redirects> redirects_;  // This is set at the cluster port.
  CommandTimer timer_{node_};
  // While this is set, all commands in flight belong to this group. It lasts until `group_slot_` ends.
  std::optional<Key> sole_group_;
  uint32_t group_slot_ = 0;
  std::optional<uint32_t> watch_slot_;  // Only further WATCH commands begin until this WATCH has ended.
  uint64_t received_ = 0;               // counts the bytes of all input
  bool is_last_input_ = false;          // No input follows the command that begins.
  HangUp hang_up_;
  bool is_interrupted_ = false;
  bool has_hung_up_ = false;  // The rest of the latest command's reply is dropped.
  size_t items_in_flight_ = 0;
  size_t exclusive_slots_ = 0, paused_groups_ = 0;
  size_t awaiting_turn_ = 0;  // So many coroutines wait until all earlier commands are answered.
  bool ended_ = false;        // The client sends nothing more.
};

}  // namespace atolldb::resp

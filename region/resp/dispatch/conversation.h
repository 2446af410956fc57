#pragma once
// Commands that take several requests, as coroutines: each is written as if it waited for its answers.
//
//   Task<> rename(Conversation& c) {
//     Response value = co_await c.ask(get(c.words[1]));
//     if (c.failed(value)) co_return;
//     ...
//     c.reply.ok();
//   }
//
// There is no I/O here. A coroutine suspends when it makes requests. The conversation's driver takes the
// requests, sends them, and passes in each response. Everything runs on one thread.

#include <coroutine>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/prng.h"
#include "region/request/request.h"
#include "region/request/request_access.h"
#include "region/resp/dispatch/group_call.h"
#include "region/resp/dispatch/render.h"
#include "region/resp/dispatch/task.h"
#include "region/resp/dispatch/writer.h"
#include "region/resp/protocol/output.h"
#include "region/resp/protocol/room.h"
#include "region/resp/protocol/words.h"
#include "region/services/pubsub/script_messages.h"

namespace atolldb::resp {

class Conversation;
struct Session;
struct WatchedKeys;

// Says how a command can make an entry in a queue. Such a command follows the connection's earlier writes of
// all other kinds (docs/internals/replication.md, rule 50).
// Each command with the flag Command::kEnqueues has a kind of its own, from `first_own` on.
enum class EntryKind : uint8_t { none, script, list_move, message, first_own };
inline constexpr size_t kEntryKinds = 15;

// Names the forms in which a single command tries to be atomic, and from which it may fall back (fallback.h).
enum class Attempt : uint8_t { none, group, each_group, lone };

// Says where a command's handler runs, and what its requests act on.
enum class RunsOn : uint8_t {
  port,          // The requests go to the keys' coordinators, and each takes effect by itself.
  write_buffer,  // The handler runs at a coordinator, on the draft of a script or transaction.
  locked_keys,   // The handler runs at the port, and uses the drafts of several groups (locked_groups.h).
};

// Says when a task at the port is dropped, so that its command runs as a transaction instead (way.h).
enum class Isolation : uint8_t { never, on_request, for_second_round };

class Conversation {
  const std::vector<Bytes> command_;

 public:
  static constexpr size_t kAskedAtOnce = 256;
  // This limits the total size of the responses to one command's reads. Further responses are refused.
  static constexpr size_t kAnswerBytesMax = 64u << 20;
  // This limit also counts the overhead per value, which matters if there are many small values.
  static constexpr size_t kHeldBytesMax = 160u << 20;
  // These replace the two limits if the command stores its result. One update can hold such a result.
  static constexpr size_t kStoredBytesMax = 112U << 20, kStoredHeldBytesMax = 200U << 20;

  // `prng`, `statistics` and the Room of `hold` outlive the object. `hold` reserves the command's own memory.
  Conversation(std::vector<Bytes>&& command, Protocol protocol, Prng& prng, Statistics& statistics,
               Hold&& hold)
      : command_(std::move(command)),
        words(command_),
        reply(output, protocol, statistics),
        random(prng),
        hold_(std::move(hold)),
        command_bytes_(hold_.bytes()) {}
  Conversation(const Conversation&) = delete;
  Conversation& operator=(const Conversation&) = delete;

  const Words<Bytes> words;  // the command's name, followed by its arguments
  Output output;
  Writer reply;
  // If true, each request names its own database. Otherwise the connection's database is used.
  bool names_databases = false;
  Attempt attempt = Attempt::none;
  RunsOn runs_on = RunsOn::port;
  Isolation isolation = Isolation::never;
  bool is_step = false;               // The command runs at the port, as a step of a transaction.
  bool needs_several_writes = false;  // The task has called isolate().
  bool has_run = false;           // Even an error in the reply means that the command ran, as in a script.
  bool has_lost_writes = false;   // A transaction has stopped, and its writes may not have taken effect.
  bool is_patient = false;        // The requests may wait longer than others for their keys.
  bool streams_reply = false;     // Parts of the reply leave whenever the task awaits its turn.
  std::optional<Key> sole_group;  // Later commands on other groups have to wait for this command.
  std::optional<region::Behind> behind;  // This is the lag that the latest response has reported.
  region::Who who;              // the command's user, or the node itself if it acts on the user's behalf
  bool has_read = false;        // The command has requested a read.
  bool writes = false;          // The command may write what it has read.
  bool counts_lookups = false;  // The first round of reads counts as hits or misses.
  EntryKind entry = EntryKind::none;
  WatchedKeys* watched = nullptr;  // the connection's watched keys; nullptr between MULTI and EXEC
  Session* session = nullptr;      // the connection's session; nullptr at a coordinator
  pubsub::Grant grant;             // where a script may publish
  // If true, the coroutine publishes its script's messages. Otherwise they stay in the reply, for EXEC.
  bool publishes = false;
  uint8_t database = 0;               // the connection's database
  bool is_cut_short = false;          // A limit has kept stream entries out of the reply, without an error.
  bool stores_result = false;         // The command writes what it reads to a key, so it has higher limits.
  std::span<const KeyView> left_out;  // sorted; pages of keys arrive without these keys (left_out.h)
  Prng& random;
  // A command that computes much adds its work here, so that its script or transaction pauses in time.
  uint64_t steps = 0;
  // This is set while the coroutine commits across groups. The connection calls it once a second, sends the
  // requests, and drops their responses.
  std::function<std::vector<region::Request>()> renewals;
  size_t asked_at_once = kAskedAtOnce;

  // The state of a blocking pop.
  struct Blocking {
    uint64_t connection = 0;    // 0: the command must not wait, because it is part of a script or transaction
    bool is_waiting = false;    // The pop is waiting, and nobody has asked to end the wait.
    bool is_abandoned = false;  // The connection is closed or closing, so nothing may be popped.
    bool gave_up = false;       // The pop has ended for that reason, and no later command may begin.
  };
  Blocking blocking;

  // Awaiting the result yields the responses in the order of the requests.
  auto ask_all(std::vector<region::Request>&& requests) {
    struct Awaiter {
      Conversation& c;
      bool await_ready() const { return c.asked_.empty(); }
      void await_suspend(std::coroutine_handle<> asking) { c.asking_ = asking; }
      std::vector<region::Response> await_resume() { return std::exchange(c.answers_, {}); }
    };
    begin(std::move(requests));
    return Awaiter{*this};
  }
  auto ask(region::Request&& request) {
    struct Awaiter {
      Conversation& c;
      bool await_ready() const { return false; }
      void await_suspend(std::coroutine_handle<> asking) { c.asking_ = asking; }
      region::Response await_resume() {
        region::Response answer = std::move(c.answers_.front());
        c.answers_.clear();
        return answer;
      }
    };
    std::vector<region::Request> one;
    one.push_back(std::move(request));
    begin(std::move(one));
    return Awaiter{*this};
  }
  // A task can also be suspended without a request. The driver resumes it by answering the number 0.
  enum class Pause : uint8_t {
    none,
    turn,       // All earlier commands have to be answered, and the client has to read their replies.
    attempt,    // This is a turn that the driver refuses after a failed write or an outage.
    new_start,  // This is an attempt that the driver also refuses if later commands have begun.
    tick,
    isolation,
    other_connection,
  };
  auto pause(Pause reason) {
    auto awaiter = ask({});
    --questions_;
    sent_ = 1;
    pause_ = reason;
    return awaiter;
  }
  auto await_tick(Instant not_before = Instant{INT64_MIN}) {
    resumes_at_ = not_before;
    return pause(Pause::tick);
  }
  // Lets the driver serve the suspended `inner` until it is done. `note` sees each response first.
  auto await_nested(Conversation& inner, std::function<void(const Response&)> note) {
    struct Awaiter : std::suspend_always {
      Conversation& c;
      void await_suspend(std::coroutine_handle<> asking) { c.asking_ = asking; }
    };
    nested_ = &inner;
    note_nested_ = std::move(note);
    return Awaiter{{}, *this};
  }

  bool is_at_coordinator() const { return runs_on == RunsOn::write_buffer; }
  bool has_draft() const { return runs_on != RunsOn::port; }
  bool is_in_transaction() const { return has_draft() || is_step; }

  // Says whether the next round of requests has to be atomic with the earlier rounds.
  void want_isolation(bool is_wanted = true) {
    if (isolation != Isolation::never)
      isolation = is_wanted ? Isolation::for_second_round : Isolation::on_request;
  }
  // Announces several writes. The task goes on only if it has a draft, or if it cannot get one.
  Task<> isolate() {
    needs_several_writes = true;
    if (isolation != Isolation::never) co_await pause(Pause::isolation);
  }
  // Makes later commands wait for a command with the flag Command::kOneStep, which will ask again.
  void delay_pipeline(bool is_needed = true) { delays_pipeline_ |= is_needed; }

  // Asks for one page after the other. The answer has the values of all pages, or is the first failure. The
  // pages show one state if they are read inside a transaction (lone_command.h).
  auto ask_pages(Request&& first) {
    paging_ = std::make_unique<Paging>(Paging{first, {}});
    return ask(std::move(first));
  }

  // Makes the call. The answer has all of its replies, or is the first failure.
  auto ask_replies(GroupCall& call) {
    paging_ = std::make_unique<Paging>();
    paging_->call = &call;
    return ask(call.next_request());
  }

  // Declares how much response data the command keeps during its next round of requests. The memory reserved
  // for all other responses is released when that round begins.
  void keep(const region::Response& answer);
  void keep(size_t bytes, size_t values);
  // Undoes keep() for values that the command has dropped.
  void release(size_t bytes, size_t values);
  // Replies with the refusal, and returns true, if so many values of the key exceed the limit on memory.
  bool refuse_to_keep(size_t values, BytesView key);
  // Returns whether the limits on this command's reads have turned a response into a refusal.
  bool has_read_too_much() const { return has_read_too_much_; }
  size_t read_bytes_max() const { return stores_result ? kStoredBytesMax : kAnswerBytesMax; }
  std::string why_too_large() const;
  // The reply will not depend on the responses so far, so the next round of requests counts as the first.
  void disregard_answers() { questions_ = 0; }
  // If a request has failed, these write its error as the reply and return true.
  bool failed(const region::Response& response);
  bool any_failed(const std::vector<region::Response>& responses);
  // Like any_failed(), for writes. If some writes have succeeded, the error must not imply that none has.
  // On a draft, the refusal discards those writes.
  bool any_write_failed(const std::vector<region::Response>& responses, bool some_done_before = false);

  // -- The driver's interface
  void run(Task<>&& task);
  // Requests to send, each with its number and its database.
  struct Asked {
    uint32_t number;
    region::Request request;
  };
  std::vector<Asked> take_asked();
  // Each number is answered once.
  void answer(uint32_t number, region::Response&& response);
  bool done() const { return task_->done(); }
  // Returns the conversation that makes the present requests.
  Conversation& active() { return nested_ != nullptr ? *nested_ : *this; }
  Pause paused_for() const { return nested_ != nullptr ? nested_->pause_ : pause_; }
  Instant resumes_at() const { return nested_ != nullptr ? nested_->resumes_at_ : resumes_at_; }
  bool awaits_isolation() const {
    return pause_ == Pause::none ? isolation == Isolation::for_second_round && questions_ > 1
                                 : pause_ == Pause::isolation;
  }
  bool delays_pipeline() const { return delays_pipeline_; }
  Op op_of(uint32_t number) const { return asked_[number].op; }
  bool is_at_first_request() const { return questions_ == 1 && asked_.size() == 1; }
  bool is_past_first_question() const { return questions_ > 1; }
  // Returns whether there are requests that take_asked() has not returned yet.
  bool has_more_to_ask() const { return sent_ < asked_.size(); }

 private:
  struct Paging {
    Request next;
    std::vector<Bytes> values;
    GroupCall* call = nullptr;  // If this is set, it makes the requests instead of `next`.
  };

  void begin(std::vector<region::Request>&& requests);
  bool ask_next_page(Response& page);
  // Replaces a response with an error if it exceeds the memory limits.
  void bound(const region::Request& request, region::Response& response);
  bool try_hold(size_t bytes);
  size_t held_bytes_max() const { return stores_result ? kStoredHeldBytesMax : kHeldBytesMax; }
  void remove_left_out(const region::Request& request, region::Response& page) const;

  std::optional<Task<>> task_;
  std::coroutine_handle<> asking_;  // This task has made the latest requests. It may be nested in `task_`.
  std::unique_ptr<Paging> paging_;  // This is set during ask_pages().
  std::vector<region::Request> asked_;
  std::vector<region::Response> answers_;
  size_t sent_ = 0, answered_ = 0, questions_ = 0;
  std::shared_ptr<Room> reserve_;  // If this is set, it is the room of `hold_`.
  Hold hold_;
  size_t command_bytes_;              // the part of hold_ that is reserved for the command itself
  size_t kept_bytes_ = 0, kept_ = 0;  // the size of the kept responses, without and with overhead
  size_t answer_bytes_ = 0;           // the size of the kept responses plus those of the current round
  Conversation* nested_ = nullptr;
  std::function<void(const Response&)> note_nested_;
  Instant resumes_at_;
  Pause pause_ = Pause::none;
  bool delays_pipeline_ = false, has_read_too_much_ = false, size_error_lacks_key_ = false;
};

}  // namespace atolldb::resp

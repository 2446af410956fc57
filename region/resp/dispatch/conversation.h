#pragma once
// Commands that take several requests, as coroutines: each is written as if it waited for its answers.
//
//   Routine rename(Conversation& c) {
//     Response value = co_await c.ask(get(c.words[1]));
//     if (c.failed(value)) co_return;
//     ...
//     c.reply.ok();
//   }
//
// Sans-I/O: a routine that asks stops; whoever drives the conversation takes the requests, sends them, and
// hands in each answer. One thread.

#include <coroutine>
#include <exception>
#include <memory>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/prng.h"
#include "region/pubsub/script_messages.h"
#include "region/request/request.h"
#include "region/request/request_access.h"
#include "region/resp/dispatch/render.h"
#include "region/resp/dispatch/writer.h"
#include "region/resp/protocol/output.h"
#include "region/resp/protocol/room.h"
#include "region/resp/protocol/words.h"

namespace atolldb::resp {

class Conversation;
struct Session;
struct WatchedKeys;

// The coroutine of one command; destroying it ends it wherever it waits.
class Routine {
 public:
  struct promise_type {
    Routine get_return_object() { return Routine(std::coroutine_handle<promise_type>::from_promise(*this)); }
    std::suspend_always initial_suspend() noexcept { return {}; }
    std::suspend_always final_suspend() noexcept { return {}; }
    void return_void() {}
    void unhandled_exception() { std::terminate(); }
  };

  explicit Routine(std::coroutine_handle<promise_type> handle) : handle_(handle) {}
  Routine(Routine&& other) noexcept : handle_(std::exchange(other.handle_, nullptr)) {}
  Routine& operator=(Routine&& other) noexcept {
    std::swap(handle_, other.handle_);
    return *this;
  }
  ~Routine() {
    if (handle_) handle_.destroy();
  }
  bool done() const { return handle_.done(); }
  void resume() { handle_.resume(); }

 private:
  std::coroutine_handle<promise_type> handle_;
};

class Conversation {
  const std::vector<Bytes> command_;

 public:
  static constexpr size_t kAskedAtOnce = 256;
  // What the answers to one command's reads hold together; beyond, the rest of them are refused.
  static constexpr size_t kAnswerBytesMax = 64u << 20;
  // The same with what it takes to keep them apart, where they are many and small.
  static constexpr size_t kHeldBytesMax = 160u << 20;

  // `prng`, `statistics` and the room of `hold` outlive the conversation; `hold` has room for the command
  // itself.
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

  const Words<Bytes> words;  // of the command, its name first
  Output output;
  Writer reply;
  // Its requests say themselves in which database they look; otherwise in the connection's.
  bool names_databases = false;
  bool asks_again = false;         // despite Command::kOneStep: the commands behind it have to wait
  bool may_restart = false;        // Its driver may drop it when it asks a second time (lone_command.h).
  bool is_in_group = false;        // It runs at a coordinator, among the commands of a transaction.
  bool is_scripts_reply = false;   // whatever it says, the command was carried out
  region::Who who;                 // who gave the command, or the node itself where that asks for them
  bool has_read = false;           // it has asked for a read
  bool writes = false;             // the command may write what it has read
  WatchedKeys* watched = nullptr;  // of the connection; nullptr between MULTI and EXEC
  Session* session = nullptr;      // of the connection; nullptr at a coordinator
  pubsub::Grant grant;             // where a script may publish
  // The routine publishes its script's messages. Otherwise it leaves them in its reply for its transaction.
  bool publishes = false;
  bool awaits_turn = false;           // what it asks next is sent when all commands before it are answered
  uint8_t database = 0;               // of the connection
  std::span<const KeyView> left_out;  // sorted; pages of keys arrive without these keys (left_out.h)
  Prng& random;
  // The connection sends this request once a second while the routine runs, and drops the responses.
  std::optional<region::Request> renewal;

  // The state of a blocking pop.
  struct Blocking {
    uint64_t connection = 0;    // 0: the command must not wait, because it is part of a script or transaction
    bool is_waiting = false;    // Its wait is under way, and nobody has asked to end it.
    bool is_abandoned = false;  // The connection is closed or closing, so nothing may be popped.
    bool gave_up = false;       // It has ended for that reason, and no later command may begin.
  };
  Blocking blocking;

  // Answers in the order of the requests.
  auto ask_all(std::vector<region::Request>&& requests) {
    struct Awaiter {
      Conversation& c;
      bool await_ready() const { return c.asked_.empty(); }
      void await_suspend(std::coroutine_handle<>) {}
      std::vector<region::Response> await_resume() { return std::exchange(c.answers_, {}); }
    };
    begin(std::move(requests));
    return Awaiter{*this};
  }
  auto ask(region::Request&& request) {
    struct Awaiter {
      Conversation& c;
      bool await_ready() const { return false; }
      void await_suspend(std::coroutine_handle<>) {}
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
  // Asks for one page after the other. The answer has the values of all pages, or is the first failure. The
  // pages show one state if they are read inside a transaction (lone_command.h).
  auto ask_pages(Request&& first) {
    paging_ = std::make_unique<Paging>(Paging{first, {}});
    return ask(std::move(first));
  }

  // Of the answers to the last question, so much is kept while the next one is asked; without a word it is
  // all let go.
  void keep(const region::Response& answer);
  void keep(size_t bytes, size_t values);
  // The reply will not depend on the answers so far, so the next question counts as the first.
  void disregard_answers() { questions_ = 0; }
  // True: it failed, and the reply says how.
  bool failed(const region::Response& response);
  bool any_failed(const std::vector<region::Response>& responses);
  // The same of writes: where some are done, nobody can say of the command that nothing has happened.
  bool any_write_failed(const std::vector<region::Response>& responses, bool some_done_before = false);

  // -- whoever drives it
  void run(Routine&& routine);
  // Requests to send, each with its number.
  struct Asked {
    uint32_t number;
    region::Request request;
  };
  std::vector<Asked> take_asked();
  // Each number is answered once.
  void answer(uint32_t number, region::Response&& response);
  bool done() const { return routine_->done(); }
  bool is_past_first_question() const { return questions_ > 1; }
  // Something of what it asks has not been taken yet.
  bool has_more_to_ask() const { return sent_ < asked_.size(); }

 private:
  struct Paging {
    Request next;
    std::vector<Bytes> values;
  };

  void begin(std::vector<region::Request>&& requests);
  bool ask_next_page(Response& page);
  // Refuses an answer for which there is no room.
  void bound(region::Response& response);
  void remove_left_out(const region::Request& request, region::Response& page) const;

  std::optional<Routine> routine_;
  std::unique_ptr<Paging> paging_;  // This is set during ask_pages().
  std::vector<region::Request> asked_;
  std::vector<region::Response> answers_;
  size_t sent_ = 0, answered_ = 0, questions_ = 0;
  Hold hold_;
  size_t command_bytes_;              // of hold_
  size_t kept_bytes_ = 0, kept_ = 0;  // of answers; the same with what keeps them apart
  size_t answer_bytes_ = 0;           // those that are kept, and those to the question that is open
};

}  // namespace atolldb::resp

#pragma once
// The commands that a node answers: one table, from which dispatch, COMMAND and its documentation come. A
// command is either one request or an answer at once (`run`), or a routine of several requests.

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "region/request/request.h"
#include "region/request/request_list.h"
#include "region/resp/dispatch/conversation.h"
#include "region/resp/dispatch/render.h"
#include "region/resp/dispatch/session.h"
#include "region/resp/protocol/words.h"

namespace atolldb::resp {

// A command in front of its handler. `words` borrow from the connection's input, and last for the call.
struct Call {
  Words<BytesView> words;
  Session& session;
  const Node& node;
  Prng& random;
  Writer reply;  // for an answer at once

  // The command is this request, and its answer is rendered so.
  void ask(region::Request&& asked, Render how, int64_t with = 0) {
    request = std::move(asked);
    render = how;
    option = with;
  }
  // The answer is made once all commands before this one have theirs.
  using Later = void (*)(Writer& reply, const Session& session, const Node& node);
  void answer_later(Later how) { later = how; }
  Later later = nullptr;
  // The same error for a wrong password comes late, and nothing behind it begins before: guessing is slow.
  bool refused = false;
  bool executes = false;  // the connection is to carry out the session's queued commands
  std::optional<region::Request> request;
  Render render = nullptr;
  int64_t option = 0;
};

// What a command's second word may ask for. HELP, which answers what there is, need not be listed.
struct Subcommand {
  const char* name;         // lower case
  int arity;                // with both words; negative: at least so many
  const char* form;         // the words behind the name, for HELP
  void (*run)(Call& call);  // nullptr: the command's own routine does it
};

struct Command {
  enum Flag : uint32_t {
    kWrite = 1,
    kReadOnly = 2,
    kFast = 4,
    kAdmin = 8,
    kOneStep = 16,  // a routine that asks once: the commands behind it need not wait
    kDangerous = 32,
    kPublishes = 1U << 20,   // its first word is a channel, and its second a message
    kSubscribes = 1U << 21,  // changes the connection's subscriptions
    kConnection = 64,
    kAtOnce = 128,           // inside a transaction, too
    kCountedKeys = 256,      // the first word says how many keys follow
    kStores = 512,           // writes its first key, which is not counted, and only reads the others
    kAllKeys = 1024,         // for those only who may touch every key
    kAnybody = 2048,         // before a connection has signed in, too
    kScript = 4096,          // the second word says how many keys follow
    kSetsQuorum = 1U << 15,  // the commands before it have to be answered first
    kBlocks = 1U << 24,      // may wait; with kCountedKeys, its timeout stands before the number of keys
    kSameKey = 1U << 25,     // its two keys have to be the same
    kPortions = 1U << 26,    // a routine that sends its arguments in portions, not in one request each
    kLooksFirst = 1U << 27,  // a write whose first round of requests either completes it or has no effect
    kRead = kReadOnly | kFast,
    kFastWrite = kWrite | kFast,
  };

  const char* name;  // lower case
  int arity;         // with the name; negative: at least so many
  uint32_t flags;
  int first_key, last_key, key_step;  // 0: no keys; a negative last counts from the end
  const char* group;
  const char* summary;
  void (*run)(Call& call);
  Routine (*routine)(Conversation& conversation, const Node& node);
  std::span<const Subcommand> subcommands = {};
  uint16_t number = 0;  // its place in all_commands()
};

std::span<const Command> all_commands();  // by name
// Whatever the case. Nothing: it is not offered.
const Command* find_command(BytesView name);
// Of a command that Redis has: why it is not offered. nullptr: Redis has none of that name either.
const char* why_not_offered(BytesView name);
// Reply for a name that is not, and for a wrong number of words. Of what Redis has it does not begin with
// ERR: some libraries answer `false` for that, which their callers take for a result.
std::string unknown_command(const std::vector<BytesView>& words);
std::string wrong_arity(BytesView name);
// Reply to a command of several keys, one of which is too long or the cluster's own: nothing is done for the
// others either. The same for what script_fault() finds.
std::optional<std::string> unfit_key(const Command& command, const std::vector<BytesView>& words,
                                     uint8_t database);
// The keys that a command names, as far as its words reach.
std::vector<BytesView> keys_of(const Command& command, std::span<const BytesView> words);
// Reply to EVAL or one of its kind that no node can run, such as one of several keys.
std::optional<std::string> script_fault(const Command& command, const std::vector<BytesView>& words);
inline bool is_named(const Command& command, std::initializer_list<BytesView> names) {
  return std::ranges::find(names, BytesView(command.name)) != names.end();
}
// Whether a command, or subcommand, of this arity takes so many words.
constexpr bool takes(int arity, size_t words) {
  const auto count = static_cast<int>(words);
  return arity >= 0 ? count == arity : count >= -arity;
}

// The word of a command with kCountedKeys or kScript that says how many keys follow.
constexpr size_t key_count_at(const Command& command) {
  return (command.flags & (Command::kScript | Command::kStores | Command::kBlocks)) != 0 ? 2 : 1;
}

// -- for handlers
region::Request request_of(region::Op op, BytesView key);
region::Request request_to_end_wait(uint64_t connection, region::WaitEnd how);
inline void add_args(region::Request& request, const Words<BytesView>& words) {
  request.args.assign(words.begin(), words.end());
}
// This is the handler of every command whose words behind the key are the arguments of its operation.
template <Op kOp, Render kRender, int64_t kOption = 0>
void plain(Call& call) {
  Request request = request_of(kOp, call.words[1]);
  add_args(request, call.words.from(2));
  call.ask(std::move(request), kRender, kOption);
}
// Returns the request of an operation that draws `count` members at random.
Request random_members(Op op, BytesView key, int64_t count, Prng& random);
bool equals(BytesView word, const char* option);  // options in any case
Bytes lower(BytesView word);
// As Redis reads numbers: decimal, no blanks, no plus, no leading zeros.
std::optional<int64_t> parse_number(BytesView word);
// The Redis whose behaviour is offered; some libraries look at it.
inline constexpr const char* kRedisVersion = "7.0.15";
// Begins errors about Atoll's own limits, for the same reason as unknown_command().
inline constexpr const char* kTooLarge = "TOOLARGE ";
inline constexpr const char* kNotANumber = "ERR value is not an integer or out of range";
inline constexpr int64_t kRepeatedMax = 1 << 20;  // at random, one again and again
inline constexpr const char* kCountOutOfRange =
    "ERR value is out of range, value must between -1048576 and 9223372036854775807";
inline constexpr const char* kTooManyAgain =
    "TOOLARGE so many at random are larger than 64 MiB together; ask for fewer at once";
inline constexpr const char* kNoRoomForCommands =
    "this node's buffer for commands in flight is full; try again soon";
inline constexpr const char* kSyntax = "ERR syntax error";
Bytes random_place(Prng& random);
// Printable, and no blanks: CLIENT INFO separates fields by them.
bool is_client_name(BytesView name);
inline constexpr const char* kBadClientName =
    "ERR Client names cannot contain spaces, newlines or special characters.";

}  // namespace atolldb::resp

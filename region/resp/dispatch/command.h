#pragma once
// The table of Redis commands, which drives dispatch, COMMAND and its documentation. A command's handler
// either replies at once or makes one request (`run`), or is a coroutine with several requests (`routine`).
// Each fact about a command stands in its row. Other code tests flags, and never compares names.

#include <optional>
#include <span>
#include <string>
#include <vector>

#include "region/request/request.h"
#include "region/request/request_list.h"
#include "region/resp/dispatch/conversation.h"
#include "region/resp/dispatch/key_specs.h"
#include "region/resp/dispatch/render.h"
#include "region/resp/dispatch/session.h"
#include "region/resp/protocol/words.h"

namespace atolldb::resp {

// One call of a command's handler. `words` point into the connection's input, and are valid during the call.
struct Call {
  Words<BytesView> words;
  Session& session;
  const Node& node;
  Prng& random;
  Writer reply;  // for an immediate reply

  // Makes the command send the request `asked`. `how` renders the response, and gets `with` as its option.
  void ask(region::Request&& asked, Render how, int64_t with = 0) {
    request = std::move(asked);
    render = how;
    option = with;
  }
  // answer_later() defers writing the reply until all earlier commands have their replies.
  using Later = void (*)(Writer& reply, const Session& session, const Node& node);
  void answer_later(Later how) { later = how; }
  Later later = nullptr;
  // If this is set, the command goes on as this task, which gets no arguments. Later commands wait for it.
  Task<> (*task)(Conversation& conversation, const Node& node) = nullptr;
  std::optional<region::Request> request;
  Render render = nullptr;
  int64_t option = 0;
};

// A subcommand, selected by a command's first argument. HELP lists the subcommands, and needs no entry.
struct Subcommand {
  const char* name;         // lower case
  int arity;                // includes the command and subcommand names; -n means at least n
  const char* form;         // the syntax of the arguments, for HELP
  void (*run)(Call& call);  // nullptr if the command's coroutine handles the subcommand
  uint64_t flags = 0;       // are added to the command's flags
  uint16_t key_use = 0;     // replaces the command's KeySpec::use
};
inline constexpr std::span<const Subcommand> kNoSubcommands;

// Names the few commands that other code has to recognize one by one.
enum class Control : uint8_t { none, multi, exec, select, hello, reset, token, resolve };

struct Command {
  enum Flag : uint64_t {
    // COMMAND INFO and the access rules use these flags.
    kWrite = 1ULL << 0,
    kReadOnly = 1ULL << 1,
    kFast = 1ULL << 2,
    kAdmin = 1ULL << 3,
    kDangerous = 1ULL << 4,
    kEveryUser = 1ULL << 5,  // exempts a subcommand from the flag kAdmin of its command
    kAllKeys = 1ULL << 6,    // flushes, and so requires access to every key
    kAnybody = 1ULL << 7,    // is allowed before authentication

    // These flags say how the command runs.
    kOneStep = 1ULL << 8,       // makes one round of requests, so later commands need not wait
    kPortions = 1ULL << 9,      // a coroutine that sends its arguments in batches, not in one request each
    kSplitsItems = 1ULL << 10,  // sends very many members or fields in portions (portions.h)
    kJoins = 1ULL << 11,        // can be one call of its coordinator, although its other flags do not say so
    kLooksFirst = 1ULL << 12,   // a write whose first round of requests either completes it or has no effect
    kIsolated = 1ULL << 13,     // runs only in a transaction or script; with kOneStep, has one key
    kReadsAhead = 1ULL << 14,   // returns the strings at its keys, which read_ahead.h may fetch together
    kBlocks = 1ULL << 15,       // may wait
    kScript = 1ULL << 16,       // runs a script
    kByDigest = 1ULL << 17,     // names its script by a digest
    kAtOnce = 1ULL << 18,       // runs immediately even after MULTI, instead of being queued
    kClusterPort = 1ULL << 19,  // exists only at the cluster port
    kPerNode = 1ULL << 20,      // answers only for this node's slots at the cluster port
    kAnywhere = 1ULL << 21,     // needs neither keys nor a connection, so scripts and other ports may run it
    kWhileSubscribed = 1ULL << 22,  // is allowed to a RESP2 subscriber

    // These flags say which keys or channels the command uses.
    kOneGroup = 1ULL << 23,       // needs one group in a script, and before format 16
    kEachKey = 1ULL << 24,        // does for each of its keys what it would do for that key alone
    kWalksDatabase = 1ULL << 25,  // works on all keys of one database
    kComputesKeys = 1ULL << 26,   // reads further keys, which follow from patterns with '*'
    kOtherDatabase = 1ULL << 27,  // may put its destination into another database
    kPublishes = 1ULL << 28,      // its first argument is a channel, and its second a message
    kSubscribes = 1ULL << 29,     // changes the connection's subscriptions
    kOnShards = 1ULL << 30,

    // These flags describe the command's effect on data.
    kEnqueues = 1ULL << 31,      // may make an entry in a queue, and gets an EntryKind of its own
    kMoves = 1ULL << 32,         // removes from its first key what it writes to the other
    kPops = 1ULL << 33,          // its reply has the only copy of the data that it takes
    kSwaps = 1ULL << 34,         // pops, and also stores data
    kSwapsWithGet = 1ULL << 35,  // does so with the option GET, or with SET on a bitmap
    kClears = 1ULL << 36,        // may delete a whole list at once
    kIncrements = 1ULL << 37,    // fails on an integer overflow in Redis, too
    kOnConsumers = 1ULL << 38,   // changes only a stream's consumer groups, and none of its entries
    kRepeatable = 1ULL << 39,    // is harmless to run twice
    kOfCelery = 1ULL << 40,      // is part of a Celery worker's bookkeeping (hang_up.cc)

    // These flags describe costs, from which timeouts and the budgets of scripts follow.
    kReadsValues = 1ULL << 41,  // reads values that may be large, as even the deletion of a hash does
    kWalksItems = 1ULL << 42,   // may walk a whole collection in one request
    kHasCount = 1ULL << 43,     // pops or draws as many items as its optional second argument says
    kMatches = 1ULL << 44,      // matches a pattern against channels, or against all that it reads

    // These flags name the state of the connection or node that the command controls.
    kMarksNext = 1ULL << 45,      // only says whether the client will cache the next command's reply
    kAuthenticates = 1ULL << 46,  // may change the connection's user
    kChecksHealth = 1ULL << 47,   // may fail while applications should use another region
    kSetsQuorum = 1ULL << 48,     // the commands before it have to be answered first
    kOnCopies = 1ULL << 49,  // concerns the copies of finished writes, so it cannot be part of a transaction
    kMutes = 1ULL << 50,     // turns replies off or on
    kOnConnection = 1ULL << 51,  // concerns other state, for which the other ports have no substitute
    kShowsSlots = 1ULL << 52,    // gives the client a slot map
    kConfigures = 1ULL << 53,    // stores a setting or a script in the node
    kTracks = 1ULL << 54,        // turns client-side caching on or off

    kNoFlags = 0,
    kRead = kReadOnly | kFast,
    kFastWrite = kWrite | kFast,
  };

  const char* name;  // lower case
  int arity;         // includes the name; -n means at least n
  uint64_t flags;
  KeySpecs keys;
  const char* group;
  const char* summary;
  void (*run)(Call& call);
  Task<> (*routine)(Conversation& conversation, const Node& node) = nullptr;
  std::span<const Subcommand> subcommands = {};
  // Returns the further flags that these arguments give the command. The arguments fit the arity.
  uint64_t (*flags_with)(std::span<const BytesView> words) = nullptr;
  Control control = Control::none;
  std::optional<Ability> since = {};  // The command is refused until the cluster has this ability.

  // all_commands() derives the remaining fields.
  uint16_t number = 0;  // the command's index in all_commands()
  EntryKind entry = EntryKind::none;
  // The keys at fixed positions, or 0. A negative last_key counts from the end.
  int first_key = 0, last_key = 0, key_step = 0;

  constexpr bool has(uint64_t any) const { return (flags & any) != 0; }
  // Also considers the flags of the subcommand and of `flags_with`.
  bool has(uint64_t any, std::span<const BytesView> words) const {
    return has(any) || ((flags_with != nullptr || !subcommands.empty()) && (added_flags(words) & any) != 0);
  }
  uint64_t added_flags(std::span<const BytesView> words) const;
  constexpr bool is_in(BytesView family) const { return family == group; }
};

constexpr Command controlling(Control control, Command command) {
  command.control = control;
  return command;
}

constexpr Command since(Ability ability, Command command) {
  command.since = ability;
  return command;
}

std::span<const Command> all_commands();  // sorted by name
// Looks up a command, ignoring case. Returns nullptr if the command is not supported.
const Command* find_command(BytesView name);
// Returns why Atoll does not support a Redis command, or nullptr if Redis has no such command either.
const char* why_not_offered(BytesView name);
// Returns the error for such a command or subcommand. `unknown` is the sentence of a server that lacks it.
Failure refusal_of_command(BytesView name, BytesView unknown, BytesView why);
// Tools compare this error of the standalone port letter by letter.
inline constexpr const char* kNoClusterSupport = "ERR This instance has cluster support disabled";
enum CommandUse : uint8_t {
  kServesTools = 1,  // Replicas, monitoring tools and operators send it, and applications rarely do.
  kMovesData = 2,    // It is unsupported and would have moved data, so a script must not go on without it.
};
bool has_use(BytesView name, CommandUse use);  // The command need not be supported.
// These return the errors for an unknown command and a wrong argument count. Most unsupported commands avoid
// the prefix ERR, because some libraries turn it into `false`, which their callers mistake for a result.
Failure unknown_command(const std::vector<BytesView>& words, bool is_queued);
std::string wrong_arity(BytesView name);
// Returns an error if a multi-key command names a key that is too long or reserved for the cluster. The
// command then runs for none of its keys. For a script, this returns the result of script_fault().
std::optional<Failure> unfit_key(const Command& command, const std::vector<BytesView>& words,
                                 uint8_t database, const Node* node = nullptr);
// Returns the end of a size error, which names the last key among a command's first words, or else nothing.
std::string note_of_last_key(std::span<const BytesView> words);
// Returns the keys that a command names. Key positions beyond its last argument are ignored.
std::vector<BytesView> keys_of(const Command& command, std::span<const BytesView> words);
// Returns the error for an EVAL or similar command that no node can run.
std::optional<Failure> script_fault(const Command& command, const std::vector<BytesView>& words,
                                    uint8_t database, const Node* node);
// Returns the error for keys that are not in one group. It says `what` is wrong, and names both remedies.
Failure cross_slot(BytesView what);
// Returns the same keys with their databases. `database` is that of the connection.
std::vector<KeyView> keys_in(uint8_t database, const Command& command, std::span<const BytesView> words);
// Returns whether the command's first argument is its only key, whatever its other arguments are.
constexpr bool has_one_key(const Command& command) {
  return command.first_key == 1 && command.last_key == 1 && command.keys.size() == 1;
}
// Returns whether the positions of the command's keys depend on the values of its arguments.
constexpr bool has_movable_keys(const Command& command) {
  return !command.keys.empty() &&
         (command.keys.back().keyword != nullptr || command.keys.back().find == KeySpec::Find::counted);
}
constexpr bool may_name_several_keys(const Command& command) {
  return command.last_key != command.first_key || has_movable_keys(command);
}
// Returns whether the command may write the key at index `place` of keys_of().
constexpr bool writes_key_at(const Command& command, size_t place) {
  return (command.flags & Command::kWrite) != 0 &&
         (command.keys.empty() ||
          ((place == 0 ? command.keys.front() : command.keys.back()).use & KeySpec::kRO) == 0);
}
// Returns cross_slot() for something that needs keys of one group. `what` is the subject of its sentence.
Failure across_groups(BytesView what, const Placement& placement);
// Returns the error for a command with the flag Command::kIsolated that cannot be a transaction.
inline Failure needs_transaction(const Command& command) {
  return {ErrorCode::not_offered,
          "'" + Bytes(command.name) + "' needs a transaction, and cannot have one here"};
}
// Returns whether the command's result depends on keys that it does not name.
constexpr bool looks_at_all_keys(const Command& command) {
  return command.routine != nullptr && command.keys.empty() && !command.has(Command::kAtOnce);
}
constexpr bool watches_keys(const Command& command) {
  return command.has(Command::kAtOnce) && !command.keys.empty();
}
// Returns whether the command only ends subscriptions, which needs neither a channel nor a right.
constexpr bool unsubscribes(const Command& command) {
  return command.has(Command::kSubscribes) && command.arity == -1;
}
// Returns whether the command stores into its first key what it computes from the others, as SUNIONSTORE
// does.
constexpr bool stores_from_sources(const Command& command) {
  return command.has(Command::kWrite) && !command.has(Command::kIsolated) && !writes_key_at(command, 1);
}
// Returns what the command does to its first key, or 0.
constexpr uint16_t key_use(const Command& command) { return command.keys.front().use; }
// Returns whether a command or subcommand of this arity accepts `words` arguments, including its name.
constexpr bool takes(int arity, size_t words) {
  const auto count = static_cast<int>(words);
  return arity >= 0 ? count == arity : count >= -arity;
}

// -- for handlers
inline bool is_at_cluster_port(const Conversation& c) {
  return c.session != nullptr && c.session->endpoint.is_cluster_port;
}
region::Request request_of(region::Op op, BytesView key);
region::Request request_to_end_wait(uint64_t connection, region::WaitEnd how);
inline void add_args(region::Request& request, const Words<BytesView>& words) {
  request.args.assign(words.begin(), words.end());
}
// Handles every command whose arguments after the key are passed unchanged to its operation.
template <Op kOp, Render kRender, int64_t kOption = 0>
void plain(Call& call) {
  Request request = request_of(kOp, call.words[1]);
  add_args(request, call.words.from(2));
  call.ask(std::move(request), kRender, kOption);
}
// Returns the request of an operation that draws `count` members at random.
Request random_members(Op op, BytesView key, int64_t count, Prng& random);
// Returns an error for a name that unfit_key() leaves to the node. A transaction has to know it in advance.
std::optional<Failure> unfit_for_transaction(const Command& command, const std::vector<BytesView>& words,
                                             uint8_t database, const Node& node);
bool equals(BytesView word, const char* option);  // ignores the case of `word`
Bytes lower(BytesView word);
// Parses an integer as Redis does: decimal, without spaces, a plus sign or leading zeros.
std::optional<int64_t> parse_number(BytesView word);
// The Redis version whose data commands Atoll has. Some client libraries check this version.
inline constexpr const char* kRedisVersion = "7.4.0";
inline constexpr const char* kNotANumber = "ERR value is not an integer or out of range";
inline constexpr int64_t kRepeatedMax = 1 << 20;  // the limit for random draws with repetition
inline constexpr const char* kCountOutOfRange =
    "value is out of range, value must between -1048576 and 9223372036854775807";
inline constexpr const char* kTooManyAgain =
    "so many at random are larger than 64 MiB together; ask for fewer at once";
inline constexpr const char* kNoRoomForCommands =
    "this node's buffer for commands in flight is full; try again soon";
inline constexpr const char* kFollowsFailedWrite =
    "not carried out, because an earlier write of this pipeline has failed, and this command may refer to it";
inline constexpr const char* kSyntax = "ERR syntax error";
Bytes random_place(Prng& random);
// A client name must be printable and have no spaces, because CLIENT INFO separates fields with spaces.
bool is_client_name(BytesView name);
inline constexpr const char* kBadClientName =
    "ERR Client names cannot contain spaces, newlines or special characters.";

}  // namespace atolldb::resp

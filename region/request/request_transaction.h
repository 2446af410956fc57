#pragma once
// The requests that EXEC and WATCH send to a key's coordinator (docs/internals/formats/client.md).
//
// Op::transaction and Op::transaction_read:
// - value: the commands, in the Redis protocol. The flags are arg::Resp3 and TransactionFlag.
// - args[0]: a watch token that must still be valid, or empty.
// - args[1]: the name under which the transaction holds (locks) keys, or empty. See also request_commit.h.
// - Further args: the sources of the scripts that the commands name by their digests.
// - Response::found: the token was valid, and the commands ran.
// - Response::values: their replies. Response::number: 1 if the commands have written.
//
// With arg::UsesGroup, a script or transaction may use all keys of its key's group. Two further arguments
// then stand before a script's arguments, or behind a transaction's name: the user's KeyRights, and the
// declared keys. Without that flag, only the request's key may be used.
//
// Scripts that may publish add a flag and an argument, and their replies may begin with their messages
// (region/services/pubsub/script_messages.h).
//
// Many or large replies come in portions. Response::value is then a cursor for Op::transaction_replies, and
// the first value of the next portion continues the last value of this portion.
//
// A command whose name is empty carries one encoded Request as its first argument, and its reply is the
// encoded Response. Version 0.4 may add a second argument. The command then has no reply, and the transaction
// fails with Errc::busy unless that argument is the SHA-1 digest of the encoded Response.
//
// With arg::IsWide, each command may use the group of its first key. A *group marker* chooses another group
// for the next command, and has no reply. Its name and its first argument are empty, and its second argument
// is a key of that group. If further keys follow, the command may use no others.
//
// Op::watch. args[0]: a watch token; args[1]: the name of a claim. See WatchAction.

#include <optional>
#include <vector>

#include "crdt/base/placement.h"
#include "crdt/base/transaction_records.h"
#include "region/request/arguments.h"
#include "region/request/request.h"

namespace atolldb::region {

// These numbers are sent between nodes, so they must never change. Only versions before 0.7 send the last
// three.
enum class WatchAction : uint8_t {
  begin = 0,    // Response::value: a token, which is valid until the key changes
  check = 1,    // Response::found: the token is valid, and no transaction has claimed the key
  claim = 2,    // like `check`; on success, other transactions' checks fail until the release
  release = 3,  // ends the claim
};

using WatchActionArg = arg::Choice<WatchAction::release, Op::watch>;

// These numbers are sent between nodes, so they must never change.
enum class TransactionFlag : uint8_t {
  // The request commits nothing, and locks the key against writes. Version 0.4 sends this flag without
  // `stays_open`, to learn the replies to its encoded requests. The draft is then dropped, and a later
  // request repeats the commands.
  uncommitted = 4,
  // The sender cannot pass the replies to its client yet, and asks for a small first portion of them.
  replies_later = 8,
  // The commands are committed, and further commands on the key follow. Until they arrive, the key is locked
  // against other writes and reads.
  goes_on = 16,
  // The request follows one with `goes_on` or `stays_open`. It fails with Errc::busy if the lock was lost.
  continues = 32,
  // The request belongs to a single command outside MULTI. While it waits, other requests for its key may
  // overtake it. Version 0.4 ignores this flag.
  yields = 64,
  // The draft (the key's write buffer) stays open at the coordinator, and locks the key against writes. The
  // response has only the replies to encoded requests, and kDraftIsOpen as its number. A request with
  // `continues` and without this flag commits the draft, and gets the replies to all other commands. Any
  // other request with the same transaction name drops the draft.
  stays_open = 128,
};
inline constexpr int64_t kDraftIsOpen = 1;

inline bool has_flag(const Request& request, TransactionFlag flag) {
  return is_transaction(request.op) && (request.amount & static_cast<int64_t>(flag)) != 0;
}
inline void set_flag(Request& transaction, TransactionFlag flag, bool is_set = true) {
  if (is_set) transaction.amount |= static_cast<int64_t>(flag);
}
inline bool is_uncommitted(const Request& request) {
  return has_flag(request, TransactionFlag::uncommitted) || has_flag(request, TransactionFlag::stays_open);
}
inline bool stays_open(const Request& request) { return has_flag(request, TransactionFlag::stays_open); }
// Returns whether the request may run while another transaction has uncommitted writes (an open draft) on the
// key. A read that locks the key itself may not.
inline bool is_plain_read(const Request& request) {
  return reads_key(request.op) && !has_flag(request, TransactionFlag::goes_on) && !stays_open(request);
}
inline bool is_yielding(const Request& request) { return has_flag(request, TransactionFlag::yields); }

inline constexpr size_t kTransactionTextsFrom = 2;  // the index of the first script source in `args`
// This limits the total size of the replies to the commands of one key.
inline constexpr size_t kTransactionReplyBytesMax = 1U << 30;
// A reply of at least this size that equals the previous large reply is sent as an empty string.
inline constexpr size_t kLargeReplyBytes = 16u << 10;

// A coordinator refuses commands that cannot form one update with this message. Versions before 0.8 send no
// cause, so the message must not change.
inline constexpr const char* kNeedsSeveralUpdates =
    "a command on siblings cannot share an update with the transaction's other writes; nothing was done";

// Returns the watch token that must still be valid, or an empty view.
inline BytesView watch_token_of(const Request& request) {
  return request.args.empty() || arg::HasChecks::of(request) ? BytesView() : BytesView(request.args[0]);
}

inline constexpr size_t kGrantBytes = 8, kLockNameBytes = kTransactionIdBytes + kGrantBytes;

// Returns the name under which the transaction claims and locks keys, or an empty view.
inline BytesView name_of_transaction(const Request& request) {
  if (request.args.size() <= 1) return {};
  return BytesView(request.args[1]).substr(0, arg::HasCommitStep::of(request) ? kLockNameBytes : SIZE_MAX);
}
// Returns whether the request follows the lock of a commit across groups. It fails at once without that lock.
inline bool continues_commit(const Request& request) {
  return arg::HasCommitStep::of(request) && has_flag(request, TransactionFlag::continues);
}

// -- Scripts and transactions on several keys (rule 49 of docs/internals/replication.md)

inline constexpr size_t kGroupArgs = 2;
inline constexpr size_t kDraftKeysMax = 250'000;  // One script or transaction may use this many keys.

inline size_t group_args_from(const Request& request) {
  return is_transaction(request.op) ? kTransactionTextsFrom : 0;
}
inline bool uses_group(const Request& request) {
  return arg::UsesGroup::of(request) && request.args.size() >= group_args_from(request) + kGroupArgs;
}
inline bool is_wide(const Request& request) {
  return arg::IsWide::of(request) && arg::HasCommitStep::of(request) && uses_group(request);
}
inline UpdateScope scope_of(const Request& request) { return {request.key, is_wide(request)}; }
// Lets the request use its whole group. `rights` comes from Access::key_rights(). Requires: the cluster is
// placed by slots, and a transaction has its token and its name, which may be empty.
void use_group(Request& request, Bytes rights);
inline BytesView key_rights_of(const Request& request) {
  return uses_group(request) ? BytesView(request.args[group_args_from(request)]) : BytesView();
}

// Only the coordinator learns whether a script flushes, so the request carries an encoded audit::Actor.
inline bool names_sender(const Request& request) {
  return arg::NamesSender::of(request) && request.args.size() > group_args_from(request) + kGroupArgs;
}
inline BytesView named_sender_of(const Request& request) {
  return names_sender(request) ? BytesView(request.args.back()) : BytesView();
}
// Replaces any sender that the request names, or only removes it if `sender` is empty. Requires:
// uses_group(request), and the request has all of its other arguments.
inline void name_sender(Request& request, BytesView sender) {
  if (names_sender(request)) request.args.pop_back();
  arg::NamesSender::set(request, !sender.empty());
  if (!sender.empty()) request.args.emplace_back(sender);
}

// A request waits for its declared keys before it begins, and a hold covers all of them. A script gets them
// as KEYS. They lie in the database of the request's key.
struct DeclaredKey {
  KeyView key;
  BytesView watch_token;  // This token must still be valid, unless it is empty.
};
// Requires: uses_group(request).
void declare_key(Request& request, KeyView key, BytesView watch_token = {});
// The result borrows from the request, and ends with the first key beyond kDraftKeysMax.
std::vector<DeclaredKey> declared_keys_of(const Request& request);
// Requires: uses_group(transaction), or `key` is the transaction's key.
inline void add_watch(Request& transaction, KeyView key, BytesView token) {
  if (uses_group(transaction)) return declare_key(transaction, key, token);
  transaction.args[0] = token;
}

// Turns the commands of a transaction request into requests on its keys, one at a time. The caller may pause
// between any two requests, so a large transaction can span several iterations of the event loop.
class TransactionCommands {
 public:
  virtual ~TransactionCommands() = default;
  // Returns the next request, or nullptr if all commands have their replies. It returns the same request
  // until answer() is called. `transaction` must be the same in all calls until end_part(). After an error,
  // nothing of the transaction may take effect.
  virtual Result<const Request*> next(const Request& transaction) = 0;
  // Requires: next() has returned a request.
  virtual void answer(Response&& response) = 0;
  virtual size_t reply_bytes() const = 0;
  // Returns the memory of the values that the running command has read and still keeps.
  virtual size_t held_bytes() const = 0;
  // Returns the steps that the commands have spent on their own computations since the previous call.
  virtual uint64_t take_steps() = 0;
  virtual std::vector<Bytes> take_replies() = 0;
  virtual std::vector<Bytes> copy_replies() const { return {}; }
  // Ends an uncommitted transaction request, and returns the replies to the encoded requests in it.
  virtual std::vector<Bytes> end_part() = 0;
  // Returns whether the request from next() is a member of a pipeline's bundle, and of no client's
  // transaction.
  virtual bool is_independent() const { return false; }
  // Announces that the response to the request from next() is provisional. Returns the index of the reply
  // that the response will become, or nothing if that reply cannot be rewritten.
  virtual std::optional<size_t> expect_provisional() { return std::nullopt; }
  // Returns the reply with that index for the final response.
  virtual Bytes rewrite_reply(size_t /*index*/, Response&& /*response*/) { return {}; }
};

}  // namespace atolldb::region

#pragma once
// The requests that EXEC and WATCH send to a key's coordinator (docs/internals/formats/client.md).
//
// Op::transaction and Op::transaction_read. value: the commands, in the Redis protocol; amount: kScriptResp3
// and TransactionFlag; args[0]: a watch token that has to hold, or empty; args[1]: the name of the
// transaction's claims and holds, or empty; further args: the sources of the scripts that the commands name
// by their digests. Response::found: the token held and the commands ran; values: their replies; number: 1 if
// they have written.
//
// Scripts that may publish add a flag and an argument, and their replies may begin with their messages
// (region/pubsub/script_messages.h).
//
// Many or large replies come in portions. Response::value is then a cursor for Op::transaction_replies, and
// the first value of the next portion continues the last value of this portion.
//
// A command whose name is empty carries one encoded Request in its second word. Its reply is the encoded
// Response. Version 0.4 may add a third word. Such a command has no reply, and the transaction fails with
// Errc::busy unless that word is the SHA-1 digest of the encoded Response.
//
// Op::watch. args[0]: a watch token; args[1]: the name of a claim. See WatchAction.

#include <optional>
#include <vector>

#include "region/request/request.h"

namespace atolldb::region {

// On the wire: never renumber.
enum class WatchAction : uint8_t {
  begin = 0,    // Response::value: a token, which holds until the key changes
  check = 1,    // Response::found: the token holds, and no transaction has claimed the key
  claim = 2,    // like `check`; on success, other transactions' checks fail until the release
  release = 3,  // ends the claim
};

inline std::optional<WatchAction> watch_action_of(const Request& watch) {
  const bool is_known = watch.amount >= 0 && watch.amount <= static_cast<int64_t>(WatchAction::release);
  return is_known ? std::optional(static_cast<WatchAction>(watch.amount)) : std::nullopt;
}

// On the wire: never renumber.
enum class TransactionFlag : uint8_t {
  // Earlier versions drop the writes of such a request. It accompanies `stays_open`, so that they commit
  // nothing.
  uncommitted = 4,
  // The sender cannot pass the replies on yet, and asks for a small first portion.
  replies_later = 8,
  // The commands are committed, and further commands on the key follow. Until then, the key is held against
  // writes and reads.
  goes_on = 16,
  // The request follows one with `goes_on` or `stays_open`. It fails with Errc::busy if the hold has ended.
  continues = 32,
  // The request belongs to a single command outside MULTI. While it waits, other requests of its key may pass
  // it. Version 0.4 ignores this flag.
  yields = 64,
  // The draft stays open at the coordinator, and holds the key against writes. The response has only the
  // replies to encoded requests, and kDraftIsOpen as its number. A request with `continues` and without this
  // flag commits the draft, and gets the replies to all other commands. Any other request of the same name
  // drops the draft.
  stays_open = 128,
};
inline constexpr int64_t kDraftIsOpen = 1;

inline bool has_flag(const Request& request, TransactionFlag flag) {
  return is_transaction(request.op) && (request.amount & static_cast<int64_t>(flag)) != 0;
}
inline void set_flag(Request& transaction, TransactionFlag flag, bool is_set = true) {
  if (is_set) transaction.amount |= static_cast<int64_t>(flag);
}
// The upper half of `amount` counts the earlier requests that have run commands on the open draft.
inline uint32_t parts_before(const Request& request) {
  return is_transaction(request.op) ? static_cast<uint32_t>(request.amount >> 32) : 0;
}
inline void set_parts_before(Request& transaction, uint32_t parts) {
  transaction.amount |= int64_t{parts} << 32;
}
inline bool stays_open(const Request& request) { return has_flag(request, TransactionFlag::stays_open); }
// Returns whether the request may run beside another transaction's open draft. A read that begins a hold of
// its own may not.
inline bool is_plain_read(const Request& request) {
  return reads_key(request.op) && !has_flag(request, TransactionFlag::goes_on);
}
inline bool is_yielding(const Request& request) { return has_flag(request, TransactionFlag::yields); }

inline constexpr size_t kTransactionTextsFrom = 2;  // in args
// This limits the total size of the replies to the commands of one key.
inline constexpr size_t kTransactionReplyBytesMax = 1U << 30;
// A reply of at least kLargeReplyBytes that equals the previous such reply is sent as an empty one.
inline constexpr size_t kLargeReplyBytes = 16u << 10;

// A coordinator refuses commands that it can only run one after the other with Errc::refused. Version 0.4
// recognizes that refusal by this message.
inline constexpr const char* kNeedsSeveralUpdates =
    "a command on siblings cannot share an update with the transaction's other writes; nothing was done";

// Returns the watch token that has to hold, or an empty view.
inline BytesView watch_token_of(const Request& request) {
  return request.args.empty() ? BytesView() : BytesView(request.args[0]);
}

// Returns the name of a transaction's claims and holds, or an empty view.
inline BytesView name_of_transaction(const Request& request) {
  return request.args.size() > 1 ? BytesView(request.args[1]) : BytesView();
}

// The commands of a transaction request, turned into requests on its key one by one. The caller may pause
// between any two requests, so a large transaction can take several turns of the loop.
class TransactionCommands {
 public:
  virtual ~TransactionCommands() = default;
  // Returns the next request, and the same one until answer() is called, or nullptr if all commands have
  // their replies. `transaction` is the same in all calls until end_part(). After an error, nothing of the
  // transaction may take effect.
  virtual Result<const Request*> next(const Request& transaction) = 0;
  // Requires: next() has returned a request.
  virtual void answer(Response&& response) = 0;
  virtual size_t reply_bytes() const = 0;
  virtual std::vector<Bytes> take_replies() = 0;
  // Ends a request that stays open, and returns the replies to its encoded requests.
  virtual std::vector<Bytes> end_part() = 0;
};

}  // namespace atolldb::region

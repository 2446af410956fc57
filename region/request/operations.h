#pragma once
// The columns of the table of operations (operations.def), and the questions that the table answers.
// Everything here is evaluated at compile time, or is one look-up in an array. The handlers belong to higher
// layers, which call them through dispatch.h; this header ignores their column.

#include <array>
#include <cstddef>
#include <cstdint>

namespace atolldb::region {

enum class Op : uint8_t {
#define ATOLL_OPERATION(name, number, ...) name = (number),
#include "region/request/operations.def"
#undef ATOLL_OPERATION
};

enum class OpEffect : uint8_t {
  unknown,  // No operation of this version has the number.
  read,     // It reads keys, and R replicas confirm the reply.
  write,    // It updates a key, and W replicas log the update.
  query,    // One node replies without a quorum, and repeating the request is safe.
  control,  // One node acts without a quorum, and the request is not repeated.
};

// The right that a request needs.
enum class Need : uint8_t {
  nothing,       // anybody may
  user,          // whoever has signed in
  read,          // the key
  write,         // the key
  all_read,      // every key
  all_write,     // every key
  any_write,     // at least one key, or the right to change the cluster
  status,        // what the node says of itself
  operate,       // what changes the cluster
  prefix_read,   // every key that begins with Request::value
  publish,       // on the channel in Request::key
  all_channels,  // to subscribe to every channel
  users,         // to read and change the users
  backup_users,  // to copy the users with the hashes of their secrets
};

// Where the handler runs, and what it is given.
enum class OpSite : uint8_t {
  value,        // At the key's coordinator, on the key's rows. Scripts and transactions can use it too.
  partition,    // At the coordinator, on the whole partition with its indexes.
  coordinator,  // In Coordinator::Handlers, which sends the reply itself.
  node,         // In Node::Handlers of the node that was asked, which replies later.
  engine,       // In the Engine of the node that was asked, which replies at once.
  broker,       // In the pubsub::Broker of the node that was asked, which may reply later.
};

// How many arguments a read or write takes. By default, it takes any number and ignores those that it does
// not need. A write is also limited to kElementsMax arguments or pairs.
struct OpArgs {
  const char* refusal = nullptr;  // The message for a wrong count; "{}" stands for the count that was found.
  uint32_t max = UINT32_MAX;
  uint8_t min = 0;
  bool in_pairs = false;
  bool unlimited = false;  // kElementsMax does not apply.

  constexpr bool allow(size_t count) const {
    return refusal == nullptr || (count >= min && count <= max && !(in_pairs && count % 2 != 0));
  }
};

// The words of the table's optional fields.
namespace op_table {

constexpr OpArgs between(uint8_t min, uint32_t max, const char* refusal) {
  return {.refusal = refusal, .max = max, .min = min};
}
constexpr OpArgs at_least(uint8_t min, const char* refusal) { return {.refusal = refusal, .min = min}; }
constexpr OpArgs pairs(const char* refusal) { return {.refusal = refusal, .min = 2, .in_pairs = true}; }
constexpr OpArgs unlimited() { return {.unlimited = true}; }

// The write is an increment, which must count once however often it is sent.
inline constexpr uint32_t kTakesRequestId = 1U << 0;
// The write frees space, so a full disk accepts it as far as its reserve reaches.
inline constexpr uint32_t kRemoves = 1U << 1;
// The reply holds the data that the operation has removed.
inline constexpr uint32_t kPops = 1U << 18;
// The write only takes data away, although it needs space to record that.
inline constexpr uint32_t kConsumes = 1U << 19;
// The write neither removes nor overwrites a value, unless it sets an expiry time in the past.
inline constexpr uint32_t kKeepsData = 1U << 21;
// The write frees space if it has no arguments.
inline constexpr uint32_t kRemovesIfEmpty = 1U << 2;
// The handler obeys Request::condition and want_old, and checks the arguments of such a request itself.
inline constexpr uint32_t kTakesCondition = 1U << 3;
// The update or its reply is computed from the key's value, so the write waits as conditional writes do.
inline constexpr uint32_t kReadsFirst = 1U << 4;
// The update carries the verdict that the key was unchanged. If it arrives late, it has no effect.
inline constexpr uint32_t kNeedsUnchanged = 1U << 5;
// The reply reveals nothing about the key, so it need not wait for the key's earlier updates to commit.
inline constexpr uint32_t kBlindReply = 1U << 6;
// In a script or transaction, the update replaces all earlier updates of the key.
inline constexpr uint32_t kReplacesKey = 1U << 7;
// In a draft, the operation works in place on a copy of the key's string (operations/bit_operations.h).
inline constexpr uint32_t kOnStringBytes = 1U << 27;
// The write removes the key's TTL, unless Request::expiry says otherwise.
inline constexpr uint32_t kResetsTtl = 1U << 8;
// The handler writes the key's TTL itself.
inline constexpr uint32_t kChangesTtl = 1U << 9;
// Request::expiry applies to the fields that the write names, and not to its key.
inline constexpr uint32_t kExpiresFields = 1U << 22;
inline constexpr uint32_t kScript = 1U << 10;
inline constexpr uint32_t kTransaction = 1U << 11;
// The write depends on the order of the key's items. It carries the verdict that the key was unchanged, and
// shares one update with the writes of this kind beside it in the key's queue.
inline constexpr uint32_t kBatched = 1U << 20;
// The write removes no item of its list or sorted set, so it need not wait for the pops of woken clients.
inline constexpr uint32_t kAddsItems = 1U << 29;
// Without a condition, the write replaces each item that it names, and its reply depends on no other item.
inline constexpr uint32_t kSetsItems = 1U << 31;
// The request is routed by the cursor in args[0], which begins with a key's hash, instead of by its key.
inline constexpr uint32_t kByCursor = 1U << 12;
// A request without a key is routed by its cursor, and any user may send it.
inline constexpr uint32_t kByCursorWithoutKey = 1U << 13;
// The cursor may have further bytes after the hash, and a second argument may follow.
inline constexpr uint32_t kLongCursor = 1U << 14;
// The reply lists keys, of which Access::hide() removes those that the user may not read.
inline constexpr uint32_t kListsKeys = 1U << 15;
// The key comes from an earlier reply, so a client does not move it to the client's database.
inline constexpr uint32_t kNamesDatabase = 1U << 16;
// The reply shows siblings, so a user may go on to resolve them (request_resolve.h).
inline constexpr uint32_t kShowsSiblings = 1U << 24;
// The reply depends on the present time, even if the key has no TTL.
inline constexpr uint32_t kReadsTime = 1U << 26;
// No user's limits apply, so that clients can always find the nodes, and monitoring goes on.
inline constexpr uint32_t kFreeOfLimits = 1U << 28;
// The client has asked to wait, so the time does not count for the slow log.
inline constexpr uint32_t kWaitsOnPurpose = 1U << 23;
// Without a condition, the write can be acknowledged with W = 1 or a sloppy quorum.
inline constexpr uint32_t kMayBeWeak = 1U << 30;
// The reply shows any keys of the partition, so it waits until all earlier updates of the partition commit.
inline constexpr uint32_t kReadsPartition = 1U << 17;
// The client ports show the request to their Auditor, which records it or checks its reply.
inline constexpr uint32_t kAudited = 1U << 25;

inline constexpr const char* kSortedSets = "sorted sets can be used";
inline constexpr const char* kBitmaps = "bitmaps and HyperLogLogs can be used";
inline constexpr const char* kFieldTtls = "the TTLs of hash fields, and HGETDEL, can be used";
inline constexpr const char* kDecimals = "decimal increments can be used";
inline constexpr const char* kRangeArgs = "a range consists of its kind and two bounds; found {} arguments";
inline constexpr const char* kTransactions = "transactions run as one update, and keys can be watched,";
inline constexpr const char* kLists = "lists can be used";
inline constexpr const char* kCopyWaits = "waits for other regions and replicas can be used";
inline constexpr const char* kStreams = "streams can be used";
inline constexpr const char* kOneIndex = "an item of a list is named by one index; found {} arguments";
inline constexpr const char* kTwoIndexes = "a range of a list has two indexes; found {} arguments";

}  // namespace op_table

struct OpInfo {
  const char* name = "other";
  OpEffect effect = OpEffect::unknown;
  Need need = Need::operate;
  OpSite site = OpSite::value;
  OpArgs args = {};
  uint32_t traits = 0;
  // The format version (region/core/formats/forms.h) that a coordinator must read to understand the request.
  uint32_t form = 0;
  // Until the cluster has agreed on `form`, the router refuses the request with a sentence that begins with
  // these words. The operations of form 2 have none, because the router has rules of its own for TTLs.
  const char* feature = nullptr;
};

// The rows by their numbers.
inline constexpr auto kOperations = [] {
  using namespace op_table;
  std::array<OpInfo, UINT8_MAX + 1> rows;
  // With `rows{}` alone, GCC 12 emits zeros instead of the default values for some of the unused rows.
  rows.fill(OpInfo());
#define ATOLL_OPERATION(op, number, its_effect, right, its_site, handler, ...) \
  rows[number] = {.name = #op,                                                 \
                  .effect = OpEffect::its_effect,                              \
                  .need = Need::right,                                         \
                  .site = OpSite::its_site,                                    \
                  __VA_ARGS__};
#include "region/request/operations.def"
#undef ATOLL_OPERATION
  return rows;
}();

constexpr const OpInfo& info_of(Op op) { return kOperations[static_cast<uint8_t>(op)]; }
// Whether the operation has at least one of the traits.
constexpr bool has_trait(Op op, uint32_t traits) { return (info_of(op).traits & traits) != 0; }

constexpr bool is_known(Op op) { return info_of(op).effect != OpEffect::unknown; }
constexpr bool reads_key(Op op) { return info_of(op).effect == OpEffect::read; }
// Whether a request may be repeated when its outcome is not known.
constexpr bool is_read(Op op) { return reads_key(op) || info_of(op).effect == OpEffect::query; }
constexpr bool takes_request_id(Op op) { return has_trait(op, op_table::kTakesRequestId); }
// Whether a key's coordinator runs a script for it.
constexpr bool runs_script(Op op) { return has_trait(op, op_table::kScript); }
constexpr bool is_transaction(Op op) { return has_trait(op, op_table::kTransaction); }
constexpr bool is_batched(Op op) { return has_trait(op, op_table::kBatched); }
// Whether it runs on a draft of its key, which it may share with the requests beside it in the key's queue.
constexpr bool runs_on_draft(Op op) {
  return has_trait(op, op_table::kScript | op_table::kTransaction | op_table::kBatched);
}

}  // namespace atolldb::region

#pragma once
// The numeric arguments and the flags of operations. They share the field Request::amount, which only the
// increments `add` and `hadd` use directly. Each argument is a type that names its bits and its operations:
//
//   arg::Count::set(request, 3);
//   if (arg::Descending::of(request)) ...
//
// An argument reads as zero in a request of any other operation, so it cannot be mistaken for another
// argument. The bits are sent over the network, and must never change (docs/internals/formats/client.md).

#include <bit>
#include <optional>

#include "region/request/request.h"
#include "region/request/request_zset.h"

namespace atolldb::region::arg {

template <typename T, int64_t kBits, Op... kOps>
struct Field {
  static constexpr int kShift = std::countr_zero(static_cast<uint64_t>(kBits));

  static constexpr bool belongs_to(Op op) { return ((op == kOps) || ...); }
  static T of(const Request& request) {
    return static_cast<T>(belongs_to(request.op) ? (request.amount & kBits) >> kShift : 0);
  }
  static void set(Request& request, T value) {
    ensure(belongs_to(request.op) || value == T{}, "the operation takes this argument");
    request.amount = (request.amount & ~kBits) | (static_cast<int64_t>(value) << kShift);
  }
};

template <Op... kOps>
using Number = Field<int64_t, -1, kOps...>;
template <int64_t kBit, Op... kOps>
using Flag = Field<bool, kBit, kOps...>;

// The argument is an enumerator. It reads as nothing if its number lies beyond kLast.
template <auto kLast, Op... kOps>
struct Choice : Field<decltype(kLast), -1, kOps...> {
  static std::optional<decltype(kLast)> of(const Request& request) {
    const int64_t number = Number<kOps...>::of(request);
    if (number < 0 || number > static_cast<int64_t>(kLast)) return std::nullopt;
    return static_cast<decltype(kLast)>(number);
  }
};

// -- Numbers. The rows of operations.def say what they mean for each operation.

using Count = Number<Op::sample, Op::spop, Op::zsample, Op::zpop, Op::lpop, Op::rpop>;
using PageSize = Number<Op::smembers, Op::hgetall, Op::zscan, Op::lrange>;
using RemovalLimit = Number<Op::lrem, Op::zremrange>;
using Offset = Number<Op::setrange>;
using LatestEntries = Number<Op::slow_log>;
using TimeoutMs = Number<Op::await_items>;
using DatabasePlusOne = Number<Op::dump>;

// -- Waits for copies

using Copies = Field<uint8_t, 0xff, Op::await_copies>;
using OfReplicas = Flag<0x100, Op::await_copies>;  // This region's replicas are counted instead of regions.
using WaitMs = Field<uint32_t, int64_t{UINT32_MAX} << 16, Op::await_copies>;

// -- Keys and collections

// This is `scard`, `hlen`, `zcard` or `llen`. The key is deleted only if it has that operation's type.
using OnlyTypeOf = Choice<Op{UINT8_MAX}, Op::del>;
// These two are sets of the public flags that begin with kIfNone, and with kOnlyNew.
using TtlConditions = Number<Op::expire, Op::getex, Op::hexpire>;
using ZaddOptions = Field<int64_t, ~int64_t{0x800}, Op::zadd, Op::zadd_if>;
using IfNoField = Flag<1, Op::hsetex>;
using IfAllFields = Flag<2, Op::hsetex>;
using Descending = Flag<kDescending, Op::zrange, Op::zrank>;
// The page has up to kWholeRangeBytes, and a larger range is refused. Older nodes ignore this flag.
using InOnePage = Flag<2, Op::zrange>;
using InSmallPages = Flag<4, Op::zrange>;  // A page has at most 4,096 members. Older nodes ignore this flag.
using OntoSource = Flag<kOntoSource, Op::sreplace, Op::zreplace>;
// The write depends on what its command has found in the key, so it leaves expired values in place, as SET NX
// does. Nodes before version 0.6 ignore this flag and the next.
using SparesExpired = Flag<0x100, Op::set, Op::store_extents, Op::del, Op::hset>;
// The value is a copy of a counter's sum, or the numbers among the items may be such copies. Nodes before
// version 0.7 ignore this flag on `set`. The other operations need Feature::copied_item_sums.
using OfCopiedSum = Flag<0x800, Op::set, Op::hset, Op::zadd, Op::zadd_if, Op::zreplace, Op::add_piece>;
using WithExpired = Flag<1, Op::keys>;  // The page also lists the expired keys that are still stored.
// The page may count its keys in `hidden` instead of listing them, and then sets `found`.
using MayCount = Flag<2, Op::keys>;
using PageKeys =
    Field<uint16_t, 0xffff00, Op::keys>;  // Unless this is 0, the page may end after so many keys.
// Expiry times are data times, which mean the same at nodes with different leads (rule 67, format 15).
using StoredTimes = Flag<0x1000, Op::type, Op::pieces, Op::add_piece>;
using InExtents = Flag<1, Op::getrange>;
using RangeInBits = Flag<1, Op::bitcount, Op::bitpos>;
using FindsOne = Flag<2, Op::bitpos>;
using OnlyIfListExists = Flag<1, Op::lpush, Op::rpush>;
using StreamResp3 = Flag<1, Op::xreadgroup, Op::xpending, Op::xinfo>;
using BehindPivot = Flag<1, Op::linsert>;
using FromRight = Flag<1, Op::lmove>;
using ToRight = Flag<2, Op::lmove>;
// The coordinator sets this flag if the same script or transaction has deleted the key (rule 68).
using WholeList = Flag<4, Op::lpush, Op::rpush, Op::linsert, Op::lmove>;
// The key has been renamed, so the pushes that follow replace nothing.
using OfRenamedKey = Flag<0x200, Op::del>;
// The same command goes on to write the key, so the delete leaves no fence (rule 107).
using BeforeRewrite = Flag<0x400, Op::del>;

// -- Resolutions of conflicts (request_resolve.h)

// The user has sent no context. The coordinator journals each replaced value that has arrived since the
// conflict could first have been read, unless the new value incorporates that value.
using JournalLaterValues = Flag<1, Op::set_context, Op::restore>;
// The user may have read the conflict in another region, so the winning value counts as a later value too.
using JournalWinner = Flag<2, Op::set_context>;
// The field is a member of a sorted set, or the position of a list's item, even if the key has been deleted.
using OfSortedSet = Flag<4, Op::set_context, Op::siblings>;
using OfList = Flag<8, Op::set_context, Op::siblings>;

// -- Scripts and transactions. The bits from 4 to 128 belong to TransactionFlag.

template <int64_t kBit>
using ProgramFlag =
    Flag<kBit, Op::script, Op::script_read, Op::script_alone, Op::transaction, Op::transaction_read>;
using Resp3 = ProgramFlag<kScriptResp3>;
using OnlyCompile = ProgramFlag<kScriptCheck>;
// Without one of these two flags, scripts may not publish (region/services/pubsub/script_messages.h).
using PublishesAnywhere = ProgramFlag<256>;
using PublishesWhereListed = ProgramFlag<512>;  // The last argument lists the channels.
// A further argument follows all others, and names the client for the audit trail.
using NamesSender = ProgramFlag<1 << 18>;
// The response reports the request's effects (write_effects.h). With RefusesPops too, the request fails
// without effect if it may return destroyed data. Nodes before version 0.6 ignore both flags.
using ReportsEffects = ProgramFlag<1 << 26>;
using RefusesPops = ProgramFlag<1 << 27>;
// Scripts report the keys that they read without having declared them, for client-side caching.
using ReportsReads = ProgramFlag<1 << 30>;
using ReadOnly = Flag<1024, Op::script_alone>;
// The script sees the same time, random numbers and counts of subscribers in every run.
using IsRepeatable = Flag<1 << 29, Op::script_alone>;
// The commands are independent requests of a pipeline (rule 50), so large replies make the request fail.
using IsBundle = Flag<1 << 20, Op::transaction, Op::transaction_read>;
// The request pops from or reads its key for a client that may block, or that has been woken (rule 43).
using MayBlock = Flag<1 << 21, Op::transaction>;
using IsWoken = Flag<1 << 22, Op::transaction, Op::xread, Op::xreadgroup>;
// The transaction is a checked write (rule 58), which may ask for the context of the string that it writes.
using HasChecks = Flag<1 << 23, Op::transaction>;
using WantsContext = Flag<1 << 24, Op::transaction>;
// The uncommitted transaction only learns whether it would be refused, and gets neither replies nor a lock.
// Its last command is DISCARD. Only version 0.6 sends this flag.
using IsDryRun = Flag<1 << 25, Op::transaction, Op::transaction_read>;
// The request belongs to a commit across groups (request_commit.h). With TriesLock too, it fails with
// Errc::busy rather than wait while another transaction has locked keys of its partition. With IsWide too, it
// may use several groups of its key's database and partition.
using HasCommitStep = Flag<1 << 17, Op::transaction, Op::transaction_read>;
using TriesLock = Flag<1 << 19, Op::transaction, Op::transaction_read>;
// The lock covers its whole group or scope, so the draft's time stands still. Older nodes ignore this flag.
using LocksWholeScope = Flag<1 << 29, Op::transaction, Op::transaction_read>;
using IsWide = Flag<1 << 28, Op::transaction, Op::transaction_read>;
// The request may use all keys of its key's group, and has two further arguments (request_transaction.h).
using UsesGroup = ProgramFlag<2048>;
// A script begins in this database minus 1. With 0, the script begins in the database of the request's key.
using FirstDatabasePlusOne = Field<uint8_t, 31 << 12, Op::script, Op::script_read>;
// Unless this is 0, the script belongs to a bundle, whose argument with this index is the script's source.
using SourceIndex = Field<uint32_t, ~int64_t{UINT32_MAX}, Op::script, Op::script_read>;
// This counts the earlier requests that have run commands on the open draft.
using PartsBefore = Field<uint32_t, ~int64_t{UINT32_MAX}, Op::transaction, Op::transaction_read>;

// -- One node

using LinkOnly = Flag<1, Op::cut>;           // Only the direct links are cut. Version 0.3 ignores this flag.
using WithRegionReport = Flag<1, Op::file>;  // The reply has a RegionReport as its last value.
using Redacted = Flag<2, Op::file>;          // The node sets this flag if the client has a former node's key.

}  // namespace atolldb::region::arg

// DUMP and RESTORE, in the payload format of Redis. RESTORE always runs on a draft of its key, and reads the
// whole payload before its first write.

#include <algorithm>
#include <deque>

#include "crdt/base/printable.h"
#include "region/rdb/payload_reader.h"
#include "region/rdb/payload_writer.h"
#include "region/request/refusals.h"
#include "region/request/request_backup.h"
#include "region/resp/commands/result_store.h"
#include "region/resp/commands/whole_writes.h"
#include "region/resp/dispatch/commands.h"

namespace atolldb::resp {
namespace {

// Works for a few milliseconds. Returns false if no step is left.
bool run_slice(Conversation& c, rdb::Steps& steps) {
  constexpr size_t kSliceBytes = 1U << 20, kBytesOfScriptStep = 4;
  for (size_t done = 0, work = 0; done < kSliceBytes; done += work) {
    if (work = steps.advance(); work == 0) return false;
    c.steps += work / kBytesOfScriptStep;
  }
  return true;
}

void reply_with_error(Conversation& c, const Error& error) { c.failed(region::rejected(error)); }

Task<> dump_payload(Conversation& c, const Node&) {
  rdb::PayloadWriter writer;
  Bytes cursor;
  do {
    Request request = request_of(Op::pieces, c.words[1]);
    request.args.push_back(std::move(cursor));
    Response page = co_await c.ask(std::move(request));
    if (c.failed(page)) co_return;
    c.keep(page);
    for (const Bytes& bytes : page.values) {
      const auto piece = region::decode_piece(bytes);
      const Status added = piece ? writer.add(*piece) : piece.error();
      if (!added) co_return reply_with_error(c, added.error());
    }
    cursor = std::move(page.value);
  } while (!cursor.empty());
  if (writer.is_empty()) co_return c.reply.null();
  for (rdb::Steps steps = writer.finish(); run_slice(c, steps);) co_await c.ask(cheap_read_of(c.words[1]));
  Result<Bytes> payload = writer.take_payload();
  payload ? c.reply.bulk(std::move(*payload)) : reply_with_error(c, payload.error());
}

struct RestoreOptions {
  bool replaces = false;
  region::Expiry::Kind ttl_kind = region::Expiry::Kind::in;
  const char* fault = nullptr;
};

// IDLETIME and FREQ have no effect, because Atoll evicts no keys.
RestoreOptions options_of_restore(const Words<Bytes>& words) {
  RestoreOptions options;
  bool has_idle_time = false, has_frequency = false;
  for (size_t at = 4; at < words.size(); ++at) {
    const bool is_idle_time = equals(words[at], "idletime"), is_frequency = equals(words[at], "freq");
    has_idle_time |= is_idle_time;
    has_frequency |= is_frequency;
    if (equals(words[at], "replace"))
      options.replaces = true;
    else if (equals(words[at], "absttl"))
      options.ttl_kind = region::Expiry::Kind::at;
    else if (is_idle_time == is_frequency || (has_idle_time && has_frequency) || ++at == words.size())
      return {.fault = kSyntax};
    else if (const std::optional<int64_t> number = parse_number(words[at]); !number)
      return {.fault = kNotANumber};
    else if (*number < 0 || (is_frequency && *number > UINT8_MAX))
      return {.fault = is_frequency ? "ERR Invalid FREQ value, must be >= 0 and <= 255"
                                    : "ERR Invalid IDLETIME value, must be >= 0"};
  }
  return options;
}

Failure payload_fault(BytesView key, const Error& error) {
  if (error.code == Errc::version) return "ERR DUMP payload version or checksum are wrong";
  if (error.code == Errc::corrupt) return "ERR Bad data format";
  if (error.code == Errc::refused) return {ErrorCode::not_offered, error.message};
  return {ErrorCode::too_large, error.message + " (key '" + printable_name(key) + "')"};
}

// Surrounds the writes of the key's content with the removal of its old content, and with its TTL.
void frame_writes(std::deque<Request>& writes, bool replaces, const region::Expiry& expiry) {
  const bool is_string = writes.front().op == Op::set;
  // Even an absent key is deleted, because the pushes after a delete write a whole list (rule 68).
  if (!is_string) writes.push_front(before_rewrite({.op = Op::del}));
  if (!replaces)
    for (Request& write : writes) write = sparing_expired(std::move(write));
  if (expiry.ms == 0) return;
  if (!is_string) writes.push_back({.op = Op::expire});
  writes.back().expiry = expiry;
}

Task<> restore_payload(Conversation& c, const Node&) {
  const RestoreOptions options = options_of_restore(c.words);
  if (options.fault != nullptr) co_return c.reply.error(options.fault);
  const Response type = co_await c.ask(request_of(Op::type, c.words[1]));
  if (c.failed(type)) co_return;
  if (type.found && !options.replaces) co_return c.reply.error("BUSYKEY Target key name already exists.");
  const std::optional<int64_t> ttl = parse_number(c.words[2]);
  if (!ttl || *ttl < 0) co_return c.reply.error(ttl ? "ERR Invalid TTL value, must be >= 0" : kNotANumber);

  std::deque<Request> writes;
  const rdb::PieceVisitor collect = [&writes](crdt::Piece&& piece, bool) {
    writes.push_back(region::request_to_add(std::move(piece)));
    return ok();
  };
  Status status = ok();
  for (rdb::Steps steps = rdb::read_untrusted(c.words[3], c.random.next(), collect, status);
       run_slice(c, steps);)
    co_await c.ask(cheap_read_of(c.words[1]));
  if (!status) co_return c.reply.error(payload_fault(c.words[1], status.error()));

  frame_writes(writes, options.replaces, {options.ttl_kind, std::min<uint64_t>(*ttl, region::kExpiryMsMax)});
  for (; !writes.empty(); writes.pop_front()) {
    writes.front().key = Key(c.words[1]);
    if (const Response done = co_await c.ask(std::move(writes.front())); c.failed(done)) co_return;
  }
  c.reply.ok();
}

constexpr Command kDumpCommands[] = {
    {"dump", 2, kReadOnly, one_key(kReads), "generic", "Returns a key's value as a payload for RESTORE.",
     nullptr, dump_payload},
    {"restore", -4, kWrite | kIsolated | kDangerous, one_key(kReplaces), "generic",
     "Creates a key from the payload of a DUMP: REPLACE, ABSTTL.", nullptr, restore_payload},
};

}  // namespace

std::span<const Command> dump_commands() { return kDumpCommands; }

}  // namespace atolldb::resp

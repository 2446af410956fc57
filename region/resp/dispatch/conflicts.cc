#include "region/resp/dispatch/conflicts.h"

#include "crdt/base/base64.h"
#include "region/request/request_conflict.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/scan.h"

namespace atolldb::resp {
namespace {

using region::ConflictEntry;

constexpr const char* kUsage =
    "ERR found an unknown argument, expected a cursor with MATCH pattern and COUNT n, or GET id, RESTORE id, "
    "DROP id";
constexpr size_t kCountDefault = 100;
constexpr int kPagesMax = 256;  // This limits the pages scanned per call, since most keys have no conflict.

void write(Writer& reply, const Node& node, const ConflictEntry& entry) {
  reply.map(12);
  reply.entry("id").bulk(entry.id);
  reply.entry("database").integer(entry.key.database());
  reply.entry("key").bulk(entry.key.bytes());
  reply.entry("state").bulk(BytesView(entry.lost ? "lost" : "open"));
  reply.entry("type").bulk(BytesView(kind_of(entry)));
  reply.entry("field").bulk_or_null(entry.in_field ? std::optional<BytesView>(entry.field) : std::nullopt);
  reply.entry("time_ms").integer(static_cast<int64_t>(entry.wall_ms));
  reply.entry("regions").strings(region::regions_of(entry, node.region_of));
  reply.entry("value").bulk(entry.value);
  reply.entry("value_bytes").integer(static_cast<int64_t>(entry.value_bytes));
  reply.entry("shown").bulk(entry.shown);
  reply.entry("shown_bytes").integer(static_cast<int64_t>(entry.shown_bytes));
}

struct Wanted {
  Bytes place;  // the cursor, which is empty for the first page
  Bytes pattern = "*";
  size_t count = kCountDefault;
};

// Parses `[cursor] [MATCH pattern] [COUNT n]`. Returns nothing after replying with an error.
std::optional<Wanted> wanted_of(Conversation& c) {
  Wanted out;
  const bool has_cursor = c.words.size() > 1 && !equals(c.words[1], "match") && !equals(c.words[1], "count");
  if (has_cursor && c.words[1] != "0") {
    auto place = base64_decoded(c.words[1]);
    if (!place || place->empty()) return c.reply.error(kUsage), std::nullopt;
    out.place = std::move(*place);
  }
  for (size_t i = has_cursor ? 2 : 1; i < c.words.size(); i += 2) {
    const BytesView value = i + 1 < c.words.size() ? BytesView(c.words[i + 1]) : BytesView();
    const int64_t count = parse_number(value).value_or(0);
    if (!value.empty() && equals(c.words[i], "match"))
      out.pattern = value;
    else if (count > 0 && equals(c.words[i], "count"))
      out.count = static_cast<size_t>(count);
    else
      return c.reply.error(kUsage), std::nullopt;
  }
  return out;
}

Task<> list(Conversation& c, const Node& node) {
  const auto wanted = wanted_of(c);
  if (!wanted) co_return;
  std::vector<ConflictEntry> found;
  Bytes place = wanted->place;
  constexpr size_t kListedBytesEnough = 8U << 20;
  size_t kept = 0;
  for (int pages = 0; pages < kPagesMax && found.size() < wanted->count && kept < kListedBytesEnough;
       ++pages) {
    Request request = request_of(Op::conflicts, {});
    if (!place.empty()) request.args = {place};
    Response page = co_await c.ask(std::move(request));
    if (c.failed(page)) co_return;
    for (const Bytes& value : page.values) {
      auto entry = region::decode_conflict(value);
      if (!entry || !matches(wanted->pattern, entry->key.bytes())) continue;
      kept += value.size();
      c.keep(value.size(), 1);
      found.push_back(std::move(*entry));
    }
    place = std::move(page.value);
    if (place.empty()) break;
  }
  c.reply.array(2);
  c.reply.bulk(place.empty() ? Bytes("0") : Bytes(base64(place)));
  c.reply.array(found.size());
  for (const ConflictEntry& entry : found) write(c.reply, node, entry);
}

// Runs GET, RESTORE or DROP for one id. RESTORE and DROP reply 1, or 0 if the conflict no longer exists.
Task<> one(Conversation& c, const Node& node) {
  if (c.words.size() != 3) {
    c.reply.error(kUsage);
    co_return;
  }
  auto request = region::find_conflict(c.words[2]);
  if (!request) {
    c.reply.error("ERR " + request.error().message);
    co_return;
  }
  const Response all = co_await c.ask_pages(std::move(*request));
  if (c.failed(all)) co_return;
  std::vector<ConflictEntry> found;
  for (const Bytes& value : all.values)
    if (auto entry = region::decode_conflict(value)) found.push_back(std::move(*entry));
  if (found.size() > 1) {
    c.reply.error("ERR several conflicts have this id prefix, expected a longer prefix");
    co_return;
  }
  const bool read = equals(c.words[1], "get"), restore = equals(c.words[1], "restore");
  if (found.empty()) {
    if (read)
      c.reply.null();
    else
      c.reply.integer(0);
    co_return;
  }
  const ConflictEntry& entry = found.front();
  if (!read && !restore && !entry.lost) {
    c.reply.error(
        "ERR the value is an open sibling, not a journal record: RESTORE it, or set the key over it");
    co_return;
  }
  if (read) {
    write(c.reply, node, entry);
    co_return;
  }
  if (const region::User* user = node.access->user_of(c.who))
    if (const auto denial = why_denied(*user, {find_command("atoll.set")})) co_return c.reply.error(*denial);
  Request write = request_of(restore ? Op::restore : Op::drop_lost, {});
  write.key = entry.key;
  write.args = restore ? region::restore(entry, false).args : std::vector<Bytes>{entry.id};
  const Response done = co_await c.ask(std::move(write));
  if (c.failed(done)) co_return;
  c.reply.integer(done.number);
}

Task<> deny_conflicts(Conversation& c) {
  co_return c.reply.error(Failure(ErrorCode::no_permission,
                                  "this user has no permissions to run the 'select' command, which "
                                  "ATOLL.CONFLICTS needs because it covers all databases"));
}

}  // namespace

Task<> conflicts(Conversation& conversation, const Node& node) {
  if (!may_select(*node.access, conversation.who)) return deny_conflicts(conversation);
  conversation.names_databases = true;  // The conflicts of all databases are listed.
  const auto& words = conversation.words;
  const bool of_one = words.size() > 1 &&
                      (equals(words[1], "get") || equals(words[1], "restore") || equals(words[1], "drop"));
  return of_one ? one(conversation, node) : list(conversation, node);
}

}  // namespace atolldb::resp

#include "region/resp/dispatch/conflicts.h"

#include "crdt/base/base64.h"
#include "region/request/refusals.h"
#include "region/request/request_conflict.h"
#include "region/resp/dispatch/key_walk.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/scan.h"

namespace atolldb::resp {
namespace {

using region::ConflictEntry;

constexpr const char* kUsage =
    "ERR found an unknown argument, expected a cursor with MATCH pattern and COUNT n, or GET id, RESTORE id, "
    "DROP id, DROP KEY key";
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

// Returns a request for each key of the page that has lost values.
std::vector<Request> drops_of_page(const Response& page, std::optional<uint8_t> database) {
  std::vector<Request> drops;
  for (const Bytes& value : page.values) {
    auto entry = region::decode_conflict(value);
    if (!entry || !entry->lost || entry->key.database() != database.value_or(entry->key.database())) continue;
    if (drops.empty() || drops.back().key != entry->key)
      drops.push_back({.op = Op::drop_lost, .key = entry->key});
    drops.back().args.push_back(std::move(entry->id));
  }
  return drops;
}

constexpr const char* kIndexIncomplete = "the index of conflicts is being built; try again soon";

bool refuses_changes(Conversation& c, const Node& node) {
  const region::User* user = node.access->user_of(c.who);
  if (user == nullptr) return false;
  const auto denial = why_denied(*user, {find_command("atoll.set")});
  if (denial) c.reply.error(*denial);
  return denial.has_value();
}

// DROP KEY replies with the number of records that the key's journal had.
Task<> drop_journal(Conversation& c, const Node& node) {
  if (refuses_changes(c, node)) co_return;
  if (c.words[3].empty()) co_return c.reply.error("ERR found an empty key, expected the name of a key");
  Request listing{.op = Op::conflicts, .key = Key(KeyView(c.words[3], c.database))};
  const Response page = co_await c.ask(std::move(listing));
  if (c.failed(page)) co_return;
  if (!page.found) co_return c.reply.error(Failure(ErrorCode::busy, kIndexIncomplete));
  const std::vector<Response> done = co_await c.ask_all(drops_of_page(page, std::nullopt));
  if (!c.any_write_failed(done)) c.reply.integer(done.empty() ? 0 : done.front().number);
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
  if (refuses_changes(c, node)) co_return;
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
  if (words.size() == 4 && equals(words[1], "drop") && equals(words[2], "key"))
    return drop_journal(conversation, node);
  const bool of_one = words.size() > 1 &&
                      (equals(words[1], "get") || equals(words[1], "restore") || equals(words[1], "drop"));
  return of_one ? one(conversation, node) : list(conversation, node);
}

bool is_flush_with_journals(std::span<const Bytes> words) {
  return words.size() > 1 && equals(words.back(), "journal") && is_flush(words.first(words.size() - 1));
}

Task<bool> drop_flushed_journals(Conversation& c, std::optional<uint8_t> database) {
  c.names_databases = true;
  Bytes place;
  do {
    Request request = request_of(Op::conflicts, {});
    if (!place.empty()) request.args = {place};
    Response page = co_await c.ask(std::move(request));
    if (page.outcome != region::Outcome::done || !page.found) {
      page =
          region::uncertain(Errc::unavailable, "the keys are deleted, but journal records may remain: " +
                                                   (page.message.empty() ? kIndexIncomplete : page.message));
      c.failed(page);
      co_return false;
    }
    const std::vector<Response> done = co_await c.ask_all(drops_of_page(page, database));
    if (c.any_write_failed(done, true)) co_return false;
    place = std::move(page.value);
  } while (!place.empty());
  co_return true;
}

}  // namespace atolldb::resp

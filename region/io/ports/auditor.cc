#include "region/io/ports/auditor.h"

#include <algorithm>
#include <utility>

#include "crdt/deltas/context_codec.h"
#include "region/request/arguments.h"
#include "region/request/request_codec.h"
#include "region/request/request_settlement.h"
#include "region/resp/dispatch/command.h"
#include "region/services/backups/backup_state.h"
#include "region/services/users/user_set.h"
#include "topology/wording.h"

namespace atolldb::region {

namespace {
// A run of bulk requests ends after a pause. A run that goes on is recorded again from time to time.
constexpr Duration kRunPause = Duration::seconds(60), kRunRecordedEvery = Duration::seconds(3600);
constexpr size_t kRunsMax = 1024;
constexpr size_t kEventsOfChangeMax = 50;
constexpr std::string_view kUnknownOutcome = " (the outcome is unknown)";

// Returns the right that it takes to do what the report says.
std::optional<Need> need_of_report(const audit::Report& report) {
  using audit::Kind;
  if (report.is_whole_backup)
    return report.kind == Kind::backup ? std::optional(Need::all_read) : std::nullopt;
  if (report.kind == Kind::backup || report.kind == Kind::exported) return Need::prefix_read;
  if (report.kind == Kind::restore || report.kind == Kind::imported || report.kind == Kind::conflict)
    return Need::any_write;
  return report.kind == Kind::flush ? std::optional(Need::all_write) : std::nullopt;
}

std::string links_named_by(const Request& request) {
  std::string names;
  for (const Bytes& name : request.args) names += (names.empty() ? "" : ", ") + name;
  return " the node's links to " + (names.empty() ? "all other regions or sites" : names);
}

// A write whose context names one value is an application's routine.
bool resolves_conflict(const Request& write) {
  if (arg::JournalLaterValues::of(write)) return true;
  if (write.args.empty()) return false;
  const auto context = crdt::decode_context(write.args.front(), write.key);
  const auto is_sibling = [](const crdt::NamedContext::Named& one) { return !one.total_started; };
  return context && std::ranges::count_if(context->dots, is_sibling) > 1;
}

audit::Event conflict_event(const std::string& text, KeyView key, audit::Actor actor = {}) {
  return {.kind = audit::Kind::conflict,
          .actor = std::move(actor),
          .text = text + " in database " + std::to_string(key.database()),
          .key = Bytes(key.bytes())};
}

const char* text_of_restore(const Request& request) {
  using enum ConflictSettlement::Action;
  ConflictSettlement::Action action = restore_lost;
  if (is_settlement(request))
    if (const auto settlement = settlement_of(request)) action = settlement->action;
  if (action == keep_winner) return "resolved a conflict by keeping the winning value";
  if (action == write_merged) return "resolved a conflict with a merged value";
  return "restored the losing value of a conflict";
}

// The resolution of a conflict with another type or with increments looks like any write that keeps the TTL.
bool may_resolve_conflict(const Request& write) {
  return write.op == Op::set_context && (resolves_conflict(write) || write.expiry.kind == Expiry::Kind::keep);
}

// Returns the texts of the request's events. A request that changes nothing has none.
std::vector<std::string> describe_user_request(const Request& request) {
  if (request.op == Op::export_users) return {"exported the users"};
  if (request.value.size() > 2 * UserSet::kBytesMax) return {};
  if (request.op == Op::change_users) {
    const auto change = decode_user_change(request.value);
    if (!change) return {};
    auto texts = texts_of_user_change(*change, audit::Trail::kTextBytesMax - kUnknownOutcome.size());
    if (const size_t count = texts.size(); count > kEventsOfChangeMax) {
      texts.resize(kEventsOfChangeMax);
      texts.push_back("made further changes of users, which would fill " +
                      counted(count - kEventsOfChangeMax, "event"));
    }
    return texts;
  }
  const auto merged = UserSet::decode(request.value);
  if (!merged) return {};
  std::string names;
  for (const User& user : merged->rules().users) names += (names.empty() ? ": " : ", ") + user.name;
  return {"imported users" + names};
}

// Ports that know their client's TCP port write HOST:PORT or [HOST]:PORT.
std::string host_of_client(const std::string& address) {
  const size_t colon = address.rfind(':');
  return address.starts_with('[') || colon == address.find(':') ? address.substr(0, colon) : address;
}

void hide_keys_of_events(const Access& access, Who who, Response& response) {
  if (response.outcome != Outcome::done) return;
  auto page = audit::decode_page(std::exchange(response.value, {}));
  if (!page) return;
  const auto may_read = [&](BytesView pattern) { return access.may(who, Need::read, pattern); };
  for (audit::Event& event : page->events) {
    if (event.kind == audit::Kind::users && !access.may(who, Need::backup_users))
      event.text = without_hidden_patterns(event.text, may_read);
    if (access.may(who, event.is_key_cut ? Need::prefix_read : Need::read, event.key)) continue;
    event.key.clear();
    event.is_key_cut = false;
  }
  response.value = encode_page(*page);
}
}  // namespace

audit::Actor actor_for(const Access& access, Who who, std::string address) {
  const User* user = access.user_of(who);
  if (user != nullptr) return {user->name, std::move(address)};
  return {who == Who{} || access.is_open() ? kDefaultUser : "(unknown)", std::move(address)};
}

Status Auditor::begin(Instant now, const Access& access, const ClientServer::Accepted& accepted,
                      audit::Actor actor) {
  const Request& request = accepted.request;
  const auto control = [&](std::string text) {
    record_if_done(accepted.client, {.kind = audit::Kind::control, .actor = actor, .text = std::move(text)});
  };
  const auto conflict = [&](const std::string& text, bool needs_count) {
    record_if_done(accepted.client, conflict_event(text, request.key, actor), needs_count);
  };
  switch (request.op) {
    case Op::report_event:
      return take_report(access, accepted, std::move(actor));
    case Op::events:
      if (!access.may(accepted.who, Need::all_read)) readers_[accepted.client.route] = accepted.who;
      break;
    case Op::file:
      trail_.set_file_sender(std::move(actor));
      break;
    case Op::join:
      trail_.set_file_sender({"(token)", std::move(actor.address)});
      break;
    case Op::dump:  // A negative database only asks whether the node knows the operation.
      if (arg::DatabasePlusOne::of(request) >= 0)
        note_bulk(now, std::move(actor), "dumps keys", request.value);
      break;
    case Op::changes:
      note_bulk(now, std::move(actor), "reads the change feed", request.value);
      break;
    case Op::put_back:
    case Op::put_back_conditionally:
      note_bulk(now, std::move(actor), "loads keys", {});
      break;
    case Op::set_context:
      if (may_resolve_conflict(request))
        conflict(resolves_conflict(request) ? "resolved a conflict" : "replaced a value by its context",
                 false);
      break;
    case Op::restore:
      conflict(text_of_restore(request), true);
      break;
    case Op::drop_lost:
      conflict("dropped losing values", true);
      break;
    case Op::cut:
    case Op::heal:
      control((request.op == Op::cut ? "cut" : "healed") + links_named_by(request));
      break;
    case Op::change_users:
    case Op::merge_users:
    case Op::export_users:
      for (std::string& text : describe_user_request(request))
        record_if_done(accepted.client, {.kind = audit::Kind::users, .actor = actor, .text = std::move(text)},
                       request.op == Op::export_users);
      break;
    case Op::set_backup:
      if (const auto setting = backups::decode_setting(request.value))
        control(setting->is_on() ? "started the cluster's backup to " + setting->location
                                 : "stopped the cluster's backup");
      break;
    case Op::set_event_flags:
      control("set notify-keyspace-events to '" + request.value + "'");
      break;
    default:
      control(std::string("ran the operation ") + info_of(request.op).name);
  }
  return ok();
}

// The events say "sent", because a transaction can succeed although one of its commands fails.
std::vector<audit::Event> Auditor::find_resolutions(const Request& transaction) {
  std::vector<audit::Event> events;
  if (arg::IsBundle::of(transaction) || arg::IsDryRun::of(transaction)) return events;
  const auto add = [&events](const Request& write) {
    if (may_resolve_conflict(write))
      events.push_back(conflict_event("sent the resolution of a conflict", write.key));
  };
  if (arg::HasChecks::of(transaction) && !transaction.value.starts_with('*')) {
    if (const auto writes = decode_requests(transaction.value)) std::ranges::for_each(*writes, add);
    return events;
  }
  for (BytesView rest = transaction.value; !rest.empty(); parser_.next()) {
    if (parser_.parse(rest) != resp::Parsed::command) {
      parser_ = resp::CommandParser();
      break;
    }
    rest.remove_prefix(parser_.size());
    const auto& words = parser_.words();
    const resp::Command* command = words.size() > 3 ? resp::find_command(words[0]) : nullptr;
    if (command != nullptr && command->control == resp::Control::resolve)
      add({.op = Op::set_context,
           .key = Key(KeyView(words[1], transaction.key.database())),
           .args = {Bytes(words[3])}});
  }
  return events;
}

Status Auditor::take_report(const Access& access, const ClientServer::Accepted& accepted,
                            audit::Actor&& actor) {
  auto report = audit::decode_report(accepted.request.value);
  if (!report) return report.error();
  const std::optional<Need> need = need_of_report(*report);
  if (!need)
    return {Errc::invalid, "found an event that only nodes record, expected the report of a command"};
  if (!access.may(accepted.who, *need, report->prefix))
    return {Errc::forbidden, "this user has no permissions to do what it reports"};
  record_if_done(accepted.client, {.kind = report->kind,
                                   .actor = std::move(actor),
                                   .text = std::move(report->text),
                                   .key = std::move(report->prefix),
                                   .is_whole_backup = report->is_whole_backup});
  return ok();
}

void Auditor::note_bulk(Instant now, audit::Actor&& actor, std::string_view text, BytesView prefix) {
  if (runs_.size() == kRunsMax) runs_.clear();
  const auto [at, is_new] =
      runs_.try_emplace({actor.user, host_of_client(actor.address), text}, Run{now, now});
  Run& run = at->second;
  const bool has_paused = now - std::exchange(run.latest, now) > kRunPause;
  if (!is_new && !has_paused) {
    if (prefix.starts_with(run.prefix) && now - run.recorded < kRunRecordedEvery) return;
    prefix = {prefix.begin(), std::ranges::mismatch(prefix, run.prefix).in1};
  }
  run.prefix = prefix.substr(0, audit::Trail::kKeyBytesKept);
  run.recorded = now;
  trail_.record({.kind = audit::Kind::bulk,
                 .actor = std::move(actor),
                 .text = std::string(text),
                 .key = Bytes(prefix)});
}

void Auditor::record_if_done(const node::ClientId& client, audit::Event event, bool needs_count) {
  pending_[client.route].push_back({std::move(event), needs_count});
}

void Auditor::answered(const Access& access, const node::ClientId& to, Response& response) {
  if (const auto reader = readers_.extract(to.route)) hide_keys_of_events(access, reader.mapped(), response);
  const auto found = pending_.extract(to.route);
  if (!found || response.outcome == Outcome::rejected) return;
  for (Pending& pending : found.mapped()) {
    if (response.outcome == Outcome::unknown)
      pending.event.text += kUnknownOutcome;
    else if (pending.needs_count && response.number == 0)
      continue;
    trail_.record(std::move(pending.event));
  }
}

}  // namespace atolldb::region

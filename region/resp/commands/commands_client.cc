// CLIENT sets and shows a connection's attributes, and MONITOR shows the commands of all connections.

#include "region/resp/commands/commands_client.h"

#include <algorithm>
#include <map>
#include <set>

#include "region/resp/commands/acl_rules.h"
#include "region/resp/commands/commands_tracking.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

void id(Call& call) { call.reply.integer(static_cast<int64_t>(call.session.id)); }

void get_name(Call& call) {
  if (call.session.name.empty()) return call.reply.null();
  call.reply.bulk(BytesView(call.session.name));
}

void set_name(Call& call) {
  if (!is_client_name(call.words[2])) return call.reply.error(kBadClientName);
  call.session.name = call.words[2];
  call.reply.ok();
}

void set_info(Call& call) {
  const bool library = equals(call.words[2], "lib-name");
  if (!library && !equals(call.words[2], "lib-ver"))
    return call.reply.error("ERR Unrecognized option '" + std::string(call.words[2]) + "'");
  if (!is_client_name(call.words[3])) return call.reply.error(kBadClientName);
  (library ? call.session.lib_name : call.session.lib_version) = call.words[3];
  call.reply.ok();
}

size_t subscriptions_of(const Session& session, pubsub::Kind kind) {
  return session.subscriber ? session.subscriber->names(kind).size() : 0;
}

// Connections do not record their last command, but a subscription implies the command that has made it.
const char* implied_command(const Session& session) {
  if (subscriptions_of(session, pubsub::Kind::channel) > 0) return "subscribe";
  if (subscriptions_of(session, pubsub::Kind::pattern) > 0) return "psubscribe";
  return subscriptions_of(session, pubsub::Kind::shard) > 0 ? "ssubscribe" : "NULL";
}

// Returns the fields of Redis 7.4 in their order.
std::string client_fields(const Node& node, const ClientState& client, BytesView command,
                          size_t command_bytes, size_t argument_bytes) {
  const Session& session = *client.session;
  std::string out;
  const auto field = [&](const char* name, const std::string& value) {
    out += (out.empty() ? "" : " ") + std::string(name) + "=" + value;
  };
  const Duration age = node.statistics->now() - session.since;
  const std::string flags = std::string(node.monitors.contains(session.endpoint.handle) ? "O" : "") +
                            (session.subscriber ? "P" : "") + (session.queued ? "x" : "") +
                            tracking_flags_of(session);
  field("id", std::to_string(session.id));
  field("addr", session.endpoint.peer);
  field("laddr", session.endpoint.local);
  field("fd", std::to_string(session.endpoint.descriptor));
  field("name", session.name);
  field("age", std::to_string(age.as_millis() / 1000));
  field("idle", std::to_string(client.idle.as_millis() / 1000));
  field("flags", flags.empty() ? "N" : flags);
  field("db", std::to_string(session.database));
  field("sub", std::to_string(subscriptions_of(session, pubsub::Kind::channel)));
  field("psub", std::to_string(subscriptions_of(session, pubsub::Kind::pattern)));
  field("ssub", std::to_string(subscriptions_of(session, pubsub::Kind::shard)));
  field("multi", session.queued ? std::to_string(session.queued->commands().size()) : "-1");
  field("watch", std::to_string(session.watched.tokens.size()));
  field("qbuf", std::to_string(command_bytes));
  field("qbuf-free", "0");
  field("argv-mem", std::to_string(argument_bytes));
  out += " multi-mem=0 rbs=0 rbp=0 obl=0 oll=0";
  field("omem", std::to_string(client.output_bytes));
  field("tot-mem", std::to_string(command_bytes + argument_bytes + client.output_bytes));
  const region::User* user = node.access->user_of(session.who);
  field("events", "r");
  field("cmd", Bytes(command));
  field("user", user != nullptr ? user->name : region::kDefaultUser);
  field("redir", std::to_string(redirect_id_of(session)));
  field("resp", std::to_string(static_cast<int>(session.protocol)));
  field("lib-name", session.lib_name);
  field("lib-ver", session.lib_version);
  return out;
}

std::string describe(const Call& call, const ClientState& client) {
  if (client.session != &call.session)
    return client_fields(call.node, client, implied_command(*client.session), client.input_bytes, 0) + "\n";
  size_t argument_bytes = 0, command_bytes = 3 + std::to_string(call.words.size()).size();
  for (const BytesView word : call.words) {
    argument_bytes += word.size();
    command_bytes += 5 + std::to_string(word.size()).size() + word.size();
  }
  return client_fields(call.node, client, "client|" + lower(call.words[1]), command_bytes, argument_bytes) +
         "\n";
}

void info(Call& call) { call.reply.verbatim(describe(call, {&call.session, {}, 0, 0})); }

std::optional<std::string> fault_of_client_type(BytesView type) {
  constexpr std::array<BytesView, 5> kTypes{"normal", "pubsub", "master", "replica", "slave"};
  if (std::ranges::count(kTypes, lower(type)) > 0) return std::nullopt;
  return "ERR Unknown client type '" + Bytes(type.substr(0, 128)) + "'";
}

// A user who may not see the node's state sees only its own connections.
void list_clients(Call& call) {
  const bool by_type = call.words.size() == 4 && equals(call.words[2], "type");
  const bool by_id = call.words.size() > 3 && equals(call.words[2], "id");
  if (call.words.size() > 2 && !by_type && !by_id) return call.reply.error(kSyntax);
  const Bytes type = by_type ? lower(call.words[3]) : Bytes();
  if (const auto fault = by_type ? fault_of_client_type(call.words[3]) : std::nullopt)
    return call.reply.error(*fault);
  std::set<uint64_t> ids;
  for (const BytesView word : call.words.from(by_id ? 3 : call.words.size())) {
    const auto number = parse_number(word);
    if (!number) return call.reply.error("ERR Invalid client ID");
    ids.insert(static_cast<uint64_t>(*number));
  }
  const region::Access& access = *call.node.access;
  const bool sees_all = may_run_on_server(access, call.session.who, "client|list");
  std::string out;
  for (const ClientState& client : call.node.clients()) {
    const Session& session = *client.session;
    if (by_type && type != (session.subscriber ? "pubsub" : "normal")) continue;
    if (by_id && !ids.contains(session.id)) continue;
    if (sees_all || access.user_of(session.who) == access.user_of(call.session.who))
      out += describe(call, client);
  }
  call.reply.verbatim(out);
}

// Returns whether the connection passes one filter of CLIENT KILL.
Result<bool> passes_filter(const Call& call, const Session& session, BytesView name, BytesView value) {
  if (equals(name, "addr")) return session.endpoint.peer == value;
  if (equals(name, "laddr")) return session.endpoint.local == value;
  if (equals(name, "skipme") && (equals(value, "yes") || equals(value, "no"))) return true;
  if (equals(name, "user")) {
    const region::User* user = call.node.access->user_of(session.who);
    return value == (user != nullptr ? BytesView(user->name) : BytesView(region::kDefaultUser));
  }
  if (equals(name, "type")) {
    if (auto fault = fault_of_client_type(value)) return {Errc::invalid, std::move(*fault)};
    return equals(value, session.subscriber ? "pubsub" : "normal");
  }
  const bool by_id = equals(name, "id");
  if (!by_id && !equals(name, "maxage")) return {Errc::invalid, kSyntax};
  const int64_t number = parse_number(value).value_or(0);
  if (number <= 0)
    return {Errc::invalid, Bytes(by_id ? "ERR client-id" : "ERR maxage") + " should be greater than 0"};
  if (by_id) return session.id == static_cast<uint64_t>(number);
  return (call.node.statistics->now() - session.since).as_millis() / 1000 >= number;
}

void kill_clients(Call& call) {
  if (!may_run_on_server(*call.node.access, call.session.who, "client|kill"))
    return call.reply.error(deny(call.node, &call.session, "client|kill"));
  const bool is_old_form = call.words.size() == 3;
  if (!is_old_form && call.words.size() % 2 != 0) return call.reply.error(kSyntax);
  std::map<Bytes, BytesView> filters{{"skipme", is_old_form ? "no" : "yes"}};
  if (is_old_form) filters["addr"] = call.words[2];
  for (size_t i = 2; i + 1 < call.words.size(); i += 2) {
    const Result<bool> is_valid = passes_filter(call, call.session, call.words[i], call.words[i + 1]);
    if (!is_valid) return call.reply.error(is_valid.error().message);
    filters[lower(call.words[i])] = call.words[i + 1];
  }
  int64_t killed = 0;
  for (const ClientState& client : call.node.clients()) {
    const bool is_own = client.session == &call.session;
    const auto passes = [&](const auto& filter) {
      return *passes_filter(call, *client.session, filter.first, filter.second);
    };
    if ((is_own && equals(filters["skipme"], "yes")) || !std::ranges::all_of(filters, passes)) continue;
    ++killed;
    if (is_own)
      call.session.closing = true;
    else
      call.node.end_client(*client.session);
  }
  if (!is_old_form) return call.reply.integer(killed);
  return killed > 0 ? call.reply.ok() : call.reply.error("ERR No such client");
}

void set_reply_mode(Call& call) {
  Replies& replies = call.session.replies;
  if (equals(call.words[2], "on")) {
    replies = Replies::on;
    call.reply.ok();
  } else if (equals(call.words[2], "off")) {
    replies = Replies::off;
  } else if (!equals(call.words[2], "skip")) {
    call.reply.error(kSyntax);
  } else if (replies == Replies::on) {
    replies = Replies::skip_next;
  }
}

// The standalone port never redirects, so no capability changes a reply.
void accept_capabilities(Call& call) { call.reply.ok(); }

// Nothing is evicted here, and nobody asks when a key was read.
void on_or_off(Call& call) {
  const bool known = equals(call.words[2], "on") || equals(call.words[2], "off");
  return known ? call.reply.ok() : call.reply.error(kSyntax);
}

void unblock(Call& call) {
  if (!may_run_on_server(*call.node.access, call.session.who, "client|unblock"))
    return call.reply.error(deny(call.node, &call.session, "client|unblock"));
  if (call.words.size() > 4) return call.reply.error(kSyntax);
  const bool with_error = call.words.size() == 4 && !equals(call.words[3], "timeout");
  if (with_error && !equals(call.words[3], "error"))
    return call.reply.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  const auto connection = parse_number(call.words[2]);
  if (!connection) return call.reply.error(kNotANumber);
  const auto how = with_error ? region::WaitEnd::unblocked : region::WaitEnd::timed_out;
  call.ask(request_to_end_wait(static_cast<uint64_t>(*connection), how), render_found);
}

void begin_monitoring(Call& call) {
  if (!may_monitor(*call.node.access, call.session.who))
    return call.reply.error(deny(call.node, &call.session, "monitor",
                                 ", which needs +monitor, +select and the right to read all keys"));
  Monitors& monitors = call.node.monitors;
  if (monitors.size() == Monitor::kCountMax && !monitors.contains(call.session.endpoint.handle))
    return call.reply.error(Failure(
        ErrorCode::busy,
        "this node already has " + std::to_string(Monitor::kCountMax) + " monitors; close one of them"));
  monitors[call.session.endpoint.handle].session = &call.session;
  call.reply.ok();
}

constexpr Subcommand kSubcommands[] = {
    {"id", 2, "", id},
    {"getname", 2, "", get_name},
    {"setname", 3, "<name>", set_name},
    {"setinfo", 4, "lib-name|lib-ver <value>", set_info},
    {"capa", -3, "<capability> ...", accept_capabilities},
    {"info", 2, "", info},
    {"unblock", -3, "<id> [timeout|error]", unblock, kAnywhere | kAdmin},
    {"list", -2, "[TYPE normal|pubsub] | [ID <id> ...]", list_clients, kAnywhere | kAdmin},
    {"kill", -3, "<address> | ID|ADDR|LADDR|USER|TYPE|MAXAGE|SKIPME <value> ...", kill_clients,
     kAnywhere | kAdmin},
    {"reply", 3, "on|off|skip", set_reply_mode, kMutes},
    {"tracking", -3, "on|off [REDIRECT <id>] [BCAST] [PREFIX <prefix> ...] [OPTIN] [OPTOUT] [NOLOOP]",
     client_tracking, kTracks},
    {"caching", 3, "yes|no", client_caching, kMarksNext},
    {"getredir", 2, "", client_getredir},
    {"trackinginfo", 2, "", client_trackinginfo},
    {"no-evict", 3, "on|off", on_or_off, kAdmin},
    {"no-touch", 3, "on|off", on_or_off},
};

constexpr Command kClientCommands[] = {
    {"client", -2, kOnConnection, kKeyless, "connection", "Names the connection, or describes connections.",
     run_subcommand, nullptr, kSubcommands},
    {"monitor", 1, kAdmin | kOnConnection, kKeyless, "server", "Shows the commands that this node receives.",
     begin_monitoring},
};

}  // namespace

std::string describe_client(const Node& node, const Session& session, BytesView command) {
  return client_fields(node, {&session, {}, 0, 0}, command, 0, 0);
}

std::span<const Command> client_commands() { return kClientCommands; }

}  // namespace atolldb::resp

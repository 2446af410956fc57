// The commands that manage the connection, such as PING, AUTH and HELLO.

#include "region/resp/cluster/sentinel_commands.h"
#include "region/resp/dispatch/channels.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/rights.h"

namespace atolldb::resp {
namespace {

void ping(Call& call) {
  if (call.words.size() > 2) return call.reply.error(wrong_arity("ping"));
  if (call.session.subscriber && !call.reply.three()) {  // Such a client reads every reply as a message.
    call.reply.array(2);
    call.reply.bulk(BytesView("pong"));
    return call.reply.bulk(call.words.size() == 2 ? call.words[1] : BytesView());
  }
  if (call.words.size() == 2) return call.reply.bulk(call.words[1]);
  call.reply.simple("PONG");
}

void echo(Call& call) { call.reply.bulk(call.words[1]); }

void quit(Call& call) {
  call.reply.ok();
  call.session.closing = true;
}

void reset(Call& call) {
  call.session.protocol = Protocol::resp2;
  call.session.who = call.session.shown;
  call.session.drop_transaction();
  call.session.subscriber.reset();
  call.node.monitors.erase(call.session.endpoint.handle);
  if (call.session.tracking) call.session.tracking->turn_off();
  call.session.name.clear();
  call.session.replies = Replies::on;
  call.session.r = call.session.w = call.session.database = 0;
  call.session.is_bulk = false;
  call.session.seen.clear();
  call.session.written.has_weak_writes = false;
  call.session.regions = 0;
  call.session.regions_timeout_ms = region::kDeadlineDefaultMs;
  call.session.continued = call.session.has_lost_history = false;
  call.session.on_behind = region::OnBehind::wait;
  call.reply.simple("RESET");
}

void select(Call& call) {
  const auto number = parse_number(call.words[1]);
  if (!number) return call.reply.error(kNotANumber);
  if (*number < 0 || *number >= kDatabases) return call.reply.error("ERR DB index is out of range");
  call.session.database = static_cast<uint8_t>(*number);
  call.reply.ok();
}

constexpr const char* kNoPassword =
    "ERR AUTH <password> called without any password configured for the default user. Are you sure your "
    "configuration is correct?";

constexpr const char* kWrongPassword = "WRONGPASS invalid username-password pair or user is disabled.";

// The error comes late, which slows down guessing.
Task<> refuse_password(Conversation& c, const Node& node) {
  co_await c.await_tick(node.statistics->now() + Duration::seconds(1));
  node.statistics->leave();
  c.reply.error(kWrongPassword);
}

constexpr const char* kAwaitsUsers =
    "this node cannot check passwords until another node has confirmed the cluster's users; retry, or use "
    "another node";

constexpr const char* kHelloFirst =
    "HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH "
    "<user> <pass> option can be used to authenticate the client and select the RESP protocol version at the "
    "same time";

// If no users are configured, only the user "default" exists, and needs no password. A Sentinel port that
// needs no password ignores a wrong password, but checks only one guess of each connection.
bool sign_in(Call& call, BytesView user, BytesView password) {
  if (call.session.has_guessed) return true;
  if (call.node.access->is_open()) {
    if (call.session.endpoint.role == Role::sentinel) return true;
    if (user != region::kDefaultUser) call.reply.error(kWrongPassword);
    return user == region::kDefaultUser;
  }
  const auto who = call.node.sign_in(call.session, user, password);
  if (!who && call.session.endpoint.admits_anybody) return call.session.has_guessed = true;
  if (!who && call.node.awaits_users) {
    call.reply.error(Failure(ErrorCode::unavailable, kAwaitsUsers));
    return false;
  }
  if (!who) {
    call.task = refuse_password;
    return false;
  }
  if (const auto refusal = take_seat(*call.node.access, *who, call.session)) {
    call.reply.error(*refusal);
    return false;
  }
  call.session.who = *who;
  return true;
}

void auth(Call& call) {
  if (call.words.size() > 3) return call.reply.error(kSyntax);
  if (call.words.size() == 2 && call.node.access->is_open() && call.session.endpoint.role != Role::sentinel)
    return call.reply.error(kNoPassword);
  const BytesView user = call.words.size() == 2 ? BytesView(region::kDefaultUser) : call.words[1];
  if (!sign_in(call, user, call.words.back())) return;
  call.reply.ok();
  end_forbidden_subscriptions(call);
}

void hello(Call& call) {
  Protocol protocol = call.session.protocol;
  std::optional<BytesView> name;
  std::optional<std::pair<BytesView, BytesView>> user;
  for (size_t i = 1; i < call.words.size(); ++i) {
    if (i == 1) {
      const auto version = parse_number(call.words[1]);
      if (!version) return call.reply.error("ERR Protocol version is not an integer or out of range");
      if (*version != 2 && *version != 3) return call.reply.error("NOPROTO unsupported protocol version");
      protocol = *version == 3 ? Protocol::resp3 : Protocol::resp2;
    } else if (equals(call.words[i], "auth") && i + 2 < call.words.size()) {
      user = {call.words[i + 1], call.words[i + 2]};
      i += 2;
    } else if (equals(call.words[i], "setname") && i + 1 < call.words.size()) {
      name = call.words[++i];
      if (!is_client_name(*name)) return call.reply.error(kBadClientName);
    } else {
      return call.reply.error("ERR Syntax error in HELLO option '" + std::string(call.words[i]) + "'");
    }
  }
  if (user && !sign_in(call, user->first, user->second)) return;
  if (!call.node.access->knows(call.session.who) && !call.session.endpoint.admits_anybody)
    return call.reply.error(Failure(ErrorCode::no_auth, kHelloFirst));
  if (name) call.session.name = *name;
  call.session.protocol = protocol;
  call.reply.set_protocol(protocol);
  const ShownPort port = shown_port(call.node, &call.session);
  const bool has_role = call.session.endpoint.role != Role::sentinel;
  call.reply.map(has_role ? 7 : 6);
  call.reply.entry("server").bulk(BytesView("redis"));
  call.reply.entry("version").bulk(BytesView(kRedisVersion));
  call.reply.entry("proto").integer(static_cast<int64_t>(protocol));
  call.reply.entry("id").integer(static_cast<int64_t>(call.session.id));
  call.reply.entry("mode").bulk(port.mode);
  if (has_role) call.reply.entry("role").bulk(BytesView(port.primary ? "replica" : "master"));
  call.reply.entry("modules").array(0);
  if (user) end_forbidden_subscriptions(call);
}

constexpr uint64_t kFlags = kFast;

constexpr Command kConnectionCommands[] = {
    {"auth", -2, kFlags | kAnybody | kAuthenticates, kKeyless, "connection",
     "Authenticates the connection with a password.", auth},
    {"echo", 2, kFlags | kAnywhere | kRepeatable, kKeyless, "connection", "Returns its argument.", echo},
    controlling(Control::hello, {"hello", -1, kFlags | kAnybody | kAuthenticates, kKeyless, "connection",
                                 "Chooses the version of the protocol.", hello}),
    {"ping", -1, kFlags | kAnywhere | kWhileSubscribed | kRepeatable | kChecksHealth, kKeyless, "connection",
     "Answers PONG.", ping},
    {"quit", -1, kFlags | kAtOnce | kAnybody | kOnConnection | kWhileSubscribed, kKeyless, "connection",
     "Closes the connection.", quit},
    controlling(Control::reset,
                {"reset", 1, kFlags | kAtOnce | kAnybody | kSetsQuorum | kOnConnection | kWhileSubscribed,
                 kKeyless, "connection", "Puts the connection into the state of a new one.", reset}),
    controlling(Control::select, {"select", 2, kFlags, kKeyless, "connection",
                                  "Switches to another database, 0 to 15.", select}),
};

}  // namespace

std::span<const Command> connection_commands() { return kConnectionCommands; }

}  // namespace atolldb::resp

// CLIENT: what a connection says of itself, and is told.

#include "region/resp/dispatch/commands.h"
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

// The fields of Redis 7.0 in their order, which clients take apart by name, then those of 7.2. A connection
// that asks has no other command in hand, no subscription and no transaction.
void info(Call& call) {
  const Session& session = call.session;
  size_t argument_bytes = 0, command_bytes = 3 + std::to_string(call.words.size()).size();
  for (const BytesView word : call.words) {
    argument_bytes += word.size();
    command_bytes += 5 + std::to_string(word.size()).size() + word.size();
  }
  std::string out;
  const auto field = [&](const char* name, const std::string& value) {
    out += (out.empty() ? "" : " ") + std::string(name) + "=" + value;
  };
  const Duration age = call.node.statistics->now() - session.since;
  field("id", std::to_string(session.id));
  field("addr", session.endpoint.peer);
  field("laddr", session.endpoint.local);
  field("fd", std::to_string(session.endpoint.descriptor));
  field("name", session.name);
  field("age", std::to_string(age.as_millis() / 1000));
  out += " idle=0 flags=N";
  field("db", std::to_string(session.database));
  out += " sub=0 psub=0 ssub=0 multi=-1";
  field("qbuf", std::to_string(command_bytes));
  field("qbuf-free", "0");
  field("argv-mem", std::to_string(argument_bytes));
  out += " multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0";
  field("tot-mem", std::to_string(command_bytes + argument_bytes));
  const region::User* user = call.node.access->user_of(session.who);
  out += " events=r cmd=client|info";
  field("user", user != nullptr ? user->name : region::kDefaultUser);
  field("redir", "-1");
  field("resp", std::to_string(static_cast<int>(session.protocol)));
  field("lib-name", session.lib_name);
  field("lib-ver", session.lib_version);
  call.reply.verbatim(out + "\n");
}

// Nothing is evicted here, and nobody asks when a key was read.
void on_or_off(Call& call) {
  const bool known = equals(call.words[2], "on") || equals(call.words[2], "off");
  return known ? call.reply.ok() : call.reply.error(kSyntax);
}

// It concerns a connection of any user, so it needs the right to write all keys.
void unblock(Call& call) {
  if (!call.node.access->may(call.session.who, region::Need::all_write))
    return call.reply.error("NOPERM this user has no permissions to run the 'client|unblock' command");
  if (call.words.size() > 4) return call.reply.error(kSyntax);
  const bool with_error = call.words.size() == 4 && !equals(call.words[3], "timeout");
  if (with_error && !equals(call.words[3], "error"))
    return call.reply.error("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
  const auto connection = parse_number(call.words[2]);
  if (!connection) return call.reply.error(kNotANumber);
  const auto how = with_error ? region::WaitEnd::unblocked : region::WaitEnd::timed_out;
  call.ask(request_to_end_wait(static_cast<uint64_t>(*connection), how), render_found);
}

constexpr Subcommand kSubcommands[] = {
    {"id", 2, "", id},
    {"getname", 2, "", get_name},
    {"setname", 3, "<name>", set_name},
    {"setinfo", 4, "lib-name|lib-ver <value>", set_info},
    {"info", 2, "", info},
    {"unblock", -3, "<id> [timeout|error]", unblock},
    {"no-evict", 3, "on|off", on_or_off},
    {"no-touch", 3, "on|off", on_or_off},
};

constexpr Command kClientCommands[] = {
    {"client", -2, Command::kConnection | Command::kFast, 0, 0, 0, "connection",
     "Names or describes the connection.", run_subcommand, nullptr, kSubcommands},
};

}  // namespace

std::span<const Command> client_commands() { return kClientCommands; }

}  // namespace atolldb::resp

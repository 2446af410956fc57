#include "region/resp/commands/commands_slowlog.h"

#include "region/resp/commands/acl_rules.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/subcommands.h"
#include "region/services/slow/slow_log.h"

namespace atolldb::resp {
namespace {

struct SlowlogParameter {
  const char* name;
  int64_t slow::Limits::*value;
  int64_t least, most;
};
constexpr SlowlogParameter kSlowlogParameters[] = {
    {"slowlog-log-slower-than", &slow::Limits::threshold_us, -1, INT64_MAX},
    {"slowlog-max-len", &slow::Limits::entries_max, 0, slow::Limits::kEntriesMost}};

// Returns nullptr after it has replied with an error.
slow::SlowLog* admit_to_slowlog(Call& call) {
  const Bytes action = "slowlog|" + lower(call.words[1]);
  if (!may_run_on_server(*call.node.access, call.session.who, action))
    call.reply.error(deny(call.node, &call.session, action));
  else if (call.node.slow_log == nullptr)
    call.reply.error("ERR the slow log cannot be used here");
  else
    return call.node.slow_log;
  return nullptr;
}

// Some libraries fail on more than Redis' six fields, and others drop the last two. The waits therefore
// appear as the command's last argument.
void write_slow_entry(Call& call, const slow::Entry& entry) {
  Writer& reply = call.reply;
  reply.array(6);
  reply.integer(static_cast<int64_t>(entry.id));
  reply.integer(static_cast<int64_t>(entry.time_ms / 1'000));
  reply.integer(slow::micros_of(entry.waits.total()));
  reply.array(entry.key_bytes > 0 ? 3 : 2);
  reply.bulk(BytesView(entry.command));
  if (entry.key_bytes > 0)
    reply.bulk(entry.key_for(*call.node.access, call.session.who).value_or("(redacted)"));
  reply.bulk("(waited: " + describe(entry.waits) + ")");
  reply.bulk(BytesView(entry.client));
  reply.bulk(entry.port == slow::Port::resp
                 ? entry.client_name
                 : "(" + Bytes(slow::kPortNames[static_cast<size_t>(entry.port)]) + " port)");
}

void get_slowlog(Call& call) {
  constexpr int64_t kEntriesDefault = 10;
  const slow::SlowLog* log = admit_to_slowlog(call);
  if (log == nullptr) return;
  if (call.words.size() > 3) return call.reply.error(wrong_arity("slowlog|get"));
  const auto wanted = call.words.size() == 3 ? parse_number(call.words[2]) : kEntriesDefault;
  if (!wanted || *wanted < -1) return call.reply.error("ERR count should be greater than or equal to -1");
  const size_t shown = std::min(log->entries().size(), *wanted < 0 ? SIZE_MAX : static_cast<size_t>(*wanted));
  call.reply.array(shown);
  for (size_t i = 0; i < shown; ++i) write_slow_entry(call, log->entries()[i]);
}

void count_slowlog(Call& call) {
  if (const slow::SlowLog* log = admit_to_slowlog(call)) call.reply.integer(std::ssize(log->entries()));
}

void reset_slowlog(Call& call) {
  slow::SlowLog* log = admit_to_slowlog(call);
  if (log == nullptr) return;
  log->clear();
  call.reply.ok();
}

constexpr Subcommand kOfSlowlog[] = {
    {"get", -2, "[<count>]", get_slowlog}, {"len", 2, "", count_slowlog}, {"reset", 2, "", reset_slowlog}};

constexpr Command kSlowlogCommands[] = {{"slowlog", -2, kAdmin, kKeyless, "server",
                                         "Shows or clears the slow requests of this node's clients.",
                                         run_subcommand, nullptr, kOfSlowlog}};

}  // namespace

std::span<const Command> slowlog_commands() { return kSlowlogCommands; }

std::vector<std::pair<const char*, std::string>> slowlog_parameters(const Node& node) {
  std::vector<std::pair<const char*, std::string>> all;
  if (node.slow_log == nullptr) return all;
  for (const SlowlogParameter& parameter : kSlowlogParameters)
    all.emplace_back(parameter.name, std::to_string(node.slow_log->limits().*parameter.value));
  return all;
}

bool try_set_slowlog_parameters(Conversation& c, const Node& node) {
  if (node.slow_log == nullptr || c.words.size() % 2 != 0) return false;
  slow::Limits limits = node.slow_log->limits();
  for (size_t i = 2; i < c.words.size(); i += 2) {
    const auto* const named = std::ranges::find_if(
        kSlowlogParameters, [&](const auto& one) { return equals(c.words[i], one.name); });
    if (named == std::end(kSlowlogParameters)) return false;
    const auto refuse = [&](const std::string& why) {
      c.reply.error("ERR CONFIG SET of '" + Bytes(named->name) + "' failed: " + why);
      return true;
    };
    if (!may_run_on_server(*node.access, c.who, "config|set"))
      return refuse("a change needs the permission 'operate'");
    const auto value = parse_number(c.words[i + 1]);
    if (!value || *value < named->least || *value > named->most)
      return refuse("expected a number from " + std::to_string(named->least) + " to " +
                    std::to_string(named->most));
    limits.*named->value = *value;
  }
  node.slow_log->set_limits(limits);
  c.reply.ok();
  return true;
}

}  // namespace atolldb::resp

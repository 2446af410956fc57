// The command SENTINEL, and the command table of the Sentinel port (docs/operations/connecting.md).

#include "region/resp/cluster/sentinel_commands.h"

#include <algorithm>
#include <utility>

#include "region/resp/cluster/redirects.h"
#include "region/resp/cluster/sentinel.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

using InstanceFields = std::vector<std::pair<BytesView, std::string>>;
constexpr const char* kNoSentinelQuorum =
    "NOQUORUM this node is starting, or reaches too few nodes of its region";

// Nodes do not ping each other as Sentinels do, so the fields on pings are constant.
void write_instance(Call& call, BytesView name, const Sentinel::Member& member,
                    const topology::Address& address, const std::string& role, bool is_up,
                    const InstanceFields& further) {
  InstanceFields fields{{"name", Bytes(name)},
                        {"ip", address.host},
                        {"port", std::to_string(address.port)},
                        {"runid", member_id(call.node, member)},
                        {"flags", is_up ? role : "s_down," + role + ",disconnected"},
                        {"link-pending-commands", "0"},
                        {"link-refcount", "1"},
                        {"last-ping-sent", "0"},
                        {"last-ok-ping-reply", "0"},
                        {"last-ping-reply", "0"}};
  if (!is_up) fields.emplace_back("s-down-time", "0");  // rueidis reads this field instead of the flags.
  fields.emplace_back("down-after-milliseconds", "1500");
  if (role != "sentinel")
    fields.insert(fields.end(),
                  {{"info-refresh", "0"}, {"role-reported", role}, {"role-reported-time", "0"}});
  fields.insert(fields.end(), further.begin(), further.end());
  call.reply.map(fields.size());
  for (const auto& [key, value] : fields) call.reply.entry(key).bulk(BytesView(value));
}

// A client of the Sentinel port is never sent to a standalone port, whose INFO has another mode.
std::vector<const Sentinel::Member*> other_sentinels(const Call& call) {
  std::vector<const Sentinel::Member*> others;
  for (const auto& member : std::span(call.node.sentinel->map().members).subspan(1))
    if (member.sentinel.port != 0 || call.session.endpoint.role != Role::sentinel) others.push_back(&member);
  return others;
}

// Null would mean that the service is unknown, and some libraries pass an error on to the application. After
// a closed connection, they ask their next Sentinel.
bool close_without_primary(Call& call, const Sentinel::Service& service) {
  if (call.node.sentinel->primary_of(service) != nullptr) return false;
  if (call.session.id == 0)
    call.reply.error(kNoSentinelQuorum);
  else
    call.session.closing = true;
  return true;
}

void write_service(Call& call, const Sentinel::Service& service, bool is_up) {
  const Sentinel& sentinel = *call.node.sentinel;
  const Sentinel::Member& primary = *sentinel.primary_of(service);
  write_instance(call, service.name, primary, primary.address, "master", is_up,
                 {{"config-epoch", std::to_string(sentinel.epoch_of(service))},
                  {"num-slaves", std::to_string(sentinel.replicas_of(service).size())},
                  {"num-other-sentinels", std::to_string(other_sentinels(call).size())},
                  {"quorum", std::to_string(call.node.w)},
                  {"failover-timeout", "180000"},
                  {"parallel-syncs", "1"}});
}

// node-redis and Lettuce ask no other Sentinel if this primary is down, so a guessed primary counts as up.
void describe_service(Call& call, const Sentinel::Service& service) {
  if (!close_without_primary(call, service)) write_service(call, service, true);
}

// The libraries that use this list ask their next Sentinel if a primary is down.
void list_services(Call& call) {
  call.node.sentinel->note_client(call.session);
  const std::vector<Sentinel::Service> services = call.node.sentinel->listed_services();
  if (close_without_primary(call, services.front())) return;
  call.reply.array(services.size());
  for (const Sentinel::Service& service : services)
    write_service(call, service, call.node.sentinel->primary_of(service)->takes_clients);
}

void write_primary_address(Call& call, const Sentinel::Service& service) {
  if (close_without_primary(call, service)) return;
  const topology::Address& address = call.node.sentinel->primary_of(service)->address;
  call.reply.array(2);
  call.reply.bulk(BytesView(address.host));
  call.reply.bulk(std::to_string(address.port));
}

// Libraries forget the Sentinels that are down, and must not be left with only a node that is cut off.
void list_other_sentinels(Call& call, const Sentinel::Service& /*service*/) {
  const std::vector<const Sentinel::Member*> others = other_sentinels(call);
  call.reply.array(others.size());
  for (const Sentinel::Member* other : others)
    write_instance(call, member_id(call.node, *other), *other,
                   other->sentinel.port != 0 ? other->sentinel : other->address, "sentinel",
                   other->takes_clients || !call.node.sentinel->has_quorum(),
                   {{"last-hello-message", "0"}, {"voted-leader", "?"}, {"voted-leader-epoch", "0"}});
}

// Libraries reject a replica whose ROLE is master, so the list has only replica ports. The replica port of a
// guessed primary counts as up, because node-redis fails its reads without a replica.
void list_replicas(Call& call, const Sentinel::Service& service) {
  if (close_without_primary(call, service)) return;
  const Sentinel::Member* primary = call.node.sentinel->primary_of(service);
  const std::vector<const Sentinel::Member*> replicas = call.node.sentinel->replicas_of(service);
  call.reply.array(replicas.size());
  for (const Sentinel::Member* replica : replicas) {
    const bool is_up = replica->takes_clients || replica == primary;
    write_instance(call, replica->replica.text(), *replica, replica->replica, "slave", is_up,
                   {{"master-link-down-time", "0"},
                    {"master-link-status", is_up ? "ok" : "err"},
                    {"master-host", primary->address.host},
                    {"master-port", std::to_string(primary->address.port)},
                    {"slave-priority", "100"},
                    {"slave-repl-offset", "0"},
                    {"replica-announced", "1"}});
  }
}

void check_sentinel_quorum(Call& call, const Sentinel::Service& /*service*/) {
  if (!call.node.sentinel->has_quorum()) return call.reply.error(kNoSentinelQuorum);
  const auto usable = std::ranges::count_if(other_sentinels(call), &Sentinel::Member::takes_clients) + 1;
  call.reply.simple("OK " + std::to_string(usable) +
                    " usable Sentinels. Quorum and failover authorization can be reached");
}

void begin_failover(Call& call, const Sentinel::Service& service) {
  const Status moved = call.node.sentinel->fail_over(service);
  moved ? call.reply.ok() : call.reply.error(moved.error().message);
}

void write_sentinel_id(Call& call) { call.reply.bulk(member_id(call.node, call.node.sentinel->self())); }

template <void (*kWrite)(Call&, const Sentinel::Service&)>
void about_service(Call& call) {
  const size_t names_max =
      call.node.access->knows(call.session.who) ? Sentinel::kNamesMax : Sentinel::kAnonymousNamesMax;
  const auto service = call.node.sentinel->register_service(call.words[2], names_max);
  if (!service) return call.reply.error("ERR No such master with that name: " + service.error().message);
  call.node.sentinel->note_client(call.session);
  kWrite(call, *service);
}

// The Sentinel port applies the user's rules on commands only to this subcommand.
void fail_over_service(Call& call) {
  const region::Access& access = *call.node.access;
  const region::User* user = access.user_of(call.session.who);
  if (access.may(call.session.who, region::Need::operate) &&
      (user == nullptr || rules_allow_all(user->commands, "sentinel|failover")))
    return about_service<begin_failover>(call);
  call.reply.error(
      deny(call.node, &call.session, "sentinel|failover", ", which needs the permission 'operate'"));
}

void run_sentinel(Call& call) {
  if (call.node.sentinel == nullptr) return call.reply.error("ERR this node is no Sentinel");
  run_subcommand(call);
}

constexpr Subcommand kOfSentinel[] = {
    {"ckquorum", 3, "<name>", about_service<check_sentinel_quorum>},
    {"failover", 3, "<name>", fail_over_service, kAdmin},
    {"get-master-addr-by-name", 3, "<name>", about_service<write_primary_address>},
    {"get-primary-addr-by-name", 3, "<name>", about_service<write_primary_address>},
    {"master", 3, "<name>", about_service<describe_service>},
    {"masters", 2, "", list_services},
    {"myid", 2, "", write_sentinel_id},
    {"primaries", 2, "", list_services},
    {"primary", 3, "<name>", about_service<describe_service>},
    {"replicas", 3, "<name>", about_service<list_replicas>},
    {"sentinels", 3, "<name>", about_service<list_other_sentinels>},
    {"slaves", 3, "<name>", about_service<list_replicas>}};

constexpr Command kSentinelCommands[] = {
    {"sentinel", -2, kRepeatable, kKeyless, "connection", "Tells a Sentinel client which node to use.",
     run_sentinel, nullptr, kOfSentinel},
};

// -- The commands that differ at the Sentinel port

std::string sentinel_section(const Call& call) {
  const Sentinel& sentinel = *call.node.sentinel;
  const std::vector<Sentinel::Service> services = sentinel.listed_services();
  std::string text = "# Sentinel\r\nsentinel_masters:" + std::to_string(services.size()) +
                     "\r\nsentinel_tilt:0\r\nsentinel_tilt_since_seconds:-1\r\nsentinel_running_scripts:0\r\n"
                     "sentinel_scripts_queue_length:0\r\nsentinel_simulate_failure_flags:0\r\n";
  for (size_t i = 0; i < services.size(); ++i) {
    const Sentinel::Member* primary = sentinel.primary_of(services[i]);
    text += "master" + std::to_string(i) + ":name=" + services[i].name +
            ",status=" + (primary != nullptr && primary->takes_clients ? "ok" : "sdown") +
            ",address=" + (primary != nullptr ? *primary : sentinel.self()).address.text() +
            ",slaves=" + std::to_string(sentinel.replicas_of(services[i]).size()) +
            ",sentinels=" + std::to_string(other_sentinels(call).size() + 1) + "\r\n";
  }
  return text;
}

// The figures of the process need the permission `status`, because they describe the whole node.
void write_sentinel_info(Call& call) {
  const auto is_wanted = [&](const char* section) {
    return call.words.size() == 1 || std::ranges::any_of(call.words.from(1), [&](BytesView word) {
             return equals(word, section) || equals(word, "default") || equals(word, "all") ||
                    equals(word, "everything");
           });
  };
  const ShownPort port = shown_port(call.node, &call.session);
  std::string text;
  if (call.node.access->may(call.session.who, region::Need::status)) {
    std::vector<Bytes> sections;
    for (const char* section : {"server", "clients", "stats", "cpu"})
      if (is_wanted(section)) sections.emplace_back(section);
    if (!sections.empty()) text = info_text(call.node, {}, sections, 0, port);
  } else if (is_wanted("server")) {
    text = std::string("# Server\r\nredis_version:") + kRedisVersion +
           "\r\nredis_mode:sentinel\r\nrun_id:" + call.node.run_id +
           "\r\ntcp_port:" + std::to_string(port.number) + "\r\n";
  }
  if (is_wanted("sentinel")) text += (text.empty() ? "" : "\r\n") + sentinel_section(call);
  call.reply.verbatim(text);
}

void write_sentinel_role(Call& call) {
  const std::vector<Sentinel::Service> services = call.node.sentinel->listed_services();
  call.reply.array(2);
  call.reply.bulk(BytesView("sentinel"));
  call.reply.array(services.size());
  for (const Sentinel::Service& service : services) call.reply.bulk(BytesView(service.name));
}

// A forged event would make clients send their passwords to another server.
void refuse_sentinel_message(Call& call) {
  call.reply.error("ERR Only HELLO messages are accepted by Sentinel instances.");
}

// These subcommands of CLIENT concern only the client's own connection.
std::vector<Subcommand> own_client_subcommands() {
  std::vector<Subcommand> own;
  for (const char* name : {"id", "getname", "setname", "setinfo", "capa", "info", "no-evict", "no-touch"})
    own.push_back(*find_subcommand(*find_command("client"), name));
  // rueidis turns tracking on at every server. This port has no keys that could be invalidated.
  own.push_back({"tracking", -3, "on|off", [](Call& call) { call.reply.ok(); }});
  return own;
}

void run_own_client_subcommand(Call& call) {
  find_subcommand(*find_sentinel_port_command(call.words[0]), call.words[1])->run(call);
}

std::vector<Command> commands_of_sentinel_port() {
  static const std::vector<Subcommand> kOwnClient = own_client_subcommands();
  std::vector<Command> commands;
  for (const char* name : {"auth", "command", "hello", "ping", "psubscribe", "punsubscribe", "quit",
                           "sentinel", "subscribe", "unsubscribe"})
    commands.push_back(*find_command(name));
  const auto replace = [&](const char* name, void (*run)(Call&)) {
    Command& command = commands.emplace_back(*find_command(name));
    command.run = run;
    command.routine = nullptr;
    command.flags_with = nullptr;
  };
  replace("client", run_own_client_subcommand);
  commands.back().subcommands = kOwnClient;
  replace("info", write_sentinel_info);
  replace("publish", refuse_sentinel_message);
  replace("role", write_sentinel_role);
  return commands;
}

}  // namespace

std::span<const Command> sentinel_commands() { return kSentinelCommands; }

const Command* find_sentinel_port_command(BytesView name) {
  static const std::vector<Command> commands = commands_of_sentinel_port();
  const auto found =
      std::ranges::find_if(commands, [&](const Command& one) { return equals(name, one.name); });
  return found != commands.end() ? &*found : nullptr;
}

// A replica port serves all services, and names the primary of database 0 as its own.
ShownPort shown_port(const Node& node, const Session* session) {
  if (session == nullptr) return {"standalone", node.port};
  if (session->endpoint.is_cluster_port) return {"cluster", node.cluster_port};
  if (session->endpoint.role == Role::sentinel) return {"sentinel", node.sentinel_port};
  if (session->endpoint.role == Role::primary) return {"standalone", node.port};
  const Sentinel::Member* primary = node.sentinel->primary_of({});
  return {"standalone", node.replica_port, (primary != nullptr ? *primary : node.sentinel->self()).address,
          node.sentinel->has_quorum()};
}

}  // namespace atolldb::resp

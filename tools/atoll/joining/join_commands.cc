// `atoll node invite` and `atoll node join` (docs/operations/nodes.md#adding-a-node).

#include <CLI/CLI.hpp>
#include <array>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>

#include "tools/atoll/base/command.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/first_contact.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/joining/invite.h"
#include "tools/atoll/joining/join.h"
#include "tools/atoll/topology/survival.h"
#include "topology/joining/invitations.h"
#include "topology/names.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

constexpr uint64_t kTokenValidMaxMs = uint64_t{7} * 86'400'000;

struct InviteCommand : InviteOptions {
  bool lists = false, revokes = false;
};

struct JoinCommand : JoinOptions {
  std::string contact_text, token_file;
};

nlohmann::ordered_json invitation_json(const topology::Invitation& invitation) {
  return {
      {"name", invitation.name}, {"region", invitation.region}, {"expires", time_of(invitation.expires_ms)}};
}

// Only the nodes know whether an inviter may still operate the cluster.
std::set<std::string> ask_ended_invitations(const KnownCluster& known, const topology::Revision& now) {
  std::set<std::string> names;
  const auto has_inviter = [](const topology::Invitation& one) { return !one.inviter.empty(); };
  if (std::ranges::none_of(now.invitations, has_inviter)) return names;
  for (const auto& [node, status] : known.with(now.file).statuses())
    if (status.value("users_source", "") != "awaited")
      names.merge(status.value("ended_invitations", std::set<std::string>()));
  return names;
}

Status list_invitations(const KnownCluster& known, bool as_json) {
  constexpr std::array kStates{"open", "joining", "used", "expired", "ended"};
  const auto now = known.ask_revision();
  if (!now) return now.error();
  const std::set<std::string> ended = ask_ended_invitations(known, *now);
  Table table({{"node"}, {"region"}, {"token"}, {"expires"}});
  auto list = nlohmann::ordered_json::array();
  for (const topology::Invitation& one : now->invitations) {
    auto found = topology::state_of(*now, one, wall_now_ms());
    if (is_pending(found) && ended.contains(one.name)) found = topology::InvitationState::ended;
    const char* state = kStates.at(static_cast<size_t>(found));
    table.add({one.name, one.region, state, one.expires_ms == 0 ? "-" : time_of(one.expires_ms)});
    list.emplace_back(invitation_json(one))["state"] = state;
  }
  if (as_json)
    std::cout << list.dump() << "\n";
  else
    table.print(std::cout);
  return ok();
}

Status print_tokens(const KnownCluster& known, const InviteOptions& options, bool as_json) {
  const auto invited = invite_nodes(known, options);
  if (!invited) return invited.error();
  auto list = nlohmann::ordered_json::array();
  for (const Invited& one : *invited) {
    list.emplace_back(invitation_json(one.invitation))["token"] = one.token;
    if (!as_json) std::cout << one.invitation.name << "  " << one.token << "\n";
  }
  if (as_json) std::cout << list.dump() << "\n";
  const std::vector<topology::Node>& nodes = known.topology().nodes;
  const auto contact =
      std::ranges::find_if(nodes, [&](const auto& node) { return node.name != options.replaces; });
  std::cerr << "Each token admits one machine until " << time_of(invited->front().invitation.expires_ms)
            << ", and is not shown again. On each new machine, run this as root, and paste its token:\n"
            << "  atoll node join " << (contact == nodes.end() ? nodes.front() : *contact).client.text()
            << "\n";
  if (const auto local = std::ranges::find_if(nodes, has_loopback_address); local != nodes.end())
    std::cerr << "Warning: other machines cannot reach " << local->name << " at " << local->resp.host
              << ". Change that address first (docs/operations/nodes.md#changing-an-address).\n";
  return ok();
}

Status run_invite(const Globals& globals, const InviteCommand& command) {
  if (command.names.empty() != command.lists)
    return {Errc::invalid, "expected either the names of new nodes, such as eu-4, or --list"};
  if (command.valid_ms > kTokenValidMaxMs)
    return {Errc::invalid, "--valid-for: found " + span_text(command.valid_ms) + ", expected at most 7d"};
  const auto known = load_cluster(globals);
  if (!known) return known.error();
  if (command.lists) return list_invitations(*known, globals.json);
  announce_cluster(*known);
  if (!command.revokes) return print_tokens(*known, command, globals.json);
  if (Status revoked = revoke_invitations(*known, command.names); !revoked) return revoked;
  std::cout << (globals.json ? nlohmann::json{{"revoked", command.names}}.dump()
                             : "Revoked the token of " + joined(command.names) + ".")
            << "\n";
  return ok();
}

std::string node_in_token(const Credential& token) {
  return token.extra.substr(0, token.extra.find(kStretchedTokenMark));
}

// The line may begin with the node's name, as `atoll node invite` prints it.
Result<Credential> read_join_token(const std::string& file) {
  const auto line = read_secret_line("Token: ", file);
  if (!line) return line.error();
  const size_t start = line->find(kJoinToken.prefix);
  auto token = parse_credential(line->substr(start == std::string::npos ? 0 : start), kJoinToken);
  if (!token || topology::is_name(node_in_token(*token))) return token;
  return {Errc::invalid, "the token names no node. Make a new token with `atoll node invite`"};
}

Status run_join(JoinCommand command, const CLI::App& given) {
  const auto contact = parse_node_address(command.contact_text);
  if (!contact) return contact.error();
  if (!command.address.empty() && !topology::is_host(command.address))
    return {Errc::invalid,
            "--address: expected an IP address or a host name of this machine, without a port"};
  const auto token = read_join_token(command.token_file);
  if (!token) return token.error();
  command.contact = *contact;
  command.token = *token;
  command.service.name = command.token.extra = node_in_token(*token);
  if (token->extra.ends_with(kStretchedTokenMark)) {
    command.service.use_stretched_defaults(given);
    if (!command.contact_text.ends_with(":" + std::to_string(contact->port)))
      command.contact = node_at({}, contact->host, kStretchedInstance.base_port).client;
  }
  std::optional<Progress> progress(stderr);
  const auto now = join_cluster(command, *progress);
  progress.reset();
  if (!now) return now.error();
  const topology::Node* node = now->file.find(command.service.name);
  if (node == nullptr)
    return {Errc::refused, "the node was renamed or removed meanwhile: see `atoll status`"};
  const topology::Region& region = now->file.region(node->region);
  std::cout << node->name << " has joined cluster " << now->file.cluster << ". Region " << region.name
            << " has " << counted(region.nodes.size(), "node") << ", and " << counted(region.n, "replica")
            << " of each key.\n";
  if (region.w == region.n) std::cout << "While one node of this region is down, some writes fail there.\n";
  for (const std::string& line : describe_survival(now->file, now->out)) std::cout << "Now " << line << ".\n";
  std::cout << "\n";
  command.service.print_ports(*node);
  return ok();
}

void register_invite(CLI::App& node, Globals& globals) {
  const auto options = std::make_shared<InviteCommand>();
  CLI::App& command = add_command(node, globals, "invite", "Make a short-lived join token for each new node");
  command.add_option("NAME", options->names, "Names of the new nodes");
  command.add_option("--region", options->region, "The nodes' region (default: eu for a node named eu-4)");
  command.add_option("--new-region", options->new_regions, "Regions that these nodes found, such as us,ap")
      ->delimiter(',')
      ->allow_extra_args(false);
  command.add_option(
      "--zone", options->zone,
      "The nodes' rack or availability zone, or their site (in a stretched cluster, eu for eu-4)");
  command
      .add_option("--replace", options->replaces, "Remove this node, dead or alive, when the new node joins")
      ->excludes("--region", "--new-region");
  command
      .add_option("--replicas", options->replicas,
                  "The n that the region gets as far as it has nodes (default: n grows up to 3)")
      ->check(CLI::Range(1, UINT8_MAX));
  add_span_option(command, "--valid-for", options->valid_ms,
                  "How long the tokens are valid, up to 7d (default: 1h)");
  command.add_flag("--revoke", options->revokes, "Revoke the tokens of these nodes");
  command.add_flag("--list", options->lists, "List the invitations and their states")->excludes("--revoke");
  command.callback([&globals, options] {
    if (const Status done = run_invite(globals, *options); !done)
      globals.exit_status = report("node invite", done.error());
  });
}

void register_join(CLI::App& node, Globals& globals) {
  const auto options = std::make_shared<JoinCommand>();
  CLI::App& command =
      *node.add_subcommand("join", "Add this machine to a cluster, with a token from `atoll node invite`");
  command.add_option("ADDRESS", options->contact_text, "HOST or HOST:CLIENT_PORT of any node of the cluster")
      ->required();
  command.add_option("--token-file", options->token_file,
                     "Read the token from this file (default: a prompt, or standard input)");
  command.add_option(
      "--address", options->address,
      "Address at which other machines reach this node (default: the one that reaches ADDRESS)");
  options->service.add_options(command);
  command
      .add_option("--rate", options->apply.megabytes_per_second,
                  "Megabytes per second that each node may send (default: as for `atoll topology apply`)")
      ->check(CLI::Range(1, 10'000));
  command
      .add_option("--dead", options->apply.dead,
                  "Do not wait for this node, which must stay down until the change completes (repeatable)")
      ->type_name("NAME")
      ->allow_extra_args(false);
  add_span_option(command, "--connect-within", options->connect_within_ms,
                  "Undo the join if the other nodes do not connect within this time (default: 60s)");
  command.callback([&globals, options, &command] {
    if (const Status done = run_join(*options, command); !done)
      globals.exit_status = report("node join", done.error());
  });
}

}  // namespace

void register_node_joining(CLI::App& node, Globals& globals) {
  register_invite(node, globals);
  register_join(node, globals);
}

}  // namespace atolldb::tools

// `atoll context add`, `list`, `use` and `remove` (docs/reference/cli.md#contexts).

#include <CLI/CLI.hpp>
#include <iostream>
#include <memory>
#include <nlohmann/json.hpp>

#include "tools/atoll/base/table.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/known_cluster.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

struct ContextArguments {
  std::string name, address, credential_file, topology_file, key_file;
  bool no_credential = false, keep_credential = false, replace = false;
};

struct ReachedCluster {
  Contact contact;
  std::string secret_key;
  topology::Revision revision;
};

Result<Credential> obtain_credential(const Context& context, const ContextArguments& arguments) {
  if (arguments.no_credential) return Credential();
  if (arguments.keep_credential) {
    const auto secret_key = ClusterKey{context.key_file()}.secret();
    if (!secret_key) return secret_key.error();
    const std::string cluster_key = context.first_contact().value_or(Contact()).public_key;
    if (!secret_key->empty() && cluster_key.empty())
      return {Errc::refused,
              "the context does not know the cluster's key: add it again with a credential and --replace"};
    return Credential{context.name(), cluster_key, *secret_key};
  }
  const auto line = read_secret_line("Credential: ", arguments.credential_file);
  if (!line) return line.error();
  auto credential = parse_credential(*line);
  if (credential) return credential;
  return {credential.error().code,
          credential.error().message + ". For a cluster without users, pass --no-credential"};
}

Result<ReachedCluster> reach_by_address(const Context& context, const ContextArguments& arguments) {
  const auto address = parse_node_address(arguments.address);
  if (!address) return address.error();
  const auto credential = obtain_credential(context, arguments);
  if (!credential) return credential.error();
  const auto revision = fetch_revision(*address, *credential);
  if (!revision && revision.error().code == Errc::forbidden && credential->secret_key.empty())
    return {Errc::forbidden,
            "the cluster at " + address->text() + " has users, so the context needs a credential"};
  if (!revision) return revision.error();
  if (const auto before = load_copy(context.topology_file());
      arguments.keep_credential && before && before->topology.digest != revision->file.digest)
    return {Errc::refused,
            address->text() + " belongs to another cluster, which is called " + revision->file.cluster};
  return ReachedCluster{{*address, credential->cluster_key}, credential->secret_key, *revision};
}

// The node keys in the file authenticate the cluster.
Result<ReachedCluster> reach_by_file(const std::string& path, const std::string& key_file) {
  const auto file = topology::load(path);
  if (!file) return file.error();
  const KnownCluster known(*file, {given_or_dev_key(key_file, path)});
  const auto secret_key = known.key().secret();
  if (!secret_key) return secret_key.error();
  const auto revision = known.ask_revision({.is_quick = true});
  if (!revision) return revision.error();
  const auto credential = credential_for(known.with(without_empty_places(revision->file)), *secret_key);
  return ReachedCluster{{revision->file.nodes.front().client, credential ? credential->cluster_key : ""},
                        *secret_key,
                        *revision};
}

Status add_context(const ContextArguments& arguments) {
  const std::string& name = arguments.name;
  const auto context = arguments.keep_credential ? Context::existing(name) : Context::named(name);
  if (!context) return context.error();
  if (context->exists() && !arguments.replace && !arguments.keep_credential)
    return {Errc::refused, "context " + name + " exists already: choose another name, or pass --replace"};
  const auto reached = arguments.address.empty() ? reach_by_file(arguments.topology_file, arguments.key_file)
                                                 : reach_by_address(*context, arguments);
  if (!reached) return reached.error();
  const bool is_first = Context::names().empty();
  if (Status saved = context->save(reached->contact, reached->secret_key, reached->revision); !saved)
    return saved;
  if (Status used = is_first ? Context::set_current(name) : ok(); !used) return used;
  const topology::Topology& file = reached->revision.file;
  std::cout << "Context " << name << " reaches cluster " << file.cluster << ", which has "
            << counted(file.nodes.size(), "node") << " in " << counted(present_regions(file).size(), "region")
            << ".\n"
            << (Context::current() == name
                    ? "It is the current context. Try `atoll status`.\n"
                    : "Use it with --context " + name + ", or make it current with `atoll context use " +
                          name + "`.\n");
  return ok();
}

Status list_contexts(bool as_json) {
  Table table({{"CURRENT"}, {"NAME"}, {"CLUSTER"}, {"NODES"}, {"ADDRESS"}, {"CREDENTIAL"}});
  nlohmann::ordered_json all = nlohmann::ordered_json::array();
  for (const std::string& name : Context::names()) {
    const auto context = Context::named(name);
    if (!context) return context.error();
    const auto copy = load_copy(context->topology_file());
    const auto contact = context->first_contact();
    const std::string cluster = copy ? copy->topology.cluster : "?",
                      address = contact ? contact->address.text() : "?";
    const size_t nodes = copy ? copy->topology.nodes.size() : 0;
    const bool is_current = name == Context::current(), has_key = !context->key_file().empty();
    table.add({is_current ? "*" : "", name, cluster, std::to_string(nodes), address, has_key ? "yes" : "no"});
    all.push_back({{"name", name},
                   {"current", is_current},
                   {"cluster", cluster},
                   {"nodes", nodes},
                   {"address", address},
                   {"credential", has_key}});
  }
  if (as_json)
    std::cout << all.dump() << "\n";
  else if (all.empty())
    std::cout << "There are no contexts. `atoll context add NAME ADDRESS` creates one.\n";
  else
    table.print(std::cout);
  return ok();
}

Status use_context(const std::string& name) {
  if (!name.empty())
    if (const auto context = Context::existing(name); !context) return context.error();
  if (Status used = Context::set_current(name); !used) return used;
  std::cout << (name.empty() ? "There is no current context.\n" : "The current context is " + name + ".\n");
  return ok();
}

Status remove_context(const std::string& name) {
  const auto context = Context::existing(name);
  if (!context) return context.error();
  const bool had_key = !context->key_file().empty();
  if (Status removed = context->remove(); !removed) return removed;
  std::cout << "Removed context " << name << ".\n";
  if (had_key) std::cout << "Its credential stays valid until `atoll access remove` revokes it.\n";
  return Context::current() == name ? use_context("") : ok();
}

void warn_of_overriding_variables() {
  for (const char* name : {"ATOLL_CONTEXT", "ATOLL_TOPOLOGY", "ATOLL_KEY"})
    if (const char* value = std::getenv(name); value != nullptr && *value != '\0')
      std::cerr << "atoll context: warning: " << name << " is set, and overrides the current context\n";
}

void add_context_options(CLI::App& command, ContextArguments& arguments) {
  command.add_option("NAME", arguments.name, "The name of the context on this machine")->required();
  CLI::Option* address = command.add_option("ADDRESS", arguments.address,
                                            "HOST or HOST:CLIENT_PORT of any node (default port: 10000)");
  CLI::Option* from =
      command
          .add_option("--credential-from", arguments.credential_file,
                      "Read the credential from this file (default: a prompt, or standard input)")
          ->type_name("FILE")
          ->needs(address);
  CLI::Option* none =
      command
          .add_flag("--no-credential", arguments.no_credential,
                    "Connect without authentication and encryption, to a cluster without users")
          ->needs(address)
          ->excludes(from);
  command.add_flag("--keep-credential", arguments.keep_credential, "Give an existing context a new address")
      ->needs(address)
      ->excludes(from)
      ->excludes(none);
  command.add_flag("--replace", arguments.replace, "Replace an existing context of this name");
  CLI::Option* file =
      command
          .add_option("-t,--topology", arguments.topology_file,
                      "Use this topology file and --key instead of an address and a credential")
          ->type_name("FILE")
          ->excludes(address);
  add_key_option(command, arguments.key_file);
  command.get_option("--key")->needs(file);
}

}  // namespace

void register_context(CLI::App& app, Globals& globals) {
  CLI::App& parent =
      *app.add_subcommand("context", "Keep the address and the credential of a cluster under a name");
  parent.require_subcommand(1);
  const auto arguments = std::make_shared<ContextArguments>();
  arguments->key_file = globals.key_file;
  const auto add = [&](const std::string& name, const char* help, const std::function<Status()>& run) {
    return parent.add_subcommand(name, help)->callback([&globals, name, run] {
      if (const Status done = run(); !done)
        globals.exit_status = report("context " + name, done.error());
      else
        warn_of_overriding_variables();
    });
  };
  add_context_options(*add("add", "Connect to a cluster, and keep the connection as a context",
                           [arguments] {
                             if (arguments->address.empty() && arguments->topology_file.empty())
                               throw CLI::RequiredError("ADDRESS or --topology");
                             return add_context(*arguments);
                           }),
                      *arguments);
  add("list", "List your contexts", [&globals] {
    return list_contexts(globals.json);
  })->add_flag("--json", globals.json, "Print JSON instead of text");
  CLI::App* use = add("use", "Choose the context that commands use by default",
                      [arguments] { return use_context(arguments->name); });
  use->add_option("NAME", arguments->name, "The name of the context");
  use->add_flag("--none")->description("Use no context by default");
  use->require_option(1);
  add("remove", "Delete a context and its key from this machine",
      [arguments] { return remove_context(arguments->name); })
      ->add_option("NAME", arguments->name, "The name of the context")
      ->required();
}

}  // namespace atolldb::tools

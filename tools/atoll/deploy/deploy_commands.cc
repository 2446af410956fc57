// The command lines of `atoll topology init` and `atoll kubernetes`.

#include <CLI/CLI.hpp>
#include <iostream>
#include <memory>

#include "tools/atoll/base/command.h"
#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/dev_layout.h"
#include "tools/atoll/deploy/deploy.h"

namespace atolldb::tools {
namespace {

using DeployAction = Result<std::string> (*)(const DeployRequest&);

// Adds what both commands take. The request lives as long as the command.
DeployRequest& add_deploy_options(CLI::App& command, const std::string& name, DeployAction action,
                                  Globals& globals) {
  const auto request = std::make_shared<DeployRequest>();
  command.add_option("DIR", request->dir, "The cluster's folder, which is created if it does not exist")
      ->required();
  command.add_option("--cluster", request->cluster,
                     "Name of the cluster, which cannot change (default: atoll)");
  command.add_option_function<std::string>(
      "--regions", [request](const std::string& names) { request->shape.regions = split_names(names); },
      "Names of all regions, separated by commas (default: eu,us,ap)");
  command
      .add_option_function<std::string>(
          "--stretched",
          [request](const std::string& names) {
            request->shape.regions = split_names(names);
            request->shape.stretched = true;
          },
          "Names of all sites of a stretched cluster, which are deployed like regions")
      ->excludes("--regions");
  command
      .add_option("--nodes", request->shape.nodes, "Nodes in each region (default: 3) or site (default: 1)")
      ->check(CLI::Range(uint32_t{1}, kDevNodesMax));
  request->shape.placement.add_options(command);
  command.callback([&globals, request, name, action] {
    const auto text = action(*request);
    if (text) std::cout << *text;
    globals.exit_status = text ? 0 : report(name, text.error());
  });
  return *request;
}

}  // namespace

void register_deploy(CLI::App& app, Globals& globals) {
  CLI::App* init_command =
      app.get_subcommand("topology")
          ->add_subcommand("init", "Create the topology file and the secrets of a new cluster in one folder");
  DeployRequest& plain = add_deploy_options(*init_command, "topology init", init_cluster_folder, globals);
  init_command->add_option(
      "--address", plain.address,
      "Host name of each node; {node} and {region} stand for their names (default: {node})");

  CLI::App* command = app.add_subcommand(
      "kubernetes",
      "Create or update the topology file, the secrets and the Kubernetes manifests of a cluster");
  DeployRequest& request = add_deploy_options(*command, "kubernetes", update_kubernetes_folder, globals);
  for (const KubernetesOption& option : kKubernetesOptions)
    command->add_option(
        std::string("--") + option.name, request.kubernetes.*option.value,
        option.help + (*option.usual != '\0' ? std::string(" (default: ") + option.usual + ")" : ""));
  command
      ->add_option("--zones", request.zones,
                   "The zones that a region's pods take in turn, as a,b,c for all regions or as eu=a,b,c; "
                   "may be repeated")
      ->allow_extra_args(false);
  command->add_flag(
      "--recreate", request.recreate,
      "Accept another --storage or --storage-class, for which the StatefulSets are created again");
  command->add_flag("--allow-unprotected", request.kubernetes.allows_unprotected,
                    "Let the pods serve without the users or the certificate that the cluster had");
  command
      ->add_flag("--applied", request.applied,
                 "The cluster has applied the pending change: make topology.next.toml the current file")
      ->excludes("--regions", "--stretched", "--nodes", "--zones");
}

}  // namespace atolldb::tools

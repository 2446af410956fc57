#include "tools/atoll/setup/node_service.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/file.h>
#include <sys/wait.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <filesystem>
#include <iostream>
#include <vector>

#include "tools/atoll/base/placement_choice.h"
#include "tools/atoll/base/ports_in_use.h"
#include "tools/atoll/base/table.h"
#include "tools/atoll/base/whole_file.h"
#include "tools/atoll/base/words.h"

namespace atolldb::tools {
namespace {

namespace fs = std::filesystem;

constexpr uint16_t kHighestOffset = 4000;

int run_program(std::vector<std::string> words) {
  std::vector<char*> argv;
  argv.reserve(words.size() + 1);
  for (std::string& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  pid_t child = 0;
  int status = 0;
  if (::posix_spawnp(&child, argv[0], nullptr, nullptr, argv.data(), environ) != 0) return -1;
  while (::waitpid(child, &status, 0) < 0 && errno == EINTR) {
  }
  return status;
}

}  // namespace

bool has_loopback_address(const topology::Node& node) {
  return node.resp.host.starts_with("127.") || node.resp.host == "::1" || node.resp.host == "localhost";
}

bool is_listening(const topology::Node& node) {
  const topology::Node* const alone = &node;
  return !ports_in_use({&alone, 1}).empty();
}

void NodeService::add_options(CLI::App& command) {
  command
      .add_option("--base-port", base_port,
                  "Port for Redis clients; the http, peer, client and ring ports are 1000, 2000, 3000 and "
                  "4000 higher")
      ->check(CLI::Range(1024, UINT16_MAX - kHighestOffset))
      ->capture_default_str();
  command.add_option("-t,--topology", topology, "Path of the topology file")->capture_default_str();
  command.add_option("--data", data, "Parent directory of the nodes' data directories")
      ->capture_default_str();
  CLI::Option* chain =
      command.add_option("--tls-certificate", certificate, "PEM file with this machine's TLS certificate");
  chain->needs(
      command.add_option("--tls-key", certificate_key, "PEM file with the certificate's private key")
          ->needs(chain));
}

void NodeService::use_stretched_defaults(const CLI::App& command) {
  if (command.count("--topology") == 0) topology = kStretchedInstance.topology_file();
  if (command.count("--data") == 0) data = kStretchedInstance.data();
  if (command.count("--base-port") == 0) base_port = kStretchedInstance.base_port;
}

region::Settings::Tls NodeService::tls(region::Settings::Tls usual) const {
  if (certificate.empty()) return usual;
  return {certificate, certificate_key, usual.oldest};
}

Result<Descriptor> NodeService::lock() const {
  if (std::error_code ignored; !fs::is_directory(data, ignored))
    return {
        Errc::refused,
        "there is no directory " + data +
            ": install atoll-server or the archive's systemd units first, or name another one with --data"};
  if (::access(data.c_str(), W_OK) != 0)
    return {Errc::refused, "cannot write to " + data + ": run this as root"};
  Descriptor folder(::open(data.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (folder.valid() && ::flock(folder.get(), LOCK_EX | LOCK_NB) != 0)
    std::cerr << "Waiting for another `atoll node` command on this machine\n";
  if (!folder.valid() || ::flock(folder.get(), LOCK_EX) != 0) return {Errc::io, "cannot lock " + data};
  return folder;
}

Status NodeService::check_ports(const topology::Node& node) const {
  const topology::Node* const alone = &node;
  if (const std::string taken = ports_in_use({&alone, 1}); !taken.empty())
    return {Errc::refused, "another process holds port " + taken +
                               "; stop that process, or choose other ports with --base-port"};
  if (is_own_address(node.resp.host) || read_whole(files().settings()).find("listen") != std::string::npos)
    return ok();
  return {Errc::refused,
          "found the address " + node.resp.host +
              ", expected an address of this machine. Behind NAT, first set the listen addresses in "
              "atolld.toml"};
}

bool NodeService::has_unit() const {
  return topology == instance().topology_file() && data == instance().data() &&
         fs::exists("/run/systemd/system");
}

std::string NodeService::daemon_command() const {
  std::error_code ignored;
  const std::string settings = files().settings();
  return "atolld --topology " + shell_word(topology) + " --node " + name + " --data " +
         shell_word(files().data) +
         (fs::exists(settings, ignored) ? " --config " + shell_word(settings) : "");
}

Status NodeService::start() const {
  if (!has_unit()) {
    std::cout << "To start it:\n  " << daemon_command() << "\n\n" << std::flush;
    return ok();
  }
  const std::string unit = instance().unit(name);
  std::cerr << "Starting " << unit << "\n";
  if (run_program({"systemctl", "enable", "--quiet", "--now", unit}) != 0) {
    run_program({"journalctl", "--unit", unit, "--lines", "5", "--output", "cat", "--no-pager"});
    return {Errc::refused,
            unit + " did not start. Fix the cause in the log lines above, and run this command again"};
  }
  std::cout << name << " is running, and will start when this machine boots.\n\n" << std::flush;
  return ok();
}

void NodeService::stop() const {
  if (has_unit()) run_program({"systemctl", "disable", "--quiet", "--now", instance().unit(name)});
}

void NodeService::print_url(const topology::Node& node) const {
  const auto settings = region::read_settings(files().settings());
  if (const auto cluster = topology::load(topology))
    std::cout << advice_on_databases(cluster->placement, node.resp.text(),
                                     settings && !settings->tls.certificate.empty());
}

void NodeService::print_ports(const topology::Node& node) const {
  const auto settings = region::read_settings(files().settings());
  const bool has_users = settings && (settings->cluster_users || !settings->access_file.empty());
  const bool has_tls = settings && !settings->tls.certificate.empty();
  const std::string redis =
      std::string("redis-cli") + (has_tls ? " --tls" : "") + (has_users ? " --user USER --askpass" : "");
  const std::string site = (has_tls ? "https://" : "http://") + node.http.text();
  Table table({{"FOR"}, {"ADDRESS"}, {"TRY"}});
  table.add(
      {"Redis clients", node.resp.text(),
       redis + " -h " + node.resp.host + " -p " + std::to_string(node.resp.port) + " set greeting hello"});
  if (const auto at = announced_cluster_port(files().settings(), node))
    table.add(
        {"cluster clients", at->text(), redis + " -c -h " + at->host + " -p " + std::to_string(at->port)});
  if (const auto at = announced_sentinel_port(files().settings(), node))
    table.add({"Sentinel clients", at->text(),
               redis + " -h " + at->host + " -p " + std::to_string(at->port) + " role"});
  table.add(
      {"HTTP clients", node.http.text(), (has_users ? "curl -u USER " : "curl ") + site + "/v1/kv/greeting"});
  table.add({"web console", node.http.text(), site + "/console"});
  table.add({"atoll, C++ clients", node.client.text(),
             "atoll status" + (topology == kUsualInstance.topology_file() ? "" : " -t " + topology)});
  table.add({"other nodes", node.peer.text() + ", " + std::to_string(node.ring.port)});
  table.print(std::cout);
  print_url(node);
  if (has_loopback_address(node) || has_users) return;
  std::cout
      << "Anyone who can reach these ports has full access until you add users: see atoll access --help\n";
}

}  // namespace atolldb::tools

// Reads the daemon's settings, keys, users and certificates, and opens its store.

#include <cstdlib>
#include <filesystem>
#include <utility>

#include "crdt/types/strings/plain_set.h"
#include "region/io/config/kept_users.h"
#include "region/io/config/local_path.h"
#include "region/io/config/mixed_up_nodes.h"
#include "region/io/config/node_key.h"
#include "region/io/daemon_state.h"
#include "region/io/log/log_line.h"
#include "region/io/os/clock.h"
#include "topology/joining/invitations.h"
#include "wan/io/curve_keys.h"

namespace atolldb::region {
Refusal find_settings(const DaemonOptions& options, Daemon& daemon) {
  if (options.settings_file.empty()) return std::nullopt;
  auto settings = read_settings(options.settings_file);
  if (!settings) return {{ExitCode::usage, settings.error().message}};
  for (const auto& [name, path] : {std::pair{"file under [access]", settings->access_file},
                                   std::pair{"certificate under [tls]", settings->tls.certificate},
                                   std::pair{"key under [tls]", settings->tls.key}})
    if (const Status local = check_node_path(path); !local)
      return {{ExitCode::usage, options.settings_file + ": " + name + ": " + local.error().message}};
  daemon.settings = std::move(*settings);
  return std::nullopt;
}

std::string key_path(const DaemonOptions& options) {
  return options.secret_key_file.empty() ? options.data_directory + "/node.key" : options.secret_key_file;
}

std::string secret_key_of(const DaemonOptions& options) {
  auto key = read_node_key(key_path(options));
  return key ? std::move(key->secret_key) : std::string();
}

Refusal read_key(const DaemonOptions& options, EventLog& log, Daemon& daemon) {
  const std::string path = key_path(options);
  auto key = read_node_key(path);
  if (!key) return {{ExitCode::usage, key.error().message}};
  const auto public_key = wan::public_key_of(key->secret_key);
  if (!public_key) return {{ExitCode::usage, path + ": " + public_key.error().message}};
  if (*public_key != daemon.self->public_key)
    return {{ExitCode::usage, path + ": the secret key belongs to public key " + *public_key +
                                  ", but the topology gives " + daemon.self->name + " " +
                                  daemon.self->public_key + owner_hint(daemon.topology, *public_key)}};
  if (key->readable_by_others)
    log.write(LogLevel::warn, "secret key is readable by others node=" + daemon.self->name +
                                  log_field("file", path) + " remedy=\"chmod 600\"");
  daemon.secret_key = std::move(key->secret_key);
  return std::nullopt;
}

Refusal read_token_key(const DaemonOptions& options, EventLog& log, Daemon& daemon) {
  const std::string beside = std::filesystem::path(options.topology_file).replace_filename("token.key");
  const std::string& path = options.token_key_file.empty() ? beside : options.token_key_file;
  const auto secret = read_token_secret(path);
  if (!secret) return {{ExitCode::usage, secret.error().message}};
  if (secret->secret.empty() && !options.token_key_file.empty())
    return {
        {ExitCode::usage, "found no file " + path + ", expected the token secret that --token-key names"}};
  if (secret->readable_by_others)
    log.write(LogLevel::warn, "token secret is readable by others node=" + daemon.self->name +
                                  log_field("file", path) + " remedy=\"chmod 600\"");
  daemon.token_secret = secret->secret;
  daemon.tokens = std::make_unique<TokenKey>(daemon.topology, secret->secret);
  if (!daemon.tokens->has_secret())
    log.write(
        LogLevel::warn,
        "no token secret: session tokens are safe from damage, and not from clients that forge them node=" +
            daemon.self->name + log_field("file", path) + " remedy=\"give all nodes the same token.key\"");
  return std::nullopt;
}

Refusal read_certificate_files(EventLog& log, Daemon& daemon) {
  const Settings::Tls& tls = daemon.settings.tls;
  if (tls.certificate.empty()) return std::nullopt;
  auto files =
      TlsFiles::open(tls.certificate, tls.key, tls.oldest, {daemon.self->name, daemon.self->resp.host}, log);
  if (!files) return {{ExitCode::usage, files.error().message}};
  daemon.tls = std::move(*files);
  return std::nullopt;
}

void admit_roots(Daemon& daemon) {
  std::vector<User> roots;
  roots.reserve(daemon.topology.nodes.size());
  for (const topology::Node& node : daemon.topology.nodes) {
    roots.push_back(root_of_node(node.name, node.public_key));
    // The writer of the cluster's backup authenticates with its node's key.
    if (daemon.takes_backups) roots.back().read = {{.text = {}, .all_that_begin_so = true}};
  }
  std::vector<JoiningRoot> joining;
  // A machine that has claimed an invitation adds its own node to the topology (rule 62).
  for (const topology::Invitation& invitation : claimed_invitations(daemon.revision, system_now().wall_ms)) {
    // The rights outlast the token briefly, so that a change which has just begun is not cut off.
    constexpr int64_t kGraceS = 10;
    joining.push_back({root_of_node(invitation.name, invitation.node_key),
                       static_cast<int64_t>(invitation.expires_ms / 1000) + kGraceS, invitation.inviter});
  }
  daemon.access->set_roots(std::move(roots), std::move(joining));
}

Refusal read_users(const DaemonOptions& options, EventLog& log, Daemon& daemon) {
  if (const Status taken = take_first_users(options.data_directory); !taken)
    return {{ExitCode::data_directory, taken.error().message}};
  auto kept = kept_users(options.data_directory);
  if (!kept) return {{ExitCode::data_directory, kept.error().message}};
  daemon.kept_users = std::move(*kept);
  const auto pin_file = [&options](const std::string& digest) {
    return pin_users_file(options.data_directory, digest);
  };
  const std::string &file = daemon.settings.access_file, &cluster = daemon.topology.digest;
  const bool is_outdated = !file.empty() && !daemon.kept_users.is_founded() && is_adopted(file, cluster);
  if (is_outdated)
    log.write(LogLevel::warn,
              "the users file is ignored, because the cluster has adopted it node=" + daemon.self->name +
                  log_field("remedy",
                            "wait until the node gets the users from a peer; if all nodes have lost them, "
                            "restore them, or delete " +
                                file + kAdoptionSuffix + " and restart the node"));
  if (!file.empty() && !is_outdated && !daemon.kept_users.is_founded() && daemon.topology.nodes.size() > 1) {
    if (const Status marked = mark_file_as_unconfirmed(options.data_directory); !marked)
      return {{ExitCode::data_directory, marked.error().message}};
    daemon.is_users_file_unconfirmed = is_file_unconfirmed(options.data_directory);
  }
  if (daemon.is_users_file_unconfirmed)
    log.write(LogLevel::info, "the users file counts once another node answers node=" + daemon.self->name);
  auto access = AccessSource::open(
      {is_outdated ? "" : file, daemon.settings.cluster_users || is_outdated, &daemon.kept_users, pin_file,
       [file, cluster] { return note_adoption(file, cluster); }, daemon.is_users_file_unconfirmed},
      daemon.self->name, log);
  if (!access) return {{ExitCode::usage, access.error().message}};
  daemon.access = std::move(*access);
  admit_roots(daemon);
  if (daemon.access->source() == UsersSource::none)
    log.write(LogLevel::warn,
              "everybody who reaches this node may read and change everything node=" + daemon.self->name +
                  " remedy=\"`atoll access init --cluster` creates users\"");
  return std::nullopt;
}

Refusal open_store(const DaemonOptions& options, Daemon& daemon) {
  storage::DiskStoreOptions store;
  store.directory = options.data_directory;
  store.cluster = daemon.topology.digest;
  store.node = daemon.self->number;
  store.durability = daemon.topology.durability == topology::Durability::periodic
                         ? storage::Durability::periodic
                         : storage::Durability::strict;
  store.memtable_bytes = daemon.topology.memtable_bytes;
  store.summarize = crdt::strings::summarize_row;
  store.staggers_checkpoints = true;
  store.defers_reserve = std::getenv("ATOLL_DEV_NODE") != nullptr;  // `atoll dev` sets this variable.
  // Unreachable nodes and regions catch up from the log, so it is as large as the replication backlog.
  store.log_bytes_max = daemon.topology.outbox_bytes_max;
  store.log_follows_disk = daemon.topology.outbox_bytes_max == topology::kOutboxBytesByDisk;
  auto opened = storage::DiskStore::open(store);
  if (!opened) return {{ExitCode::data_directory, opened.error().message}};
  daemon.store = std::move(*opened);
  hold_room_for_topology(options.data_directory);
  daemon.disk_room = std::make_unique<DiskRoom>(options.data_directory);
  return std::nullopt;
}

}  // namespace atolldb::region

// Finds the topology with which the daemon starts, and stores and adopts later topologies.

#include <algorithm>

#include "region/io/config/mixed_up_nodes.h"
#include "region/io/config/start_file.h"
#include "region/io/daemon_state.h"
#include "region/io/log/log_line.h"
#include "region/io/os/clock.h"
#include "region/request/request_revision.h"

namespace atolldb::region {
namespace {

constexpr Duration kLatestWithin = Duration::seconds(3);
constexpr Duration kOthersAnswerWithin = Duration::millis(200);  // Local peers need much less time.

// Refuses to start if the stored topology says that this node has left the cluster.
Refusal find_departure(const topology::Node* self, const std::optional<KeptTopology>& kept,
                       const topology::Topology& file) {
  if (self == nullptr || !kept || kept->revision.file.digest != file.digest) return std::nullopt;
  if (!kept->revision.has_left(self->number)) return std::nullopt;
  return {{ExitCode::left, why_it_ends(kept->revision)}};
}

// With such a file and an empty disk, the node would run as a new cluster, and no peer could correct it.
bool hides_all_peers(const std::string& path, const topology::Revision& now) {
  if (now.number == 0 || now.file.nodes.size() < 2) return false;
  const auto file = topology::load(path);
  return file && file->nodes.size() == 1;
}

}  // namespace

Refusal find_self(const DaemonOptions& options, Daemon& daemon) {
  auto topology = topology::load(options.topology_file);
  if (!topology) return {{ExitCode::usage, topology.error().message}};
  const uint64_t hash = topology->file_hash();
  if (topology->nodes.size() == 1)
    daemon.start_file = std::make_unique<StartFileWatch>(options.topology_file);
  auto kept = kept_topology(options.data_directory);
  if (!kept) return {{ExitCode::data_directory, kept.error().message}};
  if (auto left = find_departure(topology->find(options.node), *kept, *topology)) return left;
  auto revision = choose_revision(*kept, std::move(*topology), options.topology_file);
  if (!revision) return {{ExitCode::data_directory, revision.error().message}};
  if (*kept) daemon.kept = std::move(**kept);
  daemon.kept.revision = std::move(*revision);
  note_followed(daemon.kept, hash);
  daemon.revision = daemon.kept.revision;
  daemon.topology = daemon.revision.with_leaving();
  const topology::Node* self = daemon.topology.find(options.node);
  if (self == nullptr)
    return {{ExitCode::usage, no_such_node(daemon.topology, options.topology_file, options.node)}};
  daemon.self = *self;
  return std::nullopt;
}

void refresh_own_file(const DaemonOptions& options, EventLog& log, const Daemon& daemon) {
  if (options.refreshed_file.empty() || is_redacted(daemon.kept.revision)) return;
  // The operators of a cluster that has invited no node distribute its files themselves.
  const topology::Revision& now = daemon.kept.revision;
  if (now.invitations.empty() && !hides_all_peers(options.refreshed_file, now)) return;
  const auto refreshed = refresh_start_file(options.refreshed_file, options.node, daemon.kept);
  if (daemon.start_file) daemon.start_file->read();
  if (refreshed) return;
  log.write(LogLevel::warn, "the node cannot update its topology file node=" + daemon.self->name +
                                log_field("reason", refreshed.error().message) +
                                " remedy=\"replace the file with the output of `atoll topology show`; with "
                                "an empty disk, the node would take the old file for its whole cluster\"");
}

Status keep_file(const DaemonOptions& options, EventLog& log, Daemon& daemon,
                 const topology::Revision& revision) {
  KeptTopology next = daemon.kept;
  next.revision = revision;
  note_followed(next, revision.target().file_hash());
  note_followed(next, revision.file.file_hash());
  Status kept = keep_topology(options.data_directory, next);
  if (kept) daemon.kept = std::move(next);
  const bool full = !kept && kept.error().code == Errc::full;
  if (full && !std::exchange(daemon.lacks_file, true))
    log.write(LogLevel::error,
              "the topology file of the others cannot be kept node=" + daemon.self->name +
                  log_field("reason", kept.error().message) +
                  " remedy=\"free some disk space; until then, the node uses its own topology file\"");
  if (!kept) return kept;
  daemon.lacks_file = false;
  refresh_own_file(options, log, daemon);
  return kept;
}

void adopt(EventLog& log, Daemon& daemon, const topology::Revision& revision) {
  if (revision.has_left(daemon.self->number)) return;  // A removed node keeps its links until it exits.
  daemon.revision = revision;
  daemon.topology = revision.with_leaving();
  daemon.inquiry->adopt(revision);
  admit_roots(daemon);
  daemon.client_keys->set_access(daemon.access->latest());
  daemon.tokens->adopt(daemon.topology);
  daemon.transport->adopt(system_now().monotonic, daemon.topology);
  daemon.client_keys->set_nodes(daemon.topology, revision.left_identities);
  daemon.ring->adopt(daemon.topology, *daemon.self, daemon.secret_key);
  daemon.http->adopt(revision);
  daemon.resp->adopt(daemon.topology.region(daemon.self->region));
  const topology::Node* self = daemon.topology.find(daemon.self->number);
  for (const auto address : {&topology::Node::resp, &topology::Node::http, &topology::Node::peer,
                             &topology::Node::client, &topology::Node::ring})
    if ((self->*address).text() != ((*daemon.self).*address).text() ||
        self->public_key != daemon.self->public_key) {
      log.write(LogLevel::warn,
                "the topology file gives this node other addresses or another key: start it anew, "
                "where it is to be from now on node=" +
                    daemon.self->name);
      break;
    }
}

void begin_inquiry(const DaemonOptions& options, Daemon& daemon) {
  // Each peer needs up to two DEALERs and both ends of their monitors. The rest is headroom.
  const int sockets = std::max<int>(1024, static_cast<int>(7 * daemon.topology.nodes.size() + 64));
  daemon.context.emplace(1, sockets);
  const bool awaits_file = options.joins && daemon.kept.revision.number == 0;
  daemon.inquiry = std::make_unique<FileInquiry>(*daemon.context, daemon.topology, daemon.self->number,
                                                 daemon.secret_key, awaits_file);
  daemon.inquiry->adopt(daemon.kept.revision);
  daemon.inquiry->ask_some(system_now().monotonic);
}

Refusal ask_others(const DaemonOptions& options, Daemon& daemon) {
  const auto left = daemon.inquiry->wait(kOthersAnswerWithin);
  if (!left) return std::nullopt;
  daemon.kept.revision = *left;
  // On a full disk, the next start asks again.
  const Status kept = keep_topology(options.data_directory, daemon.kept);
  if (!kept && kept.error().code != Errc::full) return {{ExitCode::data_directory, kept.error().message}};
  return {{ExitCode::left, why_it_ends(*left)}};
}

bool has_missed_changes(const DaemonOptions& options, EventLog& log) {
  const auto file = topology::load(options.topology_file);
  auto kept = kept_topology(options.data_directory);
  if (!file || !kept) return false;
  const topology::Node* const self = file->find(options.node);
  if (self == nullptr) return false;
  auto latest = ask_for_latest(*file, self->number, secret_key_of(options), kLatestWithin);
  if (!latest || latest->number <= (*kept ? (*kept)->revision.number : 0)) return false;
  const uint64_t hash = file->file_hash();
  if (hash != latest->file.file_hash() && hash != latest->target().file_hash() &&
      (!latest->moves() || hash != latest->other.file_hash()))
    return false;
  KeptTopology next = *kept ? std::move(**kept) : KeptTopology();
  next.revision = std::move(*latest);
  note_followed(next, hash);
  if (!keep_topology(options.data_directory, next)) return false;
  log.write(LogLevel::info, "the cluster has changed while this node was away node=" + options.node +
                                " number=" + std::to_string(next.revision.number));
  return true;
}

Refusal find_removal(const DaemonOptions& options) {
  const auto file = topology::load(options.topology_file);
  const auto kept = kept_topology(options.data_directory);
  if (!file || !kept || !*kept || file->find(options.node) != nullptr) return std::nullopt;
  const topology::Topology known = (*kept)->revision.with_leaving();
  const topology::Node* const self = known.find(options.node);
  if (self == nullptr) return std::nullopt;
  const auto latest = ask_for_latest(*file, self->number, secret_key_of(options), kLatestWithin);
  if (!latest || !latest->has_left(self->number)) return std::nullopt;
  return {{ExitCode::left, why_it_ends(*latest)}};
}

}  // namespace atolldb::region

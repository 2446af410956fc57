#include "tools/atoll/joining/join_files.h"

#include <filesystem>

#include "tools/atoll/base/whole_file.h"
#include "tools/atoll/setup/node_settings.h"
#include "topology/copies/stamped_file.h"
#include "topology/format.h"

namespace atolldb::tools {
namespace {

namespace fs = std::filesystem;

region::JoinUsers users_in(const region::Settings& settings) {
  if (settings.cluster_users) return region::JoinUsers::cluster;
  return settings.access_file.empty() ? region::JoinUsers::none : region::JoinUsers::file;
}

Status write_join_secrets(const NodeFiles& files, const region::JoinReply& reply) {
  if (Status written = write_for_node(files.token(), reply.secrets.token_secret + "\n", files); !written)
    return written;
  if (reply.secrets.users.empty()) return ok();
  if (reply.settings.users == region::JoinUsers::cluster)
    return write_first_users(files, reply.secrets.users);
  const auto settings = region::read_settings(files.settings());
  return settings ? write_for_node(settings->access_file, reply.secrets.users, files) : settings.error();
}

}  // namespace

Result<std::string> settings_for_join(const NodeService& service, const region::SharedSettings& shared) {
  const NodeFiles files = service.files();
  const auto theirs = region::parse_settings(shared.text, "the cluster's settings");
  if (!theirs) return {Errc::version, theirs.error().message + ". Install the version that the cluster runs"};
  std::string adapted;
  if (shared.users == region::JoinUsers::cluster) adapted = kClusterUsersSection;
  if (shared.users == region::JoinUsers::file) adapted = users_file_section(files.beside("access.toml"));
  if (!service.certificate.empty() || !theirs->tls.certificate.empty())
    adapted += tls_section(service.tls(theirs->tls));
  auto text = with_missing_sections(read_whole(files.settings()), adapted, files.settings());
  if (text) text = with_missing_sections(*text, shared.text, files.settings());
  if (!text) return text;
  const auto settings = check_settings(*text, files);
  if (!settings) return settings.error();
  if (users_in(*settings) == shared.users) return text;
  return {Errc::refused, "the section [access] in " + files.settings() +
                             " differs from the cluster's. Remove the section, and repeat this command"};
}

Status write_join_files(const NodeFiles& files, const std::string& settings, const region::JoinReply& reply,
                        const topology::Topology& with_node) {
  std::error_code ignored;
  if (Status written = write_settings(settings, files); !written) return written;
  if (Status written = write_join_secrets(files, reply); !written) return written;
  // The node of an interrupted join may be running with the earlier file.
  Status listed = fs::exists(files.joining(), ignored)
                      ? give_to_node(files.joining(), files)
                      : write_for_node(files.joining(), topology::format(with_node), files);
  if (!listed || fs::exists(files.topology, ignored)) return listed;
  return replace_file(files.topology, format_stamped(reply.revision, reply.revision.file), 0644);
}

Status finish_join_files(const NodeFiles& files, const topology::Revision& agreed) {
  if (Status written = replace_file(files.topology, format_stamped(agreed, agreed.target()), 0644); !written)
    return written;
  std::error_code error;
  fs::remove(files.joining(), error);
  return error ? Status(Errc::io, "cannot remove " + files.joining() + ": " + error.message()) : ok();
}

bool has_been_member(const NodeFiles& files) {
  std::error_code ignored;
  // A joining node takes no data before it has stored an agreed revision.
  return fs::exists(files.data + (fs::exists(files.joining(), ignored) ? "/topology" : "/identity"), ignored);
}

Status clear_unfinished_join(const NodeFiles& files) {
  if (has_been_member(files))
    return {Errc::refused, "the node has just become a member: repeat this command with its first options"};
  std::error_code error;
  for (const fs::directory_entry& entry : fs::directory_iterator(files.data, error))
    if (!error && entry.path() != files.key() && entry.path() != files.joining())
      fs::remove_all(entry.path(), error);
  if (!error) fs::remove(files.joining(), error);
  return error ? Status(Errc::io, "cannot empty " + files.data + ": " + error.message()) : ok();
}

}  // namespace atolldb::tools

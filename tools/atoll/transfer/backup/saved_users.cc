#include "tools/atoll/transfer/backup/saved_users.h"

#include <algorithm>

#include "region/request/refusals.h"
#include "region/users/user_set.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/files/folder.h"

namespace atolldb::tools::backup {
namespace {

Result<region::UserSet> export_users(const Cluster& cluster) {
  const region::Response response =
      cluster.client().call({.op = region::Op::export_users, .deadline_ms = cluster.retry_limit_ms()});
  if (response.outcome == region::Outcome::done) return region::UserSet::decode(response.value);
  if (region::is_unknown_operation(response))
    return {Errc::version, "--users: the nodes are too old to keep users; back up their users file instead"};
  if (response.code != Errc::forbidden) return {response.code, "--users: " + response.message};
  return {response.code, "--users needs a permission of its own: atoll access add NAME --may backup-users"};
}

// The newest copy knows the most revocations, which matters if the cluster has lost its disks. The envelope
// has no users if no backup has any.
Result<Envelope> newest_with_users(const Arguments& arguments) {
  const auto folder = Folder::read(arguments.path);
  if (!folder) return folder.error();
  if (Status whole = folder->check_newest(); !whole) return whole.error();
  for (size_t index = folder->entries().size(); index-- > 0;) {
    auto file = BackupFile::open(folder->entries()[index].path);
    if (Status opened = file ? file->unlock(arguments.secret_keys) : file.error(); !opened)
      return opened.error();
    if (!file->envelope().header.users.empty()) return file->envelope();
  }
  return Envelope();
}

bool admits_unauthenticated(const region::AccessRules& rules) {
  return std::ranges::any_of(rules.users, [](const region::User& user) {
    return !user.disabled && std::ranges::count(user.secrets, region::kNoSecret) > 0;
  });
}

void warn_of_merge(const Arguments& arguments, const region::AccessRules& saved,
                   const region::AccessRules& before, const region::AccessRules& after) {
  for (const region::User& user : saved.users)
    if (std::ranges::count(after.users, user.name, &region::User::name) == 0)
      arguments.warn("the user " + printable(user.name) +
                     " was removed, and a restore undoes no revocation; `atoll access add` creates users");
  if (admits_unauthenticated(after) && !admits_unauthenticated(before))
    arguments.warn("the saved users admit unauthenticated clients; `atoll access remove default` ends that");
  if (after.far_plain && !saved.far_plain)
    arguments.warn(
        "unlike the saved users, the cluster allows unencrypted connections, and a restore does not "
        "change that; `atoll access plain local` does");
}

}  // namespace

Result<Bytes> users_for_header(const Arguments& arguments, const Cluster& cluster) {
  if (!arguments.with_users) return Bytes();
  const auto users = export_users(cluster);
  if (!users) return users.error();
  if (users->is_founded()) return users->encode();
  return {Errc::refused, "--users: the cluster does not keep its users; see `atoll access adopt --help`"};
}

Result<UsersRestore> UsersRestore::plan(const Arguments& arguments, const Cluster& cluster,
                                        const BackupFile& chosen) {
  const Result<Envelope> source =
      is_folder(arguments.path) ? newest_with_users(arguments) : chosen.envelope();
  if (!source)
    return {source.error().code, source.error().message + "; to restore older users, name one backup file"};
  if (source->header.users.empty())
    return {Errc::not_found,
            "found no users in " + arguments.path + ", expected a backup taken with --users"};
  const auto saved = region::UserSet::decode(source->header.users);
  const auto present = saved ? ClusterUsers::read(cluster.client()) : saved.error();
  if (!present) return present.error();
  if (present->source() == region::UsersSource::file)
    return {Errc::refused,
            "the nodes take their users from a file, which the restored users would replace: "
            "run `atoll access adopt` first"};
  auto merged = present->check_kept() ? export_users(cluster) : region::UserSet();
  if (!merged) return merged.error();
  const region::AccessRules before = merged->rules();
  const std::string time = time_of(source->header.began_ms);
  if (!merged->version().covers(saved->version()))
    arguments.warn("the saved users are new to this cluster, which cannot know what was revoked after " +
                   time + "; repeat those revocations");
  merged->merge(*saved);
  region::AccessRules after = merged->rules();
  if (present->check_kept()) after.far_plain = before.far_plain;  // The nodes keep this setting in a merge.
  warn_of_merge(arguments, saved->rules(), before, after);
  UsersRestore restore(*present, source->header.users);
  if (!are_same_users(before, after)) restore.change_ = describe_user_change(change_between(before, after));
  if (!arguments.json)
    std::cout << "plan for the users of " << time << ": "
              << (restore.changes_users() ? printable(restore.change_) : "nothing changes") << std::endl;
  return restore;
}

Status UsersRestore::run(const Arguments& arguments, const Cluster& cluster) const {
  const auto spread = present_.merge(saved_);
  if (!spread) return {spread.error().code, "the users were not restored: " + spread.error().message};
  const std::string text = "users: " + spread->text(cluster.topology());
  if (spread->doubt) return {Errc::unavailable, text};
  (arguments.json ? std::cerr : std::cout) << text << std::endl;
  return ok();
}

}  // namespace atolldb::tools::backup

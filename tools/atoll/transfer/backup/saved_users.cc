#include "tools/atoll/transfer/backup/saved_users.h"

#include <algorithm>
#include <utility>

#include "region/request/refusals.h"
#include "region/services/users/user_set.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/transfer/files/folder.h"
#include "tools/atoll/transfer/files/page_file.h"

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

struct UsersCopy {
  region::UserSet set;
  uint64_t time_ms = 0;
};

Result<uint64_t> time_of_last_mark(const std::string& path) {
  auto reader = PageReader::open(path);
  if (!reader) return reader.error();
  uint64_t time_ms = 0;
  const Status walked = reader->walk([&time_ms](const PageBlock& block) {
    time_ms = std::max(time_ms, block.time_ms);
    return ok();
  });
  if (!walked) return walked.error();
  return time_ms;
}

// Merges the last users of the newest page file that has any, unless that file is older than the copy.
Status add_followed_users(const Arguments& arguments, UsersCopy& copy) {
  const auto paths = page_files_in(arguments.path);
  if (!paths) return paths.error();
  Bytes latest;
  const auto take = [&](const PageRecord& record) {
    if (!record.mark.users.empty()) latest = record.mark.users;
    copy.time_ms = std::max(copy.time_ms, record.mark.users_ms);
    return ok();
  };
  for (auto path = paths->rbegin(); path != paths->rend() && latest.empty(); ++path) {
    const auto marked_ms = time_of_last_mark(*path);
    if (!marked_ms) return marked_ms.error();
    if (*marked_ms == 0) continue;
    if (*marked_ms < copy.time_ms) break;
    auto reader = PageReader::open(*path, &arguments.secret_keys);
    if (Status read = reader ? reader->read_all(take) : reader.error(); !read) return read;
  }
  if (latest.empty()) return ok();
  const auto followed = region::UserSet::decode(latest);
  if (!followed) return followed.error();
  copy.set.merge(*followed);
  return ok();
}

Result<UsersCopy> find_saved_users(const Arguments& arguments, const BackupFile& chosen) {
  const auto unreadable = [](const Error& error) {
    return Error{error.code, error.message + "; to restore older users, name one backup file"};
  };
  const Result<Envelope> source =
      is_folder(arguments.path) ? newest_with_users(arguments) : chosen.envelope();
  if (!source) return unreadable(source.error());
  if (source->header.users.empty())
    return {Errc::not_found,
            "found no users in " + arguments.path + ", expected a backup taken with --users"};
  auto set = region::UserSet::decode(source->header.users);
  if (!set) return set.error();
  UsersCopy copy{std::move(*set), source->header.began_ms};
  if (const Status added = add_followed_users(arguments, copy); !added) return unreadable(added.error());
  return copy;
}

const region::User* user_named(const region::AccessRules& rules, const std::string& name) {
  const auto found = std::ranges::lower_bound(rules.users, name, {}, &region::User::name);
  return found != rules.users.end() && found->name == name ? &*found : nullptr;
}

// Returns the users and grants of which `saved` has never known. A set with the version of `saved` and
// without entries removes all others in a merge.
region::AccessRules unknown_to(region::UserSet saved, region::UserSet present, uint64_t actor) {
  saved.apply(change_between(saved.rules(), {}), actor);
  saved.prune(region::UsersVersion(saved.version()), actor, 0);
  present.merge(saved);
  return present.rules();
}

// The two clusters may each have created a user of the same name. Returns those of the cluster's users that
// the merge would hit with the removal of a namesake, or with a namesake's loss of administrative rights.
std::vector<region::User> endangered_namesakes(const region::UserSet& saved, const region::UserSet& present,
                                               const region::AccessRules& after, uint64_t actor) {
  region::AccessRules own = unknown_to(saved, present, actor), marked = own;
  // Only the removal of a name can revoke a grant that nobody has ever had.
  const region::KeyPattern unique{hex_word(actor)};
  for (region::User& user : marked.users) user.read = {unique};
  region::UserSet probe = region::UserSet::founded(marked, actor);
  probe.merge(saved);
  const region::AccessRules probed = probe.rules(), theirs = saved.rules();
  std::erase_if(own.users, [&](const region::User& user) {
    const region::User *merged = user_named(after, user.name), *namesake = user_named(theirs, user.name),
                       *survivor = user_named(probed, user.name);
    if (merged == nullptr) return false;
    if (namesake != nullptr &&
        std::ranges::find_first_of(user.secrets, namesake->secrets) != user.secrets.end())
      return true;
    if (survivor == nullptr || std::ranges::count(survivor->read, unique) == 0)
      return region::change_between({{user}}, {{*merged}}).removed.empty();
    return !user.manages_users || user.disabled ||
           (!merged->disabled && merged->manages_users && (merged->operate || !user.operate));
  });
  return own.users;
}

// Returns what the cluster has to merge: the saved users, with new grants for the endangered users.
Result<region::UserSet> sparing_namesakes(const Arguments& arguments, const region::UserSet& saved,
                                          const region::UserSet& present) {
  uint64_t actor = 0;
  if (Status filled = fill_random(&actor, sizeof actor); !filled) return filled.error();
  region::UserSet merged = present;
  merged.merge(saved);
  const region::AccessRules after = merged.rules();
  const region::AccessRules spared{endangered_namesakes(saved, present, after, actor)};
  if (spared.users.empty()) return saved;
  region::AccessRules hit;
  for (const region::User& user : spared.users) {
    arguments.warn("this cluster's user " + printable(user.name) +
                   " stays as it is, although the backup has removed or demoted another user of that name");
    if (const region::User* found = user_named(after, user.name)) hit.users.push_back(*found);
  }
  merged.apply(change_between(hit, spared), actor);
  return merged;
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
  const auto copy = find_saved_users(arguments, chosen);
  const auto present = copy ? ClusterUsers::read(cluster.client()) : copy.error();
  if (!present) return present.error();
  if (present->source() == region::UsersSource::file)
    return {Errc::refused,
            "the nodes take their users from a file, which the restored users would replace: "
            "run `atoll access adopt` first"};
  auto merged = present->check_kept() ? export_users(cluster) : region::UserSet();
  if (!merged) return merged.error();
  const region::AccessRules before = merged->rules();
  const std::string time = time_of(copy->time_ms);
  if (!merged->version().covers(copy->set.version()))
    arguments.warn("the saved users are new to this cluster, which cannot know what was revoked after " +
                   time + "; repeat those revocations");
  if (chosen.envelope().header.cluster_id != cluster.topology().digest)
    arguments.warn(
        "saved passwords and key files work in this cluster, but credentials name the old cluster; "
        "`atoll access add NAME --credential` prints a new credential");
  const auto saved = sparing_namesakes(arguments, copy->set, *merged);
  if (!saved) return saved.error();
  merged->merge(*saved);
  region::AccessRules after = merged->rules();
  if (present->check_kept()) after.far_plain = before.far_plain;  // The nodes keep this setting in a merge.
  warn_of_merge(arguments, copy->set.rules(), before, after);
  UsersRestore restore(*present, saved->encode());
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

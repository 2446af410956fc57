#include "tools/atoll/access/access_target.h"

#include <algorithm>
#include <filesystem>
#include <iostream>
#include <set>

#include "region/services/users/user_set.h"
#include "tools/atoll/access/access_edit.h"
#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/base/output.h"
#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/connect/topology_in_use.h"

namespace atolldb::tools {
namespace {

// Editing a file needs no cluster, so it must not wait long for one.
constexpr uint32_t kStaleFileProbeMs = 1'000;

bool is_present_path(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::exists(std::filesystem::symlink_status(path, ignored)) ||
         ignored == std::errc::permission_denied;
}

bool share_a_secret(const region::AccessRules& a, const region::AccessRules& b) {
  std::set<std::string> secrets;
  for (const region::User& user : a.users) secrets.insert(user.secrets.begin(), user.secrets.end());
  secrets.erase(region::kNoSecret);
  return std::ranges::any_of(b.users, [&](const region::User& user) {
    return std::ranges::any_of(user.secrets, [&](const std::string& one) { return secrets.contains(one); });
  });
}

// What a cluster has told about its users. The administrator of a users file may see only the source.
struct UsersProbe {
  std::string source;
  std::optional<region::AccessRules> rules = {};
};

UsersProbe probe_users(const AccessOptions& options, KnownCluster known) {
  const std::string key = options.beside_file("ops.key");
  if (known.key().file.empty() && is_present_path(key)) known = {known.topology(), {key}};
  const auto client = known.open_client({.any_region = true, .wait_for_nodes = false});
  if (!client) return {};
  const region::Response users = (*client)->call({.op = region::Op::users, .deadline_ms = kStaleFileProbeMs});
  if (auto rules = region::decode_users(users.value); rules && users.outcome == region::Outcome::done)
    return {region::users_source_name(static_cast<region::UsersSource>(users.number)), std::move(*rules)};
  if (raw(users.node) == 0) return {};
  const auto status = nlohmann::json::parse(
      (*client)->call({.op = region::Op::status, .deadline_ms = kStaleFileProbeMs}).value, nullptr, false);
  return {status.is_object() ? status.value("users_source", "file") : ""};
}

// A file that --file names passes if the cluster's users show that it belongs to another cluster.
Status check_file_in_use(const AccessOptions& options, const Globals& globals) {
  const auto text = read_access(options.file);
  if (!text || options.force) return ok();
  const auto stale = [&options](const std::string& cluster) {
    return Error{Errc::refused, cluster + " keeps its own users, and ignores " + options.file +
                                    ". To work on the cluster's users, pass --cluster" +
                                    (options.names_file ? " instead of the file" : ", or delete the file") +
                                    ". If the file is for another cluster, pass --force"};
  };
  if (text->find(kAdoptedMark) != std::string::npos) return stale("the cluster");
  const auto known = load_cluster(globals);
  const UsersProbe probe = known ? probe_users(options, *known) : UsersProbe();
  const bool has_context = !globals.context.empty() || (!known && known.error().code == Errc::refused);
  if (probe.source.empty() && has_context && !options.names_file)
    return {Errc::refused, "cannot tell whether the context's cluster uses " + options.file +
                               ": pass --cluster or --file " + options.file};
  if (probe.source != "cluster") return ok();
  const auto rules = region::parse_access(*text, options.file);
  if (!options.names_file || !probe.rules || (rules && share_a_secret(*rules, *probe.rules)))
    return stale("cluster " + known->topology().cluster);
  std::cerr << "Cluster " << known->topology().cluster << " keeps its own users, and ignores " << options.file
            << ".\n";
  return ok();
}

}  // namespace

Result<AccessTarget> AccessTarget::open(const AccessOptions& options, const Globals& globals) {
  const bool has_file = options.names_file || is_present_path(options.file);
  if (options.on_cluster) return open_cluster(options, globals);
  if (!has_file && (names_cluster(globals) || is_present_path(topology_path(globals)))) {
    // Scripts test for a users file with `list` or `check`, so these fail unless the cluster needs no file.
    auto target = open_cluster(options, globals);
    const Status kept = target ? target->cluster()->check_kept() : ok();
    if (!kept) return {kept.error().code, "found no " + options.file + " here, and " + kept.error().message};
    return target;
  }
  if (const Status in_use = check_file_in_use(options, globals); !in_use) {
    if (!options.only_reads) return in_use.error();
    std::cerr << "warning: " << in_use.error().message << "\n";
  }
  return AccessTarget(options, globals.json);
}

Result<AccessTarget> AccessTarget::open_cluster(const AccessOptions& options, const Globals& globals) {
  // Only a report on all nodes is worth the wait for the nodes that are down.
  auto known = options.only_reads ? load_cluster_in_use(globals) : load_cluster(globals);
  if (!known) return known.error();
  if (!options.only_reads) announce_cluster(*known);
  client::Options connection = options_for(options.whom);
  connection.any_region = options.whom.region.empty() && options.whom.node.empty();
  connection.attempt_timeout_ms = ClusterUsers::kAttemptMs;
  auto client = known->open_client(connection);
  if (!client) return client.error();
  auto users = ClusterUsers::read(**client);
  if (!users)
    return {users.error().code, "cluster " + known->topology().cluster + ": " + users.error().message};
  AccessTarget target(options, globals.json);
  target.known_ = std::move(*known);
  target.client_ = std::move(*client);
  target.users_ = std::make_unique<ClusterUsers>(std::move(*users));
  return target;
}

std::string AccessTarget::name() const { return users_ ? "cluster " + topology().cluster : options_->file; }

Status AccessTarget::edit(const std::function<Status(UserEdits&)>& change) {
  const auto edit_text = [&](const std::string& text,
                             const region::AccessRules& rules) -> Result<std::string> {
    UserEdits of_file(rules);
    if (Status changed = change(of_file); !changed) return changed.error();
    return text_with_users(text, options_->file, of_file.rules());
  };
  if (!users_) return edit_access(options_->file, edit_text);
  if (Status kept = users_->check_kept(); !kept) return kept;
  UserEdits edits(users_->rules());
  if (Status changed = change(edits); !changed) return changed;
  return note(users_->change_to(edits.rules()));
}

Status AccessTarget::found(const region::AccessRules& rules) {
  uint64_t actor = 0;
  if (Status filled = fill_random(&actor, sizeof actor); !filled) return filled;
  return note(users_->merge(region::UserSet::founded(rules, actor).encode()));
}

Status AccessTarget::note(const Result<UsersSpread>& spread) {
  if (!spread) return spread.error();
  spread_ = *spread;
  return ok();
}

int AccessTarget::finish(const std::string& text, nlohmann::ordered_json json,
                         const std::string& secret) const {
  if (users_) {
    json["confirmed"] = !spread_.doubt;
    json["lacking"] = spread_.lacking;
  }
  if (json_)
    std::cout << json_text_of_users(json) << "\n";
  else if (!secret.empty())
    std::cout << secret << "\n";
  else if (!text.empty() && !spread_.doubt)
    std::cout << text << "\n";
  if (const Status told = flush_output(); !told && !secret.empty())
    return report(options_->verb, {Errc::io, "the new secret is lost, remove it by `atoll access remove`: " +
                                                 told.error().message});
  if (users_)
    std::cerr << spread_.text(topology()) << "\n";
  else
    std::cerr << "Only the file has changed. Copy " << options_->file
              << " to each machine: the nodes reload the file within seconds, unless the cluster keeps its "
                 "own users.\n";
  return spread_.doubt ? kUnknownStatus : 0;
}

}  // namespace atolldb::tools

// `atoll access list` and `atoll access check`, and the warnings that all verbs share.

#include <ctime>
#include <iostream>

#include "crdt/base/printable.h"
#include "region/resp/commands/acl_rules.h"
#include "region/resp/dispatch/command_rules.h"
#include "tools/atoll/access/access_edit.h"
#include "tools/atoll/access/access_target.h"
#include "tools/atoll/base/run.h"
#include "tools/atoll/base/table.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

// Empty unless the secret is a certificate that needs the operator's attention.
std::string remark_on_certificate(const std::string& secret) {
  if (!secret.starts_with(region::kCertificateSecret)) return "";
  const int64_t expiry_s = region::expiry_of(secret);
  if (expiry_s == INT64_MAX)
    return "without an expiry time, so that the holder of its key can renew it for ever";
  return expiry_s <= std::time(nullptr) ? "that expired at " + region::utc_text(expiry_s) : "";
}

// `facts` are the other members of the JSON output.
void print_users(const region::AccessRules& rules, nlohmann::ordered_json facts, bool json) {
  std::vector<Table::Column> columns{{"user"}, {"write"}, {"read"}, {"may"}, {"secrets"}};
  const bool has_channels =
      std::ranges::any_of(rules.users, [](const region::User& one) { return one.channels.has_value(); });
  if (has_channels)
    for (const char* key : {"publish", "subscribe"}) columns.push_back({key});
  const bool has_limits =
      std::ranges::any_of(rules.users, [](const region::User& one) { return one.limits.any(); });
  if (has_limits) columns.push_back({"limits on each node"});
  const bool has_regions =
      std::ranges::any_of(rules.users, [](const region::User& one) { return one.regions > 1; });
  if (has_regions) columns.push_back({"regions"});
  const bool has_commands =
      std::ranges::any_of(rules.users, [](const region::User& one) { return !one.commands.empty(); });
  if (has_commands) columns.push_back({"commands"});
  const bool has_grants = std::ranges::any_of(
      rules.users, [](const region::User& one) { return !resp::granted_server_actions(one).empty(); });
  if (has_grants) columns.push_back({"node commands"});
  Table table(columns);
  nlohmann::ordered_json users = nlohmann::ordered_json::array();
  for (const region::User& user : rules.users) {
    std::vector<std::string> kinds;
    for (const std::string& secret : user.secrets) kinds.emplace_back(kind_of_secret(secret));
    const auto write = values_of(user, "write"), read = values_of(user, "read"), may = values_of(user, "may");
    users.push_back(
        {{"name", user.name}, {"write", write}, {"read", read}, {"may", may}, {"secrets", kinds}});
    for (const region::LimitInfo& info : region::kUserLimits)
      if (user.limits[info.limit] != 0) users.back()[info.key] = user.limits[info.limit];
    for (size_t i = 0; i < kinds.size() && kinds.size() > 1; ++i)
      kinds[i].insert(0, std::to_string(i + 1) + " ");  // as `remove --secret` counts
    if (user.disabled) users.back()["disabled"] = true;
    std::vector<std::string> cells{user.name + (user.disabled ? " (disabled)" : ""), list_of_names(write),
                                   list_of_names(read), list_of_names(may), list_of_names(kinds)};
    for (const char* key : {"publish", "subscribe"}) {
      if (user.channels) users.back()[key] = values_of(user, key);
      if (has_channels) cells.push_back(list_of_names(values_of(user, key)));
    }
    if (has_limits) cells.push_back(user.limits.any() ? text_of_limits(user.limits) : "-");
    if (user.regions > 1) users.back()["regions"] = user.regions;
    if (has_regions) cells.push_back(std::to_string(std::max<int>(1, user.regions)));
    if (has_commands) cells.push_back(resp::as_one_list(user.commands));
    if (!user.commands.empty()) users.back()["commands"] = cells.back();
    const std::vector<std::string> grants = resp::granted_server_actions(user);
    if (has_grants)
      cells.push_back(grants.size() == resp::kServerActions.size() ? "all" : list_of_names(grants));
    if (!grants.empty()) users.back()["node_commands"] = grants;
    table.add(std::move(cells));
  }
  facts["users"] = std::move(users);
  if (json)
    std::cout << json_text_of_users(facts) << "\n";
  else
    table.print(std::cout);
}

// Names the nodes that may have other users, and returns the findings as JSON.
nlohmann::ordered_json survey_users_of_nodes(const AccessTarget& target) {
  const ClusterUsers& cluster = *target.cluster();
  const ClusterUsers::Comparison nodes = cluster.compare_nodes(target.topology());
  const auto &different = nodes.different, &silent = nodes.silent;
  if (const Status kept = cluster.check_kept(); !kept) std::cerr << kept.error().message << "\n";
  if (!different.empty())
    std::cerr << "Other users are in effect on " << text_of_nodes(target.topology(), different)
              << ". --node shows them, and `atoll status` shows which links are down.\n";
  if (!silent.empty())
    std::cerr << "The users of " << text_of_nodes(target.topology(), silent) << " could not be read.\n";
  return {{"source", region::users_source_name(cluster.source())},
          {"plain", cluster.rules().far_plain ? "any" : "local"},
          {"different", different},
          {"silent", silent}};
}

int check_cluster_users(const AccessTarget& target, bool json) {
  const region::AccessRules& rules = target.cluster()->rules();
  nlohmann::ordered_json facts = survey_users_of_nodes(target);
  const bool agree = facts["different"].empty() && facts["silent"].empty();
  facts["valid"] = agree;
  facts["users"] = rules.users.size();
  const std::string text = target.name() + ": " + counted(rules.users.size(), "user") +
                           (agree ? ", the same on all nodes" : ", not confirmed by all nodes");
  std::cout << (json ? json_text_of_users(facts) : text) << "\n";
  if (!rules.users.empty()) warn_of_users(rules, !target.cluster()->check_kept());
  return agree ? 0 : kFailedStatus;
}

}  // namespace

std::string list_of_names(const std::vector<std::string>& names) {
  std::string out;
  for (const std::string& name : names) out += (out.empty() ? "" : ", ") + printable(name);
  return out.empty() ? "-" : out;
}

std::string_view kind_of_secret(const std::string& secret) {
  if (secret == region::kNoSecret) return "none needed";
  if (secret.starts_with(region::kCertificateSecret)) return "certificate";
  return secret.starts_with("curve:") ? "key" : "password";
}

void warn_of_users(const region::AccessRules& rules, bool are_of_file) {
  const auto is_everybody = [](const region::User& user) {
    return std::ranges::count(user.secrets, region::kNoSecret) > 0 && !user.disabled;
  };
  if (const auto open = std::ranges::find_if(rules.users, is_everybody); open != rules.users.end())
    std::cerr << "Unauthenticated clients act as the user default"
              << (open->write.empty() ? "" : ", and may write")
              << ": `atoll access remove default` ends that.\n";
  for (const region::User& user : rules.users)
    for (size_t i = 0; i < user.secrets.size(); ++i)
      if (const std::string why = remark_on_certificate(user.secrets[i]); !why.empty())
        std::cerr
            << "Secret " << i + 1 << " of " << printable(user.name) << " is a certificate " << why
            << ": register a current one with `atoll access add --certificate`, and remove this secret.\n";
  for (const std::string& remark : remarks_on_limits(rules, are_of_file)) std::cerr << remark << "\n";
  const auto operates = [](const region::User& user) { return user.operate && !user.secrets.empty(); };
  if (std::ranges::none_of(rules.users, operates))
    std::cerr
        << "No user may change the cluster: `atoll access add ops --may operate --key` lets one do so.\n";
  const auto manages = [](const region::User& user) { return user.manages_users && !user.secrets.empty(); };
  if (!are_of_file && std::ranges::none_of(rules.users, manages))
    std::cerr << "Only root on a node may manage users: `atoll access add ops --may users --cluster` lets "
                 "ops do so.\n";
}

int run_access_list(const AccessOptions& options, const Globals& globals) {
  auto target = AccessTarget::open(options, globals);
  if (!target) return report(options.verb, target.error());
  if (target->cluster() != nullptr) {
    print_users(target->cluster()->rules(), survey_users_of_nodes(*target), globals.json);
    return 0;
  }
  const auto text = read_access(options.file);
  if (!text) return report(options.verb, text.error());
  const auto rules = region::parse_access(*text, options.file);
  if (!rules) return report(options.verb, rules.error());
  print_users(*rules, {{"access", region::access_digest(*text)}}, globals.json);
  return 0;
}

int run_access_check(const AccessOptions& options, const Globals& globals) {
  auto target = AccessTarget::open(options, globals);
  if (!target) return report(options.verb, target.error());
  if (target->cluster() != nullptr) return check_cluster_users(*target, globals.json);
  const auto text = read_access(options.file);
  const auto rules = text ? region::parse_access(*text, options.file) : text.error();
  if (!rules) {
    std::cerr << rules.error().message << "\n";
    if (globals.json)
      std::cout << nlohmann::ordered_json{{"valid", false}, {"error", rules.error().message}}.dump() << "\n";
    return rules.error().code == Errc::invalid ? kUsageStatus : kFailedStatus;
  }
  const std::string digest = region::access_digest(*text);
  if (globals.json)
    std::cout
        << nlohmann::ordered_json{{"valid", true}, {"access", digest}, {"users", rules->users.size()}}.dump()
        << "\n";
  else
    std::cout << options.file << ": " << rules->users.size()
              << (rules->users.size() == 1 ? " user" : " users") << ", digest " << digest << "\n";
  warn_of_users(*rules, true);
  return 0;
}

}  // namespace atolldb::tools

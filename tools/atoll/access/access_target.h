#pragma once
// What a verb of `atoll access` works on: the users that a cluster keeps, or a users file. A file is refused
// if a cluster is known to have replaced it, because its editor would believe in a change that has no effect.

#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "tools/atoll/access/access_verbs.h"
#include "tools/atoll/access/cluster_users.h"
#include "tools/atoll/access/user_edits.h"
#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools {

// `atoll access adopt` appends this comment to the file that the cluster has replaced.
inline constexpr std::string_view kAdoptedMark =
    "# The cluster has adopted these users, and its nodes ignore this file. Use `atoll access --help`.";

class AccessTarget {
 public:
  // Takes the cluster if the options ask for it, or if there is no users file. `options` must outlive this.
  static Result<AccessTarget> open(const AccessOptions& options, const Globals& globals);
  static Result<AccessTarget> open_cluster(const AccessOptions& options, const Globals& globals);

  // Returns nullptr for a file.
  const ClusterUsers* cluster() const { return users_.get(); }
  const topology::Topology& topology() const { return known_.topology(); }
  const KnownCluster& known() const { return known_; }
  std::string name() const;

  // Nothing has changed if one of these fails.
  Status edit(const std::function<Status(UserEdits&)>& change);
  // Makes the cluster keep these users.
  Status found(const region::AccessRules& rules);

  // Prints the result, says where the change is in effect, and returns the exit status. A secret is printed
  // even if the change is in doubt, and other text is not.
  int finish(const std::string& text, nlohmann::ordered_json json = nlohmann::ordered_json::object(),
             const std::string& secret = {}) const;

 private:
  AccessTarget(const AccessOptions& options, bool json) : options_(&options), json_(json) {}
  Status note(const Result<UsersSpread>& spread);

  const AccessOptions* options_;
  bool json_;
  KnownCluster known_;
  std::unique_ptr<client::Client> client_;
  std::unique_ptr<ClusterUsers> users_;
  UsersSpread spread_;
};

}  // namespace atolldb::tools

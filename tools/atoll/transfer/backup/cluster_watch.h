#pragma once
// Asks a cluster for what a backup holds besides keys: the settings, the users, and the regions whose writes
// have not arrived. Each question has at most one request in flight, and never holds up the change feed.

#include <functional>
#include <map>
#include <string>

#include "region/services/users/user_set.h"
#include "tools/atoll/connect/calls.h"
#include "tools/atoll/transfer/cluster/arguments.h"
#include "tools/atoll/transfer/files/page_file.h"

namespace atolldb::tools::backup {

class ClusterWatch {
 public:
  // Both arguments must outlive the watch.
  ClusterWatch(const Arguments& arguments, const Cluster& cluster)
      : arguments_(arguments), cluster_(cluster), calls_(cluster.client()) {}

  // Asks once for lacks() and notifications(), and waits for the answers.
  Status look_once();
  // Sends the questions that are due, and takes the answers that have arrived.
  Status poll();

  const ByRegion& lacks() const { return lacks_; }
  const ByRegion& notifications() const { return notifications_; }
  bool is_refused_users() const { return is_refused_users_; }
  // Adds whatever has changed since the previous call, or everything after begin_file().
  void add_news(Mark& mark);
  void begin_file() { saved_ = {}; }

 private:
  using Take = std::function<void(const region::Response&)>;
  struct Saved {
    std::string users_digest;
    ByRegion notifications;
    std::string topology;
  };

  void ask_if_due(const std::string& question, region::Op op, RegionId where, Take take);
  void ask_regions();
  void take_status(const region::Response& response);
  void take_revision(const region::Response& response);
  void take_users(const region::Response& response);

  const Arguments& arguments_;
  const Cluster& cluster_;
  Calls calls_;
  std::map<std::string, Instant> due_;
  ByRegion lacks_, notifications_;
  Bytes revision_;
  std::string topology_;
  size_t regions_ = cluster_.topology().regions.size();
  region::UserSet users_;     // This is the merge of all copies that the nodes have sent.
  std::string users_digest_;  // This digest names the latest of those copies.
  uint64_t users_ms_ = 0;
  bool follows_ = false, is_refused_users_ = false, is_refused_status_ = false, has_old_nodes_ = false;
  Saved saved_;
};

}  // namespace atolldb::tools::backup

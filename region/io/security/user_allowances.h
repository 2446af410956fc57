#pragma once
// Keeps each user's Allowance across reloads of the users file, and logs which users reach their limits.
// Owned by AccessSource, and used by one thread at a time.

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "crdt/base/log.h"
#include "region/request/request_access.h"

namespace atolldb::region {

class UserAllowances {
 public:
  // Gives each user an allowance with the user's limits. Users who may operate the cluster get no limits.
  void assign(std::vector<User>& users);
  // Logs the limits that were reached since the last line, at most once a minute for each user.
  void log_reached(int64_t now_s, const std::string& node, EventLog& log);

 private:
  struct Kept {
    std::shared_ptr<Allowance> allowance;
    ByLimit<uint64_t> logged;  // UserFigures::limited at the time of the last line
    int64_t logged_s = 0;
  };
  std::map<std::string, Kept> by_name_;
};

}  // namespace atolldb::region

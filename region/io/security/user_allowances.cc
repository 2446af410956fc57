#include "region/io/security/user_allowances.h"

#include <cstdlib>

#include "region/io/log/log_line.h"

namespace atolldb::region {

namespace {
constexpr int64_t kLimitLoggedEverySeconds = 60;
}  // namespace

void UserAllowances::assign(std::vector<User>& users) {
  for (User& user : users) {
    Kept& kept = by_name_[user.name];
    if (!kept.allowance) kept.allowance = std::make_shared<Allowance>(user.name);
    kept.allowance->set_limits(user.operate ? UserLimits() : user.limits);
    user.allowance = kept.allowance;
  }
  // A removed user is forgotten once no earlier file and no connection refers to it.
  std::erase_if(by_name_, [](const auto& one) { return one.second.allowance.use_count() == 1; });
}

void UserAllowances::log_reached(int64_t now_s, const std::string& node, EventLog& log) {
  for (auto& [name, kept] : by_name_) {
    if (!kept.allowance->has_limits() || std::abs(now_s - kept.logged_s) < kLimitLoggedEverySeconds) continue;
    const ByLimit<uint64_t> limited = kept.allowance->figures().limited;
    for (const LimitInfo& info : kUserLimits) {
      const uint64_t times = limited[info.limit] - kept.logged[info.limit];
      if (times == 0) continue;
      kept.logged_s = now_s;
      log.write(LogLevel::warn, "a user has reached a limit node=" + node + log_field("user", name) +
                                    " limit=" + info.key + " times=" + std::to_string(times));
    }
    kept.logged = limited;
  }
}

}  // namespace atolldb::region

#pragma once
// Remembers the address at which each host name has last worked, for the times when the name does not
// resolve. The resolvers of one process share this object, and any thread may call it.

#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace atolldb::topology {

class WorkingAddresses {
 public:
  using Numbers = std::map<std::string, std::string>;  // Maps a host name to its numeric address.

  // `on_change` gets all addresses after each change, and must neither block nor call this object.
  explicit WorkingAddresses(Numbers numbers = {}, std::function<void(const Numbers&)> on_change = {})
      : numbers_(std::move(numbers)), on_change_(std::move(on_change)) {}

  std::optional<std::string> find(const std::string& host) const {
    const std::lock_guard lock(mutex_);
    const auto found = numbers_.find(host);
    return found == numbers_.end() ? std::nullopt : std::optional(found->second);
  }

  void note(const std::string& host, const std::string& number) {
    const std::lock_guard lock(mutex_);
    if (std::exchange(numbers_[host], number) != number && on_change_) on_change_(numbers_);
  }

 private:
  mutable std::mutex mutex_;
  Numbers numbers_;
  const std::function<void(const Numbers&)> on_change_;
};

}  // namespace atolldb::topology

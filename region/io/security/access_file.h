#pragma once
// Reads the file of users at the start, and again whenever it has changed. One that cannot be read, or has a
// mistake, changes nothing: the rights from before stay, and the log says why. A file that cannot be read
// is tried again until it can. A certificate is dropped from the rights at its expiry time, as if it had been
// removed from the file.

#include <atomic>
#include <memory>
#include <mutex>
#include <string>

#include "crdt/base/log.h"
#include "crdt/base/result.h"
#include "region/io/os/file_watch.h"
#include "region/io/security/access_rules.h"
#include "region/io/security/user_allowances.h"

namespace atolldb::region {

class AccessFile {
 public:
  // `path`: empty, everybody may do everything. Errc::io, Errc::invalid: the file cannot be used.
  static Result<std::unique_ptr<AccessFile>> open(const std::string& path, const std::string& node,
                                                  EventLog& log);

  // The rights that hold from now on, once after each change and at first. nullptr: nothing new.
  std::shared_ptr<const Access> take_news();
  // Why the file, as it is now, is not what holds. Empty: it is.
  std::string fault();
  // The rights that hold now, whoever has taken them.
  std::shared_ptr<const Access> latest();

 private:
  AccessFile(std::string path, std::string node, EventLog& log)
      : path_(std::move(path)), node_(std::move(node)), log_(log), watch_({path_}) {}
  Status read();
  // These run on the thread of `watch_`.
  void look(bool changed);
  void read_again(bool changed);
  void publish(int64_t now_s);

  const std::string path_, node_;
  EventLog& log_;
  SecretNumbers numbers_;
  UserAllowances allowances_;
  AccessRules rules_;  // of the last file that could be used
  std::string digest_;
  int64_t published_s_ = 0, next_expiry_s_ = INT64_MAX;
  bool is_unread_ = false;  // the last attempt to read the file failed
  std::atomic<bool> has_news_{false};
  std::mutex mutex_;
  std::shared_ptr<const Access> news_, latest_;
  std::string fault_;
  FileWatch watch_;
};

}  // namespace atolldb::region

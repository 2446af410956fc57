#include "region/io/security/access_file.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <ctime>

#include "region/io/log/log_line.h"
#include "storage/files/posix_files.h"
#include "topology/document.h"

namespace atolldb::region {

Result<std::unique_ptr<AccessFile>> AccessFile::open(const std::string& path, const std::string& node,
                                                     EventLog& log) {
  std::unique_ptr<AccessFile> file(new AccessFile(path, node, log));
  if (path.empty()) {
    file->news_ = file->latest_ = std::make_shared<Access>();
    file->has_news_ = true;
    return file;
  }
  if (Status read = file->read(); !read) return read.error();
  file->watch_.start("access", [raw = file.get()](bool changed) { raw->look(changed); });
  return file;
}

std::shared_ptr<const Access> AccessFile::take_news() {
  if (!has_news_.load(std::memory_order_relaxed)) return nullptr;
  const std::lock_guard lock(mutex_);
  has_news_ = false;
  return std::exchange(news_, nullptr);
}

std::string AccessFile::fault() {
  const std::lock_guard lock(mutex_);
  return fault_;
}

std::shared_ptr<const Access> AccessFile::latest() {
  const std::lock_guard lock(mutex_);
  return latest_;
}

Status AccessFile::read() {
  struct stat info {};
  if (::stat(path_.c_str(), &info) == 0 && S_ISFIFO(info.st_mode) && latest() != nullptr)
    return {Errc::invalid, path_ + ": found a pipe, which may block for ever, expected a users file"};
  const auto text = topology::read_limited_file(path_, kAccessBytesMax);
  if (!text) return {Errc::io, path_ + ": the users file cannot be read: " + storage::reason_of(errno)};
  if (text->size() > kAccessBytesMax)
    return {Errc::invalid,
            path_ + ": found more than " + std::to_string(kAccessBytesMax) + " bytes, expected a users file"};
  auto rules = parse_access(*text, path_);
  if (!rules) return rules.error();
  const std::string digest = access_digest(*text);
  if ((info.st_mode & (S_IWGRP | S_IWOTH)) != 0)
    log_.write(LogLevel::warn, "others can change the file of users node=" + node_ +
                                   log_field("file", path_) + " remedy=\"chmod 600\"");
  log_.write(LogLevel::info, "users read node=" + node_ + log_field("file", path_) + " access=" + digest +
                                 " users=" + std::to_string(rules->users.size()));
  rules_ = *std::move(rules);
  digest_ = digest;
  publish(std::time(nullptr));
  return ok();
}

// Builds the current permissions from the file's rules, without the certificates that have expired by now_s.
void AccessFile::publish(int64_t now_s) {
  std::vector<User> users = rules_.users;
  published_s_ = now_s;
  next_expiry_s_ = INT64_MAX;
  for (User& user : users)
    for (const std::string& secret : std::exchange(user.secrets, {})) {
      const int64_t expiry_s = expiry_of(secret);
      if (now_s >= expiry_s) {
        log_.write(LogLevel::warn,
                   "a user's certificate has expired node=" + node_ + log_field("user", user.name) +
                       " ends=" + utc_text(expiry_s) +
                       " remedy=\"register a renewed one with `atoll access add --certificate`, "
                       "and remove the expired one\"");
        continue;
      }
      next_expiry_s_ = std::min(next_expiry_s_, expiry_s);
      user.secrets.emplace_back(without_expiry(secret));
    }
  allowances_.assign(users);
  auto next = std::make_shared<Access>(std::move(users), rules_.far_plain, digest_, numbers_);
  const std::lock_guard lock(mutex_);
  news_ = latest_ = std::move(next);
  has_news_ = true;
}

void AccessFile::look(bool changed) {
  if (changed || is_unread_) read_again(changed);
  // If the wall clock was ahead and has been set back, expired certificates may be valid again.
  const int64_t now_s = std::time(nullptr);
  if (now_s >= next_expiry_s_ || now_s < published_s_) publish(now_s);
  allowances_.log_reached(now_s, node_, log_);
}

void AccessFile::read_again(bool changed) {
  const Status read = this->read();
  is_unread_ = !read && read.error().code == Errc::io;
  const std::string fault = read ? "" : read.error().message;
  if (!read && !changed && fault == this->fault()) return;
  if (!read)
    log_.write(LogLevel::error, "the changed file of users is not used: the rights from before stay node=" +
                                    node_ + log_field("reason", fault));
  const std::lock_guard lock(mutex_);
  fault_ = fault;
  news_ = latest_;
  has_news_ = true;
}

}  // namespace atolldb::region

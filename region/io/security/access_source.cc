#include "region/io/security/access_source.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <ctime>
#include <set>

#include "crdt/base/printable.h"
#include "region/io/log/log_line.h"
#include "storage/files/posix_files.h"
#include "topology/document.h"

namespace atolldb::region {
namespace {

// Root could also connect without its key, so root has the keys and channels of unauthenticated clients.
void add_roots(const std::vector<User>& roots, std::vector<User>& users) {
  const auto found = std::ranges::find_if(users, [](const User& user) {
    return !user.disabled && std::ranges::count(user.secrets, kNoSecret) > 0;
  });
  const User anonymous = found != users.end() ? *found : User();
  for (const User& root : roots) {
    User& added = users.emplace_back(root);
    added.write = anonymous.write;
    added.read = anonymous.read;
    added.channels = anonymous.channels;
    added.regions = anonymous.regions;
  }
}

// Comments do not count, because `atoll access adopt` adds one to the file.
std::string digest_of_users_in(const std::string& text) {
  const auto rules = parse_access(text, "");
  return access_digest(rules ? encode_users(*rules) : text);
}

}  // namespace

Result<std::unique_ptr<AccessSource>> AccessSource::open(const AccessOptions& options,
                                                         const std::string& node, EventLog& log) {
  std::unique_ptr<AccessSource> access(new AccessSource(options, node, log));
  if (options.kept != nullptr && options.kept->is_founded()) {
    access->adopt(*options.kept);
  } else if (!options.file.empty()) {
    if (Status read = access->read(true); !read) return read.error();
  } else if (options.awaits_users) {
    access->source_ = UsersSource::awaited;
    access->publish(std::time(nullptr));
  }
  access->has_news_ = true;
  return access;
}

void AccessSource::start_watch() {
  if (!std::exchange(is_watching_, true)) watch_.start("access", [this](bool changed) { look(changed); });
}

void AccessSource::adopt(const UserSet& users) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(source_, UsersSource::cluster) == UsersSource::file) file_fault_.clear();
  rules_ = users.rules();
  digest_ = users.digest();
  log_.write(LogLevel::info, "the cluster's users are in effect node=" + node_ + " access=" + digest_ +
                                 " users=" + std::to_string(rules_.users.size()));
  publish(std::time(nullptr));
  start_watch();
}

void AccessSource::confirm_file() {
  const std::lock_guard lock(mutex_);
  is_file_unconfirmed_ = false;
  publish(std::time(nullptr));
}

void AccessSource::set_roots(std::vector<User> roots, std::map<std::string, int64_t> expiries_s) {
  const std::lock_guard lock(mutex_);
  roots_ = std::move(roots);
  root_expiries_s_ = std::move(expiries_s);
  if (source_ != UsersSource::none) publish(std::time(nullptr));
}

std::shared_ptr<const Access> AccessSource::take_news() {
  if (!has_news_.load(std::memory_order_relaxed)) return nullptr;
  const std::lock_guard lock(mutex_);
  has_news_ = false;
  return latest_;
}

std::shared_ptr<const Access> AccessSource::latest() {
  const std::lock_guard lock(mutex_);
  return latest_;
}

UsersSource AccessSource::source() {
  const std::lock_guard lock(mutex_);
  return source_;
}

AccessRules AccessSource::rules() {
  const std::lock_guard lock(mutex_);
  return rules_;
}

std::string AccessSource::fault() {
  const std::lock_guard lock(mutex_);
  return key_fault_.empty() ? file_fault_ : key_fault_;
}

Result<std::string> AccessSource::read_text(bool is_first) const {
  struct stat info {};
  if (::stat(path_.c_str(), &info) == 0 && S_ISFIFO(info.st_mode) && !is_first)
    return {Errc::invalid, path_ + ": found a pipe, which may block for ever, expected a users file"};
  auto text = topology::read_limited_file(path_, kAccessBytesMax);
  if (!text) return {Errc::io, path_ + ": the users file cannot be read: " + storage::reason_of(errno)};
  if (text->size() > kAccessBytesMax)
    return {Errc::invalid,
            path_ + ": found more than " + std::to_string(kAccessBytesMax) + " bytes, expected a users file"};
  if ((info.st_mode & (S_IWGRP | S_IWOTH)) != 0)
    log_.write(LogLevel::warn, "others can change the file of users node=" + node_ +
                                   log_field("file", path_) + " remedy=\"chmod 600\"");
  return std::move(*text);
}

Status AccessSource::read(bool is_first) {
  const auto text = read_text(is_first);
  if (!text) return text.error();
  auto rules = parse_access(*text, path_);
  if (!rules) return rules.error();
  std::string users_digest = access_digest(encode_users(*rules));
  const std::lock_guard lock(mutex_);
  if (source_ == UsersSource::cluster) return ok();
  source_ = UsersSource::file;
  rules_ = *std::move(rules);
  digest_ = access_digest(*text);
  file_digest_ = std::move(users_digest);
  log_.write(LogLevel::info, "users read node=" + node_ + log_field("file", path_) + " access=" + digest_ +
                                 " users=" + std::to_string(rules_.users.size()));
  publish(std::time(nullptr));
  start_watch();
  return ok();
}

// Drops the certificates that have expired, and the keys that concurrent changes have given to several users.
void AccessSource::keep_usable_secrets(std::vector<User>& users, int64_t now_s) {
  std::map<std::string, std::set<std::string>, std::less<>> owners;
  for (const User& user : users)
    for (const std::string& secret : user.secrets)
      if (identifies_user(secret)) owners[std::string(without_expiry(secret))].insert(user.name);
  next_expiry_s_ = INT64_MAX;
  key_fault_.clear();
  for (User& user : users)
    for (const std::string& secret : std::exchange(user.secrets, {})) {
      const int64_t expiry_s = expiry_of(secret);
      if (const auto of = owners.find(without_expiry(secret)); of != owners.end() && of->second.size() > 1) {
        key_fault_ = "the users " + printable(*of->second.begin()) + " and " +
                     printable(*of->second.rbegin()) +
                     " have the same key or certificate, so it authenticates neither: remove it from one of "
                     "them with `atoll access remove`";
      } else if (now_s >= expiry_s) {
        log_.write(LogLevel::warn,
                   "a user's certificate has expired node=" + node_ + log_field("user", user.name) +
                       " ends=" + utc_text(expiry_s) +
                       " remedy=\"register a renewed one with `atoll access add --certificate`, "
                       "and remove the expired one\"");
      } else {
        next_expiry_s_ = std::min(next_expiry_s_, expiry_s);
        user.secrets.emplace_back(without_expiry(secret));
      }
    }
}

void AccessSource::publish(int64_t now_s) {
  std::vector<User> users = rules_.users;
  published_s_ = now_s;
  keep_usable_secrets(users, now_s);
  // Keys stay, so that operators can learn why the engine refuses their requests.
  if (is_file_unconfirmed_ && source_ == UsersSource::file)
    for (User& user : users)
      std::erase_if(user.secrets,
                    [](const auto& one) { return one != kNoSecret && !one.starts_with(kCurveSecret); });
  allowances_.assign(users);
  std::vector<User> roots = roots_;
  for (const auto& expiry : root_expiries_s_)
    if (now_s >= expiry.second)
      std::erase_if(roots, [&](const User& root) { return root.secrets.front() == expiry.first; });
    else
      next_expiry_s_ = std::min(next_expiry_s_, expiry.second);
  add_roots(roots, users);
  latest_ = std::make_shared<Access>(std::move(users), rules_.far_plain, digest_, numbers_);
  has_news_ = true;
}

void AccessSource::look(bool changed) {
  if (source() == UsersSource::file) {
    if (changed || is_unread_) read_again(changed);
  } else if (!path_.empty() && (changed || pinned_digest_.empty())) {
    check_ignored_file();
  }
  const std::lock_guard lock(mutex_);
  // If the wall clock was ahead and has been set back, expired certificates may be valid again.
  const int64_t now_s = std::time(nullptr);
  if (now_s >= next_expiry_s_ || now_s < published_s_) publish(now_s);
  allowances_.log_reached(now_s, node_, log_);
}

void AccessSource::read_again(bool changed) {
  const Status read = this->read(false);
  is_unread_ = !read && read.error().code == Errc::io;
  const std::string fault = read ? "" : read.error().message;
  const std::lock_guard lock(mutex_);
  if (!read && !changed && fault == file_fault_) return;
  if (!read)
    log_.write(LogLevel::error, "the changed file of users is not used: the rights from before stay node=" +
                                    node_ + log_field("reason", fault));
  file_fault_ = fault;
  has_news_ = true;
}

// An operator who edits the users file after its import may believe that a password is revoked.
void AccessSource::check_ignored_file() {
  const auto text = read_text(false);
  // The note may be unwritable, or get lost with the machine, so the file is reported in any case.
  if (text) (void)note_adoption_();
  const std::string digest = digest_of_users_in(text ? *text : "");
  if (pinned_digest_.empty()) pinned_digest_ = pin_file_(file_digest_.empty() ? digest : file_digest_);
  const std::lock_guard lock(mutex_);
  file_fault_.clear();
  if (text)
    file_fault_ = "on a new disk or machine, the node could accept revoked passwords from " + path_ +
                  ": delete the file, and replace `file` under [access] with users = \"cluster\"";
  has_news_ = true;
  if (!text || digest == pinned_digest_) return;
  file_fault_ =
      path_ +
      " was changed, but the file is ignored because the cluster keeps its users: make the change with "
      "`atoll access`, delete the file, and replace `file` under [access] with users = \"cluster\"";
  log_.write(LogLevel::warn,
             "the changed users file is ignored node=" + node_ + log_field("reason", file_fault_));
}

}  // namespace atolldb::region

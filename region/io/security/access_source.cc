#include "region/io/security/access_source.h"

#include <sys/stat.h>

#include <algorithm>
#include <cerrno>
#include <ctime>
#include <set>

#include "crdt/base/printable.h"
#include "region/io/log/log_line.h"
#include "region/resp/dispatch/command_rules.h"
#include "storage/files/posix_files.h"
#include "topology/document.h"

namespace atolldb::region {
namespace {

// Comments do not count, because `atoll access adopt` adds one to the file.
std::string digest_of_users_in(const std::string& text) {
  const auto rules = parse_access(text, "");
  return access_digest(rules ? encode_users(*rules) : text);
}

void cache_allowed_commands(std::vector<User>& users) {
  std::map<BytesView, std::vector<bool>> by_rules;
  for (User& user : users) {
    if (user.commands.empty()) continue;
    std::vector<bool>& allowed = by_rules[user.commands];
    if (allowed.empty()) allowed = resp::wholly_allowed_commands(user.commands);
    user.allowed_commands = allowed;
  }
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
  const UsersSource earlier = std::exchange(source_, UsersSource::cluster);
  if (earlier == UsersSource::file) file_fault_.clear();
  const UserSet before = std::exchange(set_, users);
  digest_ = users.digest();
  // A key that several users share concerns users who have not changed, so all users are then rebuilt.
  if (earlier == UsersSource::cluster && key_fault_.empty())
    replace_users(*latest_, before.rules_unlike(set_).users, set_.rules_unlike(before).users,
                  std::time(nullptr));
  if (earlier != UsersSource::cluster || !key_fault_.empty()) publish(std::time(nullptr));
  log_.write(LogLevel::info, "the cluster's users are in effect node=" + node_ + " access=" + digest_ +
                                 " users=" + std::to_string(user_count_));
  start_watch();
}

void AccessSource::confirm_file() {
  const std::lock_guard lock(mutex_);
  is_file_unconfirmed_ = false;
  publish(std::time(nullptr));
}

void AccessSource::set_roots(std::vector<User> roots, std::vector<JoiningRoot> joining) {
  const std::lock_guard lock(mutex_);
  roots_ = std::move(roots);
  joining_ = std::move(joining);
  if (source_ != UsersSource::none) add_roots(std::time(nullptr));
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

bool AccessSource::may_invite(BytesView inviter) {
  const std::lock_guard lock(mutex_);
  return is_valid_inviter(inviter);
}

// The digest of UserSet::inviter_of() begins with the highest counter of the grants.
bool AccessSource::lags_behind(BytesView inviter) {
  const std::lock_guard lock(mutex_);
  const std::string highest = hex_word(set_.version().highest());
  const size_t blank = inviter.find(' ');
  return blank != BytesView::npos && inviter.substr(blank + 1, highest.size()) > highest;
}

bool AccessSource::is_valid_inviter(BytesView inviter) const {
  const BytesView key = inviter.substr(0, inviter.find(' '));
  return latest_->may_invite(key) && set_.inviter_of(key) == inviter;
}

UsersSource AccessSource::source() {
  const std::lock_guard lock(mutex_);
  return source_;
}

bool AccessSource::awaits_users() {
  const std::lock_guard lock(mutex_);
  return source_ == UsersSource::awaited || (source_ == UsersSource::file && is_file_unconfirmed_);
}

AccessRules AccessSource::rules() {
  const std::lock_guard lock(mutex_);
  return source_ == UsersSource::cluster ? set_.rules() : rules_;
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
  for (const User& user : users)
    for (const std::string& secret : user.secrets)
      if (identifies_user(secret)) owners_[std::string(without_expiry(secret))].insert(user.name);
  for (User& user : users)
    for (const std::string& secret : std::exchange(user.secrets, {})) {
      const int64_t expiry_s = expiry_of(secret);
      if (const auto of = owners_.find(without_expiry(secret));
          of != owners_.end() && of->second.size() > 1) {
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
  published_s_ = now_s;
  next_expiry_s_ = INT64_MAX;
  user_count_ = 0;
  key_fault_.clear();
  owners_.clear();
  replace_users(Access(), {}, source_ == UsersSource::cluster ? set_.rules().users : rules_.users, now_s);
}

void AccessSource::replace_users(const Access& before, const std::vector<User>& dropped,
                                 std::vector<User> added, int64_t now_s) {
  std::set<std::string_view> names;
  for (const User& user : dropped) {
    names.insert(user.name);
    for (const std::string& secret : user.secrets) owners_.erase(std::string(without_expiry(secret)));
  }
  user_count_ = user_count_ + added.size() - dropped.size();
  keep_usable_secrets(added, now_s);
  // Keys stay, so that operators can learn why the engine refuses their requests.
  if (is_file_unconfirmed_ && source_ == UsersSource::file)
    for (User& user : added)
      std::erase_if(user.secrets,
                    [](const auto& one) { return one != kNoSecret && !one.starts_with(kCurveSecret); });
  allowances_.assign(added);
  cache_allowed_commands(added);
  const bool far_plain = source_ == UsersSource::cluster ? set_.takes_far_plain() : rules_.far_plain;
  latest_ = std::make_shared<Access>(before, names, std::move(added), far_plain, digest_, numbers_);
  add_roots(now_s);
}

// Root could also connect without its key, so root has the keys and channels of unauthenticated clients.
// A joining machine may have invited a further machine, so the machines are added in rounds.
void AccessSource::add_roots(int64_t now_s) {
  const User* found = latest_->user_of({});
  const User anonymous = found != nullptr ? *found : User();
  std::vector<User> roots = roots_;
  std::vector<JoiningRoot> waiting = joining_;
  const auto admit = [&](const JoiningRoot& one) {
    if (now_s >= one.expiry_s || !is_valid_inviter(one.inviter)) return false;
    next_expiry_s_ = std::min(next_expiry_s_, one.expiry_s);
    roots.push_back(one.user);
    return true;
  };
  do {
    for (User& root : roots) {
      root.write = anonymous.write;
      if (root.read.empty()) root.read = anonymous.read;
      root.channels = anonymous.channels;
      root.commands = anonymous.commands;
      root.regions = anonymous.regions;
    }
    latest_ = std::make_shared<Access>(*latest_, std::set<std::string_view>(), std::vector(roots),
                                       latest_->takes_far_plain(), digest_, numbers_);
  } while (std::erase_if(waiting, admit) > 0);
  published_s_ = std::max(published_s_, now_s);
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

#pragma once
// Provides the rights that hold on this node. They come from the users file until the cluster's users arrive,
// and from those users ever after. The daemon owns this object, and any thread may call it.
//
// The file is read at the start, and again whenever it has changed. A file that cannot be read, or has a
// mistake, changes nothing, and the log says why. A certificate is dropped from the rights at its expiry
// time.

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "crdt/base/log.h"
#include "crdt/base/result.h"
#include "region/io/os/file_watch.h"
#include "region/io/security/access_rules.h"
#include "region/io/security/user_allowances.h"
#include "region/services/users/user_set.h"

namespace atolldb::region {

struct AccessOptions {
  std::string file;           // the users file, or an empty string
  bool awaits_users = false;  // Without a file, the node admits only root instead of everybody.
  const UserSet* kept = nullptr;
  // Gets the present digest of an ignored file, and returns the digest that it had when it was first ignored.
  std::function<std::string(const std::string&)> pin_file = [](const std::string& digest) { return digest; };
  // Records outside the data directory that the file is ignored.
  std::function<Status()> note_adoption = [] { return ok(); };
  bool is_file_unconfirmed = false;  // The file's passwords count only after confirm_file().
};

// A machine that has claimed an invitation is root until the expiry time, while its inviter may invite.
struct JoiningRoot {
  User user;
  int64_t expiry_s = 0;
  std::string inviter;
};

class AccessSource {
 public:
  // Errc::io, Errc::invalid: the node needs the file, and cannot use it.
  static Result<std::unique_ptr<AccessSource>> open(const AccessOptions& options, const std::string& node,
                                                    EventLog& log);

  void adopt(const UserSet& users);
  void confirm_file();
  // These users come from root_of_node(). They exist unless the node is open.
  void set_roots(std::vector<User> roots, std::vector<JoiningRoot> joining = {});

  // Returns the rights once at first and once after each change, and otherwise nullptr.
  std::shared_ptr<const Access> take_news();
  std::shared_ptr<const Access> latest();
  // Returns whether the maker of an invitation may operate the cluster by the same grants as at that time.
  bool may_invite(BytesView inviter);
  // Returns whether the invitation names a grant that is newer than all of this node's users.
  bool lags_behind(BytesView inviter);
  UsersSource source();
  // Returns whether the node cannot judge any password until a peer has sent or confirmed the users.
  bool awaits_users();
  AccessRules rules();
  // Says why the file or the users are not in effect as they are written, or returns an empty string.
  std::string fault();

 private:
  AccessSource(const AccessOptions& options, std::string node, EventLog& log)
      : path_(options.file),
        node_(std::move(node)),
        pin_file_(options.pin_file),
        note_adoption_(options.note_adoption),
        log_(log),
        is_file_unconfirmed_(options.is_file_unconfirmed),
        watch_({path_}) {}
  Result<std::string> read_text(bool is_first) const;
  Status read(bool is_first);
  void look(bool changed);
  void read_again(bool changed);
  void check_ignored_file();
  // These require `mutex_`.
  bool is_valid_inviter(BytesView inviter) const;
  void start_watch();
  void keep_usable_secrets(std::vector<User>& users, int64_t now_s);
  void publish(int64_t now_s);
  void replace_users(const Access& before, const std::vector<User>& dropped, std::vector<User> added,
                     int64_t now_s);
  void add_roots(int64_t now_s);

  const std::string path_, node_;
  const std::function<std::string(const std::string&)> pin_file_;
  const std::function<Status()> note_adoption_;
  EventLog& log_;
  // Only the thread of `watch_` uses these.
  bool is_unread_ = false;  // The last attempt to read the file failed.
  std::string pinned_digest_;

  std::atomic<bool> has_news_{false};
  std::mutex mutex_;
  UsersSource source_ = UsersSource::none;
  bool is_file_unconfirmed_;
  SecretNumbers numbers_;
  UserAllowances allowances_;
  AccessRules rules_;  // These are the users of the file.
  UserSet set_;
  size_t user_count_ = 0;
  std::vector<User> roots_;
  std::vector<JoiningRoot> joining_;
  std::map<std::string, std::set<std::string>, std::less<>>
      owners_;  // These users have a key or certificate.
  std::string digest_, file_digest_, file_fault_, key_fault_;
  int64_t published_s_ = 0, next_expiry_s_ = INT64_MAX;
  bool is_watching_ = false;
  std::shared_ptr<const Access> latest_ = std::make_shared<Access>();
  FileWatch watch_;
};

}  // namespace atolldb::region

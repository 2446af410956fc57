#pragma once
// Users and their rights. The users come from the cluster or from a file (docs/internals/users.md). Each user
// has secrets to authenticate with, and rights to key prefixes. Without users, everybody may do everything.
//
// All client ports share one decision: the engine takes only Admitted requests, and only Access creates them.
// So the key that was checked is the key that is used, whatever a port has overlooked.

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/key.h"
#include "crdt/base/result.h"
#include "region/request/allowance.h"
#include "region/request/request.h"

namespace atolldb::region {

// Names a secret that somebody has signed in with, for as long as the process runs: what its user may do is
// looked up with every request. A secret that has been removed names nobody.
struct Who {
  uint32_t number = 0;  // 0: not signed in
  friend bool operator==(const Who&, const Who&) = default;
};
inline constexpr Who kNodeItself{UINT32_MAX};  // for what a door wants to know, whoever asks it
// A node of the cluster, or one that has left it: it may ask for the topology file, and nothing else.
inline constexpr Who kOtherNode{UINT32_MAX - 1};
// Marks a client with a node's key. Once that node has left the cluster, the client counts as kOtherNode.
inline constexpr uint32_t kNodeKeyBit = 1U << 31;
constexpr bool is_node_key(Who who) { return (who.number & kNodeKeyBit) != 0 && who != kNodeItself; }

// The right that a request takes. Nothing: its number is no operation's of this version.
std::optional<Need> need_of(const Request& request);

// All keys that begin so, or this one alone; in every database.
struct KeyPattern {
  Bytes text;
  bool all_that_begin_so = false;
  bool matches(BytesView key) const { return all_that_begin_so ? key.starts_with(text) : key == text; }
  friend bool operator==(const KeyPattern&, const KeyPattern&) = default;
};

// Patterns of channels have the form of those of keys.
struct ChannelRights {
  std::vector<KeyPattern> publish, subscribe;
  friend bool operator==(const ChannelRights&, const ChannelRights&) = default;
};
// Returns whether Sentinel clients subscribe to this channel or pattern, which every user may do. No user may
// publish there, because a forged message would make those clients send their passwords to another server.
bool is_sentinel_channel(BytesView name);
inline constexpr const char* kNoChannel =
    "this user has no permissions to access one of the channels used as arguments";

inline constexpr size_t kCommandRulesBytesMax = 8192;  // A list that names every command fits.

struct User {
  std::string name;
  std::vector<KeyPattern> write, read;  // whoever may write may read
  bool status = false, operate = false;
  std::vector<std::string> secrets;  // as the file has them: "password:...", "curve:...", "none"
  UserLimits limits = {};            // as the file has them
  // What the user has used on this node. Only the users of a running node have one.
  std::shared_ptr<Allowance> allowance = {};
  // Without these, the user has the same rights to channels as to the keys of the same names.
  std::optional<ChannelRights> channels = {};
  uint8_t regions = 0;  // The user's writes are acknowledged only once this many regions hold them.
  bool manages_users = false, backs_up_users = false;
  bool disabled = false;  // None of the user's secrets authenticates.
  // The rules of ACL SETUSER that the rights above do not show, such as patterns without commands.
  std::string redis_rules = {};
  // These ACL rules restrict the user's commands, unless they are empty
  // (region/resp/dispatch/command_rules.h).
  std::string commands = {};
  // A running node caches which commands those rules allow with any arguments, by Command::number.
  std::vector<bool> allowed_commands = {};

  const std::vector<KeyPattern>& may_publish() const { return channels ? channels->publish : write; }
  // The rights in effect, whether the file names them or not.
  ChannelRights channel_rights() const;
};

// The entries of `may` in a users file.
struct UserRight {
  const char* name;
  bool User::*member;
};
inline constexpr std::array<UserRight, 4> kUserRights{{{"status", &User::status},
                                                       {"operate", &User::operate},
                                                       {"users", &User::manages_users},
                                                       {"backup-users", &User::backs_up_users}}};

struct AccessRules {
  std::vector<User> users;
  bool far_plain = false;  // Unencrypted connections may come from other machines.
};

// Returns the user as whom the holder of a node's secret key acts.
User root_of_node(const std::string& node, const std::string& public_key);
inline constexpr std::string_view kRootPrefix = "root@";

inline constexpr std::string_view kCurveSecret = "curve:";              // and the public key behind it
inline constexpr std::string_view kCertificateSecret = "certificate:";  // and the SHA-256 of its public key
inline constexpr const char* kNoSecret = "none";  // of the user `default`: whoever has not signed in is it
inline constexpr const char* kDefaultUser = "default";

// The numbers that secrets have had. One for the process: a secret that comes back is the same again.
using SecretNumbers = std::map<std::pair<std::string, std::string>, uint32_t>;  // by user and secret

// The keys that a user may read and write, as they travel with a script or transaction to its coordinator.
class KeyRights {
 public:
  // `encoded` comes from Access::key_rights(), and outlives this object. Empty bytes allow everything.
  explicit KeyRights(BytesView encoded) : encoded_(encoded) {}
  bool allow(BytesView key, bool writes) const { return encoded_.empty() || match(key, writes); }
  bool allow_all(bool writes) const { return encoded_.empty() || match(std::nullopt, writes); }
  // Returns encoded rights that allow only `keys`, as far as these rights do. They end with MessagePack's
  // nil.
  Bytes confined_to(const std::vector<KeyView>& keys) const;
  bool is_confined() const { return encoded_.ends_with('\xc0'); }

 private:
  bool match(std::optional<BytesView> key, bool writes) const;
  BytesView encoded_;
};
inline constexpr const char* kNoRightToKey =
    "this user has no permissions to access one of the keys used as arguments";

class Admitted;

class Access {
 public:
  Access() = default;  // everybody may do everything
  Access(const Access&) = delete;
  Access& operator=(const Access&) = delete;
  // `digest`: of the file, by which people see whether machines have the same one. `far_plain`: connections
  // without encryption may come from other machines.
  Access(std::vector<User>&& users, bool far_plain, std::string digest, SecretNumbers& numbers);
  // Adds `users` to those users of `before` that are neither root nor named in `dropped`, and copies no user.
  Access(const Access& before, const std::set<std::string_view>& dropped, std::vector<User>&& users,
         bool far_plain, std::string digest, SecretNumbers& numbers);

  bool is_open() const { return is_open_; }
  bool takes_far_plain() const { return far_plain_; }
  const std::string& digest() const { return digest_; }
  // Whether somebody who does not sign in may change every key.
  bool admits_everybody() const;

  // Nothing: no such user, or another secret.
  std::optional<Who> sign_in(BytesView user, BytesView secret) const;
  // By what belongs to one user only: kCurveSecret or kCertificateSecret, and what stands behind it.
  std::optional<Who> who_has(std::string_view kind, BytesView secret) const;
  // Returns root of the node with this public key, or kOtherNode if the node has left the cluster.
  Who who_has_node_key(BytesView public_key) const;
  // Whether somebody may sign in by a certificate.
  bool knows_certificates() const;
  // The user behind a secret. nullptr: nobody, and not the node itself either.
  const User* user_of(Who who) const;
  uint8_t regions_of(Who who) const {
    const User* user = user_of(who);
    return user != nullptr ? user->regions : 0;
  }
  bool knows(Who who) const { return is_open() || who == kNodeItself || user_of(who) != nullptr; }
  bool may(Who who, Need need, KeyView key = {}) const;
  // Returns whether the maker of an invitation (topology::Invitation::inviter) may still operate the cluster.
  bool may_invite(BytesView inviter) const;
  // Whether `who` may subscribe to the channel, or to every channel that the glob pattern matches.
  bool may_subscribe(Who who, BytesView name, bool is_pattern) const;
  // The allowance of the user behind a secret, or nullptr.
  const std::shared_ptr<Allowance>& allowance_of(Who who) const;
  // The figures of the users who have limits.
  std::vector<UserFigures> figures_of_limited() const;

  // Returns the encoded KeyRights of `who`.
  Bytes key_rights(Who who) const;

  // Fails with Errc::forbidden. Unless the node itself asks, any KeyRights in the request become those of
  // `who`.
  Result<Admitted> admit(Who who, Request& request) const;
  // Removes what `who` may not read from a list of keys, hot keys or conflicts, and from its cursor.
  void hide(Who who, Op op, Response& response) const;

 private:
  struct Secret {
    const User* user = nullptr;
    BytesView text;
  };
  void hide_hot_keys(Who who, Response& response) const;

  std::vector<std::shared_ptr<const User>> users_;
  std::vector<Secret> secrets_;  // by Who::number
  uint32_t anonymous_ = 0;       // the number of whoever has not signed in; 0: nobody
  bool is_open_ = true, far_plain_ = true;
  std::string digest_;
};

// Refers to a request whose sender may make it. The request has to outlive this object.
class Admitted {
 public:
  const Request& request() const { return *request_; }
  Request&& take() && { return std::move(*request_); }

 private:
  friend class Access;
  explicit Admitted(Request& request) : request_(&request) {}
  Request* request_;
};

}  // namespace atolldb::region

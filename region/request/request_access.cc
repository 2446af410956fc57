#include "region/request/request_access.h"

#include <algorithm>
#include <utility>

#include "crdt/encoding/wire.h"
#include "crdt/rows/row_key.h"
#include "region/request/file_vote.h"
#include "region/request/findings.h"
#include "region/request/hot_report.h"
#include "region/request/refusals.h"
#include "region/request/request_conflict.h"
#include "region/request/request_own_keys.h"
#include "region/request/request_revision.h"
#include "region/request/request_transaction.h"

namespace atolldb::region {

namespace {

// A cursor into the list of conflicts starts with the key's hash, a byte for the database and the kind of
// row, and the row's id. The key's name follows these bytes (region/core/replica/conflict_index.h).
constexpr size_t kConflictPlaceBytes = sizeof(uint64_t) + 1 + sizeof(crdt::RowId);

constexpr std::string_view kNodeSecret = "node:";

bool is_root_user(const User& user) {
  return user.name.starts_with(kRootPrefix) && !user.secrets.empty() &&
         user.secrets.front().starts_with(kNodeSecret);
}

bool any_matches(const std::vector<KeyPattern>& patterns, BytesView key) {
  return std::any_of(patterns.begin(), patterns.end(),
                     [&](const KeyPattern& pattern) { return pattern.matches(key); });
}

// Whether one of the patterns matches every key that begins with `prefix`.
bool covers(const std::vector<KeyPattern>& patterns, BytesView prefix) {
  return std::any_of(patterns.begin(), patterns.end(), [&](const KeyPattern& pattern) {
    return pattern.all_that_begin_so && pattern.matches(prefix);
  });
}

bool all(const std::vector<KeyPattern>& patterns) { return covers(patterns, {}); }

// A shared read needs no right to every key if the user may read each of its keys.
bool may_read_listed_keys(const Access& access, Who who, const Request& request) {
  if (request.op != Op::get_many || !access.knows(who)) return false;
  crdt::Reader keys(request.value);
  for (size_t count = 0; !keys.at_end(); ++count) {
    const KeyView key(keys.bin(), request.key.database());
    if (!keys.ok() || count == kSharedKeysMax || !access.may(who, Need::read, key)) return false;
  }
  return true;
}

// Returns the right that an operation on one key needs. The cluster's own keys have special rules.
Need of_key(const Request& request, Need need) {
  if (!is_own(request.key)) return need;
  if (is_reply_record(request.key)) return Need::all_read;
  return need == Need::write ? Need::operate : Need::user;  // Any user may read the topology from them.
}

// Returns whether an Op::file request votes on the next topology file. Ballot 0 only reads the node's vote.
bool votes(const Request& request) {
  if (request.args.empty()) return false;
  const auto ballot = decode_ballot(request.args.front());
  return !ballot || ballot->ballot != 0;
}

std::string why_not(Need need) {
  switch (need) {
    case Need::read:
    case Need::write:
      return kNoRightToKey;
    case Need::all_read:
    case Need::all_write:
      return "this user has no permissions to access every key";
    case Need::prefix_read:
      return "this user has no permissions to read every key with that prefix";
    case Need::any_write:
      return "this user has no permissions to run this command, because it may not write any key";
    case Need::publish:
      return kNoChannel;
    case Need::all_channels:
      return "this user has no permissions to access every channel";
    case Need::status:
      return "this user may not ask for the node's state; \"status\" under `may` allows it";
    case Need::operate:
      return "this user may not change the cluster; \"operate\" under `may` allows it";
    case Need::users:
      return "this user may not manage users; \"users\" under `may` allows it, and root on a node always may";
    case Need::backup_users:
      return "this user may not back up the users; \"backup-users\" under `may` allows it";
    case Need::nothing:
    case Need::user:
      break;
  }
  return "Authentication required.";
}

}  // namespace

std::optional<Need> need_of(const Request& request) {
  if (!is_known(request.op)) return std::nullopt;
  const Need need = info_of(request.op).need;
  if (request.key.empty() && has_trait(request.op, op_table::kByCursorWithoutKey)) return Need::user;
  if (need == Need::read || need == Need::write) return of_key(request, need);
  const bool asks_for_file = request.op == Op::file && request.value.empty() && !votes(request);
  return asks_for_file ? Need::user : need;
}

bool is_sentinel_channel(BytesView name) {
  static constexpr BytesView kNames[] = {"+switch-master",
                                         "switch-master",
                                         "+sdown",
                                         "-sdown",
                                         "+odown",
                                         "-odown",
                                         "[-+]sdown",
                                         "[-+]odown",
                                         "+slave",
                                         "+sentinel",
                                         "+reboot",
                                         "+slave-reconf-done",
                                         "+replica-reconf-done",
                                         "+elected-leader",
                                         "+reset-master",
                                         "+convert-to-slave",
                                         "+role-change",
                                         "fix-slave-config",
                                         "failover-end",
                                         "failover-end-for-timeout"};
  return std::ranges::find(kNames, name) != std::end(kNames);
}

ChannelRights User::channel_rights() const {
  if (channels) return *channels;
  ChannelRights rights{write, write};
  for (const KeyPattern& pattern : read)
    if (std::ranges::count(rights.subscribe, pattern) == 0) rights.subscribe.push_back(pattern);
  return rights;
}

User root_of_node(const std::string& node, const std::string& public_key) {
  User root;
  root.name = std::string(kRootPrefix) + node;
  root.secrets = {std::string(kNodeSecret) + public_key};
  for (const UserRight& right : kUserRights) root.*right.member = true;
  return root;
}

Access::Access(std::vector<User>&& users, bool far_plain, std::string digest, SecretNumbers& numbers)
    : Access(Access(), {}, std::move(users), far_plain, std::move(digest), numbers) {}

Access::Access(const Access& before, const std::set<std::string_view>& dropped, std::vector<User>&& users,
               bool far_plain, std::string digest, SecretNumbers& numbers)
    : secrets_(before.secrets_),
      anonymous_(before.anonymous_),
      is_open_(false),
      far_plain_(far_plain),
      digest_(std::move(digest)) {
  users_.reserve(before.users_.size() + users.size());
  for (const auto& user : before.users_)
    if (!dropped.contains(user->name) && !is_root_user(*user))
      users_.push_back(user);
    else if (!user->disabled)
      for (const std::string& secret : user->secrets) secrets_[numbers.at({user->name, secret})] = {};
  for (User& added : users) {
    const User& user = *users_.emplace_back(std::make_shared<User>(std::move(added)));
    for (const std::string& secret : user.secrets) {
      if (user.disabled) break;
      const auto next = static_cast<uint32_t>(numbers.size() + 1);
      const uint32_t number = numbers.try_emplace({user.name, secret}, next).first->second;
      if (secrets_.size() <= number) secrets_.resize(number + 1);
      secrets_[number] = {&user, secret};
      if (secret == kNoSecret) anonymous_ = number;
    }
  }
}

const User* Access::user_of(Who who) const {
  const uint32_t number = who.number == 0 ? anonymous_ : who.number & ~kNodeKeyBit;
  return number < secrets_.size() ? secrets_[number].user : nullptr;
}

const std::shared_ptr<Allowance>& Access::allowance_of(Who who) const {
  static constinit const std::shared_ptr<Allowance> kNobodys;
  const User* user = user_of(who);
  return user != nullptr ? user->allowance : kNobodys;
}

std::vector<UserFigures> Access::figures_of_limited() const {
  std::vector<UserFigures> out;
  for (const auto& user : users_)
    if (user->allowance && user->allowance->has_limits()) out.push_back(user->allowance->figures());
  return out;
}

bool Access::admits_everybody() const { return may({}, Need::all_write) && far_plain_; }

std::optional<Who> Access::sign_in(BytesView name, BytesView secret) const {
  for (uint32_t number = 1; number < secrets_.size(); ++number) {
    const Secret& one = secrets_[number];
    if (one.user != nullptr && one.user->name == name && (one.text == secret || one.text == kNoSecret))
      return Who{number};
  }
  return std::nullopt;
}

std::optional<Who> Access::who_has(std::string_view kind, BytesView secret) const {
  for (uint32_t number = 1; number < secrets_.size(); ++number) {
    const Secret& one = secrets_[number];
    if (one.user != nullptr && one.text.starts_with(kind) && one.text.substr(kind.size()) == secret)
      return Who{number};
  }
  return std::nullopt;
}

Who Access::who_has_node_key(BytesView public_key) const {
  const auto root = who_has(kNodeSecret, public_key);
  return root ? Who{root->number | kNodeKeyBit} : kOtherNode;
}

bool Access::knows_certificates() const {
  return std::ranges::any_of(secrets_, [](const Secret& one) {
    return one.user != nullptr && one.text.starts_with(kCertificateSecret);
  });
}

bool Access::may(Who who, Need need, KeyView key) const {
  if (need == Need::nothing || is_open() || who == kNodeItself) return true;
  const User* user = user_of(who);
  if (user == nullptr) return false;
  switch (need) {
    case Need::nothing:
    case Need::user:
      return true;
    case Need::read:
      return any_matches(user->write, key.bytes()) || any_matches(user->read, key.bytes());
    case Need::write:
      return any_matches(user->write, key.bytes());
    case Need::prefix_read:
      return covers(user->write, key.bytes()) || covers(user->read, key.bytes());
    case Need::all_read:
      return all(user->write) || all(user->read);
    case Need::all_write:
      return all(user->write);
    case Need::any_write:
      return !user->write.empty() || user->operate;
    case Need::publish:
      return any_matches(user->may_publish(), key.bytes()) && !is_sentinel_channel(key.bytes());
    case Need::all_channels:
      return may_subscribe(who, "*", true);
    case Need::status:
      return user->status || user->operate;
    case Need::operate:
      return user->operate;
    case Need::users:
      return user->manages_users;
    case Need::backup_users:
      return user->backs_up_users || user->manages_users;
  }
  return false;
}

bool Access::may_invite(BytesView inviter) const {
  if (inviter.empty() || is_open()) return true;
  if (inviter == topology::kAnonymousInviter) return may({}, Need::operate);
  const auto user = who_has(kCurveSecret, inviter);
  return (user && may(*user, Need::operate)) || who_has(kNodeSecret, inviter);
}

bool Access::may_subscribe(Who who, BytesView name, bool is_pattern) const {
  if (is_open() || who == kNodeItself) return true;
  const User* user = user_of(who);
  if (user == nullptr) return false;
  if (is_sentinel_channel(name)) return true;
  const size_t wildcard = is_pattern ? name.find_first_of("*?[\\") : BytesView::npos;
  const auto allows = [&](const std::vector<KeyPattern>& patterns) {
    return wildcard == BytesView::npos ? any_matches(patterns, name)
                                       : covers(patterns, name.substr(0, wildcard));
  };
  return user->channels ? allows(user->channels->subscribe) : allows(user->write) || allows(user->read);
}

Result<Admitted> Access::admit(Who who, Request& request) const {
  if (!is_open()) {
    const std::optional<Need> need = need_of(request);
    if (!need) return {cause::kUnknownRight, kUnknownRight};
    const bool asks_for_file = request.op == Op::file && *need == Need::user;
    if (is_node_key(who) && !knows(who)) who = kOtherNode;
    if (who == kOtherNode && !asks_for_file)
      return {Errc::forbidden, "this key is a former node's, which may only ask for the topology file"};
    if (who == kOtherNode) arg::Redacted::set(request, true);
    const KeyView key = *need == Need::prefix_read ? KeyView(request.value) : KeyView(request.key);
    if (who != kOtherNode && !may(who, *need, key) && !may_read_listed_keys(*this, who, request))
      return {Errc::forbidden, why_not(knows(who) ? *need : Need::user)};
    if (uses_group(request) && who != kNodeItself) {
      for (const DeclaredKey& declared : declared_keys_of(request))
        if (!may(who, info_of(request.op).need, declared.key)) return {Errc::forbidden, kNoRightToKey};
      use_group(request, key_rights(who));
    }
  }
  return Admitted(request);
}

// The encoding begins with the number of patterns, so it is not empty for a user without any rights.
Bytes Access::key_rights(Who who) const {
  Bytes encoded;
  if (may(who, Need::all_write)) return encoded;
  const User* user = user_of(who);
  crdt::Writer writer(encoded);
  writer.uint(user != nullptr ? user->write.size() + user->read.size() : 0);
  if (user == nullptr) return encoded;
  for (const bool writes : {true, false})
    for (const KeyPattern& pattern : writes ? user->write : user->read) {
      writer.bin(pattern.text);
      writer.boolean(pattern.all_that_begin_so);
      writer.boolean(writes);
    }
  return encoded;
}

// Without a key, a pattern has to match all keys.
Bytes KeyRights::confined_to(const std::vector<KeyView>& keys) const {
  std::vector<KeyView> allowed = keys;
  std::erase_if(allowed, [&](KeyView key) { return !allow(key.bytes(), false); });
  Bytes encoded;
  crdt::Writer writer(encoded);
  writer.uint(allowed.size());
  for (const KeyView key : allowed) {
    writer.bin(key.bytes());
    writer.boolean(false);  // The pattern is no prefix.
    writer.boolean(allow(key.bytes(), true));
  }
  writer.nil();
  return encoded;
}

bool KeyRights::match(std::optional<BytesView> key, bool writes) const {
  crdt::Reader reader(encoded_);
  for (uint64_t left = reader.uint(); left > 0 && reader.ok(); --left) {
    const BytesView text = reader.bin();
    const bool is_prefix = reader.boolean(), may_write = reader.boolean();
    const bool matches = is_prefix ? key.value_or(BytesView()).starts_with(text) : key == text;
    if (reader.ok() && matches && (may_write || !writes)) return true;
  }
  return false;
}

// Removes the keys that the user may not read. Totals include other users' requests, so they need `status`.
void Access::hide_hot_keys(Who who, Response& response) const {
  auto report = decode_hot_report(std::exchange(response.value, {}));
  if (!report) return;
  report->has_all_keys = false;
  std::erase_if(report->keys, [&](const HotKey& one) { return !may(who, Need::read, one.key); });
  if (!may(who, Need::status)) {
    report->has_totals = false;
    report->partitions.clear();
    report->total = {};
  }
  response.value = encode_hot_report(*report);
}

void Access::hide(Who who, Op op, Response& response) const {
  if (is_open() || may(who, Need::all_read)) return;
  if (op == Op::hot) return hide_hot_keys(who, response);
  std::vector<Bytes> shown;
  const size_t each = op == Op::keys ? 2 : 1;  // a key and its type, or a conflict
  for (size_t i = 0; i + each <= response.values.size(); i += each) {
    const auto conflict =
        op == Op::keys ? Result<ConflictEntry>(ConflictEntry{}) : decode_conflict(response.values[i]);
    const KeyView key = op == Op::keys ? KeyView(response.values[i])
                        : conflict     ? KeyView(conflict->key)
                                       : KeyView();
    if (!conflict || !may(who, Need::read, key)) {
      ++response.hidden;
      continue;
    }
    for (size_t part = 0; part < each; ++part) shown.push_back(std::move(response.values[i + part]));
  }
  response.values = std::move(shown);
  if (op != Op::conflicts || response.value.size() <= kConflictPlaceBytes) return;
  // The cursor names the first conflict of the next page. If the user may not read that key, the cursor moves
  // past all conflicts with the key's hash, because such a cursor reveals no key name or field name.
  if (may(who, Need::read, BytesView(response.value).substr(kConflictPlaceBytes))) return;
  response.value.resize(sizeof(uint64_t));
  response.value.push_back('\xff');
}

// -- The keys of scripts and transactions (request_transaction.h)

void use_group(Request& request, Bytes rights) {
  const size_t from = group_args_from(request);
  ensure(request.args.size() >= from, "a transaction has its token and its name");
  if (!uses_group(request))
    request.args.insert(request.args.begin() + static_cast<ptrdiff_t>(from), kGroupArgs, Bytes());
  arg::UsesGroup::set(request, true);
  request.args[from] = std::move(rights);
}

void declare_key(Request& request, KeyView key, BytesView watch_token) {
  ensure(uses_group(request), "only a request on a group declares keys");
  crdt::Writer writer(request.args[group_args_from(request) + 1]);
  writer.bin(key.bytes());
  writer.bin(watch_token);
}

std::vector<DeclaredKey> declared_keys_of(const Request& request) {
  std::vector<DeclaredKey> keys;
  if (!uses_group(request)) return keys;
  for (crdt::Reader reader(request.args[group_args_from(request) + 1]);
       reader.ok() && !reader.at_end() && keys.size() <= kDraftKeysMax;) {
    const BytesView key = reader.bin(), token = reader.bin();
    if (reader.ok()) keys.push_back({{key, request.key.database()}, token});
  }
  return keys;
}

// -- The cluster's own keys (request_own_keys.h)

namespace {

// The key names the number of the file that it holds.
bool is_agreement(const Request& request) {
  if (request.op != Op::set || request.condition != Condition::absent || request.expiry.gives_deadline())
    return false;
  const auto revision = decode_revision(request.value);
  return revision &&
         KeyView(request.key).starts_with(Bytes(kOwnKeys) + std::to_string(revision->number) + ":");
}

}  // namespace

std::string why_own(const Request& request) {
  // A client that made its own checked writes could name the reply records of other users.
  if (arg::HasChecks::of(request) && !request.by_user && !request.forwarded)
    return "only the HTTP port takes idempotency keys and entity tags";
  if (request.op == Op::forwarded_transaction && !request.by_user && !request.forwarded)
    return "only a node forwards transactions";
  if (!is_own(request.key)) return {};
  if (is_reply_record(request.key)) return "the records of idempotency keys belong to the cluster itself";
  if (!request.by_user && (reads_key(request.op) || is_agreement(request))) return {};
  return kWhyOwn;
}

}  // namespace atolldb::region

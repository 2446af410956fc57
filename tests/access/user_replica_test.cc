// One node's users with bad input, a full disk and long histories. tests/sim/user_runs.cc tests whole
// clusters.

#include "region/services/users/user_replica.h"

#include <catch2/catch.hpp>

#include "region/io/security/access_source.h"
#include "region/resp/commands/acl_rules.h"
#include "region/resp/dispatch/command_rules.h"
#include "tests/access/fake_peers.h"

namespace atolldb::region {
namespace {

AccessRules one_user(const std::string& entries, const std::string& name = "shop") {
  return parse_access("plain = \"any\"\n[[user]]\nname = \"" + name + "\"\n" + entries, "file").value();
}

struct LoneReplica final : services::FakePeers, EventLog {
  explicit LoneReplica(uint64_t own_actor = 2) : actor(own_actor) {}
  void write(LogLevel /*level*/, std::string_view /*line*/) override {}

  Response call(const Request& request) {
    Response response;
    replica.handle_request(now, request, [&](Response&& given) { response = std::move(given); });
    now = now + Duration::seconds(4);
    replica.flush(now);
    return response;
  }
  Response become(const AccessRules& rules) { return call(change_users_request(replica.rules(), rules)); }

  uint64_t actor;
  Instant now;
  std::optional<Status> disk = ok();
  bool ends_write = false;
  AccessRules in_effect;
  UserReplica replica{
      *this,
      {.kept = UserSet::founded(one_user(""), 1),
       .keep =
           [this](const UserSet&) { return std::exchange(ends_write, false) ? std::optional(ok()) : disk; },
       .adopt = [this](const UserSet& users) { in_effect = users.rules(); }},
      actor,
      [] { return ok(); }};
};

TEST_CASE("users: a full disk, a change takes effect but is not acknowledged", "[access]") {
  LoneReplica node;
  node.disk = Error{Errc::full, "no space"};
  CHECK(node.become(one_user("disabled = true")).outcome == Outcome::unknown);
  CHECK(node.in_effect.users.at(0).disabled);
  CHECK(node.replica.disk_fault() == "no space");
  node.disk = ok();
  CHECK(node.become(node.in_effect).outcome == Outcome::done);
  CHECK(node.replica.disk_fault().empty());
}

TEST_CASE("users: changes overlap slow writes, each reply waits for exactly its own copies", "[access]") {
  LoneReplica here(2), there(3);
  here.others =
      there.others = {{.node = NodeNumber{1}, .local = true, .heard_process = 1, .reachable = true}};
  LoneReplica& slow = GENERATE(false, true) ? here : there;
  slow.disk.reset();
  const auto talk = [&] {
    for (int round = 0; round < 4; ++round)
      for (const auto& [from, to] : {std::pair(&here, &there), std::pair(&there, &here)}) {
        from->now = from->now + Duration::millis(1);
        from->replica.flush(from->now);
        for (const auto& [receiver, message] : std::exchange(from->sent, {}))
          REQUIRE(to->replica.handle_message(to->now, NodeNumber{1}, message));
      }
  };
  size_t done = 0;
  for (const char* name : {"first", "second"}) {
    here.replica.handle_request(here.now, change_users_request({}, one_user("", name)),
                                [&](Response&& reply) { done += reply.outcome == Outcome::done ? 1 : 0; });
    talk();
  }
  CHECK(there.in_effect.users.size() == 3);
  for (size_t writes = 0; writes <= 2; ++writes) {
    CHECK(done == writes);
    slow.ends_write = true;
    talk();
  }
  CHECK(here.replica.set().encoded_size() == here.replica.set().encode().size());
}

TEST_CASE("users: endless changes, the size is bounded and a revocation always fits", "[access]") {
  LoneReplica node;
  const bool is_peer_down = GENERATE(false, true);
  if (is_peer_down) node.others.emplace_back();
  AccessRules rules = one_user("");
  Response last;
  for (int round = 0; round < 20 && last.outcome == Outcome::done; ++round) {
    rules.users[0].write.clear();
    for (size_t i = 0; i < (256U << 10) / kKeyBytesMax; ++i)
      rules.users[0].write.push_back(
          {std::to_string(round) + Bytes(kKeyBytesMax - 8, 'k') + std::to_string(i)});
    last = node.become(rules);
  }
  CHECK((last.code == Errc::too_large) == is_peer_down);
  CHECK(node.replica.set().encode().size() <=
        (is_peer_down ? UserSet::kBytesMax : 2 * UserSet::kRevocationBytesKept));
  CHECK(node.become(one_user("")).outcome == Outcome::done);
}

TEST_CASE("users: bad requests, nothing changes", "[access]") {
  LoneReplica node;
  const Bytes before = node.replica.set().encode();
  AccessRules rules = one_user("");
  rules.users[0].secrets = {GENERATE("none", "password:hunter2", "node:key")};
  CHECK_THAT(node.become(rules).message,
             Catch::StartsWith("the user shop has") && !Catch::Contains("hunter2"));
  CHECK(node.call({.op = Op::merge_users, .value = UserSet::founded(rules, 3).encode()}).outcome ==
        Outcome::rejected);
  CHECK(node.become(one_user("", "root@eu-1")).outcome == Outcome::rejected);
  CHECK(node.call(change_users_request(one_user("", "gone"), one_user("regions = 2", "gone"))).code ==
        Errc::not_found);
  for (size_t size = 0; size < before.size(); ++size)
    CHECK(node.call({.op = Op::merge_users, .value = before.substr(0, size)}).outcome == Outcome::rejected);
  CHECK(node.replica.set().encode() == before);
}

TEST_CASE("users: concurrent grants, the stricter value wins and a shared key is nobody's", "[access]") {
  const std::string digest(64, 'a'), secrets = "secrets = [\"certificate:" + digest;
  UserSet users = UserSet::founded(one_user(secrets + "\"]\nconnections_max = 9\nregions = 2"), 1);
  users.merge(UserSet::founded(
      one_user(secrets + " until 2999-01-31T12:00:00Z\"]\nconnections_max = 300\nregions = 3"), 2));
  const User merged = users.rules().users.at(0);
  CHECK(merged.limits[Limit::connections] == 9);
  CHECK(merged.regions == 3);
  CHECK(merged.secrets.at(0).ends_with(" until 2999-01-31T12:00:00Z"));
  LoneReplica log;
  const auto source = AccessSource::open({.file = "", .kept = &users}, "eu-1", log).value();
  CHECK(source->latest()->who_has(kCertificateSecret, digest));
  const AccessRules other = one_user(secrets + "\"]", "other");
  CHECK_FALSE(users.check(change_between({}, other)));
  users.merge(UserSet::founded(other, 3));
  source->adopt(users);
  CHECK_FALSE(source->latest()->who_has(kCertificateSecret, digest));
  CHECK_THAT(source->fault(), Catch::StartsWith("the users other and shop"));
}

TEST_CASE("users: a concurrent change of the same pattern, no revoked right returns", "[access]") {
  const std::string reader = "read = [\"a*\"]\n", writer = "write = [\"a*\"]\n";
  const auto merged = [](const std::string& first, const std::string& here, const std::string& there) {
    LoneReplica node;
    node.become(one_user(first));
    UserSet other = node.replica.set();
    other.apply(change_between(one_user(first), one_user(there)), 3);
    node.become(one_user(here));
    node.call({.op = Op::merge_users, .value = other.encode()});
    return node.in_effect.users.at(0);
  };
  CHECK(merged(writer, "", reader).read.empty());
  CHECK(merged(reader, "", writer).write.empty());
  CHECK(merged(writer, reader, reader).read.size() == 1);
  CHECK(merged(writer, writer + "subscribe = [\"a*\"]", writer + "publish = [\"a*\"]").may_publish().empty());
}

TEST_CASE("users: created twice, removing the last channel reveals no other channels", "[access]") {
  LoneReplica node;
  const std::string writer = "write = [\"a*\"]\n";
  node.call(
      {.op = Op::merge_users, .value = UserSet::founded(one_user(writer + "publish = [\"b\"]"), 3).encode()});
  node.become(one_user(writer + "publish = []"));
  CHECK(node.in_effect.users.at(0).may_publish().empty());
}

TEST_CASE("users: a node leaves, its open connection keeps only the topology", "[access]") {
  LoneReplica log;
  const auto source = AccessSource::open({"", true}, "eu-1", log).value();
  source->set_roots({root_of_node("eu-2", "key")});
  const Who root = source->latest()->who_has_node_key("key");
  const auto admits = [&](Who who, Op op) {
    Request request{.op = op};
    return source->latest()->admit(who, request).has_value();
  };
  CHECK(admits(root, Op::merge_users));
  CHECK_FALSE(admits(root, Op::get));
  source->set_roots({});
  CHECK_FALSE(admits({}, Op::get));
  CHECK_FALSE(admits(root, Op::merge_users));
  CHECK(admits(root, Op::file));
}

TEST_CASE("users: ACL SETUSER after other changes, it neither adds nor restores rights", "[access]") {
  const auto set = [](const User& user, const std::vector<BytesView>& rules) {
    return resp::with_acl_rules(user, rules, password_secret).value();
  };
  const AccessRules rules = one_user("write = [\"a*\"]\nread = [\"b\"]\nmay = [\"operate\"]\nregions = 2");
  CHECK(describe_user_change(change_between(rules, {{set(rules.users[0], {">new"})}, true})) ==
        "user shop: granted a password");
  CHECK_FALSE(set(rules.users[0], {"-@all"}).operate);
  User user = set(rules.users[0], {"+@all", "~c"});
  user.write.pop_back();
  CHECK(set(user, {"on"}).write == rules.users[0].write);
}

TEST_CASE("users: a reader gets a rule on commands, it keeps its other rights and gains none", "[access]") {
  const std::vector<BytesView> words{"-keys", "~c"};
  const User user = resp::with_acl_rules(one_user("read = [\"b\"]").users[0], words, password_secret).value();
  CHECK(user.commands == "+@all -@write -publish -spublish -monitor -keys");
  CHECK(user.write.empty());
}

TEST_CASE("users: two regions change the rules on commands, both restrictions hold", "[access]") {
  const auto with = [](const std::string& rules) { return one_user("commands = \"+@all " + rules + "\""); };
  UserSet here = UserSet::founded(with("-del"), 1), there = here;
  here.apply(change_between(with("-del"), with("-keys")), 2);
  there.apply(change_between(with("-del"), with("-@hash -del")), 3);
  here.merge(UserSet::decode(there.encode()).value());
  const std::string lists = here.rules().users.at(0).commands;
  CHECK(resp::as_one_list(lists) == "+@all -keys -@hash -del");
  for (const resp::Action action : resp::actions_named("@all"))
    CHECK(rules_allow(lists, action) == rules_allow("+@all -keys -@hash -del", action));
  here.apply(change_between(here.rules(), with("")), 2);
  here.merge(there);
  CHECK(here.rules().users.at(0).commands.empty());
}

AccessRules many_users(size_t count) {
  AccessRules rules{{}, true};
  for (size_t i = 0; i < count; ++i) {
    User& user = rules.users.emplace_back();
    user.name = "u" + std::to_string(i);
    user.secrets = {password_secret(user.name)};
  }
  return rules;
}

TEST_CASE("users: one change among many, a busy peer fetches only its bucket", "[access]") {
  LoneReplica here(2), there(3);
  here.others = there.others = {{.heard_process = 1, .reachable = true}};
  size_t bytes = 0;
  const auto deliver = [&bytes](LoneReplica& from, LoneReplica& to) {
    for (const auto& [receiver, message] : std::exchange(from.sent, {})) {
      bytes = std::max(bytes, message.size());
      REQUIRE(to.replica.handle_message(to.now, {}, message));
    }
    to.replica.flush(to.now);
  };
  const auto fetch = [&](const std::string& added_meanwhile) {
    deliver(here, there);
    deliver(there, here);
    there.call(change_users_request({}, one_user("", added_meanwhile)));
    deliver(here, there);
    CHECK(there.replica.set().version().covers(here.replica.set().version()));
    deliver(there, here);
    deliver(here, there);
    deliver(there, here);
    CHECK(there.replica.set().encode() == here.replica.set().encode());
  };
  here.become(many_users(600));
  fetch("first");
  const size_t whole = std::exchange(bytes, 0);
  here.call(change_users_request(one_user("", "u7"), {{}, true}));
  fetch("second");
  CHECK(there.in_effect.users.size() == 601);
  CHECK(bytes < whole / 8);
  CHECK(decode_users(here.replica.set().encode_list({"u8"}))->users.size() < 20);
  CHECK(encode_users(*decode_users(here.replica.set().encode_list({}))) == encode_users(here.in_effect));
}

TEST_CASE("users: a peer lacks a change that it has named, the exchange ends", "[access]") {
  LoneReplica here(2), there(3), before_rollback(3);
  here.others = there.others = before_rollback.others = {{.heard_process = 1, .reachable = true}};
  const auto deliver = [](LoneReplica& from, LoneReplica& to) {
    for (const auto& [receiver, message] : std::exchange(from.sent, {}))
      REQUIRE(to.replica.handle_message(to.now, {}, message));
    to.replica.flush(to.now);
  };
  before_rollback.become(one_user("disabled = true"));
  deliver(before_rollback, here);
  for (int round = 0; round < 10; ++round) {
    here.now = there.now = here.now + Duration::seconds(1);
    deliver(here, there);
    deliver(there, here);
  }
  CHECK(here.sent.empty());
}

TEST_CASE("users: one change among many, the rights of the others are not rebuilt", "[access]") {
  LoneReplica log;
  const AccessRules rules = many_users(600);
  UserSet users = UserSet::founded(rules, 1);
  const auto source = AccessSource::open({.file = "", .kept = &users}, "eu-1", log).value();
  const auto before = source->latest();
  users.apply({.removed = {{{"u7"}}}}, 1);
  source->adopt(users);
  size_t rebuilt = 0;
  for (const User& user : rules.users) {
    const Who who = before->sign_in(user.name, user.secrets[0]).value();
    CHECK(source->latest()->knows(who) == (user.name != "u7"));
    rebuilt += before->user_of(who) != source->latest()->user_of(who) ? 1 : 0;
  }
  CHECK(rebuilt < 20);
}

TEST_CASE("users: an inviter is removed, its joining machines and their guests lose root for good",
          "[access]") {
  LoneReplica log;
  const std::string key(40, '1');
  UserSet users = UserSet::founded(one_user("may = [\"operate\"]\nsecrets = [\"curve:" + key + "\"]"), 1);
  const auto source = AccessSource::open({.file = "", .kept = &users}, "eu-1", log).value();
  const std::string inviter = users.inviter_of(key);
  users.apply({.added = {{{"shop", FactKind::may, "users"}}}}, 1);
  source->adopt(users);
  source->set_roots({}, {{root_of_node("eu-3", "third"), INT64_MAX, "second"},
                         {root_of_node("eu-2", "second"), INT64_MAX, inviter}});
  const Who guest = source->latest()->who_has_node_key("third");
  CHECK(source->latest()->may(guest, Need::operate));
  const FactName revoked =
      GENERATE_COPY(FactName{"shop"}, FactName{"shop", FactKind::secret, "curve:" + key},
                    FactName{"shop", FactKind::enabled}, FactName{"shop", FactKind::may, "operate"});
  const AccessRules before = users.rules();
  users.apply({.removed = {{revoked}}}, 1);
  source->adopt(users);
  CHECK_FALSE(source->may_invite(inviter));
  CHECK_FALSE(source->latest()->may(guest, Need::operate));
  users.apply(change_between(users.rules(), before), 1);
  CHECK_FALSE(source->lags_behind(inviter));
  CHECK_FALSE(source->lags_behind(key));
  CHECK(source->lags_behind(users.inviter_of(key)));
  source->adopt(users);
  CHECK_FALSE(source->lags_behind(users.inviter_of(key)));
  CHECK(source->may_invite(users.inviter_of(key)));
  CHECK(users.inviter_of(key) > inviter);
  CHECK_FALSE(source->may_invite(inviter));
  CHECK_FALSE(source->latest()->may(guest, Need::operate));
}

TEST_CASE("users: the description of a change, it names patterns and limits", "[access]") {
  const UserChange change =
      change_between(one_user("write = ['a\", b*']"), one_user("read = ['c']\nconnections_max = 9"));
  const std::string text = describe_user_change(change);
  const auto sees_c = [](BytesView pattern) { return pattern == "c"; };
  const std::string shown = "user shop: granted read access to \"c\", revoked write access";
  CHECK(text == shown + " to \"a\\\", b*\", set the limit of connections to 9");
  CHECK(without_hidden_patterns(text, sees_c) == shown + ", set the limit of connections to 9");
  CHECK(without_hidden_patterns(text.substr(0, text.find('*')), sees_c) == shown);
  CHECK(texts_of_user_change(change, 50).at(2) == "user shop: set the limit of connections to 9");
}

}  // namespace
}  // namespace atolldb::region

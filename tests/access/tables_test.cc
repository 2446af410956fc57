// Who may do what, asked of a node for everything that its own tables have: commands, operations, paths. What
// is expected follows from one rule, `may`. Whoever adds a row gets it tested, and whoever forgets who may
// use it is told here.

#include <catch2/catch.hpp>
#include <map>
#include <set>

#include "crdt/base/causes.h"
#include "region/http/paths/console.h"
#include "region/http/protocol/exchange.h"
#include "region/io/ports/gate.h"
#include "region/node/engine.h"
#include "region/resp/connection/connection.h"
#include "tests/resp/encode.h"
#include "tests/storage/virtual_store.h"
#include "tests/topology/small_topology.h"

namespace atolldb::region {
namespace {

class NoLog final : public EventLog {
 public:
  void write(LogLevel, std::string_view) override {}
};

constexpr const char* kInside = "in:key";
constexpr const char* kOutside = "out:key";

User user(const char* name, std::vector<KeyPattern> write, std::vector<KeyPattern> read, bool operates) {
  return {name, std::move(write), std::move(read), operates, operates, {"password:" + std::string(name)}};
}

// What somebody asks for. With a key: to read or to write it.
enum class Does : uint8_t { greet, ask, read, write, write_any, ask_node, all, operate, manage_users };

bool may(const std::string& who, Does does, const std::string& key) {
  if (does == Does::greet) return true;
  if (who == "nobody" || does == Does::manage_users) return false;
  if (does == Does::ask) return true;
  if (does == Does::write_any) return who != "reader";
  if (does == Does::ask_node || does == Does::operate) return who == "operator";
  if (does == Does::all || key != kInside) return false;
  return who == "writer" || (who == "reader" && does == Does::read);
}

struct Site {
  Site() {
    REQUIRE(engine.start(now));
    SecretNumbers numbers;
    const KeyPattern inside{"in:", true}, every{"", true};
    access = std::make_shared<Access>(
        std::vector<User>{user("reader", {}, {inside}, false), user("writer", {inside}, {}, false),
                          user("operator", {}, {}, true), user("owner", {every}, {}, true)},
        true, "digest", numbers);
    gate.set_access(access);
    for (const char* key : {kInside, kOutside}) {
      Request request;
      request.op = Op::set;
      request.key = Key(key);
      request.value = "1";
      const Response response = ask(who("owner"), std::move(request));
      REQUIRE(response.outcome == Outcome::done);
    }
  }

  Who who(const std::string& name) const { return access->sign_in(name, "password:" + name).value_or(Who{}); }

  Response ask(Who who, Request&& request) {
    const node::ClientId client{"client"};
    ClientServer::Accepted accepted{client, std::move(request), who};
    auto admitted = gate.admit(now.monotonic, accepted);
    Response response;
    if (!admitted) {
      response.outcome = Outcome::rejected;
      response.code = general_code(admitted.error().code);
      response.message = admitted.error().message;
      return response;
    }
    engine.handle_request(now, client, *std::move(admitted));
    for (int i = 0; i < 1000; ++i) {
      engine.handle_storage(now);
      node::Output output = engine.take_output();
      if (!output.replies.empty()) {
        gate.answered(client, output.replies.front().response);
        return std::move(output.replies.front().response);
      }
      now.monotonic = now.monotonic + Duration::millis(10);
      engine.handle_tick(now);
    }
    FAIL("the node does not answer");
    return response;
  }

  // All that it holds of keys.
  Bytes held() {
    Bytes out;
    for (const char* key : {kInside, kOutside}) {
      Request request;
      request.op = Op::inspect;
      request.key = Key(key);
      out += ask(who("owner"), std::move(request)).value;
    }
    return out;
  }

  Bytes run(const std::string& name, const std::vector<Bytes>& words) {
    resp::Node node;
    node.access = access;
    node.figures = [] { return resp::NodeFigures{}; };
    node.make_token = [](const Seen&) { return Bytes(); };
    node.region_name = [](RegionId) { return std::string(); };
    node.region_of = [](NodeNumber) { return std::string(); };
    node.open_token = [](BytesView) { return Result<Seen>(Seen{}); };
    node.sign_in = [this](const resp::Session&, BytesView user, BytesView password) {
      return access->sign_in(user, "password:" + Bytes(password));
    };
    resp::Connection connection(1, {}, node, random, {});
    std::vector<resp::Connection::Asked> asked;
    if (name != "nobody") connection.receive(resp::encode({"AUTH", name, name}), asked);
    connection.take_output();
    connection.receive(resp::encode(words), asked);
    while (!asked.empty()) {
      resp::Connection::Asked one = std::move(asked.front());
      asked.erase(asked.begin());
      connection.answer(one.slot, one.number, ask(one.who, std::move(one.request)), asked);
    }
    Bytes out;
    for (const Bytes& bytes : connection.take_output()) out += bytes;
    return out;
  }

  http::Answer call(const std::string& name, const char* method, const std::string& target) {
    const Who caller = who(name);
    http::Call call;
    call.method = method;
    call.target = target;
    call.body = "1";
    const http::Door door{[&](Request&& request) { return ask(caller, std::move(request)); },
                          [] { return std::string("figures"); },
                          [](RegionId) { return std::string(); },
                          [](NodeNumber) { return std::string(); },
                          [&](Need need, KeyView key) { return access->may(caller, need, key); },
                          [&] {
                            Request request;
                            request.op = Op::status;
                            return ask(kNodeItself, std::move(request));
                          }};
    return http::answer(call, door);
  }

  storage::VirtualDisk disk;
  storage::VirtualStoreOptions options = [] {
    storage::VirtualStoreOptions out;
    out.automatic = true;
    return out;
  }();
  storage::VirtualStore store{disk, options, 1};
  NoLog log;
  Now now{{0}, 1'800'000'000'000};
  node::Engine engine{{NodeNumber{1}, 1, {}, ""}, topology::testing::one_region("-", 1), store, log};
  const topology::Node self;
  Gate gate{self, log};
  std::shared_ptr<const Access> access;
  Prng random{1};
};

const std::vector<std::string> kUsers{"nobody", "reader", "writer", "operator"};

bool names_channel(const resp::Command& command) {
  return (command.flags & (resp::Command::kPublishes | resp::Command::kSubscribes)) != 0 &&
         command.arity != -1;
}

// As few words as it takes.
std::vector<Bytes> words_of(const resp::Command& command, const Bytes& key) {
  if ((command.flags & resp::Command::kScript) != 0)
    return {command.name, "return redis.pcall('incr', KEYS[1])", "1", key};
  const auto count = static_cast<size_t>(std::abs(command.arity));
  std::vector<Bytes> words(count, "1");
  words[0] = command.name;
  if (!command.subcommands.empty()) {
    words.resize(std::max<size_t>(2, static_cast<size_t>(std::abs(command.subcommands.front().arity))), "1");
    words[1] = command.subcommands.front().name;
  }
  if (names_channel(command)) words[1] = key;  // These users have the channels of their keys.
  for (const resp::KeySpec& spec : command.keys) {
    if (spec.find == resp::KeySpec::Find::half) words[words.size() - 3] = spec.keyword;
    const resp::KeyRange range = find_keys(spec, std::vector<BytesView>(words.begin(), words.end()));
    for (size_t i = range.begin; i < range.end; i += range.step) words[i] = key;
  }
  return words;
}

Does what(const resp::Command& command) {
  static const std::set<std::string> kGreetings{"auth", "quit", "reset"},
      kOfAllKeys{"flushall", "flushdb", "monitor"};
  if (kGreetings.contains(command.name)) return Does::greet;
  if (kOfAllKeys.contains(command.name)) return Does::all;
  if (command.name == std::string_view("slowlog")) return Does::ask_node;
  if (names_channel(command))
    return (command.flags & resp::Command::kPublishes) != 0 ? Does::write : Does::read;
  if (command.keys.empty()) return Does::ask;
  if (has_movable_keys(command) && !writes_key_at(command, 0))
    return Does::read;  // words_of() adds no STORE.
  return (command.flags & resp::Command::kWrite) != 0 ? Does::write : Does::read;
}

TEST_CASE("access: every Redis command, those who may are served, the others change nothing", "[access]") {
  for (const resp::Command& command : resp::all_commands())
    for (const std::string& name : kUsers)
      for (const char* key : {kInside, kOutside}) {
        if ((command.flags & resp::Command::kClusterPort) != 0) continue;  // The plain port lacks these.
        Site site;
        const Bytes before = site.held(), reply = site.run(name, words_of(command, key));
        INFO(command.name << " " << key << " by " << name << ": " << reply.substr(0, 200));
        const bool refused = reply.starts_with("-NOAUTH") || reply.starts_with("-NOPERM");
        CHECK(refused != may(name, what(command), key));
        if (!refused) continue;
        CHECK(reply.starts_with(name == "nobody" ? "-NOAUTH" : "-NOPERM"));
        CHECK(site.held() == before);
      }
}

Does what(Op op) {
  if ((op >= Op::users && op <= Op::merge_users) || op == Op::set_backup) return Does::manage_users;
  static const std::map<Op, Does> kWithoutKey{{Op::ping, Does::greet},
                                              {Op::keys, Does::ask},
                                              {Op::status, Does::ask_node},
                                              {Op::digest, Does::ask_node},
                                              {Op::scan, Does::all},
                                              {Op::dump, Does::all},
                                              {Op::cut, Does::operate},
                                              {Op::heal, Does::operate},
                                              {Op::file, Does::operate},
                                              {Op::script_alone, Does::ask},
                                              {Op::find_scripts, Does::ask},
                                              {Op::forget_scripts, Does::write_any},
                                              {Op::hot, Does::ask},
                                              {Op::cluster, Does::ask_node},
                                              {Op::await_copies, Does::ask},
                                              {Op::frontier, Does::ask_node},
                                              {Op::track, Does::all},
                                              {Op::await_items, Does::ask},
                                              {Op::end_wait, Does::ask},
                                              {Op::announce, Does::ask},
                                              {Op::channels, Does::all},
                                              {Op::subscribers, Does::all},
                                              {Op::forget_disk, Does::operate},
                                              {Op::compact, Does::operate},
                                              {Op::cancel_compaction, Does::operate},
                                              {Op::repair_time, Does::operate},
                                              {Op::events, Does::ask_node},
                                              {Op::report_event, Does::ask},
                                              {Op::command, Does::ask},
                                              {Op::changes, Does::all},
                                              {Op::event_flags, Does::ask},
                                              {Op::set_event_flags, Does::operate}};
  if (op == Op::get_many || op == Op::report_backup || op == Op::moved_data) return Does::all;
  if (op == Op::forget_backups || op == Op::drop_moved_data) return Does::operate;
  if (op == Op::slow_log) return Does::ask_node;
  if (op == Op::settle || op == Op::forwarded_transaction) return Does::operate;
  if (const auto found = kWithoutKey.find(op); found != kWithoutKey.end()) return found->second;
  if (op == Op::join) return Does::greet;
  if (op == Op::cluster_key) return Does::ask;
  const bool only_looks =
      op == Op::inspect || op == Op::inspect_all || op == Op::route || op == Op::transaction_replies;
  return reads_key(op) || only_looks ? Does::read : Does::write;
}

TEST_CASE("access: every operation of C++ clients and of the atoll command", "[access]") {
  size_t known = 0;
  for (int number = 0; number <= UINT8_MAX; ++number) {
    const Op op{static_cast<uint8_t>(number)};
    if (!is_known(op)) continue;
    ++known;
    for (const std::string& name : kUsers)
      for (const char* key : {kInside, kOutside}) {
        Site site;
        const Bytes before = site.held();
        Request request;
        request.op = op;
        request.key = Key(key);
        request.value = "1";
        request.args = {"1", "1"};
        const Response response = site.ask(site.who(name), std::move(request));
        INFO(info_of(op).name << " " << key << " by " << name << ": " << response.message);
        const bool refused = response.code == Errc::forbidden;
        CHECK(refused != may(name, what(op), key));
        if (refused) CHECK(site.held() == before);
      }
  }
  CHECK(known > 35);
}

Does what(const http::Path& path, const http::Path::Method& method) {
  static const std::map<std::string, Does> kOfNode{
      {"/healthz", Does::greet},       {"/console", Does::greet},    {"/v1/me", Does::greet},
      {"/v1/cluster", Does::ask_node}, {"/readyz", Does::greet},     {"/v1/openapi.json", Does::greet},
      {"/v1/status", Does::ask_node},  {"/metrics", Does::ask_node}, {"/v1/events", Does::ask_node},
      {"/v1/slowlog", Does::ask_node}};
  if (const auto found = kOfNode.find(path.pattern); found != kOfNode.end()) return found->second;
  if (path.pattern == std::string("/v1/inspect") || path.pattern == std::string("/v1/changes/{partition}"))
    return Does::read;
  if (std::string(path.pattern).find("{key}") == std::string::npos) return Does::ask;
  return method.name == std::string("GET") ? Does::read : Does::write;
}

TEST_CASE("access: every HTTP path and method", "[access]") {
  for (const auto& paths :
       {http::value_paths(), http::expiry_paths(), http::collection_paths(), http::sorted_set_paths(),
        http::list_paths(), http::redis_paths(), http::conflict_paths(), http::browsing_paths(),
        http::node_paths(), http::feed_paths()})
    for (const http::Path& path : paths)
      for (const http::Path::Method& method : path.methods)
        for (const std::string& name : kUsers)
          for (const char* key : {kInside, kOutside}) {
            Site site;
            std::string target = path.pattern;
            for (size_t at = target.find('{'); at != std::string::npos; at = target.find('{')) {
              const size_t end = target.find('}', at) + 1;
              target.replace(at, end - at, target.substr(at, end - at) == "{key}" ? key : "1");
            }
            if (target == "/v1/inspect") target += std::string("?key=") + key;
            if (target == "/v1/changes/1") target = std::string("/v1/changes/0?prefix=") + key;
            const Bytes before = site.held();
            const http::Answer answer = site.call(name, method.name, target);
            INFO(method.name << " " << target << " by " << name << ": " << answer.status << " "
                             << answer.body);
            const bool refused = answer.status == 401 || answer.status == 403;
            CHECK(refused != may(name, what(path, method), key));
            if (!refused) continue;
            CHECK((answer.status == 401) == (name == "nobody"));
            CHECK(site.held() == before);
          }
}

TEST_CASE("access: lists have what their reader may see", "[access]") {
  Site site;
  CHECK(site.run("reader", {"KEYS", "*"}) == "*1\r\n$6\r\nin:key\r\n");
  CHECK(site.run("reader", {"DBSIZE"}) == ":1\r\n");
  for (int i = 0; i < 10; ++i) CHECK(site.run("reader", {"RANDOMKEY"}) == "$6\r\nin:key\r\n");
  CHECK(site.run("reader", {"SCRIPT", "FLUSH"}).starts_with("-NOPERM"));
  CHECK(site.run("owner", {"DBSIZE"}) == ":2\r\n");
  CHECK(site.run("operator", {"DBSIZE"}) == ":0\r\n");
}

TEST_CASE("access: one of several keys is somebody else's, nothing is done", "[access]") {
  Site site;
  const Bytes before = site.held();
  CHECK(site.run("writer", {"MSET", kInside, "2", kOutside, "2"}).starts_with("-NOPERM"));
  CHECK(site.run("writer", {"DEL", kInside, kOutside}).starts_with("-NOPERM"));
  CHECK(site.run("writer", {"SUNIONSTORE", kInside, kOutside}).starts_with("-NOPERM"));
  CHECK(site.held() == before);
}

}  // namespace
}  // namespace atolldb::region

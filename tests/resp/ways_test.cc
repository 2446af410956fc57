// Goes through the table of commands, and checks the way of each (rules 24 and 50).

#include <fstream>
#include <iterator>
#include <map>
#include <set>
#include <sstream>

#include "region/resp/connection/way.h"
#include "tests/resp/fixture.h"

namespace atolldb::resp {
namespace {

struct Ways : Fixture {
  Ways() {
    limits.pipeline_first = limits.pipeline_max;
    node.placement = {{}, 16, true, kUsualWholeDatabases};
    node.n = 3;
    node.r = node.w = 2;
    node.cluster_has = [](Ability ability) { return ability != Ability::bundled_pops; };
  }

  // `A` and `B` stand for two keys with these prefixes.
  Way way_with(const Command& command, BytesView arguments, BytesView of_a, BytesView of_b) {
    std::vector<Bytes> words{command.name};
    std::istringstream in{Bytes(arguments)};
    for (Bytes word; in >> word;) words.push_back(Bytes(word == "A" ? of_a : word == "B" ? of_b : "") + word);
    REQUIRE(takes(command.arity, words.size()));
    Session session;  // Without an id, no command blocks.
    return way_of(command, {words.begin(), words.end()}, session, node, false);
  }
};

// These are the arguments of the commands on several keys, unless "A B" makes the command well-formed.
const std::map<BytesView, BytesView> kSeveralKeys{
    {"bitop", "OR A B"},
    {"blmove", "A B LEFT RIGHT 1"},
    {"blmpop", "1 2 A B LEFT"},
    {"blpop", "A B 1"},
    {"brpop", "A B 1"},
    {"brpoplpush", "A B 1"},
    {"bzmpop", "1 2 A B MIN"},
    {"bzpopmax", "A B 1"},
    {"bzpopmin", "A B 1"},
    {"georadius", "A 1 1 1 km STORE B"},
    {"georadiusbymember", "A m 1 km STORE B"},
    {"geosearchstore", "A B FROMLONLAT 1 1 BYRADIUS 1 km"},
    {"lmove", "A B LEFT RIGHT"},
    {"lmpop", "2 A B LEFT"},
    {"move", "A 1"},
    {"mset", "A 1 B 2"},
    {"msetex", "2 A 1 B 2"},
    {"msetnx", "A 1 B 2"},
    {"sintercard", "2 A B"},
    {"smove", "A B m"},
    {"sort", "A STORE B"},
    {"xread", "STREAMS A B 0 0"},
    {"xreadgroup", "GROUP g c STREAMS A B > >"},
    {"zdiff", "2 A B"},
    {"zdiffstore", "A 1 B"},
    {"zinter", "2 A B"},
    {"zintercard", "2 A B"},
    {"zinterstore", "A 1 B"},
    {"zmpop", "2 A B MIN"},
    {"zrangestore", "A B 0 1"},
    {"zunion", "2 A B"},
    {"zunionstore", "A 1 B"},
};

// These arguments make a write of the key `A` well-formed, where its arity alone does not.
const std::map<BytesView, BytesView> kOneKey{
    {"bitfield", "A SET u8 0 1"},    {"geoadd", "A 1 1 m"},          {"hexpire", "A 1 FIELDS 1 f"},
    {"hexpireat", "A 1 FIELDS 1 f"}, {"hgetdel", "A FIELDS 1 f"},    {"hgetex", "A FIELDS 1 f"},
    {"hpersist", "A FIELDS 1 f"},    {"hpexpire", "A 1 FIELDS 1 f"}, {"hpexpireat", "A 1 FIELDS 1 f"},
    {"hsetex", "A FIELDS 1 f v"},    {"linsert", "A BEFORE p v"},    {"xadd", "A * f v"},
    {"xgroup", "CREATE A g 0"},      {"xtrim", "A MAXLEN ~ 1"},      {"zremrangebylex", "A - +"},
};

// Returns the commands in backquotes that precede the mark in the table "What is atomic".
std::set<Bytes> listed_as(BytesView kind) {
  std::stringstream page;
  page << std::ifstream("docs/concepts/groups.md").rdbuf();
  const Bytes text = page.str();
  const size_t end = text.find("`<!--commands: " + Bytes(kind));
  REQUIRE(end != Bytes::npos);
  const size_t begin = text.rfind('`', end - 1) + 1;
  std::istringstream names(lower(BytesView(text).substr(begin, end - begin)));
  return {std::istream_iterator<Bytes>(names), {}};
}

}  // namespace

TEST_CASE("ways: the manual's table of atomic commands agrees with way_of()", "[resp]") {
  const std::set<Bytes> atomic_for_each_group{"del", "exists", "mget", "mset", "touch", "unlink"};
  std::set<Bytes> transactions, separate;
  Ways f;
  for (const Command& command : all_commands()) {
    if (command.has(Command::kScript | Command::kAtOnce | Command::kSubscribes) ||
        !(may_name_several_keys(command) || command.has(Command::kOtherDatabase)))
      continue;
    CAPTURE(command.name);
    const auto listed = kSeveralKeys.find(command.name);
    const BytesView arguments = listed != kSeveralKeys.end() ? listed->second : "A B";
    (f.way_with(command, arguments, "", "") == Way::lone ? transactions : separate).insert(command.name);
    // A command that may block calls the group by itself.
    if (!command.has(Command::kBlocks)) {
      const Way on_one_group = f.way_with(command, arguments, "{g}", "{g}");
      CHECK((on_one_group == Way::group || on_one_group == Way::lone));
    }
    if (atomic_for_each_group.contains(command.name))
      CHECK(f.way_with(command, "A A A A B B", "{g}", "") == Way::each_group);
  }
  CHECK(transactions == listed_as("transaction"));
  CHECK(separate == listed_as("separate"));
}

TEST_CASE("ways: the keys of a row show whether its command stores from sources", "[resp]") {
  std::set<BytesView> stores;
  for (const Command& command : all_commands())
    if (stores_from_sources(command)) stores.insert(command.name);
  CHECK(stores == std::set<BytesView>{"bitop", "pfmerge", "sdiffstore", "sinterstore", "sunionstore",
                                      "zdiffstore", "zinterstore", "zrangestore", "zunionstore"});
}

TEST_CASE("ways: every write of one key lets the next write begin, unless it is listed", "[resp]") {
  const std::set<BytesView> exceptions{
      // These find out from their first reply whether they have to go on in portions.
      "xgroup", "zremrangebylex", "zremrangebyrank", "zremrangebyscore",
      // This is a lone command, because it replaces its key with several writes.
      "restore"};
  size_t writes = 0;
  for (const Command& command : all_commands()) {
    if (!command.has(Command::kWrite) || command.keys.empty() || may_name_several_keys(command) ||
        command.has(Command::kOtherDatabase))
      continue;
    Bytes line = Bytes(command.name) + " ";
    if (const auto listed = kOneKey.find(command.name); listed != kOneKey.end()) {
      line += listed->second;
    } else {
      line += "A";
      for (int word = 2; word < std::abs(command.arity); ++word) line += " 1";
    }
    CAPTURE(line);
    Ways f;
    f.get().receive(line + "\nSET next 1\n", f.asked);
    CHECK(f.output().empty());
    const auto is_next = [](const Connection::Asked& one) { return one.request.key == "next"; };
    CHECK(std::ranges::none_of(f.asked, is_next) == exceptions.contains(command.name));
    ++writes;
  }
  CHECK(writes > 60);
}

}  // namespace atolldb::resp

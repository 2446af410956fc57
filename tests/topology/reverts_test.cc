// An outdated copy of the topology must not take back what was applied since.

#include "topology/reverts.h"

#include <catch2/catch.hpp>
#include <functional>
#include <map>

#include "tests/topology/small_topology.h"

namespace atolldb::topology {
namespace {

using Reverted = std::vector<std::string>;

struct Reverting {
  explicit Reverting(const std::function<void(Topology&)>& colleague) {
    colleague(now.file);
    note_replaced(old, now);
    mine.memtable_bytes *= 2;
  }

  const Topology old = *parse(testing::kSmall, "small.toml");
  Revision now{old};
  Topology mine = old;  // the outdated copy with another change
};

TEST_CASE("reverts: the feed is turned off, a program without the feed is told from an operator",
          "[topology]") {
  Revision now{*parse(testing::kSmall, "small.toml")};
  const auto apply = [](Revision next, uint32_t hours) {
    const Topology before = next.file;
    ++next.number;
    ++next.file.memtable_bytes;
    next.file.feed_hours = hours;
    note_replaced(before, next);
    return next;
  };
  for (const uint32_t hours : {24U, 0U, 24U, 48U, 24U}) {
    now = apply(now, hours);
    Revision as_older_program_reads_it = now;
    as_older_program_reads_it.file.feed_hours = 0;
    CHECK(drops_feed_unknowingly(now, apply(as_older_program_reads_it, 0)) == (hours != 0));
    CHECK_FALSE(drops_feed_unknowingly(now, apply(now, 0)));
  }
}

TEST_CASE("reverts: an outdated copy would take any setting back, it is named unless -t is current",
          "[topology]") {
  const std::map<std::string, std::function<void(Topology&)>> changes{
      {"durability", [](Topology& t) { t.durability = Durability::periodic; }},
      {"strict_disks", [](Topology& t) { t.strict_disks = true; }},
      {"outbox_bytes_max", [](Topology& t) { ++t.outbox_bytes_max; }},
      {"feed_hours", [](Topology& t) { ++t.feed_hours; }},
      {"feed_bytes_max", [](Topology& t) { ++t.feed_bytes_max; }},
      {"database 2",
       [](Topology& t) {
         t.databases = {{2, 0, true}};
       }},
      {"n of region eu", [](Topology& t) { ++t.regions[0].n; }},
      {"r of region eu", [](Topology& t) { ++t.regions[0].r; }},
      {"w of region eu", [](Topology& t) { ++t.regions[0].w; }},
      {"delay_ms of the link between eu and us", [](Topology& t) { t.links[0].delay_ms = 9; }},
      {"bytes_per_second_max of the link between eu and us",
       [](Topology& t) { t.links[0].bytes_per_second_max = 9; }},
      {"name of node eu-2", [](Topology& t) { t.nodes[1].name = "other"; }},
      {"zone of node eu-2", [](Topology& t) { t.nodes[1].zone = "b"; }},
      {"address of node eu-2", [](Topology& t) { t.nodes[1].resp.host = "127.0.0.2"; }},
      {"ring port of node eu-2", [](Topology& t) { ++t.nodes[1].ring.port; }},
      {"public_key of node us-1", [](Topology& t) { t.nodes[2].public_key = "new"; }},
      {"removal of node eu-2", [](Topology& t) { t.nodes.erase(t.nodes.begin() + 1); }}};
  for (const auto& [name, change] : changes) {
    Reverting at(change);
    CHECK(find_reverts(at.old, at.now, at.mine) == Reverted{name});
    CHECK(find_reverts(at.mine, at.now, at.mine) == Reverted{name});  // edited in place
    CHECK(find_reverts(at.old, at.now, at.old) == Reverted{name});
    at.now.replaced.clear();  // as after a change by an older version
    CHECK(find_reverts(at.old, at.now, at.mine) == Reverted{name});
  }
}

TEST_CASE("reverts: the operator has seen the present value or sets a new one, nothing is named",
          "[topology]") {
  Reverting at([](Topology& t) { t.outbox_bytes_max = 5; });
  CHECK(find_reverts(at.now.file, at.now, at.old).empty());
  at.mine.outbox_bytes_max = GENERATE(5, 6);
  CHECK(find_reverts(at.old, at.now, at.mine).empty());
  CHECK(find_reverts(at.mine, at.now, at.mine).empty());
}

TEST_CASE("reverts: -t and the file are outdated by different changes, the older value is named",
          "[topology]") {
  Reverting at([](Topology& t) { t.outbox_bytes_max = 5; });
  const Topology second = at.now.file;
  at.now.file.outbox_bytes_max = 6;
  note_replaced(second, at.now);
  CHECK(find_reverts(at.old, at.now, second) == Reverted{"outbox_bytes_max"});
}

TEST_CASE("reverts: many changes, only the latest are remembered", "[topology]") {
  Reverting at([](Topology&) {});
  for (size_t i = 0; i <= kReplacedMax; ++i) {
    const Topology before = at.now.file;
    ++at.now.file.outbox_bytes_max;
    note_replaced(before, at.now);
  }
  CHECK(at.now.replaced.size() == kReplacedMax);
}

}  // namespace
}  // namespace atolldb::topology

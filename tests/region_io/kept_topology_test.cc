// Which topology file counts for a node that is started, since its cluster has agreed on others.

#include "region/io/config/kept_topology.h"

#include <sys/mount.h>

#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>

#include "tests/region_io/child_process.h"
#include "tests/topology/small_topology.h"
#include "topology/format.h"

namespace atolldb::region {
namespace {

using topology::Revision;
using topology::Topology;
using topology::testing::one_region;

// Four nodes by the third file; the node was started with the first one.
KeptTopology agreed() {
  KeptTopology kept;
  note_followed(kept, one_region("---", 3).file_hash());
  kept.revision = *topology::next_revision(Revision(one_region("---", 3)), one_region("----", 3), true);
  note_followed(kept, kept.revision.file.file_hash());
  return kept;
}

TEST_CASE("kept topology: read as it was written", "[region_io]") {
  const testing::TemporaryDirectory directory;
  const auto none = kept_topology(directory.path());
  REQUIRE(none);
  CHECK_FALSE(*none);
  const KeptTopology kept = agreed();
  REQUIRE(keep_topology(directory.path(), kept));
  const auto read = kept_topology(directory.path());
  REQUIRE(read);
  REQUIRE(*read);
  CHECK((*read)->revision.number == 1);
  CHECK((*read)->revision.file.file_hash() == kept.revision.file.file_hash());
  CHECK((*read)->followed == kept.followed);
}

TEST_CASE("kept topology: a disk without a free byte, takes the file all the same", "[region_io]") {
  const testing::TemporaryDirectory directory;
  const std::string& path = directory.path();
  if (::mount("tmpfs", path.c_str(), "tmpfs", 0, "size=1m") != 0) {
    WARN("skipped: mounting a small tmpfs needs root");
    return;
  }
  hold_room_for_topology(path);
  std::ofstream(path + "/others.log") << std::string(2u << 20, 'x');
  CHECK(std::filesystem::space(path).available == 0);
  CHECK(keep_topology(path, agreed()));
  CHECK(kept_topology(path)->has_value());
  CHECK(::umount(path.c_str()) == 0);
}

TEST_CASE("kept topology: a flipped byte, refused", "[region_io]") {
  const testing::TemporaryDirectory directory;
  REQUIRE(keep_topology(directory.path(), agreed()));
  std::fstream file(directory.path() + "/topology", std::ios::in | std::ios::out | std::ios::binary);
  file.seekp(20);
  file.put('\x7f');
  file.close();
  const auto read = kept_topology(directory.path());
  REQUIRE_FALSE(read);
  CHECK(read.error().code == Errc::corrupt);
}

TEST_CASE("kept topology: a file of before, what was agreed on counts", "[region_io]") {
  const auto chosen = choose_revision(agreed(), one_region("---", 3), "topology.toml");
  REQUIRE(chosen);
  CHECK(chosen->file.nodes.size() == 4);
}

TEST_CASE("kept topology: another ring by hand, refused; another address, taken", "[region_io]") {
  const auto ring = choose_revision(agreed(), one_region("-----", 3), "topology.toml");
  REQUIRE_FALSE(ring);
  CHECK(ring.error().code == Errc::refused);
  CHECK(ring.error().message.find("atoll topology apply") != std::string::npos);
  Topology moved = one_region("----", 3);
  moved.nodes[0].resp.port = 7777;
  const auto address = choose_revision(agreed(), moved, "topology.toml");
  REQUIRE(address);
  CHECK(address->file.nodes[0].resp.port == 7777);
}

TEST_CASE("kept topology: a region comes with a restart, taken once nothing moves", "[region_io]") {
  Topology more = one_region("----", 3);
  topology::Region us;
  us.name = "us";
  us.id = RegionId{1};
  us.n = us.r = us.w = 1;
  us.nodes = {NodeNumber{9}};
  more.regions.push_back(us);
  topology::Node node;
  node.name = "us-1";
  node.number = NodeNumber{9};
  node.region = us.id;
  more.nodes.push_back(node);

  KeptTopology kept = agreed();
  const auto early = choose_revision(kept, more, "topology.toml");
  REQUIRE_FALSE(early);
  CHECK(early.error().message.find("still moving partitions") != std::string::npos);
  kept.revision = topology::settled_revision(kept.revision);
  const auto taken = choose_revision(kept, more, "topology.toml");
  REQUIRE(taken);
  CHECK(taken->number == kept.revision.number);
  CHECK(taken->file.regions.size() == 2);
}

}  // namespace
}  // namespace atolldb::region

// The input gets a checksum, and is read as a coordinator's cursor, as the position of one partition's
// reader, and as a cursor file. An accepted cursor is accepted again after it has been saved.

#include "tests/fuzz/input.h"
#include "tools/atoll/connect/dev_layout.h"
#include "tools/atoll/transfer/cluster/feed_reader.h"

namespace {

using namespace atolldb;

// The handle never sends a request.
const tools::Cluster& idle_cluster() {
  static const auto cluster = [] {
    topology::Topology file = tools::make_topology({});
    file.digest = "digest";
    file.placement.partitions = 2;
    return tools::Cluster::open({file, {}});
  }();
  return *cluster;
}

void read_cursor(BytesView bytes) {
  if (const auto cursor = region::decode_feed_cursor(bytes))
    fuzz::check(bool(region::decode_feed_cursor(encode(*cursor))), "a coordinator's cursor stays valid");
  const region::ReaderOptions options{.resumes_resets = true};
  if (region::PartitionReader reader("digest", {}, {}, options); reader.resume(bytes)) {
    (void)reader.request({});
    fuzz::check(reader.resume(reader.position()) && reader.resume(reader.replay_position()),
                "a position stays valid");
  }
  if (const auto reader = tools::feed::FeedReader::open(idle_cluster(), options, bytes))
    fuzz::check(bool(tools::feed::FeedReader::open(idle_cluster(), options, reader->replay_cursors())),
                "a cursor file stays valid");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const BytesView bytes = fuzz::Input(data, size).rest();
  read_cursor(bytes);
  read_cursor(region::with_checksum(Bytes(bytes)));
  return 0;
}

#include "region/core/state/outgoing.h"

#include <catch2/catch.hpp>
#include <utility>
#include <vector>

using namespace atolldb;

namespace {
struct ForwardedReplies : region::MessageHandler {
  void on(const region::ForwardReply& reply) override { sizes.push_back(reply.response.size()); }

  // Sends one reply of each size, and reads the frames. Returns the sizes of the frames.
  std::vector<size_t> pass(const std::vector<size_t>& sent, const region::FrameHeader& header) {
    for (const size_t size : sent) {
      const Bytes response(size, 'r');
      out.send(NodeNumber{2}, region::ForwardReply{1, response}, region::kForwardFixedBytes + size);
    }
    std::vector<std::pair<NodeNumber, Bytes>> frames;
    out.take_frames(header, frames);
    sizes.clear();
    std::vector<size_t> frame_sizes;
    for (const auto& [to, frame] : frames) {
      BytesView messages = frame;
      const auto found = region::decode_header(messages);
      REQUIRE(found);
      CHECK(found->start == header.start);
      REQUIRE(region::dispatch(messages, *this));
      frame_sizes.push_back(frame.size());
    }
    return frame_sizes;
  }

  region::Outgoing out;
  std::vector<size_t> sizes;
};
}  // namespace

TEST_CASE("outgoing: large messages fill frames of 128 KiB, and small ones share a frame", "[region]") {
  ForwardedReplies link;
  CHECK(link.pass(std::vector<size_t>(5'000, 100), {}).size() == 1);
  const std::vector<size_t> frames = link.pass(std::vector<size_t>(50, 10'000), {});
  CHECK(frames.size() == 4);
  for (const size_t bytes : frames) CHECK(bytes <= 128U << 10);
}

TEST_CASE("outgoing: messages of all sizes keep their order when the header changes its size", "[region]") {
  ForwardedReplies link;
  const std::vector<size_t> sent{10, 70'000, 70'001, 11, 2'000'000, 12, 5'000, 200'000, 13};
  for (const uint32_t start : {1U, 100'000U, 100'000U, 2U}) {
    region::FrameHeader header;
    header.start = start;
    CHECK(link.pass(sent, header).size() > 1);
    CHECK(link.sizes == sent);
    CHECK(link.out.bytes() == 0);
  }
}

#pragma once
// An *extent* is one kibibyte of a string that is changed in place (rule 84 of
// docs/internals/replication.md). The manual calls it a piece. Lanes and lines matter only while
// regions change extents directly: before the cluster has agreed on format 16, and to restore a bitmap.
//
// A *lane* counts for each bit how often the bit was flipped, and lanes merge by the larger count, as in the
// causal-length set (Yu and Rostad, 2020). A bit is 1 if its count is odd in any lane. A region sets bits in
// its own lane, and clears them in all lanes, so bits merge like the members of a set.
//
// A write of several adjacent bits begins a new *line*. Extents of different lines conflict.

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "crdt/base/bytes.h"

namespace atolldb::crdt {

inline constexpr size_t kExtentBytes = 1024;
// Dumps and the change feed show a string of up to this size as one value. Such a short string is stored in
// extents only if a bit command has changed it.
inline constexpr size_t kWholeStringBytesMax = 4 * kExtentBytes;
// As in Redis, only a bit field at one of the last offsets may exceed kStringBytesMax.
inline constexpr uint64_t kStringBytesMax = 512U << 20, kBitmapBytesMax = kStringBytesMax + sizeof(uint64_t);

// The bytes of an extent, or one binary digit of all counts of a lane.
struct BitPlane {
  std::array<uint64_t, kExtentBytes / sizeof(uint64_t)> words{};

  // Takes the first kExtentBytes of `bytes`, padded with zeros.
  static BitPlane of(BytesView bytes);
  char* data() { return reinterpret_cast<char*>(words.data()); }
  BytesView bytes() const { return {reinterpret_cast<const char*>(words.data()), kExtentBytes}; }
  bool is_zero() const { return words == BitPlane().words; }
  BitPlane without(BitPlane other) const;
  // Visits the stretches between the zero words. No stretch begins or ends with a zero byte.
  void visit_runs(const std::function<void(size_t offset, BytesView run)>& visit) const;

  // The packed form consists of a mask of the words that are not zero, and of these words.
  Bytes pack() const;
  // take() and unpack() decode the packed form, and tolerate malformed input. take() also removes the decoded
  // bytes from the front of `bytes`.
  static BitPlane take(BytesView& bytes);
  static BitPlane unpack(BytesView bytes) { return take(bytes); }
};

class Extent {
 public:
  struct Line {
    uint64_t stamp = 0;  // A string begins with the stamp 0.
    uint16_t region = 0;
    // The rank of regions is fixed, so the same region wins in all extents of overlapping writes.
    bool wins_over(const Line& other) const;
    friend bool operator==(const Line&, const Line&) = default;
  };

  Line line;
  uint64_t end = 0;  // The writer's string reached at least this far.
  // The writer expected the key to live this long. The time is 0 if the extent only repeats earlier writes.
  uint64_t until_ms = 0;

  BitPlane bits() const;
  // Returns whether no write has changed the extent since its string began.
  bool is_original() const;

  // Requires: `lane` is not 0, and only one region uses that lane.
  void set_bit(size_t bit, bool value, uint64_t lane);
  void set_bits(BitPlane ones, uint64_t lane);
  void overwrite(const BitPlane& bytes, Line new_line);
  // Requires: both extents have the same line.
  void join(const Extent& other);

  Bytes encode() const;
  // Reads any bytes safely.
  static Extent decode(BytesView bytes);

 private:
  // Maps each lane to its flip counts, with one plane for each binary digit. The plane of the lowest digit
  // comes first, and always exists. Lane 0 initially holds the bytes with which the line began.
  std::map<uint64_t, std::vector<BitPlane>> lanes_;
};

}  // namespace atolldb::crdt

#pragma once
// Deltas of other regions that have come and may not enter yet: this region's own clients come first, a
// takeover collects verdicts, or a disk is full. They wait here and are sent once, rather than dropped and
// sent until they may.

#include <algorithm>
#include <deque>
#include <map>
#include <utility>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/causality/dot_set.h"

namespace atolldb::wan {

class Backlog {
 public:
  using Stream = std::pair<PartitionId, RegionId>;
  static constexpr size_t kBytesMax = 8u << 20;  // of a node; a last delta may go beyond it
  static constexpr size_t kRefusedMax = 100, kSmallBytesMax = 16U << 10;

  bool empty() const { return streams_.empty(); }
  // What was dropped may be asked for again: half of it is left for what is under way already.
  bool takes_more() const { return bytes_ < kBytesMax / 2; }
  bool holds(const Stream& stream) const { return streams_.contains(stream); }
  const std::deque<Stream>& streams() const { return turns_; }

  // True: it waits now, or has come before. False: there is no room.
  // `removes`: it does nothing else.
  bool add(const Stream& stream, const Dot& dot, BytesView delta, bool removes) {
    const auto at = streams_.find(stream);
    if (at != streams_.end() && at->second.came.contains(dot)) return true;
    if (bytes_ >= kBytesMax) return false;
    if (at == streams_.end()) turns_.push_back(stream);
    Waiting& waiting = at == streams_.end() ? streams_[stream] : at->second;
    waiting.deltas.push_back({Bytes(delta), removes});
    removes_ += removes ? 1 : 0;
    waiting.came.insert(dot);
    bytes_ += delta.size();
    return true;
  }

  // `behind`: it lacks an update that comes behind it. It goes alone, and is sent again.
  enum class Entered { yes, not_now, behind, never };
  // Streams in turn give their deltas, each in the order in which they came, until `refusals` of them may not
  // enter now. After one that never may, what came behind it goes, too: it is sent again.
  template <typename Enter>  // Entered(Stream, BytesView)
  void drain(size_t refusals, const Enter& enter) {
    for (refusals = std::min(refusals, turns_.size()); refusals > 0 && !turns_.empty();) {
      const Stream stream = turns_.front();
      turns_.pop_front();
      std::deque<Delta>& deltas = streams_.at(stream).deltas;
      Entered entered = Entered::yes;
      while (!deltas.empty()) {
        entered = enter(stream, deltas.front().bytes);
        if (entered == Entered::not_now || entered == Entered::never) break;
        forget(deltas.front());
        deltas.pop_front();
      }
      if (entered == Entered::not_now) {
        turns_.push_back(stream);
        --refusals;
        continue;
      }
      for (const Delta& delta : deltas) forget(delta);
      streams_.erase(stream);
    }
  }
  // Out of turn, at most so many of those that only remove: a full disk takes them, and they make room for
  // what they wait behind. Those that may not enter either are gone through a few at a time.
  template <typename Enters>  // bool(Stream, BytesView)
  void drain_removes(size_t count, const Enters& enters) {
    if (removes_ > 0)
      drain_out_of_turn(
          count, [](const Delta& delta) { return delta.removes; }, enters);
  }
  // Does the same for small deltas, so that a key that is busy for long does not delay the other keys. Large
  // deltas would cost too much to offer again and again.
  template <typename Enters>
  void drain_small(size_t count, const Enters& enters) {
    drain_out_of_turn(
        count, [](const Delta& delta) { return delta.bytes.size() <= kSmallBytesMax; }, enters);
  }

 private:
  struct Delta {
    Bytes bytes;
    bool removes = false;
  };
  template <typename MayPass, typename Enters>
  void drain_out_of_turn(size_t count, const MayPass& may_pass, const Enters& enters) {
    size_t seen = 0, refused = 0;
    for (auto& [stream, waiting] : streams_) {
      std::erase_if(waiting.deltas, [&, &of = stream](const Delta& delta) {
        if (!may_pass(delta) || seen++ < refused_ || count == 0 || refused == kRefusedMax) return false;
        if (!enters(of, delta.bytes)) return ++refused, false;
        --count;
        forget(delta);
        return true;
      });
    }
    refused_ = refused == kRefusedMax ? refused_ + refused : 0;
  }
  void forget(const Delta& delta) {
    bytes_ -= delta.bytes.size();
    removes_ -= delta.removes ? 1 : 0;
  }
  struct Waiting {
    std::deque<Delta> deltas;
    crdt::DotSet came;  // of those and of what has entered since the first of them came
  };
  std::map<Stream, Waiting> streams_;
  std::deque<Stream> turns_;  // each of them once
  size_t bytes_ = 0, removes_ = 0;
  size_t refused_ = 0;  // The next drain out of turn skips this many deltas, which have been refused.
};

}  // namespace atolldb::wan

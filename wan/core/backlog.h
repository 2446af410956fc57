#pragma once
// Holds the updates of other regions that have arrived for blocked partitions (blocked_streams.cc), so that
// their senders need not repeat them.

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/causality/dot_set.h"

namespace atolldb::wan {

class Backlog {
 public:
  using Stream = std::pair<PartitionId, RegionId>;
  static constexpr size_t kBytesMax = 8u << 20;  // of a node; a last delta may go beyond it
  static constexpr size_t kRefusedMax = 100, kSmallBytesMax = 16U << 10;
  static constexpr uint64_t kAllGroups = 0;  // This is the group of a wide update.

  struct Delta {
    Dot dot;
    Bytes bytes;
    bool removes = false;                           // The delta does nothing else.
    uint64_t group = 0;                             // a hash of the name of its keys' group
    std::shared_ptr<const crdt::DotSet> held = {};  // of the Batch that has brought the delta
    bool has_prerequisites = false;
  };

  bool empty() const { return streams_.empty(); }
  // What was dropped may be asked for again: half of it is left for what is under way already.
  bool takes_more() const { return bytes_ < kBytesMax / 2; }
  bool holds(const Stream& stream) const { return streams_.contains(stream); }
  // Returns whether an arriving delta of this stream has to be tried at once, because add() would drop it,
  // and the stream's first delta may depend on it.
  bool must_be_passed(const Stream& stream) const {
    return bytes_ >= kBytesMax && streams_.at(stream).may_await_later_deltas();
  }
  const std::deque<Stream>& streams() const { return turns_; }
  // Returns those of `dots` that do not wait here.
  crdt::DotSet absent(const Stream& stream, crdt::DotSet dots) const {
    if (const auto at = streams_.find(stream); at != streams_.end()) dots.subtract(at->second.dots);
    return dots;
  }
  // Returns whether any of `dots` waits here, and is of the same group as `delta`, which waits too.
  bool has_of_same_group(const Stream& stream, const Delta& delta, const crdt::DotSet& dots) const {
    const Waiting& waiting = streams_.at(stream);
    if (delta.group == kAllGroups) return waiting.dots.intersects(dots);
    const auto wide = waiting.of_group.find(kAllGroups);
    return waiting.of_group.at(delta.group).intersects(dots) ||
           (wide != waiting.of_group.end() && wide->second.intersects(dots));
  }

  // True: it waits now, or has come before. False: there is no room.
  bool add(const Stream& stream, Delta&& delta) {
    const auto at = streams_.find(stream);
    if (at != streams_.end() && at->second.came.contains(delta.dot)) return true;
    if (bytes_ >= kBytesMax) return false;
    if (at == streams_.end()) turns_.push_back(stream);
    Waiting& waiting = at == streams_.end() ? streams_[stream] : at->second;
    removes_ += delta.removes ? 1 : 0;
    bytes_ += delta.bytes.size();
    for (crdt::DotSet* set : {&waiting.came, &waiting.dots, &waiting.of_group[delta.group]})
      set->insert(delta.dot);
    waiting.deltas.push_back(std::move(delta));
    return true;
  }

  // `behind`: it lacks an update that comes behind it. It goes alone, and is sent again.
  enum class Entered { yes, not_now, behind, never };
  // Streams in turn give their deltas, each in the order in which they came, until `refusals` of them may not
  // enter now. After one that never may, what came behind it goes, too: it is sent again.
  // A stream that has made progress goes behind the refused streams, so that scarce room goes to each in
  // turn.
  template <typename Enter>  // Entered(Stream, Delta)
  void drain(size_t refusals, const Enter& enter) {
    std::vector<Stream> served;
    for (refusals = std::min(refusals, turns_.size()); refusals > 0 && !turns_.empty();) {
      const Stream stream = turns_.front();
      turns_.pop_front();
      const std::deque<Delta>& deltas = streams_.at(stream).deltas;
      const size_t before = deltas.size();
      if (try_empty(stream, enter)) continue;
      deltas.size() < before ? served.push_back(stream) : turns_.push_back(stream);
      --refusals;
    }
    turns_.insert(turns_.end(), served.begin(), served.end());
  }
  // Works like drain(), for one stream.
  template <typename Enter>
  void drain_stream(const Stream& stream, const Enter& enter) {
    if (holds(stream) && try_empty(stream, enter)) std::erase(turns_, stream);
  }
  // Out of turn, at most so many of those that only remove: a full disk takes them, and they make room for
  // what they wait behind. Those that may not enter either are gone through a few at a time.
  template <typename Enters>  // bool(Stream, Delta)
  void drain_removes(size_t count, const Enters& enters) {
    if (removes_ > 0)
      drain_out_of_turn(
          count, [](const Delta& delta, bool) { return delta.removes; }, enters);
  }
  // Does the same for small deltas, so that a key that is busy for long does not delay the other keys. Large
  // deltas would cost too much to offer again and again, so they pass only where they may be awaited.
  template <typename Enters>
  void drain_small(size_t count, const Enters& enters) {
    const auto may_pass = [](const Delta& delta, bool may_be_awaited) {
      return delta.bytes.size() <= kSmallBytesMax || may_be_awaited;
    };
    drain_out_of_turn(count, may_pass, enters);
  }

 private:
  struct Waiting {
    std::deque<Delta> deltas;
    crdt::DotSet dots;  // of those
    crdt::DotSet came;  // of those and of what has entered since the first of them came
    std::map<uint64_t, crdt::DotSet> of_group;  // `dots` by group

    // A delta that is sent again arrives behind later deltas, whose prerequisites can depend on it.
    bool may_await_later_deltas() const { return !deltas.empty() && deltas.front().has_prerequisites; }
  };
  // Returns false if a delta has to go on waiting. Otherwise the stream is removed, except from `turns_`.
  template <typename Enter>
  bool try_empty(const Stream& stream, const Enter& enter) {
    Waiting& waiting = streams_.at(stream);
    std::deque<Delta>& deltas = waiting.deltas;
    while (!deltas.empty()) {
      const Entered entered = enter(stream, deltas.front());
      if (entered == Entered::not_now) return false;
      if (entered == Entered::never) break;
      if (entered == Entered::behind) waiting.came.erase(deltas.front().dot);
      forget(waiting, deltas.front());
      deltas.pop_front();
    }
    for (const Delta& delta : deltas) forget(waiting, delta);
    streams_.erase(stream);
    return true;
  }
  template <typename MayPass, typename Enters>
  void drain_out_of_turn(size_t count, const MayPass& may_pass, const Enters& enters) {
    size_t seen = 0, refused = 0;
    for (auto& [stream, waiting] : streams_) {
      const bool is_awaited = waiting.may_await_later_deltas();
      std::erase_if(waiting.deltas, [&, &of = stream, &from = waiting](const Delta& delta) {
        if (!may_pass(delta, is_awaited) || seen++ < refused_ || count == 0 || refused == kRefusedMax)
          return false;
        if (!enters(of, delta)) return ++refused, false;
        --count;
        forget(from, delta);
        return true;
      });
    }
    refused_ = refused == kRefusedMax ? refused_ + refused : 0;
  }
  void forget(Waiting& waiting, const Delta& delta) {
    waiting.dots.erase(delta.dot);
    const auto group = waiting.of_group.find(delta.group);
    group->second.erase(delta.dot);
    if (group->second.empty()) waiting.of_group.erase(group);
    bytes_ -= delta.bytes.size();
    removes_ -= delta.removes ? 1 : 0;
  }
  std::map<Stream, Waiting> streams_;
  std::deque<Stream> turns_;  // each of them once
  size_t bytes_ = 0, removes_ = 0;
  size_t refused_ = 0;  // The next drain out of turn skips this many deltas, which have been refused.
};

}  // namespace atolldb::wan

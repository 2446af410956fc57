#pragma once
// Writes a stream in the layout of Redis 7.0, which has one sequence of entries and one position for each
// group. A group's position ends before the first entry that the group has not delivered, so the group may
// deliver later entries again, and misses none.

#include <deque>
#include <map>

#include "crdt/types/streams/stream_items.h"
#include "region/rdb/output.h"
#include "region/rdb/steps.h"

namespace atolldb::rdb {

class StreamWriter {
 public:
  explicit StreamWriter(SizeForm form) : form_(form) {}

  // Takes the items in the order of a dump.
  Status add(const crdt::PieceItem& item);
  // Appends the value without its type code. Sets `status` if the format cannot hold the stream.
  Steps write(Bytes& out, Status& status);

 private:
  using Id = crdt::streams::Id;

  struct Consumer {
    uint64_t seen_ms = 0;
    Bytes ids;  // encoded
  };
  struct Group {
    Bytes head, pending;  // encoded
    uint64_t pending_count = 0;
    std::map<Bytes, Consumer> consumers;
  };

  void take(crdt::streams::Entry&& entry);
  void take(const crdt::streams::Top& top);
  void take(const crdt::streams::Group& group);
  void take(const crdt::streams::Consumer& consumer);
  void take(const crdt::streams::Pending& pending);
  void note_head(crdt::streams::Lane lane, Status& status);
  crdt::streams::Entry pop_lowest(Status& status);
  void write_node(Bytes& out, Status& status);

  SizeForm form_;
  std::map<crdt::streams::Lane, std::deque<crdt::streams::Entry>> lanes_;
  std::map<Id, crdt::streams::Lane> heads_;  // the first unwritten entry of each lane
  uint64_t length_ = 0;
  crdt::streams::Top top_;  // of all lanes together
  std::map<crdt::streams::GroupNumber, Group> groups_;
};

}  // namespace atolldb::rdb

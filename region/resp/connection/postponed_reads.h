#pragma once
// Lets a connection drop the reply to a read for which there is no room, and send the read again later. The
// size of a reply is not known when a pipeline's commands begin, so this is what turns a refusal into
// back-pressure.
//
// A connection's commands on one key take effect in their order, also when reads are repeated. All keys of a
// group count as one key here.
// - A read is not postponed if a later command on its key has begun that cannot be repeated, or has been
// answered.
// - Later reads of its key are postponed with it, whatever their replies say.
// - The connection begins no command while any() holds, and repeats a read only when it is the oldest
// command.

#include <cstdint>
#include <vector>

#include "crdt/base/placement.h"
#include "region/request/request.h"
#include "region/request/request_access.h"

namespace atolldb::resp {

class PostponedReads {
 public:
  struct Read {
    region::Request request;
    region::Who who = {};
  };

  // Commands are known by their slot numbers, and are noted in that order.
  void note_request(uint32_t slot, const region::Request& request, region::Who who,
                    const Placement& placement = {});
  // The command makes several requests, on any keys.
  void note_coroutine(uint32_t slot);
  // The command makes several requests, all on this group.
  void note_coroutine(uint32_t slot, KeyView group);
  // The slot was the oldest one, and has been answered.
  void forget(uint32_t slot);

  enum class Reply : uint8_t {
    fits,
    too_large,  // There is no room for it until the client has read others.
    refused,    // The coordinator had too many large replies in flight.
  };
  // A reply has come for a slot that was noted with note_request(). Returns true if it is to be dropped,
  // because the read will be repeated.
  bool postpones(uint32_t slot, Reply reply);
  // Some read has yet to be repeated, or to be answered again.
  bool any() const { return unfinished_ > 0; }
  // Returns the oldest slot's read if it waits to be repeated, or nullptr. It then counts as sent.
  const Read* take_due(uint32_t oldest_slot);

 private:
  enum class State : uint8_t {
    final,     // It is answered, or cannot be repeated.
    any_key,   // a coroutine
    sent,      // a read that may be repeated
    outdated,  // The same, but an earlier read of its key has been postponed.
    waiting,
    repeated,
  };
  struct Entry {
    uint32_t slot = 0;
    State state = State::final;
    uint8_t refusals = 0;
    size_t key_hash = 0;
    Read read;
  };

  Entry& add(uint32_t slot, State state);
  size_t index_of(uint32_t slot) const;
  bool outdate_later_reads(size_t index);

  // Those from begin_ to end_ are in use. The others keep their strings' memory, so that a read allocates
  // nothing.
  std::vector<Entry> entries_;
  size_t begin_ = 0, end_ = 0;
  size_t unfinished_ = 0;  // entries that are outdated, waiting or repeated
};

}  // namespace atolldb::resp

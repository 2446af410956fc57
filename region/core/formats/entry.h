#pragma once
// A delta on its way, in messages between nodes and in what is logged of them.

#include <cstdint>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/causality/hlc.h"
#include "crdt/encoding/fields.h"

namespace atolldb::region {

// A verdict is the decision whether a conditional write, such as SET NX, takes effect ("holds"). It also
// names the deciding epoch and the write's condition (docs/internals/replication.md, rule 12). Nodes of
// version 0.2.0 check that condition again if the write appears only after a failover.
// These numbers are stored on disk, and are never reused.
enum class Verdict : uint8_t {
  none = 0,        // The write is unconditional.
  absent = 1,      // The write holds, because the key or field did not exist.
  present = 2,     // The write holds, because the key or field existed.
  unchanged = 3,   // The write holds, and was computed from the value that it found.
  superseded = 4,  // The write adds no value and overwrites nothing.
};

// A committed verdict carries this epoch, so that it outranks the verdicts of all real epochs.
inline constexpr Epoch kFinal{UINT64_MAX, {}, 0};

// Returns whether the write is conditional and its verdict is not committed. Such a write has no effect yet.
constexpr bool is_pending(Verdict verdict, const Epoch& judged) {
  return verdict != Verdict::none && judged != kFinal;
}

// Names no coordinator: its update has not seen what any epoch has entered, and promises nothing (rule 35).
inline constexpr Epoch kLoneEpoch{1, {}, 0};

// The stamp with which it entered its region, its request id where it has one, and its bytes. The views
// borrow.
struct Entry {
  crdt::Hlc stamp;
  BytesView request_id;
  BytesView delta;
  Epoch epoch = {};  // under which it entered; number 0: that of the message
  Verdict verdict = Verdict::none;
  Epoch judged = {};  // the epoch that gave the verdict
  // Only an increment that its replica acknowledges alone has this: its running total's previous sum (rule
  // 41).
  BytesView sum_before = {};
  // A pending write's first Append may describe the items that it replaces (crdt::FoundItems). No log has
  // this.
  BytesView found_items = {};

  bool weak() const { return !sum_before.empty(); }
  bool pending() const { return is_pending(verdict, judged); }
  void fields(auto& io) {
    io(stamp, request_id, delta);
    io.behind(epoch.number != 0 || verdict != Verdict::none || weak(), epoch);
    io.behind(verdict != Verdict::none || weak(), verdict, judged);
    const bool has_items = verdict != Verdict::none && !found_items.empty();
    io.behind(weak() || has_items, sum_before);
    io.behind(has_items, found_items);
  }
};

}  // namespace atolldb::region

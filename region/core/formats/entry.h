#pragma once
// A delta on its way, in messages between nodes and in what is logged of them.

#include "crdt/base/bytes.h"
#include "crdt/causality/hlc.h"
#include "crdt/encoding/fields.h"
#include "region/core/formats/verdict.h"

namespace atolldb::region {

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

  bool weak() const { return !sum_before.empty(); }
  bool pending() const { return is_pending(verdict, judged); }
  void fields(auto& io) {
    io(stamp, request_id, delta);
    io.behind(epoch.number != 0 || verdict != Verdict::none || weak(), epoch);
    io.behind(verdict != Verdict::none || weak(), verdict, judged);
    io.behind(weak(), sum_before);
  }
};

}  // namespace atolldb::region

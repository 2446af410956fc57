#pragma once
// Answers the readers of the change feed, and tells them which transactions across groups their pages hold
// (rule 118 of docs/internals/replication.md; tests/model/cut_model.py). A *part* is this partition's update
// of such a transaction. A reader can ask for a *cut*: pages with exactly the parts up to a timestamp.
//
//   armed --the time comes, or a later part is about to be merged--> closed --the earlier parts have ended-->
//   sent
//
// The pages are read when the cut closes. A part that is still open then may belong to the cut, and gets a
// page of its own when it is merged. A cut that cannot be made fails, and its pages then count as ordinary
// pages.
//
// No write waits for a cut, unless the reader has first asked for a *hold*. During a hold, writes and parts
// wait. The hold ends when the reader's cut closes, or when the hold expires.
//
// Invariants:
// - A part that is prepared or decided after a cut has closed gets a later timestamp than the cut.
// - No merged part has a later timestamp than `latest_`.
// - No write has begun since the beginning of any unexpired hold in `holds_`.

#include <functional>
#include <list>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "region/core/commit/read_path.h"
#include "region/core/scheduler/key_waits.h"
#include "region/services/feed/changes.h"

namespace atolldb::region {

class FeedCuts {
 public:
  struct OpenPart {
    KeyView record;
    crdt::Hlc stamp;  // The part's timestamp will not be below this one.
  };
  using OpenParts = std::function<std::vector<OpenPart>()>;

  FeedCuts(Term& term, ReadPath& reads, KeyWaits& waits, OpenParts open_parts)
      : term_(term), reads_(reads), waits_(waits), open_parts_(std::move(open_parts)) {}

  bool empty() const { return cuts_.empty() && holds_.empty() && applies_.empty(); }
  // Serves Op::changes.
  void read(const Request& request, const ReplyTo& to, Instant deadline);
  void tick();
  // Call this before a request is performed. A write that begins after a cut's time then stays out of the
  // cut.
  void close_due_cuts() {
    for (Cut& cut : cuts_) close_if_due(cut);
  }
  // Rejects the requests that time out by `due`.
  void expire(Errc code, const char* why, Instant due);

  // Returns true if the request would apply a prepared part, and now waits for the end of the holds.
  bool delay_apply(const Request& request, const ReplyTo& to, Instant deadline);
  void resume_applies(const KeyWaits::Execute& execute);
  // Call this before a part is logged.
  void begin_part(crdt::Hlc stamp);
  // The update `dot` has merged the part of this record, and no later update has changed its keys.
  void end_part(KeyView record, crdt::Hlc stamp, const Dot& dot);
  // The record's transaction has aborted.
  void drop_part(KeyView record);
  // The record is gone. If neither of the two previous functions has said why, its part may have been merged.
  void lose_part(KeyView record);
  // An election or a sync has brought updates whose transactions are unknown.
  void note_unknown_parts();

 private:
  struct Cut {
    Request request;
    ReplyTo to;
    Instant deadline;
    ChangeQuery query;  // From the closing on, the cursor is that of the last complete page.
    std::optional<Instant> closed_at = {};
    Response response = {};
    CutState state = {};
    std::set<Key, KeyLess> awaited =
        {};                  // These are the records of the open parts that may belong to the cut.
    uint64_t passed_ms = 0;  // The pages rely on the passing of this time.
    uint64_t added_ms = 0;   // The latest page of an open part was read at this time, or it is 0.
  };

  struct Hold {
    uint64_t id;
    Instant until;
  };
  struct Apply {
    Request request;
    ReplyTo to;
    Instant deadline;
  };

  uint64_t begin_hold(uint32_t ms);
  bool end_hold(uint64_t id);
  void drop_expired_holds();
  Instant repaid_if_held_until(Instant until) const;
  void block_writes();
  CutState ordinary_state() const;
  bool may_arm(crdt::Hlc cut) const;
  void close_if_due(Cut& cut);
  void close(Cut& cut);
  std::optional<ChangePage> read_pages(Cut& cut, ChangeQuery query);
  bool add_part(Cut& cut, const Dot& dot);
  bool has_rivals(const crdt::DotSet& done, const Dot& dot) const;
  static void fail(Cut& cut);
  void send(Cut& cut);
  void answer(const Request& request, const ReplyTo& to, Instant deadline, Response&& response);

  Term& term_;
  ReadPath& reads_;
  KeyWaits& waits_;
  const OpenParts open_parts_;
  std::list<Cut> cuts_;
  crdt::Hlc latest_;
  std::vector<Hold> holds_;
  std::vector<Apply> applies_;
  // Writes wait until the first time. By the second time, the holds so far are within their share.
  Instant held_until_{INT64_MIN}, repaid_at_{INT64_MIN};
};

}  // namespace atolldb::region

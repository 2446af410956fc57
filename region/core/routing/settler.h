#pragma once
// Sends the requests that end transactions across groups, for the records of this node's coordinators (rule
// 108, "One commit across groups", in docs/internals/replication/commit.md).
//
// - For a decision, it has all prepared groups apply their updates, and then has the decision removed.
//   In a move, the groups that only add data come first, and are prerequisites of the others (rule 117).
// - For a prepared update, it asks the deciding group, and then has the update applied or dropped.
//
// Every request can be repeated. After any failure, the Settler drops its task, and the coordinator reports
// the record again.

#include <cstdint>
#include <map>
#include <memory>
#include <set>

#include "region/core/replica/transaction_record.h"
#include "region/core/routing/router.h"
#include "region/request/request_commit.h"

namespace atolldb::region {

class Settler {
 public:
  Settler(const NodeState& node, Work& work, Router& router) : node_(node), work_(work), router_(router) {}

  bool has_news() const { return !work_.settlements.empty() || work_.out.any_for_settler(); }
  // Takes the reported records and the responses, and sends the requests that follow from them.
  void advance();

 private:
  enum class Stage : uint8_t {
    adding,      // The prepared groups of a move that only add data apply their updates.
    applying,    // The other prepared groups of a decision apply their updates.
    inquiring,   // The deciding group is asked for its decision.
    confirming,  // The deciding group has none, and the prepared group is asked whether it still waits.
    ending,      // The record's own group has got the last request.
  };
  struct Task {
    std::shared_ptr<const Settlement> record;
    Stage stage;
    size_t applies_sent = 0, awaited = 0;
    bool has_failed = false;
    bool adds_first = false;  // The task has begun with the stage `adding`.
  };

  void begin(std::shared_ptr<const Settlement> record);
  void on_response(uint64_t id, const Response& response);
  void send_applies(uint64_t id, Task& task);
  void send(uint64_t id, Task& task, Stage stage, SettleAction action, const Key& key, BytesView ending = {});
  crdt::Prerequisites updates_of(const Settlement& decision, bool (*selects)(WriteKinds)) const;

  const NodeState& node_;
  Work& work_;
  Router& router_;
  std::map<uint64_t, Task> tasks_;
  std::set<KeyView, KeyLess> records_;  // These views point to the keys in `tasks_`.
  uint64_t last_id_ = 0;
  size_t in_flight_ = 0;
};

}  // namespace atolldb::region

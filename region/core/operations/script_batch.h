#pragma once
// Scripts of one key that run one after the other on one draft, and become one update
// (docs/internals/replication.md, rule 23). One by one, a key would take a script for each round trip to the
// replicas.

#include <optional>
#include <vector>

#include "crdt/replica/draft.h"
#include "region/request/request_script.h"

namespace atolldb::region {

// Applies to the draft what mutate_value() has made of `request`.
void apply_write(crdt::Draft& draft, const Request& request, crdt::Hlc stamp, crdt::Mutation& mutation);

class ScriptBatch final : private ScriptKey {
 public:
  // `dot` and `stamp` are the update's. `writes`, if given, receives the requests that change the draft.
  ScriptBatch(const crdt::Replica& data, KeyView key, const Dot& dot, crdt::Hlc stamp,
              crdt::DotSharing sharing = crdt::DotSharing::within_rows,
              std::vector<Request>* writes = nullptr);

  struct Ran {
    // Nothing: the script cannot share the update of those before it, and has to begin the next batch.
    std::optional<Response> response;
    uint64_t steps = 0;
  };
  // Requires: is_open().
  Ran run(Interpreter& interpreter, const Request& script, uint64_t seed);
  // False: the draft has writes that must not take effect, so no further script may see it.
  bool is_open() const { return open_; }

  // The effect of all scripts that have a response. Nothing: they leave the key as it is.
  std::optional<crdt::Delta>& update() { return update_; }
  uint64_t passed() const { return draft_.passed(); }

 private:
  Response perform(const Request& request, ScriptBudget& budget) override;
  bool count_row(BytesView row, bool written);

  const crdt::Hlc stamp_;
  std::vector<Request>* const writes_;
  ScriptBudget* budget_ = nullptr;  // while a request is performed
  crdt::Draft draft_;
  std::optional<crdt::Delta> update_;
  bool open_ = true, first_ = true;
  size_t requests_ = 0;             // of the script that runs
  size_t reads_ = 0;                // the rows that the present request has read
  bool has_expired_items_ = false;  // the key, when the batch began
  bool absent_ = false;             // the key, when the batch began, of a partition with deadlines
  bool changes_ttl_ = false;        // the request that is performed
  bool wrote_ = false;              // the script that runs
};

}  // namespace atolldb::region

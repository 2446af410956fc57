#pragma once
// Buffers the writes of several requests on the keys of one group, and turns them into a single update
// (docs/internals/replication.md, rules 23 and 49). Each key gets a KeyDraft when a request first uses it.
//
// Invariants:
// - Every use of a key passes the Gate. After a refusal, the request has to be undone.
// - A key opens the savepoints of this draft only when it is used, so a savepoint costs nothing for other
// keys.
// - Each key is seen at one time, which is the draft's time at the key's first use.

#include <list>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "region/core/scheduler/key_draft.h"
#include "region/request/request_commit.h"

namespace atolldb::region {

class GroupDraft {
 public:
  // Decides which keys the running request may use now. Without a gate, a draft has only its first key.
  class Gate {
   public:
    virtual bool take(KeyView key) = 0;
    // Takes all keys of the group, and answers Op::keys from the stored rows. Returns nothing if a key is
    // busy.
    virtual std::optional<Response> take_and_list(const Request& keys) = 0;
    virtual crdt::Replica& stored() = 0;
    // Sees each operation before it runs. Returns false if woken clients have to pop first (rule 43).
    virtual bool admit(const Request&) { return true; }
    // The next request of a bundle is about to run.
    virtual void begin_bundle_step() {}
    // Returns whether the bundle has used a key that a blocked client should have changed first (rule 43).
    virtual bool has_overtaken_blocked() const { return false; }

   protected:
    ~Gate() = default;
  };

  // `stored` and `gate` outlive the draft.
  GroupDraft(const crdt::Replica& stored, KeyView first_key, const KeyDraft::Setting& setting,
             Gate* gate = nullptr);
  GroupDraft(const GroupDraft&) = delete;
  GroupDraft& operator=(const GroupDraft&) = delete;

  crdt::Hlc stamp() const { return setting_.stamp; }
  uint64_t first_time_ms() const { return first_.time_ms; }
  const crdt::Origin& origin() const { return setting_.origin; }
  uint64_t real_time() const { return stored_.lead().to_real(stamp().wall_ms()); }
  // Sets the time and the dots for keys that are first used after a pause, and may have been written in it.
  void advance(const KeyDraft::Setting& setting);
  // Returns the previous meter, or nullptr.
  KeyDraft::Meter* set_meter(KeyDraft::Meter* meter) { return std::exchange(meter_, meter); }

  // Begins a script, a transaction or an independent request, which the earlier deletes do not concern.
  void begin_program() {
    ++program_;
    effects_ = nullptr;
    grants_.forget_read();
  }
  // Returns the write with the flag WholeList if it adds items to a list that the running program has
  // deleted. The flag is part of the request, so it lasts when a KeyDraft repeats the write. Requires: the
  // write is on the key of the latest use().
  std::optional<Request> as_whole_list(const Request& write) const;

  // Adds the effects of the running program's further operations (write_effects.h) to `effects`, unless that
  // is nullptr. Returns the previous target.
  uint32_t* report_to(uint32_t* effects) { return std::exchange(effects_, effects); }
  // perform() calls this itself. Requires: the request is on the key of the latest use().
  void note_effects(const Request& request, const Response& response) {
    if (effects_ != nullptr && response.outcome == Outcome::done) add_effects(request, response);
  }

  // The list of grants stays empty without this call.
  void collect_grants() { collects_grants_ = true; }
  GrantList& grants() { return grants_; }

  // The response is meaningless if is_blocked().
  Response perform(const Request& request, size_t removal_limit = SIZE_MAX);
  // Calls KeyDraft::prepare_clear() for the key of the latest use().
  bool prepare_clear(crdt::ClearProgress& progress, size_t rows_max);
  // Returns the key's draft for one request, or nullptr if the key is busy. Writes go through apply().
  KeyDraft* use(KeyView key);
  // Works like use(), and also lets the gate refuse the operation.
  KeyDraft* use_for(const Request& operation);
  // Returns the key's type after the writes so far, without taking the key. Requires: the draft has a gate.
  crdt::Type peek_type(KeyView key);
  // Requires: the write is on the key of the latest use().
  void apply(const Request& write, crdt::Mutation& mutation);
  // Returns whether the gate has refused a key since the latest unblock().
  bool is_blocked() const { return is_blocked_; }
  void unblock() { is_blocked_ = false; }

  // These work like the functions of KeyDraft.
  void savepoint() { savepoints_.emplace_back().grants_before = grants_.size(); }
  void release() { end_savepoint(true); }
  void roll_back() { end_savepoint(false); }
  void expect_releases();
  void stop_sharing() { shares_rows_ = false; }
  // Ends a large savepoint in steps, and returns true at the end. The work is subtracted from `rows_left`. If
  // the writes are kept, the caller then has to perform those in `repeated` again.
  bool end_savepoint(bool keeps, size_t& rows_left, std::list<Request>& repeated);
  bool has_writes() const { return savepoints_.empty() ? has_writes_ : savepoints_.back().has_writes; }
  // The kinds include writes that were rolled back, and writes without effect on a key that has changed.
  WriteKinds write_kinds() const { return kinds_; }
  bool needs_several_updates() const { return needing_several_ > 0; }
  bool has_overtaken_blocked() const { return gate_ != nullptr && gate_->has_overtaken_blocked(); }
  void begin_bundle_step() {
    if (gate_ != nullptr) gate_->begin_bundle_step();
  }
  size_t rows_changed() const { return rows_; }
  // These estimate the size of the buffered values of all keys, and of all keys but the first.
  size_t value_bytes() const { return bytes_; }
  size_t further_bytes() const { return bytes_ - first_.bytes; }
  KeyView latest_key() const { return latest_->key; }
  KeyDraft& latest() { return *latest_->draft; }
  size_t further_keys() const { return further_.size(); }
  uint64_t passed() const;

  // Counts a claimed key as used, so that its requests see it at the draft's present time.
  void pin_time_of(KeyView key) { find_or_add(key); }
  // Returns the first time at which a key expires that has been used so far, or with `of_fields` one of its
  // fields.
  uint64_t first_expiry(bool of_fields);
  // Visits the keys whose watches must end, but no further key twice. Requires: no savepoint is open.
  template <typename Visit>
  void take_changed(const Visit& visit) {
    if (first_.has_changes) visit(first_.key);
    for (Used* used : std::exchange(changed_, {}))
      if (used->is_listed_as_changed = used->has_changes; used->has_changes) visit(used->key);
  }

  bool prepare_update(size_t rows_max);
  // Returns the update under `dot`, or nothing if no key changes. The keys in `also` get a section in any
  // case.
  std::optional<crdt::Delta> take_update(const Dot& dot, std::vector<KeyView> also = {});
  // Returns a private copy of a used key, into which the result of take_update() is merged, if there is one.
  std::unique_ptr<crdt::Draft> preview(KeyView key, const crdt::Delta* update);
  bool only_removes();

 private:
  struct Used {
    KeyView key;
    std::unique_ptr<KeyDraft> draft;  // prepare_update() frees the drafts of further keys.
    uint64_t time_ms = 0;
    size_t requests = 0;
    uint64_t deleted_by = 0;  // This program was the last to delete the key, even if the key was absent.
    uint64_t read_by = 0;  // This program was the last to read values of the key while it reported effects.
    // These four repeat what the draft has said after its latest request.
    size_t rows = 0, bytes = 0;
    bool needs_several = false, has_changes = false;
    bool is_listed_as_changed = false, has_update = false;
  };
  struct Savepoint {
    std::vector<Used*> keys;  // These keys have opened the savepoint.
    bool has_writes = false;
    size_t grants_before = 0;
  };
  using Further = std::map<Key, Used, KeyLess>;

  const Used* find(KeyView key) const;
  Used& find_or_add(KeyView key);
  void set_time(uint64_t time_ms);
  KeyDraft& enter(Used& used);
  void account(Used& used);
  void note_write(const Request& write);
  void add_effects(const Request& request, const Response& response);
  void end_savepoint(bool keeps);
  void pop_savepoint(bool keeps);
  bool prepare_further(size_t rows_max);
  Response list(const Request& keys);
  void index_by_hash();

  const crdt::Replica& stored_;
  KeyDraft::Setting setting_;
  Gate* const gate_;
  KeyDraft::Meter* meter_ = nullptr;
  uint32_t* effects_ = nullptr;
  GrantList grants_{stored_};
  bool collects_grants_ = false;
  Used first_;
  Further further_;
  Used* latest_ = &first_;
  std::vector<Savepoint> savepoints_;
  // These lists hold further keys. `in_order_` has all of them, and the two counters say how far
  // first_expiry() and prepare_update() have come in that list.
  std::vector<Used*> in_order_, changed_;
  size_t dated_ = 0, prepared_ = 0;
  std::multimap<uint64_t, Used*> by_hash_;  // Listings need the keys in this order.
  std::vector<crdt::Delta> sections_;       // These updates of further keys still have provisional dots.
  size_t rows_ = 0, bytes_ = 0, needing_several_ = 0;
  uint64_t passed_ = 0;
  uint64_t program_ = 1;
  std::optional<uint64_t> expires_ms_;
  WriteKinds kinds_;
  bool has_writes_ = false, is_blocked_ = false, shares_rows_ = false, has_advanced_ = false;
};

// Joins the updates of single keys, and adds a section without parts for each of `keys`, which may repeat.
crdt::Delta join_with_empty_sections(std::vector<crdt::Delta>&& sections, std::vector<KeyView> keys,
                                     const Dot& dot);

}  // namespace atolldb::region

#pragma once
// A store that tells the simulation's facts what its node commits, what became durable and what a start found
// on the disk. It can also make scans wait. Everything else goes straight through.

#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "tests/sim/facts.h"
#include "tests/storage/virtual_store.h"

namespace atolldb::sim {

class ObservedStore final : public storage::Store {
 public:
  // `disk`, `facts` and `truth` outlive the store. Without `facts` nothing is noted.
  ObservedStore(std::unique_ptr<storage::VirtualStore> inner, storage::LogPosition checkpoint_at_start,
                uint32_t machine, DiskFacts& disk, Facts* facts, Probes& probes, const Instant& truth)
      : inner_(std::move(inner)),
        checkpoint_at_start_(checkpoint_at_start),
        machine_(machine),
        disk_(disk),
        facts_(facts),
        probes_(probes),
        truth_(truth) {}

  storage::VirtualStore& inner() { return *inner_; }
  // Lets a quarter of all seeds make scans wait, as if their pages were on the disk. A step then waits for up
  // to two of its calls. Nothing is drawn from the simulation's random streams.
  void delay_scans(uint64_t seed);
  bool has_delayed_scan() const { return has_delayed_; }

  Status recover(const RecordVisitor& old, const RecordVisitor& apply, storage::LogRange known = {}) override;
  Result<std::vector<storage::LogPosition>> commit(storage::Batch&& batch) override;
  bool begin_checkpoint(std::vector<storage::Batch::Change>&& meta,
                        std::vector<storage::DeferredMeta>&& deferred = {}) override;
  void flush() override { inner_->flush(); }
  void request_sync(storage::LogPosition end) override { inner_->request_sync(end); }
  storage::Events poll() override;
  bool read_ahead(storage::ScanStep&& step) const override;
  bool read_log_ahead(std::span<const storage::LogPosition> records) const override;

  storage::Found get(BytesView key, Bytes& value) override { return inner_->get(key, value); }
  using Store::walk, Store::walk_meta;
  bool walk(BytesView from, BytesView to, const RowVisitor& visit, storage::Steps* steps) override {
    return inner_->walk(from, to, visit, steps);
  }
  bool skim(BytesView from, BytesView to, const RowVisitor& visit, storage::Steps* steps,
            storage::Detail detail, storage::RowKeyTest is_unneeded) override {
    return inner_->skim(from, to, visit, steps, detail, is_unneeded);
  }
  bool walk_back(BytesView from, BytesView to, const RowVisitor& visit) override {
    return inner_->walk_back(from, to, visit);
  }
  BytesView view_chunk(BytesView key, size_t& offset) override { return inner_->view_chunk(key, offset); }
  storage::Found get_meta(BytesView key, Bytes& value) override { return inner_->get_meta(key, value); }
  bool walk_meta(BytesView from, BytesView to, const RowVisitor& visit, storage::Steps* steps) override {
    return inner_->walk_meta(from, to, visit, steps);
  }
  bool log_damaged() const override { return inner_->log_damaged(); }
  std::vector<storage::Batch::Range> rows_damaged() const override { return inner_->rows_damaged(); }
  Result<Bytes> read_log(storage::LogPosition at) override { return inner_->read_log(at); }
  storage::LogPosition log_begin() const override { return inner_->log_begin(); }
  storage::LogPosition log_end() const override { return inner_->log_end(); }
  uint64_t log_segment_bytes() const override { return inner_->log_segment_bytes(); }
  void release_log(storage::LogPosition keep_from) override { inner_->release_log(keep_from); }
  void hold_log(std::optional<storage::LogPosition> from) override { inner_->hold_log(from); }
  void want_checkpoint() override { inner_->want_checkpoint(); }
  bool wants_checkpoint() const override { return inner_->wants_checkpoint(); }
  storage::Room room() const override { return inner_->room(); }
  bool throttles() const override { return inner_->throttles(); }
  storage::Pressure pressure() const override { return inner_->pressure(); }
  bool secure_space(size_t record_bytes, storage::IfNoSpace otherwise) override {
    return inner_->secure_space(record_bytes, otherwise);
  }
  bool disk_full(storage::Room wanted = storage::Room::plenty) const override {
    return inner_->disk_full(wanted);
  }
  int event_fd() const override { return inner_->event_fd(); }
  storage::Usage usage() const override { return inner_->usage(); }

 private:
  bool delay(uint64_t step) const;

  std::unique_ptr<storage::VirtualStore> inner_;
  storage::LogPosition checkpoint_at_start_;
  uint32_t machine_;
  DiskFacts& disk_;
  Facts* facts_;
  Probes& probes_;
  const Instant& truth_;
  bool recovered_ = false;
  std::optional<uint64_t> delay_seed_;
  mutable std::map<uint64_t, uint64_t> waits_;  // how often each of the delayed steps has waited
  mutable bool has_delayed_ = false;            // since the last poll()
};

}  // namespace atolldb::sim

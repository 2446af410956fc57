#include "crdt/rows/sweeps.h"

#include <utility>

#include "crdt/base/canary.h"
#include "crdt/encoding/codec.h"

namespace atolldb::crdt {

namespace {
constexpr size_t kSweepFields = 4;  // the fields of an encoded Sweep

void note_kept(Sweep& sweep, BytesView key) {
  if (sweep.first_kept.empty() || key < sweep.first_kept) sweep.first_kept = key;
}
}  // namespace

bool Sweep::strip(const RowName& name, Row& row) const {
  if (!is_item(name.tag)) return false;
  const auto gone = [this](const Live& l) { return (l.is_total() ? erased : cleared).contains(l.dot); };
  if (std::erase_if(row.live, gone) == 0) return false;
  if (row.live.empty()) row.subject.clear();
  return true;
}

const Sweep* Sweeps::find(BytesView prefix) const {
  if (sweeps_.empty()) return nullptr;
  const auto at = sweeps_.find(prefix);
  return at == sweeps_.end() ? nullptr : &at->second;
}

bool Sweeps::strip(BytesView prefix, const RowName& name, Row& row) const {
  if (sweeps_.empty() || canary("cleared_row_shown")) return false;
  const Sweep* sweep = find(prefix);
  return sweep != nullptr && sweep->strip(name, row);
}

void Sweeps::begin(const Bytes& prefix, const DotSet& seen, bool takes_all) {
  const auto [it, fresh] = sweeps_.try_emplace(prefix);
  Sweep& sweep = it->second;
  sweep.again = !fresh && !sweep.cursor.empty();
  if (takes_all) {  // Only rows that are written from now on can hold visible values.
    forget_live(sweep);
    sweep.live.emplace();
  }
  sweep.cleared.join(seen);
}

void Sweeps::begin_erasure(const Bytes& prefix, const DotSet& held) {
  begin(prefix, held, true);
  if (!canary("sweep_spares_totals")) sweeps_.at(prefix).erased.join(held);
}

void Sweeps::forget_live(Sweep& sweep) {
  if (sweep.live) live_names_ -= sweep.live->size();
  sweep.live.reset();
}

void Sweeps::note_item(BytesView prefix, const RowName& name, bool is_live) {
  const auto it = sweeps_.find(prefix);
  if (it == sweeps_.end()) return;
  if (is_live) note_kept(it->second, row_key(prefix, name));
  if (!it->second.live) return;
  if (is_live)
    live_names_ += it->second.live->insert(name).second ? 1 : 0;
  else
    live_names_ -= it->second.live->erase(name);
  if (live_names_ > kLiveNamesMax) forget_live(it->second);
}

void Sweeps::advance(const Bytes& prefix, Bytes&& cursor, BytesView first_kept) {
  Sweep& sweep = sweeps_.at(prefix);
  sweep.cursor = std::move(cursor);
  if (!first_kept.empty()) note_kept(sweep, first_kept);
}

void Sweeps::end_pass(const Bytes& prefix) {
  const auto at = sweeps_.find(prefix);
  Sweep& sweep = at->second;
  sweep.cursor.clear();
  sweep.first_kept.clear();
  if (std::exchange(sweep.again, false)) return;
  forget_live(sweep);
  sweeps_.erase(at);
}

Sweeps Sweeps::of_key(const Bytes& prefix) const {
  Sweeps out;
  if (const Sweep* sweep = find(prefix)) {
    out.sweeps_.emplace(prefix, *sweep);
    out.live_names_ = sweep->live ? sweep->live->size() : 0;
  }
  return out;
}

void Sweeps::write(Writer& writer) const {
  writer.array(kSweepFields * sweeps_.size());
  for (const auto& [prefix, sweep] : sweeps_) {
    writer.bin(prefix);
    crdt::write(writer, sweep.cleared);
    writer.bin(sweep.cursor);
    writer.uint(sweep.again ? 1 : 0);
  }
}

void Sweeps::write_erased(Writer& writer) const {
  writer.array(sweeps_.size());
  for (const auto& [prefix, sweep] : sweeps_) crdt::write(writer, sweep.erased);
}

void Sweeps::read_erased(Reader& reader) {
  reader.array_of(sweeps_.size());
  for (auto& [prefix, sweep] : sweeps_) sweep.erased = read_dot_set(reader);
}

Sweeps Sweeps::read(Reader& reader, PartitionId partition) {
  Sweeps out;
  const size_t fields = reader.array();
  if (fields % kSweepFields != 0) reader.fail("a clear that is under way has 4 fields");
  for (size_t i = 0; i < fields && reader.ok(); i += kSweepFields) {
    Bytes prefix(reader.bin());
    const Bytes header = row_key(prefix, header_row());
    const auto parts = parse_row_key(header);
    if (!parts || parts->prefix != prefix || parts->place.partition != partition)
      reader.fail("a clear of another partition");
    if (!out.sweeps_.empty() && prefix <= out.sweeps_.rbegin()->first) reader.fail("clears out of order");
    Sweep sweep;
    sweep.cleared = read_dot_set(reader);
    sweep.cursor = reader.bin();
    if (!sweep.cursor.empty() && !sweep.cursor.starts_with(prefix)) reader.fail("a clear of another key");
    sweep.again = reader.uint(1) == 1;
    sweep.first_kept = items_begin(prefix);
    if (reader.ok()) out.sweeps_.emplace(std::move(prefix), std::move(sweep));
  }
  return out;
}

}  // namespace atolldb::crdt

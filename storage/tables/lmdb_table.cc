#include "storage/tables/lmdb_table.h"

#include <fcntl.h>
#include <lmdb.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <mutex>
#include <shared_mutex>
#include <utility>
#include <vector>

#include "storage/files/directory.h"
#include "storage/files/file_system.h"
#include "storage/tables/lmdb_compactor.h"
#include "storage/tables/lmdb_runs.h"
#include "storage/tables/lmdb_touch.h"
#include "storage/tables/merged_walk.h"
#include "storage/tables/row_checks.h"
#include "storage/tables/row_format.h"

namespace atolldb::storage {
namespace {

constexpr uint64_t kMapBytesUsual = uint64_t{256} << 30;  // address space, not memory
constexpr uint64_t kReservedWrites = 2;
constexpr uint64_t kReserveStep = 1u << 20;
constexpr uint64_t kAmpleFreeBytes = 1u << 30;
constexpr uint64_t kEmptyTableShare = 64;  // A table below this part of a memtable counts as nearly empty.
constexpr uint64_t kFileMapBytes = 64u << 10;  // A file's block count includes its extent metadata.

// LMDB's own errors are negative, the system's are not.
Error lmdb_error(const std::string& what, const std::string& path, int rc) {
  if (rc > 0) return system_error(what + path, rc);
  const bool corrupt = rc == MDB_CORRUPTED || rc == MDB_PAGE_NOTFOUND || rc == MDB_INVALID;
  const Errc code = corrupt ? Errc::corrupt : rc == MDB_VERSION_MISMATCH ? Errc::version : Errc::io;
  return {code, what + path + ": " + mdb_strerror(rc) + (corrupt ? "; " + damage_remedy(path) : "")};
}

// LMDB reports a short write on a full disk as EIO. The last commit stays intact, and a retry writes every
// page again. LMDB returns MDB_PANIC for failures that cannot be retried.
bool nearly_full(const std::string& path) {
  constexpr uint64_t kWriteBytesMax = 4u << 20;  // more than LMDB hands over in one call
  return !has_space(path, kWriteBytesMax);
}

// LMDB 1.0, and its previews from 0.9.90 on, have another file format and take the files of 0.9 for damaged.
// The build refuses them, but a system can replace the shared library afterwards.
Status check_lmdb_version() {
  int major = 0, minor = 0, patch = 0;
  const std::string name = mdb_version(&major, &minor, &patch);
  if (MDB_VERINT(major, minor, patch) < MDB_VERINT(0, 9, 90)) return ok();
  return {Errc::version, "found the library " + name +
                             ", which has another file format; expected LMDB 0.9.24 to 0.9.89. The data is "
                             "unchanged: install such a version, or use Atoll's archive, which contains one"};
}

}  // namespace

struct LmdbTable::Impl {
  MDB_env* env = nullptr;
  LmdbTables tables;
  MDB_txn* read_txn = nullptr;
  bool reading = false;
  std::shared_mutex mapped;  // touch() shares it, because the map must not move under a reader.
  uint64_t page_bytes = 0;   // A file keeps the page size of the machine that has created it.
  // This mask gives the page of an address. It is 0 if the map may not be aligned to the file's pages.
  uintptr_t page_mask = 0;
  uint64_t reserved_end = 0;  // the file offset up to which disk space is allocated
  bool is_reserve_known = false, defers_reserve = false;
  LogPosition checkpoint;
  std::string path;
  const DiskFaults* faults = nullptr;
  size_t runs_bytes = 0;
  std::unique_ptr<LmdbRuns> runs;
  std::unique_ptr<LmdbCompactor> compactor;
  ReclaimableSpace reclaimable;
  std::atomic<uint64_t> reclaimable_bytes{0}, writes_to_merge{0};
  bool pressed = false;  // The last check found no disk reserve. Only the checkpointer uses this.

  // These members belong to the current read transaction.
  LmdbRuns::Layers layers;
  std::array<const Memtable*, 2> above{};
  size_t above_count = 0;

  ~Impl() {
    close_reader();
    if (env) mdb_env_close(env);
  }
  void close_reader() {
    spare_cursors = {};
    for (Probe& probe : probes)
      if (probe.cursor) mdb_cursor_close(std::exchange(probe.cursor, nullptr));
    if (read_txn) mdb_txn_abort(std::exchange(read_txn, nullptr));
  }
  void read_page_size() {
    MDB_stat stat;
    mdb_env_stat(env, &stat);
    page_bytes = stat.ms_psize;
    page_mask = std::cmp_less_equal(page_bytes, ::getpagesize()) ? ~(page_bytes - 1) : 0;
  }
  bool is_merged() const { return runs->merged_writes() >= writes_to_merge; }
  // On a full disk, merging deletions into the tree may free space.
  bool wants_merge() const {
    return runs->wants_merge(pressed || (!is_merged() && runs->writes() >= writes_to_merge));
  }
  bool wants_compaction_step() const {
    return compactor->has_work([this] { return is_merged(); });
  }
  MDB_dbi dbi(Part part) const { return tables.parts[static_cast<size_t>(part)]; }

  // Caches a cursor for point reads in the current read transaction.
  struct Probe {
    MDB_cursor* cursor = nullptr;
    uint64_t reader = 0;
  };
  Probe probes[2];
  std::array<std::unique_ptr<Cursor>, 2> spare_cursors;  // for the next walk over each part
  uint64_t readers = 0;
  std::optional<Error> failed;

  MDB_cursor* probe(Part part) {
    MDB_txn* txn = reader();
    Probe& probe = probes[static_cast<size_t>(part)];
    if (probe.reader == readers) return probe.cursor;
    const int rc =
        probe.cursor ? mdb_cursor_renew(txn, probe.cursor) : mdb_cursor_open(txn, dbi(part), &probe.cursor);
    if (rc != 0) return nullptr;
    probe.reader = readers;
    return probe.cursor;
  }

  bool is_absent(MDB_cursor* at, BytesView key, int found, MDB_val next, MDB_val data, RowChecks& checks);
  bool disordered() {
    failed = Error{Errc::corrupt, "the order of the rows in " + path + " is damaged; " + damage_remedy(path)};
    return false;
  }

  // Returns the current read transaction, and begins one if necessary.
  MDB_txn* reader() {
    if (reading) return read_txn;
    if (runs) hold_layers();
    const int rc = read_txn ? mdb_txn_renew(read_txn) : mdb_txn_begin(env, nullptr, MDB_RDONLY, &read_txn);
    ensure(rc == 0, "LMDB gives its only reader a transaction");
    reading = true;
    ++readers;
    return read_txn;
  }

  // Pins the layers before the tree's snapshot is taken, so rows that have left the layers are in that tree.
  void hold_layers() {
    layers = runs->layers();
    above_count = 0;
    for (const auto* layer : {&layers.newer, &layers.older})
      if (*layer) above[above_count++] = layer->get();
  }

  uint64_t free_pages(uint64_t from) const;
  Status check_length() const;
  void find_reserve(uint64_t end, uint64_t most);
  Status open(uint64_t bytes);
  Status read_checkpoint();
  Found assemble(MDB_dbi table, StoredKey& key, const StoredRow& first, Bytes& value);
  Written outcome(int rc, const char* what, std::optional<Error>& error) const;
};

LmdbTable::LmdbTable(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
LmdbTable::~LmdbTable() = default;

Status LmdbTable::Impl::open(uint64_t bytes) {
  int rc = open_environment(path, bytes == 0 ? kMapBytesUsual : bytes, env);
  if (rc != 0) return lmdb_error("open ", path, rc);
  read_page_size();
  if (Status whole = check_length(); !whole) return whole;
  int dead = 0;
  mdb_reader_check(env, &dead);
  if ((rc = mdb_env_sync(env, 1)) != 0) return lmdb_error("sync ", path, rc);
  // An earlier process may have been killed between the rename of a compaction and its sync.
  if (Status synced = sync_directory(path); !synced) return synced;
  if ((rc = open_tables(env, tables)) != 0) return lmdb_error("open the tables in ", path, rc);
  return read_checkpoint();
}

Status LmdbTable::Impl::read_checkpoint() {
  MDB_val key = to_val(kCheckpointKey), data;
  int rc = mdb_get(reader(), dbi(Part::meta), &key, &data);
  if (rc != 0 && rc != MDB_NOTFOUND) return lmdb_error("read the checkpoint's position in ", path, rc);
  std::optional<CheckpointState> state;
  if (rc == MDB_NOTFOUND)
    state.emplace();
  else if (const auto row = decode_row(kCheckpointKey, to_view(data)))
    state = decode_checkpoint(row->payload);
  if (!state)
    return {Errc::corrupt,
            "the checkpoint's position in " + path + " does not verify; " + damage_remedy(path)};
  checkpoint = state->position;
  auto found = std::make_unique<LmdbRuns>(env, tables, runs_bytes,
                                          [this](const TreeChanges& changes) { compactor->repeat(changes); });
  rc = found->load(reader(), std::move(*state));
  if (rc == MDB_CORRUPTED) {
    disordered();
    return *failed;
  }
  if (rc != 0) return lmdb_error("read the last checkpoints in ", path, rc);
  runs = std::move(found);
  return ok();
}

Result<std::unique_ptr<LmdbTable>> LmdbTable::open(const std::string& directory, const Options& options) {
  if (Status usable = check_lmdb_version(); !usable) return usable.error();
  auto impl = std::make_unique<Impl>();
  impl->path = directory;
  impl->faults = options.faults;
  impl->defers_reserve = options.defers_reserve;
  impl->runs_bytes = options.runs_bytes;
  impl->compactor =
      std::make_unique<LmdbCompactor>(directory, impl->tables, options.runs_bytes, options.faults);
  if (Status opened = impl->open(options.map_bytes); !opened) return opened.error();
  std::unique_ptr<LmdbTable> table(new LmdbTable(std::move(impl)));
  table->end_read();
  return table;
}

Found LmdbTable::get(Part part, BytesView key, Bytes& value) {
  if (key.empty() || key.size() > kRowKeyBytesMax) return Found::no;
  StoredKey stored(key);
  MDB_cursor* at = impl_->probe(part);
  if (!at) return Found::damaged;
  MDB_val k = to_val(stored.view()), data;
  const int rc = mdb_cursor_get(at, &k, &data, MDB_SET_RANGE);
  if (rc != 0 || to_view(k) != stored.view()) {
    RowChecks checks(part == Part::rows && key.size() >= kKeyHeadBytes ? key.substr(0, kKeyHeadBytes) : "");
    return impl_->is_absent(at, stored.view(), rc, k, data, checks) ? Found::no : Found::damaged;
  }
  const auto row = decode_row(stored.view(), to_view(data));
  if (!row || row->kind == RowKind::more) return Found::damaged;
  if (row->kind == RowKind::first) return impl_->assemble(impl_->dbi(part), stored, *row, value);
  value.assign(row->payload);
  return Found::yes;
}

// A flipped bit in a key can hide a row from a search. A misled search ends next to the damaged key, so the
// two entries on each side must be in order, and the nearest ones must pass their checksums. `found` is the
// search's result code; if it is 0, the cursor `at` is on `next`.
bool LmdbTable::Impl::is_absent(MDB_cursor* at, BytesView key, int found, MDB_val next, MDB_val data,
                                RowChecks& checks) {
  if (found != 0 && found != MDB_NOTFOUND) return disordered();
  bool certain = true;
  MDB_val further, unused;
  if (found == 0) {
    if (to_view(next) <= key) return disordered();
    certain = checks.is_other_row(to_view(next), to_view(data));
    const int rc = mdb_cursor_get(at, &further, &unused, MDB_NEXT);
    if (rc != MDB_NOTFOUND && (rc != 0 || to_view(further) <= to_view(next))) return disordered();
    if (rc == 0 && mdb_cursor_get(at, &further, &unused, MDB_PREV) != 0) return disordered();
  }
  MDB_val before;
  int rc = mdb_cursor_get(at, &before, &data, found == 0 ? MDB_PREV : MDB_LAST);
  if (rc == MDB_NOTFOUND) return certain;
  if (rc != 0 || to_view(before) >= key) return disordered();
  certain = certain && checks.is_other_row(to_view(before), to_view(data));
  rc = mdb_cursor_get(at, &further, &unused, MDB_PREV);
  if (rc != MDB_NOTFOUND && (rc != 0 || to_view(further) >= to_view(before))) return disordered();
  return certain;
}

Found LmdbTable::Impl::assemble(MDB_dbi table, StoredKey& key, const StoredRow& first, Bytes& value) {
  if (first.length > kRecordBytesMax) return Found::damaged;
  Bytes whole;
  whole.reserve(first.length);
  whole.assign(first.payload);
  for (uint16_t chunk = 1; whole.size() < first.length; ++chunk) {
    key.set_chunk(chunk);
    MDB_val k = to_val(key.view()), data;
    if (mdb_get(reader(), table, &k, &data) != 0) return Found::damaged;
    const auto row = decode_row(key.view(), to_view(data));
    if (!row || row->kind != RowKind::more || row->payload.empty()) return Found::damaged;
    whole.append(row->payload);
  }
  if (whole.size() != first.length) return Found::damaged;
  value = std::move(whole);
  return Found::yes;
}

void LmdbTable::end_read() {
  if (!std::exchange(impl_->reading, false)) return;
  mdb_txn_reset(impl_->read_txn);
  impl_->layers = {};
}

std::optional<Error> LmdbTable::failed() const { return impl_->failed; }

LogPosition LmdbTable::checkpoint() const { return impl_->checkpoint; }

Status LmdbTable::remap() {
  end_read();
  const std::lock_guard lock(impl_->mapped);
  if (impl_->compactor->awaits_exchange()) {
    impl_->close_reader();
    impl_->env = impl_->compactor->exchange(impl_->env);
    impl_->read_page_size();
    impl_->runs->move_to(impl_->env);
    impl_->reserved_end = 0;
    impl_->reclaimable = {};
    return ok();
  }
  const int rc = mdb_env_set_mapsize(impl_->env, map_bytes_of(impl_->env) * 2);
  if (rc != 0) return lmdb_error("grow the map of ", impl_->path, rc);
  return ok();
}

void LmdbTable::touch(BytesView key_head) {
  const std::shared_lock lock(impl_->mapped);
  touch_rows(impl_->env, impl_->dbi(Part::rows), key_head);
}

void LmdbTable::touch(const ScanStep& step) {
  const std::shared_lock lock(impl_->mapped);
  touch_rows(impl_->env, impl_->dbi(Part::rows), step);
}

bool LmdbTable::is_in_memory(BytesView head) { return are_rows_in_memory(impl_->probe(Part::rows), head); }
uint64_t LmdbTable::used_bytes() const { return file_bytes(impl_->env); }
uint64_t LmdbTable::reclaimable_bytes() const { return impl_->reclaimable_bytes; }
LmdbCompactor& LmdbTable::compactor() { return *impl_->compactor; }
void LmdbTable::merge_soon(uint64_t writes) { impl_->writes_to_merge = writes; }

std::span<const Memtable* const> LmdbTable::above() {
  impl_->reader();
  return {impl_->above.data(), impl_->above_count};
}

uint64_t LmdbTable::above_bytes() const { return impl_->runs->bytes(); }
std::vector<Batch::Range> LmdbTable::rows_damaged() const { return impl_->runs->state().damaged; }

// Detects a file that a copy or a repair has truncated. LMDB would read past its end, which kills the
// process. Pages that were freed before they were ever written may be missing at the end.
Status LmdbTable::Impl::check_length() const {
  MDB_envinfo info;
  mdb_env_info(env, &info);
  mdb_filehandle_t file = -1;
  struct stat stat {};
  if (mdb_env_get_fd(env, &file) != 0 || ::fstat(file, &stat) != 0) return ok();
  const uint64_t there = static_cast<uint64_t>(stat.st_size) / page_bytes, pages = info.me_last_pgno + 1;
  if (there >= pages || free_pages(there) == pages - there) return ok();
  return {Errc::corrupt, path + "/data.mdb was cut short: found " + std::to_string(stat.st_size) +
                             " bytes, expected " + std::to_string(pages * page_bytes) + "; " +
                             damage_remedy(path)};
}

// Counts the free pages from page number `from` on.
uint64_t LmdbTable::Impl::free_pages(uint64_t from) const {
  ReadTxn at(env);
  uint64_t pages = 0;
  for (int rc = at.seek(kFreePages, {}); rc == 0; rc = at.next()) {
    const auto number = [&](uint64_t i) {  // A record holds a count, followed by page numbers.
      uint64_t value = 0;
      std::memcpy(&value, at.data().data() + i * sizeof value, sizeof value);
      return value;
    };
    const uint64_t count = std::min<uint64_t>(number(0), at.data().size() / sizeof(uint64_t) - 1);
    for (uint64_t i = 1; i <= count; ++i) pages += number(i) >= from ? 1 : 0;
  }
  return pages;
}

// Finds the reserve that an earlier process has allocated behind the file's end. Allocating it again needs no
// space, and fails if the file has less.
void LmdbTable::Impl::find_reserve(uint64_t end, uint64_t most) {
  mdb_filehandle_t file = -1;
  struct stat stat {};
  if (mdb_env_get_fd(env, &file) != 0 || ::fstat(file, &stat) != 0) return;
  const uint64_t until = std::min(static_cast<uint64_t>(stat.st_blocks) * 512, end + most);
  for (const uint64_t less : {uint64_t{0}, kFileMapBytes}) {
    if (until <= end + less) return;
    const uint64_t bytes = until - less - end;
    if (::fallocate(file, FALLOC_FL_KEEP_SIZE, static_cast<off_t>(end), static_cast<off_t>(bytes)) != 0)
      continue;
    reserved_end = end + bytes;
    return;
  }
}

// The reserve allows for a merge step that rewrites every page of a small table. The rows of runs are also
// stored twice until their merge is complete, on pages that are two thirds full.
bool LmdbTable::reserve(uint64_t largest) {
  impl_->reclaimable_bytes = impl_->reclaimable.estimate(impl_->env, impl_->tables);
  const uint64_t end = used_bytes();
  const uint64_t step = kMergeStep.rows * impl_->page_bytes;
  const uint64_t twice = impl_->runs->bytes() * 3 / 2;
  const auto wanted_for = [&](uint64_t used) {
    return kReservedWrites * (std::min(step, used) + largest * 5 / 2) + twice;
  };
  if (!std::exchange(impl_->is_reserve_known, true)) impl_->find_reserve(end, wanted_for(end) + kReserveStep);
  const uint64_t reserved = std::max(impl_->reserved_end, end) - end;
  impl_->pressed = false;
  if (reserved >= wanted_for(end)) return true;
  const uint64_t free = free_page_bytes(impl_->env, impl_->tables);
  const uint64_t wanted = wanted_for(end - std::min(free, end));
  if (free + reserved >= wanted) return true;
  const uint64_t more = (wanted - free + kReserveStep - 1) / kReserveStep * kReserveStep;
  impl_->pressed = true;
  if (impl_->faults && impl_->faults->full) return false;
  // Some file systems would consume all remaining space in a failing fallocate().
  if (!has_space(impl_->path, more - std::min(reserved, more))) return false;
  mdb_filehandle_t file;
  if (mdb_env_get_fd(impl_->env, &file) != 0) return true;
  // A nearly empty table may leave its reserve unallocated, as long as the disk is far from full.
  const bool defers = impl_->defers_reserve && end < largest / kEmptyTableShare &&
                      has_space(impl_->path, more + kAmpleFreeBytes);
  const uint64_t allocated = defers ? kReserveStep : more;
  const bool taken =
      ::fallocate(file, FALLOC_FL_KEEP_SIZE, static_cast<off_t>(end), static_cast<off_t>(allocated)) == 0;
  if (taken) impl_->reserved_end = std::max(impl_->reserved_end, end + allocated);
  // On a file system without fallocate(), the table works without a reserve.
  impl_->pressed = !taken && (errno == ENOSPC || errno == EDQUOT);
  return !impl_->pressed;
}

Table::Written LmdbTable::Impl::outcome(int rc, const char* what, std::optional<Error>& error) const {
  if (rc == 0) return Written::done;
  if (rc == EIO && nearly_full(path)) rc = ENOSPC;
  error = lmdb_error(what, path, rc);
  if (rc == MDB_MAP_FULL) return Written::needs_remap;
  if (error->code != Errc::full) return Written::failed;
  compactor->note_full_disk();
  return Written::disk_full;
}

Table::Written LmdbTable::write(const MemtablePair& changes, LogPosition position,
                                std::optional<Error>& error) {
  const bool fails = impl_->faults != nullptr && impl_->faults->no_checkpoints;
  return impl_->outcome(fails ? ENOSPC : impl_->runs->write(changes, position), "checkpoint into ", error);
}

bool LmdbTable::wants_merge() const { return impl_->wants_merge() || impl_->wants_compaction_step(); }
bool LmdbTable::is_full() const { return impl_->runs->is_full(); }
bool LmdbTable::is_merge_behind() const { return impl_->runs->is_merge_behind(); }

Table::Written LmdbTable::merge(std::optional<Error>& error) {
  if (impl_->faults && impl_->faults->no_checkpoints) return Written::disk_full;
  const bool compacts = impl_->wants_compaction_step();
  const int rc = !compacts || impl_->wants_merge() ? impl_->runs->merge() : 0;
  if (rc != 0 || !impl_->wants_compaction_step()) return impl_->outcome(rc, "merge checkpoints in ", error);
  if (const Status stepped = impl_->compactor->step(impl_->env); !stepped) {
    error = stepped.error();
    return Written::failed;
  }
  return impl_->compactor->awaits_exchange() ? Written::needs_remap : Written::done;
}

// -- the cursor

class LmdbTable::LmdbCursor final : public Table::Cursor {
 public:
  LmdbCursor(Impl& table, MDB_dbi dbi) : table_(table), dbi_(dbi) {}
  ~LmdbCursor() override {
    if (cursor_) mdb_cursor_close(cursor_);
  }
  LmdbCursor(const LmdbCursor&) = delete;
  LmdbCursor& operator=(const LmdbCursor&) = delete;

  // Begins a walk in the current read transaction, and forgets the previous walk.
  void open(BytesView key_head) {
    checks_ = RowChecks(key_head);
    valid_ = false;
    key_ = {};
    stored_key_ = data_ = {};
    steps_ = 0;
    MDB_txn* txn = table_.reader();
    const int rc = cursor_ ? mdb_cursor_renew(txn, cursor_) : mdb_cursor_open(txn, dbi_, &cursor_);
    sound_ = rc == 0 || table_.disordered();
  }
  bool holds_large_value() const { return !assembled_.empty(); }

  void seek(BytesView from) override {
    if (!cursor_) return;
    stored_key_ = to_val(from);
    int rc = step(from.empty() ? MDB_FIRST : MDB_SET_RANGE);
    if (!from.empty() && (rc != 0 || to_view(stored_key_) != from)) {
      if (!table_.is_absent(cursor_, from, rc, stored_key_, data_, checks_)) sound_ = false;
      if (rc == 0 && !go_back()) rc = step(MDB_SET_RANGE);
    }
    settle(rc);
    // If `from` is a stored key plus zero bytes, that key's chunk number can make it sort after `from`.
    while (valid_ && key_ < from) next();
  }
  void next() override {
    const void* const before = stored_key_.mv_data;
    settle(step(MDB_NEXT));
    if (valid_ && ++steps_ > kStepsOfPointRead && page_of(before) != page_of(stored_key_.mv_data))
      prefetch_page();
  }
  // The forward search checks the neighbours of `to` for damage.
  void seek_before(BytesView to) override {
    if (!cursor_) return;
    seek(to);
    sound();
    if (valid_) return previous();
    settle<MDB_PREV>(step(MDB_LAST));
  }
  void previous() override { settle<MDB_PREV>(step(MDB_PREV)); }

  Found read(BytesView& value) override {
    const auto& row = checks_.decode(to_view(stored_key_), to_view(data_));
    if (!row || row->kind == RowKind::more) return Found::damaged;
    if (row->kind == RowKind::whole) {
      value = row->payload;
      return Found::yes;
    }
    StoredKey stored(key_);
    const Found found = table_.assemble(dbi_, stored, *row, assembled_);
    if (found == Found::yes) value = assembled_;
    return found;
  }

  // The row at which a walk stops is not read, but is verified, because its key may be damaged.
  bool sound() override {
    if (valid_ && !checks_.is_other_row(to_view(stored_key_), to_view(data_))) sound_ = false;
    return sound_;
  }

 private:
  // Moves the cursor forward to stored_key_, after is_absent() has left it up to two entries earlier. This is
  // much cheaper than a new search. Returns false if the entry was not reached.
  bool go_back() {
    MDB_val key, data;
    int rc = mdb_cursor_get(cursor_, &key, &data, MDB_GET_CURRENT);
    for (int steps = 0; steps < 2 && rc == 0 && key.mv_data != stored_key_.mv_data; ++steps)
      rc = mdb_cursor_get(cursor_, &key, &data, MDB_NEXT);
    return rc == 0 && key.mv_data == stored_key_.mv_data;
  }

  static constexpr size_t kLineBytes = 64;
  uintptr_t page_of(const void* at) const { return reinterpret_cast<uintptr_t>(at) & table_.page_mask; }

  // A page stores its entries in no order, so without prefetching nearly each would be a cache miss.
  void prefetch_page() const {
    const auto* const page = reinterpret_cast<const char*>(page_of(stored_key_.mv_data));
    for (size_t line = 0; line < table_.page_bytes; line += kLineBytes) __builtin_prefetch(page + line);
  }

  // Moves on in the direction `kStep` until the cursor is at the first chunk of a row. `rc` is the result of
  // the step before. A later chunk must verify, because it could be a first chunk with a damaged key.
  template <MDB_cursor_op kStep = MDB_NEXT>
  void settle(int rc) {
    const BytesView row = key_;
    for (; rc == 0; rc = step(kStep)) {
      const BytesView stored = to_view(stored_key_);
      key_ = stored.substr(0, stored.size() - std::min(stored.size(), kChunkNumberBytes));
      if (!key_.empty() && chunk_of(stored) == 0) break;
      // The checkpoint entry is not a row. Other entries are later chunks, usually of the previous row.
      if (kStep == MDB_NEXT && (stored == kCheckpointKey || key_ == row)) continue;
      const auto chunk = decode_row(stored, to_view(data_));
      if (!chunk || chunk->kind != RowKind::more) sound_ = false;
    }
    valid_ = rc == 0;
  }

  int step(MDB_cursor_op op) {
    const BytesView before = to_view(stored_key_);
    const int rc = mdb_cursor_get(cursor_, &stored_key_, &data_, op);
    if (rc != 0 && rc != MDB_NOTFOUND) sound_ = table_.disordered();
    if (rc == 0 && op == MDB_NEXT && to_view(stored_key_) <= before) sound_ = table_.disordered();
    if (rc == 0 && op == MDB_PREV && to_view(stored_key_) >= before) sound_ = table_.disordered();
    return rc;
  }

  Impl& table_;
  MDB_dbi dbi_;
  RowChecks checks_{BytesView()};
  MDB_cursor* cursor_ = nullptr;
  MDB_val stored_key_{}, data_{};
  Bytes assembled_;
  size_t steps_ = 0;
  bool sound_ = true;
};

std::unique_ptr<Table::Cursor> LmdbTable::cursor(Part part, BytesView key_head) {
  std::unique_ptr<Cursor> cursor = std::move(impl_->spare_cursors[static_cast<size_t>(part)]);
  if (!cursor) cursor = std::make_unique<LmdbCursor>(*impl_, impl_->dbi(part));
  static_cast<LmdbCursor&>(*cursor).open(key_head);
  return cursor;
}

void LmdbTable::recycle(Part part, std::unique_ptr<Cursor> cursor) {
  if (!static_cast<LmdbCursor&>(*cursor).holds_large_value())
    impl_->spare_cursors[static_cast<size_t>(part)] = std::move(cursor);
}

}  // namespace atolldb::storage

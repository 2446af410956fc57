#include "storage/tables/lmdb_table.h"

#include <fcntl.h>
#include <lmdb.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <cerrno>
#include <mutex>
#include <shared_mutex>
#include <typeinfo>
#include <utility>
#include <vector>

#include "storage/files/directory.h"
#include "storage/files/file_system.h"
#include "storage/tables/lmdb_compactor.h"
#include "storage/tables/lmdb_cursor.h"
#include "storage/tables/lmdb_runs.h"
#include "storage/tables/lmdb_step_fetch.h"
#include "storage/tables/lmdb_touch.h"
#include "storage/tables/row_checks.h"
#include "storage/tables/row_format.h"

namespace atolldb::storage {
namespace {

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

// The map costs address space, and no memory. It covers the file system, because checkpoints wait while it
// grows. The upper limit leaves room for a compaction's second map, whatever size a file system claims.
uint64_t usual_map_bytes(const std::string& path) {
  constexpr uint64_t kUsualMin = uint64_t{256} << 30, kUsualMax = uint64_t{16} << 40;
  struct statvfs stat {};
  if (::statvfs(path.c_str(), &stat) != 0) return kUsualMin;
  return std::bit_ceil(std::clamp<uint64_t>(uint64_t{stat.f_blocks} * stat.f_frsize, kUsualMin, kUsualMax));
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

struct LmdbTable::Impl : LmdbReader {
  MDB_env* env = nullptr;
  LmdbTables tables;
  bool reading = false;
  MapLock mapped;
  uint64_t reserved_end = 0;  // the file offset up to which disk space is allocated
  bool is_reserve_known = false, defers_reserve = false;
  LogPosition checkpoint;
  std::string path;
  const DiskFaults* faults = nullptr;
  size_t runs_bytes = 0;
  SidePolicy side_policy;
  Summarizer summarize = nullptr;
  std::atomic<bool> has_many_large_values{false};
  std::unique_ptr<LmdbRuns> runs;
  std::unique_ptr<LmdbCompactor> compactor;
  ReclaimableSpace reclaimable;
  RowDensities densities;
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
    spare_side_cursor.reset();
    for (Probe& probe : probes)
      if (probe.cursor) mdb_cursor_close(std::exchange(probe.cursor, nullptr));
    if (txn) mdb_txn_abort(std::exchange(txn, nullptr));
  }
  void read_page_size() {
    MDB_stat stat;
    mdb_env_stat(env, &stat);
    set_page_bytes(stat.ms_psize);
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
  std::unique_ptr<SideCursor> spare_side_cursor;
  uint64_t readers = 0;

  SideSet sides_with(Part part, BytesView head) const {
    return part == Part::rows && layers.sides ? layers.sides->candidates(head) : 0;
  }
  std::unique_ptr<SideCursor> take_side_cursor() {
    return spare_side_cursor ? std::move(spare_side_cursor) : std::make_unique<SideCursor>(*this, tables);
  }
  Found get_from_sides(SideSet sides, BytesView key, Bytes& value);

  MDB_cursor* probe(Part part) {
    reader();
    Probe& probe = probes[static_cast<size_t>(part)];
    if (probe.reader == readers) return probe.cursor;
    const int rc =
        probe.cursor ? mdb_cursor_renew(txn, probe.cursor) : mdb_cursor_open(txn, dbi(part), &probe.cursor);
    if (rc != 0) return nullptr;
    probe.reader = readers;
    return probe.cursor;
  }

  Error disorder() const {
    return {Errc::corrupt, "the order of the rows in " + path + " is damaged; " + damage_remedy(path)};
  }

  // Returns the current read transaction, and begins one if necessary.
  MDB_txn* reader() {
    if (reading) return txn;
    if (runs) hold_layers();
    const int rc = txn ? mdb_txn_renew(txn) : mdb_txn_begin(env, nullptr, MDB_RDONLY, &txn);
    ensure(rc == 0, "LMDB gives its only reader a transaction");
    reading = true;
    ++readers;
    return txn;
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
  Written outcome(int rc, const char* what, std::optional<Error>& error) const;
};

LmdbTable::LmdbTable(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
LmdbTable::~LmdbTable() = default;

Status LmdbTable::Impl::open(uint64_t bytes) {
  int rc = open_environment(path, bytes == 0 ? usual_map_bytes(path) : bytes, env);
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
  auto found = std::make_unique<LmdbRuns>(env, tables, runs_bytes, side_policy, summarize,
                                          [this](const TreeChanges& changes) { compactor->repeat(changes); });
  rc = found->load(reader(), std::move(*state));
  if (rc == MDB_CORRUPTED) return disorder();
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
  impl->side_policy = options.sides;
  impl->summarize = options.summarize;
  impl->compactor =
      std::make_unique<LmdbCompactor>(directory, impl->tables, options.runs_bytes, options.faults);
  if (Status opened = impl->open(options.map_bytes); !opened) return opened.error();
  std::unique_ptr<LmdbTable> table(new LmdbTable(std::move(impl)));
  table->end_read();
  return table;
}

Found LmdbTable::Impl::get_from_sides(SideSet sides, BytesView key, Bytes& value) {
  spare_side_cursor = take_side_cursor();
  SideCursor& at = *spare_side_cursor;
  at.open(sides, {});
  at.seek(key);
  if (!at.valid() || at.key() != key) return at.sound() ? Found::no : Found::damaged;
  BytesView stored;
  const Found found = at.read(stored);
  if (found == Found::yes) value.assign(stored);
  return found;
}

Found LmdbTable::get(Part part, BytesView key, Bytes& value) {
  if (key.empty() || key.size() > kRowKeyBytesMax) return Found::no;
  StoredKey stored(key);
  MDB_cursor* at = impl_->probe(part);
  if (!at) return Found::damaged;
  if (const SideSet sides = impl_->sides_with(part, head_of_row(key)); sides != 0)
    if (const Found found = impl_->get_from_sides(sides, key, value); found != Found::no) return found;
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

BytesView LmdbTable::view_chunk(BytesView key, size_t& offset) {
  if (key.empty() || key.size() > kRowKeyBytesMax || offset >= kRecordBytesMax) return {};
  MDB_txn* const txn = impl_->reader();
  const SideSet sides = impl_->sides_with(Part::rows, head_of_row(key));
  if (Bytes newer; sides != 0 && impl_->get_from_sides(sides, key, newer) != Found::no) return {};
  StoredKey stored(key);
  stored.set_chunk(static_cast<uint16_t>(offset / kChunkBytes));
  offset -= offset % kChunkBytes;
  MDB_val sought = to_val(stored.view()), data;
  if (mdb_get(txn, impl_->dbi(Part::rows), &sought, &data) != 0) return {};
  return decode_row(stored.view(), to_view(data)).value_or(StoredRow()).payload;
}

void LmdbTable::end_read() {
  if (!std::exchange(impl_->reading, false)) return;
  mdb_txn_reset(impl_->txn);
  impl_->layers = {};
}

std::optional<Error> LmdbTable::failed() const {
  if (!impl_->is_disordered) return std::nullopt;
  return impl_->disorder();
}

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

void LmdbTable::touch(BytesView key_head, Detail detail) {
  const std::shared_lock lock(impl_->mapped);
  touch_rows(impl_->env, impl_->dbi(Part::rows), key_head, detail);
  const auto sides = impl_->runs->side_filters();
  for (SideSet left = sides ? sides->candidates(head_of_row(key_head)) : 0; left != 0;)
    touch_rows(impl_->env, impl_->tables.sides[take_side(left)], key_head, detail);
}

std::unique_ptr<StepFetch> LmdbTable::plan_fetch(ScanStep&& step) {
  return fetch_from_lmdb({impl_->env, impl_->mapped, impl_->tables, impl_->densities},
                         impl_->runs->side_filters(), std::move(step));
}

size_t LmdbTable::side_trees() const {
  const auto sides = impl_->runs->side_filters();
  return sides ? static_cast<size_t>(std::popcount(sides->used)) : 0;
}

bool LmdbTable::is_in_memory(BytesView head, Detail detail) {
  return are_rows_in_memory(impl_->probe(Part::rows), head, detail) &&
         impl_->sides_with(Part::rows, head) == 0;
}

uint64_t LmdbTable::used_bytes() const { return file_bytes(impl_->env); }
uint64_t LmdbTable::reclaimable_bytes() const { return impl_->reclaimable_bytes; }
bool LmdbTable::has_many_large_values() const { return impl_->has_many_large_values; }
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
  impl_->has_many_large_values = are_large_values_many(ReadTxn(impl_->env).stat(impl_->tables.rows()));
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
  const int rc = !compacts || impl_->wants_merge() ? impl_->runs->merge(!impl_->pressed) : 0;
  if (rc != 0 || !impl_->wants_compaction_step()) return impl_->outcome(rc, "merge checkpoints in ", error);
  if (const Status stepped = impl_->compactor->step(impl_->env); !stepped) {
    error = stepped.error();
    return Written::failed;
  }
  return impl_->compactor->awaits_exchange() ? Written::needs_remap : Written::done;
}

std::unique_ptr<Table::Cursor> LmdbTable::cursor(Part part, BytesView key_head) {
  impl_->reader();
  std::unique_ptr<Cursor> cursor = std::move(impl_->spare_cursors[static_cast<size_t>(part)]);
  if (!cursor) cursor = std::make_unique<LmdbCursor>(*impl_, impl_->dbi(part));
  static_cast<LmdbCursor&>(*cursor).open(key_head);
  const SideSet sides = impl_->sides_with(part, key_head);
  if (sides == 0) return cursor;
  std::unique_ptr<SideCursor> joined = impl_->take_side_cursor();
  joined->open(sides, key_head, std::move(cursor));
  return joined;
}

void LmdbTable::recycle(Part part, std::unique_ptr<Cursor> cursor) {
  if (const Cursor& used = *cursor; typeid(used) != typeid(LmdbCursor)) {
    impl_->spare_side_cursor.reset(static_cast<SideCursor*>(cursor.release()));
    cursor = impl_->spare_side_cursor->release_below();
  }
  if (!static_cast<LmdbCursor&>(*cursor).holds_large_value())
    impl_->spare_cursors[static_cast<size_t>(part)] = std::move(cursor);
}

}  // namespace atolldb::storage

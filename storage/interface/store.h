#pragma once
// The one door to a node's disk: commit a batch and hear when it is durable; read a row; walk a range; read
// the log from a position. LoggedStore stands behind it: log, memtables and checkpoints, over files and LMDB
// in the daemon (DiskStore), over a virtual disk in tests and the simulator (VirtualStore).
//
// Contract
// - One thread, the protocol loop, calls everything here. Log writer and checkpointer are the store's own
// threads; what
//   they finish is collected by poll().
// - A batch is visible to get() and walk() when commit() returns, and durable when poll() says so. What must
// not be said
//   before it is durable waits for that.
// - Rows and meta entries are state; log records are history. After a crash the rows and meta are those of
// the last
//   checkpoint, and recover() hands out the log records that came after it, in order, for the caller to apply
//   again.
// - Row keys are compared as bytes. They begin with the partition, two bytes big-endian
//   (crdt/rows/row_key.h).

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/result.h"
#include "crdt/base/shared_bytes.h"

namespace atolldb::storage {

// A place in a node's log: bytes since the log's first byte. Never reused, never decreasing over restarts of
// one disk.
struct LogPosition {
  uint64_t value = 0;
  friend constexpr auto operator<=>(LogPosition, LogPosition) = default;
};

struct LogRange {
  LogPosition begin, end;  // begin <= position < end
  constexpr bool contains(LogPosition at) const { return begin <= at && at < end; }
};

// Where a log record lies on the disk. Another thread can read it there, unless its segment has been dropped.
struct LogPlace {
  std::string path;
  uint64_t offset = 0;
  LogPosition position;
  uint64_t incarnation = 0;  // of the process that has written the segment
};

// More than a frame between nodes: what came in one is logged in one record.
inline constexpr size_t kRecordBytesMax = 144u << 20;
inline constexpr size_t kRowKeyBytesMax = 509;  // LMDB's 511, less the chunk number

// All rows of a key begin with the same bytes: its partition and its hash (crdt/rows/row_key.h).
inline constexpr size_t kKeyHeadBytes = 10;

struct Batch {
  struct Change {
    Bytes key;
    std::optional<Bytes> value;  // nothing = erase
    // The caller has just read that there is no such row. It leaves nothing behind when it is erased soon, so
    // that walks need not pass what a queue has handled.
    bool is_new = false;
  };
  struct Range {
    Bytes from, to;  // from <= key < to
  };
  std::vector<Bytes> records;  // appended to the log in this order
  std::vector<Change> rows;    // applied after the ranges, in this order
  std::vector<Change> meta;    // small named entries beside the rows: request ids, journal cursors
  std::vector<Range>
      erased;  // all rows there vanish first, the damaged ones too; costs the same for any number
  bool from_reserve = false;  // it makes room, or is needed to: taken on a full disk, too (Room::reserve)
  // It has further rows of a record that was committed before, and is taken however little room there is. The
  // caller begins no checkpoint before the last of these batches.
  bool continues = false;
  // The records start no sync. They are synced with the next record that does, or after
  // Store::request_sync().
  bool defers_sync = false;
  // Unless this record is empty, it follows `records`. The log writes it without making a copy.
  SharedBytes shared_record = {};
  bool has_records() const { return !records.empty() || !shared_record.empty(); }
  bool empty() const { return !has_records() && rows.empty() && meta.empty() && erased.empty(); }
};

// Encodes a meta entry from a snapshot that it owns. The checkpointer calls it once, on its own thread.
using MetaEncoder = std::function<Bytes()>;
struct DeferredMeta {
  Bytes key;
  std::function<SharedBytes()> encode;  // This may also be a MetaEncoder.
};

// How many entries a walk may pass. Those that are erased, or hidden by newer ones, take as long as others.
struct Steps {
  size_t left = 0;
  Bytes stopped_at;  // the key at which the walk stopped for want of steps; empty: it did not
};

// One step of a scan reads the entries of `ranges` in order, until it reaches either limit. If `bytes` is 0,
// the step lists keys: `rows` then counts keys, and summaries take the place of large values.
struct ScanStep {
  std::vector<Batch::Range> ranges;
  size_t rows = 0, bytes = 0;
  bool is_meta = false;  // The ranges are those of meta entries.
};

// A store may keep a short *summary* beside a large row, and can read it without the row's own pages. This
// function returns the summary, or empty bytes for none. Readers must be able to tell a summary from a row,
// and no other key may begin with the key of a summarized row. Any thread may call the function.
using Summarizer = Bytes (*)(BytesView key, BytesView row);
enum class Detail : unsigned char { rows, summaries };
using RowKeyTest = bool (*)(BytesView key);

// What is taken now.
enum class Room : unsigned char {
  none,
  reserve,  // the disk is full: what was kept back for it takes batches with from_reserve, for a while
  plenty,
};

// What becomes of a record for which the disk has no space.
enum class IfNoSpace : unsigned char {
  refuse,  // its client is told, and other writes go on
  wait,    // it will come again, so the disk counts as full until there is space for it
};

enum class Found : unsigned char {
  no,
  yes,
  damaged,  // the bytes are there and their checksum is wrong; nothing of them is handed out
};

struct Events {
  LogPosition durable;           // everything below is synced
  bool checkpoint_done = false;  // since the last poll()
  bool prefetched = false;       // Some rows for which prefetch() has returned true are in memory now.
  bool unthrottled = false;      // throttles() has been true, and is false now.
  std::optional<Error>
      failed;  // an fsync or checkpoint failed in a way that cannot be answered for: stop the node
};

// Says how far the checkpoints lag behind the writes. A full disk does not count as lagging.
struct Pressure {
  bool is_behind = false;      // Background work should leave the remaining room to clients.
  uint32_t portion_bytes = 0;  // A throttle admits this much log for each merge step.
  uint64_t merge_steps = 0;    // A checkpoint has waited for this many steps of a merge.
};

struct Usage {
  uint64_t log_bytes = 0;       // of kept segments
  uint64_t log_bytes_max = 0;   // what the log may take now, apart from holds
  uint64_t memtable_bytes = 0;  // of all rows that are not in LMDB's tree yet
  uint64_t map_bytes = 0;       // used in LMDB
  uint64_t records = 0, syncs = 0,
           checkpoints = 0;        // since start; records / syncs is the group commit's size
  uint64_t passed = 0;             // entries that walks came by since start
  uint64_t prefetches = 0;         // keys whose rows a thread has fetched ahead since start
  uint64_t reclaimable_bytes = 0;  // an estimate of what a compaction would free
  uint64_t side_trees = 0;         // the number of side trees in use
};

// The running compaction, or else the last one of this process.
struct Compaction {
  enum class State : unsigned char { none, running, done, cancelled, failed };
  State state = State::none;
  uint32_t percent = 0;
  uint64_t bytes_before = 0, bytes_after = 0;  // the sizes of the old and the new data file
  std::string error = {};                      // why the compaction has failed, and what to do
};

class Store {
 public:
  using RowVisitor = std::function<bool(BytesView key, BytesView value)>;  // false ends the walk
  using RecordVisitor = std::function<bool(LogPosition at, BytesView record)>;

  virtual ~Store() = default;

  // Called once, before anything but get_meta() and walk_meta(). `apply` is given the log records behind the
  // last checkpoint in order, and may commit row and meta changes (batches without records) for each; `old`
  // the kept records before it, which streams may still need, without those in `known`: the last checkpoint
  // says what the caller needs of them, and segments that hold nothing else are not even read. All that is
  // handed out has been synced again before recover() returns.
  virtual Status recover(const RecordVisitor& old, const RecordVisitor& apply, LogRange known = {}) = 0;

  // The positions at which the batch's records begin, one for each; a record is durable when Events::durable
  // is above it. What begins with room() for it and commits several times before the next poll() is taken:
  // the disk's state is looked at in poll(), and memtables may grow to twice their size. Errc::full: the disk
  // is full, or the memtables are even so, and nothing was changed. Errc::too_large: a
  // record over kRecordBytesMax. Errc::io: the log failed; the node must stop.
  virtual Result<std::vector<LogPosition>> commit(Batch&& batch) = 0;

  // Returns true if reading the key's rows might block on the disk, and a thread has begun to fetch them. The
  // caller should then ask again after Events::prefetched. Reading earlier is slow, but correct.
  virtual bool prefetch(BytesView /*key_head*/, Detail) const { return false; }
  // Works like prefetch(), for a step of a scan. Many scans may ask at once, and each repeats its own step.
  // A caller may ask for its next step early, and ignore the result.
  virtual bool read_ahead(ScanStep&& /*step*/) const { return false; }
  // Works like read_ahead(), for the log records at these positions.
  virtual bool read_log_ahead(std::span<const LogPosition> /*records*/) const { return false; }
  virtual Found get(BytesView row_key, Bytes& value) = 0;
  // Rows with from <= key < to, in order, one state throughout; the visitor must not change the store. False
  // when a damaged row was met (it is skipped and the walk goes on). `steps`: nullptr for as many as it
  // takes.
  virtual bool walk(BytesView from, BytesView to, const RowVisitor& visit, Steps* steps) = 0;
  // Visits the same rows as walk(), in descending order.
  virtual bool walk_back(BytesView from, BytesView to, const RowVisitor& visit) = 0;
  // Works like walk(), but may pass no bytes for an unneeded row. With Detail::summaries, it may also pass a
  // row's summary in place of the row.
  virtual bool skim(BytesView from, BytesView to, const RowVisitor& visit, Steps* steps, Detail,
                    RowKeyTest /*is_unneeded*/) {
    return walk(from, to, visit, steps);
  }
  // Returns the verified chunk of the row that contains `offset`, and lowers `offset` to the chunk's
  // beginning. The view lasts until the store is next changed or polled. If the view is empty, ask get()
  // instead.
  virtual BytesView view_chunk(BytesView /*row_key*/, size_t& /*offset*/) { return {}; }
  virtual Found get_meta(BytesView key, Bytes& value) = 0;
  virtual bool walk_meta(BytesView from, BytesView to, const RowVisitor& visit, Steps* steps) = 0;
  bool walk(BytesView from, BytesView to, const RowVisitor& visit) { return walk(from, to, visit, nullptr); }
  bool walk_meta(BytesView from, BytesView to, const RowVisitor& visit) {
    return walk_meta(from, to, visit, nullptr);
  }

  // After recover(): the log did not verify at a place that had been synced, or does not reach the
  // checkpoint. What lies before the damage has been handed out, nothing behind it: the node counts as having
  // lost its memory. True again after every restart until a checkpoint has covered the damage.
  virtual bool log_damaged() const = 0;
  // Rows with keys in these ranges may be missing, or older than meta says they are, for what a checkpoint
  // had written of them does not verify. So it stays over restarts, until they are erased. What else lies
  // there is damaged to those who read it.
  virtual std::vector<Batch::Range> rows_damaged() const = 0;

  // One record, synced or not. Errc::not_found: its segment has been dropped. Errc::corrupt: no record that
  // verifies begins there.
  virtual Result<Bytes> read_log(LogPosition at) = 0;
  virtual LogPosition log_begin() const = 0;  // the oldest record kept
  virtual LogPosition log_end() const = 0;    // where the next record goes
  virtual uint64_t log_segment_bytes()
      const = 0;  // of the usual segment, which is kept or dropped as a whole
  // Segments whose records are all below `keep_from` may go once checkpointed.
  virtual void release_log(LogPosition keep_from) = 0;
  // A sync needs the log from this position on. That part outlasts the log's size limit, but not a lack of
  // disk space. Each call replaces the previous one. Until the first call, the log that recover() has found
  // is held, unless the records behind it exceed the limit on their own.
  virtual void hold_log(std::optional<LogPosition> from) = 0;

  // True when the active memtable is full enough that a checkpoint should begin. begin_checkpoint freezes it
  // together with `meta`, the state that must be read back with exactly these rows (clocks, trees). False
  // when one is still running. Reads see the `deferred` entries only once the checkpoint is written.
  virtual bool wants_checkpoint() const = 0;
  // Makes a checkpoint due, although little or nothing was written.
  virtual void want_checkpoint() = 0;
  virtual bool begin_checkpoint(std::vector<Batch::Change>&& meta,
                                std::vector<DeferredMeta>&& deferred = {}) = 0;
  // Below plenty, both memtables or the disk are full: callers refuse what is not taken, and go on reading. A
  // full disk has plenty again when somebody frees space, or when batches from the reserve have removed
  // enough.
  virtual Room room() const = 0;
  bool has_room() const { return room() == Room::plenty; }
  bool has_reserve() const { return room() != Room::none; }
  // Returns true if new writes should wait although there is room, because they outpace a long merge. Work
  // that has begun, such as the replication of a write, should continue.
  virtual bool throttles() const = 0;
  virtual Pressure pressure() const = 0;
  // room() speaks for small records. Before a commit whose records may be large, this secures their place in
  // the log, or returns false if the disk has none. A record that was accepted without a place would block
  // all behind it, deletes included. The place is kept for the next commit, until the next flush().
  virtual bool secure_space(size_t record_bytes, IfNoSpace otherwise) = 0;
  // Whether it is the disk's fault that there is less than `wanted`, and not that of a checkpoint that is
  // still running.
  virtual bool disk_full(Room wanted = Room::plenty) const = 0;

  // What was committed begins to be written now. The loop says so once a turn, when others have what they
  // wait for: a turn's records share a sync, and the log's thread does not push it aside in between. poll()
  // does the same, and batches of many records begin by themselves.
  virtual void flush() = 0;
  // Ends the deferral of the records below `end` (Batch::defers_sync), so that the next flush() syncs them.
  virtual void request_sync(LogPosition end) = 0;
  // Whether the caller would better sync what was committed than have a thread woken for it, which wakes the
  // caller again: some records, and little altogether, on a disk that has been quick of late.
  virtual bool syncs_quickly() const { return false; }
  // In place of flush(): returns when it is synced, or as much of it as there is space for.
  virtual void sync() { flush(); }
  virtual Events poll() = 0;
  // Readable when poll() has news of what was flushed; -1 where there are no threads (VirtualStore).
  virtual int event_fd() const = 0;
  virtual Usage usage() const = 0;

  // Begins to rewrite the data file without its unused space, in the background. The store works as usual
  // meanwhile. If a compaction is running already, that compaction continues.
  virtual Status begin_compaction() { return {Errc::invalid, "this store has no data file to compact"}; }
  virtual void cancel_compaction() {}
  virtual Compaction compaction() const { return {}; }
};

}  // namespace atolldb::storage

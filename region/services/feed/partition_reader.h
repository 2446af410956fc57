#pragma once
// Follows the change feed of one partition, without I/O (rule 59 of docs/internals/replication.md). The owner
// sends request() when due() has come, and passes the response to receive(). One request is in flight at a
// time.
//
// A copy that applies every FeedStep in order equals the partition after each complete step. position()
// describes that copy, so the two must be saved together.
//
// A dump does not tell which updates it has shown. Only the cursor of a later page from the same coordinator
// covers them. A reset therefore begins again unless all its pages, and the page after them, have one epoch.

#include <optional>
#include <string_view>
#include <vector>

#include "crdt/base/placement.h"
#include "crdt/base/time.h"
#include "region/services/feed/changes.h"

namespace atolldb::region {

// A step is the effect of one response on the reader's copy. The members apply in their order.
struct FeedStep {
  PartitionId partition{};
  // If this is not empty, a reset begins: the changes up to `ends_reset` replace all keys of the partition.
  // The text is static, and is the name of a ResetCause, "behind" or "interrupted". Another reset may begin
  // before this one has ended.
  std::string_view reset = {};
  std::vector<Change> changes = {};
  bool ends_reset = false;
  bool complete = false;  // The copy has every write that the region had acknowledged at `asked_at`.
  uint64_t time_ms = 0;   // Before it applies the changes, the copy drops what has expired by this time.
  Bytes token = {};       // This session token covers the changes.
  Instant asked_at = {};
  bool is_idle = false;  // The step is complete, and nothing has changed since the last complete step.
  // The remaining members are set only for an owner that reads the keys itself (ReaderOptions::dumps).
  bool has_moved = false;      // The previous page came from another process or epoch.
  bool has_folded = false;     // The cursor has gained floors.
  bool may_hide_loss = false;  // The reset does not prove that the partition has all writes of earlier pages.
};

struct ReaderOptions {
  Bytes prefix = {};
  std::optional<uint8_t> database = {};
  bool names_only = false;
  bool whole_strings = false;  // The owner chooses routing keys for which nodes send no extents below 16 MiB.
  bool exact = false;  // The owner chooses routing keys for which nodes send the exact form of pieces.
  // A reader without a position begins at the present, and reports no reset for that.
  bool starts_now = false;
  // If this is false, a reset begins and ends in one step without changes. The owner then reads the
  // partition.
  bool dumps = true;
  // If this is false, a position from the middle of a reset begins that reset again.
  bool resumes_resets = false;
  uint32_t page_size = kChangesMax;               // This limits the pages of dumps, too.
  Duration interval = Duration::seconds(1);       // This lies between a complete page's request and the next.
  Duration behind_limit = Duration::seconds(60);  // A region that stays behind for so long causes a reset.
  // These two members are as in a ChangeQuery. The steps of a reset also have the skipped databases.
  bool borrows_index = false;
  uint16_t skipped_databases = 0;
};

// Returns whether the partition can hold keys of the database, or of any database if none is given.
bool has_feed(const Placement& placement, PartitionId partition, std::optional<uint8_t> database);

// Appends a checksum to saved positions.
Bytes with_checksum(Bytes bytes);
// Returns the argument of with_checksum(), or nothing if the bytes are damaged.
std::optional<BytesView> without_checksum(BytesView bytes);

class PartitionReader {
 public:
  // `routing_key` is the partition's entry of routing_keys(). Each request may go to any region.
  PartitionReader(BytesView cluster_digest, PartitionId partition, Key routing_key, ReaderOptions options);

  // Continues from the position() of a reader with the same cluster and selection. Fails with Errc::invalid.
  Status resume(BytesView position);
  // Returns checksummed bytes, which are empty before the first page.
  Bytes position() const;
  // Returns a position for a copy that has applied an unknown part of the steps since the last call of
  // mark_saved() or resume(). An owner that cannot save copy and position together saves this one first.
  Bytes replay_position() const;
  void mark_saved();

  // Returns the time for the next request. An earlier request does no harm.
  Instant due() const { return due_; }
  // The response to a request with a `cut` has to pass split_pages(). The response to a request that begins a
  // hold is not for receive().
  Request request(Instant now, crdt::Hlc cut = {}, HoldStep hold = {});
  // Returns nothing if the response means nothing for the copy. An error is final.
  Result<std::optional<FeedStep>> receive(const Response& response, Instant now);

  // Returns whether the next request begins or continues a dump.
  bool is_dumping() const;
  // Says why the latest request has to be repeated. The code is Errc::behind if the region is behind.
  const std::optional<Error>& trouble() const { return trouble_; }

 private:
  // These numbers are stored in positions.
  enum class Stage : uint8_t {
    fresh = 0,
    following = 1,
    dumping = 2,
    dumped = 3,  // The cursor does not yet cover what the dump has shown.
    behind = 4,  // This stage and the next have given up their cursor, and ask for a reset.
    interrupted = 5,
  };
  struct Position {
    Stage stage = Stage::fresh;
    Bytes cursor = {};
    bool is_complete = false;
    // The other members matter only during a reset.
    Epoch epoch = {};
    uint64_t time_ms = 0;
    Bytes dump_cursor = {};
    // If the collection at `dump_cursor` has had its `whole` change, these are its type and its expiry time.
    crdt::Piece::Kind open_kind = crdt::Piece::Kind::string;
    uint64_t open_until_ms = 0;

    bool is_in_reset() const { return stage == Stage::dumping || stage == Stage::dumped; }
  };
  struct SavedPosition;

  Bytes encode_position(const Position& position) const;
  Result<std::optional<FeedStep>> take_changes(const Response& response, Instant now);
  Result<std::optional<FeedStep>> take_dump(const Response& response);
  std::optional<Change> rest_of_open_key() const;
  void begin_reset(ResetCause cause, const Epoch& epoch, FeedStep& step);
  void wait_for_region(Instant now);
  void retry(Error trouble, Instant now);

  uint64_t scope_;
  PartitionId partition_;
  Key routing_key_;
  ReaderOptions options_;
  Position at_, saved_;
  bool can_replay_ = true;  // Reading again from `saved_` repairs whatever the steps since then have dropped.
  int refusals_left_ = 0;
  Instant due_, asked_at_;
  std::optional<Instant> behind_since_;
  std::optional<Error> trouble_;
};

}  // namespace atolldb::region

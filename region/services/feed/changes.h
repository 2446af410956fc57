#pragma once
// The operation `changes`, which reads one page of a partition's change feed (rule 59 of
// docs/internals/replication.md; the bytes are in docs/internals/formats/client.md).
//
// A reader that applies all changes in order equals the partition after each complete page. Expiry is no
// change, so the reader drops each key and field whose time is not after the latest ChangePage::time_ms.

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "crdt/deltas/piece.h"
#include "crdt/rows/row_key.h"
#include "region/request/request.h"

namespace atolldb::region {

inline constexpr uint32_t kChangesMax = 1'000;
// A coordinator without a feed rejects the request with Errc::invalid and this message.
inline constexpr const char* kFeedIsOff =
    "the change feed is off: set feed_hours in the topology's [defaults], and run `atoll topology apply`";

// The two requests of a barrier have one of these members each (rule 118).
struct HoldStep {
  // The coordinator lets no write begin for this time. It answers at once, with a CutState and without a
  // page.
  uint32_t begins_ms = 0;
  uint64_t ends = 0;  // The request's cut closes at once, and ends the hold that has this id.
};

struct ChangeQuery {
  // ChangePage::cursor of the page before, which had the same prefix and database. Without a cursor, the
  // page is a reset, and its cursor stands for the present.
  Bytes cursor = {};
  Bytes prefix = {};  // The user must have the right to read every key that begins with the prefix.
  std::optional<uint8_t> database = {};  // Without a value, all databases are selected.
  bool names_only = false;               // Every change has the kind `named`.
  // A page reads about this many keys and items. The default size grows while writers outpace the reader.
  uint32_t page_size = kChangesMax;
  // If this is set, the coordinator waits for that time, and then sends the pages of a cut (CutState).
  crdt::Hlc cut = {};
  bool skips_expiries = false;  // The page omits the keys of which a part has expired without an update.
  // While the feed is off, the coordinator indexes the partition's changes until a minute after this request.
  bool borrows_index = false;
  // Bit d lets the page omit database d, and count its changes as reported. Older nodes omit nothing.
  uint16_t skipped_databases = 0;
  HoldStep hold = {};
};

// A coordinator accepts a cut that lies at most this far ahead.
inline constexpr uint64_t kCutAheadMsMax = 2'000;
// A hold lasts at most this long. In the long run, a partition is held for at most one part in kHoldShare of
// the time.
inline constexpr uint32_t kHoldMsMax = 800, kHoldShare = 5;

// Says which transactions across groups a copy of the partition holds after a response (rule 118). The
// defaults stand for a coordinator that does not say.
struct CutState {
  crdt::Hlc latest = {};  // The copy has no part of a transaction with a later timestamp.
  // The copy has this partition's parts of all transactions up to this timestamp.
  crdt::Hlc closed{UINT64_MAX};
  crdt::Hlc now = {};  // This is the coordinator's present time.
  // If this is not 0, it is the id of the hold that the request has begun, or that has lasted until the
  // closing of the request's cut.
  uint64_t hold = 0;
  void fields(auto& io) {
    io(latest, closed, now);
    io.behind(hold != 0, hold);
  }
};

struct Change {
  // These numbers are sent on the network, and must not change.
  enum class Kind : uint8_t {
    deleted = 0,  // The key does not exist.
    whole = 1,    // The piece replaces the key.
    // The piece has the collection's present type and expiry time, and the present content of some items,
    // possibly none. The other items stay, except for `removed`. A copy of another type is dropped first.
    items = 2,
    named = 3,  // The key has changed or was deleted.
  };

  Kind kind = Kind::deleted;
  // The key and the hash are always set. The feed has only shown pieces, with their losing siblings. A reader
  // of the exact form also gets the hidden pieces of a whole key, as `items` changes that add to the key.
  crdt::Piece piece = {};
  std::vector<crdt::RowId> removed = {};  // The reader may never have had some of these items.
  // A large key is one `whole` change followed by `items` changes. All but the last one have this flag. The
  // series may also break off, and the key is then reported again before the next complete page.
  bool continues = false;
  // Only in the exact form: the items that stay expire with the key, too, and a string has no siblings.
  bool is_uniform = false;
  friend bool operator==(const Change&, const Change&) = default;
};

// Returns the id under which Change::removed names an item.
crdt::RowId row_id_of(crdt::Piece::Kind kind, BytesView item_name);

// Says why the feed cannot continue from a cursor. These numbers are sent on the network.
enum class ResetCause : uint8_t {
  none = 0,
  start = 1,     // The query had no cursor.
  trimmed = 2,   // The changes are older than the coordinator's index.
  synced = 3,    // The coordinator has received updates through an anti-entropy sync.
  repaired = 4,  // The coordinator has repaired rows since the cursor was issued.
  clock = 5,     // A correction of the clocks has moved all expiry times (rule 67).
};
const char* to_string(ResetCause cause);

struct ChangePage {
  std::vector<Change> changes = {};
  Bytes cursor = {};
  // A reset has no changes. The reader dumps the partition, deletes what the dump lacks, and continues from
  // `cursor`. The dump and the next page must come from this page's region, because only that next page's
  // cursor covers what the dump has shown.
  ResetCause reset = ResetCause::none;
  // The coordinator lacks updates that the reader has seen. The page is empty, and the cursor is unchanged.
  bool behind = false;
  bool complete = false;  // The coordinator had no further changes. A reset is never complete.
  uint64_t time_ms = 0;   // The coordinator has read the page, and judged expiry, at this time.
  Bytes token = {};       // With Request::session, this token covers everything on the page.
  // In a reset, the coordinator can prove that it has lost none of the updates that earlier pages have shown.
  bool has_all_shown = false;
};

// The content of ChangePage::cursor, which readers need not decode. It names only selected keys.
struct FeedCursor {
  // The position within an update that did not fit into its page.
  struct Within {
    Dot dot = {};            // The counter is 0 if there is no such update.
    uint64_t keys_done = 0;  // This many keys of the update have been reported.
    // If not empty, the next key continues at this row's tag and id, or at this tag and position of a dump.
    Bytes row = {};
    crdt::DotSet began = {};  // If not empty, that key has been reported whole since this version vector.

    // Returns whether the position is in Expiries::open instead of in an update.
    bool is_of_expiry() const { return dot.counter == 0 && !row.empty(); }
  };

  // The position in the expiry index, which yields the keys of which only a part has expired.
  struct Expiries {
    uint64_t until_ms = 0;  // The parts that had expired by this time have been reported.
    Bytes after = {};       // The entries of the process `node` have been visited up to this name.
    Key open = {};          // This key did not fit into its page.
    // The hashes of large keys that were reported whole after `until_ms`, each with the time of its report.
    std::vector<std::pair<uint64_t, uint64_t>> large_keys = {};
  };

  uint64_t scope = 0;       // This is a hash of the cluster, the partition and the selection.
  crdt::DotSet done = {};   // These updates have been reported.
  crdt::DotSet shown = {};  // The last page was read under this version vector.
  uint64_t time_ms = 0;     // This is the latest time of any page.
  uint64_t repairs_ms = 0;  // The reader's last reset has made up for the repairs until this time.
  Actor node = {};          // This process has read the last page.
  // That process may have merged these updates in another order than its predecessor.
  crdt::DotSet reordered = {};
  Within within = {};
  // These updates may have been shown in part, by a report that broke off, or before a floor covered them.
  crdt::DotSet interrupted = {};
  // The hashes of large keys that were reported whole, each with the updates that the report has included.
  std::vector<std::pair<uint64_t, crdt::DotSet>> large_keys = {};
  Expiries expiries = {};
  uint64_t lead_ms = 0;  // The reader's expiry times were translated with this lead.
  void fields(auto& io) {
    io(scope, done, shown, time_ms, repairs_ms, node, reordered, within.dot, within.keys_done, within.row,
       within.began, interrupted, large_keys, expiries.until_ms, expiries.after, expiries.large_keys);
    io.behind(within.is_of_expiry() || lead_ms > 0, expiries.open);
    io.behind(lead_ms > 0, lead_ms);
  }
};
// Returns FeedCursor::scope.
uint64_t feed_scope(BytesView cluster_digest, PartitionId partition, BytesView prefix,
                    std::optional<uint8_t> database);
// The encoding ends with a checksum.
Bytes encode(const FeedCursor& cursor);
// Fails with Errc::invalid.
Result<FeedCursor> decode_feed_cursor(BytesView bytes);

// `routing_key` is one of routing_keys(). Errc::unavailable is temporary, and Errc::invalid is final.
Request changes_request(const Key& routing_key, const ChangeQuery& query);
// Fails with Errc::invalid.
Result<ChangeQuery> change_query_of(const Request& request);
// Returns whether the request begins or ends a hold.
bool is_of_barrier(const Request& request);
Response response_of(const ChangePage& page);
// Requires that the response is `done`. Fails with Errc::corrupt or Errc::version.
Result<ChangePage> change_page_of(const Response& response);
// Works like change_page_of(), but leaves the changes out.
Result<ChangePage> change_page_head_of(const Response& response);
// The response to a cut has several pages. Returns one response for each, in their order.
std::vector<Response> split_pages(Response&& response);
void put_cut_state(const CutState& state, Response& response);
CutState cut_state_of(const Response& response);

}  // namespace atolldb::region

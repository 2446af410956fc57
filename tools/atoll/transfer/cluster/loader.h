#pragma once
// Writes pieces into a region, for restores and for all imports. The loader bounds the rows in flight, sends
// the pieces of one key in order, and repeats each request until its outcome is known. A key that the nodes
// refuse for its content is counted and named, and does not stop the other keys.

#include <array>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "crdt/deltas/extent_items.h"
#include "tools/atoll/connect/calls.h"
#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/transfer/cluster/meter.h"
#include "tools/atoll/transfer/files/selection.h"

namespace atolldb::tools::backup {

// What has become of a key. A key of several pieces gets the highest fate of its pieces.
enum class Fate : uint8_t { expired, equal, kept, written, deleted, refused };

struct Tally {
  std::array<uint64_t, static_cast<size_t>(Fate::refused) + 1> keys{};
  std::vector<std::string> warnings;  // The first few problems with single keys.

  uint64_t& operator[](Fate fate) { return keys[static_cast<size_t>(fate)]; }
  uint64_t operator[](Fate fate) const { return keys[static_cast<size_t>(fate)]; }
};

// Whether an error may go away by itself.
bool may_pass(Errc code);

class Loader {
 public:
  struct Options {
    bool replaces = false;  // Each key gets exactly the content of its pieces.
    // In these databases, the pieces come from a verified backup of the same keys of this cluster, so their
    // numbers go beneath later increments.
    DatabaseSet trusts_contexts = {};
    Bytes token;           // The backup's session token, for which pieces with a context wait.
    uint64_t time_ms = 0;  // The timestamp of values that have none.
    // For a caller that writes keys again and again. It learns of each attempt that has had no answer, and
    // the pieces are written conditionally, so that an attempt that a failover has lost stays lost.
    std::function<void(KeyView)> on_unanswered;
    std::function<void(KeyView)> on_update;  // Learns of each update that a node has confirmed.
    // The cluster has none of the increments that the contexts name. Its nodes use the same incarnation
    // numbers again, so they cannot always tell that.
    bool is_rebuilt = false;
  };

  Loader(const Cluster& cluster, Options options, Meter& meter);

  // The pieces of one key must be consecutive. If the items of a list have no names, the loader numbers them,
  // and never adds them to a list with other items. After an error, the loader must not be used again.
  // `context_items` is crdt::PutBack::context_items, or has a hash of a string in extents as its name.
  Status put(crdt::Piece&& piece, std::vector<crdt::PieceItem> context_items = {});
  // Call this after the last piece of each key. Only then does a string in extents become visible. If a cache
  // has evicted the first pieces of a collection, the call deletes the others.
  Status end_key();
  Status remove(KeyView key);
  // Waits for all requests in flight. This may be called after an error, too, and then waits for the others.
  Status finish();
  const Tally& tally() const { return tally_; }

 private:
  // What has become of the key's winning content. Hidden pieces are written only behind that content.
  enum class Front : uint8_t { expired, refused, present };

  struct Job {
    crdt::PutBack put;  // A piece without items deletes its key.
    size_t rows = 1, bytes = 0;
    bool has_context = false, is_done = false;
    bool may_replace_late = false;  // An attempt to replace the key has had no answer.
    uint32_t sibling_rounds = 0;
    uint64_t numbered = 0;      // The items of the list that the loader has numbered, including this piece's.
    uint64_t items_before = 0;  // in the key's earlier pieces
    uint64_t size_min = 0;      // After this piece, an intact collection has at least so many items.
    // The pieces so far are equal, and the collection has further items. The key counts as kept, unless a
    // later piece brings those items.
    bool has_further_items = false;
    bool is_other_list = false;   // The key holds a list with other items.
    std::optional<Fate> counted;  // The fate of the key's earlier pieces.
    Front front = Front::expired;
    bool is_uncovered = false;  // The piece was hidden, but all that had hidden it has expired.
    uint64_t newest_ms = 0;     // This is the latest timestamp of the key's pieces so far.
    Instant attempt_began, attempt_ends, gives_up = Instant::never();

    bool deletes() const { return put.piece.items.empty(); }
  };
  using JobPointer = std::shared_ptr<Job>;

  crdt::PutBackMode adding_mode(const Job& job) const;
  bool is_cached(const Job& job) const;
  Status remove_remnant(const Job& last);
  Status put_held(bool is_last);
  Status put_now(crdt::Piece&& piece, std::vector<crdt::PieceItem> context_items);
  bool place_hidden(Job& job, bool continues) const;
  Status start(const JobPointer& job);
  void send(const JobPointer& job);
  Status take_result(const JobPointer& job, const region::Response& response);
  Status take_failure(const JobPointer& job, const region::Response& response);
  static bool drop_contexts(Job& job, const std::vector<Bytes>& names);
  Status end_with(Job& job, crdt::PutBackResult result, const region::Response& response);
  Status refuse(Job& job, const std::string& reason);
  Status end(Job& job, Fate fate);
  void warn(const Job& job, const std::string& problem);

  const Cluster& cluster_;
  const Options options_;
  const uint64_t stamp_ms_max_;
  Meter& meter_;
  Calls calls_;
  JobPointer last_;
  crdt::Piece held_;  // This piece of a string waits until the loader knows whether it is the last.
  crdt::SavedPortion portion_;
  uint64_t string_stamp_ = 0;               // The first piece of the held string has had this timestamp.
  size_t jobs_ = 0, rows_ = 0, bytes_ = 0;  // in flight
  Tally tally_;
};

}  // namespace atolldb::tools::backup

#pragma once
// What a caller is told: done with a value, rejected (certainly nothing happened, and nothing will), or
// unknown (it may have happened or may yet).

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "region/request/request.h"

namespace atolldb::client {

template <typename T>
struct [[nodiscard]] Reply {
  region::Outcome outcome = region::Outcome::done;
  T value{};                  // when done, and with Errc::unreplicated
  Errc code = Errc::invalid;  // when not done
  std::string message;        // when not done: a sentence for a person
  NodeNumber node{};          // who answered; 0: nobody did
  bool stale = false;         // a read that may lack what was acknowledged, or seen, before it began
  // In a session, with Errc::behind or stale: what the region that answered has not got yet. `region` is
  // an id of the topology that the client was opened with, or lies beyond its regions if it lacks the region.
  std::optional<region::Behind> behind;

  bool done() const { return outcome == region::Outcome::done; }
  bool rejected() const { return outcome == region::Outcome::rejected; }
  bool unknown() const { return outcome == region::Outcome::unknown; }
};

// A string, or a field of a map.
struct Got {
  std::optional<Bytes> value;  // nothing: there is no such key
  uint32_t hidden = 0;         // siblings behind the value
};

// A member of a sorted set.
struct ScoredMember {
  Bytes member;
  double score = 0;
  friend bool operator==(const ScoredMember&, const ScoredMember&) = default;
};

struct PoppedItem {
  Bytes key, item;
  friend bool operator==(const PoppedItem&, const PoppedItem&) = default;
};

struct PoppedMember {
  Bytes key;
  ScoredMember member;
  friend bool operator==(const PoppedMember&, const PoppedMember&) = default;
};

struct StreamEntry {
  Bytes id;
  std::vector<std::pair<Bytes, Bytes>> fields = {};  // field, value
  friend bool operator==(const StreamEntry&, const StreamEntry&) = default;
};
using StreamEntries = std::vector<StreamEntry>;

struct TypedKey {
  Bytes key;
  std::string type;  // "string", "set", "map", "zset", "list" or "stream"
};

// A page may be empty although further pages follow.
template <typename T>
struct ScanPage {
  std::vector<T> items;
  Bytes next;  // The next page begins here. This is empty after the last page.
};

struct Life {
  bool present = false;
  std::optional<std::chrono::milliseconds> left;  // nothing: it does not expire
};

// All that was set to a string at the same time.
struct Siblings {
  std::vector<Bytes> values;   // as they were set; the first is the one that get shows
  std::optional<Bytes> added;  // decimal: what increments add to it, while the shown value is a number
  std::vector<Bytes> behind;   // other types that were given to the key at the same time, such as "set"
  Bytes context;               // names all this; opaque
};

// A value that concurrent writes left behind the one that is shown, or that was overwritten unseen.
struct Conflict {
  std::string id;
  Bytes key;
  uint8_t database = 0;
  std::optional<Bytes> field;  // that holds the value: a field, a sorted set's member, or an item's position
  bool lost = false;           // overwritten; otherwise it stands behind what is shown
  // "string", "field", "score", "item", "sum", "field sum", "score sum" or "element", or for a whole
  // collection "set", "map", "zset" or "list".
  std::string type;
  Bytes value;               // none of a whole collection
  uint64_t value_bytes = 0;  // as long as it is
  uint64_t wall_ms = 0;      // when it was written; 0: not known
  NodeNumber node{};         // that took the write
  Bytes shown;               // in its place
  uint64_t shown_bytes = 0;
  Bytes over;  // names what is shown; opaque
};

struct ConflictPage {
  std::vector<Conflict> conflicts;  // long values are cut: value_bytes tells
  Bytes next;                       // where the next page begins; empty: that was all
  bool complete = true;             // false: the region's index is being built, and some may be missing
};

}  // namespace atolldb::client

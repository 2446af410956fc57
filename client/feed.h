#pragma once
// Reads the change feed (docs/reference/changes.md, whose events and guarantees apply).
//
//   auto feed = Feed::open(**client, {.prefix = "user:"}, saved_position);
//   const auto page = feed->next(std::chrono::seconds(1));
//   if (page.value) apply_and_save(*page.value, feed->position());
//
// A copy that applies all pages in order equals each partition after that partition's complete pages. A feed
// continues through failovers, and in other regions. One thread at a time may use a feed.

#include <chrono>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/client.h"

namespace atolldb::client {

struct FeedOptions {
  Bytes prefix = {};
  std::optional<uint8_t> database = {};      // Without a value, all databases are read.
  bool names_only = false;                   // Every change has the kind `changed`.
  bool from_now = false;                     // A feed without a position leaves out the existing keys.
  std::chrono::milliseconds interval{1000};  // A partition without further changes is asked again after this.
};

// All expiry times are Unix milliseconds, and 0 means never.
struct FeedValue {
  Bytes value;
  uint64_t expires_ms = 0;
};

// An element of a collection. The metadata of streams, such as consumer groups, is left out.
struct FeedItem {
  Bytes id;                 // FeedChange::removed names the item by these 16 bytes, which also order a list.
  Bytes name;               // This is a member, a field, or the id of a stream's entry.
  Bytes value;              // This is the value of a field or a list's item, the text of a score, or a piece.
  uint64_t expires_ms = 0;  // This is a field's own expiry time.
  uint64_t offset = 0;      // The piece of a string begins at this byte.
  std::vector<std::pair<Bytes, Bytes>> fields;  // These belong to a stream's entry.
};

struct FeedChange {
  enum class Kind : uint8_t {
    deleted,
    put,      // The change replaces the key.
    update,   // The change has the collection's expiry time, its changed items and its removed items.
    changed,  // The key has changed or was deleted.
  };
  // `pieces` is a string above 16 MiB, whose bytes outside the items are zeros.
  enum class Type : uint8_t { none, string, set, hash, zset, list, stream, pieces };

  Kind kind = Kind::deleted;
  uint8_t database = 0;
  Bytes key;
  Type type = Type::none;
  Bytes value;                      // This is what GET returns for a string.
  std::vector<FeedValue> siblings;  // These values of a string have lost a conflict.
  std::vector<FeedItem> items;
  std::vector<Bytes> removed;
  std::optional<uint64_t> length;  // One change of a string in pieces has its length.
  uint64_t expires_ms = 0;
  bool has_more = false;  // Further items of the key follow in updates.
};

// The members apply in their order.
struct FeedPage {
  uint32_t partition = 0;
  // If this is not empty, it is the cause of a reset: drop the partition's keys, which are all sent again.
  std::string reset;
  std::vector<FeedChange> changes;
  bool is_complete = false;  // The copy now equals the partition.
  uint64_t time_ms = 0;      // The copy may delete what has expired by this time.
};

class Feed {
 public:
  // `position` is empty, or from a feed of this cluster with the same prefix and database. Any other position
  // fails with Errc::invalid. The client outlives the feed.
  static Result<Feed> open(Client& client, const FeedOptions& options, BytesView position = {});
  Feed(Feed&& other) noexcept;
  Feed& operator=(Feed&& other) noexcept;
  ~Feed();

  // Waits for the next page of any partition, or returns nothing. The reply is rejected if asking again
  // cannot help, as when the feed is off.
  Reply<std::optional<FeedPage>> next(std::chrono::milliseconds timeout);
  // Covers the pages that next() has returned. Save it together with their effects.
  Bytes position() const;
  // Says why a partition makes no progress at present. The feed keeps asking that partition.
  std::optional<Error> trouble() const;

 private:
  class State;
  explicit Feed(std::unique_ptr<State> state);

  std::unique_ptr<State> state_;
};

}  // namespace atolldb::client

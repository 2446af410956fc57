#pragma once
// Tells whether two copies of a key are equal, without holding either copy.

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "crdt/base/big_endian.h"
#include "crdt/deltas/extent_items.h"
#include "crdt/deltas/piece.h"
#include "crdt/encoding/digest.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/mirror/presence.h"

namespace atolldb::tools::migration {

enum class Slack : uint8_t {
  none,
  of_clocks,  // One copy may lack what is about to expire, because each side uses its own clock.
  of_ttls,    // The expiry times may also differ a little, because one of them comes from a remaining TTL.
};

// Summarizes a key's visible content. The hash does not depend on how the key is cut into pieces.
struct Fingerprint {
  uint64_t hash = 0, items = 0, until_ms = 0;
  // Fields with TTLs are left out of the numbers above. These are their expiry times and hashes.
  std::vector<std::pair<uint64_t, uint64_t>> expiring;

  void add(const crdt::Piece& piece) {
    const bool is_large_string = piece.kind == crdt::Piece::Kind::string && !piece.items.empty() &&
                                 piece.items.front().values.front().value.size() > crdt::kWholeStringBytesMax;
    // The other copy may be in extents.
    if (is_large_string) add(crdt::piece_in_extents(piece.items.front().values.front().value));
    until_ms = piece.until_ms;
    if (is_large_string) return;
    Bytes head;
    for (const crdt::PieceItem& item : piece.items) {
      const bool is_list = piece.kind == crdt::Piece::Kind::list;
      head.assign(1, static_cast<char>(piece.kind));
      append_big_endian(head, is_list ? items : item.name.size());
      if (!is_list) head += item.name;
      append_big_endian(head, item.until_ms);
      const uint64_t of_item =
          crdt::hash_of(head, item.values.empty() ? BytesView() : item.values.front().value).low;
      if (item.until_ms != 0) {
        expiring.emplace_back(item.until_ms, of_item);
      } else {
        hash += of_item;
        ++items;
      }
    }
  }
  bool exists() const { return items > 0 || !expiring.empty(); }
  uint64_t end() const { return exists() ? end_of(until_ms) : kAbsent; }

  // Returns whether this copy, or its last field to expire, outlives the other copy. Only a write causes
  // that.
  bool outlives(const Fingerprint& other) const {
    return end() > other.end() ||
           (!expiring.empty() && std::ranges::count(other.expiring, std::ranges::max(expiring)) == 0);
  }

  // Returns the fingerprint of the items that outlast this time.
  Fingerprint after(uint64_t time_ms) const {
    Fingerprint rest{hash, items, until_ms, {}};
    for (const auto& [field_ms, of_field] : expiring) {
      rest.hash += field_ms > time_ms ? of_field : 0;
      rest.items += field_ms > time_ms ? 1 : 0;
    }
    return rest.exists() ? rest : Fingerprint();
  }

  bool differs_from(const Fingerprint& other, Slack slack) const {
    const uint64_t time_ms = wall_now_ms() + (slack == Slack::none ? 0 : kTimeSlackMs);
    const Fingerprint a = after(time_ms), b = other.after(time_ms);
    if (slack != Slack::none && a.exists() != b.exists() &&
        (is_about_to_expire(a.until_ms) || is_about_to_expire(b.until_ms)))
      return false;
    const auto [earlier_ms, later_ms] = std::minmax(a.until_ms, b.until_ms);
    return a.hash != b.hash || a.items != b.items ||
           later_ms - earlier_ms > (slack == Slack::of_ttls ? kTimeSlackMs : 0);
  }
};

}  // namespace atolldb::tools::migration

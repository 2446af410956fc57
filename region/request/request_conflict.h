#pragma once
// A conflict as `conflicts` tells it (request.h). Long values are shortened, but for those of a single key.

#include <functional>
#include <optional>
#include <set>
#include <string>

#include "crdt/deltas/conflict.h"
#include "crdt/encoding/fields.h"
#include "region/request/request.h"

namespace atolldb::region {

struct ConflictEntry {
  static constexpr size_t kValueBytesMax = 1024, kContextBytesMax = 4096;

  Bytes id;
  Key key;
  bool lost = false;
  crdt::Hidden what = crdt::Hidden::value;
  bool in_field = false;
  Bytes field;
  Bytes value;
  uint64_t value_bytes = 0;  // of the whole value
  Dot dot;
  uint64_t wall_ms = 0;  // 0: not known
  std::vector<Dot> by;
  Bytes shown;
  uint64_t shown_bytes = 0;
  Dot shown_dot;
  uint64_t shown_ms = 0;
  // Nodes of version 0.3 and earlier send neither of these.
  uint64_t until_ms = 0;  // when the value expires; 0: never
  // Of an open conflict: names the values and increments that its key or field held when it was listed. Empty
  // if the key shows a set, or has more than kContextBytesMax of names.
  Bytes context;
  // Type::zset if `field` is a member, Type::list if `field` is the position of an item, and else Type::none.
  crdt::Type item_of = crdt::Type::none;
  // The type of the key, if the conflict is a whole sorted set or list. Use shown_collection().
  crdt::Type shown_type = crdt::Type::none;
  bool has_expired = false;  // See crdt::Conflict. Nodes before version 0.8 do not record this cause.
  void fields(auto& io) {
    io(id, key, lost, what, in_field, field, value, value_bytes, dot, wall_ms, by, shown, shown_bytes,
       shown_dot, shown_ms);
    const bool has_types = item_of != crdt::Type::none || shown_type != crdt::Type::none || has_expired;
    io.behind(until_ms != 0 || !context.empty() || has_types, until_ms, context);
    io.behind(has_types, item_of, shown_type);
    io.behind(has_expired, has_expired);
  }
};

inline constexpr uint8_t kConflictEntryVersion = 1;

inline Bytes encode(const ConflictEntry& entry) {
  Bytes out;
  crdt::encode_typed(kConflictEntryVersion, entry, out);
  return out;
}
// Errc::corrupt, Errc::version.
Result<ConflictEntry> decode_conflict(BytesView bytes);

// The id by which people and programs name a conflict: 12 letters and digits, of which the first five say
// where its key lies, so that it is found without a walk. It stays the same when an open value is overwritten
// and becomes a lost one.
Bytes conflict_id(uint64_t key_hash, KeyView key, const crdt::Conflict& conflict);
// Asks for the conflicts whose ids begin so. While the response names a next place, that one goes into
// args[0], and the rest is asked for. Errc::invalid: no id begins so, or it is too short.
Result<Request> find_conflict(BytesView id);
// The first key hash that conflicts whose ids begin so can have. Nothing: no id begins so.
std::optional<uint64_t> first_hash_of(BytesView id);
inline constexpr int kIdHashBits = 25;

// Over what was shown beside it; see Op::restore. `told`: whoever asks has been told what that is. Otherwise
// the journal gets it, whatever it is.
Request restore(const ConflictEntry& conflict, bool told);
// The sum of increments has a point if one of them was decimal. It then counts on top of any decimal number.
inline bool is_decimal_text(const std::optional<Bytes>& added) {
  return added && added->find('.') != Bytes::npos;
}
// The text that a read of a string shows: its value, or the sum where something was added to it.
Bytes with_added(const Bytes& value, const std::optional<Bytes>& added);

// "string", "field", "sum", and so on.
const char* kind_of(crdt::Hidden what, bool in_field);
const char* kind_of(const ConflictEntry& entry);
// Returns the type of the collection that hides the conflict's collection, or else Type::none.
crdt::Type shown_collection(const ConflictEntry& entry);
// The regions whose updates met; `region_of` names a node's region.
std::set<std::string> regions_of(const ConflictEntry& entry,
                                 const std::function<std::string(NodeNumber)>& region_of);

}  // namespace atolldb::region

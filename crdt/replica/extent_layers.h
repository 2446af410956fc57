#pragma once
// The life of a layer of extents (rule 84 of docs/internals/replication.md).
//
// A concurrent change brings a new head that needs the string's other extents. An update that removes a head
// therefore leaves the layer in place, and gives it a *mark*. The mark puts the key into the expiry index,
// through which the coordinator collects the layer later.
//
// Invariant: a layer loses its root no later than the extents that its string shows. A collection is
// therefore safe at any time. If it comes too early, it turns a concurrent change into a lost value.

#include <optional>
#include <vector>

#include "crdt/replica/key_state.h"
#include "crdt/rows/extent_ids.h"

namespace atolldb::crdt {

// While a region is away, a key keeps so many of its oldest retired strings, and as many of its latest.
inline constexpr size_t kRetiredStringsKept = 3;
// If a key is too busy for collections, a delete that finds so many retired strings clears them all.
inline constexpr size_t kRetiredStringsMax = 32;
inline constexpr uint64_t kStagedLayerMs = 3'600'000;

struct LayerMark {
  // On disk: never renumber. Among concurrent marks, the highest state counts.
  enum class State : uint8_t {
    staged = 1,     // A restore is filling the layer, which has no head yet.
    retired = 2,    // An update has removed a head of the layer.
    abandoned = 3,  // The collection of a staged layer has begun.
    dropped = 4,    // The collection of a retired layer has begun.
  };
  uint64_t layer = 0;
  State state = State::retired;
  uint64_t due_ms = kMarkDueAtOnce;
  uint64_t restore = 0, items = 0;  // A staged layer has so many items of this restore.
  DotSet dots = {};

  Part removal() const { return {.name = mark_row(layer), .extra = dots}; }
  Part rewritten(const Dot& dot) const;
};

std::vector<LayerMark> marks_of(const KeyRows& key);
// Returns the layers that have extents, whether or not they have a head.
std::vector<uint64_t> stored_layers(const KeyRows& key);
// A root has the timestamp of the layer's first head, and records when the layer has begun.
std::optional<Live> root_of_layer(const KeyRows& key, uint64_t layer);
Part new_root(uint64_t layer, const Dot& dot, Hlc of_head, Hlc now);
// Returns the dots that each of the latest removals of the layer's heads had seen.
std::vector<DotSet> deletes_of_layer(const KeyRows& key, uint64_t layer);
// Returns a part that adds one value to a row of the tag `extent`.
Part part_with_value(const RowName& row, Live&& value);

// Returns whether a delete of the key has to spare the extents, and to name each item of a collection.
bool clear_spares_layers(const KeyState& key);
// Takes the place of KeyState::clear_items() for such a delete.
void clear_beside_layers(const KeyState& key, Delta& delta);
// Marks the layers of the heads that a delta without a clear removes from `string`, and journals their
// losses.
void retire_layers(const KeyState& key, const Row& string, Delta& delta);

struct Collectable {
  // All regions have these updates, and whatever they wrote before they had them has arrived here.
  const DotSet& stable;
  bool is_disk_full = false;
};
struct Collected {
  std::optional<Delta> delta;  // After this update, the caller should collect again.
  uint64_t next_ms = kNever;
};
// Removes a portion of a marked layer that no string needs, or that exceeds a bound.
Collected collect_layers(const Replica& replica, KeyView name, const Dot& dot, const Collectable& allowed);

}  // namespace atolldb::crdt

#pragma once
// Creates, drops and collects the layers of a string in extents (rule 84 of docs/internals/replication.md).
// crdt/rows/extent_ids.h defines heads, layers and families.
//
// Each layer has a *root* row, which is written together with the start value. A clear removes a layer's rows
// like the items of a collection. Any other update that replaces the string removes only the root, and
// records its own version vector. Background work later *collects* (removes) the remaining rows. A layer that
// needs background work has a *mark* row, which puts the key into the expiry index. When the mark is due, the
// coordinator folds the layer's patches, or collects the layer.
//
// Invariant: extents count only while their layer has its root, and nobody writes a root again. An extent
// that repeats deleted bytes under a new dot therefore brings nothing back.

#include <optional>
#include <vector>

#include "crdt/replica/key_state.h"
#include "crdt/rows/extent_ids.h"

namespace atolldb::crdt {

inline constexpr uint64_t kStagedLayerMs = 3'600'000;

struct LayerMark {
  // On disk: never renumber. Among concurrent marks, the highest state counts.
  enum class State : uint8_t {
    patched = 0,    // The layer may have patches.
    staged = 1,     // A restore is filling the layer, which has no head yet.
    retired = 2,    // A program before format 16 has removed a head, and has left the root.
    abandoned = 3,  // The collection of a staged layer has begun.
    dropped = 4,    // The string has been replaced.
  };
  uint64_t layer = 0;
  State state = State::dropped;
  uint64_t due_ms = kMarkDueAtOnce;
  // A mark in the state `patched` uses `items` for one of these two values. kCondemned means that the mark's
  // writer has found the layer without a root. kDrained means that the mark's writer has folded the bits that
  // have survived the layer's delete.
  static constexpr uint64_t kCondemned = 1, kDrained = 2;
  uint64_t restore = 0, items = 0;  // A staged layer has so many items of this restore.
  uint64_t content = 0;             // This is the sum of the hashes of those items.
  DotSet dots = {};

  Part removal() const { return {.name = mark_row(layer), .extra = dots}; }
  Part rewritten(const Dot& dot) const;
};

std::vector<LayerMark> marks_of(const KeyRows& key);
Part mark_of_patches(const KeyRows& key, uint64_t layer, const Dot& dot);
// Adds a mark in the state `patched` to the delta of a change or a fold. The new mark replaces only the marks
// that are `stable`, and the marks that the same actor has written.
void renew_mark(const KeyRows& key, uint64_t layer, const DotSet& stable, Delta& delta, uint64_t items = 0);
// Returns the layers that have rows, whether or not they have a head.
std::vector<uint64_t> stored_layers(const KeyRows& key);
// A root has the timestamp of the layer's start value.
std::optional<Live> root_of_layer(const KeyRows& key, uint64_t layer);
struct LayerSource {
  uint64_t saved = 0;  // This number names the string that a restore has put back.
  DotSet values = {};  // The layer has converted these equal values, and needs the stub of one of them.
};
Part new_root(uint64_t layer, const Dot& dot, Hlc of_start, Hlc now, const LayerSource& source);
LayerSource source_in(const Live& root);
bool is_rooted(const KeyState& key, uint64_t layer);
// `string` is the stored string row of the key with this prefix. A walk's visitor may call this function.
std::vector<Dot> heads_without_root(const Replica& replica, BytesView prefix, const Row& string);
std::vector<Live> expired_heads(const KeyState& key);
// A family's number is the number of the empty string's family, plus the hashes of the start value's extents.
// An extent of zeros has the hash 0, so trailing zeros do not change the family.
uint64_t hash_of_extent(uint64_t slot, const BitPlane& bits);
uint64_t family_of_value(BytesView value);
void remove_sibling(const Live& sibling, Part& string);
// Returns the dots that each of the latest removals of the layer's heads had seen.
std::vector<DotSet> deletes_of_layer(const KeyRows& key, uint64_t layer);
DotSet deleted_in_layer(const KeyRows& key, uint64_t layer);
// Returns a part that adds one value to a row of the tag `extent`.
Part part_with_value(const RowName& row, Live&& value);

// Returns whether a delete of the key has to spare a staged layer, and to name each item of a collection.
bool clear_spares_layers(const KeyState& key);
// Takes the place of KeyState::clear_items() for such a delete.
void clear_beside_layers(const KeyState& key, Delta& delta);
// Drops the layers of the heads that a delta without a clear removes from `string`, and journals their
// losses.
void retire_layers(const KeyState& key, const Row& string, Delta& delta);

struct Collectable {
  // Contains the *stable* updates. Every region has received such an update, and all updates that are
  // concurrent with it have arrived at this replica.
  const DotSet& stable;
  bool is_disk_full = false;
  bool folds = true;  // This is true in only one region.
  // Holds the row at which the next call continues to examine the key's patches. If `cursor` is null, one
  // call may examine all patches.
  RowId* cursor = nullptr;
};
struct Collected {
  std::optional<Delta> delta;  // After this update, the caller should collect again.
  uint64_t next_ms = kNever;
  bool has_more = false;  // The pass goes on, even if there is no update.
};
// Folds a portion of the key's patches, or removes a portion of a marked layer that no string needs.
Collected collect_layers(const Replica& replica, KeyView name, const Dot& dot, const Collectable& allowed);
// Returns whether the parts only fold or collect a layer, so that they change no read on any replica.
bool only_tidies_layers(const std::vector<Part>& parts);

}  // namespace atolldb::crdt

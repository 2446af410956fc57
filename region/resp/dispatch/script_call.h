#pragma once
// Builds the requests of EVAL and its variants, and finds the group of keys that a script uses.
//
// Some libraries pass numbers as keys, so the declared keys may lie in several groups. The first key that the
// script uses then decides. A probe finds that key: it runs the script on this node until the script uses a
// key, and has no effect.
//
// A script can also declare one group and use another, as with KEYS[1] .. ARGV[1]. The coordinator then ends
// the script without effect and names the key. The node remembers that, and probes the script's later calls.

#include <algorithm>
#include <optional>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// Empty keys do not count, because libraries declare them in place of keys that they omit.
template <typename Word>
bool names_several_groups(const Placement& placement, const Words<Word>& words, size_t keys,
                          uint8_t database) {
  if (keys < 2) return false;
  const auto end = words.from(3 + keys).begin();
  const auto first = std::find_if(words.from(3).begin(), end, [](BytesView key) { return !key.empty(); });
  return first != end && std::any_of(first + 1, end, [&](BytesView key) {
           return !key.empty() && !placement.are_in_one_group({key, database}, {BytesView(*first), database});
         });
}

// Describes a command in which script_fault() has found no error.
struct ScriptCall {
  ScriptCall(const Words<Bytes>& command, uint8_t in_database, const Placement& of_cluster)
      : words(command),
        keys(static_cast<size_t>(parse_number(command[2]).value_or(0))),
        database(in_database),
        placement(of_cluster) {}

  bool is_ambiguous() const { return names_several_groups(placement, words, keys, database); }
  // Returns the declared key that decides the group, unless there is none or the call is ambiguous.
  std::optional<BytesView> deciding_key() const;
  // Returns whether the script can run in another group than that of its deciding key.
  bool may_leave_group(const Node& node) const {
    return placement.by_slots && !placement.is_whole(database) && node.cluster_has(Ability::format_15);
  }
  // Returns whether the key is in the group of the deciding key.
  bool declares_group_of(KeyView key) const;
  Bytes digest(const Command& command) const;
  // A transaction cannot start again, so it also probes the scripts that this node has never run.
  bool needs_probe_in_transaction(const Command& command, const Node& node) const;
  // Without a key, the request is a probe.
  Request request(region::KnownScripts::Source source, std::optional<BytesView> key, bool read_only,
                  Bytes&& rights, const pubsub::Grant& grant) const;
  // Returns the key that a probe has found, unless the script uses no key or has selected another database.
  std::optional<Key> key_found_by(const Response& probe) const;
  // Returns the given key, and then the other declared keys of its group.
  std::vector<KeyView> keys_in_group_of(KeyView first) const;

  const Words<Bytes> words;
  const size_t keys;
  const uint8_t database;
  const Placement& placement;
};

// Returns the script's source, or nullptr if no node of the region has it. `digest` is in lower case.
Task<region::KnownScripts::Source> find_script(Conversation& c, const Node& node, BytesView digest);

}  // namespace atolldb::resp

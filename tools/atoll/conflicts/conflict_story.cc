#include "tools/atoll/conflicts/conflict_story.h"

#include <algorithm>
#include <set>

#include "crdt/base/decimal.h"
#include "crdt/base/utf8.h"
#include "tools/atoll/base/times.h"
#include "tools/atoll/base/words.h"
#include "tools/atoll/conflicts/conflict_text.h"

namespace atolldb::tools {

using crdt::Hidden;
using region::ConflictEntry;
using topology::Revision;

namespace {

constexpr size_t kBytesShown = 200;

std::string word_of(BytesView value, uint64_t bytes) {
  std::string out = shell_word(utf8_beginning(value, kBytesShown));
  if (bytes > kBytesShown) out += "... (" + std::to_string(bytes) + " bytes)";
  return out;
}

// " at 2026-11-21T10:50:23Z, at node eu-1"
std::string where(const Revision& cluster, const Dot& dot, uint64_t wall_ms) {
  const topology::Node* node = cluster.file.find(dot.actor.node);
  return (wall_ms > 0 ? " at " + time_of(wall_ms) : "") + ", at " +
         (node == nullptr ? "a node that is gone" : "node " + node->name);
}

// "eu wrote 'x' at ..."; a sum is of all that have counted.
std::string loser_wrote(const Revision& cluster, const ConflictEntry& entry) {
  if (entry.what != Hidden::added || entry.lost || entry.by.empty())
    return cluster.region_name_of(entry.dot.actor.node) + " wrote " + value_text(entry) +
           where(cluster, entry.dot, entry.wall_ms);
  std::set<std::string> regions{cluster.region_name_of(entry.dot.actor.node)};
  for (const Dot& dot : entry.by) regions.insert(cluster.region_name_of(dot.actor.node));
  return "Increments of " + names_text(regions) + " make " + word_of(entry.value, entry.value_bytes);
}

// A number may have grown since it was set.
std::string shown_stands(const Revision& cluster, const ConflictEntry& entry) {
  if (entry.shown_dot.counter == 0) return "Increments of " + shown_text(entry) + " are shown there";
  if (shown_collection(entry) != crdt::Type::none)
    return cluster.region_name_of(entry.shown_dot.actor.node) + " wrote " + shown_text(entry);
  return shown_text(entry) + " is shown there, set in " + cluster.region_name_of(entry.shown_dot.actor.node) +
         where(cluster, entry.shown_dot, entry.shown_ms);
}

const char* why_shown(const ConflictEntry& entry) {
  if (entry.what == Hidden::value) return "Every region shows the value with the later time";
  if (entry.what == Hidden::added) return "Increments apply only to numbers, so a text value wins over them";
  if (entry.what == Hidden::list && shown_collection(entry) == crdt::Type::list)
    return "Both replaced the whole list, and every region shows the later list";
  return "A key shows the first of its types in the order string, set, map, zset, list";
}

// A listed conflict does not tell whether its values are copies of a counter.
const char* note_on_copied_counters(const ConflictEntry& entry) {
  if (entry.what != Hidden::value || entry.has_expired || entry.item_of >= crdt::Type::list ||
      !Decimal::parse(entry.value))
    return "";
  return "\nIf RENAME, COPY, MOVE or a STORE command copied these numbers from a counter, each number has "
         "only\n"
         "the increments that its region had received. The others are missing from the shown number, even\n"
         "if both numbers are equal. To count all increments, rename a counter in only one region.\n";
}

std::string story_of_open(const Revision& cluster, const ConflictEntry& entry) {
  const bool known = entry.shown_dot.counter > 0;
  const std::string loser = cluster.region_name_of(entry.dot.actor.node);
  const std::string winner = known ? cluster.region_name_of(entry.shown_dot.actor.node) : "another";
  const size_t width = std::max(loser.size(), winner.size());
  return shown_stands(cluster, entry) + ".\nNeither had seen the other. " + why_shown(entry) + ".\n\n  " +
         winner + std::string(width - winner.size(), ' ') + "  --o--.--> shown\n  " + loser +
         std::string(width - loser.size(), ' ') + "  --o--'    this conflict\n";
}

const char* story_of_lost_bytes(BytesView value) {
  if (value.starts_with('+') || value.starts_with("...,+"))
    return "These appended bytes, shown as +OFFSET:SIZE:BYTES, have lost against a concurrent write or "
           "delete.\n"
           "A restore appends them to the present string. If several regions append to this key, use a list\n"
           "or a stream, which keep the entries of all regions.\n";
  return "These parts of a string, shown as OFFSET:SIZE:BYTES or bBIT:WIDTH:BITS, have lost against a\n"
         "concurrent write or delete. A restore writes them into the present string.\n";
}

std::string story_of_lost(const Revision& cluster, const ConflictEntry& entry) {
  if (entry.item_of == crdt::Type::extents && !entry.has_expired) return story_of_lost_bytes(entry.value);
  std::set<std::string> by;
  for (const Dot& dot : entry.by) by.insert(cluster.region_name_of(dot.actor.node));
  const std::string loser = cluster.region_name_of(entry.dot.actor.node), winners = names_text(by);
  const size_t width = std::max(loser.size(), winners.size());
  const bool known = entry.shown_dot.counter > 0 || entry.shown_bytes > 0;
  const std::string now = known ? "Now " + shown_text(entry) + " is shown there.\n" : "";
  const char* const sum =
      entry.what == Hidden::added
          ? "It is all that its node had counted there: a SET may have been shown a part of it before.\n"
          : "";
  if (entry.has_expired)
    return std::string(sum) +
           "It expired, because an EXPIRE or HEXPIRE that had not seen it also applied to it.\n" +
           "The conflict journal keeps it until " + time_of(entry.until_ms) +
           ". If a restore creates the key, the key expires then.\n" + now;
  return std::string(sum) + "It was a losing sibling when " + winners +
         " overwrote or deleted the key without having seen it.\n" + now + "\n  " + loser +
         std::string(width - loser.size(), ' ') + "  --o--x    this conflict\n  " + winners +
         std::string(width - winners.size(), ' ') + "  -----o--> without having seen it\n" +
         (entry.until_ms == 0
              ? ""
              : "\nIf a version before 0.8 has recorded this loss, an EXPIRE may have caused it instead.\n");
}

}  // namespace

std::string value_text(const ConflictEntry& entry) {
  if (is_collection(entry.what)) return "a " + std::string(kind_of(entry));
  const std::string value = word_of(entry.value, entry.value_bytes);
  if (entry.what == Hidden::added) return "increments of " + value;
  if (entry.item_of == crdt::Type::zset) return "the score " + value;
  return entry.what == Hidden::element ? "the member " + value : value;
}

std::string shown_text(const ConflictEntry& entry) {
  const crdt::Type collection = shown_collection(entry);
  return collection == crdt::Type::none ? word_of(entry.shown, entry.shown_bytes)
                                        : std::string("a ") + crdt::name_of(collection);
}

std::string place_text(const ConflictEntry& entry) {
  const uint8_t database = entry.key.database();
  const char* const item = entry.item_of == crdt::Type::zset   ? ", member "
                           : entry.item_of >= crdt::Type::list ? ", item at position "
                                                               : ", field ";
  return shell_word(entry.key.bytes()) + (database > 0 ? " of database " + std::to_string(database) : "") +
         (entry.in_field && entry.item_of != crdt::Type::extents ? item + shell_word(entry.field) : "");
}

std::string story_of(const Revision& cluster, const ConflictEntry& entry) {
  return entry.id + ": " + (entry.lost ? "lost" : "open") + ", key " + place_text(entry) + "\n\n" +
         loser_wrote(cluster, entry) + ".\n" +
         (entry.lost ? story_of_lost(cluster, entry) : story_of_open(cluster, entry)) +
         note_on_copied_counters(entry);
}

}  // namespace atolldb::tools

#include "tools/atoll/transfer/files/selection.h"

#include <bit>
#include <utility>

#include "crdt/base/printable.h"
#include "topology/wording.h"

namespace atolldb::tools::backup {

std::string databases_text(DatabaseSet databases) {
  std::vector<std::string> numbers;
  for (uint8_t number = 0; number < kDatabases; ++number)
    if (databases[number]) numbers.push_back(std::to_string(number));
  return (numbers.size() > 1 ? "databases " : "database ") + joined(numbers);
}

Selection Selection::of(std::vector<Bytes> prefixes, DatabaseSet databases) {
  std::ranges::sort(prefixes);
  std::vector<Bytes> disjoint;
  for (Bytes& one : prefixes)
    if (disjoint.empty() || !one.starts_with(disjoint.back())) disjoint.push_back(std::move(one));
  Selection selection;
  selection.prefix.assign(disjoint.front().begin(),
                          std::ranges::mismatch(disjoint.front(), disjoint.back()).in1);
  if (disjoint.size() > 1) selection.several_prefixes = std::move(disjoint);
  if (databases.count() == 1)
    selection.database = static_cast<uint8_t>(std::countr_zero(databases.to_ulong()));
  else if (!databases.all())
    selection.several_databases = databases;
  return selection;
}

std::vector<Bytes> Selection::prefixes() const {
  return several_prefixes.empty() ? std::vector{prefix} : several_prefixes;
}

DatabaseSet Selection::databases() const {
  if (database) return DatabaseSet().set(*database);
  return several_databases.any() ? several_databases : ~DatabaseSet();
}

std::vector<Selection> Selection::split_by_prefix() const {
  std::vector<Selection> parts;
  for (const Bytes& one : prefixes()) parts.push_back(of({one}, databases()));
  return parts;
}

std::optional<Selection> Selection::shared_with(const Selection& other) const {
  std::vector<Bytes> shared;
  for (const Bytes& one : prefixes())
    if (other.has_name(one)) shared.push_back(one);
  for (const Bytes& one : other.prefixes())
    if (has_name(one)) shared.push_back(one);
  const DatabaseSet both = databases() & other.databases();
  if (shared.empty() || both.none()) return std::nullopt;
  return of(std::move(shared), both);
}

std::string Selection::text() const {
  if (is_everything()) return "all keys";
  std::vector<std::string> quoted;
  for (const Bytes& one : prefixes()) quoted.push_back("\"" + printable(one) + "\"");
  std::string out = "the keys";
  if (!has_all_names())
    out += (quoted.size() > 1 ? " with the prefixes " : " with the prefix ") + joined(quoted);
  if (databases().count() <= kDatabases / 2)
    out += " in " + databases_text(databases());
  else if (!databases().all())
    out += " outside " + databases_text(~databases());
  return out;
}

Selection DatabaseMap::in_target(const Selection& of_source) const {
  DatabaseSet targets;
  for (uint8_t source = 0; source < kDatabases; ++source)
    targets[target_of(source)] = of_source.has_database(source);
  return Selection::of(of_source.prefixes(), targets);
}

std::string DatabaseMap::text(const Selection& of_source) const {
  std::vector<std::string> moves;
  for (uint8_t source = 0; source < kDatabases; ++source)
    if (of_source.has_database(source) && target_of(source) != source)
      moves.push_back(std::to_string(source) + " into " + std::to_string(target_of(source)));
  return moves.empty() ? "" : " (database " + joined(moves) + ")";
}

}  // namespace atolldb::tools::backup

#include "tools/atoll/transfer/mirror/claim.h"

#include <algorithm>
#include <utility>

#include "crdt/base/base64.h"

namespace atolldb::tools::migration {
namespace {

// The key must fit into a request that no Redis refuses. A larger bookmark is saved as an empty one.
constexpr size_t kBookmarkBytesMax = 512U << 10, kClaimBytesMax = 1U << 20;
constexpr BytesView kCopiedLine = "\ncopied";

// Returns some of the target's selected keys, unless it has none.
Result<KeyList> sample_keys(Target& target) {
  KeyList found;
  const Status listed = target.list([&](Keys keys, std::span<const uint64_t>) -> Status {
    for (const Key& key : keys) found.add(key);
    return found.count == 0 ? ok() : Error();
  });
  if (!listed && found.count == 0) return listed.error();
  return found;
}

uint8_t selected_from(const backup::Selection& selection, uint8_t database) {
  while (!selection.has_database(database)) database = (database + 1) % kDatabases;
  return database;
}

// Returns the result of DatabaseMap::text() within a claim's first line. It follows all quoted prefixes.
BytesView map_text_in(BytesView line) {
  const size_t begin = line.find(" (database ", line.rfind('"') + 1);
  return begin == BytesView::npos ? BytesView() : line.substr(begin, line.find(')', begin) + 1 - begin);
}

}  // namespace

// The key has a selected prefix, because the user may have no right to other keys.
Claim::Claim(Target& target, const backup::DatabaseMap& map, std::string command, uint8_t database,
             const std::string& origin, std::string remedy)
    : target_(target),
      map_(map),
      map_text_(map.text(selection_in_source(target, map))),
      command_(std::move(command)),
      remedy_(std::move(remedy)),
      key_(target.selection().prefixes().front() + "atoll:" + command_ + ":incomplete",
           selected_from(target.selection(), database)),
      subject_("an " + command_ + " of " + target.selection().text() + map_text_ + origin + ", run ") {}

Claim Claim::of_export(const Cluster& source, Target& target, const backup::DatabaseMap& map) {
  return {target,
          map,
          "export",
          0,
          " from cluster " + source.topology().cluster + " (" + source.topology().digest + ")",
          "pass --replace"};
}

// The last database keeps the key out of the counts that operators compare with those of Redis. The key names
// no server, because the address changes with a failover.
Claim Claim::of_import(Target& target, const backup::DatabaseMap& map) {
  return {target, map, "import", kDatabases - 1, "", "run the import again"};
}

Bytes Claim::value() const {
  return first_line() + "\n" + (bookmark_.size() <= kBookmarkBytesMax ? base64(bookmark_) : "") +
         Bytes(has_copied_all_ ? kCopiedLine : "");
}

Status Claim::check_not_echoed(KeyContent& of_source) const {
  return of_source.drain([this](crdt::Piece&& piece) -> Status {
    if (piece.kind != crdt::Piece::Kind::string ||
        !piece.items.front().values.front().value.starts_with(first_line() + "\n"))
      return ok();
    return {Errc::invalid, "found the key " + backup::key_text(key_) + " of this " + command_ +
                               " at the source, so the source is the target itself, or follows the target: "
                               "correct the addresses, or stop the other mirror"};
  });
}

Result<std::vector<std::string>> Claim::check_other_maps() {
  std::vector<Key> keys(kDatabases, key_);
  for (uint8_t database = 0; database < kDatabases; ++database) keys[database].move_to(database);
  const auto ends = target_.ends(keys);
  if (!ends) return ends.error();
  std::vector<std::string> warnings;
  for (const Key& other : keys) {
    if ((*ends)[other.database()] == kAbsent) continue;
    const auto found = target_.read_string(other, kClaimBytesMax);
    if (!found) return found.error();
    const Bytes line = found->substr(0, found->find('\n'));
    if (!line.starts_with("an " + command_) || map_text_in(line) == map_text_) continue;
    std::string text =
        target_.name() + " has an unfinished copy with other --database options: " + printable(line);
    if (target_.selection().has_database(other.database()))
      return {Errc::refused, text + ". Pass the same options to resume that copy, or delete the key " +
                                 backup::key_text(other) + " to give it up."};
    warnings.push_back(std::move(text));
  }
  return warnings;
}

Result<bool> Claim::acquire(bool replaces, const Bytes& present) {
  const auto keys = sample_keys(target_);
  if (!keys) return keys.error();
  const auto found = target_.read_string(key_, kClaimBytesMax);
  if (!found) return found.error();
  BytesView rest = found->starts_with(subject_) ? BytesView(*found).substr(subject_.size()) : BytesView();
  has_copied_all_ = rest.ends_with(kCopiedLine);
  if (has_copied_all_) rest.remove_suffix(kCopiedLine.size());
  const size_t line_end = rest.find('\n');
  const int64_t found_run = parse_integer(rest.substr(0, line_end)).value_or(0);
  if (run_ == 0 && found_run == 0)
    bookmark_ = present;
  else if (run_ == 0 && line_end != BytesView::npos)
    bookmark_ = base64_decoded(rest.substr(line_end + 1)).value_or(Bytes());
  if (run_ != 0 && found_run > run_)
    return {Errc::refused, "another run of this " + command_ + " has taken over " + target_.name()};
  if (keys->count > 0 && found_run == 0 && !replaces)
    return {Errc::refused, target_.name() +
                               " is not empty, and is not marked as an unfinished copy by this " + command_ +
                               ". Its keys include:" + keys->lines + "\nIf no application uses these keys, " +
                               remedy_ + " to overwrite and delete them."};
  if (run_ == 0) run_ = std::max(static_cast<int64_t>(wall_now_ms()), std::min(found_run, INT64_MAX - 1) + 1);
  KeyContent content(key_, false);
  Status status = content.add({.key = key_, .items = {{.values = {{.value = value()}}}}});
  if (status) status = target_.write(content);
  if (status) status = target_.flush();
  if (!status) return status.error();
  return keys->count == 0;
}

Status Claim::check() {
  const Bytes own = first_line();
  const auto found = target_.read_string(key_, own.size() + 1);
  if (!found) return found.error();
  if (*found == own || found->starts_with(own + "\n")) return ok();
  if (const auto checked = target_.check(); !checked) return checked.error();  // It may know the reason.
  return {Errc::behind,
          "the key " + backup::key_text(key_) + " of " + target_.name() + " has been deleted or changed"};
}

Status Claim::save_bookmark(const Bytes& bookmark) {
  if (Status owned = check(); !owned) return owned;
  bookmark_ = bookmark;
  return target_.update_string(key_, value());
}

Status Claim::release() {
  KeyContent absent(key_, false);
  Status status = check();
  if (status) status = target_.write(absent);
  return status ? target_.flush() : status;
}

}  // namespace atolldb::tools::migration

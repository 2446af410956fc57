#include "tools/atoll/transfer/mirror/claim.h"

#include <algorithm>
#include <utility>

#include "crdt/base/base64.h"

namespace atolldb::tools::migration {
namespace {

// The key must fit into a request that no Redis refuses. A larger bookmark is saved as an empty one.
constexpr size_t kBookmarkBytesMax = 512U << 10, kClaimBytesMax = 1U << 20;
constexpr BytesView kCopiedLine = "\ncopied";

}  // namespace

// The key has the selected prefix, because the user may have no right to other keys.
Claim::Claim(Target& target, std::string command, uint8_t database, const std::string& origin,
             std::string remedy)
    : target_(target),
      command_(std::move(command)),
      remedy_(std::move(remedy)),
      key_(target.selection().prefix + "atoll:" + command_ + ":incomplete",
           target.selection().database.value_or(database)),
      subject_("an " + command_ + " of " + target.selection().text() + origin + ", run ") {}

Claim Claim::of_export(const Cluster& source, Target& target) {
  return {target, "export", 0,
          " from cluster " + source.topology().cluster + " (" + source.topology().digest + ")",
          "pass --replace"};
}

// The last database keeps the key out of the counts that operators compare with those of Redis. The key names
// no server, because the address changes with a failover.
Claim Claim::of_import(Target& target) {
  return {target, "import", kDatabases - 1, "", "run the import again"};
}

Bytes Claim::value() const {
  return first_line() + "\n" + (bookmark_.size() <= kBookmarkBytesMax ? base64(bookmark_) : "") +
         Bytes(has_copied_all_ ? kCopiedLine : "");
}

Status Claim::acquire(const KeyList& keys, bool replaces, const Bytes& present) {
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
  if (keys.count > 0 && found_run == 0 && !replaces)
    return {Errc::refused, target_.name() +
                               " is not empty, and is not marked as an unfinished copy by this " + command_ +
                               ". Its keys include:" + keys.lines + "\nIf no application uses these keys, " +
                               remedy_ + " to overwrite and delete them."};
  if (run_ == 0) run_ = std::max(static_cast<int64_t>(wall_now_ms()), std::min(found_run, INT64_MAX - 1) + 1);
  KeyContent content(key_, false);
  Status status = content.add({.key = key_, .items = {{.values = {{.value = value()}}}}});
  if (status) status = target_.write(content);
  return status ? target_.flush() : status;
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

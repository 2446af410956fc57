#include "tools/atoll/transfer/mirror/claim.h"

#include <algorithm>

namespace atolldb::tools::exporting {

// The key has the selected prefix, because the user may have no right to other keys.
Claim::Claim(const Cluster& source, Target& target)
    : target_(target),
      key_(target.selection().prefix + "atoll:export:incomplete", target.selection().database.value_or(0)),
      subject_("an export of " + target.selection().text() + " from cluster " + source.topology().cluster +
               " (" + source.topology().digest + "), run ") {}

Result<KeyList> Claim::sample_keys() {
  KeyList found;
  const Status listed = target_.list([&](uint64_t database, migration::Names names) -> Status {
    for (const Bytes& name : names) found.add({name, static_cast<uint8_t>(database)});
    return found.count == 0 ? ok() : Error();
  });
  if (!listed && found.count == 0) return listed.error();
  return found;
}

Result<bool> Claim::acquire(bool replaces) {
  const auto found = target_.read_string(key_);
  if (!found) return found.error();
  const int64_t found_run =
      found->starts_with(subject_) ? migration::parse_integer(found->substr(subject_.size())).value_or(0) : 0;
  if (run_ != 0 && found_run > run_)
    return {Errc::refused, "another run of this export has taken over " + target_.name()};
  const auto keys = sample_keys();
  if (!keys) return keys.error();
  if (keys->count > 0 && found_run == 0 && !replaces)
    return {Errc::refused,
            target_.name() +
                " is not empty, and is not marked as an unfinished copy by this export. Its keys include:" +
                keys->lines +
                "\nIf no application uses these keys, pass --replace to overwrite and delete them."};
  if (run_ == 0) run_ = std::max(static_cast<int64_t>(wall_now_ms()), std::min(found_run, INT64_MAX - 1) + 1);
  KeyContent content(key_, false);
  Status status = content.add({.key = key_, .items = {{.values = {{.value = value()}}}}});
  if (status) status = target_.write(content);
  if (status) status = target_.flush();
  if (!status) return status.error();
  return keys->count == 0;
}

Status Claim::check() {
  const auto found = target_.read_string(key_);
  if (!found) return found.error();
  if (*found == value()) return ok();
  if (const auto checked = target_.check(); !checked) return checked.error();  // It may know the reason.
  return {Errc::behind,
          "the key " + backup::key_text(key_) + " of " + target_.name() + " has been deleted or changed"};
}

Status Claim::release() {
  KeyContent absent(key_, false);
  Status status = check();
  if (status) status = target_.write(absent);
  return status ? target_.flush() : status;
}

}  // namespace atolldb::tools::exporting

#include "tools/atoll/import/rdb/entry.h"

#include "crdt/base/printable.h"
#include "region/request/request_own_keys.h"

namespace atolldb::tools::migration {
namespace {

constexpr size_t kShownKeyBytesMax = 100;

std::optional<Unfit> unfit_name_of(const Entry& entry) {
  if (entry.database >= kDatabases) return Unfit{Obstacle::database};
  if (entry.name.size() > kKeyBytesMax) return Unfit{Obstacle::long_key};
  if (region::is_own(KeyView(entry.name, static_cast<uint8_t>(entry.database))))
    return Unfit{Obstacle::reserved_key};
  return std::nullopt;
}

}  // namespace

std::optional<Key> Entry::key() const {
  if (unfit_name_of(*this)) return std::nullopt;
  return Key(name, static_cast<uint8_t>(database));
}

std::string Entry::text() const {
  const BytesView shown = is_long(name) ? utf8_beginning(name, kShownKeyBytesMax) : name;
  return "\"" + printable(shown) + (shown.size() < name.size() ? "\"..." : "\"") +
         (database == 0 ? "" : " in database " + std::to_string(database));
}

std::optional<Unfit> unfit_of(const Entry& entry) {
  if (entry.until_ms > region::kExpiryMsMax) return Unfit{Obstacle::late_expiry};
  return unfit_name_of(entry);
}

}  // namespace atolldb::tools::migration

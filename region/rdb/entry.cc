#include "region/rdb/entry.h"

#include "crdt/base/printable.h"
#include "region/request/request_own_keys.h"

namespace atolldb::rdb {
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

std::string heading_of(Obstacle obstacle) {
  switch (obstacle) {
    case Obstacle::stream:
      return "streams beyond the limits on ids, entries and groups";
    case Obstacle::array:
      return "arrays";
    case Obstacle::module_type:
      return "values of modules";
    case Obstacle::unknown_type:
      return "values of a type or encoding that this program does not know";
    case Obstacle::database:
      return "keys in databases above " + std::to_string(kDatabases - 1);
    case Obstacle::long_key:
      return "keys of more than " + std::to_string(kKeyBytesMax) + " bytes";
    case Obstacle::reserved_key:
      return "keys with the reserved prefix \"" + std::string(region::kOwnKeys) + "\"";
    case Obstacle::long_name:
      return "members or field names of more than " + std::to_string(kElementBytesMax >> 20) + " MiB";
    case Obstacle::large_value:
      return "values of more than " + std::to_string(crdt::kValueBytesMax >> 20) +
             " MiB, or less in a cluster of more than seven regions";
    case Obstacle::late_expiry:
      return "expiry times after the year 10889";
    case Obstacle::moving_slot:
      return "unfinished copies of keys whose slots were moving to this node, while another node owned them";
    case Obstacle::functions:
      return "libraries of functions";
    case Obstacle::module_data:
      break;
  }
  return "data that modules keep outside of keys";
}

std::optional<Unfit> unfit_of(const Entry& entry) {
  if (entry.until_ms > region::kExpiryMsMax) return Unfit{Obstacle::late_expiry};
  return unfit_name_of(entry);
}

}  // namespace atolldb::rdb

// Shows a target under the source's database numbers, so that the rest of a mirror needs no DatabaseMap.

#include <utility>

#include "tools/atoll/transfer/mirror/target.h"

namespace atolldb::tools::migration {
namespace {

class MappedTarget final : public Target {
 public:
  MappedTarget(Target& real, const backup::DatabaseMap& map)
      : real_(real), map_(map), selection_(selection_in_source(real, map)) {}

  std::string name() const override { return real_.name(); }
  const backup::Selection& selection() const override { return selection_; }
  Slack slack() const override { return real_.slack(); }
  Status connect() override { return real_.connect(); }
  Status flush() override { return real_.flush(); }
  bool await_replication() override { return real_.await_replication(); }
  Result<std::vector<std::string>> confirm() override { return real_.confirm(); }

  bool is_cached(KeyView key) const override { return real_.is_cached(in_target(key)); }
  bool ask_if_evicting(KeyView key) override { return real_.ask_if_evicting(in_target(key)); }
  Result<std::vector<uint64_t>> ends(Keys keys) override { return real_.ends(all_in_target(keys)); }
  Result<std::vector<Fingerprint>> fingerprints(Keys keys) override {
    return real_.fingerprints(all_in_target(keys));
  }
  Result<Bytes> read_string(const Key& key, size_t bytes) override {
    return real_.read_string(Key(in_target(key)), bytes);
  }
  Status update_string(const Key& key, const Bytes& value) override {
    return real_.update_string(Key(in_target(key)), value);
  }
  Status fit(KeyContent& key) override { return with_moved(key, &Target::fit); }
  Status write(KeyContent& key) override { return with_moved(key, &Target::write); }

  Result<std::vector<Key>> check() override {
    const auto keys = real_.check();
    if (!keys) return keys.error();
    return all_in_source(*keys);
  }
  Status list(const PageVisitor& visit) override {
    return real_.list(
        [&](Keys keys, std::span<const uint64_t> held) { return visit(all_in_source(keys), held); });
  }
  Status list_names(const KeysVisitor& visit) override {
    return real_.list_names([&](Keys keys) { return visit(all_in_source(keys)); });
  }

 private:
  KeyView in_target(KeyView key) const { return {key.bytes(), map_.target_of(key.database())}; }
  std::vector<Key> all_in_target(Keys keys) const {
    std::vector<Key> moved(keys.begin(), keys.end());
    for (Key& key : moved) map_.move_to_target(key);
    return moved;
  }
  std::vector<Key> all_in_source(Keys keys) const {
    std::vector<Key> moved(keys.begin(), keys.end());
    for (Key& key : moved) map_.move_to_source(key);
    return moved;
  }
  Status with_moved(KeyContent& content, Status (Target::*use)(KeyContent&)) {
    const uint8_t database = content.key().database();
    content.move_to(map_.target_of(database));
    Status status = (real_.*use)(content);
    content.move_to(database);
    return status;
  }

  Target& real_;
  const backup::DatabaseMap map_;
  const backup::Selection selection_;
};

}  // namespace

backup::Selection selection_in_source(const Target& real, const backup::DatabaseMap& map) {
  backup::DatabaseSet databases;
  for (uint8_t database = 0; database < kDatabases; ++database)
    databases[database] = real.selection().has_database(map.target_of(database));
  return backup::Selection::of(real.selection().prefixes(), databases);
}

std::unique_ptr<Target> map_databases(Target& real, const backup::DatabaseMap& map) {
  return std::make_unique<MappedTarget>(real, map);
}

}  // namespace atolldb::tools::migration

#include "tools/atoll/transfer/mirror/mirror.h"

#include <set>
#include <utility>

namespace atolldb::tools::exporting {
namespace {

constexpr size_t kBatchKeysMax = 1000;
constexpr uint64_t kBatchBytes = 4U << 20;

}  // namespace

Mirror::Mirror(const Cluster& source, Target& target, Claim& claim, bool drops_field_ttls,
               backup::Meter& meter)
    : source_(source),
      target_(target),
      claim_(claim),
      drops_field_ttls_(drops_field_ttls),
      reader_(source, target.selection(), drops_field_ttls),
      meter_(meter) {}

Status Mirror::pass_keys(std::span<const Key> keys, const Pass& pass) {
  Batch batch{pass};
  const Status read = reader_.read(keys, [&](size_t, KeyContent&& key) {
    meter_.admit(key.outline().items);
    return add(batch, std::move(key));
  });
  return read ? finish(batch) : read;
}

Status Mirror::pass_partitions(uint32_t first, uint32_t end, const Pass& pass) {
  Batch batch{pass};
  const auto dumped = backup::dump(
      source_, target_.selection(), meter_,
      join_lines(drops_field_ttls_, [&](KeyContent&& key) { return add(batch, std::move(key)); }),
      {.first_partition = first, .end_partition = end});
  return dumped ? finish(batch) : dumped.error();
}

Status Mirror::find_surplus(const std::vector<bool>& partitions,
                            const std::function<Status(std::span<const Key>, size_t listed)>& visit) {
  return target_.list([&](uint64_t number, migration::Names listed) -> Status {
    const auto database = static_cast<uint8_t>(number);
    std::vector<Bytes> names;
    for (const BytesView name : std::set<BytesView>(listed.begin(), listed.end()))
      if (partitions[raw(source_.topology().placement.partition_of_key({name, database}))])
        names.emplace_back(name);
    const auto ends = migration::look_up(source_, database, names, "read");
    if (!ends) return ends.error();
    std::vector<Key> surplus;
    for (size_t i = 0; i < names.size(); ++i)
      if ((*ends)[i] == migration::kAbsent) surplus.emplace_back(std::move(names[i]), database);
    return visit(surplus, listed.size());
  });
}

Status Mirror::add(Batch& batch, KeyContent&& key) {
  if (key.key() == claim_.key()) return ok();
  if (Status fitted = target_.fit(key); !fitted) return fitted;
  batch.pass.seen(key);
  batch.bytes += key.key().size() + key.bytes();
  batch.keys.push_back(std::move(key));
  return batch.keys.size() < kBatchKeysMax && batch.bytes < kBatchBytes ? ok() : finish(batch);
}

Status Mirror::finish(Batch& batch) {
  std::vector<KeyContent> keys = std::exchange(batch.keys, {});
  batch.bytes = 0;
  Status status = batch.pass.action == Action::write ? ok() : drop_equal(keys, batch.pass);
  if (status && batch.pass.action == Action::compare) return batch.pass.pause();
  if (!status || keys.empty()) return status;
  status = claim_.check();
  for (size_t i = 0; status && i < keys.size(); ++i) status = target_.write(keys[i]);
  return status ? target_.flush() : status;
}

Status Mirror::drop_equal(std::vector<KeyContent>& contents, const Pass& pass) {
  std::vector<Key> keys;
  keys.reserve(contents.size());
  for (const KeyContent& content : contents) keys.push_back(content.key());
  const auto held = target_.fingerprints(keys);
  if (!held) return held.error();
  const migration::Slack slack = pass.action == Action::compare ? target_.slack() : migration::Slack::none;
  std::vector<KeyContent> all = std::exchange(contents, {});
  for (size_t i = 0; i < all.size(); ++i) {
    if (!all[i].fingerprint().differs_from((*held)[i], slack)) continue;
    pass.different(keys[i]);
    contents.push_back(std::move(all[i]));
  }
  return ok();
}

}  // namespace atolldb::tools::exporting

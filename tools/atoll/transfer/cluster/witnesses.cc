#include "tools/atoll/transfer/cluster/witnesses.h"

#include <utility>

#include "region/request/request_backup.h"
#include "tools/atoll/connect/calls.h"

namespace atolldb::tools::backup {
namespace {

constexpr size_t kReadsInFlightMax = 4096;

}  // namespace

void Witnesses::add(KeyView key) {
  std::optional<Key>& witness = keys_[raw(cluster_.topology().placement.place(key).partition)];
  if (!witness) witness.emplace(key);
}

void Witnesses::add_all(const Selection& selection) {
  const Placement& placement = cluster_.topology().placement;
  for (const Bytes& prefix : selection.prefixes()) {
    const Bytes name = prefix + "\xff";
    for (uint8_t database = 0; database < kDatabases; ++database) add({name, database});
    // If the prefix has a hash tag, its keys are in no other partitions.
    if (placement.by_slots && tag_of(name) != name) continue;
    for (const Key& key : region::keys_of_partitions(placement, name, 0)) add(key);
    return;
  }
}

Result<Witnesses::Answers> Witnesses::read_in(const std::vector<RegionId>& regions, const Bytes& token,
                                              uint32_t limit_ms) const {
  Answers answers{{}, std::vector<std::optional<Error>>(regions.size())};
  Calls calls(cluster_.client());
  for (const std::optional<Key>& key : keys_)
    for (size_t i = 0; key && i < regions.size(); ++i) {
      if (Status ran = calls.run_until_at_most(kReadsInFlightMax); !ran) return ran.error();
      std::optional<Error>& failure = answers.failures[i];
      if (failure) continue;
      const auto take = [&answers, &failure](region::Response&& response) -> Status {
        if (response.outcome != region::Outcome::done && !failure)
          failure = {response.code, response.message};
        auto joined = region::join_tokens(answers.token, response.token);
        if (!joined) return joined.error();
        answers.token = std::move(*joined);
        return ok();
      };
      calls.start(
          {.op = region::Op::type, .key = *key, .deadline_ms = limit_ms, .session = true, .token = token},
          regions[i], take);
    }
  if (Status ran = calls.run_until_at_most(0); !ran) return ran.error();
  return answers;
}

Status Witnesses::await(const Bytes& token) const {
  const auto answers = read_in({cluster_.region().id}, token, cluster_.retry_limit_ms());
  if (!answers) return answers.error();
  const std::optional<Error>& failure = answers->failures.front();
  return failure ? Status(*failure) : ok();
}

Status Witnesses::await_region(RegionId other) const {
  const auto there = read_in({other}, {}, cluster_.retry_limit_ms());
  if (!there) return there.error();
  if (const std::optional<Error>& failure = there->failures.front()) return *failure;
  return await(there->token);
}

Result<std::vector<std::string>> Witnesses::await_replication(uint32_t limit_ms) const {
  std::vector<RegionId> others;
  for (const topology::Region& region : cluster_.topology().regions)
    if (region.id != cluster_.region().id) others.push_back(region.id);
  if (others.empty()) return std::vector<std::string>();
  const auto here = read_in({cluster_.region().id}, {}, cluster_.retry_limit_ms());
  if (!here) return here.error();
  if (const std::optional<Error>& failure = here->failures.front()) return *failure;
  const auto there = read_in(others, here->token, limit_ms);
  if (!there) return there.error();
  std::vector<std::string> names;
  for (size_t i = 0; i < others.size(); ++i)
    if (there->failures[i]) names.push_back(cluster_.topology().region(others[i]).name);
  return names;
}

}  // namespace atolldb::tools::backup

#include "tools/atoll/drill/members_load.h"

#include <algorithm>
#include <chrono>
#include <random>

#include "tools/atoll/base/clock.h"

namespace atolldb::tools {

namespace {
constexpr uint32_t kWriteDeadlineMs = 60'000;  // a node that was killed is back long before
constexpr size_t kValueBytes = 10'000, kValuesAtOnce = 64, kReadAtOnce = 1'000;

// Between two pairs of writes: a machine that is busy with the load alone would measure itself.
constexpr auto kThinks = std::chrono::milliseconds(10);

std::string fresh_prefix() {
  std::random_device device;
  return "members:" + std::to_string(device()) + ":";
}
}  // namespace

Result<std::unique_ptr<MembersLoad>> MembersLoad::open(const KnownCluster& known, const std::string& region) {
  client::Options options;
  options.region = region;
  options.deadline_ms = kWriteDeadlineMs;
  options.retry_unknown_writes = true;  // nobody else writes these keys
  auto client = known.open_client(options);
  if (!client) return client.error();
  return std::unique_ptr<MembersLoad>(new MembersLoad(*std::move(client)));
}

MembersLoad::MembersLoad(std::unique_ptr<client::Client> client)
    : client_(std::move(client)), prefix_(fresh_prefix()) {}

MembersLoad::~MembersLoad() { end(); }

Status MembersLoad::fill(uint64_t bytes, Progress& progress) {
  const uint64_t values = (bytes + kValueBytes - 1) / kValueBytes;
  std::mt19937_64 dice(values);
  for (uint64_t begin = 0; begin < values; begin += kValuesAtOnce) {
    client::calls::Fields batch;
    for (uint64_t i = begin; i < std::min<uint64_t>(begin + kValuesAtOnce, values); ++i) {
      Bytes value(kValueBytes, '\0');
      std::ranges::generate(value, [&dice] { return static_cast<char>(dice()); });
      batch.emplace_back(prefix_ + "value:" + std::to_string(i), std::move(value));
    }
    for (const auto& reply : client_->mset(batch))
      if (!reply.done()) return {reply.code, "loading data: " + reply.message};
    progress.update(begin, values, "values loaded");
  }
  return ok();
}

void MembersLoad::begin() {
  stopping_ = false;
  for (size_t worker = 0; worker < kWorkers; ++worker)
    workers_.emplace_back([this, worker] { work(worker); });
}

void MembersLoad::end() {
  stopping_ = true;
  for (std::thread& worker : workers_) worker.join();
  workers_.clear();
}

void MembersLoad::work(size_t worker) {
  std::vector<bool>& written = written_[worker];
  while (!stopping_) {
    const size_t number = written.size();
    Instant began = monotonic_now();
    const auto set = client_->set(key_of(worker, number), std::to_string(number));
    written.push_back(set.done());
    note(began, set.outcome, set.message);

    Counter& counter = counters_[(worker + number) % kCounters];
    began = monotonic_now();
    const auto added = client_->add(counter_of((worker + number) % kCounters), 1);
    if (added.done()) ++counter.done;
    if (added.unknown()) ++counter.open;
    note(began, added.outcome, added.message);
    std::this_thread::sleep_for(kThinks);
  }
}

void MembersLoad::note(Instant began, region::Outcome outcome, const std::string& message) {
  const Duration took = monotonic_now() - began;
  const std::lock_guard lock(mutex_);
  if (outcome == region::Outcome::done) {
    ++figures_.done;
    figures_.latency.record(took);
    return;
  }
  if (figures_.errors++ == 0) figures_.first_error = message;
}

MembersFigures MembersLoad::take_figures() {
  const std::lock_guard lock(mutex_);
  return std::exchange(figures_, {});
}

Bytes MembersLoad::key_of(size_t worker, size_t number) const {
  return prefix_ + std::to_string(worker) + ":" + std::to_string(number);
}
Bytes MembersLoad::counter_of(size_t counter) const { return prefix_ + "count:" + std::to_string(counter); }

Result<MembersFound> MembersLoad::compare(Progress& progress) {
  MembersFound found;
  for (size_t worker = 0; worker < kWorkers; ++worker) {
    const std::vector<bool>& written = written_[worker];
    for (size_t begin = 0; begin < written.size(); begin += kReadAtOnce) {
      std::vector<Bytes> keys;
      for (size_t i = begin; i < std::min(begin + kReadAtOnce, written.size()); ++i)
        keys.push_back(key_of(worker, i));
      const auto replies = client_->mget(keys);
      for (size_t i = 0; i < replies.size(); ++i) {
        if (!replies[i].done()) return {replies[i].code, "reading " + keys[i] + ": " + replies[i].message};
        if (!written[begin + i]) continue;
        ++found.writes;
        found.lost += replies[i].value.value == std::to_string(begin + i) ? 0 : 1;
      }
    }
    progress.update(worker, kWorkers, "comparing what was written");
  }
  for (size_t i = 0; i < kCounters; ++i) {
    const auto reply = client_->get(counter_of(i));
    if (!reply.done()) return {reply.code, "reading " + counter_of(i) + ": " + reply.message};
    const uint64_t sum = reply.value.value ? std::stoull(*reply.value.value) : 0;
    const uint64_t done = counters_[i].done, open = counters_[i].open;
    found.increments += done;
    found.lost += sum < done ? done - sum : 0;
    found.doubled += sum > done + open ? sum - done - open : 0;
  }
  return found;
}

}  // namespace atolldb::tools

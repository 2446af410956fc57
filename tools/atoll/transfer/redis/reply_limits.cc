#include "tools/atoll/transfer/redis/reply_limits.h"

#include <algorithm>
#include <sstream>

namespace atolldb::tools::migration {
namespace {

// Replies of the smallest size fit into the buffer that a server keeps for each client anyway.
constexpr uint64_t kBatchBytesMin = 8u << 10, kBatchBytesMax = 4u << 20;

}  // namespace

void ReplyLimits::configure(const Info& info, const std::vector<Reply>& settings) {
  const auto limit_output = [this](uint64_t bytes) {
    if (bytes > 0) output_bytes_ = std::min(output_bytes_, bytes);
  };
  ignores_maxmemory_ = info.is_replica();
  for (size_t i = 0; i + 1 < settings.size(); i += 2) {
    const Bytes &name = settings[i].text, &text = settings[i + 1].text;
    std::istringstream value(text);
    std::string kind;
    uint64_t hard = 0, soft = 0;
    if (name == "client-output-buffer-limit" && value >> kind >> hard >> soft && kind == "normal") {
      limit_output(hard);
      limit_output(soft);
    }
    if (name == "maxmemory-clients" && value >> hard)
      limit_output(text.ends_with('%') ? info.number("maxmemory") / 100 * hard : hard);
    if (name == "replica-ignore-maxmemory" && text == "no") ignores_maxmemory_ = false;
  }
  note_memory(info);
}

void ReplyLimits::note_memory(const Info& info) {
  maxmemory_ = ignores_maxmemory_ ? 0 : info.number("maxmemory");
  const uint64_t allowed = maxmemory_ + info.number("mem_not_counted_for_evict");
  used_bytes_ = info.number("used_memory");
  free_bytes_ = maxmemory_ == 0 ? kUnlimited : allowed - std::min(allowed, used_bytes_);
  const bool refuses_writes = free_bytes_ == 0 && info.text("maxmemory_policy") == "noeviction";
  is_full_ = is_full_ || refuses_writes || info.number("evicted_keys") > 0;
}

bool ReplyLimits::lower() {
  output_bytes_ = batch_bytes();
  return output_bytes_ > kBatchBytesMin;
}

uint64_t ReplyLimits::batch_bytes() const {
  return std::clamp(std::min(output_bytes_, free_bytes_) / 4, kBatchBytesMin, kBatchBytesMax);
}

// The allocator rounds a reply up by as much as a quarter. A server that already evicts keys or refuses
// writes has no free memory, and a reply displaces as little as a write of the same size does.
uint64_t ReplyLimits::reply_bytes_max() const {
  return std::max({free_bytes_ / 5 * 4, kBatchBytesMin, is_full_ ? maxmemory_ / 100 : 0});
}

}  // namespace atolldb::tools::migration

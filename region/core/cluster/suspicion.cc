#include "region/core/cluster/suspicion.h"

#include <cmath>
#include <numbers>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr int64_t kSamplesAveraged = 64;
constexpr int64_t kSamplesMin = 20;  // With fewer samples, the longest timeout applies.
constexpr double kDeviationsAtPhi8 = 5.612;
}  // namespace

void Suspicion::take_sample(const Rhythm& rhythm) {
  sampled_ = heard_;
  const Duration sample = std::exchange(longest_, {});
  if (sample > rhythm.timeout_max) return;  // That was an outage, and no part of the rhythm.
  samples_ = std::min(samples_ + 1, kSamplesAveraged);
  const int64_t sample_us = sample.ns / 1'000, surprise_us = sample_us - mean_us_;
  mean_us_ += surprise_us / samples_;
  variance_ += (surprise_us * (sample_us - mean_us_) - variance_) / samples_;
}

// A square root is rounded exactly, so the result is the same on every machine.
Duration Suspicion::timeout(const Rhythm& rhythm) const {
  if (samples_ < kSamplesMin || canary("timeout_stays_longest")) return rhythm.timeout_max;
  if (canary("rhythm_not_learned")) return rhythm.timeout_min;
  const auto margin_us = static_cast<int64_t>(kDeviationsAtPhi8 * std::sqrt(static_cast<double>(variance_)));
  const Duration least = canary("timeout_without_floor") ? rhythm.heartbeat * 2 : rhythm.timeout_min;
  return std::clamp(Duration::micros(mean_us_ + margin_us), least, rhythm.timeout_max);
}

double Suspicion::phi(Duration silence, Duration timeout) const {
  const Duration mean = std::min(Duration::micros(mean_us_), Duration{timeout.ns / 2});
  const double deviations = kDeviationsAtPhi8 * (silence - mean).as_seconds() / (timeout - mean).as_seconds();
  const double probability = std::erfc(deviations / std::numbers::sqrt2) / 2;
  return probability > 0 ? std::clamp(std::abs(std::log10(probability)), 0.0, kPhiMax) : kPhiMax;
}

}  // namespace atolldb::region

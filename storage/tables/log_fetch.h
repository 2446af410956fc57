#pragma once
// Brings log records into the kernel's cache. The records may be sparse, and their sizes are unknown.

#include <utility>
#include <vector>

#include "storage/tables/step_fetch.h"

namespace atolldb::storage {

// One thread suffices, because it requests all heads before it waits for any, and then likewise all bodies.
class LogFetch final : public StepFetch {
 public:
  explicit LogFetch(std::vector<LogPlace>&& places) : places_(std::move(places)) {}
  void finish() override;

 private:
  const std::vector<LogPlace> places_;
};

}  // namespace atolldb::storage

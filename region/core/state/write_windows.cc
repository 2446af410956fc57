#include "region/core/state/write_windows.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr size_t kWriteWindowBytes = 2U << 20;
// Several writes of any size fit into a window, so that their transfers and syncs overlap.
constexpr size_t kCountedWriteBytesMax = kWriteWindowBytes / 4;
// Writes in flight fill the buffers of a slow network, where reads and votes cannot overtake them.
constexpr size_t kCountedWriteBytesMin = kWriteWindowBytes / 256;
constexpr Duration kDeliveryPeriod = Duration::millis(100);
// A silent window is emptied after this time. On a slow link, answers come in bursts with long gaps.
constexpr Duration kWindowSilenceMax = Duration::seconds(1);
}  // namespace

LoadTicket WriteWindows::add(Instant now, uint32_t index, size_t bytes) {
  if (index >= windows_.size()) windows_.resize(size_t{index} + 1);
  Window& window = windows_[index];
  if (window.begun == window.passed) window.moved = now;
  window.begun += std::clamp(bytes, kCountedWriteBytesMin, kCountedWriteBytesMax);
  judge(index);
  return {window.begun, index, LoadTicket::Kind::write};
}

void WriteWindows::note_answered(const LoadTicket& ticket) {
  Window& window = windows_[ticket.window];
  window.has_moved = true;
  if (ticket.id <= window.passed) return;
  window.delivered += ticket.id - std::exchange(window.passed, ticket.id);
  judge(ticket.window);
}

void WriteWindows::tick(Instant now, Duration distance) {
  const bool ends_period = now >= period_end_;
  if (ends_period) period_end_ = now + kDeliveryPeriod + distance * 3;
  for (size_t index = 0; index < windows_.size(); ++index) {
    Window& window = windows_[index];
    if (ends_period) window.delivered_before = std::exchange(window.delivered, 0);
    if (std::exchange(window.has_moved, false)) window.moved = now;
    if (now - window.moved >= kWindowSilenceMax + distance * 3 && !canary("silent_window_stays_full"))
      window.passed = window.begun;
    judge(index);
  }
}

void WriteWindows::judge(size_t index) {
  Window& window = windows_[index];
  const bool is_full = window.begun - window.passed >= kWriteWindowBytes + window.delivered_before &&
                       !canary("writes_have_no_window");
  if (std::exchange(window.is_full, is_full) == is_full) return;
  is_full ? ++full_ : --full_;
}

}  // namespace atolldb::region

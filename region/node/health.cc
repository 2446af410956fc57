#include "region/node/health.h"

#include <algorithm>
#include <utility>

namespace atolldb::node {
namespace {

constexpr uint64_t kEnoughBytes = uint64_t{20} << 30;
// A new connection passes for one that works until the peer has said that it hears nothing.
constexpr Duration kDoubted = Duration::seconds(4);

std::string disk_fields(const DiskSpace& disk) {
  return " free_bytes=" + std::to_string(disk.free_bytes) + " disk_bytes=" + std::to_string(disk.bytes);
}

}  // namespace

int disk_shortage(const DiskSpace& disk) {
  int halvings = 0;
  for (uint64_t enough = std::min(disk.bytes / 10, kEnoughBytes); disk.free_bytes < enough; enough /= 2)
    ++halvings;
  return halvings;
}

int64_t Health::clock_ahead_ms() const { return state_.peers.time().clock_ahead_ms; }

Health::Lasting::News Health::Lasting::look(bool is_so, Instant now) {
  if (!is_so) {
    since_.reset();
    return std::exchange(told_, false) ? News::ended : News::none;
  }
  if (!since_) since_ = now;
  if (told_ || now - *since_ < kLasts) return News::none;
  told_ = true;
  return News::began;
}

void Health::tick() {
  if (state_.now.monotonic < next_) return;
  next_ = state_.now.monotonic + Duration::seconds(1);
  look_at_disk();
  look_at_clock();
  look_at_peers();
  look_at_links();
}

void Health::look_at_disk() {
  const DiskSpace disk = disk_space_();
  const int shortage = disk_shortage(disk);
  const DiskSpace with_less{disk.bytes, disk.free_bytes / 5 * 4};  // one that hovers is told once
  if (shortage > shortage_told_)
    state_.note(LogLevel::warn,
                "little room is left on the disk" + disk_fields(disk) +
                    " hint=\"writes are refused when it is full; give it more space, or delete "
                    "what is not needed\"");
  shortage_told_ = std::max(shortage_told_, shortage);
  if (disk_shortage(with_less) == 0 && std::exchange(shortage_told_, 0) > 0)
    state_.note(LogLevel::info, "the disk has room again" + disk_fields(disk));
}

void Health::look_at_clock() {
  const int64_t ahead = clock_ahead_ms();
  const auto news = clock_.look(std::abs(ahead) >= kClockOffMs, state_.now.monotonic);
  if (news == Lasting::News::began)
    state_.note(LogLevel::warn, "the clock differs from those of other nodes ahead_seconds=" +
                                    std::to_string((ahead + (ahead > 0 ? 500 : -500)) / 1000) +
                                    " hint=\"check whether NTP runs on this machine\"");
  else if (news == Lasting::News::ended)
    state_.note(LogLevel::info, "the clock agrees with those of other nodes again");
}

void Health::look_at_peers() {
  std::string silent, heard;
  for (const auto& [number, peer] : state_.peers.all()) {
    const auto news = silent_[number].look(!peer.up, state_.now.monotonic);
    if (news == Lasting::News::none) continue;
    std::string& names = news == Lasting::News::began ? silent : heard;
    names += (names.empty() ? "" : ",") + state_.name_of(number);
  }
  if (!silent.empty())
    state_.note(LogLevel::warn,
                "nodes are silent peers=" + silent + " seconds=" + std::to_string(kLasts.as_millis() / 1000));
  if (!heard.empty()) state_.note(LogLevel::info, "nodes are heard again peers=" + heard);
}

void Health::look_at_links() {
  for (const auto& [number, peer] : state_.peers.all()) {
    if (reaches_(number)) continue;
    Gap& gap = unreached_[number];
    if (state_.now.monotonic - gap.last > kDoubted) gap.since = state_.now.monotonic;
    gap.last = state_.now.monotonic;
  }
}

Duration Health::unreached_for(NodeNumber peer) const {
  const auto gap = unreached_.find(peer);
  if (gap == unreached_.end() || reaches_(peer) || state_.now.monotonic - gap->second.last > kDoubted)
    return {};
  return state_.now.monotonic - gap->second.since;
}

}  // namespace atolldb::node

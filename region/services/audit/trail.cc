#include "region/services/audit/trail.h"

#include <algorithm>

#include "crdt/base/printable.h"

namespace atolldb::audit {

namespace {
constexpr size_t kUnsentMax = 256;  // Peers fetch further events by anti-entropy.

std::string tamed(std::string_view text) {
  const std::string shown = printable(text.substr(0, 2 * Trail::kTextBytesMax));
  return shown.size() <= Trail::kTextBytesMax
             ? shown
             : std::string(utf8_beginning(shown, Trail::kTextBytesMax)) + "...";
}

bool is_limited(const Event& event) {
  return event.kind != Kind::users && event.kind != Kind::topology && !event.is_whole_backup &&
         !event.actor.user.empty();
}
}  // namespace

void Trail::complete_and_log(Event& event) {
  if (event.id == 0) event.id = ++last_id_;
  if (event.time_ms == 0) event.time_ms = host_.wall_ms();
  event.node = host_.node;
  event.region = host_.region;
  host_.log(event);
}

void Trail::record(Event event) {
  for (std::string* text : {&event.text, &event.actor.user, &event.actor.address}) *text = tamed(*text);
  event.is_key_cut = event.key.size() > kKeyBytesKept;
  if (event.is_key_cut) event.key.resize(kKeyBytesKept);
  complete_and_log(event);
  if (is_limited(event)) {
    Burst& burst = bursts_.try_emplace({event.kind, event.actor.user}, Burst{event.time_ms}).first->second;
    if (++burst.count > kBurstMax) return;
  }
  keep(std::move(event));
}

void Trail::keep(Event&& event) {
  merge(event);
  if (unsent_.size() < kUnsentMax) unsent_.push_back(std::move(event));
}

void Trail::merge(const Event& event) {
  if (!events_.add(event)) return;
  if (event.is_whole_backup) last_backup_ms_ = std::max(last_backup_ms_, event.time_ms);
  host_.store(event);
}

// The unsigned difference also ends a burst if the clock has been set back.
void Trail::end_bursts(bool all) {
  for (auto next = bursts_.begin(); next != bursts_.end();) {
    const auto at = next++;
    const auto& [name, burst] = *at;
    if (!all && host_.wall_ms() - burst.began_ms < kBurstMs) continue;
    if (burst.count > kBurstMax) {
      Event rest{.kind = name.first,
                 .actor = {name.second},
                 .text = "caused " + std::to_string(burst.count - kBurstMax) +
                         " more of these events, which only the log of " + host_.node + " lists"};
      complete_and_log(rest);
      keep(std::move(rest));
    }
    bursts_.erase(at);
  }
}

Page Trail::find(Query query) const {
  if (query.after.process != host_.process) query.after = {};
  Page page = events_.find(query);
  page.next.process = host_.process;
  return page;
}

}  // namespace atolldb::audit

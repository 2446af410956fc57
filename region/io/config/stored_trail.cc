#include "region/io/config/stored_trail.h"

#include <pthread.h>
#include <unistd.h>

#include <chrono>
#include <cstdio>
#include <utility>

#include "region/io/config/kept_topology.h"
#include "region/io/log/log_line.h"
#include "region/io/os/clock.h"
#include "region/io/security/access_rules.h"

namespace atolldb::region {

namespace {
constexpr const char* kIncompleteEvents = "/events.incomplete";

// The line leaves the key out, because the readers of a log need not have the right to read keys.
std::string log_line_of(const audit::Event& event) {
  std::string line = "audit node=" + event.node + " kind=" + name_of(event.kind);
  if (!event.actor.user.empty()) line += log_field("user", event.actor.user);
  if (!event.actor.address.empty()) line += log_field("address", event.actor.address);
  return line + log_field("text", event.text);
}
}  // namespace

StoredTrail::StoredTrail(std::string data_directory, const std::string& node, const std::string& region,
                         uint64_t random, EventLog& log)
    : directory_(std::move(data_directory)),
      node_(node),
      log_(log),
      trail_({node, region, random, [] { return system_now().wall_ms; },
              [&log](const audit::Event& event) { log.write(LogLevel::info, log_line_of(event)); },
              [this](const audit::Event& event) {
                const std::lock_guard lock(mutex_);
                unwritten_.add(event);
                added_.notify_one();
              }}) {
  read();
  writer_ = std::jthread([this](const std::stop_token& stop) { write_until(stop); });
  pthread_setname_np(writer_.native_handle(), "atoll-events");
}

void StoredTrail::read() {
  const bool has_gap = ::access((directory_ + "/events").c_str(), F_OK) != 0;
  const std::string path = directory_ + (has_gap ? kIncompleteEvents : "/events");
  const auto body = read_whole(path, "the other nodes send their copies");
  if (body && !*body) return;
  const auto page = body ? audit::decode_page(**body) : Result<audit::Page>(body.error());
  if (page) {
    for (const audit::Event& event : page->events) trail_.merge(event);
    const uint64_t latest_ms = page->events.empty() ? 0 : page->events.back().time_ms;
    if (has_gap)
      trail_.record(audit::Kind::automatic, {},
                    node_ + " could not store its events, so events between " +
                        utc_text(static_cast<int64_t>(latest_ms / 1000)) +
                        " and this start may be missing; see its log");
    return;
  }
  (void)std::rename(path.c_str(), (path + ".damaged").c_str());
  log_.write(LogLevel::warn,
             "the stored events cannot be read node=" + node_ + log_field("reason", page.error().message));
  trail_.record(audit::Kind::automatic, {}, node_ + " set its damaged file of events aside");
}

void StoredTrail::write_until(const std::stop_token& stop) {
  audit::EventSet all;
  std::unique_lock lock(mutex_);
  while (added_.wait(lock, stop, [this] { return has_failed_ || !unwritten_.entries().empty(); })) {
    const bool is_last = stop.stop_requested();
    const audit::EventSet news = std::exchange(unwritten_, audit::EventSet());
    lock.unlock();
    for (const auto& [id, entry] : news.entries()) all.add(entry.event);
    write(all);
    if (is_last) return;
    lock.lock();
    added_.wait_for(lock, stop, std::chrono::seconds(1), [] { return false; });
  }
}

void StoredTrail::write(const audit::EventSet& events) {
  const Status written = write_whole(directory_ + "/events", encode_page(events.find({})));
  if (!written) (void)std::remove((directory_ + "/events.new").c_str());
  const std::string incomplete = directory_ + kIncompleteEvents;
  (void)(written ? std::remove(incomplete.c_str())
                 : std::rename((directory_ + "/events").c_str(), incomplete.c_str()));
  if (!std::exchange(has_failed_, !written) && !written)
    log_.write(LogLevel::warn,
               "events cannot be stored node=" + node_ + log_field("reason", written.error().message));
}

}  // namespace atolldb::region

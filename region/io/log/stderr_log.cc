#include "region/io/log/stderr_log.h"

#include <poll.h>
#include <pthread.h>
#include <spdlog/async.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/base_sink.h>
#include <unistd.h>

#include <atomic>
#include <semaphore>

#include "region/io/log/log_line.h"
#include "region/io/log/log_output.h"

namespace atolldb::region {
namespace {

constexpr size_t kWaitingLinesMax = 4096;

// Returns the name that --log-level has for the level.
const char* name_of(LogLevel level) {
  switch (level) {
    case LogLevel::debug:
      return "debug";
    case LogLevel::info:
      return "info";
    case LogLevel::warn:
      return "warn";
    case LogLevel::error:
      return "error";
  }
  return "error";
}

// Returns the part of a log line that follows its time.
std::string after_time(bool is_json, LogLevel level, std::string_view line) {
  if (!is_json) return std::string(name_of(level)) + " " + std::string(line);
  const LogLine parsed = parse_log_line(line);
  std::string json = "\"level\":" + json_string(name_of(level)) + ",\"event\":" + json_string(parsed.phrase);
  for (const auto& [key, value] : parsed.fields) json += ',' + json_string(key) + ':' + json_string(value);
  return json;
}

}  // namespace

// spdlog's own sink would hold the lock of `stderr` while its reader stalls, and so block a process's last
// words. This sink writes to the descriptor. Only the logger's thread calls it.
class DescriptorSink final : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
 public:
  DescriptorSink(bool json, std::string file, spdlog::details::thread_pool& queue)
      : base_sink(std::make_unique<spdlog::pattern_formatter>(
            json ? R"({"time":"%Y-%m-%dT%H:%M:%S.%fZ",%v})" : "%Y-%m-%dT%H:%M:%S.%eZ %v",
            spdlog::pattern_time_type::utc)),
        is_json(json),
        file_(std::move(file)),
        queue_(queue) {}

  const bool is_json;
  std::atomic<bool> must_reopen = false;
  std::counting_semaphore<> flushed{0};

 private:
  void sink_it_(const spdlog::details::log_msg& message) override {
    if (must_reopen.exchange(false)) {
      const Status opened = log_into(file_);
      put(opened ? LogLevel::info : LogLevel::warn,
          opened ? "log opened anew" + log_field("file", file_)
                 : "log goes on in the old file" + log_field("reason", opened.error().message));
    }
    const size_t lost = queue_.overrun_counter() + unwritten_ - reported_;
    if (lost > 0 && put(LogLevel::warn, "log lines lost count=" + std::to_string(lost))) reported_ += lost;
    if (message.payload.size() > 0 && !put(message)) ++unwritten_;
  }
  void flush_() override { flushed.release(); }

  bool put(LogLevel level, std::string_view line) {
    return put({"atolld", spdlog::level::info, after_time(is_json, level, line)});
  }
  bool put(const spdlog::details::log_msg& message) {
    spdlog::memory_buf_t line;
    formatter_->format(message, line);
    for (size_t at = 0; at < line.size();) {
      const ssize_t size = ::write(STDERR_FILENO, line.data() + at, line.size() - at);
      pollfd fd{STDERR_FILENO, POLLOUT, 0};
      if (size >= 0)
        at += static_cast<size_t>(size);
      else if (errno == EAGAIN)  // Another process has made this pipe non-blocking.
        ::poll(&fd, 1, -1);
      else if (errno != EINTR)
        return false;
    }
    return true;
  }

  const std::string file_;
  spdlog::details::thread_pool& queue_;
  size_t unwritten_ = 0, reported_ = 0;
};

struct StderrLog::Output {
  std::shared_ptr<spdlog::details::thread_pool> queue = std::make_shared<spdlog::details::thread_pool>(
      kWaitingLinesMax, 1, [] { pthread_setname_np(pthread_self(), "log lines"); });
  std::shared_ptr<DescriptorSink> sink;
  std::shared_ptr<spdlog::async_logger> logger;
};

StderrLog::StderrLog(LogLevel level, bool json, const std::string& file)
    : level_(level), output_(std::make_unique<Output>()) {
  output_->sink = std::make_shared<DescriptorSink>(json, file, *output_->queue);
  output_->logger = std::make_shared<spdlog::async_logger>("atolld", output_->sink, output_->queue,
                                                           spdlog::async_overflow_policy::overrun_oldest);
}

// The queue's destructor joins its thread, so the queue is kept if that thread hangs in a write.
StderrLog::~StderrLog() {
  [[maybe_unused]] static const Output* volatile stalled = nullptr;
  if (!flush()) stalled = output_.release();
}

// The line names its level itself, because spdlog has other names for the levels.
void StderrLog::write(LogLevel level, std::string_view line) {
  if (level >= level_) output_->logger->info(after_time(output_->sink->is_json, level, line));
}

bool StderrLog::flush() {
  while (output_->sink->flushed.try_acquire()) continue;  // These flushes have ended after their timeouts.
  output_->logger->flush();
  return output_->sink->flushed.try_acquire_for(std::chrono::seconds(1)) && output_->queue->queue_size() == 0;
}

// The empty message wakes the logger's thread, and is no line.
void StderrLog::reopen() {
  output_->sink->must_reopen = true;
  output_->logger->info("");
}

}  // namespace atolldb::region

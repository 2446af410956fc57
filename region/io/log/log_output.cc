#include "region/io/log/log_output.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <cstring>
#include <deque>
#include <mutex>
#include <string_view>
#include <thread>
#include <utility>

#include "region/io/log/log_line.h"
#include "storage/files/posix_files.h"

namespace atolldb::region {
namespace {

constexpr std::chrono::seconds kLastLines{1};

// False: it was not written, or not all of it.
bool put(std::string_view text) {
  while (!text.empty()) {
    const ssize_t size = ::write(STDERR_FILENO, text.data(), text.size());
    if (size >= 0) {
      text.remove_prefix(static_cast<size_t>(size));
    } else if (errno == EAGAIN) {  // another process that has this pipe made it non-blocking
      pollfd fd{STDERR_FILENO, POLLOUT, 0};
      ::poll(&fd, 1, -1);
    } else if (errno != EINTR) {
      return false;
    }
  }
  return true;
}

}  // namespace

struct LogOutput::State {
  const std::string file;
  const Format format;
  const size_t waiting_bytes_max;

  std::mutex mutex;
  std::condition_variable changed;
  std::deque<std::string> lines;
  size_t bytes = 0;   // of those
  uint64_t lost = 0;  // lines, since the log last said so
  bool reopen = false, stopping = false;
  bool writing = false;  // one that is no longer in `lines`

  void run();
  void open_anew();
  void write_next(std::unique_lock<std::mutex>& lock);
};

void LogOutput::State::run() {
  std::unique_lock lock(mutex);
  while (true) {
    changed.wait(lock, [this] { return stopping || reopen || !lines.empty(); });
    if (std::exchange(reopen, false)) {
      lock.unlock();
      open_anew();
      lock.lock();
    } else if (!lines.empty()) {
      write_next(lock);
    } else {
      break;
    }
  }
}

void LogOutput::State::write_next(std::unique_lock<std::mutex>& lock) {
  std::string text = std::move(lines.front());
  lines.pop_front();
  bytes -= text.size();
  const uint64_t told = lost;
  writing = true;
  lock.unlock();
  if (told > 0) text.insert(0, format(LogLevel::warn, "log lines lost count=" + std::to_string(told)));
  const bool written = put(text);
  lock.lock();
  if (written)
    lost -= told;
  else
    ++lost;
  writing = false;
  changed.notify_all();
}

void LogOutput::State::open_anew() {
  const Status opened = log_into(file);
  put(opened ? format(LogLevel::info, "log opened anew" + log_field("file", file))
             : format(LogLevel::warn,
                      "log goes on in the old file" + log_field("reason", opened.error().message)));
}

LogOutput::LogOutput(std::string file, Format format, size_t waiting_bytes_max)
    : state_(new State{std::move(file), std::move(format), waiting_bytes_max}) {
  std::thread thread([state = state_] { state->run(); });
  pthread_setname_np(thread.native_handle(), "log lines");
  thread.detach();
}

LogOutput::~LogOutput() {
  flush();
  {
    const std::lock_guard lock(state_->mutex);
    state_->stopping = true;
  }
  state_->changed.notify_all();
}

void LogOutput::flush() {
  std::unique_lock lock(state_->mutex);
  state_->changed.wait_for(lock, kLastLines, [this] { return state_->lines.empty() && !state_->writing; });
}

void LogOutput::write(std::string&& line) {
  {
    const std::lock_guard lock(state_->mutex);
    state_->bytes += line.size();
    state_->lines.push_back(std::move(line));
    for (; state_->bytes > state_->waiting_bytes_max && state_->lines.size() > 1; ++state_->lost) {
      state_->bytes -= state_->lines.front().size();
      state_->lines.pop_front();
    }
  }
  state_->changed.notify_all();
}

void LogOutput::reopen() {
  {
    const std::lock_guard lock(state_->mutex);
    state_->reopen = true;
  }
  state_->changed.notify_all();
}

void bound_last_words() {
  cookie_io_functions_t calls{};
  calls.write = [](void*, const char* text, size_t size) -> ssize_t {
    pollfd fd{STDERR_FILENO, POLLOUT, 0};
    const bool written = ::poll(&fd, 1, 1000) == 1 && ::write(STDERR_FILENO, text, size) >= 0;
    return written ? static_cast<ssize_t>(size) : 0;
  };
  FILE* const bounded = ::fopencookie(nullptr, "w", calls);
  if (bounded == nullptr) return;
  std::setvbuf(bounded, nullptr, _IOLBF, BUFSIZ);
  stderr = bounded;
}

Status log_into(const std::string& path) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0640);
  if (fd < 0)
    return {Errc::io, "the log file " + path + " cannot be opened: " + storage::reason_of(errno) +
                          (errno == ENOENT ? "; its folder has to exist" : "")};
  const bool taken = ::dup2(fd, STDERR_FILENO) >= 0;
  const int error = errno;
  ::close(fd);
  if (!taken) return {Errc::io, "the log cannot go into " + path + ": " + std::strerror(error)};
  return ok();
}

}  // namespace atolldb::region

#include "region/io/backup_process.h"

#include <fcntl.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <system_error>
#include <utility>

#include "crdt/base/printable.h"
#include "region/io/log/log_line.h"
#include "region/io/os/clock.h"
#include "region/io/os/descriptor.h"

namespace atolldb::region {
namespace {

constexpr size_t kUnloggedLinesMax = 64, kChildLineBytesMax = 500;
constexpr Duration kChildEndsWithin = Duration::seconds(3);
constexpr std::string_view kChildPrefix = "atoll backup: ";

std::vector<std::string> arguments_for(const backups::Setting& setting) {
  std::error_code ignored;
  const auto program = std::filesystem::read_symlink("/proc/self/exe", ignored).parent_path() / "atoll";
  std::vector<std::string> words{program,
                                 "backup",
                                 "--follow",
                                 "--yes",
                                 "--to=" + setting.location,
                                 "--setting=" + std::to_string(setting.version)};
  if (setting.keep_ms > 0) words.push_back("--keep=" + std::to_string(setting.keep_ms / 1'000) + "s");
  if (setting.every_ms > 0) words.push_back("--every=" + std::to_string(setting.every_ms / 1'000) + "s");
  for (const std::string& key : setting.recipients) words.push_back("--encrypt-to=" + key);
  if (setting.with_caches) words.emplace_back("--caches");
  return words;
}

// The child keeps the node's own sources of credentials only if the setting has no key.
std::vector<std::string> environment_for(const backups::Setting& setting,
                                         const std::string& temporary_folder) {
  const auto is_set = [&](std::string_view name) {
    return std::ranges::contains(setting.variables, name, &backups::Variable::name);
  };
  std::vector<std::string> entries;
  for (char* const* next = environ; *next != nullptr; ++next) {
    const std::string_view entry = *next, name = entry.substr(0, entry.find('='));
    const bool is_replaced = is_set(name) || name == "AWS_ENDPOINT_URL" || name == "AWS_ENDPOINT_URL_S3" ||
                             (name == "AWS_SESSION_TOKEN" && is_set("AWS_ACCESS_KEY_ID"));
    if (!is_replaced && !name.starts_with("ATOLL_") && name != "NOTIFY_SOCKET") entries.emplace_back(entry);
  }
  for (const auto& [name, value] : setting.variables) entries.push_back(name + "=" + value);
  if (std::getenv("TMPDIR") == nullptr) entries.push_back("TMPDIR=" + temporary_folder);
  return entries;
}

std::vector<char*> pointers_to(std::vector<std::string>& texts) {
  std::vector<char*> pointers;
  pointers.reserve(texts.size() + 1);
  for (std::string& text : texts) pointers.push_back(text.data());
  pointers.push_back(nullptr);
  return pointers;
}

// Returns an error number. The child gets no blocked signal, and no descriptor except its output.
int spawn(std::vector<std::string>& arguments, std::vector<std::string>& environment, int output,
          pid_t& child) {
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
  posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
  posix_spawn_file_actions_adddup2(&files, output, STDERR_FILENO);
  posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
  posix_spawnattr_t attributes;
  posix_spawnattr_init(&attributes);
  sigset_t none;
  sigemptyset(&none);
  posix_spawnattr_setsigmask(&attributes, &none);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETPGROUP);
  const int error = posix_spawn(&child, arguments.front().c_str(), &files, &attributes,
                                pointers_to(arguments).data(), pointers_to(environment).data());
  posix_spawnattr_destroy(&attributes);
  posix_spawn_file_actions_destroy(&files);
  return error;
}

}  // namespace

void BackupProcess::start(const backups::Setting& setting) {
  std::vector<std::string> arguments = arguments_for(setting);
  used_options_ = node_options_();
  arguments.append_range(used_options_);
  log_.write(LogLevel::info, "starts the backup's writer" + log_field("location", setting.location));
  is_stopped_ = false;
  kill_at_.reset();
  try {
    thread_ = std::jthread(
        [this, arguments = std::move(arguments), environment = environment_for(setting, temporary_folder_)] {
          pthread_setname_np(pthread_self(), "atoll-backup");
          std::string error = run(arguments, environment);
          const std::lock_guard guard(mutex_);
          end_ = is_stopped_ ? std::string() : std::move(error);
        });
  } catch (const std::system_error& error) {
    end_ = std::string("the node cannot start a thread: ") + error.what();
  }
}

// A backup's folder stays valid whenever its writer dies. The child gets a moment only to remove its lock.
void BackupProcess::stop() {
  if (kill_at_) return;
  kill_at_ = system_now().monotonic + kChildEndsWithin;
  signal_child(SIGTERM);
}

void BackupProcess::signal_child(int signal) {
  const std::lock_guard guard(mutex_);
  is_stopped_ = true;
  if (child_ != 0) ::kill(child_, signal);
}

std::optional<std::string> BackupProcess::take_end() {
  if (node_options_() != used_options_) stop();
  if (kill_at_ && system_now().monotonic >= *kill_at_) signal_child(SIGKILL);
  std::unique_lock lock(mutex_);
  const std::vector<std::string> lines = std::exchange(unlogged_, {});
  std::optional<std::string> end = std::exchange(end_, std::nullopt);
  lock.unlock();
  for (const std::string& line : lines)
    log_.write(line.starts_with("warning: ") ? LogLevel::warn : LogLevel::info,
               "the backup's writer reports" + log_field("text", line));
  if (end && end->empty()) log_.write(LogLevel::info, "the backup's writer has ended");
  if (end && !end->empty())
    log_.write(LogLevel::error, "the backup's writer has failed" + log_field("reason", *end));
  return end;
}

// Returns the child's error. The child is killed when this thread ends, so it never outlives the daemon.
std::string BackupProcess::run(std::vector<std::string> arguments, std::vector<std::string> environment) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0)
    return "the node cannot open a pipe: " + std::generic_category().message(errno);
  const Descriptor reading(ends[0]);
  pid_t child = 0;
  const int error = spawn(arguments, environment, Descriptor(ends[1]).get(), child);
  if (error != 0)
    return "the node cannot run " + printable(arguments.front()) + ": " +
           std::generic_category().message(error);
  std::unique_lock lock(mutex_);
  child_ = child;
  if (is_stopped_) ::kill(child, SIGKILL);
  lock.unlock();
  const std::string last_line = relay_output(reading.get());
  siginfo_t end{};
  while (::waitid(P_PID, static_cast<id_t>(child), &end, WEXITED | WNOWAIT) != 0 && errno == EINTR) continue;
  lock.lock();
  ::waitpid(std::exchange(child_, 0), nullptr, WNOHANG);
  if (end.si_code != CLD_EXITED) return "the writer was killed by signal " + std::to_string(end.si_status);
  if (end.si_status == 0) return {};
  return last_line.empty() ? "the writer has exited with status " + std::to_string(end.si_status) : last_line;
}

// Returns the last line.
std::string BackupProcess::relay_output(int pipe) {
  std::string line, last;
  std::array<char, 4096> buffer{};
  for (ssize_t bytes = 0; (bytes = ::read(pipe, buffer.data(), buffer.size())) != 0;) {
    if (bytes < 0 && errno != EINTR) break;
    for (const char c : std::string_view(buffer.data(), static_cast<size_t>(std::max<ssize_t>(bytes, 0)))) {
      if (c != '\n' && line.size() < kChildLineBytesMax) line += c;
      if (c != '\n' || line.empty()) continue;
      last = printable(line.substr(line.starts_with(kChildPrefix) ? kChildPrefix.size() : 0));
      line.clear();
      const std::lock_guard guard(mutex_);
      if (unlogged_.size() < kUnloggedLinesMax) unlogged_.push_back(last);
    }
  }
  return last;
}

}  // namespace atolldb::region

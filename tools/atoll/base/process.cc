#include "tools/atoll/base/process.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <fstream>
#include <sstream>

#include "crdt/base/retry.h"
#include "region/io/os/descriptor.h"
#include "storage/files/replace_file.h"
#include "tools/atoll/base/clock.h"

namespace atolldb::tools {
namespace {

std::string system_error(const std::string& what) { return what + ": " + std::strerror(errno); }

std::optional<uint64_t> start_ticks_of(pid_t pid) { return process_stat(pid, StatField::start_ticks); }

// The start time is checked after opening the pidfd, so a reused pid cannot slip in after the check.
Descriptor open_process(const ProcessId& process) {
  if (process.pid <= 0) return Descriptor(-1);
  // glibc 2.34 has no functions for pidfds.
  Descriptor fd(static_cast<int>(::syscall(SYS_pidfd_open, process.pid, 0)));
  if (fd.valid() && start_ticks_of(process.pid) != process.start_ticks) fd.close();
  return fd;
}

bool ended_within(int pidfd, int timeout_ms) {
  pollfd waiting{pidfd, POLLIN, 0};
  return retry([&] { return ::poll(&waiting, 1, timeout_ms); }) == 1;
}

// The new process sends this to spawn_detached(): first its pid, and then an errno if it fails to start.
struct SpawnReport {
  pid_t pid = 0;
  int error = 0;
};

void write_report(int fd, const SpawnReport& report) {
  // A report is smaller than PIPE_BUF, so the write is atomic. If it fails, there is no way to report that.
  if (::write(fd, &report, sizeof report) < 0) _exit(127);
}

// This runs between fork and exec in a multithreaded program, so it may make only async-signal-safe calls.
[[noreturn]] void become_daemon(char* const* argv, int null_fd, int log_fd, int report_fd) {
  write_report(report_fd, {getpid(), 0});
  sigset_t none;
  sigemptyset(&none);
  sigprocmask(SIG_SETMASK, &none, nullptr);
  signal(SIGPIPE, SIG_DFL);
  const bool wired = dup2(null_fd, 0) == 0 && dup2(log_fd, 1) == 1 && dup2(log_fd, 2) == 2;
  if (wired) {
    close_range(3, UINT_MAX, CLOSE_RANGE_CLOEXEC);
    execv(argv[0], argv);
  }
  write_report(report_fd, {getpid(), errno});
  _exit(127);
}

// The first child becomes the leader of a new session, forks the daemon, and exits at once. The daemon is
// thus no session leader and can never acquire a terminal, and init adopts it.
Result<SpawnReport> fork_twice(char* const* argv, int null_fd, int log_fd) {
  int ends[2];
  if (pipe2(ends, O_CLOEXEC) != 0) return {Errc::io, system_error("cannot make a pipe")};
  Descriptor reader(ends[0]);
  Descriptor writer(ends[1]);
  const pid_t leader = fork();
  if (leader < 0) return {Errc::io, system_error("cannot start a process")};
  if (leader == 0) {
    setsid();
    const pid_t daemon = fork();
    if (daemon == 0) become_daemon(argv, null_fd, log_fd, writer.get());
    if (daemon < 0) write_report(writer.get(), {0, errno});
    _exit(0);
  }
  writer.close();
  retry([&] { return waitpid(leader, nullptr, 0); });
  SpawnReport last;
  SpawnReport report;
  // A successful exec closes the pipe, so end of file without an error report means that the daemon started.
  while (retry([&] { return ::read(reader.get(), &report, sizeof report); }) == ssize_t{sizeof report})
    last = report;
  return last;
}

}  // namespace

Result<ProcessId> spawn_detached(const SpawnSpec& spec) {
  ensure(!spec.argv.empty(), "a process to start has a path");
  Descriptor null(::open("/dev/null", O_RDONLY | O_CLOEXEC));
  if (!null.valid()) return {Errc::io, system_error("cannot open /dev/null")};
  Descriptor log(::open(spec.log_file.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644));
  if (!log.valid()) return {Errc::io, system_error("cannot open " + spec.log_file)};
  std::vector<char*> argv;
  for (const std::string& argument : spec.argv) argv.push_back(const_cast<char*>(argument.c_str()));
  argv.push_back(nullptr);

  const auto report = fork_twice(argv.data(), null.get(), log.get());
  if (!report) return report.error();
  if (report->error != 0 || report->pid == 0) {
    errno = report->error;
    return {Errc::io, system_error("cannot run " + spec.argv[0])};
  }
  const auto ticks = start_ticks_of(report->pid);
  // If the process has already exited, it has no start time. Zero then ensures that no process matches.
  return ProcessId{report->pid, ticks.value_or(0)};
}

std::optional<uint64_t> process_stat(pid_t pid, StatField wanted) {
  std::ifstream file("/proc/" + std::to_string(pid) + "/stat");
  std::string line;
  std::getline(file, line);
  // The second field is the command's name in parentheses, which may itself contain blanks and parentheses.
  std::istringstream in(line.substr(line.rfind(')') + 1));
  std::string skipped;
  for (int field = 3; field < static_cast<int>(wanted); ++field) in >> skipped;
  uint64_t number = 0;
  return in >> number ? std::optional(number) : std::nullopt;
}

bool is_running(const ProcessId& process) {
  const Descriptor fd = open_process(process);
  return fd.valid() && !ended_within(fd.get(), 0);
}

bool is_killed(const ProcessId& process) {
  constexpr std::string_view kPending = "ShdPnd:";
  std::ifstream file("/proc/" + std::to_string(process.pid) + "/status");
  for (std::string line; std::getline(file, line);)
    if (line.starts_with(kPending))
      return (std::strtoull(line.c_str() + kPending.size(), nullptr, 16) >> (SIGKILL - 1) & 1) != 0;
  return false;
}

Result<bool> send_signal(const ProcessId& process, int signal) {
  const Descriptor fd = open_process(process);
  if (!fd.valid() || ended_within(fd.get(), 0)) return false;
  if (::syscall(SYS_pidfd_send_signal, fd.get(), signal, nullptr, 0) == 0) return true;
  if (errno == ESRCH) return false;
  return {Errc::refused, system_error("cannot signal process " + std::to_string(process.pid))};
}

bool wait_until_gone(const ProcessId& process, Duration limit) {
  const Descriptor fd = open_process(process);
  if (!fd.valid()) return true;
  const Instant deadline = monotonic_now() + limit;
  for (;;) {
    const int64_t left = (deadline - monotonic_now()).as_millis();
    if (ended_within(fd.get(), static_cast<int>(left > 0 ? left : 0))) return true;
    if (left <= 0) return false;
  }
}

Status write_pid_file(const std::string& path, const ProcessId& process) {
  const std::string line = std::to_string(process.pid) + " " + std::to_string(process.start_ticks) + "\n";
  return storage::replace_file(path, line, {.mode = 0666, .syncs = false});
}

std::optional<ProcessId> read_pid_file(const std::string& path) {
  std::ifstream file(path);
  ProcessId process;
  if (!(file >> process.pid >> process.start_ticks)) return std::nullopt;
  return process;
}

Result<std::string> executable_directory() {
  char path[PATH_MAX];
  const ssize_t length = ::readlink("/proc/self/exe", path, sizeof path);
  if (length <= 0) return {Errc::io, system_error("cannot read /proc/self/exe")};
  const std::string whole(path, static_cast<size_t>(length));
  return whole.substr(0, whole.rfind('/'));
}

}  // namespace atolldb::tools

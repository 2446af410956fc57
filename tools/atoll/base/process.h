#pragma once
// Manages processes that outlive the command that started them. The kernel reuses pids, so a ProcessId also
// carries the start time. Every signal goes through a pidfd (pidfd_open(2)) that is opened before the start
// time is checked, so that the signal cannot reach another process.

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "crdt/base/result.h"
#include "crdt/base/time.h"

namespace atolldb::tools {

struct ProcessId {
  pid_t pid = 0;
  uint64_t start_ticks = 0;  // since boot, in clock ticks: field 22 of /proc/PID/stat
  friend bool operator==(const ProcessId&, const ProcessId&) = default;
};

struct SpawnSpec {
  std::vector<std::string> argv;  // argv[0] is a path; it is not searched for
  std::string log_file;           // standard output and error are appended to it
};

// Starts a process in a new session, without a terminal, standard input or inherited descriptors. Init adopts
// and reaps it. Fails with Errc::io if the program cannot be executed or the log cannot be opened.
Result<ProcessId> spawn_detached(const SpawnSpec& spec);

// A process that has exited but has not been reaped yet does not count as running.
bool is_running(const ProcessId& process);
enum class StatField : uint8_t { user_ticks = 14, system_ticks = 15, start_ticks = 22, resident_pages = 24 };
// Returns a field of /proc/PID/stat, numbered as in proc(5), or nothing if the process is gone.
std::optional<uint64_t> process_stat(pid_t pid, StatField wanted);

// Returns whether the process has received SIGKILL from any sender. A killed process with gigabytes of memory
// keeps its ports and files for about a second, while the kernel frees that memory.
bool is_killed(const ProcessId& process);

// Returns false if the process is already gone. Fails with Errc::refused if another user owns the process.
Result<bool> send_signal(const ProcessId& process, int signal);

// Waits for the process to exit. Returns false if it still runs after `limit`.
bool wait_until_gone(const ProcessId& process, Duration limit);

// The pid file holds "PID START_TICKS\n" and is replaced as a whole.
Status write_pid_file(const std::string& path, const ProcessId& process);
// Returns nullopt if the file is missing or malformed.
std::optional<ProcessId> read_pid_file(const std::string& path);

// Returns the directory of the running executable, which also holds Atoll's other programs.
Result<std::string> executable_directory();

}  // namespace atolldb::tools

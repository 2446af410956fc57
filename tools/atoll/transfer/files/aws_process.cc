#include "tools/atoll/transfer/files/aws_process.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>

#include "crdt/base/retry.h"
#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/files/file.h"

namespace atolldb::tools::backup {
namespace {

constexpr Duration kCredentialProgramEndsWithin = Duration::seconds(60);
constexpr size_t kCredentialOutputBytesMax = 1U << 20;
constexpr int kCredentialProgramPolledEveryMs = 10;

// Standard input may be a backup, and standard error may be a log. The program gets them only if they are a
// terminal, at which it may ask for a password. Returns an error number.
int spawn_credential_program(std::vector<std::string>& words, int output, pid_t& child) {
  std::vector<char*> pointers;
  pointers.reserve(words.size() + 1);
  for (std::string& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  posix_spawn_file_actions_t files;
  posix_spawn_file_actions_init(&files);
  posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
  for (const int stream : {STDIN_FILENO, STDERR_FILENO})
    if (::isatty(stream) == 0) posix_spawn_file_actions_addopen(&files, stream, "/dev/null", O_RDWR, 0);
  posix_spawn_file_actions_addclosefrom_np(&files, STDERR_FILENO + 1);
  const int error = posix_spawnp(&child, pointers.front(), &files, nullptr, pointers.data(), environ);
  posix_spawn_file_actions_destroy(&files);
  return error;
}

// An agent that the program has started may keep the pipe open, so the program's exit ends the output.
Result<std::string> await_credential_program(pid_t child, int pipe, const std::string& origin) {
  const Instant until = monotonic_now() + kCredentialProgramEndsWithin;
  std::string output;
  std::array<char, 4096> buffer{};
  int status = 0;
  for (bool has_exited = false; !has_exited;) {
    if (monotonic_now() > until || output.size() > kCredentialOutputBytesMax) {
      ::kill(child, SIGKILL);
      retry([&] { return ::waitpid(child, nullptr, 0); });
      return {Errc::unavailable, origin + " has run for more than a minute, or printed more than 1 MiB"};
    }
    ::poll(nullptr, 0, kCredentialProgramPolledEveryMs);
    has_exited = ::waitpid(child, &status, WNOHANG) != 0;
    for (ssize_t got = 0; output.size() <= kCredentialOutputBytesMax &&
                          (got = ::read(pipe, buffer.data(), buffer.size())) > 0;)
      output.append(buffer.data(), static_cast<size_t>(got));
  }
  if (status == 0) return output;
  return {Errc::forbidden,
          origin +
              (WIFEXITED(status) ? " has exited with status " + std::to_string(WEXITSTATUS(status))
                                 : " was killed by signal " + std::to_string(WTERMSIG(status))) +
              "; run it at a terminal to see its error"};
}

}  // namespace

Result<AwsCredentials> run_credential_program(std::vector<std::string> words, const std::string& origin) {
  std::array<int, 2> ends{};
  if (::pipe2(ends.data(), O_CLOEXEC) != 0) return {Errc::unavailable, system_error("run", origin).message};
  const Descriptor reading(ends[0]), writing(ends[1]);
  ::fcntl(reading.get(), F_SETFL, O_NONBLOCK);
  pid_t child = 0;
  if (const int error = spawn_credential_program(words, writing.get(), child); error != 0) {
    errno = error;
    return {Errc::invalid, system_error("run", origin).message};
  }
  const auto output = await_credential_program(child, reading.get(), origin);
  return output ? AwsCredentials::parse_json(*output, origin) : output.error();
}

}  // namespace atolldb::tools::backup

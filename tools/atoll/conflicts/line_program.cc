#include "tools/atoll/conflicts/line_program.h"

#include <fcntl.h>
#include <poll.h>
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <utility>

namespace atolldb::tools {
namespace {

constexpr size_t kProgramLineBytesMax = 128U << 20;

void close_pipe_end(int& descriptor) {
  if (descriptor >= 0) ::close(std::exchange(descriptor, -1));
}

Error pipe_error(const char* what, int number) {
  return {Errc::io, std::string("cannot ") + what + " the program: " + std::strerror(number)};
}

}  // namespace

LineProgram::~LineProgram() {
  close_pipe_end(to_program_);
  close_pipe_end(from_program_);
  if (pid_ > 0 && ::kill(pid_, SIGKILL) == 0) ::waitpid(pid_, nullptr, 0);
  if (pid_ != 0) std::signal(SIGPIPE, earlier_handler_);
}

Status LineProgram::start(const std::string& command) {
  std::array<int, 2> input{-1, -1}, output{-1, -1};
  int failure = ::pipe2(input.data(), O_CLOEXEC) == 0 && ::pipe2(output.data(), O_CLOEXEC) == 0 ? 0 : errno;
  to_program_ = input[1];
  from_program_ = output[0];
  if (failure == 0) {
    posix_spawn_file_actions_t actions;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, input[0], STDIN_FILENO);
    posix_spawn_file_actions_adddup2(&actions, output[1], STDOUT_FILENO);
    posix_spawn_file_actions_addclosefrom_np(&actions, STDERR_FILENO + 1);
    std::string shell = "/bin/sh", option = "-c", text = command;
    const std::array<char*, 4> words{shell.data(), option.data(), text.data(), nullptr};
    failure = ::posix_spawn(&pid_, shell.c_str(), &actions, nullptr, words.data(), environ);
    posix_spawn_file_actions_destroy(&actions);
  }
  close_pipe_end(input[0]);
  close_pipe_end(output[1]);
  if (failure != 0) {
    pid_ = 0;
    return pipe_error("start", failure);
  }
  ::fcntl(to_program_, F_SETFL, O_NONBLOCK);
  earlier_handler_ = std::signal(SIGPIPE, SIG_IGN);
  return ok();
}

Status LineProgram::read_lines() {
  std::array<char, 1U << 16> buffer{};
  const ssize_t count = ::read(from_program_, buffer.data(), buffer.size());
  if (count < 0) return errno == EINTR ? ok() : pipe_error("read from", errno);
  if (count == 0) close_pipe_end(from_program_);
  std::string_view rest(buffer.data(), static_cast<size_t>(count));
  for (size_t end = rest.find('\n'); end != std::string_view::npos; end = rest.find('\n')) {
    partial_line_ += rest.substr(0, end);
    rest.remove_prefix(end + 1);
    if (Status taken = take_(std::exchange(partial_line_, {})); !taken) return taken;
  }
  partial_line_ += rest;
  if (partial_line_.size() <= kProgramLineBytesMax) return ok();
  return {Errc::too_large, "the program has printed a line of more than 128 MiB"};
}

Status LineProgram::send(std::string line) {
  line += '\n';
  for (std::string_view rest = line; !rest.empty();) {
    std::array<pollfd, 2> ends{{{to_program_, POLLOUT, 0}, {from_program_, POLLIN, 0}}};
    if (::poll(ends.data(), ends.size(), -1) < 0 && errno != EINTR) return pipe_error("wait for", errno);
    if (ends[1].revents != 0)
      if (Status taken = read_lines(); !taken) return taken;
    const ssize_t count = ::write(to_program_, rest.data(), rest.size());
    if (count >= 0) {
      rest.remove_prefix(static_cast<size_t>(count));
    } else if (errno == EPIPE) {
      if (Status ended = finish(); !ended) return ended;
      return {Errc::io, "the program has exited before the end of its input"};
    } else if (errno != EAGAIN && errno != EINTR) {
      return pipe_error("write to", errno);
    }
  }
  return ok();
}

Status LineProgram::finish() {
  close_pipe_end(to_program_);
  while (from_program_ >= 0)
    if (Status taken = read_lines(); !taken) return taken;
  int status = 0;
  while (::waitpid(pid_, &status, 0) < 0)
    if (errno != EINTR) return pipe_error("wait for", errno);
  pid_ = -1;
  if (WIFSIGNALED(status))
    return {Errc::io, "the program was ended by signal " + std::to_string(WTERMSIG(status))};
  if (WEXITSTATUS(status) != 0)
    return {Errc::io, "the program has exited with status " + std::to_string(WEXITSTATUS(status))};
  return partial_line_.empty() ? ok() : take_(std::exchange(partial_line_, {}));
}

}  // namespace atolldb::tools

#include "tools/atoll/transfer/mirror/console.h"

#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <iostream>
#include <utility>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/transfer/files/json_writer.h"

namespace atolldb::tools::migration {
namespace {

constexpr int kTickMs = 100;
// Outside a terminal, the state is printed line by line.
constexpr Duration kChangedLineEvery = Duration::seconds(1), kSameLineEvery = Duration::seconds(5);
// After this much silence of the source, an empty backlog proves nothing.
constexpr Duration kSilenceMax = Duration::seconds(2);
constexpr std::array kPhaseNames = {"waiting", "copying", "following", "verifying"};

std::atomic<bool> cut_over_asked = false, stop_asked = false;

void note_signal(int number) { (number == SIGUSR1 ? cut_over_asked : stop_asked) = true; }

}  // namespace

void await_cut_over_signal() { std::signal(SIGUSR1, note_signal); }

Console::Console(std::string command, const Backlog& backlog, bool json)
    : command_(std::move(command)),
      backlog_(backlog),
      json_(json),
      on_terminal_(!json && isatty(STDERR_FILENO) == 1),
      printed_at_(monotonic_now()),
      copied_until_(printed_at_) {
  std::signal(SIGINT, note_signal);
  std::signal(SIGTERM, note_signal);
  thread_ = std::thread(&Console::run, this);
}

Console::~Console() {
  ends_ = true;
  thread_.join();
  std::signal(SIGINT, SIG_DFL);
  std::signal(SIGTERM, SIG_DFL);
  clear_line();
}

void Console::show(Phase phase, uint64_t done, uint64_t all) {
  const std::lock_guard lock(mutex_);
  state_.phase = phase;
  state_.done = done;
  state_.all = std::max(done, all);
}

void Console::count_changes(uint64_t keys) {
  const std::lock_guard lock(mutex_);
  state_.changes += keys;
}

void Console::show_withheld(uint64_t keys) {
  const std::lock_guard lock(mutex_);
  state_.withheld = keys;
}

void Console::say(const std::string& text) {
  const std::lock_guard lock(mutex_);
  clear_line();
  std::cerr << "atoll " + command_ + ": " + text + "\n";
}

void Console::invite() {
  if (!std::exchange(has_invited_, true))
    say("all keys are copied, and changes are being followed. To cut over, stop the writers, and then press "
        "Enter or run: kill -USR1 " +
        std::to_string(getpid()));
}

bool Console::wants_cut_over() const { return cut_over_asked; }

void Console::dismiss_cut_over() { cut_over_asked = false; }

void Console::clear_line() {
  if (std::exchange(has_open_line_, false)) std::fputs("\r\x1b[K", stderr);
}

void Console::run() {
  while (!ends_) {
    read_input();
    if (stop_asked) {
      say("stopped without a cut-over, so the copy may lack changes. It is safe to run the same command "
          "again.");
      std::_Exit(EXIT_FAILURE);
    }
    tick();
  }
}

// A background job that read from its terminal would be suspended. The end of the input asks for nothing.
void Console::read_input() {
  const pid_t foreground = tcgetpgrp(STDIN_FILENO);
  const bool may_read = has_input_ && (foreground < 0 || foreground == getpgrp());
  pollfd input{may_read ? STDIN_FILENO : -1, POLLIN, 0};
  if (::poll(&input, 1, kTickMs) <= 0) return;
  std::array<char, 256> typed{};
  const ssize_t got = ::read(STDIN_FILENO, typed.data(), typed.size());
  has_input_ = got > 0;
  if (std::ranges::count(typed, '\n') > 0) cut_over_asked = true;
}

void Console::tick() {
  const std::lock_guard lock(mutex_);
  const Backlog::Lag lag = backlog_.lag();
  const Instant now = monotonic_now();
  State state = state_;
  state.behind = lag.keys;
  // While all keys are being compared, the copy is only as complete as it was before.
  if (state.phase == Phase::following || state.phase == Phase::verifying) copied_until_ = lag.copied_until;
  const bool is_unsure = lag.is_broken || (lag.keys == 0 && now - copied_until_ > kSilenceMax);
  if (state.phase == Phase::following && is_unsure) state.phase = Phase::waiting;
  const bool has_settled =
      std::exchange(seen_, state) == state && state.phase == Phase::following && lag.keys == 0;
  const Duration pause = state == printed_ ? kSameLineEvery
                         : has_settled     ? Duration::millis(int64_t{3} * kTickMs)
                                           : kChangedLineEvery;
  if (!on_terminal_ && now - printed_at_ < pause) return;
  printed_ = state;
  printed_at_ = now;
  print(state, now - copied_until_);
}

void Console::print(const State& state, Duration lag) {
  const char* const phase = kPhaseNames[static_cast<size_t>(state.phase)];
  const bool is_following = state.phase == Phase::following,
             counts = !is_following && state.phase != Phase::waiting;
  const auto lag_ms = static_cast<uint64_t>(lag.as_millis());
  std::string line;
  if (json_) {
    backup::JsonObject object(line);
    object.text("state", phase).number("lag_ms", lag_ms).number("changes", state.changes);
    if (is_following) object.number("keys_behind", state.behind);
    if (counts) object.number("keys_done", state.done).number("keys", state.all);
    if (state.withheld > 0) object.number("lost_keys_kept", state.withheld);
    object.close();
    std::cout << line << std::endl;
    return;
  }
  line = std::string(phase) + ": ";
  if (is_following) line += std::to_string(state.behind) + " keys behind, ";
  if (counts) line += std::to_string(state.done) + " of about " + std::to_string(state.all) + " keys, ";
  line += "lag " + std::to_string(lag_ms / 1000) + "." + std::to_string(lag_ms / 100 % 10) + " s, " +
          std::to_string(state.changes) + " changes copied";
  if (state.withheld > 0) line += ", " + std::to_string(state.withheld) + " lost keys kept";
  std::fprintf(stderr, on_terminal_ ? "\r%s\x1b[K" : "%s\n", line.c_str());
  has_open_line_ = on_terminal_;
}

}  // namespace atolldb::tools::migration

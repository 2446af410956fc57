#pragma once
// Runs `atoll backup --follow` as a child process, so that no code for object stores runs in the daemon. A
// thread starts the child, reads its output, and waits for it. The event loop never waits.

#include <sys/types.h>

#include <csignal>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

#include "crdt/base/log.h"
#include "crdt/base/time.h"
#include "region/services/backups/backup_host.h"

namespace atolldb::region {

class BackupProcess final : public backups::Writer {
 public:
  // `node_options` returns the options that depend on the node. The child is stopped when they change.
  BackupProcess(EventLog& log, std::string temporary_folder,
                std::function<std::vector<std::string>()> node_options)
      : log_(log), temporary_folder_(std::move(temporary_folder)), node_options_(std::move(node_options)) {}
  ~BackupProcess() override { signal_child(SIGKILL); }

  void start(const backups::Setting& setting) override;
  void stop() override;
  std::optional<std::string> take_end() override;

 private:
  void signal_child(int signal);
  std::string run(std::vector<std::string> arguments, std::vector<std::string> environment);
  std::string relay_output(int pipe);

  EventLog& log_;
  const std::string temporary_folder_;  // The child uses this folder unless TMPDIR is set.
  const std::function<std::vector<std::string>()> node_options_;
  std::vector<std::string> used_options_;
  std::optional<Instant> kill_at_;

  std::mutex mutex_;  // The mutex guards the next four members.
  pid_t child_ = 0;   // The child has not been reaped while this is set.
  bool is_stopped_ = false;
  std::vector<std::string> unlogged_;
  std::optional<std::string> end_;

  std::jthread thread_;
};

}  // namespace atolldb::region

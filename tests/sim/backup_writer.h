#pragma once
// Stands in for the process that a node starts for the cluster's backup. A scripted run plays its part.

#include <utility>

#include "region/services/backups/backup_host.h"

namespace atolldb::sim {

struct BackupWriter final : backups::Writer {
  void start(const backups::Setting& given) override { setting = given; }
  void stop() override { exit({}); }
  std::optional<std::string> take_end() override { return std::exchange(end, std::nullopt); }
  void exit(std::string error) {
    setting.reset();
    has_lock = false;
    end = std::move(error);
  }

  std::optional<backups::Setting> setting;  // This is set while the process runs.
  bool has_lock = false;
  std::optional<std::string> end;
};

}  // namespace atolldb::sim

#pragma once
// What every node knows about backups: the cluster's own backup setting, and the latest report on each folder
// (rule 120 of docs/internals/replication.md). The encodings are described in
// docs/internals/formats/backup.md.

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "crdt/base/result.h"
#include "region/request/request.h"

namespace atolldb::backups {

struct Variable {
  std::string name, value;
  void fields(auto& io) { io(name, value); }
};

// Returns whether a setting may pass this variable to its writer. No such variable names a file or a program.
bool is_store_variable(std::string_view name);

struct Setting {
  // The node that takes a setting fills in these two fields. The setting with the highest pair wins.
  uint64_t version = 0;
  NodeNumber taken_by{};
  std::string location = {};  // This is empty if the cluster takes no backups.
  uint64_t keep_ms = 0, every_ms = 0;
  std::vector<std::string> recipients = {};
  bool with_caches = false;
  std::vector<Variable> variables = {};  // These may hold the store's secret.

  bool is_on() const { return !location.empty(); }
  auto id() const { return std::pair(version, taken_by); }
  void fields(auto& io) {
    io(version, taken_by, location, keep_ms, every_ms, recipients, with_caches, variables);
  }
};

// Describes the backups in one folder. All times are in the cluster's time, and 0 stands for an unknown time.
struct Report {
  std::string location;
  uint64_t number = 0;   // The report with the highest number wins.
  uint64_t time_ms = 0;  // The report was made at this time.
  uint64_t setting = 0;  // This is the setting's version, or 0 for a backup that an operator runs.
  NodeNumber writer{};   // This node runs the writer of that setting.
  bool is_continuous = false, is_encrypted = false;
  uint64_t first_ms = 0, restorable_ms = 0;  // These are the earliest and the latest restorable time.
  uint64_t overdue_after_ms = 0;
  std::string error = {};
  uint64_t failing_since_ms = 0;  // All reports since this time have had an error.
  std::string torn_because = {};  // The latest full or incremental backup is no snapshot for this reason.
  void fields(auto& io) {
    io(location, number, time_ms, setting, writer, is_continuous, is_encrypted, first_ms, restorable_ms,
       overdue_after_ms, error, failing_since_ms, torn_because);
  }
};

// A continuous backup reports at this interval. A longer silence or error, or a longer lag, is a finding.
inline constexpr uint64_t kReportEveryMs = 5'000, kSilentAfterMs = 30'000, kBehindAfterMs = 120'000;

// A state-based CRDT of last-writer-wins registers.
struct State {
  static constexpr size_t kReportsMax = 16;

  Setting setting;
  uint64_t forgotten = 0;       // The reports of operators' backups up to this number are dropped.
  std::vector<Report> reports;  // The latest report comes first.

  bool empty() const { return setting.version == 0 && forgotten == 0 && reports.empty(); }
  const Report* find(std::string_view location) const;
  // Returns a number above those of all reports that this state has seen, and at least `time_ms`.
  uint64_t next_number(uint64_t time_ms) const;
  void merge(const State& other);
  void fields(auto& io) { io(setting, forgotten, reports); }
};

Bytes encode_state(const State& state);
// Errc::corrupt, Errc::version.
Result<State> decode_state(BytesView bytes);

// The reply has the version of the setting in `number`.
region::Request request_for(const Setting& setting);
// The report's times are those of the sender's clock, which shows Report::time_ms now.
region::Request request_for(const Report& report);
// These fail with Errc::invalid. No error quotes the value of a variable.
Result<Setting> decode_setting(BytesView bytes);
Result<Report> decode_report(BytesView bytes);

}  // namespace atolldb::backups

#include "region/services/backups/backup_state.h"

#include <algorithm>
#include <array>
#include <functional>
#include <tuple>

#include "crdt/base/printable.h"
#include "region/request/versioned.h"

namespace atolldb::backups {
namespace {

constexpr uint8_t kBackupsVersion = 1;
constexpr size_t kSettingBytesMax = 16U << 10, kLocationBytesMax = 2'048, kErrorBytesMax = 500;

bool has_control_character(std::string_view text) {
  return std::ranges::any_of(text, [](unsigned char c) { return c < ' '; });
}

auto rank_of(const Report& report) {
  return std::tie(report.number, report.time_ms, report.writer, report.restorable_ms, report.error,
                  report.torn_because);
}

}  // namespace

bool is_store_variable(std::string_view name) {
  constexpr std::array kNames{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_REGION",
                              "AWS_ENDPOINT_URL_S3"};
  const auto is_plain = [](char c) { return c == '_' || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9'); };
  return std::ranges::contains(kNames, name) ||
         (name.starts_with("ATOLL_S3_") && std::ranges::all_of(name, is_plain));
}

const Report* State::find(std::string_view location) const {
  const auto at = std::ranges::find(reports, location, &Report::location);
  return at == reports.end() ? nullptr : &*at;
}

uint64_t State::next_number(uint64_t time_ms) const {
  uint64_t highest = forgotten;
  for (const Report& report : reports) highest = std::max(highest, report.number);
  return std::max(highest + 1, time_ms);
}

void State::merge(const State& other) {
  if (other.setting.id() > setting.id()) setting = other.setting;
  forgotten = std::max(forgotten, other.forgotten);
  for (const Report& report : other.reports) {
    const auto own = std::ranges::find(reports, report.location, &Report::location);
    if (own == reports.end())
      reports.push_back(report);
    else if (rank_of(report) > rank_of(*own))
      *own = report;
  }
  std::erase_if(reports,
                [this](const Report& report) { return report.setting == 0 && report.number <= forgotten; });
  std::ranges::sort(reports, std::greater(),
                    [](const Report& one) { return std::tie(one.number, one.location); });
  if (reports.size() > kReportsMax) reports.resize(kReportsMax);
}

Bytes encode_state(const State& state) { return region::encode_versioned(kBackupsVersion, state); }

Result<State> decode_state(BytesView bytes) {
  return region::decode_versioned<State>(kBackupsVersion, bytes, "the state of the backups");
}

region::Request request_for(const Setting& setting) {
  return {.op = region::Op::set_backup, .value = region::encode_versioned(kBackupsVersion, setting)};
}

region::Request request_for(const Report& report) {
  return {.op = region::Op::report_backup, .value = region::encode_versioned(kBackupsVersion, report)};
}

Result<Setting> decode_setting(BytesView bytes) {
  if (bytes.size() > kSettingBytesMax)
    return {Errc::invalid, "the backup setting has more than " + std::to_string(kSettingBytesMax) + " bytes"};
  auto setting = region::decode_versioned<Setting>(kBackupsVersion, bytes, "the backup setting");
  if (!setting) return {Errc::invalid, setting.error().message};
  if (!setting->is_on()) return Setting();
  if (!setting->location.starts_with("s3://") || setting->location.size() > kLocationBytesMax ||
      has_control_character(setting->location))
    return {Errc::invalid, "found another location in the backup setting, expected s3://BUCKET/FOLDER"};
  for (const auto& [name, value] : setting->variables)
    if (!is_store_variable(name) || has_control_character(value))
      return {Errc::invalid,
              "the backup setting cannot pass on the variable " + printable(name.substr(0, 64))};
  if (std::ranges::any_of(setting->recipients, has_control_character))
    return {Errc::invalid, "found a control character in a public key of the backup setting"};
  return setting;
}

Result<Report> decode_report(BytesView bytes) {
  auto report = region::decode_versioned<Report>(kBackupsVersion, bytes, "the report of a backup");
  if (!report) return {Errc::invalid, report.error().message};
  if (report->location.empty() || report->location.size() > kLocationBytesMax)
    return {Errc::invalid, "the report of a backup has no usable location"};
  if (report->setting == 0) report->location = printable(report->location);
  for (std::string* text : {&report->error, &report->torn_because})
    *text = utf8_beginning(printable(text->substr(0, 2 * kErrorBytesMax)), kErrorBytesMax);
  return report;
}

}  // namespace atolldb::backups

#include "region/io/log/stderr_log.h"

#include <spdlog/pattern_formatter.h>

#include <functional>

#include "region/io/log/log_line.h"

namespace atolldb::region {
namespace {

// Returns the name that --log-level has for the level.
const char* name_of(LogLevel level) {
  switch (level) {
    case LogLevel::debug:
      return "debug";
    case LogLevel::info:
      return "info";
    case LogLevel::warn:
      return "warn";
    case LogLevel::error:
      return "error";
  }
  return "error";
}

// Returns the members of a JSON log line that follow its time.
std::string json_rest(LogLevel level, std::string_view line) {
  const LogLine parsed = parse_log_line(line);
  std::string json = "\"level\":" + json_string(name_of(level)) + ",\"event\":" + json_string(parsed.phrase);
  for (const auto& [key, value] : parsed.fields) json += ',' + json_string(key) + ':' + json_string(value);
  return json;
}

// Adds the time, the level and a newline. Each call has its own formatter, as formatters are not thread-safe.
std::string format_line(bool json, LogLevel level, std::string_view line) {
  const std::string text =
      json ? json_rest(level, line) : std::string(name_of(level)) + " " + std::string(line);
  spdlog::pattern_formatter formatter(
      json ? R"({"time":"%Y-%m-%dT%H:%M:%S.%fZ",%v})" : "%Y-%m-%dT%H:%M:%S.%eZ %v",
      spdlog::pattern_time_type::utc);
  spdlog::memory_buf_t out;
  formatter.format({"atolld", spdlog::level::info, text}, out);  // The patterns use neither name nor level.
  return {out.data(), out.size()};
}

}  // namespace

StderrLog::StderrLog(LogLevel level, bool json, const std::string& file)
    : level_(level), json_(json), output_(file, std::bind_front(format_line, json)) {}

void StderrLog::write(LogLevel level, std::string_view line) {
  if (level >= level_) output_.write(format_line(json_, level, line));
}

}  // namespace atolldb::region

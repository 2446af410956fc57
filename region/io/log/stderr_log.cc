#include "region/io/log/stderr_log.h"

#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/base_sink.h>
#include <spdlog/spdlog.h>

#include <mutex>

#include "region/io/log/log_line.h"

namespace atolldb::region {
namespace {

spdlog::level::level_enum spdlog_level(LogLevel level) {
  switch (level) {
    case LogLevel::debug:
      return spdlog::level::debug;
    case LogLevel::info:
      return spdlog::level::info;
    case LogLevel::warn:
      return spdlog::level::warn;
    case LogLevel::error:
      return spdlog::level::err;
  }
  return spdlog::level::err;
}

// As --log-level has them; spdlog says "warning".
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

// The rest of a JSON object that begins with the time.
std::string json_rest(LogLevel level, std::string_view line) {
  const LogLine parsed = parse_log_line(line);
  std::string json = "\"level\":" + json_string(name_of(level)) + ",\"event\":" + json_string(parsed.phrase);
  for (const auto& [key, value] : parsed.fields) json += ',' + json_string(key) + ':' + json_string(value);
  return json;
}

std::string text_of(bool json, LogLevel level, std::string_view line) {
  return json ? json_rest(level, line) : std::string(name_of(level)) + " " + std::string(line);
}

std::unique_ptr<spdlog::formatter> make_formatter(bool json) {
  return std::make_unique<spdlog::pattern_formatter>(
      json ? R"({"time":"%Y-%m-%dT%H:%M:%S.%fZ",%v})" : "%Y-%m-%dT%H:%M:%S.%eZ %v",
      spdlog::pattern_time_type::utc);
}

// For the lines that the output adds itself.
LogOutput::Format make_format(bool json) {
  return [json, formatter = std::shared_ptr(make_formatter(json))](LogLevel level, std::string_view line) {
    const std::string text = text_of(json, level, line);
    spdlog::memory_buf_t out;
    formatter->format({"atolld", spdlog_level(level), text}, out);
    return std::string(out.data(), out.size());
  };
}

class OutputSink final : public spdlog::sinks::base_sink<std::mutex> {
 public:
  explicit OutputSink(LogOutput& output) : output_(output) {}

 private:
  void sink_it_(const spdlog::details::log_msg& message) override {
    spdlog::memory_buf_t out;
    formatter_->format(message, out);
    output_.write(std::string(out.data(), out.size()));
  }
  void flush_() override {}

  LogOutput& output_;
};

}  // namespace

StderrLog::StderrLog(LogLevel level, bool json, const std::string& file)
    : json_(json),
      output_(file, make_format(json)),
      logger_(std::make_unique<spdlog::logger>("atolld", std::make_shared<OutputSink>(output_))) {
  logger_->set_level(spdlog_level(level));
  logger_->set_formatter(make_formatter(json));
}

StderrLog::~StderrLog() = default;

void StderrLog::write(LogLevel level, std::string_view line) {
  const auto wanted = spdlog_level(level);
  if (logger_->should_log(wanted)) logger_->log(wanted, text_of(json_, level, line));
}

}  // namespace atolldb::region

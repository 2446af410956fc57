#include "tools/atoll/base/times.h"

#include <chrono>
#include <ctime>
#include <string_view>

#include "crdt/base/edited_line.h"
#include "topology/durations.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

// Consumes the parts of a time from left to right.
class TimeText {
 public:
  explicit TimeText(std::string_view text) : rest_(text) {}

  bool skip(std::string_view any_of) {
    if (rest_.empty() || any_of.find(rest_.front()) == std::string_view::npos) return false;
    rest_.remove_prefix(1);
    return true;
  }
  bool number(size_t digits, int max, int& out) {
    if (std::min(rest_.size(), rest_.find_first_not_of("0123456789")) < digits) return false;
    out = std::stoi(std::string(rest_.substr(0, digits)));
    rest_.remove_prefix(digits);
    return out <= max;
  }
  int fraction_ms() {
    int ms = 0;
    for (int digit = 0, weight = 100; number(1, 9, digit); weight /= 10) ms += digit * weight;
    return ms;
  }
  // Returns how many minutes the zone is ahead of UTC.
  std::optional<int> zone() {
    skip(" ");
    if (skip("Zz")) return 0;
    if (skip("Uu")) return skip("Tt") && skip("Cc") ? std::optional(0) : std::nullopt;
    const int sign = rest_.starts_with('-') ? -1 : 1;
    int hours = 0, minutes = 0;
    if (!skip("+-") || !number(2, 23, hours)) return std::nullopt;
    if ((skip(":") || !at_end()) && !number(2, 59, minutes)) return std::nullopt;
    return sign * (60 * hours + minutes);
  }
  bool at_digit() const { return !at_end() && rest_.front() >= '0' && rest_.front() <= '9'; }
  bool at_end() const { return rest_.empty(); }

 private:
  std::string_view rest_;
};

// JSON has milliseconds, and metrics have seconds. Ten digits may also be a date such as 2026122521, which as
// Unix time lies years ahead, and is refused for that.
std::optional<uint64_t> parse_unix_time(std::string_view text) {
  constexpr uint64_t kAheadMsMax = 86'400'000;
  TimeText in(text);
  int high = 0, low = 0, ms = 0;
  if (!in.number(5, 99'999, high) || !in.number(5, 99'999, low) || high < 10'000) return std::nullopt;
  const bool is_in_ms = in.number(3, 999, ms);
  if (!is_in_ms && in.skip(".")) ms = in.fraction_ms();
  const auto time_ms = static_cast<uint64_t>((high * int64_t{100'000} + low) * 1000 + ms);
  if (!in.at_end() || (!is_in_ms && time_ms > wall_now_ms() + kAheadMsMax)) return std::nullopt;
  return time_ms;
}

}  // namespace

std::string time_of(uint64_t wall_ms) {
  const auto seconds = static_cast<time_t>(wall_ms / 1000);
  std::tm parts{};
  char text[32];
  if (wall_ms == 0 || gmtime_r(&seconds, &parts) == nullptr ||
      std::strftime(text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &parts) == 0)
    return "-";
  return text;
}

std::string precise_time_of(uint64_t wall_ms) {
  std::string text = time_of(wall_ms);
  if (text.ends_with('Z'))
    text.insert(text.size() - 1, "." + std::to_string(1000 + wall_ms % 1000).substr(1));
  return text;
}

std::optional<uint64_t> parse_time(const std::string& text) {
  namespace chrono = std::chrono;
  if (const auto unix_ms = parse_unix_time(edited_line(text))) return unix_ms;
  TimeText in(edited_line(text));
  int year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0;
  if (!in.number(4, 9999, year)) return std::nullopt;
  const bool is_compact = !in.skip("-");
  const bool has_minute = in.number(2, 12, month) && (is_compact || in.skip("-")) && in.number(2, 31, day) &&
                          in.skip("Tt ") && in.number(2, 23, hour) && (is_compact || in.skip(":")) &&
                          in.number(2, 59, minute);
  const bool has_second = is_compact ? in.at_digit() : in.skip(":");
  if (!has_minute || (has_second && !in.number(2, 60, second))) return std::nullopt;
  const int ms = has_second && in.skip(".,") ? in.fraction_ms() : 0;
  const std::optional<int> zone = in.zone();
  const chrono::year_month_day date = chrono::year(year) / month / day;
  if (!zone || !in.at_end() || !date.ok()) return std::nullopt;
  const chrono::milliseconds since = chrono::sys_days(date).time_since_epoch() + chrono::hours(hour) +
                                     chrono::minutes(minute - *zone) + chrono::seconds(second) +
                                     chrono::milliseconds(ms);
  if (since.count() <= 0) return std::nullopt;
  return static_cast<uint64_t>(since.count());
}

std::optional<uint64_t> parse_time_or_age(const std::string& text) {
  const uint64_t age_ms = span_ms(text), now_ms = wall_now_ms();
  return age_ms > 0 ? now_ms - std::min(now_ms, age_ms) : parse_time(text);
}

uint64_t span_ms(const std::string& text) { return topology::parse_duration(text).value_or(0); }

std::string span_text(uint64_t ms) {
  const uint64_t seconds = ms / 1'000, minutes = seconds / 60, hours = minutes / 60;
  if (seconds < 120) return std::to_string(seconds) + "s";
  if (minutes < 120) return std::to_string(minutes) + "m";
  return hours < 48 ? std::to_string(hours) + "h" : std::to_string(hours / 24) + "d";
}

std::string span_in_words(uint64_t ms) {
  const uint64_t seconds = ms / 1'000, minutes = seconds / 60, hours = minutes / 60;
  if (seconds < 120) return counted(seconds, "second");
  if (minutes < 120) return counted(minutes, "minute");
  return hours < 48 ? counted(hours, "hour") : counted(hours / 24, "day");
}

}  // namespace atolldb::tools

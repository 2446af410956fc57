#include "topology/durations.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <cmath>
#include <utility>

#include "crdt/base/printable.h"

namespace atolldb::topology {
namespace {

constexpr double kMsOfMinute = 60e3, kMsOfDay = 86'400e3, kMsOfYear = 365 * kMsOfDay;
// A duration can be added to any time, and be converted to microseconds, without an overflow.
constexpr double kDurationMsMax = 1e15;

struct TimeUnit {
  std::string_view names;  // Each name has a blank on both sides.
  double ms;
};
constexpr std::array<TimeUnit, 8> kDurationUnits{{{" ms msec msecs millisecond milliseconds ", 1},
                                                  {" s sec secs second seconds ", 1e3},
                                                  {" m min mins minute minutes ", kMsOfMinute},
                                                  {" h hr hrs hour hours ", 60 * kMsOfMinute},
                                                  {" d day days ", kMsOfDay},
                                                  {" w wk wks week weeks ", 7 * kMsOfDay},
                                                  {" mo mos mon month months ", 30 * kMsOfDay},
                                                  {" y yr yrs year years ", kMsOfYear}}};

// Removes the leading characters of one class from the text, and returns them.
template <typename IsOfClass>
std::string_view take_run(std::string_view& text, IsOfClass is_of_class) {
  const std::string_view run(text.begin(), std::ranges::find_if_not(text, is_of_class));
  text.remove_prefix(run.size());
  return run;
}

// Returns 0 for an unknown name.
double ms_of_unit(std::string_view name) {
  std::string spaced = " ";
  for (const unsigned char letter : name) spaced += static_cast<char>(std::tolower(letter));
  spaced += ' ';
  for (const TimeUnit& unit : kDurationUnits)
    if (unit.names.contains(spaced)) return unit.ms;
  return 0;
}

}  // namespace

std::optional<uint64_t> parse_duration(std::string_view text) {
  const auto is_blank = [](char c) { return c == ' ' || c == '\t' || c == '\r'; };
  double total_ms = 0, previous_ms = kDurationMsMax;
  take_run(text, is_blank);
  do {
    const auto digits = take_run(text, [](unsigned char c) { return std::isdigit(c) != 0 || c == '.'; });
    take_run(text, is_blank);
    const auto name = take_run(text, [](unsigned char c) { return std::isalpha(c) != 0; });
    take_run(text, is_blank);
    double number = 0;
    const auto [end, error] = std::from_chars(digits.begin(), digits.end(), number);
    const double unit_ms = ms_of_unit(name);
    // Other programs read "6M" and "1y6m" as months.
    const bool is_ambiguous = name == "M" || (name == "m" && previous_ms == kMsOfYear);
    if (error != std::errc() || end != digits.end() || unit_ms == 0 || unit_ms >= previous_ms || is_ambiguous)
      return std::nullopt;
    total_ms += number * unit_ms;
    previous_ms = unit_ms;
  } while (!text.empty());
  if (total_ms > kDurationMsMax || (total_ms > 0 && total_ms < 1)) return std::nullopt;
  return static_cast<uint64_t>(std::llround(total_ms));
}

std::optional<uint64_t> parse_duration_in(uint64_t unit_us, std::string_view text) {
  const std::optional<uint64_t> ms = parse_duration(text);
  if (!ms || *ms * 1'000 % unit_us != 0) return std::nullopt;
  return *ms * 1'000 / unit_us;
}

std::optional<int64_t> duration_for_key(std::string_view key, std::string_view text) {
  constexpr std::array<std::pair<std::string_view, uint64_t>, 4> kEndings{
      {{"_us", 1}, {"_ms", 1'000}, {"_s", 1'000'000}, {"_hours", 3'600'000'000}}};
  for (const auto& [ending, unit_us] : kEndings)
    if (key.ends_with(ending))
      return parse_duration_in(unit_us, text).transform([](uint64_t n) { return static_cast<int64_t>(n); });
  return std::nullopt;
}

std::string duration_refusal(std::string_view text) {
  return "found \"" + printable(text) +
         "\", expected a duration above zero, such as 90s, 30min, 1d12h, 2w, 6mo or 1y" +
         (text.ends_with('M') || text.ends_with('m') ? "; write min for minutes, and mo for months" : "");
}

}  // namespace atolldb::topology

// Durations as people type them.

#include "topology/durations.h"

#include <catch2/catch.hpp>
#include <map>

#include "tests/topology/small_topology.h"
#include "topology/format.h"

namespace atolldb::topology {
namespace {

TEST_CASE("durations: units are short or long, alone or in descending order", "[topology]") {
  constexpr uint64_t kHour = 3'600'000, kDay = 24 * kHour;
  const std::map<std::string, uint64_t> durations{{"250ms", 250},
                                                  {"90s", 90'000},
                                                  {"6m", 360'000},
                                                  {"6min", 360'000},
                                                  {"1.5h", kHour * 3 / 2},
                                                  {"14days", 14 * kDay},
                                                  {" 14 Days ", 14 * kDay},
                                                  {"1d12h", 36 * kHour},
                                                  {"1h 30m", kHour * 3 / 2},
                                                  {"2w", 14 * kDay},
                                                  {"6mo", 180 * kDay},
                                                  {"1y", 365 * kDay},
                                                  {"1Y6MO", 545 * kDay},
                                                  {"010s", 10'000},
                                                  {"0s", 0},
                                                  {"9999999d", 9'999'999 * kDay}};
  for (const auto& [text, ms] : durations) {
    INFO(text);
    CHECK(parse_duration(text) == ms);
  }
  for (const char* text : {"", "14", "d", "-1d", "1,5h", "1.2.3h", "1e3s", "infs", "1d12", "12h1d", "1d1d",
                           "6M", "1y6m", "6m2d", "0.1ms", "1 fortnight", "99999999999999999999y"}) {
    INFO(text);
    CHECK_FALSE(parse_duration(text));
  }
  CHECK_THAT(duration_refusal("6M"), Catch::Contains("mo for months"));
}

TEST_CASE("durations: a key of a file takes whole numbers of its unit", "[topology]") {
  const auto with_feed = [](const std::string& value) {
    std::string text(testing::kSmall);
    return parse(text.insert(text.find("n = 1\n"), "feed_hours = " + value + "\n"), "small.toml");
  };
  CHECK(with_feed("\"1d12h\"")->feed_hours == 36);
  CHECK_FALSE(with_feed("\"90min\""));
  CHECK_FALSE(with_feed("\"2y\""));
  CHECK_THAT(with_feed("2w").error().message, Catch::Contains("expected 336"));
  CHECK(duration_for_key("idle_s", "5min") == 300);
  CHECK_FALSE(duration_for_key("entries_max", "5min"));
}

}  // namespace
}  // namespace atolldb::topology

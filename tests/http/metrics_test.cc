#include "region/http/metrics.h"

#include <catch2/catch.hpp>

namespace atolldb::http {
namespace {

using region::Op;
using region::Outcome;
using region::Response;

Instant after(Instant begin, int64_t us) { return begin + Duration::micros(us); }

std::string line_of(const std::string& text, const std::string& name) {
  const size_t at = text.find("\n" + name + " ");
  if (at == std::string::npos) return "none";
  const size_t value = at + name.size() + 2;
  return text.substr(value, text.find('\n', value) - value);
}

TEST_CASE("meter: answers, are counted by door, operation and time") {
  Meter meter;
  Figures figures;
  const Instant begin{Duration::seconds(1'000'000).ns};
  Response rejected;
  rejected.outcome = Outcome::rejected;
  rejected.code = Errc::busy;
  meter.answered(DoorKind::http, Meter::mark(Op::set, begin), {}, after(begin, 100));
  meter.answered(DoorKind::http, Meter::mark(Op::set, begin), {}, after(begin, 101));
  meter.answered(DoorKind::resp, Meter::mark(Op::get, begin), rejected, after(begin, 9'000'000));
  figures.counts = meter.counts();
  figures.doors[0].refused_total = 4;
  const std::string text = metrics_text(figures, "{}");
  const std::string set = R"(atoll_request_duration_seconds_bucket{door="http",op="set",le=)";
  CHECK(line_of(text, set + R"("0.0001"})") == "1");
  CHECK(line_of(text, set + R"("0.00025"})") == "2");
  CHECK(line_of(text, R"(atoll_request_duration_seconds_count{door="http",op="set"})") == "2");
  const std::string get = R"(atoll_request_duration_seconds_bucket{door="resp",op="get",le=)";
  CHECK(line_of(text, get + R"("5"})") == "0");
  CHECK(line_of(text, get + R"("+Inf"})") == "1");
  CHECK(line_of(text, R"(atoll_requests_total{door="resp",outcome="rejected",code="busy"})") == "1");
  CHECK(line_of(text, R"(atoll_requests_total{door="http",outcome="done",code="ok"})") == "2");
  CHECK(line_of(text, "atoll_busy_total") == "5");
}

TEST_CASE("metrics: a door that cannot tell its connections since the start, has no line for them") {
  Figures figures;
  figures.doors[static_cast<size_t>(DoorKind::resp)].connections_total = 0;
  const std::string text = metrics_text(figures, "{}");
  CHECK(line_of(text, R"(atoll_connections_opened_total{door="resp"})") == "0");
  CHECK(text.find(R"(atoll_connections_opened_total{door="client"})") == std::string::npos);
}

TEST_CASE("metrics: a new node, names itself and has its errors and conflicts at zero") {
  Figures figures;
  figures.zone = "a";
  figures.regions = {"us", "eu", "ap"};
  const std::string text = metrics_text(figures, R"({"node":"eu-1","region":"eu","version":"0.4.0",
      "conflicts":[{"state":"open","type":"string","regions":"eu ap","count":2}]})");
  CHECK(line_of(text, R"(atoll_node_info{node="eu-1",region="eu",zone="a",version="0.4.0"})") == "1");
  CHECK(line_of(text, R"(atoll_requests_total{door="resp",outcome="rejected",code="full"})") == "0");
  CHECK(line_of(text, R"(atoll_requests_total{door="http",outcome="unknown",code="timeout"})") == "0");
  CHECK(line_of(text, R"(atoll_conflicts_total{state="open",type="string",regions="us eu"})") == "0");
  CHECK(line_of(text, R"(atoll_conflicts_total{state="open",type="string",regions="eu ap"})") == "2");
}

TEST_CASE("metrics: convergence times and detours, are given for each pair of regions") {
  const std::string text = metrics_text({}, R"({"region":"eu","relayed_bytes":900,"regions":{
      "ap":{"via":[]},
      "us":{"via":["ap"],"convergence":{"bounds_ms":[100,2500],"counts":[2,1,4],"sum_seconds":40.5}}}})");
  const std::string bucket = R"(atoll_convergence_seconds_bucket{from="eu",to="us",le=)";
  CHECK(line_of(text, bucket + R"("0.1"})") == "2");
  CHECK(line_of(text, bucket + R"("2.5"})") == "3");
  CHECK(line_of(text, bucket + R"("+Inf"})") == "7");
  CHECK(line_of(text, R"(atoll_convergence_seconds_count{from="eu",to="us"})") == "7");
  CHECK(line_of(text, R"(atoll_convergence_seconds_sum{from="eu",to="us"})") == "40.5");
  CHECK(line_of(text, R"(atoll_region_detour{from="eu",to="us"})") == "1");
  CHECK(line_of(text, R"(atoll_region_detour{from="eu",to="ap"})") == "0");
  CHECK(line_of(text, "atoll_relayed_bytes_total") == "900");
}

TEST_CASE("metrics: the node's status, is told in base units") {
  const std::string text = metrics_text(
      {},
      R"({"region":"eu","ready":true,"records":30,"syncs":10,"outbox_bytes":5000,"outbox_bytes_max":8000,
      "superseded":2,"partitions_lost":3,"rows_checked":400,
      "regions":{"us":{"lag_entries":7,"behind_ms":1500,"connected":false,"unacknowledged_ms":2500,
      "round_trip_ms":250,"limit":"receiver"}}})");
  CHECK(line_of(text, R"(atoll_region_unacknowledged_seconds{from="eu",to="us"})") == "2.5");
  CHECK(line_of(text, R"(atoll_region_round_trip_seconds{from="eu",to="us"})") == "0.25");
  CHECK(line_of(text, R"(atoll_region_limited{from="eu",to="us",limit="link"})") == "0");
  CHECK(line_of(text, R"(atoll_region_limited{from="eu",to="us",limit="receiver"})") == "1");
  CHECK(line_of(text, R"(atoll_region_lag_entries{from="eu",to="us"})") == "7");
  CHECK(line_of(text, R"(atoll_region_behind_seconds{from="eu",to="us"})") == "1.5");
  CHECK(line_of(text, R"(atoll_region_connected{from="eu",to="us"})") == "0");
  CHECK(line_of(text, "atoll_ready") == "1");
  CHECK(line_of(text, "atoll_log_records_per_sync") == "3");
  CHECK(line_of(text, "atoll_outbox_bytes") == "5000");
  CHECK(line_of(text, "atoll_outbox_bytes_max") == "8000");
  CHECK(line_of(text, "atoll_superseded_writes_total") == "2");
  CHECK(line_of(text, "atoll_partitions_lost_total") == "3");
  CHECK(line_of(text, "atoll_rows_checked_total") == "400");
}

}  // namespace
}  // namespace atolldb::http

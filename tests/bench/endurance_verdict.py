"""Judges the samples of the endurance benchmark.

A run consists of four equal cycles, which have the same burst and the same faults. The first cycle warms the cluster
up. A series keeps growing if its median rises above those of the first two cycles, and still rises in the last."""

from __future__ import annotations

import collections
import json
import math
import statistics
from typing import Any, Iterable, NamedTuple

CYCLES = 4
# Each phase begins and ends at these fractions of a cycle.
PHASES = {"burst": (0.10, 0.25), "throttle": (0.40, 0.50), "restart": (0.80, 0.83)}
HEALTHY_LAG_SECONDS_MAX = 3.0
LAG_ERROR_SECONDS_MAX, LAG_ERROR_SHARE_MAX = 2.0, 0.2
TURNOVERS, OUTAGE_GROWTH_MAX = 20, 1.25
FAILED_SHARE_MAX, STEADY_RATE_SHARE_MIN = 0.01, 0.8

Points = list[tuple[float, float]]


class Series(NamedTuple):
    title: str
    noise: float  # A rise up to this amount, or up to the following share, does not count as growth.
    noise_share: float = 0.1


SERIES = {"lag": Series("Lag that clients measure, s", 1),
          "reported_lag": Series("Lag that the nodes report, s", 1),
          "latency": Series("Latency of pipelines, p99, ms", 100, 0.5),
          "backlog": Series("Replication backlog, MiB", 2, 0.5),
          "memory": Series("Memory, MiB", 8),
          "disk": Series("Disk space, MiB", 32),
          "rows": Series("Stored rows", 5000),
          "journal": Series("Conflict journal records", 100),
          "cache": Series("Size of the cache, MiB", 1),
          "fences": Series("Keys with fences", 1000, 0.5),
          "live_keys": Series("Live keys", 1000, 0.2)}


class Verdict(NamedTuple):
    passed: bool
    text: str


class Run:
    """The first record describes the run. Each further record has the time `t`, and the figures of that moment. The
    lags of a record belong to the direction that its field `link` names."""

    def __init__(self, records: Iterable[dict[str, Any]]) -> None:
        self.header, *samples = records
        self.seconds: float = self.header["seconds"]
        self.samples = sorted(samples, key=lambda sample: sample["t"])

    @staticmethod
    def load(path: str) -> Run:
        with open(path) as file:
            return Run(json.loads(line) for line in file if line.endswith("\n"))

    def points(self, name: str) -> Points:
        """Returns the largest value of each moment."""
        largest: dict[float, float] = {}
        for sample in self.samples:
            if name in sample and sample["t"] < self.seconds:
                largest[sample["t"]] = max(largest.get(sample["t"], 0), sample[name])
        return list(largest.items())

    def cycles_at(self, t: float) -> float:
        return t * CYCLES / self.seconds

    def medians(self, name: str) -> list[float]:
        """Returns the median of each cycle, or nothing if a cycle has no samples."""
        points = self.points(name)
        cycles = [[value for t, value in points if int(self.cycles_at(t)) == cycle] for cycle in range(CYCLES)]
        return [statistics.median(values) for values in cycles] if all(cycles) else []


NO_SAMPLES = Verdict(False, "samples are missing")


def number_text(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


def judge_growth(run: Run, name: str) -> Verdict:
    medians = run.medians(name)
    if not medians:
        return NO_SAMPLES
    noise = max(SERIES[name].noise, SERIES[name].noise_share * medians[1])
    grows = medians[-1] - max(medians[:2]) > noise and medians[-1] - medians[-2] > noise / 4
    return Verdict(not grows, "{}; the cycles' medians are {}".format(
        "keeps growing" if grows else "levels off", " / ".join(map(number_text, medians))))


def judge_healthy_lag(run: Run) -> Verdict:
    """Each cycle has healthy links until its throttle begins, which includes the burst."""
    lags = [(lag, t) for t, lag in run.points("lag") if run.cycles_at(t) % 1 < PHASES["throttle"][0]]
    if not lags:
        return NO_SAMPLES
    lag, t = max(lags)
    return Verdict(lag <= HEALTHY_LAG_SECONDS_MAX,
                   f"the lag on healthy links reaches {lag:.1f} s at {t:.0f} s (limit: {HEALTHY_LAG_SECONDS_MAX:g} s)")


def judge_reported_lag(run: Run) -> Verdict:
    """A report is read between two measurements of its link, so it is compared with the range between them.
    A measurement that busy nodes have delayed is itself a range, which ends at `lag_max`."""
    links = collections.defaultdict(list)
    for sample in run.samples:
        if "lag" in sample:
            links[sample["link"]].append(sample)
    errors = []
    for link, samples in links.items():
        for before, sample in zip(samples, samples[1:]):
            if (reported := sample.get("reported_lag")) is not None:
                least = min(before["lag"], sample["lag"])
                most = max(one.get("lag_max", one["lag"]) for one in (before, sample))
                nearest = min(max(reported, least), most)
                allowed = max(LAG_ERROR_SECONDS_MAX, LAG_ERROR_SHARE_MAX * nearest)
                errors.append(((reported - nearest) / allowed,
                               f"{reported:.1f} s instead of {nearest:.1f} s for {link} at {sample['t']:.0f} s"))
    if not errors:
        return NO_SAMPLES
    low, high = sum(error < -1 for error, _ in errors), sum(error > 1 for error, _ in errors)
    _, worst = max(errors, key=lambda one: abs(one[0]))
    return Verdict(low + high == 0,
                   f"of {len(errors)} reports, {low} are too low and {high} too high; the worst says {worst}")


def judge_load(run: Run) -> Verdict:
    """Every series would level off in a cluster that has stopped serving."""
    medians = run.medians("commands")
    if not medians:
        return NO_SAMPLES
    done, failed = (math.fsum(value for _, value in run.points(name)) for name in ("commands", "failed"))
    failed_share, rate = failed / max(1, done + failed), run.header["rate"]
    return Verdict(min(medians) >= STEADY_RATE_SHARE_MIN * rate and failed_share <= FAILED_SHARE_MAX,
                   f"the slowest cycle has {min(medians):,.0f} of {rate:,.0f} a second; {failed_share:.2%} fail")


def judge_transfers(run: Run) -> Verdict:
    audits = run.points("imbalance")
    if not run.medians("imbalance"):
        return NO_SAMPLES
    wrong = [f"{imbalance:g} at {t:.0f} s" for t, imbalance in audits if imbalance > 0]
    return Verdict(not wrong, f"of {len(audits)} audits, {len(wrong)} have found a wrong total" +
                   (f"; the first is off by {wrong[0]}" if wrong else ""))


def judge_outage(samples: Iterable[dict[str, Any]]) -> Verdict:
    """Compares the last quarter of the turnovers with the second. Whatever grows with the outage doubles in between."""
    records = [sample for sample in samples if "turnover" in sample]
    if len(records) != TURNOVERS:
        return NO_SAMPLES
    quarter, failed = TURNOVERS // 4, sum(record["outage_failed"] for record in records)
    disk, rows = ([max(record[name] for record in records[first:first + quarter])
                   for first in range(0, TURNOVERS, quarter)] for name in ("outage_disk", "outage_rows"))
    grows = any(largest[-1] > OUTAGE_GROWTH_MAX * largest[1] for largest in (disk, rows))
    return Verdict(not grows and failed == 0, "{}; the quarters reach {} MiB and {} rows, and {} writes fail".format(
        "keeps growing" if grows else "levels off", *(" / ".join(map(number_text, one)) for one in (disk, rows)),
        failed))


def judge_completion(run: Run) -> Verdict:
    problems = [sample["problem"] for sample in run.samples if "problem" in sample]
    if not any("finished" in sample for sample in run.samples):
        problems.append("the run has ended early")
    return Verdict(not problems, "; ".join(problems) or "all faults took place, and the nodes and the backup still run")


def judge(run: Run) -> dict[str, Verdict]:
    return {**{name: judge_growth(run, name) for name in SERIES}, "healthy_lag": judge_healthy_lag(run),
            "lag_accuracy": judge_reported_lag(run), "commands": judge_load(run), "transfers": judge_transfers(run),
            "outage": judge_outage(run.samples), "completion": judge_completion(run)}

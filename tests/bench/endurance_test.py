#!/usr/bin/env python3
"""The verdict and the plot of the endurance benchmark, on invented samples."""

import unittest
from typing import Callable, Optional
from xml.etree import ElementTree

from endurance_plot import plot
from endurance_verdict import SERIES, TURNOVERS, Run, judge

Curve = Callable[[int], Optional[float]]


def throttled_lag(t: int) -> float:
    return t % 300 - 120 if 120 < t % 300 <= 150 else 0.1


def run_with(**curves: Curve) -> Run:
    """Returns a healthy run of 20 minutes, except for the given series. None stands for a missing sample."""
    healthy: dict[str, Curve] = {name: lambda t: 1000 for name in (*SERIES, "commands")}
    curves = {**healthy, "imbalance": lambda t: 0, "lag": throttled_lag,
              "reported_lag": curves.get("lag", throttled_lag), **curves}
    samples = [{"t": t, "link": "eu to us", **{name: at(t) for name, at in curves.items() if at(t) is not None}}
               for t in range(1200)]
    samples += [{"t": 1200, "turnover": n, "outage_failed": 0, "outage_disk": min(10 * n, 70), "outage_rows": 5000}
                for n in range(1, TURNOVERS + 1)]
    return Run([{"seconds": 1200, "rate": 1000, "version": "atoll <test>"}, *samples, {"t": 1200, "finished": True}])


class Verdicts(unittest.TestCase):
    def assert_fails(self, run: Run, *names: str) -> None:
        self.assertEqual({name for name, verdict in judge(run).items() if not verdict.passed}, set(names))

    def test_a_warm_up_a_sawtooth_and_a_single_step_are_no_growth(self) -> None:
        self.assert_fails(run_with(memory=lambda t: min(t, 400), rows=lambda t: 50_000 + 500 * (t % 70),
                                   disk=lambda t: 100 if t < 600 else 200, backlog=lambda t: t / 1200))

    def test_a_return_to_the_level_of_the_first_cycle_is_no_growth(self) -> None:
        self.assert_fails(run_with(latency=lambda t: (3400, 2000, 1200, 3200)[t // 300]))

    def test_each_growing_series_fails_alone(self) -> None:
        for name in SERIES.keys() - {"lag", "reported_lag"}:
            self.assert_fails(run_with(**{name: lambda t: 20 * t}), name)

    def test_a_slow_leak_and_a_late_leak_fail(self) -> None:
        self.assert_fails(run_with(memory=lambda t: 100 + t / 40), "memory")
        self.assert_fails(run_with(memory=lambda t: max(100, t - 800)), "memory")

    def test_a_lag_that_grows_or_rises_in_a_burst_fails(self) -> None:
        self.assert_fails(run_with(lag=lambda t: t / 10), "lag", "reported_lag", "healthy_lag")
        self.assert_fails(run_with(lag=lambda t: 3.1 if t == 370 else 0), "healthy_lag")

    def test_a_report_may_be_off_by_two_seconds_or_a_fifth(self) -> None:
        for lag, reported, passes in ((1, 2.9, True), (1, 3.1, False), (30, 24.1, True), (30, 23.9, False),
                                      (30, 35.9, True), (30, 36.1, False), (29, 0, False)):
            run = run_with(lag=lambda t: lag, reported_lag=lambda t: reported if t == 500 else lag)
            self.assertEqual(judge(run)["lag_accuracy"].passed, passes, (lag, reported))

    def test_a_report_may_be_one_sample_late(self) -> None:
        self.assert_fails(run_with(reported_lag=lambda t: throttled_lag(t - 1)))
        self.assert_fails(run_with(reported_lag=lambda t: throttled_lag(t - 2)), "lag_accuracy")

    def test_a_slow_read_excuses_only_a_report_that_is_too_high(self) -> None:
        self.assert_fails(run_with(lag=lambda t: 3, lag_max=lambda t: 4, reported_lag=lambda t: 5.5))
        self.assert_fails(run_with(lag=lambda t: 3, lag_max=lambda t: 4, reported_lag=lambda t: 0.5),
                          "lag_accuracy")

    def test_a_true_report_of_one_link_does_not_hide_a_wrong_report_of_another(self) -> None:
        run = run_with()
        run.samples += [{"t": t, "link": "ap to us", "lag": 9, "reported_lag": 0} for t in (140, 141)]
        self.assert_fails(run, "lag_accuracy")

    def test_missing_samples_and_a_cluster_that_does_not_serve_fail(self) -> None:
        self.assert_fails(run_with(rows=lambda t: 5 if t < 900 else None), "rows")
        self.assert_fails(run_with(reported_lag=lambda t: None), "reported_lag", "lag_accuracy")
        self.assert_fails(run_with(commands=lambda t: 1000 if t < 900 else 700), "commands")
        self.assert_fails(run_with(failed=lambda t: 20), "commands")

    def test_one_wrong_total_or_missing_audits_fail(self) -> None:
        self.assert_fails(run_with(imbalance=lambda t: 7 if t == 10 else 0), "transfers")
        self.assert_fails(run_with(imbalance=lambda t: 0 if t < 900 else None), "transfers")

    def test_an_outage_fails_if_the_disk_or_the_rows_grow_or_a_write_fails(self) -> None:
        for name, step in ("outage_disk", 10), ("outage_rows", 500), ("outage_failed", 1):
            run = run_with()
            for sample in run.samples:
                if "turnover" in sample:
                    sample[name] += step * sample["turnover"]
            self.assert_fails(run, "outage")

    def test_a_run_that_ends_early_or_loses_its_backup_fails(self) -> None:
        run = run_with()
        finished = run.samples.pop()
        self.assert_fails(run, "completion")
        run.samples += [{"t": 1200, "problem": "the backup has exited"}, finished]
        self.assert_fails(run, "completion")

    def test_the_plot_has_every_series_and_marks_failures(self) -> None:
        run = run_with(rows=lambda t: 100 * t, journal=lambda t: None)
        picture = ElementTree.fromstring(plot(run, judge(run)))
        self.assertEqual(len(picture.findall(".//{*}polyline")), len(SERIES) + 1)
        self.assertEqual([one.text for one in picture.findall(".//*[@class='end failed']")],
                         ["keeps growing", "samples are missing"])


if __name__ == "__main__":
    unittest.main()

#!/usr/bin/env python3
"""The figures on lag and possible loss agree with what clients see.

Each figure is compared with what a client knows before and after reading it, so a slow machine only widens the range
that passes."""

import calendar
import json
import os
import re
import time
from typing import Callable

from backups import pipeline
from cluster import Cluster, ClusterTest, insist, long_only, main, wait_until
from resp_client import Client

BEHIND = 'atoll_region_behind_seconds{from="us",to="eu"}'


class LagTest(ClusterTest):
    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster("eu,us", nodes=1, wan_delay="40ms", partitions=16))

    def connect(self, node: str) -> Client:
        return self.enterContext(Client(self.cluster.port(node)))

    def status(self) -> str:
        return self.cluster.atoll("status", check=False)

    def number_in(self, pattern: str, text: str) -> float:
        self.assertRegex(text, pattern)
        return float(re.findall(pattern, text)[0])


class CutLink(LagTest):
    def test_the_possible_loss_is_a_time_span_and_no_count_of_updates(self) -> None:
        eu = self.connect("eu-1")
        eu.call("SELECT", 1)
        insist(eu, "SET", "ready", 1)
        self.assertEqual(eu.call("ATOLL.WAIT", 2, 100_000), 2)
        self.cluster.cut("eu", "us")
        began = time.monotonic()
        for batch in range(50):
            pipeline(eu, [("SET", f"order:{batch}:{number}", "paid") for number in range(100)])
        ended = time.monotonic()
        wait_until("the status warns", lambda: "no other region has" in self.status())
        least, status = time.monotonic() - ended, self.status()
        self.assertNotRegex(status, r"\d+ (acknowledged )?writes")
        seconds = self.number_in(r"losing eu would lose up to the last (\d+) s", status)
        self.assertTrue(least - 1 <= seconds <= time.monotonic() - began + 3, status)
        self.assertRegex(status, r"\neu to us +cut +- +[\d.]+ (s|min) +-\n")

    def test_a_node_that_starts_during_an_outage_reports_a_lag(self) -> None:
        self.cluster.kill("eu")
        self.cluster.kill("us")
        self.cluster.start("us")
        wait_until("the lag shows", lambda: self.cluster.metrics("us-1")[BEHIND] > 1)


class SlowLink(LagTest):
    def congest(self, lag_seconds: float) -> None:
        """Writes five times as fast as the link carries, until us has this lag. The backlog then lasts for minutes."""
        self.cluster.add_to_topology("[[link]]", "bytes_per_second_max = 30000")
        self.eu, self.us = self.connect("eu-1"), self.connect("us-1")
        self.batches: list[tuple[list[str], float, float]] = []
        self.write(50)

        def lags() -> bool:
            self.write(1 + int(40 * (time.time() - self.batches[-1][1])))
            return time.time() - self.oldest_missing()[1] > lag_seconds

        wait_until("us lags", lags)
        for _ in range(15):
            self.write(100)

    def write(self, count: int) -> None:
        keys, began = [os.urandom(8).hex() for _ in range(count)], time.time()
        pipeline(self.eu, [("SET", key, os.urandom(4000)) for key in keys])
        self.batches.append((keys, began, time.time()))

    def oldest_missing(self) -> tuple[float, float]:
        """Returns when the first batch that us lacks was sent, and when it was acknowledged."""
        while len(self.batches) > 1 and insist(self.us, "EXISTS", *self.batches[0][0]) == len(self.batches[0][0]):
            del self.batches[0]
        return self.batches[0][1:]

    def assert_true_lag(self, read: Callable[[], float]) -> None:
        sent, before = self.oldest_missing()[0], time.time()
        figure = read()
        most, least = time.time() - sent, before - self.oldest_missing()[1]
        self.assertGreaterEqual(figure, min(least - 2, 0.8 * least))
        self.assertLessEqual(figure, max(most + 2, 1.2 * most))

    def link(self) -> dict:
        return json.loads(self.cluster.atoll("status", "--json"))["links"][0]

    def test_all_figures_show_the_lag_and_blame_the_link(self) -> None:
        self.congest(13)
        backup = ["backup", "--to", self.cluster.root + "/backup", "-t", self.cluster.topology, "--region", "us"]
        figures = {
            "the receiver's metric": lambda: self.cluster.metrics("us-1")[BEHIND],
            "the sender's metric":
                lambda: self.cluster.metrics("eu-1")['atoll_region_unacknowledged_seconds{from="eu",to="us"}'],
            "the metric of possible loss": lambda: self.cluster.metrics("eu-1")["atoll_only_here_seconds"],
            "INFO": lambda: self.number_in(r"behind_ms=(\d+)", self.us.call("INFO", "atoll").decode()) / 1000,
            "the JSON status": lambda: self.link()["lag_ms"] / 1000,
            "the table of links": lambda: self.number_in(r"eu to us +up +[\d.]+ m?s +([\d.]+) s", self.status()),
            "the finding": lambda: self.number_in(r"us is (\d+) s behind eu", self.status()),
            "a backup": lambda: self.number_in(r"us lags (\d+)s behind region eu", self.cluster.run(*backup).stderr)}
        for name, read in figures.items():
            with self.subTest(name):
                self.assert_true_lag(read)
        self.assertGreaterEqual(self.link()["round_trip_ms"], 75)
        wait_until("the status blames the link", lambda: "the link is too slow" in self.status())
        wait_until("INFO blames the link", lambda: b",limit=link" in self.eu.call("INFO", "atoll"))
        self.assertNotIn("clock", self.cluster.atoll("status"))

    @long_only
    def test_a_long_lag_is_not_blamed_on_a_clock_and_a_removal_names_the_loss(self) -> None:
        self.congest(30)
        self.assertNotIn("clock", self.cluster.atoll("status"))
        self.cluster.kill("eu")
        wait_until("us misses eu", lambda: not self.cluster.status("us-1")["regions"]["eu"]["connected"])
        self.assert_true_lag(lambda: self.cluster.metrics("us-1")[BEHIND])
        said = self.cluster.run("region", "remove", "--dead", "eu", "--yes", "-t", self.cluster.topology)
        moments = re.findall(r"acknowledged\s+before\s+(\S+\s+\S+)\s+UTC", said.stdout + said.stderr)
        self.assertTrue(moments, said)
        safe_until = calendar.timegm(time.strptime(moments[-1], "%Y-%m-%d %H:%M:%S"))
        self.assertLessEqual(safe_until, self.oldest_missing()[1])


if __name__ == "__main__":
    main()

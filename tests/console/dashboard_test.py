#!/usr/bin/env python3
"""Every query of tools/dashboard.json returns data from Prometheus. No test renders the dashboard in Grafana."""

import json
import math
import shutil
import sys
import unittest
import urllib.parse
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2]
sys.path.append(str(SOURCE / "tests/cluster"))

from alerts_test import Prometheus  # noqa: E402
from cluster import Cluster, insist, long_only, main, wait_until  # noqa: E402
from resp_client import Client  # noqa: E402

DASHBOARD = json.loads((SOURCE / "tools/dashboard.json").read_text())
PANELS = {panel["title"]: panel for panel in DASHBOARD["panels"] if panel["type"] != "row"}


class Layout(unittest.TestCase):
    def test_panels_do_not_overlap_and_use_the_chosen_data_source(self):
        places = [panel["gridPos"] for panel in DASHBOARD["panels"]]
        cells = [(at["x"] + x, at["y"] + y) for at in places for x in range(at["w"]) for y in range(at["h"])]
        self.assertEqual(len(cells), len(set(cells)))
        self.assertLess(max(cells)[0], 24)
        self.assertEqual(len({panel["id"] for panel in DASHBOARD["panels"]}), len(places))
        self.assertNotIn("__inputs", DASHBOARD)
        for panel in PANELS.values():
            self.assertEqual({user["datasource"]["uid"] for user in [panel, *panel["targets"]]}, {"${datasource}"})


@unittest.skipIf(shutil.which("prometheus") is None, "prometheus is not installed")
class Queries(unittest.TestCase):
    def series(self, target):
        """Returns the values that are numbers, by their legends."""
        query = target["expr"].replace("$job", "atoll").replace("$__rate_interval", "15s")
        with self.prometheus.ask("/api/v1/query?" + urllib.parse.urlencode({"query": query})) as answer:
            found = json.load(answer)["data"]["result"]
        legend = target["legendFormat"].replace("{{", "{").replace("}}", "}")
        values = {legend.format(**one["metric"]): float(one["value"][1]) for one in found}
        self.assertEqual(len(values), len(found), "two series have the same legend: " + query)
        return {name: value for name, value in values.items() if math.isfinite(value)}

    def panel(self, title):
        return self.series(PANELS[title]["targets"][0])

    def write(self, node, value):
        with Client(self.cluster.port(node)) as client:
            insist(client, "SET", "key", value)

    def wait_for_data(self):
        empty = [(title, target) for title, panel in PANELS.items() for target in panel["targets"]]

        def all_have_data():
            self.write("eu-1", "v")
            while empty and self.series(empty[-1][1]):
                empty.pop()
            return not empty

        wait_until("prometheus is ready", self.prometheus.is_ready)
        try:
            wait_until("every query returns data", all_have_data)
        finally:
            print("without data:", empty[-1:])

    def test_every_query_returns_data_from_a_healthy_cluster(self):
        with Cluster(regions="eu,us", nodes=1) as self.cluster, Prometheus(self.cluster) as self.prometheus:
            self.wait_for_data()

    @long_only
    def test_8_the_link_panels_show_a_cut_and_a_conflict_counts_once(self):
        with Cluster(nodes=1) as self.cluster, Prometheus(self.cluster) as self.prometheus:
            self.wait_for_data()
            wait_until("all links are up", lambda: list(self.panel("Link state").values()) == [1] * 6)
            self.cluster.dev("cut", "--link", "eu", "us")
            wait_until("the detour shows", lambda: self.panel("Detours")["eu to us"] == 1)
            self.cluster.cut("eu", "us")
            self.write("eu-1", "one")
            self.write("us-1", "other")
            wait_until("the cut shows", lambda: self.panel("Link state")["eu hears us"] == 0)
            wait_until("the lag shows", lambda: self.panel("Replication lag")["eu behind us"] > 1)
            wait_until("the update waits", lambda: self.panel("Unconfirmed updates")["eu to us"] > 0)
            self.assertEqual(self.panel("Link state")["eu hears ap"], 1)
            self.cluster.heal()
            wait_until("the first conflict has a rate", lambda: self.panel("New conflicts")["open"] > 0)
            counts = {"expr": "sum(atoll_conflicts_open)", "legendFormat": "all"}
            wait_until("all regions count the conflict", lambda: self.series(counts) == {"all": 3})
            self.assertEqual(self.panel("Open conflicts"), {"Open conflicts": 1})


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Real nodes report races to each user who may read their keys. tests/region/races_test.cc covers what counts."""

import json
import os
import shutil
import subprocess
import unittest
from pathlib import Path

from alerts_test import Prometheus
from cluster import Cluster, ClusterTest, long_only, main, wait_until
from limited_users import Users

JOBS = Path(__file__).resolve().parent / "queue_programs/sidekiq_numbers.rb"
NODES = ("eu-1", "us-1")


class RacesTest(ClusterTest):
    def start(self, **options):
        cluster = self.enterContext(Cluster(regions="eu,us", nodes=1, partitions=2, **options))
        wait_until("the nodes agree on their format",
                   lambda: all(one["data_format"] == one["data_format_max"] for one in cluster.statuses().values()))
        return cluster

    def test_locks_are_granted_twice_and_users_see_only_their_keys(self):
        cluster = self.start(secure=True)
        users = Users(cluster)
        users.add("watcher", "--may", "status", "--read", "shop:*")
        users.wait_for_reload()
        cluster.cut("eu", "us")
        for node in NODES:
            with users.redis("ops", node)[0] as client:
                for key in (b'shop:\x1b\xff\n"', "payroll", "payroll" * 1000):
                    self.assertEqual(client.call("SET", key, node, "NX"), "OK")
        cluster.heal()
        wait_until("both regions count", lambda: all(one["races"]["lock"] == 3 for one in cluster.statuses().values()))
        self.assertEqual(users.metric('atoll_races_total{kind="lock"}'), 3)
        self.assertEqual(users.metric('atoll_recent_races{kind="lock",database="0",key="payroll"}'), 1)

        text = cluster.atoll("status")
        for part in (r'key "shop:\x1b\xff\x0a"" of database 0: at least 1 duplicate creation in eu, us', "(7000 bytes)",
                     "docs/operations/stretched.md", "3 open conflicts"):
            self.assertIn(part, text)
        summary = json.loads(cluster.atoll("status", "--json"))
        self.assertEqual(([race["count"] for race in summary["races"]], summary["conflicts_open"]), ([1, 1, 1], 3))
        wait_until("the console has all reports", lambda: json.loads(users.http("ops", "/v1/cluster").body)["complete"])
        self.assertIn("payroll", str(json.loads(users.http("ops", "/v1/cluster").body)["findings"]))

        for user in ("watcher", "ops"):
            views = [users.http(user, path).body.decode() for path in ("/v1/cluster", "/v1/status", "/metrics")]
            views += [cluster.atoll("status", "--key", users.key(user), *more) for more in ([], ["--json"])]
            for view in views:
                self.assertIn("shop:", view)
                self.assertEqual("payroll" in view or "cGF5cm9s" in view, user == "ops", view)

    @long_only
    @unittest.skipUnless(shutil.which("sidekiq") and shutil.which("prometheus"), "sidekiq or prometheus is missing")
    def test_sidekiq_works_in_two_regions_and_an_alert_names_its_queue(self):
        cluster = self.start(wan_delay="40ms")
        prometheus = self.enterContext(Prometheus(cluster))
        ran = Path(cluster.root, "ran")
        ran.touch()
        eu, us = ({**os.environ, "PORT": str(cluster.port(node)), "RAN": str(ran)} for node in NODES)
        for environment in (eu, us):
            worker = subprocess.Popen(["sidekiq", "-r", JOBS, "-q", "q0"], env=environment, stdout=subprocess.DEVNULL)
            self.addCleanup(self.enterContext(worker).kill)
        producer = self.enterContext(subprocess.Popen(["ruby", JOBS], env=eu, stdin=subprocess.PIPE, text=True))
        queued = 0

        def has_run_twice():
            nonlocal queued
            done = ran.read_text().split()
            if len(set(done)) == queued:
                print(*(4 * number for number in range(queued, queued + 20)), sep="\n", file=producer.stdin, flush=True)
                queued += 20
            return len(set(done)) < len(done)

        wait_until("a job has run twice", has_run_twice)
        wait_until("the status names the queue", lambda: '"queue:q0" of database 2' in cluster.atoll("status"))
        prometheus.wait_raised(("AtollRaces", "eu-1"))
        self.assertIn("queue:q0", prometheus.alerts()["AtollRaces", "eu-1"])


if __name__ == "__main__":
    main()

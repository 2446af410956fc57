#!/usr/bin/env python3
"""Reports name every loss, but neither equal strings nor caches, and the many keys of one use hide no other keys."""

import json
from typing import Any

from cluster import Cluster, ClusterTest, main, wait_until
from resp_client import Client

NODES = ("eu-1", "us-1")


class QuietReports(ClusterTest):
    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster(regions="eu,us", nodes=1, partitions=2))
        self.clients = {node: self.enterContext(Client(self.cluster.port(node))) for node in NODES}
        wait_until("the nodes agree on their format",
                   lambda: all(one["data_format"] == one["data_format_max"]
                               for one in self.cluster.statuses().values()))

    def run_in(self, node: str, commands: list[str]) -> None:
        for command in ("SELECT 0", *commands):
            self.assertNotIsInstance(self.clients[node].call(*command.replace("NODE", node).split()), Exception)

    def run_apart(self, commands: list[str]) -> None:
        self.cluster.cut("eu", "us")
        for node in NODES:
            self.run_in(node, commands)
        self.cluster.heal()
        self.cluster.atoll("digest", "--wait", "60")

    def conflicts(self) -> Any:
        """Returns the numbers of open and lost conflicts in eu, once its index is complete."""
        command = ("conflicts", "--count", "--json", "--region", "eu", "-t", self.cluster.topology)
        wait_until("the index is built", lambda: "being built" not in self.cluster.run(*command).stderr)
        counts = json.loads(self.cluster.run(*command).stdout)
        self.assertEqual(self.cluster.status("eu-1")["conflicts_open"], counts["open"])
        return counts["open"], counts["lost"]

    def wait_for_races(self, count: int) -> None:
        wait_until("both regions count",
                   lambda: all(one["races"]["lock"] == count for one in self.cluster.statuses().values()))

    def configure(self, *setting: str) -> None:
        self.cluster.run("topology", "database", "0", *setting, "-t", self.cluster.topology)

    def test_regions_store_equal_strings_and_only_a_different_string_is_kept(self) -> None:
        self.run_apart(["SET a " + "x" * 10_000, "SET b same EX 600", "SET c same", "SET d NODE"])
        self.assertEqual(self.conflicts(), (1, 0))
        self.run_in("eu-1", ["DEL a", "SET b next", "FLUSHALL"])
        self.assertEqual(self.conflicts(), (0, 1))

    def test_regions_append_to_logs_and_the_loss_is_reported_until_it_is_dropped(self) -> None:
        for key, size in ("long", 10_000), ("short", 10):
            self.run_in("eu-1", [f"APPEND {key} " + "x" * size])
            self.cluster.atoll("digest", "--wait", "60")
            self.run_apart([f"APPEND {key} NODE"])
            self.run_in("eu-1", [f"APPEND {key} next"])
            self.assertRegex(self.cluster.atoll("status"), r"lost value.*conflicts drop.*\n.* a list .* a stream")
            metrics = self.cluster.metrics("eu-1")
            self.assertGreater(metrics["atoll_conflicts_lost"], 0)
            self.assertEqual({name.split('"')[3] for name, count in metrics.items()
                              if name.startswith("atoll_conflicts_total") and count}, {"string"})
            self.cluster.atoll("digest", "--wait", "60")
            self.cluster.kill("eu-1")
            self.cluster.start("eu-1")
            self.clients["eu-1"] = self.enterContext(Client(self.cluster.port("eu-1")))
            wait_until("the loss outlives a restart", lambda: self.cluster.status("eu-1")["conflicts_lost"] > 0)
            self.cluster.run("conflicts", "drop", "--prefix", key, "--yes", "-t", self.cluster.topology)
            wait_until("the report ends", lambda: "conflict" not in self.cluster.atoll("status", check=False))

    def test_regions_copy_equal_sums_and_only_copies_of_plain_numbers_agree(self) -> None:
        self.run_apart(["INCRBY a 5", "COPY a copy", "MOVE a 1", "INCRBYFLOAT {t}a 0.5", "EXPIRE {t}a 600", "MULTI",
                        "SET {t}b 1", "RENAME {t}a {t}b", "RENAME {t}b {t}c", "EXEC", "SET n 5", "RENAME n plain"])
        self.assertEqual(self.conflicts(), (3, 0))
        self.run_apart(["SET copy 5"])
        self.assertEqual(self.conflicts(), (2, 1))

    def test_a_database_is_a_cache_for_a_while_and_has_no_conflicts_meanwhile(self) -> None:
        self.run_apart(["SET before NODE"])
        self.assertEqual(self.conflicts(), (1, 0))
        self.configure("--cache", "32MiB")
        self.run_apart([*(f"SET {key} NODE" for key in ("stays", "a", "b", "{t}1", "{t}2")), "HSET h f NODE"])
        self.run_in("eu-1", ["DEL a", "SET b next", "HSET h f next", "MULTI", "SET {t}1 next", "DEL {t}2", "EXEC"])
        self.assertEqual(self.conflicts(), (0, 0))
        self.configure("--plain")
        self.assertEqual(self.conflicts(), (2, 0))

    def test_many_keys_race_and_conflict_and_the_reports_still_name_a_lock(self) -> None:
        fills = [f"SET {kind}:{number} NODE NX" for kind in ("ads", "cards", "feeds", "likes") for number in range(20)]
        self.run_apart(["SET cart NODE", *fills])
        self.wait_for_races(len(fills))  # The next cut would lose the notices that are on their way.
        self.run_apart(["SET payroll NODE NX"])
        self.wait_for_races(len(fills) + 1)
        self.assertIn('"payroll" of database 0', self.cluster.atoll("status"))
        listed = self.cluster.atoll("conflicts")
        self.assertIn(" cart ", listed)
        self.assertIn("and 32 others", listed)
        self.assertNotIn(" cart ", self.cluster.atoll("conflicts", "--limit", "50"))


if __name__ == "__main__":
    main()

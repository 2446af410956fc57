#!/usr/bin/env python3
"""The change feed's index in real nodes: restarts, its size limit, and an upgrade from release 0.4."""

import os
from pathlib import Path

from backups import write
from changes_test import FeedTest, causes, http, with_feed
from cluster import ATOLL, Cluster, main, wait_until
from upgrade_test import RELEASE_0_4, build_release


class Index(FeedTest):
    def apply_defaults(self, lines):
        changed = Path(self.cluster.root) / "changed.toml"
        changed.write_text(Path(self.cluster.topology).read_text().replace("[defaults]\n", f"[defaults]\n{lines}\n"))
        return self.cluster.run("topology", "apply", str(changed), "-t", self.cluster.topology, check=False)

    def test_restarts_cause_no_reset(self):
        self.use(self.enterContext(with_feed(regions="eu")))
        self.by_command()
        for target in (*self.cluster.names(), "eu"):
            self.cluster.kill(target)
            self.cluster.start(target)
            write(self.cluster, [(command, f"{target}{command}{n:0400}", n)
                                 for n in range(50) for command in ("SET", "SADD")])
        self.assertEqual(causes(self.by_command()), set())
        self.assert_equal_to("eu-1")

    def test_small_writes_to_large_keys_carry_few_items(self):
        self.use(self.enterContext(with_feed(regions="eu", nodes=1)))
        write(self.cluster, [("RPUSH", "l", *range(500)), ("HSET", "h", *range(1000)), ("ZADD", "z", *range(1000)),
                             *[("XADD", "x", "*", "n", n) for n in range(50)], ("XGROUP", "CREATE", "x", "g", 0),
                             *[("EXPIRE", key, 1000) for key in "lhzx"]])
        self.by_command("--from-now")
        for commands in ([("LPOP", "l")], [("MULTI",), ("RPUSH", "l", 1), ("EXPIRE", "l", 2000), ("EXEC",)],
                         [("HINCRBY", "h", 0, 1)], [("HEXPIRE", "h", 100, "FIELDS", 1, 2)],
                         [("ZPOPMIN", "z"), ("PERSIST", "z")],
                         [("XADD", "x", "MAXLEN", 50, "*", "n", 1)],
                         [("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", "x", ">")]):
            write(self.cluster, commands)
            with self.subTest(commands):
                self.assertEqual([event["event"] for event in self.by_command() if "key" in event], ["update"])
        write(self.cluster, [("HPEXPIRE", "h", 1, "FIELDS", 1, 4)])
        wait_until("the field is removed", lambda: self.cluster.status("eu-1")["expired"] > 0)
        self.assertEqual([event["event"] for event in self.by_command() if "key" in event], ["update"])

    def test_an_absent_reader_retains_nothing_and_shows_in_the_status(self):
        self.use(self.enterContext(with_feed(regions="eu", nodes=1)))
        self.assertEqual(self.apply_defaults("feed_bytes_max = 1048576").returncode, 0)
        self.by_command()
        write(self.cluster, [("SET", f"{n:020000}", n) for n in range(100)])
        wait_until("the index is trimmed", lambda: 1 << 19 < self.cluster.status("eu-1")["feed"]["bytes"] <= 1 << 20)
        self.assertEqual(causes(self.by_command()), {"trimmed"})
        self.assert_equal_to("eu-1")
        self.assertIn("eu-1 no longer had its changes", self.cluster.run("status", "-t", self.cluster.topology).stdout)
        self.assertRegex(http(self.cluster).get("/metrics").body, rb"\natoll_feed_resets_total\S* [1-9]")
        Path(self.cluster.topology).write_text((Path(self.cluster.root) / "changed.toml").read_text())
        self.turn_feed(0)
        wait_until("the index is erased", lambda: self.cluster.status("eu-1")["feed"]["bytes"] == 0)

    def test_the_feed_waits_for_the_last_upgrade(self):
        old = os.environ.get("ATOLL_RELEASE_0_4") or build_release(RELEASE_0_4)
        self.use(self.enterContext(Cluster(regions="eu,us", nodes=1, program=old)))
        write(self.cluster, [("SET", "before", 1)])
        earlier_file = Path(self.cluster.root) / "earlier.toml"
        earlier_file.write_text(Path(self.cluster.topology).read_text())
        self.cluster.program = ATOLL
        for node in self.cluster.names():
            self.assertIn("us-1: older versions cannot keep", self.apply_defaults("feed_hours = 1").stderr)
            self.cluster.kill(node)
            self.cluster.start(node)
        self.turn_feed(1)
        self.by_command()
        self.cluster.program = old
        self.cluster.run("set", "after", "2", "-t", str(earlier_file))
        self.cluster.program = ATOLL
        self.assertEqual(causes(self.by_command()), set())
        self.assert_equal_to("eu-1")


if __name__ == "__main__":
    main()

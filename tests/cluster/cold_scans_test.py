#!/usr/bin/env python3
"""Threads fetch the pages of a scan, so the event loop does not wait for them."""

import os
import unittest
from pathlib import Path
from typing import Callable

from cluster import Cluster, ClusterTest, insist, main
from cold_keys_test import pipeline
from resp_client import Client

KEYS, VALUE, PAGE_BYTES = 40_000, b"v" * 1000, 4096
LOOP_SHARE_MAX = 0.05  # The loop may read a scan's first step, by which it notices that the data is cold.


def faults(stat: Path) -> int:
    """Returns the major page faults in the `stat` file of a thread or a process."""
    return int(stat.read_text().rsplit(")", 1)[1].split()[9])


class ColdScans(ClusterTest):
    def setUp(self) -> None:
        # Small memtables keep the rows out of the node's own memory.
        self.cluster = self.enter(Cluster(regions="eu", nodes=1, partitions=4, memtable_bytes=2 << 20))
        with Client(self.cluster.port("eu-1")) as client:
            insist(client, "SET", 0, VALUE)
            for first in range(0, KEYS, 200):
                replies = pipeline(client, (("SET", key, VALUE) for key in range(first, first + 200)))
                for key, reply in enumerate(replies, first):
                    if reply != "OK":
                        insist(client, "SET", key, VALUE)

    def enter(self, cluster: Cluster) -> Cluster:
        cluster.__enter__()
        self.addCleanup(cluster.__exit__, None, None, None)
        return cluster

    def check_cold(self, scan: Callable[[], object]) -> None:
        """The kernel keeps pages that a process has touched, so the node first switches to a new file."""
        self.cluster.run("node", "compact", "eu-1", "-t", self.cluster.topology)
        pid = self.cluster.processes()["eu-1"]["pid"]
        stats = Path(f"/proc/{pid}/task/{pid}/stat"), Path(f"/proc/{pid}/stat")
        data = Path(self.cluster.node_dir("eu-1"), "rows", "data.mdb")
        with data.open("rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        pages = data.stat().st_size // PAGE_BYTES
        before = [faults(stat) for stat in stats]
        scan()
        of_loop, of_all = (faults(stat) - earlier for stat, earlier in zip(stats, before))
        print(f"of {pages} pages, the node has waited for {of_all}, and its event loop for {of_loop}")
        if of_all < pages // 2:
            raise unittest.SkipTest("the data file has caused too few page faults")
        self.assertLess(of_loop, LOOP_SHARE_MAX * pages)

    def test_scan(self) -> None:
        def scan() -> None:
            keys, cursor = set(), None
            with Client(self.cluster.port("eu-1")) as client:
                while cursor != b"0":
                    cursor, page = insist(client, "SCAN", cursor or 0, "COUNT", 500)
                    keys.update(page)
            self.assertEqual(len(keys), KEYS)
        self.check_cold(scan)

    def test_backup(self) -> None:
        folder = os.path.join(self.cluster.root, "backups")
        self.check_cold(lambda: self.cluster.atoll("backup", "--to", folder, "--nice", "0"))

    def test_sync_of_a_new_region(self) -> None:
        self.check_cold(lambda: self.cluster.dev("add", "us"))
        with Client(self.cluster.processes()["us-1"]["resp"]) as client:
            self.assertEqual(insist(client, "GET", KEYS - 1), VALUE)


if __name__ == "__main__":
    main()

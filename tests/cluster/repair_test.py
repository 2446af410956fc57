#!/usr/bin/env python3
"""Repairs end after about one copy on real nodes, with logs that are far smaller than the data."""

import os
import random
import re
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from backups import pipeline
from cluster import Cluster, ClusterTest, insist, main, wait_until
from resp_client import Client
from small_disk import SmallDisk

NOISE = random.Random(1).randbytes(1 << 20)
KEYS, VALUE_BYTES = 3000, 20_000
DATA_BYTES = KEYS * VALUE_BYTES
SMALL_LOG = {"outbox_bytes_max": 1 << 20, "memtable_bytes": 4 << 20}


def fill(port: int, keys: int = KEYS, size: int = VALUE_BYTES) -> None:
    step = max(1, 500_000 // (size + 100))
    with Client(port) as client:
        for first in range(0, keys, step):
            writes = [("SET", f"data:{number}", random.randbytes(size))
                      for number in range(first, min(keys, first + step))]
            for write, reply in zip(writes, pipeline(client, writes)):
                if reply != "OK":
                    insist(client, *write)


@contextmanager
def writing(port: int) -> Iterator[list[int]]:
    """Overwrites a hundred keys at up to 4 MB a second. The list holds the bytes that were written."""
    written, ends = [0], threading.Event()

    def write() -> None:
        with Client(port) as client:
            while not ends.wait(0.02):
                pipeline(client, [("SET", f"hot:{random.randrange(100)}", NOISE[:10_000]) for _ in range(8)])
                written[0] += 80_000

    writer = threading.Thread(target=write)
    writer.start()
    try:
        yield written
    finally:
        ends.set()
        writer.join()


class Repairs(ClusterTest):
    def assert_converges(self, cluster: Cluster, *nodes: str) -> None:
        wait_until("the replicas are equal", lambda: are_equal(cluster))
        self.assertEqual([cluster.status(node)["repair"]["restarts"] for node in nodes], [0] * len(nodes))

    def test_a_replaced_disk_refills_while_the_logs_turn_over(self) -> None:
        with Cluster("eu", 3, partitions=2, **SMALL_LOG) as cluster:
            fill(cluster.port("eu-1"))
            cluster.kill("eu-3")
            cluster.wipe("eu-3")
            with writing(cluster.port("eu-1")):
                cluster.start("eu-3")
                wait_until("eu-3 votes", lambda: cluster.status("eu-3")["standing"] == "vote")
            self.assert_converges(cluster, "eu-3")

    def test_a_node_leaves_the_ring_after_one_copy(self) -> None:
        with Cluster("eu", 4, partitions=2, **SMALL_LOG) as cluster:
            fill(cluster.port("eu-1"))
            leaver = max(cluster.names(), key=lambda node: cluster.status(node)["partitions"])
            stayers = [node for node in cluster.names() if node != leaver]
            with writing(cluster.port(stayers[0])) as written:
                cluster.run("node", "out", leaver, "-t", cluster.topology)
            moved = sum(cluster.status(node)["bytes_moved"] for node in cluster.names())
            self.assertLess(moved, 1.2 * DATA_BYTES + written[0])
            self.assert_converges(cluster, *stayers)

    def test_a_sync_between_regions_resumes_after_restarts_of_both_sides(self) -> None:
        with Cluster("eu,us", 1, partitions=1, **SMALL_LOG) as cluster:
            fill(cluster.port("eu-1"))
            wait_until("the regions are equal", lambda: are_equal(cluster))
            limit_link(cluster, 4_000_000)
            cluster.kill("us-1")
            cluster.wipe("us-1")

            def repair() -> dict:
                return dict(cluster.status("us-1")["repair"])

            with launched(cluster, "us-1") as process:
                wait_until("a quarter has arrived", lambda: repair()["bytes_done"] > DATA_BYTES / 4)
                wait_until("the status shows the repair",
                           lambda: "us-1 is fetching 1 partition: " in cluster.atoll("status", check=False))
                process.kill()
            with launched(cluster, "us-1"):
                wait_until("the sync resumes", lambda: repair()["resumes"] == 1)
                self.assertGreater(repair()["bytes_done"], DATA_BYTES / 5)
                wait_until("more has arrived", lambda: repair()["bytes_done"] > 0.4 * DATA_BYTES)
                cluster.kill("eu-1")
                wait_until("eu-1 counts as down", lambda: repair()["stalled_ms"] > 4000)
                self.assertTrue(0 < repair()["bytes_left"] < 0.7 * DATA_BYTES, repair())
                cluster.start("eu-1")
                wait_until("the sync resumes again", lambda: repair()["resumes"] == 2)
                wait_until("us-1 votes", lambda: cluster.status("us-1")["standing"] == "vote")
                self.assertLess(cluster.metrics("eu-1")['atoll_wan_bytes_total{direction="sent"}'], 0.7 * DATA_BYTES)
                self.assert_converges(cluster, "us-1")

    def test_a_returning_node_gets_no_backlog_before_its_sync(self) -> None:
        with Cluster("eu", 3, partitions=4, outbox_bytes_max=32 << 20, memtable_bytes=4 << 20) as cluster:
            cluster.kill("eu-3")
            fill(cluster.port("eu-1"), 400_000, 20)
            cluster.start("eu-3")
            process = Path("/proc", str(cluster.processes()["eu-3"]["pid"]), "status")
            peak = [0]

            def has_caught_up() -> bool:
                peak[0] = max(peak[0], int(re.findall(r"RssAnon:\s+(\d+)", process.read_text())[0]) << 10)
                return cluster.status("eu-1")["outbox_entries"] == 0

            wait_until("eu-3 has caught up", has_caught_up)
            self.assertLess(peak[0], 90 << 20)
            self.assert_converges(cluster, "eu-3")

    def test_the_backlog_for_an_absent_region_yields_to_the_data(self) -> None:
        with Cluster("eu,us", 1, partitions=2, memtable_bytes=4 << 20) as cluster:
            cluster.dev("down")
            with SmallDisk(cluster.node_dir("eu-1"), 400 << 20), launched(cluster, "eu-1"):
                wait_until("eu-1 is ready", lambda: cluster.status("eu-1")["ready"])
                with Client(cluster.port("eu-1")) as client:
                    for number in range(0, 17_000, 20):
                        keys = (key if number >= 14_000 else key % 100 for key in range(number, number + 20))
                        replies = pipeline(client, [("SET", key, NOISE[:30_000]) for key in keys])
                        self.assertEqual(set(map(str, replies)), {"OK"})
                        time.sleep(0.005)


def are_equal(cluster: Cluster) -> bool:
    return bool(cluster.run("digest", "-t", cluster.topology, check=False).returncode == 0)


def limit_link(cluster: Cluster, bytes_per_second: int) -> None:
    cluster.add_to_topology("[[link]]", f"bytes_per_second_max = {bytes_per_second}\n")


@contextmanager
def launched(cluster: Cluster, node: str) -> Iterator[subprocess.Popen[bytes]]:
    """Starts a node without waiting until it serves."""
    with subprocess.Popen([cluster.program + "d", "--topology", cluster.topology, "--node", node, "--data",
                           cluster.node_dir(node), "--log-file", os.path.join(cluster.root, node + ".log")]) as process:
        try:
            yield process
        finally:
            process.kill()


if __name__ == "__main__":
    main()

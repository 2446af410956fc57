#!/usr/bin/env python3
"""Expired keys free full disks, and a cache keeps its size with keys of every type (rules 104 to 106)."""

import contextlib
import os
import time
from collections.abc import Callable

from cluster import Cluster, ClusterTest, long_only, main, wait_until
from resp_client import Client, Error
from small_disk import SmallDisk

LIMIT = 512 << 10
ITEMS = [f"{number}:" + "x" * 400 for number in range(10)]
WRITES: dict[str, Callable[[str], tuple[object, ...]]] = {
    "string": lambda key: ("SET", key, "".join(ITEMS)),
    "long name": lambda key: ("INCR", key + "".join(ITEMS)),
    "extents": lambda key: ("SETRANGE", key, 100_000, "".join(ITEMS)),
    "hash": lambda key: ("HSET", key, *(word for pair in enumerate(ITEMS) for word in pair)),
    "set": lambda key: ("SADD", key, *ITEMS),
    "sorted set": lambda key: ("ZADD", key, *(word for pair in enumerate(ITEMS) for word in pair)),
    "list": lambda key: ("RPUSH", key, *ITEMS),
    "stream": lambda key: ("XADD", key, "*", *ITEMS),
}


def cache_bytes(cluster: Cluster, node: str) -> int:
    return int(cluster.status(node)["databases"][1]["bytes"])


def call_once(cluster: Cluster, region: str, *words: str) -> object:
    try:
        with Client(cluster.port(f"{region}-1")) as client:
            return client.call(*words)
    except (EOFError, ConnectionError) as closed:
        return closed


class Cleanup(ClusterTest):
    def assert_within_size(self, cluster: Cluster, node: str, kind: str) -> None:
        """During a cut, the cache also drops whole ranges of keys, so it may be far from full."""
        self.assertLessEqual(cache_bytes(cluster, node) / LIMIT, 1.1, kind)
        self.assertGreater(cache_bytes(cluster, node) / LIMIT, 0.1, kind)

    def test_a_cache_keeps_its_size_across_a_cut_and_a_restart(self) -> None:
        with Cluster(regions="eu,us", nodes=1, partitions=2) as cluster:
            cluster.run("topology", "database", "1", "--cache", "512KiB", "-t", cluster.topology)
            cluster.cut("eu", "us")
            with Client(cluster.port("eu-1")) as client:
                for number in range(100):
                    client.call("SET", f"cart:{number}", "apples")
                client.call("SELECT", 1)
                for kind, write in WRITES.items():
                    for number in range(10 * LIMIT // len("".join(ITEMS))):
                        self.assertNotIsInstance(client.call(*write(f"{kind}:{number}")), Error, kind)
                    self.assert_within_size(cluster, "eu-1", kind)
                    self.assertGreater(len(client.call("KEYS", f"{kind}:*")), 5, kind)
            cluster.kill("eu-1")
            cluster.start("eu-1")
            cluster.heal()
            cluster.atoll("digest", "--wait", "60")
            wait_until("the sizes are equal", lambda: cache_bytes(cluster, "eu-1") == cache_bytes(cluster, "us-1"))
            self.assert_within_size(cluster, "us-1", "after the cut")
            with Client(cluster.port("us-1")) as client:
                self.assertEqual(client.call("DBSIZE"), 100)

    def check_full_regions(self, nodes: int, seconds: int) -> None:
        with Cluster(regions="eu,us", nodes=nodes, partitions=4, memtable_bytes=1 << 20) as cluster, \
                contextlib.ExitStack() as stack:
            for region in cluster.regions:
                cluster.kill(region)
                for node in cluster.names(region):
                    stack.enter_context(SmallDisk(cluster.node_dir(node)))
                stack.callback(cluster.kill, region)
                cluster.start(region)
            clients = [stack.enter_context(Client(cluster.port(f"{region}-1"))) for region in cluster.regions]
            expiry = int(time.time()) + seconds
            clients[0].call("SET", "session", "user=7", "EXAT", expiry)
            wait_until("us has the session", lambda: clients[1].call("GET", "session") == b"user=7")
            cluster.cut("eu", "us")
            self.assertEqual(clients[1].call("EXPIRE", "session", 3600), 1)
            for side, client in enumerate(clients):
                for number in range(3000):
                    if isinstance(client.call("SET", f"{side}:{number}", os.urandom(60_000), "EXAT", expiry), Error):
                        break
                else:
                    self.skipTest("the keys have expired before the disks were full")
            cluster.heal()
            # The region that stays full for longer steps back, and closes its connections once.
            for side, region in enumerate(cluster.regions):
                wait_until("a key has expired", lambda: call_once(cluster, region, "GET", f"{side}:0") is None)
            wait_until("eu has the extension", lambda: call_once(cluster, "eu", "GET", "session") == b"user=7")
            cluster.atoll("digest", "--wait", "60")
            wait_until("no disk is full", lambda: all(cluster.status(node)["has_room"] for node in cluster.names()))
            for region in cluster.regions:
                wait_until("writes resume", lambda: call_once(cluster, region, "SET", "after", "value") == "OK")
            print(f"writes resumed {time.time() - expiry:.0f} s after the expiry", flush=True)

    def test_two_full_regions_recover_and_keep_an_extension(self) -> None:
        self.check_full_regions(nodes=1, seconds=15)

    @long_only
    def test_six_full_nodes_recover(self) -> None:
        self.check_full_regions(nodes=3, seconds=40)


if __name__ == "__main__":
    main()

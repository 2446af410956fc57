#!/usr/bin/env python3
"""Threads fetch the keys that are not in memory, many at a time."""

import contextlib
import os
import signal
import time
import unittest
from pathlib import Path
from typing import Iterable, Sequence

from cluster import Cluster, ClusterTest, insist, main
from resp_client import Client

KEYS, READS, VALUE = 3000, 200, b"v" * 1500


def connect(cluster: Cluster) -> Client:
    """Selects a whole database, whose keys share one partition."""
    client = Client(cluster.port("eu-1"))
    insist(client, "SELECT", 1)
    return client


def pipeline(client: Client, commands: Iterable[Sequence[object]]) -> list[object]:
    encoded = [Client.encode(*command) for command in commands]
    client.raw(b"".join(encoded))
    return [client.read() for _ in encoded]


def evict(cluster: Cluster) -> None:
    """The kernel keeps pages that a process has touched, so each node first switches to a new file."""
    for node in cluster.names():
        cluster.run("node", "compact", node, "-t", cluster.topology)
        with open(Path(cluster.node_dir(node), "rows", "data.mdb")) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def prefetch_threads(pid: int) -> list[Path]:
    threads = []
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):  # Other threads may end meanwhile.
            if (thread / "comm").read_text() == "prefetch\n":
                threads.append(thread)
    return threads


def wake_ups(pid: int) -> int:
    """A prefetch thread writes only to wake the event loop."""
    return sum(int((thread / "io").read_text().split("syscw:")[1].split()[0]) for thread in prefetch_threads(pid))


def bytes_read_for_requests(pid: int) -> int:
    """Counts the bytes that the event loop and the prefetch threads have read from the disk."""
    threads = [Path(f"/proc/{pid}/task/{pid}"), *prefetch_threads(pid)]
    return sum(int((thread / "io").read_text().split("read_bytes:")[1].split()[0]) for thread in threads)


def begin_prefetching(client: Client, pids: Sequence[int]) -> None:
    """Uses cold keys until a node prefetches. The first keys remain unused."""
    for key in range(2 * READS, KEYS // 2):
        insist(client, "HGET", key, "field")
        insist(client, "HSET", key, "other", 1)
        if any(prefetch_threads(pid) for pid in pids):
            return
        time.sleep(0.005)  # The node counts its faults once a second.
    raise unittest.SkipTest("the data file has caused too few page faults")


def fill(cluster: Cluster) -> None:
    with connect(cluster) as client:
        insist(client, "HSET", 0, "field", VALUE)
        for first in range(0, KEYS, 100):
            pipeline(client, (("HSET", key, "field", VALUE) for key in range(first, first + 100)))


class OneNode(ClusterTest):
    def test_reads_of_one_partition_share_their_round_trips_to_the_threads(self) -> None:
        with Cluster(regions="eu", nodes=1, partitions=4) as cluster, contextlib.ExitStack() as stack:
            fill(cluster)
            evict(cluster)
            pid = cluster.processes()["eu-1"]["pid"]
            clients = [stack.enter_context(connect(cluster)) for _ in range(READS)]
            begin_prefetching(clients[0], [pid])
            before = wake_ups(pid)
            os.kill(pid, signal.SIGSTOP)  # The node finds all reads at once.
            try:
                for key, client in enumerate(clients):
                    client.send("HGET", key, "field")
            finally:
                os.kill(pid, signal.SIGCONT)
            self.assertEqual([client.read() for client in clients], [VALUE] * READS)
            self.assertLessEqual(wake_ups(pid) - before, READS // 2)

            fetched = cluster.status("eu-1")["prefetches"]
            reads = (("HLEN", key) for key in range(READS, 2 * READS))  # These travel as one request.
            self.assertEqual(pipeline(clients[0], reads), [1] * READS)
            self.assertGreater(cluster.status("eu-1")["prefetches"] - fetched, READS // 2)


class Polls(ClusterTest):
    def test_a_poll_fetches_the_keys_that_it_registers(self) -> None:
        with Cluster(regions="eu", nodes=1, partitions=4) as cluster, connect(cluster) as client:
            fill(cluster)
            evict(cluster)
            begin_prefetching(client, [cluster.processes()["eu-1"]["pid"]])
            insist(client, "HLEN", 0)  # A script whose first key is in memory fetches no keys itself.
            insist(client, "CLIENT", "TRACKING", "ON")
            fetched = cluster.status("eu-1")["prefetches"]
            insist(client, "EVAL_RO", "return 1", READS, *range(READS))
            self.assertGreater(cluster.status("eu-1")["prefetches"] - fetched, READS // 2)


class Followers(ClusterTest):
    def test_a_follower_fetches_the_keys_of_writes(self) -> None:
        with Cluster(regions="eu", nodes=3, partitions=4) as cluster:
            fill(cluster)
            evict(cluster)
            processes = cluster.processes()
            pids = [processes[node]["pid"] for node in cluster.names()]
            with connect(cluster) as client:
                begin_prefetching(client, pids)
                for key in range(KEYS // 2, KEYS):
                    insist(client, "HSET", key, "other", 1)
                    if sum(wake_ups(pid) > 0 for pid in pids) > 1:
                        return
                    time.sleep(0.005)
            self.fail("only the coordinator has fetched keys")

    def test_no_replica_reads_the_large_value_that_a_set_replaces(self) -> None:
        keys, value_bytes = 600, 10_000
        with Cluster(regions="eu", nodes=3, partitions=4) as cluster, Client(cluster.port("eu-1")) as client:
            def write_all(value: bytes) -> None:
                for key in range(keys):
                    insist(client, "SET", key, value, *(("EX", 3600) if key % 2 else ()))
                    time.sleep(0.003)  # Prefetching can begin meanwhile.
            write_all(b"a" * value_bytes)
            evict(cluster)
            processes = cluster.processes()
            pids = [processes[node]["pid"] for node in cluster.names()]
            before = sum(map(bytes_read_for_requests, pids))
            write_all(b"b" * value_bytes)
            read = (sum(map(bytes_read_for_requests, pids)) - before) // keys
            print("bytes read for each SET:", read)
            self.assertLess(read, value_bytes // 3)
            self.assertEqual(pipeline(client, (("GET", key) for key in range(keys))), [b"b" * value_bytes] * keys)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures the rates of a whole database, and the longest waits of its clients during a backup, a sync and a repair.

    tests/bench/whole_database.py [--build build] [--megabytes 2000] [--nodes 3] [--changed-percent 20] [--hash]

Two regions hold the data in database 1. One client of us alternates GET and SET through each node that stays up.

backup  `atoll backup` reads the database in us.
sync    The link is cut, eu overwrites more than its log holds, and the link heals.
repair  The database's coordinator in us loses its disk, and fetches everything again. This includes a failover.

The cluster needs about four times the data for each node, in TMPDIR. --hash measures one partition without slots."""

import argparse
import json
import os
import random
import subprocess
import sys
import threading
import time
from typing import Any, Callable, List

from optimized import optimized_build

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
import ports  # noqa: E402
from cluster import Cluster, wait_until  # noqa: E402
from resp_client import Client, Error  # noqa: E402

BATCH = 500
LOG_BYTES = 16 << 20


class Bench:
    def __init__(self, cluster: Cluster, options: argparse.Namespace) -> None:
        self.cluster, self.options = cluster, options
        self.keys = options.megabytes * 1_000_000 // options.value_bytes

    def connect(self, node: str) -> Client:
        client = Client(self.cluster.port(node))
        wait_until("database 1 can be selected", lambda: not isinstance(client.call("SELECT", 1), Error))
        return client

    def write(self, keys: int, keeps_pace: bool) -> None:
        """With `keeps_pace`, the writes wait for us, because the short log would otherwise make it sync."""
        with self.connect("eu-1") as client, self.connect("us-1") as far:
            for first in range(0, keys, BATCH):
                names = ["key:%012d" % n for n in range(first, min(keys, first + BATCH))]
                commands = b"".join(client.encode("SET", name, os.urandom(self.options.value_bytes)) for name in names)

                def is_written() -> bool:
                    client.raw(commands)
                    return not any([isinstance(client.read(), Error) for _ in names])

                self.until(is_written, 0.1)
                if keeps_pace and first >= 8 * BATCH:
                    self.until(lambda: far.call("EXISTS", "key:%012d" % (first - 8 * BATCH)) == 1, 0.005)

    def until(self, holds: Callable[[], bool], pause: float = 1) -> None:
        end = time.monotonic() + self.options.timeout
        while not holds():
            if time.monotonic() > end:
                raise TimeoutError("a phase takes longer than --timeout")
            time.sleep(pause)

    def mark(self) -> str:
        name = "mark:%d" % time.monotonic_ns()
        with self.connect("eu-1") as client:
            self.until(lambda: not isinstance(client.call("SET", name, 1), Error))
        return name

    def await_everywhere(self, mark: str) -> None:
        """Waits until us shows the key, and its backlogs say that no replica is behind."""
        with self.connect("us-1") as client:
            self.until(lambda: client.call("EXISTS", mark) == 1)
        self.until(self.is_level)

    def statuses(self, region: str) -> List[Any]:
        found = self.cluster.statuses(*self.cluster.names(region))
        return [found[node] for node in self.cluster.names(region)]

    def is_level(self) -> bool:
        nodes = self.statuses("us")
        return all(node.get("ready") and node["outbox_entries"] < 200 for node in nodes) and self.leads() == self.usual

    def leads(self) -> List[int]:
        return [node.get("epochs_held", 0) for node in self.statuses("us")]

    def print_rates(self) -> None:
        for depth in 1, 16:
            words = ["-p", self.cluster.port("us-1"), "--dbnum", 1, "-t", "set,get", "-r", self.keys, "-P", depth,
                     "-d", self.options.value_bytes, "-n", self.options.requests, "--csv"]
            said = subprocess.run(["redis-benchmark", *map(str, words)], capture_output=True, text=True, check=True)
            for name, rate, *_ in (json.loads("[" + line + "]") for line in said.stdout.splitlines()[1:]):
                print("%s, 50 clients, pipelines of %2d: %7.0f a second" % (name, depth, float(rate)), flush=True)

    def observe(self, phase: str, action: Callable[[], object], without: str = "") -> None:
        ending = threading.Event()
        waits: List[float] = []
        errors: List[Error] = []

        def ask(node: str) -> None:
            with self.connect(node) as client:
                while not ending.wait(0.02):
                    for words in ("GET", "key:%012d" % random.randrange(self.keys)), ("SET", node, 1):
                        asked = time.monotonic()
                        reply = client.call(*words)
                        waits.append(1000 * (time.monotonic() - asked))
                        errors.extend([reply] if isinstance(reply, Error) else [])

        threads = [threading.Thread(target=ask, args=[node]) for node in self.cluster.names("us") if node != without]
        began = time.monotonic()
        for thread in threads:
            thread.start()
        try:
            action()
        finally:
            ending.set()
            for thread in threads:
                thread.join()
            waits.sort()
            print("%-6s %6.1f s, %6d requests, %4d failed, p50 %6.1f ms, p99 %6.1f ms, longest %6.0f ms" % (
                phase, time.monotonic() - began, len(waits), len(errors), waits[len(waits) // 2],
                waits[len(waits) * 99 // 100], waits[-1]), *errors[:1], flush=True)

    def sync(self) -> None:
        def heal() -> None:
            self.cluster.heal()
            self.await_everywhere(mark)

        def offers() -> int:
            return sum(node["regions"]["us"]["exchanges"] for node in self.statuses("eu"))

        self.cluster.cut("eu", "us")
        mark, before = self.mark(), offers()
        changed = self.keys * self.options.changed_percent // 100
        self.write(max(changed, 4 * LOG_BYTES // self.options.value_bytes), False)
        time.sleep(3)
        self.observe("sync", heal)
        if offers() == before:
            print("the log still had the updates, so that was no sync: raise --changed-percent")

    def repair(self) -> None:
        node = self.cluster.names("us")[self.usual.index(1)]

        def replace_disk() -> None:
            self.cluster.kill(node)
            self.cluster.wipe(node)
            self.cluster.dev("start", node, check=False)
            self.until(self.is_level)

        self.observe("repair", replace_disk, without=node)

    def run(self) -> None:
        time.sleep(5)  # The preferred replica takes over.
        self.usual, began = self.leads(), time.monotonic()
        self.write(self.keys, True)
        self.await_everywhere(self.mark())
        print("loaded %d keys into both regions in %.0f s" % (self.keys, time.monotonic() - began), flush=True)
        backup = ["backup", "-t", self.cluster.topology, "--region", "us", "--to", self.cluster.root + "/backups"]
        self.observe("idle", lambda: time.sleep(3))
        if "backup" in self.options.phases:
            self.observe("backup", lambda: self.cluster.run(*backup, timeout=self.options.timeout))
        if "sync" in self.options.phases:
            self.sync()
        if "repair" in self.options.phases and self.options.nodes > 1:
            self.repair()
        if "rates" in self.options.phases:
            self.print_rates()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--megabytes", type=int, default=2000)
    parser.add_argument("--value-bytes", type=int, default=1000)
    parser.add_argument("--nodes", type=int, default=3, help="in each region")
    parser.add_argument("--changed-percent", type=int, default=20, help="at least 64 MiB are written")
    parser.add_argument("--requests", type=int, default=100_000, help="for each rate")
    parser.add_argument("--phases", default="backup,sync,repair,rates")
    parser.add_argument("--timeout", type=int, default=1800, help="seconds for each phase")
    parser.add_argument("--hash", action="store_true")
    parser.add_argument("--base-port", type=int, default=22000)
    options = parser.parse_args()
    ports.BASES[:] = [options.base_port]
    with Cluster("eu,us", options.nodes, program=os.path.abspath(os.path.join(options.build, "atoll")), partitions=1,
                 placement="hash" if options.hash else None, outbox_bytes_max=LOG_BYTES) as cluster:
        Bench(cluster, options).run()


if __name__ == "__main__":
    main()

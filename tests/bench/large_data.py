#!/usr/bin/env python3
"""Measures the repairs of a region whose data is ten times the memory of its nodes, under steady reads and writes.

    sudo unshare --net tests/bench/large_data.py [--build build] [--gigabytes 12]

Three nodes hold values of 100 bytes to 10 KB. The benchmark completes a scrub, replaces a disk, adds and removes a
node, takes a backup and adds a region. It does so at a tenth of the size, and then at the full size. It fails if a step
does not end, if ten times the data costs over twelve times the time or twice the memory, or if a step makes the p99
latency of cached keys more than three times that of the idle cluster.

The bytes sent are those of the loopback interface, less the clients' share, so the benchmark needs a network namespace
of its own. Bytes between regions count twice, because a relay passes them on. The disk needs four times the size."""

from __future__ import annotations

import argparse
import contextlib
import multiprocessing
import os
import random
import socket
import subprocess
import sys
import time
from typing import Any, Callable, Iterator, NamedTuple

from large_data_nodes import Watcher, evict, loopback_bytes
from optimized import optimized_build
from paced_load import Request, percentile, run_paced
from servers import Client, say

from cluster import Cluster  # The module servers has added their folder to the path.

VALUE_SIZES = [round(100 * 100 ** (step / 15)) for step in range(16)]
NOISE = random.Random(1).randbytes(1 << 20)
WARM_KEYS, WRITES_AT_ONCE, REQUESTS_A_SECOND, WRITE_EVERY = 256, 256, 500, 5
# A node needs some memory whatever its size, so small runs get more than a tenth.
MEMTABLE_BYTES, MEMORY_MEGABYTES_MIN = 8 << 20, 192
TIME_RATIO_MAX, MEMORY_RATIO_MAX, LATENCY_RATIO_MAX = 12, 2, 3
IDLE = "idle"


class Result(NamedTuple):
    has_ended: bool
    seconds: float
    read_megabytes: float
    sent_megabytes: float
    memory_megabytes: float
    p99_ms: float
    failed_seconds: int  # A request has failed in this many seconds of the load.


def write_of(number: int, version: int = 0) -> bytes:
    size, start = VALUE_SIZES[number % len(VALUE_SIZES)], (number * 7919 + version) % (len(NOISE) // 2)
    return Client.encode("SET", f"key:{number:012}", NOISE[start:start + size])


def fill(port: int, keys: int) -> None:
    with Client(port) as client:
        for first in range(0, keys, WRITES_AT_ONCE):
            pending = list(range(first, min(keys, first + WRITES_AT_ONCE)))
            for _ in range(100):
                client.raw(b"".join(map(write_of, pending)))
                pending = [number for number in pending if client.read() != "OK"]
                if not pending:
                    break
            else:
                raise SystemExit("a SET has failed a hundred times")
            if first // WRITES_AT_ONCE % 1000 == 999:
                say(f"{first / keys:.0%} of the keys are written")


def warm_up(cluster: Cluster) -> None:
    for node in cluster.names():
        with Client(cluster.port(node)) as client:
            client.raw(b"".join(Client.encode("GET", f"key:{number:012}") for number in range(WARM_KEYS)))
            for _ in range(WARM_KEYS):
                client.read()


def run_load(port: int, keys: int, ends: Any, results: Any) -> None:
    draw = random.Random()

    def next_request(number: int) -> Request:
        if number % WRITE_EVERY == 0:
            return "write", write_of(draw.randrange(keys), number)
        return "read", Client.encode("GET", f"key:{draw.randrange(WARM_KEYS):012}")
    latencies: list[float] = []
    failed_seconds = 0
    while not ends.is_set():
        try:
            latencies += run_paced(port, REQUESTS_A_SECOND, 1, next_request)["read"]
        except (SystemExit, OSError):
            failed_seconds += 1
            ends.wait(1)
    results.put((percentile(sorted(latencies), 0.99) if latencies else float("inf"), failed_seconds))


class Steps:
    """Each step returns whether it has ended within the limit. The clients use the node eu-1 throughout."""

    def __init__(self, cluster: Cluster, keys: int, limit_seconds: float) -> None:
        self.cluster, self.keys, self.limit_seconds = cluster, keys, limit_seconds

    def all(self) -> dict[str, Callable[[], bool]]:
        return {"scrub": self.scrub,
                IDLE: self.rest,
                "replace a disk": self.replace_disk,
                "add a node": lambda: self.succeeds("node", "in", "eu-4"),
                "remove a node": lambda: self.succeeds("node", "out", "eu-4"),
                "backup": lambda: self.succeeds("backup", "--to", os.path.join(self.cluster.root, "backups")),
                "add a region": self.add_region}

    def succeeds(self, *words: str) -> bool:
        place = ("--dir", self.cluster.dir) if words[0] == "dev" else ("-t", self.cluster.topology)
        try:
            return self.cluster.run(*words, *place, check=False, timeout=self.limit_seconds).returncode == 0
        except subprocess.TimeoutExpired:
            return False

    def reaches(self, node: str, holds: Callable[[dict[str, float]], bool]) -> bool:
        until = time.monotonic() + self.limit_seconds
        while time.monotonic() < until:
            with contextlib.suppress(OSError):
                if holds(self.cluster.metrics(node)):
                    return True
            time.sleep(0.5)
        return False

    def rest(self) -> bool:
        time.sleep(10)
        return True

    def lose_disk(self) -> None:
        """The failover is no part of the repair, so it precedes the measurement."""
        self.cluster.kill("eu-2")
        self.cluster.wipe("eu-2")
        time.sleep(3)

    def replace_disk(self) -> bool:
        self.succeeds("dev", "start", "eu-2")
        return self.reaches("eu-2", lambda metrics: metrics["atoll_ready"] == 1)

    def scrub(self) -> bool:
        """Every node checks all its rows after its start. The cluster is idle only when all have finished."""
        return all(self.reaches(node, lambda metrics: metrics["atoll_rows_checked_total"] >= self.keys)
                   for node in ("eu-1", "eu-2", "eu-3"))

    def add_region(self) -> bool:
        self.cluster.regions.append("us")
        self.succeeds("dev", "add", "us")
        return self.reaches("us-1", lambda metrics: metrics["atoll_ready"] == 1)


def measure_step(step: Callable[[], bool], steps: Steps, watcher: Watcher) -> Result:
    context = multiprocessing.get_context("spawn")
    ends, results = context.Event(), context.SimpleQueue()
    load = context.Process(target=run_load, args=(steps.cluster.port("eu-1"), steps.keys, ends, results))
    load.start()
    watcher.peak_bytes = 0
    began, read, sent = time.monotonic(), watcher.read_bytes(), loopback_bytes()
    try:
        has_ended = step()
        totals = time.monotonic() - began, (watcher.read_bytes() - read) / 1e6, (loopback_bytes() - sent) / 1e6
    finally:
        ends.set()
        load.join()
    p99_ms, failed_seconds = results.get()
    return Result(has_ended, *totals, watcher.peak_bytes / 1e6, p99_ms, failed_seconds)


def measure(build: str, gigabytes: float, limit_seconds: float) -> dict[str, Result]:
    """Stops after a step that does not end, because that step would disturb the later steps."""
    node_bytes = gigabytes * 1e9 / 3
    keys = int(node_bytes * len(VALUE_SIZES) / sum(VALUE_SIZES))
    memory_megabytes = max(MEMORY_MEGABYTES_MIN, int(node_bytes / 10) >> 20)
    say(f"{gigabytes:g} GB: {keys:,} keys, and {memory_megabytes} MiB of memory for each node")
    results: dict[str, Result] = {}
    with Cluster("eu", 4, program=os.path.join(build, "atoll"), memtable_bytes=MEMTABLE_BYTES) as cluster:
        cluster.run("node", "out", "eu-4", "-t", cluster.topology)
        fill(cluster.port("eu-1"), keys)
        cluster.dev("down")
        evict(cluster.dir)
        with Watcher(cluster.dir, memory_megabytes) as watcher:
            cluster.dev("up")
            steps = Steps(cluster, keys, limit_seconds)
            warm_up(cluster)
            for name, step in steps.all().items():
                if step == steps.replace_disk:
                    steps.lose_disk()
                result = results[name] = measure_step(step, steps, watcher)
                say(f"{name}: {result.seconds:.0f} s, with a p99 latency of {result.p99_ms:.1f} ms")
                if not result.has_ended and IDLE in results:
                    break
    for name, result in results.items():
        of_clients = 0 if name == IDLE else results[IDLE].sent_megabytes * result.seconds / results[IDLE].seconds
        sent_megabytes = max(0, result.sent_megabytes - of_clients)
        print(row_of(gigabytes, name, result._replace(sent_megabytes=sent_megabytes)), flush=True)
    return results


def row_of(gigabytes: float, name: str, result: Result) -> str:
    return "| {:g} | {} | {}{:.0f} | {:.0f} | {:.0f} | {:.0f} | {:.1f} | {} |".format(
        gigabytes, name, "" if result.has_ended else "over ", *result[1:])


def faults_of_size(gigabytes: float, results: dict[str, Result]) -> Iterator[str]:
    for name, result in results.items():
        if not result.has_ended:
            yield f"{name} has not ended at {gigabytes:g} GB"
        if (ratio := result.p99_ms / results[IDLE].p99_ms) > LATENCY_RATIO_MAX:
            yield f"{name} makes the p99 latency {ratio:.1f} times as high at {gigabytes:g} GB"


def faults_of_growth(small: dict[str, Result], large: dict[str, Result]) -> Iterator[str]:
    for name in (name for name in large if name in small):
        if (ratio := large[name].seconds / small[name].seconds) > TIME_RATIO_MAX:
            yield f"{name} takes {ratio:.1f} times as long with ten times the data"
        if (ratio := large[name].memory_megabytes / small[name].memory_megabytes) > MEMORY_RATIO_MAX:
            yield f"{name} needs {ratio:.1f} times the memory with ten times the data"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--gigabytes", type=float, default=12, help="the full size, over all three replicas")
    parser.add_argument("--small-only", action="store_true", help="stop after the run at a tenth of the size")
    parser.add_argument("--limit-seconds", type=float, default=1800, help="the longest time for one step")
    options = parser.parse_args()
    if os.geteuid() != 0 or [name for _, name in socket.if_nameindex() if name.startswith(("e", "w"))]:
        parser.error("this benchmark needs root and a network namespace of its own; run it with `sudo unshare --net`")
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    print("| GB | step | seconds | MB read | MB sent | MB of memory | p99 in ms | seconds with errors |")
    print("| --- " * 8 + "|", flush=True)
    small = measure(options.build, options.gigabytes / 10, options.limit_seconds)
    faults = list(faults_of_size(options.gigabytes / 10, small))
    if not options.small_only:
        large = measure(options.build, options.gigabytes, options.limit_seconds)
        faults += [*faults_of_size(options.gigabytes, large), *faults_of_growth(small, large)]
    print("\n".join("FAILED: " + fault for fault in faults) or "Every step meets its targets.")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())

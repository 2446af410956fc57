#!/usr/bin/env python3
"""Measures what a repair costs beyond the data that it has to move.

    tests/bench/repair_costs.py [--build build] [--scale 1] [copies] [outage] [entries]

copies:  A disk replacement, a node's removal and a new region each move 2 GB beside steady writes, with a backlog
         limit of 32 MiB. Each may fetch 1.2 times the data and the writes.
outage:  A node misses 2 GB of writes under the default settings. It must catch up from its peers' logs, so syncs may
         bring at most 5 % of the data.
entries: A region is away for 30 million writes. The backlog's index may take 250 MB on each node, and a failover 2 s.

The benchmark needs 30 GB of disk space, on a file system of at least 100 GB."""

from __future__ import annotations

import argparse
import contextlib
import os
import signal
import subprocess
import sys
import time
from typing import Callable, Iterator

from large_data_nodes import field_of
from optimized import optimized_build
from servers import Client, say

from cluster import Cluster, insist  # The module servers has added their folder to the path.

VALUE_BYTES, WRITES_A_SECOND, HOT_KEYS = 10_000, 1000, 1000
SMALL_KEYS = 50_000  # Concurrent writes of one key would share an entry of the backlog.
COPIES_MAX, SYNCED_SHARE_MAX, INDEX_MEGABYTES_MAX, FAILOVER_SECONDS_MAX = 1.2, 0.05, 250, 2
STEP_SECONDS_MAX = 3600


def write_command(cluster: Cluster, keys: int, value_bytes: int, *options: str) -> list[str]:
    return [cluster.program, "bench", "-t", cluster.topology, "--region", "eu", "--mix", "set=1", "--warm-up", "0",
            "--deadline", "60000", "--keys", str(keys), "--value-size", str(value_bytes), *options]


def write(cluster: Cluster, keys: int, value_bytes: int, *options: str) -> None:
    subprocess.run(write_command(cluster, keys, value_bytes, *options), check=True, stdout=subprocess.DEVNULL)


def fill(cluster: Cluster, data_bytes: float) -> None:
    write(cluster, int(data_bytes / VALUE_BYTES), VALUE_BYTES, "--fill", "--requests", "1")


@contextlib.contextmanager
def writing(cluster: Cluster) -> Iterator[None]:
    command = write_command(cluster, HOT_KEYS, VALUE_BYTES, "--rate", str(WRITES_A_SECOND), "--seconds", "100000")
    with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as writer:
        try:
            yield
        finally:
            writer.kill()


def await_metric(cluster: Cluster, node: str, name: str, value: float) -> None:
    until = time.monotonic() + STEP_SECONDS_MAX
    while time.monotonic() < until:
        with contextlib.suppress(OSError):
            if cluster.metrics(node)[name] == value:
                return
        time.sleep(0.5)
    raise SystemExit(f"{name} of {node} has not become {value:g}")


def fetched_during(cluster: Cluster, step: Callable[[], object]) -> float:
    """Returns the bytes that the syncs of all nodes have fetched. Nodes that start during the step count from 0."""
    def counters() -> dict[str, float]:
        found = {}
        for node in cluster.names():
            with contextlib.suppress(OSError):
                found[node] = cluster.metrics(node)["atoll_repair_fetched_bytes_total"]
        return found

    before = counters()
    step()
    return sum(count - before.get(node, 0) for node, count in counters().items())


def measure_copies(program: str, scale: float) -> Iterator[str]:
    data_bytes = 2e9 * scale
    with Cluster("eu", 4, program=program, outbox_bytes_max=32 << 20) as cluster:
        def run(*words: str) -> None:
            cluster.run(*words, check=words[0] != "dev", timeout=STEP_SECONDS_MAX)

        def replace_disk() -> None:
            run("dev", "start", "eu-2", "--dir", cluster.dir)
            await_metric(cluster, "eu-2", "atoll_ready", 1)

        def add_region() -> None:
            cluster.regions.append("us")
            run("dev", "add", "us", "--dir", cluster.dir)
            for node in cluster.names("us"):
                await_metric(cluster, node, "atoll_ready", 1)
            for node in cluster.names("us"):
                await_metric(cluster, node, "atoll_repair_partitions", 0)

        fill(cluster, data_bytes)
        # Four nodes hold three copies, so the departing node has about three quarters of the data. A new region needs
        # three copies.
        share = cluster.status("eu-4")["partitions"] / 256
        steps = [("remove a node", lambda: run("node", "out", "eu-4", "-t", cluster.topology), share),
                 ("replace a disk", replace_disk, 1), ("add a region", add_region, 3)]
        for name, step, part in steps:
            if step is replace_disk:
                cluster.kill("eu-2")
                cluster.wipe("eu-2")
            with writing(cluster):
                began = time.monotonic()
                fetched = fetched_during(cluster, step)
                seconds = time.monotonic() - began
            written = seconds * WRITES_A_SECOND * VALUE_BYTES
            print(f"{name}: {fetched / 1e6:.0f} MB fetched in {seconds:.0f} s, for {part * data_bytes / 1e6:.0f} MB of "
                  f"data beside {written / 1e6:.0f} MB of writes", flush=True)
            if fetched > COPIES_MAX * part * (data_bytes + written):
                yield f"{name} has fetched too much"


def measure_outage(program: str, scale: float) -> Iterator[str]:
    data_bytes = 2e9 * scale
    with Cluster("eu", 3, program=program) as cluster:
        def catch_up() -> None:
            cluster.start("eu-3")
            for node in ("eu-1", "eu-2"):
                await_metric(cluster, node, "atoll_outbox_entries", 0)

        cluster.kill("eu-3")
        fill(cluster, data_bytes)
        began = time.monotonic()
        fetched = fetched_during(cluster, catch_up)
        print(f"outage: {data_bytes / 1e6:.0f} MB of writes have arrived in {time.monotonic() - began:.0f} s, and "
              f"syncs have brought {fetched / 1e6:.0f} MB", flush=True)
        cluster.run("digest", "-t", cluster.topology)
        if fetched > SYNCED_SHARE_MAX * data_bytes:
            yield "the returning node has needed syncs"


def seconds_until_all_write(port: int) -> float:
    """A thousand keys reach the partitions of all coordinators."""
    began = time.monotonic()
    with Client(port) as client:
        for number in range(1000):
            insist(client, "SET", f"probe:{number}", "value")
    return time.monotonic() - began


def measure_entries(program: str, scale: float) -> Iterator[str]:
    writes = int(30e6 * scale)
    with Cluster("eu,us", 3, program=program) as cluster:
        def memory_megabytes() -> float:
            pid = cluster.processes()["eu-1"]["pid"]
            return field_of(f"/proc/{pid}/status", "RssAnon") / 1e3

        load = ("--in-flight", "1000", "--requests")
        write(cluster, SMALL_KEYS, 10, *load, str(writes // 15))  # The buffers reach their size.
        cluster.kill("us")
        before = memory_megabytes()
        entries = 0
        for _ in range(3):  # The first round leaves somewhat fewer entries than it has requests.
            if entries < writes:
                write(cluster, SMALL_KEYS, 10, *load, str(2 * (writes - entries) if entries else writes))
                entries = int(cluster.metrics("eu-1")["atoll_outbox_entries"])
        index_megabytes = memory_megabytes() - before
        undisturbed = seconds_until_all_write(cluster.port("eu-1"))
        os.kill(cluster.processes()["eu-2"]["pid"], signal.SIGKILL)
        failover = seconds_until_all_write(cluster.port("eu-1")) - undisturbed
        print(f"entries: {entries:,.0f} entries take {index_megabytes:.0f} MB, and a failover {failover:.1f} s")
        if entries < writes:
            yield "the backlog has dropped entries; use a larger disk, or more memory"
        if index_megabytes > INDEX_MEGABYTES_MAX:
            yield "the index needs too much memory"
        if failover > FAILOVER_SECONDS_MAX:
            yield "the failover takes too long"


def main() -> int:
    parts = {"copies": measure_copies, "outage": measure_outage, "entries": measure_entries}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--scale", type=float, default=1, help="the factor for all sizes")
    parser.add_argument("parts", nargs="*", help="the parts to run (default: all)")
    options = parser.parse_args()
    if unknown := set(options.parts) - set(parts):
        parser.error(f"there is no part {min(unknown)}; choose from {', '.join(parts)}")
    faults = []
    for name in options.parts or parts:
        say(f"measuring: {name}")
        faults += list(parts[name](os.path.join(options.build, "atoll"), options.scale))
    print("\n".join("FAILED: " + fault for fault in faults) or "Every part meets its targets.")
    return 1 if faults else 0


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Offers one node of a region four times the region's capacity, with small writes, 150 KB writes and 8 MB reads in
turn. Fails unless the region keeps 80 % of its best throughput, answers the excess only with BUSY, holds no election,
and serves half of its capacity promptly two seconds later. The best throughput is that of the better of two moderate
loads. The clients have a fixed number of connections, and drop the requests for which no connection is free.

    tests/bench/overload.py --build build"""

from __future__ import annotations

import argparse
import json
import os
import resource
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Dict, NamedTuple

from servers import Client, say

from cluster import Cluster, insist, wait_until  # The module servers has added its folder to the path.

FACTOR, SHARE_MIN, RECOVERY_SECONDS, PROMPT_SECONDS, CONNECTIONS_MAX = 4, 0.8, 2, 0.25, 9000
ONSET_SECONDS = 5  # A node begins to refuse requests within this time.
Outcomes = Dict[str, Dict[str, float]]


class Workload(NamedTuple):
    title: str
    value_bytes: int
    keys: int
    batch: int
    connections: int  # The moderate loads use so many connections, and four times as many.
    reads: bool = False


WORKLOADS = {
    "small": Workload("Writes of 100 bytes", 100, 50_000, 32, 16),
    "large": Workload("Writes of 150 KB", 150_000, 500, 1, 8),
    "reads": Workload("Reads of 8 MB", 8_000_000, 8, 1, 2, reads=True),
}


class Bench:
    def __init__(self, cluster: Cluster, build: str, work: Workload) -> None:
        self.cluster, self.work, self.port = cluster, work, cluster.port("eu-1")
        self.generator = os.path.join(build, "tests", "bench", "overload_load")
        self.prefix = f"{work.value_bytes}:"
        with Client(self.port) as client:
            insist(client, "SET", "probe0", "small")
            for number in range(work.keys if work.reads else 0):
                insist(client, "SET", f"{self.prefix}{number}", os.urandom(work.value_bytes))

    def generate(self, **options: object) -> Outcomes:
        words = [f"--{name.replace('_', '-')}={value}" for name, value in options.items()]
        text = subprocess.check_output([self.generator, f"--port={self.port}", *words], text=True)
        say(f"{' '.join(words)}: {text.strip()}")
        return {"done": {"count": 0, "median_s": float("inf")}, **json.loads(text)}

    def offer(self, **options: object) -> Outcomes:
        work = self.work
        return self.generate(prefix=self.prefix, keys=work.keys, batch=work.batch,
                             value_bytes=0 if work.reads else work.value_bytes, **options)

    def elections(self) -> int:
        return sum(self.cluster.status(node)["elections"] for node in self.cluster.names())

    def run(self, seconds: float) -> list[str]:
        """Prints a row of the table, and returns the faults."""
        work, elections = self.work, self.elections()
        best = max(self.offer(connections=work.connections * times, warm_seconds=1, seconds=seconds)["done"]["count"]
                   for times in (1, 4)) / seconds
        pool = min(CONNECTIONS_MAX, max(200, round(FACTOR * best * 1.2 / work.batch)))
        period = {"warm_seconds": ONSET_SECONDS, "seconds": 1.5 * seconds}
        with ThreadPoolExecutor() as threads:
            probe = threads.submit(self.generate, prefix="probe", keys=1, rate=20, **period)
            excess = self.offer(connections=pool, rate=FACTOR * best, **period)
            time.sleep(RECOVERY_SECONDS)
        after = self.offer(connections=4 * work.connections, rate=best / 2, seconds=1.5)
        done, busy = (excess.get(name, {"count": 0})["count"] / period["seconds"] for name in ("done", "BUSY"))
        elections = self.elections() - elections
        waits = [f"{one['done']['median_s'] * 1000:,.0f} ms" for one in (probe.result(), after)]
        print(f"| {work.title} | {best:,.0f}/s | {done / best:.0%} | {busy / best:.0%} | {elections} | "
              f"{' | '.join(waits)} |", flush=True)
        faults = {
            "the throughput has collapsed": done < SHARE_MIN * best,
            "the excess was not answered with BUSY alone": set(excess) != {"done", "unsent", "BUSY"},
            "the region has held an election": elections > 0,
            "small reads wait behind large replies": work.reads and probe.result()["done"]["median_s"] > PROMPT_SECONDS,
            "the region has not recovered": len(after) > 2 or after["done"]["median_s"] > PROMPT_SECONDS,
            "the status hides the overload": "eu-1 is overloaded" not in self.cluster.atoll("status"),
        }
        return [f"{work.title}: {fault}" for fault, is_so in faults.items() if is_so]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build")
    parser.add_argument("--seconds", type=float, default=5, help="the duration of each moderate load")
    parser.add_argument("--loads", nargs="+", choices=WORKLOADS, default=list(WORKLOADS))
    options = parser.parse_args()
    _, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))
    print("| Load | Best throughput | Delivered | Refused | Elections | Median of a small read meanwhile | "
          "Median afterwards |\n" + "| --- " * 7 + "|")
    with Cluster(regions="eu", program=os.path.join(options.build, "atoll")) as cluster:
        wait_until("every node coordinates", lambda: all(cluster.status(n)["epochs_held"] for n in cluster.names()))
        time.sleep(6)  # The last partitions reach their preferred nodes.
        faults = [fault for name in options.loads
                  for fault in Bench(cluster, options.build, WORKLOADS[name]).run(options.seconds)]
    if faults:
        raise SystemExit("\n".join(faults))


if __name__ == "__main__":
    main()

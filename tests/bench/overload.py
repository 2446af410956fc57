#!/usr/bin/env python3
"""Offers one node of a region four times the region's capacity, with small writes, 150 KB writes and 8 MB reads in
turn. Fails unless that load reaches the node, and the region keeps 80 % of its best throughput, answers the excess only
with BUSY in time, holds no election, and serves half of its capacity promptly five seconds later. The best throughput
is that of the better of two moderate loads.

The clients share the processors with the nodes, and cannot send four times as many writes as those processors can
handle. During writes, `tc` therefore limits the links between the nodes, in a network namespace of the benchmark's own.
With --fast-links, all connections together may hold so little work that the node can serve it in time without BUSY.

    tests/bench/overload.py --build build"""

from __future__ import annotations

import argparse
import json
import os
import resource
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Dict, NamedTuple

from optimized import optimized_build
from servers import Client, say

from cluster import Cluster, insist, wait_until  # The module servers has added its folder to the path.

FACTOR, SHARE_MIN, RECOVERY_SECONDS, PROMPT_SECONDS, CONNECTIONS_MAX = 4, 0.8, 5, 0.25, 9000
REFUSAL_SECONDS_MAX = 6  # In a pipeline, a refusal also waits for the replies to the earlier commands.
REFUSAL_MEDIAN_SECONDS_MAX, TIMEOUT_SECONDS = 4.5, 5
# Each offered request occupies its connection until it is answered, which can take almost the whole timeout.
BACKLOG_SECONDS = FACTOR * TIMEOUT_SECONDS
ONSET_SECONDS = 7  # A node begins to refuse requests within this time.
Outcomes = Dict[str, Dict[str, float]]
NEVER = {"count": 0, "median_s": float("inf"), "longest_s": float("inf")}


class Workload(NamedTuple):
    title: str
    value_bytes: int
    keys: int
    batch: int
    connections: int  # The moderate loads use so many connections, and four times as many.
    link_mbit: int  # All links between the nodes share this rate. 0 sets no limit.
    reads: bool = False


WORKLOADS = {
    "small": Workload("Writes of 100 bytes", 100, 50_000, 4, 32, 8),
    "large": Workload("Writes of 150 KB", 150_000, 500, 1, 8, 200),
    "reads": Workload("Reads of 8 MB", 8_000_000, 8, 1, 2, 0, reads=True),
}


def limit_links(mbit: int, client_port: int) -> None:
    """Limits all traffic except that of `client_port`. Packets of the class 1:0 bypass the limit."""
    subprocess.run("tc qdisc del dev lo root".split(), stderr=subprocess.DEVNULL, check=False)
    rules = ["qdisc add dev lo root handle 1: htb default 1 direct_qlen 100000",
             f"class add dev lo parent 1: classid 1:1 htb rate {mbit}mbit burst 128k cburst 128k quantum 60000",
             *(f"filter add dev lo parent 1: protocol ip u32 match ip {end} {client_port} 0xffff flowid 1:0"
               for end in ("sport", "dport"))]
    for rule in rules if mbit else []:
        subprocess.run(["tc", *rule.split()], check=True)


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
        text = subprocess.check_output([self.generator, f"--port={self.port}", *words], text=True, timeout=60)
        say(f"{' '.join(words)}: {text.strip()}")
        return {"done": NEVER, **json.loads(text)}

    def offer(self, **options: object) -> Outcomes:
        work = self.work
        return self.generate(prefix=self.prefix, keys=work.keys, batch=work.batch,
                             value_bytes=0 if work.reads else work.value_bytes, **options)

    def elections(self) -> int:
        return sum(self.cluster.status(node)["elections"] for node in self.cluster.names())

    def run(self, seconds: float) -> list[str]:
        """Prints a row of the table, and returns the faults."""
        work, elections = self.work, self.elections()
        limit_links(work.link_mbit, self.port)
        best = max(self.offer(connections=work.connections * times, warm_seconds=1, seconds=seconds)["done"]["count"]
                   for times in (1, 4)) / seconds
        pool = min(CONNECTIONS_MAX, max(200, round(BACKLOG_SECONDS * best / work.batch)))
        period = {"warm_seconds": ONSET_SECONDS, "seconds": 1.5 * seconds}
        with ThreadPoolExecutor() as threads:
            probe = threads.submit(self.generate, prefix="probe", keys=1, rate=20, **period)
            excess = self.offer(connections=pool, rate=FACTOR * best, **period)
            time.sleep(RECOVERY_SECONDS)
        after = self.offer(connections=4 * work.connections, rate=best / 2, seconds=1.5)
        sent, done = (excess[name]["count"] / period["seconds"] for name in ("sent", "done"))
        refusal = excess.get("BUSY", NEVER)
        elections = self.elections() - elections
        waits = [f"{wait * 1000:,.0f} ms"
                 for wait in (refusal["median_s"], refusal["longest_s"], probe.result()["done"]["median_s"],
                              after["done"]["median_s"])]
        limit = f"{work.link_mbit} Mbit/s" if work.link_mbit else "CPU"
        print(f"| {work.title} | {limit} | {best:,.0f}/s | {sent / best:.0%} | {done / best:.0%} | {elections} | "
              f"{' | '.join(waits)} |", flush=True)
        lacks_clients = pool == CONNECTIONS_MAX and not work.link_mbit
        has_excess = not lacks_clients or len(excess) > 2 or excess["done"]["longest_s"] > TIMEOUT_SECONDS
        faults = {
            "the load has not reached the node": sent < 0.98 * FACTOR * best and not lacks_clients,
            "BUSY comes late": has_excess and (refusal["median_s"] > REFUSAL_MEDIAN_SECONDS_MAX
                                               or refusal["longest_s"] > REFUSAL_SECONDS_MAX),
            "the throughput has collapsed": done < SHARE_MIN * best,
            "the excess was not answered with BUSY alone": has_excess and set(excess) != {"done", "sent", "BUSY"},
            "the region has held an election": elections > 0,
            "small reads wait behind large replies": work.reads and probe.result()["done"]["median_s"] > PROMPT_SECONDS,
            "the region has not recovered": len(after) > 2 or after["done"]["median_s"] > PROMPT_SECONDS,
            "the status hides the overload": has_excess and "eu-1 is overloaded" not in self.cluster.atoll("status"),
        }
        return [f"{work.title}: {fault}" for fault, is_so in faults.items() if is_so]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--seconds", type=float, default=4, help="the duration of each moderate load")
    parser.add_argument("--loads", nargs="+", choices=WORKLOADS, default=list(WORKLOADS))
    parser.add_argument("--fast-links", action="store_true", help="let the processors limit the writes, too")
    options = parser.parse_args()
    if "ATOLL_OWN_NETWORK" not in os.environ:
        os.environ["ATOLL_OWN_NETWORK"] = "1"
        os.execvp("unshare", ["unshare", "--net", *["--map-root-user"] * (os.getuid() != 0), sys.executable, *sys.argv])
    subprocess.run("ip link set lo up".split(), check=True)
    loads = [WORKLOADS[name]._replace(link_mbit=0) if options.fast_links else WORKLOADS[name] for name in options.loads]
    _, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))
    print("| Load | Limit | Capacity | Offered | Delivered | Elections | Median `BUSY` | Slowest `BUSY` | "
          "Median small read | Median afterwards |\n" + "| --- " * 10 + "|")
    with Cluster(regions="eu", program=os.path.join(options.build, "atoll")) as cluster:
        wait_until("every node coordinates", lambda: all(cluster.status(n)["epochs_held"] for n in cluster.names()))
        time.sleep(6)  # The last partitions reach their preferred nodes.
        faults = [fault for work in loads for fault in Bench(cluster, options.build, work).run(options.seconds)]
    if faults:
        raise SystemExit("\n".join(faults))


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Compares what a SET and an INCR cost in a cluster of two regions whose nodes have each been restarted many times with
what they cost in a new cluster: bytes in the log, bytes on the link between the regions, and processor time of the
nodes. Every start sets 1,000 keys and increments 100 counters, and is too short for any folding. The old cluster is
measured when it has folded its starts and dropped the baselines of the folded totals. Exits with status 1 if any cost
is more than 1.25 times that of the new cluster. Needs `ss` from Debian's iproute2, and takes about 20 minutes.

    ATOLL=build/atoll tests/bench/restarts.py [--restarts 300] [--requests 50000]"""

import argparse
import glob
import json
import os
import re
import statistics
import subprocess
import sys
import time

from optimized import optimized_build

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from cluster import Cluster, wait_until  # noqa: E402
from resp_client import Client, Error  # noqa: E402

KEYS = {"SET": 1000, "INCR": 100}
BATCH, PEER_PORT_OFFSET, LIMIT, ROUNDS = 100, 2000, 1.25, 7
COSTS = ("log bytes", "link bytes", "processor microseconds")


def write(cluster: Cluster, node: str, command: str, count: int) -> None:
    """The regions share the counters. Each region sets keys of its own, so that no conflicts pile up."""
    prefix = "INCR" if command == "INCR" else node
    with Client(cluster.port(node)) as client:
        for first in range(0, count, BATCH):
            keys = [f"{prefix}:{number % KEYS[command]}" for number in range(first, first + BATCH)]
            client.raw(b"".join(Client.encode(command, key, *[os.urandom(100)] * (command == "SET")) for key in keys))
            errors = [reply for reply in [client.read() for _ in keys] if isinstance(reply, Error)]
            assert not errors, errors[0]


def write_everywhere(cluster: Cluster) -> None:
    for node in cluster.names():
        for command, keys in KEYS.items():
            write(cluster, node, command, keys)


def link_bytes(cluster: Cluster) -> int:
    ports = " or ".join(f"{end} = :{cluster.port(node) + PEER_PORT_OFFSET}"
                        for node in cluster.names() for end in ("sport", "dport"))
    sockets = subprocess.run(["ss", "-tinH", ports], capture_output=True, text=True, check=True).stdout
    return sum(map(int, re.findall(r"bytes_received:(\d+)", sockets)))


def processor_microseconds(cluster: Cluster) -> float:
    total = 0
    for process in cluster.processes().values():
        for path in glob.glob(f"/proc/{process['pid']}/task/*/schedstat"):
            with open(path, encoding="ascii") as file:
                total += int(file.read().split()[0])
    return total / 1000


def measure_round(cluster: Cluster, command: str, requests: int) -> tuple[float, float]:
    """Returns the link bytes and the processor time of one request."""
    cluster.atoll("digest", "--wait", "60")
    sent, used = link_bytes(cluster), processor_microseconds(cluster)
    write(cluster, "eu-1", command, requests)
    cluster.atoll("digest", "--wait", "60")
    return (link_bytes(cluster) - sent) / requests, (processor_microseconds(cluster) - used) / requests


def log_bytes(cluster: Cluster, command: str) -> float:
    """The log's bytes are those of the backlog during a cut."""
    wait_until("the backlog is empty", lambda: cluster.status("eu-1")["outbox_entries"] == 0)
    cluster.cut("eu", "us")
    write(cluster, "eu-1", command, KEYS["SET"])
    status = cluster.status("eu-1")
    cluster.heal()
    return float(status["outbox_bytes"] / status["outbox_entries"])


def measure(clusters: list[Cluster], command: str, requests: int) -> list[list[float]]:
    """Returns the costs in each cluster. The clusters take turns, and the median round counts."""
    rounds = [[measure_round(cluster, command, requests) for cluster in clusters] for _ in range(ROUNDS)]
    return [[log_bytes(cluster, command), *map(statistics.median, zip(*of_cluster))]
            for cluster, of_cluster in zip(clusters, zip(*rounds))]


def has_folded(cluster: Cluster) -> bool:
    write_everywhere(cluster)  # An increment folds the totals of its counter.
    return all(status["folding"]["entries_max"] <= 4 for status in cluster.statuses().values()) and all(
        len(json.loads(cluster.atoll("inspect", "--json", f"INCR:{number}"))["replicas"][0]["totals"]) <= 4
        for number in range(KEYS["INCR"]))


def age(cluster: Cluster, restarts: int) -> None:
    for done in range(restarts):
        write_everywhere(cluster)
        print(f"\rrestart {done + 1} of {restarts}", end="", file=sys.stderr)
        cluster.dev("down")
        cluster.dev("up")
    began = time.monotonic()
    wait_until("the finished starts are folded", lambda: has_folded(cluster))
    wait_until("the baselines are dropped",
               lambda: not any(status["baselines_waiting"] for status in cluster.statuses().values()))
    print(f"\nfolded {time.monotonic() - began:.0f} s after the last start", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--restarts", type=int, default=300)
    parser.add_argument("--requests", type=int, default=50_000)
    args = parser.parse_args()
    with Cluster(regions="eu,us", nodes=1) as old, Cluster(regions="eu,us", nodes=1) as new:
        age(old, args.restarts)
        write_everywhere(new)
        costs = {command: measure([new, old], command, args.requests) for command in KEYS}
    print(f"{'':<28} {'new':>8} {'old':>8}")
    worst = 0.0
    for command, (in_new, in_old) in costs.items():
        for name, before, after in zip(COSTS, in_new, in_old):
            print(f"{command:<5}{name:<23} {before:8.1f} {after:8.1f}   {after / before:.2f} times")
            worst = max(worst, after / before)
    return 1 if worst > LIMIT else 0


if __name__ == "__main__":
    optimized_build()
    sys.exit(main())

#!/usr/bin/env python3
"""Compares what a SET and an INCR cost in a cluster of two regions whose nodes have each been restarted many times with
what they cost in a new cluster: bytes in the log, bytes on the link between the regions, and processor time of the
nodes. Every start increments every counter. Exits with status 1 if any cost is more than 1.25 times that of the new
cluster. Needs `ss` from Debian's iproute2, and takes about half an hour.

    ATOLL=build/atoll tests/bench/restarts.py [--restarts 300] [--requests 100000]"""

import argparse
import glob
import os
import re
import subprocess
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from cluster import Cluster, wait_until  # noqa: E402
from resp_client import Client, Error  # noqa: E402

KEYS, BATCH, PEER_PORT_OFFSET, LIMIT = 1000, 100, 2000, 1.25
COSTS = ("log bytes", "link bytes", "processor microseconds")


def write(cluster: Cluster, node: str, command: str, count: int) -> None:
    with Client(cluster.port(node)) as client:
        for first in range(0, count, BATCH):
            keys = [f"{command}:{number % KEYS}" for number in range(first, first + BATCH)]
            client.raw(b"".join(Client.encode(command, key, *[os.urandom(100)] * (command == "SET")) for key in keys))
            errors = [reply for reply in [client.read() for _ in keys] if isinstance(reply, Error)]
            assert not errors, errors[0]


def write_everywhere(cluster: Cluster) -> None:
    for node in cluster.names():
        write(cluster, node, "INCR", KEYS)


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


def measure(cluster: Cluster, command: str, requests: int) -> list[float]:
    """The processor time is the least of three rounds. The log's bytes are those of the backlog during a cut."""
    rounds = []
    for _ in range(3):
        cluster.atoll("digest", "--wait", "60")
        sent, used = link_bytes(cluster), processor_microseconds(cluster)
        write(cluster, "eu-1", command, requests)
        cluster.atoll("digest", "--wait", "60")
        rounds.append(((link_bytes(cluster) - sent) / requests, (processor_microseconds(cluster) - used) / requests))
    wait_until("the backlog is empty", lambda: cluster.status("eu-1")["outbox_entries"] == 0)
    cluster.cut("eu", "us")
    write(cluster, "eu-1", command, KEYS)
    status = cluster.status("eu-1")
    cluster.heal()
    return [status["outbox_bytes"] / status["outbox_entries"], *map(min, zip(*rounds))]


def costs_after(restarts: int, requests: int) -> dict[str, list[float]]:
    with Cluster(regions="eu,us", nodes=1) as cluster:
        write_everywhere(cluster)
        for done in range(restarts):
            print(f"\rrestart {done + 1} of {restarts}", end="", file=sys.stderr)
            cluster.dev("down")
            cluster.dev("up")
            write_everywhere(cluster)
        wait_until("the finished starts are folded", lambda: all(
            status["folding"]["entries_max"] <= 4 for status in cluster.statuses().values()))
        return {command: measure(cluster, command, requests) for command in ("SET", "INCR")}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--restarts", type=int, default=300)
    parser.add_argument("--requests", type=int, default=100_000)
    args = parser.parse_args()
    old, new = costs_after(args.restarts, args.requests), costs_after(0, args.requests)
    print(f"\n{'':<28} {'new':>8} {'old':>8}")
    worst = 0.0
    for command in new:
        for name, before, after in zip(COSTS, new[command], old[command]):
            print(f"{command:<5}{name:<23} {before:8.1f} {after:8.1f}   {after / before:.2f} times")
            worst = max(worst, after / before)
    return 1 if worst > LIMIT else 0


if __name__ == "__main__":
    sys.exit(main())

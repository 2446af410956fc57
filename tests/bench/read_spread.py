#!/usr/bin/env python3
"""Measures how evenly the reads of one hot key load its three replicas, with the default quorum and with R = 1.
Each node gets the same number of reads on its Redis port. The exit status is 1 if, with R = 1, one node needs more
than 1.3 times the processor time of another.

    ATOLL=build/atoll tests/bench/read_spread.py [--reads 600000]"""

import argparse
import contextlib
import os
import sys

from optimized import optimized_build

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from cluster import Cluster, insist, wait_until  # noqa: E402
from resp_client import Client  # noqa: E402

SPREAD_MAX = 1.3
PIPELINE = 100
VALUE = b"v" * 100


def processor_seconds(pid: int) -> float:
    with open(f"/proc/{pid}/stat", encoding="utf-8") as file:
        user, system = file.read().rpartition(")")[2].split()[11:13]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def measure(clients: list[Client], pids: list[int], r: int, reads: int) -> list[float]:
    """Returns the processor time of each node."""
    commands, replies = Client.encode("GET", "hot") * PIPELINE, b"$%d\r\n%s\r\n" % (len(VALUE), VALUE) * PIPELINE
    for client in clients:
        assert client.call("ATOLL.QUORUM", r, 0) == "OK"
    before = [processor_seconds(pid) for pid in pids]
    for _ in range(reads // PIPELINE):
        for client in clients:
            client.raw(commands)
        for client in clients:
            assert client.file.read(len(replies)) == replies
    return [processor_seconds(pid) - earlier for pid, earlier in zip(pids, before)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--reads", type=int, default=600_000, help="through each node")
    reads = parser.parse_args().reads
    with Cluster(regions="eu") as cluster, contextlib.ExitStack() as stack:
        wait_until("the nodes agree on their format", lambda: all(
            status["data_format"] == status["data_format_max"] for status in cluster.statuses().values()))
        clients = [stack.enter_context(Client(cluster.port(name))) for name in cluster.names()]
        pids = [cluster.processes()[name]["pid"] for name in cluster.names()]
        insist(clients[0], "SET", "hot", VALUE)
        cluster.atoll("digest", "--wait", "60")
        for name, r in (("default", 0), ("R = 1", 1)):
            seconds = measure(clients, pids, r, reads)
            spread = max(seconds) / min(seconds)
            print("{:8} {}   most / least {:.2f}".format(name, "  ".join(f"{one:6.2f} s" for one in seconds), spread))
    return int(spread > SPREAD_MAX)


if __name__ == "__main__":
    optimized_build()
    sys.exit(main())

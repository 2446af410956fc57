#!/usr/bin/env python3
"""Floods a node with pipelined GETs of a user who has a limit. Prints the rate that this user gets, and the median
latency of another user relative to the same reads without the flood. Exits with status 1 unless the rate is within
10 % of the limit and the latency has less than tripled.

    ATOLL=build/atoll tests/bench/limited_user.py [--limit 1000] [--connections 50] [--seconds 5]"""

import argparse
import multiprocessing
import os
import selectors
import statistics
import sys
import time

from optimized import optimized_build

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from cluster import Cluster  # noqa: E402
from limited_users import Users  # noqa: E402
from resp_client import Client  # noqa: E402

PIPELINE = 100
REQUEST, REPLY = Client.encode("GET", "flood:missing"), b"$-1\r\n"


def flood(users: Users, connections: int, received) -> None:
    """Keeps a pipeline in flight on each connection, and counts the bytes of the replies."""
    selector = selectors.DefaultSelector()
    for _ in range(connections):
        client, _ = users.redis("flood")
        selector.register(client.socket, selectors.EVENT_READ, client)
        client.raw(REQUEST * PIPELINE)
    while True:
        for key, _ in selector.select():
            replies = key.data.socket.recv(65536)
            assert replies and b"-" not in replies.replace(b"$-1", b""), replies[:200]
            received.value += len(replies)
            key.data.raw(REQUEST * replies.count(b"\n"))


def median_ms(client: Client, seconds: float) -> float:
    took, end = [], time.monotonic() + seconds
    while time.monotonic() < end:
        began = time.perf_counter()
        assert client.call("GET", "quiet") == b"v"
        took.append(1000 * (time.perf_counter() - began))
        time.sleep(0.002)
    return statistics.median(took)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--limit", type=int, default=1000)
    parser.add_argument("--connections", type=int, default=50)
    parser.add_argument("--seconds", type=float, default=5)
    options = parser.parse_args()
    with Cluster(regions="eu", secure=True) as cluster:
        users = Users(cluster)
        users.add("flood", "--write", "flood:*")
        users.add("quiet", "--write", "quiet")
        users.access("limit", "flood", "--requests-per-second", str(options.limit))
        users.wait_for_reload()
        client, _ = users.redis("quiet")
        client.call("SET", "quiet", "v")
        alone = median_ms(client, options.seconds)
        received = multiprocessing.Value("q", 0)
        flooder = multiprocessing.Process(target=flood, args=(users, options.connections, received), daemon=True)
        flooder.start()
        time.sleep(1)
        before, began = received.value, time.monotonic()
        beside = median_ms(client, options.seconds)
        rate = (received.value - before) / len(REPLY) / (time.monotonic() - began)
        flooder.terminate()
    print(f"limited user   {rate:.0f} requests/s over {options.connections} connections, limit {options.limit}")
    print(f"other user     median {alone:.3f} ms alone, {beside:.3f} ms beside the flood, ratio {beside / alone:.2f}")
    return 0 if abs(rate - options.limit) <= options.limit / 10 and beside < 3 * alone else 1


if __name__ == "__main__":
    optimized_build()
    sys.exit(main())

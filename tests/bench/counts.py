#!/usr/bin/env python3
"""What SCARD, HLEN and SINTER cost on a large collection, against a collection of ten in the same run. The two are
asked in turn on one connection, so that load on the machine meets both. The exit status is 1 if a median ratio is
above 2.

    tests/bench/counts.py [--build build] [--members 1000000] [--calls 2000] [--base-port 22000]"""

import argparse
import os
import statistics
import sys
import time

from optimized import optimized_build
from servers import atoll

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from resp_client import Client  # noqa: E402

BATCH, SMALL, RATIO_MAX = 4000, 10, 2
# In each command, {} stands for the size of the collection. A reply of None stands for that size.
QUESTIONS: dict[str, tuple[list[str], object]] = {
    "SCARD": (["SCARD", "set:{}"], None),
    "HLEN": (["HLEN", "hash:{}"], None),
    "SCARD in a script": (["EVAL", "return redis.call('SCARD', KEYS[1])", "1", "set:{}"], None),
    "SINTER with three members": (["SINTER", "set:{}", "three"], [b"1", b"2"]),
}


def fill(client: Client, size: int) -> None:
    for first in range(0, size, BATCH):
        members = range(first, min(first + BATCH, size))
        client.call("SADD", f"set:{size}", *members)
        client.call("HSET", f"hash:{size}", *(word for member in members for word in (member, 1)))


def microseconds(client: Client, question: str, size: int) -> float:
    words, expected = QUESTIONS[question]
    began = time.perf_counter()
    reply = client.call(*(word.format(size) for word in words))
    took = time.perf_counter() - began
    if reply != (expected or size):
        sys.exit(f"{question}: found {reply!r}, expected {expected or size!r}")
    return took * 1e6


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--members", type=int, default=1_000_000, help="of the large collections")
    parser.add_argument("--calls", type=int, default=2000, help="of each command for each size")
    parser.add_argument("--base-port", type=int, default=22000)
    arguments, ratios = parser.parse_args(), []
    sizes = (SMALL, arguments.members)
    with atoll(arguments.build, ["eu"], 1, arguments.base_port) as (port, *_), Client(port, timeout=120) as client:
        client.call("SADD", "three", 1, 2, "none")
        for size in sizes:
            fill(client, size)
        print(f"| command | {SMALL} members, µs | {arguments.members:,} members, µs | ratio | first call, µs |")
        print("| --- | --- | --- | --- | --- |")
        for question in QUESTIONS:
            pairs = [[microseconds(client, question, size) for size in sizes] for _ in range(arguments.calls)]
            small, large = (statistics.median(column) for column in zip(*pairs))
            ratios.append(large / small)
            print(f"| {question} | {small:.0f} | {large:.0f} | {ratios[-1]:.2f} | {pairs[0][1]:.0f} |", flush=True)
    return 1 if max(ratios) > RATIO_MAX else 0


if __name__ == "__main__":
    sys.exit(main())

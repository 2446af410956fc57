#!/usr/bin/env python3
"""What the commands of sorted sets and lists cost with a million members or items, against a thousand in the same
run. The two sizes are asked in turn on one connection, so that load on the machine meets both. The last row compares a
queue that has passed a million items with a new queue. The exit status is 1 if a median ratio is above 2.

    tests/bench/ordered_types.py [--build build] [--members 1000000] [--calls 2000] [--only zset|list]"""

import argparse
import os
import random
import statistics
import sys
import time
from typing import Callable

from optimized import optimized_build
from redis_compare import atoll

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from resp_client import Client, Error  # noqa: E402

BATCH, SMALL, RATIO_MAX, SCORE_MAX = 4000, 1000, 2, 10**9
# A question returns the command that is timed, for a key and its size. Pushes and pops are repeated equally often.
Question = Callable[[str, int], list[object]]
QUESTIONS: dict[str, dict[str, Question]] = {
    "zset": {
        "ZADD": lambda key, size: ["ZADD", key, random.randrange(SCORE_MAX), random.randrange(size)],
        "ZINCRBY": lambda key, size: ["ZINCRBY", key, 0.5, random.randrange(size)],
        "ZSCORE": lambda key, size: ["ZSCORE", key, random.randrange(size)],
        "ZRANK": lambda key, size: ["ZRANK", key, random.randrange(size)],
        "ZCARD": lambda key, size: ["ZCARD", key],
        "ZREVRANGE, top ten": lambda key, size: ["ZREVRANGE", key, 0, 9, "WITHSCORES"],
        "ZRANGEBYSCORE, ten": lambda key, size: ["ZRANGEBYSCORE", key, random.randrange(SCORE_MAX // 2), "+inf",
                                                 "LIMIT", 0, 10],
    },
    "list": {
        "LPUSH": lambda key, size: ["LPUSH", key, "item"],
        "RPOP": lambda key, size: ["RPOP", key],
    },
}


def call(client: Client, *words: object) -> None:
    reply = client.call(*words)
    if reply is None or isinstance(reply, Error):
        sys.exit(f"{words[0]}: found the reply {reply!r}")


def fill(client: Client, kind: str, key: str, size: int) -> None:
    for first in range(0, size, BATCH):
        members = range(first, min(first + BATCH, size))
        if kind == "zset":
            call(client, "ZADD", key, *(word for member in members for word in (random.randrange(SCORE_MAX), member)))
        else:
            call(client, "LPUSH", key, *members)


def microseconds(client: Client, commands: list[list[object]]) -> float:
    began = time.perf_counter()
    for words in commands:
        call(client, *words)
    return (time.perf_counter() - began) * 1e6


def report(name: str, pairs: list[list[float]]) -> float:
    small, large = (statistics.median(column) for column in zip(*pairs))
    print(f"| {name} | {small:.0f} | {large:.0f} | {large / small:.2f} | {pairs[0][1]:.0f} |", flush=True)
    return large / small


def compare_sizes(client: Client, kind: str, members: int, calls: int) -> list[float]:
    keys = {f"{kind}:small": SMALL, f"{kind}:large": members}
    for key, size in keys.items():
        fill(client, kind, key, size)
    return [report(name, [[microseconds(client, [question(key, size)]) for key, size in keys.items()]
                          for _ in range(calls)]) for name, question in QUESTIONS[kind].items()]


def compare_queues(client: Client, items: int, calls: int) -> float:
    for key in ("queue:new", "queue:used"):
        fill(client, "list", key, 10)
    for _ in range(0, items, BATCH):
        fill(client, "list", "queue:used", BATCH)
        call(client, "RPOP", "queue:used", BATCH)
    return report("LPUSH and RPOP, new and used queue",
                  [[microseconds(client, [["LPUSH", key, "item"], ["RPOP", key]])
                    for key in ("queue:new", "queue:used")] for _ in range(calls)])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--members", type=int, default=1_000_000, help="of the large collections")
    parser.add_argument("--calls", type=int, default=2000, help="of each command for each size")
    parser.add_argument("--only", choices=list(QUESTIONS), help="measure one type")
    parser.add_argument("--base-port", type=int, default=22000)
    arguments, ratios = parser.parse_args(), []
    random.seed(1)
    with atoll(arguments.build, ["eu"], 1, arguments.base_port) as (port, *_), Client(port, timeout=120) as client:
        print(f"| command | {SMALL:,} members, µs | {arguments.members:,} members, µs | ratio | first call, µs |")
        print("| --- | --- | --- | --- | --- |")
        for kind in [arguments.only] if arguments.only else QUESTIONS:
            ratios += compare_sizes(client, kind, arguments.members, arguments.calls)
            if kind == "list":
                ratios.append(compare_queues(client, arguments.members, arguments.calls))
    return 1 if max(ratios) > RATIO_MAX else 0


if __name__ == "__main__":
    sys.exit(main())

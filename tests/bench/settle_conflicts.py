#!/usr/bin/env python3
"""Measures the time and the peak memory with which `atoll conflicts resolve` settles a small and a large incident.
Fails if a conflict stays open, or if the command's memory grows with the number of conflicts.

    tests/bench/settle_conflicts.py [--build build] [--conflicts 100000] [--choice winners|prefer|merge]"""

import argparse
import json
import os
import shlex
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from cluster import Cluster  # noqa: E402
from resp_client import Client, Error  # noqa: E402

BATCH, CONNECTIONS = 200, 64
GROWTH_KIB_MAX = 8 * 1024  # The command holds two pages for each of 64 partitions, which a small incident leaves short.
MERGE = """import json, sys
for line in sys.stdin:
    asked = json.loads(line)
    print(json.dumps({"id": asked["id"], **({"value": "3"} if "value" in asked["values"][1] else {"keep": 1})}))"""
CHOICES = {"winners": [], "prefer": ["--prefer", "eu"], "merge": ["--merge", shlex.join([sys.executable, "-c", MERGE])]}


def writes_of(number: int, region: str) -> list[tuple[Any, ...]]:
    key, score = f"key:{number}", 1 if region == "eu" else 2
    kinds: list[list[tuple[Any, ...]]] = [
        [("SET", key, region)], [("HSET", key, "field", region)], [("ZADD", key, score, "member")],
        [("MULTI",), ("DEL", key), ("RPUSH", key, region), ("EXEC",)],
        [("SADD" if region == "eu" else "SET", key, region)]]
    return kinds[number % len(kinds)]


def write_batch(port: int, region: str, numbers: range) -> None:
    commands = [words for number in numbers for words in writes_of(number, region)]
    with Client(port) as client:
        client.raw(b"".join(Client.encode(*words) for words in commands))
        assert not [reply for reply in (client.read() for _ in commands) if isinstance(reply, Error)]


def make_incident(cluster: Cluster, conflicts: int) -> None:
    cluster.cut("eu", "us")
    batches = [range(first, min(first + BATCH, conflicts)) for first in range(0, conflicts, BATCH)]
    for region in cluster.regions:
        with ThreadPoolExecutor(CONNECTIONS) as pool:
            list(pool.map(partial(write_batch, cluster.port(region + "-1"), region), batches))
    cluster.heal()
    cluster.atoll("digest", "--wait", "240")


def peak_kib_of(pid: int) -> int:
    """The usage that wait4() reports would include the forked Python process and the merging program."""
    with open(f"/proc/{pid}/status") as status:
        return next((int(line.split()[1]) for line in status if line.startswith("VmHWM")), 0)


def settle(program: str, conflicts: int, choice: str) -> int:
    """Returns the command's peak memory in KiB."""
    with Cluster(regions="eu,us", nodes=1, program=program) as cluster:
        make_incident(cluster, conflicts)
        began, peak_kib = time.monotonic(), 0
        with subprocess.Popen([program, "conflicts", "resolve", "--all", "--yes", "--json", "-t", cluster.topology,
                               *CHOICES[choice]], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as command:
            while command.poll() is None:
                peak_kib = max(peak_kib, peak_kib_of(command.pid))
                time.sleep(0.01)
            result = json.loads(command.communicate()[0])
        print(f"{choice}: {conflicts} conflicts in {time.monotonic() - began:.1f} s, with {peak_kib / 1024:.1f} MiB",
              flush=True)
        assert (result["resolved"], result["open"]) == (conflicts, 0), result
        return peak_kib


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", default="build")
    parser.add_argument("--conflicts", type=int, default=100_000)
    parser.add_argument("--choice", choices=CHOICES, default="winners")
    options = parser.parse_args()
    program = os.path.join(options.build, "atoll")
    small, large = (settle(program, count, options.choice) for count in (options.conflicts // 4, options.conflicts))
    if large > small + GROWTH_KIB_MAX:
        sys.exit(f"the memory has grown from {small} KiB to {large} KiB")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures reads in a region of three nodes whose data is ten times the memory that each node may use. It reads a small
set of warm keys at a fixed rate, first alone and then with one read in ten going to a cold key. It fails if the cold
reads more than double the p99 latency of the warm ones. The memory is limited by control groups, so it needs root.

    sudo tests/bench/cold_reads.py [--build build] [--memory-megabytes 128]"""

from __future__ import annotations

import argparse
import contextlib
import os
import random
import statistics
import sys
from pathlib import Path
from typing import Iterator

from optimized import optimized_build
from paced_load import Request, percentile, run_paced
from servers import Client, System, atoll, say

VALUE_BYTES, WARM_KEYS, RATE, COLD_EVERY, RATIO_MAX = 10_000, 500, 2_000, 10, 2
WRITES_AT_ONCE = 64


def key_of(number: int) -> str:
    return "key:{:012}".format(number)


def fill(port: int, keys: int) -> None:
    value = random.Random(1).randbytes(VALUE_BYTES)
    with Client(port) as client:
        for first in range(0, keys, WRITES_AT_ONCE):
            numbers = range(first, min(keys, first + WRITES_AT_ONCE))
            client.raw(b"".join(Client.encode("SET", key_of(number), value) for number in numbers))
            if any(client.read() != "OK" for _ in numbers):
                raise SystemExit("a SET has failed")


@contextlib.contextmanager
def limited(pid: int, megabytes: int) -> Iterator[None]:
    """Moves the process into a control group of its own. Its page cache counts against the group's limit."""
    groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if "memory" in groups:
        parent, limit = Path("/sys/fs/cgroup/memory" + groups["memory"]), "memory.limit_in_bytes"
        home = parent
    else:
        parent, limit, home = Path("/sys/fs/cgroup"), "memory.max", Path("/sys/fs/cgroup" + groups[""])
    group = parent / "atoll-cold-reads-{}".format(pid)
    group.mkdir()
    try:
        (group / limit).write_text(str(megabytes << 20))
        (group / "cgroup.procs").write_text(str(pid))
        yield
    finally:
        with contextlib.suppress(OSError):
            (home / "cgroup.procs").write_text(str(pid))
        group.rmdir()


def evict(system: System) -> None:
    """Drops the rows from the page cache, where they were charged to another control group."""
    for path in Path(str(system.topology)).parent.glob("*/rows/data.mdb"):
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--memory-megabytes", type=int, default=128, help="of each node")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=3, help="of each measurement")
    parser.add_argument("--base-port", type=int, default=21000)
    options = parser.parse_args()
    keys, draw = 10 * (options.memory_megabytes << 20) // VALUE_BYTES, random.Random(1)

    def warm(_: int) -> Request:
        return "warm", Client.encode("GET", key_of(draw.randrange(WARM_KEYS)))

    def mixed(number: int) -> Request:
        return warm(number) if number % COLD_EVERY else ("cold", Client.encode("GET", key_of(draw.randrange(keys))))
    with atoll(options.build, ["eu"], 3, options.base_port) as system, contextlib.ExitStack() as stack:
        fill(system.port, keys)
        evict(system)
        for pid in system.pids:
            stack.enter_context(limited(pid, options.memory_megabytes))
        run_paced(system.port, RATE, options.seconds, mixed)
        rounds = []
        for _ in range(options.rounds):
            alone, both = (run_paced(system.port, RATE, options.seconds, load) for load in (warm, mixed))
            rounds.append([percentile(times, 0.99) for times in (alone["warm"], both["warm"], both["cold"])])
            say("p99 in ms: warm alone {:.2f}, warm beside cold {:.2f}, cold {:.2f}".format(*rounds[-1]))
    ratio = statistics.median(beside / alone for alone, beside, _ in rounds)
    print("median p99 in ms: warm alone {:.2f}, warm beside cold {:.2f}, cold {:.2f}; median ratio {:.2f}".format(
        *map(statistics.median, zip(*rounds)), ratio))
    return 0 if ratio <= RATIO_MAX else 1


if __name__ == "__main__":
    sys.exit(main())

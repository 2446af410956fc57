#!/usr/bin/env python3
"""Compares the CPU time that all nodes spend on one SET, with 256 partitions, with 6 partitions, and in three regions.
Each region has three nodes, and valkey-benchmark loads one node with 50 connections. The clusters take turns, and each
figure is the median of the rounds. A ratio divides the time of the first row by the time of its own row. The memory is
that of the largest node after the run, without the page cache.

    tests/bench/write_cost.py --valkey ~/valkey/bin --baseline ../atoll-0.5/build"""

import argparse
import contextlib
import functools
import statistics
import time

from optimized import optimized_build
from servers import System, atoll, cpu_seconds
from valkey_compare import SET, Row, Setup, fill, run_load, take_turns

WRITES_BY_DEPTH = {1: 15_000, 16: 48_000}
AFTERMATH_SECONDS = 0.3  # Replicas apply and confirm the last writes after their replies.


def microseconds(options: argparse.Namespace, depth: int, system: System) -> float:
    writes, before = WRITES_BY_DEPTH[depth], sum(map(cpu_seconds, system.pids))
    run_load(options, system, Setup(), Row("SET", SET, depth, writes=True), ["-n", str(writes)])
    time.sleep(AFTERMATH_SECONDS)
    return (sum(map(cpu_seconds, system.pids)) - before) / writes * 1e6


def own_mebibytes(pid: int) -> float:
    with open("/proc/{}/status".format(pid)) as file:
        return next(int(line.split()[1]) for line in file if line.startswith("RssAnon:")) / 1024


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--baseline", metavar="BUILD", help="the programs of another version, which take part too")
    parser.add_argument("--valkey", metavar="DIR", help="the folder of Valkey's programs (default: PATH)")
    parser.add_argument("--rounds", type=int, default=8)
    parser.add_argument("--one-region", action="store_true", help="leave out the cluster of three regions")
    parser.add_argument("--base-port", type=int, default=21000)
    options = parser.parse_args()
    clusters = {"256 partitions": (options.build, ["eu"], 256), "6 partitions": (options.build, ["eu"], 6)}
    if options.baseline:
        clusters["Baseline, 256 partitions"] = (options.baseline, ["eu"], 256)
    if not options.one_region:
        clusters["Three regions, 256 partitions"] = (options.build, ["eu", "us", "ap"], 256)
    with contextlib.ExitStack() as stack:
        systems = [stack.enter_context(atoll(build, regions, 3, options.base_port + 100 * i, ["--partitions", str(n)]))
                   for i, (build, regions, n) in enumerate(clusters.values())]
        for system in systems:
            fill(options, system, Setup(), SET, Setup().keys)
        loads = [take_turns(options.rounds, systems, functools.partial(microseconds, options, depth))
                 for depth in WRITES_BY_DEPTH]
        print("| Cluster | SET | Ratio | SET 16 deep | Ratio | Memory |\n" + "| --- " * 6 + "|")
        for i, name in enumerate(clusters):
            cells = ["{:.1f} µs | {:.2f}".format(statistics.median(one[i] for one in rounds),
                                                 statistics.median(one[0] / one[i] for one in rounds))
                     for rounds in loads]
            print("| {} | {} | {:.0f} MiB |".format(name, " | ".join(cells), max(map(own_mebibytes, systems[i].pids))))


if __name__ == "__main__":
    main()

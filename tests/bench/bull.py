#!/usr/bin/env python3
"""Compares the rate of Bull's jobs in a whole database with its rate on a Redis that syncs every write.

    tests/bench/bull.py [--build build] [--jobs 10000] [--concurrency 1 8] [--rounds 3]

One process adds empty jobs and runs them with four workers, which are spread over the nodes. The servers take turns,
and each figure is the median of the rounds. The data is kept in the current directory. npm installs Bull."""

import argparse
import json
import os
import statistics
import subprocess
import sys

import servers

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
import npm  # noqa: E402


def measure(system: servers.System, folder: str, jobs: int, concurrency: int) -> list[float]:
    """Returns the jobs per second, and the CPU seconds of the servers and of Bull."""
    def used() -> list[float]:
        return [sum(map(servers.cpu_seconds, system.pids)), os.times().children_user + os.times().children_system]

    before = used()
    ports = [str(system.port + n) for n in range(len(system.pids))]
    done = subprocess.run(["node", "bull_load.mjs", "1", "bull", *ports], cwd=folder, stdout=subprocess.PIPE,
                          env={**os.environ, "JOBS": str(jobs), "CONCURRENCY": str(concurrency)}, check=True)
    result = json.loads(done.stdout.splitlines()[-1])
    if result["errors"] or result["runs"] != jobs:
        raise SystemExit("found {}, expected {} runs without errors".format(result, jobs))
    return [jobs / result["seconds"], *(end - start for start, end in zip(before, used()))]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build")
    parser.add_argument("--jobs", type=int, default=10_000)
    parser.add_argument("--concurrency", type=int, nargs="+", default=[1, 8], help="jobs at a time in each worker")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--base-port", type=int, default=22000)
    options = parser.parse_args()
    starts = {"Redis": servers.redis_server,
              "one node": lambda: servers.atoll(options.build, ["eu"], 1, options.base_port),
              "three nodes": lambda: servers.atoll(options.build, ["eu"], 3, options.base_port)}
    with npm.installed("group_programs/bull_load.mjs", "group_programs/common.mjs") as folder:
        print("concurrency  server       jobs/s  of Redis  servers' CPU s  Bull's CPU s")
        for concurrency in options.concurrency:
            rounds: dict[str, list[list[float]]] = {name: [] for name in starts}
            for name in list(starts) * options.rounds:
                with starts[name]() as system:
                    rounds[name].append(measure(system, folder, options.jobs, concurrency))
            medians = {name: list(map(statistics.median, zip(*rows))) for name, rows in rounds.items()}
            for name, (rate, *seconds) in medians.items():
                print("{:11}  {:11}  {:6.0f}  {:8.0%}  {:14.1f}  {:12.1f}".format(
                    concurrency, name, rate, rate / medians["Redis"][0], *seconds), flush=True)


if __name__ == "__main__":
    main()

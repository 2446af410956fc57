#!/usr/bin/env python3
"""Compares the rate of BullMQ's or Bull's jobs in a whole database with their rate on Valkey. Valkey runs as a primary
and two replicas that sync every write. Neither library sends WAITAOF, so Valkey's replies wait for the primary only.

    tests/bench/bull.py --valkey ~/valkey/bin [--library bull] [--jobs 10000] [--concurrency 1 8] [--rounds 3]

One process adds empty jobs and runs them with four workers, which are spread over the nodes. The servers take turns,
and each figure is the median of the rounds. The data is kept in the current directory. npm installs the libraries."""

import argparse
import json
import os
import statistics
import subprocess
import sys

import servers
from optimized import optimized_build
from valkey_compare import program

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
import npm  # noqa: E402


def measure(system: servers.System, folder: str, load: str, jobs: int, concurrency: int) -> list[float]:
    """Returns the jobs per second, and the CPU seconds of the servers and of the library."""
    def used() -> list[float]:
        return [sum(map(servers.cpu_seconds, system.pids)), os.times().children_user + os.times().children_system]

    before = used()
    ports = [str(system.port + n) for n in range(len(system.pids) if system.topology else 1)]
    done = subprocess.run(["node", load, "1", "bull", *ports], cwd=folder, stdout=subprocess.PIPE,
                          env={**os.environ, "JOBS": str(jobs), "CONCURRENCY": str(concurrency)}, check=True)
    result = json.loads(done.stdout.splitlines()[-1])
    if result["errors"] or result["runs"] != jobs:
        raise SystemExit("found {}, expected {} runs without errors".format(result, jobs))
    return [jobs / result["seconds"], *(end - start for start, end in zip(before, used()))]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--valkey", metavar="DIR", help="the folder of Valkey's programs (default: PATH)")
    parser.add_argument("--library", choices=["bullmq", "bull"], default="bullmq")
    parser.add_argument("--jobs", type=int, default=10_000)
    parser.add_argument("--concurrency", type=int, nargs="+", default=[1, 8], help="jobs at a time in each worker")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--base-port", type=int, default=22000)
    options = parser.parse_args()
    valkey, load = program(options, "valkey-server"), options.library + "_load.mjs"
    starts = {"Valkey": lambda: servers.redis_server(valkey, replicas=2),
              "one node": lambda: servers.atoll(options.build, ["eu"], 1, options.base_port),
              "three nodes": lambda: servers.atoll(options.build, ["eu"], 3, options.base_port)}
    with npm.installed("group_programs/" + load, "group_programs/common.mjs") as folder:
        print("concurrency  server       jobs/s  of Valkey  servers' CPU s  clients' CPU s")
        for concurrency in options.concurrency:
            rounds: dict[str, list[list[float]]] = {name: [] for name in starts}
            for name in list(starts) * options.rounds:
                with starts[name]() as system:
                    rounds[name].append(measure(system, folder, load, options.jobs, concurrency))
            medians = {name: list(map(statistics.median, zip(*rows))) for name, rows in rounds.items()}
            for name, (rate, *seconds) in medians.items():
                print("{:11}  {:11}  {:6.0f}  {:9.0%}  {:14.1f}  {:14.1f}".format(
                    concurrency, name, rate, rate / medians["Valkey"][0], *seconds), flush=True)


if __name__ == "__main__":
    main()

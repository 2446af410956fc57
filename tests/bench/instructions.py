#!/usr/bin/env python3
"""Limits the work that all engines of a region do for one request. Valgrind's callgrind counts the instructions, and
the data misses of a simulated cache of 1 MiB. The simulator counts the syncs and the frames. None of these figures
depends on the machine's load.

Each line of the file names a request, the region's nodes and partitions, the requests in flight, and the table. A table
is "empty", "full" (the keys exist), "dated" (full, and one SET in a hundred has a TTL) or "feed" (full, with the change
feed on). The four limits follow. If a request exceeds a limit, the exit status is 1: find out why, or raise the limit
in the same commit. The cache's simulation is slow, so a limit of "-" on the misses turns it off. A run takes some
minutes, and needs Debian's valgrind.

    tests/bench/instructions.py [--build build] [FILE]"""

import argparse
import concurrent.futures
import math
import os
import re
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
REQUESTS, KEYS = 3000, 10_000
CASE_WORDS = 5
# The addresses of allocations and the order of maps change the figures by these shares.
SLACK = {"instructions": 0.02, "misses": 0.1, "syncs": 0.02, "frames": 0.02}
CACHES = ("--cache-sim=yes", "--I1=32768,8,64", "--D1=32768,8,64", "--LL=1048576,16,64")


def of_one(bench: Path, line: list[str]) -> list[float]:
    """Counts the second half of the requests. The start and the filling of the table run without instrumentation."""
    mix, nodes, partitions, in_flight, table, _, misses, *_ = line
    command = ["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null", "--instr-atstart=no",
               *(CACHES if misses != "-" else ()),
               "--toggle-collect=atolldb::node::Engine::handle_*",
               "--toggle-collect=atolldb::node::Engine::take_output*", str(bench), "--mix", mix, "--nodes", nodes,
               "--partitions", partitions, "--in-flight", in_flight, "--requests", str(2 * REQUESTS),
               "--counted", str(REQUESTS), "--keys", str(KEYS)]
    command += {"empty": [], "full": ["--full"], "dated": ["--full", "--dated"], "feed": ["--full", "--feed"]}[table]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    collected = re.search(r"Events +: (.*)\n.*Collected : (.*)", done.stderr)
    counted = re.search(r"counted: (\d+) syncs, (\d+) frames", done.stdout)
    if done.returncode != 0 or collected is None or counted is None:
        sys.exit("{}: {}".format(" ".join(command), done.stderr.strip()[-500:]))
    events = dict(zip(collected[1].split(), map(int, collected[2].split())))
    if events["Ir"] == 0:
        sys.exit("{}: nothing was counted; compile it again now that valgrind is installed".format(bench))
    missed = events["DLmr"] + events["DLmw"] if misses != "-" else math.nan
    return [total / REQUESTS for total in (events["Ir"], missed, *map(int, counted.groups()))]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default=HERE.parent.parent / "build", type=Path, metavar="DIR")
    parser.add_argument("file", nargs="?", default=HERE / "instructions.txt", type=Path, metavar="FILE")
    args = parser.parse_args()
    lines = [line.split() for line in args.file.read_text(encoding="utf-8").splitlines()
             if line.strip() and not line.startswith("#")]
    for line in lines:
        if len(line) != CASE_WORDS + len(SLACK):
            sys.exit('{}: found "{}", expected a case and four limits; see --help'.format(args.file, " ".join(line)))
    bench = args.build / "tests" / "bench" / "request_bench"
    if not bench.exists():
        sys.exit("{}: not found; build it with tools/build --optimized tests/bench/request_bench".format(bench))
    status = 0
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        for line, figures in zip(lines, pool.map(lambda one: of_one(bench, one), lines)):
            print("{:<4} {} nodes, {:>3} partitions, {:>2} in flight, {:<5} table: {:>6.0f} instructions, "
                  "{:>5.1f} misses, {:.3f} syncs, {:.3f} frames".format(*line[:CASE_WORDS], *figures)
                  .replace(" nan ", "   - "), flush=True)
            for (name, slack), found, limit in zip(SLACK.items(), figures, line[CASE_WORDS:]):
                if limit != "-" and found > float(limit) * (1 + slack):
                    print("     MORE than the limit of {} {}".format(limit, name), flush=True)
                    status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())

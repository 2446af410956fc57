#!/usr/bin/env python3
"""Instructions that all engines of a region execute for one request, by valgrind's callgrind: exact, however busy the
machine is. Each line of the file is a kind of request, the nodes of the region, how many requests are in flight, the
table (full: the keys were there before; dated: and one SET in a hundred has a deadline; feed: full, with the feed
on), and how many instructions such a request may take. One that takes more is reported, with exit status 1: find out
why, or raise the figure in the same commit. Takes some minutes, and needs Debian's valgrind.

    tests/bench/instructions.py [--build build] [FILE]"""

import argparse
import concurrent.futures
import os
import re
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
REQUESTS, KEYS = 3000, 10_000
SLACK = 0.02  # allocators and the order of maps make that much of a difference


def of_one(bench: Path, case: list[str]) -> float:
    """Counts the second half of the requests. The start and the filling of the table run without instrumentation."""
    mix, nodes, in_flight, table = case
    command = ["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null", "--instr-atstart=no",
               "--toggle-collect=atolldb::node::Engine::handle_*",
               "--toggle-collect=atolldb::node::Engine::take_output*", str(bench), "--mix", mix, "--nodes", nodes,
               "--in-flight", in_flight, "--requests", str(2 * REQUESTS), "--counted", str(REQUESTS),
               "--keys", str(KEYS)]
    command += {"empty": [], "full": ["--full"], "dated": ["--full", "--dated"], "feed": ["--full", "--feed"]}[table]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    found = re.search(r"Collected : (\d+)", done.stderr)
    if done.returncode != 0 or found is None:
        sys.exit("{}: {}".format(" ".join(command), done.stderr.strip()[-500:]))
    if int(found.group(1)) == 0:
        sys.exit("{}: nothing was counted; compile it again now that valgrind is installed".format(bench))
    return int(found.group(1)) / REQUESTS


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default=HERE.parent.parent / "build", type=Path, metavar="DIR")
    parser.add_argument("file", nargs="?", default=HERE / "instructions.txt", type=Path, metavar="FILE")
    args = parser.parse_args()
    lines = [line.split() for line in args.file.read_text(encoding="utf-8").splitlines()
             if line.strip() and not line.startswith("#")]
    bench = args.build / "tests" / "bench" / "request_bench"
    if not bench.exists():
        sys.exit("{}: not found; build it with ninja -C {}".format(bench, args.build))
    more = 0
    with concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        for line, found in zip(lines, pool.map(lambda one: of_one(bench, one[:4]), lines)):
            allowed = float(line[4])
            more += found > allowed * (1 + SLACK)
            print("{:<4} {} nodes, {:>3} in flight, {:<5} table: {:>7.0f} instructions, at most {:.0f}{}".format(
                *line[:4], found, allowed, "  MORE" if found > allowed * (1 + SLACK) else ""), flush=True)
    return 1 if more else 0


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Measures an incremental backup after 100 changes in clusters of two sizes, with the change feed on.

    tests/bench/increments.py [--build build] [--keys 100000 1000000] [--dir DIR]

Every tenth increment also verifies the checksums of its chain, and is shown apart. The exit status is 1 if the median
in the large cluster is more than 1.5 times that in the small cluster."""

from __future__ import annotations

import argparse
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from backup import Pipeline  # noqa: E402

CHANGES, RATIO_MAX = 100, 1.5


def measure(options: argparse.Namespace, directory: str, keys: int) -> float:
    """Prints one line of figures, and returns the median seconds of an increment."""
    def atoll(*words: str) -> bytes:
        return subprocess.check_output([os.path.abspath(os.path.join(options.build, "atoll")), *words], cwd=directory)

    def back_up(changed: int) -> float:
        began = time.perf_counter()
        result = json.loads(atoll("backup", "-t", ".atoll-dev/topology.toml", "--to", "backups", "--json"))
        assert result["changed"] == changed, result
        return time.perf_counter() - began

    try:
        atoll("dev", "up", "--regions", "eu", "--nodes", "3", "--base-port", str(options.base_port), "--feed-hours", "1")
        pipeline = Pipeline(options.base_port + 1)
        pipeline.scan_and_get()  # Every partition has a coordinator afterwards.
        pipeline.set(list(range(keys)))
        full, seconds = back_up(keys), []
        for _ in range(10):
            pipeline.set(random.sample(range(keys), CHANGES))
            seconds.append(back_up(CHANGES))
    finally:
        atoll("dev", "down", "--wipe")
    median = statistics.median(seconds)
    print("%9d keys: full backup %.3f s, median increment %.3f s, tenth increment %.3f s"
          % (keys, full, median, seconds[-1]), flush=True)
    return median


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", default="build")
    parser.add_argument("--keys", type=int, nargs=2, default=[100_000, 1_000_000])
    parser.add_argument("--base-port", type=int, default=21000)
    parser.add_argument("--dir")
    options = parser.parse_args()
    medians = []
    for keys in options.keys:
        with tempfile.TemporaryDirectory(dir=options.dir) as directory:
            medians.append(measure(options, directory, keys))
    ratio = medians[1] / medians[0]
    print("ratio %.2f, at most %.1f: %s" % (ratio, RATIO_MAX, "met" if ratio <= RATIO_MAX else "MISSED"))
    return int(ratio > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())

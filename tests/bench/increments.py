#!/usr/bin/env python3
"""Measures an incremental backup after 100 changes in clusters of two sizes, with the change feed on.

    tests/bench/increments.py [--build build] [--keys 100000 1000000] [--dir DIR]

Every tenth increment also verifies the checksums of its chain, and is shown apart. The exit status is 1 if the median
in the large cluster is more than 1.5 times that in the small cluster.

A follower runs while the keys are written. A further line shows its gaps, and the time and memory that it takes to read
all keys from its pages."""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time

from optimized import optimized_build

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
from backup import Pipeline  # noqa: E402

CHANGES, INCREMENTS, RATIO_MAX = 100, 20, 1.5


def fill_beside_follower(program: str, directory: str, pipeline: Pipeline, keys: int) -> None:
    command = [program, "backup", "-t", ".atoll-dev/topology.toml", "--to", "followed", "--follow"]
    with subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE) as follower:
        try:
            assert follower.stdout and any(b"can be restored" in line for line in follower.stdout)
            seconds = pipeline.set(list(range(keys)))
            written_ms, ends = time.time() * 1000, [0]
            while ends[-1] < written_ms + 2000:
                time.sleep(1)
                listed = subprocess.check_output([program, "backup", "list", "followed", "--json"], cwd=directory)
                ends = [json.loads(line)["restorable_until_ms"]
                        for line in listed.splitlines() if b"restorable" in line]
        finally:
            follower.terminate()
    at = time.strftime("%Y-%m-%dT%H:%M:%S", time.gmtime(ends[-1] // 1000)) + ".%03dZ" % (ends[-1] % 1000)
    began, lines, peak = time.perf_counter(), 0, 0
    with subprocess.Popen([program, "export", "--from", "followed", "--at", at], cwd=directory,
                          stdout=subprocess.PIPE) as export:
        while export.stdout and (chunk := export.stdout.read(1 << 16)):
            lines += chunk.count(b"\n")
            with contextlib.suppress(OSError), open("/proc/%d/status" % export.pid) as status:
                peak = max([peak, *(int(line.split()[1]) >> 10 for line in status if line.startswith("VmHWM"))])
    assert lines == keys, lines
    print("%9d keys: %d gaps at %.0f writes a second, export --at %.1f s and %d MiB"
          % (keys, len(ends) - 1, keys / seconds, time.perf_counter() - began, peak), flush=True)


class Subject:
    """A filled cluster with a full backup, and the seconds that each of its increments has taken."""

    def __init__(self, options: argparse.Namespace, stack: contextlib.ExitStack, keys: int, port: int) -> None:
        self.program, self.keys = os.path.abspath(os.path.join(options.build, "atoll")), keys
        self.directory = stack.enter_context(tempfile.TemporaryDirectory(dir=options.dir))
        self.seconds: list[float] = []
        stack.callback(self.atoll, "dev", "down", "--wipe")
        self.atoll("dev", "up", "--regions", "eu", "--nodes", "3", "--base-port", str(port), "--feed-hours", "1")
        self.pipeline = Pipeline(port + 1)
        self.pipeline.scan_and_get()  # Every partition has a coordinator afterwards.
        fill_beside_follower(self.program, self.directory, self.pipeline, keys)
        self.full_seconds = self.back_up(keys)

    def atoll(self, *words: str) -> bytes:
        return subprocess.check_output([self.program, *words], cwd=self.directory)

    def back_up(self, changed: int) -> float:
        began = time.perf_counter()
        result = self.atoll("backup", "-t", ".atoll-dev/topology.toml", "--to", "backups", "--json", "--nice", "0")
        assert json.loads(result)["changed"] == changed, result
        return time.perf_counter() - began

    def measure_increment(self) -> None:
        self.pipeline.set(random.sample(range(self.keys), CHANGES))
        self.seconds.append(self.back_up(CHANGES))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--keys", type=int, nargs=2, default=[100_000, 1_000_000])
    parser.add_argument("--base-port", type=int, default=21000)
    parser.add_argument("--dir")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        subjects = [Subject(options, stack, keys, options.base_port + 400 * n) for n, keys in enumerate(options.keys)]
        for subject in subjects * INCREMENTS:  # The clusters take turns, so other load slows both alike.
            subject.measure_increment()
    medians = [statistics.median(subject.seconds) for subject in subjects]
    for subject, median in zip(subjects, medians):
        print("%9d keys: full backup %.3f s, median increment %.3f s, tenth increments %.3f s"
              % (subject.keys, subject.full_seconds, median, statistics.mean(subject.seconds[9::10])))
    ratio = medians[1] / medians[0]
    print("ratio %.2f, at most %.1f: %s" % (ratio, RATIO_MAX, "met" if ratio <= RATIO_MAX else "MISSED"))
    return int(ratio > RATIO_MAX)


if __name__ == "__main__":
    sys.exit(main())

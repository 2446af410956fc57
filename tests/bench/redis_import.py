#!/usr/bin/env python3
"""Measures imports from Redis into a region of three nodes.

    tests/bench/redis_import.py [--build build] [--keys 50000] [--only growth|follow]

growth: imports an RDB file and a running server with --keys keys, and with ten times as many. The file also has a set
and a list with as many items. Ten times the keys may take 13 times as long, and 1.2 times the memory.
follow: follows a server under 2,000 writes a second, and breaks the connections once. After the last write, the copy
must be equal within 2 s.
The exit status is 1 if a figure misses its target."""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import subprocess
import sys
import time

from optimized import optimized_build

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from cluster import Cluster  # noqa: E402
from imports import IMPORT_MARK, Follower, Redis, Writer, content  # noqa: E402

FILL = """for n = 1, ARGV[1] do
  redis.call('SET', 'key:' .. n, string.rep(redis.sha1hex(n), 2))
  if ARGV[2] == 'file' then redis.call('SADD', 'set', 'member:' .. n) redis.call('RPUSH', 'list', n) end
end"""


def report(name: str, figures: str, met: bool) -> bool:
    print("%-8s %s: %s" % (name, figures, "met" if met else "MISSED"), flush=True)
    return met


def measure(atoll: str, source: str, keys: int) -> tuple[float, float]:
    """Returns the seconds of one import, and the peak of its resident memory in megabytes."""
    with contextlib.closing(Redis()) as server, Cluster(regions="eu", program=atoll) as cluster:
        server.run(("EVAL", FILL, 0, keys, source), ("SAVE",))
        command = [atoll, "import", "--json", "-t", cluster.topology, server.file if source == "file" else server.url]
        began, peak = time.perf_counter(), 0.0
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
            # The peak that wait4() reports would include this script's own memory from before the exec.
            while process.poll() is None:
                with contextlib.suppress(OSError), open("/proc/%d/status" % process.pid) as status:
                    peak = max([peak, *(int(line.split()[1]) / 1024 for line in status if line.startswith("VmHWM"))])
                time.sleep(0.01)
            seconds, said = time.perf_counter() - began, process.communicate()[0]
        assert process.returncode == 0 and json.loads(said)["keys"] == keys + 2 * (source == "file"), said
        return seconds, peak


def growth(atoll: str, source: str, keys: int) -> bool:
    few, many = measure(atoll, source, keys), measure(atoll, source, 10 * keys)
    return report(source, "%d keys: %.1f s, %.0f MB; %d keys: %.1f s, %.0f MB" % (keys, *few, 10 * keys, *many),
                  many[0] <= 13 * few[0] and many[1] <= 1.2 * few[1])


def follow(atoll: str) -> bool:
    with contextlib.closing(Redis()) as server, Cluster(regions="eu", program=atoll) as cluster:
        writer = Writer(server.port, rate=2000, keys=3000)
        with contextlib.closing(Follower([atoll, "import", "-t", cluster.topology, server.url])) as follower:
            writer.wait(20_000)
            server.drop_import()
            writer.wait(20_000)
            writer.stop()
            began = time.perf_counter()
            follower.catch_up()
            seconds = time.perf_counter() - began
        found, expected = content(cluster.port("eu-1")), content(server.port)
        found.pop((15, IMPORT_MARK), None)
        different = sum(found.get(key) != expected.get(key) for key in {*found, *expected})
        return report("follow", "%d writes, caught up in %.1f s, %d of %d keys differ" % (
            writer.count, seconds, different, len(expected)), seconds <= 2 and different == 0)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--keys", type=int, default=50_000)
    parser.add_argument("--only", choices=["growth", "follow"])
    options = parser.parse_args()
    atoll = os.path.abspath(os.path.join(options.build, "atoll"))
    met = [growth(atoll, source, options.keys) for source in ("file", "server") if options.only != "follow"]
    return 0 if (options.only == "growth" or follow(atoll)) and all(met) else 1


if __name__ == "__main__":
    sys.exit(main())

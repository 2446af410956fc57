#!/usr/bin/env python3
"""What the commands of streams cost after a million additions, against a new stream in the same run. One stream is
trimmed to 1,000 entries throughout, and another keeps all entries, of which a quarter are pending. The streams are
asked in turn on one connection, so that load on the machine meets all of them.
The exit status is 1 if a median ratio is above 2.

    tests/bench/streams.py [--build build] [--entries 1000000] [--calls 1000]"""

import argparse
import statistics
import sys

from optimized import optimized_build
from ordered_types import RATIO_MAX, Client, call, microseconds
from redis_compare import atoll

BATCH = 1000
FILL = f"for i = 1, {BATCH} do redis.call('XADD', KEYS[1], 'MAXLEN', ARGV[1], '*', 'f', i) end return 1"
QUESTIONS = {
    "XADD": "XADD {key} MAXLEN {kept} * f v",
    "XREADGROUP": "XREADGROUP GROUP g new COUNT 1 STREAMS {key} >",
    "XREADGROUP, pending": "XREADGROUP GROUP g new COUNT 1 STREAMS {key} 0",
    "XAUTOCLAIM": "XAUTOCLAIM {key} g old 99999999 0 COUNT 1",
    "XPENDING": "XPENDING {key} g",
    "XLEN": "XLEN {key}",
}


def fill(client: Client, key: str, entries: int, kept: int) -> None:
    for _ in range(0, entries, BATCH):
        call(client, "EVAL", FILL, 1, key, kept)
    call(client, "XGROUP", "CREATE", key, "g", 0)
    for _ in range(0, kept // 4, BATCH):
        call(client, "XREADGROUP", "GROUP", "g", "old", "COUNT", BATCH, "STREAMS", key, ">")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--entries", type=int, default=1_000_000, help="added to each of the old streams")
    parser.add_argument("--calls", type=int, default=1000, help="of each command for each stream")
    parser.add_argument("--base-port", type=int, default=22000)
    arguments = parser.parse_args()
    streams = {"new": BATCH, "trimmed": BATCH, "large": arguments.entries}
    times: dict[tuple[str, str], list[float]] = {}
    with atoll(arguments.build, ["eu"], 1, arguments.base_port) as (port, *_), Client(port, timeout=120) as client:
        for key, kept in reversed(streams.items()):
            fill(client, key, BATCH if key == "new" else arguments.entries, kept)
        for _ in range(arguments.calls):
            for name, question in QUESTIONS.items():
                for key, kept in streams.items():
                    words = question.format(key=key, kept=kept).split()
                    times.setdefault((name, key), []).append(microseconds(client, [list(words)]))
    print("| command | new, µs | trimmed, µs | large, µs | highest ratio |\n| --- | --- | --- | --- | --- |")
    ratios = []
    for name in QUESTIONS:
        new, trimmed, large = (statistics.median(times[name, key]) for key in streams)
        ratios.append(max(trimmed, large) / new)
        print(f"| {name} | {new:.0f} | {trimmed:.0f} | {large:.0f} | {ratios[-1]:.2f} |")
    return 1 if max(ratios) > RATIO_MAX else 0


if __name__ == "__main__":
    sys.exit(main())

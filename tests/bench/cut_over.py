#!/usr/bin/env python3
"""Measures how long writes stop when an import into a stretched cluster cuts over: ATOLL=build/atoll cut_over.py

The benchmark fails if that pause is longer than the first copy, in a spread or in a whole database."""

import contextlib
import os
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from cluster import Cluster  # noqa: E402
from imports import Follower, Redis, fill  # noqa: E402

KEYS = 20_000


def is_short(cluster: Cluster, database: int) -> bool:
    with contextlib.closing(Redis()) as source:
        source.run(("SELECT", database), *fill(KEYS))
        began = time.monotonic()
        command = [cluster.program, "import", f"{source.url}/{database}", "-t", cluster.topology]
        with contextlib.closing(Follower(command)) as follower:
            follower.hear("all keys are copied")
            copied = time.monotonic()
            follower.press_enter()
            assert follower.end() == 0, follower.said
    pause = time.monotonic() - copied
    print(f"{KEYS} keys in database {database}: first copy {copied - began:.1f} s, cut-over {pause:.1f} s")
    return pause < copied - began


if __name__ == "__main__":
    with Cluster(sites="eu,us,ap", wan_delay="40ms") as stretched:
        results = [is_short(stretched, database) for database in (0, 1)]
    sys.exit(not all(results))

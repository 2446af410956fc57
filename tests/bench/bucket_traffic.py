#!/usr/bin/env python3
"""Counts the requests and bytes of backups in a SeaweedFS, for "Traffic of a bucket" in docs/operations/backup.md.

    ATOLL=build/atoll tests/bench/bucket_traffic.py

One key changes between two backups. An increment is counted before and after 24 further backups, and the counts are
extrapolated to the 336 backups that a folder has after two weeks. The probes of single bytes grow with the chain
instead, so they are extrapolated to the mean length of a chain."""

import collections
import contextlib
import json
import os
import subprocess
import sys
import time
from pathlib import Path
from typing import Any, Callable, Iterator

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "cluster"))
from backups import write  # noqa: E402
from cluster import ATOLL, Cluster  # noqa: E402
from object_store import ObjectStore, Relay, isolate  # noqa: E402

KEYS, FURTHER_BACKUPS, KEPT_BACKUPS, BACKUPS_OF_MONTH = 20_000, 24, 336, 720
MEAN_CHAIN_FILES = 50
SECONDS_OF_MONTH, FOLLOWED_SECONDS = 30 * 86_400, 60


@contextlib.contextmanager
def counting(store: ObjectStore) -> Iterator[tuple[dict[str, str], collections.Counter[str]]]:
    """Yields the variables for a command, and its counts. The bytes include those of listings."""
    counts: collections.Counter[str] = collections.Counter()

    def count(method: str, path: str, pass_on: Callable[[], Any]) -> None:
        if method != "GET":
            counts[method] += 1
            return
        size = len(pass_on()[2])
        counts["LIST" if "?" in path else "probes" if size == 1 else "GET"] += 1
        counts["bytes down"] += size

    with Relay(store, count) as relay:
        yield {**os.environ, "AWS_ENDPOINT_URL": relay.url}, counts


def report(title: str, counts: collections.Counter[str], factor: float) -> None:
    print(title + ":", ", ".join(f"{count * factor:,.0f} {name}" for name, count in sorted(counts.items())), flush=True)


def measure(store: ObjectStore, cluster: Cluster, folder: str) -> None:
    def back_up(env: Any = None) -> Any:
        write(cluster, [("SET", "user:0", time.time())])
        return json.loads(cluster.run("backup", "-t", cluster.topology, "--to", folder, "--keep", "14d", "--json",
                                      env=env).stdout)

    full = back_up()
    for _ in range(3):  # The first increments read the header of the full backup as their parent.
        back_up()
    with counting(store) as (variables, early):
        back_up(env=variables)
    for _ in range(FURTHER_BACKUPS - 1):
        back_up()
    with counting(store) as (variables, late):
        increment = back_up(env=variables)
    print(f"{folder}: the full backup has {full['file_bytes']:,} bytes, and an increment {increment['file_bytes']:,}")
    report("  an early increment", early, 1)
    for name in late:
        late[name] = early[name] + (late[name] - early[name]) * KEPT_BACKUPS // FURTHER_BACKUPS
    del late["probes"]
    late["GET"] += MEAN_CHAIN_FILES
    report("  a month of hourly increments", late, BACKUPS_OF_MONTH)
    with counting(store) as (variables, counts):
        cluster.run("restore", "-t", cluster.topology, folder, "--replace", "--yes", env=variables)
    report("  a restore", counts, 1)


def measure_follower(store: ObjectStore, cluster: Cluster, folder: str) -> None:
    with counting(store) as (variables, counts), subprocess.Popen(
            [ATOLL, "backup", "-t", cluster.topology, "--to", folder, "--follow"], env=variables,
            stdout=subprocess.PIPE, text=True) as follower:
        assert follower.stdout
        next(line for line in follower.stdout if "can be restored" in line)
        counts.clear()
        time.sleep(FOLLOWED_SECONDS)
        follower.kill()
    report("  a month of following, without merges", counts, SECONDS_OF_MONTH / FOLLOWED_SECONDS)


def main() -> None:
    store = ObjectStore()
    store.create()
    with contextlib.closing(store), Cluster(regions="eu", nodes=1) as cluster:
        os.environ.update(store.variables)
        store.start()
        write(cluster, [("SET", f"user:{n}", os.urandom(500).hex()) for n in range(KEYS)])
        measure(store, cluster, "s3://backups/without-feed")
        cluster.run("topology", "feed", "24", "-t", cluster.topology)
        measure(store, cluster, "s3://backups/with-feed")
        measure_follower(store, cluster, "s3://backups/with-feed")


if __name__ == "__main__":
    isolate()
    main()

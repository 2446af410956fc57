#!/usr/bin/env python3
"""The outage of the endurance benchmark: a cache turns over twenty times while the other region is cut off.

    tests/bench/endurance_outage.py [--build build] [--cache-mib 16]      # runs only this part

The cache holds hashes and counters with TTLs of 30 days. Each eviction leaves a fence, which no horizon can end during
the outage. No write may fail, and the disk space must level off. The replication backlog has a limit of its own, which
this run lowers so that the backlog is full early."""

from __future__ import annotations

import argparse
import os
import sys
from typing import Any

from endurance_loads import CACHE_DATABASE, OBJECT_BYTES, cached_objects
from endurance_sampler import MIB, disk_mib
from endurance_verdict import TURNOVERS, judge_outage
from servers import Client, say
from stored_rows import stored_rows

from cluster import Cluster  # The module servers has added their folder to the path.

PIPELINES_AT_ONCE = 16


def count_failed_writes(client: Client, cache_bytes: int) -> int:
    """Writes as many bytes as the cache holds."""
    failed = 0
    for _ in range(0, cache_bytes, PIPELINES_AT_ONCE * OBJECT_BYTES):
        commands = [command for _ in range(PIPELINES_AT_ONCE) for command in cached_objects("eu")]
        client.raw(b"".join(commands))
        failed += sum(not isinstance(client.read(), int) for _ in commands)
    return failed


def measure_outage(build: str, cache_mib: int) -> list[dict[str, Any]]:
    """Returns one record for each turnover."""
    records = []
    with Cluster(regions="eu,us", nodes=1, program=os.path.join(build, "atoll"), memtable_bytes=cache_mib * MIB,
                 outbox_bytes_max=cache_mib * MIB) as cluster, Client(cluster.port("eu-1")) as client:
        cluster.run("topology", "database", str(CACHE_DATABASE), "--cache", f"{cache_mib}MiB", "-t", cluster.topology)
        client.call("SELECT", CACHE_DATABASE)
        cluster.cut("eu", "us")
        folder = cluster.node_dir("eu-1")
        for turnover in range(1, TURNOVERS + 1):
            failed = count_failed_writes(client, cache_mib * MIB)
            records.append({"turnover": turnover, "outage_failed": failed, "outage_disk": disk_mib(folder),
                            "outage_rows": stored_rows(folder)})
            say("turnover {turnover}: {outage_disk:.1f} MiB, {outage_rows} rows".format(**records[-1]))
        cluster.heal()
        cluster.atoll("digest", "--wait", "120")
    return records


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build")
    parser.add_argument("--cache-mib", type=int, default=16, help="the size of the cache (default: 16)")
    options = parser.parse_args()
    if options.cache_mib < 1:
        parser.error("--cache-mib must be at least 1")
    verdict = judge_outage(measure_outage(options.build, options.cache_mib))
    print(f"{'ok' if verdict.passed else 'FAILED':7}{verdict.text}")
    return 0 if verdict.passed else 1


if __name__ == "__main__":
    sys.exit(main())

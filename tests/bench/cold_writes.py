#!/usr/bin/env python3
"""Measures pipelined writes to random keys on one node whose data file is three times the memory that the node may use.
The reference is the same node with the whole file in the page cache. The memory is limited by a control group, so the
benchmark needs root.

    sudo tests/bench/cold_writes.py [--build build] [--keys 10000000]"""

import argparse
import os
import tempfile
import time
from pathlib import Path

from cold_reads import limited
from kept_node import KeptNode
from many_keys import benchmark, cached, load
from optimized import optimized_build
from servers import cpu_seconds

DATA_PER_MEMORY, PIPELINE_DEPTH = 3, 16


def measure_writes(name: str, node: KeptNode, keys: int, requests: int) -> None:
    """The first writes only fill the memtables, and are therefore not measured."""
    benchmark(node, keys, "SET", requests // 4, PIPELINE_DEPTH)
    began, cpu, read = time.monotonic(), cpu_seconds(node.pid), node.process_figure("io", "read_bytes")
    benchmark(node, keys, "SET", requests, PIPELINE_DEPTH)
    print(f"{name}: {requests / (time.monotonic() - began):,.0f} writes a second, each with "
          f"{1e6 * (cpu_seconds(node.pid) - cpu) / requests:.1f} µs of CPU and "
          f"{(node.process_figure('io', 'read_bytes') - read) / requests:,.0f} bytes from the disk", flush=True)


def restart_without_cache(node: KeptNode) -> None:
    """The cached pages would stay charged to the benchmark's own control group."""
    node.kill()
    with open(node.data_file, "rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    node.start()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--keys", type=int, default=10_000_000, help="a multiple of 100,000")
    parser.add_argument("--requests", type=int, default=2_000_000, help="of each measurement")
    parser.add_argument("--base-port", type=int, default=21000)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="atoll-cold-writes-") as folder:
        node = KeptNode(options.build, Path(folder) / "cluster", options.base_port)
        try:
            node.start()
            load(node, options.keys)
            with cached(node, lock=False):
                measure_writes("cached", node, options.keys, options.requests)
            megabytes = (node.data_file.stat().st_blocks * 512 >> 20) // DATA_PER_MEMORY
            restart_without_cache(node)
            with limited(node.pid, megabytes):
                measure_writes(f"limited to {megabytes} MiB", node, options.keys, options.requests)
        finally:
            node.kill()


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Measures the disk space, the traffic and the balance of partitions that the sizing page cites. Other load on the
machine does not change them.

    tests/bench/sizes.py [--build build]"""

from __future__ import annotations

import argparse
import json
import random
import re
import statistics
import subprocess
import tempfile
import urllib.request
from pathlib import Path

from optimized import optimized_build
from servers import Client, System, atoll, seconds_to_converge

HTTP_PORT_OFFSET, PIPELINE, NODES = 1000, 100, 3
SMALL_VALUE_BYTES, SMALL_WRITES, LARGE_DATA_BYTES = 100, 20_000, 500_000_000
RINGS = 40


def metric(port: int, name: str, label: str = "") -> float:
    """Reads a metric of the node with this Redis port."""
    with urllib.request.urlopen("http://127.0.0.1:{}/metrics".format(port + HTTP_PORT_OFFSET)) as reply:
        return float(re.findall(r"(?m)^{}\b.*{}.* (\S+)$".format(name, label), reply.read().decode())[0])


def write(system: System, count: int, value_bytes: int) -> None:
    value = random.randbytes(value_bytes)
    with Client(system.port) as client:
        for _ in range(count // PIPELINE):
            keys = ["key:{:012}".format(random.randrange(10**12)) for _ in range(PIPELINE)]
            client.raw(b"".join(Client.encode("SET", key, value) for key in keys))
            if any(client.read() != "OK" for _ in keys):
                raise SystemExit("a SET has failed")


def measure_replication(build: str, system: System) -> None:
    folder = Path(str(system.topology)).parent

    def sent() -> float:
        seconds_to_converge(build, str(system.topology))
        return sum(metric(system.port + i, "atoll_wan_uncompressed_bytes_total", '"sent"') for i in range(NODES))
    before = sent()
    blocks = sum(path.stat().st_blocks for path in (folder / "eu-1").rglob("*"))
    print("An empty node occupies {:.0f} MiB.".format(blocks / 2048))
    write(system, SMALL_WRITES, SMALL_VALUE_BYTES)
    print("A SET of 100 bytes sends {:.0f} bytes to another region.".format((sent() - before) / SMALL_WRITES))

    subprocess.run([Path(build, "atoll"), "dev", "kill", "us", "--dir", folder], check=True, capture_output=True)

    def writes_until_log_grows() -> tuple[int, float]:
        """The log grows by whole segments."""
        writes, size = 0, metric(system.port, "atoll_log_bytes")
        while (grown := metric(system.port, "atoll_log_bytes") - size) <= 0:
            write(system, 10 * PIPELINE, SMALL_VALUE_BYTES)
            writes += 10 * PIPELINE
        return writes, grown
    writes_until_log_grows()
    writes, grown = writes_until_log_grows()
    print("A backlog of 1 GiB holds {:.1f} million such updates.".format(2**30 / grown * writes / 1e6))


def imbalance(build: str, partitions: int, nodes: int) -> tuple[float, float]:
    """Creates a ring. Returns the most partitions that a node leads, and that a node stores, relative to the mean."""
    command = [Path(build, "atoll"), "topology"]
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run([*command, "init", folder, "--regions", "eu", "--nodes", str(nodes), "--partitions",
                        str(partitions)], check=True, capture_output=True)
        report = json.loads(subprocess.check_output([*command, "check", "--json", Path(folder, "topology.toml")]))
    members = report["regions"][0]["nodes"]
    return (max(node["first_of_partitions"] for node in members) * nodes / partitions,
            max(node["replica_of_partitions"] for node in members) * nodes / (NODES * partitions))


def measure_balance(build: str) -> None:
    print("| Partitions | 3 nodes | 10 nodes | 30 nodes |\n| --- | --- | --- | --- |")
    for partitions in (16, 64, 256, 1024):
        samples = [[imbalance(build, partitions, nodes) for _ in range(RINGS)] for nodes in (3, 10, 30)]
        cells = ["{:.1f} ({:.1f})".format(*map(statistics.mean, zip(*rings))) for rings in samples]
        print("| {} | {} |".format(partitions, " | ".join(cells)))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build)
    parser.add_argument("--base-port", type=int, default=21000)
    options = parser.parse_args()
    measure_balance(options.build)
    with atoll(options.build, ["eu", "us"], NODES, options.base_port) as system:
        measure_replication(options.build, system)
    for value_bytes in (2_100, 10_000, 100_000):
        with atoll(options.build, ["eu"], 1, options.base_port) as system:
            write(system, LARGE_DATA_BYTES // value_bytes, value_bytes)
            factor = metric(system.port, "atoll_map_bytes") / LARGE_DATA_BYTES
            print("Values of {:,} bytes occupy {:.1f} times their size.".format(value_bytes, factor))


if __name__ == "__main__":
    main()

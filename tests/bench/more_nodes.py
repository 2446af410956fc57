#!/usr/bin/env python3
"""Measures what a request costs a region's busiest event loop as the region grows.

    tests/bench/more_nodes.py [--nodes 3 6 12 24] [--rounds 3]

Real nodes run on this machine. valkey-benchmark sends SET or GET with 100 bytes on 16 connections for each node. Plain
clients send any key to any node, and cluster clients send each key to its coordinator. The sizes take turns, each round
starts new clusters, and the median round counts.

All nodes share this machine's processors, so the benchmark gives no throughput. The data is kept in the current
directory."""

import argparse
import os
import re
import statistics
import subprocess
import sys
import time
import tomllib
import urllib.request
from typing import NamedTuple

import servers
from optimized import optimized_build
from valkey_compare import program

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from ports import CLUSTER_PORT_OFFSET  # noqa: E402

CONNECTIONS_OF_NODE, VALUE_BYTES, KEYS = 16, 100, 10_000
NODES_MAX = 44  # A larger dev cluster has its cluster ports elsewhere.
STABLE_SECONDS, SETTLE_SECONDS_MAX = 4, 120
LOADS = [(command, clients) for clients in ("plain", "cluster") for command in ("SET", "GET")]


class Cost(NamedTuple):
    """Each figure is for one request."""
    loop_us: float
    packets: float
    syncs: float


class Counters(NamedTuple):
    loop_ns: list[int]
    packets: int
    syncs: float


class Region:
    def __init__(self, system: servers.System) -> None:
        assert system.topology
        with open(system.topology, "rb") as file:
            self.ports = [node["ports"] for node in tomllib.load(file)["node"]]
        self.pids = system.pids

    def metric(self, name: str) -> list[float]:
        values = []
        for ports in self.ports:
            with urllib.request.urlopen(f"http://127.0.0.1:{ports['http']}/metrics", timeout=30) as response:
                values.append(float(re.findall(rf"^{name} (\S+)$", response.read().decode(), re.M)[0]))
        return values

    def await_last_handover(self) -> None:
        shares = None
        for _ in range(SETTLE_SECONDS_MAX // STABLE_SECONDS):
            before, shares = shares, self.metric("atoll_partitions_coordinated")
            if shares == before:
                return
            time.sleep(STABLE_SECONDS)
        raise SystemExit(f"the coordinators of {len(self.ports)} nodes still change after {SETTLE_SECONDS_MAX} s")

    def packets(self) -> int:
        """Counts the TCP segments with data on the open connections between the nodes."""
        ends = " or ".join(f"{side} = :{ports[kind]}" for ports in self.ports for kind in ("ring", "peer")
                           for side in ("sport", "dport"))
        sockets = subprocess.check_output(["ss", "-tinH", "state", "established", ends], text=True)
        return sum(map(int, re.findall(r"\bdata_segs_out:(\d+)", sockets)))

    def counters(self) -> Counters:
        loop_ns = []
        for pid in self.pids:  # The event loop is the daemon's first thread.
            with open(f"/proc/{pid}/task/{pid}/schedstat", encoding="utf-8") as file:
                loop_ns.append(int(file.read().split()[0]))
        return Counters(loop_ns, self.packets(), sum(self.metric("atoll_log_syncs_total")))


def send_load(region: Region, command: str, clients: str, options: argparse.Namespace) -> None:
    nodes, first = len(region.ports), region.ports[0]["resp"]
    if clients == "cluster":  # Each request gets the hash tag of a random slot, so one name gives 16,384 keys.
        runs = [(first + CLUSTER_PORT_OFFSET, nodes, ["--cluster", "-r", "1"])]
    else:
        runs = [(ports["resp"], 1, ["-r", str(KEYS)]) for ports in region.ports]
    processes = [subprocess.Popen([program(options, "valkey-benchmark"), "-p", str(port), "-t", command, "-q", "-d",
                                   str(VALUE_BYTES), "-c", str(CONNECTIONS_OF_NODE * share), "-n",
                                   str(options.requests * share // nodes), *more],
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
                 for port, share, more in runs]
    outputs = [process.communicate()[0] for process in processes]
    for process, output in zip(processes, outputs, strict=True):
        if process.returncode != 0 or "Error" in output:
            raise SystemExit(f"valkey-benchmark has failed on {nodes} nodes: {output[-500:]}")


def measure(region: Region, command: str, clients: str, options: argparse.Namespace) -> Cost:
    before = region.counters()
    send_load(region, command, clients, options)
    after = region.counters()
    busiest_ns = max(late - early for early, late in zip(before.loop_ns, after.loop_ns, strict=True))
    return Cost(*(total / options.requests
                  for total in (busiest_ns / 1000, after.packets - before.packets, after.syncs - before.syncs)))


def cell_of(rounds: list[Cost]) -> str:
    return "{:.1f}; {:.2f}; {:.2f}".format(*map(statistics.median, zip(*rounds, strict=True)))


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, nargs="+", default=[3, 6, 12, 24], help="the sizes of the region")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--requests", type=int, default=48_000, help="of each measurement")
    parser.add_argument("--base-port", type=int, default=7000)
    parser.add_argument("--valkey", help="the folder of Valkey's programs (default: search PATH)")
    options = parser.parse_args()
    if not all(1 <= nodes <= NODES_MAX for nodes in options.nodes):
        parser.error(f"--nodes: expected sizes from 1 to {NODES_MAX}")
    if options.rounds < 1 or options.requests < CONNECTIONS_OF_NODE * max(options.nodes):
        parser.error("expected at least one round, and one request for each connection")
    program(options, "valkey-benchmark")
    return options


def main() -> None:
    options = parse_options()
    build = optimized_build()
    costs: dict[tuple[int, str, str], list[Cost]] = {}
    for turn in range(options.rounds):
        for nodes in options.nodes:
            servers.say(f"round {turn + 1} of {options.rounds}: {nodes} nodes")
            with servers.atoll(build, ["eu"], nodes, options.base_port) as system:
                region = Region(system)
                region.await_last_handover()
                for load in LOADS:
                    costs.setdefault((nodes, *load), []).append(measure(region, *load, options))
    rows = [["nodes", *(f"{command}, {clients} clients" for command, clients in LOADS)], ["---"] * (len(LOADS) + 1),
            *([str(nodes), *(cell_of(costs[nodes, *load]) for load in LOADS)] for nodes in options.nodes)]
    print("Each cell has the busiest loop's microseconds, the packets and the syncs for one request.\n")
    print("\n".join("| " + " | ".join(row) + " |" for row in rows))


if __name__ == "__main__":
    main()

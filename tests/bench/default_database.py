#!/usr/bin/env python3
"""Compares two builds on programs whose transactions and moves span the groups of database 0.

    tests/bench/default_database.py --build build --reference OTHER/build [--loads rq smove] [--rounds 3]

Each build has a ring of three nodes, and the builds take turns. Sidekiq, RQ and Celery run unchanged, with the
producers and the busy workers of site_queues.py at each node. In the load `smove`, 24 clients move the members of one
set into one other set. The table has the median of each rate.

The exit status is 1 if a job or a member is lost or repeated, or if a rate is below 0.9 of the reference's rate.
Debian has ruby-sidekiq, python3-rq and python3-celery. The data is kept in the current directory."""

import argparse
import collections
import contextlib
import functools
import itertools
import os
import shutil
import statistics
import sys
import tempfile
import time
from typing import Callable

import servers
from optimized import optimized_build
from pipelined_load import Pipeline, PipelinedLoad
from servers import Client
from site_queues import HERE, LIBRARIES, Server, measure, positive

NODES, MOVERS_PER_NODE = 3, 8
RATIO_MIN = 0.9  # This leaves room for the noise of short rounds.

Rates = dict[str, float]


def run_jobs(name: str, server: Server, options: argparse.Namespace) -> Rates:
    with tempfile.TemporaryDirectory(prefix="atoll-jobs-") as folder:
        shutil.copytree(os.path.join(HERE, "site_jobs"), folder, dirs_exist_ok=True)
        result = measure(server, 0, LIBRARIES[name], LIBRARIES[name].workers["busy"], folder, options.seconds)
    if result.lost or result.repeated:
        raise SystemExit(f"{name} on the {server.name} has lost {result.lost} jobs, and repeated {result.repeated}")
    return {"enqueued": result.enqueued, "ran": result.ran}


def move_members(server: Server, options: argparse.Namespace) -> Rates:
    members = itertools.count()

    def next_move(_: int) -> Pipeline:
        return Pipeline([Client.encode("SMOVE", "pending", "done", next(members))])

    with Client(server.nodes[0]) as client:
        client.call("SADD", "pending", *range(options.moves))
        began = time.monotonic()
        with PipelinedLoad(server.ports, next_move, connections_per_port=MOVERS_PER_NODE,
                           commands_max=options.moves) as load:
            load.wait()
        seconds, tally = time.monotonic() - began, load.take_tally()
        sizes = [client.call("SCARD", key) for key in ("pending", "done")]
    if tally.failed or sizes != [0, options.moves]:
        raise SystemExit(f"found sets of {sizes} members on the {server.name}, expected [0, {options.moves}]; "
                         f"{tally.failed} moves have failed {tally.last_error}")
    return {"moved": options.moves / seconds}


LOADS: dict[str, Callable[[Server, argparse.Namespace], Rates]] = {
    **{name: functools.partial(run_jobs, name) for name in ("sidekiq", "rq", "celery")}, "smove": move_members}


def compare(load: str, reference: Server, build: Server, options: argparse.Namespace) -> bool:
    rates: dict[str, dict[str, list[float]]] = collections.defaultdict(lambda: collections.defaultdict(list))
    for turn in range(options.rounds):
        for server in (build, reference) if turn % 2 else (reference, build):
            for figure, rate in LOADS[load](server, options).items():
                rates[figure][server.name].append(rate)
            with Client(server.nodes[0]) as client:
                client.call("FLUSHALL")
    holds = True
    for figure, of_servers in rates.items():
        before, after = (statistics.median(of_servers[server.name]) for server in (reference, build))
        holds &= after >= RATIO_MIN * before
        print(f"{load:8} {figure + '/s':11} {before:9.1f} {after:9.1f} {after / max(before, 0.1):6.2f}", flush=True)
    return holds


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build", type=optimized_build, help="the folder of Atoll's programs")
    parser.add_argument("--reference", required=True, type=optimized_build, help="the folder of another build")
    parser.add_argument("--loads", nargs="+", choices=list(LOADS), default=list(LOADS))
    parser.add_argument("--rounds", type=positive, default=3)
    parser.add_argument("--seconds", type=positive, default=5, help="of each round of jobs (default: 5)")
    parser.add_argument("--moves", type=positive, default=3000, help="in each round of smove (default: 3000)")
    parser.add_argument("--base-port", type=int, default=22000)
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        def start(name: str, folder: str, base_port: int) -> Server:
            first = stack.enter_context(servers.atoll(folder, ["eu"], NODES, base_port)).port
            ports = list(range(first, first + NODES))
            return Server(name, ports, ports)

        reference = start("reference", options.reference, options.base_port)
        build = start("build", options.build, options.base_port + 100)
        print("load     figure      reference     build  ratio")
        return 0 if all([compare(load, reference, build, options) for load in options.loads]) else 1


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Measures how long one change among many users holds the event loops of a region with three nodes.

For each kind of change, the table has the CPU time of the busiest event loop, and the longest PING at any node.
CPU covers all turns while the command runs, including the PINGs. TURN is the most CPU time of a loop across two
consecutive PINGs, which bounds its longest turn even on a busy machine.
The row "nothing" shows the noise of 100 ms.

    ATOLL=build/atoll tests/bench/many_users.py [--users 10000] [--rounds 7]"""

import argparse
import os
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, Callable

from optimized import optimized_build

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "cluster"))
from cluster import Cluster, wait_until  # noqa: E402
from resp_client import Client  # noqa: E402


def loop_ms(pid: int) -> float:
    return int(Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e6


def measure(change: Callable[[], Any], pids: list[int], watchers: list[Any]) -> tuple[float, float, float]:
    samples, longest = [[loop_ms(pid)] * 2 for pid in pids], 0.0
    with ThreadPoolExecutor() as pool:
        running = pool.submit(change)
        while not running.done():
            for watcher, pid, own in zip(watchers, pids, samples):
                began = time.perf_counter()
                watcher.call("PING")
                longest = max(longest, time.perf_counter() - began)
                own.append(loop_ms(pid))
            time.sleep(0.005)
        running.result()
    for pid, own in zip(pids, samples):
        own.append(loop_ms(pid))
    turn = max(after - before for own in samples for before, after in zip(own, own[2:]))
    return max(own[-1] - own[0] for own in samples), turn, longest * 1000


def run(cluster: Any, users: int, rounds: int) -> None:
    root = dict(os.environ, ATOLL_KEY=os.path.join(cluster.node_dir("eu-1"), "node.key"))

    def access(*words: str, check: bool = True) -> Any:
        return cluster.run("access", *words, "-t", cluster.topology, env=root, check=check)

    def acl(*words: str) -> None:
        reply = admin.call("ACL", *words)
        assert reply in ("OK", 1), reply

    cluster.run("access", "init", "--cluster", "-t", cluster.topology)
    password = access("add", "admin", "--may", "users", "--may", "status").stdout.strip()
    file = Path(cluster.root, "users.acl")
    file.write_text("".join(f"user u{i} on >secret{i} ~u{i}:* &u{i}:* +@all\n" for i in range(users)))
    imported = access("import", str(file), check=False)
    assert imported.returncode in (0, 3), imported.stderr  # On a busy machine, the confirmation comes too late.
    wait_until("all nodes have the users", lambda: access("check", check=False).returncode == 0)
    admin, *watchers = (Client(cluster.port(node)) for node in ("eu-1", *cluster.names()))
    for client in (admin, *watchers):
        assert client.call("AUTH", "admin", password) == "OK"
    pids = [int(watcher.call("INFO", "server").split(b"process_id:")[1].split()[0]) for watcher in watchers]
    names = (f"u{i}" for i in range(users))
    changes: dict[str, Callable[[], Any]] = {
        "nothing": lambda: time.sleep(0.1),
        "ACL SETUSER": lambda: acl("SETUSER", next(names), "resetpass", ">new"),
        "ACL DELUSER": lambda: acl("DELUSER", next(names)),
        "atoll access add --key": lambda: access("add", name := next(names), "--key", f"{cluster.root}/{name}.key")}
    print(f"{users} users, in ms (median, maximum)")
    for title, change in changes.items():
        cpu, turn, ping = zip(*(measure(change, pids, watchers) for _ in range(rounds)))
        print(f"{title:24} CPU {statistics.median(cpu):7.1f} {max(cpu):7.1f}"
              f"    TURN {statistics.median(turn):7.1f} {max(turn):7.1f}"
              f"    PING {statistics.median(ping):7.1f} {max(ping):7.1f}", flush=True)


if __name__ == "__main__":
    optimized_build()
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--users", type=int, default=10_000)
    parser.add_argument("--rounds", type=int, default=7)
    options = parser.parse_args()
    with Cluster(regions="eu", partitions=1) as started:
        run(started, options.users, options.rounds)

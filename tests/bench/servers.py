"""The servers that the benchmarks compare, each as a context that ends its processes and removes its files."""

from __future__ import annotations

import contextlib
import glob
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from typing import Iterator, NamedTuple, Optional, Sequence

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from resp_client import Client  # noqa: E402

START_SECONDS_MAX = 30


class System(NamedTuple):
    port: int  # for Redis clients
    pids: list[int]
    topology: Optional[str] = None  # the file of an Atoll cluster
    cluster_mode: bool = False  # whether the port speaks Redis Cluster


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def cpu_seconds(pid: int) -> float:
    """The processor time of the process's running threads."""
    nanoseconds = 0
    for path in glob.glob("/proc/{}/task/*/schedstat".format(pid)):
        with contextlib.suppress(OSError), open(path) as file:
            nanoseconds += int(file.read().split()[0])
    return nanoseconds / 1e9


def wait_for(port: int, section: str = "server", text: str = "") -> None:
    """Waits until the server on the port has the text in that section of INFO."""
    deadline = time.monotonic() + START_SECONDS_MAX
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError), Client(port) as client:
            info = client.call("INFO", section)
            if isinstance(info, bytes) and text.encode() in info:
                return
        time.sleep(0.05)
    raise SystemExit("the server on port {} did not become ready".format(port))


@contextlib.contextmanager
def redis_server(program: str = "redis-server", replicas: int = 0, more: Sequence[str] = ()) -> Iterator[System]:
    """A server that syncs every write, with replicas that do the same. Each server has its own session, like a node of
    `atoll dev`, because Linux can divide the processors by session."""
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="atoll-redis-", dir=os.getcwd()))
        process = subprocess.Popen(
            [program, "--bind", "127.0.0.1", "--port", str(port), "--dir", directory, "--save", "", "--appendonly",
             "yes", "--appendfsync", "always", "--auto-aof-rewrite-percentage", "0", "--repl-diskless-sync-delay", "0",
             *more], stdout=subprocess.DEVNULL, start_new_session=True)
        stack.callback(process.wait)
        stack.callback(process.terminate)
        wait_for(port)
        pids = [process.pid]
        for _ in range(replicas):
            replica = stack.enter_context(redis_server(program, more=["--replicaof", "127.0.0.1", str(port)]))
            wait_for(replica.port, "replication", "master_link_status:up")
            wait_for(replica.port, "persistence", "aof_rewrite_in_progress:0")
            pids += replica.pids
        yield System(port, pids)


@contextlib.contextmanager
def atoll(build: str, regions: Sequence[str], nodes: int, base_port: int, more: Sequence[str] = ()) -> Iterator[System]:
    """A cluster of `atoll dev`. The port is that of its first node."""
    directory = tempfile.mkdtemp(prefix="atoll-bench-", dir=os.getcwd())
    command = [os.path.join(build, "atoll"), "dev"]
    place = ["--dir", os.path.join(directory, "dev")]
    try:
        subprocess.run([*command, "up", "--regions", ",".join(regions), "--nodes", str(nodes), "--base-port",
                        str(base_port), "--wan-delay", "0ms", *place, *more], check=True, stdout=subprocess.DEVNULL,
                       stderr=subprocess.DEVNULL)
        pids = []
        for region in regions:
            for j in range(1, nodes + 1):
                with open(os.path.join(directory, "dev", "{}-{}".format(region, j), "pid")) as file:
                    pids.append(int(file.read().split()[0]))
        yield System(base_port + 1, pids, os.path.join(directory, "dev", "topology.toml"))
    finally:
        subprocess.run([*command, "down", *place], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        shutil.rmtree(directory, ignore_errors=True)


def seconds_to_converge(build: str, topology: str) -> float:
    """The time from now until every node has the same digest."""
    began = time.monotonic()
    result = subprocess.run([os.path.join(build, "atoll"), "digest", "-t", topology, "--wait", "120"],
                            capture_output=True, text=True)
    if result.returncode != 0:
        raise SystemExit("the regions are not equal after two minutes: " + result.stdout + result.stderr)
    return time.monotonic() - began


def write_into(path: str, mark: str, lines: Sequence[str]) -> None:
    """Replaces the lines of a document between the comments with the mark and with the word "end"."""
    with open(path) as file:
        text = file.read()
    found = re.search(r"(<!-- {} -->\n).*?(<!-- end -->)".format(mark), text, re.S)
    if not found:
        raise SystemExit("{}: found no lines <!-- {} --> and <!-- end -->".format(path, mark))
    with open(path, "w") as file:
        file.write(text[:found.end(1)] + "\n" + "\n".join(lines) + "\n\n" + text[found.start(2):])

"""A cluster of one node in a folder, which outlasts the benchmark, so that its data is loaded only once."""

from __future__ import annotations

import contextlib
import json
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path
from typing import Any, Iterator

from servers import Client

PARTITIONS = 256
PORT_OFFSETS = {"resp": 0, "http": 1000, "peer": 2000, "client": 3000, "ring": 4000}


class KeptNode:
    """The node is eu-1 at first. Each replacement gets the next number."""

    def __init__(self, build: str, folder: Path, base_port: int, shrink: int = 1) -> None:
        """`shrink` divides the memtable and the number of partitions of a new node."""
        self.build, self.folder, self.topology = Path(build), folder, folder / "topology.toml"
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        if not self.topology.exists():
            self.run("dev", "up", "--regions", "eu", "--nodes", "1", "--base-port", base_port, "--dir", folder,
                     "--partitions", PARTITIONS // shrink)
            self.run("dev", "down", "--dir", folder)
            smaller = "memtable_bytes = {}".format(self.setting("memtable_bytes") // shrink)
            self.topology.write_text(re.sub(r"memtable_bytes = \d+", smaller, self.topology.read_text()))

    def run(self, *words: object) -> str:
        done = subprocess.run([self.build / "atoll", *map(str, words)], capture_output=True, text=True)
        if done.returncode != 0 and words[0] != "status":
            raise SystemExit("`atoll {}` has failed: {}{}".format(words[0], done.stdout, done.stderr[-2000:]))
        return done.stdout

    def atoll(self, *words: object) -> str:
        return self.run(*words, "-t", self.topology)

    def setting(self, name: str) -> int:
        return int(re.findall(r"\b{} = (\d+)".format(name), self.topology.read_text())[0])

    @property
    def name(self) -> str:
        return "eu-{}".format(self.setting("number"))

    @property
    def port(self) -> int:
        return self.setting("resp")

    @property
    def pid(self) -> int:
        return self.processes[self.name].pid

    @property
    def data_file(self) -> Path:
        return self.folder / self.name / "rows" / "data.mdb"

    def status(self) -> Any:
        return json.loads(self.atoll("status", "--json"))["nodes"][0]

    def process_figure(self, file: str, name: str) -> int:
        return int(re.findall(r"^{}:\s+(\d+)".format(name), Path("/proc", str(self.pid), file).read_text(), re.M)[0])

    def launch(self, name: str, topology: Path, *more: str) -> None:
        self.processes[name] = subprocess.Popen(
            [self.build / "atolld", "--node", name, "--notice", "0", "--data", self.folder / name, "--topology",
             topology, "--log-file", self.folder / (name + ".log"), *more])

    def start(self) -> None:
        """Returns when the node serves all partitions."""
        self.launch(self.name, self.topology)
        while self.processes[self.name].poll() is None:
            with contextlib.suppress(OSError):
                Client(self.port).close()
                if self.status().get("epochs_held") == self.setting("partitions"):
                    return
            time.sleep(0.01)
        raise SystemExit("{0} has exited; see {1}/{0}.log".format(self.name, self.folder))

    @contextlib.contextmanager
    def resumed(self) -> Iterator[None]:
        """Suspends the node afterwards, so that its background work is not charged to another node."""
        self.processes[self.name].send_signal(signal.SIGCONT)
        yield
        self.processes[self.name].send_signal(signal.SIGSTOP)

    def kill(self) -> None:
        while self.processes:
            process = self.processes.popitem()[1]
            process.kill()
            process.wait()

    def replace(self, *options: str) -> None:
        """Moves all data to a new node, and deletes the old node. An interrupted replacement continues."""
        old, number, path = self.name, self.setting("number") + 1, self.folder / "next.toml"
        new = "eu-{}".format(number)
        if not path.exists():
            key = self.run("topology", "keygen", "--out", self.folder / new / "node.key").strip()
            ports = ", ".join("{} = {}".format(kind, self.port + 1 + offset) for kind, offset in PORT_OFFSETS.items())
            path.write_text(self.topology.read_text().split("[[node]]")[0] + "\n".join([
                "[[node]]", 'name = "{}"'.format(new), "number = {}".format(number), 'region = "eu"', 'zone = "a"',
                'address = "127.0.0.1"', "ports = {{ {} }}".format(ports), 'public_key = "{}"\n'.format(key)]))
        self.launch(new, path, "--join")
        while True:
            try:
                Client(self.port + 1 + PORT_OFFSETS["client"]).close()
                break
            except OSError:
                if self.processes[new].poll() is not None:
                    raise SystemExit("{0} has exited; see {1}/{0}.log".format(new, self.folder)) from None
                time.sleep(0.05)
        self.atoll("topology", "apply", path, *options)
        path.replace(self.topology)
        self.processes[old].kill()
        self.processes.pop(old).wait()
        shutil.rmtree(self.folder / old)

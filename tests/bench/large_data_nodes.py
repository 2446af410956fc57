"""Limits the memory of a dev cluster's daemons, and records what they use. It needs root for the control groups."""

from __future__ import annotations

import contextlib
import os
import re
import threading
from pathlib import Path
from typing import Iterator

from cold_reads import limited

POLL_SECONDS = 0.25


def daemons_in(directory: str) -> Iterator[int]:
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            words = (process / "cmdline").read_text().split("\0")
            if words[0].endswith("atolld") and any(word.startswith(directory) for word in words):
                yield int(process.name)


def field_of(path: str, name: str) -> int:
    found = re.search(r"^{}:\s*(\d+)".format(name), Path(path).read_text(), re.M)
    return int(found[1]) if found else 0


def loopback_bytes() -> int:
    return field_of("/proc/net/dev", " *lo")


def evict(directory: str) -> None:
    """Drops the nodes' files from the page cache, where they may be charged to no node."""
    os.sync()
    for path in Path(directory).glob("*/*/*"):
        with contextlib.suppress(OSError), open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Watcher:
    """Also finds the daemons that start later. `peak_bytes` is the most memory of one daemon, less its page cache."""

    def __init__(self, directory: str, memory_megabytes: int) -> None:
        self.directory, self.memory_megabytes = directory, memory_megabytes
        self.peak_bytes = 0
        self.read_by_pid: dict[int, int] = {}
        self.groups = contextlib.ExitStack()
        self.ends = threading.Event()
        self.thread = threading.Thread(target=self.watch)

    def __enter__(self) -> Watcher:
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.ends.set()
        self.thread.join()
        self.groups.close()

    def read_bytes(self) -> int:
        return sum(self.read_by_pid.copy().values())

    def watch(self) -> None:
        while not self.ends.wait(POLL_SECONDS):
            for pid in daemons_in(self.directory):
                with contextlib.suppress(ProcessLookupError, FileNotFoundError):
                    if pid not in self.read_by_pid:
                        self.groups.enter_context(limited(pid, self.memory_megabytes))
                    self.read_by_pid[pid] = field_of(f"/proc/{pid}/io", "read_bytes")
                    self.peak_bytes = max(self.peak_bytes, field_of(f"/proc/{pid}/status", "RssAnon") << 10)

"""Measures the lag between regions as a client sees it, without trusting any figure of the nodes.

Each region writes a rising number to one key in every partition, once a second. The lag is the age of the oldest
acknowledged write that a read in another region misses. That age is up to a second too low if only a few partitions
lag. If busy nodes delay the probe's own writes and reads, the result is a range."""

from __future__ import annotations

import binascii
import bisect
import contextlib
import itertools
import threading
import time
from typing import NamedTuple

from servers import Client

SLOTS, PARTITIONS, KEYS_PER_READ = 16384, 256, 64
PAUSE_SECONDS, TIMEOUT_SECONDS = 0.2, 10
WRITERS = 4  # A busy node gives one connection too small a share for all keys of a region.


class Lag(NamedTuple):
    least: float = 0.0
    most: float = 0.0


def key_for_each_partition(prefix: str) -> list[str]:
    keys: dict[int, str] = {}
    names = (f"{prefix}:{number}" for number in itertools.count())
    while len(keys) < PARTITIONS:
        key = next(names)
        keys.setdefault(binascii.crc_hqx(key.encode(), 0) % SLOTS * PARTITIONS // SLOTS, key)
    return list(keys.values())


def read_at_once(port: int, keys: list[str]) -> list[bytes | None]:
    """Returns fewer values if a read fails. One long MGET would take a busy node seconds."""
    values = []
    with contextlib.suppress(OSError, EOFError), contextlib.ExitStack() as stack:
        clients = []
        for first in range(0, len(keys), KEYS_PER_READ):
            clients.append(stack.enter_context(Client(port, TIMEOUT_SECONDS)))
            clients[-1].send("MGET", *keys[first:first + KEYS_PER_READ])
        for client in clients:
            if isinstance(reply := client.read(), list):
                values += reply
    return values


class LagProbe:
    """Writes while its context lasts. `ports` has the port of one node for each region."""

    def __init__(self, ports: dict[str, int]) -> None:
        self._ports, self._stop = ports, threading.Event()
        # Each key has a list of its acknowledged numbers, with the times of their acknowledgements.
        self._written: dict[str, dict[str, list[tuple[int, float]]]] = {
            region: {key: [] for key in key_for_each_partition("probe:" + region)} for region in ports}
        self._writers = [threading.Thread(target=self._write, args=(region, writer), daemon=True)
                         for region in ports for writer in range(WRITERS)]

    def __enter__(self) -> LagProbe:
        for writer in self._writers:
            writer.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for writer in self._writers:
            writer.join()

    def count_writes(self) -> int:
        return sum(len(writes) for keys in self._written.values() for writes in keys.values())

    def lags_of(self, region: str) -> dict[str, Lag]:
        """Returns the seconds by which the region lags behind each other region, or nothing if the read fails."""
        probes = [(origin, key, writes) for origin, keys in self._written.items() if origin != region
                  for key, writes in keys.items()]
        asked = time.monotonic()
        values = read_at_once(self._ports[region], [key for _, key, _ in probes])
        if len(values) < len(probes):
            return {}
        lags, answered = {origin: Lag() for origin in self._written if origin != region}, time.monotonic()
        for (origin, _, writes), value in zip(probes, values):
            missing = bisect.bisect_left(writes, (int(value or -1) + 1, 0.0))
            least = asked - writes[missing][1] if missing < len(writes) else 0
            # The first missing write was due a second after the last visible write.
            most = answered - (writes[missing - 1][1] + 1) if missing > 0 else 0
            lags[origin] = Lag(max(lags[origin].least, least), max(lags[origin].most, least, most))
        return lags

    def _write(self, region: str, writer: int) -> None:
        keys, began, end = list(self._written[region].items()), time.monotonic(), 0
        while not self._stop.wait(PAUSE_SECONDS):
            due = int((time.monotonic() - began) * PARTITIONS)
            numbers = [number for number in range(max(end, due - PARTITIONS), due) if number % WRITERS == writer]
            end = due
            with contextlib.suppress(OSError, EOFError), Client(self._ports[region], TIMEOUT_SECONDS) as client:
                client.raw(b"".join(Client.encode("SET", keys[number % PARTITIONS][0], number) for number in numbers))
                for number in numbers:
                    if client.read() == "OK":
                        keys[number % PARTITIONS][1].append((number, time.monotonic()))

"""Sends pipelines to many nodes from one thread, at a given rate or at full speed.

The generator does not parse replies, so that it leaves the processors to the nodes. It only counts the errors, and
looks for the reply to the PING that ends each pipeline. Values must therefore not contain line ends."""

from __future__ import annotations

import collections
import dataclasses
import math
import random
import selectors
import socket
import threading
import time
from typing import Callable, NamedTuple, Optional, Sequence

from servers import Client

FULL_SPEED = math.inf
LATE_SECONDS_MAX = 2.0  # A pipeline that finds no idle connection for this long is skipped.
RECONNECT_SECONDS, POLL_SECONDS, REPLY_SECONDS_MAX = 0.5, 0.05, 60
PING, PONG = Client.encode("PING"), b"+PONG\r\n"


def random_value(size: int) -> bytes:
    """Returns bytes that cannot be compressed, and that do not look like a reply."""
    return b"v" + random.randbytes(size - 1).replace(b"\n", b" ")


class Pipeline(NamedTuple):
    commands: Sequence[bytes]  # The commands are encoded.
    database: int = 0


@dataclasses.dataclass
class Tally:
    done: int = 0
    failed: int = 0
    latencies: list[float] = dataclasses.field(default_factory=list)  # in seconds since each pipeline was due
    last_error: str = ""


@dataclasses.dataclass
class Connection:
    port: int
    link: Optional[socket.socket] = None
    database: int = 0
    in_flight: int = 0
    due: float = 0.0
    received: bytes = b""


class PipelinedLoad:
    """Runs while its context lasts. `next_pipeline` gets a node's port. `rate` is the number of commands a second for
    all ports together, and can be changed at any time. The load ends early after `commands_max` commands."""

    def __init__(self, ports: Sequence[int], next_pipeline: Callable[[int], Pipeline], rate: float = FULL_SPEED,
                 connections_per_port: int = 16, commands_max: float = math.inf) -> None:
        self.rate = rate
        self._next_pipeline, self._commands_max = next_pipeline, commands_max
        self._connections = [Connection(port) for port in list(ports) * connections_per_port]
        self._idle: collections.deque[Connection] = collections.deque()
        self._selector = selectors.DefaultSelector()
        self._tally, self._lock = Tally(), threading.Lock()
        self._thread = threading.Thread(target=self._run, daemon=True)

    def __enter__(self) -> PipelinedLoad:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._commands_max = 0
        self.wait()

    def wait(self) -> None:
        self._thread.join()

    def take_tally(self) -> Tally:
        """Returns what has happened since the previous call."""
        with self._lock:
            tally, self._tally = self._tally, Tally()
        return tally

    def _run(self) -> None:
        sent, due, next_repair = 0, time.monotonic(), 0.0
        while sent < self._commands_max or any(one.in_flight for one in self._connections):
            now, rate = time.monotonic(), self.rate
            if now >= next_repair:
                self._repair(now)
                next_repair = now + RECONNECT_SECONDS
            due = now if rate == FULL_SPEED else max(due, now - LATE_SECONDS_MAX)
            while self._idle and due <= now and sent < self._commands_max:
                count = self._send(self._idle.popleft(), due)
                sent, due = sent + count, due + count / rate
            for key, _ in self._selector.select(min(due - now, POLL_SECONDS) if due > now else POLL_SECONDS):
                self._receive(key.data)
        for one in self._connections:
            self._close(one)
        self._selector.close()

    def _repair(self, now: float) -> None:
        for one in self._connections:
            if one.in_flight and now - one.due > REPLY_SECONDS_MAX:
                self._close(one)
            if one.link is None:
                try:
                    one.link = socket.create_connection(("127.0.0.1", one.port), REPLY_SECONDS_MAX)
                except OSError:
                    continue
                one.link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                self._selector.register(one.link, selectors.EVENT_READ, one)
                self._idle.append(one)

    def _send(self, one: Connection, due: float) -> int:
        assert one.link is not None
        commands, database = self._next_pipeline(one.port)
        select = Client.encode("SELECT", database) if database != one.database else b""
        one.database, one.in_flight, one.due, one.received = database, len(commands), due, b"\n"
        try:
            one.link.sendall(b"".join((select, *commands, PING)))
        except OSError:
            self._close(one)
        return len(commands)

    def _receive(self, one: Connection) -> None:
        assert one.link is not None
        try:
            arrived = one.link.recv(1 << 16)
        except OSError:
            arrived = b""
        one.received += arrived
        if not arrived:
            self._close(one)
        elif one.received.endswith(PONG):
            errors = one.received.split(b"\n-")[1:]
            with self._lock:
                self._tally.done += one.in_flight - len(errors)
                self._tally.failed += len(errors)
                self._tally.latencies.append(time.monotonic() - one.due)
                if errors:
                    self._tally.last_error = errors[0].split(b"\r")[0].decode(errors="replace")
            one.in_flight = 0
            self._idle.append(one)

    def _close(self, one: Connection) -> None:
        if one.link is None:
            return
        if one in self._idle:
            self._idle.remove(one)
        with self._lock:
            self._tally.failed += one.in_flight
        self._selector.unregister(one.link)
        one.link.close()
        one.link, one.database, one.in_flight = None, 0, 0

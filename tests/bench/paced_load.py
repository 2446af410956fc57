"""Requests at a fixed rate, whose latencies count from the time at which each request was due. A slow reply therefore
does not hide the delay of the requests behind it."""

from __future__ import annotations

import collections
import gc
import select
import socket
import time
from typing import Callable, Sequence

Request = tuple[str, bytes]  # the name under which its latency is recorded, and one encoded command


class Connection:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection(("127.0.0.1", port))
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.received = b""
        self.kind, self.due = "", 0.0

    def has_reply(self) -> bool:
        """Reads what has arrived. The reply must be a status, a number or a string that exists."""
        arrived = self.socket.recv(1 << 16)
        self.received += arrived
        if not arrived or self.received.startswith((b"-", b"$-")):
            raise SystemExit("found the reply {!r}, expected a value".format(self.received[:200]))
        head, found, rest = self.received.partition(b"\r\n")
        if not found or (head.startswith(b"$") and len(rest) < int(head[1:]) + 2):
            return False
        self.received = b""
        return True


def run_paced(port: int, rate: int, seconds: float, next_request: Callable[[int], Request],
              connections: int = 50) -> dict[str, list[float]]:
    """Returns the sorted latencies of each kind of request, in milliseconds."""
    idle = collections.deque(Connection(port) for _ in range(connections))
    busy: dict[socket.socket, Connection] = {}
    latencies: dict[str, list[float]] = collections.defaultdict(list)
    gc.disable()
    began, sent, total = time.perf_counter(), 0, int(rate * seconds)
    while sent < total or busy:
        may_send = bool(idle) and sent < total
        due = began + sent / rate
        for ready in select.select(list(busy), [], [], max(0, due - time.perf_counter()) if may_send else None)[0]:
            if busy[ready].has_reply():
                done = busy.pop(ready)
                latencies[done.kind].append(1000 * (time.perf_counter() - done.due))
                idle.append(done)
        if may_send and time.perf_counter() >= due:
            connection = idle.popleft()
            (connection.kind, command), connection.due = next_request(sent), due
            connection.socket.sendall(command)
            busy[connection.socket] = connection
            sent += 1
    gc.enable()
    for connection in idle:
        connection.socket.close()
    return {kind: sorted(values) for kind, values in latencies.items()}


def percentile(ordered: Sequence[float], share: float) -> float:
    return ordered[min(len(ordered) - 1, int(share * len(ordered)))]

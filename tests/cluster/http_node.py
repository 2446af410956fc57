"""A node's HTTP port, as a client sees it."""

import http.client
import json
import socket
import time

from cluster import WAIT_SECONDS_MAX, wait_until

VERDICT_WAIT_SECONDS = 0.5  # A local read waits this long for its replica to apply a logged write (rule 34).


class Answer:
    def __init__(self, status, headers, body):
        self.status, self.headers, self.body = status, headers, body

    def json(self):
        return json.loads(self.body)


class Node:
    """One node's HTTP port; remembers what was called and answered."""

    def __init__(self, port, seen):
        self.port, self.seen = port, seen

    def call(self, method, target, body=None, headers=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=WAIT_SECONDS_MAX)
        try:
            connection.request(method, target, body, headers or {})
            response = connection.getresponse()
            answer = Answer(response.status, response.headers, response.read())
        finally:
            connection.close()
        self.seen.append((method, target.split("?")[0], answer.status))
        return answer

    def insist(self, method, target, body=None):
        """Repeats an idempotent call until the node neither is busy nor lets it time out."""
        answer = None

        def answered():
            nonlocal answer
            answer = self.call(method, target, body)
            return answer.status not in (503, 504)

        wait_until("{} {} is answered".format(method, target), answered)
        return answer

    def get(self, target, **headers):
        return self.call("GET", target, headers=headers)

    def get_local(self, target):
        """Repeats a local read only if it took so long that the node may have stopped waiting for a write."""
        answer = None

        def in_time():
            nonlocal answer
            began = time.monotonic()
            answer = self.get(target)
            return time.monotonic() - began < VERDICT_WAIT_SECONDS

        wait_until(target + " is answered in time", in_time)
        return answer

    def put(self, target, body=b"", headers=None):
        return self.call("PUT", target, body, headers)

    def raw(self, data, shut=False, timeout=WAIT_SECONDS_MAX):
        """Sends the bytes as they are, and returns all that comes back until the other end closes."""
        with socket.create_connection(("127.0.0.1", self.port), timeout=timeout) as connection:
            connection.sendall(data)
            if shut:
                connection.shutdown(socket.SHUT_WR)
            out = b""
            while True:
                try:
                    piece = connection.recv(1 << 16)
                except ConnectionResetError:
                    return out
                if not piece:
                    return out
                out += piece


def status_of(raw):
    return int(raw.split(b" ")[1])

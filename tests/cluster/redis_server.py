"""A real Valkey or Redis server on loopback, as the reference or the data source of a test."""

import contextlib
import os
import re
import shutil
import socket
import subprocess
import tempfile
import unittest

from cluster import wait_until
from resp_client import Client, Error

VALKEY = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "build-valkey", "bin", "valkey-server")


def unused_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


def common_wording(error):
    """Atoll keeps the digest in a script's error and the advice in NOSCRIPT, as Redis does, and has no polygons."""
    text = re.sub(r"(?<=script: )[0-9a-f]{40}, | Please use EVAL\.$", "", str(error))
    return text.replace(", BYBOX and BYPOLYGON", " and BYBOX")


def agrees(found, expected):
    """Compares Atoll's reply with that of Valkey, which rarely ends a double with other digits of the same value."""
    if found == expected or type(found) is not type(expected):
        return found == expected
    if isinstance(found, (list, tuple)):
        return len(found) == len(expected) and all(map(agrees, found, expected))
    if isinstance(found, Error):
        return common_wording(found) == common_wording(expected)
    with contextlib.suppress(TypeError, ValueError):
        return b"." in expected and len(expected) >= max(17, len(found)) and float(found) == float(expected)
    return False


class RedisServer:
    """A server that answers commands from its creation until close(). `data` is the RDB file with which it starts.
    The test is skipped if the program is not installed."""

    def __init__(self, *options, program="redis-server", data=None, configuration=None):
        if shutil.which(program) is None:
            raise unittest.SkipTest("Valkey is not installed; see tools/servers --help" if program == VALKEY
                                    else program + " is not installed")
        self.folder, self.port = tempfile.TemporaryDirectory(), unused_port()
        self.url, self.file = "redis://127.0.0.1:{}".format(self.port), os.path.join(self.folder.name, "dump.rdb")
        self.command = [program, "--port", str(self.port), "--bind", "127.0.0.1", "--save", "", *map(str, options)]
        if configuration is not None:
            self.command.insert(1, configuration)
        if data is not None:
            with open(self.file, "wb") as file:
                file.write(data)
        self.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def start(self):
        def answers():
            assert self.process.poll() is None, "redis-server has exited"
            with contextlib.suppress(OSError), Client(self.port) as client:
                return client.call("PING") == "PONG"

        self.process = subprocess.Popen(self.command, cwd=self.folder.name, stdout=subprocess.DEVNULL)
        wait_until("redis-server answers", answers)

    def kill(self):
        self.process.kill()
        self.process.wait()

    def close(self):
        self.kill()
        self.folder.cleanup()


class Reference(RedisServer):
    """The server whose replies Atoll has to give. tools/servers installs it."""

    def __init__(self):
        super().__init__(program=os.environ.get("ATOLL_VALKEY") or VALKEY)


def compare_with_redis(own, preparation, pipelines, normalize=lambda words, reply: reply):
    """Sends the same commands through the client `own` and to a new Reference. Fails if the replies to the pipelines
    differ."""
    differences = []
    with Reference() as redis, Client(redis.port) as reference:
        for client in (reference, own):
            for words in preparation:
                client.call(*words)
        for commands in pipelines:
            for client in (reference, own):
                client.raw(b"".join(Client.encode(*words) for words in commands))
            for words in commands:
                expected, found = (normalize(words, client.read()) for client in (reference, own))
                if not agrees(found, expected):
                    differences.append(f"{words!s:.600}\n  found    {found!s:.900}\n  expected {expected!s:.900}")
    assert not differences, "\n".join(differences[:12])


def await_blocked(client, count):
    wait_until("the clients are blocked", lambda: b"blocked_clients:%d\r" % count in client.call("INFO", "clients"))

"""What the tests of backups share: running the commands, and reading a region through the Redis protocol."""

import contextlib
import json
import subprocess
import tempfile
import unittest
from pathlib import Path

from cluster import ATOLL, Cluster, ClusterTest, wait_until
from resp_client import Client, Error

YEAR_2200_MS = 7_258_118_400_000


class OtherShape(Cluster):
    """A cluster with its own number of partitions."""

    def __init__(self, partitions, **options):
        super().__init__(**options)
        self.placement += ["--partitions", str(partitions)]


@contextlib.contextmanager
def small_disk(size):
    """Yields the folder of an empty file system."""
    with tempfile.TemporaryDirectory() as folder:
        if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", folder]).returncode != 0:
            raise unittest.SkipTest("cannot mount a small tmpfs")
        try:
            yield Path(folder)
        finally:
            subprocess.run(["umount", "--lazy", folder], check=True)


def pipeline(client, commands):
    replies = []
    for first in range(0, len(commands), 200):
        client.raw(b"".join(client.encode(*words) for words in commands[first:first + 200]))
        replies += [client.read() for _ in commands[first:first + 200]]
    errors = [reply for reply in replies if isinstance(reply, Error)]
    assert not errors, errors[:3]
    return replies


def write(cluster, commands, node="eu-1"):
    """Waits until the cluster takes TTLs and databases, and runs the commands."""
    with Client(cluster.port(node), timeout=120) as client:
        wait_until("TTLs can be set", lambda: not isinstance(client.call("EXPIRE", "no such key", 1), Error))
        return pipeline(client, commands)


def content(cluster, node="eu-1", databases=(0, 3, 15)):
    """Returns {(database, key): (expiry time, values)}, where the values of a string or field include its siblings."""
    def values(shown, *where):
        reply = client.call("ATOLL.SIBLINGS", *where)
        return [shown, *dict(zip(reply[::2], reply[1::2]))[b"values"][1:]]

    found = {}
    with Client(cluster.port(node), timeout=120) as client:
        for database in databases:
            client.call("SELECT", database)
            for key in client.call("KEYS", "*"):
                kind, expiry = pipeline(client, [("TYPE", key), ("PEXPIRETIME", key)])
                if kind == "string":
                    found[database, key] = (expiry, values(client.call("GET", key), key))
                elif kind == "set":
                    found[database, key] = (expiry, set(client.call("SMEMBERS", key)))
                elif kind == "list":
                    found[database, key] = (expiry, tuple(client.call("LRANGE", key, 0, -1)))
                elif kind == "zset":
                    found[database, key] = (expiry, client.call("ZRANGE", key, 0, -1, "WITHSCORES"))
                else:
                    pairs = client.call("HGETALL", key)
                    fields = dict(zip(pairs[::2], pairs[1::2]))
                    if len(fields) < 100:
                        fields = {name: values(value, key, name) for name, value in fields.items()}
                    found[database, key] = (expiry, fields)
    return found


def every_kind(members):
    """Returns commands that write a key of each kind. Its collections have `members` items."""
    return [("SET", "string", 'a "text"\n\u00e4'), ("SET", "", "the empty key"), ("SET", b"\xff\0key", b"\0\xfe"),
            ("SET", "empty", ""), ("SET", "expiring", "v", "PXAT", YEAR_2200_MS), ("INCRBY", "counter", 1000),
            ("SADD", "set", b"", b"\xff", *range(members)), ("PEXPIREAT", "set", YEAR_2200_MS + 1),
            ("HSET", "hash", b"\xff", "", *(word for n in range(members) for word in (n, -n))),
            ("HINCRBY", "hash", "count", 7), ("SELECT", 3), ("SET", "string", "in 3"), ("SELECT", 15),
            ("SADD", "string", "in 15"), ("SELECT", 0)]


def ordered_kinds(members):
    """Returns commands that write sorted sets, lists and decimal sums, which release 0.3 does not have."""
    return [("ZADD", "zset", "-inf", b"\xff", "1e30", "", *(word for n in range(members) for word in (n / 3, n))),
            ("ZINCRBY", "zset", "0.1", 1), ("ZINCRBY", "zset", "2.5", "sum"), ("PEXPIREAT", "zset", YEAR_2200_MS + 2),
            ("RPUSH", "list", b"\xff", "", *(n % 7 for n in range(members))), ("LPUSH", "list", "left"),
            ("LINSERT", "list", "AFTER", "", "between"), ("PEXPIREAT", "list", YEAR_2200_MS + 3),
            ("INCRBYFLOAT", "decimal", "0.1"), ("HINCRBYFLOAT", "decimals", "f", "-2.5"),
            ("SELECT", 3), ("RPUSH", "list", "in 3"), ("ZADD", "zset", 3, "in 3"), ("SELECT", 0)]


class BackupTest(ClusterTest):
    def command(self, cluster, *words):
        return [ATOLL, words[0], "-t", cluster.topology, *map(str, words[1:])]

    def atoll(self, cluster, *words, status=0, feed=b"", **options):
        """Runs a command, and returns what it has printed: (standard output, standard error as text)."""
        done = subprocess.run(self.command(cluster, *words), input=feed, capture_output=True, timeout=500, **options)
        self.assertEqual(done.returncode, status, (words, done.stdout[-2000:], done.stderr))
        return done.stdout, done.stderr.decode()

    def refusal(self, cluster, *words, **options):
        return self.atoll(cluster, *words, status=1, **options)[1]

    def result(self, cluster, *words, **options):
        return json.loads(self.atoll(cluster, *words, "--json", **options)[0])

    def start(self, cluster, *words):
        """Starts a command, whose standard error can be read while it runs."""
        process = subprocess.Popen(self.command(cluster, *words), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                   stderr=subprocess.PIPE, text=True)
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def wait_for_progress(self, process, activity):
        self.assertTrue(any(activity + ": " in line for line in process.stderr), "found no progress of " + activity)

    def finish(self, process):
        said = process.stderr.read() + process.stdout.read()
        self.assertEqual(process.wait(), 0, said)
        return said

    def assert_same(self, found, expected):
        """Names the keys that differ, without printing their values."""
        self.assertEqual([key for key in {*found, *expected} if found.get(key) != expected.get(key)][:10], [])

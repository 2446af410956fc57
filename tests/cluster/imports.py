"""What the tests of imports from Redis share: real servers, their content, and a running `atoll import --follow`."""

import contextlib
import json
import os
import random
import re
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import unittest
from pathlib import Path

from backups import YEAR_2200_MS, BackupTest, pipeline, write
from cluster import SharedClusterTest, wait_until
from redis_server import RedisServer, unused_port
from resp_client import Client, Error

READS = {"string": ("GET",), "set": ("SMEMBERS",), "hash": ("HGETALL",), "list": ("LRANGE", 0, -1),
         "zset": ("ZRANGE", 0, -1, "WITHSCORES"), "stream": ("XRANGE", "-", "+")}
MANUAL_RIGHTS = "~* +@connection +scan +dump +pttl +pexpiretime +info +memory|usage +config|get".split()
IMPORT_MARK = b"atoll:import:incomplete"
SYNCS_AT_ONCE = ("--repl-diskless-sync-delay", 0)


class Redis(RedisServer):
    """The source of an import."""

    def run(self, *commands):
        with Client(self.port) as client:
            return pipeline(client, commands)

    def call(self, *command):
        """Returns the reply, even if it is an error."""
        with Client(self.port) as client:
            return client.call(*command)

    def info(self, name):
        found = re.search(r"(?m)^{}:(\S*)".format(name), self.call("INFO").decode())
        return found and found[1]

    def figure(self, name):
        return int(self.info(name))

    def await_sync(self, primary):
        def has_caught_up():
            with contextlib.suppress(OSError, EOFError):  # A Sentinel disconnects the clients of a demoted server.
                return (self.info("master_port") == str(primary.port) and self.info("master_link_status") == "up"
                        and self.figure("master_repl_offset") >= offset)

        offset = primary.figure("master_repl_offset")
        wait_until("the replica has caught up", has_caught_up)

    def drop_import(self, *commands):
        """Closes the connections of the import, and runs the commands before it can reconnect."""
        clients = re.findall(r"(?m)^id=(\d+) .*name=atoll-import", self.run(("CLIENT", "LIST"))[0].decode())
        assert clients
        self.run(*(("CLIENT", "KILL", "ID", client) for client in clients), *commands)

    def save(self):
        self.run(["SAVE"])
        with open(self.file, "rb") as file:
            return file.read()


class RedisCluster:
    """The primaries share the slots evenly, and the spares are primaries without slots."""

    def __init__(self, test, primaries, spares=0, options=()):
        buses = [unused_port() for _ in range(primaries + spares)]
        self.servers = [test.redis("--cluster-enabled", "yes", "--cluster-port", bus, *SYNCS_AT_ONCE,
                                   "--cluster-allow-replica-migration", "no", *options) for bus in buses]
        for n, server in enumerate(self.servers):
            server.run(("CLUSTER", "SET-CONFIG-EPOCH", n + 1))
            if n < primaries:
                server.run(("CLUSTER", "ADDSLOTSRANGE", 16384 * n // primaries, 16384 * (n + 1) // primaries - 1))
            for other, bus in zip(self.servers[:n], buses):
                server.run(("CLUSTER", "MEET", "127.0.0.1", other.port, bus))
        wait_until("the nodes know each other", lambda: all(
            other.call("CLUSTER", "MYID") in server.call("CLUSTER", "NODES")
            for server in self.servers for other in self.servers))
        self.await_agreement(*self.servers)

    def await_agreement(self, *servers):
        """Waits until these servers serve all slots, and agree on their owners."""
        def agree():
            views = {tuple(sorted((low, high, owner[1]) for low, high, owner, *_ in server.call("CLUSTER", "SLOTS")))
                     for server in servers}
            return (len(views) == 1 and {owner for _, _, owner in views.pop()} <= {server.port for server in servers}
                    and all(b"state:ok" in server.call("CLUSTER", "INFO") for server in servers))

        wait_until("the Redis Cluster is up", agree)

    def replicate(self, replica, primary):
        replica.run(("CLUSTER", "REPLICATE", primary.call("CLUSTER", "MYID")))
        replica.await_sync(primary)

    def write(self, commands, *servers):
        """All servers but the key's primary reply MOVED."""
        for server in servers or self.servers:
            with Client(server.port) as client:
                for command in commands:
                    client.call(*command)

    def begin_move(self, tag, old, new):
        slot = old.call("CLUSTER", "KEYSLOT", tag)
        new.run(("CLUSTER", "SETSLOT", slot, "IMPORTING", old.call("CLUSTER", "MYID")))
        old.run(("CLUSTER", "SETSLOT", slot, "MIGRATING", new.call("CLUSTER", "MYID")))
        return slot

    def end_move(self, slot, old, new):
        for key in old.call("CLUSTER", "GETKEYSINSLOT", slot, 1000):
            old.run(("MIGRATE", "127.0.0.1", new.port, key, 0, 60_000))
        for server in (new, old, *self.servers):
            server.run(("CLUSTER", "SETSLOT", slot, "NODE", new.call("CLUSTER", "MYID")))
        self.await_agreement(*self.servers)


def newest_server(package):
    """Returns the program "redis-server" or "valkey-server" of conda-forge."""
    if shutil.which("micromamba") is None:
        raise unittest.SkipTest("needs micromamba to install Redis and Valkey from conda-forge")
    folder = os.path.join(os.environ.get("ATOLL_RELEASE_DIR", tempfile.gettempdir()), package)
    program = os.path.join(folder, "bin", package)
    if not os.path.exists(program):
        subprocess.run(["micromamba", "create", "-qy", "-p", folder, "-c", "conda-forge", package], check=True)
    return program


def fill(count, prefix="key:"):
    return [("SET", "{}{}".format(prefix, n), n) for n in range(count)]


def stream_state(client, key):
    """Returns what Redis 7.0 stores of a stream beside its entries, without the times of consumers."""
    def pick(reply, *names):
        return [dict(zip(reply[::2], reply[1::2]))[name.encode()] for name in names]

    *state, groups = pick(client.call("XINFO", "STREAM", key, "FULL", "COUNT", 0),
                          "length", "last-generated-id", "max-deleted-entry-id", "entries-added", "groups")
    return state, [(pick(group, "name", "last-delivered-id", "entries-read", "pending"),
                    [pick(one, "name", "pending") for one in pick(group, "consumers")[0] if pick(one, "name")[0]])
                   for group in groups]


def with_field_ttls(client, key, fields):
    """Pairs the value of each field that has a TTL with its expiry time."""
    times = client.call("HPEXPIRETIME", key, "FIELDS", len(fields), *fields)
    if isinstance(times, Error):
        return fields
    return {name: value if until < 0 else (value, until) for (name, value), until in zip(fields.items(), times)}


def carry(source_port, target_port):
    """Copies all keys with DUMP and RESTORE."""
    with Client(source_port) as source, Client(target_port) as target:
        for (database, key), (_, until, _) in content(source_port).items():
            payload = pipeline(source, [("SELECT", database), ("DUMP", key)])[1]
            pipeline(target, [("SELECT", database), ("RESTORE", key, max(0, until), payload, "ABSTTL")])


def content(port, databases=(0, 3, 15)):
    """Returns {(database, key): (type, expiry time, value)}, without the types that Atoll lacks."""
    found = {}
    with Client(port) as client:
        for database in databases:
            if isinstance(client.call("SELECT", database), Error):
                continue
            keys = client.call("KEYS", "*")
            types = pipeline(client, [("TYPE", key) for key in keys])
            kinds = {key: kind for key, kind in zip(keys, types) if kind in READS}
            times = pipeline(client, [("PEXPIRETIME", key) for key in kinds])
            values = pipeline(client, [(READS[kind][0], key, *READS[kind][1:]) for key, kind in kinds.items()])
            for (key, kind), until, value in zip(kinds.items(), times, values):
                if kind in ("hash", "zset"):
                    value = dict(zip(value[::2], value[1::2] if kind == "hash" else map(float, value[1::2])))
                if kind == "hash":
                    value = with_field_ttls(client, key, value)
                if kind == "stream":
                    value = (value, stream_state(client, key))
                found[database, key] = (kind, until, set(value) if kind == "set" else value)
    return found


def every_encoding(large=1200):
    """Returns commands that write each type in each of its encodings. The large collections have `large` items."""
    numbers = [0, 127, 128, -1, 4095, -4096, 4096, -32768, 8388607, -2 ** 31, 2 ** 31, -2 ** 63]
    texts = [b"", b"\xff\0", "007", "t" * 63, "u" * 64, "v" * 4096, "w" * 16377, "x" * 16378, "y" * 16379]
    scores = ["-inf", "+inf", 0.1, -7, 1e300, 5e-324, 2 ** 53]
    return [*(("SET", "string {}".format(n), value) for n, value in enumerate(numbers + texts)),
            ("SET", "", "the empty key"), ("SET", 12345, "a numeric key"), ("SET", b"\xff" * 480, "a binary key"),
            ("SET", "random", random.Random(1).randbytes(300_000)), ("INCRBY", "counter", 41),
            *(("SADD", "intset {}".format(bits), -1, 2 ** (bits - 1) - 1) for bits in (16, 32, 64)),
            ("SADD", "small set", "a", "", 1), ("SADD", "large set", "a", *range(large)),
            ("HSET", "small hash", *numbers), ("HSET", "large hash", "", "", *range(2 * large)),
            ("ZADD", "small zset", *(word for n, score in enumerate(scores) for word in (score, n))),
            ("ZADD", "large zset", "inf", "top", *(word for n in range(large) for word in (n / 7, n))),
            ("RPUSH", "small list", *numbers, *texts), ("RPUSH", "large list", *(n % 100 for n in range(large))),
            ("PEXPIREAT", "large list", YEAR_2200_MS), ("PEXPIREAT", "small hash", YEAR_2200_MS + 1),
            ("SELECT", 3), ("SET", "counter", "in 3", "PXAT", YEAR_2200_MS),
            ("SELECT", 15), ("SADD", "counter", "in 15"), ("SELECT", 0)]


STREAM = [("XADD", "events", "1-1", "a", "b"), ("XADD", "events", "2-1", "c", "d"),
          ("XGROUP", "CREATE", "events", "g", 0), ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "events", ">")]
UNSUPPORTED = ("SET", "eternal", "v", "PXAT", 1 << 48)


def every_stream(large=1200):
    """Returns commands that write streams in each state that the RDB format tells apart."""
    return [*STREAM, ("XGROUP", "CREATE", "never filled", b"\xff", "$", "MKSTREAM"),
            ("XADD", "emptied", "7-7", "a", "b"), ("XDEL", "emptied", "7-7"),
            *(("XADD", "sizes", "*", b"\0\xff", "v" * size, -size, "") for size in (63, 64, 125, 126, 4096, 16378)),
            *(("XADD", "large stream", "{}-{}".format(1 + n // 7 * 999, n % 7), n % 3, n) for n in range(large)),
            ("XGROUP", "CREATE", "large stream", "half", 0), ("XGROUP", "CREATE", "large stream", "new", "$"),
            *(("XREADGROUP", "GROUP", "half", name, "COUNT", large // 4, "STREAMS", "large stream", ">")
              for name in "ab"),
            ("XCLAIM", "large stream", "half", "b", 0, "1-2"), ("XDEL", "large stream", "1-3"),
            ("XGROUP", "CREATECONSUMER", "large stream", "new", "idle"), ("PEXPIREAT", "large stream", YEAR_2200_MS)]


def large_keys():
    """Returns commands that write collections of more than a megabyte each."""
    items = [random.Random(n).randbytes(20_000) for n in range(60)]
    scored = [word for pair in enumerate(items) for word in pair]
    return [("SADD", "heavy set", *items), ("HSET", "heavy hash", *scored), ("ZADD", "heavy zset", "-inf", 0, *scored),
            *[("RPUSH", "heavy list", *items)] * 4, ("PEXPIREAT", "heavy list", YEAR_2200_MS)]


def timed_hashes():
    return [("HSET", "all timed", 1, 2), ("HPEXPIREAT", "all timed", YEAR_2200_MS, "FIELDS", 1, 1),
            ("HSET", "small timed", 1, 2, 3, 4), ("HSET", "large timed", *range(2400)),
            ("HPEXPIREAT", "small timed", YEAR_2200_MS, "FIELDS", 1, 1), ("PEXPIREAT", "large timed", YEAR_2200_MS + 9),
            *(("HPEXPIREAT", "large timed", YEAR_2200_MS + n, "FIELDS", 1, n) for n in range(0, 40, 2))]


def set_feed_hours(cluster, hours):
    file, changed = Path(cluster.topology), Path(cluster.root, "changed.toml")
    text = re.sub(r"(?m)^feed_hours = .*\n", "", file.read_text())
    changed.write_text(text.replace("[defaults]\n", "[defaults]\nfeed_hours = {}\n".format(hours)))
    cluster.run("topology", "apply", str(changed), "-t", str(file))
    file.write_text(changed.read_text())


class Writer(threading.Thread):
    """Sends about `rate` writes a second of all kinds, many of which would count twice if they were replayed."""

    def __init__(self, port, rate, keys=200):
        super().__init__(daemon=True)
        self.port, self.rate, self.keys = port, rate, keys
        self.count, self.stops, self.dice = 0, False, random.Random(7)
        self.start()

    def draw(self):
        n, m = self.dice.randrange(self.keys), self.dice.randrange(self.keys)
        name = {kind: "{}:{}".format(kind, n) for kind in "nsthlz"}
        return self.dice.choice([
            ("INCR", name["n"]), ("INCR", "total"), ("INCRBYFLOAT", "float", 0.25), ("APPEND", name["t"], "x"),
            ("RENAME", name["t"], "t:{}".format(m)), ("MOVE", name["t"], 3), ("SET", name["t"], m, "EX", 7200 + m),
            ("SADD", name["s"], m), ("SPOP", name["s"]), ("HINCRBY", name["h"], m % 5, 3), ("DEL", name["h"]),
            ("RPUSH", name["l"], self.count), ("LPUSH", "queue", self.count),
            ("RPOPLPUSH", name["l"], "l:{}".format(m)),
            ("ZINCRBY", name["z"], 0.1, m % 7), ("ZPOPMIN", name["z"]), ("PEXPIRE", name["s"], 7_200_000 + m),
            ("EVAL", "redis.call('INCR', KEYS[1]) redis.call('LPOP', KEYS[2])", 2, name["n"], name["l"])])

    def run(self):
        began = time.monotonic()
        with Client(self.port) as client:
            while not self.stops:
                client.raw(b"".join(client.encode(*self.draw()) for _ in range(20)))
                self.count += len([client.read() for _ in range(20)])
                time.sleep(max(0, began + self.count / self.rate - time.monotonic()))

    def wait(self, writes):
        goal = self.count + writes
        wait_until("the writer goes on", lambda: self.count >= goal)

    def stop(self):
        self.stops = True
        self.join()


class Follower:
    """Runs a command with --follow --json, and collects what it prints."""

    def __init__(self, command, *target):
        self.process = subprocess.Popen([*command, "--follow", *target, "--json"], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, bufsize=1)
        self.states, self.said = [], ""
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            if line.startswith("{"):
                self.states.append({**json.loads(line), "at": time.monotonic()})
            else:
                self.said += line

    def wait(self, what, holds):
        wait_until(what, lambda: holds() or not self.reader.is_alive())
        assert holds(), self.said

    def hear(self, text):
        self.wait("the import says " + text, lambda: text in self.said)

    def catch_up(self):
        """Waits for a state with no key behind, whose lag reaches back no further than to this call."""
        def is_current(state):
            return state.get("keys_behind") == 0 and state["at"] - state["lag_ms"] / 1000 > began

        began, seen = time.monotonic(), len(self.states)
        self.wait("the import has caught up", lambda: any(map(is_current, self.states[seen:])))

    @contextlib.contextmanager
    def paused(self):
        self.process.send_signal(signal.SIGSTOP)
        yield
        self.process.send_signal(signal.SIGCONT)

    def press_enter(self):
        self.process.stdin.write("\n")

    def end(self):
        """Waits until the command has ended, and returns its exit status."""
        wait_until("the import has ended", lambda: not self.reader.is_alive())
        return self.process.wait()

    def close(self):
        self.process.kill()
        self.end()
        self.process.stdin.close()
        self.process.stdout.close()


class ImportTest(BackupTest):
    """The tests use `self.cluster`."""

    def redis(self, *options, **more):
        server = Redis(*options, **more)
        self.addCleanup(server.close)
        return server

    def follow(self, *words):
        follower = Follower(self.command(self.cluster, "import", *words))
        self.addCleanup(follower.close)
        return follower

    def following(self, *words):
        follower = self.follow(*words)
        follower.hear("all keys are copied")
        return follower

    def cut_over(self, follower, *servers):
        """The cluster must then have exactly the keys of the servers, if any are given."""
        follower.press_enter()
        self.assertEqual(follower.end(), 0, follower.said)
        if servers:
            self.assert_same(self.held(), {key: value for one in servers for key, value in content(one.port).items()})

    def assert_no_cut_over(self, follower, text):
        follower.press_enter()
        self.assert_stops(follower, text)

    def assert_stops(self, follower, *texts):
        self.assertEqual(follower.end(), 1, follower.said)
        for text in texts:
            self.assertIn(text, follower.said)

    def replica_of(self, primary, *options):
        replica = self.redis("--replicaof", "127.0.0.1", primary.port, *SYNCS_AT_ONCE, *options)
        replica.await_sync(primary)
        return replica

    def sentinel(self, primary):
        """Returns a Sentinel that calls the primary "shop", and fails over only on request."""
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        path = os.path.join(folder.name, "sentinel.conf")
        with open(path, "w") as file:
            file.write("sentinel monitor shop 127.0.0.1 {} 9\n".format(primary.port))
        return self.redis("--sentinel", configuration=path)

    def writer(self, *arguments, **more):
        writer = Writer(*arguments, **more)
        self.addCleanup(writer.stop)
        return writer

    def flush(self):
        write(self.cluster, [("FLUSHALL",)])

    def held(self, node="eu-1"):
        found = content(self.cluster.port(node))
        return {key: value for key, value in found.items() if not key[1].endswith(IMPORT_MARK)}

    def imported(self, source, *words, **options):
        """Imports a URL, or the bytes of a file through a pipe. Returns standard error."""
        if isinstance(source, bytes):
            source, options["feed"] = "-", source
        return self.atoll(self.cluster, "import", source, *words, **options)[1]

    def assert_refused(self, source, *texts, words=()):
        said = self.imported(source, *words, status=1)
        for text in (*texts, "Nothing was written."):
            self.assertIn(text, said)

    def assert_copied(self, server, node="eu-1"):
        self.assert_same(self.held(node), content(server.port))


class OneNode(ImportTest, SharedClusterTest):
    nodes = 1

    def setUp(self):
        super().setUp()
        self.flush()

#!/usr/bin/env python3
"""Transactions on real nodes: their replies beside Valkey's, clients that leave, a node that stops, libraries
that use WATCH, and concurrent writes in another region."""

import contextlib
import hashlib
import os
import random
import signal
from concurrent.futures import ThreadPoolExecutor

import redis
from cluster import SharedClusterTest, main, wait_until
from redis_server import Reference
from resp_client import Client

# A and B stand for keys. No reply depends on the order of members, or on time.
COMMANDS = [line.split() for line in """
    GET A; SET A 5; SET A text NX; SET A 7 EX 1000; SET A 8 KEEPTTL GET; APPEND A 1; INCR A; GETDEL A; GETEX A PERSIST;
    DEL A; DEL A B; UNLINK B A B; EXISTS A B A; MGET A B; MSET A 1 B 2; MSETNX A 1 B 2; MSET A 1 B; TYPE A;
    EXPIREAT A 4000000000; EXPIRE A 0; PERSIST A; SADD A x y; SREM A x; SCARD A; SISMEMBER A y; SMOVE A B x;
    SUNIONSTORE A A B; SINTERCARD 2 A B; HSET A f 1 g 2; HINCRBY A f 3; HDEL A g; HMGET A f g; HLEN A; HSETNX A g 9;
    PING; UNWATCH; SELECT 0; SELECT 1; SELECT 99; DBSIZE; DBSIZE; KEYS A""".split(";")]


def encoded(commands):
    return b"".join(Client.encode(*words) for words in [["MULTI"], *commands, ["EXEC"]])


def execute(client, commands):
    client.raw(encoded(commands))
    return [client.read() for _ in range(len(commands) + 2)][-1]


def wait_for_watch(cluster):
    """A node runs transactions as one update once it has heard that all other nodes know them."""
    for node in cluster.names():
        with Client(cluster.port(node)) as client:
            wait_until(node + " takes WATCH", lambda: client.call("WATCH", "key") == "OK")


class TransactionsTest(SharedClusterTest):
    regions = "eu,us"

    @classmethod
    def prepare(cls):
        wait_for_watch(cls.cluster)

    def client(self, node):
        return self.enterContext(Client(self.cluster.port(node)))

    def execute_watched(self, client, watched, commands):
        """A new coordinator makes EXEC answer null, so this tries again as applications do, but only twice."""
        for _ in range(3):
            if watched:
                self.assertEqual(client.call("WATCH", *watched), "OK")
            replies = execute(client, commands)
            if replies is not None:
                break
        return replies

    def test_any_commands_have_the_replies_of_redis(self):
        node, reference = self.client("eu-2"), self.enterContext(Client(self.enterContext(Reference()).port))
        self.assertEqual(node.call("FLUSHALL"), "OK")
        dice = random.Random(1)
        for _ in range(200):
            commands = []
            for words in dice.choices(COMMANDS, k=dice.randrange(8)):
                keys = {"A": dice.choice("aab"), "B": dice.choice("abc")}
                commands.append([keys.get(word, word) for word in words])
            if dice.random() < 0.3:
                commands.insert(dice.randint(0, len(commands)), [dice.choice(["FLUSHDB", "FLUSHALL"])])
            watched = dice.choice([[], [], ["a"], ["a", "c"]])
            self.assertEqual(self.execute_watched(node, watched, commands),
                             self.execute_watched(reference, watched, commands), commands)

    def test_script_flush_behind_evalsha_forgets_only_the_earlier_scripts(self):
        client = self.client("eu-1")
        earlier, later, loaded = ("return redis.call('incrby', KEYS[1], {})".format(step) for step in (1, 10, 100))
        digests = [hashlib.sha1(source.encode()).hexdigest() for source in (earlier, later, loaded)]
        client.call("SCRIPT", "LOAD", earlier)
        replies = execute(client, [["EVALSHA", digests[0], 1, "scripted"], ["SCRIPT", "FLUSH"],
                                   ["SCRIPT", "LOAD", loaded], ["EVAL", later, 1, "scripted"]])
        self.assertEqual(replies, [1, "OK", digests[2].encode(), 11])
        self.assertEqual(client.call("SCRIPT", "EXISTS", *digests), [0, 1, 1])

    def test_client_leaves_behind_exec(self):
        reader = self.client("eu-2")
        for number in range(20):
            with Client(self.cluster.port("eu-1")) as leaving:
                leaving.raw(encoded([["INCR", "left:first"], ["DEL", "left:%d" % number], ["INCR", "left:last"]]))
        wait_until("all are finished", lambda: reader.call("MGET", "left:first", "left:last") == [b"20", b"20"])

    def test_node_stops_during_transactions(self):
        def count(name):
            with contextlib.suppress(OSError, EOFError), Client(self.cluster.port("eu-3")) as client:
                while True:
                    execute(client, [[("INCRBY", "DECRBY")[key % 2], "%s:%d" % (name, key), (1, -1)[key % 2]]
                                     for key in range(8)])

        reader, names = self.client("eu-1"), ["stopped:%d" % number for number in range(8)]
        with ThreadPoolExecutor(len(names)) as pool:
            counted = pool.map(count, names)
            try:
                wait_until("all clients count", lambda: all(reader.call("MGET", *(name + ":7" for name in names))))
            finally:
                os.kill(self.cluster.processes()["eu-3"]["pid"], signal.SIGTERM)
            list(counted)
        wait_until("eu-3 has ended", lambda: not self.cluster.processes()["eu-3"].get("pid"))
        self.cluster.start("eu-3")
        wait_for_watch(self.cluster)
        for name in names:
            self.assertEqual(len(set(reader.call("MGET", *("%s:%d" % (name, key) for key in range(8))))), 1, name)

    def test_redis_py_adds_by_transaction(self):
        def add_one(pipeline):
            value = int(pipeline.get("sum") or 0)
            pipeline.multi()
            pipeline.set("sum", value + 1)

        def add_many(node):
            with redis.Redis(port=self.cluster.port(node)) as library:
                for _ in range(20):
                    library.transaction(add_one, "sum")

        with ThreadPoolExecutor(3) as pool:
            list(pool.map(add_many, self.cluster.names("eu")))
        self.assertEqual(self.client("eu-1").call("GET", "sum"), b"60")

    def test_beaker_keeps_a_session_and_releases_its_lock(self):
        try:
            from beaker.cache import Cache
            from beaker.session import Session
        except ImportError:
            self.skipTest("python3-beaker is not installed")

        def session(node, **options):
            return Session({}, type="ext:redis", url="redis://127.0.0.1:%d" % self.cluster.port(node), timeout=600,
                           use_cookies=False, **options)

        first = session("eu-1")
        first["user"] = "ada"
        first.save()
        self.assertEqual(session("eu-2", id=first.id)["user"], "ada")
        # The lock under which a cache entry is made is released by WATCH.
        cache = Cache("pages", type="ext:redis", url="redis://127.0.0.1:%d" % self.cluster.port("eu-1"))
        self.assertEqual(cache.get("home", createfunc=lambda: "made"), "made")
        self.assertEqual(self.client("eu-1").call("KEYS", "beaker_lock:*"), [])

    def test_concurrent_writes_merge_as_with_plain_commands(self):
        sequences = [[["SET", "K", 0], ["INCRBY", "K", 10]], [["HSET", "K", "f", 5], ["HINCRBY", "K", "f", 2]]]
        eu, us = self.client("eu-1"), self.client("us-1")
        self.cluster.cut("eu", "us")
        try:
            for number, sequence in enumerate(sequences):
                for client in (eu, us):
                    for words in sequence:
                        client.call(*("plain:%d" % number if word == "K" else word for word in words))
                    execute(client, [["whole:%d" % number if word == "K" else word for word in words]
                                     for words in sequence])
        finally:
            self.cluster.heal()
        for key in ("plain", "whole"):
            wait_until(key + " has all increments",
                       lambda: [eu.call("GET", key + ":0"), eu.call("HGET", key + ":1", "f")] == [b"20", b"9"])
            self.assertEqual(eu.call("ATOLL.SIBLINGS", key + ":0")[1], [b"0", b"0"])
            self.assertEqual(eu.call("ATOLL.SIBLINGS", key + ":1", "f")[1], [b"5", b"5"])


if __name__ == "__main__":
    main()

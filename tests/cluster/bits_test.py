#!/usr/bin/env python3
"""Bitmaps, HyperLogLogs, GEO and LCS: their commands against Valkey, their limits, a failover, and concurrent
writes over a real cut between two regions (G3, G4)."""

import json
import os
import random
import re
import shlex
from concurrent.futures import ThreadPoolExecutor

from backups import BackupTest
from bit_commands import LISTED, RandomCommands
from cluster import LONG_RUN, Cluster, SharedClusterTest, insist, long_only, main, wait_until
from redis_server import Reference, agrees
from resp_client import Client

ROUNDS = int(os.environ.get("ATOLL_RESP_ROUNDS", "2000" if LONG_RUN else "100"))
SEED = int(os.environ.get("ATOLL_RESP_SEED", "1"))
LATER = 5_000_000_000


def run(client, commands):
    client.raw(b"".join(Client.encode(*words) for words in commands))
    return [client.read() for _ in commands]


def connect(test, cluster, node):
    client = test.enterContext(Client(cluster.port(node)))
    test.assertEqual(insist(client, "BITCOUNT", "nothing"), 0)
    return client


class OneRegion(SharedClusterTest):
    nodes = 1

    def setUp(self):
        super().setUp()
        self.client = connect(self, self.cluster, "eu-1")
        self.client.call("FLUSHALL")

    def compare(self, pipelines, protocol=2, database=0):
        with Reference() as redis, Client(redis.port) as reference:
            for client in (reference, self.client):
                run(client, [["HELLO", protocol], ["SELECT", database], ["FLUSHALL"]])
            differences = []
            for commands in pipelines:
                for words, found, expected in zip(commands, run(self.client, commands), run(reference, commands)):
                    if not agrees(found, expected):
                        differences.append(f"{words!s:.300}\n  found    {found!s:.900}\n  expected {expected!s:.900}")
            self.assertEqual(len(differences), 0, "\n".join(differences[:8]))

    def test_listed_commands_agree_with_redis(self):
        for protocol, database in ((2, 0), (3, 1)):
            self.compare([[shlex.split(line)] for line in re.split("[;\n]", LISTED.strip())], protocol, database)

    def test_random_commands_agree_with_redis(self):
        draw = RandomCommands(SEED)
        for protocol, database in ((3, 0), (2, 1)):
            with_scripts = database != 0 and self.placement != "hash"
            self.compare((draw.pipeline(with_scripts) for _ in range(ROUNDS)), protocol, database)

    @long_only
    def test_large_values_agree_with_redis(self):
        dice = random.Random(SEED)
        places = [word for n in range(5000) for word in (dice.uniform(10, 11), dice.uniform(50, 51), n)]
        self.compare([
            [["SETBIT", "users", dice.randrange(50_000_000), 1] for _ in range(500)],
            [words for n in range(300) for words in (["SETBIT", "users", n // 2, 1], ["GETBIT", "users", n],
                                                     ["EXPIREAT", "users", LATER + n])] + [["EXPIRETIME", "users"]],
            [["BITOP", "NOT", "rest", "users"], ["BITOP", "XOR", "rest", "rest", "users"], ["BITCOUNT", "rest"]],
            [["SETBIT", "users", (1 << 27) - 1, 1], ["BITCOUNT", "users"], ["BITPOS", "users", 1, 7_000_000]],
            [["PFADD", "h", *range(150_000)], ["GET", "h"], ["PFCOUNT", *range(300), "h"]],
            [["MSET", "a", dice.randbytes(3000), "b", dice.randbytes(2000)], ["LCS", "a", "b"]],
            [["GEOADD", "g", *places], ["GEORADIUS", "g", 10, 50, 90, "km", "ASC"],
             ["GEORADIUS", "g", 10, 50, 900, "km", "STORE", "to"], ["GEORADIUS", "to", 0, 0, 1e9, "m", "COUNT", 5]]])

    def test_limits_are_refused_without_an_effect(self):
        self.client.call("SET", "long", "x" * 20_000)
        for words in (["SETRANGE", "b", (1 << 29) - 1, "xy"], ["LCS", "long", "long"]):
            self.assertRegex(self.client.call(*words).args[0], "^TOOLARGE")
        self.assertEqual(self.client.call("EXISTS", "b"), 0)

    def test_a_failed_script_undoes_only_its_own_bits(self):
        def script(bit, end):
            return ["EVAL", "redis.call('setbit', KEYS[1], ARGV[1], 1) " + end, 1, "b", bit]
        commands = [["SETBIT", "b", 0, 1], script(1, "error()"), script(2, ""), script(3, "error()"), script(4, "")]
        for pipeline in (commands, [["MULTI"], *commands, ["EXEC"]]):
            run(self.client, pipeline)
            self.assertEqual(self.client.call("GETDEL", "b"), bytes([0b10101000]))

    def test_only_a_change_ends_a_watch(self):
        for words in (["SETBIT", "b", 3, 1], ["PFADD", "h", "a"]):
            for expected in (None, []):
                self.assertEqual(run(self.client, [["WATCH", words[1]], words, ["MULTI"], ["EXEC"]])[-1], expected)

    def test_a_search_finds_the_edges_of_the_map(self):
        self.client.call("GEOADD", "g", 180, 0, "east", 0, 85.05112878, "north")
        self.assertEqual(self.client.call("GEORADIUS", "g", -179.99, 0, 5, "km"), [b"east"])
        self.assertEqual(self.client.call("GEORADIUS", "g", 170, 85, 1200, "km"), [b"north"])


@long_only
class WithoutSlots(OneRegion):
    placement = "hash"


@long_only
class WithReplicas(OneRegion):
    nodes = 3  # With replicas, pipelines travel in bundles.


class SeveralNodes(BackupTest):
    def test_concurrent_sketches_and_bitmaps_unite(self):
        cluster = self.enterContext(Cluster(regions="eu,us", nodes=1))
        eu, us = connect(self, cluster, "eu-1"), connect(self, cluster, "us-1")
        reference = self.enterContext(Client(self.enterContext(Reference()).port))
        run(eu, [["PFADD", "extended", "a"], ["EXPIREAT", "extended", LATER]])
        cluster.atoll("digest", "--wait", "100")
        cluster.cut("eu", "us")
        for bit, (client, elements) in enumerate(((eu, range(5000)), (us, range(4900, 5200)))):
            reference.call("PFADD", "all", *elements)
            run(client, [["PFADD", key, *elements] for key in ("h", "h:dated", "renamed", "added")])
            run(client, [["EXPIREAT", "h:dated", LATER - bit], ["SETBIT", "bits", 70_000_000 + bit, 1],
                         ["GEOADD", "g", bit, 0, bit]])
        run(eu, [["PFADD", "extended", "b"], ["SET", "mixed", "text"]])
        run(us, [["EXPIREAT", "extended", LATER + 9], ["PFADD", "mixed", "a"]])
        cluster.heal()
        cluster.atoll("digest", "--wait", "100")

        def assert_unions(client, *keys):
            for key in keys:
                self.assertEqual(client.call("GET", key)[16:], reference.call("GET", "all")[16:], key)
                self.assertEqual(client.call("PFCOUNT", key), reference.call("PFCOUNT", "all"))

        def assert_conflicts():
            listed = cluster.atoll("conflicts", "--json").split("\n")
            self.assertEqual({json.loads(line)["key"] for line in listed}, {"mixed"})

        for client in (eu, us):
            assert_unions(client, "h", "h:dated")
            self.assertEqual(run(client, [["EXPIRETIME", "h:dated"], ["EXPIRETIME", "extended"]]), [LATER, LATER + 9])
            self.assertEqual(client.call("GEORADIUS", "g", 0, 0, 500, "km", "ASC"), [b"0", b"1"])
            self.assertEqual(client.call("BITCOUNT", "bits"), 2)
        assert_conflicts()
        for words in (["RENAME", "renamed", "r"], ["COPY", "h", "c"], ["PFMERGE", "m", "h"], ["PFMERGE", "added"],
                      ["SETBIT", "bits", 0, 1], ["SETBIT", "bits", 1, 1], ["PFADD", "mixed", "b"]):
            eu.call(*words)
        assert_unions(eu, "r", "c", "m", "added")
        assert_conflicts()

        folder = os.path.join(cluster.root, "backup")
        self.atoll(cluster, "backup", "--to", folder, "--region", "eu", "--prefix", "h")
        exported, _ = self.atoll(cluster, "export", "--region", "eu", "--prefix", "h")
        for words, feed in ((["restore", folder], b""), (["import", "-"], exported)):
            eu.call("DEL", "h", "h:dated")
            self.atoll(cluster, *words, "--region", "eu", "--yes", feed=feed)
            assert_unions(eu, "h", "h:dated")

    @long_only
    def test_each_increment_of_a_field_counts_once_in_a_failover(self):
        cluster = self.enterContext(Cluster(regions="eu", nodes=3))
        clients, replies, is_done = [connect(self, cluster, "eu-1") for _ in range(4)], [], False

        def increment(client):
            while not is_done:
                replies.append(run(client, [["BITFIELD", key, "INCRBY", "u32", 9, 1] for key in range(12)]))

        with ThreadPoolExecutor(len(clients)) as pool:
            writers = pool.map(increment, clients)
            try:
                wait_until("the writers run", lambda: len(replies) > 20)
                cluster.kill("eu-2")
                before = len(replies)
                wait_until("the writers go on", lambda: len(replies) > before + 20)
            finally:
                is_done = True
            list(writers)
        for of_key in zip(*replies):
            self.assertEqual(sorted(of_key), [[n + 1] for n in range(len(replies))])


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""The TTLs of hash fields, in one region and over a real cut between two regions (G3, G4). The comparisons need
Redis 8.8, whose path is taken from ATOLL_REDIS_8."""

import json
import os
import random
import re
import shutil
import tempfile
import unittest

from cluster import ATOLL, LONG_RUN, Cluster, ClusterTest, SharedClusterTest, insist, long_only, main, wait_until
from redis_server import RedisServer
from resp_client import Client
from upgrade_test import RELEASE_0_4, build_release

REDIS_8 = os.environ.get("ATOLL_REDIS_8", "redis-server-8")
LATER = 4_000_000_000
RUN_IN_SCRIPT = "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))"
LISTED = """
HSET h a 1 b 2 c x
SET s 1
HEXPIRE s 100 FIELDS 1 a
HEXPIRE none 100 FIELDS 2 a b
HEXPIRE h x FIELDS 1 a
HEXPIRE h -1 FIELDS 1 a
HEXPIRE h 9223372036854775807 FIELDS 1 a
HPEXPIREAT h 70368744177663 FIELDS 1 a
HPEXPIREAT h 70368744177664 FIELDS 1 a
HPEXPIREAT h 281474976710656 FIELDS 1 a
HPEXPIRE h 70368744177000 FIELDS 1 a
HEXPIRE h 100 NX XX FIELDS 1 a
HEXPIRE h 100 FIELDS 1 a GT
HEXPIRE h 100 FIELD 1 a
HEXPIRE h 100 FIELDS 0 a
HEXPIRE h 100 FIELDS x a
HEXPIRE h 100 FIELDS 2 a
HEXPIRE h 100 FIELDS 1 a b
HPEXPIREAT h 4000000000001 NX FIELDS 3 b b z
HEXPIRETIME h FIELDS 3 b c z
HTTL h FIELD 1 a
HTTL h FIELDS 0 a
HTTL h FIELDS 2 a
HTTL h FIELDS 1 a b
HTTL none FIELDS 1 a
HPERSIST h FIELD 1 a
HPERSIST h FIELDS x a
HPERSIST h FIELDS 2 a
HPERSIST h FIELDS 3 a a z
HGETDEL h FIELD 1 a
HGETDEL h FIELDS 0 a
HGETDEL h FIELDS 2 a
HGETDEL h FIELDS 2 a a
HGETEX h FIELD 1 a
HGETEX h FIELDS 0 a
HGETEX h FIELDS 2 a
HGETEX h FIELDS 1 a b
HGETEX h EX x FIELDS 1 a
HGETEX h EX -1 FIELDS 1 a
HGETEX h EX 9223372036854775807 FIELDS 1 a
HGETEX h EX 5 PERSIST FIELDS 1 a
HGETEX h KEEPTTL FIELDS 1 a
HGETEX h FIELDS 1 b PERSIST
HGETEX h FIELDS 1 b EX
HGETEX h FIELDS 1 b FIELDS 1 b
HGETEX h EX 0 FIELDS 2 b b
HSETEX h FIELD 1 a 1
HSETEX h FIELDS 0 a 1
HSETEX h FIELDS 2 a 1
HSETEX h FIELDS 1 a 1 b
HSETEX h FNX FXX FIELDS 1 a 1
HSETEX h EX 5 KEEPTTL FIELDS 1 a 1
HSETEX h PERSIST FIELDS 1 a 1
HSETEX h FNX EX 5 FIELDS
HSETEX h FNX FIELDS 2 a 1 a 2
HSETEX h FXX FIELDS 2 a 1 z 2
HSETEX h EX 0 FIELDS 2 a 1 c 2
EXISTS h
"""


def fields(*names):
    return ["FIELDS", len(names), *names]


def random_command(dice):
    names, at = dice.choices("abc", k=dice.randint(1, 3)), dice.choice([1, *range(LATER, LATER + 5)])
    condition = dice.choice([[], [], ["NX"], ["XX"], ["GT"], ["LT"]])
    times = [[], ["EXAT", at], ["PXAT", at * 1000 + 1]]
    pairs = [word for name in names for word in (name, dice.randint(0, 9))]
    name, *rest = dice.choice([
        ["HSET", *pairs], ["HSETNX", *pairs[:2]], ["HINCRBY", *pairs[:2]], ["HINCRBYFLOAT", *pairs[:2]], ["HLEN"],
        ["HDEL", names[0]], ["HGETDEL", *fields(*names)], ["HPERSIST", *fields(*names)], ["EXPIREAT", at],
        ["HEXPIREAT", at, *condition, *fields(*names)], ["HPEXPIREAT", at * 1000 + 1, *condition, *fields(*names)],
        ["HGETEX", *dice.choice(times + [["PERSIST"]]), *fields(*names)], ["HEXPIRETIME", *fields(*names)],
        ["HSETEX", *dice.choice([[], ["FNX"], ["FXX"]]), *dice.choice(times + [["KEEPTTL"]]), "FIELDS", len(names),
         *pairs], ["EXPIRETIME"]])
    return ["EVAL", RUN_IN_SCRIPT, 1, "h", name, *rest] if dice.random() < 0.2 else [name, "h", *rest]


class TwoRegions(SharedClusterTest):
    regions, nodes = "eu,us", 1

    def setUp(self):
        super().setUp()
        self.eu, self.us = self.connect("eu-1"), self.connect("us-1")
        self.eu.call("FLUSHALL")

    def connect(self, node):
        client = self.enterContext(Client(self.cluster.port(node)))
        self.assertEqual(insist(client, "HTTL", "nothing", *fields("a")), [-2])
        return client

    def equal(self):
        self.cluster.atoll("digest", "--wait", "100")

    def stored_fields(self, key):
        replicas = self.cluster.atoll("inspect", key, "--json", check=False)
        return max(map(int, re.findall(r'"field_count": ?(\d+)', replicas)))

    def test_inspect_shows_each_timer_with_its_values(self):
        for words in (("HSET", "h", "a", 1, "b", 2), ("HEXPIREAT", "h", LATER, *fields("b")), ("EXPIREAT", "h", LATER),
                      ("SET", "s", "v", "EX", 1000), ("PERSIST", "s")):
            insist(self.eu, *words)
        self.equal()
        shown = self.cluster.atoll("inspect", "h")
        self.assertRegex(shown, r"(?s)\n  2 +(\S+) .*field b: \S+ expires 2096\S+, for the values \1")
        self.assertRegex(shown, r"key: \S+ expires 2096\S+, has seen \d")
        self.assertNotIn("field a:", shown)
        self.assertRegex(self.cluster.atoll("inspect", "s"), r"(?s)\n  v +(\S+) .*removes the TTL, for the values \1")

    @unittest.skipUnless(shutil.which(REDIS_8), "runs only if ATOLL_REDIS_8 names a server of Redis 8.8")
    def test_commands_agree_with_redis(self):
        dice = random.Random(1)
        commands = [line.split() for line in LISTED.strip().split("\n")]
        for _ in range(1500 if LONG_RUN else 150):
            several = [random_command(dice) for _ in range(3)]
            commands += [["MULTI"], *several, ["EXEC"]] if dice.random() < 0.5 else several
            commands += [["HPEXPIRETIME", "h", *fields(*"abc")], ["HMGET", "h", *"abc"]]
        with RedisServer(program=REDIS_8) as redis:
            reference = self.enterContext(Client(redis.port))
            for protocol in (2, 3):
                for client in (reference, self.eu):
                    client.call("HELLO", protocol)
                    client.call("FLUSHALL")
                for at, words in enumerate(commands):
                    self.assertEqual(self.eu.call(*words), reference.call(*words), commands[max(0, at - 9):at + 1])

    def test_no_reader_sees_expired_fields_and_their_rows_are_freed(self):
        eu, names = self.eu, range(9000)
        self.cluster.cut("eu", "us")
        eu.call("HSET", "large", "stays", 1, *(word for name in names for word in (name, 1)))
        self.assertEqual(eu.call("HPEXPIRE", "large", 1, *fields(*names)), [1] * len(names))
        self.assertEqual(eu.call("HSETEX", "small", "PX", 1, "FIELDS", 1, "a", 1), 1)
        wait_until("the fields expire", lambda: eu.call("EXISTS", "small") == 0 and eu.call("HLEN", "large") == 1)
        self.assertEqual((eu.call("DBSIZE"), eu.call("KEYS", "*"), eu.call("TTL", "large")), (1, [b"large"], -1))
        self.assertEqual(eu.call("HSCAN", "large", 0), [b"0", [b"stays", b"1"]])
        self.assertEqual(eu.call("HRANDFIELD", "large", 5), [b"stays"])
        self.assertEqual(eu.call("COPY", "large", "copied"), 1)
        eu.call("RESTORE", "dumped", 0, eu.call("DUMP", "large"))
        self.assertEqual([eu.call("HKEYS", key) for key in ("copied", "dumped")], [[b"stays"]] * 2)
        self.assertEqual(self.stored_fields("small"), 1)
        self.cluster.heal()
        wait_until("the rows are freed", lambda: (self.stored_fields("small"), self.stored_fields("large")) == (0, 1))

    def test_concurrent_writes_merge_as_documented(self):
        eu, us = self.eu, self.us
        names = ["written", "incremented", "extended", "persisted", "deleted", "taken"]
        eu.call("HSETEX", "h", "EXAT", LATER, "FIELDS", len(names), *(word for name in names for word in (name, 5)))
        eu.call("HINCRBY", "h", "extended", 1)
        self.equal()
        self.cluster.cut("eu", "us")
        us.call("HSET", "h", "written", 7)
        us.call("HINCRBY", "h", "incremented", 2)
        us.call("HEXPIREAT", "h", LATER + 1, *fields("extended", "deleted", "taken"))
        us.call("HPERSIST", "h", *fields("persisted"))
        self.assertEqual(eu.call("HGETDEL", "h", *fields("deleted")), [b"5"])
        eu.call("HPEXPIRE", "h", 1, *fields(*names))
        wait_until("the fields expire", lambda: eu.call("EXISTS", "h") == 0)
        self.assertEqual((eu.call("HINCRBY", "h", "extended", 10), eu.call("HSETNX", "h", "taken", 8)), (10, 1))
        self.cluster.heal()
        self.equal()
        self.cluster.kill("us")
        self.cluster.start("us")
        for client in (eu, self.connect("us-1")):
            self.assertEqual(insist(client, "HMGET", "h", *names), [b"7", b"2", b"16", b"5", None, b"8"])
            self.assertEqual(client.call("HEXPIRETIME", "h", *fields(*names)), [-1, LATER, LATER + 1, -1, -2, -1])
            self.assertEqual(client.call("HLEN", "h"), 5)

    def test_a_write_that_keeps_the_ttl_gets_a_concurrent_extension(self):
        eu, us = self.eu, self.us
        writes = [("APPEND", "a", 1), ("SETRANGE", "b", 0, 7), ("SETBIT", "c", 6, 1), ("SET", "d", 7, "KEEPTTL"),
                  ("BITFIELD", "e", "SET", "u8", 0, 55), ("EVAL", RUN_IN_SCRIPT, 1, "f", "APPEND", 1),
                  ("INCRBYFLOAT", "g", 0.5), ("APPEND", "n", 1), ("HSETEX", "h", "KEEPTTL", "FIELDS", 2, 1, 7, 2, 7)]
        keys = "abcdefgn"
        for key in keys + "s":
            eu.call("INCRBY" if key == "n" else "SET", key, 5)
            eu.call("EXPIREAT", key, LATER)
        eu.call("HSETEX", "h", "EXAT", LATER, "FIELDS", 2, 1, 5, 2, 5)
        self.equal()
        self.cluster.cut("eu", "us")
        for key in keys + "s":
            eu.call("EXPIREAT", key, LATER + 1)
        eu.call("HEXPIREAT", "h", LATER + 1, *fields(1, 2))
        for words in ("PERSIST", "b"), writes[1], writes[2], ("HSETEX", "h", "KEEPTTL", "FIELDS", 1, 2, 7):
            eu.call(*words)
        for words in *writes, ("INCR", "d"), ("SET", "s", 7, "EXAT", LATER), ("PEXPIRE", "a", 1), ("PEXPIRE", "d", 1):
            us.call(*words)
        wait_until("the keys expire", lambda: us.call("EXISTS", "a", "d") == 0)
        self.cluster.heal()
        self.equal()
        for client in (eu, us):
            self.assertEqual(client.call("MGET", *keys), b"51 7 7 8 7 51 5.5 51".split())
            self.assertEqual([client.call("EXPIRETIME", key) for key in "bsacdefgn"], [-1, LATER] + [LATER + 1] * 7)
            self.assertEqual(client.call("HEXPIRETIME", "h", *fields(1, 2)), [LATER + 1] * 2)
        for key in keys:
            us.call("PEXPIRE", key, 1)
        us.call("HPEXPIRE", "h", 1, *fields(1, 2))
        wait_until("a shorter TTL ends the keys", lambda: eu.call("EXISTS", "h", *keys) == 0)

    def test_the_first_ttl_of_a_field_ends_concurrent_increments(self):
        eu, us, names = self.eu, self.us, ["long", "short", "deleted", "new"]
        for name in names[:3]:
            eu.call("HINCRBY", "limits", name, 1)
        self.equal()
        self.cluster.cut("eu", "us")
        us.call("HDEL", "limits", "deleted")
        for name in names:
            us.call("HINCRBY", "limits", name, 10)
        eu.call("HPEXPIRE", "limits", 1, *fields("short", "deleted"))
        eu.call("MULTI")
        eu.call("HINCRBY", "limits", "new", 1)
        eu.call("HEXPIREAT", "limits", LATER, *fields("long", "new"))
        eu.call("EXEC")
        wait_until("the fields expire", lambda: eu.call("HLEN", "limits") == 2)
        self.assertEqual(eu.call("HINCRBY", "limits", "short", 2), 2)
        self.cluster.heal()
        self.equal()
        for client in (eu, us):
            self.assertEqual(client.call("HMGET", "limits", *names), [b"11", b"2", b"10", b"11"])
            self.assertEqual(client.call("HEXPIRETIME", "limits", *fields(*names)), [LATER, -1, -1, LATER])
        wait_until("the journal has the increment", lambda: '"short"' in self.cluster.atoll("conflicts", "--json"))

    def test_a_counter_keeps_its_ttl_and_starts_again_after_it(self):
        script = "local n = redis.call('HINCRBY', KEYS[1], 'a', 1) " \
                 "redis.call('HPEXPIRE', KEYS[1], ARGV[1], 'NX', 'FIELDS', 1, 'a') return n"
        for _ in range(12):
            self.assertEqual(self.eu.call("EVAL", script, 1, "h", 1), 1)
            wait_until("the field expires", lambda: self.eu.call("HLEN", "h") == 0)
        self.assertEqual([self.eu.call("EVAL", script, 1, "h", ms) for ms in (900_000, 1)], [1, 2])
        self.assertEqual(self.eu.call("HINCRBY", "h", "a", 1), 3)
        self.assert_ttl(self.eu.call("HTTL", "h", *fields("a"))[0], 900)

    def test_a_field_that_expires_leaves_the_ttl_of_its_key(self):
        eu, us = self.eu, self.us
        eu.call("HSET", "written", "anchor", 1)
        eu.call("HINCRBY", "counted", "anchor", 1)
        self.equal()
        self.cluster.cut("eu", "us")
        for key in ("written", "counted"):
            eu.call("EXPIREAT", key, LATER)
            us.call("HSET", key, "unseen", 1, "freed", 1)
        self.cluster.heal()
        self.equal()
        for key in ("written", "counted"):
            eu.call("HPEXPIRE", key, 1, *fields("anchor", "freed"))
        for key in ("written", "counted"):
            wait_until("the removal has run", lambda: self.stored_fields(key) < 3)
            self.assertEqual((eu.call("HKEYS", key), eu.call("EXPIRETIME", key)), ([b"unseen"], LATER))

    def test_a_lost_value_is_restored_with_the_ttl_of_its_field(self):
        eu = self.eu
        self.cluster.cut("eu", "us")
        for value, client in enumerate((eu, self.us)):
            client.call("HSETEX", "lost", "EXAT", LATER, "FIELDS", 2, "a", value, "b", value)
        self.cluster.heal()
        self.equal()
        eu.call("DEL", "lost")
        self.equal()
        for conflict in map(json.loads, self.cluster.atoll("conflicts", "--json").split("\n")):
            if conflict["key"] == "lost":
                self.assertEqual(eu.call("ATOLL.CONFLICTS", "RESTORE", conflict["id"]), 1)
        self.assertEqual((eu.call("HEXPIRETIME", "lost", *fields(*"ab")), eu.call("TTL", "lost")), ([LATER] * 2, -1))

    def test_a_restore_brings_the_ttls_back(self):
        self.eu.call("HSET", "h", "a", 1, "b", 2)
        self.eu.call("HEXPIREAT", "h", LATER, *fields("a"))
        self.eu.call("EXPIREAT", "h", LATER + 1)
        self.equal()
        folder = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "backup")
        self.cluster.atoll("backup", "--to", folder)
        self.eu.call("DEL", "h")
        self.equal()
        self.cluster.atoll("restore", folder, "--yes")
        self.equal()
        self.assertEqual(self.eu.call("HEXPIRETIME", "h", *fields("a", "b")), [LATER, -1])
        self.assertEqual(self.eu.call("EXPIRETIME", "h"), LATER + 1)


class Upgrade(ClusterTest):
    @long_only
    def test_version_0_4_gets_neither_field_ttls_nor_bounds_of_scores(self):
        with Cluster(regions="eu,us", nodes=1, program=build_release(RELEASE_0_4)) as cluster:
            with Client(cluster.port("eu-1")) as eu:
                insist(eu, "ZADD", "z", 1, "m")
            cluster.program = ATOLL
            cluster.kill("eu")
            cluster.start("eu")
            with Client(cluster.port("eu-1")) as eu, Client(cluster.port("us-1")) as us:
                self.assertEqual(insist(eu, "ZADD", "z", "GT", "CH", 2, "m"), 1)
                self.assertEqual(insist(eu, "EVAL", RUN_IN_SCRIPT, 1, "z", "ZADD", "LT", 3, "n"), 1)
                wait_until("the old node has the scores", lambda: us.call("ZMSCORE", "z", "m", "n") == [b"2", b"3"])
                insist(eu, "HSET", "h", "a", 1)
                for words in (["HEXPIRE", "h"], ["EVAL", RUN_IN_SCRIPT, 1, "h", "HEXPIRE"]):
                    self.assertRegex(eu.call(*words, 900, *fields("a")).args[0], "^UNAVAILABLE .* once every node")
                cluster.kill("us")
                cluster.start("us")
                self.assertEqual(insist(eu, "HEXPIRE", "h", 900, *fields("a")), [1])
            cluster.atoll("digest", "--wait", "80")


if __name__ == "__main__":
    main()

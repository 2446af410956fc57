#!/usr/bin/env python3
"""Sorted sets and decimal increments: their commands against Valkey, large sets, and concurrent writes over a
real cut between two regions (G3, G4)."""

import json
import os
import random
import shlex
import tempfile

from cluster import ATOLL, LONG_RUN, Cluster, ClusterTest, SharedClusterTest, insist, long_only, main, wait_until
from redis_server import Reference, agrees
from resp_client import Client, Error
from upgrade_test import released_atoll
from zset_commands import LISTED, RandomCommands

ROUNDS = int(os.environ.get("ATOLL_RESP_ROUNDS", "20000" if LONG_RUN else "1000"))
SEED = int(os.environ.get("ATOLL_RESP_SEED", "1"))


def offers_sorted_sets(client):
    return insist(client, "ZCARD", "nothing") == 0


def without_negative_zero(reply):
    if isinstance(reply, (list, tuple)):
        return type(reply)(map(without_negative_zero, reply))
    return b"0" if reply == b"-0" else reply


class OneRegion(SharedClusterTest):
    placement = "hash"  # Upgraded clusters keep this placement.
    nodes = 1

    def setUp(self):
        super().setUp()
        self.client = self.enterContext(Client(self.cluster.port("eu-1")))
        self.assertTrue(offers_sorted_sets(self.client))
        self.client.call("FLUSHALL")

    def compare(self, protocol, commands):
        with Reference() as redis, Client(redis.port) as reference:
            for client in (reference, self.client):
                client.call("HELLO", protocol)
                client.call("FLUSHALL")
            differences = []
            for words in commands:
                expected, found = reference.call(*words), self.client.call(*words)
                if found != expected and not agrees(found, without_negative_zero(expected)):
                    differences.append("{}\n  found    {}\n  expected {}".format(words, found, expected))
            self.assertFalse(differences, "\n".join(differences[:12]))

    def test_listed_commands_agree_with_redis(self):
        for protocol in (2, 3):
            self.compare(protocol, [shlex.split(line) for line in LISTED.strip().split("\n")])

    def test_random_commands_agree_with_redis(self):
        draw = RandomCommands(random.Random(SEED))
        for protocol in (2, 3):
            self.compare(protocol, [words for _ in range(ROUNDS // 2) for words in draw.next()])

    def test_a_large_set_is_written_and_removed(self):
        size = 120_000 if LONG_RUN else 9_000
        self.compare(2, [["ZADD", "z", *(word for n in range(size) for word in (n // 3, "m%d" % n))],
                         ["ZRANGE", "z", 5, -5, "REV"], ["ZRANK", "z", "m7777"], ["ZREMRANGEBYRANK", "z", -4400, -100],
                         ["ZRANGE", "z", -105, -95, "WITHSCORES"], ["DEL", "z"], ["ZADD", "z", 2, "b", 1, "a"],
                         ["ZRANGE", "z", 0, -1]])

    def test_a_scan_and_samples_find_every_member(self):
        members = {b"m%d" % n: b"%d" % n for n in range(300)}
        self.client.call("ZADD", "z", *(word for member, score in members.items() for word in (score, member)))
        cursor, scanned = 0, {}
        while cursor != b"0":
            cursor, page = self.client.call("ZSCAN", "z", cursor, "COUNT", 40)
            self.assertLessEqual(len(page), 80)
            scanned.update(zip(page[::2], page[1::2]))
        self.assertEqual(scanned, members)
        self.assertEqual(len(set(self.client.call("ZRANDMEMBER", "z", 200))), 200)
        self.assertEqual(set(self.client.call("ZRANDMEMBER", "z", -20000)), set(members))

    def test_increments_of_very_different_sizes_are_rounded(self):
        for command in (["ZINCRBY", "z", "{}", "m"], ["INCRBYFLOAT", "f", "{}"], ["HINCRBYFLOAT", "h", "m", "{}"]):
            def add(amount):
                return self.client.call(*(word.format(amount) for word in command))
            add("0.3333333333333333")
            self.assertEqual([float(add(amount)) for amount in ("1e25", "1e-20", "1e200")], [1e25, 1e25, 1e200])

    def test_large_members_are_ordered_and_an_oversized_one_is_refused(self):
        members = [b"x" * 65535 + bytes([n]) for n in range(12)]
        for member in reversed(members):
            self.client.call("ZADD", "z", 0, member)
        self.assertTrue(self.client.call("ZADD", "z", 1, "a", 0, b"x" * 16777217).args[0].startswith("TOOLARGE"))
        self.assertEqual(self.client.call("ZRANGEBYLEX", "z", b"(" + members[3], "+"), members[4:])


class TwoRegions(SharedClusterTest):
    regions, nodes = "eu,us", 1

    def equal(self):
        self.cluster.atoll("digest", "--wait", "100")

    def test_concurrent_writes_merge_as_documented(self):
        with Client(self.cluster.port("eu-1")) as eu, Client(self.cluster.port("us-1")) as us:
            self.assertTrue(offers_sorted_sets(eu) and offers_sorted_sets(us))
            for key in ("incremented", "removed", "readded", "deleted", "popped", "reset", "infinite"):
                eu.call("ZADD", key, 4.1, "m", 9, "other")
            eu.call("SET", "price", "10.5")
            self.equal()
            self.cluster.cut("eu", "us")
            eu.call("ZADD", "added", 2, "m")
            us.call("ZADD", "added", 1, "m")
            eu.call("ZINCRBY", "incremented", 2.5, "m")
            us.call("ZINCRBY", "incremented", 3.4, "m")
            eu.call("ZREM", "removed", "m")
            us.call("ZINCRBY", "removed", 2, "m")
            us.call("ZADD", "readded", 4.1, "m")
            eu.call("ZREM", "readded", "m")
            us.call("ZADD", "deleted", 1, "new")
            eu.call("DEL", "deleted")
            self.assertEqual(eu.call("ZPOPMAX", "popped"), [b"other", b"9"])
            self.assertEqual(us.call("ZPOPMAX", "popped"), [b"other", b"9"])
            eu.call("ZINCRBY", "reset", 1, "m")
            us.call("ZADD", "reset", 100, "m")
            eu.call("ZINCRBY", "infinite", 1, "m")
            us.call("ZINCRBY", "infinite", "inf", "m")
            eu.call("HSET", "mixed", "m", "field")
            us.call("ZADD", "mixed", 1, "m")
            for client, amounts in ((eu, ("0.1", "1e20")), (us, ("0.2", "-1e20"))):
                for amount in amounts:
                    client.call("INCRBYFLOAT", "price", amount)
                    client.call("HINCRBYFLOAT", "prices", "a", amount)
            self.cluster.heal()
            self.equal()
            self.cluster.kill("us")
            self.cluster.start("us")
        with Client(self.cluster.port("eu-1")) as eu, Client(self.cluster.port("us-1")) as us:
            for client in (eu, us):
                self.check_merged(client)
            self.check_conflicts(eu)

    def test_a_high_score_never_goes_down(self):
        script = "return redis.call('ZADD', KEYS[1], 'GT', ARGV[1], 'scripted')"
        expected = b"low 3 mixed 7 reset 50 scripted 800 high 900 bonus 905".split()
        with Client(self.cluster.port("eu-1")) as eu, Client(self.cluster.port("us-1")) as us:
            for client in (eu, us):
                insist(client, "HTTL", "nothing", "FIELDS", 1, "a")  # This waits for the same format as bounds do.
            self.cluster.cut("eu", "us")
            eu.call("ZADD", "board", "GT", 900, "high", 900, "bonus", 50, "reset", 7, "mixed")
            eu.call("ZADD", "board", "LT", 3, "low")
            eu.call("EVAL", script, 1, "board", 800)
            us.call("ZADD", "board", "GT", 100, "high", 100, "bonus")
            us.call("ZINCRBY", "board", 5, "bonus")
            us.call("ZADD", "board", "LT", 4, "low", 6, "mixed")
            us.call("ZADD", "board", 0, "reset")
            us.call("EVAL", script, 1, "board", 200)
            self.cluster.heal()
            self.equal()
            for client in (eu, us):
                self.assertEqual(client.call("ZRANGE", "board", 0, -1, "WITHSCORES"), expected)
            folder = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "backup")
            self.cluster.atoll("backup", "--to", folder)
            self.assertEqual(self.members_in_conflict("board"), ["mixed", "reset"])
            eu.call("DEL", "board")
            self.assertEqual(self.members_in_conflict("board"), ["mixed", "reset"])
            self.equal()
            self.cluster.atoll("restore", folder, "--yes")
            self.equal()
            self.assertEqual(us.call("ZRANGE", "board", 0, -1, "WITHSCORES"), expected)

    def test_a_conflict_beside_a_beaten_high_score_can_be_resolved(self):
        with Client(self.cluster.port("eu-1")) as eu, Client(self.cluster.port("us-1")) as us:
            for client in (eu, us):
                insist(client, "HTTL", "nothing", "FIELDS", 1, "a")
            context = eu.call("ATOLL.CONTEXT", "beaten")
            self.cluster.cut("eu", "us")
            eu.call("ZADD", "beaten", "GT", 900, "kept", 900, "reset")
            us.call("ZADD", "beaten", "GT", 100, "kept", 100, "reset")
            self.cluster.heal()
            self.equal()
            for member, options, score in (("kept", [], b"900"), ("reset", ["--value", "1"], b"1")):
                eu.call("ATOLL.SET", "beaten", 5, context, member)
                self.assertEqual(eu.call("ZSCORE", "beaten", member), b"900")
                self.cluster.atoll("conflicts", "resolve", "beaten", "--field", member, "--region", "eu", "--yes",
                                   *options)
                self.assertEqual(eu.call("ZSCORE", "beaten", member), score)

    def members_in_conflict(self, key):
        listed = map(json.loads, self.cluster.atoll("conflicts", "--json").split("\n"))
        return sorted(one["field"] for one in listed if one["key"] == key)

    def check_merged(self, client):
        expected = {"added": [("m", 1)], "incremented": [("other", 9), ("m", 10)], "removed": [("m", 2), ("other", 9)],
                    "readded": [("m", 4.1), ("other", 9)], "deleted": [("new", 1)], "popped": [("m", 4.1)],
                    "reset": [("other", 9), ("m", 101)], "infinite": [("other", 9), ("m", float("inf"))]}
        for key, members in expected.items():
            found = insist(client, "ZRANGE", key, 0, -1, "WITHSCORES")
            self.assertEqual([(m.decode(), float(s)) for m, s in zip(found[::2], found[1::2])], members, key)
        self.assertEqual((insist(client, "GET", "price"), insist(client, "HGET", "prices", "a")), (b"10.8", b"0.3"))
        self.assertEqual(insist(client, "TYPE", "mixed"), "hash")

    def check_conflicts(self, client):
        listed = {one["key"]: one for one in map(json.loads, self.cluster.atoll("conflicts", "--json").split("\n"))}
        self.assertEqual(set(listed) - {"board"}, {"added", "infinite", "mixed"})
        self.assertEqual((listed["added"]["value"], listed["added"]["shown"]), ("2", "1"))
        siblings = client.call("ATOLL.SIBLINGS", "added", "m")
        siblings = dict(zip(siblings[::2], siblings[1::2]))
        self.assertEqual(siblings[b"values"], [b"1", b"2"])
        self.assertIn("expected a number", client.call("ATOLL.SET", "added", "text", siblings[b"context"], "m").args[0])
        for key, score in (("added", b"2"), ("infinite", b"1"), ("mixed", b"1")):
            self.assertEqual(client.call("ATOLL.CONFLICTS", "RESTORE", listed[key]["id"]), 1)
            self.assertEqual(client.call("ZRANGE", key, 0, 0, "WITHSCORES"), [b"m", score], key)


class OldNodes(ClusterTest):
    @long_only
    def test_nothing_is_written_until_every_node_can_read_it(self):
        writes = [["ZADD", "z", 1, "m"], ["INCRBYFLOAT", "f", 1], ["HINCRBYFLOAT", "h", "a", 1]]
        writes += [["EVAL", "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))", 1, key, name, *rest]
                   for name, key, *rest in writes]
        with Cluster(regions="eu,us", nodes=1, program=released_atoll()) as cluster:
            cluster.program = ATOLL
            cluster.kill("eu")
            cluster.start("eu")
            with Client(cluster.port("eu-1")) as eu:
                wait_until("scripts can write", lambda: eu.call("EVAL", "return 0", 1, "k") == 0)
                for words in writes:
                    self.assertRegex(eu.call(*words).args[0], "^UNAVAILABLE .* once every node of all regions", words)
                self.assertEqual(eu.call("DBSIZE"), 0)
                cluster.kill("us")
                cluster.start("us")
                self.assertTrue(offers_sorted_sets(eu))
                for words in writes:
                    self.assertNotIsInstance(insist(eu, *words), Error)
            cluster.atoll("digest", "--wait", "80")


if __name__ == "__main__":
    main()

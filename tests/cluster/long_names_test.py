#!/usr/bin/env python3
"""Keys of up to 64 KiB, and members and field names of up to 16 MiB, together with the other features."""

import hashlib
import json
import os
import shutil
import subprocess
import unittest
from pathlib import Path
from urllib.parse import quote

from backups import BackupTest, content, write
from cluster import ATOLL, Cluster, main, wait_until
from http_node import Node
from imports import Redis
from ordered_types_test import HTTP_OFFSET, USERS, TwoRegions, lines
from resp_client import Client
from upgrade_test import RELEASE_0_4, build_release

KEY_BYTES, MEMBER_BYTES = 64 << 10, 16 << 20


def key(end, size=KEY_BYTES):
    """All keys differ only in their last bytes."""
    return str(end).encode().rjust(size, b"k")


def member(end, size=100_000):
    return str(end).encode().rjust(size, b"m")


def every_type():
    return [("SET", key("string"), "v", "EX", 9000), ("INCR", key("counter", 481)), ("SET", key("short", 480), "v"),
            ("SADD", key("set"), member(1), *range(1100)), ("HSET", key("hash"), member(1), "v"),
            ("HINCRBY", key("hash"), member(2), 5), ("RPUSH", b"\xff" * KEY_BYTES, "a", "b"),
            ("ZADD", b'"' * KEY_BYTES, 1, member(2), 1, member(1), 1, member(3), 1, member(0)),
            *(words for database in (3, 15) for words in (("SELECT", database), ("SET", key("string"), database)))]


def scanned(client, *words, options=()):
    found, cursor = [], None
    while cursor != b"0":
        cursor, page = client.call(*words, cursor or 0, *options)
        found += page
    return found


class LongNamesTest(TwoRegions):
    def same(self, found, expected):
        """Unlike assertEqual(), this computes no difference of long texts."""
        if found != expected:
            self.fail("found {0:.300} ... {1}".format(repr(found), repr(found)[-200:]))

    def client(self, node="eu-1"):
        return self.enterContext(Client(self.cluster.port(node)))


class Commands(LongNamesTest):
    def test_a_long_cache_key_is_stored_and_a_large_job_is_retried(self):
        self.same(self.eu(("SET", "short", "a"), ("SET", key(1, 600), "b"), ("MGET", "short", key(1, 600), key(2, 600)),
                          ("ZADD", "retry", 1, member(1)), ("ZRANGE", "retry", 0, -1), ("ZREM", "retry", member(1))),
                  ["OK", "OK", [b"a", b"b", None], 1, [member(1)], 1])
        self.assertRegex(str(self.client().call("GET", key(1, KEY_BYTES + 1))), "^TOOLARGE the key has 65537 bytes")

    def test_keys_are_listed_once_and_matched_by_their_ends(self):
        keys = sorted(key(n) for n in range(60))
        self.eu(*(("SADD", name, 1, 2) for name in keys), ("SELECT", 3), ("SET", key(7), "v"))
        self.settle()
        client = self.client("us-1")
        self.same(sorted(scanned(client, "SCAN")), keys)
        self.same(scanned(client, "SCAN", options=("MATCH", key("?7"), "TYPE", "set", "COUNT", 1000)).count(key(7)), 1)
        self.same(self.us(("KEYS", "*k7"), ("DBSIZE",)), [[key(7)], 60])
        self.assertTrue(client.call("RANDOMKEY") in keys)
        self.same(sorted(self.cluster.atoll("keys").encode().split()), keys)
        self.same(self.eu(("FLUSHDB",), ("DBSIZE",), ("SELECT", 3), ("KEYS", "*")), ["OK", 0, "OK", [key(7)]])

    def test_members_with_equal_scores_are_ordered_by_their_last_bytes(self):
        members = [member(n * 7 % 20) for n in range(20)] + [b"m" * 56, b"m" * 70_000, b"n", b""]
        self.eu(*(("ZADD", key("z"), 0, name) for name in members))
        members.sort()
        self.same(self.everywhere(("ZRANGE", key("z"), 0, -1), ("ZRANK", key("z"), members[9]),
                                  ("ZREVRANGEBYLEX", key("z"), b"[" + members[9], b"(" + members[7])),
                  [members, 9, [members[9], members[8]]])

    def test_watches_blocking_pops_and_scripts(self):
        client = self.client()
        for changed, reply in ((key(2), [1]), (key(1), None)):
            client.call("WATCH", key(1))
            self.eu(("INCR", changed))
            self.same([client.call(*words) for words in (("MULTI",), ("INCR", key(1)), ("EXEC",))][2], reply)
        client.send("BZPOPMIN", key("y"), key("z"), 0)
        script = "return {redis.call('ZADD', KEYS[1], 1, ARGV[1]), #KEYS[1]}"
        self.same(self.us(("EVAL", script, 1, key("z"), member(1))), [[1, KEY_BYTES]])
        self.same(client.read(), [key("z"), member(1), b"1"])

    def test_http_and_the_command_line(self):
        node, name = Node(self.cluster.port("eu-1") + HTTP_OFFSET, []), "é" * (KEY_BYTES // 2)
        self.same(node.call("POST", "/v1/set/" + quote(name), json.dumps([member(1).decode()])).json(), {"added": 1})
        self.same(node.get("/v1/keys?prefix=" + quote(name)).json()["keys"], [{"key": name, "type": "set"}])
        self.same(node.get("/v1/inspect?key=" + quote(name)).status, 200)
        self.same(self.atoll(self.cluster, "smembers", name, "--region", "eu")[0], member(1) + b"\n")
        self.assertLess(len(self.refusal(self.cluster, "incr", name, "--region", "eu")), 400)

    def test_inspect_cuts_long_names_short(self):
        self.eu(("SADD", "s", member(1)), ("ZADD", "z", 1, member(1)))
        self.settle()
        for name in "sz":
            self.assertLess(len(self.cluster.atoll("inspect", name, "--json")), 10_000)
            self.assertIn("m... (100000 bytes)", self.cluster.atoll("inspect", name))

    def test_conflicts_are_listed_in_pages_and_restored(self):
        self.concurrently(*([("HSET", key("open"), member(1), region),
                             ("HSET", key("lost"), *(word for n in range(70) for word in (n, region)))]
                            for region in ("eu", "us")))
        self.eu(("DEL", key("lost")))
        listed = [json.loads(line) for line in self.cluster.atoll("conflicts", "--json", "--region", "eu").splitlines()]
        self.same(sorted(one["field"] for one in listed), sorted([member(1).decode(), *map(str, range(70))]))
        self.same(len(scanned(self.client(), "ATOLL.CONFLICTS")), 71)
        self.act("restore", self.conflicts("--open")[key("open").decode()]["id"], "--yes")
        self.same(self.everywhere(("HGET", key("open"), member(1))), [b"eu"])
        self.eu(*(("ATOLL.CONFLICTS", "DROP", one["id"]) for one in listed))

    def test_backups_and_exports_bring_everything_back(self):
        folder = os.path.join(self.cluster.root, "backups")
        self.eu(("SET", key("deleted"), "v"), *every_type())
        self.atoll(self.cluster, "backup", "--to", folder, "--region", "eu")
        self.eu(("DEL", key("deleted")))
        self.atoll(self.cluster, "backup", "--to", folder, "--region", "eu")
        expected, exported = content(self.cluster), self.atoll(self.cluster, "export", "--from", folder)[0]
        for words, feed in ((["restore", folder], b""), (["import", "-"], exported)):
            self.eu(("FLUSHALL",))
            self.result(self.cluster, *words, "--yes", "--region", "eu", feed=feed)
            self.same(content(self.cluster, "us-1"), expected)


class Crossed(LongNamesTest):
    def test_members_as_large_as_values(self):
        large, client = [member(n, MEMBER_BYTES) for n in range(3)], self.client()
        for words in [*(("ZADD", key("z"), 1, name) for name in reversed(large)), ("SADD", "s", large[0]),
                      ("SADD", "s", large[1]), ("HSET", "h", large[0], "v")]:
            self.eu(words)
        self.assertRegex(str(client.call("HSET", "h", large[0], member(1))), "^TOOLARGE a field's name and value")
        folder = os.path.join(self.cluster.root, "large")
        self.atoll(self.cluster, "backup", "--to", folder, "--region", "eu")
        self.eu(("FLUSHALL",))
        self.result(self.cluster, "restore", folder, "--yes", "--region", "eu")
        self.same(self.atoll(self.cluster, "zrange", key("z").decode(), "--region", "us")[0].split()[::2], large)
        self.same(sorted(scanned(client, "ZSCAN", key("z"))[::2]), large)
        self.same(sorted(scanned(client, "SSCAN", "s")), large[:2])
        self.same(len(client.call("SRANDMEMBER", "s", -2)), 2)
        self.same(self.us(("HGETALL", "h"), ("ZRANGE", key("z"), 0, -1)), [[large[0], b"v"], large])
        self.same(self.eu(("ZRANGE", key("z"), 0, 2), ("ZPOPMAX", key("z")), ("ZREMRANGEBYSCORE", key("z"), 1, 1)),
                  [large, [large[2], b"1"], 2])

    def test_more_lost_fields_than_fit_one_reply(self):
        names = [member(n, 1 << 20) for n in range(34)]
        self.concurrently(*([("HSET", "h", name, region) for name in names] for region in ("eu", "us")))
        self.eu(("DEL", "h"))
        listed = [json.loads(line) for line in self.cluster.atoll("conflicts", "--json", "--region", "eu").splitlines()]
        self.same(sorted(one["field"].encode() for one in listed), sorted(names))
        for one in listed:
            self.eu(("ATOLL.CONFLICTS", "DROP", one["id"]))

    def test_more_keys_than_fit_one_reply(self):
        self.eu(*(("SET", key(n), n) for n in range(1200)))
        self.same(len(set(scanned(self.client(), "SCAN", options=("COUNT", 10_000)))), 1200)
        self.same(self.eu(("DBSIZE",), ("KEYS", "*1199")), [1200, [key(1199)]])
        self.assertIn("TOOLARGE", str(self.client().call("KEYS", "*")))
        self.same(self.atoll(self.cluster, "export", "--region", "eu")[0].count(b"\n"), 1200)

    def test_expired_keys_are_removed(self):
        def stored():
            return json.loads(self.cluster.atoll("inspect", key(1).decode(), "--json"))

        self.eu(("SADD", key(1), "expiring"))
        self.assertTrue("expiring" in str(stored()))
        self.eu(("PEXPIRE", key(1), 50))
        wait_until("the rows are gone", lambda: "expiring" not in str(stored()))

    def test_restarts_empty_disks_and_failovers(self):
        with Cluster(regions="eu", nodes=3, partitions=4) as cluster:
            write(cluster, every_type())
            expected = content(cluster)
            for node in cluster.names():
                cluster.kill(node)
                cluster.wipe(node)
                cluster.start(node)
                cluster.atoll("digest", "--wait", "100")
            cluster.kill("eu")
            cluster.start("eu")
            self.same(content(cluster, "eu-2"), expected)

    def test_rights_by_a_long_prefix(self):
        with Cluster(regions="eu", nodes=1, partitions=4) as cluster:
            own, other = key("a:", 2000), key("b:", 2000)
            write(cluster, [("SET", other, "v")])
            file = Path(cluster.root, "users.toml")
            file.write_text(USERS.format(hashlib.sha256(b"secret").hexdigest()).replace("own:", own.decode()))
            cluster.add_settings('[access]\nfile = "{}"\n'.format(file))
            with Client(cluster.port("eu-1")) as client:
                client.call("AUTH", "shop", "secret")
                self.same(client.call("SET", own + b"1", "v"), "OK")
                self.assertRegex(str(client.call("GET", other)), "^NOPERM .{,400}$")
                self.same(scanned(client, "SCAN"), [own + b"1"])

    @unittest.skipIf(shutil.which("redis-server") is None, "needs redis-server")
    def test_imports_from_redis(self):
        commands = [("SET", key("string"), "v"), *every_type()[1:]]
        self.eu(*commands)
        expected = content(self.cluster)
        server = Redis()
        self.addCleanup(server.close)
        server.run(*commands)
        server.save()
        for source in (server.file, server.url):
            self.eu(("FLUSHALL",))
            self.result(self.cluster, "import", source, "--region", "eu")
            self.same(content(self.cluster), expected)


class Upgrade(BackupTest):
    def test_long_names_wait_for_the_last_node_and_the_old_command_skips_nothing(self):
        def old(*words):
            return subprocess.run([released, *words, "-t", cluster.topology], capture_output=True, timeout=120)

        def upgrade(region):
            cluster.program = ATOLL
            cluster.kill(region)
            cluster.start(region)

        released = build_release(RELEASE_0_4)
        feed = lines({"key": "a", "value": 1}, {"key": "s", "members": [member(1).decode()]})
        with Cluster(regions="eu,us", nodes=1, partitions=4, program=released) as cluster:
            stored = [member(n, 64 << 10) for n in range(6)]
            write(cluster, [("ZADD", key("z", 480), 0, name) for name in stored])
            upgrade("eu")
            with Client(cluster.port("eu-1")) as client:
                for words in (("SET", key(1, 481), 1), ("MSET", "a", 1, key(1), 1), ("SADD", "s", member(1)),
                              ("EVAL", "redis.call('HSET', KEYS[1], ARGV[1], 1)", 1, "h", member(1))):
                    self.assertRegex(str(client.call(*words)), "^TOOLARGE .* once every node")
                self.assertRegex(self.refusal(cluster, "import", "-", "--region", "eu", feed=feed),
                                 "once every node.*\nNothing was written")
                self.assertEqual(client.call("DBSIZE"), 1)
                upgrade("us")
                wait_until("long keys can be used", lambda: client.call("SET", key(1), 1) == "OK")
                client.call("ZADD", key("z", 480), 0, member(1))
                self.assertTrue(client.call("ZRANGE", key("z", 480), 0, -1) == [*stored, member(1)])
            cluster.atoll("digest", "--wait", "100")
            self.assertTrue(key(1) in old("keys").stdout)
            folder = os.path.join(cluster.root, "backups")
            for refused in (old("export"), old("backup", "--to", folder)):
                self.assertEqual(refused.returncode, 1)
                self.assertIn(b"upgrade the command", refused.stderr)
            self.atoll(cluster, "backup", "--to", folder)
            self.assertEqual(old("restore", folder, "--yes").returncode, 1)


if __name__ == "__main__":
    main()

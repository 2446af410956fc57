#!/usr/bin/env python3
"""In a cache, and where deletes win, a key is whole or absent (rule 107).

The oracle knows none of Atoll's rules. Each key is created with a base, clients change a key only if it exists, and no
change removes the base. A read that finds a key without its base has therefore found a value that nobody wrote."""

import json
import os
import random
from contextlib import closing
from http.client import HTTPConnection
from subprocess import CompletedProcess
from typing import Any, Callable, Iterable, NamedTuple

from cluster import HTTP_PORT_OFFSET, Cluster, ClusterTest, main, rounds, wait_until
from resp_client import Client, Error

CACHE, SESSIONS = 1, 2
CACHE_BYTES = 256 << 10
MONTH = 30 * 86_400
Command = tuple[Any, ...]

# The script runs its commands, which are separated by ";", if EXISTS returns its first argument, or if that is "any".
SCRIPT = """
if ARGV[1] ~= 'any' and tostring(redis.call('EXISTS', KEYS[1])) ~= ARGV[1] then return 0 end
local words = {}
for i = 2, #ARGV do
  if ARGV[i] ~= ';' then table.insert(words, ARGV[i]) else
    redis.call(words[1], KEYS[1], unpack(words, 2))
    words = {}
  end
end
return 1"""


class Kind(NamedTuple):
    create: Command
    changes: list[Command]
    read: Command
    has_base: Callable[[Any], bool]


def begins_with_base(value: bytes) -> bool:
    return value.startswith(b"base")


KINDS = {
    "number": Kind(("SET", 10 ** 6), [("INCR",), ("INCRBYFLOAT", 2)], ("GET",), lambda value: float(value) >= 10 ** 6),
    "text": Kind(("SET", "base"), [("APPEND", "x")], ("GET",), begins_with_base),
    "pieces": Kind(("SET", "base" + "." * 1500), [("APPEND", "x"), ("SETRANGE", 900, "y"), ("SETBIT", 30_000, 1)],
                   ("GET",), begins_with_base),
    "hash": Kind(("HSET", "base", 1, "a", 1), [("HSET", "a", 2), ("HINCRBY", "n", 1), ("HDEL", "a")], ("HKEYS",),
                 lambda fields: b"base" in fields),
    "set": Kind(("SADD", "base", "a"), [("SADD", "b"), ("SREM", "a")], ("SMEMBERS",), lambda all: b"base" in all),
    "zset": Kind(("ZADD", 1, "base"), [("ZADD", 2, "a"), ("ZINCRBY", 1, "b")], ("ZRANGE", 0, -1),
                 lambda members: b"base" in members),
    "list": Kind(("RPUSH", "base", "a"), [("RPUSH", "b"), ("LREM", 1, "b")], ("LRANGE", 0, -1),
                 lambda items: b"base" in items),
    "stream": Kind(("XADD", "*", "base", 1), [("XADD", "*", "a", 1)], ("XRANGE", "-", "+"),
                   lambda entries: any(b"base" in fields for _, fields in entries)),
}
KEYS = [(f"{name}:{number}", kind) for name, kind in KINDS.items() for number in range(6)]


def script(key: str, if_exists: Any, *commands: Command) -> Command:
    return "EVAL", SCRIPT, 1, key, if_exists, *(word for command in commands for word in (*command, ";"))


class WholeOrAbsent(ClusterTest):
    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster(regions="eu,us", nodes=1, partitions=1))
        for database, setting in (CACHE, ["--cache", str(CACHE_BYTES)]), (SESSIONS, ["--deletes-win"]):
            self.cluster.run("topology", "database", str(database), *setting, "-t", self.cluster.topology)
        self.eu, self.us = (self.enterContext(Client(self.cluster.port(node))) for node in ("eu-1", "us-1"))
        self.found = 0

    def pipeline(self, client: Client, commands: Iterable[Command]) -> list[Any]:
        encoded = [Client.encode(*command) for command in commands]
        client.raw(b"".join(encoded))
        replies = [client.read() for _ in encoded]
        self.assertEqual([reply for reply in replies if isinstance(reply, Error)], [])
        return replies

    def select(self, database: int) -> None:
        for client in self.eu, self.us:
            client.call("SELECT", database)

    def report(self, node: str, field: str) -> int:
        return sum(entry[field] for entry in self.cluster.status(node)["databases"])

    def converge(self) -> None:
        self.cluster.heal()
        self.cluster.atoll("digest", "--wait", "120")

    def assert_whole(self) -> None:
        for client in self.eu, self.us:
            values = self.pipeline(client, ((kind.read[0], key, *kind.read[1:]) for key, kind in KEYS))
            self.found += sum(map(bool, values))
            torn = [(key, str(value)[:80]) for (key, kind), value in zip(KEYS, values)
                    if value and not kind.has_base(value)]
            self.assertEqual(torn, [])

    def run_random_commands(self, database: int) -> None:
        dice = random.Random(database)

        def command() -> Command:
            (key, kind), choice = dice.choice(KEYS), dice.randrange(20)
            ttl = dice.choice(([], [("EXPIRE", MONTH)], [("PEXPIRE", dice.randrange(50, 1500))]))
            if choice < 10:
                return script(key, 1, dice.choice(kind.changes))
            if choice < 15:
                return script(key, 0, kind.create, *ttl)
            if choice == 15:
                return script(key, "any", ("DEL",), kind.create, *ttl)
            if choice == 16 and database == CACHE and key.startswith("number"):
                return "SET", key, 10 ** 6, "PX", dice.randrange(50, 1500)
            return dice.choice((("DEL", key), ("PEXPIRE", key, dice.randrange(50, 1500)), ("EXPIRE", key, MONTH)))

        self.select(database)
        for _ in range(rounds(3)):
            for step in range(12):
                if step == 6:
                    self.cluster.cut("eu", "us")
                for client in self.eu, self.us:
                    self.pipeline(client, (command() for _ in range(40)))
                if database == CACHE:
                    pages = (("SET", f"page:{dice.random()}", os.urandom(4000)) for _ in range(25))
                    self.pipeline(dice.choice((self.eu, self.us)), pages)
                self.assert_whole()
            self.cluster.heal()
            self.assert_whole()
            self.converge()
            self.assert_whole()
        self.assertGreater(self.found, 10 * len(KEYS))
        wait_until("all fences are gone", lambda: not any(self.report(n, "fenced_keys") for n in ("eu-1", "us-1")))

    def test_random_changes_in_a_cache(self) -> None:
        self.run_random_commands(CACHE)
        self.assertGreater(self.report("eu-1", "evicted"), len(KEYS))

    def test_random_changes_where_deletes_win(self) -> None:
        self.run_random_commands(SESSIONS)

    def change_keys_in_a_cut(self, keys: list[tuple[str, Kind]]) -> None:
        self.pipeline(self.eu, (script(key, 0, kind.create) for key, kind in keys))
        self.converge()
        self.cluster.cut("eu", "us")
        self.pipeline(self.us, (script(key, 1, kind.changes[0]) for key, kind in keys))

    def test_typed_http_deletes_and_empty_results_remove_whole_keys(self) -> None:
        self.cluster.run("topology", "database", "0", "--deletes-win", "-t", self.cluster.topology)
        self.change_keys_in_a_cut(KEYS)
        with closing(HTTPConnection("127.0.0.1", self.cluster.port("eu-1") + HTTP_PORT_OFFSET)) as http:
            for path in "map/hash:0", "set/set:0", "zset/zset:0", "list/list:0":
                http.request("DELETE", "/v1/" + path)
                self.assertEqual(http.getresponse().read(), b"")
        self.pipeline(self.eu, [("SINTERSTORE", "set:1", "absent"), ("ZRANGESTORE", "zset:1", "absent", 0, -1)])
        self.converge()
        self.assert_whole()

    def test_an_outage_refuses_no_write_bounds_the_fences_and_tears_no_key(self) -> None:
        self.select(CACHE)
        self.pipeline(self.us, (script(key, 0, kind.create) for key, kind in KEYS))
        self.converge()
        self.cluster.cut("eu", "us")
        self.pipeline(self.us, (script(key, 1, kind.changes[0]) for key, kind in KEYS))
        for first in range(0, 8000, 200):
            self.pipeline(self.eu, (("HSET", f"object:{n}", "value", "v" * 300) for n in range(first, first + 200)))
        self.assertGreater(self.report("eu-1", "evicted"), 5000)
        wait_until("the fences take at most half of the cache",
                   lambda: self.report("eu-1", "fenced_keys") * 70 < CACHE_BYTES / 2)
        self.converge()
        self.assert_whole()

    def test_the_change_feed_reports_the_keys_of_an_erased_range(self) -> None:
        self.cluster.run("topology", "feed", "1", "-t", self.cluster.topology)
        cursor = os.path.join(self.cluster.dir, "cursor")

        def read_feed() -> list[Any]:
            lines = self.cluster.atoll("changes", "--once", "--cursor", cursor, "--region", "us")
            return [json.loads(line) for line in lines.splitlines()]

        self.select(CACHE)
        self.cluster.cut("eu", "us")
        names = {f"theirs:{n}" for n in range(50)}
        self.pipeline(self.us, (("SET", name, "v") for name in names))
        self.assertEqual({event["key"] for event in read_feed() if event["event"] == "put"}, names)
        self.overflow_fences()
        wait_until("ranges replace fences", lambda: self.report("eu-1", "fenced_keys") * 70 < CACHE_BYTES / 2)
        self.converge()
        erased = {name for name in names if not self.us.call("EXISTS", name)}
        events = read_feed()
        self.assertTrue(erased)
        self.assertEqual([event for event in events if event["event"] == "reset"], [])
        self.assertEqual({event["key"] for event in events if event["event"] == "delete"} & names, erased)

    def set_cache(self, *setting: str) -> "CompletedProcess[str]":
        return self.cluster.run("topology", "database", str(CACHE), *setting, "-t", self.cluster.topology, check=False)

    def overflow_fences(self) -> None:
        for first in range(0, 4000, 200):
            self.pipeline(self.eu, (("DEL", f"ours:{n}") for n in range(first, first + 200)))

    def test_a_cache_ends_only_when_no_fence_can_discard_a_new_write(self) -> None:
        self.select(CACHE)
        self.cluster.cut("eu", "us")
        self.overflow_fences()
        wait_until("ranges replace fences", lambda: self.report("eu-1", "fenced_ranges") > 0)
        self.assertIn("drops ranges of keys", self.cluster.atoll("status", check=False))
        refused = self.set_cache("--plain")
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("would discard writes that are made under the new setting", refused.stderr)
        self.assertIn(b"maxmemory_policy:allkeys-lru", self.us.call("INFO", "memory"))
        self.cluster.heal()
        wait_until("the cache has ended", lambda: self.set_cache("--plain").returncode == 0)
        self.cluster.cut("eu", "us")
        orders = [f"order:{n}" for n in range(200)]
        self.pipeline(self.us, (("SET", order, "paid") for order in orders))
        self.converge()
        self.assertEqual([client.call("EXISTS", *orders) for client in (self.eu, self.us)], [200, 200])

    def test_a_cache_spares_no_new_keys_while_a_region_lacks_one_fence(self) -> None:
        self.select(CACHE)
        self.cluster.cut("eu", "us")
        self.eu.call("DEL", "tag")
        self.assertIn("some region may lack", self.set_cache("--evict", "volatile").stderr)
        self.assertEqual(self.set_cache("--cache", str(2 * CACHE_BYTES)).returncode, 0)

    def test_a_volatile_cache_reports_its_growing_fences_and_has_a_way_to_bound_them(self) -> None:
        self.assertEqual(self.set_cache("--evict", "volatile").returncode, 0)
        self.select(CACHE)
        self.cluster.cut("eu", "us")
        self.overflow_fences()
        self.assertIn("--evict allkeys` bounds the fences", self.cluster.atoll("status", check=False))
        self.assertEqual(self.set_cache("--evict", "allkeys", "--yes").returncode, 0)
        wait_until("ranges replace fences", lambda: self.report("eu-1", "fenced_keys") * 70 < CACHE_BYTES / 2)

    def test_the_delete_of_a_spared_tag_set_keeps_a_concurrent_member(self) -> None:
        self.assertEqual(self.set_cache("--evict", "volatile").returncode, 0)
        self.select(CACHE)
        self.pipeline(self.eu, [("SADD", "tag", "old"), ("SADD", "entry", "old"), ("EXPIRE", "entry", MONTH)])
        self.converge()
        self.cluster.cut("eu", "us")
        self.pipeline(self.us, [("SADD", "tag", "new"), ("SADD", "entry", "new"), ("SADD", "absent", "new")])
        self.eu.call("DEL", "tag", "entry", "absent")
        self.converge()
        members = self.pipeline(self.eu, (("SMEMBERS", key) for key in ("tag", "entry", "absent")))
        self.assertEqual(members, [[b"new"], [], []])

    def test_an_invalidation_keeps_a_concurrent_member_of_an_empty_tag_set(self) -> None:
        self.assertEqual(self.set_cache("--evict", "volatile").returncode, 0)
        self.select(CACHE)
        self.eu.call("SADD", "emptied", "old")
        self.converge()
        self.cluster.cut("eu", "us")
        tags = ["emptied", "absent", "unread", "united"]
        self.pipeline(self.us, [*(("SADD", tag, "new") for tag in tags), ("ZADD", "sorted", 1, "new")])
        self.pipeline(self.eu, [script("emptied", "any", ("SSCAN", 0), ("SREM", "old"), ("DEL",)),
                                script("absent", "any", ("SSCAN", 0), ("DEL",)), ("SUNION", "united", "other"),
                                ("ZSCAN", "sorted", 0), ("MULTI",), ("DEL", "united", "sorted", "unread"), ("EXEC",)])
        self.converge()
        self.assertEqual(self.pipeline(self.us, (("EXISTS", tag) for tag in (*tags, "sorted"))), [1, 1, 0, 1, 1])

    def test_a_volatile_cache_deletes_a_whole_object_without_a_ttl(self) -> None:
        self.assertEqual(self.set_cache("--evict", "volatile").returncode, 0)
        self.select(CACHE)
        objects = [(key, kind) for key, kind in KEYS if "set" not in key]
        self.change_keys_in_a_cut(objects)
        self.pipeline(self.eu, (("DEL", key) for key, _ in objects))
        self.converge()
        self.assert_whole()

    def test_rate_limiters_keep_their_sums(self) -> None:
        self.select(CACHE)
        opening = ("SET", "window", 0, "NX", "EX", 3600)
        self.pipeline(self.eu, [("SET", "window", 9, "PX", 1)])
        self.cluster.cut("eu", "us")
        wait_until("the first window has ended", lambda: self.eu.call("EXISTS", "window") == 0)
        for client in self.eu, self.us:
            wait_until("the window opens", lambda: client.call(*opening) is not None)
            self.pipeline(client, [("INCRBY", "window", 3), ("INCRBY", "hits", 3), ("EXPIRE", "hits", 3600)])
        self.converge()
        self.assertEqual([client.call("MGET", "window", "hits") for client in (self.eu, self.us)], [[b"6", b"6"]] * 2)


if __name__ == "__main__":
    main()

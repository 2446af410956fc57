#!/usr/bin/env python3
"""Which keys a cache evicts, which writes it refuses, and that nothing of a key outlives it (rules 106 and 112)."""

import os
import unittest
from pathlib import Path
from typing import Any, Iterable

from backups import write
from cluster import Cluster, main, wait_until
from resp_client import Client, Error

MONTH = 30 * 86_400
Command = tuple[Any, ...]


def is_out_of_memory(reply: Any) -> bool:
    return isinstance(reply, Error) and str(reply).startswith("OOM ")


class CacheTest(unittest.TestCase):
    def begin(self, database: int, *setting: str, nodes: int = 1, **defaults: Any) -> None:
        self.cluster = Cluster(regions="eu", nodes=nodes, **defaults)
        self.cluster.placement += ["--partitions", "16"]
        self.enterContext(self.cluster)
        self.database = database
        if setting:
            self.configure(*setting)
        write(self.cluster, [])
        self.client = self.enterContext(Client(self.cluster.port("eu-1")))
        self.client.call("SELECT", database)

    def configure(self, *setting: str) -> None:
        self.cluster.run("topology", "database", str(self.database), *setting, "--yes", "-t", self.cluster.topology)

    def pipeline(self, commands: Iterable[Command]) -> list[Any]:
        encoded = [Client.encode(*command) for command in commands]
        self.client.raw(b"".join(encoded))
        return [self.client.read() for _ in encoded]

    def fill(self, prefix: Any, count: int, *options: Any) -> None:
        replies = self.pipeline(("SET", f"page:{prefix}:{n}", "x" * 2000, *options) for n in range(count))
        self.assertEqual([reply for reply in replies if isinstance(reply, Error)], [])

    def report(self, field: str) -> int:
        return sum(entry[field] for node in self.cluster.names() for entry in self.cluster.status(node)["databases"]
                   if entry["number"] == self.database)


class Sizes(CacheTest):
    def test_a_key_grows_beyond_its_share_and_stays_whole_until_it_is_refused(self) -> None:
        self.begin(0, "--cache", "1MiB")
        loads: dict[str, tuple[str, Any]] = {
            "ZADD": ("ZCARD", lambda n: [word for i in range(n, n + 50) for word in (i, f"player:{i:012}")]),
            "RPUSH": ("LLEN", lambda n: [os.urandom(i % 900) for i in range(n, n + 50)]),
            "HSET": ("HLEN", lambda n: [word for i in range(n, n + 50) for word in (i, "v" * 100)])}
        for add, (count, items) in loads.items():
            self.fill(add, 600)
            added = 0
            for first in range(0, 20_000, 250):
                replies = self.pipeline((add, add, *items(n)) for n in range(first, first + 250, 50))
                added += 50 * sum(isinstance(reply, int) for reply in replies)
                self.assertEqual(self.client.call(count, add), added, replies)
                if any(map(is_out_of_memory, replies)):
                    break
            else:
                self.fail("no write is refused")
            self.assertLess(self.client.call("DBSIZE"), 150, "the key is refused before it fills the cache")
            replaced = self.pipeline([("MULTI",), ("DEL", add), (add, add, *items(0)), ("EXEC",), (count, add)])
            self.assertEqual(replaced[-1], 50, replaced)
        across_groups = [("MULTI",), ("SET", "small", 1), ("SET", "large", "x" * 1_100_000), ("EXEC",)]
        self.assertIn("OOM ", str(self.pipeline(across_groups)[-1]))
        self.assertEqual(self.client.call("EXISTS", "small", "large"), 0)

    def test_one_large_write_is_refused_and_spares_its_neighbours(self) -> None:
        self.begin(1, "--cache", "1MiB")
        members = [f"{n:0100}" for n in range(12_000)]
        script = "for i = 1, 12000 do redis.call('HSET', KEYS[1], i, string.rep('x', 99)) end"
        for large in (("SET", "key", "x" * 1_100_000), ("SADD", "key", *members), ("RPUSH", "key", *members),
                      ("EVAL", script, 1, "key")):
            replies = self.pipeline([("SET", "n", 1), ("INCR", "n"), large, ("INCR", "n"), ("EXISTS", "key")])
            self.assertTrue(is_out_of_memory(replies[2]), replies)
            self.assertEqual(replies[3:], [3, 0])


class Policy(CacheTest):
    def test_a_volatile_cache_spares_tag_sets_and_refuses_writes_when_only_they_are_left(self) -> None:
        self.begin(1, "--cache", "256KiB", "--evict", "volatile")
        self.configure("--cache", "512KiB")
        self.assertIn("maxmemory_policy:volatile-lru", self.client.call("INFO").decode().split())
        spared = [("SADD", "tags", "page"), ("HSET", "hash", "field", 1), ("INCR", "counter"), ("RPUSH", "list", 1),
                  ("ZADD", "zset", 1, 1), ("XADD", "stream", "*", "field", 1), ("SET", "persisted", 1, "EX", MONTH)]
        self.pipeline([*spared, ("PERSIST", "persisted"), ("SADD", "expiring", 1), ("EXPIRE", "expiring", MONTH)])
        for turn in range(20):
            self.fill(turn, 100, "EX", MONTH)
        self.assertEqual(self.client.call("EXISTS", "expiring"), 0)
        for number in range(400):
            if is_out_of_memory(self.client.call("SET", number, "x" * 2000)):
                break
        self.assertTrue(230 < number < 300, number)
        keys = [command[1] for command in spared]
        replies = self.pipeline([("EXISTS", *keys, *range(number)), ("SADD", "tags", "more"), ("GET", "counter")])
        self.assertEqual((replies[0], is_out_of_memory(replies[1]), replies[2]), (len(keys) + number, True, b"1"))
        self.assertEqual(self.pipeline(("EXPIRE", key, MONTH) for key in keys), [1] * len(keys))
        self.assertEqual(self.client.call("DEL", *range(50)), 50)
        self.assertEqual(self.client.call("SADD", "new", 1), 1)
        self.configure("--evict", "allkeys")
        self.assertEqual(self.client.call("CONFIG", "GET", "maxmemory-policy")[1], b"allkeys-lru")
        self.fill("last", 400)


class Uses(CacheTest):
    def test_pipelines_transactions_and_scripts_use_their_keys(self) -> None:
        self.begin(1, "--cache", "1MiB")
        self.client.call("MSET", "in transaction", 1, "in script", 1)
        for turn in range(1, 151):
            self.fill(turn, 20)
            self.assertEqual(self.pipeline(("INCR", f"limit:{n}") for n in range(3)), [turn] * 3)
            replies = self.pipeline([("MULTI",), ("GET", "absent"), ("GET", "in transaction"), ("EXEC",),
                                     ("EVAL", "return redis.call('GET', 'in script')", 1, "absent")])
            self.assertEqual(replies[-2:], [[None, b"1"], b"1"])
        self.assertGreater(self.report("evicted"), 2000)

    def test_reads_at_followers_are_uses(self) -> None:
        self.begin(0, "--cache", "4MiB", nodes=3)
        hot, misses = [f"menu:{n}" for n in range(200)], 0
        for turn in range(40):
            missed = [key for key, value in zip(hot, self.pipeline(("GET", key) for key in hot)) if value is None]
            self.pipeline(("SET", key, "x" * 2000) for key in missed)
            misses += len(missed) if turn > 0 else 0
            self.fill(turn, 150)
        self.assertGreater(self.report("evicted"), 3000)
        self.assertLess(misses, 30)


class Leftovers(CacheTest):
    NAME = "outlived"

    def count_names_on_disk(self) -> int:
        """Moves the memtable into the data file, and compacts that file."""
        write(self.cluster, [("SELECT", 15), *(("SET", n, os.urandom(15_000)) for n in range(100)), ("FLUSHDB",)])
        self.cluster.run("node", "compact", "eu-1", "-t", self.cluster.topology)
        return (Path(self.cluster.node_dir("eu-1")) / "rows" / "data.mdb").read_bytes().count(self.NAME.encode())

    def test_no_row_and_no_index_keeps_the_name_of_a_deleted_or_evicted_key(self) -> None:
        self.begin(1, "--cache", "64KiB", memtable_bytes=1 << 20)
        kinds: list[list[Command]] = [
            [("SET", 1)], [("INCR",)], [("SADD", 1)], [("HINCRBY", "field", 1)], [("ZADD", 1, self.NAME)],
            [("HSET", "field", 1), ("HEXPIRE", MONTH // 2, "FIELDS", 1, "field")], [("RPUSH", 1)],
            [("SETBIT", 900_000, 1)], [("PFADD", 1)], [("XADD", "*", "field", 1)]]
        for database in (1, 2):
            self.client.call("SELECT", database)
            for number in range(400):
                key = f"{self.NAME}:{number}" + "k" * (600 if number % 7 == 0 else 0)
                self.pipeline((name, key, *rest) for name, *rest in (*kinds[number % len(kinds)], ("EXPIRE", MONTH)))
            self.client.call("FLUSHDB")
            for number in range(20):
                key = f"{self.NAME}:emptied:{number}"
                self.pipeline([("SADD", key, 1), ("EXPIRE", key, MONTH), ("SREM", key, 1)])
        self.assertGreater(self.report("evicted"), 0)
        wait_until("nothing is left of the keys", lambda: self.count_names_on_disk() == 0)

    def test_a_string_whose_first_ttl_was_lifted_is_removed_after_its_next_ttl(self) -> None:
        self.begin(1)
        lifts: list[Command] = [("PERSIST",), ("EXPIRE", MONTH)]
        ends: list[Command] = [("PEXPIRE", 1), ("SET", "new", "PX", 1)]
        cases = [(f"{lift[0]}:{end[0]}", lift, end) for lift in lifts for end in ends]
        for key, (name, *rest), _ in cases:
            while self.pipeline([("SET", key, "old", "PX", 300), (name, key, *rest)])[1] != 1:
                pass
        # This key's removal follows the visits of the first TTLs.
        expired = self.cluster.status("eu-1")["expired"]
        self.client.call("SET", "later", 1, "PX", 301)
        wait_until("the first TTLs have passed", lambda: self.cluster.status("eu-1")["expired"] > expired)
        self.pipeline((name, key, *rest) for key, _, (name, *rest) in cases)
        wait_until("the expired keys are removed", lambda: self.report("bytes") == 0)


if __name__ == "__main__":
    main()

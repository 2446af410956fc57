#!/usr/bin/env python3
"""Every kind of backup restores the same values and siblings, also after some of their TTLs have ended.

The original keys stay in database 0, and are the oracle for copies that are restored into other databases. No result
depends on the machine's speed: a key is compared only if its original has not changed while the copies were read."""

import json
import os
import random
import re
import subprocess
from pathlib import Path
from typing import Any

from backups import YEAR_2200_MS, pipeline
from cluster import ATOLL, LONG_RUN, Cluster, insist, long_only, main, wait_until
from continuous_backup_test import now_ms, text_of
from encrypted_backup_test import EncryptedTest
from resp_client import Client, Error
from string_races import losing_values
from upgrade_test import RELEASE_0_6, build_release

GOLDEN = Path(__file__).parent.parent / "tools/golden/exact"
TYPES = ["string", "counter", "long", "log", "bitmap", "sketch", "set", "hash", "zset", "list", "stream"]
Words = tuple[Any, ...]
REPLACE_LIST = "redis.call('DEL', KEYS[1]) return redis.call('RPUSH', KEYS[1], unpack(ARGV))"


def draw_write(dice: random.Random, key: str, kind: str, times: list[int]) -> Words:
    number, name, end = dice.randrange(1, 10 ** 6), dice.choice("ab"), dice.choice(times)
    value = dice.choice([number, f"v{number}"])
    writes: dict[str, list[Words]] = {
        "string": [("SET", key, value), ("SET", key, value, "PXAT", end), ("APPEND", key, "x")],
        "counter": [("INCRBY", key, number), ("INCRBY", key, 7), ("SET", key, number, "PXAT", end),
                    ("SET", key, number), ("INCRBYFLOAT", key, "0.5")],
        "long": [("SETRANGE", key, 5000 + number % 3000, value), ("SET", key, value, "PXAT", end)],
        "log": [("SET", key, f"{value:.>5000}"), ("APPEND", key, f"{value:.>5000}"), ("APPEND", key, value),
                ("BITFIELD", key, "INCRBY", "u16", 8190, number)],
        "bitmap": [("SETBIT", key, number % 99, 1), ("SETBIT", key, number % 50_000, 1)],
        "sketch": [("PFADD", key, value)],
        "set": [("SADD", key, name, value), ("SADD", key, value), ("SREM", key, name)],
        "hash": [("HSET", key, name, value), ("HINCRBY", key, name, number), ("HDEL", key, name),
                 ("HSETEX", key, "PXAT", end, "FIELDS", 1, name, value), ("HPEXPIREAT", key, end, "FIELDS", 1, name)],
        "zset": [("ZADD", key, number, name), ("ZADD", key, dice.choice(["GT", "LT"]), number, name),
                 ("ZINCRBY", key, number, name)],
        "list": [("RPUSH", key, value), ("LSET", key, 0, value), ("EVAL", REPLACE_LIST, 1, key, value, name)],
        "stream": [("XADD", key, "*", name, value), ("XADD", key, number, name, value),
                   ("XGROUP", "CREATE", key, name, 0)]}
    other: list[Words] = [("PEXPIREAT", key, end)] * 4 + [("DEL", key), ("DEL", key), ("PERSIST", key)]
    return dice.choice(other if dice.random() < 0.35 else writes[kind])


def try_all(client: Client, commands: list[Words]) -> list[Any]:
    client.raw(b"".join(client.encode(*words) for words in commands))
    replies = [client.read() for _ in commands]
    return [None if isinstance(reply, Error) else reply for reply in replies]


def read_keys(client: Client, database: int, keys: list[str]) -> dict[str, Any]:
    """Returns for each key what the reads of all types return, and the siblings of its string and its fields."""
    client.call("SELECT", database)
    found = {}
    for key in keys:
        members, fields, *rest = try_all(client, [
            ("SMEMBERS", key), ("HMGET", key, "a", "b"), ("TYPE", key), ("GET", key), ("LRANGE", key, 0, -1),
            ("ZRANGE", key, 0, -1, "WITHSCORES"), ("XRANGE", key, "-", "+"),
            ("ATOLL.SIBLINGS", key), ("ATOLL.SIBLINGS", key, "a"), ("ATOLL.SIBLINGS", key, "b")])
        siblings = [dict(zip(reply[::2], reply[1::2])) if reply else {} for reply in rest[-3:]]
        # Increments come back as a part of the numbers, and HyperLogLogs as their union.
        texts = [[one for one in reply.get(b"values", []) if not re.match(rb"[\d.]+$|HYLL", one)] for reply in siblings]
        found[key] = sorted(members or []), fields, rest[:-3], texts
    client.call("SELECT", 0)
    return found


class ExactTest(EncryptedTest):
    def begin_two_regions(self) -> None:
        self.begin("eu,us", partitions=2)
        self.connect()

    def connect(self) -> None:
        ports = map(self.cluster.port, ("eu-1", "us-1"))
        self.eu, self.us = (self.enterContext(Client(port, timeout=120)) for port in ports)
        for client in self.eu, self.us:
            insist(client, "SETBIT", "probe", 17 << 23, 0)
            client.call("DEL", "probe")
            self.settle()

    def settle(self) -> None:
        self.cluster.atoll("digest", "--wait", "100")

    def conflict(self, losers: list[Words], winners: list[Words]) -> None:
        self.cluster.cut("eu", "us")
        try_all(self.us, losers)
        written = now_ms()
        wait_until("the clock advances", lambda: now_ms() > written + 50)
        try_all(self.eu, winners)
        self.cluster.heal()
        self.settle()

    def save(self, name: str, *words: Any, region: str = "eu") -> str:
        return self.atoll(self.cluster, "backup", "--to", self.folder.with_name(name), "--nice", 0, "--region", region,
                          *words)[0].decode()

    def put_back(self, name: str, *words: Any) -> Any:
        out, said = self.atoll(self.cluster, "restore", self.folder.parent / name, "--region", "eu", "--yes", "--json",
                               "--wait", 0, *words)
        self.assertNotRegex(said, "hidden|winning value|not as it was")
        return json.loads(out)

    def await_expiry(self, end_ms: int) -> None:
        self.eu.call("SET", "clock", 1, "PXAT", end_ms)
        wait_until("a TTL ends", lambda: now_ms() > end_ms and not self.eu.call("EXISTS", "clock"))


class Seeded(ExactTest):
    def assert_copies(self, keys: list[str], copies: dict[int, Any]) -> None:
        for database, source in copies.items():
            left = keys
            while left:
                before, copy, after = (read_keys(self.eu, one, left) for one in (0, database, 0))
                wrong = [f"{key}: {copy[key]!s:.300}, expected {before[key]!s:.300}" for key in left
                         if copy[key] != before[key] == after[key]]
                self.assertEqual(len(wrong), 0, "\n".join([f"database {database} from {source}", *wrong[:8]]))
                left = [key for key in left if before[key] != after[key]]

    def check_seed(self, seed: int, life_ms: int) -> bool:
        """Returns false if the first TTLs have ended before the backups were taken, or a sync has reset the feed."""
        dice = random.Random(seed)
        self.begin_two_regions()
        encrypt, decrypt = self.keygen("secret")
        times = [now_ms() + life_ms, now_ms() + life_ms + 2500, YEAR_2200_MS]
        kinds = {f"{kind}:{n}": [kind, dice.choice(TYPES) if n % 3 == 0 else kind]
                 for kind in TYPES for n in range(60 if LONG_RUN else 15)}
        keys = list(kinds)

        def draw(side: int, share: float) -> list[Words]:
            return [draw_write(dice, key, kinds[key][side], times) for key in keys if dice.random() < share
                    for _ in range(dice.randint(1, 4))]

        try_all(self.eu, draw(0, 0.5))
        self.settle()
        follower = self.follow("--region", "eu")
        self.conflict(draw(1, 1), draw(0, 1))
        self.save("incremental", region="us")  # The feed continues only a backup of its own region.
        self.save("feed")
        self.save("encrypted", *encrypt)
        self.conflict(draw(0, 0.3), draw(1, 0.3))
        settled = now_ms()
        self.save("full")
        self.assertNotIn("change feed", self.save("incremental"))
        is_from_feed = "change feed" in self.save("feed")
        self.save("encrypted", *encrypt)
        if now_ms() >= times[0] or not is_from_feed:
            return False
        sources = [("full",), ("incremental",), ("feed",), ("encrypted", *decrypt),
                   (self.folder.name, "--at", text_of(self.restorable_after(settled + 2000)))]
        follower.kill()
        copies: dict[int, Any] = {}
        for end_ms in times[:2]:
            for source in sources:
                copies[len(copies) + 1] = source
                self.put_back(*source, "--database", f"0:{len(copies)}")
            self.assert_copies(keys, copies)
            self.await_expiry(end_ms)
        self.assert_copies(keys, copies)
        expected = read_keys(self.eu, 0, keys)
        for flushes, options in (False, []), (True, []), (False, []), (False, ["--replace"]):
            if flushes:
                self.eu.call("FLUSHDB")
            self.put_back("feed", *options)
            self.assert_same(read_keys(self.eu, 0, keys), expected)
        self.settle()
        return True

    def test_random_conflicts_of_all_types_come_back_from_every_kind_of_backup(self) -> None:
        first = int(os.environ.get("SEED", 1))
        for seed in range(first, first + (8 if LONG_RUN else 1)):
            with self.subTest(seed=seed):
                life_ms = 9000
                while not self.check_seed(seed, life_ms):
                    self.doCleanups()
                    life_ms *= 2
                    self.assertLess(life_ms, 300_000, "found no attempt in which all backups were taken as planned")
            self.doCleanups()


class Stories(ExactTest):
    def write_conflicts(self, end_ms: int) -> None:
        """The golden backup has these keys, with an expiry time that has passed."""
        self.conflict(
            [("HSET", "user", "plan", "paid"), ("SET", "credit", 100), ("INCRBY", "credit", 7),
             ("SETRANGE", "long", 20 << 20, "end"), ("SADD", "types", *range(1500)),
             ("EVAL", REPLACE_LIST, 1, "list", "old"), ("INCRBY", "text", 3), ("SETBIT", "bits", 3, 1)],
            [("HSETEX", "user", "PXAT", end_ms, "FIELDS", 1, "plan", "trial"), ("SET", "credit", 5, "PXAT", end_ms),
             ("SET", "long", "short"), ("SET", "types", "text", "PXAT", end_ms),
             ("EVAL", REPLACE_LIST, 1, "list", "new"), ("SET", "text", "text", "PXAT", end_ms)])

    def assert_survivors(self, increments: int = 0) -> None:
        self.assertEqual(pipeline(self.eu, [("HGET", "user", "plan"), ("GET", "credit"), ("SCARD", "types"),
                                            ("GET", "text"), ("GET", "long"), ("LRANGE", "list", 0, -1)]),
                         [b"paid", b"%d" % (107 + increments), 1500, b"3", b"short", [b"new"]])

    def test_the_golden_backup_of_format_4_merges_with_newer_writes(self) -> None:
        self.begin_two_regions()
        self.eu.call("SETBIT", "bits", 9, 1)
        found = self.put_back(str(GOLDEN.resolve()))
        self.assertEqual((found["written"], found["read_back"]["equal"]), (7, 6))
        self.assert_survivors()
        self.assertEqual(self.eu.call("GET", "bits"), b"\x10\x40")
        self.assertEqual(self.put_back(str(GOLDEN.resolve()))["written"], 0)

    def test_longer_lived_siblings_come_back_beneath_later_increments(self) -> None:
        self.begin_two_regions()
        end_ms = now_ms() + 3000
        self.eu.call("XADD", "stream", "1-1", "saved", 1)
        self.write_conflicts(end_ms)
        self.save("full")
        self.assertEqual(self.put_back("full")["written"], 0)
        for _ in range(2):
            pipeline(self.eu, [("FLUSHALL",), ("INCRBY", "credit", 1000), ("XADD", "stream", "1-1", "newer", 1)])
            self.put_back("full")
            self.await_expiry(end_ms)
            self.assert_survivors(1000)
            self.assertEqual((self.put_back("full")["written"], self.eu.call("XLEN", "stream")), (0, 2))
        self.eu.call("SET", "types", "newer")
        self.assertEqual(self.put_back("full")["written"], 0)

    def test_bitmaps_unite_and_equal_values_keep_their_conflicts_and_ttls(self) -> None:
        self.begin_two_regions()
        self.eu.call("SET", "ballast", random.Random(1).randbytes(1 << 20))
        self.save("feed")
        end_ms, text, zeros = now_ms() + 3000, "." * 600_000, bytes(5000)
        copy: list[Words] = [("INCRBY", "count", 5), ("RENAME", "count", "copied")]
        self.conflict(
            [*copy, ("SET", "start", text, "PXAT", end_ms), ("APPEND", "start", "x"), ("SET", "equal", text + "x"),
             ("SET", "prepared", zeros), ("SETBIT", "prepared", 1, 1), ("BITFIELD", "field", "SET", "u8", 50_000, 1),
             *(("SETBIT", "wide", n * 8192, 1) for n in range(2500))],
            [*copy, ("SET", "start", text), ("SET", "equal", text), ("APPEND", "equal", "x")])
        self.save("feed")
        self.eu.call("FLUSHALL")
        pipeline(self.eu, [("SET", "prepared", zeros), ("BITFIELD", "field", "SET", "u8", 50_000, 2)])
        self.settle()
        self.cluster.cut("eu", "us")
        pipeline(self.us, [("SETBIT", "wide", 1, 1), ("SETBIT", "prepared", 2, 1)])
        self.put_back("feed")
        self.cluster.heal()
        self.settle()
        self.await_expiry(end_ms)
        self.assertEqual(pipeline(self.eu, [("BITCOUNT", "wide"), ("BITCOUNT", "prepared"), ("STRLEN", "start"),
                                            ("BITFIELD", "field", "GET", "u8", 50_000)]), [2501, 2, len(text), [2]])
        # FLUSHALL has journalled each original conflict.
        self.assertEqual({key: len(lost) for key, lost in losing_values(self.eu).items()}, {"copied": 2, "equal": 2})
        self.assertEqual(self.put_back("feed")["written"], 0)
        self.put_back("feed", "--replace")
        self.assertEqual(pipeline(self.eu, [("BITCOUNT", "wide"), ("BITCOUNT", "prepared")]), [2500, 1])

    def test_equal_copies_of_fields_and_scores_keep_their_conflicts(self) -> None:
        self.begin_two_regions()
        writes: list[Words] = [("HINCRBY", "hash", "n", 5), ("COPY", "hash", "copied hash"),
                               ("ZINCRBY", "scores", 5, "ada"), ("COPY", "scores", "copied scores"),
                               ("HSET", "copied hash", "text", "equal"), ("HSET", "written", "n", 5)]
        self.conflict(writes, writes)
        self.save("copies")
        self.put_back("copies", "--database", "0:1")
        self.settle()
        # The listing covers all databases, so each conflict appears for the original and for the restored key.
        self.assertEqual({key: len(lost) for key, lost in losing_values(self.eu).items()},
                         {"copied hash": 2, "copied scores": 2})

    @long_only
    def test_siblings_beyond_one_piece_come_back_from_the_feed(self) -> None:
        self.begin_two_regions()
        self.conflict(*([("SET", "plain", letter * (9 << 20)), ("HSET", "hash", "a", letter * (9 << 20)),
                         ("APPEND", "long", letter * (3 << 20)), (add, "types", *range(6000))]
                        for letter, add in (("x", "RPUSH"), ("y", "SADD"))))
        self.eu.call("SET", "ballast", random.Random(1).randbytes(1 << 20))  # The increments must not outgrow it.
        self.save("feed")
        self.eu.call("DEL", "ballast")
        steps: list[list[Words]] = [
            [("PEXPIREAT", key, YEAR_2200_MS) for key in ("hash", "long", "types")],
            [("PEXPIREAT", "hash", YEAR_2200_MS + 1), ("HSET", "hash", "b", 1), ("SADD", "types", "new")],
            [("HSET", "hash", "a", "resolved"), ("DEL", "plain")]]
        for step in steps:
            pipeline(self.eu, step)
            self.assertIn("change feed", self.save("feed"))
            self.assertEqual(self.put_back("feed", "--dry-run")["plan"]["equal"], self.eu.call("DBSIZE"), step)
            if step == steps[1]:
                self.assertEqual(self.put_back("feed", "--database", "0:1")["read_back"]["equal"], 4)
                self.assert_same(*(read_keys(self.eu, one, ["plain", "hash", "long"]) for one in (0, 1)))
                pipeline(self.eu, [("SELECT", 1), ("FLUSHDB",), ("SELECT", 0)])

    @long_only
    def test_the_commands_and_nodes_of_version_0_6_work_with_the_new_ones(self) -> None:
        old = build_release(RELEASE_0_6)
        cluster = Cluster(regions="eu,us", nodes=1, partitions=2, program=old)
        cluster.placement += ["--feed-hours", "1"]
        self.cluster, self.folder = self.enterContext(cluster), Path(cluster.root, "backups")
        self.connect()
        self.write_conflicts(YEAR_2200_MS)

        def run_old(*words: Any) -> None:
            subprocess.run([old, *self.command(cluster, *words)[1:], "--region", "eu"], check=True, capture_output=True)

        run_old("backup", "--to", self.folder)
        self.assertIn("change feed", self.save("backups"))
        run_old("restore", self.folder, "--yes")
        self.assertRegex(self.refusal(cluster, "restore", GOLDEN, "--yes"), "need version 0.7.*\nNothing was written")
        cluster.program = ATOLL
        for region in cluster.regions:
            cluster.kill(region)
            cluster.start(region)
        self.atoll(cluster, "restore", GOLDEN, "--dry-run")  # The command waits for the new format.
        run_old("backup", "--to", self.folder)
        run_old("restore", self.folder, "--yes")
        self.assertRegex(self.save("backups"), "incremental backup of")
        self.assertEqual(self.put_back("backups", "--dry-run")["plan"]["equal"], 7)


if __name__ == "__main__":
    main()

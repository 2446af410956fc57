#!/usr/bin/env python3
"""Programs that change one bitmap, array or log from two regions, and what their changes cost (rule 84)."""

import json
import random
from collections.abc import Sequence

from backups import pipeline
from cluster import SharedClusterTest, insist, main, wait_until
from resp_client import Client
from string_oracle import Words
from string_races import await_cleanup, await_newest_format, let_time_pass, losing_values, stored_pieces


class StringMerges(SharedClusterTest):
    regions, nodes, partitions = "eu,us", 1, 2

    def setUp(self) -> None:
        super().setUp()
        await_newest_format(self.cluster)
        self.eu, self.us = (self.enterContext(Client(self.cluster.port(node))) for node in ("eu-1", "us-1"))
        for client in (self.eu, self.us):
            insist(client, "DBSIZE")

    def converge(self) -> None:
        self.cluster.atoll("digest", "--wait", "100")

    def run_apart(self, *steps: tuple[Client, Sequence[Words]]) -> None:
        self.converge()
        self.cluster.cut("eu", "us")
        for client, commands in steps:
            pipeline(client, commands)
            let_time_pass(self.eu, self.us)
        self.cluster.heal()
        self.converge()

    def assert_reads(self, expected: object, *words: object) -> None:
        self.assertEqual([client.call(*words) for client in (self.eu, self.us)], [expected] * 2, words)

    def assert_no_conflict(self, *keys: str) -> None:
        self.assertEqual(set(keys) & set(losing_values(self.us)), set())

    def test_a_job_that_resets_a_busy_bitmap_counts_each_bit_once(self) -> None:
        take = "local ones = redis.call('BITCOUNT', KEYS[1]) redis.call('DEL', KEYS[1]) return ones"
        counts = []
        for period in range(4):
            self.cluster.cut("eu", "us")
            pipeline(self.us, [("SETBIT", "visitors", 997 * visitor + period, 1) for visitor in range(30)])
            counts.append(self.eu.call("EVAL", take, 1, "visitors"))
            self.cluster.heal()
            self.converge()
        self.assertEqual(counts, [0, 30, 30, 30])
        self.assert_reads(30, "BITCOUNT", "visitors")
        self.assert_no_conflict("visitors")

    def test_each_kind_of_delete_leaves_only_the_concurrent_bits(self) -> None:
        keys = ["unlinked", "renamed", "moved", "flushed"]
        pipeline(self.us, [("SETBIT", key, bit, 1) for key in keys for bit in (0, 9, 70_000)])
        self.run_apart((self.us, [("SETBIT", key, 7, 1) for key in keys]),
                       (self.eu, [("UNLINK", "unlinked"), ("RENAME", "renamed", "old"), ("MOVE", "moved", 2),
                                  ("FLUSHALL",)]))
        self.assert_reads([b"\1"] * 4, "MGET", *keys)
        self.assert_reads(4, "DBSIZE")
        self.assertEqual(sorted(self.eu.call("KEYS", "*")), sorted(key.encode() for key in keys))
        self.assert_no_conflict(*keys)

    def test_a_lost_append_names_both_regions(self) -> None:
        self.eu.call("APPEND", "named", "." * 5000)
        self.run_apart((self.eu, [("APPEND", "named", "loser")]), (self.us, [("APPEND", "named", "winner")]))
        await_cleanup(self.cluster, ["named"])
        listed = map(json.loads, self.cluster.atoll("conflicts", "--json").splitlines())
        self.assertEqual([one["regions"] for one in listed if one["key"] == "named"], [["eu", "us"]])

    def test_a_bit_that_loses_against_a_new_counter_is_listed_at_once(self) -> None:
        self.eu.call("SETBIT", "reused", 1, 1)
        self.run_apart((self.eu, [("DEL", "reused"), ("INCR", "reused")]), (self.us, [("SETBIT", "reused", 2, 1)]))
        self.assert_reads(b"1", "GET", "reused")
        self.assertIn("reused", losing_values(self.us))

    def test_changes_of_different_records_and_counters_all_count(self) -> None:
        records, counters = range(60), range(330, 350)
        pipeline(self.eu, [("SET", "table", "-" * 6000), ("SETRANGE", "tallies", 8999, "\0"),
                           *(("BITFIELD", "tallies", "SET", "u24", f"#{n}", 65535) for n in counters)])
        self.run_apart(*((client, [*(("SETRANGE", "table", 100 * n, f"{n:02}" * 50) for n in records[side::2]),
                                   *(("BITFIELD", "tallies", "INCRBY", "u24", f"#{n}", 1) for n in counters[side::2])])
                         for side, client in enumerate((self.eu, self.us))))
        self.assert_reads(b"".join(b"%02d" % n * 50 for n in records), "GET", "table")
        self.assert_reads(b"\1\0\0" * len(counters), "GETRANGE", "tallies", 3 * counters.start, 3 * counters.stop - 1)
        self.assert_no_conflict("table", "tallies")

    def test_short_arrays_of_counters_merge_and_equal_additions_conflict(self) -> None:
        def count(key: str, index: int) -> Words:
            return ("BITFIELD", key, "INCRBY", "u8", f"#{index}", 1)

        self.eu.call("MSET", "marks", "|", "known", "1")
        alike: list[Words] = [count("new", 0), count("known", 0), ("APPEND", "marks", "|"), ("APPEND", "first", "|"),
                              ("EVAL", "for _ = 1, 2 do redis.call('APPEND', KEYS[1], '|') end", 1, "scripted")]
        self.run_apart((self.eu, [*alike, count("hours", 0), count("pages", 9), count("pages", 9000)]),
                       (self.us, [*alike, count("hours", 1), count("pages", 8000)]))
        self.assertEqual({"new", "known", "marks", "first", "scripted"} - set(losing_values(self.eu)), set())
        self.assert_reads(b"\1\1", "GET", "hours")
        self.assert_reads(3, "BITCOUNT", "pages")
        self.assert_no_conflict("hours", "pages")

    def test_the_later_run_of_appends_wins_in_either_region(self) -> None:
        def run(key: str, word: str, lines: int) -> list[Words]:
            return [("APPEND", key, f"<{word} {line}>") for line in range(lines)]

        self.eu.call("MSET", "eu wins", "." * 8000, "us wins", "." * 8000)
        self.run_apart((self.eu, run("us wins", "first", 150)),
                       (self.us, run("eu wins", "first", 150) + run("us wins", "last", 2)),
                       (self.eu, run("eu wins", "last", 2)))
        for key in ("eu wins", "us wins"):
            self.assert_reads(b".<last 0><last 1>", "GETRANGE", key, 7999, -1)
            lost = b"".join(losing_values(self.eu)[key])
            self.assertEqual([line for line in range(150) if b"<first %d>" % line not in lost], [])

    def test_bitmaps_that_are_prepared_alike_keep_all_bits(self) -> None:
        zeros, filled = bytes(6000), bytes(5999) + b"\7"
        pipeline(self.eu, [("SETBIT", "blank", 47_999, 0), ("SETRANGE", "template", 5999, "\7")])
        ways: dict[bytes, list[Words]] = {
            b"": [("EXISTS", None), ("SET", None, "", "NX", "EX", 9000), ("APPEND", None, "")],
            bytes(9): [("SET", None, bytes(9)), ("SETRANGE", None, 8, "\0"), ("SETBIT", None, 71, 0)],
            bytes(9) + b"v1": [("SET", None, bytes(9) + b"v1"), ("SETRANGE", None, 9, "v1")],
            zeros: [("SET", None, zeros), ("SETRANGE", None, 5999, "\0"), ("SETBIT", None, 47_999, 0),
                    ("BITFIELD", None, "SET", "u8", "#5999", 0), ("BITOP", "XOR", None, "template", "template"),
                    ("COPY", "blank", None)],
            filled: [("SET", None, filled), ("BITOP", "OR", None, "template", "blank"), ("COPY", "template", None),
                     ("RESTORE", None, 0, self.eu.call("DUMP", "template")), ("SETRANGE", None, 0, filled),
                     ("APPEND", None, filled)]}
        in_eu: list[Words] = []
        in_us: list[Words] = []
        expected = {}
        for number, (start, lines) in enumerate(ways.items()):
            for one, other, bits_of_us in ((a, b, n) for a in lines for b in lines for n in (0, 1)):
                key = f"start {number}, {one[0]} and {other[0]}, {1 + bits_of_us} bits"
                in_eu += [tuple(key if word is None else word for word in one), ("SETBIT", key, 6, 1)]
                in_us += [tuple(key if word is None else word for word in other), *[("SETBIT", key, 7, 1)] * bits_of_us]
                expected[key] = bytes([2 + bits_of_us]) + start[1:]
        self.run_apart((self.eu, in_eu), (self.us, in_us))
        for client in (self.eu, self.us):
            self.assertEqual([key for key, value in expected.items() if client.call("GET", key) != value], [])
        self.assert_no_conflict(*expected)

    def test_a_change_costs_what_it_touches_during_a_cut(self) -> None:
        def stored_bytes() -> float:
            return sum(size for name, size in self.cluster.metrics("eu-1").items() if "atoll_database_bytes" in name)

        pipeline(self.eu, [("SET", "large", random.Random(1).randbytes(1 << 20)), ("SETRANGE", "large", 0, "begun")])
        self.converge()
        self.cluster.cut("eu", "us")
        before = stored_bytes()
        self.assertGreater(before, 1 << 20)
        for turn in range(300):
            for words in (("SETRANGE", "large", 1000, f"{turn:100}"), ("SETBIT", "large", 80_000, turn % 2),
                          ("BITFIELD", "large", "INCRBY", "u32", 400_000, 1)):
                pipeline(self.eu, [words])
        self.assertLess(stored_bytes() - before, 8000, "rewrites of one place pile up")
        self.eu.call("DEL", "large")
        wait_until("the delete frees the space without the other region", lambda: stored_bytes() < before - 1_000_000)
        self.us.call("APPEND", "large", "too late")
        self.cluster.heal()
        self.converge()
        await_cleanup(self.cluster, ["large"])
        wait_until("no piece is left", lambda: not stored_pieces(self.cluster, "large"))
        self.assert_reads(0, "EXISTS", "large")
        loss, = losing_values(self.eu)["large"]
        self.assertIn(b"too late", loss)
        self.assertLess(len(loss), 100, "the conflict keeps deleted bytes")


if __name__ == "__main__":
    main()

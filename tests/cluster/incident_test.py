#!/usr/bin/env python3
"""An operator selects, summarizes, settles and erases the conflicts of a whole incident."""

import json
import shlex
import sys
import unittest
from pathlib import Path
from typing import Any

from cluster import Cluster, main, wait_until
from resp_client import Client, Error

Words = tuple[Any, ...]
LONG = "x" * 5000  # APPEND stores a string of this size in pieces.
MERGE = """
import json, sys
for line in sys.stdin:
    asked = json.loads(line)
    values = sorted(asked["values"], key=lambda one: one["region"])
    if asked["key"].endswith("skipped"):
        continue
    if asked["type"] == "list":
        answer = {"items": [item for one in values for item in one["items"]]}
    elif asked["type"] == "set":
        answer = {"keep": 1}
    else:
        answer = {"value": "".join(one["value"] for one in values)}
    print(json.dumps({"id": asked["id"], **answer}))
"""


def whole_list(key: str, *items: str) -> list[Words]:
    return [("MULTI",), ("DEL", key), ("RPUSH", key, *items), ("EXEC",)]


class Incident(unittest.TestCase):
    cluster: Cluster

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(regions="eu,us", nodes=1))

    def setUp(self) -> None:
        self.assertEqual(self.redis("eu", "FLUSHALL", "JOURNAL"), "OK")
        self.converge()
        self.assertEqual(self.listed(), [])

    def redis(self, region: str, *words: Any) -> Any:
        return self.pipeline(region, [words])[0]

    def pipeline(self, region: str, commands: list[Words]) -> list[Any]:
        with Client(self.cluster.port(region + "-1")) as client:
            client.raw(b"".join(Client.encode(*words) for words in commands))
            return [client.read() for _ in commands]

    def converge(self) -> None:
        self.cluster.atoll("digest", "--wait", "60")

    def diverge(self, in_eu: list[Words], in_us: list[Words]) -> None:
        """The values of us are later, and win."""
        self.converge()
        self.cluster.cut("eu", "us")
        for region, commands in (("eu", in_eu), ("us", in_us)):
            self.assertEqual([reply for reply in self.pipeline(region, commands) if isinstance(reply, Error)], [])
        self.cluster.heal()
        self.converge()

    def run_tool(self, *args: str) -> Any:
        return self.cluster.run("conflicts", *args, "-t", self.cluster.topology, "--region", "eu", check=False)

    def listed(self, *args: str) -> list[Any]:
        return [json.loads(line) for line in self.run_tool("--json", *args).stdout.splitlines()]

    def keys(self, *args: str) -> list[str]:
        return sorted(one["key"] for one in self.listed(*args))

    def settle(self, *args: str, status: int = 0) -> Any:
        result = self.run_tool(*args, "--yes", "--json")
        self.assertEqual(result.returncode, status, result.stdout + result.stderr)
        self.converge()
        return json.loads(result.stdout)

    def program(self, source: str) -> str:
        path = Path(self.cluster.root, "program.py")
        path.write_text(source)
        return shlex.join([sys.executable, str(path)])

    def make_all_types(self) -> dict[Words, tuple[Any, Any]]:
        """Returns a read for each of the conflicts, with its replies if eu or us wins."""
        self.redis("eu", "RPUSH", "item", "old")

        def writes(name: str, score: int) -> list[Words]:
            return [("SET", "string", name, "EX", 1000 * score), ("HSET", "hash", "f", name, "same", "text"),
                    ("ZADD", "zset", score, "m"), ("LSET", "item", 0, name), *whole_list("list", name, "end"),
                    ("SET", "long", name + LONG), ("APPEND", "long", "!"), ("SET", "counter", 10 * score),
                    ("HSET", "counted", "f", 10 * score)]

        self.diverge([*writes("eu", 1), ("INCR", "sum"), ("SADD", "set", "a", "b"), ("HSET", "map", "f", "v"),
                      ("HINCRBY", "field sum", "f", 3)],
                     [*writes("us", 2), ("SET", "sum", "text"), ("SET", "set", "text"), ("SADD", "map", "m"),
                      ("HSET", "field sum", "f", "text")])
        self.pipeline("eu", [("INCR", "counter"), ("HINCRBY", "counted", "f", 1)])
        return {("GET", "string"): (b"eu", b"us"), ("HGET", "hash", "f"): (b"eu", b"us"),
                ("ZSCORE", "zset", "m"): (b"1", b"2"), ("LINDEX", "item", 0): (b"eu", b"us"),
                ("LRANGE", "list", 0, -1): ([b"eu", b"end"], [b"us", b"end"]),
                ("GET", "long"): (("eu" + LONG + "!").encode(), ("us" + LONG + "!").encode()),
                ("GET", "counter"): (b"11", b"21"), ("HGET", "counted", "f"): (b"11", b"21"),
                ("GET", "sum"): (b"1", b"text"), ("TYPE", "set"): ("set", "string"), ("TYPE", "map"): ("hash", "set"),
                ("HGET", "field sum", "f"): (b"3", b"text")}

    def assert_settled(self, reads: dict[Words, tuple[Any, Any]], side: int) -> None:
        self.assertEqual(self.listed("--open"), [])
        for region in ("eu", "us"):
            self.assertEqual(dict(zip(reads, self.pipeline(region, list(reads)))),
                             {read: replies[side] for read, replies in reads.items()})
            self.assertEqual(round(self.redis(region, "TTL", "string"), -3), 1000 * (side + 1))
        self.assertEqual(set(self.keys("--lost", "--from", ("us", "eu")[side])), {read[1] for read in reads})

    def test_the_winners_of_all_types_stay_and_the_losers_can_be_restored(self) -> None:
        reads = self.make_all_types()
        self.assertEqual(self.settle("resolve", "--all", "--dry-run")["selected"], len(reads))
        self.assertEqual(self.run_tool("resolve", "--all").returncode, 1)
        self.assertEqual(len(self.listed("--open")), len(reads))
        for key in ("hash", "list"):
            self.assertEqual(self.settle("resolve", key)["resolved"], 1)
        self.assertEqual(self.settle("resolve", "--all")["resolved"], len(reads) - 2)
        self.assert_settled(reads, 1)
        self.assertEqual(self.settle("resolve", "--all")["selected"], 0)
        self.assertEqual(self.settle("restore", "--type", "score,item,list")["restored"], 3)
        for read in reads:
            if read[1] in ("zset", "item", "list"):
                self.assertEqual(self.redis("us", *read), reads[read][0])
        events = self.cluster.atoll("events", "--kind", "conflict")
        self.assertIn("began to settle", events)

    def test_a_region_is_preferred_in_all_types_and_increments_stay(self) -> None:
        reads = self.make_all_types()
        self.assertEqual(self.settle("resolve", "--all", "--prefer", "eu")["resolved"], len(reads))
        self.assert_settled(reads, 0)

    def test_a_program_merges_all_types(self) -> None:
        def writes(name: str, score: int) -> list[Words]:
            return [("SET", "string", name + LONG), ("HSET", "hash", "f", name), ("ZADD", "zset", score, "m"),
                    *whole_list("list", name), ("SET", "skipped", name)]

        self.diverge([*writes("eu", 1), ("SADD", "set", "a")], [*writes("us", 2), ("SET", "set", "text")])
        self.redis("eu", "EXPIRE", "string", 1000)
        for source, message in (('print("hello")', "line 1 of the program's output: found 'hello'"),
                                ('print(\'{"id": "none", "value": "v"}\')', "expected the id of an input line"),
                                ("raise SystemExit(7)", "exited with status 7")):
            result = self.run_tool("resolve", "--all", "--yes", "--merge", self.program(source))
            self.assertEqual(result.returncode, 1)
            self.assertIn(message, result.stderr)
        self.assertIn("hash, field f: writes euus",
                      self.run_tool("resolve", "--all", "--dry-run", "--merge", self.program(MERGE)).stdout)
        self.assertEqual(self.listed("--lost"), [])
        result = self.settle("resolve", "--all", "--merge", self.program(MERGE))
        self.assertEqual((result["resolved"], result["skipped"], result["open"]), (5, 1, 1))
        self.assertEqual(
            self.pipeline("us", [("GET", "string"), ("HGET", "hash", "f"), ("ZSCORE", "zset", "m"),
                                 ("LRANGE", "list", 0, -1), ("SMEMBERS", "set")]),
            [("eu" + LONG + "us" + LONG).encode(), b"euus", b"12", [b"eu", b"us"], [b"a"]])
        self.assertGreater(self.redis("us", "TTL", "string"), 0)
        self.assertEqual(self.keys("--lost"), sorted(["string", "hash", "zset", "list"] * 2 + ["set"]))

    def test_writes_that_arrive_during_the_command_stay(self) -> None:
        context = self.redis("eu", "ATOLL.CONTEXT", "sibling").hex()
        self.diverge([("MSET", "set", 1, "counted", 1, "sibling", 1), ("HSET", "added", "f", "v")],
                     [("MSET", "set", 2, "counted", 2, "sibling", 2), ("SADD", "added", "a")])
        source = f"""
import json, sys
sys.path.insert(0, {str(Path(__file__).resolve().parent)!r})
from resp_client import Client
questions = [json.loads(line) for line in sys.stdin]
for words in (("SET", "set", 9), ("INCR", "counted"), ("ATOLL.SET", "sibling", 9, bytes.fromhex("{context}")),
              ("SADD", "added", "b")):
    Client({self.cluster.port("eu-1")}).call(*words)
for asked in questions:
    print(json.dumps({{"id": asked["id"], **({{"keep": 1}} if asked["key"] == "added" else {{"value": "0"}})}}))
"""
        result = self.settle("resolve", "--all", "--merge", self.program(source), status=1)
        self.assertEqual((result["resolved"], result["changed"]), (0, 4))
        self.assertEqual(self.pipeline("eu", [("MGET", "set", "counted", "sibling"), ("SCARD", "added")]),
                         [[b"9", b"3", b"9"], 2])

    def test_writes_in_flight_still_win(self) -> None:
        self.diverge([("MSET", "set", "eu", "deleted", "eu")], [("MSET", "set", "us", "deleted", "us")])
        self.cluster.cut("eu", "us")
        self.pipeline("us", [("SET", "set", "later"), ("DEL", "deleted")])
        for args in (("set", "--prefer", "eu"), ("--prefix", "deleted")):
            self.assertIn("resolved 1 of 1", self.run_tool("resolve", *args, "--yes").stdout)
        self.cluster.heal()
        self.converge()
        self.assertEqual(self.redis("eu", "MGET", "set", "deleted"), [b"later", None])

    def test_a_preferred_type_replaces_the_types_before_and_behind_it(self) -> None:
        with Cluster(nodes=1) as self.cluster:
            for pair in (("eu", "us"), ("eu", "ap"), ("us", "ap")):
                self.cluster.cut(*pair)
            self.redis("eu", "SADD", "k", "a")
            self.redis("us", "HSET", "k", "f", "v")
            self.redis("ap", "RPUSH", "k", "x")
            self.cluster.heal()
            self.converge()
            self.assertEqual(self.settle("resolve", "k", "--prefer", "us")["resolved"], 2)
            self.assertEqual(self.redis("ap", "HGET", "k", "f"), b"v")
            self.assertEqual(sorted(one["value"] for one in self.listed("--lost")), ["a", "x"])

    def test_a_full_journal_stops_the_settling_of_its_key(self) -> None:
        def fields(name: str) -> list[Words]:
            return [("HSET", "wide", *(word for i in range(1010) for word in (i, name)))]

        self.diverge(fields("eu"), fields("us"))
        result = self.settle("resolve", "wide", status=1)
        self.assertEqual((result["resolved"], result["failed"], len(self.listed("--lost"))), (1000, 10, 1000))
        self.settle("drop", "--all")
        self.assertEqual(self.settle("resolve", "wide")["resolved"], 10)

    def test_equal_values_are_no_conflict_unless_they_may_be_copies_of_counters(self) -> None:
        self.pipeline("eu", [("RPUSH", "list", "old"), ("HINCRBY", "{k}source", "n", 10)])
        writes: list[Words] = [("HSET", "hash", "f", "text", "age", 30), ("LSET", "list", 0, "new"),
                               ("ZADD", "board", 7, "ada"), ("HINCRBY", "{k}source", "n", 5),
                               ("HSET", "{k}source", "name", "text"), ("COPY", "{k}source", "{k}copy"),
                               ("HEXPIRE", "{k}source", 600, "FIELDS", 1, "name"), ("COPY", "{k}source", "timed"),
                               ("ZINCRBY", "points", 5, "ada"), ("ZUNIONSTORE", "sum", 1, "points"),
                               ("ZRANGESTORE", "range", "points", 0, -1), ("COPY", "points", "scores")]
        self.diverge(writes, writes)
        copies = ["range", "scores", "sum", "timed", "{k}copy"]
        self.assertEqual((self.keys(), self.keys("--equal")), (copies, copies))
        self.assertEqual(self.cluster.metrics("eu-1")["atoll_conflicts_open"], len(copies))
        self.pipeline("eu", [("HSET", "hash", "f", "other", "age", 31), ("LPOP", "list"), ("ZREM", "board", "ada")])
        self.assertEqual(self.listed("--lost"), [])

    def test_every_portion_of_a_large_stored_result_counts_as_a_copy(self) -> None:
        sizes = (1_100, 5_000)  # The coordinator splits the first result, and the port splits the second one.
        self.pipeline("eu", [("ZADD", size, *(word for n in range(size) for word in (n, n))) for size in sizes])
        stores: list[Words] = [("ZUNIONSTORE", f"sum{size}", 1, size) for size in sizes]
        self.diverge(stores, stores)
        self.assertEqual(self.cluster.metrics("eu-1")["atoll_conflicts_open"], sum(sizes))
        self.assertEqual(self.settle("resolve", "sum1100", "--equal")["resolved"], 1_100)
        self.assertEqual(self.listed("--lost"), [])

    def test_the_times_of_an_outage_select_losers_that_record_no_time(self) -> None:
        self.diverge([("SADD", "k", "member")], [("SET", "k", "string")])
        (outage,) = (one["outage"] for one in self.listed("--by", "outage")[0]["by"])
        self.assertEqual(self.keys("--since", outage["since"], "--older", outage["until"]), ["k"])
        self.assertEqual((self.keys("--since", outage["until"]), self.keys("--between", "eu", "eu")), ([], []))

    def test_a_preferred_field_keeps_its_own_ttl(self) -> None:
        def write(field: str, value: str, ttl: int) -> list[Words]:
            timers: list[Words] = [("HEXPIRE", "timers", ttl, "FIELDS", 1, field)] if ttl else []
            return [("HSETEX", "hash", *(("EX", ttl) if ttl else ()), "FIELDS", 1, field, value),
                    ("HSET", "timers", field, value), *timers]

        ttls = {"a": (0, 5000), "b": (9000, 1000), "c": (2000, 0)}
        in_eu, in_us = ([words for field, ttl in ttls.items() for words in write(field, name, ttl[side])]
                        for side, name in enumerate(("eu", "us")))
        self.diverge(in_eu, in_us)
        self.settle("resolve", "--all", "--prefer", "eu")
        for key in ("hash", "timers"):
            self.assertEqual(self.redis("us", "HMGET", key, *ttls), [b"eu"] * 3)
            left = self.redis("us", "HTTL", key, "FIELDS", 3, *ttls)
            self.assertEqual([round(ttl, -3) if ttl > 0 else ttl for ttl in left], [-1, 9000, 2000], key)

    def test_one_filter_selects_and_a_summary_groups(self) -> None:
        def writes(name: str) -> list[Words]:
            return [("HSET", "a:1", "plan", name, "city", name), ("SET", "a:2", name), ("SET", "b:1", name),
                    ("SELECT", 2), ("SET", "a:3", name)]

        self.diverge(writes("eu"), writes("us"))
        self.assertEqual(self.keys("--type", "string", "--prefix", "a:"), ["a:2", "a:3"])
        self.assertEqual((self.keys("--from", "us"), self.keys("--older", "1h"), self.keys("--equal")), ([], [], []))
        groups = self.listed("--by", "database,type,field")[0]["by"]
        self.assertEqual([tuple(one.values()) for one in groups],
                         [(0, "field", "city", 1, 0), (0, "field", "plan", 1, 0), (0, "string", "", 2, 0),
                          (2, "string", "", 1, 0)])
        (outage,) = (one["outage"] for one in self.listed("--by", "outage")[0]["by"])
        self.assertEqual(len(self.keys("--since", outage["since"], "--older", outage["until"])), 5)
        for args, message in ((("--type", "hash"), "have the type field"), (("--by", "colour"), "expected some of"),
                              (("resolve", "--yes"), "expected a key, or --all"),
                              (("resolve", "--all", "--prefer", "mars", "--yes"), "expected one of eu, us"),
                              (("resolve", "--all", "--value", "v", "--yes"), "resolve one key")):
            self.assertIn(message, self.run_tool(*args).stderr)
        self.settle("resolve", "--field", "plan")
        self.settle("--prefix", "a:", "resolve", "--all", "--database", "2")
        self.assertEqual(self.keys("--lost"), ["a:1", "a:3"])
        self.settle("drop", "--type", "field")
        self.assertEqual((self.keys("--lost"), self.keys("--open")), (["a:3"], ["a:1", "a:2", "b:1"]))

    def test_show_marks_differences_and_explains_an_expiry(self) -> None:
        def writes(name: str) -> list[Words]:
            return [("SET", "json", json.dumps({"pad": LONG, "plan": [1, name], name: True})),
                    ("SET", "text", "y" * 200 + name + " end"), *whole_list("list", "same", name)]

        self.redis("eu", "SADD", "expired", "old")
        self.diverge([*writes("eu"), ("PEXPIRE", "expired", 500)], [*writes("us"), ("SADD", "expired", "new")])
        wait_until("the member is journalled", lambda: self.listed("--lost"))
        stories = {one["key"]: self.run_tool("show", one["id"]).stdout for one in self.listed()}
        self.assertIn('  /plan/1: "us" is shown, and not "eu"\n  /us: true is shown, and not (absent)', stories["json"])
        self.assertIn("  not shown  ..." + "y" * 24 + "eu end\n" + " " * 40 + "^^\n", stories["text"])
        self.assertIn('/1: "us" is shown, and not "eu"', stories["list"])
        self.assertIn("It expired, because an EXPIRE", stories["expired"])
        self.assertNotIn("losing sibling", stories["expired"])
        self.assertIn("yyeu end", self.run_tool().stdout)

    def test_deletes_and_flushes_take_the_journal_along_on_request(self) -> None:
        def writes(name: str) -> list[Words]:
            return [("MSET", "a", name, "b", name, "c", name, "d", name), ("SELECT", 2), ("SET", "e", name)]

        self.diverge(writes("eu"), writes("us"))
        self.pipeline("eu", [("DEL", "a", "b"), ("SELECT", 2), ("FLUSHDB",)])
        self.assertEqual(self.keys("--lost"), ["a", "b", "e"])
        self.assertEqual(self.redis("eu", "ATOLL.CONFLICTS", "DROP", "KEY", "a"), 1)
        self.cluster.atoll("del", "c", "--journal", "--region", "eu")
        self.assertEqual(self.keys(), ["b", "d", "e"])
        self.assertIn("by itself", str(self.pipeline("eu", [("MULTI",), ("FLUSHDB", "JOURNAL"), ("EXEC",)])))
        self.assertEqual(self.keys("--open"), ["d"])
        self.assertEqual(self.redis("eu", "FLUSHDB", "SYNC", "JOURNAL"), "OK")
        self.assertEqual(self.keys(), ["e"])


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""`atoll changes` and GET /v1/changes. The copies are kept by the class that the manual prints."""

import base64
import contextlib
import json
import os
import re
import ssl
import subprocess
import threading
import time
import unittest
from http.client import HTTPSConnection
from pathlib import Path

from backups import YEAR_2200_MS, BackupTest, OtherShape, every_kind, ordered_kinds, pipeline, write
from cluster import LONG_RUN, main, wait_until
from http_node import Node
from resp_client import Client

MANUAL: dict = {}
exec(re.findall(r"```python\n(.*?)```", (Path(__file__).resolve().parents[2] / "docs/reference/changes.md").read_text(),
                re.DOTALL)[0], MANUAL)
PARTITIONS = 4


def with_feed(**options):
    cluster = OtherShape(PARTITIONS, **options)
    cluster.placement += ["--feed-hours", "1"]
    return cluster


def http(cluster, node="eu-1"):
    return Node(cluster.port(node) + 1000, [])


def raw(value):
    return base64.b64decode(value["base64"]) if isinstance(value, dict) else value.encode()


# For each type: the command that reads a key, and functions that give its reply and its copy the same form.
TYPES = {
    "string": (["GET"], bytes, raw),
    "set": (["SMEMBERS"], set, lambda items: {raw(i["member"]) for i in items}),
    "hash": (["HGETALL"], lambda r: dict(zip(r[::2], r[1::2])),
             lambda items: {raw(i["field"]): raw(i["value"]) for i in items}),
    "zset": (["ZRANGE", 0, -1, "WITHSCORES"], lambda r: dict(zip(r[::2], map(float, r[1::2]))),
             lambda items: {raw(i["member"]): float(i["score"]) for i in items}),
    "list": (["LRANGE", 0, -1], list, lambda items: [raw(i["value"]) for i in items]),
    "stream": (["XRANGE", "-", "+"], dict,
               lambda items: {raw(i["id"]): [*map(raw, i["fields"])] for i in items if "id" in i}),
}


def stored(cluster, node):
    found = {}
    with Client(cluster.port(node), timeout=120) as client:
        for database in (0, 3, 15):
            for key in pipeline(client, [("SELECT", database), ("KEYS", "*")])[1]:
                kind, expiry = pipeline(client, [("TYPE", key), ("PEXPIRETIME", key)])
                (command, *arguments), form, _ = TYPES[kind]
                found[database, key] = (expiry, form(client.call(command, key, *arguments)))
    return found


def causes(events):
    return {event["cause"] for event in events if event["event"] == "reset"}


def keys_in(events):
    return [(event["event"], event["key"]) for event in events if "key" in event]


class FeedTest(BackupTest):
    def use(self, cluster):
        self.cluster, self.copy, self.cursors = cluster, MANUAL["Copy"](), {}
        self.cursor = Path(cluster.root) / self.id()

    def apply(self, events):
        for event in events:
            self.copy.apply(event)
        return events

    def apply_after_crash(self, lines):
        for line in lines:
            with contextlib.suppress(json.JSONDecodeError):
                self.copy.apply(json.loads(line))

    def words(self, *options, region="eu"):
        return self.cluster, "changes", "--cursor", self.cursor, "--region", region, *options

    def by_command(self, *options, region="eu"):
        printed, self.said = self.atoll(*self.words("--once", *options, region=region))
        return self.apply([json.loads(line) for line in printed.splitlines()])

    def page(self, partition, query="", region="eu"):
        target = f"/v1/changes/{partition}?cursor={self.cursors.get(partition, '')}{query}"
        answer = http(self.cluster, region + "-1").insist("GET", target)
        self.assertEqual(answer.status, 200, answer.body)
        page = answer.json()
        self.cursors[partition] = page["cursor"]
        return self.apply(page["events"]), page["complete"]

    def by_http(self, query="", region="eu"):
        events = []
        for partition in http(self.cluster).get("/v1/changes").json()["partitions"]:
            complete = False
            while not complete:
                more, complete = self.page(partition, query, region)
                events += more
        return events

    def assert_equal_to(self, node):
        copied = {(key["database"], raw(key["key"])): (key.get("expires_ms", -1), TYPES[key["type"]][2](held))
                  for key, held in self.copy.read(time.time() * 1000)}
        self.assert_same(copied, stored(self.cluster, node))

    def settle(self):
        self.cluster.atoll("digest", "--wait", "60")

    def turn_feed(self, hours):
        changed = Path(self.cluster.root) / "changed.toml"
        text = re.sub(r"feed_hours = .*\n", "", Path(self.cluster.topology).read_text())
        changed.write_text(text.replace("[defaults]\n", f"[defaults]\nfeed_hours = {hours}\n"))
        self.cluster.run("topology", "apply", str(changed), "-t", self.cluster.topology)
        changed.replace(self.cluster.topology)


class Readers(FeedTest):
    @classmethod
    def setUpClass(cls):
        cls.shared = cls.enterClassContext(with_feed(regions="eu,us", nodes=1))

    def setUp(self):
        self.use(self.shared)
        self.cluster.heal()
        self.settle()
        write(self.cluster, [("FLUSHALL",)])

    def check_every_type(self, read):
        write(self.cluster, [*every_kind(3), *ordered_kinds(1001), ("XADD", "stream", "1-1", "a", b"\xff")])
        events = read()
        self.assertEqual(causes(events), {"start"})
        of_list = [event for event in events if event.get("key") == "list" and event["database"] == 0]
        self.assertEqual([(event["event"], event.get("more")) for event in of_list], [("put", True), ("update", None)])
        self.assert_equal_to("eu-1")
        self.assertEqual(read(), [])
        write(self.cluster, [("SREM", "set", b"\xff", 1), ("PERSIST", "set"), ("HDEL", "hash", 0), ("ZREM", "zset", 7),
                             ("LSET", "list", 500, "new"), ("LPUSH", "list", "first"), ("RPOP", "list"),
                             ("INCR", "counter"), ("DEL", "string", "empty"), ("SADD", "empty", "a set"),
                             ("PEXPIREAT", "hash", YEAR_2200_MS),
                             ("XADD", "stream", "2-1", "b", 2), ("XDEL", "stream", "1-1"), ("SELECT", 3), ("FLUSHDB",)])
        events = read()
        self.assertEqual(causes(events), set())
        self.assertLess(sum(len(event.get("items", [])) for event in events), 30)
        self.assert_equal_to("eu-1")

    def test_the_lines_suffice_for_a_copy_of_every_type(self):
        self.check_every_type(self.by_command)

    def test_the_http_pages_suffice_for_a_copy_of_every_type(self):
        self.check_every_type(lambda: self.by_http("&limit=2"))

    def test_a_key_that_has_expired_in_the_copy_starts_empty(self):
        write(self.cluster, [("SADD", "set", "old"), ("HSET", "hash", "a", 1, "b", 2),
                             ("HPEXPIRE", "hash", 300, "FIELDS", 1, "a"), ("PEXPIRE", "set", 300)])
        self.by_http()
        wait_until("the set has expired", lambda: write(self.cluster, [("EXISTS", "set")]) == [0])
        write(self.cluster, [("SADD", "set", "new")])
        self.by_http()
        self.assert_equal_to("eu-1")

    @unittest.skipUnless(LONG_RUN, "runs in the suite long")
    def test_a_part_of_a_key_expires_while_a_region_is_away(self):
        self.settle()
        self.cluster.cut("eu", "us")
        end_ms = int(time.time() * 1000) + 8000
        write(self.cluster, [("SADD", "behind", *range(1500)), ("INCRBY", "sum", 5), ("HSET", "hash", "f", 1)], "us-1")
        write(self.cluster, [("SET", "behind", "front", "PXAT", end_ms), ("SET", "sum", 100, "PXAT", end_ms),
                             ("HSET", "hash", "f", 2), ("HPEXPIREAT", "hash", end_ms, "FIELDS", 1, "f")])
        self.cluster.heal()
        self.settle()
        self.cluster.cut("eu", "us")
        self.by_command()
        wait_until("the parts have expired", lambda: write(self.cluster, [("GET", "sum")]) == [b"5"])
        self.assertEqual(causes(self.by_command()), set())
        self.assert_equal_to("eu-1")
        self.assertEqual(self.by_command(), [])

    def test_a_selection_from_now_reports_only_its_later_changes(self):
        readers = [lambda: self.by_command("--from-now", "--names-only", "--prefix", "a", "--database", 3),
                   lambda: self.by_http("&from_now=true&names_only=true&prefix=a&database=3")]
        write(self.cluster, [("SELECT", 3), ("SET", "a:old", 1)])
        self.assertEqual([read() for read in readers], [[], []])
        write(self.cluster, [("SET", "a:elsewhere", 1), ("SELECT", 3), ("SET", "a:new", 1), ("SET", "b", 1)])
        self.assertEqual([keys_in(read()) for read in readers], [[("changed", "a:new")]] * 2)
        self.assertEqual(http(self.cluster).get("/v1/changes?database=3").json(), {"partitions": [3]})

    def test_a_reader_continues_in_another_region_without_a_reset(self):
        write(self.cluster, [("SADD", "set", 1, 2), *(("SET", n, n) for n in range(20))])
        self.by_command()
        write(self.cluster, [("SREM", "set", 1), ("DEL", 5)])
        write(self.cluster, [("SET", "from us", 1)], "us-1")
        self.settle()
        if LONG_RUN:
            self.cluster.kill("eu")
            self.addCleanup(self.cluster.start, "eu")
        events = self.by_command(region="us")
        self.assertEqual(causes(events), set())
        self.assertEqual(sorted(keys_in(events)), [("delete", "5"), ("put", "from us"), ("update", "set")])
        self.assert_equal_to("us-1")

    def test_a_reset_that_moves_to_another_region_begins_again(self):
        self.settle()
        self.cluster.cut("eu", "us")
        write(self.cluster, [("SELECT", 3), *(("SET", n, n) for n in range(10))])
        self.assertFalse(self.page(3, "&limit=1")[1])
        self.assertEqual(causes(self.page(3, region="us")[0]), {"interrupted"})
        self.assert_equal_to("us-1")

    def test_a_reader_killed_while_printing_notices_that_its_next_region_is_behind(self):
        self.settle()
        self.by_command()
        self.cluster.cut("eu", "us")
        write(self.cluster, [("SELECT", 3), ("SET", "only in eu", 1), ("SET", "more than a pipe holds", "x" * 2**21)])
        reader = self.start(*self.words())
        self.assertEqual(keys_in(self.apply([json.loads(reader.stdout.readline())])), [("put", "only in eu")])
        self.assertIn("another reader is using", self.refusal(*self.words()))
        reader.kill()
        reader.wait()
        self.assertEqual(causes(self.by_command("--behind-limit", "1s", region="us")), {"behind"})
        self.assert_equal_to("us-1")
        self.page(3, "&from_now=true")
        answer = http(self.cluster, "us-1").get("/v1/changes/3?cursor=" + self.cursors[3])
        self.assertEqual((answer.status, answer.json()["code"]), (503, "behind"))

    def test_lines_that_were_not_written_come_again_behind_the_torn_line(self):
        self.by_command()
        write(self.cluster, [("SET", "key", 1)])
        command, log = self.command(*self.words("--once")), Path(self.cluster.root) / "log"
        with open("/dev/full", "w") as full:
            self.assertIn(b"No space left",
                          subprocess.run(command, stdout=full, stderr=subprocess.PIPE, timeout=100).stderr)
        log.write_text('{"event":"pu')
        with log.open("a") as output:
            subprocess.run(command, stdout=output, check=True, timeout=100)
        self.apply_after_crash(log.read_text().splitlines())
        self.assert_equal_to("eu-1")

    def test_a_feed_that_is_off_is_refused_and_its_gap_is_reported(self):
        write(self.cluster, [("SET", n, n) for n in range(10)])
        self.by_command()
        self.by_http()
        self.turn_feed(0)
        self.assertIn("the change feed is off", self.refusal(*self.words()))
        self.assertIn(b"the change feed is off", http(self.cluster).get("/v1/changes/0").body)
        write(self.cluster, [("DEL", 1, 2), ("SET", 3, "new")])
        self.turn_feed(1)
        for read in (self.by_command, self.by_http):
            self.assertEqual(causes(read()), {"trimmed"})
            self.assert_equal_to("eu-1")
        self.assertIn("has a gap (trimmed)", self.said)

    def test_damaged_cursors_and_those_of_other_keys_are_refused(self):
        self.by_command()
        self.assertIn("found a cursor for all keys", self.refusal(*self.words("--prefix", "a")))
        good = self.cursor.read_bytes()
        for bad in (good[:-1], good[:60] + bytes([good[60] ^ 1]) + good[61:], b"text", b""):
            self.cursor.write_bytes(bad)
            self.assertIn("is damaged" if bad else "found no cursor", self.refusal(*self.words()))
            self.assertEqual(self.cursor.read_bytes(), bad)
        self.page(0)
        for target, why in (("0?cursor=A{}", "damaged"), ("0?cursor=!", "damaged"), ("0?limit=0", "limit"),
                            ("1?cursor={}", "another partition"), ("0?prefix=a&cursor={}", "prefix"),
                            ("4", "partition"), ("x", "partition")):
            answer = http(self.cluster).get("/v1/changes/" + target.format(self.cursors[0]))
            self.assertEqual(answer.status, 400, target)
            self.assertIn(why, answer.json()["error"])

    @unittest.skipUnless(LONG_RUN, "runs in the suite long")
    def test_another_cluster_refuses_the_cursor_and_checks_its_users_rights(self):
        self.by_command()
        write(self.cluster, [("SELECT", 3), *(("SET", n, n) for n in range(10))])
        self.assertFalse(self.page(3, "&limit=1")[1])
        with with_feed(regions="eu", nodes=1) as other:
            self.assertIn(b"or cluster", http(other).get("/v1/changes/3?cursor=" + self.cursors[3]).body)
        with with_feed(regions="eu", nodes=1, secure=True) as self.cluster:
            self.assertIn("belongs to another cluster", self.refusal(*self.words()))
            self.cursor.unlink()
            key, password = os.path.join(self.cluster.root, "shop.key"), b"a password for the shop"
            for credential in (["--password-from", "-"], ["--key", key]):
                subprocess.run([self.cluster.program, "access", "add", "shop", "--write", "shop:*", *credential,
                                "--file", os.path.join(self.cluster.dir, "access.toml")],
                               input=password, check=True, capture_output=True)
            wait_until("shop is known",
                       lambda: self.cluster.atoll("set", "shop:1", "1", "--key", key, check=False) == "OK")
            self.assertIn("may not read all keys", self.refusal(*self.words("--key", key)))
            self.assertIn("may not read", self.refusal(*self.words("--key", key, "--prefix", "s", "--from-now")))
            for name in ("shop:1", "shop:2"):
                self.cluster.atoll("set", "secret", name)
                self.cluster.atoll("set", name, "2")
                self.assertEqual(keys_in(self.by_command("--key", key, "--prefix", "shop:")), [("put", name)])

            def status(prefix, **headers):
                with contextlib.closing(HTTPSConnection("127.0.0.1", http(self.cluster).port,
                                                        context=trust)) as connection:
                    connection.request("GET", "/v1/changes/0?prefix=" + prefix, headers=headers)
                    return connection.getresponse().status

            trust = ssl.create_default_context(cafile=os.path.join(self.cluster.dir, "tls.pem"))
            shop = "Basic " + base64.b64encode(b"shop:" + password).decode()
            self.assertEqual(status("shop:"), 401)
            self.assertEqual([status(prefix, Authorization=shop) for prefix in ("shop:", "s", "")], [200, 403, 403])


class Faults(FeedTest):
    def test_a_copy_survives_kills_of_the_reader_and_of_nodes_under_load(self):
        self.use(self.enterContext(with_feed(regions="eu,us", nodes=3)))
        ending, log = threading.Event(), Path(self.cluster.root) / "log"

        def load(node, database):
            with Client(self.cluster.port(node), timeout=120) as client:
                client.call("SELECT", database)
                n = 0
                while not ending.wait(0.03):
                    n += 1
                    for command in (("RPUSH", f"list{n % 5}", n, -n), ("LPOP", f"list{n % 3}"), ("SADD", "set", n),
                                    ("SREM", "set", n // 2), ("INCR", n % 17), ("DEL", n % 13)):
                        client.call(*command)

        threads = [threading.Thread(target=load, args=where) for where in (("eu-1", 0), ("us-1", 0), ("eu-1", 3))]
        self.addCleanup(ending.set)
        for thread in threads:
            thread.start()
        for turn, region in enumerate(["eu", "us"] * 4):
            with log.open("a") as output:
                reader = subprocess.Popen(self.command(*self.words("--interval-ms", 100, region=region)), stdout=output)
            self.addCleanup(reader.kill)
            if turn in (2, 5):
                self.cluster.kill(region + "-2")
                self.cluster.start(region + "-2")
            size = log.stat().st_size
            wait_until("the reader prints", lambda: log.stat().st_size > size + 10_000)
            self.assertIsNone(reader.poll())
            reader.kill()
            reader.wait()
        ending.set()
        for thread in threads:
            thread.join()
        self.settle()
        self.apply_after_crash(log.read_text().splitlines())
        self.assertEqual(causes(self.by_command()), set())
        self.assert_equal_to("eu-1")


if __name__ == "__main__":
    main()

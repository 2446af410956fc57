#!/usr/bin/env python3
"""Strings in pieces: their commands against Valkey, their costs, their way through files and the change feed, and
concurrent writes over a real cut between two regions (rule 84)."""

import json
import os
import random
import subprocess
import time

from backups import YEAR_2200_MS, BackupTest, pipeline
from changes_test import http
from cluster import ATOLL, LONG_RUN, Cluster, insist, long_only, main, wait_until
from imports import Follower
from redis_server import Reference, agrees
from resp_client import Client
from string_races import await_cleanup, let_time_pass
from upgrade_test import RELEASE_0_5, build_release

LAST_BIT = (1 << 32) - 1 if LONG_RUN else (17 << 23) - 1
TEXT = random.Random(1).randbytes(300_000)


def draw_command(dice):
    key, other, byte = dice.choice("ab"), dice.choice("abc"), dice.randrange(12) * 1020 + dice.randrange(8)
    bit, text = 8 * byte + dice.randrange(8), dice.choice([b"\0", b"\xff", b"a"]) * dice.choice([1, 9, 3000, 5000])
    return dice.choice([
        ["SETBIT", key, bit, dice.randrange(2)], ["GETBIT", key, bit], ["APPEND", key, text], ["STRLEN", key],
        ["SETRANGE", key, byte, text], ["GETRANGE", key, byte, -dice.randrange(1, 9)], ["SET", key, text, "GET"],
        ["BITFIELD", key, "INCRBY", "i64", bit, -bit, "GET", "u9", bit + 60], ["BITCOUNT", key, bit, -1, "BIT"],
        ["BITPOS", key, dice.randrange(2), byte], ["BITOP", dice.choice(["AND", "OR", "XOR"]), key, other, "a"],
        ["BITOP", "NOT", key, other], ["COPY", key, other, "REPLACE"], ["RENAME", other, key], ["GETDEL", key],
        ["PEXPIREAT", key, YEAR_2200_MS - bit], ["PEXPIRETIME", key], ["PERSIST", key], ["MGET", key, other],
        ["INCR", key], ["SADD", key, 1], ["TYPE", key], ["EVAL", "redis.call('APPEND', KEYS[1], 'x')", 1, key]])


class Pieces(BackupTest):
    def start(self, regions="eu", nodes=1, program=ATOLL):
        cluster = Cluster(regions=regions, nodes=nodes, partitions=4, program=program)
        cluster.placement += ["--feed-hours", "1"]
        self.cluster = self.enterContext(cluster)
        if program != ATOLL:
            cluster.program = ATOLL
            cluster.kill("eu-1")
            cluster.start("eu-1")
        clients = [self.enterContext(Client(cluster.port(name + "-1"), timeout=120)) for name in regions.split(",")]
        for client in clients:
            self.assertEqual(insist(client, "SETBIT", "probe", LAST_BIT, 0), 0)
            client.call("DEL", "probe")
            cluster.atoll("digest", "--wait", "100")
        return clients

    def tool(self, *words, **options):
        return self.atoll(self.cluster, *words, **options)[0]

    def path(self, name):
        return os.path.join(self.cluster.root, name)

    def changes(self, *words):
        lines = self.tool("changes", "--once", "--cursor", self.path("cursor"), *words).splitlines()
        return [one for one in map(json.loads, lines) if one.get("key", "probe") != "probe"]

    def fill(self, client):
        pipeline(client, [["SET", "b", TEXT], ["SETBIT", "b", LAST_BIT, 1], ["PEXPIREAT", "b", YEAR_2200_MS]])

    def assert_filled(self, client, key="b"):
        found = pipeline(client, [["STRLEN", key], ["BITPOS", key, 1, len(TEXT)], ["PEXPIRETIME", key]])
        self.assertEqual(found, [LAST_BIT // 8 + 1, LAST_BIT, YEAR_2200_MS])
        self.assertTrue(client.call("GETRANGE", key, 0, len(TEXT) - 1) == TEXT)

    @long_only
    def test_random_commands_agree_with_valkey(self):
        dice, (client, _) = random.Random(1), self.start("eu,us", 3)
        reference = self.enterContext(Client(self.enterContext(Reference()).port))
        for _ in range(300):
            commands = [draw_command(dice) for _ in range(8)]
            commands = dice.choice([[["SELECT", 0], *commands], [["SELECT", 1], ["MULTI"], *commands, ["EXEC"]]])
            for one in (client, reference):
                one.raw(b"".join(Client.encode(*words) for words in commands))
            for words in commands:
                found, expected = client.read(), reference.read()
                self.assertTrue(agrees(found, expected), f"{words!s:.80}: {found!s:.200}, not {expected!s:.200}")
        self.assertNotIn("key", self.cluster.atoll("conflicts", "--json"))

    def test_a_bitmap_beyond_one_reply_is_copied_saved_and_followed(self):
        client, = self.start()
        self.fill(client)
        self.assertRegex(client.call("GET", "b").args[0], "^TOOLARGE .* GETRANGE")
        pipeline(client, [["COPY", "b", "c"], ["RENAME", "c", "{c}1"], ["BITOP", "AND", "and", "b", "{c}1"],
                          ["PEXPIREAT", "and", YEAR_2200_MS],
                          ["RESTORE", "r", YEAR_2200_MS, client.call("DUMP", "b"), "ABSTTL"]])
        for key in ("{c}1", "and", "r"):
            self.assert_filled(client, key)
            client.call("DEL", key)
        self.assertIn(b"stored pieces: 294", self.tool("inspect", "b"))

        client.call("SETRANGE", "b", 1 << 20, "gone")
        self.tool("backup", "--to", self.path("backup"))
        self.changes("--pieces")
        pipeline(client, [["SETRANGE", "b", 1 << 20, bytes(4)], ["PEXPIREAT", "b", YEAR_2200_MS],
                          ["SETRANGE", "b", 5, TEXT[5:6]]])
        events = self.changes("--pieces")
        self.assertEqual([(one["event"], one["type"], len(one["items"]), len(one["removed"]))
                          for one in events], [("update", "pieces", 2, 1)])
        self.tool("backup", "--to", self.path("backup"))
        self.tool("export", "--rdb", self.path("dump.rdb"))
        exported = self.tool("export")
        self.assertLess(len(exported), 2 * len(TEXT))
        for words in (["restore", self.path("backup")], ["import", "-"], ["import", self.path("dump.rdb")]):
            pipeline(client, [["DEL", "b"], ["SETRANGE", "b", 9999, "x"]])
            self.tool(*words, "--yes", feed=exported)
            self.assertEqual(client.call("GETDEL", "b"), bytes(9999) + b"x")
            self.tool(*words, "--yes", feed=exported)
            self.assert_filled(client)
        for records in ([{"offset": 0, "value": "a"}], [{"length": 1}, {"offset": 0, "value": "ab"}],
                        [{"length": 2000}, {"offset": 1023, "value": "ab"}], [{"length": 1 << 30}]):
            self.tool("import", "-", "--yes", status=1, feed=json.dumps({"key": "bad", "pieces": records}).encode())
        self.assertEqual(client.call("KEYS", "*"), [b"b"])

    @long_only
    def test_a_bitmap_beyond_one_reply_goes_to_valkey_and_back(self):
        client, = self.start()
        server = self.enterContext(Reference())
        self.fill(client)
        follower = Follower(self.command(self.cluster, "export"), server.url)
        self.addCleanup(follower.close)
        follower.catch_up()
        follower.press_enter()
        self.assertEqual(follower.end(), 0, follower.said)
        self.assert_filled(self.enterContext(Client(server.port)))
        client.call("DEL", "b")
        self.tool("import", server.url, "--yes")
        self.assert_filled(client)

    def test_a_script_pays_for_the_zeros_of_a_sparse_string(self):
        self.start()[0].call("SETBIT", "b", 8 << 20, 1)
        self.cluster.add_settings("[scripts]\nsteps_max = 1000000\n")
        client = self.enterContext(Client(self.cluster.port("eu-1")))
        script = "for i = 1, ARGV[1] do redis.call('DIGEST', KEYS[1]) end return 1"
        self.assertEqual(insist(client, "EVAL", script, 1, "b", 5), 1)
        self.assertRegex(str(client.call("EVAL", script, 1, "b", 100)), "^TOOLARGE .* steps")
        script = "for i = 1, 100 do redis.call('SET', KEYS[1], 'v', ARGV[1], '0123456789abcdef') end return 1"
        self.assertEqual(insist(client, "EVAL", script, 1, "b", "IFEQ"), 1)
        self.assertRegex(str(client.call("EVAL", script, 1, "b", "IFDEQ")), "^TOOLARGE .* steps")

    def test_an_export_has_whole_strings_unless_the_user_asks_for_pieces(self):
        client, = self.start()
        text = "0123456789" * 30_000
        pipeline(client, [["APPEND", "log", text], ["PEXPIREAT", "log", YEAR_2200_MS],
                          ["SETBIT", "bits", 40_001, 1], ["SETBIT", "bits", 79_999, 0]])
        self.tool("backup", "--to", self.path("backup"))

        def exported(*words):
            lines = [json.loads(line) for line in self.tool("export", *words).splitlines()]
            return sorted(({**one, "stamp": None} for one in lines), key=lambda one: one["key"])

        self.assertEqual({(one["key"], "pieces" in one) for one in exported("--pieces")},
                         {("bits", True), ("log", True)})
        found = [exported(), exported("--from", self.path("backup"))]
        pipeline(client, [["SET", "log", text, "PXAT", YEAR_2200_MS],
                          ["SET", "bits", bytes(5000) + b"@" + bytes(4999)]])
        self.assertTrue(found == [exported()] * 2)

    def assert_backup_exports_alike(self, *options):
        report = self.tool("backup", "--to", self.path("backup"), *options)
        self.assertEqual(b"change feed" in report, "--full" not in options)
        for form in ([], ["--pieces"]):
            self.assertEqual(self.tool("export", "--from", self.path("backup"), *form), self.tool("export", *form))

    def test_an_export_from_a_backup_has_the_time_of_the_latest_change(self):
        client, = self.start()
        client.call("APPEND", "log", TEXT[:9000])  # A patched string of several lines may be cut at other places.
        for offset, options in enumerate((["--full"], [])):
            client.call("SETRANGE", "log", offset, "changed")
            self.assert_backup_exports_alike(*options)

    def test_an_export_from_a_backup_and_a_restore_have_the_siblings_of_a_string(self):
        eu, us = self.start("eu,us")
        self.cluster.cut("eu", "us")
        pipeline(us, [["SET", "a", "loser", "PXAT", YEAR_2200_MS], ["APPEND", "b", "y" * 5000], ["SET", "c", 5],
                      ["SADD", "e", "member"]])
        for _ in range(20):
            pipeline(eu, [["SETRANGE", key, 0, "x" * 6000] for key in "abcde"])
        self.cluster.heal()
        self.cluster.atoll("digest", "--wait", "100")
        self.assertEqual(self.tool("export").count(b'"siblings"'), 3)
        self.tool("backup", "--to", self.path("backup"))
        self.assertEqual(self.tool("export", "--from", self.path("backup")), self.tool("export"))

        def restore():
            return json.loads(self.tool("restore", self.path("backup"), "--yes", "--json"))

        def shown_lines():
            lines = map(json.loads, self.tool("export").splitlines())
            return [{**line, "more": None} for line in lines if "state" not in line]

        saved = shown_lines()
        self.assertEqual(restore()["plan"]["equal"], 5)
        eu.call("FLUSHALL")
        self.assertEqual(restore()["read_back"]["equal"], 5)
        self.assertEqual(shown_lines(), saved)

    def test_a_restore_keeps_pieces_beside_siblings_from_dumps_and_from_the_feed(self):
        eu, us = self.start("eu,us")
        folder = self.path("backup")

        def conflict(key, offset, *options):
            self.cluster.cut("eu", "us")
            us.call("SET", key, "loser", *options)
            for _ in range(20):
                eu.call(*(("SET", key, "winner") if offset is None else ("SETRANGE", key, offset, "x" * 6000)))
            eu.call("PEXPIREAT", key, YEAR_2200_MS)  # Otherwise the sibling's TTL would cover the winner too.
            self.cluster.heal()
            self.cluster.atoll("digest", "--wait", "100")

        conflict("sparse", 2 << 20)
        conflict("expired", 0, "PX", 5000)
        conflict("expired plain", None, "PX", 5000)
        self.tool("backup", "--to", folder)
        conflict("fed", 0)
        self.assertIn(b"change feed", self.tool("backup", "--to", folder))
        wait_until("the sibling expires", lambda: b'"siblings"' not in self.tool("export", "--prefix", "expired"))
        report = json.loads(self.tool("restore", folder, "--replace", "--yes", "--json"))
        self.assertEqual((report["equal"], report["written"], report["hidden"]), (4, 0, 0))
        eu.call("FLUSHALL")
        self.assertEqual(json.loads(self.tool("restore", folder, "--yes", "--json"))["read_back"]["equal"], 4)
        self.assertEqual(self.tool("export", "--pieces").count(b'"length"'), 3)
        self.assertEqual(self.tool("export").count(b'"siblings"'), 2)

    def test_a_restore_compares_and_writes_what_outlives_the_ttls_of_a_conflict(self):
        eu, us = self.start("eu,us")

        def restore(name, *options):
            return json.loads(self.tool("restore", self.path(name), "--yes", "--json", *options))

        expiring = ["plain", "dense", "sparse", "huge"]
        soon = int(time.time() * 1000) + 10_000
        self.cluster.cut("eu", "us")
        pipeline(us, [["SET", key, "loser"] for key in (*expiring, "sum", "late", "late sparse")] +
                 [["SET", "joined", "loser", "PXAT", soon], ["HSET", "hash", "f", "loser"]])
        offsets = {"dense": 0, "joined": 0, "late": 0, "sparse": 2 << 20, "late sparse": 2 << 20, "huge": 20 << 20}
        for _ in range(20):
            pipeline(eu, [["SETRANGE", key, offset, "x" * 6000] for key, offset in offsets.items()] +
                     [["SET", "plain", "winner"], ["HSET", "hash", "f", "winner"], ["SET", "sum", 1], ["INCR", "sum"]])
        pipeline(eu, [["PEXPIREAT", key, soon] for key in (*expiring, "sum")] +
                 [["PEXPIREAT", "joined", YEAR_2200_MS], ["HPEXPIREAT", "hash", soon, "FIELDS", 1, "f"]])
        self.tool("backup", "--to", self.path("before"), "--prefix", "late")
        self.cluster.heal()
        self.cluster.atoll("digest", "--wait", "100")
        self.tool("backup", "--to", self.path("after"))
        if time.time() * 1000 >= soon:
            self.skipTest("the machine is so busy that the TTLs have elapsed before the backup")
        eu.call("DEL", "joined")
        restore("after", "--prefix", "joined")

        self.assertEqual(restore("before", "--replace")["written"], 2)
        self.assertEqual(self.tool("export", "--pieces", "--prefix", "late").count(b'"hidden"'), 0)

        wait_until("the TTLs elapse", lambda: time.time() * 1000 > soon and eu.call("GET", "plain") == b"loser")
        for key in *expiring, "joined":
            self.assertEqual(restore("after", "--prefix", key, "--replace")["plan"]["equal"], 1, key)
            eu.call("DEL", key)
            self.assertEqual(restore("after", "--prefix", key)["read_back"]["equal"], 1, key)
            self.assertEqual(eu.call("GET", key), b"x" * 6000 if key == "joined" else b"loser")
        eu.call("FLUSHALL")
        restore("after")
        self.assertEqual(pipeline(eu, [["GET", "sum"], ["HGET", "hash", "f"]]), [b"loser"] * 2)

    def test_an_exported_string_has_its_siblings_and_its_latest_timestamp(self):
        eu, us = self.start("eu,us")
        self.cluster.cut("eu", "us")
        eu.call("APPEND", "log", "x" * 6000)
        us.call("SET", "log", "loser")
        for _ in range(20):
            eu.call("SETRANGE", "log", 6000, "y")
        self.cluster.heal()
        self.cluster.atoll("digest", "--wait", "100")
        line, = map(json.loads, self.tool("export").splitlines())
        sibling, = line["siblings"]
        self.assertEqual({line["value"], sibling["value"]}, {"x" * 6000 + "y", "loser"})
        self.assertGreaterEqual(int(line["stamp"]), int(sibling["stamp"]))
        eu.call("SET", "log", "beside a journal record")
        self.assertEqual(eu.call("EVAL", "return redis.call('APPEND', KEYS[1], '!')", 1, "log"), 24)

    def test_feed_readers_get_whole_strings_unless_they_ask_for_pieces(self):
        client, = self.start()
        client.call("APPEND", "log", "x" * 6000)
        self.assertEqual([one["type"] for one in self.changes()], ["string"])
        client.call("APPEND", "log", "y")
        self.assertIn("x" * 6000 + "y", json.dumps(self.changes()))
        node = http(self.cluster)
        for query, expected in (("", "string"), ("&pieces=true", "pieces")):
            types = []
            for partition in node.get("/v1/changes").json()["partitions"]:
                page = {"cursor": "", "complete": False}
                while not page["complete"]:
                    page = node.insist("GET", f"/v1/changes/{partition}?cursor={page['cursor']}{query}").json()
                    types += [one["type"] for one in page["events"] if one.get("key") == "log"]
            self.assertEqual(types, [expected])

    @long_only
    def test_the_tools_of_version_0_5_read_a_string_in_pieces(self):
        release = os.environ.get("ATOLL_RELEASE_0_5") or build_release(RELEASE_0_5)
        client, = self.start(program=release)

        def old_tool(*words):
            return subprocess.check_output([release, *words, "-t", self.cluster.topology])

        client.call("SET", "log", "x" * 6000)
        old_tool("changes", "--once", "--cursor", self.path("cursor"))
        client.call("APPEND", "log", "y")
        self.assertIn(b"stored pieces", self.tool("inspect", "log"))
        whole = b"x" * 6000 + b"y"
        self.assertIn(whole, old_tool("changes", "--once", "--cursor", self.path("cursor")))
        self.assertIn(whole, old_tool("export"))
        old_tool("backup", "--to", self.path("backup"))
        old_tool("export", "--rdb", self.path("dump.rdb"))
        for words in (["restore", self.path("backup")], ["import", self.path("dump.rdb")]):
            client.call("DEL", "log")
            old_tool(*words, "--yes")
            self.assertEqual(client.call("GET", "log"), whole)

    def test_the_feed_shows_what_a_merge_hides_and_no_fold(self):
        eu, us = self.start("eu,us")
        pipeline(eu, [["APPEND", "table", "x" * 6000], ["SETBIT", "bits", 1, 1], ["SETBIT", "bits", 70_000, 1]])
        self.cluster.atoll("digest", "--wait", "100")
        self.cluster.cut("eu", "us")
        pipeline(eu, [["SETRANGE", "table", 500, "loser" * 900], ["DEL", "bits"]])
        self.tool("backup", "--to", self.path("backup"))
        let_time_pass(eu, us)
        pipeline(us, [["SETRANGE", "table", 3000, "winner"], ["SETBIT", "bits", 50_000, 1], ["SETBIT", "new", 1, 1]])
        self.cluster.heal()
        self.cluster.atoll("digest", "--wait", "100")
        self.assertIn(b"change feed", self.tool("backup", "--to", self.path("backup")))
        self.changes("--pieces")
        eu.call("WATCH", "table")
        await_cleanup(self.cluster, ["table", "bits", "new"])
        self.assertEqual(pipeline(eu, [["MULTI"], ["EXEC"]])[-1], [])
        # The feed repeats a key whose loss moves to the conflict journal.
        self.assertLessEqual({one["key"] for one in self.changes("--pieces")}, {"table"})
        eu.call("FLUSHALL")
        self.tool("restore", self.path("backup"), "--yes")
        self.assertEqual(eu.call("MGET", "table", "bits"),
                         [b"x" * 3000 + b"winner" + b"x" * 2994, bytes(6250) + b"\x80"])

    def test_concurrent_changes_merge_or_are_listed(self):
        eu, us = self.start("eu,us")

        def conflicts():
            self.cluster.atoll("digest", "--wait", "100")
            listed = [json.loads(line) for line in self.cluster.atoll("conflicts", "--json").split("\n") if line]
            return {one["key"]: one["id"] for one in listed}

        pipeline(eu, [["SET", "old", b"\xf0"], ["SET", "log", TEXT], ["SETBIT", "gone", 1, 1]])
        self.assertEqual(conflicts(), {})
        self.cluster.cut("eu", "us")
        for number, client in enumerate((eu, us)):
            let_time_pass(eu, us)
            pipeline(client, [["SETBIT", "users", user, 1] for user in range(number, 200, 2)])
            pipeline(client, [["SETBIT", "old", number, 0], ["SETBIT", "old", 4 + number, 1],
                              ["APPEND", "log", ["from eu", "us"][number]],
                              [["DEL", "gone"], ["SETBIT", "gone", 7, 1]][number]])
        self.cluster.heal()
        ids = conflicts()
        self.assertEqual(set(ids), {"log"})
        for client in (eu, us):
            self.assertEqual(pipeline(client, [["BITCOUNT", "users"], ["GET", "old"], ["GET", "gone"], ["DBSIZE"],
                                               ["GETRANGE", "log", len(TEXT), -1]]), [200, b"\x3c", b"\1", 4, b"us"])
        self.tool("backup", "--to", self.path("backup"))
        for source in ([], ["--from", self.path("backup")]):
            lines = [json.loads(line) for line in self.tool("export", "--prefix", "log", *source).splitlines()]
            self.assertEqual([one.get("state") for one in lines], [None, "lost"])
            self.assertIn("from eu", lines[1]["value"])
        self.cluster.atoll("conflicts", "drop", "--yes", ids["log"])
        self.assertEqual(conflicts(), {})


if __name__ == "__main__":
    main()

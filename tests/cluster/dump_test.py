#!/usr/bin/env python3
"""DUMP and RESTORE against redis-server, and streams and field TTLs in copies, backups, exports and imports."""

import json
import os
import random
import struct
import tempfile

import rdb_files as rdb
from backups import YEAR_2200_MS, pipeline, write
from cluster import Cluster, main, wait_until
from imports import STREAM, ImportTest, OneNode, carry, content, every_encoding, every_stream, timed_hashes
from resp_client import Client, Error


class Payloads(OneNode):
    def setUp(self):
        super().setUp()
        self.port = self.cluster.port("eu-1")
        self.redis_client = Client(self.port, timeout=120)
        self.addCleanup(self.redis_client.close)
        self.call = self.redis_client.call

    def test_every_encoding_travels_from_redis_and_back(self):
        source, target = self.redis(), self.redis("--sanitize-dump-payload", "yes")
        source.run(*every_encoding(), *every_stream(), ("PFADD", "visitors", *range(50)))
        carry(source.port, self.port)
        self.assert_copied(source)
        carry(self.port, target.port)
        self.assert_copied(target)
        for command in (("XREVRANGE", "sizes", "+", "-"), ("PFCOUNT", "visitors"), ("XADD", "emptied", "7-7", 1, 1),
                        ("XREADGROUP", "GROUP", "half", "c", "COUNT", 3, "STREAMS", "large stream", ">")):
            self.assertEqual([str(one.call(*command)) for one in (self, target)], [str(source.call(*command))] * 2)

    def test_options_and_errors_are_those_of_redis(self):
        server, string, members = self.redis(), rdb.payload(0, rdb.strings(b"v")), rdb.payload(2, b"\1\1m")
        for words in ((0, string), (0, b""), (0, b"", "REPLACE"), (-1, string, "REPLACE"), ("x", string, "REPLACE"),
                      (YEAR_2200_MS, members, "absttl", "replace"), (0, members, "REPLACE", "IDLETIME", 5),
                      (1, members, "ABSTTL", "REPLACE"), (1, string, "ABSTTL"), (0, string, "FREQ", 256),
                      (0, string, "FREQ"), (0, string, "FREQ", 1, "IDLETIME", 1), (0, string, "IDLETIME", -1),
                      (0, string[:-1] + b"?"), (0, rdb.payload(2, b"\0")), (0, rdb.payload(2, b"\2\1m\1m")),
                      (0, rdb.payload(99)), (0, string, "ABSTTL", "FREQ", 255)):
            for command in (("RESTORE", "k", *words), ("TYPE", "k"), ("PEXPIRETIME", "k")):
                self.assertEqual(str(self.call(*command)), str(server.call(*command)), words)

    def test_a_damaged_payload_is_refused_or_yields_a_valid_key(self):
        server, dice = self.redis("--rdbcompression", "no", "--sanitize-dump-payload", "yes"), random.Random(1)
        server.run(*STREAM, ("HSET", "h", 1, "a", "b", 2), ("ZADD", "z", 1.5, "a"), ("RPUSH", "l", "a", 5000),
                   ("SADD", "s", 1, 2))
        for _ in range(int(os.environ.get("ATOLL_ROUNDS", 300))):
            value = bytearray(server.call("DUMP", dice.choice(["events"] * 6 + list("hzls")))[:-10])
            at = dice.randrange(len(value))
            value[at:at + dice.choice([1, 1, 1, 9])] = [dice.choice([0, 1, 0x81, 0xff, dice.randrange(256)])]
            self.call("SET", "k", "old")
            if self.call("RESTORE", "k", 0, rdb.payload(value[0], bytes(value[1:])), "REPLACE") == "OK":
                self.assertEqual(server.call("RESTORE", "k", 0, self.call("DUMP", "k"), "REPLACE"), "OK", value)
            else:
                self.assertEqual(self.call("GET", "k"), b"old", value)

    def test_a_payload_beyond_the_limits_changes_nothing_even_in_a_transaction(self):
        packed = b"\0x" + b"\xe0\xff\0" * 60_000
        inflating = b"\xc3" + rdb.number(len(packed)) + rdb.number(1 + 264 * 60_000) + packed
        members = rdb.strings(*(b"%d" % n for n in range(2500)))
        self.call("SET", "k", "old")
        for payload, error in ((rdb.payload(1, rdb.number(9), inflating * 9), "TOOLARGE"),
                               (rdb.payload(2, rdb.number(1 << 62), members), "Bad data"),
                               (rdb.payload(2, rdb.number(2501), members, b"\x010"), "Bad data"),
                               (rdb.payload(24, struct.pack("<q", 1 << 50), b"\1\1\1f\1v"), "TOOLARGE"),
                               (rdb.payload(7, rdb.number(1 << 58), b"\0"), "NOTOFFERED")):
            pipeline(self.redis_client, [["MULTI"], ["RESTORE", "k", 0, payload, "REPLACE"]])
            self.assertIn(error, str(self.redis_client.call("EXEC")))
            self.assertEqual(self.call("GET", "k"), b"old")

    def test_copies_keep_groups_and_field_ttls(self):
        script = "redis.call('RESTORE', KEYS[2], ARGV[1], redis.call('DUMP', KEYS[1]), 'ABSTTL', 'REPLACE')"
        write(self.cluster, [*every_stream(), *timed_hashes(), ("PFADD", "visitors", *range(50))])
        expected = self.held()
        for (_, key), (_, until, _) in expected.items():
            write(self.cluster, [("RENAME", key, "{a}1"), ("COPY", "{a}1", "{a}2", "REPLACE"), ("MOVE", "{a}2", 3),
                                 ("SELECT", 3), ("EVAL", script, 2, "{a}2", "b", max(0, until)),
                                 ("MULTI",), ("RENAME", "b", "c"), ("DEL", "{a}2"), ("EXEC",),
                                 ("COPY", "c", key, "DB", 0)])
        write(self.cluster, [("DEL", "{a}1"), ("SELECT", 3), ("FLUSHDB",)])
        self.assert_same(self.held(), expected)


class Imports(OneNode):
    def test_streams_come_from_a_file_and_from_a_server(self):
        server = self.redis()
        server.run(*every_stream())
        for source in (server.save(), server.url):
            self.flush()
            for _ in range(2):
                self.imported(source)
                self.assert_copied(server)
        server.run(("XACK", "events", "g", "1-1"), ("XGROUP", "DESTROY", "large stream", "half"))
        self.imported(server.url, "--replace", "--yes")
        self.assert_copied(server)
        self.imported(server.url, "--check-commands")

    def test_following_sees_changes_of_groups_although_redis_reports_none(self):
        server = self.redis()
        server.run(*STREAM)
        self.imported(server.url)
        follower = self.following(server.url, "--yes")
        server.run(("XACK", "events", "g", "1-1"))
        wait_until("the XACK is copied", lambda: self.held() == content(server.port))
        server.run(("XCLAIM", "events", "g", "other", 0, "2-1"))
        self.cut_over(follower, server)

    def test_a_file_may_have_the_short_forms_and_mistakes_are_named(self):
        def line(*records):
            return json.dumps({"key": "s", "stream": records}).encode()

        entry = {"id": "5-1", "fields": ["a", 1]}
        for record, text in (({"id": "1-1", "fields": ["a"]}, "pairs"), ({**entry, "id": "0-0"}, "above 0-0"),
                             ({**entry, "lanes": 1}, '"lanes"'), (entry, "two records"), (7, "no object"),
                             ({"group": "g"}, "last_delivered_id"), ([[[[[]]]]], "nested")):
            self.assert_refused(line(entry, record), text)
        self.imported(line(entry, {"group": "g", "last_delivered_id": "5-1"},
                           {"pending": "5-1", "group": "g", "consumer": "c"}))
        self.assertEqual(write(self.cluster, [("XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", 0),
                                              ("XDEL", "s", "5-1"), ("XADD", "s", "5-*", 1, 1)]),
                         [[[b"s", [[b"5-1", [b"a", b"1"]]]]], 1, b"5-2"])

    def test_a_restore_does_not_double_entries_that_have_changed_their_lane(self):
        *_, entries, payload = write(self.cluster, [*STREAM, ("XRANGE", "events", "-", "+"), ("DUMP", "events")])
        backup = self.atoll(self.cluster, "backup", "--to", "-")[0]
        write(self.cluster, [("RESTORE", "events", 0, payload, "REPLACE"), ("XDEL", "events", entries[0][0])])
        self.atoll(self.cluster, "restore", "-", "--yes", feed=backup)
        self.assertEqual(write(self.cluster, [("XRANGE", "events", "-", "+")]), [entries])

    def test_fields_that_have_expired_since_the_backup_are_not_missed(self):
        write(self.cluster, [("HSET", "some", 1, 1, 2, 2), ("HSET", "all", 1, 1),
                             *(("HPEXPIRE", key, 2000, "FIELDS", 1, 1) for key in ("some", "all"))])
        backup = self.atoll(self.cluster, "backup", "--to", "-")[0]
        wait_until("the fields have expired", lambda: write(self.cluster, [("EXISTS", "all")]) == [0])
        self.flush()
        self.atoll(self.cluster, "restore", "-", "--yes", feed=backup)
        self.assertEqual(self.held(), {(0, b"some"): ("hash", -1, {b"2": b"2"})})


class Regions(ImportTest):
    def test_what_two_regions_have_written_survives_backups_exports_and_payloads(self):
        def await_everywhere():
            self.cluster.atoll("digest", "--wait", "30")  # A key must not change while held() reads it.
            wait_until("the regions agree", lambda: self.held("us-1") == self.held())

        def unread(port, key):
            with Client(port) as client:
                return [entry[0] for entry in client.call("XREADGROUP", "GROUP", "g", "c", "STREAMS", key, ">")[0][1]]

        with Cluster(regions="eu,us", nodes=1) as self.cluster, tempfile.TemporaryDirectory() as folder:
            cluster, port = self.cluster, self.cluster.port("eu-1")
            write(cluster, [*every_stream(), *timed_hashes()])
            await_everywhere()
            cluster.dev("cut", "eu", "us")
            for node, at in (("eu-1", 9), ("us-1", 5)):
                write(cluster, [("XADD", "events", at, "from", node), ("XADD", "twins", 1, "from", node),
                                ("PFADD", "visitors", node)], node)
            write(cluster, [("XADD", "hidden", 1, 1, 1)])
            write(cluster, [("SET", "hidden", "a string")], "us-1")
            self.assertEqual(unread(port, "events"), [b"9-0"])
            cluster.dev("heal")
            await_everywhere()
            expected, exported = self.held(), self.atoll(cluster, "export")[0]
            self.atoll(cluster, "backup", "--to", folder)
            self.assertEqual(self.result(cluster, "backup", "--to", folder)["changed"], 0)
            cluster.run("backup", "verify", folder)
            for words, feed in ((["restore", folder, "--yes"], b""), (["import", "-"], exported)):
                self.flush()
                for region in ("eu", "us", "eu"):
                    self.atoll(cluster, *words, "--region", region, feed=feed)
                    self.assert_same(self.held(), expected)
                await_everywhere()
            write(cluster, [("XADD", "events", 11, 1, 1), ("XACK", "events", "g", 9),
                            ("HPERSIST", "small timed", "FIELDS", 1, 1)])
            self.atoll(cluster, "restore", folder, "--yes", "--replace")
            self.assert_same(self.held(), expected)

            server = self.redis("--sanitize-dump-payload", "yes")
            with Client(port) as client:
                self.assertIsInstance(client.call("DUMP", "twins"), Error)
                server.run(*(("RESTORE", key, 0, client.call("DUMP", key)) for key in ("events", "visitors")))
                client.call("RENAME", "events", "renamed")
            await_everywhere()
            self.assertEqual(server.call("PFCOUNT", "visitors"), 2)
            self.assertEqual(unread(server.port, "events"), [b"5-0", b"9-0"])
            self.assertEqual(unread(cluster.port("us-1"), "renamed"), [b"5-0"])


if __name__ == "__main__":
    main()

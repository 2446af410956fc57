#!/usr/bin/env python3
"""What an operator sees of caches and of deletes that win: the commands, the reports, and transfers of data."""

import json
import os
import subprocess
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

from backups import write
from cluster import ATOLL, HTTP_PORT_OFFSET, Cluster, main, wait_until
from imports import Follower, ImportTest
from resp_client import Client
from upgrade_test import RELEASE_0_6, build_release

RELEASE_0_7 = "169c5052"


def entries(database: int, count: int, prefix: str = "page") -> list[tuple[Any, ...]]:
    return [("SELECT", database), *(("SET", f"{prefix}:{n}", os.urandom(1000)) for n in range(count))]


class DatabaseTest(ImportTest):
    def begin(self, *options: str, regions: str = "eu", program: str = ATOLL) -> None:
        cluster = Cluster(regions=regions, nodes=1, program=program)
        cluster.placement += ["--partitions", "4", *options]
        self.cluster = self.enterContext(cluster)

    def topology(self, *words: str, fails: bool = False) -> str:
        done = subprocess.run([self.cluster.program, "topology", *words, "-t", self.cluster.topology], input="",
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=120)
        self.assertEqual(done.returncode != 0, fails, done.stdout)
        return done.stdout

    def database(self, number: int) -> Any:
        return json.loads(self.topology("database", str(number), "--json"))["databases"][0]


class Settings(DatabaseTest):
    def test_a_limit_asks_before_it_evicts_and_is_reported(self) -> None:
        self.begin()
        for words, cause in (("0 --cache 100kb", "at least 256KiB"), ("0 --cache 2gigs", "units"),
                             ("16 --plain", "0 to 15"), ("--cache 1gb", "no database"),
                             ("0 --evict volatile", "no cache"), ("0 --cache 1gb --evict lfu", "allkeys")):
            self.assertIn(cause, self.topology("database", *words.split(), fails=True))
        self.assertNotIn("evict", self.topology("database", "3", "--cache", "1.5 GB"))
        write(self.cluster, entries(0, 400, "{one}") + entries(1, 400))
        self.assertIn("evicts about", self.topology("database", "0", "--cache", "256kb", fails=True))
        changed = Path(self.cluster.root) / "changed.toml"
        changed.write_text(self.topology("show") + "[[database]]\nnumber = 1\ncache_bytes_max = '128kb'\n")
        self.assertRegex(self.topology("plan", str(changed)), r"evicts about [23]\d\d\.\d KiB")
        self.assertIn("--yes", self.topology("apply", str(changed), fails=True))
        self.assertEqual(self.database(1)["cache_bytes_max"], 0)
        self.topology("apply", str(changed), "--yes")
        wait_until("the cache has shrunk", lambda: self.database(1)["bytes"] <= 128 << 10)

        with Client(self.cluster.port("eu-1")) as client:
            client.call("GET", "absent")
            self.assertIn(b"maxmemory_policy:noeviction", client.call("INFO"))
            replies = write(self.cluster, [("SELECT", 1), *(("GET", f"page:{n}") for n in range(400))])
            gone = replies.count(None)
            client.call("SELECT", 1)
            for line in ("maxmemory:131072", "maxmemory_policy:allkeys-lru", f"evicted_keys:{gone}",
                         f"keyspace_hits:{400 - gone}", f"keyspace_misses:{gone}"):
                self.assertIn(line, client.call("INFO").decode().split())
            self.assertEqual(client.call("CONFIG", "GET", "maxmemory"), [b"maxmemory", b"131072"])
            self.assertIn("atoll topology database 1", str(client.call("CONFIG", "SET", "maxmemory", "1gb")))
            self.assertEqual(self.cluster.metrics("eu-1")['atoll_evicted_keys_total{database="1"}'], gone)
            self.assertRegex(self.cluster.atoll("status"), rf"1 +cache .* 128.0 KiB +{gone} +\d+ %")
            self.assertRegex(str(client.call("SET", "huge", os.urandom(200_000))), "OOM .*'huge'")
            client.call("SET", "large", os.urandom(100_000))
        wait_until("the refusal is reported", lambda: "refused writes with OOM" in self.cluster.atoll("status"))
        self.topology("database", "1", "--cache", "64kb", "--yes")
        wait_until("the oversized key is reported", lambda: "limit for one key" in self.cluster.atoll("status"))
        self.cluster.kill("eu-1")
        self.cluster.start("eu-1")
        self.assertEqual(self.database(3)["cache_bytes_max"], 3 << 29)
        for number in "13":
            self.topology("database", number, "--plain")
        self.assertNotIn("[[database]]", self.topology("show"))

    def test_deletes_of_absent_keys_leave_fences_at_every_port(self) -> None:
        self.begin("--deletes-win", "0", regions="eu,us")
        self.cluster.cut("eu", "us")
        write(self.cluster, [("DEL", "a"), ("UNLINK", "b"), ("DEL", "c", "d"), ("UNLINK", "{e}1", "{e}2"),
                             ("MULTI",), ("DEL", "f"), ("EXEC",), ("EVAL", "redis.call('DEL', KEYS[1])", 1, "g")])
        self.cluster.atoll("del", "library", "--region", "eu", check=False)
        connection = HTTPConnection("127.0.0.1", self.cluster.port("eu-1") + HTTP_PORT_OFFSET)
        self.addCleanup(connection.close)
        connection.request("DELETE", "/v1/kv/http")
        self.assertEqual(connection.getresponse().status, 404)
        for key in (*"abcdfg", "{e}1", "{e}2", "library", "http"):
            self.assertIn("fence: the delete", self.cluster.atoll("inspect", key, check=False), key)
        self.assertEqual(self.database(0)["fenced_keys"], 10)

    def test_a_restore_names_other_settings_and_counts_evicted_keys(self) -> None:
        self.begin("--deletes-win", "1")
        write(self.cluster, entries(1, 400))
        folder = Path(self.cluster.root) / "backups"
        self.atoll(self.cluster, "backup", "--to", folder)
        self.begin("--cache", "1=64kb")
        printed, warned = self.atoll(self.cluster, "restore", folder, "--yes")
        self.assertIn("`atoll topology database 1 --deletes-win`", warned)
        self.assertRegex(printed.decode(), r"3\d\d evicted from a cache\n")

    def test_an_import_suggests_a_cache_and_tolerates_its_evictions(self) -> None:
        self.begin()
        server = self.redis("--maxmemory", "64mb", "--maxmemory-policy", "allkeys-lru")
        server.run(*entries(15, 400))
        self.assertIn("database 15 --cache 64MiB", self.imported(server.url, "--dry-run"))
        server.run(("CONFIG", "SET", "maxmemory-policy", "volatile-ttl"))
        self.assertIn("database 15 --cache 64MiB --evict volatile", self.imported(server.url, "--dry-run"))
        self.topology("database", "15", "--cache", "64kb")
        self.assertIn("database 15 --cache 64KiB --evict volatile", self.imported(server.url, "--dry-run"))
        self.assertIn("count as evicted", self.imported(server.url))
        follower = self.follow(server.url, "--yes")
        follower.catch_up()
        follower.press_enter()
        self.assertEqual(follower.end(), 0, follower.said)

    def test_an_import_guards_other_databases_and_stops_when_the_caches_change(self) -> None:
        self.begin("--cache", "1=1gb")
        server = self.redis()
        server.run(*entries(1, 2000), *entries(2, 300))
        follower = self.follow(server.url)
        follower.catch_up()
        self.topology("database", "3", "--cache", "1gb")
        self.assertEqual(follower.end(), 1)
        self.assertIn("has become a cache", follower.said)
        follower = self.follow(server.url, "--yes")
        follower.catch_up()
        server.run(("SELECT", 2), ("DEL", *(f"page:{n}" for n in range(290))))
        self.assertEqual(follower.end(), 1)
        self.assertEqual(write(self.cluster, [("SELECT", 2), ("DBSIZE",)])[1], 300)

    def test_an_import_leaves_no_part_of_an_evicted_key(self) -> None:
        self.begin("--cache", "1=256kb", "--cache", "2=1gb")
        server = self.redis()
        for database in (1, 2):
            server.run(("SELECT", database), ("SETRANGE", "bits", 0, os.urandom(17 << 20)))
            for n in range(0, 4100, 100):
                items = [os.urandom(300) for _ in range(100 if n < 4000 else 97)]
                server.run(("SELECT", database), ("SADD", "set", *items), ("RPUSH", "list", *items),
                           *(("XADD", "stream", "*", "field", item) for item in items))
        self.imported(server.url)
        sizes = [("SCARD", "set"), ("LLEN", "list"), ("XLEN", "stream"), ("STRLEN", "bits")]
        whole = [4097, 4097, 4097, 17 << 20]
        self.assertEqual(write(self.cluster, [("SELECT", 2), *sizes])[1:], whole)
        for found, size in zip(write(self.cluster, [("SELECT", 1), *sizes])[1:], whole):
            self.assertIn(found, (0, size))

    def test_an_export_follows_evictions_and_guards_other_databases(self) -> None:
        self.begin("--cache", "1=1mb", "--feed-hours", "1")
        write(self.cluster, entries(1, 900) + entries(2, 200))
        server = self.redis()
        follower = Follower(self.command(self.cluster, "export"), server.url)
        self.addCleanup(follower.close)
        follower.catch_up()
        self.topology("database", "1", "--cache", "64kb", "--yes")
        follower.wait("the evictions are copied", lambda: server.run(("SELECT", 1), ("DBSIZE",))[1] < 100)
        write(self.cluster, [("SELECT", 2), ("FLUSHDB",)])
        self.assertEqual(follower.end(), 1)
        self.assertIn("has lost", follower.said)


class Upgrade(DatabaseTest):
    def test_older_nodes_are_named_and_older_commands_drop_nothing(self) -> None:
        old = os.environ.get("ATOLL_RELEASE_0_6") or build_release(RELEASE_0_6)
        self.begin(regions="eu,us", program=old)
        write(self.cluster, entries(1, 400))
        earlier = Path(self.cluster.root) / "earlier.toml"
        earlier.write_text(Path(self.cluster.topology).read_text())
        self.cluster.program = ATOLL
        for node in self.cluster.names():
            self.assertIn("us-1: older versions", self.topology("database", "0", "--deletes-win", fails=True))
            self.cluster.kill(node)
            self.cluster.start(node)
        self.assertIn("--yes", self.topology("database", "1", "--cache", "64kb", fails=True))
        self.topology("database", "1", "--cache", "64kb", "--yes")
        self.cluster.program = old
        self.cluster.run("set", "after", "1", "-t", str(earlier))
        refused = self.cluster.run("topology", "feed", "1", "-t", str(earlier), check=False)
        self.cluster.program = ATOLL
        self.assertIn("too old to know the settings of databases", refused.stderr)
        wait_until("the cache has shrunk", lambda: 0 < (self.database(1)["bytes"] or 0) <= 64 << 10)

    def test_the_eviction_policy_waits_for_all_nodes_and_older_commands_keep_it(self) -> None:
        old = os.environ.get("ATOLL_RELEASE_0_7") or build_release(RELEASE_0_7)
        self.begin("--cache", "1=1mb", regions="eu,us", program=old)
        earlier = Path(self.cluster.root) / "earlier.toml"
        earlier.write_text(Path(self.cluster.topology).read_text())
        self.cluster.program = ATOLL
        for node in self.cluster.names():
            self.assertIn("us-1: older versions", self.topology("database", "1", "--evict", "volatile", fails=True))
            self.cluster.kill(node)
            self.cluster.start(node)
        self.topology("database", "1", "--evict", "volatile")
        self.cluster.program = old
        self.cluster.run("set", "after", "1", "-t", str(earlier))
        refused = self.cluster.run("topology", "feed", "1", "-t", str(earlier), check=False)
        self.cluster.program = ATOLL
        self.assertIn("too old to know the settings of databases", refused.stderr)
        self.assertEqual(self.database(1)["policy"], "volatile-lru")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Libraries and debugging tools get the replies that they expect from a standalone Redis."""

import http.client
import subprocess
from pathlib import Path
from typing import Any

from cluster import SharedClusterTest, insist, main
from redis_server import Reference
from resp_client import Client, Error
from wait_test import pipeline


class ToolReplies(SharedClusterTest):
    nodes = 1
    partitions: Any = 2
    cluster: Any

    def setUp(self) -> None:
        super().setUp()
        self.port = self.cluster.port("eu-1")
        self.client = self.enterContext(Client(self.port))
        insist(self.client, "FLUSHALL")

    def test_probes_get_the_errors_of_redis(self) -> None:
        for probe in ("READONLY", "READWRITE", "ASKING", "CLUSTER INFO", "EVAL return(redis.pcall('cluster','x')) 0"):
            self.assertEqual(self.client.call(*probe.split()), Error("ERR This instance has cluster support disabled"))
        self.assertRegex(str(self.client.call("OBJECT", "FREQ", "a")), "^ERR An LFU maxmemory policy is not selected")
        self.assertEqual(pipeline(self.client, "MODULE LIST", "FUNCTION LIST", "FCALL f 0"), [[], "ERR", "NOTOFFERED"])

    def test_valkey_cli_finds_the_largest_keys(self) -> None:
        cli = Path(self.enterContext(Reference()).command[0]).with_name("valkey-cli")
        pipeline(self.client, "SET string text", "SET short t", "RPUSH list a", "SADD set a", "HSET hash a 1",
                 "ZADD zset 1 a", "XADD stream * a 1")
        for option in ("--bigkeys", "--memkeys"):
            output = subprocess.check_output([cli, "-h", "127.0.0.1", "-p", str(self.port), option], text=True)
            for kind in ("string", "list", "set", "hash", "zset", "stream"):
                self.assertRegex(output, rf"Biggest +{kind} found \W+{kind}\W+ has")

    def test_info_counts_hits_and_misses_on_every_path(self) -> None:
        self.assertRegex(self.client.call("INFO", "server"), rb"(?s)redis_version:7\.4\..*\nrun_id:[0-9a-f]{40}\r")
        for database in (0, 1):
            pipeline(self.client, f"SELECT {database}", "SET {k}a 1", "HSET h f 1")
            for reads in ("GET {k}a;GET b;GET c", "MGET {k}a b c", "HGETALL h;INCR n;HMGET b f;XRANGE c - +",
                          "MULTI;GET {k}a;INCR {k}a;GET {k}b;EXISTS c;EXEC",
                          "EVAL return(redis.call('mget',unpack(KEYS))) 3 {k}a {k}b {k}c"):
                self.client.call("CONFIG", "RESETSTAT")
                pipeline(self.client, *reads.split(";"))
                self.assertIn(b"keyspace_hits:1\r\nkeyspace_misses:2\r\n", self.client.call("INFO", "stats"), reads)

    def test_a_library_of_one_mebibyte_runs(self) -> None:
        steps = "".join(f"function api.step{n}(key) return server.call('INCRBY', key, {n}) end\n" for n in range(14000))
        digest = self.client.call("SCRIPT", "LOAD", f"local api = {{}} {steps} return api.step7(KEYS[1])".ljust(2**20))
        self.assertIsInstance(digest, bytes)
        call = f"EVALSHA {digest.decode()} 1 n"
        self.assertEqual(pipeline(self.client, call, "MULTI", call, "INCR n", "EXEC")[-1], [14, 15])

    def test_only_collections_of_short_items_are_scanned_whole(self) -> None:
        for length, expected in ((64, 72), (65, 20)):
            items = [f"{n:0{length}}" for n in range(72)]
            pairs = [word for pair in enumerate(items) for word in pair]
            for add, scan, words in (("HSET", "HSCAN", pairs), ("SADD", "SSCAN", items), ("ZADD", "ZSCAN", pairs)):
                self.client.call(add, f"{add}{length}", *words)
                page = self.client.call(scan, f"{add}{length}", 0, "COUNT", 20)[1]
                self.assertEqual(len(page), expected * len(words) // 72, scan)

    def test_a_consumer_without_deliveries_has_never_been_active(self) -> None:
        read, report = "XREADGROUP GROUP g c STREAMS x >", "XINFO CONSUMERS x g"
        self.assertEqual(pipeline(self.client, "XGROUP CREATE x g 0 MKSTREAM", read, report)[-1][0][-2:],
                         [b"inactive", -1])
        self.assertGreaterEqual(pipeline(self.client, "XADD x * f v", read, report)[-1][0][-1], 0)

    def test_entity_tags_may_stand_on_several_lines(self) -> None:
        def get(header: str, *tags: str) -> Any:
            connection = http.client.HTTPConnection("127.0.0.1", self.port + 1000, timeout=120)
            self.addCleanup(connection.close)
            connection.putrequest("GET", "/v1/kv/page")
            for tag in tags:
                connection.putheader(header, tag)
            connection.endheaders()
            return connection.getresponse()

        self.client.call("SET", "page", "text")
        tags = '"a"', get("").headers["ETag"], '"b"'
        self.assertEqual([get(name, *tags).status for name in ("If-None-Match", "If-Match")], [304, 200])


if __name__ == "__main__":
    main()

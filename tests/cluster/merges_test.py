#!/usr/bin/env python3
"""First TTLs and high scores that meet concurrent writes, and restores that meet consumer groups."""

import os
import tempfile

from cluster import SharedClusterTest, insist, main
from resp_client import Client

LATER = 5_000_000_000


class Merges(SharedClusterTest):
    regions, nodes = "eu,us", 1

    def setUp(self):
        super().setUp()
        self.eu, self.us = (self.enterContext(Client(self.cluster.port(node))) for node in ("eu-1", "us-1"))
        for client in (self.eu, self.us):
            insist(client, "XLEN", "nothing")  # This waits until the nodes have agreed on a format.

    def run_apart(self, in_eu, in_us):
        self.cluster.atoll("digest", "--wait", "100")
        self.cluster.cut("eu", "us")
        for client, commands in ((self.eu, in_eu), (self.us, in_us)):
            for command in commands:
                client.call(*command.split())
        self.cluster.heal()
        self.cluster.atoll("digest", "--wait", "100")

    def test_a_first_ttl_reaches_a_concurrent_write_that_keeps_the_ttl(self):
        keys = "abcdeps"
        for key in keys:
            self.eu.call("PFADD" if key == "p" else "SET", key, 5)
        self.eu.call("HSET", "h", "f", 5)
        self.run_apart([f"EXPIREAT {key} {LATER}" for key in keys] + [f"HEXPIREAT h {LATER} FIELDS 1 f"],
                       ["APPEND a 1", "SETRANGE b 0 7", "SETBIT c 6 1", "SET d 7 KEEPTTL", "PFADD p 6",
                        "MULTI", "APPEND e 1", "APPEND e 2", "EXEC", "SET s 1", "APPEND s 2",
                        "HSETEX h KEEPTTL FIELDS 1 f 7"])
        for client in (self.eu, self.us):
            self.assertEqual([client.call("EXPIRETIME", key) for key in keys], [LATER] * 6 + [-1])
            self.assertEqual(client.call("MGET", *"abcdes"), b"51 7 7 7 512 12".split())
            self.assertEqual(client.call("HEXPIRETIME", "h", "FIELDS", 1, "f"), [LATER])

    def test_a_high_score_takes_no_increment_from_a_concurrent_one(self):
        self.eu.call("ZINCRBY", "z", 10, "removed")
        self.eu.call("ZINCRBY", "z", 10, "seen")
        self.run_apart(["ZINCRBY z 10 unseen", "ZADD z GT 11 unseen 11 seen 11 removed"],
                       ["ZADD z GT 100 unseen 100 seen", "ZREM z removed"])
        for client in (self.eu, self.us):
            self.assertEqual(client.call("ZRANGE", "z", 0, -1, "WITHSCORES"), b"removed 11 seen 100 unseen 110".split())

    def test_a_bound_far_below_the_increments_takes_further_increments(self):
        self.eu.call("ZINCRBY", "huge", "1e40", "m")
        self.eu.call("ZADD", "huge", "LT", 5, "m")
        self.assertEqual(self.eu.call("ZINCRBY", "huge", 1, "m"), b"6")

    def test_a_restore_repeats_no_entry_that_the_saved_group_had_processed(self):
        eu, sizes = self.eu, {"trimmed": 1_100, "recreated": 3}

        def deliver(key):
            reply = eu.call("XREADGROUP", "GROUP", "g", "c", "NOACK", "STREAMS", key, ">")
            return [fields[1] for _, fields in reply[0][1]]

        for key, size in sizes.items():
            eu.call("XGROUP", "CREATE", key, "g", 0, "MKSTREAM")
            for done in range(0, size, 100):
                eu.call("EVAL", "for i = 1, ARGV[1] do redis.call('XADD', KEYS[1], '*', 'f', 'processed') end",
                        1, key, min(100, size - done))
            self.assertEqual(len(deliver(key)), size)
            eu.call("XADD", key, "*", "f", "pending")
            eu.call("XREADGROUP", "GROUP", "g", "crashed", "STREAMS", key, ">")
            eu.call("XADD", key, "*", "f", "unread")
        folder = os.path.join(self.enterContext(tempfile.TemporaryDirectory()), "backup")
        self.cluster.atoll("backup", "--to", folder, "--region", "eu")
        eu.call("XTRIM", "trimmed", "MAXLEN", 0)
        eu.call("DEL", "recreated")
        eu.call("XGROUP", "CREATE", "recreated", "g", "$", "MKSTREAM")
        for key in sizes:
            eu.call("XADD", key, "*", "f", "new")
        self.cluster.atoll("restore", folder, "--yes", "--region", "eu")
        for key, size in sizes.items():
            self.assertEqual(eu.call("XLEN", key), size + 3)
            self.assertEqual([fields[1] for _, fields in eu.call("XAUTOCLAIM", key, "g", "c", 0, 0)[1]], [b"pending"])
            self.assertEqual(deliver(key)[:3], [b"unread", b"new"])


if __name__ == "__main__":
    main()

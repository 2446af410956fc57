#!/usr/bin/env python3
"""Imports of unsupported keys, from a Redis Cluster, and from the Redis and Valkey of conda-forge."""

import shutil
import unittest

from backups import YEAR_2200_MS, write
from cluster import SharedClusterTest, main, wait_until
from imports import UNSUPPORTED, ImportTest, carry, content, every_encoding, every_stream, newest_server, timed_hashes
from redis_server import unused_port
from resp_client import Client


@unittest.skipIf(shutil.which("redis-server") is None, "needs redis-server")
class Faults(ImportTest, SharedClusterTest):
    def setUp(self):
        super().setUp()
        self.flush()

    def test_keys_that_expire_or_become_unsupported_do_not_hinder_the_cut_over(self):
        server = self.redis()
        server.run(("SET", "eternal", "supported at first"), ("SET", "lease", "v", "PX", 60_000))
        follower = self.follow(server.url, "--skip-unsupported")
        follower.hear("all keys are copied")
        server.run(UNSUPPORTED, ("PEXPIREAT", "lease", YEAR_2200_MS),
                   *(("SET", "session:{}".format(n), "v", "PX", 20 * n + 1) for n in range(500)))
        self.cut_over(follower)
        self.assertEqual(follower.states[-1]["skipped"], 1)
        self.assertEqual({key: value for key, value in self.held().items() if b":" not in key[1]},
                         {(0, b"lease"): ("string", YEAR_2200_MS, b"v")})

    def test_one_address_of_a_redis_cluster_brings_every_primary(self):
        def write_everywhere(*command):
            for server in servers:  # All but the key's primary reply MOVED.
                with Client(server.port) as client:
                    for key in ("{}a", "{b", "c{d}e{f}", b"\xff", *range(50)):
                        client.call(command[0], key, *command[1:])

        buses = [unused_port(), unused_port()]
        servers = [self.redis("--cluster-enabled", "yes", "--cluster-port", bus) for bus in buses]
        servers[0].run(("CLUSTER", "ADDSLOTSRANGE", 0, 8000))
        self.assert_refused(servers[0].url, "8383 slots without a primary")
        servers[1].run(("CLUSTER", "ADDSLOTSRANGE", 8001, 16383),
                       ("CLUSTER", "MEET", "127.0.0.1", servers[0].port, buses[0]))
        wait_until("the Redis Cluster is up",
                   lambda: all(b"state:ok" in s.run(("CLUSTER", "INFO"))[0] for s in servers))
        write_everywhere("RPUSH", "first")
        follower = self.follow(servers[0].url)
        follower.hear("all keys are copied")
        write_everywhere("RPUSH", "second")
        self.cut_over(follower)
        self.assertEqual(list(self.held().values()), [("list", -1, [b"first", b"second"])] * 54)


class OtherServers(ImportTest, SharedClusterTest):
    nodes = 1

    def check(self, package, newer_commands=()):
        program = newest_server(package)
        server = self.redis(program=program)
        server.run(*every_encoding(), *every_stream(), *timed_hashes())
        for command in newer_commands:  # Older versions refuse these commands.
            server.call(*command)
        expected = content(server.port)
        for source in (server.save(), server.url, None):
            self.flush()
            self.imported(source, "--skip-unsupported") if source else carry(server.port, self.cluster.port("eu-1"))
            self.assert_same(self.held(), expected)
        write(self.cluster, [("DEL", "sizes")])  # Redis 7.0 and later servers disagree on a value of 16,378 bytes.
        if package == "valkey-server":  # Valkey does not read the encoding of Redis for TTLs of fields.
            write(self.cluster, [("DEL", "all timed", "small timed", "large timed")])
        target = self.redis("--sanitize-dump-payload", "yes", program=program)
        carry(self.cluster.port("eu-1"), target.port)
        self.assert_copied(target)
        writer, follower = self.writer(server.port, rate=2000), self.follow(server.url, "--yes", "--skip-unsupported")
        follower.hear("all keys are copied")
        writer.wait(3000)
        writer.stop()
        follower.press_enter()
        self.assertEqual(follower.end(), 0, follower.said)
        self.assert_copied(server)

    def test_redis(self):
        self.check("redis-server", [("XNACK", "events", "g", "FAIL", "IDS", 1, "2-1"),
                                    ("XADD", "events", "IDMP", "producer", "id", "*", "a", "b"),
                                    ("ARSET", "array", 5, "a", 1, 1.5, "l" * 30), ("ARINSERT", "array", "b")])

    def test_valkey(self):
        self.check("valkey-server")


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""STORE commands, RENAME and COPY on a million members, with the peak memory of every node.

MEMBERS, MEMBER_BYTES, REGIONS and NODES in the environment change the size.
Each command prints its memory and processor time.
"""

import os
import pathlib
import random
import resource
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster, ClusterTest, insist, main, wait_until
from resp_client import Client

MEMBERS = int(os.environ.get("MEMBERS", 1_000_000))
MEMBER_BYTES = int(os.environ.get("MEMBER_BYTES", 12))


def memory_of(pid, kind="RssAnon"):
    return 1024 * int(pathlib.Path(f"/proc/{pid}/status").read_text().split(kind + ":")[1].split()[0])


def loop_seconds_of(pid):
    return int(pathlib.Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9


class LargeCopies(ClusterTest):
    """The keys {a}1 and {a}2 share a group, and the key b has a group of its own."""

    def setUp(self):
        self.cluster = self.enterContext(Cluster(os.environ.get("REGIONS", "eu,us"), int(os.environ.get("NODES", 3))))
        self.clients = [self.connect(name) for name in self.cluster.names()]
        self.client = self.connect("eu-1")
        self.pids = [int(one.call("INFO", "server").split(b"process_id:")[1].split()[0]) for one in self.clients]

    def connect(self, name):
        client = self.enterContext(Client(self.cluster.port(name), timeout=600))
        insist(client, "LLEN", "{a}1")
        return client

    def fill(self, command, counter, member_bytes=MEMBER_BYTES):
        """Members end in random bytes, which cannot be compressed. Small keys do not outweigh the memtables."""
        self.bytes_max = max(MEMBERS, 1_000_000) * (2 * member_bytes + 200)
        dice, (name, *words) = random.Random(1), command.split()
        script = (f"for i = 1, #ARGV, {len(words)} do "
                  f"redis.call('{name}', KEYS[1], unpack(ARGV, i, i + {len(words) - 1})) end")
        head = ["EVAL", script, 1] if name in ("HINCRBY", "ZINCRBY", "XADD") else [name]
        for first in range(0, MEMBERS, 2000):
            args = []
            for i in range(first + 1, first + 2001):
                known = {"m": b"user:%d" % (1_000_000 + i) + dice.randbytes(member_bytes - 12), "i": i, "x": f"{i}e-6"}
                args += [known.get(word, word) for word in words]
            self.assertNotIsInstance(self.client.call(*head, "{a}1", *args), Exception)
        self.await_members(counter, "{a}1")

    def await_members(self, counter, key):
        for client in self.clients:
            wait_until(f"{key} is complete", lambda: client.call(counter, key) == MEMBERS)

    def measure(self, counter, key, command):
        def run():
            self.assertIn(self.client.call(*command.split()), ("OK", b"OK", 1, MEMBERS))
            self.await_members(counter, key)

        peaks = before = [memory_of(pid) for pid in self.pids]
        begun, longest = loop_seconds_of(self.pids[0]), 0.0
        with ThreadPoolExecutor(2) as pool, Client(self.cluster.port("eu-1")) as other:
            running, ping, asked = pool.submit(run), pool.submit(other.call, "PING"), begun
            while not running.done():
                time.sleep(0.02)
                peaks = [max(peak, memory_of(pid)) for peak, pid in zip(peaks, self.pids)]
                if ping.done():
                    now = loop_seconds_of(self.pids[0])
                    longest, asked, ping = max(longest, now - asked), now, pool.submit(other.call, "PING")
            ping.result()
            running.result()
        rises = [peak - start for peak, start in zip(peaks, before)]
        print(f"{command}: {[rise >> 20 for rise in rises]} MiB more; eu-1 has used {asked - begun:.1f} s, "
              f"and at most {1000 * longest:.0f} ms between two pings", flush=True)
        self.assertLessEqual(max(rises), self.bytes_max, command)

    def check_copies(self, counter):
        self.measure(counter, "{a}2", "RENAME {a}1 {a}2")
        self.assertEqual(insist(self.clients[-1], "EXISTS", "{a}1"), 0)
        self.measure(counter, "b", "COPY {a}2 b")

    def test_sets(self):
        self.fill("SADD m", "SCARD")
        self.check_copies("SCARD")
        self.measure("SCARD", "c", "SUNIONSTORE c {a}2 b")
        self.measure("SCARD", "{a}3", "SINTERSTORE {a}3 {a}2 {a}2")
        self.measure("SCARD", "b", "SDIFFSTORE b b absent")

    def test_counters(self):
        self.fill("HINCRBY m i", "HLEN", 12)
        self.check_copies("HLEN")
        self.assertEqual(insist(self.clients[-1], "HGET", "b", "user:1000077"), b"77")

    def test_scores_that_are_counters(self):
        self.fill("ZINCRBY i m", "ZCARD")
        self.measure("ZCARD", "b", "RENAME {a}1 b")

    def test_sorted_sets(self):
        self.fill("GEOADD x 1 m", "ZCARD")
        self.measure("ZCARD", "{a}2", "ZUNIONSTORE {a}2 1 {a}1")
        self.measure("ZCARD", "b", "ZRANGESTORE b {a}1 0 -1")
        self.measure("ZCARD", "{a}3", "GEOSEARCHSTORE {a}3 {a}1 FROMLONLAT 1 1 BYRADIUS 999 km")
        self.measure("ZCARD", "c", "ZINTERSTORE c 2 {a}1 b")
        self.measure("ZCARD", "{a}2", "ZDIFFSTORE {a}2 2 {a}2 {a}absent")

    def test_lists(self):
        self.fill("RPUSH m", "LLEN")
        self.check_copies("LLEN")
        self.measure("LLEN", "{a}2", "SORT {a}2 ALPHA DESC STORE {a}2")
        self.assertEqual(insist(self.client, "LINDEX", "{a}2", -1)[:12], b"user:1000001")

    def test_values_of_100_bytes(self):
        self.fill("RPUSH m", "LLEN", 100)
        self.check_copies("LLEN")

    def test_streams(self):
        self.fill("XADD * f m", "XLEN")
        self.check_copies("XLEN")

    def test_a_stream_beyond_the_limit_is_refused_under_a_memory_cap(self):
        for _ in range(140):
            self.assertIsInstance(self.client.call("XADD", "{a}1", "*", "f", "v" * (1 << 20)), bytes)
        wait_until("the stream is replicated", lambda: self.clients[-1].call("XLEN", "{a}1") == 140)
        for pid in self.pids:
            resource.prlimit(pid, resource.RLIMIT_DATA, (memory_of(pid, "VmData") + (96 << 20),) * 2)
        for key in "{a}2", "b":
            self.assertRegex(str(self.client.call("RENAME", "{a}1", key)), "^TOOLARGE .* key '{a}1' .* 128 MiB")
            self.assertEqual([insist(self.client, "XLEN", one) for one in ("{a}1", key)], [140, 0])


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""`atoll backup --follow`, `atoll restore --at`, and incremental backups from the change feed."""

import json
import os
import re
import resource
import signal
import threading
import time
from datetime import datetime, timezone
from pathlib import Path

from backups import YEAR_2200_MS, BackupTest, every_kind, ordered_kinds, pipeline, write
from cluster import Cluster, insist, main, wait_until
from resp_client import Client

STREAM = [("XADD", "stream", "1-1", "a", 1), ("XADD", "stream", "2-1", "b", 2), ("XGROUP", "CREATE", "stream", "g", 0)]
CHANGES = [("SET", "string", "new"), ("DEL", "empty"), ("INCR", "counter"), ("SADD", "set", "new"), ("SREM", "set", 7),
           ("PERSIST", "set"), ("HDEL", "hash", 3), ("HINCRBY", "hash", "count", 1), ("ZINCRBY", "zset", 1, 5),
           ("HPEXPIREAT", "hash", YEAR_2200_MS, "FIELDS", 1, 4), ("ZREM", "zset", 6), ("LPOP", "list"),
           ("RPUSH", "list", "right"), ("LSET", "list", 5, "set"), ("DEL", "decimals"), ("SADD", "decimals", "a set"),
           ("XADD", "stream", "3-1", "c", 3), ("XREADGROUP", "GROUP", "g", "me", "COUNT", 2, "STREAMS", "stream", ">"),
           ("XACK", "stream", "g", "1-1"), ("XDEL", "stream", "1-1"), ("HSET", "long" * 200, "name" * 200, 1),
           ("SELECT", 3), ("FLUSHDB",)]


def now_ms():
    return time.time_ns() // 1_000_000


def text_of(ms):
    return datetime.fromtimestamp(ms // 1000, timezone.utc).strftime("%Y-%m-%dT%H:%M:%S") + ".%03dZ" % (ms % 1000)


class FollowerTest(BackupTest):
    def begin(self, regions="eu", nodes=1, partitions=4, feed_hours=1):
        cluster = Cluster(regions=regions, nodes=nodes)
        cluster.placement += ["--partitions", str(partitions), "--feed-hours", str(feed_hours)]
        self.cluster = self.enterContext(cluster)
        self.folder, self.metrics = Path(cluster.root, "backups"), Path(cluster.root, "backup.prom")

    def back_up(self, *words):
        return self.result(self.cluster, "backup", "--to", self.folder, "--nice", 0, *words)

    def follow(self, *words):
        follower = self.start(self.cluster, "backup", "--to", self.folder, "--follow", "--nice", 0, "--metrics-file",
                              self.metrics, *words)
        self.expect(follower.stdout, "can be restored")
        return follower

    def expect(self, stream, text):
        seen = []
        for line in stream:
            if text in line:
                return line
            seen.append(line)
        self.fail("found no %r in %r" % (text, seen))

    def intervals(self):
        listed = self.cluster.run("backup", "list", str(self.folder), "--json", check=False).stdout
        return [tuple(json.loads(line).values()) for line in listed.splitlines() if "restorable" in line]

    def restorable_after(self, ms):
        wait_until("the follower has passed a time", lambda: any(until >= ms for _, until in self.intervals()))
        return self.intervals()[-1][1]

    def export(self, *words):
        """Returns the lines by database and key. The lines of a collection are joined."""
        keys = {}
        for line in map(json.loads, self.atoll(self.cluster, "export", *words)[0].splitlines()):
            line.pop("more", None)
            key = keys.setdefault((line.get("database", 0), str(line["key"])), {})
            for name, value in line.items():
                key[name] = key.get(name, []) + value if isinstance(value, list) else value
        return keys

    def export_at(self, ms):
        return self.export("--from", self.folder, "--at", text_of(ms))

    def assert_follows(self, *words):
        """The follower reaches the present content of the cluster."""
        self.assert_same(self.export_at(self.restorable_after(now_ms() + 2000)), self.export(*words))

    def damage(self, file):
        path, marked = Path(file), next(self.folder.glob(".newest-*")).stat().st_mtime_ns
        damaged = bytearray(path.read_bytes())
        damaged[-500] ^= 1
        wait_until("the file system's clock ticks",
                   lambda: path.write_bytes(damaged) and path.stat().st_ctime_ns > marked)

    def restorable_gauge(self):
        return float(re.findall(r"^atoll_backup_restorable\S+ (.*)", self.metrics.read_text(), re.M)[0]) * 1000


class PointInTime(FollowerTest):
    def test_increments_from_the_feed_hold_only_changes_and_yield_the_cluster(self):
        self.begin()
        # The feed may report a collection whole if it has had a TTL.
        commands = every_kind(1100) + ordered_kinds(1100) + STREAM
        write(self.cluster, [words for words in commands if words[0] != "PEXPIREAT"])
        full = self.back_up()
        write(self.cluster, [("SADD", "reborn", "old"), ("PEXPIRE", "reborn", 700), ("SET", "gone", 1, "PX", 700)])
        self.back_up()
        wait_until("the keys expire", lambda: write(self.cluster, [("EXISTS", "reborn", "gone")]) == [0])
        write(self.cluster, [("SADD", "reborn", "new"), *CHANGES])
        increment = self.back_up()
        self.assertIsNone(increment["keys"])
        self.assertLess(increment["file_bytes"], full["file_bytes"] / 5)
        expected = self.export()
        self.assert_same(self.export("--from", self.folder), expected)
        self.cluster.run("backup", "verify", str(self.folder))
        write(self.cluster, [("FLUSHALL",)])
        self.back_up()
        self.assertIn("restore %s instead" % increment["file"],
                      self.atoll(self.cluster, "restore", self.folder, "--dry-run")[1])
        restored = self.result(self.cluster, "restore", increment["file"], "-y")
        self.assertEqual(restored["read_back"]["equal"], len(expected))

        self.damage(self.back_up("--full")["file"])
        replacement = self.back_up()
        self.assertTrue(replacement["full"])
        self.damage(replacement["file"])
        next(self.folder.glob(".newest-*")).touch()  # A faulty disk does not make the damaged file look newer.
        self.assertTrue(any(self.back_up()["full"] for _ in range(10)))

    def test_a_flush_under_load_is_undone_without_later_writes_or_doubled_counters(self):
        self.begin(regions="eu,us")
        write(self.cluster, [("SELECT", 1), ("INCRBY", "count", 1_000_000)])
        self.follow("--region", "eu", "--every", "1s")
        rounds, stop = [], threading.Event()

        def load():
            with Client(self.cluster.port("eu-1"), timeout=120) as client:
                while not stop.wait(0.01):
                    n, sent = len(rounds), now_ms()
                    replies = pipeline(client, [("SELECT", 0), ("SET", n, n), ("SELECT", 1), ("MULTI",),
                                                ("INCR", "count"), ("RPUSH", "log", n), ("EXEC",)])
                    rounds.append((sent, now_ms(), replies[-1][0]))

        writer = threading.Thread(target=load)
        writer.start()
        self.addCleanup(writer.join)
        self.addCleanup(stop.set)
        wait_until("the load runs", lambda: rounds)
        self.restorable_after(now_ms() + 2500)
        flushed = now_ms()
        write(self.cluster, [("FLUSHALL",)])
        self.restorable_after(flushed)
        # On a busy machine, the follower may have had a gap at the flush.
        first, last = [interval for interval in self.intervals() if interval[0] <= flushed][-1]
        last = min(last, flushed)
        for at in (*range(first, last, (last - first) // 5 + 1), last):
            keys = self.export_at(at)
            log = [int(item["value"]) for item in keys.get((1, "log"), {}).get("items", [])]
            self.assertEqual(log, list(range(int(keys[1, "count"]["value"]) - 1_000_000)))
            for n, (sent, acknowledged, _) in enumerate(list(rounds)):
                if sent > at or acknowledged < at - 2000:
                    self.assertEqual(((0, str(n)) in keys, n < len(log)), (sent <= at,) * 2, (n, sent, at))
        probes = [("EXISTS", *range(len(log))), ("SELECT", 1), ("LPOS", "log", 0)]
        wait_until("the flush reaches us", lambda: write(self.cluster, probes, "us-1") == [0, "OK", None])
        for region in ("us", "eu"):
            self.atoll(self.cluster, "restore", self.folder, "--at", text_of(last), "--region", region, "-y")
        stop.set()
        writer.join()
        self.cluster.atoll("digest", "--wait", "60")
        after_flush = next(n for n, (_, _, count) in enumerate(rounds) if count < 1_000_000)
        restored = self.export()
        self.assertLessEqual(set(keys), set(restored))
        self.assertEqual(int(restored[1, "count"]["value"]), 1_000_000 + len(log) + len(rounds) - after_flush)


class Faults(FollowerTest):
    def test_the_feed_is_off(self):
        self.begin(feed_hours=0)
        write(self.cluster, [("SET", "a", 1)])
        self.assertIn("feed_hours", self.refusal(self.cluster, "backup", "--to", self.folder, "--follow"))
        self.assertEqual(list(self.folder.glob("[!.]*")), [])

    def test_a_killed_follower_leaves_a_named_gap(self):
        self.begin()
        write(self.cluster, every_kind(1100) + ordered_kinds(1100) + STREAM)
        follower = self.follow()
        self.assertIn("another `atoll backup`", self.refusal(self.cluster, "backup", "--to", self.folder, "--follow"))
        write(self.cluster, CHANGES)
        self.assert_follows()
        follower.kill()
        follower.wait()
        away_ms = self.intervals()[-1][1] + 1
        write(self.cluster, [("SET", "while away", 1)])
        self.follow()
        self.assert_follows()
        said = self.refusal(self.cluster, "restore", self.folder, "--at", text_of(away_ms))
        earlier, later = (self.export("--from", self.folder, "--at", at) for at in re.findall(r"--at (\S+Z)", said))
        self.assertEqual(set(later) - set(earlier) - {(0, "long" * 200)}, {(0, "while away")})
        self.assertNotIn("torn", self.cluster.run("backup", "verify", str(self.folder)).stderr)

    def test_a_follower_that_cannot_write_says_so_and_recovers(self):
        self.begin()
        write(self.cluster, [("SET", "a", 1)])
        follower = self.follow()
        limits = resource.prlimit(follower.pid, resource.RLIMIT_FSIZE)
        resource.prlimit(follower.pid, resource.RLIMIT_FSIZE, (5000, limits[1]))
        write(self.cluster, [("SET", "large", os.urandom(100_000))])
        self.assertIn(".part: File too large", self.expect(follower.stderr, "changes are not being saved"))
        self.assertIn("no backup was written", self.expect(follower.stderr, "changes are not being saved"))
        self.assertRegex(self.metrics.read_text(), r"last_attempt_failed\S+ 1")
        last = self.intervals()[-1][1]
        self.assertAlmostEqual(self.restorable_gauge(), last, delta=1)
        self.assertEqual(set(self.export_at(last)), {(0, "a")})
        resource.prlimit(follower.pid, resource.RLIMIT_FSIZE, limits)
        self.assert_follows()
        self.assertNotIn("torn", self.cluster.run("backup", "verify", str(self.folder)).stderr)

    def test_a_node_and_then_the_whole_region_restart(self):
        self.begin(nodes=3)
        write(self.cluster, every_kind(10))
        follower = self.follow()
        self.cluster.kill("eu-2")
        with Client(self.cluster.port("eu-1"), timeout=120) as client:
            for n in range(20):
                insist(client, "SET", n, n)
        self.assert_follows()
        self.cluster.kill("eu")
        self.expect(follower.stderr, "not keeping up")
        self.cluster.start("eu")
        write(self.cluster, [("SET", "after", 1)])
        self.assert_follows()
        self.assertEqual({path.name[:6] for path in self.folder.glob("changes/*")}, {"000001"})

    def test_the_follower_leaves_a_dead_region(self):
        self.begin(regions="eu,us")
        write(self.cluster, every_kind(100))
        self.cluster.atoll("digest", "--wait", "60")
        follower = self.start(self.cluster, "backup", "--to", self.folder, "--follow", "--retry-limit", 3)
        dead, other = ("eu", "us") if "region eu" in self.expect(follower.stdout, "following") else ("us", "eu")
        self.cluster.kill(dead)
        write(self.cluster, [("SADD", "set", "after")], other + "-1")
        self.expect(follower.stdout, "following region " + other)
        self.assert_follows("--region", other)

    def test_the_feed_has_a_gap_for_a_follower_and_for_an_increment(self):
        self.begin(regions="eu,us")
        write(self.cluster, every_kind(1100) + ordered_kinds(1100) + STREAM)
        self.back_up("--region", "eu")
        write(self.cluster, [("SADD", "set", "patched")])
        follower = self.follow("--region", "eu")
        follower.send_signal(signal.SIGSTOP)
        write(self.cluster, CHANGES)
        self.cluster.atoll("digest", "--wait", "60")
        self.cluster.kill("eu")
        self.cluster.wipe("eu-1")
        self.cluster.start("eu")
        self.cluster.atoll("digest", "--wait", "100")
        follower.send_signal(signal.SIGCONT)
        self.assert_follows()
        follower.kill()
        follower.wait()
        printed, said = self.atoll(self.cluster, "backup", "--to", self.folder, "--region", "eu")
        self.assertRegex(said + printed.decode(), "has a gap .*reading all keys\n(.*\n)*incremental backup of")
        self.assert_same(self.export("--from", self.folder), self.export())

    def test_the_floors_of_a_rebuilt_cluster_cover_the_old_cursors(self):
        self.begin()
        write(self.cluster, [("SET", "{a}lost", 1)])
        self.back_up()
        self.cluster.kill("eu")
        self.cluster.wipe("eu-1")
        for _ in range(6):
            self.cluster.start("eu")
            write(self.cluster, [("INCR", "a")])
            self.cluster.kill("eu")
        self.cluster.start("eu")
        wait_until("the starts are folded", lambda: write(self.cluster, [("INCR", "a")])
                   and '"all"' in self.cluster.atoll("inspect", "a", "--json"))
        self.back_up()
        self.assert_same(self.export("--from", self.folder), self.export())

    def test_a_key_expires_while_its_removal_waits_for_another_region(self):
        self.begin(regions="eu,us")
        write(self.cluster, [("SET", "{a}stays", 1)])
        self.cluster.kill("us")
        self.follow("--region", "eu")
        write(self.cluster, [("SET", "{a}expires", 1, "PX", 3000)])
        wait_until("the key expires", lambda: write(self.cluster, [("EXISTS", "{a}expires")]) == [0])
        self.assert_follows("--region", "eu")

    def test_keep_removes_page_files_and_backups(self):
        self.begin()
        write(self.cluster, [("SET", "a", 1)])
        self.follow("--every", "1s", "--keep", "5s", "--full")
        wait_until("the first files are removed", lambda: not list(self.folder.rglob("00000[12]-*")))
        self.assert_follows()

    def test_an_idle_follower_writes_little(self):
        self.begin(partitions=256)
        write(self.cluster, [("SET", n, n) for n in range(1000)])
        began = now_ms()
        self.follow()
        self.assert_follows()
        size = sum(path.stat().st_size for path in self.folder.glob("changes/*"))
        self.assertLess(size, 2000 + (now_ms() - began))


if __name__ == "__main__":
    main()

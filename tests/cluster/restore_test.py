#!/usr/bin/env python3
"""What a restore reports and reads back, and backups of large keys that keep changing."""

import contextlib
import itertools
import json
import shutil
import signal
import threading
import time
from pathlib import Path

from backups import BackupTest, content, every_kind, ordered_kinds, write
from cluster import Cluster, main, wait_until
from resp_client import Client

GOLDEN = Path(__file__).resolve().parents[1] / "tools/golden"


class Restores(BackupTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu", nodes=1))
        cls.folder = Path(cls.cluster.root) / "backups"

    def setUp(self):
        shutil.rmtree(self.folder, ignore_errors=True)
        write(self.cluster, [("FLUSHALL",)])

    def back_up(self, commands):
        write(self.cluster, commands)
        self.atoll(self.cluster, "backup", "--to", self.folder)

    def restore(self, *options, status=0):
        printed, said = self.atoll(self.cluster, "restore", self.folder, "--yes", "--json", *options, status=status)
        return json.loads(printed), said

    @contextlib.contextmanager
    def repeating(self, *commands):
        """Runs the commands again and again, also across restarts of the node."""
        ending, done = threading.Event(), []

        def run():
            while not ending.wait(0.01):
                with contextlib.suppress(OSError, EOFError), Client(self.cluster.port("eu-1")) as client:
                    for command in itertools.takewhile(lambda _: not ending.wait(0.002), itertools.cycle(commands)):
                        done.append(client.call(*command))

        thread = threading.Thread(target=run)
        thread.start()
        try:
            wait_until("the client has begun", lambda: done)
            yield
        finally:
            ending.set()
            thread.join()

    def test_a_list_that_was_refilled_since_the_backup_is_kept_and_reported_as_different(self):
        def refill(*items):
            return [("MULTI",), ("DEL", "list"), ("RPUSH", "list", *items), ("EXEC",)]

        self.back_up(refill("a", "b"))
        write(self.cluster, refill("c"))
        self.assertEqual(self.restore()[0]["read_back"]["different"], 1)
        self.assertEqual(write(self.cluster, [("LRANGE", "list", 0, -1)]), [[b"c"]])
        self.restore("--replace")
        self.assertEqual(write(self.cluster, [("LRANGE", "list", 0, -1)]), [[b"a", b"b"]])

    def test_pushed_items_are_restored_unless_their_list_was_refilled(self):
        def refill(key):
            return [("MULTI",), ("DEL", key), ("RPUSH", key, "whole"), ("EXEC",)]

        keys = ("pushed", "mixed", "trimmed")
        # The first and the last piece of each list have only pushed items.
        self.back_up(refill("mixed") + refill("trimmed")
                     + [(push, key, *range(1100)) for key in keys for push in ("LPUSH", "RPUSH")])
        write(self.cluster, refill("pushed") + refill("mixed") + [("LTRIM", "trimmed", 1100, 1100)])
        self.assertEqual(self.restore()[0]["read_back"]["different"], 2)
        self.assertEqual(write(self.cluster, [("LLEN", key) for key in keys]), [1, 1, 2201])
        self.restore("--replace")
        self.assertEqual(write(self.cluster, [("LLEN", key) for key in keys]), [2200, 2201, 2201])

    def test_a_backup_of_every_type_from_version_0_4_is_restored_whole(self):
        write(self.cluster, [*every_kind(3), *ordered_kinds(1001)])
        expected = content(self.cluster)
        write(self.cluster, [("FLUSHALL",)])
        result = self.result(self.cluster, "restore", GOLDEN / "every_type.jsonl.zst")
        self.assertEqual((result["written"], result["read_back"]["equal"]), (len(expected), len(expected)))
        self.assert_same(content(self.cluster), expected)

    def test_collections_with_further_items_are_kept_and_named(self):
        def adding(*items):
            return [("SADD", "set", *items), ("RPUSH", "list", *items),
                    ("ZADD", "zset", *(word for item in items for word in (1, item))),
                    ("HSET", "hash", *(word for item in items for word in (item, 1)))]

        self.back_up([*adding("good"), ("SADD", "large", *range(2000)), ("SADD", "large and equal", *range(2500))])
        exported = self.atoll(self.cluster, "export")[0]
        write(self.cluster, [*adding("bad"), ("SADD", "large", "bad")])
        result, said = self.restore()
        self.assertEqual((result["equal"], result["kept"], result["read_back"]["different"]), (1, 5, 5))
        for key in "set", "list", "zset", "hash", "large":
            self.assertIn('the key "%s" differs from the backup' % key, said)
        result = self.result(self.cluster, "import", "-", feed=exported)
        self.assertEqual((result["equal"], result["kept"]), (1, 5))

    def test_a_saved_number_that_cannot_be_added_fails_the_restore(self):
        self.back_up([("INCRBYFLOAT", "fraction", 1.5), ("HINCRBY", "hash", "largest", 2 ** 63 - 1),
                      ("SET", "text", "a")])
        write(self.cluster, [("FLUSHALL",), ("INCR", "fraction"), ("HINCRBY", "hash", "largest", 1), ("INCR", "text")])
        result, said = self.restore(status=1)
        self.assertEqual((result["refused"], result["kept"]), (2, 1))
        self.assertIn('"fraction" was refused: the saved number cannot be added', said)
        self.assertIn('"hash" was refused: the saved number of "largest" cannot be added', said)
        self.assertEqual(self.restore("--replace")[0]["read_back"]["equal"], 3)

    def test_keys_that_are_lost_during_the_restore_are_named_and_fail_it(self):
        self.back_up([("SET", n, n) for n in range(200)])
        write(self.cluster, [("FLUSHALL",)])
        with Cluster(regions="eu", nodes=1) as target:
            write(target, [])
            restore = self.start(target, "restore", self.folder, "--rate", 100)
            wait_until("a key is restored", lambda: write(target, [("DBSIZE",)]) > [0])
            with paused(restore):
                target.kill("eu-1")
                target.wipe("eu-1")
                target.start("eu-1")
            said = restore.stderr.read()
            self.assertEqual(restore.wait(), 1, said)
            lost = {b"%d" % n for n in range(200)} - {key for _, key in content(target)}
            self.assertTrue(lost)
            for key in lost:
                self.assertIn('the key "%s" is not as it was restored, although no client' % key.decode(), said)

    def test_the_read_back_tells_a_wrong_counter_from_one_that_has_grown(self):
        def adding(amount):
            return [("INCRBY", "n", amount), ("HINCRBY", "h", "f", amount), ("ZINCRBY", "z", amount / 4, "m")]

        self.back_up([*adding(100), ("SET", "own", 1), ("INCR", "own")])
        write(self.cluster, [("FLUSHALL",), *adding(2), ("SET", "own", 7)])
        for _ in range(2):
            with self.repeating(*adding(1), ("INCR", "own")):
                found = self.restore()[0]["read_back"]
            self.assertEqual((found["different"], found["changed"], found["missing"]), (4, 0, 0))
        # A node cannot write this number, so the counter stays wrong.
        self.back_up([("FLUSHALL",), ("HINCRBY", "h", "f", 2 ** 63 - 1)])
        write(self.cluster, [("FLUSHALL",), ("HINCRBY", "h", "f", 2)])
        self.assertEqual(self.restore(status=1)[0]["read_back"]["missing"], 1)

    def test_clients_and_expiring_keys_raise_no_alarm(self):
        soon_ms = int(1000 * time.time()) + 2000
        self.back_up([*(("SET", "soon:%d" % n, n, "PXAT", soon_ms + 30 * n) for n in range(100)),
                      ("RPUSH", "jobs", *range(50)), ("SET", "deleted", 1), ("SET", "changed", 1), ("SADD", "set", 1)])
        for options in [], ["--replace", "--delete"]:
            write(self.cluster, [("FLUSHALL",), ("SADD", "set", 2), ("PEXPIRE", "set", 1000), ("SET", "extra", 1)])
            with self.repeating(("LPOP", "jobs"), ("DEL", "deleted"), ("INCR", "changed"), ("SET", "extra", 2)):
                self.assertEqual(self.restore("--rate", 150, *options)[0]["read_back"]["missing"], 0)

    def test_a_list_that_is_rotated_is_saved_in_one_state_also_across_a_restart(self):
        size = 4000
        write(self.cluster, [("RPUSH", "ring", *range(size))])
        for restarts in False, True:
            with self.repeating(("LMOVE", "ring", "ring", "LEFT", "RIGHT")):
                backup = self.start(self.cluster, "backup", "--to", self.folder, "--full", "--rate", 1500)
                if restarts:
                    self.wait_for_progress(backup, "backing up")
                    with paused(backup):
                        self.cluster.kill("eu-1")
                        self.cluster.start("eu-1")
                self.assertNotIn("warning", self.finish(backup))
            lines = map(json.loads, self.atoll(self.cluster, "export", "--from", self.folder)[0].splitlines())
            items = [int(item["value"]) for line in lines for item in line["items"]]
            self.assertTrue(items == [(items[0] + n) % size for n in range(size)], "found %d items" % len(items))

    def test_a_whole_database_is_saved_at_one_moment_also_across_a_restart(self):
        keys = 600
        write(self.cluster, [("SELECT", 1), *(("SET", n, 0) for n in range(keys))])
        for restarts in False, True:  # The second backup is incremental.
            before = write(self.cluster, [("SELECT", 1), ("GET", 0)])[1]
            backup = self.start(self.cluster, "backup", "--to", self.folder, "--rate", 200, "--page-keys", 20)
            self.wait_for_progress(backup, "backing up")
            with paused(backup):
                write(self.cluster, [("SELECT", 1), *(("SET", n, int(before) + 1) for n in range(keys))])
                if restarts:
                    self.cluster.kill("eu-1")
                    self.cluster.start("eu-1")
            self.finish(backup)
            lines = self.atoll(self.cluster, "export", "--from", self.folder)[0].splitlines()
            self.assertEqual((len(lines), len({json.loads(line)["value"] for line in lines})), (keys, 1))

    def test_one_delete_of_many_restored_keys_raises_no_alarm(self):
        self.back_up([("SET", "{tag}%d" % n, n) for n in range(200)])
        write(self.cluster, [("FLUSHALL",)])
        restore = self.start(self.cluster, "restore", self.folder, "--yes", "--rate", 100)
        wait_until("some keys are restored", lambda: write(self.cluster, [("DBSIZE",)]) > [5])
        write(self.cluster, [("DEL", *("{tag}%d" % n for n in range(200)))])
        self.finish(restore)


class Rebuilt(BackupTest):
    def test_counters_are_restored_after_the_rebuilt_cluster_has_folded_their_totals(self):
        def restart():
            cluster.kill("eu-1")
            cluster.start("eu-1")

        def add(amount):
            return write(cluster, [("INCRBY", "k", amount), ("HINCRBY", "k2", "f", amount)])

        cluster = self.enterContext(Cluster(regions="eu", nodes=1))
        folder = Path(cluster.root) / "backups"
        restart()
        restart()
        add(100)
        self.atoll(cluster, "backup", "--to", folder)
        cluster.kill("eu-1")
        cluster.wipe("eu-1")
        cluster.start("eu-1")
        for _ in range(6):
            add(1)
            restart()

        def totals(key):
            add(0)
            return cluster.atoll("inspect", key, "--json").count('"started"')

        wait_until("the totals are folded", lambda: max(totals("k"), totals("k2")) <= 3)
        self.assertIn("with --rebuilt", self.atoll(cluster, "restore", folder, "--yes", status=1)[1])
        self.assertEqual(add(0), [6, 6])
        for _ in range(2):
            self.atoll(cluster, "restore", folder, "--yes", "--rebuilt")
            self.assertEqual(add(0), [106, 106])


@contextlib.contextmanager
def paused(process):
    process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        process.send_signal(signal.SIGCONT)


if __name__ == "__main__":
    main()

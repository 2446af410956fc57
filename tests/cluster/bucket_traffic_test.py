#!/usr/bin/env python3
"""What backups and restores download from a real SeaweedFS."""

import collections
import json
import os
import struct
import subprocess
import unittest
from pathlib import Path

from backups import every_kind, ordered_kinds, write
from cluster import main
from continuous_backup_test import CHANGES, STREAM, now_ms
from encrypted_backup_test import EncryptedTest
from object_store import ObjectStore, Relay, isolate

store = ObjectStore()


def setUpModule():
    store.create()
    unittest.addModuleCleanup(store.close)
    os.environ.update(store.variables)
    store.start()


def users(count):
    return [("SET", f"user:{n}", os.urandom(500).hex()) for n in range(count)]


class Traffic(EncryptedTest):
    def begin_in_bucket(self, feed_hours):
        self.begin(feed_hours=feed_hours)
        self.folder = f"s3://backups/{self._testMethodName}"
        write(self.cluster, users(3000) + every_kind(20) + ordered_kinds(20) + STREAM)

    def counted(self, *words, **variables):
        """Returns the command's JSON result, its warnings, and the bytes that it has downloaded."""
        def count(method, path, pass_on):
            if method == "GET" and "?" not in path:
                downloaded[path] += len(pass_on()[2])

        downloaded = collections.Counter()
        with Relay(store, count) as relay:
            printed, warned = self.atoll(self.cluster, *words, "--json",
                                         env={**os.environ, "AWS_ENDPOINT_URL": relay.url, **variables})
        return json.loads(printed), warned, downloaded.total()

    def stored_bytes(self):
        return json.loads(store.rclone("size", "--json", self.folder))["bytes"]

    def check_increments(self, to=(), secret=()):
        full, downloads = self.back_up(*to), []
        changes = [CHANGES, [("DEL", *(f"user:{n}" for n in range(30)))], *([("SET", "user:99", n)] for n in range(10))]
        for commands in changes:
            write(self.cluster, commands)
            increment, _, downloaded = self.counted("backup", "--to", self.folder, "--keep", "14d", *to)
            self.assertFalse(increment["full"])
            self.assertLess(downloaded, full["file_bytes"] / 10)
            downloads.append(downloaded)
        self.assertLess(downloads[-1] - downloads[3], 1000 * (len(downloads) - 4), "old increments are read")
        self.assert_same(self.export("--from", self.folder, *secret), self.export())
        self.verify(*secret)
        return full, increment

    def test_increments_without_the_feed_download_little(self):
        self.begin_in_bucket(feed_hours=0)
        backups = self.check_increments()
        copy = Path(self.cluster.root, "copy")
        store.rclone("copy", self.folder, copy)
        for backup in backups:
            lines = subprocess.check_output(["zstd", "-dc", copy / Path(backup["file"]).name]).splitlines()
            self.assertTrue([json.loads(line) for line in lines][-1]["end"])
        self.folder = copy
        write(self.cluster, [("DEL", "user:99")])
        self.assertEqual(self.back_up()["deleted"], 1)
        self.assert_same(self.export("--from", copy), self.export())

    def test_encrypted_increments_download_little(self):
        self.begin_in_bucket(feed_hours=0)
        self.check_increments(*self.keygen("ada"))

    def test_increments_from_the_feed_download_little(self):
        self.begin_in_bucket(feed_hours=1)
        self.check_increments()

    def test_a_chain_without_an_index_is_followed_by_a_full_backup(self):
        self.begin_in_bucket(feed_hours=0)
        local = Path(self.cluster.root, "local")
        self.atoll(self.cluster, "backup", "--to", local)
        store.rclone("copy", local, self.folder)
        self.assertEqual([self.back_up()["full"] for _ in range(2)], [True, False])

    def test_a_restore_downloads_its_chain_and_its_changes_once(self):
        self.begin_in_bucket(feed_hours=1)
        follower = self.follow()
        write(self.cluster, users(3000))
        self.restorable_after(now_ms() + 2000)
        follower.kill()
        follower.wait()
        expected = self.export()
        for variables in ({}, {"TMPDIR": "/nonexistent"}):
            write(self.cluster, [("FLUSHALL",)])
            words = ("--at", "latest") if not variables else ()
            restored, warned, downloaded = self.counted("restore", self.folder, *words, **variables)
            self.assertEqual(restored["read_back"]["equal"], len(expected))
            if variables:
                self.assertIn("downloaded several times", warned)
            else:
                self.assertLess(downloaded, 1.05 * self.stored_bytes())

    def test_the_cluster_does_not_take_a_doubtful_retention_without_yes(self):
        self.begin_in_bucket(feed_hours=0)
        local, shift = Path(self.cluster.root, "local"), Path(self.cluster.root, "shift")
        shift.write_bytes(struct.pack("q", -90 * 86400))
        variables = {"LD_PRELOAD": os.path.abspath(os.environ["SHIFTED_CLOCK"]), "ATOLL_CLOCK_SHIFT": str(shift)}
        self.atoll(self.cluster, "backup", "--to", local, env={**os.environ, **variables})
        store.rclone("copy", local, self.folder)
        said = subprocess.run([self.cluster.program, "backup", "start", self.folder, "--keep", "6m", "-t",
                               self.cluster.topology], input="", capture_output=True, text=True)
        self.assertRegex(said.stderr, "(?s)6 minutes.*nothing was changed.*--yes")
        self.assertEqual((said.returncode, self.cluster.status("eu-1")["feed"]["hours"]), (1, 0))


if __name__ == "__main__":
    isolate()
    main()

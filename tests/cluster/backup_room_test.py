#!/usr/bin/env python3
"""The temporary files of a backup leave half of the free space, and the status shows a backup that is no snapshot."""

import binascii
import json
import os
import re
import shutil
from unittest import mock

from backups import small_disk, write
from cluster import main, wait_until
from memory_store import StoreTest
from object_store import isolate

MB = 1_000_000
# A backup reads these groups before and after most other keys.
EARLY_TAG, *_, LATE_TAG = sorted("abcdefghijklmnop", key=lambda tag: binascii.crc_hqx(tag.encode(), 0) % 16384)


class Room(StoreTest):
    def write_noise(self, prefix, megabytes):
        write(self.cluster, [("SET", f"{prefix}{n}", os.urandom(20_000)) for n in range(50 * megabytes)])

    def back_up_within(self, room, *words):
        """Returns the output. The backup must always leave about half of the room."""
        with small_disk(room) as disk:
            process = self.spawn("backup", "--to", self.folder, "--nice", 0, *words, TMPDIR=disk)
            least = room
            while process.poll() is None:
                least = min(least, shutil.disk_usage(disk).free)
        said = process.stdout.read()
        self.assertEqual(process.returncode, 0, said)
        self.assertGreater(least, 0.49 * room, said)
        return said

    def assert_saved(self):
        saved, present = (re.findall(r'^{"key".*', self.spawn("export", *words).communicate(timeout=200)[0], re.M)
                          for words in (["--from", self.folder], []))
        self.assertTrue(saved and saved == present, "the backup differs from the cluster")

    def test_only_an_operator_may_use_most_of_the_room_for_a_partition(self):
        with small_disk(16 * MB) as disk:
            with mock.patch.dict(os.environ, TMPDIR=str(disk)):
                self.begin(feed_hours=0)
            self.write_noise("{one}", 14)
            self.assertIn("cannot take a snapshot", self.back_up(TMPDIR=disk))
            self.assert_saved()
            process = self.spawn("backup", "start", self.folder + "-own")
            self.assertRegex(process.communicate(timeout=200)[0], "a temporary file in /.*half of the free space")
            self.assertEqual(process.returncode, 1)

    def test_a_partition_is_compressed(self):
        self.begin(feed_hours=0)
        write(self.cluster, [("SET", f"{{one}}{n}", f"{n:5}" * 2000) for n in range(2000)])
        self.assertNotIn("warning", self.back_up_within(22 * MB))
        self.assert_saved()

    def test_a_partition_and_the_copy_of_the_keys_share_half_of_the_room(self):
        self.begin(partitions=16, feed_hours=0)
        self.write_noise("spread:", 8)
        self.write_noise("{%s}" % LATE_TAG, 9)
        self.assertRegex(self.back_up_within(42 * MB), "cannot take a snapshot: .*half of the free space")
        self.assert_saved()
        self.assertNotIn("warning", self.back_up_within(60 * MB, "--full"))

    def test_changes_without_room_for_sorting_make_the_backup_read_all_keys(self):
        self.begin(partitions=32)
        self.write_noise("key:", 36)
        self.back_up()
        self.write_noise("key:", 36)
        self.assertRegex(self.back_up_within(44 * MB), "half of the free space.*; reading all keys")
        self.assert_saved()

    def test_an_increment_is_taken_if_a_large_key_does_not_fit_beside_the_copy_of_the_keys(self):
        self.begin(partitions=16, feed_hours=0)
        self.write_noise("spread:", 12)
        write(self.cluster, [("HSET", EARLY_TAG, n, os.urandom(5000)) for n in range(2000)])
        self.back_up()
        self.assertRegex(self.back_up_within(52 * MB), "(?s)half of the free space.*incremental backup")
        self.assert_saved()

    def folders(self):
        return json.loads(self.run_atoll("status", "--json"))["backups"]

    def assert_status_is_torn(self):
        (folder,) = self.folders()
        self.assertEqual((folder["state"], folder["torn"]), ("ok", True))
        self.assertIn("/nonexistent", folder["torn_because"])
        self.assertRegex(self.run_atoll("status"),
                         f"the latest backup to {self.folder} is no snapshot.*\n  The cause was: .*/nonexistent")

    def test_the_status_names_a_scheduled_backup_that_is_no_snapshot(self):
        self.begin(feed_hours=0)
        self.back_up("--overdue-after", "1h", TMPDIR="/nonexistent")
        self.assert_status_is_torn()
        self.back_up("--overdue-after", "1h")
        self.assertEqual([(one["torn"], one["torn_because"]) for one in self.folders()], [(False, "")])
        self.assertNotIn("snapshot", self.run_atoll("status"))

    def test_the_status_names_a_backup_of_the_cluster_that_is_no_snapshot(self):
        with mock.patch.dict(os.environ, TMPDIR="/nonexistent"):
            self.begin()
        self.assertIn("the first backup is no snapshot", self.run_atoll("backup", "start", self.folder))
        self.assert_status_is_torn()
        self.run_atoll("backup", "start", self.folder, "--every", "1s")
        wait_until("an increment from the feed is a snapshot", lambda: not self.folders()[0]["torn"])


if __name__ == "__main__":
    isolate(programs=(), may_mount=True)
    main()

#!/usr/bin/env python3
"""Every backup is a snapshot of one moment in its region, with or without the change feed."""

import binascii
import json
import os
import random
import re
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from unittest import mock

from moved_data_test import JOBS, fill_queues, move, running, transfer

from backups import write
from cluster import Cluster, long_only, main, wait_until
from continuous_backup_test import FollowerTest, now_ms
from half_broken_test import DelayingProxy
from resp_client import Client
from upgrade_test import RELEASE_0_7, build_release

BALLAST = [("SET", f"ballast:{n}", n) for n in range(1500)]


def count_up(client):
    """Each write begins after the previous one was acknowledged, so the values never rise with the key."""
    value = client.call("INCR", "step:0")
    for n in range(1, 8):
        client.call("SET", f"step:{n}", value)


class SnapshotTest(FollowerTest):
    def begin_bank(self, feed_hours):
        self.begin(nodes=3, partitions=16, feed_hours=feed_hours)
        write(self.cluster, BALLAST)
        fill_queues(self.enterContext(Client(self.cluster.port("eu-1"))))

    def assert_whole(self, keys):
        jobs = [job["value"] for (_, name), key in keys.items() if name.startswith("queue") for job in key["items"]]
        balances = [int(key["value"]) for (_, name), key in keys.items() if name.startswith("account")]
        self.assertEqual(sorted(jobs), sorted(f"job-{job}" for job in range(JOBS)))
        self.assertTrue(any(balances))
        self.assertEqual(sum(balances), 0)
        self.assertEqual(sum(name.startswith("ballast") for _, name in keys), len(BALLAST))


class Snapshots(SnapshotTest):
    def check_every_backup(self, feed_hours):
        self.begin_bank(feed_hours)
        with running(self.cluster, move, transfer) as await_steps:
            backups = []
            for words in (["--full"], [], [], ["--full", "--rate", 2000], []):
                await_steps(30)
                backups.append(self.back_up(*words))
        self.assertEqual([backup["full"] for backup in backups], [True, False, False, True, False])
        for backup in backups:
            self.assertNotIn("torn", backup)
            self.assert_whole(self.export("--from", backup["file"]))
        self.cluster.run("backup", "verify", str(self.folder))

    def test_every_backup_without_the_feed_has_the_right_total(self):
        self.check_every_backup(feed_hours=0)
        self.assertIn("the change feed is off", self.refusal(self.cluster, "changes"))

    def test_every_backup_with_the_feed_has_the_right_total(self):
        self.check_every_backup(feed_hours=1)

    def test_fifty_random_times_have_the_right_total(self):
        self.begin_bank(feed_hours=1)
        with running(self.cluster, move, transfer) as await_steps:
            await_steps(30)
            self.follow("--every", "3s")
            wait_until("ten seconds can be restored", lambda: sum(b - a for a, b in self.intervals()) > 10_000)
            self.restorable_after(now_ms())
        intervals = self.intervals()
        for first, last in random.choices(intervals, [1 + b - a for a, b in intervals], k=50):
            self.assert_whole(self.export_at(random.randint(first, last)))

    def counting(self):
        with Client(self.cluster.port("eu-1")) as client:
            count_up(client)
        return running(self.cluster, count_up, *[lambda client: client.call("PING")] * 2)

    def assert_in_order(self, backup):
        self.assertNotIn("torn", backup)
        keys = self.export("--from", backup["file"])
        values = [int(keys[0, f"step:{n}"]["value"]) for n in range(8)]
        self.assertEqual(values, sorted(values, reverse=True))
        self.assertLessEqual(values[0] - values[-1], 1)

    def test_no_backup_has_a_write_without_the_writes_before_it(self):
        self.begin(nodes=3, partitions=16, feed_hours=0)
        with self.counting():
            for _ in range(8):
                self.assert_in_order(self.back_up("--full"))

    def test_with_different_clocks_no_backup_has_a_write_without_the_writes_before_it(self):
        # The placement is random, so a node may be the first choice for only a few of 16 partitions.
        self.begin(nodes=3, partitions=64, feed_hours=1)
        for node, ahead_ms in (("eu-2", 100), ("eu-3", 200)):
            shift = Path(self.cluster.root, node + ".shift")
            shift.write_bytes(struct.pack("qq", 0, ahead_ms * 1_000_000))
            self.cluster.kill(node)
            with mock.patch.dict(self.cluster.environment, LD_PRELOAD=os.path.abspath(os.environ["SHIFTED_CLOCK"]),
                                 ATOLL_CLOCK_SHIFT=str(shift), ASAN_OPTIONS="verify_asan_link_order=0"):
                self.cluster.start(node)
        wait_until("each node coordinates partitions",
                   lambda: all(self.cluster.status(node)["epochs_held"] >= 4 for node in self.cluster.names()))
        with self.counting():
            for words in (["--full"], [], [], []) * 2:
                self.assert_in_order(self.back_up(*words))

    def test_two_backups_at_once_are_snapshots(self):
        self.begin(nodes=3, partitions=16, feed_hours=0)
        folders = [Path(self.cluster.root, name) for name in ("first", "second")]

        def back_up_to(folder):
            return [self.result(self.cluster, "backup", "--to", folder, "--nice", 0, "--full") for _ in range(4)]

        with self.counting(), ThreadPoolExecutor() as pool:
            backups = [backup for series in pool.map(back_up_to, folders) for backup in series]
        for backup in backups:
            self.assert_in_order(backup)

    @long_only
    def test_a_distant_backup_of_many_partitions_is_a_snapshot(self):
        self.begin(partitions=1024)
        self.back_up()
        text = Path(self.cluster.topology).read_text()
        proxy = DelayingProxy(int(re.search(r"client = (\d+)", text)[1]), "127.0.0.2", "127.0.0.1")
        self.enterContext(closing(proxy)).delay_s = 0.04
        far = Path(self.cluster.root, "far.toml")
        far.write_text(text.replace("127.0.0.1", "127.0.0.2"))
        with self.counting(), mock.patch.object(self.cluster, "topology", str(far)):
            backup = self.back_up()
        self.assert_in_order({**backup, "file": self.folder})

    def test_a_failover_during_a_backup_without_the_feed_leaves_a_snapshot(self):
        self.begin_bank(feed_hours=0)
        with running(self.cluster, move, transfer) as await_steps:
            await_steps(30)
            backup = self.start(self.cluster, "backup", "--to", self.folder, "--nice", 0, "--rate", 300)
            self.wait_for_progress(backup, "backing up")
            await_steps(30)
            self.cluster.kill("eu-3")
            self.assertNotIn("snapshot", self.finish(backup))
        self.assert_whole(self.export("--from", self.folder))
        self.assertNotIn("too_late_ms", self.cluster.status("eu-1")["feed"])

    def test_without_temporary_files_the_backup_is_taken_and_says_that_it_is_no_snapshot(self):
        self.begin(feed_hours=0)
        write(self.cluster, BALLAST)
        saved, warned = self.atoll(self.cluster, "backup", "--to", "-", env={**os.environ, "TMPDIR": "/nonexistent"})
        self.assertRegex(warned, "cannot take a snapshot: .*TMPDIR")
        file = Path(self.cluster.root, "torn.zst")
        file.write_bytes(saved)
        self.assertIn("is no snapshot", self.atoll(self.cluster, "restore", file, "--dry-run")[1])
        self.assertEqual(len(self.export("--from", file)), len(BALLAST))

    def small_disk(self, size):
        folder = Path(self.cluster.root, f"disk of {size}")
        folder.mkdir()
        if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", folder]).returncode != 0:
            self.skipTest("cannot mount a small tmpfs")
        self.addCleanup(subprocess.run, ["umount", "--lazy", folder], check=True)
        return folder

    def write_noise(self):
        """Returns the size of a full backup."""
        self.begin(feed_hours=0)
        write(self.cluster, [("SET", f"noise:{n}", os.urandom(5000)) for n in range(1500)])
        return self.back_up()["file_bytes"]

    def pipe_with_little_room(self, room):
        """Returns the warnings, and the number of saved keys."""
        variables = {**os.environ, "TMPDIR": str(self.small_disk(room))}
        saved, warned = self.atoll(self.cluster, "backup", "--to", "-", env=variables)
        file = Path(self.cluster.root, "piped.zst")
        file.write_bytes(saved)
        return warned, len(self.export("--from", file))

    def test_the_copy_of_the_keys_takes_at_most_half_of_the_free_space(self):
        size = self.write_noise()
        warned, keys = self.pipe_with_little_room(size * 3 // 2)
        self.assertRegex(warned, "cannot take a snapshot: .*half of the free space")
        self.assertEqual(keys, 1500)
        self.assertNotIn("snapshot", self.pipe_with_little_room(size * 5 // 2)[0])

    def test_a_backup_is_taken_if_a_partition_does_not_fit_beside_the_copy_of_the_keys(self):
        size = self.write_noise()
        # The group lies behind most of the noise.
        tag = max("abcdefgh", key=lambda tag: binascii.crc_hqx(tag.encode(), 0) % 16384)
        write(self.cluster, [("SET", f"{{{tag}}}{n}", os.urandom(4500)) for n in range(2000)])
        warned, keys = self.pipe_with_little_room(20_000_000 + size // 2)
        self.assertRegex(warned, "cannot take a snapshot: .*half of the free space")
        self.assertEqual(keys, 3500)

    def test_a_backup_is_taken_in_a_folder_without_room_for_two_copies_of_the_keys(self):
        size = self.write_noise()
        secret = Path(self.cluster.root, "secret")
        public = self.cluster.run("backup", "keygen", str(secret)).stdout.strip()
        # The index makes an encrypted backup a little larger than the temporary copy.
        for room, reason in ((size * 3 // 2, "half of the free space"), (size * 2 + 12_000, "No space left")):
            folder = self.small_disk(room)
            warned = self.atoll(self.cluster, "backup", "--to", folder, "--encrypt-to", public)[1]
            self.assertRegex(warned, "cannot take a snapshot: .*" + reason)
            self.assertEqual(len(self.export("--from", folder, "--decrypt-with", secret)), 1500)

    @long_only
    def test_a_slow_backup_keeps_the_change_index_and_the_nodes_drop_it_afterwards(self):
        self.begin(feed_hours=0)
        write(self.cluster, BALLAST)
        backup = self.start(self.cluster, "backup", "--to", self.folder, "--rate", 20)
        self.wait_for_progress(backup, "backing up")
        write(self.cluster, [("SET", f"late:{n}", n) for n in range(20)])
        self.finish(backup)
        self.assertEqual(len(self.export("--from", self.folder)), len(BALLAST) + 20)
        write(self.cluster, BALLAST)
        feed = self.cluster.status("eu-1")["feed"]
        self.assertEqual((feed["resets"], feed["bytes"] > 0), (0, True))
        wait_until("the index is gone", lambda: self.cluster.status("eu-1")["feed"]["bytes"] == 0)


class Release(FollowerTest):
    def test_nodes_and_folders_of_the_last_release_keep_working(self):
        old = os.environ.get("ATOLL_RELEASE_0_7") or build_release(RELEASE_0_7)
        self.cluster = self.enterContext(Cluster(regions="eu", nodes=1, program=old))
        self.folder = Path(self.cluster.root, "backups")
        write(self.cluster, BALLAST)
        self.cluster.atoll("backup", "--to", str(self.folder))
        write(self.cluster, [("SET", "new", 1)])
        printed, warned = self.atoll(self.cluster, "backup", "--to", self.folder, "--json")
        self.assertIn("need the change feed", warned)
        self.assertEqual([json.loads(printed)[name] for name in ("full", "changed", "torn")], [False, 1, True])
        exported = subprocess.check_output([old, "export", "--from", self.folder])
        self.assertEqual(len(exported.splitlines()), len(BALLAST) + 1)

    def test_a_backup_of_busy_nodes_that_cannot_pause_says_so(self):
        old = os.environ.get("ATOLL_RELEASE_0_7") or build_release(RELEASE_0_7)
        cluster = Cluster(regions="eu", nodes=3, program=old)
        cluster.placement += ["--feed-hours", "1"]
        self.cluster = self.enterContext(cluster)
        with running(cluster, count_up) as await_steps:
            await_steps(10)
            printed, warned = self.atoll(cluster, "backup", "--to", Path(cluster.root, "backups"), "--json")
        self.assertRegex(warned, "may hold a write without an earlier write, because a node is too old")
        self.assertTrue(json.loads(printed)["torn"])


if __name__ == "__main__":
    main()

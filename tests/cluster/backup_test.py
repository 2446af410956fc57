#!/usr/bin/env python3
"""Backup, restore, export and import on one node. backup_faults_test.py adds regions, load and faults."""

import json
import os
import re
import resource
import shutil
import subprocess
import time
from pathlib import Path

from backups import BackupTest, content, every_kind, ordered_kinds, write
from cluster import Cluster, main, wait_until

GOLDEN = Path(__file__).resolve().parents[1] / "tools/golden"


class OneNode(BackupTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu", nodes=1))
        cls.folder = Path(cls.cluster.root) / "backups"

    def setUp(self):
        shutil.rmtree(self.folder, ignore_errors=True)
        write(self.cluster, [("FLUSHALL",)])

    def back_up(self, *options):
        return self.result(self.cluster, "backup", "--to", self.folder, *options)

    def restore(self, *options):
        return self.result(self.cluster, "restore", self.folder, "--yes", *options)

    def files(self):
        return sorted(name for name in os.listdir(self.folder) if not name.startswith("."))

    def test_a_chain_a_stream_and_an_export_each_bring_everything_back(self):
        write(self.cluster, [*every_kind(1100), *ordered_kinds(1100), ("SET", "gone", 1)])
        self.assertTrue(self.back_up("--page-keys", "20")["full"])
        write(self.cluster, [("DEL", "gone"), ("SET", "new", 1), ("INCR", "counter")])
        increment = self.back_up()
        self.assertEqual((increment["full"], increment["changed"], increment["deleted"]), (False, 2, 1))
        expected = content(self.cluster)
        stream, exported = (self.atoll(self.cluster, *words)[0] for words in (["backup", "--to", "-"], ["export"]))
        for words, feed in ((["restore", self.folder], b""), (["restore", "-"], stream), (["import", "-"], exported)):
            write(self.cluster, [("FLUSHALL",)])
            self.assertEqual(self.result(self.cluster, *words, feed=feed)["written"], len(expected))
            self.assert_same(content(self.cluster), expected)

    def test_the_golden_backup_is_restored(self):
        def lines(text):
            """Leaves out the timestamps, which the sums of counters get from a restore."""
            def strip(found):
                return {name: value for name, value in found.items() if name not in ("stamp", "more")}
            parsed = [json.loads(line, object_hook=strip) for line in text.splitlines()]
            return sorted(json.dumps(line) for line in parsed if "state" not in line)

        _, said = self.atoll(self.cluster, "restore", GOLDEN / "backups")
        self.assertIn('"state":"lost"', said)
        self.assertEqual(lines(self.atoll(self.cluster, "export")[0]), lines((GOLDEN / "backup.jsonl").read_bytes()))

    def test_what_the_cluster_has_stays_unless_it_is_to_be_replaced_or_deleted(self):
        write(self.cluster, [("MSET", "a:same", 1, "a:changed", 1, "a:gone", 1, "b:gone", 1), ("SADD", "a:set", 1),
                             ("INCRBY", "a:counter", 3)])
        self.back_up()
        saved = content(self.cluster)
        write(self.cluster, [("MSET", "a:changed", 2, "a:new", 2, "b:new", 2), ("DEL", "a:gone", "b:gone", "a:counter"),
                             ("SREM", "a:set", 1), ("SADD", "a:set", 2), ("INCRBY", "a:counter", 3)])
        changed = content(self.cluster)
        self.assertEqual(self.restore("--dry-run", "--replace", "--delete")["plan"],
                         {"missing": 2, "different": 2, "equal": 2, "expired": 0, "extra": 2})
        self.assertIn("pass --yes", self.refusal(self.cluster, "restore", self.folder))
        self.restore("--database", 3, "--delete")
        self.assert_same(content(self.cluster), changed)
        for _ in range(2):
            self.restore("--prefix", "a:")
            self.assertEqual(write(self.cluster, [("MGET", "a:changed", "a:gone", "a:counter", "a:new", "b:gone"),
                                                  ("SCARD", "a:set")]), [[b"2", b"1", b"6", b"2", None], 2])
        self.restore("--replace", "--delete")
        self.assert_same(content(self.cluster), saved)

    def test_delete_leaves_the_keys_that_a_partial_backup_never_held(self):
        write(self.cluster, [("MSET", "a:1", 1, "b:1", 1)])
        self.assertEqual(self.back_up("--prefix", "a:")["keys"], 1)
        write(self.cluster, [("SET", "a:2", 1)])
        self.restore("--delete")
        self.assertEqual(set(content(self.cluster)), {(0, b"a:1"), (0, b"b:1")})
        self.assertIn("use another folder", self.refusal(self.cluster, "backup", "--to", self.folder))

    def test_a_backup_after_the_mistake_points_to_the_one_before(self):
        write(self.cluster, [("SET", "a", 1)])
        good = self.back_up()["file"]
        write(self.cluster, [("FLUSHALL",)])
        self.back_up()
        self.back_up()
        self.assertIn(good + " has 1", self.atoll(self.cluster, "restore", self.folder)[1])

    def test_an_import_writes_all_or_nothing_and_keeps_existing_keys(self):
        write(self.cluster, [("SET", "kept", "old"), ("INCRBY", "counter", 3), ("SET", "expired", 1)])
        text = ('\ufeff{"key":"kept","value":"new"}\r\n\r\n{"key":"counter","value":1000}\r\n'
                '{"key":"user","fields":{"name":"Ada"},"database":3}\r\n'
                '{"key":"expired","value":2,"expires_ms":1000000000000}\r\n'
                '{"key":"two","value":"b","siblings":[{"value":"z"},{"value":"a"}]}\r\n'
                + json.dumps({"key": "set", "members": [0, *range(1500)]}, indent=1)).encode()
        before = content(self.cluster)
        self.assertIn(":1513: ", self.refusal(self.cluster, "import", "-", feed=text + b"\n{}"))
        self.atoll(self.cluster, "import", "-", "--dry-run", feed=text)
        self.assert_same(content(self.cluster), before)
        self.assertEqual(self.result(self.cluster, "import", "-", feed=text)["kept"], 2)
        added = {(3, b"user"): (-1, {b"name": [b"Ada"]}), (0, b"two"): (-1, [b"b", b"z", b"a"]),
                 (0, b"set"): (-1, {b"%d" % n for n in range(1500)})}
        self.assert_same(content(self.cluster), {**before, **added})
        self.atoll(self.cluster, "import", "-", "--replace", "--yes", feed=text)
        replaced = {(0, b"kept"): (-1, [b"new"]), (0, b"counter"): (-1, [b"1000"])}
        self.assert_same(content(self.cluster), {**replaced, **added})

    def test_a_failed_backup_leaves_no_file_and_shows_in_the_metrics(self):
        write(self.cluster, [("SET", "noise", os.urandom(20_000))])
        metrics = Path(self.cluster.root) / "backup.prom"

        def gauges():
            lines = [line for line in metrics.read_text().splitlines() if not line.startswith("#")]
            return {line.partition("{")[0]: float(line.split()[-1]) for line in lines}

        ended_ms = self.back_up("--metrics-file", metrics)["ended_ms"]
        good, files = gauges(), self.files()
        self.assertEqual(good["atoll_backup_last_success_timestamp_seconds"], ended_ms / 1000)
        _, said = self.atoll(self.cluster, "backup", "--to", self.folder, "--full", "--metrics-file", metrics, status=1,
                             preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (10_000, 10_000)))
        self.assertIn("File too large; no backup was written", said)
        self.assertEqual((self.files(), gauges()), (files, {**good, "atoll_backup_last_attempt_failed": 1}))
        names = {*good, "atoll_backup_restorable_timestamp_seconds"}  # Only a follower writes this metric.
        source = GOLDEN.parents[2]
        page = (source / "docs/reference/metrics.md").read_text()
        self.assertEqual(set(re.findall(r"atoll_backup_\w+", page)), names)
        self.assertLess(set(re.findall(r"atoll_backup_\w+", (source / "tools/alerts.yml").read_text())), names)
        if shutil.which("promtool"):
            subprocess.run(["promtool", "check", "metrics"], input=metrics.read_bytes(), check=True)

    def test_a_broken_pipe_or_a_full_disk_is_named(self):
        write(self.cluster, [("SET", "a", 1)])
        reader, writer = os.pipe()
        os.close(reader)
        with open(writer, "wb") as pipe, open("/dev/full", "wb") as full:
            for out, text in ((pipe, "Broken pipe"), (full, "No space left")):
                for words in (["backup", "--to", "-"], ["export"]):
                    done = subprocess.run(self.command(self.cluster, *words), stdout=out, stderr=subprocess.PIPE)
                    self.assertEqual(done.returncode, 1)
                    self.assertIn("cannot write standard output: " + text, done.stderr.decode())

    def test_a_second_backup_is_refused_and_a_killed_one_leaves_nothing(self):
        write(self.cluster, [("SET", n, n) for n in range(400)])
        slow = self.start(self.cluster, "backup", "--to", self.folder, "--rate", 1)
        self.wait_for_progress(slow, "backing up")
        self.assertIn("another `atoll backup`", self.refusal(self.cluster, "backup", "--to", self.folder))
        slow.kill()
        slow.wait()
        self.assertIn("found no backup", self.refusal(self.cluster, "restore", self.folder))
        began = time.monotonic()
        self.assertEqual([os.path.basename(self.back_up("--rate", 500)["file"])], self.files())
        self.assertGreater(time.monotonic() - began, 0.7)

    def test_the_progress_counts_the_keys_of_an_unfinished_partition(self):
        write(self.cluster, [("SELECT", 1), ("MSET", *range(6000))])
        slow = self.start(self.cluster, "backup", "--to", self.folder, "--database", 1, "--rate", 10)
        counts = (int(line.split()[-2]) for line in slow.stderr if "backing up: " in line)
        self.assertTrue(any(next(counts) for _ in range(4)))
        slow.kill()
        slow.wait()

    def test_a_damaged_chain_is_followed_by_a_full_backup_and_expires(self):
        first = Path(self.back_up()["file"])
        first.write_bytes(first.read_bytes()[:-5])
        repeating = self.start(self.cluster, "backup", "--to", self.folder, "--every", "1s", "--keep", "1s")
        self.assertIn(first.name + " is truncated (recorded by", repeating.stderr.readline())
        self.assertRegex(repeating.stderr.readline(), first.name + " is truncated.*taking a full backup")
        wait_until("the first chain is removed", lambda: not first.exists() and len(self.files()) >= 2)
        repeating.terminate()
        repeating.wait()
        self.cluster.run("backup", "verify", str(self.folder))

    def test_a_clock_that_is_far_ahead_removes_no_recent_chain(self):
        chains = [Path(self.back_up("--full")["file"]) for _ in range(2)]
        backup = self.command(self.cluster, "backup", "--to", self.folder, "--full", "--keep", "1h")
        done = subprocess.run(["faketime", "-m", "--exclude-monotonic", "-f", "+30d", *backup], capture_output=True,
                              text=True, timeout=60, env={**os.environ, "ASAN_OPTIONS": "verify_asan_link_order=0"})
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertTrue(all(chain.exists() for chain in chains))
        self.assertIn("ahead of the cluster's", done.stderr)


if __name__ == "__main__":
    main()

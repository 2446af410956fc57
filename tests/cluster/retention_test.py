#!/usr/bin/env python3
"""A --keep that would remove most of the history needs a confirmation, and one that is at work needs none."""

import os
import pty
import struct
import subprocess
from pathlib import Path

from backups import write
from cluster import main
from continuous_backup_test import FollowerTest

HOUR, DAY = 3600, 86400


class Retention(FollowerTest):
    def setUp(self):
        self.begin(feed_hours=0)
        write(self.cluster, [("SET", f"order:{n}", n) for n in range(50)])

    def back_up_earlier(self, seconds, *words):
        shift = Path(self.cluster.root, "shift")
        shift.write_bytes(struct.pack("q", -seconds))
        variables = {"LD_PRELOAD": os.path.abspath(os.environ["SHIFTED_CLOCK"]), "ATOLL_CLOCK_SHIFT": str(shift)}
        return self.atoll(self.cluster, "backup", "--to", self.folder, *words, env={**os.environ, **variables})[1]

    def fill(self):
        for days in (90, 60, 30, 7, 1):
            self.back_up_earlier(days * DAY, "--full")

    def count(self):
        return len(list(self.folder.glob("*.zst")))

    def answer(self, text):
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        os.write(ours, text)
        command = self.command(self.cluster, "backup", "--to", self.folder, "--full", "--keep", "6m")
        return subprocess.run(["setsid", "--ctty", "--wait", *command], stdin=theirs, capture_output=True, text=True,
                              check=True).stderr

    def test_a_script_takes_its_backup_and_removes_most_of_the_history_only_with_yes(self):
        self.fill()
        for keep, meant in (("6m", "6 minutes"), ("6m", "6 minutes"), ("2w", "14 days")):
            self.assertRegex(self.back_up_earlier(0, "--full", "--keep", keep), f"{meant}.*nothing was removed")
        self.assertEqual(self.back_up_earlier(0, "--full", "--keep", "6mo"), "")
        self.assertEqual(self.count(), 9)
        self.assertEqual(self.back_up_earlier(0, "--full", "--keep", "10w"), "")
        self.assertEqual(self.count(), 9)
        self.back_up_earlier(0, "--full", "--keep", "6m", "--yes")
        self.assertEqual(self.count(), 6)

    def test_a_terminal_is_asked(self):
        self.fill()
        self.assertIn("Go on?", self.answer(b"n\n"))
        self.assertEqual(self.count(), 6)
        self.answer(b"y\n")
        self.assertEqual(self.count(), 2)

    def test_one_long_chain_is_not_removed_for_a_few_minutes(self):
        for days in (90, 60, 1):
            self.back_up_earlier(days * DAY)
        self.assertIn("nothing was removed", self.back_up_earlier(0, "--full", "--keep", "6m"))
        self.assertEqual(self.count(), 4)

    def test_a_chain_of_forty_hours_is_not_removed_for_a_few_minutes(self):
        for name, earlier in (("no retention", []), ("longer retention", ["--keep", "6mo"])):
            self.folder = Path(self.cluster.root, name)
            self.back_up_earlier(40 * HOUR, *earlier)
            self.back_up_earlier(HOUR, "--keep", "6m")
            self.assertIn("nothing was removed", self.back_up_earlier(0, "--full", "--keep", "6m"))
            self.assertEqual(self.count(), 3)

    def test_weekly_full_backups_with_a_retention_of_an_hour_replace_each_other(self):
        for days in (28, 21, 14, 7):
            self.assertEqual(self.back_up_earlier(days * DAY, "--full", "--keep", "1h"), "")
            self.assertEqual(self.count(), 1)
        marker = next(self.folder.glob(".newest-*"))
        marker.write_text(marker.read_text().replace('{"keep_ms":3600000}\n', ""))  # as in version 0.7
        self.assertEqual(self.back_up_earlier(0, "--full", "--keep", "1h"), "")
        self.assertEqual(self.count(), 1)

    def test_a_confirmed_retention_is_remembered_across_a_backup_without_keep(self):
        self.back_up_earlier(30 * DAY)
        self.back_up_earlier(20 * DAY, "--keep", "1h", "--yes")
        self.back_up_earlier(10 * DAY, "--full")
        self.assertEqual(self.back_up_earlier(0, "--full", "--keep", "1h"), "")
        self.assertEqual(self.count(), 1)

    def test_a_short_retention_that_is_at_work_goes_on(self):
        for days in (3, 2, 1, 0):
            self.assertEqual(self.back_up_earlier(days * DAY, "--full", "--keep", "1s"), "")
        self.assertEqual(self.count(), 1)
        self.folder = Path(self.cluster.root, "chains")
        for hours, words in ((120, []), (30, []), (29, ["--full"]), (7, []), (0, [])):
            self.assertEqual(self.back_up_earlier(hours * HOUR, "--keep", "1d", *words), "")
        self.assertEqual(self.count(), 3)


if __name__ == "__main__":
    main()

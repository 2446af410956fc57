#!/usr/bin/env python3
"""One writer at a time has a folder in a bucket, whether or not the bucket lets objects go."""

import re
import signal
import threading
import time

from cluster import long_only, main, wait_until
from memory_store import StoreTest, error
from object_store import isolate

BUSY = "another `atoll backup` is writing"


class Lease(StoreTest):
    def setUp(self):
        super().setUp()
        self.begin()

    def tearDown(self):
        self.assertEqual(self.store.replaced, [])

    def add_foreign_lease(self, age=0, holder="0123456789abcdef-1-1"):
        self.store.add(f"shop/.lock--{int(self.store.now() - age):011}-{holder}.0", age=age)

    def on_each_listing(self, action):
        self.store.before = lambda request: None if request.name else action()

    def let_time_pass(self):
        self.store.seconds_ahead += 2

    def stall_backup(self):
        """Returns a backup that has the lock, and that is stopped."""
        def stop(request):
            if request.query.get("prefix") == "shop/.newest-" and not stopped.is_set():
                backup.send_signal(signal.SIGSTOP)
                stopped.set()

        stopped = threading.Event()
        with self.store.lock:
            self.store.before = stop
            backup = self.spawn("backup", "--to", self.folder)
        self.assertTrue(stopped.wait(100))
        return backup

    def move_leases_to_another_machine(self):
        for name in self.store.names(".lock-"):
            self.store.items[re.sub("[0-9a-f]{16}", "0123456789abcdef", name)] = self.store.items.pop(name)

    def test_a_finished_writer_leaves_nothing_and_removes_what_others_have_left(self):
        for age in (40, 100_000):
            self.add_foreign_lease(age)
        self.store.add("shop/.lock-0123456789abcdef-2-2", age=40)
        self.back_up()
        self.assertEqual(self.store.names(".lock"), [])

    def test_a_live_rival_of_either_version_keeps_the_folder(self):
        for renew in (self.add_foreign_lease, lambda: self.store.add("shop/.lock-0123456789abcdef-2-2")):
            for self.store.lock_seconds in (0, 86_400):
                self.store.items.clear()
                self.on_each_listing(lambda: self.let_time_pass() or renew())
                self.assertIn(BUSY, self.back_up(status=1))
                self.assertEqual(self.store.names(".zst"), [])

    def test_the_lease_of_a_dead_rival_expires_in_a_locked_bucket(self):
        self.store.lock_seconds = 86_400
        self.add_foreign_lease(age=27)
        expires = time.time() + 3
        self.back_up()
        self.assertGreater(self.store.items[self.store.names(".zst")[0]].time, expires)

    def test_a_finished_writer_frees_a_locked_bucket_at_once(self):
        self.store.lock_seconds = 86_400
        self.back_up()
        self.move_leases_to_another_machine()
        self.store.requests.clear()
        self.back_up()
        self.assertEqual(sum(line.startswith("PUT") and line.endswith(".end") for line in self.store.requests), 1)

    def test_a_clock_that_is_off_does_not_hide_a_rival(self):
        for self.store.seconds_ahead in (-800, 800):
            self.store.items.clear()
            self.on_each_listing(lambda: self.let_time_pass() or self.add_foreign_lease())
            self.assertIn(BUSY, self.back_up(status=1))
            self.store.items.clear()
            self.on_each_listing(lambda: None)
            self.back_up()

    def test_the_leases_of_weeks_are_not_listed(self):
        self.store.lock_seconds = 10**7
        for age in range(10_000, 110_000, 10):
            self.add_foreign_lease(age)
        self.back_up()
        self.assertEqual([line for line in self.store.requests if "continuation-token" in line], [])
        self.assertLess(sum(line.startswith("DELETE") for line in self.store.requests), 10)

    def test_a_stalled_writer_goes_on_only_if_it_had_no_successor(self):
        for self.store.lock_seconds, seconds, has_successor in ((0, 100, True), (86_400, 100, True), (0, 100, False),
                                                                (86_400, 1000, True), (86_400, 1000, False)):
            self.store.items.clear()
            self.store.seconds_ahead = 0
            stalled = self.stall_backup()
            self.store.seconds_ahead = seconds
            if has_successor:
                self.back_up()
                del self.store.items[self.store.names(".zst")[0]], self.store.items["shop/.newest-000001"]
            stalled.send_signal(signal.SIGCONT)
            said = stalled.communicate()[0]
            self.assertIn("taken over" if has_successor else "full backup of", said)

    def test_a_successor_that_fails_to_remove_a_lease_backs_up_and_is_noticed(self):
        stalled = self.stall_backup()
        [lease] = self.store.names(".lock")
        self.store.seconds_ahead = 100
        self.store.before = lambda asked: (asked.command, asked.name) == ("DELETE", lease) and error(500, "")
        self.back_up("--retry-limit", 1)
        stalled.send_signal(signal.SIGCONT)
        self.assertIn("taken over", stalled.communicate()[0])

    def test_simultaneous_writers_take_turns_in_a_locked_bucket(self):
        self.store.lock_seconds = 86_400
        writers = [self.spawn("backup", "--to", self.folder) for _ in range(4)]
        said = [writer.communicate()[0] for writer in writers]
        stored = [name[5:11] for name in self.store.names(".zst")]
        self.assertEqual(stored, [f"{number + 1:06}" for number in range(sum(BUSY not in text for text in said))], said)
        self.assertTrue(stored)

    @long_only
    def test_a_follower_keeps_a_locked_bucket_and_removes_its_leases_when_it_may(self):
        self.store.before = lambda request: request.command == "DELETE" and error(403, "AccessDenied")
        self.add_foreign_lease(age=100_000)
        oldest = self.store.names(".lock")[0]
        follower = self.follow()
        self.assertIn(BUSY, self.back_up(status=1))
        self.store.before = lambda request: None
        wait_until("the oldest lease is removed", lambda: oldest not in self.store.names())
        self.assertIsNone(follower.poll())


if __name__ == "__main__":
    isolate(programs=())
    main()

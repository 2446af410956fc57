#!/usr/bin/env python3
"""Backups in buckets that have locks, versions, archives and policies."""

import os
import struct
import time

from backups import write
from cluster import main, wait_until
from memory_store import StoreTest, error
from object_store import isolate

DAY = 86_400


class Rules(StoreTest):
    def setUp(self):
        super().setUp()
        self.begin()
        write(self.cluster, [("SET", "first", 1)])

    def tearDown(self):
        self.assertEqual(self.store.replaced, [])

    def refuse(self, method, text, status=403, code="AccessDenied"):
        self.store.before = lambda request: request.command == method and text in request.name and error(status, code)

    def write_large_keys(self, megabytes):
        write(self.cluster, [("SET", number, os.urandom(1 << 20)) for number in range(megabytes)])

    def old_backups(self, count):
        for _ in range(count):
            self.back_up("--full")
        ended = time.time()
        wait_until("the backups are old", lambda: time.time() > ended + 2)
        return self.store.names("-full")

    def follow_briefly(self):
        follower = self.follow()
        follower.kill()
        follower.wait()

    def prune(self):
        return self.back_up("--full", "--keep", "1s", "--yes")

    def assert_backups_work(self):
        self.assertNotIn("warning", self.back_up() + self.back_up())
        self.follow()
        write(self.cluster, [("SET", "second", 2)])
        wait_until("the change is saved", lambda: "second" in self.saved())
        self.run_atoll("backup", "verify", self.folder)

    def test_a_locked_bucket_takes_backups_and_changes(self):
        self.store.lock_seconds = DAY
        self.assert_backups_work()

    def test_an_append_only_bucket_takes_backups_and_changes(self):
        def append_only(request):
            if request.command == "DELETE" or request.command == "PUT" and "If-None-Match" not in request.headers:
                return error(403, "AccessDenied")

        self.store.before = append_only
        self.assert_backups_work()

    def test_a_store_without_conditional_writes_takes_backups(self):
        for status in (400, 501):
            self.store.before = lambda request: "If-None-Match" in request.headers and error(status, "NotImplemented")
            self.back_up()

    def test_an_upload_whose_reply_was_lost_is_not_stored_twice(self):
        def lose_first_reply(request):
            if (request.command, request.path) not in seen and request.command in ("PUT", "POST"):
                seen.add((request.command, request.path))
                return error(503, "SlowDown")

        seen = set()
        self.store.after = lose_first_reply
        self.write_large_keys(6)
        for self.store.lock_seconds in (0, DAY):
            self.assertNotIn("warning", self.back_up("--full", ATOLL_S3_PART_MIB=5))
        self.assertEqual(self.run_atoll("backup", "verify", self.folder).count(": ok"), 2)

    def test_an_object_of_another_program_is_not_replaced(self):
        def come_first(request):
            if ".zst" in request.name and request.name not in self.store.items:
                self.store.add(request.name, b"foreign")

        self.store.before = come_first
        self.write_large_keys(6)
        for part_mib in (5, None):
            self.assertIn("another program", self.back_up(status=1, ATOLL_S3_PART_MIB=part_mib))
            self.assertEqual([self.store.items.pop(name).content for name in self.store.names(".zst")], [b"foreign"])

    def test_uploads_have_equal_parts_and_the_demanded_encryption(self):
        def demand_encryption(request):
            creates = "uploads" in request.query or request.command == "PUT" and not request.query
            found = [request.headers["x-amz-server-side-encryption" + end] for end in ("", "-aws-kms-key-id")]
            return found != (["aws:kms", "alias/shop"] if creates else [None, None]) and error(403, "AccessDenied")

        self.store.before = demand_encryption
        self.write_large_keys(16)
        self.assertIn("ATOLL_S3_SSE", self.back_up(status=1))
        self.back_up(ATOLL_S3_SSE="aws:kms", ATOLL_S3_SSE_KMS_KEY_ID="alias/shop", ATOLL_S3_PART_MIB=5)
        self.assertEqual(self.store.part_sizes[:-1], [5 << 20] * 3)
        self.run_atoll("backup", "verify", self.folder)

    def test_the_parts_are_larger_in_a_folder_of_large_backups(self):
        def inflate(request):
            if not request.name:
                status, listing = self.store.list(request)
                return status, listing.replace("<Size>7</Size>", f"<Size>{40 << 30}</Size>")

        self.store.add("shop/000001-20270101T000000Z-full.jsonl.zst", b"damaged")
        self.store.before = inflate
        self.write_large_keys(34)
        self.back_up()
        self.assertEqual(self.store.part_sizes[:-1], [32 << 20])

    def test_the_cluster_gets_the_options_of_a_bucket_in_the_host_name(self):
        self.store.needs_host = True
        self.variables["AWS_ENDPOINT_URL"] = self.store.url.replace("127.0.0.1", "localhost")
        self.assertIn("set ATOLL_S3_ADDRESSING_STYLE=virtual", self.back_up(status=1))
        self.variables.update(ATOLL_S3_ADDRESSING_STYLE="virtual", ATOLL_S3_SSE="AES256")
        self.store.before = lambda request: (request.command == "PUT" and error(403, "AccessDenied")
                                             if request.headers["x-amz-server-side-encryption"] != "AES256" else None)
        self.run_atoll("backup", "start", self.folder)
        self.assertIn("first", self.saved())

    def test_listings_go_on_after_pages_of_delete_markers(self):
        self.folder = "s3://backups/a+b"
        self.follow()
        write(self.cluster, [("SET", "second", 2)])
        wait_until("the change is saved", lambda: "second" in self.saved())
        self.store.deleted = {f"a+b/{name}{number}" for number in range(2500) for name in ("changes/000000", "000000")}
        self.assertIn("second", self.saved())

    def test_a_new_page_file_lists_no_earlier_parts(self):
        def refuse_to_list_all_parts(request):
            return request.query.get("prefix") == "shop/changes/" and error(403, "AccessDenied")

        self.follow("--every", "2s")
        self.store.before = refuse_to_list_all_parts
        wait_until("there are three page files", lambda: self.store.names("changes/000003"))

    def test_an_archived_backup_is_removed_like_the_others(self):
        self.follow_briefly()
        old = self.old_backups(2)
        self.store.items[old[0]].storage = "GLACIER"
        for name in self.store.names("changes/"):
            self.store.items[name].storage = "GLACIER"
            self.store.items[name].time -= DAY
        self.assertNotIn("warning: cannot", self.prune())
        self.assertEqual(self.store.names(".zst"), self.store.names("000004-"))

    def test_archived_files_stay_while_a_kept_time_may_need_them(self):
        self.follow_briefly()
        needed, began = self.store.names(".zst"), time.time()
        self.old_backups(1)
        for name in needed:
            self.store.items[name].storage = "GLACIER"
        self.back_up("--full", "--keep", f"{int(time.time() - began) - 1}s", "--yes")
        self.assertLessEqual(set(needed), set(self.store.names()))

    def test_an_unreadable_chain_does_not_make_the_retention_doubtful(self):
        local, shift = self.home / "local", self.home / "shift"
        for days in (90, 20, 1):
            shift.write_bytes(struct.pack("q", -days * DAY))
            self.run_atoll("backup", "--to", local, "--full", LD_PRELOAD=os.path.abspath(os.environ["SHIFTED_CLOCK"]),
                           ATOLL_CLOCK_SHIFT=shift)
        for file in local.glob("*.zst"):
            self.store.add("shop/" + file.name, file.read_bytes())
        unreadable, _, recent = self.store.names("-full")
        self.refuse("GET", unreadable)
        self.assertNotIn("nothing was removed", self.back_up("--full", "--keep", "14d"))
        self.assertEqual(self.store.names("-full")[:-1], [unreadable, recent])

    def test_an_unreadable_backup_harms_only_its_own_chain(self):
        old = self.old_backups(3)
        for status, code in ((403, "AccessDenied"), (400, "KMS.DisabledException")):
            self.refuse("GET", old[1], status, code)
            self.assertIn("first", self.saved())
            self.assertIn(code, self.run_atoll("backup", "verify", self.folder, status=1))
        self.assertIn(old[1], self.prune())
        self.assertEqual(self.store.names("-full")[:-1], [old[1]])

    def test_an_unreadable_newest_backup_is_not_passed_over_in_silence(self):
        self.refuse("GET", self.old_backups(2)[1])
        self.assertIn("access is denied", self.saved(status=1))
        self.assertIn("taking a full backup", self.back_up())
        self.assertIn("first", self.saved())

    def test_a_chain_with_an_unreadable_increment_is_not_continued(self):
        write(self.cluster, [("SET", "ballast", "x" * 100_000)])
        for status, code in ((403, "AccessDenied"), (403, "InvalidObjectState"), (404, "NoSuchKey")):
            self.store.before = lambda request: None
            for _ in range(4):
                self.back_up()
            unreadable = self.store.names("-incr")[-3]
            self.refuse("GET", unreadable, status, code)
            self.assertRegex(self.back_up(), f"warning: cannot read s3://backups/{unreadable}.*taking a full backup")
            self.assertIn("first", self.saved())
            self.assertRegex(self.back_up(), "^incremental backup")

    def test_a_passing_failure_of_the_store_causes_no_full_backup(self):
        for _ in range(4):
            self.back_up()
        chain = self.store.names(".zst")
        for status, code in ((503, "SlowDown"), (500, "InternalError"), (400, "ExpiredToken")):
            for name in chain[:2]:
                self.refuse("GET", name, status, code)
                self.assertRegex(self.back_up("--retry-limit", 1, status=1), f"{name}.*{code}")
        self.assertEqual(self.store.names(".zst"), chain)
        self.store.before = lambda request: None
        self.assertRegex(self.back_up(), "^incremental backup")

    def assert_unreadable_full_backup_is_replaced(self):
        wait_until("there are increments", lambda: len(self.store.names("-incr")) > 1)
        (full,) = self.store.names("-full")
        self.refuse("GET", full, 403, "InvalidObjectState")
        count = len(self.store.names("-incr"))
        write(self.cluster, [("SET", "second", 2)])
        wait_until("further backups are taken", lambda: len(self.store.names("-incr")) > count + 2)
        self.assertEqual(len(self.store.names("-full")), 2)
        words = ("export", "--from", self.folder, "--at", "latest")
        wait_until("the change can be restored", lambda: '"second"' in self.spawn(*words).communicate(timeout=60)[0])

    def test_a_running_follower_replaces_an_unreadable_chain(self):
        write(self.cluster, [("SET", "ballast", "x" * 100_000)])
        follower = self.follow("--every", "1s")
        self.assert_unreadable_full_backup_is_replaced()
        self.assertIn("is archived", self.expect(follower.stdout, "taking a full backup"))

    def test_the_cluster_replaces_an_unreadable_chain(self):
        write(self.cluster, [("SET", "ballast", "x" * 100_000)])
        self.run_atoll("backup", "start", self.folder, "--every", "1s")
        self.assert_unreadable_full_backup_is_replaced()

    def test_a_writer_that_can_read_nothing_is_refused(self):
        self.refuse("GET", "shop/")
        self.assertIn("may read the object", self.back_up(status=1))

    def test_files_that_are_still_locked_do_not_keep_the_other_files(self):
        self.follow_briefly()
        old = self.old_backups(2)
        self.store.lock_seconds = DAY
        for name in old[:2]:
            self.store.items[name].time -= DAY
        said = self.prune()
        self.assertIn("leaves old changes for later", said)
        self.assertIn("has removed 2 of the old backups", said)
        self.assertEqual(self.store.names("-full")[:-1], old[2:])

    def test_parts_that_cannot_be_removed_are_still_merged(self):
        follower = self.follow("--every", "2s")
        wait_until("there are three page files", lambda: self.store.names("changes/000003"))
        follower.kill()
        follower.wait()
        for item in self.store.items.values():
            item.time -= DAY
        self.refuse("DELETE", "")
        self.assertEqual(self.back_up().count("merged parts stay"), 1)
        self.assertTrue(any(name.endswith(".zst") for name in self.store.names("changes/000003")))


if __name__ == "__main__":
    isolate(programs=())
    main()

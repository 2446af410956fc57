#!/usr/bin/env python3
"""Backups leave caches out, and a restore brings back the settings of the databases."""

import json
import os
from pathlib import Path

from backups import write
from cluster import main
from continuous_backup_test import FollowerTest, now_ms

KEYS = [("SET", "order", 1), ("SELECT", 1), ("SET", "page", 1), ("SELECT", 2), ("SET", "session", 1)]
SAVED, PAGE = {(0, "order"), (2, "session")}, (1, "page")


class CacheTest(FollowerTest):
    def begin_shop(self, feed_hours=1):
        self.begin(feed_hours=feed_hours)
        self.set_database(1, "--cache", "2MiB")
        self.set_database(2, "--deletes-win")
        write(self.cluster, KEYS)

    def set_database(self, *words):
        self.cluster.run("topology", "database", *map(str, words), "-t", self.cluster.topology)

    def settings(self):
        listed = json.loads(self.cluster.run("topology", "database", "--json", "-t", self.cluster.topology).stdout)
        return {one["number"]: (one["cache_bytes_max"], one["deletes_win"]) for one in listed["databases"]
                if one["cache_bytes_max"] or one["deletes_win"]}

    def saved(self, *words):
        return set(self.export("--from", self.folder, *words))


class Caches(CacheTest):
    def test_a_backup_holds_a_cache_only_if_it_is_asked_to(self):
        self.begin_shop()
        self.assertEqual(self.back_up()["left_out"], [1])
        write(self.cluster, [("SELECT", 1), ("SET", "page", 2)])
        self.assertEqual(self.back_up()["changed"], 0)
        self.assertEqual(self.saved(), SAVED)
        self.assertEqual(set(self.export()), SAVED | {PAGE})
        self.assertIn("--caches", self.refusal(self.cluster, "restore", self.folder, "--database", 1))
        self.assertTrue(self.back_up("--caches")["full"])
        self.assertEqual(self.saved(), SAVED | {PAGE})
        self.assertIn("without the cache in database 1", self.cluster.atoll("backup", "--to", str(self.folder)))
        self.set_database(1, "--plain")
        self.back_up()
        self.assertEqual(self.saved(), SAVED | {PAGE})
        self.set_database(1, "--cache", "2MiB")
        self.folder = Path(self.cluster.root, "only the cache")
        self.back_up("--database", 1)
        self.assertEqual(self.saved(), {PAGE})

    def test_a_backup_holds_a_volatile_cache(self):
        self.begin_shop()
        self.set_database(1, "--cache", "2MiB", "--evict", "volatile", "-y")
        self.follow()
        self.assertEqual(self.saved(), SAVED | {PAGE})
        write(self.cluster, [("SELECT", 1), ("SADD", "tags", "page")])
        self.assert_follows()

    def test_a_backup_warns_if_only_a_cache_has_keys(self):
        self.begin_shop(feed_hours=0)
        self.assertNotIn("no keys", self.atoll(self.cluster, "backup", "--to", self.folder)[1])
        write(self.cluster, [("DEL", "order"), ("SELECT", 2), ("DEL", "session")])
        self.assertRegex(self.atoll(self.cluster, "backup", "--to", self.folder)[1], "has no keys.*--caches")

    def test_delete_spares_a_database_that_the_backup_has_left_out(self):
        self.begin_shop(feed_hours=0)
        self.back_up()
        self.set_database(1, "--plain")
        write(self.cluster, [("SET", "extra", 1)])
        self.assertEqual(self.result(self.cluster, "restore", self.folder, "--delete", "-y")["plan"]["extra"], 1)
        self.assertEqual(set(self.export()), SAVED | {PAGE})

    def test_an_overwritten_cache_adds_nothing_to_a_continuous_backup(self):
        self.begin_shop()
        self.follow()
        write(self.cluster, [("SELECT", 1), *(("SET", "page", os.urandom(20_000)) for _ in range(100))])
        self.assertEqual(set(self.export_at(self.restorable_after(now_ms() + 2000))), SAVED)
        self.assertLess(sum(path.stat().st_size for path in self.folder.rglob("*") if path.is_file()), 20_000)

    def test_a_continuous_backup_saves_a_database_that_has_ceased_to_be_a_cache(self):
        self.begin_shop()
        follower = self.follow()
        self.set_database(1, "--plain")
        self.expect(follower.stdout, "can be restored")
        write(self.cluster, [("SELECT", 1), ("SET", "job", 1)])
        self.assert_follows()

    def test_a_continuous_backup_with_caches_follows_them(self):
        self.begin_shop()
        self.follow("--caches")
        write(self.cluster, [("SELECT", 1), ("SET", "later", 1)])
        self.assert_follows()


class Settings(CacheTest):
    def test_a_restore_into_a_new_cluster_brings_back_the_settings(self):
        self.begin_shop()
        self.back_up()
        folder, expected = self.folder, self.settings()
        self.begin()
        self.assertIn("database 2 (deletes win)", self.cluster.atoll("restore", str(folder), "--dry-run"))
        self.assertEqual(self.settings(), {})
        self.assertNotIn("another setting", self.atoll(self.cluster, "restore", folder)[1])
        self.assertEqual((self.settings(), set(self.export())), (expected, SAVED))

    def test_a_database_with_keys_needs_the_option_and_never_becomes_a_cache(self):
        self.begin_shop()
        self.back_up()
        expected = self.settings()
        for database in (1, 2):
            self.set_database(database, "--plain")
        warned = self.atoll(self.cluster, "restore", self.folder, "-y")[1]
        self.assertIn("`atoll topology database 2 --deletes-win`", warned)
        self.assertEqual(self.settings(), {})
        warned = self.atoll(self.cluster, "restore", self.folder, "-y", "--settings")[1]
        self.assertIn("`atoll topology database 1 --cache 2MiB`", warned)
        self.assertEqual(self.settings(), {2: expected[2]})


if __name__ == "__main__":
    main()

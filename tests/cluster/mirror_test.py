#!/usr/bin/env python3
"""The faults of `atoll import --follow` and `atoll export --follow`. Each test runs from Redis, to Redis, and between
two clusters. The default run has only the tests that each direction names in `quick`."""

import contextlib
import os
import shutil
import signal

from backups import write
from cluster import LONG_RUN, main, wait_until
from imports import (IMPORT_MARK, Follower, ImportTest, RedisCluster, content, every_encoding, every_stream, fill,
                     large_keys, set_feed_hours)
from mirror_stores import (ClusterStore, ClusterWithReplicas, ClusterWithRing, RedisStore, RedisWithSentinel,
                           RedisWithSlots)

MARK = b"atoll:export:incomplete"
MARKS = (MARK, IMPORT_MARK)
KEEPS = "keeps the keys that"
WITHHOLDS = "either a queue that drains or a purge"


def names(count, prefix="key:"):
    return [command[1] for command in fill(count, prefix)]


class Mirror(ImportTest):
    """The tests of all directions. A direction names the classes of its source and its target in `stores`."""
    stores: tuple[type, ...] = ()
    quick: tuple[str, ...] = ()

    def open(self, *commands, nodes=1, **defaults):
        """Starts both stores, and runs the commands at the source."""
        self.source, self.target = (self.enterContext(contextlib.closing(store(nodes, **defaults)))
                                    for store in self.stores)
        self.clusters = [store.cluster for store in (self.source, self.target) if isinstance(store, ClusterStore)]
        self.source.run(*commands)

    def reset(self, *commands):
        self.target.run(("FLUSHALL",))
        self.source.run(("FLUSHALL",), *commands)

    def follow(self, *words):
        follower = self.launch(*words)
        self.addCleanup(follower.close)
        return follower

    def held(self):
        return {key: value for key, value in content(self.target.port).items() if not key[1].endswith(MARKS)}

    def cut_over(self, follower):
        super().cut_over(follower)
        self.assert_same(content(self.target.port), content(self.source.port))

    def assert_keeps(self, follower, kept, text=KEEPS):
        wait_until("the mirror stops or deletes",
                   lambda: follower.process.poll() is not None or len(self.held()) < kept)
        self.assertGreaterEqual(len(self.held()), kept)
        self.assert_stops(follower, text)

    # ---- Interruptions

    def test_kills_of_the_mirror_lose_nothing(self):
        self.open(*every_encoding(), *every_stream(), *large_keys(), *fill(10), ("SET", "k" * 9000, 1))
        writer = self.writer(self.source.port, rate=300, keys=20)
        for n in range(10 if LONG_RUN else 3):
            follower = self.follow()
            follower.wait("the mirror begins", lambda: self.target.run(("DBSIZE",))[0] > 0)
            writer.wait(60 * n)
            follower.close()
            self.source.run(("DEL", "key:{}".format(n)))
        follower = self.following()
        follower.process.terminate()
        self.assert_stops(follower, "stopped without a cut-over")
        self.source.run(("DEL", "small set"), ("PERSIST", "small hash"))
        follower = self.following()
        self.source.run(("LPOP", "heavy list"), ("XACK", "events", "g", "1-1"), ("APPEND", "k" * 9000, 2), ("DEL", ""))
        writer.stop()
        self.cut_over(follower)

    def test_unseen_changes_and_foreign_keys_are_found(self):
        self.open(*every_encoding())
        self.target.run(*fill(100, "rehearsal:"), ("RPUSH", "small list", "other"), ("SADD", "counter", "other"))
        self.assert_stops(self.follow(), "Nothing was written.")
        self.source.run(*fill(60, "rehearsal:"))
        follower = self.following("--replace")
        self.source.run_unseen(follower, ("DEL", "large set", *names(20, "rehearsal:")), ("PERSIST", "small hash"),
                               ("LSET", "large list", 1100, "changed"), ("SET", "new", 1))
        follower.hear(" again")
        follower.catch_up()
        self.cut_over(follower)
        self.assertEqual(follower.states[-1]["keys"], len(self.held()))

    def test_outages_beyond_the_retry_limit_are_outlasted(self):
        self.open(*fill(50), ("SELECT", 3), ("SET", "k", 3))
        follower = self.following("--retry-limit", 3)
        for store in (self.target, self.source):
            follower.said = ""
            store.stop()
            if store is self.target:
                self.source.run(("INCR", "key:1"), ("DEL", "key:2"))
            follower.hear("keeps trying")
            store.start()
            follower.catch_up()
        self.source.run(("SELECT", 3), ("FLUSHDB",))
        self.cut_over(follower)

    def test_nodes_are_killed_and_paused_under_load(self):
        self.open(*fill(100), nodes=3)
        writer, follower = self.writer(self.source.port, rate=self.rate), self.following()
        for step in ("kill", "start"):
            for cluster in self.clusters:
                cluster.dev(step, "eu-2")
                writer.wait(3 * self.rate)
        paused = self.clusters[-1].processes()["eu-3"]["pid"]
        os.kill(paused, signal.SIGSTOP)
        try:
            writer.wait(2 * self.rate)
            writer.stop()
            follower.catch_up()
        finally:
            os.kill(paused, signal.SIGCONT)
        self.clusters[-1].atoll("digest", "--wait", "120")
        follower.wait("late writes are overwritten", lambda: self.held() == content(self.source.port))
        self.cut_over(follower)

    def test_a_new_region_is_awaited_and_a_removed_region_ends_the_mirror(self):
        self.open(*fill(20))
        cluster, follower = self.clusters[0], self.following()
        cluster.dev("add", "us")
        cluster.regions.append("us")
        if self.stores[0] is ClusterStore:
            cluster.cut("eu", "us")
            write(cluster, [("SET", "late", 1)], "us-1")
            follower.press_enter()
            follower.wait("the cut-over waits", lambda: any(one["state"] == "verifying" and one["lag_ms"] > 3000
                                                            for one in follower.states))
            cluster.heal()
            self.assertEqual(follower.end(), 0, follower.said)
        else:
            self.cut_over(follower)
        self.assert_same(self.held(), content(cluster.port("us-1")))
        follower = self.following("--replace", "--region", "eu", "--retry-limit", 3)
        cluster.dev("remove", "eu")
        self.assert_stops(follower, "no complete copy")

    def test_a_target_that_loses_its_keys_is_filled_again(self):
        self.open(*fill(50))
        for harm in (self.target.fall_back, lambda: self.target.run(("FLUSHALL",))):
            follower = self.following("--replace")
            with follower.paused():
                harm()
            follower.wait("the keys are back", lambda: len(self.held()) == 50)
            self.cut_over(follower)

    def test_a_flushed_database_of_the_target_is_reported_before_the_cut_over(self):
        self.open(*fill(5), ("SELECT", 3), *fill(20))
        follower = self.following()
        self.target.run(("SELECT", 3), ("FLUSHDB",))
        follower.hear("has been flushed" if self.stores[1] is RedisStore else "comparison has found at least 20 keys")

    def move_both_sides(self, redis, cluster):
        self.source, self.target = ((redis if store is RedisStore else cluster)(self) for store in self.stores)
        self.source.run(*fill(50))
        follower, keys = self.following(), iter(names(50))
        for store in (self.source, self.target):
            store.move(lambda: self.source.run(*((verb, next(keys)) for verb in ("DEL", "INCR") * 10)))
            follower.wait("the changes are copied", lambda: self.held() == content(self.source.port))
        self.cut_over(follower)

    def test_failovers_of_both_sides_are_followed(self):
        self.move_both_sides(RedisWithSentinel, ClusterWithReplicas)

    def test_slots_of_both_sides_move(self):
        self.move_both_sides(RedisWithSlots, ClusterWithRing)

    def test_a_full_target_is_named_and_gets_all_keys_when_it_has_room(self):
        self.open(*fill(20), memtable_bytes=1 << 20)
        words = ("--prefix", "key:", "--retry-limit", 3)
        follower = self.following(*words)
        with self.target.full():
            self.source.run(*(("SET", name, os.urandom(200_000)) for name in names(20)))
            if isinstance(self.target, RedisStore):
                self.assert_stops(follower, "OOM")
            else:
                follower.hear("full")
        super().cut_over(follower if follower.process.poll() is None else self.following(*words))
        self.assertTrue(self.target.run(("MGET", *names(20))) == self.source.run(("MGET", *names(20))))

    # ---- Selections

    def test_mapped_databases_and_several_prefixes_are_followed_and_resumed(self) -> None:
        self.open(*every_encoding(), *fill(20), ("SELECT", 3), *fill(5))
        self.target.run(("SET", "key:1", "stays"), ("SELECT", 3), ("SET", "other", "stays"))
        expected, prefixes = self.held(), ("--prefix", "key:", "--prefix", "large")
        words = (*prefixes, "--database", "0:3", "--database", "3:15")
        self.following(*words).close()
        self.assert_stops(self.follow(*prefixes, "--database", "0:15", "--database", "3", "--allow-mass-deletion"),
                          "(database 0 into 3, 3 into 15)", "Pass the same options")
        self.source.run(("DEL", "key:2"))
        follower = self.following(*words)
        self.source.run(("LPOP", "large list"), ("SET", "other", 1), ("SELECT", 3), ("DEL", "key:3"),
                        ("SELECT", 15), ("SET", "key:9", 1))
        super().cut_over(follower)
        for (database, key), value in content(self.source.port, (0, 3)).items():
            if key.startswith((b"key:", b"large")):
                expected[15 if database else 3, key] = value
        self.assert_same(content(self.target.port), expected)

    def test_surplus_keys_are_found_in_all_pages_of_a_whole_database(self) -> None:
        self.open(("SELECT", 3), *fill(5))
        self.target.run(("SELECT", 3), *fill(5000))
        self.cut_over(self.following("--replace", "--allow-mass-deletion"))

    # ---- The cut-over

    def test_writers_on_either_side_prevent_the_cut_over(self):
        self.open(*fill(50), ("SET", "k", 1))
        writer, follower = self.writer(self.source.port, rate=100, keys=20), self.following()
        follower.press_enter()
        follower.hear("clients are still writing")
        writer.stop()
        self.target.run(("SET", "k", 2), ("SET", "early", 1), ("DEL", "key:1"))
        self.assert_no_cut_over(follower, "has found at least 3 keys")
        self.assertEqual(self.target.run(("GET", "k")), [b"2"])

    def test_clients_that_only_delete_or_only_lock_prevent_the_cut_over(self):
        self.open(*fill(1000))
        follower, keys = self.following(), iter(names(1000))
        for draw in (lambda: ("DEL", next(keys)), lambda: ("SET", "lock of " + next(keys), 1, "EX", 4)):
            follower.said = ""
            follower.press_enter()
            follower.wait("it refuses", lambda: self.source.run(draw()) and "still writing" in follower.said)

    def test_neither_the_rate_nor_expiring_keys_hold_up_the_cut_over(self):
        self.open()
        follower = self.following("--rate", 1)
        self.assertIn("warning: found no key", follower.said)
        self.source.run(*fill(1000), *(("SET", n, n, "PX", 20 * n) for n in range(1, 400)))
        super().cut_over(follower)
        self.assertEqual(self.target.run(("EXISTS", *names(1000))), [1000])

    # ---- Losses at the source

    def test_lost_disks_stop_a_running_and_a_resumed_mirror(self):
        self.open(*fill(40))
        follower = self.following("--retry-limit", 3)
        self.source.fall_back()
        self.assert_keeps(follower, 40, "with 0 of its 40 keys")
        self.source.run(("SET", "new", 1))
        self.assert_keeps(self.follow("--retry-limit", 3, "--replace"), 40, "--allow-mass-deletion")
        self.cut_over(self.following("--allow-mass-deletion"))

    def test_one_lost_key_stops_a_running_and_a_resumed_mirror(self):
        self.open(*fill(40))
        backup, follower = self.source.save(), self.following("--retry-limit", 3)
        self.source.run(("SET", "new", 1))
        follower.catch_up()
        follower.close()
        follower = self.following("--retry-limit", 3)
        with follower.paused():
            self.source.fall_back(backup)
        self.assert_keeps(follower, 41)
        self.assert_keeps(self.follow("--retry-limit", 3, "--replace"), 41)
        self.cut_over(self.following("--allow-mass-deletion"))

    def test_the_bookmark_of_a_killed_mirror_covers_its_last_write(self):
        self.open(*fill(20))
        restore = self.prepare_fall_back()
        follower = self.following()
        self.source.run(("INCR", "key:1"))
        follower.wait("the write is copied", lambda: self.target.run(("GET", "key:1")) == [b"2"])
        follower.close()
        restore()
        self.assert_no_cut_over(self.follow("--retry-limit", 3), KEEPS)
        self.assertEqual(self.target.run(("GET", "key:1")), [b"2"])

    def test_an_unfinished_first_copy_is_guarded(self):
        self.open(*fill(1500))
        backup = self.source.save()
        self.source.run(*fill(100, "new:"))
        follower = self.follow("--rate", 200, "--replace")
        follower.wait("a new key is copied", lambda: self.target.run(("KEYS", "new:*"))[0])
        follower.close()
        self.source.fall_back(backup)
        self.assert_no_cut_over(self.follow("--retry-limit", 3, "--replace"), KEEPS)
        self.assertTrue(self.target.run(("KEYS", "new:*"))[0])

    def test_a_pass_that_outlasts_the_disks_does_not_overwrite_the_copy(self):
        def set_all(store, value):
            store.run(*(("SET", name, value) for name in keys))

        keys = names(5000, "{a}")  # One partition takes several pages.
        self.open()
        set_all(self.source, "old")
        backup = self.source.save()
        for store, value in ((self.source, "newest"), (self.target, "newer")):
            set_all(store, value)
            store.run(("SET", "new", 1))
        follower = self.follow("--replace", "--retry-limit", 3, "--rate", 500)
        follower.wait("the pass has begun", lambda: b"newest" in self.target.run(("MGET", *keys[:50]))[0])
        with follower.paused():
            self.source.fall_back(backup)
        self.assert_no_cut_over(follower, KEEPS)
        self.assertEqual(self.target.run(("MGET", *keys))[0].count(b"old"), 0)

    def test_the_only_key_outlasts_the_source(self):
        self.open(("SET", "k", 1))
        follower = self.following("--retry-limit", 3)
        self.source.fall_back()
        self.assert_keeps(follower, 1, "with 0 of its 1 keys")

    def test_young_keys_stay_when_an_older_backup_is_restored(self):
        self.open(*fill(20))
        backup, follower = self.source.save(), self.following("--retry-limit", 3)
        self.source.run(*fill(100, "new:"))
        follower.catch_up()
        with follower.paused():
            self.source.fall_back(backup)
        self.assert_keeps(follower, 120)

    def test_one_of_three_servers_loses_its_keys(self):
        self.open()
        lose = self.spread_source(fill(300))
        follower = self.following("--retry-limit", 3)
        lose()
        self.assert_keeps(follower, 300)

    def test_mass_deletions_stop_the_mirror(self):
        self.open()
        # Deletions are reported key by key, so the mirror may follow some of them before it stops.
        for words, *commands in (((), ("FLUSHALL",)), ((), ("DEL", *names(30))),
                                 (("--prefix", "key:"), *fill(100, "other:"), ("DEL", *names(40)))):
            self.reset(*fill(40))
            follower = self.following(*words)
            self.source.run(*commands)
            self.assert_keeps(follower, 20)

    def test_shortened_ttls_stop_a_running_and_a_resumed_mirror(self):
        self.open()
        for before, after in ((), 4), ((), 3600), (("EX", 86400), 60):
            self.reset(*((*command, *before) for command in fill(40)))
            follower = self.following()
            self.source.run(("MULTI",), *(("EXPIRE", name, after) for name in names(40)), ("EXEC",))
            self.assert_keeps(follower, 20, "has shortened the TTLs")
            self.assert_stops(self.follow(), "--allow-mass-deletion")
            ttls = self.target.run(*(("TTL", name) for name in names(40)))
            self.assertGreaterEqual(sum(ttl == -1 or ttl > after for ttl in ttls), 20)
        self.cut_over(self.following("--allow-mass-deletion"))

    def test_a_burst_of_jobs_is_no_loss_and_hides_none(self):
        self.open(*fill(40))
        follower = self.following()
        for run in (self.source.run, lambda command: self.source.run_unseen(follower, command)):
            self.source.run(*fill(500, "job:"))
            follower.catch_up()
            run(("DEL", *names(500, "job:")))
            follower.catch_up()
        self.source.run(*fill(500, "job:"))
        follower.catch_up()
        self.source.run(("DEL", *names(40)))
        self.assert_keeps(follower, 520)

    def test_an_index_that_shrinks_excuses_no_loss(self) -> None:
        self.open(*fill(100, "user:"), *(("ZADD", "users", n, n) for n in range(100)))
        follower = self.following()
        self.source.run(("ZREM", "users", *range(90)), ("DEL", *names(90, "user:")))
        self.assert_keeps(follower, 50)

    def test_an_index_that_is_purged_beside_pops_keeps_its_keys(self) -> None:
        self.open()
        for index, purge in (([("RPUSH", "ids", *range(100))], lambda n: ("LREM", "ids", 1, n)),
                             ([("ZADD", "user:all", n, n) for n in range(100)], lambda n: ("ZREM", "user:all", n))):
            self.reset(*fill(100, "user:"), *index)
            follower = self.following()
            for first in (0, 30, 60):
                self.source.run(*(command for n in range(first, first + 30)
                                  for command in (("LPOP", "other"), purge(n), ("DEL", f"user:{n}"))))
                follower.catch_up()
            self.assertGreaterEqual(len(self.held()), 50)
            follower.hear(WITHHOLDS)
            follower.close()
            self.assert_keeps(self.follow(), 50, "--allow-mass-deletion")

    def test_a_queue_drains_in_batches_and_its_keys_go_at_the_cut_over(self) -> None:
        self.open()
        ranked = [("ZADD", "job:due", n, n) for n in range(300)]
        for queue, pop, end in (([("RPUSH", "queue", *range(300))], ("LPOP", "queue", 100), ("DEL",)),
                                (ranked, ("ZPOPMIN", "job:due", 100), ("EXPIRE", 3600))):
            self.reset(*fill(20), *fill(300, "job:"), *queue)
            follower = self.following()
            for first in (0, 100, 200):
                self.source.run(pop, *((end[0], f"job:{n}", *end[1:]) for n in range(first, first + 100)))
                follower.catch_up()
            follower.hear(WITHHOLDS)
            self.source.run_unseen(follower, ("INCR", "key:1"))
            follower.hear("all keys again" if self.stores[0] is RedisStore else "has a gap")
            self.source.run(("SET", "job:299", "again"), ("DEL", "job:298"))
            follower.catch_up()
            self.assertEqual(self.target.run(("GET", "job:299"), ("TTL", "job:298")), [b"again", -1])
            self.cut_over(follower)

    def test_a_queue_is_not_given_up_by_a_request_that_precedes_the_warning(self) -> None:
        self.open(*fill(1), *fill(100, "job:"), ("RPUSH", "queue", *range(100)))
        follower = self.following()
        with follower.paused():
            self.source.run(("LPOP", "queue", 100), ("DEL", *names(100, "job:")))
            follower.process.send_signal(signal.SIGUSR1)
        follower.hear("requested before the warning")
        self.assertGreaterEqual(len(self.held()), 50)
        follower.catch_up()
        self.assertEqual(follower.states[-1].get("lost_keys_kept"), len(self.held()) - 1)
        self.cut_over(follower)

    def test_a_flush_of_keys_and_their_index_is_no_queue(self) -> None:
        self.open(*fill(100, "user:"), ("RPUSH", "ids", *range(100)))
        follower = self.following()
        with follower.paused():
            self.source.run(("FLUSHALL",))
        follower.wait("the mirror stops or warns", lambda: KEEPS in follower.said or WITHHOLDS in follower.said)
        self.assertNotIn(WITHHOLDS, follower.said)
        self.assert_keeps(follower, 100)

    def test_keys_that_gain_or_lose_a_ttl_are_no_loss(self):
        self.open(*fill(30))
        follower = self.following()
        for steps in ((("SET", 1), ("EXPIRE", 3600), ("DEL",)), (("SET", 1, "EX", 3600), ("PERSIST",), ("DEL",))):
            for verb, *words in steps * 4:
                self.source.run(*((verb, n, *words) for n in range(10)))
                follower.catch_up()
        self.source.run(("DEL", "key:0"), ("SET", "brief", 1))
        follower.catch_up()
        self.source.run(("PEXPIRE", "brief", 2000))
        follower.wait("the key has expired", lambda: len(self.held()) == 29)
        self.cut_over(follower)

    def test_small_losses_add_up_although_short_lived_keys_come_and_go(self):
        self.open(*fill(40))
        follower, sessions = self.following(), names(40, "session:")
        for first in (0, 10):
            self.source.run(("DEL", *names(first + 10)), *(("SET", name, 1, "EX", 3600) for name in sessions))
            follower.catch_up()
            self.source.run(*(("PEXPIRE", name, 500) for name in sessions))
            follower.wait("the sessions are gone", lambda: len(self.held()) == 30 - first)
        self.source.run(("DEL", *names(30)))
        self.assert_keeps(follower, 20)

    def test_turnover_expiry_and_confirmed_deletions_are_followed(self):
        self.open(*fill(40))
        self.target.run(*fill(30, "rehearsal:"), *fill(40))
        follower = self.following("--replace")
        self.source.run(*(("RENAME", name, "new " + name) for name in names(40)),
                        *((*command, "EX", 3600) for command in fill(200, "session:")))
        follower.catch_up()
        self.source.run(*(("PEXPIRE", name, 1000) for name in names(200, "session:")))
        wait_until("the sessions have expired", lambda: len(self.source.run(("KEYS", "*"))[0]) == 40)
        self.cut_over(follower)
        follower = self.following("--replace", "--allow-mass-deletion")
        self.source.run(("FLUSHALL",))
        self.cut_over(follower)


class FromRedis(Mirror):
    stores, rate = (RedisStore, ClusterStore), 2000
    quick = ("unseen_changes", "writers_on", "young_keys", "mass_deletions", "shortened_ttls", "a_burst", "turnover",
             "one_lost_key", "older_values", "mapped", "surplus", "a_queue", "an_index", "an_accepted")

    def launch(self, *words):
        return Follower(self.command(self.target.cluster, "import", self.source.address, "--yes", *words))

    def spread_source(self, commands):
        """Spreads the source over three servers, and returns a function that empties one of them."""
        spread = RedisCluster(self, primaries=3)
        spread.write(commands)
        self.source.address = spread.servers[0].url
        return lambda: (spread.servers[1].kill(), spread.servers[1].start())

    def prepare_fall_back(self):
        """Returns a function that takes the source back to the present point of its own history."""
        self.source.run(("CONFIG", "SET", "repl-diskless-sync-delay", 0, "repl-ping-replica-period", 3600))
        replica = self.replica_of(self.source)
        replica.run(("REPLICAOF", "NO", "ONE"))
        return lambda: setattr(self.source, "address", replica.url)

    def test_a_promoted_replica_that_lacks_a_key_stops_the_import(self):
        self.open(("CONFIG", "SET", "repl-diskless-sync-delay", 0), *fill(40))
        replica = self.replica_of(self.source)
        replica.run(("REPLICAOF", "NO", "ONE"))
        self.source.run(("SET", "new", 1))
        self.following().close()
        self.source.address = replica.url
        self.assert_keeps(self.follow(), 41, '"new"')

    def test_older_values_stop_a_running_and_a_resumed_import(self):
        self.open(*fill(20))
        backup = self.source.save()
        self.source.run(("INCR", "key:1"))
        follower = self.following()
        self.source.fall_back(backup)
        self.assert_no_cut_over(follower, "has other values for 1 key")
        self.source.run(*fill(20, "later:"))
        self.assert_no_cut_over(self.follow(), "has other values for 1 key")
        self.assertEqual(self.target.run(("GET", "key:1")), [b"2"])
        self.cut_over(self.following("--allow-mass-deletion"))

    def test_a_queue_that_drains_is_no_loss_and_hides_none(self) -> None:
        self.open()
        jobs = names(300, "job:")
        for drains in (False, True):
            self.reset(*fill(20), *fill(300, "job:"), ("RPUSH", "queue", *range(300)))
            follower = self.following()
            for first in (0, 100, 200) if drains else ():
                self.source.run(*[("LPOP", "queue")] * 100, ("DEL", *jobs[first:first + 100]))
                follower.catch_up()
            self.source.run(("DEL", "queue", *jobs, *names(20)))
            self.assert_keeps(follower, 160)

    def test_an_index_that_is_purged_without_a_pop_is_no_queue(self) -> None:
        self.open()
        listed, ranked = [("RPUSH", "ids", *range(100))], [("ZADD", "user:all", n, n) for n in range(100)]
        for index, purge in ((listed, [("LREM", "ids", 1, n) for n in range(90)]), (listed, [("LTRIM", "ids", 90, -1)]),
                             (ranked, [("ZREM", "user:all", *range(90))])):
            self.reset(*fill(100, "user:"), *index, *[("LPOP", "earlier")] * 100)
            follower = self.following()
            self.source.run(*purge, ("DEL", *names(90, "user:")))
            self.assert_keeps(follower, 50)

    def test_a_queue_whose_copy_is_postponed_is_read_for_its_finished_jobs(self) -> None:
        self.open(*fill(300, "job:"), ("RPUSH", "queue", *range(10_000)))
        follower = self.following()
        self.source.run(("RPUSH", "queue", "last"))
        follower.wait("the queue is copied", lambda: self.target.run(("LINDEX", "queue", -1)) == [b"last"])
        self.source.run(*[("LPOP", "queue")] * 300, ("DEL", *names(300, "job:")))
        follower.hear(WITHHOLDS)
        self.cut_over(follower)

    def test_a_queue_with_a_list_of_running_jobs_drains(self) -> None:
        self.open(*fill(300, "bull:mail:"), *(("LPUSH", "bull:mail:wait", n) for n in range(300)))
        follower = self.following()
        for first in (0, 100, 200):
            self.source.run(*[("RPOPLPUSH", "bull:mail:wait", "bull:mail:active")] * 100)
            follower.catch_up()
            self.source.run(*(command for n in range(first, first + 100)
                              for command in (("LREM", "bull:mail:active", -1, n), ("DEL", f"bull:mail:{n}"))))
        follower.hear(WITHHOLDS)
        self.cut_over(follower)

    def test_a_queue_that_vanishes_has_drained_only_if_it_was_popped(self) -> None:
        self.open()
        queues = names(8, "bull:mail")
        jobs = [f"{queue}:{n}{part}" for queue in queues for n in range(5) for part in ("", ":logs")]
        for verb in ("LPOP", "DEL"):
            self.reset(*(("SET", job, 1) for job in jobs), *(("RPUSH", queue, *range(5)) for queue in queues))
            follower = self.following()
            self.source.run(("MULTI",), *((verb, queue) for queue in queues * 5), ("DEL", *jobs), ("EXEC",))
            if verb == "LPOP":
                follower.hear(WITHHOLDS)
                self.cut_over(follower)
        self.assert_keeps(follower, 80)

    def test_an_accepted_gap_leaves_the_other_guards_on(self) -> None:
        self.open(*fill(20))
        self.following().close()
        self.source.fall_back(self.source.save())
        self.source.run(("INCR", "key:1"))
        self.assert_stops(self.follow(), "--accept-gap")
        follower = self.following("--accept-gap")
        self.source.kill()
        self.source.start()
        self.assert_stops(follower, "has other values for 1 key")
        self.assertEqual(self.target.run(("GET", "key:1")), [b"2"])

    def test_a_promoted_replica_with_an_older_value_stops_the_import(self):
        self.open(("CONFIG", "SET", "repl-diskless-sync-delay", 0), *fill(40))
        replica = self.replica_of(self.source)
        replica.run(("REPLICAOF", "NO", "ONE"), *fill(20, "later:"))
        self.source.run(("INCR", "key:1"))
        self.following().close()
        self.source.address = replica.url
        self.assert_no_cut_over(self.follow(), "has other values for 1 key")

    def test_a_restart_is_followed_only_if_no_copied_key_differs(self):
        self.open(*fill(20))
        follower = self.following()
        for key in ("new", "key:1"):
            follower.catch_up()
            with follower.paused():
                self.source.stop()
                self.source.start()
                self.source.run(("INCR", key))
            follower.hear("Keys that only the source has are copied")
        self.assert_no_cut_over(follower, '"key:1"')
        self.assertEqual(self.target.run(("MGET", "new", "key:1")), [[b"1", b"1"]])


class Export(Mirror):
    """Adds the tests of cursors and of repeated comparisons, which only an export has."""
    rate = 100

    def launch(self, *words):
        limit = () if "--last-comparison" in words else ("--last-comparison", 600)
        return Follower(self.command(self.source.cluster, "export", *limit, *words), self.target.address)

    def spread_source(self, commands):
        # The node eu-2 must hold keys. With 16 partitions, one random seed in 600 gives it none.
        self.source = self.enterContext(contextlib.closing(ClusterStore(3, partitions=64, n=1, r=1, w=1)))
        self.source.run(*commands)
        return lambda: self.source.lose_disk("eu-2")

    def prepare_fall_back(self):
        def copy(origin, destination):
            self.source.stop()
            shutil.rmtree(destination, ignore_errors=True)
            shutil.copytree(origin, destination)
            self.source.start()
            self.source.run()

        disk, snapshot = self.source.cluster.node_dir("eu-1"), os.path.join(self.source.cluster.root, "snapshot")
        copy(disk, snapshot)
        return lambda: copy(snapshot, disk)

    def test_a_resumed_export_notices_an_older_backup_with_the_same_keys(self):
        self.open(*fill(20))
        backup = self.source.save()
        self.source.run(("INCR", "key:1"))
        self.following().close()
        self.source.fall_back(backup)
        follower = self.follow("--retry-limit", 3)
        self.assert_no_cut_over(follower, "lacks writes that it had before")
        self.assertEqual(self.target.run(("GET", "key:1")), [b"2"])

    def test_reads_that_outlast_the_disks_do_not_overwrite_the_copy(self):
        self.open(*(("SET", name, "old") for name in names(200)))
        backup = self.source.save()
        self.source.run(*fill(200))
        follower = self.following("--retry-limit", 3, "--rate", 50)
        with follower.paused():
            self.source.run(*(("INCR", name) for name in names(200)))
        follower.wait("the export reads", lambda: any(state.get("keys_behind") for state in follower.states))
        with follower.paused():
            self.source.fall_back(backup)
        self.assert_stops(follower, "lacks writes that it had before")
        self.assertNotIn(b"old", self.target.run(("MGET", *names(200)))[0])

    def test_a_write_that_is_lost_after_its_read_is_not_copied_without_a_bookmark(self):
        self.open()
        follower = self.following("--rate", 100)
        with follower.paused():
            self.source.run(*fill(900))
            restore = self.prepare_fall_back()
        self.source.await_reads(50)
        with follower.paused():
            self.source.run(*(("SET", name, "lost") for name in names(900)))
        self.source.await_reads(50)
        with follower.paused():
            restore()
        follower.press_enter()
        if follower.end() == 0:
            self.assert_same(self.held(), content(self.source.port))
        else:  # The export had already recorded the lost writes.
            self.assertIn(KEEPS, follower.said)

    def fold(self):
        """Restarts the source until all its partitions have folded the earlier starts."""
        for _ in range(4):
            self.source.stop()
            self.source.start()
            self.source.run(*fill(40, "filler:"))
        wait_until("the partitions fold", lambda: self.source.cluster.status("eu-1")["folding"]["folds"] >= 4)

    def test_a_fold_does_not_hide_a_lost_write_from_a_running_export(self):
        self.open(*fill(20))
        restore = self.prepare_fall_back()
        self.source.run(("INCR", "key:1"))
        self.following().close()
        follower = self.following()
        with follower.paused():
            restore()
            self.fold()
        follower.hear("has a gap")
        self.assert_no_cut_over(follower, KEEPS)
        self.assertEqual(self.target.run(("GET", "key:1")), [b"2"])

    def test_a_gap_after_a_fold_does_not_stop_an_idle_export(self):
        self.open(*fill(20))
        follower = self.following("--prefix", "key:")
        self.fold()
        follower.catch_up()
        self.source.run_unseen(follower, ("INCR", "key:1"), ("DEL", *names(40, "filler:")))
        follower.hear("has a gap")
        follower.catch_up()
        self.cut_over(follower)

    def test_a_gap_that_skips_a_fold_stops_a_resumed_export_only_after_a_loss(self) -> None:
        for loses in (False, True):
            self.open(*fill(20))
            restore = self.prepare_fall_back()
            self.source.run(("INCR", "key:1"))
            self.following().close()
            if loses:
                restore()
            self.fold()
            self.source.run(("INCR", "key:2"))
            for hours in (0, 1):
                set_feed_hours(self.source.cluster, hours)
            if loses:
                self.assert_no_cut_over(self.follow(), KEEPS)
            else:
                self.cut_over(self.following())
            self.assertEqual(self.target.run(("GET", "key:1")), [b"2"])

    def test_the_marker_of_version_0_5_is_resumed_and_guarded(self):
        self.open(*fill(40))
        for verb in ("GET", "INCR", "DEL"):
            self.following("--replace", "--allow-mass-deletion").close()
            self.target.run(("SET", MARK, self.target.run(("GET", MARK))[0].splitlines()[0]))
            self.source.run((verb, "key:1"))
            if verb == "GET":
                self.cut_over(self.following())
                continue
            before = self.held()
            for words in ((), ("--replace",)):
                self.assert_no_cut_over(self.follow(*words), "has left no record")
            self.assert_same(self.held(), before)

    def test_a_later_run_stops_an_earlier_run_even_after_its_cut_over(self):
        self.open(("SET", "k", 1))
        first, second = self.following(), self.following("--replace")
        self.assert_stops(first, "another run")
        with second.paused():
            self.cut_over(self.following("--last-comparison", 0))
            self.target.run(("SET", "k", "of the application"))
        self.assert_stops(second, "is not empty")

    def test_a_repeated_comparison_finds_writes_to_the_target_among_those_to_the_source(self):
        self.open(*fill(30, "cold:"))
        writer, follower = self.writer(self.source.port, rate=300, keys=20), self.following("--last-comparison", 0)
        self.target.run(("SET", "cold:0", "theirs"), ("DEL", "cold:1"), ("SET", "early", 1))
        follower.hear("warning: the comparison has found at least 3 keys")
        writer.stop()
        self.assert_no_cut_over(follower, "no cut-over: the comparison has found at least 3 keys")
        self.assertEqual(self.target.run(("GET", "cold:0")), [b"theirs"])

    def test_a_feed_that_is_turned_off_ends_the_export(self):
        self.open(("SET", "k", 1))
        follower = self.following()
        set_feed_hours(self.source.cluster, 0)
        self.assert_stops(follower, "feed_hours")
        self.assert_stops(self.follow(), "feed_hours", "Nothing was written.")


class ToRedis(Export):
    stores = (ClusterStore, RedisStore)
    quick = ("kills_of", "lost_disks", "mapped", "an_index_that_is", "a_queue_drains", "a_flush_of_keys")


class BetweenClusters(Export):
    stores, quick = (ClusterStore, ClusterStore), ("a_resumed_export",)


def load_tests(loader, *_):
    return loader.suiteClass(direction(name) for direction in (FromRedis, ToRedis, BetweenClusters)
                             for name in loader.getTestCaseNames(direction)
                             if LONG_RUN or name.removeprefix("test_").startswith(direction.quick))


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""`atoll import --follow` meets failovers, restarts and reshardings of a replica, Sentinel and a Redis Cluster."""

import os

from cluster import main, wait_until
from imports import SYNCS_AT_ONCE, OneNode, RedisCluster, fill

DURABLE = ("--appendonly", "yes", "--appendfsync", "always")


class Replicas(OneNode):
    def test_the_followed_replica_restarts_and_gets_another_primary(self):
        old = self.redis(*SYNCS_AT_ONCE)
        old.run(*fill(300))
        followed, new = self.replica_of(old), self.replica_of(old)
        follower = self.following(followed.url)
        followed.kill()
        os.remove(followed.file)
        old.run(*fill(50, "while down:"))
        followed.start()
        follower.catch_up()
        new.await_sync(old)
        old.kill()
        new.run(("REPLICAOF", "NO", "ONE"), *fill(50, "after the failover:"))
        follower.hear("has lost its primary")
        followed.run(("REPLICAOF", "127.0.0.1", new.port))
        self.cut_over(follower, new)
        self.assertEqual(len(self.held()), 400)

    def test_a_replica_that_lags_gets_no_cut_over(self):
        primary = self.redis(*SYNCS_AT_ONCE)
        replica = self.replica_of(primary)
        follower = self.following(replica.url)
        replica.run(("CLIENT", "PAUSE", 3_600_000, "WRITE"))  # The link stays up, and no write is applied.
        primary.run(*fill(10))
        self.assert_no_cut_over(follower, "lacks writes of its primary")
        self.assertIn("lacks writes of its primary", self.imported(replica.url, status=1))

    def test_a_replaced_primary_that_still_runs_gets_no_cut_over(self):
        old = self.redis(*SYNCS_AT_ONCE)
        new = self.replica_of(old)
        follower = self.following(old.url)
        new.run(("REPLICAOF", "NO", "ONE"), *fill(10))
        self.assert_no_cut_over(follower, "has become a primary")


class Sentinels(OneNode):
    def setUp(self):
        super().setUp()
        self.first = self.redis(*SYNCS_AT_ONCE, *DURABLE)
        self.first.run(*fill(300))
        self.second = self.replica_of(self.first, *DURABLE)
        self.sentinels = [self.sentinel(self.first) for _ in range(2)]
        wait_until("the Sentinels know each other and the replica", lambda: all(
            all(sentinel.run(("SENTINEL", "SENTINELS", "shop"), ("SENTINEL", "REPLICAS", "shop")))
            for sentinel in self.sentinels))

    def names(self, sentinel, primary):
        return sentinel.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop")[1] == b"%d" % primary.port

    def fail_over(self, sentinel, new):
        def is_done():
            if self.names(sentinel, new):
                return True
            sentinel.call("SENTINEL", "FAILOVER", "shop")  # The Sentinel refuses until it knows the replica's state.
            return False

        wait_until("the failover is done", is_done)

    def test_failovers_and_restarts_are_followed_beyond_the_first_sentinel(self):
        follower = self.following(self.sentinels[0].url)
        self.fail_over(self.sentinels[0], self.second)
        self.second.run(*fill(50, "second:"))
        wait_until("the new primary's keys are copied", lambda: len(self.held()) == 350)
        self.first.await_sync(self.second)
        wait_until("the other Sentinel knows", lambda: self.names(self.sentinels[1], self.second))
        self.sentinels[0].kill()
        self.second.kill()
        self.fail_over(self.sentinels[1], self.first)
        self.first.run(*fill(50, "first:"))
        self.first.kill()
        self.first.start()
        self.first.run(("REPLICAOF", "NO", "ONE"), *fill(50, "restarted:"))
        self.cut_over(follower, self.first)
        self.assertEqual(len(self.held()), 450)

    def test_the_primary_is_chosen_by_name_and_takes_the_password(self):
        other = self.redis()
        other.run(("SET", "other", 1), ("CONFIG", "SET", "requirepass", "x"))
        url = self.sentinels[0].url
        self.sentinels[0].run(("SENTINEL", "MONITOR", "other", "127.0.0.1", other.port, 2))
        self.assert_refused(url, "--sentinel-primary")
        self.assert_refused(self.first.url, "expected a Sentinel", words=["--sentinel-primary", "shop"])
        self.imported(url.replace("//", "//:x@"), "--sentinel-primary", "other")
        self.assertEqual(list(self.held()), [(0, b"other")])


class Clusters(OneNode):
    def test_the_node_of_the_url_fails_over_and_another_primary_restarts(self):
        source = RedisCluster(self, primaries=2, spares=1, options=DURABLE)
        first, second, spare = source.servers
        source.replicate(spare, first)
        source.write(fill(300))
        follower = self.following(first.url)
        spare.await_sync(first)
        first.kill()
        spare.run(("CLUSTER", "FAILOVER", "TAKEOVER"))
        source.await_agreement(second, spare)
        source.write(fill(50, "after the failover:"), second, spare)
        wait_until("the new primary's keys are copied", lambda: len(self.held()) == 350)
        second.kill()
        second.start()
        source.await_agreement(second, spare)
        source.write(fill(50, "after the restart:"), second, spare)
        self.cut_over(follower, second, spare)
        self.assertEqual(len(self.held()), 400)

    def test_slots_with_keys_move_while_clients_write(self):
        source = RedisCluster(self, primaries=2, spares=1)
        tags = ["tag{}".format(n) for n in range(12)]
        source.write([command for tag in tags for command in fill(30, "{%s}" % tag)])
        follower = self.following(source.servers[0].url)
        for n, tag in enumerate(tags):
            old = next(server for server in source.servers if server.call("EXISTS", "{%s}0" % tag) == 1)
            new = [server for server in source.servers if server is not old][n % 2]
            slot = source.begin_move(tag, old, new)
            old.run(("MIGRATE", "127.0.0.1", new.port, "{%s}0" % tag, 0, 60_000), ("DEL", "{%s}1" % tag))
            new.run(("ASKING",), ("SET", "{%s}0" % tag, "changed"), ("ASKING",), ("SET", "{%s}new" % tag, "v"))
            source.end_move(slot, old, new)
        self.cut_over(follower, *source.servers)
        self.assertEqual(len(self.held()), 360)

    def test_an_unfinished_move_gets_no_cut_over(self):
        source = RedisCluster(self, primaries=1, spares=1)
        old, new = source.servers
        follower = self.following(old.url)
        source.begin_move("shop", old, new)
        new.run(("ASKING",), ("SET", "{shop}:new", 1))
        self.assert_no_cut_over(follower, "no cut-over: a slot of the Redis Cluster is moving")


if __name__ == "__main__":
    main()

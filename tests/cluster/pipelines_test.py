#!/usr/bin/env python3
"""Large default pipelines of redis-py, which are transactions on thousands of groups. pipelines_long_test.py compares
their cost with that of release 0.6."""

import os
import signal

import redis
from cluster import SharedClusterTest, main, wait_until
from resp_client import Client
from transactions_test import encoded, wait_for_watch


def run_pipeline(client, commands, transaction=True):
    pipeline = client.pipeline(transaction=transaction)
    for words in commands:
        pipeline.execute_command(*words)
    return pipeline.execute()


def values_of(client, keys):
    return [value for first in range(0, len(keys), 1000) for value in client.mget(keys[first:first + 1000])]


def store_expiring(client, keys):
    """Stores keys whose TTLs end evenly over half a minute, in another order than that of the keys."""
    ttls_ms = (1 + number * 7919 % 30_000 for number in range(len(keys)))
    run_pipeline(client, (("SET", key, key, "PX", ttl) for key, ttl in zip(keys, ttls_ms)), transaction=False)


def renew(client, keys):
    """Reads the keys and renews their TTLs in one transaction. Returns the values, which are None for expired keys."""
    replies = run_pipeline(client, [*(("GET", key) for key in keys), *(("EXPIRE", key, 3600) for key in keys)])
    values, renewed = replies[:len(keys)], replies[len(keys):]
    assert values == [key if found else None for key, found in zip(keys, renewed)], "a key has expired midway"
    return values


def keys_named(prefix, count):
    return ["{}:{}".format(prefix, number) for number in range(count)]


class PipelinesTest(SharedClusterTest):
    @classmethod
    def prepare(cls):
        wait_for_watch(cls.cluster)

    def client(self, node):
        return self.enterContext(redis.Redis("127.0.0.1", self.cluster.port(node), decode_responses=True))

    def total(self, metric, *nodes):
        return sum(value for node in nodes or self.cluster.names()
                   for name, value in self.cluster.metrics(node).items() if name.startswith(metric))

    def test_keys_expire_during_a_pipeline_which_succeeds(self):
        keys = keys_named("session", 3000)
        store_expiring(self.client("eu-1"), keys)
        values = renew(self.client("eu-1"), keys)
        self.assertIn(None, values)
        self.assertTrue(values_of(self.client("eu-2"), keys) == values, "exactly the renewed keys remain")

    def test_undeclared_keys_of_scripts_expire_during_a_pipeline_with_a_move(self):
        client = self.client("eu-1")
        keys = [f"{{lease{number % 20}}}:{number}" for number in range(3000)]
        # Keys keep expiring for longer than all attempts of the commit take.
        first_ms = client.time()[0] * 1000 + 1000
        ends_ms = [first_ms + number * 7919 % 15_000 for number in range(len(keys))]
        run_pipeline(client, [("RPUSH", "pending", "job"), *(("SET", key, 1, "PXAT", end)
                                                             for key, end in zip(keys, ends_ms, strict=True))], False)
        wait_until("the first key has expired", lambda: not client.exists(keys[0]))
        script = "redis.call('INCR', KEYS[1]) for i = 1, 2000 do end return redis.call('EXISTS', ARGV[1])"
        looks = [("EVAL", script, 1, key.split(":")[0] + ":runs", key) for key in keys]
        replies = run_pipeline(client, [*looks[:1500], ("LMOVE", "pending", "active", "LEFT", "RIGHT"), *looks[1500:]])
        self.assertEqual(replies.pop(1500), "job")
        for group in range(20):
            seen = [found for _, found in sorted(zip(ends_ms[group::20], replies[group::20], strict=True))]
            self.assertEqual(seen, sorted(seen), "a key is alive although a later TTL of its group has ended")
            self.assertEqual(client.get(f"{{lease{group}}}:runs"), "150")

    def test_key_expires_during_the_script_that_deletes_it_and_only_del_is_published(self):
        client = self.client("eu-1")
        client.config_set("notify-keyspace-events", "Kgxs")
        self.addCleanup(client.config_set, "notify-keyspace-events", "")
        events = self.enterContext(client.pubsub(ignore_subscribe_messages=True))
        events.subscribe("__keyspace@0__:job")

        def is_subscribed():
            client.set("job", 1)
            client.delete("job")
            return events.get_message(timeout=0.1)

        wait_until("events arrive", is_subscribed)
        script = "local found = redis.call('DEL', KEYS[1]) for i = 1, 30000000 do end return found"
        wait_until("the script finds the key", lambda: client.set("job", 1, px=50) and client.eval(script, 1, "job"))
        client.sadd("job", "last")
        names = []

        def has_last_event():
            names.extend(message["data"] for message in iter(events.get_message, None))
            return "sadd" in names

        wait_until("the last event arrives", has_last_event)
        self.assertEqual(names[-3:], ["expire", "del", "sadd"])

    def test_large_pipeline_needs_fewer_log_records_than_it_has_keys(self):
        keys, client = keys_named("item", 10_000), self.client("eu-1")
        before = self.total("atoll_log_records_total")
        run_pipeline(client, (("SET", key, key) for key in keys))
        self.assertTrue(values_of(self.client("eu-2"), keys) == keys, "all writes have been applied")
        self.assertLess(self.total("atoll_log_records_total") - before, len(keys))

    def test_node_of_a_pipeline_is_killed_and_a_healthy_cluster_serves_the_keys(self):
        self.overloads_cluster = True
        keys = keys_named("price", 15_000)
        run_pipeline(self.client("eu-1"), (("SET", key, "old") for key in keys), transaction=False)
        pid = self.cluster.processes()["eu-1"]["pid"]
        before = self.total("atoll_requests_total", "eu-1")
        self.enterContext(Client(self.cluster.port("eu-1"))).raw(encoded(("SET", key, "new") for key in keys))
        wait_until("the pipeline has locked keys", lambda: self.total("atoll_requests_total", "eu-1") >= before + 100)
        os.kill(pid, signal.SIGKILL)
        self.cluster.kill("eu-1")
        self.cluster.start("eu-1")
        wait_until("the cluster is healthy",
                   lambda: self.cluster.run("status", "-t", self.cluster.topology, check=False).returncode == 0)
        # Unlike a Redis command, `atoll get` fails after the usual timeout if its key stays locked.
        sampled = {self.cluster.atoll("get", key) for key in keys[::300]}
        self.assertIn(sampled, ({"old"}, {"new"}))
        self.assertEqual(set(values_of(self.client("eu-2"), keys)), sampled)


if __name__ == "__main__":
    main()

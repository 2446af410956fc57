#!/usr/bin/env python3
"""Clients use locks and limiters through all nodes of eu, while one of these is killed every 10 s. referee.py then
finds no two holders of a lock and no more hits than a limit allows, among at least 10,000 answered calls of each.

Clients in us do the same with locks of their own, since a lock promises nothing if two regions use it
(docs/tutorials/locks.md). Half of the limiters are shared by both regions."""

import collections
import contextlib
import hashlib
import random
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import referee
from cluster import Cluster, ClusterTest, main, wait_until
from lock_checks import wait_for_scripts
from referee import LEASE_MS, WINDOW_MS, Call
from resp_client import Client, Error

CALLS_MIN, DEATHS_MIN, DEATHS_MAX = 10_000, 6, 30
PERIOD_SECONDS, DEAD_SECONDS, PAUSE_SECONDS = 10, 3, 0.04
CLIENTS = {"eu": 9, "us": 3}  # for locks, and as many for limiters
LOCKS, LIMITS = 16, (3, 5, 10, 15, 20, 30, 40, 80)
SHARED_SECONDS = 5  # A shared limiter has the number of its window in its key.

IF_HOLDER = "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end "
TAKE = "redis.call('SET', KEYS[1], ARGV[1], 'PX', ARGV[2]) return 1"
ACQUIRE = "if redis.call('EXISTS', KEYS[1]) == 1 then return 0 end " + TAKE
PROLONG = "return redis.call('PEXPIRE', KEYS[1], ARGV[2])"
DELETE = "return redis.call('DEL', KEYS[1])"
IF_ROOM = "if (tonumber(redis.call('GET', KEYS[1])) or 0) >= tonumber(ARGV[1]) then return 0 end "
COUNT = """if not redis.call('SET', KEYS[1], 1, 'NX', 'PX', ARGV[2]) then redis.call('INCR', KEYS[1]) end
           return redis.call('PEXPIRETIME', KEYS[1])"""
PASS = "return 1"

# A verb is a list of scripts, which a client sends one by one until one answers 0.
SOUND = {"acquire": [ACQUIRE], "extend": [IF_HOLDER + PROLONG], "release": [IF_HOLDER + DELETE],
         "hit": [IF_ROOM + COUNT]}


def now_ms():
    return 1000 * time.monotonic()


def answered(calls):
    return sum(not call.error for call in calls)


class User:
    """A client that records its calls. It moves to a random node of its region after a failure, and now and then."""

    def __init__(self, run, region):
        self.run, self.region, self.connection = run, region, None
        self.ports = [run.cluster.port(node) for node in run.cluster.names(region)]

    def disconnect(self):
        if self.connection:
            self.connection.close()
        self.connection = None

    def connect(self):
        for port in random.sample(self.ports, len(self.ports)):
            with contextlib.suppress(ConnectionRefusedError):
                return Client(port)
        raise ConnectionRefusedError("no node listens")

    def send(self, *words):
        try:
            self.connection = self.connection or self.connect()
            return self.connection.call(*words)
        except (OSError, EOFError) as error:
            self.disconnect()
            return Error("DISCONNECTED {!r}".format(error))

    def evaluate(self, script, *words):
        if script == ACQUIRE and random.random() < 0.5:  # Most libraries acquire without a script.
            answer = self.send("SET", words[0], words[1], "NX", "PX", words[2])
            return {"OK": 1, None: 0}.get(answer, answer)
        answer = self.send("EVALSHA", hashlib.sha1(script.encode()).hexdigest(), 1, *words)
        if isinstance(answer, Error) and answer.args[0].startswith("NOSCRIPT"):
            return self.send("EVAL", script, 1, *words)
        return answer

    def call(self, verb, key, argument, lifetime_ms=LEASE_MS):
        self.run.hurry.wait(random.uniform(0, 2 * PAUSE_SECONDS))
        sent_ms = now_ms()
        for script in self.run.verbs[verb]:
            answer = self.evaluate(script, key, argument, lifetime_ms)
            if answer == 0 or isinstance(answer, Error):
                break
        call = Call(self.region, verb, key, argument, sent_ms, now_ms(), answer)
        self.run.history.append(call)
        if call.error or random.random() < 0.02:
            self.disconnect()
        return call

    def use_lock(self):
        key, token = "{}:{}:lock:{}".format(self.region, self.run.name, random.randrange(LOCKS)), uuid.uuid4().hex
        if not self.call("acquire", key, token).granted:
            self.call("release", key, token)  # Redlock does so, in case the lock was taken after all.
            return
        for _ in range(random.randrange(3)):
            self.call("extend", key, token)
        if random.random() < 0.97:  # The other holders crash, and their leases run out.
            self.call("release", key, token)

    def use_limiter(self):
        limit = random.choice(LIMITS)
        if random.random() < 0.5:
            self.call("hit", "{}:{}:limit:{}".format(self.region, self.run.name, limit), limit, WINDOW_MS)
        else:
            window = int(time.monotonic() / SHARED_SECONDS)
            self.call("hit", "shared:{}:{}:{}".format(self.run.name, limit, window), limit, 600_000)

    def repeat(self, use):
        while not self.run.over:
            use(self)
        self.disconnect()


class Run:
    """Keeps the users busy in the background. They pause between calls unless `hurry` is set."""

    def __init__(self, cluster, verbs):
        self.cluster, self.verbs, self.name = cluster, verbs, uuid.uuid4().hex[:8]
        self.history, self.hurry, self.over = [], threading.Event(), False

    def __enter__(self):
        self.pool = ThreadPoolExecutor(2 * sum(CLIENTS.values()))
        self.users = [self.pool.submit(User(self, region).repeat, use) for region, count in CLIENTS.items()
                      for use in (User.use_lock, User.use_limiter) * count]
        return self

    def __exit__(self, *_):
        self.over = True
        self.pool.shutdown()
        for user in self.users:
            user.result()

    def calls_in_eu(self):
        calls = [call for call in self.history if call.region == "eu"]
        return {"lock": [call for call in calls if call.verb != "hit"],
                "limiter": [call for call in calls if call.verb == "hit"]}


class RefereeTest(ClusterTest):
    @staticmethod
    def kill_and_restart(run, node):
        """Takes one period. The users hurry while the node dies, so that it has calls in flight."""
        ends = time.monotonic() + PERIOD_SECONDS
        run.hurry.set()
        run.cluster.kill(node)
        run.hurry.clear()
        time.sleep(DEAD_SECONDS)
        run.cluster.start(node)
        time.sleep(max(0, ends - time.monotonic()))

    def assert_served(self, subject, calls):
        """A lock that nobody gets and a limiter that refuses everybody would break no promise."""
        outcomes = collections.Counter(call.error or ("granted" if call.granted else "refused") for call in calls)
        longest_ms = max(call.answered_ms - call.sent_ms for call in calls)
        print("{}: {} calls, {}, the longest took {:.0f} ms".format(subject, len(calls), dict(outcomes), longest_ms))
        self.assertGreaterEqual(answered(calls), CALLS_MIN, subject)
        self.assertGreater(min(outcomes["granted"], outcomes["refused"]), CALLS_MIN / 10, subject)

    def test_promises_hold_while_nodes_die(self):
        with Cluster(regions="eu,us") as cluster:
            wait_for_scripts(cluster)
            with Run(cluster, SOUND) as run:
                for deaths in range(1, DEATHS_MAX + 1):
                    self.kill_and_restart(run, "eu-{}".format(deaths % 3 + 1))
                    if deaths >= DEATHS_MIN and min(map(answered, run.calls_in_eu().values())) >= CALLS_MIN:
                        break
            found = referee.faults(run.history)
            print("{} nodes died; {} faults".format(deaths, len(found)), *found[:10], sep="\n")
            for subject, calls in run.calls_in_eu().items():
                self.assert_served(subject, calls)
            self.assertEqual(len(found), 0)

    def test_the_referee_catches_broken_locks_and_limiters(self):
        broken = [
            ("two holders", {"acquire": ["return 1 - redis.call('EXISTS', KEYS[1])", TAKE]}),
            ("a lock was lost", {"extend": [IF_HOLDER + "return redis.call('PEXPIRE', KEYS[1], 1)"]}),
            ("a lock was taken", {"release": [DELETE]}),
            ("more than the limit", {"hit": [IF_ROOM + PASS, COUNT]}),
            ("a window began", {"hit": ["if math.random(20) == 1 then redis.call('DEL', KEYS[1]) end " + COUNT]}),
            ("an error", {"hit": ["return redis.call('NONSENSE')"]}),
        ]
        with Cluster(regions="eu,us", nodes=1) as cluster:
            wait_for_scripts(cluster)
            for fault, verbs in broken:
                with Run(cluster, {**SOUND, **verbs}) as run:
                    run.hurry.set()
                    wait_until("the referee says: " + fault,
                               lambda: any(found.startswith(fault) for found in referee.faults(run.history[:])))


if __name__ == "__main__":
    main()

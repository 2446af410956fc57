#!/usr/bin/env python3
"""What docs/reference/libraries.md says of locks, with one client in eu and one in us while the regions are cut."""

import contextlib

import redis

import npm
from cluster import main, wait_until
from library_errors import CALLS
from lock_checks import LONG, LockChecks, fresh_name
from lock_clients import FlaskLimiter, PythonLock

LIMIT = 10


class LocksCutTest(LockChecks):
    regions, nodes = "eu,us", 1
    folder = ""  # has npm's libraries

    def node(self, library):
        return self.programs(["node", "locks_node.mjs", library], self.folder)

    def laravel(self, part):
        return self.programs(["php", "laravel.php", "phpredis", part], CALLS)

    def redis_py(self):
        return [PythonLock(redis.Redis("127.0.0.1", port)) for port in self.ports]

    def converge(self):
        self.cluster.atoll("digest", "--wait", "60")

    @contextlib.contextmanager
    def cut(self):
        self.converge()
        self.cluster.cut("eu", "us")
        try:
            yield
        finally:
            self.cluster.heal()
        self.converge()

    def test_each_region_gives_a_lock_and_the_later_holder_keeps_it(self):
        locks = [(fresh_name(), *clients) for clients in (
            self.redis_py(), self.node("redlock"), self.node("redis-semaphore"), self.laravel("lock"))]
        with self.cut():
            for name, eu, us in locks:
                self.assertEqual([eu.acquire(name, LONG), us.acquire(name, LONG)], [True, True])
        for name, eu, us in locks:
            self.assertIn(eu.release(name), (False, None))
            self.assertIs(eu.acquire(name, LONG), False)
            self.assertIn(us.release(name), (True, None))
            wait_until("eu hears of the release", lambda: eu.acquire(name, LONG))

    def test_neither_release_nor_extension_crosses_a_cut(self):
        released, extended, (eu, us) = fresh_name(), fresh_name(), self.redis_py()
        self.assertEqual([eu.acquire(released, LONG), eu.acquire(extended, 60)], [True, True])
        with self.cut():
            self.assertEqual([eu.release(released), eu.extend(extended, LONG)], [True, True])
            self.assertIs(us.acquire(released, LONG), False)
            wait_until("the lease ends in us", lambda: us.acquire(extended, LONG))
        self.assertIs(us.acquire(released, LONG), True)
        self.assertEqual([eu.release(extended), us.release(extended)], [False, True])

    def test_limiters_add_up_the_hits_of_all_regions(self):
        """Each library has its clients, and the number of hits that it loses when both regions open the window."""
        limiters = {
            "flask": ([FlaskLimiter(port) for port in self.ports], 0),
            "flexible": (self.node("rate-limiter-flexible ioredis"), 0),
            "laravel": (self.laravel("limiter"), 0),
            "express": (self.node("rate-limit-redis"), 1),
            "throttle": (self.laravel("throttle"), 1),
        }

        def allowed(client, name, tries):
            return [client.hit(name, LIMIT, LONG) for _ in range(tries)].count(True)

        with self.cut():
            for name, (clients, _) in limiters.items():
                self.assertEqual([allowed(client, name + "-full", 2 * LIMIT) for client in clients], [LIMIT] * 2, name)
                self.assertEqual([allowed(client, name, 3) for client in clients], [3, 3], name)
        for name, ((eu, _), lost) in limiters.items():
            self.assertEqual(allowed(eu, name, LIMIT), LIMIT - 6 + lost, name)

    def test_laravel_adds_a_value_once_in_each_region(self):
        name, caches = fresh_name(), self.laravel("cache")
        with self.cut():
            self.assertEqual([cache.add(name, value, LONG) for cache, value in zip(caches, "ab")], [True, True])
        self.assertEqual([cache.get(name) for cache in caches], ["b", "b"])


if __name__ == "__main__":
    with npm.installed("locks_node.mjs") as LocksCutTest.folder:
        main()

#!/usr/bin/env python3
"""Debian's libraries whose locks, limiters and counters are scripts: redis-py, django-redis, Flask-Limiter, Laravel
and PHP's sessions. Their clients compete through all nodes of a region."""

import importlib.util
import os
import shutil
import subprocess
import unittest

from cluster import main
from library_errors import CALLS
from lock_checks import LONG, ROUNDS, LockChecks, fresh_name, together
from lock_clients import FlaskLimiter, PythonLock

LARAVEL_CLIENTS = ("phpredis", "predis")
SESSION = """
session_id($argv[1]);
for ($request = 0; $request < $argv[2]; ++$request) {
    session_start();
    $_SESSION['visits'] = ($_SESSION['visits'] ?? 0) + 1;
    echo $_SESSION['visits'], "\\n";
    session_write_close();
}
"""

needs_laravel = unittest.skipUnless(os.path.exists("/usr/share/php/Illuminate/Redis"), "no php-illuminate-redis")


def needs(module):
    return unittest.skipIf(importlib.util.find_spec(module) is None, module + " is not installed")


class LocksTest(LockChecks):
    def django_caches(self):
        from django.conf import settings
        if not settings.configured:
            settings.configure()
        from django_redis.cache import RedisCache
        return [RedisCache("redis://127.0.0.1:%d" % port, {}) for port in self.ports]

    def laravel(self, client, part):
        return self.programs(["php", "laravel.php", client, part], CALLS)

    @needs("redis")
    def test_redis_py_lock(self):
        import redis
        self.check_lock([PythonLock(redis.Redis("127.0.0.1", port)) for port in self.ports])

    @needs("redis")
    def test_redis_py_loads_the_scripts_of_a_transaction(self):
        import redis
        name = fresh_name()
        for number, port in enumerate(self.ports):
            client = redis.Redis("127.0.0.1", port)
            double = client.register_script("return redis.call('incrby', KEYS[1], redis.call('get', KEYS[1]))")
            with client.pipeline() as transaction:
                double([name], client=transaction.set(name, number + 1))
                self.assertEqual(transaction.incr(name).execute(), [True, 2 * number + 2, 2 * number + 3])

    @needs("django_redis")
    def test_django_redis_lock(self):
        self.check_lock([PythonLock(cache) for cache in self.django_caches()])

    @needs("django_redis")
    def test_django_redis_counts_every_increment(self):
        """If its script fails, the library reads the sum and writes it back, which loses increments silently."""
        name, caches = fresh_name(), self.django_caches() * 4
        with self.assertRaises(ValueError):
            caches[0].incr(name)
        caches[0].set(name, 0, timeout=LONG)
        sums = together(lambda cache: [cache.incr(name) for _ in range(ROUNDS)], caches)
        self.assertEqual(sorted(sum(sums, [])), list(range(1, ROUNDS * len(caches) + 1)))
        self.assertEqual(caches[1].decr(name, ROUNDS), ROUNDS * (len(caches) - 1))
        self.assert_deadline(name, LONG)

    @needs("flask_limiter")
    def test_flask_limiter(self):
        self.check_limiter([FlaskLimiter(port) for port in self.ports])

    @needs_laravel
    def test_laravel_lock(self):
        for client in LARAVEL_CLIENTS:
            with self.subTest(client):
                self.check_lock(self.laravel(client, "lock"), extends=False)

    @needs_laravel
    def test_laravel_limiter(self):
        for client in LARAVEL_CLIENTS:
            with self.subTest(client):
                self.check_limiter(self.laravel(client, "limiter"))

    @needs_laravel
    def test_laravel_throttle(self):
        """The script of Redis::throttle keeps a window in a map, and gives it a deadline of two windows."""
        name, clients = fresh_name(), self.laravel("phpredis", "throttle")
        allowed = together(lambda client: [client.hit(name, ROUNDS, LONG) for _ in range(ROUNDS)], clients)
        self.assertEqual(sum(allowed, []).count(True), ROUNDS)
        self.assert_deadline(name, 2 * LONG)

    @needs_laravel
    def test_laravel_adds_a_value_once(self):
        for client in LARAVEL_CLIENTS:
            caches, names = self.laravel(client, "cache"), [fresh_name() for _ in range(ROUNDS)]
            added = together(lambda number: [caches[number].add(name, number, LONG) for name in names], range(3))
            for name, outcomes in zip(names, zip(*added)):
                self.assertEqual(sorted(outcomes), [False, False, True], client)
                self.assertEqual(int(caches[0].get(name)), outcomes.index(True), client)
            self.assert_deadline(names[0], LONG)

    @needs_laravel
    def test_laravel_locks_out_after_five_logins(self):
        for client in LARAVEL_CLIENTS:
            self.assertEqual(self.php("login.php", client, str(self.ports[0])), "locked out after 5\n")

    def php(self, *arguments):
        done = subprocess.run(["php", *arguments], capture_output=True, text=True, timeout=120, cwd=CALLS)
        self.assertEqual((done.returncode, done.stderr), (0, ""), done.stdout)
        return done.stdout

    @unittest.skipIf(shutil.which("php") is None, "php-cli is not installed")
    def test_php_sessions_with_locking_lose_no_request(self):
        name = fresh_name()

        def visit(port):
            options = ["session.save_handler=redis", 'session.save_path="tcp://127.0.0.1:%d"' % port,
                       "session.use_cookies=0", "session.cache_limiter=", "output_buffering=On",
                       "redis.session.locking_enabled=1", "redis.session.lock_retries=10000",
                       "redis.session.lock_wait_time=5000"]
            return self.php(*("-d" + option for option in options), "-r", SESSION, name, str(ROUNDS)).split()

        visits = sum(together(visit, self.ports), [])
        self.assertEqual(sorted(map(int, visits)), list(range(1, 3 * ROUNDS + 1)))
        self.assertEqual(self.keys_of(name), [b"PHPREDIS_SESSION:" + name.encode()])


if __name__ == "__main__":
    main()

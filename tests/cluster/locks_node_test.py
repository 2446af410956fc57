#!/usr/bin/env python3
"""The Node.js libraries whose locks and limiters are scripts, and the caches that write many keys in a transaction.
Their clients compete through all nodes of a region."""

import npm
from cluster import main, wait_until
from lock_checks import LONG, ROUNDS, LockChecks, fresh_name, together


class LocksNodeTest(LockChecks):
    folder = ""  # has the libraries

    def clients(self, library):
        return self.programs(["node", "locks_node.mjs", library], self.folder)

    def test_redlock(self):
        self.check_lock(self.clients("redlock"))

    def test_mutex_of_redis_semaphore(self):
        self.check_lock(self.clients("redis-semaphore"), extends=False)

    def test_mutex_of_redis_semaphore_refreshes_until_it_is_lost(self):
        name, (holder, *_) = fresh_name(), self.clients("redis-semaphore")
        self.assertIs(holder.keep(name, LONG), True)
        (key,) = self.keys_of(name)
        deadline = self.ask("PEXPIRETIME", key)
        wait_until("the lease is extended", lambda: self.ask("PEXPIRETIME", key) > deadline)
        self.assertIs(holder.holds(name), True)
        self.assertEqual(self.ask("SET", key, "another holder"), "OK")
        wait_until("the holder notices", lambda: not holder.holds(name))
        self.assertEqual(self.ask("TTL", key), -1)

    def test_rate_limiter_flexible(self):
        for client in ("ioredis", "node-redis"):
            with self.subTest(client):
                clients, name = self.clients("rate-limiter-flexible " + client), fresh_name()
                self.check_limiter(clients)
                self.assertIsNone(clients[0].consumed(name))
                clients[1].block(name, LONG)
                self.assertIs(clients[2].hit(name, 1, 1), False)
                self.assertEqual(clients[0].consumed(name), 3)
                self.assert_deadline(name, LONG)

    def test_rate_limit_redis(self):
        clients, name = self.clients("rate-limit-redis"), fresh_name()
        self.check_limiter(clients)
        for client in clients:
            self.assertIs(client.hit(name, ROUNDS, LONG), True)
        self.assertEqual(self.ask("SCRIPT", "FLUSH"), "OK")
        self.assertIs(clients[0].hit(name, ROUNDS, LONG), True)
        self.assertEqual(clients[1].consumed(name), 4)

    def check_cache(self, library, set_many, get_many, delete_many):
        name, (first, second, third) = fresh_name(), self.clients(library)
        names, values = ["{}:{}".format(name, number) for number in range(100)], list(range(1, 101))
        first.call(set_many, [{"key": key, "value": value, "ttl": 1000 * LONG} for key, value in zip(names, values)])
        self.assertEqual(second.call(get_many, names), values)
        self.assert_deadline(name, LONG)
        third.call(delete_many, names[:50])
        self.assertEqual(first.call(get_many, names), [None] * 50 + values[50:])
        first.call(set_many, [{"key": names[0], "value": "brief", "ttl": 500}])
        wait_until("the brief value expires", lambda: len(self.keys_of(name)) == 50)
        second.clear()
        self.assertEqual(self.keys_of(name), [])
        return first, second

    def test_keyv(self):
        first, second = self.check_cache("keyv", "setMany", "getMany", "deleteMany")
        self.assertIs(first.set("there", 1), True)
        self.assertEqual(second.hasMany(["there", "absent"]), [True, False])

    def test_cache_manager(self):
        name, caches = fresh_name(), self.check_cache("cache-manager", "mset", "mget", "mdel")
        self.assertEqual([cache.wrap(name, value, 1000 * LONG) for cache, value in zip(caches, "ab")], ["a", "a"])

    def test_clients_define_commands_by_scripts(self):
        for library in ("ioredis", "node-redis"):
            self.setUp()
            name = fresh_name()
            sums = together(lambda client: client.add(name, 100), self.clients(library))
            self.assertEqual(sorted(sum(sums, [])), list(range(1, 301)), library)


if __name__ == "__main__":
    with npm.installed("locks_node.mjs") as LocksNodeTest.folder:
        main()

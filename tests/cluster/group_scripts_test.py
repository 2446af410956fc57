#!/usr/bin/env python3
"""Long scripts and large transactions on a whole database, beside expiring keys and another region's updates."""

from concurrent.futures import ThreadPoolExecutor

from cluster import SharedClusterTest, insist, main, wait_until
from resp_client import Client


class GroupScripts(SharedClusterTest):
    regions, nodes = "eu,us", 1

    def connect(self, database, node="eu-1"):
        client = self.enterContext(Client(self.cluster.port(node)))
        client.call("SELECT", database)
        insist(client, "LLEN", "nothing")
        return client

    def test_scripts_on_several_keys_let_another_regions_updates_pass(self):
        keys, rounds, running, seen = "abcd", 40, True, set()

        def repeat(client, key, loops):
            while running:
                seen.add(insist(client, "EVAL", "for i = 1, ARGV[1] + 0 do end return redis.call('GET', KEYS[1])",
                                1, key, loops))

        writer = self.connect(1)
        self.cluster.cut("eu", "us")
        for value in range(1, rounds + 1):
            for key in keys:
                insist(writer, "SET", key, value)
        with ThreadPoolExecutor(2 * len(keys)) as pool:
            runs = [pool.submit(repeat, self.connect(1, "us-1"), key, 2000000 + 300000 * i)
                    for i, key in enumerate(2 * keys)]
            try:
                wait_until("the scripts run", lambda: seen)
                self.cluster.heal()
                wait_until("the updates arrive", lambda: b"%d" % rounds in seen or len(seen) > 6)
            finally:
                running = False
        for run in runs:
            run.result()
        self.assertIn(b"%d" % rounds, seen, "the updates have entered one by one")

    def test_a_script_ends_while_its_keys_expire_and_keeps_those_that_it_has_seen(self):
        def change_all(client, command):
            client.call("EVAL", "for i = 1, 2000 do redis.call('SET', i, 1, 'PX', 10 * i) end", 1, "first")
            return client.call("EVAL", "local n = 0 for i = 1, 2000 do n = n + redis.call('EXISTS', i) "
                               "redis.call(ARGV[1], i, 1000) end for i = 1, 1e7 do end return n", 1, "first", command)

        self.assertGreater(change_all(self.connect(2), "SET"), 0)
        client = self.connect(3)
        extended = change_all(client, "EXPIRE")
        self.assertGreater(extended, 0)
        self.assertEqual(client.call("DBSIZE"), extended)

    def test_short_commands_cannot_buffer_unbounded_values(self):
        client = self.connect(4)
        client.call("SET", "large", b"x" * (8 << 20))  # A copy of zeros would be sparse.

        def is_refused():
            client.call("MULTI")
            for key in range(40):
                client.call("COPY", "large", key)
            reply = str(client.call("EXEC"))
            self.assertRegex(reply, "TIMEOUT|TOOLARGE the transaction writes more than")
            return "TOOLARGE" in reply

        wait_until("the transaction reaches the limit", is_refused)
        script = "for i = 1, 40 do redis.call('COPY', 'large', i) end"
        self.assertRegex(str(client.call("EVAL", script, 0)), "^TOOLARGE the script has used up")
        self.assertEqual(client.call("DBSIZE"), 1)


if __name__ == "__main__":
    main()

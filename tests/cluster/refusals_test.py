#!/usr/bin/env python3
"""A refusal that Redis would not make loses no data, with the real limits and at the Redis and HTTP ports."""

from any_command_test import post
from cluster import SharedClusterTest, insist, main
from resp_client import Client

TOO_FAR = 600_000_000  # A string cannot reach this offset.
MOVE = f"redis.pcall('SETRANGE', KEYS[2], {TOO_FAR}, redis.call('GET', KEYS[1])) return redis.call('DEL', KEYS[1])"


class Refusals(SharedClusterTest):
    regions, nodes, partitions = "eu", 1, 4

    def connect(self):
        client = self.enterContext(Client(self.cluster.port("eu-1")))
        insist(client, "SET", "inbox", "mail")
        return client

    def test_a_transaction_is_discarded(self):
        for copy in ("{inbox}copy", "copy"):
            for rest in ([], [("EXPIRE", copy, 99)]):
                for first in (("SETRANGE", copy, TOO_FAR, "mail"), ("EVAL", "string.rep('x', 2^30)", 1, copy)):
                    client = self.connect()
                    for words in (("MULTI",), first, ("DEL", "inbox"), *rest):
                        client.call(*words)
                    self.assertRegex(str(client.call("EXEC")), "^EXECABORT nothing was done: TOOLARGE")
                    self.assertEqual(client.call("GET", "inbox"), b"mail")

    def execute(self, client, commands):
        client.raw(b"".join(Client.encode(*words) for words in (("MULTI",), *commands, ("EXEC",))))
        return [client.read() for _ in range(len(commands) + 2)][-1]

    def test_rare_errors_discard_a_transaction_unless_redis_has_them(self):
        for lines, is_discarded in (("SET n -1e40; INCRBYFLOAT n 1e40; INCR n", True),
                                    ("EVAL local\tt={}for\ti=1,101\tdo\tt={t}end\treturn\tt 1 n", True),
                                    ("CONFIG SET maxmemory 0", True),
                                    ("SET n 9e4931; INCRBYFLOAT n 2e4931", True),
                                    ("SET n 9e4931; INCRBYFLOAT n 9e4931", False)):
            with self.subTest(lines):
                client = self.connect()
                client.call("WATCH", "inbox")
                reply = self.execute(client, [line.split(" ") for line in (*lines.split("; "), "DEL inbox")])
                self.assertEqual(str(reply).startswith("EXECABORT nothing was done"), is_discarded)
                self.assertEqual(client.call("EXISTS", "inbox"), is_discarded)

    def test_no_write_of_a_long_series_overtakes_a_refusal(self):
        client = self.connect()
        self.execute(client, [("SET", "sum", "-1e40"), ("INCRBYFLOAT", "sum", "1e40")])
        self.execute(client, [("INCR", key) for key in ("sum", *(f"count{n}" for n in range(70)))])
        self.assertEqual(client.call("KEYS", "count*"), [])

    def test_a_script_cannot_ignore_a_refusal(self):
        client, words = self.connect(), ["EVAL", MOVE, 2, "inbox", "{inbox}copy"]
        self.assertRegex(str(client.call(*words)), "^TOOLARGE")
        for headers in ({}, {"Idempotency-Key": "move-the-inbox-once"}):
            status, body, _ = post(self.cluster.port("eu-1") + 1000, words, headers=headers)
            self.assertEqual(status, 422)
            self.assertIn("TOOLARGE", str(body))
        self.assertEqual(client.call("GET", "inbox"), b"mail")

    def test_a_script_probes_for_commands(self):
        script = "return redis.pcall(unpack(ARGV)).err and redis.call('DEL', KEYS[1])"
        for probe in ("INFO", "CLUSTER INFO", "MODULE LIST", "OBJECT FREQ inbox", "JSON.GET inbox"):
            self.assertEqual(self.connect().call("EVAL", script, 1, "inbox", *probe.split()), 1, probe)

    def test_a_bulk_load_interleaves_many_groups(self):
        client = self.connect()
        commands = [words for n in range(4200) for words in (("RPUSH", n, "job"), ("SADD", "index", n))]
        self.assertEqual(self.execute(client, commands), [1] * len(commands))

    def test_a_read_of_a_stream_is_not_shortened_before_a_delete(self):
        client = self.connect()
        client.call("XGROUP", "CREATE", "log", "group", 0, "MKSTREAM")
        for _ in range(30):
            insist(client, "XADD", "log", "*", "field", "v" * (1 << 20))
        for line in ("MULTI", "XREADGROUP GROUP group reader STREAMS log >", "DEL log"):
            client.call(*line.split())
        self.assertRegex(str(client.call("EXEC"))[:80], "^EXECABORT nothing was done: TOOLARGE")
        self.assertEqual([client.call("XLEN", "log"), client.call("XPENDING", "log", "group")[0]], [30, 0])
        for line in ("MULTI", "XREADGROUP GROUP group reader STREAMS log >", "XLEN log"):
            client.call(*line.split())
        self.assertEqual(client.call("EXEC")[1], 30)


if __name__ == "__main__":
    main()

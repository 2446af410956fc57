#!/usr/bin/env python3
"""A program that was written for one Redis server works in database 0, or its operator learns why it does not."""

import hashlib
import http.client
import json

from cluster import SharedClusterTest, main
from redis_server import RedisServer
from resp_client import Client

HTTP_PORT_OFFSET = 1000  # from a node's Redis port
ADD = "return redis.call('INCRBY', KEYS[2], KEYS[1])"
LIMITER = "return redis.call('INCR', KEYS[1] .. ':' .. ARGV[1])"
BOTH_KEYS = ("EVAL", "redis.call('INCR', KEYS[1]) redis.call('INCR', KEYS[2])", 2, "a", "b")


class DefaultDatabase(SharedClusterTest):
    nodes = 1

    def test_a_limiter_passes_its_numbers_as_keys(self):
        script = "return redis.call('INCR', KEYS[1]) > tonumber(KEYS[2]) and 1 or 0"
        with Client(self.cluster.port("eu-1")) as client:
            self.assertEqual([client.call("EVAL", script, 2, "sent", 2) for _ in range(4)], [0, 0, 1, 1])

    def pipeline(self, *commands: tuple[object, ...]) -> list[object]:
        with Client(self.cluster.port("eu-1")) as client:
            client.raw(b"".join(Client.encode(*words) for words in commands))
            return [client.read() for _ in commands]

    def test_a_limiter_declares_only_the_prefix_of_its_key(self) -> None:
        for in_transaction in (False, True) * 3:
            count = ("EVAL", f"{LIMITER} -- {in_transaction}", 1, "rate", "ann")
            commands = [("SET", "rate:ann", 10), count, ("INCR", "rate:ann"), count, ("GET", "rate:ann")]
            replies = self.pipeline(*([("MULTI",), *commands, ("EXEC",)] if in_transaction else commands))
            self.assertEqual(replies[-1] if in_transaction else replies, ["OK", 11, 12, 13, b"13"])

    def test_a_key_contains_the_time(self) -> None:
        script = "return redis.call('INCRBY', KEYS[1] .. math.floor(redis.call('TIME')[1] / 60), 0)"
        self.assertEqual(self.pipeline(*[("EVAL", script, 1, "minute")] * 3), [0] * 3)

    def test_a_script_that_leaves_its_group_unexpectedly_overtakes_nothing(self) -> None:
        last, inner = (("EVAL", f"return redis.call('INCR', ARGV[1]) -- {number}", 1, "home") for number in range(2))
        self.assertEqual(self.pipeline((*last, "home"), (*inner, "home")), [1, 2])
        self.assertEqual(self.pipeline(("SET", "away", 5), (*last, "away")), ["OK", 6])
        commands = [(*inner, "away"), (*inner, "away"), ("GET", "away")]
        self.assertRegex(str(self.pipeline(*commands)), "CROSSSLOT.*CROSSSLOT.*b'6'")
        self.assertEqual(self.pipeline(*commands, (*inner, "home")), [7, 8, b"8", 3])

    def test_a_script_that_cannot_move_has_no_effect(self) -> None:
        cases = {"redis.call('INCR', 'unused' .. math.random(1e9))": "CROSSSLOT",
                 "redis.call('INCR', 'unused1') redis.call('INCR', KEYS[1])": "CROSSSLOT",
                 "redis.call('GET', KEYS[1]) redis.call('INCR', 'unused1')": "CROSSSLOT",
                 "redis.call('SET', 'atoll:topology:1', 1)": "NOPERM"}
        for script, code in list(cases.items()) * 2:
            self.assertIn(code, str(self.pipeline(("EVAL", script, 1, "unused"))))
        self.assertEqual(self.pipeline(("KEYS", "unused*")), [[]])

    def test_a_script_in_a_transaction_joins_the_group_that_it_uses(self):
        loaded, add = ADD + " -- loaded", ("EVAL", ADD, 2, 10, "n")
        digest = hashlib.sha1(loaded.encode()).hexdigest()
        cases = [([add], [10]),
                 ([("SET", "n", 1), add, ("SET", "10", 1), ("INCR", "n")], ["OK", 11, "OK", 12]),
                 ([("DEL", "10"), ("EVAL", "return redis.call('INCR', 'n')", 0), ("GET", "n")], [1, 13, b"13"]),
                 ([("SCRIPT", "LOAD", loaded), ("EVALSHA", digest, 2, 7, "n")], [digest.encode(), 20]),
                 ([("EVALSHA", digest, 2, 5, "n"), ("RENAME", "n", "m"), add, ("GET", "m")], [25, "OK", 10, b"25"]),
                 ([("EVAL", "return #KEYS", 2, "a", "b")], [2])]
        with Client(self.cluster.port("eu-1")) as client:
            client.raw(b"".join(Client.encode(*words) for case in cases for words in [("MULTI",), *case[0], ("EXEC",)]))
            for commands, replies in cases:
                self.assertEqual([client.read() for _ in range(len(commands) + 2)][-1], replies)
            for touch, replies in (("GET", [20]), ("DEL", None)):
                commands = [("WATCH", "n"), (touch, "n"), ("MULTI",), add, ("EXEC",)]
                self.assertEqual([client.call(*words) for words in commands][-1], replies)

    def test_a_push_between_two_selects_keeps_its_database(self):
        with Client(self.cluster.port("eu-1")) as client:
            for line in ("MULTI", "SET count 1", "SELECT 2", "RPUSH pushed x", "SELECT 0", "INCR count", "EXEC"):
                client.call(*line.split())
            lines = ("LLEN pushed", "SELECT 2", "LLEN pushed")
            self.assertEqual([client.call(*line.split()) for line in lines], [0, "OK", 1])

    def test_a_script_with_an_idempotency_key_runs_once(self):
        connection = http.client.HTTPConnection("127.0.0.1", self.cluster.port("eu-1") + HTTP_PORT_OFFSET)
        self.addCleanup(connection.close)
        any_key = "return redis.call('INCR', '{once}' .. math.random(1e6)) and redis.call('INCRBY', KEYS[2], KEYS[1])"
        calls = [(ADD, "2", "5", "once"), (any_key, "2", "5", "once"), (LIMITER, "1", "rate", "once")]
        for number, call in list(enumerate(calls)) * 3:
            connection.request("POST", "/v1/redis", json.dumps(["EVAL", *call]), {"Idempotency-Key": str(number)})
            response = connection.getresponse()
            self.assertEqual(response.status, 200, response.read())
        self.assertEqual(self.pipeline(("MGET", "once", "rate:once")), [[b"10", b"1"]])

    def test_dev_up_gives_the_url(self):
        self.assertRegex(self.cluster.dev("up").stdout, f"(?s)redis://127.0.0.1:{self.cluster.port('eu-1')}/1.*--whole")

    def test_the_status_names_refused_clients(self):
        self.cluster.kill("eu-1")  # The node forgets the refusals of the other cases.
        self.cluster.start("eu-1")
        self.assertEqual(self.pipeline(("EVAL", LIMITER, 1, "rate", "moved"), ("RPOPLPUSH", "a", "b")), [1, None])
        self.assertNotIn("CROSSSLOT", self.cluster.atoll("status"))
        cases = {"script": [BOTH_KEYS], "sorter": [("RPUSH", "list", 1), ("SORT", "list", "BY", "weight*")],
                 "transaction": [("MULTI",), ("INCR", "a"), BOTH_KEYS, ("EXEC",)]}
        for name, commands in cases.items():
            with Client(self.cluster.port("eu-1")) as client:
                client.call("CLIENT", "SETNAME", name)
                self.assertIn("CROSSSLOT", str([client.call(*words) for words in commands][-1]))
                client.call("CLIENT", "SETNAME", "innocent")
                self.assertEqual(client.call("EXISTS", "a", "b"), 0)
        status = " ".join(self.cluster.atoll("status").split())
        self.assertIn("for " + ", ".join(f"127.0.0.1 ({name}) in database 0" for name in cases), status)
        self.assertRegex(status, "CROSSSLOT.*hash tag.*/1 in its URL")

    def test_an_import_warns_of_scripts_and_moves(self):
        with RedisServer() as server, Client(server.port) as client:
            def warnings(source=server.url):
                client.call("SAVE")
                return self.cluster.run("import", source, "-t", self.cluster.topology).stderr

            client.call("RPUSH", "jobs", 1)
            self.assertNotIn("--whole", warnings())
            client.call("EVAL", "redis.call('RPOPLPUSH', 'jobs', 'taken')", 0)
            self.assertRegex(warnings(), "run EVAL, but.*database 0.*--whole")
            self.assertRegex(warnings(server.file), "has lists.*database 0.*--whole")
            client.call("MOVE", "taken", 1)
            self.assertNotIn("--whole", warnings() + warnings(server.file))


if __name__ == "__main__":
    main()

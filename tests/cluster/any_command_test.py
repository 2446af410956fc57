#!/usr/bin/env python3
"""Redis commands through HTTP and `atoll redis`, and the commands that describe keys and connections."""

import base64
import functools
import http.client
import json
import random
import re
import subprocess
import unittest
import urllib.error
import urllib.request

from cluster import ATOLL, Cluster, insist, main, wait_until
from installation import Installation
from redis_server import Reference
from resp_client import Client, Error


def post(port, words, query="", headers=None):
    """Returns the status, the body and the headers."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
    try:
        connection.request("POST", "/v1/redis" + query, json.dumps(words), headers or {})
        answer = connection.getresponse()
        return answer.status, json.load(answer), answer.headers
    finally:
        connection.close()


class OneCluster(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster("eu,us", 1, partitions=4))

    def connect(self):
        return self.enterContext(Client(self.cluster.port("eu-1")))

    @functools.cached_property
    def redis(self):
        return self.enterContext(Client(self.enterContext(Reference()).port))

    def setUp(self):
        self.client = self.connect()
        insist(self.client, "FLUSHALL")

    def post(self, words, query="", headers=None, node="eu-1"):
        return post(self.cluster.port(node) + 1000, words, query, headers)

    def test_replies_over_http_have_types(self):
        binary = {"base64": "/wANCg=="}
        for words, kind, value in (
                (["MSET", "a", binary, "b", 'q"\\\n\x1fé'], "status", "OK"),
                (["MGET", "a", "b", "c"], "array", [binary, 'q"\\\n\x1fé', None]),
                (["RENAME", "a", "c"], "status", "OK"), (["GET", "a"], "null", None), (["GET", "c"], "string", binary),
                (["HSET", "h", binary, ""], "integer", 1), (["HGETALL", "h"], "map", [[binary, ""]]),
                (["ZINCRBY", "z", 1.5, "m"], "real", 1.5), (["ZINCRBY", "z", "-inf", "m"], "real", "-inf"),
                (["ZMPOP", 2, "y", "z", "MIN"], "array", ["z", [["m", "-inf"]]]),
                (["SADD", "s", *range(5000)], "integer", 5000), (["SINTER", "s", "t"], "set", []),
                (["EVAL", "return ARGV", 0, '1"2\\', -10 ** 30 - 1], "array", ['1"2\\', str(-10 ** 30 - 1)]),
                (["DBSIZE"], "integer", 4), (["PUBLISH", "news", "x"], "integer", 0),
                (["EVAL", "redis.setresp(3) return {true, {err='E x'}}", 0], "array", [True, {"error": "E x"}])):
            self.assertEqual(self.post(words)[:2], (200, {"type": kind, "value": value}), words[:5])
        self.assertTrue(self.post(["INFO", "server"])[1]["value"].startswith("# Server"))
        self.assertEqual(self.post(["DBSIZE"], "?database=3")[1]["value"], 0)

    def test_errors_say_whether_the_command_has_run(self):
        self.client.call("SET", "a", "x" * (1 << 20))
        script = ["EVAL", "redis.call('incr', KEYS[1]) return {err='BUSY today'}", "1", "runs"]
        for words, status, text in (
                (["LLEN", "a"], 409, "WRONGTYPE"), (["GET"], 400, "wrong number"), (["EVAL"], 400, "wrong number"),
                ([""], 400, "unknown command"), ([], 400, "JSON array"), (["GET", None], 400, "JSON array"),
                (["MULTI"], 400, "EVAL"), (["SELECT", 1], 400, "database"), (["BLPOP", "q", 0], 400, "does not wait"),
                (["SUBSCRIBE", "c"], 400, "needs a connection"), (["CLIENT", "REPLY", "OFF"], 400, "connection"),
                (["GET", "atoll:topology:1"], 403, "NOPERM"), (["MGET"] + ["a"] * 32, 413, "31 MiB"),
                (script, 422, "BUSY today")):
            found, body, _ = self.post(words)
            self.assertEqual(found, status, words)
            self.assertIn(text, body["error"])
        self.assertEqual(self.cluster.run("redis", "-t", self.cluster.topology, "--region", "eu", *script,
                                          check=False).returncode, 1)
        self.assertEqual(self.client.call("GET", "runs"), b"2")

    def test_sessions_reach_another_region(self):
        self.cluster.cut("eu", "us")
        try:
            session = {"Atoll-Session": self.post(["SET", "mine", 1], "", {"Atoll-Session": "new"})[2]["Atoll-Session"]}
            status, body, _ = self.post(["GET", "mine"], "?deadline_ms=200", session, "us-1")
            self.assertEqual((status, body["code"], body["region"]), (503, "behind", "eu"))
            self.assertEqual(self.post(["GET", "mine"], "?on_behind=stale", session, "us-1")[2]["Atoll-Stale"], "true")
        finally:
            self.cluster.heal()
        self.assertEqual(self.post(["GET", "mine"], "?deadline_ms=60000", session, "us-1")[1]["value"], "1")

    def test_the_atoll_command(self):
        def atoll(verb, *words, given=b""):
            return subprocess.run([ATOLL, verb, "-t", self.cluster.topology, *words], input=given, capture_output=True,
                                  timeout=120).stdout

        def redis(*words, given=b""):
            return atoll("redis", "--region", "eu", "--database", "2", *words, given=given)

        self.assertEqual(redis("--stdin", "set", "k", given=b"\0\xff\n"), b"OK\n")
        self.assertEqual((redis("--raw", "get", "k"), self.client.call("GET", "k")), (b"\0\xff\n", None))
        self.assertEqual(redis("--", "ZADD", "z", "-inf", "[a,b]", "-1", ""), b"2\n")
        self.assertEqual(redis("ZRANGE", "z", "0", "-1", "WITHSCORES"), b"1) 1) [a,b]\n   2) -inf\n2) 1) \n   2) -1\n")
        self.assertEqual(json.loads(redis("ZLEXCOUNT", "z", "-", "+", "--json")),
                         {"outcome": "done", "type": "integer", "value": 2, "stale": False})
        self.assertEqual(redis("RPUSH", "l", "a", "++"), b"2\n")
        self.assertEqual(atoll("shell", given=b"use eu\nredis HSET h f \\x00\nredis HSTRLEN h f\n"), b"1\n1\n")

    def test_the_atoll_command_keeps_text_that_its_parser_could_interpret(self):
        texts = ['"a"', "'a'", "`a`", r'"a\n"', r"\u0041", r'B"(\x41)"', "[a,b]", "[[aa]]", "[]", "1_000", "1'000",
                 "0o7", " 1 ", "dev.up", "%%", "{}"]
        for items in (texts, ["{}"], ["{}", ""], ["{}", "%%"]):
            self.cluster.atoll("rpush", "--region", "eu", "{}", *items)
            self.assertEqual(self.client.call("LPOP", "{}", 100), [item.encode() for item in items])
        for text in texts:
            self.cluster.atoll("set", "--region", "eu", text, text)
            self.assertEqual(self.client.call("GETDEL", text), text.encode())

    def test_streams_sketches_and_field_ttls_are_shown(self):
        for words in ("XADD log 1-1 text " + "x" * 1000, "XGROUP CREATE log workers 0", "PFADD seen a b c",
                      "HSET h f 1", "XREADGROUP GROUP workers block STREAMS log >",
                      "HEXPIREAT h 4102444800 FIELDS 1 f"):
            self.assertEqual(self.post(words.split())[0], 200, words)
        self.assertEqual(self.post("XREAD STREAMS log none 0 0".split())[1]["value"][0][0], "log")
        self.assertEqual(self.post("XREAD BLOCK 0 STREAMS log $".split())[0], 400)
        self.assertIn(self.client.call("MEMORY", "USAGE", "log"), range(1000, 1200))
        for key, text in (("log", "1-1 text xxx"), ("log", "consumer group workers"), ("log", "last delivered 1-1"),
                          ("seen", "HyperLogLog of about 3 "), ("h", "field f, expires 2100-01-01")):
            self.assertIn(text, self.cluster.atoll("inspect", key, check=False))
        for key, text in (("log", "atoll redis XRANGE log"), ("seen", "atoll redis PFCOUNT seen")):
            self.assertIn(text, self.cluster.run("get", key, "--json", "--region", "eu", "-t", self.cluster.topology,
                                                 check=False).stderr)
        with self.assertRaises(urllib.error.HTTPError) as refused:
            urllib.request.urlopen("http://127.0.0.1:{}/v1/kv/log".format(self.cluster.port("eu-1") + 1000))
        self.assertIn(b"found a stream", refused.exception.read())

    def test_key_specifications_are_those_of_redis(self):
        def described(client):
            """Leaves out the notes, which precede the three other fields of a specification."""
            return {one[0]: (one[3:6], [spec[-6:] for spec in one[8]])
                    for command in client.call("COMMAND") for one in command[9] or [command]}

        for words in ("SET a get", "SET a 1 GET", "ZUNIONSTORE a 2 b c", "SORT a GET store STORE b",
                      "LMOVE a b LEFT LEFT", "EVAL x 1 a b", "MEMORY USAGE a", "BLMPOP 0 3 a LEFT", "MSET a 1 b 2"):
            asked = ["COMMAND", "GETKEYSANDFLAGS", *words.split()]
            self.assertEqual(self.client.call(*asked), self.redis.call(*asked), words)
        own, theirs = described(self.client), described(self.redis)
        differing = {name.decode() for name in own if name in theirs and own[name] != theirs[name]}
        self.assertLessEqual(differing, {"pfcount", "sort", "sort_ro", "spublish", "ssubscribe",
                                         "sunsubscribe", "xreadgroup", "hgetex", "hsetex"})

    def test_replies_are_left_out_as_in_redis(self):
        choices = ["CLIENT REPLY ON", "CLIENT REPLY ON", "CLIENT REPLY OFF", "CLIENT REPLY SKIP", "CLIENT REPLY X",
                   "PING", "INCR a", "MGET a b", "COPY a b REPLACE", "GET", "EVAL return(1) 0",
                   "MULTI\r\nINCR a\r\nINCR b\r\nEXEC", "MULTI\r\nINCR a\r\nEXEC"]
        lines = [*random.Random(1).choices(choices, k=400), "CLIENT REPLY OFF", "RESET", "CLIENT REPLY OFF",
                 "SUBSCRIBE c", "QUIT\r\n"]
        for client in (self.client, self.redis):
            client.socket.sendall("\r\n".join(lines).encode())
        self.assertEqual(self.client.file.read().split(), self.redis.file.read().split())

    def test_clients_are_killed(self):
        blocked, listener = self.connect(), self.connect()
        number = blocked.call("CLIENT", "ID")
        blocked.socket.sendall(b"PING\r\nBLPOP jobs 0\r\n")
        blocked.read()
        listener.call("SUBSCRIBE", "news")
        self.assertEqual([self.client.call("CLIENT", "KILL", "ID", number) for _ in range(2)], [1, 0])
        self.assertEqual((self.client.call("RPUSH", "jobs", 1), blocked.file.read()), (1, b""))
        self.assertEqual(self.client.call("LLEN", "jobs"), 1)
        self.assertEqual(self.post(["CLIENT", "KILL", "TYPE", "pubsub"])[1]["value"], 1)
        self.assertTrue(listener.at_end())
        for words in ("ID 0", "TYPE x", "SKIPME x", "ID 1 TYPE", "nobody"):
            self.assertEqual(*(one.call("CLIENT", "KILL", *words.split()) for one in (self.client, self.redis)))
        self.assertEqual(self.client.call("CLIENT", "KILL", "{}:{}".format(*self.client.socket.getsockname())), "OK")
        self.assertTrue(self.client.at_end())

    def test_sizes_and_the_role(self):
        items = ["%01000d" % i for i in range(100)]
        pairs = [word for pair in enumerate(items) for word in pair]
        for name, words in (("SET", ["".join(items)]), ("SADD", items), ("RPUSH", items), ("HSET", pairs),
                            ("ZADD", pairs)):
            self.client.call(name, name, *words)
            for options in ((), ("SAMPLES", 0)):
                self.assertIn(self.client.call("MEMORY", "USAGE", name, *options), range(100_000, 110_000), name)
        for words in ("ROLE", "MEMORY USAGE none", "MEMORY USAGE k SAMPLES -1", "MEMORY USAGE k SAMPLES"):
            self.assertEqual(self.client.call(*words.split()), self.redis.call(*words.split()))

    def test_struct_agrees_with_redis(self):
        dice = random.Random(1)
        letters = "< > ! !2 !3 x b B h H l L T i I i3 I7 i8 I12 i33 f d s c c3 c0 Bc0 ?".split() + [" "]
        scripts = ["return struct.size(ARGV[1])", "return struct.pack(unpack(ARGV))",
                   "local t = {struct.unpack(ARGV[1], ARGV[8], #ARGV[2] - 1)} "
                   "for i = 1, #t do t[i] = t[i] == t[i] and tostring(t[i]) end return t"]
        for _ in range(300):
            words = ["".join(dice.choices(letters, k=3)),
                     *dice.choices(["0", "-1", "2.5", "300", "-70000", "1e19"], k=6),
                     bytes(dice.choices(b"\0\1\2a\xff", k=20))]
            for script in scripts:
                replies = [client.call("EVAL", script, 0, *words) for client in (self.client, self.redis)]
                self.assertEqual(*(Error if isinstance(one, Error) else one for one in replies), (script, words))


class Rights(unittest.TestCase):
    def test_a_command_has_the_rights_of_its_sender(self):
        with Installation() as site:
            site.make_users_and_certificate()
            added = site.atoll("access", "add", "app", "--write", "own:*", "--read", "shared:*").stdout
            password = max(re.findall(r"[\w-]+", added), key=len)
            site.start("eu-1", site.topology("topology.toml", "eu-1"), "--config", site.path("users.toml"))
            port = site.port("eu-1", "http")
            app = {"Authorization": "Basic " + base64.b64encode(b"app:" + password.encode()).decode()}
            wait_until("the node serves", lambda: post(port, ["DBSIZE"], "", app)[0] != 503)
            site.atoll("redis", "-t", "topology.toml", "--key", "ops.key", "MSET", "secret", "1", "shared:a", "2")
            self.assertEqual(site.atoll("redis", "-t", "topology.toml", "GET", "secret", check=False).returncode, 1)
            self.assertEqual(post(port, ["PING"])[0], 401)
            self.assertEqual(post(port, ["KEYS", "*"], "", app)[1]["value"], ["shared:a"])
            self.assertEqual(post(port, ["COPY", "shared:a", "own:a"], "", app)[1]["value"], 1)
            for words in ("GET secret", "COPY own:a shared:b", "SORT own:l STORE shared:b", "MEMORY USAGE secret",
                          "ZUNIONSTORE own:z 1 secret", "FLUSHALL", "CLIENT KILL TYPE normal"):
                self.assertEqual(post(port, words.split(), "", app)[0], 403, words)


if __name__ == "__main__":
    main()

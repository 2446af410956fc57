#!/usr/bin/env python3
"""Writes that wait for other regions, through every port (G16)."""

import base64
import contextlib
import http.client
import itertools
import json
import os
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster, ClusterTest, insist, long_only, main, rounds, wait_until
from resp_client import Client, Error

HTTP_PORT_OFFSET = 1000  # from a node's Redis port
RESET = "local old = redis.call('get', KEYS[1]) redis.call('set', KEYS[1], 0) return tonumber(old)"
RELEASE = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call('del', KEYS[1])"
SAVE = "-- Saves the value in redis\nreturn redis.call('set', KEYS[1], 5)"
USERS = 'plain = "any"\n[[user]]\nname = "default"\nwrite = ["*"]\nmay = ["operate"]\nsecrets = ["none"]\n'


def pipeline(client, *lines):
    """Returns the replies, with only the code of each error."""
    client.raw(b"".join(Client.encode(*line.split()) for line in lines))
    replies = [client.read() for _ in lines]
    return [str(reply).split()[0] if isinstance(reply, Error) else reply for reply in replies]


def over_http(cluster, method, path, body=None, headers=None, field="code"):
    """Returns the status, and a field of an error."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", cluster.port("eu-1") + HTTP_PORT_OFFSET)) as site:
        site.request(method, path, body, headers or {})
        answer = site.getresponse()
        return answer.status, json.load(answer)[field] if answer.status >= 400 else None


def script(source, *keys):
    return [["EVAL", source, len(keys), *keys]]


def transaction(*commands):
    return [["MULTI"], *(one.split() if isinstance(one, str) else one for one in commands), ["EXEC"]]


def last_replies(client, *programs):
    """Pipelines the programs, and returns the last reply of each, with only the code of an error."""
    client.raw(b"".join(Client.encode(*command) for program in programs for command in program))
    replies = [[client.read() for _ in program][-1] for program in programs]
    return [str(reply).split()[0] if isinstance(reply, Error) else reply for reply in replies]


class Waits(ClusterTest):
    def check_linked(self, cluster, client):
        self.assertEqual(pipeline(client, "INCR n", "ATOLL.WAIT 2 0"), [1, 2])
        self.assertEqual(cluster.atoll("get", "n", "--region", "us"), "1")
        self.assertEqual(pipeline(client, "WAIT 1 10", "WAITAOF 1 0 0", "WAIT 1 -1", "ATOLL.REGIONS 0"),
                         [0, [1, 0], "ERR", "ERR"])
        self.assertEqual(pipeline(client, "MULTI", "ATOLL.WAIT 2 0", "EXEC"), ["OK", "NOTOFFERED", "EXECABORT"])
        self.assertEqual(pipeline(client, "ATOLL.REGIONS 3", "INCR n", "GET n"), ["OK", "UNAVAILABLE", b"1"])
        self.assertIn("writes have to reach 3 regions", cluster.atoll("status", check=False))
        self.assertEqual(pipeline(client, "ATOLL.REGIONS 2 60000", *["INCR n"] * 1500), ["OK", *range(2, 1502)])
        large = bytes(1 << 20)
        client.call("SET", "large", large)
        self.assertEqual(pipeline(client, "MULTI", "INCR m", *["GET large"] * 3, "EXEC")[-1], [1, large, large, large])
        self.assertEqual(over_http(cluster, "PUT", "/v1/kv/k?regions=2&deadline_ms=60000", "v"), (204, None))
        self.assertEqual(over_http(cluster, "PUT", "/v1/kv/k?regions=3", "v"), (400, "invalid"))
        cluster.atoll("set", "k", "v", "--region", "eu", "--write-regions", "2")

    def check_refusals(self, cluster, client):
        """Only the programs that destroy what they have read are refused, also within a bundle."""
        harmless = [script(SAVE, "{a}b"), transaction("DEL {a}b")]
        refused = [script(RESET, "a"), transaction("GET a", "SET a 0"), transaction(*script(RESET, "a")),
                   transaction("GET a", "DEL a", "INCR b"), transaction("INCR b", "INCR c", *script(RESET, "a"))]
        self.assertEqual(last_replies(client, *harmless, *refused),
                         ["UNREPLICATED", "UNREPLICATED", "UNAVAILABLE", *["EXECABORT"] * 4])
        rewrite = script("return redis.call('set', KEYS[1], redis.call('get', KEYS[1]))", "a")
        self.assertEqual(last_replies(client, rewrite), ["UNREPLICATED"])
        self.assertEqual(pipeline(client, "BITFIELD a SET u8 0 0", "RPUSH jobs a"), ["UNAVAILABLE"] * 2)
        self.assertEqual(pipeline(client, "RPUSH jobs b"), ["UNREPLICATED"])
        self.assertEqual(pipeline(client, "SADD x 7", "MULTI", "SUNION x y", "DEL x")[0], "UNREPLICATED")
        client.raw(Client.encode("EXEC"))
        self.assertIn("UNAVAILABLE", str(client.read()))
        for headers in {}, {"Idempotency-Key": "reset"}:
            body = json.dumps(["EVAL", RESET, "1", "a"])
            self.assertEqual(over_http(cluster, "POST", "/v1/redis?regions=2", body, headers), (503, "unavailable"))
        self.assertEqual(client.call("GET", "a"), b"1")

    def check_cut(self, cluster, client):
        self.assertEqual(pipeline(client, "ATOLL.REGIONS 2 50", "SETNX a 1", "GET a", "SETNX a 1", "ATOLL.WAIT 2 50"),
                         ["OK", "UNREPLICATED", b"1", "UNREPLICATED", 1])
        self.assertIn("too few regions have confirmed", cluster.atoll("status", check=False))
        with Client(cluster.port("eu-1")) as other:
            self.assertEqual(pipeline(other, "ATOLL.WAIT 2 50", "ATOLL.WAIT 2 50"), [1, 1])
            self.assertEqual(pipeline(other, "RPUSH jobs a", "RESET", "ATOLL.WAIT 2 50"), [1, "RESET", 1])
        wait_until("the node notices the cut", lambda: pipeline(client, "LPOP none") == ["UNAVAILABLE"])
        self.assertEqual(pipeline(client, "BRPOP jobs 1", "LLEN jobs"), ["UNAVAILABLE", 1])
        self.check_refusals(cluster, client)
        client.raw(b"MULTI\r\nINCR m\r\nGET large\r\nGET large\r\nEXEC\r\n")
        self.assertEqual([client.read() for _ in range(4)], ["OK", "QUEUED", "QUEUED", "QUEUED"])
        with self.assertRaises(EOFError, msg="a large reply must stay incomplete"):
            client.read()
        once = {"Idempotency-Key": "once"}
        for method, path, headers in [("POST", "redis", {})] + 2 * [("POST", "redis", once), ("PUT", "kv/k", once)]:
            self.assertEqual(over_http(cluster, method, f"/v1/{path}?regions=2&deadline_ms=1000", '["INCR", "b"]',
                                       headers),
                             (424, "unreplicated"))
        self.assertEqual(cluster.atoll("get", "b", "--region", "eu"), "2")
        failed = cluster.run("set", "-t", cluster.topology, "k", "v", "--region", "eu", "--write-regions", "2",
                             check=False)
        self.assertEqual(failed.returncode, 3, failed.stderr)
        with ThreadPoolExecutor(40) as pool:  # These are more requests than the HTTP port has ordinary workers.
            writes = [pool.submit(over_http, cluster, "PUT", "/v1/kv/k?regions=2&deadline_ms=60000", "w")
                      for _ in range(40)]
            wait_until("all writes wait", lambda: cluster.status("eu-1")["copy_waits_open"] == 40)
            self.assertEqual(over_http(cluster, "PUT", "/v1/kv/k", "x"), (204, None))
            cluster.heal()
            self.assertEqual({write.result() for write in writes}, {(204, None)})

    def check_user(self, cluster):
        users = os.path.join(cluster.dir, "access.toml")
        with open(users, "w") as file:
            file.write(USERS)
        for regions in "3", "1", "2":
            cluster.run("access", "limit", "default", "--regions", regions, "--file", users)
        cluster.run("access", "add", "other", "--read", "*", "--file", users)
        self.assertRegex(cluster.run("access", "list", "--file", users).stdout, r"(?i)regions *\ndefault .* 2 *\n")
        cluster.add_settings(f'[access]\nfile = "{users}"\n')
        cluster.kill("us")
        with Client(cluster.port("eu-1")) as client:
            self.assertEqual(pipeline(client, "ATOLL.REGIONS 1 50", "ATOLL.REGIONS", "INCR n"),
                             ["OK", [2, 50], "UNREPLICATED"])
        self.assertEqual(over_http(cluster, "PUT", "/v1/kv/k?deadline_ms=1000", "v"), (424, "unreplicated"))

    def test_g16_every_port_waits_for_the_other_region(self):
        with Cluster(regions="eu,us", nodes=1, partitions=4) as cluster, Client(cluster.port("eu-1")) as client:
            self.check_linked(cluster, client)
            cluster.cut("eu", "us")
            self.check_cut(cluster, client)
            self.check_user(cluster)


class SlowRegions(ClusterTest):
    def test_a_timeout_loses_no_popped_item(self):
        with Cluster(regions="eu,us", nodes=1, partitions=4, wan_delay="400ms") as cluster, \
                Client(cluster.port("eu-1")) as client:
            pipeline(client, "RPUSH q a b c d e f g h", "SADD s m", "MSET k 1 l 2 m 3", "ATOLL.WAIT 2 0",
                     "ATOLL.REGIONS 2 1")
            self.assertEqual(pipeline(client, "LPOP q", "INCR n", "BLPOP none q 1", "SPOP s", "GETDEL k", "DEL k"),
                             [b"a", "UNREPLICATED", [b"q", b"b"], b"m", b"1", "UNREPLICATED"])
            self.assertEqual(pipeline(client, "MULTI", "GET l", "DEL l", "EXEC")[-1], [b"2", 1])
            self.assertEqual(pipeline(client, "MULTI", "GET m", "INCR m", "EXEC")[-1], "UNREPLICATED")
            take = "local v = redis.call('lindex', 'q', 0) redis.call('ltrim', 'q', 1, -1) return v"
            self.assertEqual(client.call("EVALSHA", client.call("SCRIPT", "LOAD", take), 1, "q"), b"c")
            self.assertEqual(over_http(cluster, "POST", "/v1/redis?regions=2&deadline_ms=750", '["LPOP", "q"]'),
                             (200, None))
            self.assertEqual(cluster.atoll("lpop", "q", "--region", "eu", "--write-regions", "2", "--deadline",
                                           "750"), "e")
            self.assertEqual(over_http(cluster, "POST", "/v1/redis?regions=2&deadline_ms=750", '["GETSET", "m", 0]',
                                       field="result"), (424, {"type": "string", "value": "4"}))
            self.assertEqual(cluster.atoll("redis", "--region", "eu", "--write-regions", "2", "--deadline", "750",
                                           "GETSET", "m", "5", check=False), "0")
            self.check_pops_that_store(cluster, client)
            for database in 0, 1:
                self.check_reported_effects(client, database)
            self.check_stopping_node(cluster, client)

    def check_stopping_node(self, cluster, client):
        pipeline(client, "SELECT 0", "SET m old", "ATOLL.WAIT 2 0")
        processes = cluster.processes()
        os.kill(processes["us-1"]["pid"], signal.SIGSTOP)
        try:
            client.raw(b"MULTI\r\nGETSET m new\r\nGET absent\r\nEXEC\r\n")
            wait_until("the write waits", lambda: cluster.status("eu-1")["copy_waits_open"] == 1)
            os.kill(processes["eu-1"]["pid"], signal.SIGTERM)
            error = str([client.read() for _ in range(4)][-1])
        finally:
            os.kill(processes["us-1"]["pid"], signal.SIGCONT)
        self.assertEqual(self.result_in(error), ["old", None])

    def test_a_stopping_node_delivers_large_removed_values(self):
        text, zeros = b"v" * (2 << 20), bytes(8 << 20)
        programs = [[["GETSET", "zeros", 0]], transaction("GETSET a 0", "GETSET b 0"),
                    transaction("GETSET {c}1 0", "GET absent{c}", "GETSET {c}2 0"),
                    transaction("GET {d}1", "SET {d}2 0") + [["GETDEL", "{d}3"]], transaction("GET {d}1", "SET {d}4 0")]
        with Cluster(regions="eu,us", nodes=1, partitions=4) as cluster, contextlib.ExitStack() as stack:
            clients = [stack.enter_context(Client(cluster.port("eu-1"))) for _ in programs]
            clients[0].call("MSET", "zeros", zeros, "a", text, "b", 1, "{c}1", text, "{c}2", 2, "{d}1", text, "{d}3", 3)
            clients[0].call("ATOLL.WAIT", 2, 0)
            processes = cluster.processes()
            os.kill(processes["us-1"]["pid"], signal.SIGSTOP)
            stack.callback(os.kill, processes["us-1"]["pid"], signal.SIGCONT)
            pool = stack.enter_context(ThreadPoolExecutor(len(programs)))
            runs = [pool.submit(self.run_waiting, *pair) for pair in zip(clients, programs)]
            wait_until("the writes wait", lambda: cluster.status("eu-1")["copy_waits_open"] >= len(programs))
            os.kill(processes["eu-1"]["pid"], signal.SIGTERM)
            alone, across, within, before_pop = (run.result() for run in runs[:-1])
            self.assertIsNotNone(runs[-1].exception(), "a reply without removed data is cut off")
        self.assertTrue(base64.b64decode(self.result_in(alone[-1])["base64"]) == zeros)
        self.assertTrue(across[-1][:-1] == [text] and within[-1][:-1] == [text, None])
        self.assertEqual([self.result_in(across[-1][-1]), self.result_in(within[-1][-1])], ["1", "2"])
        failed = before_pop[-2]  # The error replaces the whole reply unless that reply has begun.
        self.assertRegex(str(failed[-1] if isinstance(failed, list) else failed), "^UNREPLICATED ")
        self.assertEqual(before_pop[-1], b"3")

    @staticmethod
    def run_waiting(client, program):
        client.call("ATOLL.REGIONS", 2, 60000)
        client.raw(b"".join(Client.encode(*command) for command in program))
        return [client.read() for _ in program]

    def result_in(self, error):
        sentence, _, result = str(error).partition("; result: ")
        self.assertRegex(sentence[:100], "^UNREPLICATED ")
        return json.loads(result)["value"]

    def check_reported_effects(self, client, database):
        """The keys of database 0 lie in several groups, and the requests on database 1 share bundles."""
        pipeline(client, f"SELECT {database}", *(f"SET v{i} 7" for i in range(13)), "HSET h f 7", "RPUSH r 7 8")
        digest = client.call("SCRIPT", "LOAD", RESET)
        cases = [
            (transaction("GET v1", "SET v1 0"), [b"7", "OK"]),
            (transaction("GET v0", "SET other 0"), "UNREPLICATED"),
            (transaction("HGET h f", "HSET h new 0"), "UNREPLICATED"),
            (transaction("HGET h f", "HSET h f 0"), [b"7", 0]),
            (transaction("LRANGE r 0 0", "LTRIM r 1 -1"), [[b"7"], "OK"]),
            (transaction("GET v0", "EXPIRE v0 1000"), "UNREPLICATED"),
            (transaction("GET v2", "EXPIRE v2 0"), [b"7", 1]),
            (transaction("GET v3", "DECRBY v3 7"), [b"7", 0]),
            (transaction("MGET v4 v5", "MSET v4 0 v5 0"), [[b"7", b"7"], "OK"]),
            (transaction("SET other 1", *script(RESET, "v6")), ["OK", 7]),
            (transaction("GET v7", *script(SAVE, "v7")), [b"7", "OK"]),
            (transaction("SET other 1", "GETSET v8 0"), ["OK", b"7"]),
            (transaction("INCR other", "INCR n"), "UNREPLICATED"),
            (transaction("SADD x 7", "SUNIONSTORE y x z", "SMEMBERS y", "DEL x y"), [1, 1, [b"7"], 2]),
            (script("return redis.call('set', KEYS[1], 0, 'GET')", "v9"), b"7"),
            (script(SAVE, "other"), "UNREPLICATED"),
            (script("return redis.call('get' .. 'del', KEYS[1])", "v10"), b"7"),
            (script("return redis.call('in' .. 'cr', KEYS[1]) or redis.call('lpop', KEYS[1])", "n"), "UNREPLICATED"),
            ([["EVALSHA", digest, 1, "v11"]], 7),
            ([["SET", "lock", "t" * 32], ["EVAL", RELEASE, 1, "lock", "t" * 32]], "UNREPLICATED"),
            (script(RESET, "absent"), "UNREPLICATED"),
            (transaction("SADD c 7 8", "SCARD c", "DEL c"), [2, 2, 1]),
            (transaction("RPUSH r 9", "LTRIM r -2 -1"), "UNREPLICATED"),
            (transaction("LLEN r", "DEL r"), [2, 1]),
            ([["SET", "bits", "7"], "BITFIELD bits SET u8 0 9".split()], [ord("7")]),
            (transaction("BITFIELD bits SET u8 0 0"), [[9]]),
            (transaction("SETBIT bits 0 1", "BITFIELD bits INCRBY u8 0 1"), "UNREPLICATED"),
            (transaction("SET c 7", "RENAME c {c}d", "INCR c"), "UNREPLICATED"),
            (transaction("GET c", "RENAME c {c}d", "DEL {c}d"), [b"1", "OK", 1]),
            (transaction("INCR {c}d", "SET c 7", "RENAME c d"), "UNREPLICATED"),
            (transaction("DELIFEQ d 7"), "UNREPLICATED"),
            (transaction("GET v12", "FLUSHDB"), [b"7", "OK"]),
        ]
        if database == 1:
            take_names = "local names = redis.call('keys', 'v0*') redis.call('del', names[1]) return names"
            cases.insert(-1, (script(take_names, "v0"), [b"v0"]))
        programs = [program for program, _ in cases]
        self.assertEqual(list(zip(programs, last_replies(client, *programs))), cases)

    def check_pops_that_store(self, cluster, client):
        """These replies neither fail nor arrive before the other region has the writes."""
        pipeline(client, "ATOLL.WAIT 2 0")
        failed = cluster.status("eu-1")["copy_waits_failed"]
        script = "local call = redis.call call('incr', '{q}n') return redis.call('lpop', 'q')"
        pid = cluster.processes()["us-1"]["pid"]
        os.kill(pid, signal.SIGSTOP)
        try:
            client.raw(Client.encode("EVAL", script, 1, "q") + b"MULTI\r\nINCR {q}n\r\nLPOP q\r\nEXEC\r\n")
            wait_until("both waits time out", lambda: cluster.status("eu-1")["copy_waits_failed"] >= failed + 2)
            wait_until("both waits go on", lambda: cluster.status("eu-1")["copy_waits_open"] == 2)
        finally:
            os.kill(pid, signal.SIGCONT)
        self.assertEqual([client.read() for _ in range(5)], [b"f", "OK", "QUEUED", "QUEUED", [2, b"g"]])
        self.assertEqual(cluster.atoll("get", "{q}n", "--region", "us"), "2")


class FullNodes(ClusterTest):
    @long_only
    def test_a_write_without_room_for_its_wait_does_not_run(self):
        """Each wait covers all partitions, and counts as 128 KiB."""
        with Cluster(regions="eu,us", nodes=1, partitions=256) as cluster, Client(cluster.port("eu-1")) as client:
            cluster.cut("eu", "us")
            insist(client, "SET", "k", "old")
            for _ in range(800):
                self.enterContext(Client(cluster.port("eu-1"))).raw(b"ATOLL.WAIT 2 0\r\n")
            wait_until("all clients wait", lambda: cluster.status("eu-1")["copy_waits_open"] == 800)
            self.assertEqual(pipeline(client, "ATOLL.REGIONS 2 1", "SET k new", "GET k"), ["OK", "BUSY", b"old"])


class DestroyedRegions(ClusterTest):
    @staticmethod
    def write_until_killed(port, name, regions, acknowledged):
        with contextlib.suppress(OSError, EOFError), Client(port) as client:
            client.call("ATOLL.REGIONS", regions)
            for batch in itertools.count():
                keys = [f"{name}:{batch}:{i}" for i in range(1 if regions == 1 else 10)]
                client.raw(b"".join(Client.encode(("SET", "SADD", "RPUSH", "INCRBY")[batch % 4], key, 1)
                                    for key in keys))
                for key in keys:
                    if not isinstance(client.read(), Error):
                        acknowledged.append(key)

    def destroy_region(self):
        """One client requires no other region. Its losses show that the test can detect a loss."""
        cluster = Cluster(wan_delay="30ms")
        cluster.placement += ["--partitions", "16"]
        with cluster:
            safe, plain = [], []
            loads = [(cluster.port(node), node, 2, safe) for node in cluster.names("eu")]
            loads += [(cluster.port("eu-1"), "plain", 1, plain)]
            writers = [threading.Thread(target=self.write_until_killed, args=load, daemon=True) for load in loads]
            for writer in writers:
                writer.start()
            wait_until("writes are acknowledged", lambda: len(safe) >= 500)
            cluster.kill("eu")
            for writer in writers:
                writer.join()
            cluster.dev("remove", "eu", "--dead")
            for node in ("us-1", "ap-1"):
                with Client(cluster.port(node)) as client:
                    self.assertEqual(insist(client, "EXISTS", *safe), len(safe), node)
                    lost = len(plain) - insist(client, "EXISTS", *plain)
            print(f"all {len(safe)} writes with two regions survive; {lost} of {len(plain)} other writes are lost",
                  flush=True)

    @long_only
    def test_g16_no_acknowledged_write_is_lost_with_its_region(self):
        for _ in range(rounds(20)):
            self.destroy_region()


if __name__ == "__main__":
    main()

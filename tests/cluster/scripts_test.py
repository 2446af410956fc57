#!/usr/bin/env python3
"""Scripts on real nodes: their replies beside Valkey's, their texts among the nodes of a region, and their
effects between regions."""

import hashlib
import http.client
import json

from cluster import LONG_RUN, WAIT_SECONDS_MAX, SharedClusterTest, main, wait_until
from redis_server import Reference, agrees
from resp_client import Client, Error
from session_test import HTTP_PORTS

ALIKE = [
    "return {1, 2.9, -2.9, 'a', true, false, {ok = 'fine'}, {err = 'MINE no'}, {}, {{7}}, nil, 'behind'}",
    "return {KEYS[1], #KEYS, ARGV[1], ARGV[2], #ARGV}",
    "return {map = {a = 1}}",
    "return {set = {a = true}}",
    "redis.setresp(3) return {true, false}",
    "return redis.error_reply('word')",
    "return redis.status_reply('all well')",
    "return redis.call('set', KEYS[1], 1800000000000000 + 1) and redis.call('get', KEYS[1])",
    "redis.call('set', KEYS[1], 0.25) return redis.call('get', KEYS[1])",
    "return {double = 0.1}",
    "return {redis.call('get', KEYS[1]), redis.call('type', KEYS[1]).ok, redis.call('mget', KEYS[1], KEYS[1])}",
    "redis.call('set', KEYS[1], 0, 'ex', 60, 'nx') "
    "return {redis.call('incrby', KEYS[1], 2), redis.call('ttl', KEYS[1])}",
    "redis.call('incr', KEYS[1]) redis.call('expire', KEYS[1], 60) redis.call('append', KEYS[1], 'x') "
    "return {redis.call('get', KEYS[1]), redis.call('ttl', KEYS[1])}",
    "redis.call('hset', KEYS[1], 'a', 1) redis.call('hincrby', KEYS[1], 'a', 2) redis.setresp(3) "
    "return redis.call('hgetall', KEYS[1])",
    "redis.call('sadd', KEYS[1], 'a', 'b') redis.call('srem', KEYS[1], 'a') redis.setresp(3) "
    "return {redis.call('smembers', KEYS[1]), redis.call('spop', KEYS[1]), redis.call('exists', KEYS[1])}",
    "redis.call('sadd', KEYS[1], 'a') return {redis.pcall('get', KEYS[1]), pcall(redis.call, 'incr', KEYS[1])}",
    "return redis.call('hincrby', KEYS[1], 'a', 'b')",
    "\nerror('mine')",
    "return nothing",
    "return 1 +",
    "return cjson.encode({{}, {1, 2}, {a = cjson.null}, 1 / 3, 1e100, 'a/\\0\\127', {[3] = 1}})",
    "return cmsgpack.pack({1, -200, 0.5, 0.1, 2^40, {a = 'b'}, {}}, nil, ('x'):rep(40))",
    "return {cmsgpack.unpack_limit(cmsgpack.pack(1, {2, {3}}, 4), 2)}",
    "return {bit.tohex(-1, -4), bit.rol(0x80000001, 33), bit.arshift(-8, 1), bit.rshift(-8, 1), bit.bswap(1), "
    "bit.bnot(2^32 + 5), bit.bxor(1, 2, 7)}",
    "return {server.call('echo', 1e16), server.pcall('echo', -0.5), server == redis, type(os.clock())}",
    "return redis.sha1hex(ARGV[1])",
    "local c, k = redis.call, KEYS[1] for i = 1, 1500 do c('rpush', k, i) end return {c('ltrim', k, -9999, 9999), "
    "c('ltrim', k, -1200, -270), c('lpop', k, 257), c('rpop', k, 9999), c('lpop', k, 300)}",
    "local c, k = redis.call, KEYS[1] for i = 1, 900 do c('zadd', k, i, i) end "
    "return {redis.pcall('ltrim', k, 0, 1), c('zpopmax', k, 512), c('zpopmin', k, 9999)}",
]
TICKET = "local n = (redis.call('get', KEYS[1]) or 0) + 1 redis.call('set', KEYS[1], n) return n"
SLIDING_WINDOW = """redis.call('zremrangebyscore', KEYS[1], '-inf', ARGV[1] - 60000)
if redis.call('zcard', KEYS[1]) >= 1000 then return 0 end
redis.call('zadd', KEYS[1], ARGV[1], ARGV[1])
return redis.call('pexpire', KEYS[1], 600000)"""


def digest(text):
    return hashlib.sha1(text.encode()).hexdigest()


class ScriptsTest(SharedClusterTest):
    regions = "eu,us"

    @classmethod
    def prepare(cls):
        with Client(cls.cluster.base_port + 1) as client:
            wait_until("the nodes take deadlines", lambda: client.call("SET", "ready", 1, "EX", 1) == "OK")

    def client(self, node):
        return self.enterContext(Client(self.cluster.port(node)))

    def assert_error(self, reply, pattern):
        self.assertIsInstance(reply, Error)
        self.assertRegex(reply.args[0], pattern)

    def test_a_pipeline_mixes_long_scripts_with_a_transaction_and_each_runs_its_own_source(self):
        for node in self.cluster.names("eu"):
            client = self.client(node)
            client.call("SELECT", 1)
            up, down, tenfold = (client.call("SCRIPT", "LOAD", f"{TICKET} * {factor} --{'x' * 300}")
                                 for factor in (1, -1, 10))
            a, b = node + ":a", node + ":b"
            pipeline = [("SET", a, 0), ("SET", b, 4), ("EVALSHA", up, 1, a), ("EVALSHA", down, 1, b), ("MULTI",),
                        ("EVALSHA", tenfold, 1, a), ("EVALSHA", up, 1, b), ("EXEC",), ("EVALSHA", down, 1, a)]
            for _ in range(2):  # The second round forwards digests.
                client.raw(b"".join(Client.encode(*words) for words in pipeline))
                self.assertEqual([client.read() for _ in pipeline],
                                 ["OK", "OK", 1, -5, "OK", "QUEUED", "QUEUED", [20, 6], -3])

    def test_replies_and_effects_are_those_of_redis(self):
        with Reference() as redis, Client(redis.port) as reference:
            node = self.client("eu-1")
            for protocol in (2, 3):
                for number, script in enumerate(ALIKE):
                    key = "alike:{}:{}".format(protocol, number)
                    replies = [[client.call("HELLO", protocol) and client.call("EVAL", script, 1, key, "", b"\xff"),
                                client.call("TYPE", key), client.call("TTL", key) > 0] for client in (node, reference)]
                    self.assertTrue(agrees(*replies), (script, replies))
            for words in (["EVAL", "return 1", -1], ["EVAL", "return 1", 2, "a"], ["EVAL", "return 1", "x"],
                          ["SCRIPT", "KILL"], ["SCRIPT", "FLUSH", "NOW"], ["SCRIPT", "LOAD", "return +"],
                          ["EVALSHA", "0" * 40, 0], ["COMMAND", "GETKEYS", "EVAL", "return 1", 1, "a", "b"]):
                self.assertTrue(agrees(node.call(*words), reference.call(*words)), words)

    def test_a_text_is_known_at_every_node_of_its_region_until_it_is_flushed(self):
        first, second, third, far = map(self.client, ("eu-1", "eu-2", "eu-3", "us-1"))
        name = first.call("SCRIPT", "LOAD", TICKET)
        second.raw(second.encode("EVALSHA", name.upper(), 1, "text") + second.encode("GET", "text"))
        self.assertEqual([second.read(), second.read()], [1, b"1"])
        self.assertEqual(third.call("SCRIPT", "EXISTS", name, "0" * 40, "short"), [1, 0, 0])
        self.assert_error(far.call("EVALSHA", name, 1, "text"), "^NOSCRIPT")
        self.assertEqual(third.call("SCRIPT", "FLUSH"), "OK")
        self.assert_error(first.call("EVALSHA", name, 1, "text"), "^NOSCRIPT")
        first.raw(first.encode("EVAL", TICKET, 1, "text") + first.encode("EVALSHA", name, 1, "text"))
        self.assertEqual([first.read(), first.read()], [2, 3])
        self.assert_error(first.call("EVAL", "no Lua", 0), "^ERR Error compiling")
        self.assertEqual(first.call("SCRIPT", "EXISTS", digest("no Lua")), [0])

    def test_what_no_node_can_run_is_told_why_and_aborts_a_transaction(self):
        node = self.client("eu-1")
        self.assert_error(node.call("EVAL", "-" * 1_048_577, 0), "^TOOLARGE found a script of 1048577 bytes")
        self.assert_error(node.call("EVAL", "return 1", 0, *["x" * (11 << 20)] * 2), "^TOOLARGE found 2 arguments")
        self.assert_error(node.call("EVAL", TICKET, 1, "k" * 65537), "^TOOLARGE the key has 65537 bytes")
        self.assert_error(node.call("EVAL_RO", "return 1", 1, "atoll:topology:1"), "^NOPERM")
        node.call("MULTI")
        node.call("SET", "aborted", 1)
        node.call("EVAL", "return redis.call('MGET', KEYS[1], KEYS[2])", 2, "aborted", "b")
        self.assert_error(node.call("EXEC"), "^EXECABORT .*CROSSSLOT .* hash tag.* /1")
        self.assertIsNone(node.call("GET", "aborted"))

    def test_a_script_on_10000_keys_reaches_the_other_region_whole(self):
        near, far = self.client("eu-1"), self.client("us-1")
        for node in (near, far):
            node.call("SELECT", 7)
        fill = "for i = 1, 10000 do redis.call('SET', i, i) end return 1"
        self.assertEqual(near.call("EVAL", fill, 0), 1)
        wait_until("the first key arrives", lambda: far.call("EXISTS", 1) == 1)
        self.assertEqual(far.call("EVAL_RO", "return redis.call('DBSIZE')", 0), 10_000)

    def test_a_sliding_window_admits_requests_after_a_burst(self):
        node = self.client("eu-1")
        times = [*range(1, 301), 59_000, *range(61_000, 61_020)]
        node.raw(b"".join(node.encode("EVAL", SLIDING_WINDOW, 1, "sliding", ms) for ms in times))
        self.assertEqual([node.read() for _ in times], [1] * len(times))
        self.assertEqual(node.call("ZCARD", "sliding"), 21)
        node.call("ZADD", "sliding", *(word for ms in range(200) for word in (ms, ms)))
        self.assertEqual(node.call("EVAL", SLIDING_WINDOW, 1, "sliding", 200_000), 1)
        self.assertEqual(node.call("ZCARD", "sliding"), 1)

    def test_a_moving_window_counts_a_thousand_entries(self):
        node = self.client("eu-1")
        node.call("LPUSH", "moving", *(1.7e9 + i / 7 for i in range(1000)))
        count = ("local n = 0 for _, time in ipairs(redis.call('lrange', KEYS[1], 0, 999)) do "
                 "if tonumber(time) >= tonumber(ARGV[1]) then n = n + 1 end end return n")
        self.assertEqual(node.call("EVAL", count, 1, "moving", 1.7e9), 1000)

    def test_a_script_adds_and_removes_many_members(self):
        node, size = self.client("eu-2"), 100_000 if LONG_RUN else 5_000
        for add, remove, count in (("'zadd', k, i, i", "'zremrangebyscore', k, 3, '+inf'", "ZCARD"),
                                   ("'rpush', k, i", "'ltrim', k, 2000, 2001", "LLEN")):
            fill = "local k = KEYS[1] for i = 1, ARGV[1] + 2 do redis.call({}) end".format(add)
            self.assertIsNone(node.call("EVAL", fill, 1, count, size))
            self.assertEqual(node.call(count, count), size + 2)
            self.assertIsNone(node.call("EVAL", "local k = KEYS[1] redis.call({})".format(remove), 1, count))
            self.assertEqual(node.call(count, count), 2)
        self.assertEqual(node.call("LRANGE", "LLEN", 0, -1), [b"2001", b"2002"])

    def test_long_scripts_in_a_transaction_keep_or_drop_their_own_writes(self):
        node, count = self.client("eu-3"), "for i = 1, 5000 do redis.call('hincrby', KEYS[1], i % 2000, 1) end"
        node.call("MULTI")
        node.call("HSET", "long", 1, 10)
        node.call("EVAL", count + " error('mine')", 1, "long")
        node.call("EVAL", count, 1, "long")
        node.call("HINCRBY", "long", 1, 100)
        added, failed, *rest = node.call("EXEC")
        self.assert_error(failed, "mine")
        self.assertEqual([added, *rest, node.call("HLEN", "long")], [1, None, 113, 2000])

    def test_a_scripts_own_error_stops_no_transaction_whatever_it_says(self):
        node = self.client("eu-2")
        node.call("SELECT", 3)
        node.call("MULTI")
        node.call("EVAL", "redis.call('incr', KEYS[1]) return redis.error_reply('BUSY mine')", 1, "own")
        node.call("INCR", "own")
        self.assertEqual(node.call("EXEC"), [Error("BUSY mine"), 2])
        self.assertIsNone(self.client("eu-2").call("GET", "own"))

    def test_a_set_and_increments_add_up_between_regions_that_were_cut(self):
        count = "redis.call('set', KEYS[1], ARGV[1], 'nx', 'ex', 600) return redis.call('incrby', KEYS[1], 5)"
        regions = [self.client("eu-1"), self.client("us-1")]
        self.cluster.cut("eu", "us")
        for start in (0, 100):
            for region in regions:
                sums = [region.call("EVAL", count, 1, start, start) for _ in range(2)]
                self.assertEqual(sums, [start + 5, start + 10])
        self.cluster.heal()
        for region in regions:
            wait_until("all increments count", lambda: region.call("MGET", 0, 100) == [b"20", b"120"])

    def test_other_doors_read_and_replace_a_value_and_its_sum(self):
        self.client("eu-1").call("EVAL", "redis.call('set', KEYS[1], 100) redis.call('incr', KEYS[1])", 1, "doors")
        self.assertEqual(self.cluster.atoll("get", "doors", "--region", "eu"), "101")
        door = http.client.HTTPConnection("127.0.0.1", self.cluster.port("eu-2") + HTTP_PORTS, timeout=WAIT_SECONDS_MAX)
        self.addCleanup(door.close)
        door.request("GET", "/v1/kv/doors?siblings=true")
        siblings = json.load(door.getresponse())
        self.assertEqual([siblings["values"], int(siblings["added"])], [["100"], 1])
        self.client("eu-1").call("INCRBY", "doors", 10)
        door.request("PUT", "/v1/kv/doors", b"5", {"Atoll-Context": siblings["context"]})
        self.assertEqual(door.getresponse().status, 204)
        self.assertEqual(self.client("eu-3").call("GET", "doors"), b"15")


if __name__ == "__main__":
    main()

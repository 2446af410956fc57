#!/usr/bin/env python3
"""Commands, pipelines and transactions on several keys, within a group and across groups, against Valkey."""

import os
import random
import shlex
from concurrent.futures import ThreadPoolExecutor

from cluster import LONG_RUN, Cluster, ClusterTest, SharedClusterTest, insist, main, wait_until
from limited_users import Users
from redis_server import Reference, agrees
from resp_client import Client

ROUNDS = int(os.environ.get("ATOLL_RESP_ROUNDS", "1500" if LONG_RUN else "40"))
SEED = int(os.environ.get("ATOLL_RESP_SEED", "1"))

# Each line is a pipeline. "@" stands for the prefix of the keys.
MOVES = """\
LMOVE @l @text LEFT LEFT; LMOVE @no @text LEFT LEFT; LMOVE @text @l LEFT LEFT; LMOVE @l @m UP LEFT; LLEN @l
BLMOVE @l @m LEFT RIGHT 0; BRPOPLPUSH @no @m 0.01; BLMOVE @l @m LEFT RIGHT x; BLPOP @no @text @l 0; BLPOP @no @l 0
MULTI; BRPOPLPUSH @no @m 0; BLPOP @no @none 0; RENAME @l @t; RENAME @m @l; RENAME @t @m; LRANGE @m 0 -1; EXEC
WATCH @w1 @w2; SET @w2 1; MULTI; SET @w3 1; EXEC; WATCH @w1 @w2; SET @w4 1; MULTI; INCR @w3; GET @w1; EXEC
"""
ANY_KEYS = """
RENAME @no @b; RENAMENX @no @no; COPY @no @b; INCRBY @n 5; RENAME @n @n; RENAMENX @n @n; COPY @n @n
EXPIREAT @n 4000000000; RENAME @n @m; INCR @m; EXPIRETIME @m; EXISTS @n; SET @n ""; RENAME @n @m; TTL @m; GET @m
HINCRBY @h f 2; EXPIREAT @h 4000000000; COPY @h @m; COPY @h @m REPLACE; HINCRBY @m f 1; EXPIRETIME @m; HGET @h f
ZADD @z -inf 3 0.1 1 1e100 2; COPY @z @m replace; TTL @m; ZRANGE @m 0 -1 WITHSCORES; RENAMENX @z @m
COPY @h @h DB; COPY @h @h DB x; COPY @h @h DB 16; COPY @h @h DB -1; COPY @h @h DB 4294967296; COPY @h @x NOW
RPUSH @l 3 1.5 10 0 -2 01 1; SORT @l; SORT @l DESC LIMIT 1 2; SORT_RO @l ALPHA; SORT @l LIMIT -1 -1; SORT @l LIMIT 9 1
SORT @l LIMIT 0 0; SORT @l BY x DESC LIMIT 1 3; SORT @z BY x; SORT @z BY x DESC GET # GET y; SORT @z; SORT @no; SORT @h
SORT @l LIMIT 1; SORT @l LIMIT a 1; SORT_RO @l STORE @x; SORT @l BY; SADD @s b a c; SORT @s; SORT @s ALPHA DESC
SORT @s BY x STORE @m; LRANGE @m 0 -1; SORT @no STORE @m; EXISTS @m; SORT @l STORE @l; LRANGE @l 0 -1
COMMAND GETKEYS SORT a BY store STORE b STORE c; COMMAND GETKEYS COPY a b DB 1
MULTI; SADD @s d; RENAME @s @t; SADD @s e; COPY @t @u; SORT @u ALPHA STORE @v; LRANGE @v 0 -1; SCARD @s; EXEC
MULTI; HSET @job a 1; LPUSH @q 1; DBSIZE; EXPIRE @job 99; EXEC
MULTI; SADD @c1 a; ZADD @c2 1 a; DBSIZE; GET @no; MSET @c3 1 @c4 1; SADD @c1 b; EXEC; SCARD @c1; ZCARD @c2
WATCH @c1; MULTI; SADD @c1 c; ZADD @c2 1 c; SADD @c1 d; EXEC; ZCARD @c2
MULTI; INCR @c3; EVAL "return 1" 0; KEYS *c3; INCR @c3; EXEC
DEL @l @m @t; RPUSH @l 1 2 3 4; SET @text x
""" + MOVES + """\
MOVE @no 8; MOVE @z x; MOVE @z 16; EXPIREAT @z 4000000000; MOVE @z 8; EXISTS @z; SET @z 1; MOVE @z 8; GET @z
COPY @h @h DB 9; SELECT 9; HGETALL @h; EXPIRETIME @h
MULTI; MOVE @h 9; MOVE @h 8; EXISTS @h; SELECT 8; HGETALL @h; ZCARD @z; EXPIRETIME @z; EXEC
"""
ONE_GROUP = """
RPUSH @l 1 2 3 4; MSET @w1 9 @w2 8 @w4 8 @text x; HSET @h1 f b; HSET @h2 f a; SET @h3-> arrow
SORT @l BY @w*; SORT @l BY @w* DESC GET # GET @h*->f GET @h*->; SORT @l BY @h*->f ALPHA; SORT @l BY @h*->f
SORT @l BY @w* ALPHA DESC; SORT_RO @l BY @h* GET @w*; SORT @l GET @w* STORE @out; LRANGE @out 0 -1
""" + MOVES + """\
SET @k 1; EVAL "return redis.call('INCR', '@k')" 0; INCR @k; MULTI; INCR @k; EVAL "return redis.call('GET', '@k')" 0
INCR @k; EXEC; EVAL "redis.call('RENAME', KEYS[1], '@r') return redis.call('SORT', '@r', 'GET', '@w*')" 1 @m
EVAL "local a = {} for i = 1, 7999 do a[i] = 1 end return redis.call('SADD', '@many', unpack(a))" 0
WATCH @k; MULTI; EVAL "return redis.call('SET', '@k', 7)" 0; INCR @k; EXEC
MULTI; EVAL "return redis.call('SET', '@k', 9)" 0; RENAME @k other; GET other; EXEC
MULTI; EVAL "return redis.call('INCR', KEYS[1])" 1 @e; DBSIZE; INCR @e; RENAME @e other; EXEC
MULTI; EVAL "return redis.call('INCR', KEYS[1])" 1 @e; KEYS *e; FLUSHDB; EVAL "return 1" 0; INCR @f; GET @e; EXEC
MULTI; SADD x a; ZADD y 1 a; FLUSHDB; ZADD z 1 a; SADD x b; ZADD z 1 b; EXEC; SCARD x; ZCARD y; DEL x z
MULTI; SET @a 1; DBSIZE; KEYS *a; FLUSHDB; GET @w1; SET @b 1; RANDOMKEY; SET @c 1; EXEC
MULTI; DBSIZE; SET @a 1; FLUSHALL; DBSIZE; GET @b; SET @d 1; PUBLISH channel text; EXEC; KEYS *
"""
INCREMENT_UNDECLARED = "return redis.pcall('INCR', ARGV[1])"


def listed(text, prefix):
    return [[shlex.split(words) for words in line.split("; ")]
            for line in text.replace("@", prefix).strip().split("\n")]


def random_pipeline(dice, prefixes):
    def command():
        a, b, c = (dice.choice(prefixes) + dice.choice("abcd") for _ in range(3))
        n = dice.randrange(4)
        choices = [["SET", a, n], ["INCR", a], ["GET", a], ["RPUSH", a, n, 7], ["LPOP", a], ["LRANGE", a, 0, -1],
                   ["SADD", a, n], ["ZADD", a, n, n], ["HINCRBY", a, "f", n], ["TYPE", a], ["EXPIRETIME", a],
                   ["EXPIREAT", a, 4_000_000_000 + n], ["DEL", a, b, c], ["EXISTS", a, b], ["MGET", a, b, c],
                   ["MSET", a, n, b, 5], ["MSETNX", a, n, b, 6], ["SMOVE", a, b, n], ["SUNIONSTORE", a, b, c],
                   ["DEL", a],
                   ["ZUNIONSTORE", a, 2, b, c], ["LMPOP", 2, a, b, "LEFT"], ["COPY", a, b, "REPLACE"], ["SORT", a],
                   ["SORT", a, "STORE", b], ["RENAME", a, b], ["RENAMENX", a, b], ["RPOPLPUSH", a, b],
                   ["LMOVE", a, b, "LEFT", "RIGHT"]]
        if len(prefixes) == 1:
            choices += [["EVAL", INCREMENT_UNDECLARED, 1, a, b]]
        return dice.choice(choices)

    commands = []
    for _ in range(dice.randrange(1, 12)):
        commands += [command()] if dice.random() < 0.8 else [["MULTI"], command(), command(), command(), ["EXEC"]]
    return commands


class WithSlots(SharedClusterTest):
    regions, nodes = "eu", 3

    def connect(self, database, node="eu-1"):
        client = self.enterContext(Client(self.cluster.port(node)))
        client.call("SELECT", database)
        return client

    def compare(self, database, pipelines, protocol=2):
        with Reference() as redis, Client(redis.port) as reference:
            atoll = self.connect(database)
            insist(atoll, "FLUSHALL")
            differences = []
            for client in (reference, atoll):
                client.call("HELLO", protocol)
                client.call("SELECT", database)
            for commands in pipelines:
                for client in (reference, atoll):
                    client.raw(b"".join(Client.encode(*words) for words in commands))
                for words in commands:
                    expected, found = reference.read(), atoll.read()
                    if not agrees(found, expected):
                        differences.append("{!s:.100} in {!s:.900}\n  found    {!s:.300}\n  expected {!s:.300}".format(
                            words, commands, found, expected))
            self.assertFalse(len(differences), "\n".join(differences[:6]))

    def test_listed_commands_agree_with_redis(self):
        for database, prefix, text, protocol in ((0, "", ANY_KEYS, 2), (0, "long" * 200, ANY_KEYS, 3),
                                                 (1, "", ANY_KEYS, 3), (1, "", ONE_GROUP, 2), (0, "{t}", ONE_GROUP, 3)):
            with self.subTest(database=database, prefix=prefix[:4]):
                self.compare(database, listed(text, prefix), protocol)

    def test_random_pipelines_agree_with_redis(self):
        dice = random.Random(SEED)
        for database, prefixes, protocol in ((1, [""], 2), (0, ["{t}"], 3), (0, ["", "{t}", "{u}"], 2)):
            with self.subTest(prefixes=prefixes):
                self.compare(database, [random_pipeline(dice, prefixes) for _ in range(ROUNDS)], protocol)

    def test_large_collections_are_renamed(self):
        items = range(100_000 if LONG_RUN else 1_200)
        pairs = [n for item in items for n in (item, item)]
        for database in (0, 1):
            self.compare(database, [[[add, "a", *words], ["RENAME", "a", "b"], ["EXISTS", "a"], read]
                                    for add, words, read in (("SADD", items, ["SORT", "b"]),
                                                             ("RPUSH", items, ["LRANGE", "b", 0, -1]),
                                                             ("ZADD", pairs, ["SORT", "b", "BY", "x"]),
                                                             ("HSET", pairs, ["HLEN", "b"]))])

    def test_large_replies_keep_their_order(self):
        value = "v" * ((14 if LONG_RUN else 1) << 20)
        self.compare(1, [[["SET", "a", value], ["SET", "b", value + "w"]],
                         [["GET", "a"], ["INCR", "n"], ["GET", "b"], ["MGET", "a", "b"], ["MULTI"], ["GET", "a"],
                          ["GET", "b"], ["GET", "b"], ["INCR", "n"], ["EXEC"], ["DEL", "a", "b"], ["GET", "a"]]])

    def test_a_pattern_does_not_leave_its_group(self):
        for key, pattern in (("a", "a*"), ("{t}a", "{t*}"), ("{t}a", "*{t}"), ("{t}a", "{u}*")):
            self.assertRegex(self.connect(0).call("SORT", key, "BY", pattern).args[0], "^CROSSSLOT")

    def test_a_command_on_all_keys_does_not_miss_computed_keys(self):
        client = self.connect(0)
        for walk in (["FLUSHDB"], ["KEYS", "*"]):
            for last in ("{c}declared", "{c}other"):
                for words in (["MULTI"], ["EVAL", INCREMENT_UNDECLARED, 1, "{c}declared", "{c}computed"], walk,
                              ["SET", last, 1]):
                    client.call(*words)
                self.assertIn("only the keys that it names", str(client.call("EXEC")))
                self.assertIsNone(client.call("GET", "{c}computed"))

    def test_blocked_moves_are_woken_in_order(self):
        for database in (2, 0):
            with self.subTest(database=database):
                self.check_order_of_blocked_moves(database)

    def check_order_of_blocked_moves(self, database):
        client, workers = self.connect(database), [self.connect(database) for _ in range(4)]
        client.call("SET", "active1", "no list")

        def await_blocked(count):
            wait_until("the workers wait", lambda: b"blocked_clients:%d\r" % count in client.call("INFO", "clients"))

        for number, worker in enumerate(workers):
            worker.send("BRPOPLPUSH", "waiting", "active{}".format(number), 0)
            await_blocked(number + 1)
        workers[0].close()
        await_blocked(3)
        for number, job in ((2, b"first"), (3, b"second")):
            client.call("LPUSH", "waiting", job)
            self.assertEqual((workers[number].read(), client.call("LPOP", "active{}".format(number))), (job, job))
        self.assertRegex(workers[1].read().args[0], "^WRONGTYPE")

    def block(self, *lines):
        observer, workers = self.connect(5), [self.connect(5) for _ in lines]
        for count, (worker, line) in enumerate(zip(workers, lines), 1):
            worker.send(*line.split())
            wait_until("the worker waits", lambda: b"blocked_clients:%d\r" % count in observer.call("INFO", "clients"))
        return workers

    def test_a_read_waits_for_a_circle_of_blocked_moves(self):
        client = self.connect(5)
        for keys in ("ab", "abc") * 3:
            workers = self.block(*(f"BRPOPLPUSH {a} {b} 0" for a, b in zip(keys, keys[1:] + "a")))
            client.call("RPUSH", "a", "item")
            self.assertEqual(client.call("LRANGE", "a", 0, -1), [b"item"])
            self.assertEqual({worker.read() for worker in workers}, {client.call("LPOP", "a")})

    def test_one_update_fills_several_awaited_keys(self):
        client = self.connect(5)
        for first, second in ("xy", "yx"):
            workers = self.block(*[f"BLPOP {first} {second} 0"] * 2)
            client.call("EVAL", "for _, key in ipairs(KEYS) do redis.call('RPUSH', key, 1) end", 2, first, second)
            self.assertEqual([worker.read()[0].decode() for worker in workers], [first, second])

    def test_a_script_without_keys_follows_another_database(self):
        lines = ("INCR a; SELECT 1; INCR b; SELECT 0; EVAL return(redis.call('GET','a')) 0; INCR a",
                 "SELECT 1; INCR a; SELECT 0; EVAL return(7) 0; SELECT 1; INCR a; SELECT 0",
                 "SELECT 1; INCR a; SELECT 0; EVAL return(7) 0; DBSIZE; EVAL_RO return(8) 0; SELECT 1; GET a; SELECT 0",
                 "INCR c; SELECT 1; INCR a; SELECT 0; EVAL return(redis.call('GET','a')) 0")
        self.compare(0, [[words.split() for words in f"MULTI; {line}; EXEC".split(";")] for line in lines])

    def test_a_rename_loses_no_concurrent_write(self):
        for database in (0, 3):
            writer, mover, moved = self.connect(database, "eu-2"), self.connect(database), 0
            with ThreadPoolExecutor(1) as pool:
                writing = pool.submit(lambda: [writer.call("HINCRBY", "hits", "n", 1) for _ in range(100)])
                while not writing.done() or mover.call("EXISTS", "hits"):
                    if mover.call("RENAMENX", "hits", "taken") == 1:
                        moved += int(mover.call("HGET", "taken", "n"))
                        mover.call("DEL", "taken")
            self.assertEqual(moved, 100)

    def test_readers_see_a_group_change_together_and_in_order(self):
        writer, reader = self.connect(4, "eu-2"), self.connect(4)
        commands = [words for n in range(300) for words in (["MSET", "a", n, "b", n], ["SET", "c", n])]
        writer.raw(b"".join(Client.encode(*words) for words in commands))
        c = -1
        while c < 299:
            a, b, c = (int(value or -1) for value in reader.call("MGET", "a", "b", "c"))
            self.assertTrue(a == b and a - 1 <= c <= a, (a, b, c))


class WithoutSlots(SharedClusterTest):
    regions, nodes, placement = "eu", 1, "hash"
    connect, compare = WithSlots.connect, WithSlots.compare

    def test_commands_agree_with_redis(self):
        client, dice = self.connect(0), random.Random(SEED)
        wait_until("the format is agreed", lambda: client.call("COPY", "no", "b") == 0)
        self.compare(1, listed(ANY_KEYS, "") + [random_pipeline(dice, ["", "{t}"]) for _ in range(ROUNDS)])


class WithUsers(ClusterTest):
    def test_patterns_and_pipelines_stay_within_the_rights(self):
        with Cluster(regions="eu", nodes=1, secure=True) as cluster:
            users = Users(cluster)
            users.add("app", "--write", "own*", "--read", "shared*")
            users.wait_for_reload()
            ops, app = (self.enterContext(users.redis(name)[0]) for name in ("ops", "app"))
            for client in (ops, app):
                client.call("SELECT", 1)
            insist(ops, "MSET", "shared1", "open", "secret1", 5)
            ops.call("RPUSH", "shared", 1)
            cases = (("GET shared1", "open"), ("SET own 1", "OK"), ("MGET shared1 own", "open"),
                     ('EVAL "{}" 1 own secret1'.format(INCREMENT_UNDECLARED), "NOPERM"),
                     ("SORT shared GET shared*", "open"), ("SORT shared GET secret*", "NOPERM"),
                     ("SORT_RO shared BY secret*", "NOPERM"), ("SORT shared STORE shared2", "NOPERM"),
                     ("COPY shared own2", "^1$"), ("COPY shared own2 DB 2", "^1$"), ("COPY secret1 own3", "NOPERM"),
                     ("CONFIG RESETSTAT", "NOPERM"),
                     ("RENAME shared own3", "NOPERM"), ("RPOPLPUSH own2 shared", "NOPERM"),
                     ("MULTI", "OK"), ("KEYS secret*", "QUEUED"), ("EXEC", r"^\[\[\]\]$"),
                     ("SELECT 0", "OK"), ("MULTI", "OK"), ("GET shared{t}", "QUEUED"),
                     ('EVAL "' + INCREMENT_UNDECLARED + '" 1 own{t} shared{t}', "QUEUED"), ("KEYS *", "QUEUED"),
                     ("SET own{t} 1", "QUEUED"), ("EXEC", "NOPERM this user"))
            app.raw(b"".join(Client.encode(*shlex.split(line)) for line, _ in cases))
            for line, expected in cases:
                self.assertRegex(str(app.read()), expected, line)


if __name__ == "__main__":
    main()

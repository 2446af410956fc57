#!/usr/bin/env python3
"""CLIENT TRACKING and MONITOR on real processes. A busy machine may cause needless invalidations, so only the class
Exact, which the suite long runs, requires their absence. tests/sim/cache_story.h has the faults."""

import select

from cluster import Cluster, ClusterTest, insist, main, wait_until
from limited_users import Users
from redis_server import Reference
from resp_client import Client


class Cache:
    """A RESP3 connection that collects its invalidations. It accepts only what Redis sends without a flush.
    Lettuce and Redisson ignore a null, and Redisson reads only the first key of a message."""

    def __init__(self, client, *options):
        self.client, self.dropped, self.has_prefixes = client, [], "BCAST" in options
        client.call("HELLO", 3)
        assert self.call("CLIENT", "TRACKING", "ON", *options) == "OK"

    def take_push(self):
        kind, keys = self.client.read()
        assert kind == b"invalidate" and keys and (len(keys) == 1 or self.has_prefixes), (kind, keys)
        self.dropped += [key.decode() for key in keys]

    def read(self):
        while self.client.file.peek(1).startswith(b">"):
            self.take_push()
        return self.client.read()

    def call(self, *words):
        self.client.send(*words)
        return self.read()

    def run(self, lines):
        self.client.raw(lines.replace("; ", "\r\n").encode() + b"\r\n")
        return [self.read() for _ in lines.split("; ")]

    def await_drop(self, *keys):
        missing = set(keys) - set(self.dropped)
        while missing:
            known = len(self.dropped)
            self.take_push()
            missing.difference_update(self.dropped[known:])
        dropped, self.dropped = self.dropped, []
        return dropped


class OneNode(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.users = Users(cls.enterClassContext(Cluster(regions="eu", nodes=1, secure=True, partitions=4)))
        cls.users.add("app", "--write", "own*")
        cls.users.wait_for_reload()

    def client(self, user="ops"):
        return self.enterContext(self.users.redis(user)[0])

    def test_reads_are_invalidated_by_writes_expiry_and_flushes(self):
        writer, cache = self.client(), Cache(self.client())
        insist(writer, "MSET", "a", 1, "b", 1, "c", 1, "d", 1)
        cache.run("GET a; MGET b c; MULTI; STRLEN d; EXEC; EVAL_RO \"return redis.call('get',KEYS[1])\" 1 e")
        insist(writer, "MSET", "a", 2, "d", 2, "e", 2)
        cache.await_drop("a", "d", "e")
        cache.run("GET b; GET c")
        insist(writer, "FLUSHALL")
        cache.await_drop("b", "c")
        if cache.run("SET short 1 PX 200; GET short")[1] is not None:
            cache.await_drop("short")

    def test_each_invalidation_names_one_key(self):
        cache, keys = Cache(self.client()), [f"{{price}}{number}" for number in range(100)]
        cache.call("MGET", *keys)
        insist(self.client(), "MSET", *(word for key in keys for word in (key, 1)))
        cache.await_drop(*keys)

    def test_a_target_that_has_quit_is_reported_although_its_socket_is_open(self):
        target = self.client()
        number = target.call("CLIENT", "ID")
        cache = Cache(self.client(), "REDIRECT", number)
        self.assertEqual(target.call("QUIT"), "OK")
        self.assertIn(b"broken_redirect", str(cache.call("CLIENT", "TRACKINGINFO")).encode())
        cache.client.send("GET", "orphan")
        self.assertIsNone(cache.client.read())
        insist(self.client(), "SET", "orphan", 1)
        self.assertEqual(cache.client.read(), [b"tracking-redir-broken", number])

    def test_counted_collections_are_invalidated_by_expiry(self):
        cache, items = Cache(self.client()), " ".join(map(str, range(200)))
        cache.run(f"RPUSH list {items}; HSET hash {items}; PEXPIRE list 200; HPEXPIRE hash 200 FIELDS 1 0")
        found = cache.run("LLEN list; HGET hash 0")
        cache.await_drop(*(key for key, value in zip(("list", "hash"), found) if value))

    def test_a_user_learns_of_no_forbidden_key(self):
        ops, cache = self.client(), Cache(self.client("app"), "BCAST")
        insist(ops, "SET", "secret{1}", 1)
        insist(ops, "SET", "own{1}", 1)
        self.assertNotIn("secret{1}", cache.await_drop("own{1}"))
        redirected = self.client("app").call("CLIENT", "TRACKING", "ON", "REDIRECT", ops.call("CLIENT", "ID"))
        self.assertIn("does not exist", str(redirected))

    def test_resp2_gets_invalidations_on_another_connection(self):
        target, reader = self.client(), self.client()
        self.assertEqual(reader.call("CLIENT", "TRACKING", "ON", "REDIRECT", target.call("CLIENT", "ID")), "OK")
        insist(target, "SUBSCRIBE", "__redis__:invalidate")
        reader.call("GET", "redirected")
        insist(reader, "SET", "redirected", 1)
        self.assertEqual(target.read(), [b"message", b"__redis__:invalidate", [b"redirected"]])
        target.close()
        wait_until("the target is gone", lambda: b"broken_redirect" in reader.call("CLIENT", "TRACKINGINFO")[1])

    def test_a_monitor_sees_commands_without_passwords(self):
        monitor, client = self.client(), self.client()
        self.assertRegex(str(self.client("app").call("MONITOR")), "^NOPERM")
        self.assertEqual(monitor.call("MONITOR"), "OK")
        for words in (["AUTH", "a", "b", "secret"], ["HELLO", "secret"], ["ACL", "GETUSER", "secret"], ["MULTI"],
                      ["SELECT", 2], ["ECHO", b'"\r\n\xff'], ["EXEC"]):
            client.call(*words)
        lines = [monitor.read() for _ in range(6)]
        self.assertRegex(lines[-1], r"^\d+\.\d{6} \[2 127\.0\.0\.1:\d+\] ")
        self.assertEqual([line.split("] ")[1] for line in lines],
                         ['"AUTH"' + ' "(redacted)"' * 3, '"HELLO" "(redacted)"', '"MULTI"', '"SELECT" "2"',
                          r'"ECHO" "\"\r\n\xff"', '"EXEC"'])

    def test_a_monitor_that_does_not_read_is_disconnected(self):
        monitor, client = self.client(), self.client()
        number = monitor.call("CLIENT", "ID")
        monitor.call("MONITOR")
        for _ in range(2000):
            client.call("ECHO", bytes(20000))
            if not client.call("CLIENT", "LIST", "ID", number):
                return
        self.fail("the monitor is still connected")


class LostTracking(ClusterTest):
    def test_keys_are_named_and_clients_with_prefixes_are_disconnected(self):
        cluster = self.enterContext(Cluster(regions="eu", nodes=3, partitions=4))
        cache = Cache(self.enterContext(Client(cluster.port("eu-1"))))
        keys = [f"{{product}}{number:0100}" for number in range(12000)]
        for first in range(0, len(keys), 1000):
            cache.call("MGET", *keys[first:first + 1000])
        follower = Cache(self.enterContext(Client(cluster.port("eu-1"))), "BCAST")
        cluster.kill("eu-2")
        cluster.kill("eu-3")
        cache.await_drop(*keys)
        self.assertEqual(follower.client.file.read(1), b"")


class Exact(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu", nodes=3, partitions=4))
        # The handovers of a new cluster invalidate keys, and disconnect this client. The end of the last BCAST also
        # invalidates keys, so the client stays.
        while True:
            cache = Cache(cls.enterClassContext(Client(cls.cluster.port("eu-1"))), "BCAST", "PREFIX", "unused")
            if not select.select([cache.client.socket], [], [], 6)[0]:
                break

    def client(self, node="eu-1"):
        return self.enterContext(Client(self.cluster.port(node)))

    def test_options_are_answered_as_by_the_reference(self):
        lines = """CACHING YES; TRACKING MAYBE; TRACKING ON WHAT; TRACKING ON PREFIX a; TRACKING ON OPTIN OPTOUT;
            TRACKING ON BCAST OPTIN; TRACKING ON REDIRECT 999999; TRACKING ON REDIRECT x; TRACKING ON; CACHING YES;
            TRACKING ON BCAST; TRACKING ON OPTIN NOLOOP; CACHING NO; CACHING X; CACHING YES; TRACKING ON OPTOUT;
            TRACKING OFF; TRACKING ON OPTOUT; CACHING NO; TRACKING OFF; TRACKING ON BCAST PREFIX ab PREFIX a;
            TRACKING ON BCAST PREFIX q PREFIX p; TRACKING ON BCAST PREFIX qq; TRACKING ON BCAST PREFIX r;
            TRACKING OFF; TRACKING ON BCAST; TRACKING ON BCAST; TRACKING OFF"""
        own, other = self.client(), self.enterContext(Client(self.enterContext(Reference()).port))
        for line in lines.split(";"):
            for words in (line.split(), ["TRACKINGINFO"], ["GETREDIR"]):
                self.assertEqual(own.call("CLIENT", *words), other.call("CLIENT", *words), line)

    def test_own_writes_invalidate_with_their_replies_unless_noloop(self):
        for node in self.cluster.names():
            for options in ([], ["NOLOOP"], ["BCAST", "PREFIX", "{w}"], ["BCAST", "PREFIX", "{w}", "NOLOOP"]):
                cache = Cache(self.client(node), *options)
                for write in ("SET {w}k 1", "INCR {w}k", "DEL {w}k", "MULTI; RPUSH {w}k 1; EXEC"):
                    for lines in ("EXISTS {w}k {w}mark", write, "PING"):
                        cache.run(lines)
                    expected = [] if "NOLOOP" in options else ["{w}k"]
                    self.assertEqual(cache.dropped, expected, (options, write))
                    insist(self.client(), "INCR", "{w}mark")
                    self.assertEqual(cache.await_drop("{w}mark"), expected + ["{w}mark"], (options, write))

    def test_undeclared_reads_of_scripts_are_invalidated_at_once(self):
        cache = Cache(self.client())
        script = "EVAL \"return redis.call('mget','{s}a','{s}b')\" 1 {s}a"
        for lines in (script, f"MULTI; {script}; EXEC", f"{script}; {script}", f"MULTI; {script}; EXEC; PING"):
            cache.run(lines)
            self.assertEqual(cache.await_drop("{s}b"), ["{s}b"])
        cache.call("EVAL", "redis.call('select', 1) return redis.call('get', KEYS[1])", 2, "moved", "other")
        self.assertEqual(cache.await_drop("moved"), ["moved"])

    def test_keys_and_fields_expire(self):
        writer = self.client()
        for line in ("SET x:a 1 PX 1500", "HSET x:h f 1 g 2", "HPEXPIRE x:h 1700 FIELDS 1 f"):
            insist(writer, *line.split())
        caches = [Cache(self.client("eu-2"), *options) for options in ([], ["BCAST", "PREFIX", "x:"])]
        self.assertEqual(caches[0].run("GET x:a; HLEN x:h"), [b"1", 2])
        for cache in caches:
            self.assertEqual(set(cache.await_drop("x:a", "x:h")), {"x:a", "x:h"})
            self.assertEqual(cache.run("GET x:a; HLEN x:h"), [None, 1])

    def test_a_blocked_client_at_the_cluster_port_gets_invalidations(self):
        caches = [Cache(self.enterContext(Client(self.cluster.cluster_port(node)))) for node in self.cluster.names()]
        cache = next(one for one in caches if one.call("GET", "{c}k") is None)
        cache.client.raw(b"GET {c}k\r\nBLPOP {c}list 0\r\n")
        cache.read()
        insist(self.client(), "SET", "{c}k", 1)
        self.assertEqual(cache.await_drop("{c}k"), ["{c}k"])

    def test_keys_beyond_the_limit_are_invalidated(self):
        cache = Cache(self.client())
        for number in range(1200):
            cache.call("GET", str(number).ljust(60000, "x"))
        self.assertTrue(50 < len(cache.dropped) < 200, len(cache.dropped))


if __name__ == "__main__":
    main()

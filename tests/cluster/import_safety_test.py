#!/usr/bin/env python3
"""An import from a server harms neither its source nor its copy, and succeeds only if the cluster has every key."""

import contextlib
import os
import re
import socket
import socketserver
import threading

from backups import write
from cluster import Cluster, main, wait_until
from imports import MANUAL_RIGHTS, SYNCS_AT_ONCE, OneNode, RedisCluster, content, fill
from resp_client import Client


class Limits(OneNode):
    def fill_unevenly(self, server):
        """Small keys come first. An estimate from a few fields misses the large field of most hashes."""
        server.run(*fill(1500), ("SELECT", 3), *(("SET", n, os.urandom(100_000)) for n in range(30)),
                   ("SELECT", 15), *(("HSET", n, "large", os.urandom(100_000), *range(200)) for n in range(30)))

    def leave_free(self, server, free):
        server.run(("CONFIG", "SET", "maxmemory", server.figure("used_memory") + free))

    def test_no_order_of_keys_makes_the_source_evict(self):
        server = self.redis("--maxmemory-policy", "allkeys-lru", "--latency-tracking", "no")
        self.fill_unevenly(server)
        server.run(("ACL", "SETUSER", "blind", "on", ">x", *MANUAL_RIGHTS, "-memory"))
        self.leave_free(server, 1 << 20)
        for user in ("", "blind:x@"):
            said = self.imported(server.url.replace("//", "//" + user), "--dry-run")
            self.assertEqual(server.figure("evicted_keys"), 0)
            self.assertEqual("one key at a time" in said, user != "")

    def test_a_user_who_cannot_measure_keys_reads_in_batches_while_memory_is_ample(self):
        server = self.redis()
        server.run(*fill(1000), ("ACL", "SETUSER", "default", "-memory"))
        self.imported(server.url, "--dry-run")
        pipelines = re.search(rb"cmdstat_select:calls=(\d+)", server.call("INFO", "commandstats"))[1]
        self.assertLess(int(pipelines), 100)

    def test_keys_that_exceed_the_limits_are_read_in_portions(self):
        def item(n):
            return b"%d" % n + os.urandom(1000)

        items = range(1200)
        server = self.redis("--maxmemory-policy", "allkeys-lru", "--latency-tracking", "no")
        server.run(("SET", "string", os.urandom(2 << 20), "EX", 3600), *(("RPUSH", "list", item(n)) for n in items),
                   *(("HSET", "hash", n, item(n)) for n in items), ("SELECT", 3),
                   *(("SADD", "set", item(n)[:400]) for n in range(2500)),
                   *(("ZADD", "zset", n / 7 or "-inf", item(n)[:400]) for n in range(2500)))
        expected = content(server.port)
        for setting in (("maxmemory", server.figure("used_memory") + (1 << 20)),
                        ("maxmemory", 0, "client-output-buffer-limit", "normal 512kb 0 0")):
            self.flush()
            server.run(("CONFIG", "SET", *setting))
            self.cut_over(self.following(server.url))
            self.assertEqual(server.figure("evicted_keys"), 0)
            self.assert_same(self.held(), expected)

    def test_an_item_that_exceeds_the_free_memory_is_read_only_on_request(self):
        server = self.redis("--maxmemory-policy", "allkeys-lru")
        server.run(*fill(100), ("HSET", "large", "large", os.urandom(3 << 20), *range(2000)))
        self.leave_free(server, 2 << 20)
        self.assert_refused(server.url, 'the key "large"', "--allow-eviction")
        self.assertEqual(server.figure("evicted_keys"), 0)
        self.imported(server.url, "--dry-run", "--allow-eviction")

    def test_a_cache_that_is_always_full_is_imported(self):
        server = self.redis("--maxmemory-policy", "allkeys-lru", "--maxmemory", "8mb")
        for n in range(300):
            server.run(("SET", n, os.urandom(30_000)))
        self.leave_free(server, 0)
        self.assertGreater(server.figure("evicted_keys"), 0)
        self.imported(server.url, "--dry-run")

    def test_a_cache_that_fills_is_followed_and_evicts_its_first_key_itself(self):
        server = self.redis("--maxmemory-policy", "allkeys-lru", "--latency-tracking", "no")
        server.run(*(("SET", n, bytes(1 << 20)) for n in range(40)), ("HSET", "page:1", 1, os.urandom(250_000)))
        follower = self.following(server.url, "--prefix", "page:")
        self.leave_free(server, 200_000)
        server.run(("HSET", "page:1", 2, 2))
        follower.wait("the import has tried portions", lambda: b"cmdstat_hlen" in server.call("INFO", "commandstats"))
        self.assertEqual(server.figure("evicted_keys"), 0)
        server.run(("SET", "more", bytes(1 << 20)))
        self.cut_over(follower)

    def test_a_full_cache_turns_over_and_evicts_during_the_cut_over(self) -> None:
        def fill_cache(first: int, end: int) -> None:
            server.run(*(("SET", n, bytes(20_000), "EX", 3600 + n) for n in range(first, end)))

        def evict_at_scan(data: bytes) -> bytes:
            if b"MATCH" in data and cuts_over.is_set():
                cuts_over.clear()
                self.leave_free(server, -100_000)
            return data

        server, cuts_over = self.redis("--maxmemory-policy", "volatile-ttl", "--maxmemory", "5mb"), threading.Event()
        fill_cache(0, 300)
        follower = self.following(Proxy(self, server.port, evict_at_scan).url)
        for first in range(300, 500, 50):
            fill_cache(first, first + 50)
            follower.catch_up()
        cuts_over.set()
        follower.press_enter()
        wait_until("the import decides", lambda: follower.process.poll() is not None or "no cut-over" in follower.said)
        self.assertEqual(follower.process.poll(), 0, follower.said)
        self.assertFalse(cuts_over.is_set())

    def test_evictions_hide_no_client_that_deletes_during_the_cut_over(self) -> None:
        def delete_at_scan(data: bytes) -> bytes:
            if b"MATCH" in data and cuts_over.is_set():
                cuts_over.clear()
                # The import never sees the evicted key.
                server.run(("MULTI",), ("SETRANGE", "page", 8 << 20, "x"), ("EXPIRE", "page", 3600), ("DEL", "key:1"),
                           ("EXEC",))
            return data

        server, cuts_over = self.redis("--maxmemory-policy", "volatile-ttl", "--maxmemory", "5mb"), threading.Event()
        for words, text in ((), "no cut-over"), (("--prefix", "key:"), "no client still deletes"):
            self.flush()
            server.run(*fill(5))
            follower = self.following(Proxy(self, server.port, delete_at_scan).url, *words)
            cuts_over.set()
            follower.press_enter()
            follower.hear(text)
            follower.close()

    def test_the_portions_of_a_key_reach_no_other_key(self):
        server = self.redis("--client-output-buffer-limit", "normal 4kb 0 0")
        server.run(*fill(30), *(("SET", n, os.urandom(4500)) for n in range(10)))
        self.imported(server.url)
        server.run(("CONFIG", "SET", "client-output-buffer-limit", "normal 0 0 0"))
        self.assert_copied(server)

    def test_a_server_that_refuses_writes_is_imported(self):
        server = self.redis()
        server.run(("SET", "ballast", bytes(8 << 20)), ("HSET", "uneven", "large", os.urandom(30_000), 1, 1))
        self.leave_free(server, -500_000)
        self.imported(server.url, "--dry-run", "--prefix", "uneven")

    def test_replies_stay_within_the_output_limit_also_if_the_server_hides_it(self):
        log = os.path.join(self.cluster.root, "redis.log")
        server = self.redis("--client-output-buffer-limit", "normal 512kb 0 0", "--logfile", log)
        self.fill_unevenly(server)
        self.imported(server.url, "--dry-run")
        with open(log) as file:
            self.assertNotIn("output buffer limits", file.read())
        server.run(("ACL", "SETUSER", "default", "-config"))
        self.assertEqual(self.result(self.cluster, "import", server.url, "--dry-run")["keys"], 1560)
        server.run(("SET", "large", os.urandom(1 << 20)))
        self.assert_refused(server.url, 'the key "large"', "client-output-buffer-limit")


class Losses(OneNode):
    """Only Redis can lose keys in these ways. mirror_test.py has the other losses."""

    def assert_keeps(self, follower, text, kept):
        wait_until("the import stops or deletes",
                   lambda: follower.process.poll() is not None or len(self.held()) < kept)
        self.assertGreaterEqual(len(self.held()), kept)
        self.assert_stops(follower, text)

    def test_the_copy_stays_however_the_source_loses_its_keys(self):
        # Evictions are reported key by key, so the import may follow some of them before it stops.
        for kept, words, *commands in (
                (40, (), ("MULTI",), ("FLUSHDB",), *fill(100, "other:"), ("EXEC",)),
                (40, ("--database", 0), ("SELECT", 1), *fill(100, "other:"), ("SWAPDB", 0, 1)),
                (20, (), ("CONFIG", "SET", "maxmemory", 1))):
            with self.subTest(commands[-1][0], words=words):
                server = self.redis("--maxmemory-policy", "allkeys-random")
                server.run(*fill(40))
                self.flush()
                follower = self.following(server.url, *words)
                server.run(*commands)
                self.assert_keeps(follower, "Atoll keeps the keys that Redis has lost", kept)

    def test_young_keys_stay_when_the_source_falls_back_to_an_old_state(self):
        for event in "restart of the primary", "flush":
            with self.subTest(event):
                self.flush()
                server = self.redis(*SYNCS_AT_ONCE)
                server.run(*fill(20), ("SAVE",))
                follower = self.following((self.replica_of(server) if "primary" in event else server).url)
                server.run(*fill(100, "new:"))
                wait_until("the new keys are copied", lambda: len(self.held()) == 120)
                if event == "flush":
                    server.run(("MULTI",), ("FLUSHDB",), *fill(20), ("EXEC",))
                else:
                    server.kill()
                    server.start()
                self.assert_keeps(follower, "with 20 of its 120 keys", 120)

    def test_new_keys_do_not_make_up_for_the_keys_that_they_evict(self):
        server = self.redis("--maxmemory-policy", "volatile-ttl")
        server.run(*(("SET", n, os.urandom(20_000), "EX", 3600) for n in range(100)))
        follower = self.following(server.url)
        server.run(("CONFIG", "SET", "maxmemory", server.figure("used_memory") + 200_000))
        for first in range(0, 150, 10):
            server.run(*(("SET", "junk:%d" % n, bytes(20_000), "EX", 7200) for n in range(first, first + 10)))
        self.assertEqual(follower.end(), 1, follower.said)
        self.assertGreaterEqual(sum(key.isdigit() for _, key in self.held()), 45)

    def test_the_primary_of_the_followed_replica_restarts_empty(self):
        primary = self.redis(*SYNCS_AT_ONCE)
        primary.run(*fill(40))
        follower = self.following(self.replica_of(primary).url)
        primary.kill()
        primary.start()
        self.assert_keeps(follower, "is left with 0 of its 40 keys", 40)


class Proxy(socketserver.ThreadingTCPServer):
    """Stands before a server, and lets `edit` change each piece of the requests, and `edit_reply` of the replies."""
    daemon_threads = True

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with Client(self.server.target) as client:
                back = (client.socket, self.request, self.server.edit_reply)
                threading.Thread(target=self.relay, args=back, daemon=True).start()
                self.relay(self.request, client.socket, self.server.edit)

        @staticmethod
        def relay(source, target, edit):
            try:
                while data := source.recv(1 << 20):
                    target.sendall(edit(data))
            except OSError:
                pass
            with contextlib.suppress(OSError):
                target.shutdown(socket.SHUT_RDWR)

    def __init__(self, test, target, edit=bytes, edit_reply=bytes):
        super().__init__(("127.0.0.1", 0), self.Handler)
        self.target, self.edit, self.url = target, edit, "redis://127.0.0.1:{}".format(self.server_address[1])
        self.edit_reply = edit_reply
        test.addCleanup(self.server_close)
        test.addCleanup(self.shutdown)
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()


class Targets(OneNode):
    def test_the_target_is_refused_as_the_source_and_its_namesake_is_not(self) -> None:
        other = self.enterContext(Cluster(regions="eu,us", nodes=1, partitions=4))
        write(other, fill(5))
        other.cut("eu", "us")
        for port in other.port("eu-1"), other.cluster_port("eu-1"), other.port("us-1"):
            for words in ("--replace",), ("--follow", "--dry-run"):
                url = Proxy(self, port).url
                said = self.atoll(other, "import", url, "--region", "eu", "--yes", *words, status=1)[1]
                self.assertIn("found the target itself", said)
        self.cut_over(self.following(f"redis://127.0.0.1:{other.port('eu-1')}"))
        self.assertEqual(len(self.held()), 5)

    def test_an_address_that_comes_to_lead_to_the_target_stops_the_import(self) -> None:
        def disguise(data: bytes) -> bytes:
            return data.replace(b"atoll_version:", b"proxy_version:").replace(b"ready:", b"proxy:")

        for edit_reply in bytes, disguise:
            self.flush()
            server = self.redis()
            server.run(*fill(5))
            proxy = Proxy(self, server.port, edit_reply=edit_reply)
            follower = self.following(proxy.url)
            proxy.target = self.cluster.port("eu-1")
            server.kill()
            wait_until("it reconnects", lambda: follower.process.poll() is not None or "may have lost" in follower.said)
            self.assertIsNotNone(follower.process.poll(), follower.said)
            self.assert_stops(follower, "the target itself")

    def test_a_server_and_its_file_are_imported_into_another_database(self) -> None:
        server = self.redis()
        server.run(("MSET", "a", 1, "b", 2, "c", 3), ("SELECT", 3), ("MSET", "a3", 4, "atoll:topology:x", 5))
        for source in server.url + "/0", server.save():
            self.flush()
            self.imported(source, "--database", "0:3", "--prefix", "a", "--prefix", "b")
            self.assertEqual(set(self.held()), {(3, b"a"), (3, b"b")})
        for words in (), ("--follow", "--yes"):
            self.assertIn("atoll:topology:x", self.imported(server.url, "--database", "3:0", *words, status=1))


class Completeness(OneNode):
    def proxy(self, server, edit):
        return Proxy(self, server.port, edit).url

    def with_event_at_scan(self, server, number, *commands):
        """Returns a URL of the server, which runs the commands just before the import's scan with this number."""
        scans = []

        def edit(data):
            if b"MATCH" in data:
                scans.append(data)
                if len(scans) == number:
                    server.run(*commands)
            return data

        return self.proxy(server, edit)

    def test_a_single_copy_fails_if_a_key_is_missing_or_the_source_was_emptied(self):
        server = self.redis()
        server.run(*fill(40))
        said = self.imported(self.with_event_at_scan(server, 3, ("SET", "late", 1)), status=1)
        self.assertRegex(said, 'the cluster lacks 1 key of .*:\n  "late"')
        self.flush()
        said = self.imported(self.with_event_at_scan(server, 2, ("FLUSHALL",)), status=1)
        self.assertIn("0 of 41 keys were left to copy", said)

    def test_no_key_is_read_from_a_swapped_database(self):
        server = self.redis()
        server.run(("SET", "k", "right"), ("SELECT", 1), ("SET", "k", "wrong"))
        self.assertIn("has run SWAPDB", self.imported(self.with_event_at_scan(server, 2, ("SWAPDB", 0, 1)) + "/0",
                                                      status=1))
        self.assertEqual(self.held(), {})

    def test_keys_that_the_scan_omits_show_in_the_counts(self):
        server = self.redis()
        server.run(("SET", "a", 1), *fill(40))
        url = self.proxy(server, lambda data: data.replace(b"MATCH\r\n$1\r\n*", b"MATCH\r\n$1\r\n?"))
        text = "database 0: the source counts 41 keys, but SCAN has returned only 1"
        self.assertIn(text, self.imported(url, status=1))
        self.assert_no_cut_over(self.following(url, "--yes"), text)

    def test_a_slot_moves_to_a_new_primary(self):
        source = RedisCluster(self, primaries=1, spares=1)
        old, new = source.servers
        old.run(("ACL", "SETUSER", "reader", "on", ">x", *MANUAL_RIGHTS, "+cluster|slots"), ("SET", "a", 1))
        new.run(("ACL", "SETUSER", "reader", "on", ">x", *MANUAL_RIGHTS, "+cluster|slots"))
        url = old.url.replace("//", "//reader:x@")
        follower = self.following(url)
        slot = source.begin_move("shop", old, new)
        new.run(("ASKING",), ("SET", "{shop}:new", 1))
        self.assertIn("a slot of the Redis Cluster is moving", self.imported(url, status=1))
        source.end_move(slot, old, new)
        new.run(*fill(40, "{shop}:"))
        self.cut_over(follower, old, new)

    def test_a_promoted_replica_is_named_when_the_primary_is_gone(self):
        primary = self.redis(*SYNCS_AT_ONCE)
        replica = self.replica_of(primary)
        follower = self.following(primary.url)
        primary.kill()
        replica.run(("REPLICAOF", "NO", "ONE"))
        self.assertEqual(follower.end(), 1)
        self.assertIn("127.0.0.1:{}, which was a replica".format(replica.port), follower.said)


if __name__ == "__main__":
    main()

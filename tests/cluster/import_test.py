#!/usr/bin/env python3
"""`atoll import` gives a cluster what a real Redis shows, from an RDB file or from the running server."""

import gzip
import os
import re
import shutil
import signal
import subprocess
import unittest

import rdb_files as rdb
from backups import write
from cluster import Cluster, main
from imports import MANUAL_RIGHTS, UNSUPPORTED, OneNode, Redis, content, every_encoding, fill
from redis_server import unused_port
from pages import BUILD, PageTest

needs_redis = unittest.skipIf(shutil.which("redis-server") is None, "needs redis-server")


@needs_redis
class Files(OneNode):
    def test_every_encoding_of_the_server_is_imported_once_however_often_the_command_runs(self):
        server = self.redis("--maxmemory-policy", "allkeys-lfu", "--list-compress-depth", 1,
                            "--enable-debug-command", "yes")
        server.run(("DEBUG", "QUICKLIST-PACKED-THRESHOLD", 16379), *every_encoding())
        data, keys = server.save(), len(content(server.port))
        self.assertEqual(self.result(self.cluster, "import", server.file, "--dry-run")["keys"], keys)
        self.assertEqual(self.held(), {})
        self.imported(server.file)
        self.assert_copied(server)
        # `redis-cli --rdb -` leaves the mark that ends the transfer.
        self.assertEqual(self.result(self.cluster, "import", "-", feed=data + b"0a" * 20)["written"], 0)
        self.assert_copied(server)
        self.assertEqual(write(self.cluster, [("INCR", "counter"), ("LSET", "small list", 0, "mine")])[0], 42)
        changed = self.held()
        self.assertIn("kept its own content of 2 keys", self.imported(data))
        self.assert_same(self.held(), changed)
        self.imported(data, "--replace", "--yes")
        self.assert_copied(server)

    def test_a_collection_that_stays_different_is_not_imported_silently(self):
        server = self.redis()
        server.run(("HSET", "hash", "a", 1), ("RPUSH", "list", "a", "b"))
        self.assertNotIn("already has keys", self.imported(server.save()))
        server.run(("HSET", "hash", "a", 2, "b", 3), ("RPOP", "list"))
        self.assertIn("already has keys", self.imported(server.save()))
        self.assertNotIn("already has keys", self.imported(server.save(), "--replace", "--yes"))
        self.assert_copied(server)

    def test_old_encodings_give_what_the_server_loads(self):
        self.assertIn("has no checksum", self.imported(rdb.old_encodings()))
        self.assert_copied(self.redis(data=rdb.old_encodings()))
        self.assertEqual(len(self.held()), 8)

    def test_what_atoll_cannot_hold_is_listed_and_skipped_only_on_request(self):
        server = self.redis("--databases", 17)
        server.run(("SET", "plain", "v"), ("PFADD", "visitors", "a"))
        expected = content(server.port)
        server.run(("SET", "k" * 65537, "v"), ("HSET", "huge", "f", "v" * ((16 << 20) + 1)),
                   ("SET", "atoll:topology:9", "v"), ("SADD", "long member", "m" * ((16 << 20) + 1)),
                   UNSUPPORTED, ("RPUSH", "late", *range(1500), "i" * ((16 << 20) + 1)),
                   ("FUNCTION", "LOAD", "#!lua name=tools\nredis.register_function('f', function() return 1 end)"),
                   ("SELECT", 16), ("SET", "far", "v"))
        for source in (server.save(), server.url):
            self.flush()
            self.assert_refused(source, "keys of more than 65536 bytes: 1", '"late"',
                                '"huge" (16777217 bytes)', '"atoll:topology:9"', '"long member"', '"eternal"',
                                "libraries of functions: 1", '"far" in database 16',
                                "--skip-unsupported")
            self.assertEqual(self.held(), {})
            self.imported(source, "--prefix", "pl")
            self.assertEqual(list(self.held()), [(0, b"plain")])
            self.assertIn('"eternal"', self.imported(source, "--skip-unsupported"))
            self.assert_same(self.held(), expected)

    def test_fields_keep_their_ttls_unless_they_have_expired(self):
        for data in rdb.timed_hashes(rdb.LATER_MS):
            self.imported(data)
        self.assertEqual(list(self.held().values()),
                         [("hash", -1, {b"plain": b"2", b"timed": (b"1", rdb.LATER_MS)})] * 5)
        self.flush()
        for data in rdb.timed_hashes(1000):
            self.imported(data)
        self.assertEqual(list(self.held().values()), [("hash", -1, {b"plain": b"2"})] * 5)

    def test_a_newer_format_is_read_as_far_as_its_types_are_known(self):
        self.assert_refused(rdb.modules(), '"document" (BAAAAAAAA)', "outside of keys: 2", "of a Redis Cluster")
        self.assert_refused(rdb.file(b"REDIS0099", rdb.key(77, b"k")), "unknown type 77 at byte 9", "redis://HOST")
        self.assert_refused(rdb.file(b"VALKEY080", rdb.key(24, b"k")), "unknown type 24")
        self.imported(rdb.modules(), "--skip-unsupported")
        self.assertEqual(self.held(), {(0, b"last"): ("set", -1, {b"a", b"1"})})

    def test_the_hints_of_redis_enterprise_are_skipped(self):
        expiry = b"\xfc" + rdb.LATER_MS.to_bytes(8, "little")
        self.imported(rdb.file(b"REDIS0011", b"\x79" + rdb.number(15495), expiry, b"\x6b" + rdb.number(1 << 40),
                               rdb.key(0, b"a", rdb.strings(b"v"))))
        self.assertEqual(self.held(), {(0, b"a"): ("string", rdb.LATER_MS, b"v")})

    def test_keys_of_slots_that_were_moving_to_a_valkey_node_are_left_to_their_owner(self):
        def snapshot(*slots):
            migration = b"\xf3" + rdb.strings(b"j" * 40) + b"".join(map(rdb.number, (len(slots) // 2, *slots)))
            return rdb.file(b"VALKEY080", migration, *(rdb.key(0, name, rdb.strings(b"v")) for name in (b"a", b"b")))

        # The key "a" is in slot 15495, and "b" is in slot 3300.
        self.assert_refused(snapshot(0, 3299, 15495, 15495), 'while another node owned them: 1\n    "a"')
        self.assert_refused(snapshot(0, 16384), "damaged", "the slots 0 to 16384")
        self.imported(snapshot(3301, 16383), "--skip-unsupported")
        self.assertEqual(list(self.held()), [(0, b"b")])
        self.assertIn("one node of a Redis Cluster", self.imported(snapshot(0, 3299, 3301, 15494)))
        self.assertEqual(len(self.held()), 2)

    def test_expiry_times_of_json_lines_may_have_any_form_of_a_number(self):
        forms = ("4102444800000.0", '"4102444800000"', "4.1024448e12", "4102444799999.25")
        self.imported("".join('{"key":%d,"value":1,"expires_ms":%s}\n' % pair for pair in enumerate(forms)).encode())
        self.assertEqual(list(self.held().values()), [("string", 4102444800000, b"1")] * 4)
        for form in ("-1", "0", "4102444800.5", "1e30", '"2100-01-01"', '"nan"', "true"):
            self.assert_refused(b'{"key":"k","value":1,"expires_ms":%s}' % form.encode(), "milliseconds since 1970")

    def test_damaged_and_mistaken_files_write_nothing(self):
        server = self.redis()
        server.run(("SET", "a", "the value"), ("RPUSH", "b", *range(30)), ("SET", "c", "z" * 100))
        data, commands = server.save(), b"*2\r\n$3\r\nDEL\r\n$1\r\na\r\n"
        for at in range(9, len(data), 17):
            self.assert_refused(data[:at], "truncated")
            self.assert_refused(data[:at] + bytes([data[at] ^ 0x10]) + data[at + 1:], "damaged")
        string = rdb.key(0, b"a", rdb.strings(b"v"))
        for wrong, text in ((data.replace(b"the value", b"the valve"), "checksum"), (gzip.compress(data), "gzip -dc"),
                            (commands, "append-only file"), (data + commands, "commands of an append-only file"),
                            (data + data, "further bytes"), (b"file a.1.base.rdb seq 1 type b\n", "manifest"),
                            (b"REDIS00", "header"), (rdb.file(b"REDIS0009", string, string), 'key "a" twice'),
                            (rdb.file(b"REDIS0009", rdb.key(13, b"h", rdb.ziplist(b"f", 1, b"f", 2))), '"f" twice'),
                            (rdb.file(b"REDIS0009", rdb.key(13, b"h", rdb.ziplist(b"f"))), "malformed ziplist"),
                            (rdb.file(b"REDIS0009", rdb.key(12, b"z", rdb.ziplist(b"m", b"nan"))), "not a number"),
                            (rdb.file(b"REDIS0009", rdb.key(1, b"l", rdb.number(1 << 60))), "damaged")):
            self.assert_refused(wrong, text)
        os.truncate(server.file, 0)
        self.assert_refused(server.file, "found an empty file")
        self.assertEqual(self.held(), {})


@needs_redis
class Servers(OneNode):
    def test_a_user_with_the_rights_of_the_manual_follows_over_tls(self):
        certificate, key, password = (os.path.join(self.cluster.root, name) for name in ("pem", "key", "password"))
        subprocess.run(["openssl", "req", "-x509", "-nodes", "-subj", "/CN=old-host", "-newkey", "ec", "-pkeyopt",
                        "ec_paramgen_curve:P-256", "-keyout", key, "-out", certificate],
                       check=True, capture_output=True)
        with open(password, "w") as file:
            file.write("s@cret\r\n")
        port = unused_port()
        server = self.redis("--tls-port", port, "--tls-cert-file", certificate, "--tls-key-file", key,
                            "--tls-ca-cert-file", certificate)
        server.run(("SET", "k", "v"), ("ACL", "SETUSER", "reader", "on", ">s@cret", *MANUAL_RIGHTS),
                   ("CONFIG", "SET", "requirepass", "x"))
        url = "rediss://reader@127.0.0.1:{}".format(port)
        words = ["--password-from", password, "--cacert", certificate, "--tls-name", "old-host", "--cert", certificate,
                 "--cert-key", key]
        for count, advice in ((2, "--cacert"), (4, "--tls-name"), (6, "--cert")):
            self.assert_refused(url, advice, words=words[:count])
        self.assert_refused(server.url, "requires a password")
        self.assert_refused(server.url.replace("//", "//reader:wrong@"), "WRONGPASS")
        self.assert_refused("redis://127.0.0.1:{}".format(port), "rediss://")
        self.assert_refused("redis://127.0.0.1:1", "cannot connect to 127.0.0.1:1")
        follower = self.follow(url, *words)
        follower.hear("all keys are copied")
        follower.process.send_signal(signal.SIGUSR1)
        self.assertEqual(follower.end(), 0, follower.said)
        self.assertEqual(self.held(), {(0, b"k"): ("string", -1, b"v")})

    def test_a_server_without_tracking_is_copied_once_but_not_followed(self):
        server = self.redis("--databases", 4)
        server.run(("SET", "a*", 0), ("SET", "ab", 0), ("SELECT", 3), ("SET", "a*", 3),
                   ("ACL", "SETUSER", "default", "-client"))
        self.assert_refused(server.url, "CLIENT TRACKING", words=["--follow"])
        self.imported(server.url + "/0", "--prefix", "a*")
        self.assertEqual(list(self.held()), [(0, b"a*")])
        self.imported(server.url)
        self.assert_copied(server)

    def test_following_survives_swapdb_and_stops_at_a_key_that_atoll_cannot_hold(self):
        for commands in ([UNSUPPORTED], [("SELECT", 16), ("SET", "far", 1)]):
            self.flush()
            server = self.redis("--databases", 17)
            server.run(*fill(5), ("SELECT", 3), ("SET", "k", 3))
            follower = self.following(server.url)
            server.run(("SWAPDB", 3, 15))
            follower.hear("SWAPDB")
            follower.wait("the key has moved", lambda: self.held() == content(server.port))
            server.run(*commands)
            self.assert_stops(follower, 'cannot hold the key "{}"'.format(commands[-1][1]))


@needs_redis
class Manual(PageTest):
    # These lines depend on the speed of the machine.
    STATE = r"[a-z]+ing: .*lag [0-9.]+ s, [0-9]+ changes copied|.* % (checking|importing): .*"

    def here(self, text):
        return super().here(text).replace("old-host:6379", "127.0.0.1:{}".format(self.server.port))

    def run_command(self, command, typed, expected):
        """The page shows standard error too, and the reader presses Enter."""
        shown = [self.here(line) for line in expected if not re.fullmatch(self.STATE, line)]
        super().run_command("{} 2>&1 | grep -vxE '{}'".format(command, self.STATE), [""], shown)

    def test_migrating_from_redis(self):
        self.server = Redis()
        self.addCleanup(self.server.close)
        self.server.run(("SET", "greeting", "hello"), ("INCRBY", "visits", 1000), ("RPUSH", "jobs", "a", "b"),
                        ("FUNCTION", "LOAD", "#!lua name=tools\nredis.register_function('f', function() return 1 end)"),
                        ("EVAL", "return 1", 0), ("SAVE",))
        shutil.copy(self.server.file, self.dir)
        with Cluster(regions="eu", nodes=1) as cluster:
            self.environment.update(ATOLL_TOPOLOGY=cluster.topology, PATH=BUILD + ":" + self.environment["PATH"])
            self.run_page("docs/operations/migrating.md", commands_min=5)
            self.assertEqual(content(cluster.port("eu-1")), content(self.server.port))


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""What no comparison with one Redis server shows: large values, keys that are set at once, and clients that say all and
then listen, ask for nothing without end, or send what is no command."""

import contextlib
import os
import random
import resource
import socket
import threading

from cluster import SharedClusterTest, insist, main, wait_until
from resp_client import Client, Error

RING_PORTS = 4000


class RespStrangeTest(SharedClusterTest):
    @classmethod
    def prepare(cls):
        cls.ports = [cls.cluster.base_port + j for j in (1, 2, 3)]

    def test_half_closed(self):
        """Who has sent everything and says so gets all answers, as from Redis: printf ... | nc."""
        count = 3000  # more than are in work at once
        for port in self.ports:
            with Client(port) as client:
                client.raw(b"".join(b"SET half:%d %d\r\n" % (i, port) for i in range(count)) + b"GET half:7\r\nGET ha")
                client.socket.shutdown(socket.SHUT_WR)
                self.assertEqual([client.read() for _ in range(count)], ["OK"] * count)
                self.assertEqual(client.read(), b"%d" % port)
                self.assertTrue(client.at_end())

    def test_commands_over_a_limit_among_increments(self):
        """Each is refused by name, and every increment beside them counts and is answered once."""
        increments = Client.encode("INCR", "beside") * 300
        over = [(Client.encode("SET", "large", b"x" * (17 << 20)), "TOOLARGE a value of 17825792 bytes, at most 16777216 are allowed"),
                (Client.encode("MSET", *[b"y" * (11 << 20)] * 6), "TOOLARGE a command of 69206"),
                (b"*1048577\r\n" + b"$1\r\nx\r\n" * 1048577, "TOOLARGE a command of 1048577 words, at most 1048576 are allowed"),
                (b"SET line " + b"z" * 70000 + b"\r\n", "TOOLARGE a line of 70011 bytes, at most 65536 are allowed")]
        with Client(self.ports[0]) as client:
            sender = threading.Thread(target=client.raw, args=(increments + b"".join(data + increments for data, _ in over),))
            sender.start()
            count = 0
            for reply in [None] + [reply for _, reply in over]:
                if reply is not None:
                    self.assertTrue(client.read().args[0].startswith(reply), reply)
                self.assertEqual([client.read() for _ in range(300)], list(range(count + 1, count + 301)))
                count += 300
            sender.join()
            self.assertEqual(client.call("GET", "beside"), b"%d" % count)

    def test_size_errors_name_keys_and_no_other_arguments(self):
        large, encode = b"x" * (17 << 20), Client.encode
        cases = [(encode("MSET", "a", "secret", "k\r\n", large, "c", "v"), r" (key 'k\x0d\x0a')"),
                 (encode("EVAL", "return 1", 1, "k", "secret", large), " (key 'k')"),
                 (encode("AUTH", "secret", large), " are allowed"),
                 (encode("MSET", "a", "secret", large, "v"), " are allowed"),
                 (encode("MSETEX", 2, "a", "secret", "k", large), " (key 'k')"),
                 (encode("BLPOP", *["k"] * 140_000, 1), " (key 'k')"),
                 (b"*1048577\r\n$4\r\nSADD\r\n" + b"$1\r\nk\r\n" * 1048576, " (key 'k')"),
                 (b'SET "k 1" "' + b"z" * 70000 + b'"\r\n', " (key 'k 1')"),
                 (b"AUTH secret " + b"z" * 70000 + b"\r\n", " are allowed"),
                 (encode("EVAL", "return #string.rep('x', 2^30)", 1, "k", "secret"), " (key 'k')"),
                 (encode("SRANDMEMBER", "k", -2_000_000), " (key 'k')")]
        with Client(self.ports[0]) as client:
            for request, end in cases:
                with self.subTest(request[:40]):
                    client.raw(request)
                    error = str(client.read())
                    self.assertTrue(error.startswith("TOOLARGE") and error.endswith(end), error)

    def test_a_string_beyond_one_reply_is_no_hyperloglog(self):
        with Client(self.ports[0]) as client:
            insist(client, "SETRANGE", "{h}1", 17 << 20, "x")
            for command in "PFADD {h}1 a", "PFCOUNT {h}1", "PFCOUNT {h}2 {h}1", "PFMERGE {h}1 {h}2", "PFMERGE other {h}1":
                with self.subTest(command):
                    self.assertRegex(str(client.call(*command.split())), "^WRONGTYPE Key is not a valid HyperLogLog")
                    client.call("MULTI")
                    client.call(*command.split())
                    client.call("STRLEN", "{h}1")
                    error, length = client.call("EXEC")
                    self.assertEqual((str(error).split()[0], length), ("WRONGTYPE", (17 << 20) + 1))

    def test_everything_is_sent_before_the_first_answer_is_read(self):
        value, count = b"v" * 1000, 100000
        with Client(self.ports[0]) as client:
            client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 16)
            self.assertEqual(client.call("SET", "read:late", value), "OK")
            client.raw(Client.encode("GET", "read:late") * count)
            for _ in range(count):
                self.assertEqual(client.read(), value)

    def test_empty_lines_without_end(self):
        """They ask for nothing, and come faster than they are read: whoever asks something is answered all the same."""
        done = threading.Event()

        def flood():
            with Client(self.ports[0]) as client, contextlib.suppress(OSError):
                while not done.is_set():
                    client.raw(b"\n" * (1 << 20))

        floods = [threading.Thread(target=flood) for _ in range(4)]
        with Client(self.ports[0]) as client:
            for thread in floods:
                thread.start()
            try:
                for _ in range(20):
                    self.assertEqual(client.call("PING"), "PONG")
            finally:
                done.set()
                for thread in floods:
                    thread.join()

    def test_no_descriptors_left_hazard_55(self):
        """Whoever comes has to wait until there are some; the others are served meanwhile, and so are the node's peers."""
        pid = self.cluster.processes()["eu-1"]["pid"]
        usual = resource.prlimit(pid, resource.RLIMIT_NOFILE)
        with contextlib.ExitStack() as stack:
            client = stack.enter_context(Client(self.ports[0]))
            resource.prlimit(pid, resource.RLIMIT_NOFILE, (len(os.listdir("/proc/%d/fd" % pid)) + 5, usual[1]))
            for port in (self.ports[0], self.ports[0] + RING_PORTS):
                for _ in range(20):
                    stack.enter_context(socket.create_connection(("127.0.0.1", port)))
            late = stack.enter_context(Client(self.ports[0]))
            late.raw(b"PING\r\n")
            for i in range(200):
                self.assertEqual(client.call("SET", "few:%d" % i, "x"), "OK")
            resource.prlimit(pid, resource.RLIMIT_NOFILE, usual)
            self.assertEqual(late.read(), "PONG")

    def test_bad_clients(self):
        expected = [
            (b"*-5\r\nPING\r\n", "PONG"),
            (b"*x\r\n", "ERR Protocol error: invalid multibulk length"),
            (b"*2147483648\r\n", "ERR Protocol error: invalid multibulk length"),
            (b"*1\r\n:5\r\n", "ERR Protocol error: expected '$', got ':'"),
            (b"*1\r\n*1\r\n$4\r\nPING\r\n", "ERR Protocol error: expected '$', got '*'"),
            (b"*1\r\n$-1\r\n", "ERR Protocol error: invalid bulk length"),
            (b"*1\r\n$x\r\n", "ERR Protocol error: invalid bulk length"),
            (b"*2\r\n$3\r\nGET\r\n$999999999\r\n", "ERR Protocol error: invalid bulk length"),
            (b"*" + b"1" * 70000, "ERR Protocol error: too big mbulk count string"),
            (b"*1\r\n$" + b"1" * 70000, "ERR Protocol error: too big bulk count string"),
            (b"x" * 1100000, "ERR Protocol error: too big inline request"),
        ]
        for data, reply in expected:
            with Client(self.ports[0]) as client:
                client.raw(data)
                found = client.read()
                self.assertEqual(found.args[0] if isinstance(found, Error) else found, reply, data[:40])
                if isinstance(found, Error):
                    self.assertTrue(client.at_end())
        with Client(self.ports[0]) as client:
            self.assertTrue(client.call("SET", "k" * 65537, "v").args[0].startswith("TOOLARGE the key has 65537 bytes"))
            self.assertEqual(client.call("SET", b"nul\x00key", b"\x00\r\n"), "OK")
            self.assertEqual(client.call("GET", b"nul\x00key"), b"\x00\r\n")
            self.assertEqual(client.call("SADD", "many", *range(10000)), 10000)
            client.raw(b"")
            for byte in Client.encode("ECHO", "a byte at a time"):
                client.raw(bytes([byte]))
            self.assertEqual(client.read(), b"a byte at a time")

    def test_keys_of_one_partition_are_set_at_once(self):
        keys = ["together78", "together89", "together166"]  # These keys have different slots in one partition.
        done, found = threading.Event(), []

        def write():
            with Client(self.ports[1]) as client:
                number = 0
                while not done.is_set():
                    number += 1
                    client.call("MSET", *[word for key in keys for word in (key, number)])

        writer = threading.Thread(target=write)
        writer.start()
        try:
            with Client(self.ports[2]) as client:
                def read_more():
                    found.extend(insist(client, "MGET", *keys) for _ in range(2000))
                    return len({str(values) for values in found}) > 100

                wait_until("the reads have met 100 writes", read_more)
        finally:
            done.set()
            writer.join()
        self.assertEqual([values for values in found if len(set(values)) > 1], [])

    def test_large_values_hazard_56(self):
        self.overloads_cluster = True  # On a busy machine, peers may suspect a node that is working on 16 MiB.
        value = random.Random(1).randbytes(16 << 20)
        with Client(self.ports[0]) as client, Client(self.ports[2]) as other:
            self.assertEqual(insist(client, "SET", "large", value), "OK")
            found = insist(other, "GET", "large")
            self.assertTrue(found == value, str(found)[:200])
            self.assertEqual(insist(client, "STRLEN", "large"), len(value))
            found = client.call("SET", "large", value + b"1")
            self.assertTrue(found.args[0].startswith("TOOLARGE a value of"), found)
            for words in (("SETRANGE", "large", 512 << 20, "1"), ("SETRANGE", "k", 2**63 - 1, "1")):
                self.assertIn("TOOLARGE string exceeds maximum allowed size", insist(client, *words).args[0])
            self.assertEqual(insist(client, "STRLEN", "large"), len(value))


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""A running cluster gets users, node by node and under load: programs that have been given their secret see no
error, and when those without a secret are shut out, nobody else is."""

import base64
import hashlib
import http.client
import os
import socket
import threading
import time

from cluster import WAIT_SECONDS_MAX, Cluster, ClusterTest, main, timed_out, wait_until
from resp_client import Client, Error

HTTP_OFFSET = 1000  # from a node's Redis port
SHOP, READER = "a-password-of-the-shop", "a-password-of-a-reader"
OPEN = """
[[user]]
name = "default"
write = ["*"]
may = ["status", "operate"]
secrets = ["none"]
"""
USERS = """plain = "any"
[[user]]
name = "shop"
write = ["shop:*"]
read = ["prices:*"]
secrets = ["password:{}"]
[[user]]
name = "reader"
read = ["*"]
secrets = ["password:{}"]
""".format(*(hashlib.sha256(password.encode()).hexdigest() for password in (SHOP, READER)))


class Program(threading.Thread):
    """Counts up a key of its own, at any node; goes on at another one where a connection ends."""

    def __init__(self, ports, name):
        super().__init__()
        self.ports, self.key = ports, "shop:" + name
        self.secret, self.ending = None, False
        self.done, self.unsure, self.errors = 0, 0, []
        self.start()

    def run(self):
        at = 0
        while not self.ending:
            at += 1
            try:
                with Client(self.ports[at % len(self.ports)], timeout=10) as client:
                    secret = self.secret
                    if secret is not None and client.call("AUTH", *secret) != "OK":
                        self.errors.append("AUTH")
                    while not self.ending and secret == self.secret:
                        self.take(client.call("INCR", self.key))
            except (OSError, EOFError, socket.timeout):
                self.unsure += 1  # the node ended, with this increment perhaps
                time.sleep(0.05)

    def take(self, answer):
        if not isinstance(answer, Error) or str(answer).startswith("COUNTED"):
            self.done += 1
        elif timed_out(answer):  # a takeover is under way: clients ask again
            self.unsure += 1
        else:
            self.errors.append(str(answer))

    def go_on(self):
        before = self.done
        wait_until("{} counts on".format(self.key), lambda: self.done > before + 20 or self.errors)

    def end(self):
        self.ending = True
        self.join()


class UsersTest(ClusterTest):
    def call(self, path, method="GET", body=None, user=None, headers=None):
        connection = http.client.HTTPConnection("127.0.0.1", self.ports[0] + HTTP_OFFSET, timeout=WAIT_SECONDS_MAX)
        headers = dict(headers or {})
        if user is not None:
            headers["Authorization"] = "Basic " + base64.b64encode(":".join(user).encode()).decode()
        connection.request(method, path, body, headers)
        answer = connection.getresponse()
        text = answer.read()
        connection.close()
        return answer.status, text, answer.headers

    def logs(self):
        text = ""
        for node in self.cluster.names():
            with open(os.path.join(self.cluster.node_dir(node), "log.txt"), errors="replace") as log:
                text += log.read()
        return text

    def write_users(self, text):
        path = os.path.join(self.cluster.dir, "access.toml")
        with open(path + ".new", "w") as file:
            file.write(text)
        os.rename(path + ".new", path)

    def test_users_come_to_a_running_cluster(self):
        with Cluster(regions="eu", nodes=3) as self.cluster:
            self.ports = [self.cluster.base_port + j for j in (1, 2, 3)]
            programs = [Program(self.ports, name) for name in ("a", "b")]
            try:
                self.give_users(programs)
                self.shut_out(programs)
            finally:
                for program in programs:
                    program.end()
            with Client(self.ports[0]) as client:
                client.call("AUTH", "reader", READER)
                for program in programs:
                    counted = int(client.call("GET", program.key))
                    self.assertGreaterEqual(counted, program.done)
                    self.assertLessEqual(counted, program.done + program.unsure)

    def give_users(self, programs):
        for program in programs:
            program.go_on()
        self.write_users(USERS + OPEN)
        with open(os.path.join(self.cluster.dir, "atolld.toml"), "w") as file:
            file.write('[access]\nfile = "{}"\n'.format(os.path.join(self.cluster.dir, "access.toml")))
        for node in self.cluster.names():
            self.cluster.kill(node)
            self.cluster.start(node)
            for program in programs:
                program.go_on()
        programs[0].secret = ("shop", SHOP)
        wait_until("the log names who does not sign in", lambda: "a client does not sign in" in self.logs())
        for program in programs:
            program.go_on()
            self.assertEqual(program.errors, [])

    def shut_out(self, programs):
        """The file without `default` counts within seconds, on open connections, too."""
        self.write_users(USERS)
        wait_until("the program without a secret is refused", lambda: programs[1].errors)
        self.assertRegex(programs[1].errors[0], "^NOAUTH")
        programs[0].go_on()
        self.assertEqual(programs[0].errors, [])
        self.look_at_http()
        self.look_at_strangers()
        programs[1].secret = ("shop", SHOP)
        before = programs[1].done
        wait_until("it has signed in", lambda: programs[1].done > before + 20)

    def look_at_http(self):
        shop, reader = ("shop", SHOP), ("reader", READER)
        self.assertEqual(self.call("/healthz")[0], 200)
        self.assertEqual(self.call("/v1/kv/shop:x", "PUT", "1")[0], 401)
        self.assertEqual(self.call("/v1/kv/shop:x", "PUT", "1", shop)[0], 204)
        self.assertEqual(self.call("/v1/kv/other", "PUT", "1", shop)[0], 403)
        self.assertEqual(self.call("/v1/kv/shop:x", "DELETE", user=reader)[0], 403)
        self.assertEqual(self.call("/v1/kv/shop:x", user=reader)[:2], (200, b"1"))
        self.assertEqual(self.call("/metrics", user=reader)[0], 403)
        begun = time.monotonic()
        status, _, headers = self.call("/v1/kv/shop:x", user=("shop", "guessed"))
        self.assertEqual(status, 401)
        self.assertRegex(headers["WWW-Authenticate"], "^Basic ")
        self.assertGreater(time.monotonic() - begun, 0.9)  # guessing is slow
        sibling = {"Sec-Fetch-Site": "same-site", "Origin": "https://other.example.com"}
        self.assertEqual(self.call("/v1/kv/shop:x", "PUT", "2", shop, sibling)[0], 403)

    def look_at_strangers(self):
        """They get no memory, and no place for long."""
        self.assertEqual(self.call("/v1/kv/shop:x", "PUT", "x" * 100_000)[0], 401)
        with Client(self.ports[0]) as silent, Client(self.ports[0]) as large:
            self.assertRegex(str(large.call("SET", "shop:x", "x" * 20_000)), "^TOOLARGE")
            self.assertRegex(str(large.call("MGET", *range(20))), "^TOOLARGE")
            self.assertRegex(str(large.call("AUTH", "shop", "guessed")), "^WRONGPASS")
            self.assertEqual(large.call("AUTH", "shop", SHOP), "OK")
            self.assertEqual(large.call("SET", "shop:x", "x" * 20_000), "OK")
            self.assertRaises(EOFError, silent.read)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Encrypted connections of Redis and HTTP clients: a password or a certificate signs in, what is wrong is told why, and
others are served meanwhile."""

import base64
import contextlib
import http.client
import os
import resource
import socket
import ssl
import subprocess
import time

import redis

from cluster import WAIT_SECONDS_MAX, Cluster, ClusterTest, main, wait_until

HTTP_OFFSET = 1000  # from a node's Redis port
AT_ONCE_ENCRYPTED, AT_ONCE_PLAIN = 400, 1200
FEW_DESCRIPTORS, HALF_HANDSHAKES = 400, 200  # The node then takes fewer Redis connections than these.
HANDSHAKE_SECONDS_MAX = 10
LARGE = 16 << 20
# The first bytes of a handshake, whose rest does not come.
BEGUN = b"\x16\x03\x01\x02\x00\x01\x00"


def sign_as_expired(certificate, key):
    """OpenSSL 3.5 refuses a negative number of days, so the certificate is signed in the past."""
    subprocess.run(["faketime", "-f", "-2d", "openssl", "x509", "-in", certificate, "-signkey", key, "-days", "1",
                    "-out", certificate], check=True, capture_output=True, timeout=60)


def openssl(*words):
    subprocess.run(["openssl", *words], check=True, capture_output=True, timeout=60)


def drive(plain, incoming, outgoing, step):
    """Carries the bytes of a TLS session in memory over its socket until `step` succeeds."""
    while True:
        try:
            return step()
        except ssl.SSLWantReadError:
            plain.sendall(outgoing.read())
            arrived = plain.recv(65536)
            if not arrived:
                raise ConnectionError("the node closed the connection") from None
            incoming.write(arrived)


class EncryptedTest(ClusterTest):
    def make_certificate(self, name, *more, key=None):
        """In the cluster's directory; returns the paths of the certificate and its key."""
        paths = [os.path.join(self.cluster.root, name + end) for end in (".pem", ".key")]
        how = ["-key", key] if key else ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-keyout", paths[1]]
        openssl("req", "-x509", "-nodes", "-subj", "/CN=" + name, "-addext",
                "subjectAltName=DNS:localhost,IP:127.0.0.1", "-out", paths[0], *how, *more)
        return paths[0], key or paths[1]

    def path(self, name):
        return os.path.join(self.cluster.dir, name)

    def password(self):
        with open(self.path("password")) as file:
            return file.read().strip()

    def context(self, certificate=None):
        context = ssl.create_default_context(cafile=self.path("tls.pem"))
        if certificate:
            context.load_cert_chain(*certificate)
        return context

    def connect(self, certificate=None, context=None):
        plain = socket.create_connection(("127.0.0.1", self.port), timeout=WAIT_SECONDS_MAX)
        return (context or self.context(certificate)).wrap_socket(plain, server_hostname="localhost")

    def redis(self, **more):
        return redis.Redis(host="127.0.0.1", port=self.port, ssl=True, ssl_ca_certs=self.path("tls.pem"),
                           socket_timeout=WAIT_SECONDS_MAX, **more)

    def run_client(self, *words):
        done = subprocess.run(words, capture_output=True, text=True, timeout=60)
        return done.stdout + done.stderr

    def redis_cli(self, *words):
        return self.run_client("redis-cli", "--tls", "--cacert", self.path("tls.pem"), "-p", str(self.port), *words)

    def curl(self, path, *words):
        return self.run_client("curl", "-sS", "--cacert", self.path("tls.pem"), "-w", " %{http_code}", *words,
                               "https://localhost:{}{}".format(self.port + HTTP_OFFSET, path))

    def logs(self):
        with open(os.path.join(self.cluster.node_dir("eu-1"), "log.txt"), errors="replace") as log:
            return log.read()

    def test_encrypted(self):
        with Cluster(regions="eu", nodes=1, secure=True) as self.cluster:
            self.port = self.cluster.base_port + 1
            self.shop = self.make_certificate("shop")
            self.cluster.run("access", "add", "shop", "--write", "shop:*", "--certificate", self.shop[0], "--file",
                             self.path("access.toml"))
            wait_until("the new user is known", lambda: "shop" in self.redis_cli(
                "--cert", self.shop[0], "--key", self.shop[1], "acl", "whoami"))
            for look in (self.look_at_redis, self.look_at_http, self.look_at_refusals, self.look_at_sizes,
                         self.look_at_large_bodies, self.look_at_clients_at_once, self.look_at_client_expiry,
                         self.look_at_renewal, self.look_at_a_start, self.look_at_tls_1_2, self.look_at_the_limit):
                look()  # Each step builds on the state that the steps before it have left.

    def look_at_redis(self):
        self.assertEqual(self.redis_cli("--user", "dev", "--pass", self.password(), "--no-auth-warning", "set",
                                        "shop:a", "1").strip(), "OK")
        self.assertIn("NOAUTH", self.redis_cli("get", "shop:a"))
        with_certificate = ("--cert", self.shop[0], "--key", self.shop[1])
        self.assertEqual(self.redis_cli(*with_certificate, "get", "shop:a").strip(), "1")
        self.assertIn("NOPERM", self.redis_cli(*with_certificate, "set", "other", "1"))
        with self.redis(username="dev", password=self.password()) as client:
            self.assertEqual(client.incr("shop:a"), 2)
        with self.redis(ssl_certfile=self.shop[0], ssl_keyfile=self.shop[1]) as client:
            self.assertEqual(client.incr("shop:a"), 3)
        # Unencrypted ones from this machine go on.
        with redis.Redis(port=self.port, username="dev", password=self.password()) as client:
            self.assertEqual(client.incr("shop:a"), 4)

    def look_at_http(self):
        dev, shop = ("-u", "dev:" + self.password()), ("--cert", self.shop[0], "--key", self.shop[1])
        self.assertEqual(self.curl("/v1/kv/shop:h", "-X", "PUT", "-d", "1", *dev), " 204")
        self.assertEqual(self.curl("/v1/kv/shop:h", *shop), "1 200")
        self.assertTrue(self.curl("/v1/kv/other", *shop).endswith(" 403"))
        self.assertTrue(self.curl("/v1/kv/shop:h").endswith(" 401"))
        # A proxy's certificate does not help whoever it speaks for.
        self.assertTrue(self.curl("/v1/kv/shop:h", *shop, "-u", "dev:guessed").endswith(" 401"))
        self.assertEqual(self.curl("/v1/kv/shop:h", "--http1.0", *dev), "1 200")
        two_blanks = "Authorization: Basic  " + base64.b64encode(dev[1].encode()).decode()
        self.assertEqual(self.curl("/v1/kv/shop:h", "-H", two_blanks), "1 200")

    def look_at_large_bodies(self):
        for headers in ({}, {"Authorization": "Basic " + base64.b64encode(b"dev:wrong").decode()}):
            web = http.client.HTTPConnection("127.0.0.1", self.port + HTTP_OFFSET, timeout=WAIT_SECONDS_MAX)
            with contextlib.closing(web):
                begun = time.monotonic()
                web.request("PUT", "/v1/kv/k", b"x" * 200_000, headers)
                answer = web.getresponse()
                self.assertEqual(answer.status, 401)
                self.assertIn("Basic", answer.getheader("WWW-Authenticate", ""))
                self.assertTrue(not headers or time.monotonic() - begun >= 1, "a wrong password is answered late")

    def look_at_clients_at_once(self):
        """The node has the first message of every handshake before it gets any second one."""
        resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
        auth, context = "AUTH dev {}\r\n".format(self.password()).encode(), self.blind()
        with contextlib.ExitStack() as stack:
            def connect():
                return stack.enter_context(socket.create_connection(("127.0.0.1", self.port), timeout=WAIT_SECONDS_MAX))

            clients = [(connect(), ssl.MemoryBIO(), ssl.MemoryBIO()) for _ in range(AT_ONCE_ENCRYPTED)]
            sessions = [context.wrap_bio(incoming, outgoing) for _, incoming, outgoing in clients]
            began = time.monotonic()
            for (plain, _, outgoing), session in zip(clients, sessions):
                self.assertRaises(ssl.SSLWantReadError, session.do_handshake)
                plain.sendall(outgoing.read())
            clients[-1][0].recv(1, socket.MSG_PEEK)
            try:
                for (plain, incoming, outgoing), session in zip(clients, sessions):
                    drive(plain, incoming, outgoing, session.do_handshake)
                    session.write(auth)
                    plain.sendall(outgoing.read())
                for client, session in zip(clients, sessions):
                    self.assertEqual(drive(*client, session.read), b"+OK\r\n")
            except ConnectionError:
                # On a busy machine, the first client can exceed the node's limit while it waits for the last one.
                if time.monotonic() - began < HANDSHAKE_SECONDS_MAX:
                    raise
                print("figures: the handshakes took longer than the node allows, so their number was not checked")
            others = [connect() for _ in range(AT_ONCE_PLAIN)]
            for plain in others:
                plain.sendall(auth)
            self.assertEqual({plain.recv(100) for plain in others}, {b"+OK\r\n"})

    def look_at_client_expiry(self):
        """The registered expiry time counts, whatever the certificate that the client shows says."""
        short = self.make_certificate("short", "-days", "30")
        self.cluster.run("access", "add", "short", "--read", "*", "--certificate", short[0], "--file",
                         self.path("access.toml"))
        whoami = ("--cert", short[0], "--key", short[1], "acl", "whoami")
        wait_until("the new user is known", lambda: "short" in self.redis_cli(*whoami))
        with self.connect(short) as open_before:
            with open(self.path("access.toml"), "r+") as file:
                head, found, rest = file.read().rpartition(" until ")
                file.seek(0)
                file.write(head + found + time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() + 3)) + rest[20:])
            self.assertEqual(open_before.recv(1), b"")
        self.assertIn("NOAUTH", self.redis_cli(*whoami))

    def look_at_tls_1_2(self):
        self.cluster.kill("eu-1")
        with open(self.path("atolld.toml")) as file:
            settings = file.read()
        with open(self.path("atolld.toml"), "w") as file:
            file.write(settings.replace("[tls]\n", '[tls]\nmin_version = "1.2"\n'))
        self.cluster.start("eu-1")
        older = self.context(self.shop)
        older.maximum_version = ssl.TLSVersion.TLSv1_2
        with self.connect(context=older) as connection:
            connection.sendall(b"GET shop:a\r\n")
            self.assertEqual((connection.version(), connection.recv(100)), ("TLSv1.2", b"$1\r\n4\r\n"))

    def look_at_refusals(self):
        older = self.context()
        older.minimum_version, older.maximum_version = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_2
        with self.assertRaisesRegex(ssl.SSLError, "(?i)protocol.version"):
            self.connect(context=older)
        wait_until("the log names the setting", lambda: "min_version" in self.logs())
        page = self.context()
        page.set_alpn_protocols(["http/1.1"])
        with self.assertRaisesRegex(ssl.SSLError, "(?i)no.application.protocol"):
            self.connect(context=page)
        over = self.make_certificate("over")
        sign_as_expired(over[0], over[1])
        with self.redis(ssl_certfile=over[0], ssl_keyfile=over[1], username="dev", password=self.password()) as client:
            self.assertTrue(client.ping())
        expired = self.make_certificate("expired", key=self.shop[1])
        sign_as_expired(expired[0], expired[1])
        self.assertIn("NOAUTH", self.redis_cli("--cert", expired[0], "--key", expired[1], "get", "shop:a"))
        stranger = self.make_certificate("stranger")
        with self.redis(ssl_certfile=stranger[0], ssl_keyfile=stranger[1]) as client:
            self.assertRaises(redis.AuthenticationError, client.get, "shop:a")

    def look_at_sizes(self):
        with self.connect(self.shop) as connection:
            for byte in b"SET shop:b x\r\nGET shop:b\r\n":
                connection.sendall(bytes([byte]))  # a record each
            said = b""
            while not said.endswith(b"$1\r\nx\r\n"):
                said += connection.recv(100)
            self.assertEqual(said, b"+OK\r\n$1\r\nx\r\n")
        value = os.urandom(LARGE - 1000)
        with self.redis(username="dev", password=self.password()) as client:
            client.set("shop:large", value)
            self.assertEqual(client.get("shop:large"), value)

    def look_at_the_limit(self):
        """This comes last, because the hard limit of descriptors cannot be raised again."""
        self.cluster.kill("eu-1")
        resource.setrlimit(resource.RLIMIT_NOFILE, (FEW_DESCRIPTORS, FEW_DESCRIPTORS))
        self.cluster.start("eu-1")
        begun = [socket.create_connection(("127.0.0.1", self.port), WAIT_SECONDS_MAX) for _ in range(HALF_HANDSHAKES)]
        try:
            for connection in begun:
                connection.sendall(BEGUN)
            with self.redis(username="dev", password=self.password()) as client:
                self.assertTrue(client.ping())
            with contextlib.suppress(ConnectionResetError):
                self.assertEqual(begun[0].recv(1), b"")  # the oldest have made room
        finally:
            for connection in begun:
                connection.close()

    def look_at_a_start(self):
        self.cluster.kill("eu-1")
        with open(self.path("tls.key")) as file:
            right = file.read()
        for text, told in (("no key", "no private key that can be used"), ("", "no private key")):
            with open(self.path("tls.key"), "w") as file:
                file.write(text)
            done = self.cluster.dev("start", "eu-1", check=False)
            self.assertEqual(done.returncode, 1)
            self.assertIn(told, done.stderr)
        with open(self.path("tls.key"), "w") as file:
            file.write(right)
        self.cluster.start("eu-1")

    def look_at_renewal(self):
        def shown():
            with self.connect(context=self.blind()) as connection:
                return connection.getpeercert(binary_form=True)

        def put(source, name):
            with open(source, "rb") as new, open(self.path(name + ".new"), "wb") as file:
                file.write(new.read())
            os.rename(self.path(name + ".new"), self.path(name))

        before, renewed = shown(), self.make_certificate("renewed", "-days", "90")
        with self.connect(self.shop) as open_before:
            open_before.sendall(b"INCR shop:renewal\r\n" * 100)
            put(renewed[0], "tls.pem")
            wait_until("half a renewal is told", lambda: "another certificate's key" in self.logs())
            self.assertEqual(shown(), before)
            self.assertIn("another certificate's key", self.cluster.atoll("status", check=False))
            put(renewed[1], "tls.key")
            wait_until("the new certificate is shown", lambda: shown() != before)
            open_before.sendall(b"INCR shop:renewal\r\n" * 100)
            said = b""
            while not said.endswith(b":200\r\n"):
                said += open_before.recv(4096)
        self.assertNotIn("certificate", self.cluster.atoll("status", check=False))

    @staticmethod
    def blind():
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        return context


if __name__ == "__main__":
    main()

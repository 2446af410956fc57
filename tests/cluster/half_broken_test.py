#!/usr/bin/env python3
"""Nodes with slow links, without DNS, or with an unusable certificate harm nobody, and are named."""

import contextlib
import http.client
import json
import os
import queue
import socket
import ssl
import subprocess
import threading
import time
import unittest.mock
from pathlib import Path
from typing import Any

from cluster import ATOLL, LONG_RUN, WAIT_SECONDS_MAX, ClusterTest, main, wait_until
from installation import Installation

NAME_FILES = os.environ.get("NAME_FILES", "build/tests/cluster/libname_files.so")


def http_get(nodes: Installation, name: str, path: str) -> tuple[int, str]:
    connection = http.client.HTTPConnection("127.0.0.1", nodes.port(name, "http"), timeout=WAIT_SECONDS_MAX)
    with contextlib.closing(connection):
        connection.request("GET", path)
        reply = connection.getresponse()
        return reply.status, reply.read().decode()


class DelayingProxy:
    """Delays what arrives at a port of `host`, and passes it on to the same port of `target`."""

    def __init__(self, port: int, host: str = "127.0.0.1", target: str = "127.0.0.2") -> None:
        self.target, self.delay_s = (target, port), 0.0
        self.listener = socket.create_server((host, port))
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=self.listener.accept()[:1], daemon=True).start()

    def serve(self, front: socket.socket) -> None:
        with front, contextlib.suppress(OSError), socket.create_connection(self.target) as back:
            replies = threading.Thread(target=self.forward, args=(back, front), daemon=True)
            replies.start()
            self.forward(front, back)
            replies.join()

    def forward(self, source: socket.socket, target: socket.socket) -> None:
        held: queue.Queue[tuple[float, bytes]] = queue.Queue()

        def read() -> None:
            with contextlib.suppress(OSError):
                while data := source.recv(1 << 16):
                    held.put((time.monotonic() + self.delay_s, data))
            held.put((0, b""))

        threading.Thread(target=read, daemon=True).start()
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            for due, data in iter(held.get, (0, b"")):
                time.sleep(max(0, due - time.monotonic()))
                target.sendall(data)
            target.shutdown(socket.SHUT_RDWR)


class SlowNode(ClusterTest):
    def test_frames_to_a_node_are_late_and_it_hands_its_partitions_over(self) -> None:
        with Installation(replicas=3) as nodes:
            names = ("eu-1", "eu-2", "eu-3")
            file = nodes.topology("topology.toml", *names)
            proxy = self.enterContext(contextlib.closing(DelayingProxy(nodes.port("eu-1", "ring"))))
            nodes.write("behind.toml", '[listen]\nring = "127.0.0.2"\n')
            for name in names:
                nodes.start(name, file, *(["--config", "behind.toml"] if name == "eu-1" else []))

            def coordinates() -> bool:
                return nodes.statuses("-t", file)["eu-1"].get("epochs_held", -1) != 0

            def metrics() -> str:
                return http_get(nodes, "eu-1", "/metrics")[1]

            nodes.wait_until_ready(*names)
            wait_until("eu-1 coordinates", coordinates)
            proxy.delay_s = 0.4
            wait_until("eu-1 is slow", lambda: "\natoll_slow_node 1\n" in metrics())
            wait_until("eu-1 has handed its partitions over", lambda: not coordinates())
            wait_until("eu-1 turns clients away", lambda: 'state="avoid",reason="slow_links"' in metrics())
            self.assertIn('atoll_peer_round_trip_seconds{peer="eu-2"}', metrics())
            wait_until("the status names eu-1",
                       lambda: "eu-1 has slow links" in nodes.atoll("status", "-t", file, check=False).stdout)
            if LONG_RUN:
                proxy.delay_s = 0
                wait_until("eu-1 has its partitions back", coordinates)
                self.assertIn("\natoll_slow_node 0\n", metrics())


class NameServerFails(ClusterTest):
    names = ("eu-1", "eu-2", "us-1", "us-2")

    def setUp(self) -> None:
        super().setUp()
        self.nodes = self.enterContext(Installation(replicas=2))
        self.folder = Path(self.nodes.path("names"))
        self.folder.mkdir()
        self.enterContext(unittest.mock.patch.dict(os.environ, ATOLL_NAMES=str(self.folder),
                                                   LD_PRELOAD=os.path.abspath(NAME_FILES)))
        text = Path(self.nodes.path(self.nodes.topology("numbers.toml", *self.names))).read_text()
        for name in self.names:
            text = text.replace('"127.0.0.1"', f'"{name}.test"', 1)
            self.publish(name, "127.0.0.1")
        self.nodes.write("names.toml", text)
        for name in self.names:
            self.nodes.start(name, "names.toml")
        self.await_links()
        for name in self.names:
            wait_until(name + " has stored all addresses", lambda: len(self.stored(name)) == len(self.names))

    def publish(self, name: str, address: str) -> None:
        self.nodes.write(f"names/{name}.test", address)

    def withdraw_names(self) -> None:
        for file in self.folder.iterdir():
            file.unlink()

    def stored(self, name: str) -> list[str]:
        file = Path(self.nodes.path(name, "addresses"))
        return file.read_text().splitlines() if file.exists() else []

    def await_links(self, *names: str) -> None:
        def are_linked() -> bool:
            statuses = self.nodes.statuses("-t", "numbers.toml")
            return all(statuses[name].get("ready") and
                       all(peer["up"] and peer["reached"] for peer in statuses[name]["peers"].values())
                       for name in names or self.names)

        wait_until("all nodes are linked", are_linked)

    def write_in_both_regions(self, key: str) -> None:
        wait_until("eu takes the write", lambda: self.nodes.call("eu-1", "SET", key, "value") == "OK")
        wait_until("us has the write", lambda: self.nodes.call("us-1", "GET", key) == b"value")

    def test_nodes_restart_during_the_outage_and_move_after_it(self) -> None:
        self.withdraw_names()
        self.nodes.start("eu-2", "names.toml", "--address-wait", "0")
        self.await_links()
        self.write_in_both_regions("during")
        self.assertIn("this node's name does not resolve", self.nodes.log("eu-2"))
        for name in ("eu-1", "us-1"):
            self.assertRegex(self.nodes.log(name), "peer name does not resolve .* peer=eu-2 last_working_address=")

        for name in self.names:
            self.publish(name, "127.0.0.3" if name == "eu-2" else "127.0.0.1")
        self.nodes.start("eu-2", "names.toml")
        for name in self.names:
            wait_until(name + " knows the new address", lambda: "eu-2.test 127.0.0.3" in self.stored(name))
        self.write_in_both_regions("after")

    def test_lookups_hang_and_a_node_restarts(self) -> None:
        (self.folder / "silent").touch()
        self.nodes.start("eu-2", "names.toml", "--address-wait", "0")
        self.await_links()
        self.write_in_both_regions("during")
        self.assertIn("no name server has answered", self.nodes.log("eu-1"))


class LibraryWithoutNames(ClusterTest):
    """`atoll shell` is a long-lived client of the C++ library."""

    def setUp(self) -> None:
        super().setUp()
        self.nodes = nodes = self.enterContext(Installation())
        os.mkdir(nodes.path("names"))
        self.enterContext(unittest.mock.patch.dict(os.environ, ATOLL_NAMES=nodes.path("names"),
                                                   LD_PRELOAD=os.path.abspath(NAME_FILES)))
        self.text = Path(nodes.path(nodes.topology("numbers.toml", "eu-1"))).read_text()
        nodes.write("names.toml", self.text.replace('"127.0.0.1"', '"eu-1.test"'))
        nodes.write("names/eu-1.test", "127.0.0.1")
        nodes.start("eu-1", "names.toml")
        self.shell = self.enterContext(subprocess.Popen([ATOLL, "shell", "-t", nodes.path("names.toml")], text=True,
                                                        bufsize=1, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        wait_until("the first write succeeds", lambda: self.call("set name ada")["outcome"] == "done")
        wait_until("eu-1 has stored its address", lambda: os.path.exists(nodes.path("eu-1", "addresses")))
        os.remove(nodes.path("names", "eu-1.test"))

    def call(self, line: str) -> Any:
        assert self.shell.stdin and self.shell.stdout
        self.shell.stdin.write(line + " --deadline 1000 --json\n")  # A call with other options would get a new client.
        return json.loads(self.shell.stdout.readline())

    def test_the_node_restarts_and_the_client_reconnects(self) -> None:
        self.nodes.start("eu-1", "names.toml")
        wait_until("the client has reconnected", lambda: self.call("get name").get("value") == "ada")

    def test_another_cluster_has_the_address_and_gets_no_write(self) -> None:
        self.nodes.kill("eu-1")
        self.nodes.wipe("eu-1")
        self.nodes.write("other.toml", self.text.replace('name = "test"', 'name = "other"'))
        self.nodes.start("eu-1", "other.toml")
        self.nodes.wait_until_ready("eu-1")

        def is_refused() -> bool:
            reply = self.call("set name grace")
            self.assertEqual(reply["outcome"], "rejected")
            return "has not proved to be this node" in str(reply)

        wait_until("the client has refused the server", is_refused)
        self.assertIsNone(self.nodes.call("eu-1", "GET", "name"))


class Certificates(ClusterTest):
    def setUp(self) -> None:
        super().setUp()
        self.nodes = self.enterContext(Installation())
        self.nodes.make_users_and_certificate()
        self.file = self.nodes.topology("topology.toml", "eu-1")

    def openssl(self, words: str) -> None:
        subprocess.run(["openssl", *words.split()], cwd=self.nodes.root, check=True, capture_output=True)

    def install(self, names: str, days: int = 30) -> bytes:
        """Returns the certificate in DER."""
        self.openssl("req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -keyout new.key "
                     "-out new.csr")
        self.nodes.write("new.ext", f"subjectAltName={names}\n")
        self.openssl(f"x509 -req -in new.csr -signkey new.key -extfile new.ext -days {days} -out new.pem")
        for end in ("key", "pem"):
            os.replace(self.nodes.path("new." + end), self.nodes.path("tls." + end))
        return ssl.PEM_cert_to_DER_cert(Path(self.nodes.path("tls.pem")).read_text())

    def shown(self, port: str = "resp") -> bytes:
        return ssl.PEM_cert_to_DER_cert(ssl.get_server_certificate(("127.0.0.1", self.nodes.port("eu-1", port))))

    def start(self) -> None:
        self.nodes.start("eu-1", self.file, "--config", "tls.toml")
        self.nodes.wait_until_ready("eu-1")

    def status(self) -> tuple[int, str]:
        done = self.nodes.atoll("status", "-t", self.file, check=False)
        return done.returncode, " ".join(done.stdout.split())

    def test_a_certificate_for_other_names_waits_for_a_restart(self) -> None:
        good = self.install("DNS:eu-1.test")
        self.start()
        other = self.install("DNS:eu-2.test,IP:127.0.0.2")
        refusal = "found a certificate for eu-2.test, 127.0.0.2, expected one with a present name (eu-1.test)"
        wait_until("the log names the certificate", lambda: refusal in self.nodes.log("eu-1"))
        self.assertEqual([self.shown("resp"), self.shown("http")], [good, good])
        self.assertIn(refusal, self.status()[1])
        self.start()
        self.assertEqual(self.shown(), other)
        own = self.install("IP:127.0.0.1")
        wait_until("a certificate for the node's address is used", lambda: self.shown() == own)

    def test_status_fails_until_an_expired_certificate_is_replaced(self) -> None:
        self.install("IP:127.0.0.1", days=0)
        self.start()
        code, text = self.status()
        self.assertEqual(code, 1, text)
        self.assertRegex(text, "eu-1: TLS clients refuse it, .* expired at")
        self.install("IP:127.0.0.1")
        wait_until("the status succeeds", lambda: self.status()[0] == 0)

    def test_a_node_with_an_expired_certificate_is_unready_only_while_tls_is_mandatory(self) -> None:
        nodes = self.nodes
        file = nodes.topology("topology.toml", "eu-1", "eu-2")
        for end in ("key", "pem"):
            os.replace(nodes.path("tls." + end), nodes.path("good." + end))
        nodes.write("good.toml", Path(nodes.path("both.toml")).read_text().replace("/tls.", "/good."))
        self.install("IP:127.0.0.1", days=0)
        nodes.start("eu-1", file, "--config", "both.toml")
        nodes.start("eu-2", file, "--config", "good.toml")
        users = Path(nodes.path("access.toml")).read_text()
        for plain, code in (("any", 200), ("local", 503), ("any", 200)):
            nodes.write("access.toml", users.replace('plain = "any"', f'plain = "{plain}"'))
            wait_until(f"eu-1 answers {code}", lambda: http_get(nodes, "eu-1", "/readyz")[0] == code and
                       http_get(nodes, "eu-2", "/readyz")[0] == 200)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""A node under a service manager: what it tells the manager while it stops, and how it copes with memory limits."""

import contextlib
import os
import resource
import socket
import subprocess

from cluster import ATOLL, Cluster, ClusterTest, main
from resp_client import Client
from transactions_test import encoded, wait_for_watch


class SupervisedTest(ClusterTest):
    @contextlib.contextmanager
    def node(self, cluster, *options, address_space_mib=None):
        """Yields the process of eu-1, and the socket on which it notifies its manager."""
        def limit():
            if address_space_mib:
                resource.setrlimit(resource.RLIMIT_AS, (address_space_mib << 20,) * 2)

        name = "atoll-test-notify-{}".format(os.getpid())
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
            manager.bind("\0" + name)
            manager.settimeout(60)
            with subprocess.Popen([ATOLL + "d", "--topology", cluster.topology, "--node", "eu-1", "--data",
                                   cluster.node_dir("eu-1"), *options], preexec_fn=limit, text=True,
                                  env={**os.environ, "NOTIFY_SOCKET": "@" + name}, stderr=subprocess.PIPE) as process:
                try:
                    yield process, manager
                finally:
                    process.kill()

    def test_stopping_is_the_last_state_and_asks_for_time(self):
        with Cluster(regions="eu", nodes=1) as cluster:
            cluster.kill("eu-1")
            with self.node(cluster, "--notice", "11") as (process, manager):  # The state is read every 10 s.
                while b"READY=1" not in manager.recv(4096):
                    pass
                process.terminate()
                self.assertEqual(manager.recv(4096), b"STOPPING=1\nSTATUS=stopping\nEXTEND_TIMEOUT_USEC=41000000")
                self.assertEqual(process.wait(60), 0)
                manager.setblocking(False)
                self.assertRaises(BlockingIOError, manager.recv, 4096)

    def test_time_is_asked_for_again_while_a_transaction_runs(self):
        with Cluster(regions="eu", nodes=1) as cluster:
            cluster.kill("eu-1")
            with self.node(cluster, "--notice", "0") as (process, manager):
                while b"READY=1" not in manager.recv(4096):
                    pass
                wait_for_watch(cluster)
                with Client(cluster.port("eu-1")) as client:
                    client.call("SET", "k", b"v" * 100_000)
                    client.raw(encoded([["GET", "k"]] * 3_000))
                    client.socket.settimeout(60)
                    received = b""
                    while b"*3000" not in received:
                        received += client.socket.recv(65_536)
                    process.terminate()
                    manager.settimeout(0.05)
                    news = b""
                    while b"waits for transactions" not in news:  # The slow client keeps the transaction running.
                        self.assertTrue(client.socket.recv(1 << 20))
                        with contextlib.suppress(TimeoutError):
                            news = manager.recv(4096)
                    self.assertTrue(news.endswith(b"\nEXTEND_TIMEOUT_USEC=30000000"), news)
                self.assertEqual(process.wait(60), 0)

    def test_little_address_space(self):
        if "ASAN_OPTIONS" in os.environ:
            self.skipTest("the sanitizers reserve terabytes of address space")
        with Cluster(regions="eu", nodes=1) as cluster:
            cluster.kill("eu-1")
            with self.node(cluster, address_space_mib=200) as (process, _):
                self.assertIn("address space limited to 200 MiB", process.stderr.read())
                self.assertEqual(process.wait(60), 2)
            with self.node(cluster, address_space_mib=512) as (process, manager):
                while b"READY=1" not in manager.recv(4096):
                    pass
                self.assertEqual(cluster.atoll("set", "k", "v"), "OK")
                # The node runs out of memory for the values that clients have begun to send.
                with open("/proc/{}/statm".format(process.pid)) as sizes:
                    size = int(sizes.read().split()[0]) * resource.getpagesize()
                resource.prlimit(process.pid, resource.RLIMIT_AS, (size, size))
                with contextlib.ExitStack() as stack, contextlib.suppress(OSError):
                    for _ in range(8):
                        client = stack.enter_context(socket.create_connection(("127.0.0.1", cluster.port("eu-1")), 30))
                        client.sendall(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$16000000\r\n" + bytes(15_000_000))
                self.assertEqual(process.wait(60), 5)
                self.assertIn("the system refuses more memory", process.stderr.read())


if __name__ == "__main__":
    main()

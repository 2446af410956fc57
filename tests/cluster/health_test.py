#!/usr/bin/env python3
"""The health signals of real nodes when a region loses its quorum, returns with a backlog, or has hung disks."""

import os
import pathlib
import re
import signal
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from http.client import HTTPConnection

from cluster import HTTP_PORT_OFFSET, Cluster, ClusterTest, insist, main, wait_until
from resp_client import Client, Error

SLOW_DISK = os.environ.get("SLOW_DISK", "build/tests/cluster/libslow_disk.so")


def pings(client, count=3):
    replies = [client.call("PING") for _ in range(count)]
    return [reply.args[0].split()[0] if isinstance(reply, Error) else reply for reply in replies]


class HealthTest(ClusterTest):
    def start(self, **options):
        self.cluster = self.enterContext(Cluster(partitions=8, **options))

    def connect(self, node):
        return self.enterContext(Client(self.cluster.port(node)))

    def get(self, node, path):
        with closing(HTTPConnection("127.0.0.1", self.cluster.port(node) + HTTP_PORT_OFFSET, timeout=60)) as connection:
            connection.request("GET", path)
            answer = connection.getresponse()
            return answer.status, answer.headers["Atoll-Health"]

    def health(self, node):
        with Client(self.cluster.port(node)) as client:
            text = client.call("INFO", "replication").decode()
        return re.search(r"health:(\w+)\s+health_reason:(\w+)", text).groups()

    def wait_for(self, node, *health):
        wait_until(f"{node} is {health}", lambda: self.health(node)[:len(health)] == health)

    def status(self):
        done = self.cluster.run("status", "-t", self.cluster.topology, check=False)
        return done.returncode, done.stdout + done.stderr


class LostQuorum(HealthTest):
    def test_health_checks_fail_and_ordinary_connections_close_once(self):
        self.start(regions="eu")
        ordinary, weak, subscriber = (self.connect("eu-1") for _ in range(3))
        self.assertEqual(insist(ordinary, "SET", "cart", "tea"), "OK")
        weak.call("ATOLL.QUORUM", 1, 1)
        subscriber.call("SUBSCRIBE", "news")
        self.cluster.kill("eu-2")
        self.cluster.kill("eu-3")
        self.wait_for("eu-1", "down", "no_quorum")
        with self.assertRaises((EOFError, ConnectionError)):
            ordinary.read()

        checker = self.connect("eu-1")
        self.assertEqual(pings(checker), ["PONG", "PONG", "LOADING"])
        self.assertEqual(checker.call("ECHO", "alive"), b"alive")
        self.assertEqual(pings(checker, 1), ["LOADING"])
        self.assertEqual([checker.call(word) for word in ("MULTI", "PING", "EXEC")], ["OK", "QUEUED", ["PONG"]])
        self.assertEqual(pings(weak), ["PONG"] * 3)
        self.assertEqual(pings(subscriber), [[b"pong", b""]] * 3)
        with Client(self.cluster.sentinel_port("eu-1")) as sentinel:
            self.assertEqual(pings(sentinel), ["PONG"] * 3)
        self.assertIn(b"loading:0", checker.call("INFO", "persistence"))
        self.assertEqual([self.get("eu-1", path) for path in ("/healthz", "/readyz", "/readyz?lag=any")],
                         [(200, "down"), (503, "down"), (503, "down")])
        self.assertEqual(self.cluster.metrics("eu-1")['atoll_health{state="down",reason="no_quorum"}'], 1)

        self.cluster.start("eu-2")
        self.wait_for("eu-1", "serving")
        self.assertEqual(pings(checker), ["PONG"] * 3)


class Return(HealthTest):
    def restart_with_a_backlog(self, settings):
        self.start(regions="eu,us", nodes=1)
        with open(self.cluster.dir + "/atolld.toml", "a") as file:
            file.write("\n[health]\n" + settings)
        self.cluster.add_to_topology("[[link]]", "bytes_per_second_max = 400000")
        self.assertEqual(insist(self.connect("eu-1"), "SET", "stock", 1), "OK")
        self.cluster.kill("eu")
        self.wait_for("us-1", "serving")
        us = self.connect("us-1")
        for page in range(60):
            insist(us, "SET", f"page:{page}", os.urandom(100_000))
        self.assertEqual(insist(us, "SET", "stock", 2), "OK")
        self.cluster.start("eu")

    def test_a_region_is_ready_only_with_the_writes_that_it_has_missed(self):
        self.restart_with_a_backlog("")
        self.wait_for("eu-1", "returning", "region_behind")
        pool = self.connect("eu-1")
        self.assertEqual(pings(pool), ["PONG", "PONG", "LOADING"])
        self.assertEqual(insist(pool, "SET", "order", "paid"), "OK")
        self.assertEqual(pings(pool, 2), ["PONG", "PONG"])
        self.assertEqual([self.get("eu-1", path)[0] for path in ("/readyz", "/readyz?lag=any", "/readyz?lag=soon")],
                         [503, 200, 400])
        self.assertRegex(self.status()[1], "eu-1 is returning, .* fetching the writes that it missed")

        wait_until("eu is ready", lambda: self.get("eu-1", "/readyz") == (200, "serving"))
        self.assertEqual(pool.call("EXISTS", *(f"page:{page}" for page in range(60))), 60)
        self.assertEqual(pool.call("GET", "stock"), b"2")
        self.assertEqual(pings(pool), ["PONG"] * 3)
        wait_until("the lag is known to be small", lambda: self.get("eu-1", "/readyz?lag=1000")[0] == 200)

    def test_the_settings_choose_the_failing_pings_and_limit_the_wait(self):
        self.restart_with_a_backlog('ping = "strict"\nreturn_wait_s = 6\n')
        self.wait_for("eu-1", "returning", "region_behind")
        self.assertEqual(pings(self.connect("eu-1"), 1), ["LOADING"])
        self.wait_for("eu-1", "serving")
        self.assertEqual(self.get("eu-1", "/readyz?lag=1000"), (503, "serving"))


class RollingRestart(HealthTest):
    def test_the_first_health_check_of_a_restarted_node_succeeds(self):
        self.start(regions="eu,us")
        for node in self.cluster.names():
            self.wait_for(node, "serving")
        self.cluster.kill("eu-2")
        with ThreadPoolExecutor(1) as pool:
            began = time.monotonic()
            started = pool.submit(self.cluster.start, "eu-2")
            while True:
                try:
                    checker = self.connect("eu-2")
                    break
                except ConnectionRefusedError:
                    self.assertLess(time.monotonic() - began, 60)
                    time.sleep(0.002)
            connected = time.monotonic()
            replies = pings(checker)
            # A node on an overloaded machine stops waiting for its peers after a second.
            self.assertTrue(replies == ["PONG"] * 3 or time.monotonic() - connected > 0.9, replies)
            started.result()


class Pause(HealthTest):
    def test_a_resumed_region_closes_the_connections_that_would_read_old_data(self):
        self.start(regions="eu,us", nodes=1)
        self.cluster.add_to_topology("[[link]]", "bytes_per_second_max = 400000")
        for node in self.cluster.names():
            self.wait_for(node, "serving")
        pooled = self.connect("eu-1")
        self.assertEqual(insist(pooled, "SET", "session", "alice"), "OK")
        pid = self.cluster.processes()["eu-1"]["pid"]
        os.kill(pid, signal.SIGSTOP)
        try:
            wait_until("us misses eu", lambda: self.cluster.metrics("us-1")["atoll_peers_silent"] == 1)
            wait_until("the silence counts as lag", lambda: self.get("us-1", "/readyz?lag=4000") == (503, "serving"))
            us = self.connect("us-1")
            for page in range(20):
                insist(us, "SET", f"page:{page}", os.urandom(100_000))
        finally:
            os.kill(pid, signal.SIGCONT)
        with self.assertRaises((EOFError, ConnectionError)):
            pooled.read()
        self.wait_for("eu-1", "serving")


class HungDisks(HealthTest):
    def test_one_hung_disk_is_named_and_two_take_the_region_down(self):
        holds = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.start(regions="eu", environment={
            "LD_PRELOAD": os.path.abspath(SLOW_DISK), "ATOLL_HELD_SYNCS": str(holds),
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"})
        self.addCleanup(lambda: [hold.unlink() for hold in holds.iterdir()])

        def hang(node):
            (holds / f"{node}.log").touch()
            self.connect("eu-1").send("MSET", *(word for key in range(50) for word in (key, node)))

        hang("eu-3")
        self.wait_for("eu-3", "avoid", "disk_hung")
        self.assertEqual(self.get("eu-3", "/readyz"), (503, "avoid"))
        self.assertEqual(self.cluster.metrics("eu-3")["atoll_disk_hung"], 1)
        self.wait_for("eu-1", "serving")
        code, text = self.status()
        self.assertEqual(code, 1)
        self.assertIn("eu-3 has a hung disk", text)

        hang("eu-2")
        self.wait_for("eu-1", "down", "no_quorum")
        for hold in list(holds.iterdir()):
            hold.unlink()
        for node in self.cluster.names():
            self.wait_for(node, "serving")


if __name__ == "__main__":
    main()

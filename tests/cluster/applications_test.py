#!/usr/bin/env python3
"""Real Redis Cluster clients use the cluster port with the manual's settings, also while nodes stop, die, join and
leave. The libraries run only with --long, because some of them are installed from registries."""

import collections
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import time
import unittest

import redis

import applications
from applications import KEYS, Counter
from cluster import WAIT_SECONDS_MAX, Cluster, ClusterTest, insist, long_only, main, wait_until
from newcomer import Newcomer
from redis_server import RedisServer, unused_port
from resp_client import Client

PAGE = pathlib.Path(__file__).resolve().parents[2] / "docs/operations/connecting.md"
LIBRARIES = PAGE.parents[1] / "reference/libraries.md"
RATE = os.environ.get("ATOLL_APPLICATION_RATE", "50")
# These tests run each row of the manual's table of applications at several sites, in the way that the row recommends.
TESTS_OF_ROWS = {
    "Job queues": ["site_queues_test.SiteQueues"],
    "Caches": ["expiry_test.ExpiryTest", "expiry_node_test.ExpiryNodeTest"],
    "Web sessions": ["expiry_test.ExpiryTest", "expiry_node_test.ExpiryNodeTest", "site_libraries_test.Locks"],
    "Leaderboards": ["zsets_test.TwoRegions"],
    "Rate limiters": ["site_libraries_test.Locks", "site_libraries_test.NodeLocks", "locks_cut_test.LocksCutTest"],
    "Locks": ["site_libraries_test.Locks", "site_libraries_test.NodeLocks", "site_libraries_test.Programs"],
    "Pub/sub": ["pubsub_programs_test.PubsubPrograms"],
}


class Manual(unittest.TestCase):
    def test_every_row_of_the_table_of_applications_has_its_tests(self):
        table = (PAGE.parents[1] / "concepts/differences.md").read_text().split("\n## ")[1]
        self.assertEqual(re.findall(r"(?m)^\| \[?([\w /]+)[]:]", table), list(TESTS_OF_ROWS))
        for name in sum(TESTS_OF_ROWS.values(), []):
            module, case = name.split(".")
            self.assertIn("class {}(".format(case), pathlib.Path(__file__).with_name(module + ".py").read_text())

    def test_the_snippets_are_parts_of_the_tested_programs(self):
        files = [pathlib.Path(__file__), *pathlib.Path(applications.FOLDER).glob("*.*")]
        programs = " ".join(word for file in files for word in file.read_text().split())
        snippets = re.findall(r"(?s)```(?:python|js|haproxy)\n(.*?)```", PAGE.read_text() + LIBRARIES.read_text())
        self.assertGreaterEqual(len(snippets), 6)
        self.assertEqual([text for text in snippets if " ".join(text.split()) not in programs], [])

    @long_only
    def test_a_session_moves_between_the_pools_of_two_regions(self):
        with Cluster(regions="eu,us", nodes=1, wan_delay="200ms") as cluster:
            with Client(cluster.port("eu-1")) as writer, redis.Redis("127.0.0.1", cluster.port("us-1")) as client:
                writer.call("SET", "cart", "tea")
                token = writer.call("ATOLL.TOKEN")
                with client.pipeline(transaction=False) as pipeline:
                    pipeline.execute_command("ATOLL.TOKEN", token)
                    pipeline.get("cart")
                    pipeline.execute_command("ATOLL.TOKEN")
                    _, cart, token = pipeline.execute()
                self.assertEqual(cart, b"tea")


@long_only
class Libraries(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.commands = cls.enterClassContext(applications.installed())

    def setUp(self):
        self.environment, self.cli_options, self.login = dict(os.environ), [], None

    def start(self, secure=False, partitions=256):
        self.cluster = Cluster(regions="eu", secure=secure)
        self.cluster.placement += ["--partitions", str(partitions)]
        self.enterContext(self.cluster)
        self.ports = [self.cluster.cluster_port(node) for node in self.cluster.names()]
        if secure:
            self.add_user()
        # A new cluster hands partitions over up to 4 s after its start, and SCAN then returns duplicates.
        self.wait_for_the_map(seconds=5)

    def add_user(self):
        """The user has no administrative permission."""
        printed = self.cluster.run("access", "add", "shop", "--write", "shop:*", "--publish", "shop:*", "--subscribe",
                                   "shop:*", "--file", self.cluster.dir + "/access.toml").stdout
        password, authority = re.search(r"\b[a-z2-7]{32}\b", printed)[0], self.cluster.dir + "/tls.pem"
        self.environment.update(APP_USER="shop", APP_PASSWORD=password, APP_CA=authority, REDISCLI_AUTH=password)
        self.cli_options, self.login = ["--tls", "--cacert", authority, "--user", "shop"], ("AUTH", "shop", password)
        wait_until("the user is known", lambda: all(self.call(port, "PING") == "PONG" for port in self.ports))

    def call(self, port, *words):
        with Client(port) as client:
            if self.login:
                client.call(*self.login)
            return insist(client, *words)

    def wait_for_the_map(self, seconds=2):
        """Waits until all nodes have given the same map for `seconds`, and every node has slots in that map."""
        maps = collections.deque(maxlen=10 * seconds * len(self.ports))

        def is_stable():
            maps.extend(self.call(port, "CLUSTER", "SLOTS") for port in self.ports)
            return maps.count(maps[0]) == maps.maxlen and {owner[1] for _, _, owner in maps[0]} == set(self.ports)

        wait_until("the nodes agree on the slots", is_stable)

    def run_program(self, *command, lines=""):
        done = subprocess.run(list(map(str, command)), env=self.environment, input=lines, capture_output=True,
                              text=True, timeout=WAIT_SECONDS_MAX)
        self.assertEqual(done.returncode, 0, done.stdout + done.stderr)
        return done.stdout

    def command(self, name, mode):
        return [*self.commands[name], mode, "shop:" + name, RATE, *self.ports]

    def values(self, name):
        """Reads a program's keys with `redis-cli -c`."""
        printed = self.run_program("redis-cli", *self.cli_options, "-c", "-p", self.ports[0],
                                   lines="".join(f"GET shop:{name}:{number}\n" for number in range(KEYS)))
        return [int(line) for line in printed.splitlines() if not line.startswith("-> Redirected")]

    def check_cluster(self):
        printed = self.run_program("redis-cli", *self.cli_options, "--cluster", "check", f"127.0.0.1:{self.ports[0]}")
        self.assertIn("All 16384 slots covered", printed)
        self.assertNotRegex(printed, "ERR|WARNING")

    def routes(self):
        counts = collections.Counter()
        for port in self.ports:
            for route, count in re.findall(r"atoll_commands_(\w+):(\d+)", self.call(port, "CLUSTER", "INFO").decode()):
                counts[route] += int(count)
        return counts

    @contextlib.contextmanager
    def rarely_forwarded(self):
        before = self.routes()
        yield
        routes = self.routes() - before
        print(dict(routes), flush=True)
        self.assertLess(routes["forwarded"], routes["local"] / 100)

    def check_features(self, routing):
        for name in self.commands:
            with self.subTest(name), routing():
                self.run_program(*self.command(name, "features"))
                self.assertEqual(self.values(name), [4] * KEYS)
        self.check_cluster()

    def start_counting(self, without=None):
        self.counters = {name: self.enterContext(Counter(self.command(name, "count"), self.environment))
                         for name in self.commands if name not in ("phpredis", without)}
        self.wait_for_all_keys()

    def wait_for_all_keys(self):
        since = time.time()
        for counter in self.counters.values():
            counter.wait_for_all_keys(since)

    def finish_counting(self, killed=None):
        """No increment may be lost. Only a request that was under way during `killed`, which is a pair of times, may
        have failed or counted twice."""
        self.wait_for_the_map()
        self.wait_for_all_keys()
        with self.subTest("routes"), self.rarely_forwarded():
            self.wait_for_all_keys()
        for name, requests in {name: counter.finish() for name, counter in self.counters.items()}.items():
            print(f"{name}: {len(requests)} requests, slowest {max(one.ended - one.began for one in requests):.2f} s,",
                  "errors", dict(collections.Counter(one.error for one in requests if one.error)), flush=True)
            excused = [one for one in requests if killed and one.ended >= killed[0] and one.began <= killed[1]]
            acknowledged = collections.Counter(one.key for one in requests if not one.error)
            uncertain = collections.Counter(one.key for one in excused)
            with self.subTest(name):
                for key, value in enumerate(self.values(name)):
                    self.assertIn(value - acknowledged[key], range(uncertain[key] + 1), f"the surplus of key {key}")
                self.assertEqual([one for one in requests if one.error and one not in excused], [])
        self.check_cluster()

    def test_the_programs_work_with_redis(self):
        options = ["--cluster-enabled", "yes", "--cluster-port"]
        self.ports = [self.enterContext(RedisServer(*options, unused_port())).port for _ in range(3)]
        self.run_program("redis-cli", "--cluster-yes", "--cluster", "create", *(f"127.0.0.1:{p}" for p in self.ports))
        wait_until("Redis serves", lambda: all(b"state:ok" in self.call(p, "CLUSTER", "INFO") for p in self.ports))
        self.check_features(contextlib.nullcontext)

    def test_features(self):
        self.start()
        self.check_features(self.rarely_forwarded)

    def test_features_with_a_user_and_tls(self):
        self.start(secure=True)
        self.check_features(self.rarely_forwarded)

    def test_a_rolling_restart_causes_no_error(self):
        self.start(secure=True)
        self.start_counting()
        for node, process in self.cluster.processes().items():
            os.kill(process["pid"], signal.SIGTERM)
            wait_until(node + " exits", lambda: not os.path.exists(f"/proc/{process['pid']}/exe"))
            self.wait_for_all_keys()
            self.cluster.start(node)
            self.wait_for_the_map()
        self.finish_counting()

    def test_a_node_dies_and_returns(self):
        self.start()
        self.start_counting(without="redis-py-debian")  # Version 4.3 cannot reload a map whose first node is dead.
        began = time.time()
        self.cluster.kill("eu-1")
        self.wait_for_all_keys()
        killed = began, time.time()
        self.cluster.start("eu-1")
        self.finish_counting(killed)

    def test_a_node_is_replaced(self):
        self.start(partitions=48)  # With fewer partitions, the ring's random seed may leave a node without slots.
        self.start_counting()
        fourth = self.enterContext(Newcomer(self.cluster))
        fourth.leave_out("eu-1")
        fourth.start("--config", self.cluster.dir + "/atolld.toml")
        wait_until("eu-4 waits for its file", lambda: "The nodes will take this file: " in fourth.plan())
        fourth.topology("apply", fourth.file)
        self.ports = [*self.ports[1:], self.cluster.cluster_port("eu-4")]
        self.finish_counting()


if __name__ == "__main__":
    main()

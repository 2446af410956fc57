#!/usr/bin/env python3
"""The slow log on real processes. Each cause is provoked, with a request through every node, so that one request is
local and two are forwarded. A busy machine adds waits of its own, so a provocation is repeated until its cause has
the expected share. A wrong attribution never gets there."""

import contextlib
import ctypes
import json
import os
import select
import tempfile
import time

import redis

from cluster import Cluster, ClusterTest, long_only, main, wait_until
from limited_users import Users

SLOW_DISK = os.environ.get("SLOW_DISK", "build/tests/cluster/libslow_disk.so")
HELD_SECONDS = 0.2
THRESHOLD = "slowlog-log-slower-than"
LARGE = os.urandom(2 << 20)


def page_out_rows(pid):
    """Evicts the node's data file from memory. Returns false if this process may not do that."""
    process_madvise, page_out, most = 440, 21, 1 << 30
    with open("/proc/{}/maps".format(pid)) as maps:
        begin = next(int(line.split("-")[0], 16) for line in maps if line.endswith("data.mdb\n"))
    with open(os.pidfd_open(pid), "rb", buffering=0) as process:
        span = (ctypes.c_size_t * 2)(begin, most)
        return ctypes.CDLL(None).syscall(process_madvise, process.fileno(), span, 1, page_out, 0) > 0


class SlowlogTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.holds = cls.enterClassContext(tempfile.TemporaryDirectory())
        environment = {"LD_PRELOAD": os.path.abspath(SLOW_DISK), "ATOLL_HELD_SYNCS": cls.holds,
                       "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}
        cls.cluster = cls.enterClassContext(
            Cluster(regions="eu", secure=True, partitions=8, whole="none", environment=environment))
        cls.users = Users(cls.cluster)
        cls.users.add("shop", "--write", "shop:*")
        cls.users.add("watcher", "--may", "status", "--read", "shop:*", "--read", "k" * 128)
        cls.users.wait_for_reload()
        cls.nodes = cls.cluster.names()

    def setUp(self):
        self.clients = [self.redis("ops", node) for node in self.nodes]
        for client in self.clients:
            self.assertEqual(client.call("CONFIG", "SET", THRESHOLD, 0, "slowlog-max-len", 128), "OK")
            self.assertEqual(client.call("SLOWLOG", "RESET"), "OK")

    def redis(self, user, node="eu-1"):
        return self.enterContext(self.users.redis(user, node)[0])

    def atoll(self, *args, user="ops"):
        return self.cluster.run(*args, "-t", self.cluster.topology, "--key", self.users.key(user), check=False)

    def entries(self, user="ops"):
        return json.loads(self.atoll("slowlog", "--json", "--count", "1024", user=user).stdout)["entries"]

    def coordinator(self):
        self.clients[0].call("STRLEN", "{a}")
        return next(entry["coordinator"] for entry in self.entries() if entry["command"] == "strlen")

    @contextlib.contextmanager
    def held(self, thread, nodes):
        with contextlib.ExitStack() as stack:
            for node in nodes:
                stack.callback(os.remove, stack.enter_context(open(f"{self.holds}/{node}.{thread}", "w")).name)
            yield
            time.sleep(HELD_SECONDS)

    def expect(self, cause, provocation, command, *arguments, share=0.5):
        def is_blamed():
            with provocation():
                for node, client in zip(self.nodes, self.clients):
                    client.send(command, "{a}" + node, *arguments)
            for client in self.clients:
                client.read()
            latest = [entry for entry in self.entries() if entry["command"] == command][:3]
            print(*((entry["node"], entry["coordinator"], entry["waits_us"]) for entry in latest), sep="\n")
            return self.nodes == sorted(entry["node"] for entry in latest
                                        if entry["waits_us"][cause] > share * entry["duration_us"])

        series = 'atoll_slow_request_wait_seconds_sum{{cause="{}"}}'.format(cause)
        before = self.users.metric(series)
        wait_until("the requests have waited for " + cause, is_blamed)
        self.assertGreater(self.users.metric(series), before)

    def test_all_disks_hang_the_cause_is_the_log_sync(self):
        self.expect("log_sync", lambda: self.held("log", self.nodes), "set", "v")

    def test_the_followers_disks_hang_the_cause_is_a_replica(self):
        self.expect("replica", lambda: self.held("log", set(self.nodes) - {self.coordinator()}), "set", "v")

    def test_a_script_computes_the_cause_is_the_queue(self):
        @contextlib.contextmanager
        def behind_script():
            client = self.redis("ops", self.coordinator())
            client.send("EVAL", "for i = 1, 1e7 do end", 3, *("{a}" + node for node in self.nodes))
            time.sleep(0.01)
            yield
            client.read()

        self.expect("queue", behind_script, "set", "0")

    @long_only
    def test_checkpoints_hang_the_cause_is_the_checkpoint(self):
        @contextlib.contextmanager
        def with_full_memtables():
            coordinator = self.coordinator()
            client = self.redis("ops", coordinator)
            with self.held("checkpoint", [coordinator]):
                for i in range(200):  # A write without a reply shows that the memtables are full.
                    client.send("SET", "{a}filler" + str(i), LARGE[:500_000])
                    if not select.select([client.socket], [], [], 5 * HELD_SECONDS)[0]:
                        break
                    client.read()
                yield

        self.expect("checkpoint", with_full_memtables, "set", "0")

    @long_only
    def test_rows_are_evicted_the_cause_is_a_page_fault(self):
        for name in [*self.nodes, *range(20)]:  # The later values push the first three out of the memtables.
            self.clients[0].call("SET", "{a}" + str(name), LARGE)

        def evict():
            for node, client in zip(self.nodes, self.clients):  # Only mapped pages can be evicted.
                client.call("STRLEN", "{a}" + node)
            if not all(page_out_rows(self.cluster.processes()[node]["pid"]) for node in self.nodes):
                self.skipTest("evicting the pages of another process needs CAP_SYS_NICE")
            return contextlib.nullcontext()

        self.expect("page_fault", evict, "getrange", 0, 0, share=0.1)  # Checksums can take longer than a fast disk.

    def test_a_blocking_pop_waits_only_the_rest_is_timed(self):
        def is_not_logged():
            self.clients[0].call("SLOWLOG", "RESET")
            self.assertIsNone(self.clients[0].call("BLPOP", "empty", HELD_SECONDS))
            return self.clients[0].call("SLOWLOG", "LEN") == 0

        self.clients[0].call("CONFIG", "SET", THRESHOLD, int(HELD_SECONDS / 2 * 1e6))
        wait_until("BLPOP is not slow", is_not_logged)

    def test_all_ports_are_logged_and_a_transaction_is_one_entry(self):
        for words in (["MULTI"], ["SET", "first", 1], ["INCR", "second"], ["EXEC"], ["MGET", "x", "y", "z"]):
            self.clients[0].call(*words)
        self.clients[0].call("OBJECT", "ENCODING", "first")  # This command restarts as a transaction.
        self.users.http("ops", "/v1/kv/web", "PUT", b"v")
        self.atoll("set", "library", "v", "--node", "eu-1")
        self.atoll("redis", "--node", "eu-1", "LLEN", "relayed")
        entries = self.entries()[::-1]
        self.assertEqual([(entry["port"], entry["command"], entry["key"]) for entry in entries],
                         [("resp", "exec", "first"), ("resp", "mget", "x"), ("resp", "object", "first"),
                          ("http", "set", "web"), ("client", "set", "library"), ("client", "llen", "relayed")])
        self.assertEqual({(entry["user"], entry["client"][:9]) for entry in entries}, {("ops", "127.0.0.1")})
        self.assertRegex(self.atoll("slowlog").stdout, r"eu-1 .*%.* http +set web\n")

    def test_backups_stay_out_and_direction_marks_are_escaped(self):
        self.clients[0].call("SET", "cart:\u202e17", "plums")
        self.assertEqual(self.atoll("backup", "--to", self.cluster.root + "/back\u202eups").returncode, 0)
        self.assertEqual([(entry["command"], entry["key"]) for entry in self.entries()],
                         [("set", r"cart:\xe2\x80\xae17")])
        self.assertNotIn("\u202e", self.atoll("events").stdout)

    def test_a_reader_sees_no_values_and_only_readable_keys(self):
        for words in (["SET", b"shop:\xff\x1b", "secret"], ["SET", "secret", 1], ["GET", "k" * 129],
                      ["PUBLISH", "shop:secret", "secret"], ["EVAL", "return 'secret'", 0, "shop:secret"]):
            self.clients[0].call(*words)
        watcher = self.redis("watcher")
        entries = self.entries("watcher")[::-1]
        self.assertEqual([(entry["key"], entry["key_hidden"]) for entry in entries],
                         [(r"shop:\xff\x1b", False), (None, True), (None, True), (None, False), (None, False)])
        self.assertNotRegex(str(entries) + str(watcher.call("SLOWLOG", "GET", -1)), "secret|kkk")
        self.assertIn("NOPERM", str(watcher.call("SLOWLOG", "RESET")))
        self.assertIn("'operate'", str(watcher.call("CONFIG", "SET", THRESHOLD, 5)))
        shop = self.redis("shop")
        for command, error in ((["SLOWLOG", "GET"], "^EXECABORT .*NOPERM"),
                               (["CONFIG", "SET", THRESHOLD, 5], "'operate'")):
            for words in (["MULTI"], command, ["GET", "shop:a"]):
                shop.call(*words)
            self.assertRegex(str(shop.call("EXEC")), error)
        self.assertNotIn("waited", str(shop.call("EVAL", "return redis.pcall('SLOWLOG', 'GET')", 0)))
        self.assertEqual(self.atoll("slowlog", user="shop").stdout, "")

    def test_redis_py_reads_and_configures_the_log(self):
        client = self.enterContext(redis.Redis("127.0.0.1", self.cluster.port("eu-1"), username="ops",
                                               password=self.users.passwords["ops"]))
        client.config_set("slowlog-max-len", 2)
        for key in "abc":
            client.get(key)
        newest, older = client.slowlog_get()
        self.assertEqual(newest["id"], older["id"] + 1)
        self.assertRegex(newest["command"], rb"^get c \(waited: \w+ \d+\.\d{3} ms")
        for wrong in (["SLOWLOG", "GET", -2], ["CONFIG", "SET", THRESHOLD, 7, "slowlog-max-len", -1]):
            self.assertRaises(redis.ResponseError, client.execute_command, *wrong)
        self.assertEqual(client.config_get("slowlog*"), {THRESHOLD: "0", "slowlog-max-len": "2"})
        client.config_set(THRESHOLD, -1)
        client.slowlog_reset()
        client.get("a")
        self.assertEqual(client.slowlog_len(), 0)


if __name__ == "__main__":
    main()

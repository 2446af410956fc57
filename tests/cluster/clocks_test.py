#!/usr/bin/env python3
"""The wall clocks of real nodes jump, and TTLs follow the real time (rule 67)."""

import calendar
import json
import os
import re
import signal
import struct
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from unittest import mock

from cluster import insist, main, wait_until
from installation import Installation
from resp_client import Client

HOUR = 3600
SESSIONS = [f"session:{i}" for i in range(40)]


class Site(Installation):
    settings = ""

    def shift(self, name, seconds):
        with open(os.open(self.path(name + ".shift"), os.O_WRONLY | os.O_CREAT), "wb") as file:
            file.write(struct.pack("q", seconds))

    def run(self, *names):
        self.boot("first", *names)
        self.wait_until_ready(*names)

    def boot(self, boot_id, *names):
        self.write("boot_id", boot_id)
        self.write("settings.toml", self.settings)
        for name in names:
            open(self.path(name + ".shift"), "ab").close()
            with mock.patch.dict(os.environ, LD_PRELOAD=os.path.abspath(os.environ["SHIFTED_CLOCK"]),
                                 ATOLL_CLOCK_SHIFT=self.path(name + ".shift"), ATOLL_BOOT_ID=self.path("boot_id"),
                                 ASAN_OPTIONS="verify_asan_link_order=0"):
                self.start(name, "t.toml", "--config", self.path("settings.toml"))

    def do(self, name, *words):
        with Client(self.port(name)) as client:
            return insist(client, *words)

    def write_sessions(self, name):
        for key in SESSIONS:
            self.do(name, "SET", key, 1, "EX", HOUR)

    def say(self, *args):
        return " ".join(self.atoll(*args, "-t", "t.toml", check=False).stdout.split())

    def await_all(self, field):
        wait_until("all nodes report " + field,
                   lambda: all(one.get(field) for one in self.statuses("-t", "t.toml").values()))

    def await_time(self, name, ahead):
        wait_until(name + " follows its clock", lambda: abs(
            self.statuses("-t", "t.toml")[name].get("wall_ms", 0) / 1000 - time.time() - ahead) < 600)


class ClocksTest(unittest.TestCase):
    def assert_now(self, seconds):
        self.assertAlmostEqual(seconds, time.time(), delta=600)

    def assert_ttls_run(self, site, name):
        site.do(name, "SET", "token", 1, "EXAT", int(time.time()) + HOUR)
        self.assertAlmostEqual(site.do(name, "TTL", "token"), HOUR, delta=600)
        site.do(name, "SET", "lock", 1, "PX", 200)
        wait_until("the lock expires", lambda: site.do(name, "EXISTS", "lock") == 0)

    def test_one_wrong_clock_of_three_changes_no_expiry(self):
        with Site(replicas=3, first_format=14) as site:
            names = ["eu-1", "eu-2", "eu-3"]
            site.topology("t.toml", *names)
            site.run(*names)
            site.write_sessions("eu-1")
            site.shift("eu-1", 2 * HOUR)
            downs = site.log("eu-1").count("peer is down")
            for name in names[1:]:
                site.processes[name].send_signal(signal.SIGSTOP)
            wait_until("eu-1 is alone", lambda: site.log("eu-1").count("peer is down") >= downs + 2)
            with Client(site.port("eu-1")) as client:
                client.call("ATOLL.QUORUM", 1, 1)
                for i in range(20):
                    insist(client, "SET", f"other:{i}", 1)
            site.kill("eu-3")
            for shift in (2 * HOUR, -2 * HOUR, 0):
                site.shift("eu-1", shift)
                site.kill("eu-1", "eu-2")
                site.run("eu-1", "eu-2")
                self.assert_now(int(site.do("eu-1", "TIME")[0]))
                for key in SESSIONS:
                    self.assertAlmostEqual(site.do("eu-1", "TTL", key), HOUR, delta=600)
                self.assert_ttls_run(site, "eu-1")

    def test_the_only_clock_is_corrected_and_all_times_are_real(self):
        with Site(first_format=14) as site:
            site.topology("t.toml", "eu-1")
            site.run("eu-1")
            for shift in (2 * HOUR, 0):
                site.shift("eu-1", shift)
                site.await_time("eu-1", shift)
                site.write_sessions("eu-1")
            self.assert_ttls_run(site, "eu-1")
            site.run("eu-1")
            self.assert_ttls_run(site, "eu-1")
            site.atoll("status", "-t", "t.toml")

            call, end = self.enterContext(Client(site.port("eu-1"))).call, (int(time.time()) + HOUR) * 1000
            self.assert_now(int(call("XADD", "stream", "*", "f", 1).split(b"-")[0]) / 1000)
            self.assert_now(int(call("EVAL", "return redis.call('TIME')[1]", 1, "k")))
            script = "redis.call('SETBIT', KEYS[1], 1, 1) redis.call('PEXPIREAT', KEYS[1], ARGV[1])"
            call("EVAL", script, 1, "bits", end)
            self.assertEqual(call("PEXPIRETIME", "bits"), end)
            call("HSET", "hash", "f", 1)
            call("HPEXPIREAT", "hash", end - 1, "FIELDS", 1, "f")
            call("PEXPIREAT", "hash", end)
            self.assertIn(str(end - 1), site.atoll("inspect", "hash", "--json", "-t", "t.toml").stdout)
            call("COPY", "hash", "copy")
            payload = call("DUMP", "hash")
            self.assertIn(struct.pack("<q", end - 1), payload)
            call("RESTORE", "restored", end, payload, "ABSTTL")
            site.atoll("backup", "--to", "backups", "-t", "t.toml")
            call("DEL", "hash")
            site.atoll("restore", "backups", "--yes", "-t", "t.toml")
            for key in ("hash", "copy", "restored"):
                self.assertEqual(call("PEXPIRETIME", key), end)
                self.assertEqual(call("HPEXPIRETIME", key, "FIELDS", 1, "f"), [end - 1])
                self.assertAlmostEqual(call("HTTL", key, "FIELDS", 1, "f")[0], HOUR, delta=600)

    def test_status_names_the_repair_for_timestamps_in_the_future(self):
        with Site(first_format=14) as site:
            site.topology("t.toml", "eu-1", "us-1", "ap-1")
            site.shift("eu-1", 2 * HOUR)
            site.run("eu-1")
            site.do("eu-1", "SET", "other", 1)
            site.kill("eu-1")
            site.shift("eu-1", 0)
            site.run("us-1", "ap-1")
            site.write_sessions("us-1")
            site.run("eu-1")
            wait_until("status names the repair", lambda: "wait that long, or run `atoll node repair-time eu-1`" in
                       " ".join(site.atoll("status", "-t", "t.toml", check=False).stdout.split()))
            self.assertEqual(site.atoll("status", "-t", "t.toml", check=False).returncode, 1)
            self.assertEqual(site.do("us-1", "EXISTS", *SESSIONS), len(SESSIONS))
            site.atoll("node", "repair-time", "eu-1", "-t", "t.toml")
            site.await_all("time_lead_ms")
            for name in ("eu-1", "us-1"):
                self.assert_ttls_run(site, name)
            site.atoll("status", "-t", "t.toml")

    def test_a_region_that_is_ahead_destroys_no_string_that_it_hides(self):
        with Site() as site:
            site.topology("t.toml", "eu-1", "us-1")
            site.run("eu-1", "us-1")
            for key in ("lock", "log"):
                site.do("eu-1", "SET", key, "of eu", "EX", HOUR)
            wait_until("both keys arrive", lambda: site.do("us-1", "EXISTS", "lock", "log") == 2)
            site.kill("eu-1", "us-1")
            site.shift("us-1", 2 * HOUR)
            site.boot("second", "us-1")
            site.wait_until_ready("us-1")
            site.do("us-1", "SET", "lock", "of us", "NX")
            site.do("us-1", "APPEND", "log", "of us")
            site.run("eu-1")
            wait_until("both writes arrive", lambda: site.do("eu-1", "MGET", "lock", "log") == [b"of us"] * 2)
            for key in ("lock", "log"):
                self.assertIn("of eu", str(site.do("eu-1", "ATOLL.SIBLINGS", key)))
            self.assertIn("keys expire early at us-1", site.say("status"))

    def test_status_warns_before_the_time_follows_two_of_three_clocks(self):
        with Site(replicas=3) as site:
            site.topology("t.toml", "eu-1", "eu-2", "eu-3")
            site.run("eu-1", "eu-2", "eu-3")
            site.await_all("time_confirmed")
            site.write_sessions("eu-1")
            for name in ("eu-1", "eu-2"):
                site.shift(name, 2 * HOUR)
            wait_until("status warns", lambda: "running TTLs lose 7200 s" in site.say("status"))
            site.kill("eu-3")
            self.assertIn("`atoll node repair-time eu-1`", site.say("status"))
            self.assertEqual(site.do("eu-1", "EXISTS", *SESSIONS), len(SESSIONS))
            site.atoll("node", "repair-time", "eu-1", "-t", "t.toml")
            site.await_time("eu-2", 2 * HOUR)

    def test_a_node_that_reboots_alone_waits_for_the_time(self):
        with Site() as site:
            site.settings = "[replication]\nwait_for_clocks = true\n"
            names = ["eu-1", "us-1", "ap-1"]
            site.topology("t.toml", *names)
            site.run(*names)
            site.await_all("time_confirmed")
            site.write_sessions("eu-1")
            site.kill(*names)
            site.shift("eu-1", 2 * HOUR)
            site.boot("second", "eu-1")
            self.assertIn("run `atoll node repair-time eu-1` to declare", site.say("status"))
            self.assertIn("cannot know the time", site.say("get", SESSIONS[0]))
            site.shift("eu-1", 0)
            site.atoll("node", "repair-time", "eu-1", "-t", "t.toml")
            site.wait_until_ready("eu-1")
            self.assertEqual(site.do("eu-1", "EXISTS", *SESSIONS), len(SESSIONS))

    def test_a_rebooted_quorum_serves_without_the_other_region(self):
        with Site(replicas=3) as site:
            names = ["us-1", "us-2", "us-3", "eu-1", "eu-2", "eu-3"]
            site.topology("t.toml", *names)
            site.run(*names)
            site.await_all("time_confirmed")
            site.write_sessions("us-1")
            site.kill(*names)
            site.boot("second", *names[:2])
            site.wait_until_ready(*names[:2])
            self.assertEqual(site.do("us-1", "EXISTS", *SESSIONS), len(SESSIONS))
            self.assert_ttls_run(site, "us-2")

    def test_a_fast_clock_in_another_region_shortens_no_ttl_and_is_named(self):
        with Site() as site:
            site.topology("t.toml", "eu-1", "us-1", "ap-1")
            site.run("eu-1", "us-1", "ap-1")
            site.await_all("time_confirmed")
            site.shift("ap-1", 15)
            began = time.monotonic()
            site.do("eu-1", "SET", "{a}lock", 1, "EX", HOUR)
            site.do("eu-1", "SET", "{a}brief", 1, "PX", 100)  # Its removal makes the regions ask for watermarks.
            for _ in range(30):
                time.sleep(0.1)
                self.assertGreater(site.do("eu-1", "PTTL", "{a}lock") / 1000 + time.monotonic() - began, HOUR - 1)
            site.shift("ap-1", -1)
            wait_until("status names the clock", lambda: "the clock of ap-1 is 1 s behind" in site.say("status"))
            self.assertEqual(site.say("status").count("the clock of"), 1)

    def test_every_node_that_waits_for_the_time_tells_its_clients_why(self):
        with Site(replicas=3) as site, ThreadPoolExecutor(len(SESSIONS)) as pool:
            names = ["eu-1", "eu-2", "eu-3"]
            site.topology("t.toml", *names)
            site.run(*names)
            site.write_sessions("eu-1")
            site.kill(*names)
            site.shift("eu-1", 2 * HOUR)
            site.boot("second", *names[:2])
            wait_until("the nodes hear each other", lambda: "ahead of the others" in site.say("status"))
            for reply in pool.map(lambda name, key: site.call(name, "TTL", key), names[:2] * len(SESSIONS), SESSIONS):
                self.assertIn("cannot know the time", str(reply))
            site.shift("eu-1", 0)
            self.assertEqual(site.do("eu-2", "EXISTS", *SESSIONS), len(SESSIONS))

    def test_a_rename_keeps_the_ttl_while_the_lead_changes(self):
        with Site(replicas=3) as site:
            names = ["eu-1", "eu-2", "eu-3"]
            site.topology("t.toml", *names)
            site.run(*names)
            client = self.enterContext(Client(site.port("eu-1")))
            insist(client, "HSETEX", "key:0", "EX", HOUR, "FIELDS", 1, "f", 1)
            insist(client, "EXPIRE", "key:0", 2 * HOUR)
            for i in range(600):
                for name in names * (i % 30 == 0):
                    site.shift(name, -i * HOUR)
                insist(client, "RENAME", f"key:{i}", f"key:{i + 1}")
            self.assertAlmostEqual(insist(client, "TTL", "key:600"), 2 * HOUR, delta=600)
            self.assertAlmostEqual(insist(client, "HTTL", "key:600", "FIELDS", 1, "f")[0], HOUR, delta=600)

    def test_the_feed_and_backups_get_the_expiry_times_of_a_corrected_clock(self):
        with Site() as site:
            with open(site.path(site.topology("t.toml", "eu-1"))) as file:
                site.write("t.toml", file.read().replace("[defaults]", "[defaults]\nfeed_hours = 24"))
            site.shift("eu-1", 2 * HOUR)
            site.run("eu-1")
            site.write_sessions("eu-1")
            for shift in (2 * HOUR, 0):
                site.shift("eu-1", shift)
                site.await_time("eu-1", shift)
                site.atoll("backup", "--to", "backups", "-t", "t.toml")
                lines = site.atoll("changes", "--once", "--cursor", "cursor", "-t", "t.toml").stdout.splitlines()
            told = {one["key"]: one["expires_ms"] for one in (json.loads(x) for x in lines if "expires_ms" in x)}
            site.do("eu-1", "FLUSHALL")
            site.atoll("restore", "backups", "--yes", "-t", "t.toml")
            self.assertAlmostEqual(site.do("eu-1", "TTL", SESSIONS[0]), HOUR, delta=600)
            self.assertEqual(told, {key: site.do("eu-1", "PEXPIRETIME", key) for key in SESSIONS})

    def test_backup_notices_a_clock_that_is_ahead_by_less_than_the_lead(self):
        with Site() as site:
            site.topology("t.toml", "eu-1")
            site.run("eu-1")
            site.shift("eu-1", -2 * HOUR)
            site.await_all("time_lead_ms")
            self.assertIn("ahead of the cluster's", site.say("backup", "--to", "backups", "--keep", "1h"))

    def test_a_read_back_does_not_take_the_lead_for_an_expiry(self):
        with Site() as site, ThreadPoolExecutor() as pool:
            site.topology("t.toml", "eu-1")
            site.shift("eu-1", 2 * HOUR)
            site.run("eu-1")
            site.shift("eu-1", 0)
            site.await_all("time_lead_ms")
            site.write_sessions("eu-1")
            site.atoll("backup", "--to", "backups", "-t", "t.toml")
            site.do("eu-1", "DEL", *SESSIONS)
            restore = pool.submit(site.atoll, "restore", "backups", "--yes", "--rate", "40", "-t", "t.toml")
            wait_until("a restored key is deleted", lambda: site.do("eu-1", "DEL", *SESSIONS) > 0)
            self.assertNotIn("expired", restore.result().stdout)

    def test_the_cutoff_time_of_a_dead_region_ignores_its_wrong_clock(self):
        with Site() as site:
            site.topology("t.toml", "eu-1", "us-1", "ap-1")
            site.shift("ap-1", 2 * HOUR)
            site.run("eu-1", "us-1", "ap-1")
            # A key is removed only after several reports of each region have arrived.
            site.do("ap-1", "SET", "key", 1, "PX", 3000)
            wait_until("the key is removed", lambda: site.statuses("-t", "t.toml")["eu-1"]["expired"] > 0)
            site.kill("ap-1")
            wait_until("ap-1 is missed", lambda: all("down peer=ap-1" in site.log(name) for name in site.processes))
            said = site.say("region", "remove", "ap", "--dead", "--yes")
            cutoff = re.search(r"acknowledged before (\S+ \d+:\d+)", said)
            self.assertIsNotNone(cutoff, said)
            self.assert_now(calendar.timegm(time.strptime(cutoff[1], "%Y-%m-%d %H:%M")))


if __name__ == "__main__":
    main()

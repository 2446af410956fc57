#!/usr/bin/env python3
"""The console in a real browser. The class Short runs with the ordinary tests, and Acceptance in the suite long.

The times that the console promises are printed and not asserted, because they depend on the machine. With
ATOLL_CONSOLE_TIMES=1, a time that exceeds its goal fails the test."""

import base64
import hashlib
import itertools
import os
import threading
import time
import unittest
from pathlib import Path

from browser import Browser, Keys
from backups import small_disk
from cluster import ATOLL, Cluster, insist, main, wait_until
from http_node import Node
from resp_client import Client
from servers import REGIONS, Proxy, SimulatedNode
from upgrade_test import released_atoll

HTTP_OFFSET = 1000  # from a node's Redis port
MARKUP = "<script>document.title='hit'</script><img src=x onerror=alert(1)>"
USERS = 'plain = "any"\n' + "".join('[[user]]\nname = "{}"\n{}\nsecrets = ["password:{}"]\n'.format(
    name, rights, hashlib.sha256(name.encode() + b"-password").hexdigest())
    for name, rights in [("watcher", 'may = ["status"]'), ("shop", 'write = ["shop:*"]'), ("owner", 'write = ["*"]')])
# The boxes of the map's nodes and labels, and the height of each one's text on the screen.
MAP_PARTS = """return [...document.querySelectorAll('.dot, .label')].map(part => ({
    ...part.querySelector('circle, rect').getBoundingClientRect().toJSON(),
    letters: part.querySelector('text').getBoundingClientRect().height, name: part.textContent}))"""


class BrowserTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.browser = Browser()
        cls.addClassCleanup(cls.browser.close)

    def tearDown(self):
        self.browser.open("about:blank")
        self.browser.resize(1280)
        self.assertEqual(self.browser.errors(), [])

    def http(self, node="eu-1"):
        return Node(self.cluster.port(node) + HTTP_OFFSET, [])

    def open(self, fragment="", node="eu-1"):
        self.browser.open("http://127.0.0.1:{}/console{}".format(self.http(node).port, fragment))

    def redis(self, node, *words):
        with Client(self.cluster.port(node)) as client:
            return insist(client, *words)

    def restart_with(self, settings):
        Path(self.cluster.dir, "atolld.toml").write_text(settings)
        self.cluster.kill("eu")
        self.cluster.start("eu")

    def make_conflict(self, key, ours, theirs):
        self.cluster.cut("eu", "us")
        self.redis("eu-1", "SET", key, ours)
        self.redis("us-1", "SET", key, theirs)
        self.cluster.heal()
        wait_until("the conflict is listed", lambda: any(
            conflict["key"] == key for conflict in self.http().insist("GET", "/v1/conflicts").json()["conflicts"]))

    def confirm(self, action, verb):
        self.browser.press(action)
        self.browser.wait_for("?", "dialog[open] h2")
        self.browser.press(verb)

    def report(self, what, found, goal, unit="s"):
        print("{}: {:.3g} {} (goal: {} {})".format(what, found, unit, goal, unit), flush=True)
        if "ATOLL_CONSOLE_TIMES" in os.environ:
            self.assertLessEqual(found, goal, what)


class Short(BrowserTest):
    def test_a_tour_by_keyboard_below_a_prefix(self):
        browser = self.browser
        with Cluster(regions="eu,us", nodes=1) as self.cluster, Proxy(self.http().port) as proxy:
            self.make_conflict(MARKUP, "hello", MARKUP)
            self.cluster.atoll("digest", "--wait", "60")  # The console does not poll a key.
            browser.requested()
            browser.open(proxy.address + Proxy.PREFIX + "/console/")
            browser.wait_for("The cluster is healthy")
            browser.press("Nodes")
            browser.wait_for("us-1", "td")
            browser.press("us-1")
            browser.wait_for("Write-ahead log")
            browser.press("Keys")
            browser.wait_for(MARKUP, ".keys")
            browser.wait_for("region eu, last")  # The hot keys have been counted.
            browser.press(MARKUP)
            browser.wait_for("Both replicas agree")
            self.assertEqual(browser.texts(".sibling pre"), [MARKUP, "hello"])
            browser.press("Conflicts")
            browser.wait_for("Losing value")
            self.assertEqual(browser.texts(".side strong"), ["us", "eu"])
            browser.resize(400)
            self.assertFalse(browser.overflows())
            self.confirm("Write a new value", "Cancel")
            self.assertEqual(len(self.http().get("/v1/conflicts").json()["conflicts"]), 1)
            self.confirm("Restore", "Restore")
            browser.wait_for("Overwritten value")
            self.assertEqual(self.redis("eu-1", "GET", MARKUP), b"hello")
            self.confirm("Drop", "Drop")
            browser.wait_for("No conflicts")
            browser.go("#/events?kind=conflict")
            browser.wait_for("dropped losing values in database 0: " + MARKUP, "td")
            browser.wait_for("restored the losing value", "td")
            self.assertFalse(browser.overflows())
            self.assertEqual(browser.run("return document.querySelectorAll('img, #app script').length"), 0)
            requested = browser.requested()
            self.assertGreater(len(requested), 5)
            self.assertEqual([url for url in requested if not url.startswith(proxy.address + Proxy.PREFIX)], [])

    def test_all_conflicts_of_a_prefix_are_resolved_and_a_later_write_stays(self):
        browser = self.browser
        with Cluster(regions="eu,us", nodes=1) as self.cluster:
            self.cluster.cut("eu", "us")
            for region in ("eu", "us"):
                for key in ("cart:1", "cart:2", "other"):
                    self.redis(region + "-1", "SET", key, region)
                self.redis(region + "-1", "HSET", "cart:3", "plan", region)
            self.cluster.heal()
            self.cluster.atoll("digest", "--wait", "60")
            self.open("#/conflicts?prefix=cart:")
            browser.wait_for("Losing value")
            browser.press("All open conflicts")
            browser.wait_for("Resolve 3 open conflicts?", "dialog[open] h2")
            self.assertEqual(browser.texts("dialog td"), ["field", "1", "string", "2"])
            self.redis("eu-1", "ATOLL.SET", "cart:2", "later", self.redis("eu-1", "ATOLL.CONTEXT", "cart:2"))
            browser.tab_to("prefer")
            browser.type(Keys.ARROW_DOWN)
            browser.press("Resolve")
            browser.wait_for("Resolved 2 of 3 conflicts", "#toast")
            browser.errors()  # The browser logs the refusal.
            self.assertEqual(self.redis("eu-1", "MGET", "cart:1", "cart:2", "other"), [b"eu", b"later", b"us"])
            self.assertEqual(self.redis("eu-1", "HGET", "cart:3", "plan"), b"eu")
            browser.go("#/conflicts")
            browser.wait_for("other", "h2")
            self.confirm("All open conflicts", "Resolve")
            browser.wait_for("Resolved 1 of 1 conflict.", "#toast")
            listed = self.http().get("/v1/conflicts").json()["conflicts"]
            self.assertEqual(sorted((one["key"], one["state"], one["value"]) for one in listed),
                             [("cart:1", "lost", "us"), ("cart:3", "lost", "us"), ("other", "lost", "eu")])

    def test_links_show_their_round_trip_lag_and_limit(self):
        with SimulatedNode(REGIONS[:3], 3) as node:
            node.links = {("eu", "us"): {"unacknowledged_ms": 29_000, "round_trip_ms": 190, "limit": "link"},
                          ("us", "eu"): {"unacknowledged_ms": 900, "limit": "receiver"}}
            self.browser.open(node.address + "/console")
            self.browser.wait_for("9 of 9 nodes up")
            slow, older, _ = (" ".join(row.split()) for row in self.browser.texts(".links tbody tr"))
            self.assertRegex(slow, "Lagging ?Slow link to us ?Slow receiver eu ?190 ms ?29 s")
            self.assertRegex(older, "Direct ?\u2013 ?0 ms")

    def test_a_cache_shows_its_size_evictions_and_hit_rate(self):
        with SimulatedNode(REGIONS[:2], 1) as node:
            node.databases = [{"number": 3, "cache_bytes_max": 20 << 30, "deletes_win": True, "bytes": 19 << 30,
                               "evicted": 1234, "hits": 3, "misses": 1, "fenced_keys": 7, "fences_dropped": 0}]
            self.browser.open(node.address + "/console")
            self.browser.wait_for("Hit rate")
            self.assertRegex(" ".join(self.browser.texts("td")), "3 Cache 19.*GiB 20.*GiB 1,234 75% 7 0")
            self.assertFalse(self.browser.overflows())

    def test_the_map_of_sixty_nodes_is_readable(self):
        with SimulatedNode(REGIONS[:4], 15) as node:
            node.unheard = {"ap-3"}
            node.links = {("eu", "ap"): {"cut": True, "via": ["us"]}, ("us", "sa"): {"behind_ms": 42_000}}
            self.browser.open(node.address + "/console")
            self.browser.wait_for("59 of 60 nodes up")
            for width in (1280, 400):
                self.browser.resize(width)
                parts = self.browser.run("render();" + MAP_PARTS)
                self.assertEqual(len(parts), 60 + 6)
                self.assertFalse(self.browser.overflows())
                self.assertGreaterEqual(min(part["letters"] for part in parts), 10)
                for a, b in itertools.combinations(parts, 2):  # Only the empty corners of two boxes may overlap.
                    shared = min(min(a["right"], b["right"]) - max(a["left"], b["left"]),
                                 min(a["bottom"], b["bottom"]) - max(a["top"], b["top"]))
                    self.assertLess(shared, a["height"] / 4, (a["name"], b["name"]))
            self.assertEqual(self.browser.texts(".label.warning"), ["via us", "42 s"])
            self.assertEqual(self.browser.texts(".dot.failure title"), ["ap-3: not heard by eu-1 for 12 s"])
            colours = "return [...document.querySelectorAll('.link.ok')].map(link => getComputedStyle(link).stroke)"
            self.assertEqual((len(self.browser.texts(".link.detour")), len(set(self.browser.run(colours)))), (2, 1))
            node.fails = True
            self.browser.wait_for("No news from eu-1")

    def test_rates_and_escapes(self):
        with SimulatedNode(["eu"], 1) as node:
            node.fails = True
            self.browser.open(node.address + "/console")
            self.browser.wait_for("The node did not reply")
            rates = self.browser.run("""
                const at = (start, clock_ms, requests) => ({start, clock_ms, traffic: {requests}});
                return [at(1, 1000, 500), at(1, 3000, 700), at(1, 3000, 700), at(2, 4000, 900), at(2, 5000, 905)].map(
                    report => {
                        recentReports.set('n', withReport(recentReports.get('n') || [], report));
                        return rateOf([{node: 'n'}], 'requests');
                    })""")
            self.assertEqual(rates, [None, 100, 100, None, 5])
            histograms = [{"bounds_ms": [1, 2], "counts": counts} for counts in ([900, 0, 7], [998, 2, 7])]
            self.assertAlmostEqual(self.browser.run("return p99Of([arguments[0]])", histograms), 1.5)
            for data in (b"\\x41\\", b" a\n\x00 ", "\ufeff\u202e\u00e9\U0001f30d".encode(), bytes(range(256))):
                given = {"base64": base64.b64encode(data).decode()} if b"\xff" in data else data.decode()
                for is_name in (True, False):
                    back = self.browser.run("return [...parseEscaped(escaped(...arguments))]", given, is_name)
                    self.assertEqual(bytes(back), data)


class Acceptance(BrowserTest):
    def test_a_long_hot_key_is_found_and_shown_by_its_ends(self):
        def is_hot():
            for _ in range(50):
                self.redis("eu-1", "GET", key)
            return self.http().get("/v1/hot").json()["keys"] and self.browser.texts(".hot a")

        key = "long:" + "k" * 65_000 + ":end"
        with Cluster(regions="eu,us", nodes=1, partitions=4) as self.cluster:
            wait_until("long keys work", lambda: all(self.redis(n, "GET", key) is None for n in ("eu-1", "us-1")))
            self.make_conflict(key, "ours", "theirs")
            self.open("#/keys")
            wait_until("the key is hot", is_hot)
            self.browser.run("document.querySelector('.hot a').click()")
            self.assertIn("prefix=long", self.browser.run("return location.hash"))
            self.browser.wait_for("k:end", ".keys")
            self.browser.run("document.querySelector('.keys a').click()")
            self.browser.wait_for("theirs", ".key")
            self.assertLess(len(self.browser.texts("main")[0]), 5000)
            self.browser.go("#/conflicts")
            self.browser.wait_for("Losing value")
            self.assertLess(len(self.browser.texts("main")[0]), 5000)

    def test_1_and_2_faults_show_in_the_words_of_atoll_status_also_without_a_quorum(self):
        with Cluster() as self.cluster:
            self.open(node="ap-1")
            self.browser.wait_for("The cluster is healthy")
            for node in ("ap-3", "us-3"):
                self.cluster.kill(node)
                self.report("a killed node shows", self.browser.wait_for(node + ": not heard by ap-1"), 5)
            self.cluster.cut("eu", "us")
            self.report("a cut link shows", self.browser.wait_for("link between eu and us is cut"), 5)
            self.assert_same_words("the link between")
            self.browser.wait_for("ap-3 is suspected to be down by")
            self.cluster.heal()
            self.cluster.kill("eu")
            self.cluster.kill("ap-2")
            self.browser.wait_for("eu-1, eu-2, eu-3: not heard by ap-1")
            self.browser.wait_for("nothing of it arrives in ap, us")
            self.browser.wait_for("ap: 256 of 256 partitions are not served")
            self.assert_same_words("region eu is away", "ap: 256 of 256 partitions")
            slowest = 0
            for _ in range(10):
                time.sleep(0.6)  # The node does not share an answer for longer.
                began = time.monotonic()
                self.assertEqual(self.http("ap-1").get("/v1/cluster").status, 200)
                slowest = max(slowest, time.monotonic() - began)
            self.report("/v1/cluster answers without a quorum", slowest * 1000, 100, "ms")
            self.browser.go("#/keys?key=anything")
            self.browser.wait_for("ap-2: not heard by ap-1", ".key")
            self.cluster.kill("ap-1")
            self.browser.go("#/cluster")
            self.browser.wait_for("Try the console of us-1")

    def assert_same_words(self, *beginnings):
        printed = self.cluster.atoll("status", check=False).replace("`", "").lower().splitlines()
        shown = [text.lower() for text in self.browser.texts(".verdict li p")]
        for beginning in beginnings:
            lines = [line for line in map(str.strip, printed) if line.startswith(beginning)]
            self.assertTrue(lines, printed)
            self.assertLessEqual(set(lines), set(shown))

    def test_3_ten_pages_ask_the_peers_as_often_as_one(self):
        """Threads poll as pages do. tests/region/cluster_reports_test.cc counts the messages between the nodes."""
        seconds = 20
        with Cluster() as self.cluster:
            stat = Path("/proc/{}/stat".format(self.cluster.processes()["eu-1"]["pid"]))
            reports = set()

            def cpu_seconds():
                return sum(map(int, stat.read_text().rpartition(") ")[2].split()[11:13])) / os.sysconf("SC_CLK_TCK")

            def poll(delay):
                time.sleep(delay)
                for _ in range(seconds):
                    report = self.http().get("/v1/cluster").json()["nodes"][-1]["report"]
                    reports.add(report and report["clock_ms"])
                    time.sleep(1)

            time.sleep(5)
            before = cpu_seconds()
            time.sleep(seconds)
            idle, before, began = (cpu_seconds() - before) / seconds, cpu_seconds(), time.monotonic()
            pages = [threading.Thread(target=poll, args=(number / 10,)) for number in range(10)]
            for step in (threading.Thread.start, threading.Thread.join):
                list(map(step, pages))
            took = time.monotonic() - began
            self.assertTrue(1 < len(reports - {None}) <= took / 2 + 1, reports)
            self.report("ten pages take", 100 * ((cpu_seconds() - before) / took - idle), 3, "% of a core")

    def test_4_strange_keys_and_values_show_correctly(self):
        cases = [("<script>", "<b>", "<script>", "<b>"), ("..", "up", "..", "up"), ("", "", "empty key", "empty value"),
                 (b"\xff\x00a", b"\xfe", r"\xff\x00a", r"\xfe"),
                 ("a&b=#%+ ", "\u202e", r"a&b=#%+\x20", r"\xe2\x80\xae"),
                 ("large", "x" * (16 << 20), "large", "x" * 4096)]
        with Cluster(regions="eu,us", nodes=1) as self.cluster:
            for key, value, _, _ in cases:
                self.redis("eu-1", "SET", key, value)
            self.redis("eu-1", "INCRBY", "most", 2**63 - 1)
            self.cluster.atoll("digest", "--wait", "100")
            for _, _, name, shown in [*cases, (None, None, "most", str(2**63 - 1))]:
                self.open("#/keys")
                self.browser.wait_for(name, ".keys")
                self.browser.tab_to(self.browser.texts(".keys a")[0])
                self.browser.type(*[Keys.DOWN] * self.browser.texts(".keys bdi").index(name), Keys.ENTER)
                self.report("the key {} shows".format(name), self.browser.wait_for("Both replicas agree"), 2)
                self.assertEqual((self.browser.texts(".key h2"), self.browser.texts(".key pre")), ([name], [shown]))
            self.assertIn(str(2**63 - 1), self.browser.texts(".key td"))
            self.browser.go("#/keys?key=large")
            self.browser.wait_for("The first 4.0 KiB of 16.0 MiB")

    def test_4_sorted_sets_and_lists_show_in_order_and_a_score_is_restored(self):
        with Cluster(regions="eu,us", nodes=1) as self.cluster:
            self.redis("eu-1", "ZADD", "board", 10, "ten", 9, MARKUP, "-inf", "last")
            self.redis("eu-1", "RPUSH", "jobs", "b", MARKUP, "a")
            self.cluster.atoll("digest", "--wait", "100")
            self.open("#/keys?key=board")
            self.browser.wait_for("Sorted set", "h3")
            self.assertEqual(self.browser.texts(".fields bdi"), ["last", MARKUP, "ten"])
            self.browser.go("#/keys?key=jobs")
            self.browser.wait_for("3 items", "h4")
            self.assertEqual(self.browser.texts(".fields pre"), ["b", MARKUP, "a"])
            self.cluster.cut("eu", "us")
            for node, score in (("eu-1", 1), ("us-1", 2)):
                self.redis(node, "ZADD", "board", score, "ten")
            self.cluster.heal()
            self.cluster.atoll("digest", "--wait", "100")
            self.browser.go("#/conflicts")
            self.browser.wait_for("Losing score")
            self.browser.wait_for("board, member ten", "h2")
            self.confirm("Restore", "Restore")
            self.browser.wait_for("Overwritten score")
            self.assertEqual(self.redis("eu-1", "ZSCORE", "board", "ten"), b"1")

    def test_4_streams_sketches_and_field_ttls_show(self):
        with Cluster(regions="eu", nodes=1, partitions=4) as self.cluster:
            self.redis("eu-1", "XADD", "log", "1-1", "text", MARKUP)
            for words in ("XGROUP CREATE log workers $", "PFADD seen a b", "HSET h f 1", "HEXPIRE h 9000 FIELDS 1 f"):
                self.redis("eu-1", *words.split())
            self.open("#/keys?key=log")
            self.browser.wait_for("1 entry", "h4")
            self.assertEqual(self.browser.texts(".fields pre"), ["1-1 text " + MARKUP, "last delivered 1-1"])
            self.browser.go("#/keys?key=seen")
            self.browser.wait_for("about 2 distinct elements")
            self.browser.go("#/keys?key=h")
            self.browser.wait_for("expires in", ".fields")

    def edit(self, action, text):
        self.browser.wait_for(action, "button")
        self.browser.press(action)
        self.browser.wait_for("?", "dialog[open] h2")
        self.browser.type(text)
        self.browser.tab_to("Save")

    def test_an_edit_keeps_all_bytes_and_overwrites_nothing_unseen(self):
        browser, key = self.browser, b"\xff/.."
        with Cluster(regions="eu", nodes=1, partitions=4) as self.cluster:
            for value in (bytes(range(256)) * 20, "\ufeff\r\n\\x41 \U0001f30d\n".encode(), b""):
                self.redis("eu-1", "SET", key, value, "EXAT", 4_000_000_000)
                self.open(r"#/keys?key=\xff/..")
                self.edit("Edit value", "!")
                browser.type(Keys.ENTER)
                browser.wait_for("value was saved", "#toast")
                self.assertEqual(self.redis("eu-1", "GET", key), value + b"!")
                self.assertEqual(self.redis("eu-1", "EXPIRETIME", key), 4_000_000_000)
            for action, text, change, read, saved in [("Edit value", "?", ("APPEND", key, MARKUP), "GET", b"!?"),
                                                      ("Edit TTL", "none", ("EXPIRE", key, 9000), "EXPIRETIME", -1)]:
                self.edit(action, text)
                self.redis("eu-1", *change)
                theirs = self.redis("eu-1", read, key)
                browser.type(Keys.ENTER)
                browser.wait_for("has changed meanwhile", "dialog")
                self.assertEqual(self.redis("eu-1", read, key), theirs)
                browser.type(Keys.ENTER)
                browser.wait_for("", "dialog:not([open])")
                self.assertEqual(self.redis("eu-1", read, key), saved)
            self.edit("Edit TTL", "2h")
            browser.type(Keys.ENTER)
            browser.wait_for("expires in", "h3")
            self.assertIn(self.redis("eu-1", "TTL", key), range(3600, 7201))
            self.edit("Edit value", "late")
            self.redis("eu-1", "DEL", key)
            browser.type(Keys.ENTER)
            browser.wait_for("does not exist", "dialog")
            self.redis("eu-1", "SET", key, "x" * 300_000)
            browser.press("Cancel")
            browser.press("Edit value")
            browser.wait_for("up to 256.0 KiB", "#toast")

    def test_a_ttl_takes_the_durations_of_the_commands(self):
        with Cluster(regions="eu", nodes=1, partitions=4) as self.cluster:
            self.redis("eu-1", "SET", "key", 1)
            self.open("#/keys?key=key")
            for text, hours in (("1d12h", 36), ("2 Weeks", 336), ("1.5h", 1.5), ("6mo", 4320), ("7200", 2)):
                self.edit("Edit TTL", text)
                self.browser.type(Keys.ENTER)
                self.browser.wait_for("", "dialog:not([open])")
                self.assertAlmostEqual(self.redis("eu-1", "TTL", "key"), hours * 3600, delta=600)
            self.edit("Edit TTL", "6M")
            self.browser.type(Keys.ENTER)
            self.browser.wait_for("mo for months", "dialog")
            self.assertLessEqual(self.redis("eu-1", "TTL", "key"), 7200)

    def test_a_backup_that_is_no_snapshot_shows_with_its_cause(self):
        with Cluster(regions="eu", nodes=1, partitions=4) as self.cluster, small_disk(1 << 20) as folder:
            self.redis("eu-1", "SET", "noise", os.urandom(700_000))
            self.cluster.atoll("backup", "--to", str(folder), "--overdue-after", "1h")
            self.open()
            self.browser.wait_for("is no snapshot")
            self.browser.wait_for("half of the free space")
            own = {"location": "s3://backups", "by_cluster": True, "restorable_age_ms": 0, "torn": True}
            self.assertIn("no snapshot", self.browser.run("return backupText(arguments[0])", {"backups": [own]}))

    def test_a_cut_link_is_one_problem_and_slow_requests_show(self):
        with Cluster(nodes=1, partitions=4) as self.cluster:
            self.open()
            self.browser.wait_for("no backup recorded")
            self.cluster.atoll("backup", "--to", self.cluster.dir + "/backups")
            self.browser.wait_for("last backup")
            self.cluster.cut("eu", "us")
            self.browser.wait_for("us-1: not heard by eu-1")
            self.browser.wait_for("1 problem needs attention")
            self.redis("eu-1", "CONFIG", "SET", "slowlog-log-slower-than", 0)
            self.redis("eu-1", "SET", MARKUP, 1)
            self.browser.press("Slow log")
            self.browser.wait_for("SET " + MARKUP, "td")
            self.browser.wait_for("lacks the requests of us-1")

    def sign_in(self, user, password, fragment):
        self.open(fragment)
        self.browser.wait_for("Sign in", "h2")
        self.browser.type(user, Keys.TAB, password, Keys.ENTER)

    def test_5_users_see_what_they_may_read(self):
        with Cluster(regions="eu", nodes=1) as self.cluster:
            self.redis("eu-1", "MSET", "shop:cart", "apples", "secret", "plans")
            users = Path(self.cluster.dir, "access.toml")
            users.write_text(USERS + '[[user]]\nname = "default"\nmay = ["operate"]\nsecrets = ["none"]\n')
            self.restart_with('[access]\nfile = "{}"\n'.format(users))
            users.write_text(USERS)
            wait_until("the node wants a password", lambda: self.http().get("/v1/cluster").status == 401)
            self.sign_in("watcher", "wrong", "#/keys")
            self.browser.wait_for("The name or the password is wrong")
            self.sign_in("watcher", "watcher-password", "#/keys")
            self.browser.wait_for("watcher may not see this")
            self.browser.press("Cluster")
            self.browser.wait_for("The cluster is healthy")
            watcher = {"Authorization": "Basic " + base64.b64encode(b"watcher:watcher-password").decode()}
            self.assertEqual(self.http().get("/v1/keys", **watcher).json()["keys"], [])
            self.assertEqual(self.http().get("/v1/inspect?key=secret", **watcher).status, 403)
            self.assertNotIn(b"secret", self.http().get("/v1/cluster", **watcher).body)
            self.sign_in("shop", "shop-password", "")
            self.browser.wait_for("shop:cart", ".keys")
            self.assertEqual(self.browser.texts(".keys bdi"), ["shop:cart"])
            self.browser.go("#/keys?key=secret")
            self.browser.wait_for("may read only keys that begin with shop:")
            self.browser.press("Cluster")
            self.browser.wait_for("shop may not see this")
            users.write_text(USERS.replace('"shop"', '"renamed"'))
            shop = {"Authorization": "Basic " + base64.b64encode(b"shop:shop-password").decode()}
            wait_until("the user is gone", lambda: self.http().get("/v1/me", **shop).status == 401)
            self.browser.press("Keys")
            self.browser.wait_for("Your password is no longer accepted")

    def test_6_a_value_that_arrives_while_the_conflict_is_on_screen_survives(self):
        with Cluster(nodes=1) as self.cluster:
            self.cluster.cut("ap", "eu")
            self.cluster.cut("ap", "us")
            self.cluster.cut("eu", "us")
            for node in ("eu-1", "ap-1", "us-1"):
                self.redis(node, "SET", "key", "from " + node)
            self.cluster.heal("eu", "us")

            def values():
                return sorted(self.http().insist("GET", "/v1/kv/key?siblings=true").json()["values"])

            wait_until("two values meet", lambda: len(values()) == 2)
            self.open("#/conflicts")
            self.browser.wait_for("from eu-1")
            self.browser.press("Write a new value")
            self.cluster.heal()
            wait_until("the third value arrives", lambda: len(values()) == 3)
            self.http().get("/v1/conflicts")  # Another user looks, so only the page knows what its user has seen.
            self.browser.run("document.querySelector('textarea').select()")
            self.browser.type("merged")
            self.browser.press("Resolve")
            self.browser.wait_for("from ap-1")
            self.assertEqual(values(), ["from ap-1", "merged"])
            self.confirm("Keep", "Resolve")
            self.browser.wait_for("No conflicts")
            self.assertEqual(values(), ["merged"])
            self.browser.go("#/events")
            self.browser.wait_for("resolved a conflict in database 0: key")

    def test_7_the_console_works_beside_older_nodes(self):
        with Cluster(regions="eu,us", program=released_atoll()) as self.cluster:
            self.redis("eu-1", "SET", "key", "value")
            self.cluster.program = ATOLL
            self.cluster.kill("eu-1")
            self.cluster.start("eu-1")
            self.open()
            self.browser.wait_for("eu-2, eu-3: up, too old to report")
            self.browser.wait_for("6 of 6 nodes up")
            wait_until("no failure is claimed", lambda: not self.browser.texts(".verdict .failure"))
            self.browser.press("Nodes")
            self.browser.wait_for("0.3.0", "td")
            self.browser.go("#/keys?key=key")
            self.browser.wait_for("eu-2, eu-3, us-1, us-2, us-3: up, too old to report")
            self.assertEqual(self.browser.texts(".key pre"), ["value"])

    def test_a_stretched_cluster_shows_its_sites(self):
        with Cluster(sites="eu,us,ap") as self.cluster:
            self.open(node="us-1")
            self.browser.wait_for("The cluster survives the loss of any one site")
            self.assertEqual(len(self.browser.texts(".ring")), 3)
            self.cluster.cut("eu")
            self.browser.wait_for("Site eu is cut off", ".finding")
            self.browser.wait_for("The cluster would stop if it lost site us or ap")
            self.assertNotIn("region", self.browser.texts("main")[0])
            self.browser.press("Nodes")
            self.browser.wait_for("0 of 1 up \u00b7 home")

    def test_other_sites_cannot_frame_the_console_and_a_setting_turns_it_off(self):
        with Cluster(regions="eu", nodes=1) as self.cluster, Proxy(0) as other_site:
            other_site.answer = lambda _: (200, {"Content-Type": "text/html"}, (
                '<iframe src="http://127.0.0.1:{}/console"></iframe>'.format(self.http().port)).encode())
            self.browser.open(other_site.address)
            self.browser.driver.switch_to.frame(0)
            self.assertEqual(self.browser.texts("#app"), [])
            self.browser.driver.switch_to.default_content()
            self.assertIn("frame-ancestors", " ".join(self.browser.errors()))
            self.restart_with("[http]\nconsole = false\n")
            self.assertEqual([self.http().get(path).status for path in ("/console", "/v1/cluster")], [404, 200])


if __name__ == "__main__":
    main()

"""The paths that the console reads. A part of http_test.py, which has the cluster."""

import base64
import hashlib
import re
import urllib.parse

from cluster import wait_until
from resp_client import Client


class ConsolePaths:
    def test_the_change_feed_is_off_by_default(self):
        self.assertEqual(self.eu.get("/v1/changes").json()["partitions"][0], 0)
        self.assert_error(self.eu.insist("GET", "/v1/changes/0"), 400, "invalid", "feed_hours")

    def test_the_console_is_one_page_whose_policy_admits_its_script_alone(self):
        page = self.eu.get("/console")
        policy = page.headers["Content-Security-Policy"]
        for tag in (b"script", b"style"):
            (text,) = re.findall(b"<%s>(.*?)</%s>" % (tag, tag), page.body, re.S)
            digest = base64.b64encode(hashlib.sha256(text).digest()).decode()
            self.assertIn("{}-src 'sha256-{}';".format(tag.decode(), digest), policy)
        self.assertIn("frame-ancestors 'none'", policy)
        self.assertEqual(self.eu.get("/v1/kv/absent").headers["X-Content-Type-Options"], "nosniff")
        me = self.eu.get("/v1/me").json()
        self.assertEqual((me["user"], me["status"], me["write"]), (None, True, [{"prefix": ""}]))

    def test_durations_are_read_as_the_commands_read_them(self):
        self.assertEqual(self.eu.get("/v1/duration?text=1d%2012h").json(), {"ms": 129_600_000})
        self.assert_error(self.eu.get("/v1/duration?text=6M"), 400, "invalid", "mo for months")
        for query in ("", "?text=", "?text=0s", "?text=5", "?text=%ff"):
            self.assert_error(self.eu.get("/v1/duration" + query), 400, "invalid", "expected a duration")

    def test_the_cluster_has_the_reports_of_all_nodes(self):
        wait_until("all nodes report",
                   lambda: all(node["report"] for node in self.us.get("/v1/cluster").json()["nodes"]))
        said = self.us.get("/v1/cluster").json()
        self.assertEqual([node["node"] for node in said["nodes"]], self.cluster.names())
        self.assertEqual((said["node"], said["findings"][-1]["severity"]), ("us-1", "note"))

    def test_events_and_slow_requests_are_listed(self):
        events = self.eu.get("/v1/events?kind=start&region=eu&count=1").json()["events"]
        self.assertEqual([(event["kind"], event["region"]) for event in events], [("start", "eu")])
        self.assertIn("entries", self.eu.get("/v1/slowlog?count=1").json())
        for target in ("events?kind=other", "events?since_ms=-1", "events?limit=1", "slowlog?count=0"):
            self.assertEqual(self.eu.get("/v1/" + target).status, 400, target)

    def test_keys_are_listed_in_pages(self):
        names = ["listed:{}".format(number) for number in range(30)]
        with Client(self.cluster.port("eu-1")) as client:
            client.call("SELECT", 9)
            self.assertEqual(client.call("MSET", "other", 1, *(word for name in names for word in (name, 1))), "OK")
        found, pages, cursor = [], 0, ""
        while cursor is not None:
            page = self.eu.insist("GET", "/v1/keys?database=9&prefix=listed:&limit=7" + cursor).json()
            found, pages = found + [key["key"] for key in page["keys"]], pages + 1
            cursor = page["cursor"] and "&cursor=" + urllib.parse.quote(page["cursor"], safe="")
        self.assertCountEqual(found, names)
        self.assertEqual((pages > 2, page["searched"]), (True, 1))
        self.assert_error(self.eu.get("/v1/keys?cursor=AAAA"), 400, "invalid", "cursor")

    def test_a_key_is_inspected_on_all_replicas(self):
        self.eu.insist("PUT", "/v1/map/inspected/%FF", b"v" * 1000)
        wait_until("all replicas agree", lambda: self.us.get("/v1/inspect?key=inspected").json()["equal"])
        (version,) = self.us.get("/v1/inspect?key=inspected").json()["versions"]
        (field,) = version["fields"]
        self.assertEqual((field["field"], field["value_bytes"], field["siblings"][0]["region"]),
                         ({"base64": "/w=="}, 1000, "eu"))
        self.assert_error(self.eu.get("/v1/inspect"), 400, "invalid", "no key")
        self.assert_error(self.eu.get("/v1/inspect?key=atoll:topology:1"), 403, "refused")
        self.assert_error(self.eu.get("/v1/inspect?key=" + "k" * 65537), 413, "too_large")

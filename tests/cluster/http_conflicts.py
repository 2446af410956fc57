"""The calls of /v1/conflicts, a part of http_test.py: it has the cluster."""

import json
from urllib.parse import quote


class ConflictCalls:
    def conflicts(self, query=""):
        """All of them, page by page."""
        out, cursor = [], None
        while True:
            page = self.us.get("/v1/conflicts?limit=1" + query + ("&cursor=" + quote(cursor) if cursor else "")).json()
            self.assertTrue(page["complete"])
            out += page["conflicts"]
            cursor = page["cursor"]
            if cursor is None:
                return out

    def test_conflicts_are_settled_unless_a_write_has_arrived(self):
        before = self.cluster.atoll("siblings", "settled-later", check=False).split()[-1]
        self.cluster.cut("eu", "us")
        for node, value in ((self.eu, b"1"), (self.us, b"2")):
            for name in ("winner", "loser", "later"):
                self.assertEqual(node.put("/v1/kv/settled-" + name, value).status, 204)
        self.cluster.heal()
        self.cluster.atoll("digest", "--wait", "60")
        found = {one["key"].removeprefix("settled-"): one for one in self.conflicts("&prefix=settled-&settle=true")}

        def settle(name, keep):
            body = json.dumps({"keep": keep, "seen": found[name]["seen"]}).encode()
            return self.eu.call("POST", "/v1/conflicts/{}/settle".format(found[name]["id"]), body)

        self.assert_error(settle("winner", "both"), 400, "invalid", "winner")
        for name, field in (("winner", "shown"), ("loser", "value")):
            self.assertEqual(settle(name, name).status, 204)
            self.assertEqual(self.eu.get("/v1/kv/settled-" + name).body.decode(), found[name][field])
        self.assert_error(settle("loser", "loser"), 404, "not_found")
        self.cluster.atoll("set", "--region", "eu", "settled-later", "4", "--context", before)
        self.assert_error(settle("later", "loser"), 409, "refused", "since the listing")
        self.cluster.atoll("digest", "--wait", "60")
        self.cluster.atoll("del", "--journal", *("settled-" + name for name in found))
        self.cluster.atoll("digest", "--wait", "60")

    def test_conflicts_are_listed_and_put_right(self):
        self.cluster.cut("eu", "us")
        for node, region in ((self.eu, "eu"), (self.us, "us")):
            for name in "abcd":
                self.assertEqual(node.put("/v1/kv/met%20" + name, region.encode()).status, 204)
            self.assertEqual(node.put("/v1/map/met%20map/f", region.encode()).status, 204)
        self.cluster.heal()
        self.cluster.atoll("digest", "--wait", "60")
        found = {one["key"]: one for one in self.conflicts("&prefix=met&state=open")}
        self.assertEqual(sorted(found), ["met a", "met b", "met c", "met d", "met map"])
        self.assertEqual(self.conflicts("&state=lost"), [])
        for one in found.values():
            self.assertEqual({one["value"], one["shown"]}, {"eu", "us"})
            self.assertEqual(one["regions"], ["eu", "us"])
            self.assertEqual(self.eu.get("/v1/conflicts/" + one["id"]).json(), one)
        ids = {key: "/v1/conflicts/" + one["id"] for key, one in found.items()}

        self.assertEqual(self.eu.call("POST", ids["met a"] + "/restore").status, 204)
        self.assertEqual(self.eu.get("/v1/kv/met%20a").body.decode(), found["met a"]["value"])
        self.assert_error(self.eu.call("POST", ids["met a"] + "/restore"), 404, "not_found")
        self.assertEqual(self.eu.call("POST", ids["met b"] + "/resolve").status, 204)
        self.assertEqual(self.eu.get("/v1/kv/met%20b").body.decode(), found["met b"]["shown"])
        self.assertEqual(self.eu.call("POST", ids["met map"] + "/resolve", b'{"value": "both"}').status, 204)
        self.assertEqual(self.eu.get("/v1/map/met%20map/f").body, b"both")
        self.assert_error(self.eu.call("POST", ids["met c"] + "/resolve", b'"both"'), 400, "invalid")
        self.assert_error(self.eu.call("DELETE", ids["met c"]), 409, "wrong_type", "open")
        for name in "cd":
            self.assertEqual(self.eu.put("/v1/kv/met%20" + name, b"over both").status, 204)
        self.cluster.atoll("digest", "--wait", "60")
        lost = {one["key"]: one["value"] for one in self.conflicts()}
        self.assertEqual(sorted(lost), ["met a", "met c", "met d"])
        self.assertEqual(lost["met a"], found["met a"]["shown"])  # that the restore has replaced
        self.assertEqual(self.eu.call("DELETE", ids["met c"]).status, 204)
        self.assert_error(self.eu.call("DELETE", ids["met c"]), 404, "not_found")
        self.assert_error(self.eu.call("POST", ids["met d"] + "/resolve"), 409, "wrong_type", "overwritten")
        self.assertEqual(self.eu.call("POST", ids["met d"] + "/restore").status, 204)
        self.assertEqual(self.eu.get("/v1/kv/met%20d").body.decode(), found["met d"]["value"])
        self.assert_error(self.eu.get("/v1/conflicts/none"), 400, "invalid", "12 letters")
        self.assert_error(self.eu.get("/v1/conflicts?state=both"), 400, "invalid", "open or lost")
        # Only a partition's coordinator counts its conflicts.
        metrics = "".join(node.get("/metrics").body.decode() for node in (self.eu, self.eu2, self.eu3))
        self.assertIn('atoll_conflicts_total{state="open",type="string",regions="eu us"}', metrics)
        self.assertIn("atoll_conflicts_open", metrics)

    def open_conflict(self, key):
        """Gives the key two siblings in eu, lists them, and returns the conflict."""
        self.assertEqual(self.eu.put("/v1/kv/" + key, b"hidden").status, 204)
        self.add_sibling(key, b"shown")
        self.cluster.atoll("digest", "--wait", "60")
        [conflict] = self.eu.get("/v1/conflicts?prefix=" + key).json()["conflicts"]
        return conflict

    def add_sibling(self, key, value):
        """Writes with the context of a value that is gone, so that nothing is replaced."""
        if key not in self.stale_contexts:
            self.stale_contexts[key] = self.eu.get("/v1/kv/" + key + "?siblings=true").json()["context"]
            self.assertEqual(self.eu.put("/v1/kv/" + key, b"hidden").status, 204)
        headers = {"Atoll-Context": self.stale_contexts[key]}
        self.assertEqual(self.eu.put("/v1/kv/" + key, value, headers).status, 204)

    def siblings(self, key):
        return sorted(self.eu.get("/v1/kv/" + key + "?siblings=true").json()["values"])

    def test_resolve_keeps_a_value_that_arrived_after_the_list(self):
        self.stale_contexts = {}
        body = b'{"value": "merged"}'
        for way in ("id", "id elsewhere", "context", "command", "listed twice"):
            key = "late-" + way.replace(" ", "-")
            conflict = self.open_conflict(key)
            target = "/v1/conflicts/" + conflict["id"] + "/resolve"
            self.add_sibling(key, b"newer")
            if way == "listed twice":
                self.eu.get("/v1/conflicts/" + conflict["id"])
                self.assert_error(self.eu.call("POST", target, body), 409, "refused", "Atoll-Context")
            if way in ("id", "id elsewhere"):
                self.assertEqual((self.eu if way == "id" else self.eu2).call("POST", target, body).status, 204)
            elif way == "command":
                self.cluster.atoll("conflicts", "resolve", "--yes", "--region", "eu", "--value", "merged",
                                   "--context", conflict["context"], key)
            else:
                headers = {"Atoll-Context": conflict["context"]}
                self.assertEqual(self.eu2.call("POST", target, body, headers).status, 204)
            # A node that has not listed the conflict cannot tell which of the two other values the caller has seen.
            self.assertEqual(self.siblings(key), ["merged", "newer"] + ["shown"] * (way == "id elsewhere"), way)
            self.cluster.atoll("conflicts", "resolve", "--yes", "--region", "eu", key)
            self.cluster.atoll("conflicts", "drop", "--yes", "--region", "eu", "--prefix", key)

    def test_resolve_without_a_context_journals_a_value_that_arrived_after_the_list(self):
        self.stale_contexts = {}
        for way in ("nothing new", "resolve", "keep", "restore", "id elsewhere"):
            key = "unseen-" + way.replace(" ", "-")
            conflict = self.open_conflict(key)
            if way == "id elsewhere":  # That node cannot tell whether the caller has seen the winning value.
                self.assertEqual(self.eu2.call("POST", "/v1/conflicts/" + conflict["id"] + "/resolve",
                                               b'{"value": "merged"}').status, 204)
            elif way != "nothing new":
                self.add_sibling(key, b"newer")
            words = {"keep": ["resolve", key, "--keep", conflict["id"]], "restore": ["restore", conflict["id"]]}
            if way != "id elsewhere":
                self.cluster.atoll("conflicts", *words.get(way, ["resolve", key, "--value", "merged"]), "--yes",
                                   "--region", "eu")
            self.assertEqual(self.siblings(key), ["hidden" if way in words else "merged"], way)
            lost = self.eu.get("/v1/conflicts?prefix=" + key).json()["conflicts"]
            for one in lost:
                self.assertEqual(self.eu.call("DELETE", "/v1/conflicts/" + one["id"]).status, 204)
            expected = {"nothing new": [], "resolve": ["newer"], "id elsewhere": ["shown"]}
            self.assertEqual(sorted(one["value"] for one in lost), expected.get(way, ["newer", "shown"]), way)

    def test_restore_to_another_key_keeps_the_ttl(self):
        self.stale_contexts = {}
        self.assertEqual(self.eu.put("/v1/kv/brief", b"first").status, 204)
        self.stale_contexts["brief"] = self.eu.get("/v1/kv/brief?siblings=true").json()["context"]
        self.assertEqual(self.eu.call("PUT", "/v1/kv/brief", b"hidden", {"Atoll-Expires-In": "5000"}).status, 204)
        self.add_sibling("brief", b"shown")
        [conflict] = self.eu.get("/v1/conflicts?prefix=brief").json()["conflicts"]
        self.cluster.atoll("conflicts", "restore", "--yes", "--region", "eu", "--as", "copy", conflict["id"])
        copy = self.eu.get("/v1/kv/copy")
        self.assertEqual(copy.body, b"hidden")
        self.assertTrue(0 < float(copy.headers["Atoll-Expires-In"]) <= 5000)
        self.cluster.atoll("conflicts", "resolve", "--yes", "--region", "eu", "brief")

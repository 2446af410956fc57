#!/usr/bin/env python3
"""Idempotency keys, entity tags and the context of a PUT on real nodes, with and without slots (G4, G7)."""

import http.client
import json
import threading
import uuid
from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster, ClusterTest, SharedClusterTest, main, wait_until
from http_node import Node
from limited_users import Users

HTTP_OFFSET = 1000
SCRIPT = "redis.call('PUBLISH', 'news', 'x'); return redis.call('INCR', KEYS[1])"
WRITES = """
PUT /kv/s one | POST /kv/s two | PUT /expiry/s | DELETE /expiry/s | DELETE /kv/s | DELETE /kv/s | POST /counter/c
POST /counter/c?database=1 | POST /decimal/d?amount=0.5 | POST /decimal/h/d?amount=0.5 | POST /set/c ["type"]
POST /set/t ["a","b","c"] | PUT /set/t/d | DELETE /set/t/a | DELETE /set/t?member=b | DELETE /set/t | PUT /kv/t other
POST /map/m {"a":"1","b":"2"} | PUT /map/m/c 3 | POST /map/m/a | DELETE /map/m/b | DELETE /map/m?field=c
POST /zset/z {"a":1,"b":2,"c":3} | PUT /zset/z/d?score=4 | POST /zset/z/d | POST /pop/zset/z?end=min
DELETE /zset/z?start=0&stop=0 | DELETE /zset/z/c | POST /pop/list/l?end=left | PUT /list/l/0 none
POST /list/l ["a","b","c","d","e"] | POST /pop/list/l?end=left | PUT /list/l/0 x | DELETE /list/l?item=c
POST /trim/list/l?start=1 | POST /redis ["INCR","c"] | POST /redis ["XADD","x","1-*","f","v"]
POST /redis ["LPUSH","c","type"] | POST /redis ["LMOVE","l","l","LEFT","RIGHT"] | POST /redis ["PFADD","p","a"]
POST /counter/c?sloppy=true | POST /counter/c?w=3
"""
READS = ["/kv/s", "/kv/c", "/kv/d", "/kv/t", "/map/h", "/map/m", "/zset/z", "/list/l", "/kv/c?database=1"]


def once():
    return {"Idempotency-Key": str(uuid.uuid4())}


class RetriesTest(SharedClusterTest):
    placement, partitions = "slots", 8

    def call(self, method, target, body=None, headers=None, at=0):
        """Tries one node after the other until a node has a final answer."""
        answer = None

        def answered():
            nonlocal answer, at
            node = Node(self.cluster.port(f"eu-{at % 3 + 1}") + HTTP_OFFSET, [])
            at += 1
            try:
                answer = node.call(method, "/v1" + target, body, headers)
            except (OSError, http.client.HTTPException):
                return False
            return answer.status not in (503, 504)

        wait_until(f"{method} {target} is answered", answered)
        return answer

    def redis(self, headers, *words):
        return self.call("POST", "/redis", json.dumps(words), headers)

    def test_every_write_has_its_usual_reply_and_one_effect(self):
        def run(keys, at):
            return [self.call(*write, headers={**key, **(ttl if write == expire else {})}, at=at)
                    for write, key in zip(writes, keys)]

        def seen(answers):
            return [(one.status, one.body) for one in answers + [self.call("GET", read) for read in READS]]

        expire, ttl = ["PUT", "/expiry/s"], {"Atoll-Expires-In": "900"}
        writes = [one.split() for one in WRITES.strip().replace("\n", "|").split("|")]
        self.redis({}, "FLUSHALL")
        usual, size = seen(run([{}] * len(writes), 0)), self.redis({}, "DBSIZE").body
        self.redis({}, "FLUSHALL")
        keys = [once() for _ in writes]
        for at, state in enumerate(["recorded", "replayed"]):
            answers = run(keys, at)
            self.assertEqual(seen(answers), usual)
            self.assertEqual({one.headers["Atoll-Idempotency"] for one in answers}, {state})
        self.assertEqual(self.redis(once(), "DBSIZE").body, size)

    def test_what_cannot_be_replayed_is_refused(self):
        key = once()
        self.call("POST", "/counter/reused", headers=key)
        for answer in self.call("POST", "/counter/reused?amount=2", headers=key), self.redis(key, "DEL", "reused"):
            self.assertEqual((answer.status, answer.json()["code"]), (422, "idempotency_key_reused"))
        quoted = {"Idempotency-Key": f'"{key["Idempotency-Key"]}"'}
        self.assertEqual(self.call("POST", "/counter/reused?deadline_ms=9000", headers=quoted).json(), {"value": 1})
        for words in ["MSET", "a", "1", "b", "2"], ["FLUSHALL"], ["SPUBLISH", "a", "b"], ["EVAL", "return 1", 0]:
            self.assertIn("Idempotency-Key", self.redis(key, *words).json()["error"])
        self.assertEqual(self.call("PUT", "/kv/" + "k" * 65_507, "v", key).status, 204)
        self.assertEqual(self.call("PUT", "/kv/" + "k" * 65_508, "v", key).status, 413)
        self.call("PUT", "/kv/large", "x" * 1_100_000)
        self.assertEqual([self.redis(key, "GETDEL", "large").status for _ in range(2)], [200, 410])

    def test_weak_writes_and_empty_keys_have_no_record(self):
        for target, headers in ("/kv/weak?w=1", once()), ("/kv/empty", {"Idempotency-Key": ""}):
            answer = self.call("PUT", target, "v", headers)
            self.assertEqual((answer.status, answer.headers["Atoll-Idempotency"]), (204, "ignored"))

    def test_a_key_with_the_prefix_of_records_is_an_ordinary_key(self):
        before = self.redis({}, "DBSIZE").json()["value"]
        for name in "0123456789abcdef", "0123456789abcdefkey", "%80123456789abcdefkey":
            path, key = "/counter/%FFatoll:reply:" + name, once()
            sums = [self.call("POST", path, headers=headers).json()["value"] for headers in ({}, key, key)]
            self.assertEqual(sums, [1, 2, 2])
        self.assertEqual(self.redis({}, "DBSIZE").json()["value"], before + 3)

    def test_scripts_and_groups(self):
        key, by_digest, move = once(), once(), once()
        self.assertEqual(self.redis(key, "EVALSHA", "0" * 40, 1, "{g}a").status, 404)
        self.assertEqual([self.redis(key, "EVAL", SCRIPT, 1, "{g}a").json()["value"] for _ in range(2)], [1, 1])
        digest = self.redis({}, "SCRIPT", "LOAD", SCRIPT).json()["value"]
        for _ in range(2):
            self.assertEqual(self.redis(by_digest, "EVALSHA", digest, 1, "{g}a").json()["value"], 2)
            self.redis({}, "SCRIPT", "FLUSH")
            self.assertEqual(self.redis(move, "RENAME", "{g}a", "{g}b").status,
                             200 if self.placement == "slots" else 400)

    def test_entity_tags(self):
        for path in "/kv/tagged", "/map/tags/field":
            self.assertEqual(self.call("PUT", path, "0", {"If-Match": '"none"'}).status, 412)
            tag = self.call("PUT", path, "1").headers["ETag"]
            self.assertEqual({self.call("HEAD", path, at=at).headers["ETag"] for at in range(3)}, {tag})
            for method, name, value, status in [
                    ("GET", "If-None-Match", f'"a,b", W/{tag}', 304), ("GET", "If-None-Match", "bare", 200),
                    ("GET", "If-Match", '"a"', 412), ("PUT", "If-Match", f"W/{tag}", 412),
                    ("PUT", "If-Match", tag[1:], 400), ("PUT", "If-None-Match", tag, 412),
                    ("POST", "If-Match", tag, 400),
                    ("DELETE", "If-None-Match", "*", 412), ("PUT", "If-Match", f'"a", {tag}', 204),
                    ("DELETE", "If-Match", tag, 412), ("DELETE", "If-Match", "*", 204), ("GET", "If-Match", tag, 404)]:
                self.assertEqual(self.call(method, path, None, {name: value}).status, status, (method, name, value))

    def test_the_context_of_a_put_names_only_its_own_value(self):
        context = self.call("PUT", "/kv/mine?context=true", "a").headers["Atoll-Context"]
        self.assertEqual(self.call("GET", "/kv/mine?context=true").headers["Atoll-Context"], context)
        self.call("PUT", "/kv/mine", "unseen")
        for value in "b", "c":
            headers = {"Atoll-Context": context, **once()}
            context, = {self.call("PUT", "/kv/mine?context=true", value, headers, at).headers["Atoll-Context"]
                        for at in range(2)}
        self.assertEqual(self.call("GET", "/kv/mine?siblings=true").json()["values"], ["c", "unseen"])

    def test_a_replay_waits_for_its_write_quorum(self):
        key = once()
        self.cluster.kill("eu-3")
        self.call("POST", "/counter/copied", headers=key)
        node = Node(self.cluster.port("eu-1") + HTTP_OFFSET, [])
        self.assertIn(node.call("POST", "/v1/counter/copied?w=3&deadline_ms=200", None, key).status, (503, 504))
        self.cluster.start("eu-3")
        self.assertEqual(self.call("POST", "/counter/copied?w=3", headers=key).json(), {"value": 1})

    def test_racing_clients_survive_kills(self):
        ended, sums, swaps = threading.Event(), [[], [], []], []

        def count(at):
            key = {"Idempotency-Key": str(len(sums[at]))}
            return self.call("POST", "/counter/raced", None, key, at).json()["value"]

        def work(at):
            while not ended.wait(0.01):
                sums[at].append(count(at))
                old = self.call("GET", "/kv/swapped", at=at)
                new, headers = int(old.body) + 1, {"If-Match": old.headers["ETag"], **once()}
                if self.call("PUT", "/kv/swapped", str(new), headers, at).status == 204:
                    swaps.append(new)

        def await_progress():
            goal = len(swaps) + 10
            wait_until("the clients go on", lambda: len(swaps) >= goal)

        self.call("PUT", "/kv/swapped", "0")
        with ThreadPoolExecutor(3) as pool:
            clients = pool.map(work, range(3))
            try:
                for victim in "eu-1", "eu-2", "eu-3", "eu":
                    await_progress()
                    self.cluster.kill(victim)
                    if victim != "eu":
                        await_progress()
                    self.cluster.start(victim)
                await_progress()
            finally:
                ended.set()
            list(clients)
        for numbers in *sums, sorted(swaps):
            self.assertEqual(numbers, list(range(1, len(numbers) + 1)))
        self.assertEqual(int(self.call("GET", "/kv/raced").body), max(map(len, sums)))
        self.assertEqual(int(self.call("GET", "/kv/swapped").body), len(swaps))
        sums[0].clear()
        self.assertEqual(count(0), 1)


class RetriesWithoutSlotsTest(RetriesTest):
    placement = "hash"


class WithoutQuorumTest(ClusterTest):
    def test_a_weak_increment_goes_on_without_a_record(self):
        with Cluster(regions="eu", nodes=2, partitions=1) as cluster:
            def increment():
                answer = Node(cluster.port("eu-1") + HTTP_OFFSET, []).call(
                    "POST", "/v1/counter/n?w=1&deadline_ms=500", None, once())
                return answer.status, answer.headers.get("Atoll-Idempotency")

            wait_until("an increment is done", lambda: increment()[0] == 200)
            cluster.kill("eu-2")
            wait_until("an increment needs no quorum", lambda: increment() == (200, "ignored"))


class UsersAndRegionsTest(ClusterTest):
    def test_records_belong_to_one_user_and_are_no_conflicts(self):
        def call(user, node, method, target, name="same"):
            return Node(cluster.port(node) + HTTP_OFFSET, []).call(
                method, "/v1" + target, None, {"Idempotency-Key": name, **users.authorization(user)})

        with Cluster(regions="eu,us", nodes=1, secure=True, partitions=8, placement="hash") as cluster:
            users = Users(cluster)
            users.add("shop", "--write", "n")
            users.wait_for_reload()
            sums = [call(user, "eu-1", "POST", "/counter/n").json()["value"] for user in ("ops", "shop") * 2]
            self.assertEqual(sums, [1, 2, 1, 2])
            cluster.cut("eu", "us")
            for node in "eu-1", "us-1":
                self.assertEqual(call("shop", node, "POST", "/counter/n", "both").status, 200)
            self.assertEqual(call("shop", "eu-1", "POST", "/counter/n?regions=2&deadline_ms=1000", "both").status, 424)
            cluster.heal()
            self.assertEqual(call("shop", "eu-1", "POST", "/counter/n?regions=2&deadline_ms=60000", "both").status, 200)
            wait_until("the regions agree", lambda: call("ops", "us-1", "GET", "/kv/n").body == b"4")
            self.assertEqual(call("shop", "us-1", "POST", "/counter/n").json(), {"value": 2})
            self.assertEqual(call("ops", "us-1", "GET", "/conflicts").json()["conflicts"], [])
            self.assertEqual([one["key"] for one in call("ops", "us-1", "GET", "/keys").json()["keys"]], ["n"])


if __name__ == "__main__":
    main()

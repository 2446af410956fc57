"""The calls of sorted sets, lists and decimal increments, a part of http_test.py: it has the cluster."""

import json
from urllib.parse import quote


class OrderedPaths:
    def said(self, method, target, body=None):
        answer = self.eu.call(method, target, None if body is None else json.dumps(body))
        self.assertEqual(answer.status, 200, answer.body)
        return answer.json()

    def all_pages(self, target, name):
        page = self.said("GET", target)
        found = page[name]
        while page["cursor"] is not None:
            page = self.said("GET", target + "&cursor=" + quote(page["cursor"]))
            found += page[name]
        return found

    def test_a_redis_command(self):
        self.assertEqual(self.said("POST", "/v1/redis", ["ECHO", 1.5]), {"type": "string", "value": "1.5"})

    def test_sorted_sets(self):
        def members(query):
            return [(one["member"], one["score"]) for one in self.all_pages("/v1/zset/board?" + query, "members")]

        self.assert_error(self.eu.insist("GET", "/v1/zset/board"), 404, "not_found", "sorted set")
        self.assertEqual(self.said("POST", "/v1/zset/board", {"a": 1, "b": 2.5, "c": "inf"}), {"added": 3})
        self.assertEqual(self.said("PUT", "/v1/zset/board/%FF", {"score": -1e30}), {"added": 1})
        self.assertEqual(self.said("POST", "/v1/zset/board/a?amount=0.25"), {"score": 1.25})
        self.assertEqual(self.said("POST", "/v1/zset/board/a"), {"score": 2.25})
        self.assertEqual(members(""), [({"base64": "/w=="}, -1e30), ("a", 2.25), ("b", 2.5), ("c", "inf")])
        self.assertEqual(members("reverse=true&start=1&stop=2"), [("b", 2.5), ("a", 2.25)])
        self.assertEqual(members("min=(2.25&count=1"), [("b", 2.5)])
        self.assertEqual(self.said("GET", "/v1/zset/board?min=5&max=6"), {"members": [], "size": 4, "cursor": None})
        self.assertEqual(self.said("GET", "/v1/zset/board/b"), {"score": 2.5})
        self.assertEqual(self.said("GET", "/v1/zset/board/b?rank=true&reverse=true"), {"score": 2.5, "rank": 1})
        self.assert_error(self.eu.put("/v1/zset/board/b?score=9", headers={"If-None-Match": "*"}), 412,
                          "condition_failed")
        for method, target, body in [("POST", "", '{"x": 1, "y": "nan"}'), ("POST", "", '{"x": null}'),
                                     ("PUT", "/x", None), ("POST", "/x?amount=one", None), ("GET", "?min=low", None),
                                     ("DELETE", "?min=0&stop=1", None), ("DELETE", "?min=0&member=a", None),
                                     ("DELETE", "?min=", None)]:
            self.assert_error(self.eu.call(method, "/v1/zset/board" + target, body), 400, "invalid")
        for target in ("/x", "/x?rank=true"):
            self.assert_error(self.eu.get("/v1/zset/board" + target), 404, "not_found", "member")
        self.assert_error(self.eu.call("DELETE", "/v1/list/board"), 409, "wrong_type")
        self.assertEqual(self.said("POST", "/v1/pop/zset/board?end=max"),
                         {"members": [{"member": "c", "score": "inf"}]})
        self.assertEqual(self.said("DELETE", "/v1/zset/board?max=0"), {"removed": 1})
        self.assertEqual(self.said("DELETE", "/v1/zset/board?member=a&member=x"), {"removed": 1})
        self.assertEqual(self.eu.call("DELETE", "/v1/zset/board/b").status, 204)
        self.said("POST", "/v1/zset/board", {str(n): n % 2 for n in range(1100)})
        self.assertEqual(members("count=1050"), sorted(((str(n), n % 2) for n in range(1100)),
                                                       key=lambda one: one[::-1])[:1050])
        self.assertEqual([self.eu.call("DELETE", "/v1/zset/board").status for _ in range(2)], [204, 404])

    def test_lists(self):
        self.assert_error(self.eu.insist("GET", "/v1/list/jobs"), 404, "not_found", "list")
        self.assertEqual(self.said("POST", "/v1/list/jobs", ["a", {"base64": "/w=="}, "a"]), {"length": 3})
        self.assertEqual(self.said("POST", "/v1/list/jobs?end=left", ["y", "x"]), {"length": 5})
        self.assertEqual(self.eu.put("/v1/list/jobs/1", b"").status, 204)
        self.assertEqual(self.eu.get("/v1/list/jobs/-2").body, b"\xff")
        self.assertEqual(self.said("GET", "/v1/list/jobs?stop=2"),
                         {"items": ["x", "", "a"], "length": 5, "cursor": None})
        for method in ("GET", "PUT"):
            self.assert_error(self.eu.call(method, "/v1/list/jobs/5"), 404, "not_found")
        for method, target, body in [("POST", "list/jobs", "[]"), ("POST", "list/jobs?end=top", '["a"]'),
                                     ("GET", "list/jobs/first", None), ("DELETE", "list/jobs", '["a"]'),
                                     ("DELETE", "list/jobs?count=1", None), ("POST", "pop/list/jobs", None),
                                     ("POST", "pop/list/jobs?end=left&count=0", None)]:
            self.assert_error(self.eu.call(method, "/v1/" + target, body), 400, "invalid")
        self.assertEqual(self.said("DELETE", "/v1/list/jobs?item=a&count=-1"), {"removed": 1})
        self.assertEqual(self.said("POST", "/v1/trim/list/jobs?start=2"), {"removed": 2})
        self.assertEqual(self.said("POST", "/v1/pop/list/jobs?end=right&count=9"), {"items": [{"base64": "/w=="}, "a"]})
        self.assertEqual(self.said("POST", "/v1/pop/list/jobs?end=left"), {"items": []})
        items = [str(n) for n in range(1100)]
        self.said("POST", "/v1/list/jobs", items)
        self.assertEqual(self.all_pages("/v1/list/jobs?start=1&stop=-2", "items"), items[1:-1])
        self.assertEqual([self.eu.call("DELETE", "/v1/list/jobs").status for _ in range(2)], [204, 404])

    def test_decimal_increments(self):
        self.eu.insist("GET", "/v1/list/wait-for-the-format")
        self.assertEqual(self.said("POST", "/v1/decimal/balance?amount=0.1"), {"value": "0.1"})
        self.assertEqual(self.said("POST", "/v1/decimal/balance", {"amount": 0.2}), {"value": "0.3"})
        self.assertEqual(self.said("POST", "/v1/decimal/account/balance", {"amount": "-2.5e3"}), {"value": "-2500"})
        self.assertEqual(self.eu.get("/v1/kv/balance").body, b"0.3")
        for target in ("balance", "balance?amount=much"):
            self.assert_error(self.eu.call("POST", "/v1/decimal/" + target), 400, "invalid")

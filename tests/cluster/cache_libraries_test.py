#!/usr/bin/env python3
"""Django's cache and Flask-Session run unchanged in two regions, while the link between the regions is cut."""

import importlib.util
import unittest
from typing import Any

from cluster import Cluster, ClusterTest, main, wait_until

NODES = ("eu-1", "us-1")
CACHE, LOCKS, SESSIONS, PLAIN = range(4)
VISITORS = 20
PAGES = [f"page:{number}" for number in range(20)]


def django_cache(port: int, database: int) -> Any:
    from django.conf import settings
    if not settings.configured:
        settings.configure()
    from django_redis.cache import RedisCache
    return RedisCache(f"redis://127.0.0.1:{port}/{database}", {"TIMEOUT": None})


class Shop:
    """One region's instance of a Flask application. Each visit of a known user saves the session again."""

    def __init__(self, port: int, database: int) -> None:
        import flask
        import flask_session
        import redis

        def visit() -> str:
            if "user" in flask.session:
                flask.session["visits"] += 1
            return str(flask.session.get("user", "nobody"))

        app = flask.Flask("shop")
        app.config.update(TESTING=True, SESSION_TYPE="redis", SESSION_REDIS=redis.Redis("127.0.0.1", port, database))
        flask_session.Session(app)
        app.add_url_rule("/login", "login", lambda: flask.session.update(user="ann", visits=0) or "")
        app.add_url_rule("/logout", "logout", lambda: flask.session.clear() or "")
        app.add_url_rule("/", "visit", visit)
        self.client = app.test_client(use_cookies=False)

    def log_in(self) -> str:
        return str(self.client.get("/login").headers["Set-Cookie"].split(";")[0])

    def get(self, path: str, cookies: list[str]) -> list[str]:
        return [self.client.get(path, headers={"Cookie": cookie}).text for cookie in cookies]


class CacheLibraries(ClusterTest):
    def setUp(self) -> None:
        self.cluster = self.enterContext(Cluster(regions="eu,us", nodes=1, partitions=4))
        self.ports = [self.cluster.port(node) for node in NODES]
        for database, *setting in ((CACHE, "--cache", "32MiB"), (SESSIONS, "--deletes-win")):
            self.cluster.run("topology", "database", str(database), *setting, "-t", self.cluster.topology)

    def total(self, metric: str) -> float:
        return sum(value for node in NODES for name, value in self.cluster.metrics(node).items()
                   if name.partition("{")[0] == metric)

    def converge(self) -> None:
        self.cluster.atoll("digest", "--wait", "60")

    def heal(self) -> None:
        self.assertGreater(self.total("atoll_fenced_keys"), 0)
        self.cluster.heal()
        self.converge()

    def wait_for_removed_fences(self) -> None:
        wait_until("no fence remains", lambda: self.total("atoll_fenced_keys") == 0)
        self.converge()

    @unittest.skipUnless(importlib.util.find_spec("flask_session"), "python3-flask-session is not installed")
    def test_another_region_saves_sessions_and_undoes_logouts_only_without_the_setting(self) -> None:
        shops = {database: [Shop(port, database) for port in self.ports] for database in (SESSIONS, PLAIN)}
        cookies = {database: [eu.log_in() for _ in range(VISITORS)] for database, (eu, _) in shops.items()}
        staying = [shops[SESSIONS][0].log_in()]
        self.converge()
        self.cluster.cut("eu", "us")
        half = VISITORS // 2
        for database, (eu, us) in shops.items():
            self.assertEqual(us.get("/", cookies[database][:half]), ["ann"] * half)
            eu.get("/logout", cookies[database])
            self.assertEqual(us.get("/", cookies[database][half:]), ["ann"] * half)
        self.heal()

        # A visit writes an empty session, so some visitors return only after their fences are gone.
        for region in range(2):
            self.assertEqual(set(shops[SESSIONS][region].get("/", cookies[SESSIONS][region::4])), {"nobody"})
        self.wait_for_removed_fences()
        for region in range(2):
            self.assertEqual(set(shops[SESSIONS][region].get("/", cookies[SESSIONS][region::2])), {"nobody"})
            self.assertEqual(shops[SESSIONS][region].get("/", staying), ["ann"])
            self.assertEqual(set(shops[PLAIN][region].get("/", cookies[PLAIN])), {"ann"})

    @unittest.skipUnless(importlib.util.find_spec("django_redis"), "python3-django-redis is not installed")
    def test_another_region_fills_invalidated_entries_and_they_stay_invalid(self) -> None:
        eu, us = caches = [django_cache(port, CACHE) for port in self.ports]
        eu.set_many(dict.fromkeys(PAGES[:10], "old price"))  # The other pages are absent when eu deletes them.
        self.converge()
        self.cluster.cut("eu", "us")
        us.set_many(dict.fromkeys(PAGES[::2], "old price"))
        eu.delete_many(PAGES[5:15])
        for page in PAGES[:5] + PAGES[15:]:
            eu.delete(page)
        eu.set(PAGES[1], "new price")
        self.assertEqual(eu.get(PAGES[1]), "new price")
        for page in PAGES[1::2]:
            us.set(page, "old price")
        for node, port, cache in zip(NODES, self.ports, caches):
            for number in range(50):
                self.assertEqual(cache.get_or_set(f"views:{number}", node, 300), node)
            self.assertTrue(django_cache(port, LOCKS).lock("invoice", timeout=300).acquire(blocking=False))
        self.heal()

        for cache in caches:
            self.assertEqual(dict(cache.get_many(PAGES)), {PAGES[1]: "new price"})
        us.set(PAGES[0], "new price")
        self.assertEqual(us.get(PAGES[0]), "new price")
        self.wait_for_removed_fences()
        for cache in caches:
            self.assertEqual(dict(cache.get_many(PAGES)), dict.fromkeys(PAGES[:2], "new price"))

        wait_until("both regions report the lock", lambda: self.total("atoll_recent_races") >= len(NODES))
        self.assertEqual(self.total("atoll_races_total"), len(NODES))
        status = self.cluster.atoll("status")
        self.assertIn(f'invoice" of database {LOCKS}', status)
        self.assertIn("left 1 open conflict;", status)


if __name__ == "__main__":
    main()

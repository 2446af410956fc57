#!/usr/bin/env python3
"""Keys that expire, as the libraries use them that people have for sessions and caches: redis-py, django-redis with
Django's sessions, Flask-Session, PHP and node-redis.  Each writes in one region; then that region is killed, and
another one has everything."""

import json
import os
import shutil
import subprocess
import unittest

from cluster import SharedClusterTest, main, wait_until
from resp_client import Client

try:
    import redis
except ImportError:
    redis = None
try:
    import django
    import django_redis
except ImportError:
    django = django_redis = None
try:
    import flask
    import flask_session
except ImportError:
    flask = flask_session = None

PHP = """
session_id('visitor');
session_start();
if ($argv[1] === 'write') { $_SESSION['cart'] = 'tea'; session_write_close(); }
echo $_SESSION['cart'] ?? 'nothing';
"""

NODE = """
const [, url, method, words] = process.argv;
const client = require('redis').createClient({url}).on('error', console.error);
client.connect()
  .then(() => client[method](...JSON.parse(words)))
  .then((reply) => { console.log(JSON.stringify(reply)); return client.quit(); });
"""
NODE_MODULES = "/usr/share/nodejs"  # Debian's
HAS_NODE_REDIS = shutil.which("node") is not None and os.path.exists(NODE_MODULES + "/redis")


class ExpiryTest(SharedClusterTest):
    regions = "eu,us"

    @classmethod
    def prepare(cls):
        cls.survivors = []  # For each value that must outlive eu: a function that reads it in us, and the value.
        cls.eu, cls.us = (cls.cluster.base_port + 100 * i + 1 for i in range(2))
        first = ["redis-cli", "-e", "-p", str(cls.eu), "SET", "first", "v", "EX", "1"]
        wait_until("deadlines are taken", lambda: subprocess.run(first, capture_output=True).returncode == 0)

    @unittest.skipIf(redis is None, "python3-redis is not installed")
    def test_1_redis_py(self):
        eu, us = (redis.Redis(port=port, decode_responses=True) for port in (self.eu, self.us))
        self.assertTrue(eu.set("short", "v", ex=2))
        self.assertTrue(eu.setex("long", 600, "v"))
        self.assertEqual(eu.incr("tries"), 1)
        self.assertTrue(eu.expire("tries", 600))
        self.assertEqual(eu.incr("tries"), 2)
        wait_until("us has the counter", lambda: us.get("tries") == "2")
        for region in (eu, us):
            self.assert_ttl(region.ttl("tries"), 600)
        wait_until("us has the other key", lambda: us.exists("long"))
        self.assertEqual(us.getex("long", persist=True), "v")
        wait_until("eu hears of that", lambda: eu.ttl("long") == -1)
        wait_until("it expires", lambda: eu.get("short") is None and us.get("short") is None)
        self.assertEqual((eu.ttl("short"), us.exists("short")), (-2, 0))
        self.survivors.append((lambda: us.get("tries"), "2"))

    @unittest.skipIf(django_redis is None, "python3-django-redis is not installed")
    def test_2_django(self):
        from django.conf import settings
        settings.configure(
            SESSION_ENGINE="django.contrib.sessions.backends.cache", SESSION_CACHE_ALIAS="default",
            CACHES={name: {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": "redis://127.0.0.1:%d/1" % port}
                    for name, port in (("default", self.eu), ("us", self.us))})
        django.setup()
        from django.contrib.sessions.backends.cache import SessionStore
        from django.core.cache import caches

        cache = caches["default"]
        cache.set("foo", "value", timeout=2500)
        self.assertEqual(cache.get("foo"), "value")
        self.assert_ttl(cache.ttl("foo"), 2500)
        self.assertTrue(cache.expire("foo", timeout=1000))
        self.assertTrue(cache.persist("foo"))
        self.assertIsNone(cache.ttl("foo"))
        session = SessionStore()
        session["cart"] = "tea"
        session.save()
        key = session.cache_key_prefix + session.session_key
        wait_until("us has the session", lambda: caches["us"].get(key) == {"cart": "tea"})
        self.survivors.append((lambda: caches["us"].get(key), {"cart": "tea"}))

    @unittest.skipIf(flask_session is None, "python3-flask-session is not installed")
    def test_3_flask(self):
        def visitor(port):
            app = flask.Flask("shop")
            app.config.update(SESSION_TYPE="redis", SESSION_REDIS=redis.Redis(port=port))
            flask_session.Session(app)
            app.add_url_rule("/put", "put", lambda: flask.session.update(cart="tea") or "")
            app.add_url_rule("/get", "get", lambda: flask.session.get("cart", "nothing"))
            return app.test_client(use_cookies=False)

        eu, us = visitor(self.eu), visitor(self.us)
        cookie = eu.get("/put").headers["Set-Cookie"].split(";")[0]
        key = "session:" + cookie.split("=")[1]
        # Asked before, Flask-Session would write an empty one over it.
        wait_until("us has the session", lambda: redis.Redis(port=self.us).ttl(key) > 0)
        self.assertEqual(us.get("/get", headers={"Cookie": cookie}).text, "tea")

    def php(self, port, what):
        settings = {"session.save_handler": "redis", "session.use_cookies": "0", "session.cache_limiter": "",
                    "session.save_path": '"tcp://127.0.0.1:%d?database=2"' % port}
        options = [word for name, value in settings.items() for word in ("-d", name + "=" + value)]
        result = subprocess.run(["php", *options, "-r", PHP, "--", what], capture_output=True, text=True, timeout=60)
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        return result.stdout

    @unittest.skipIf(shutil.which("php") is None, "php-cli is not installed")
    def test_4_php(self):
        self.assertEqual(self.php(self.eu, "write"), "tea")
        with Client(self.us) as us:
            us.call("SELECT", 2)
            # Asked before, PHP would write an empty one over it.
            wait_until("us has the session", lambda: us.call("DBSIZE") == 1)
        self.assertEqual(self.php(self.us, "read"), "tea")
        self.survivors.append((lambda: self.php(self.us, "read"), "tea"))

    def test_5_the_atoll_command(self):
        def said(*words):
            return self.cluster.atoll(*words).strip()
        self.assertEqual(said("set", "short", "v", "--expires-in", "1s"), "OK")
        self.assertEqual(said("set", "tea", "hot", "--expires-in", "10m"), "OK")
        left = said("ttl", "tea")
        self.assertRegex(left, r"^\d+\.\d{3} s$")
        self.assert_ttl(float(left.split()[0]), 600)
        self.assertEqual(said("expire", "tea", "2h"), "OK")
        self.assertIn("expires 20", said("inspect", "tea"))
        self.assertEqual(said("persist", "tea"), "OK")
        self.assertEqual(said("ttl", "tea"), "never")
        wait_until("it expires", lambda: self.cluster.atoll("ttl", "short", check=False).strip() == "(nil)")

    def node_redis(self, port, method, *words):
        command = ["node", "-e", NODE, "redis://127.0.0.1:%d/1" % port, method, json.dumps(words)]
        result = subprocess.run(command, capture_output=True, text=True, timeout=60,
                                env={**os.environ, "NODE_PATH": NODE_MODULES})
        self.assertEqual((result.returncode, result.stderr), (0, ""))
        return json.loads(result.stdout)

    @unittest.skipUnless(HAS_NODE_REDIS, "node-redis is not installed")
    def test_6_node_redis(self):
        self.assertEqual(self.node_redis(self.eu, "set", "node", "tea", {"EX": 600}), "OK")
        self.assertEqual(self.node_redis(self.eu, "set", "node:short", "v", {"EX": 1}), "OK")
        wait_until("us has the value", lambda: self.node_redis(self.us, "get", "node") == "tea")
        self.assert_ttl(self.node_redis(self.us, "ttl", "node"), 600)
        wait_until("it expires", lambda: self.node_redis(self.us, "exists", "node:short") == 0)
        self.assertEqual(self.cluster.atoll("get", "node", "--database", "1"), "tea")
        self.assertEqual(self.cluster.atoll("get", "node", check=False), "")
        self.survivors.append((lambda: self.node_redis(self.us, "get", "node"), "tea"))

    def test_9_the_region_is_gone(self):
        """Runs last."""
        with Client(self.eu) as eu, Client(self.us) as us:
            self.assertEqual(eu.call("SET", "last", "v", "EX", 600), "OK")
            wait_until("us has the value", lambda: us.call("GET", "last") == b"v")
            self.cluster.kill("eu")
            self.assert_ttl(us.call("TTL", "last"), 600)
        for read, value in self.survivors:
            self.assertEqual(read(), value)


if __name__ == "__main__":
    main()

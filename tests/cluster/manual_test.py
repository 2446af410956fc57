#!/usr/bin/env python3
"""The README and the manual's procedures work as written, and the manual explains every alert."""

import os
import shutil
import subprocess
import sys
import unittest

import redis

from cluster import Cluster, main
from pages import SOURCE, PageTest
from redis_server import RedisServer


@unittest.skipIf(shutil.which("redis-cli") is None, "needs redis-cli")
class ExamplesTest(PageTest):
    MUST_SUCCEED = True
    WAN_DELAY = "40ms"  # As after tools/quickstart: a read that does not wait for replication overtakes the write.

    def test_readme(self):
        self.run_page_after_quickstart("README.md")

    def test_data_types(self):
        self.run_page_after_quickstart("docs/concepts/data-types.md")

    def test_caches(self):
        self.run_page_after_quickstart("docs/operations/caches.md")


class MigrationTest(unittest.TestCase):
    def test_keys_are_copied_with_their_ttls_and_the_rest_is_reported(self):
        url = self.enterContext(RedisServer()).url
        source = redis.Redis.from_url(url)
        source.set("string", b"\xff\0", ex=3600)
        source.incrby("counter", 41)
        source.sadd("set", *range(1200))
        source.hset("hash", mapping={field: -field for field in range(1200)})
        source.expire("hash", 3600)
        source.rpush("list", *range(600))
        source.zadd("zset", {member: member / 7 for member in range(600)})
        source.xadd("stream", {"a": 1})
        source.set("k" * 65537, "the key is too long")
        with Cluster(regions="eu", nodes=1) as cluster:
            port = cluster.base_port + 1
            target = redis.Redis(port=port)
            target.sadd("set", "left by an interrupted copy")
            done = subprocess.run([sys.executable, os.path.join(SOURCE, "docs/examples/copy_keys.py"), url,
                                   "redis://127.0.0.1:{}".format(port)], capture_output=True, text=True, timeout=240)
            self.assertEqual((done.returncode, done.stdout), (1, "6 keys copied, 2 skipped\n"), done.stderr)
            self.assertIn("skipped b'stream'", done.stderr)
            self.assertEqual((target.get("string"), target.incr("counter")), (b"\xff\0", 42))
            self.assertEqual(target.smembers("set"), source.smembers("set"))
            self.assertEqual(target.hgetall("hash"), source.hgetall("hash"))
            self.assertEqual(target.lrange("list", 0, -1), source.lrange("list", 0, -1))
            self.assertEqual(*(server.zrange("zset", 0, -1, withscores=True) for server in (target, source)))
            for key in ("string", "counter", "set", "hash"):
                self.assertEqual(*(server.execute_command("PEXPIRETIME", key) for server in (target, source)), key)


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Debian's job queues, schedulers, limiters and locks run unchanged on sorted sets and lists.

Each program in queue_programs/ takes two ports, which are two nodes of a region. It must print the same as it does with
one redis-server on both ports."""

import glob
import os
import subprocess
import sys
import unittest

from cluster import SharedClusterTest, main, wait_until
from redis_server import RedisServer
from resp_client import Client

FOLDER = os.path.join(os.path.dirname(os.path.abspath(__file__)), "queue_programs")
PYTHON = "/usr/lib/python3/dist-packages/"


class Programs:
    """The programs and what they print. A subclass names the ports."""

    def check(self, files, command, *lines):
        if not glob.glob(files):
            self.skipTest("found no {}, expected Debian's package; tools/packages check installs it".format(files))
        done = subprocess.run([*command, *map(str, self.ports)], cwd=FOLDER, capture_output=True, text=True,
                              timeout=300, env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1"})
        self.assertEqual((done.returncode, done.stdout.splitlines()), (0, list(lines)), done.stderr)
        self.assertNotRegex(done.stderr, "NOTOFFERED|ResponseError|CommandError")

    def test_celery_as_broker_and_result_store(self):
        self.check(PYTHON + "celery", [sys.executable, "celery_jobs.py"], "results [0, 2, 4, 6, 8]", "other queue 3",
                   "chain 12", "chord 10", "retry second attempt", "failure ValueError('on purpose')", "workers 1",
                   "worker's exit status 0")

    def test_sidekiq(self):
        self.check("/usr/bin/sidekiq", ["ruby", "sidekiq_jobs.rb"], 'queued 4 ["urgent"]',
                   'ran ["urgent", "job 0", "job 1", "job 2", "scheduled"]', 'scheduled ["tomorrow"]',
                   'dead ["on purpose"]', "worker's exit status 0", "processed 6, failed 1, queued 0")

    def test_apscheduler(self):
        self.check(PYTHON + "apscheduler", [sys.executable, "scheduler.py"],
                   "stored ['moved', 'due', 'hourly', 'tomorrow']", "ran ['due', 'hourly', 'moved']",
                   "left ['hourly', 'tomorrow']")

    def test_flask_limiter_with_a_moving_window(self):
        self.check(PYTHON + "flask_limiter", [sys.executable, "moving_window.py"],
                   "ada 200:2 200:1 200:0 429:0 429:0", "bob 200:2")

    def test_symfony_lock(self):
        self.check("/usr/share/php/Symfony/Component/Lock", ["php", "symfony_lock.php"], "exclusive [true,false,false]",
                   "refreshed [true,false]", "shared [true,true,false]", "promoted [true,false]",
                   "after expiry [true,false]")


class OnAtoll(Programs, SharedClusterTest):
    @classmethod
    def prepare(cls):
        cls.ports = [cls.cluster.port(node) for node in ("eu-1", "eu-2")]
        for port in cls.ports:
            with Client(port) as client:
                wait_until("lists can be written", lambda: isinstance(client.call("RPUSH", "ready", 1), int))


class OnRedis(Programs, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.ports = [cls.enterClassContext(RedisServer()).port] * 2


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Job queues and caches that use streams, or several keys at once, run unchanged on a group of keys.

Each program in group_programs/ takes a database, a prefix for its keys, and the ports of two nodes. It must print the
same as it does with one redis-server on both ports."""

import glob
import json
import os
import subprocess
import sys
import time
import unittest

import npm
from cluster import Cluster, SharedClusterTest, insist, main, wait_until
from redis_server import RedisServer
from resp_client import Client

FOLDER = ""  # This folder holds the programs and the libraries from npm.
HANDOVER_SECONDS = 5  # A node that has joined a moment after its peers gets its partitions after 3 seconds.
INTERPRETERS = {"mjs": "node", "php": "php", "py": sys.executable, "rb": "ruby"}
DEBIAN_FILES = {"laravel_queue.php": "/usr/share/php/Illuminate/Queue",
                "symfony_cache.php": "/usr/share/php/Symfony/Component/Cache",
                "symfony_messenger.php": "/usr/share/php/Symfony/Component/Messenger/Bridge/Redis",
                "rq_jobs.py": "/usr/lib/python3/dist-packages/rq",
                "django_cacheops.py": "/usr/lib/python3/dist-packages/cacheops",
                "rails_cache.rb": "/usr/share/rubygems-integration/all/gems/activesupport-*"}
JOBS = 10_000


class Programs:
    """The programs and what they print. A subclass names the ports."""

    database, prefix = 1, "app"
    removed_by_pattern = "removed [1900]"

    def check(self, program, *lines):
        files = DEBIAN_FILES.get(program)
        if files and not glob.glob(files):
            self.skipTest("found no {}, expected Debian's package; tools/packages check installs it".format(files))
        with Client(self.ports[0]) as client:
            self.assertEqual([client.call("SELECT", self.database), insist(client, "FLUSHDB")], ["OK", "OK"])
        words = [INTERPRETERS[program.split(".")[1]], program, self.database, self.prefix, *self.ports]
        done = subprocess.run(list(map(str, words)), cwd=FOLDER, capture_output=True, text=True, timeout=300)
        self.assertEqual((done.returncode, done.stdout.splitlines()), (0, list(lines)), done.stderr)
        self.assertNotRegex(done.stderr, "NOTOFFERED|CROSSSLOT|ReplyError")

    def test_bull(self):
        self.check("bull.mjs", "paused [true,4]", "results [6,2,4,8]", "order [1,2,3,4]", 'logs ["ran 4"]',
                   "delayed [12]", "retried [14]", 'failed ["on purpose"]', 'promoted [16,"delayed",18]',
                   "progress [50]", "counts [0,0,10,0,0,0]", "workers [1]", "cleaned [10]", "limited [2,6]",
                   'stalled ["rescued"]', self.removed_by_pattern, "obliterated []")

    def test_bullmq(self):
        self.check("bullmq.mjs", "paused [true,4]", "results [6,2,4,8,8]", "order [4,1,2,3]", 'logs ["ran 4"]',
                   'delayed [12,"added delayed waiting active progress completed"]', 'retried [14,"on purpose"]',
                   'promoted ["delayed",18]', 'flow waits ["waiting-children",4]',
                   'flow [2222,"added waiting-children waiting active progress completed"]', "wide flow [600]",
                   'failed flow ["failed"]', "counts [11,2,0,0]", "cleaned [11]", "limited [2,6]",
                   'stalled ["rescued"]', "large [2000,true,0]")

    def test_rq(self):
        self.check("rq_jobs.py", "queued 5 deferred", "results [1, 2, 6, 24, 120] 720", "scheduled 40320",
                   "failed ['zero']", "requeued ['zero', 'zero']", "counts 0 7 1 2", "workers 0")

    def test_symfony_messenger(self):
        self.check("symfony_messenger.php", 'handled ["ada","bob","late"]', 'retried [3,"nobody"]',
                   'restarted ["abandoned"]', 'claimed ["abandoned"]', "groups [true,true]", "left [0,0,100]")

    def test_socket_io_streams(self):
        self.check("socket_io_streams.mjs", 'asked [2,"yes","yes"]', "broadcast [true,true]", "broadcast [true,true]",
                   "recovered [true,true,2]", "trimmed [true]")

    def test_bee_queue(self):
        self.check("bee_queue.mjs", 'results ["succeeded 2","succeeded 4","succeeded 6"]',
                   'delayed ["progress 50","succeeded 8"]', 'retried ["retrying on purpose","failed on purpose"]',
                   'unique ["once",null]', "health [0,0,4,1,1,5]", "left [0,4,0]", "destroyed [0,0,0,0,0,0]")

    def test_kue(self):
        self.check("kue.mjs", 'results ["complete critical","complete low","complete normal"]',
                   'order ["critical","normal","low"]', 'delayed ["complete late","progress 50"]',
                   'retried ["failed attempt on purpose","failed on purpose"]', 'expired ["failed TTL exceeded"]',
                   "counts [0,0,4,2,1]", 'log ["sending"]', "cleaned [0,0,0,2,1]")

    def test_rsmq(self):
        self.check("rsmq.mjs", 'created [1,"queueExists",["orders"]]', 'received ["1","first",{}]', "again [2,1]",
                   "distinct [100]", "attributes [60,1,103,103]", "deleted [1,[]]")

    def test_laravel_queue(self):
        self.check("laravel_queue.php", 'ran ["urgent 1","ada 1","late 1"]', 'retried ["bob 2","on purpose"]',
                   'recovered ["abandoned 2"]', "cleared [750,750,0]", 'funnel ["full","entered"]')

    def test_symfony_cache(self):
        self.check("symfony_cache.php", 'sets [true,5200,true,5198,true,5189,true,0,"new","new",true,0]',
                   'versions [true,5200,true,5198,true,5189,true,0,"new","new",true,0]')

    def test_django_cacheops(self):
        self.check("django_cacheops.py", "first [1, 0] 2", "cached [1, 0] 0", "created [1, 1] 1", "changed [0, 2] 2",
                   "deleted [0, 1] 1", "model invalidated [0, 1] 2", "all invalidated [0, 1] 2", "locked {'page'} 1")

    def test_rails_cache(self):
        self.check("rails_cache.rb", "fetched [1,1,false]", 'many [[1,"B"],[1,"B"],2]', 'counted [5,4,"4"]',
                   "large [true,null]", "written [3000]", "matched [500]", "cleared [0,1]", "flushed [null]")


class InWholeDatabase(Programs, SharedClusterTest):
    @classmethod
    def prepare(cls):
        cls.ports = [cls.cluster.port(node) for node in ("eu-1", "eu-2")]


class WithHashTag(InWholeDatabase):
    database, prefix = 0, "{app}"
    removed_by_pattern = 'removed ["CROSSSLOT"]'  # Bull's script calls SCAN.


class OnRedis(Programs, unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.ports = [cls.enterClassContext(RedisServer()).port] * 2


def coordinator_of_database(cluster):
    """Makes database 1 the only busy partition, so that `atoll hot` names its coordinator."""
    found = []

    def is_listed():
        for _ in range(100):
            client.call("GET", "probe")
        found.extend(json.loads(cluster.atoll("hot", "--json"))["regions"][0]["partitions"])
        return found

    with Client(cluster.port("eu-1")) as client:
        client.call("SELECT", 1)
        wait_until("the database's partition is hot", is_listed)
    return found[0]["coordinator"]


class BullLosesItsCoordinator(unittest.TestCase):
    program = "bull_load.mjs"

    def run_jobs(self, has_worker):
        """`has_worker` connects one worker to the coordinator itself, which then restarts."""
        with Cluster(regions="eu") as cluster:
            time.sleep(HANDOVER_SECONDS)
            victim = coordinator_of_database(cluster)
            nodes = [node for node in cluster.names() if node != victim] + [victim] * has_worker
            command = ["timeout", "600", "node", self.program, "1", "bull", *(str(cluster.port(n)) for n in nodes)]
            with subprocess.Popen(command, cwd=FOLDER, stdout=subprocess.PIPE, text=True,
                                  env={**os.environ, "JOBS": str(JOBS), "CONCURRENCY": "8"}) as load:
                try:
                    self.assertEqual(load.stdout.readline(), "running\n")
                    self.assertEqual(coordinator_of_database(cluster), victim)
                    cluster.kill(victim)
                    if has_worker:
                        cluster.start(victim)
                    result = json.loads(load.stdout.readline())
                finally:
                    load.terminate()
            print(result, flush=True)
            self.assertEqual({state: n for state, n in result["counts"].items() if n}, {"completed": JOBS})
            return result

    def test_clients_of_other_nodes_run_each_job_once_and_see_no_error(self):
        result = self.run_jobs(has_worker=False)
        self.assertEqual((result["runs"], result["errors"]), (JOBS, []))

    def test_jobs_of_a_disconnected_worker_are_not_lost(self):
        self.run_jobs(has_worker=True)


class BullMqLosesItsCoordinator(BullLosesItsCoordinator):
    program = "bullmq_load.mjs"

    def run_jobs(self, has_worker):
        result = super().run_jobs(has_worker)
        self.assertEqual(result["events"], JOBS)
        return result


if __name__ == "__main__":
    with npm.installed(*glob.glob("group_programs/*.*", root_dir=npm.HERE)) as FOLDER:
        main()

#!/usr/bin/env python3
"""Job queues and client libraries on the node eu-1, while nodes fail and return.

ATOLL_CLUSTER_ROUNDS sets the number of kills in the class Failovers, and ATOLL_JOBS the number of jobs."""

import collections
import importlib.util
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys

import npm
from cluster import Cluster, ClusterTest, insist, main, rounds, wait_until
from resp_client import Client

FOLDER = pathlib.Path(__file__).resolve().parent / "queue_programs"
NOT_DONE = "^(UNAVAILABLE|TIMEOUT) "
# Each library has a worker and a producer. They use four queues, so that other nodes coordinate some of them.
LIBRARIES = {
    "celery": ([sys.executable, *"-m celery -A celery_numbers worker -c 2 -Q q0,q1,q2,q3".split()],
               [sys.executable, "celery_numbers.py"]),
    "sidekiq": ("sidekiq -r ./sidekiq_numbers.rb -c 4 -q q0 -q q1 -q q2 -q q3".split(), ["ruby", "sidekiq_numbers.rb"]),
}


class Jobs:
    """The worker and the producer of one library."""

    def __init__(self, test, library):
        self.test, self.sent = test, 0
        self.log, self.results = (pathlib.Path(test.cluster.root, library + suffix) for suffix in (".log", ".ran"))
        self.results.touch()
        environment = {**os.environ, "PORT": str(test.port), "RAN": str(self.results), "C_FORCE_ROOT": "1",
                       "PYTHONDONTWRITEBYTECODE": "1"}
        with self.log.open("a") as log:
            self.worker, self.producer = (test.spawn(command, cwd=FOLDER, env=environment, stdin=subprocess.PIPE,
                                                     stdout=log, stderr=log) for command in LIBRARIES[library])

    def send(self, count):
        print(*range(self.sent, self.sent + count), sep="\n", file=self.producer.stdin, flush=True)
        self.sent += count

    def complaints(self):
        return re.findall(r"^.*(?:Error|ERROR|CRITICAL|WARN:).*$", self.log.read_text(), re.M)

    def ran(self):
        self.test.assertEqual((self.worker.poll(), self.producer.poll()), (None, None), self.log.read_text()[-6000:])
        return collections.Counter(map(int, self.results.read_text().split()))

    def check_each_ran_once(self):
        wait_until("all jobs of {} have run".format(self.log.stem), lambda: len(self.ran()) == self.sent)
        self.test.assertEqual(self.ran().total(), self.sent)


class Outage(ClusterTest):
    def setUp(self):
        if not (shutil.which("sidekiq") and importlib.util.find_spec("celery")):
            self.skipTest("found no Sidekiq or Celery, expected Debian's packages; tools/packages check installs them")
        self.cluster = self.enterContext(Cluster(regions="eu", nodes=3))
        self.port = self.cluster.port("eu-1")
        self.call("RPUSH", "ready", 1)

    def call(self, *words):
        with Client(self.port) as client:
            return insist(client, *words)

    def spawn(self, command, **options):
        process = self.enterContext(subprocess.Popen(command, text=True, start_new_session=True, **options))
        self.addCleanup(lambda: process.poll() is None and os.killpg(process.pid, signal.SIGKILL))
        return process

    def start_queues(self):
        queues = [Jobs(self, library) for library in LIBRARIES]
        self.check_jobs_run(queues)
        return queues

    def check_jobs_run(self, queues):
        for jobs in queues:
            jobs.send(20)
            jobs.check_each_ran_once()


class LostQuorum(Outage):
    def lose_quorum(self):
        for node in ("eu-2", "eu-3"):
            self.cluster.kill(node)
        with Client(self.port) as client:
            self.assertRegex(client.call("GET", "count").args[0], NOT_DONE)

    def test_workers_go_on_when_the_quorum_returns(self):
        queues = celery, sidekiq = self.start_queues()
        self.lose_quorum()
        wait_until("Celery has reconnected three times",
                   lambda: celery.ran() and celery.log.read_text().count("Connection to broker lost") > 3)
        wait_until("Sidekiq has noticed the outage", sidekiq.complaints)
        self.cluster.dev("up")
        self.check_jobs_run(queues)

    def test_busy_workers_go_on_and_double_no_job(self):
        queues = self.start_queues()
        for jobs in queues:
            jobs.worker.send_signal(signal.SIGSTOP)
            jobs.send(1000)
        with Client(self.port) as client:
            for database, queue in ((1, "q3"), (2, "queue:q3")):
                client.call("SELECT", database)
                wait_until("the jobs are queued", lambda: client.call("LLEN", queue) >= 245)
        for jobs in queues:
            jobs.worker.send_signal(signal.SIGCONT)
        wait_until("jobs run", lambda: all(len(jobs.ran()) > 30 for jobs in queues))
        self.lose_quorum()
        wait_until("the workers have noticed the outage", lambda: all(jobs.complaints() for jobs in queues))
        self.cluster.dev("up")
        # A pop without a reply loses its job, and Celery queues its prefetched jobs again only after an hour.
        for jobs in queues:
            wait_until("the other jobs have run", lambda: len(jobs.ran()) >= jobs.sent - 20)
            self.assertEqual(set(jobs.ran().values()), {1})

    def test_workers_go_on_when_their_node_restarts(self):
        queues = self.start_queues()
        os.kill(self.cluster.processes()["eu-1"]["pid"], signal.SIGTERM)
        wait_until("the node has stopped", lambda: not self.cluster.processes()["eu-1"]["pid"])
        self.cluster.start("eu-1")
        self.check_jobs_run(queues)

    def test_redis_py_repeats_no_increment(self):
        redis = importlib.import_module("redis")
        retry = redis.retry.Retry(redis.backoff.NoBackoff(), 2)
        worker, client = (self.enterContext(redis.Redis("127.0.0.1", self.port, retry=retry,
                                                        retry_on_error=[redis.ConnectionError])) for _ in range(2))
        self.lose_quorum()
        self.assertRaises(redis.ConnectionError, worker.brpop, "jobs")
        self.assertRaisesRegex(redis.ResponseError, NOT_DONE, client.incr, "count")
        for transaction in (False, True):
            pipeline = client.pipeline(transaction).incr("count").brpop("jobs")
            self.assertRaisesRegex(redis.ResponseError, "UNAVAILABLE|TIMEOUT", pipeline.execute)
        self.cluster.dev("up")
        self.call("LPUSH", "jobs", "job")
        self.assertEqual((worker.brpop("jobs"), client.incr("count")), ((b"jobs", b"job"), 1))

    def test_stopping_node_cuts_no_pipeline(self):
        pid = self.cluster.processes()["eu-1"]["pid"]
        with Client(self.port) as client:
            client.raw(b"INCR count\r\n" * 5000)
            self.assertEqual(client.read(), 1)
            os.kill(pid, signal.SIGTERM)
            self.assertEqual([client.read() for _ in range(4999)][-1], 5000)
            self.assertTrue(client.at_end())

    def test_ioredis_repeats_its_pop_and_no_increment(self):
        try:
            folder = self.enterContext(npm.installed("outages_node.mjs"))
        except SystemExit as end:
            self.assertEqual(end.code, npm.SKIPPED)
            self.skipTest("ioredis cannot be installed")
        self.lose_quorum()
        program = self.spawn(["node", "outages_node.mjs", str(self.port)], cwd=folder, stdout=subprocess.PIPE)
        self.assertRegex(program.stdout.readline(), NOT_DONE)
        self.cluster.dev("up")
        self.call("LPUSH", "jobs", "job")
        self.assertEqual(program.communicate(timeout=120)[0], "job 1\n")


class Failovers(Outage):
    def test_each_job_runs_once_and_no_client_sees_an_error(self):
        kills, queues = rounds(10), self.start_queues()
        portion = int(os.environ.get("ATOLL_JOBS", 10_000)) // max(kills, 1)

        def have_run(missing):
            self.assertEqual([line for jobs in queues for line in jobs.complaints()], [])
            return [len(jobs.ran()) >= jobs.sent - missing for jobs in queues]

        for turn in range(max(kills, 1)):
            victim = "eu-{}".format(2 + turn % 2)
            for jobs in queues:
                jobs.send(portion)
            wait_until("the jobs are under way", lambda: any(have_run(0.9 * portion)))
            if kills:
                self.cluster.kill(victim)
            wait_until("half of the jobs have run", lambda: all(have_run(portion / 2)))
            self.cluster.dev("up")
            wait_until("the jobs have run", lambda: all(have_run(0)))
            wait_until("the node coordinates again", lambda: self.cluster.status(victim)["epochs_held"] > 0)
        for jobs in queues:
            jobs.check_each_ran_once()


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""Unchanged job queues run with producers and workers at all three sites of a stretched cluster."""

import collections
import glob
import os
import subprocess
import sys
import tempfile
import time
import unittest

import npm
from cluster import Cluster, main, wait_until
from resp_client import Client

SITES = ("eu", "us", "ap")
CONCURRENCY = 8
BULL = ["node", "numbered_bull.mjs"]


class SiteQueues(unittest.TestCase):
    folder = ""  # This folder holds the programs and the libraries from npm.

    def setUp(self):
        self.cluster = self.enterContext(Cluster(sites=",".join(SITES), nodes=1, wan_delay="40ms"))
        self.environment = {**os.environ, "CONCURRENCY": str(CONCURRENCY), "LIBRARY": "bullmq"}
        self.logs, self.ran = ({site: self.enterContext(tempfile.NamedTemporaryFile("a+")) for site in SITES}
                               for _ in range(2))
        self.addCleanup(lambda: print(*(self.read(log)[-2000:] for log in self.logs.values())))

    @staticmethod
    def read(file):
        with open(file.name) as again:
            return again.read()

    def start(self, command, site, numbers=()):
        environment = {**self.environment, "PORT": str(self.cluster.port(site + "-1")), "RAN": self.ran[site].name}
        process = subprocess.Popen([word.format(site=site) for word in command], cwd=self.folder, env=environment,
                                   stdin=subprocess.PIPE, stdout=self.logs[site], stderr=subprocess.STDOUT, text=True)
        self.addCleanup(process.wait)
        self.addCleanup(process.kill)
        with process.stdin:
            process.stdin.write("".join("{}\n".format(number) for number in numbers))
        return process

    def produce(self, command, jobs, sites=SITES):
        return [self.start(command, site, range(first, jobs, len(sites))) for first, site in enumerate(sites)]

    def runs(self, sites=SITES):
        return collections.Counter(int(word) for site in sites for word in self.read(self.ran[site]).split())

    def wait_for_jobs(self, count):
        while (done := len(self.runs())) < count:
            wait_until("more than {} jobs have run".format(done), lambda: len(self.runs()) > done)

    def wait_for_bull(self, jobs):
        with Client(self.cluster.port("us-1")) as client:
            wait_until("all jobs are completed", lambda: client.call("ZCARD", "bull:numbers:completed") == jobs)

    def assert_no_errors(self, sites):
        for site in sites:
            self.assertNotRegex(self.read(self.logs[site]), "Error|ERROR|Traceback")

    def check_each_job_runs_once(self, worker, producer, jobs, producers_per_site=1):
        """The home moves three times meanwhile."""
        began = time.monotonic()
        for site in SITES:
            self.start(worker, site)
        producers = self.produce(producer, jobs, SITES * producers_per_site)
        for step, home in enumerate(("us", "ap", "eu"), 1):
            self.wait_for_jobs(step * jobs // 5)
            self.assertLess(len(self.runs()), jobs, "the jobs have ended before the home has moved")
            self.cluster.run("topology", "home", home, "-t", self.cluster.topology)
        self.wait_for_jobs(jobs)
        self.assertEqual([process.wait(120) for process in producers], [0] * len(producers))
        if producer == BULL:
            self.wait_for_bull(jobs)
        shares = [len(self.runs([site])) for site in SITES]
        print("the sites have run {} jobs in {:.0f} s".format(shares, time.monotonic() - began))
        self.assertEqual(sorted(self.runs().elements()), list(range(jobs)))
        self.assertNotIn(0, shares)
        self.assert_no_errors(SITES)

    def test_sidekiq(self):
        worker = ["sidekiq", "-r", "./sidekiq_numbers.rb", "-c", str(CONCURRENCY), *("-qq" + n for n in "0123")]
        self.check_each_job_runs_once(worker, ["ruby", "sidekiq_numbers.rb"], 3000, producers_per_site=3)

    def test_bullmq(self):
        self.check_each_job_runs_once([*BULL, "work"], BULL, 3000)

    def test_bull(self):
        self.environment["LIBRARY"] = "bull"
        self.check_each_job_runs_once([*BULL, "work"], BULL, 900)

    def test_rq_with_dependent_jobs(self):
        program = [sys.executable, "rq_chains.py"]
        self.check_each_job_runs_once([*program, "work"], program, 90)

    def test_celery_with_results(self):
        worker = [sys.executable, "-m", "celery", "-A", "celery_results", "worker", "--pool=solo", "--hostname={site}"]
        self.check_each_job_runs_once(worker, [sys.executable, "celery_results.py"], 120)

    def test_bullmq_repeats_only_the_jobs_of_an_isolated_worker(self):
        jobs = 900
        self.assertEqual([process.wait(300) for process in self.produce(BULL, jobs)], [0] * len(SITES))
        for site in SITES:
            self.start([*BULL, "work"], site)
        self.wait_for_jobs(jobs // 3)
        self.cluster.dev("cut", "eu")
        self.wait_for_jobs(jobs)
        self.wait_for_bull(jobs)
        repeated = self.runs() - collections.Counter(range(jobs))
        print("{} jobs have run twice".format(repeated.total()))
        self.assertLessEqual(repeated, self.runs(["eu"]))
        self.assertLessEqual(repeated.total(), CONCURRENCY)
        self.assert_no_errors(("us", "ap"))


if __name__ == "__main__":
    programs = glob.glob("site_programs/*.*", root_dir=npm.HERE)
    with npm.installed("queue_programs/sidekiq_numbers.rb", *programs) as SiteQueues.folder:
        main()

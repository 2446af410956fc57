#!/usr/bin/env python3
"""node-redis with its cache on keeps no outdated value for more than 5 s, under kills, pauses and ring changes. Half of
the keys are written in another region."""

import json
import os
import signal
import subprocess
import time

import npm
from cluster import Cluster, ClusterTest, main, wait_until
from newcomer import Newcomer

OUTDATED_MS_MAX = 5000
PHASE_SECONDS = 9


class CachesUnderFaults(ClusterTest):
    folder = ""

    def observe(self, program, phase):
        time.sleep(PHASE_SECONDS)
        print(file=program.stdin, flush=True)
        figures = json.loads(program.stdout.readline())
        print(phase, figures, flush=True)
        self.assertLessEqual(figures["outdated_ms"], OUTDATED_MS_MAX, phase)
        self.assertGreater(figures["changes"], 0, phase)
        self.assertGreater(figures["hits"], figures["changes"], phase)

    def test_no_value_stays_outdated(self):
        cluster = self.enterContext(Cluster(regions="eu,us", nodes=3, partitions=8))
        ports = [str(cluster.port(node)) for node in ["us-1", *cluster.names("eu")]]
        program = self.enterContext(subprocess.Popen(["node", "tracking_node.mjs", *ports], cwd=self.folder, text=True,
                                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        self.observe(program, "no fault")
        cluster.kill("eu-1")
        self.observe(program, "kill")
        cluster.start("eu-1")
        self.observe(program, "restart")
        paused = cluster.processes()["eu-2"]["pid"]
        os.kill(paused, signal.SIGSTOP)
        try:
            self.observe(program, "pause")
        finally:
            os.kill(paused, signal.SIGCONT)
        self.observe(program, "resumption")
        fourth = self.enterContext(Newcomer(cluster))
        fourth.start()
        wait_until("eu-4 waits for its file", lambda: "The nodes will take this file: " in fourth.plan())
        fourth.topology("apply", fourth.file)
        self.observe(program, "ring change")


if __name__ == "__main__":
    with npm.installed("tracking_node.mjs") as CachesUnderFaults.folder:
        main()

#!/usr/bin/env python3
"""Prometheus watches a cluster by tools/alerts.yml, whose times are divided by 60: a region that is cut off, a disk
that fills up and a silent node each raise their alerts, and these end after their cause."""

import json
import os
import re
import shutil
import signal
import subprocess
import unittest
import urllib.request

from cluster import Cluster, ClusterTest, Failed, long_only, main, wait_until
from small_disk import SmallDisk

RULES = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "tools", "alerts.yml")
FASTER = 60
SECONDS = {"s": 1, "m": 60, "h": 3600, "d": 86400}
PORT_OFFSET = 99  # behind the last node of the first region


def hurried(rules):
    """Divides how long a state has to last, and how old updates may be."""
    def divided(found):
        return "{}{}ms".format(found[1], int(found[2]) * SECONDS[found[3]] * 1000 // FASTER)

    rules = re.sub(r"(for: |\[)(\d+)([smhd])\b", divided, rules)
    return re.sub(r"(atoll_\w+_seconds > )(\d+)", lambda found: found[1] + str(int(found[2]) / FASTER), rules)


class Prometheus:
    """Scrapes all nodes of a cluster once a second. Their names are the instances."""

    def __init__(self, cluster, **more_ports):
        """`more_ports` has the ports of further instances."""
        self.cluster, self.more_ports, self.process = cluster, more_ports, None
        self.address = "127.0.0.1:{}".format(cluster.base_port + PORT_OFFSET)

    def __enter__(self):
        folder = os.path.join(self.cluster.root, "prometheus")
        os.mkdir(folder)
        with open(RULES) as rules, open(os.path.join(folder, "alerts.yml"), "w") as file:
            file.write(hurried(rules.read()))
        ports = {name: node["http"] for name, node in self.cluster.processes().items()} | self.more_ports
        nodes = [{"targets": ["127.0.0.1:{}".format(port)], "labels": {"instance": name}}
                 for name, port in ports.items()]
        config = os.path.join(folder, "prometheus.yml")
        with open(config, "w") as file:  # JSON is YAML, too
            json.dump({"global": {"scrape_interval": "1s", "scrape_timeout": "1s", "evaluation_interval": "1s"},
                       "rule_files": ["alerts.yml"],
                       "scrape_configs": [{"job_name": "atoll", "static_configs": nodes}]}, file)
        self.process = subprocess.Popen(["prometheus", "--config.file=" + config, "--storage.tsdb.path=" + folder,
                                         "--web.listen-address=" + self.address, "--log.level=warn"])
        return self

    def __exit__(self, kind, error, trace):
        self.process.kill()
        self.process.wait()

    def ask(self, path):
        return urllib.request.urlopen("http://{}{}".format(self.address, path), timeout=60)

    def is_ready(self):
        if self.process.poll() is not None:
            raise Failed("prometheus ended with status {}".format(self.process.returncode))
        try:
            self.ask("/-/ready").close()
            return True
        except OSError:
            return False

    def alerts(self):
        """What is firing: summaries by alert and node."""
        with self.ask("/api/v1/alerts") as answer:
            alerts = json.load(answer)["data"]["alerts"]
        return {(alert["labels"]["alertname"], alert["labels"]["instance"]): alert["annotations"]["summary"]
                for alert in alerts if alert["state"] == "firing"}

    def wait_raised(self, *alerts):
        wait_until("prometheus is ready", self.is_ready)
        wait_until("{} are raised".format(alerts), lambda: self.alerts().keys() >= set(alerts))
        for (name, _), summary in self.alerts().items():
            print("{}: {}".format(name, summary), flush=True)

    def wait_ended(self, *alerts):
        wait_until("{} have ended".format(alerts), lambda: not self.alerts().keys() & set(alerts))


@unittest.skipIf(shutil.which("prometheus") is None, "prometheus is not installed")
class AlertsTest(ClusterTest):
    def test_a_region_is_cut_off(self):
        with Cluster(regions="eu,us") as cluster, Prometheus(cluster) as prometheus:
            expected = [("AtollRegionBehind", node) for node in cluster.names()]
            cluster.cut("eu", "us")
            prometheus.wait_raised(*expected)
            cluster.heal()
            prometheus.wait_ended(*expected)

    @long_only
    def test_a_disk_fills_up(self):
        expected = [("AtollDiskFillsUp", "eu-1"), ("AtollDiskFull", "eu-1")]
        with Cluster(regions="eu", memtable_bytes=1 << 20) as cluster, Prometheus(cluster) as prometheus:
            cluster.kill("eu-1")
            with SmallDisk(cluster.node_dir("eu-1")) as disk:
                cluster.start("eu-1")
                disk.fill()
                with cluster.load("eu,bytes=65536,deadline_ms=1000"):
                    prometheus.wait_raised(*expected)
                disk.make_room()
                prometheus.wait_ended(*expected)
                cluster.kill("eu-1")

    def test_a_node_is_silent(self):
        expected = [("AtollNodeDown", "eu-3"), ("AtollPeersSilent", "eu-1"), ("AtollPeersSilent", "eu-2")]
        with Cluster(regions="eu") as cluster, Prometheus(cluster) as prometheus:
            process = cluster.processes()["eu-3"]["pid"]
            os.kill(process, signal.SIGSTOP)
            try:
                prometheus.wait_raised(*expected)
            finally:
                os.kill(process, signal.SIGCONT)
            prometheus.wait_ended(*expected)


if __name__ == "__main__":
    main()

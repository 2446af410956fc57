#!/usr/bin/env python3
"""Nodes whose links the kernel slows down (rule 80). The tests run in a network namespace of their own."""

import json
import os
import shutil
import signal
import subprocess
import sys

from cluster import SKIPPED, Cluster, ClusterTest, insist, main, wait_until
from resp_client import Client

ISOLATED = ["unshare", "--map-root-user", "--net"]
PEER_PORT_OFFSET, RING_PORT_OFFSET = 2000, 4000
QUEUE = "qdisc add dev lo root handle 1: htb"


def tc(command: str) -> str:
    return subprocess.run(["tc", *command.split()], check=True, stdout=subprocess.PIPE, text=True).stdout


class SlowLinks(ClusterTest):
    def slow_down(self, port: int, rate: str) -> None:
        tc(QUEUE)
        self.addCleanup(tc, "qdisc del dev lo root")
        tc(f"class add dev lo parent 1: classid 1:1 htb rate {rate} quantum 1500")
        # The default queue would hold seconds of traffic, in which nothing can overtake.
        tc("qdisc add dev lo parent 1:1 pfifo limit 100")
        tc(f"filter add dev lo parent 1: protocol ip u32 match ip dport {port} 0xffff flowid 1:1")

    def test_a_stopping_coordinator_delivers_its_large_reply(self) -> None:
        value = os.urandom(4 << 20)
        with Cluster(regions="eu", partitions=4) as cluster:
            with Client(cluster.port("eu-1")) as writer:
                self.assertEqual(insist(writer, "SET", "key", value), "OK")
                self.assertEqual(writer.call("WAIT", 2, 0), 2)
            report = cluster.atoll("inspect", "{key}small", "--json", check=False)
            holder = next(one["coordinator"] for one in json.loads(report)["replicas"] if one.get("coordinator"))
            other = next(node for node in cluster.names() if node != holder)
            pid = cluster.processes()[holder]["pid"]
            self.slow_down(cluster.port(other) + RING_PORT_OFFSET, "20mbit")
            with Client(cluster.port(other)) as reader, Client(cluster.port(holder)) as observer:
                reader.send("GETDEL", "key")
                wait_until("the key is deleted", lambda: observer.call("EXISTS", "key") == 0)
                observer.close()
                os.kill(pid, signal.SIGTERM)
                reply = reader.read()
            self.assertTrue(reply == value, repr(reply)[:200])

    def test_a_region_with_a_backlog_confirms_writes(self) -> None:
        with Cluster(regions="eu,us", nodes=1, partitions=4) as cluster:
            with Client(cluster.port("eu-1")) as eu, Client(cluster.port("us-1")) as us:
                self.slow_down(cluster.port("eu-1") + PEER_PORT_OFFSET, "2mbit")
                self.assertEqual(insist(us, "SET", "large", os.urandom(12 << 20)), "OK")
                wait_until("the value is on its way", lambda: "backlog 0b" not in tc("-s class show dev lo"))
                self.assertEqual(insist(eu, "SET", "small", "value"), "OK")
                self.assertEqual(eu.call("ATOLL.WAIT", 2, 30_000), 2)
                self.assertEqual(eu.call("EXISTS", "large"), 0)


if __name__ == "__main__":
    if "ATOLL_ISOLATED" not in os.environ:
        if not shutil.which("tc") or subprocess.run([*ISOLATED, "tc", *QUEUE.split()], check=False).returncode != 0:
            print("skipped: this test needs tc and a network namespace")
            sys.exit(SKIPPED)
        os.execvpe(ISOLATED[0], [*ISOLATED, sys.executable, *sys.argv], {**os.environ, "ATOLL_ISOLATED": "1"})
    subprocess.run("ip link set lo up mtu 1500 gso_max_size 1500".split(), check=True)
    main()

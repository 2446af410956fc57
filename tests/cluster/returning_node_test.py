#!/usr/bin/env python3
"""What health checks and `atoll status` say while a restarted node catches up and takes its partitions back."""

import json
import re
import time
from contextlib import closing
from http.client import HTTPConnection

from cluster import WAIT_SECONDS_MAX, ClusterTest, insist, main, wait_until
from installation import Installation
from resp_client import Client

NODES = ("eu-1", "eu-2", "eu-3")
ATTEMPTS = 20


class ReturningNode(ClusterTest):
    def setUp(self) -> None:
        self.site = self.enterContext(Installation(replicas=3))
        self.file = self.site.topology("cluster.toml", *NODES)
        for name in NODES:
            self.site.start(name, self.file)
        self.site.wait_until_ready(*NODES)

    def status(self, name: str) -> dict:
        with closing(HTTPConnection("127.0.0.1", self.site.port(name, "http"))) as connection:
            connection.request("GET", "/v1/status")
            return dict(json.load(connection.getresponse()))

    def restart_after_a_missed_write(self) -> None:
        self.site.kill("eu-3")
        wait_until("the others have taken over", lambda: sum(self.status(n)["epochs_held"] for n in NODES[:2]) == 16)
        with Client(self.site.port("eu-1")) as client:
            insist(client, "SET", "missed", "v" * 4_000_000)
        self.site.start("eu-3", self.file)

    def stays_ready_in_an_election(self) -> bool:
        self.restart_after_a_missed_write()
        seen = [self.status("eu-3")]
        end = time.monotonic() + WAIT_SECONDS_MAX
        while not seen[-1]["epochs_held"] and time.monotonic() < end:
            seen.append(self.status("eu-3"))
            time.sleep(0.001)
        return any(one["ready"] and one["unserved"] for one in seen)

    def test_a_node_stays_ready_in_a_handover_but_not_without_a_quorum(self) -> None:
        # The polls can miss an election, and on a busy machine an election can outlast the grace period.
        self.assertTrue(any(self.stays_ready_in_an_election() for _ in range(ATTEMPTS)))
        self.site.kill("eu-1", "eu-2")
        wait_until("eu-3 misses its peers", lambda: self.status("eu-3")["peers_silent"] == 2)
        self.assertFalse(self.status("eu-3")["ready"])

    def status_after_restart(self) -> str:
        self.restart_after_a_missed_write()
        wait_until("eu-3 has heard its peers", lambda: any(map(self.status("eu-3").get, ("catching_up", "ready"))))
        return str(self.site.atoll("status", "-t", self.file, check=False).stdout)

    def test_the_status_names_the_lagging_partition(self) -> None:
        partition = json.loads(self.site.atoll("inspect", "missed", "--json", "-t", self.file).stdout)["partition"]
        line = re.compile(rf"eu-3 is catching up .* in partitions? (\d+, )*{partition},")
        # The node may have caught up before the command asks it.
        self.assertTrue(any(line.search(self.status_after_restart()) for _ in range(ATTEMPTS)))


if __name__ == "__main__":
    main()

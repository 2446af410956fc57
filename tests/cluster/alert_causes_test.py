#!/usr/bin/env python3
"""The alerts of tools/alerts.yml fire on real nodes when their causes occur. alerts_test.py has the quickest cases."""

import functools
import http.server
import os
import re
import signal
import struct
import subprocess
import threading
from pathlib import Path

import alerts_test
from alerts_test import Prometheus
from backups import pipeline
from cluster import Cluster, insist, main, wait_until
from continuous_backup_test import FollowerTest
from installation import CERTIFICATE
from log_editor import edit_records
from repair_test import fill, limit_link
from resp_client import Client
from small_disk import SmallDisk


class Causes(FollowerTest):
    def watch(self, regions="eu", nodes=1, **options):
        self.cluster = self.enterContext(Cluster(regions=regions, nodes=nodes, partitions=1, **options))
        self.prometheus = self.enterContext(Prometheus(self.cluster))

    def connect(self, node="eu-1"):
        return self.enterContext(Client(self.cluster.port(node)))

    def await_alerts(self, instance, *names, meanwhile=lambda: None):
        """Waits until each alert has fired at some time."""
        missing = {(name, instance) for name in names}

        def have_fired():
            meanwhile()
            missing.difference_update(self.prometheus.alerts())
            return not missing

        wait_until("prometheus is ready", self.prometheus.is_ready)
        wait_until(missing, have_fired)

    def launch(self, node):
        """Starts a node without waiting until it serves."""
        process = self.enterContext(subprocess.Popen([self.cluster.program + "d", "--topology", self.cluster.topology,
                                                      "--node", node, "--data", self.cluster.node_dir(node)]))
        self.addCleanup(process.kill)

    def replace_in(self, name, old, new):
        path = Path(self.cluster.dir, name)
        path.write_text(re.sub(old, new, path.read_text()))

    def test_every_alert_that_a_fault_can_cause_has_a_case(self):
        cases = Path(__file__).read_text() + Path(alerts_test.__file__).read_text()
        alerts = re.findall(r"alert: (\w+)", Path(alerts_test.RULES).read_text())
        # Updates are missing only if a running replica acknowledges what it lacks, because a restart repairs any gap.
        # tests/sim/planted.cc forges such acknowledgements.
        self.assertEqual([alert for alert in alerts if f'"{alert}"' not in cases], ['AtollUpdatesMissing'])

    def test_a_node_has_not_reported_the_newest_format(self):
        self.watch(nodes=3)
        self.cluster.kill("eu")
        self.replace_in("topology.toml", r"first_format = \d+", "first_format = 13")
        for node in self.cluster.names():
            self.cluster.wipe(node)
        for node in ("eu-1", "eu-2"):
            self.launch(node)
        self.await_alerts("eu-1", "AtollUpgradeUnfinished")
        self.assertRegex(self.cluster.atoll("status", check=False), r"that\s+version:\s+eu-3")
        self.cluster.start("eu-3")
        self.prometheus.wait_ended(("AtollUpgradeUnfinished", "eu-1"))

    def test_nodes_die(self):
        self.watch(nodes=3)
        self.replace_in("atolld.toml", "out_after_s = 600", "out_after_s = 2")
        self.cluster.add_settings("")
        self.cluster.kill("eu-3")
        self.await_alerts("eu-1", "AtollPeersUnreached", "AtollHealingWaits")
        self.cluster.kill("eu-2")
        self.await_alerts("eu-1", "AtollNotReady")

    def test_nodes_stall_again_and_again(self):
        self.watch(nodes=3)
        client = self.connect()
        others = [self.cluster.processes()[node]["pid"] for node in ("eu-2", "eu-3")]

        def write_during_a_stall():
            insist(client, "SET", "key", 1)
            for process in others:
                os.kill(process, signal.SIGSTOP)
            try:
                for _ in range(3):
                    self.cluster.atoll("set", "key", "2", "--node", "eu-1", "--deadline", "150", check=False)
            finally:
                for process in others:
                    os.kill(process, signal.SIGCONT)

        self.await_alerts("eu-1", "AtollUnknownOutcomes", meanwhile=write_during_a_stall)

    def test_clients_exceed_a_queue(self):
        self.watch()
        port, keys = self.cluster.port("eu-1"), range(1000)
        for _ in range(101):
            self.connect().send("BLPOP", *keys, 0)

        def block_too():
            with Client(port) as client:
                client.call("BLPOP", *keys, 0.1)

        self.await_alerts("eu-1", "AtollBusy", meanwhile=block_too)

    def test_clients_write_while_their_region_is_cut_off(self):
        self.watch("eu,us", outbox_bytes_max=4 << 20)
        self.cluster.cut("eu", "us")
        client = self.connect()
        self.await_alerts("eu-1", "AtollWritesOnlyHere", "AtollRegionLags", "AtollOutboxFull",
                          meanwhile=lambda: pipeline(client, [("SET", os.urandom(8), "v" * 400) for _ in range(30)]))

    def test_the_sender_of_a_long_sync_stops(self):
        self.watch("eu,us", outbox_bytes_max=1 << 20)
        limit_link(self.cluster, 4_000_000)
        self.cluster.kill("us-1")
        fill(self.cluster.port("eu-1"))
        self.launch("us-1")
        wait_until("the sync is long", lambda: self.cluster.status("us-1")["repair"]["bytes_done"] > 4_000_000)
        self.cluster.kill("eu-1")
        self.await_alerts("us-1", "AtollRepairStalled")

    def test_a_clock_is_wrong(self):
        self.watch(nodes=3)
        self.cluster.kill("eu-3")
        shift = Path(self.cluster.root, "shift")
        shift.write_bytes(struct.pack("q", 30))
        self.cluster.environment.update(LD_PRELOAD=os.environ["SHIFTED_CLOCK"], ATOLL_CLOCK_SHIFT=str(shift))
        self.cluster.start("eu-3")
        self.await_alerts("eu-3", "AtollClockOff")

    def test_a_certificate_expires_soon(self):
        self.watch()
        subprocess.run(CERTIFICATE.replace("-days 30", "-days 3").split(), cwd=self.cluster.root, check=True,
                       capture_output=True)
        self.cluster.add_settings('[tls]\ncertificate = "{0}/tls.pem"\nkey = "{0}/tls.key"\n'.format(self.cluster.root))
        self.await_alerts("eu-1", "AtollCertificateEnds")

    def test_another_program_takes_the_last_disk_space(self):
        self.watch(memtable_bytes=1 << 20)
        self.cluster.kill("eu-1")
        for segment in Path(self.cluster.node_dir("eu-1"), "log").iterdir():
            if not segment.read_bytes().startswith(b"ATOLLLOG"):
                segment.unlink()  # The spare segments are the log's reserve.
        self.enterContext(SmallDisk(self.cluster.node_dir("eu-1"))).fill()
        self.launch("eu-1")
        self.await_alerts("eu-1", "AtollNoReserve")

    def test_a_row_is_damaged(self):
        self.watch("eu,us", memtable_bytes=1 << 20)
        client = self.connect()
        client.call("SET", "key", "the damaged value")
        while self.cluster.status("eu-1")["checkpoints"] < 3:
            client.call("SET", os.urandom(8), "v" * 500_000)
        self.cluster.atoll("digest", "--wait", "60")
        self.cluster.dev("down")
        rows = Path(self.cluster.node_dir("eu-1"), "rows", "data.mdb")
        rows.write_bytes(rows.read_bytes().replace(b"the damaged value", b"the DAMAGED value"))
        self.cluster.start("eu-1")
        self.await_alerts("eu-1", "AtollRowsMissing")
        self.cluster.start("us-1")
        self.await_alerts("eu-1", "AtollRowsMended")

    def test_a_replica_logs_a_wrong_value(self):
        self.watch("eu,us,ap")
        self.connect().call("SET", "key", "right value")
        self.cluster.atoll("digest", "--wait", "60")
        for node in ("us-1", "ap-1"):
            self.cluster.kill(node)
        edit_records(self.cluster.node_dir("us-1"), lambda record: record.replace(b"right value", b"wrong value"))
        self.cluster.start("us-1")
        self.await_alerts("us-1", "AtollReplicasDiffer", "AtollDifferencesFound")

    def test_a_continuous_backup_stops(self):
        self.begin()
        self.metrics = Path(self.cluster.root, "metrics")
        follower = self.follow("--overdue-after", "2s")
        wait_until("the follower reports", lambda: self.metrics.exists() and "restorable" in self.metrics.read_text())
        follower.kill()
        handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=self.cluster.root)
        exporter = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), handler))
        threading.Thread(target=exporter.serve_forever).start()
        self.addCleanup(exporter.shutdown)
        self.prometheus = self.enterContext(Prometheus(self.cluster, backup=exporter.server_port))
        self.await_alerts("backup", "AtollBackupOverdue", "AtollBackupNotFollowing")
        self.await_alerts("eu-1", "AtollBackupBehind")


if __name__ == "__main__":
    main()

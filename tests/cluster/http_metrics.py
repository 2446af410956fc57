"""Compares /metrics with promtool, the alerts and the reference. A part of http_test.py, which has the cluster."""

import os
import re
import shutil
import subprocess

ROOT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
ALERTS = os.path.join(ROOT, "tools", "alerts.yml")
METRICS = os.path.join(ROOT, "docs", "reference", "metrics.md")
NODE_METRIC = r"\batoll_(?!backup_)\w+"  # backup_test.py checks the metrics of `atoll backup`.


class MetricsPage:
    def test_metrics_satisfy_promtool(self):
        if shutil.which("promtool") is None:
            self.skipTest("promtool is not installed")
        self.eu.put("/v1/kv/measured", b"x")
        text = self.eu.get("/metrics").body
        result = subprocess.run(["promtool", "check", "metrics"], input=text, capture_output=True, timeout=60)
        self.assertEqual((result.returncode, result.stdout, result.stderr), (0, b"", b""))

    def test_alerts_ask_for_metrics_that_are_there(self):
        with open(ALERTS) as file:
            asked = {name for line in file if "expr: " in line for name in re.findall(NODE_METRIC, line)}
        offered = re.findall(r"^# TYPE (\w+)", self.eu.get("/metrics").body.decode(), re.M)
        self.assertGreater(len(asked), 15)
        self.assertEqual(asked - set(offered), set())

    def test_the_reference_has_every_metric_with_its_type(self):
        with open(METRICS) as file:
            documented = re.findall(r"^\| `(?!atoll_backup_)(\w+)` \| (counter|gauge|histogram) \|", file.read(), re.M)
        offered = re.findall(r"^# TYPE (\w+) (\w+)", self.eu.get("/metrics").body.decode(), re.M)
        self.assertGreater(len(offered), 50)
        self.assertEqual(set(offered), set(documented))

#!/usr/bin/env python3
"""Commands accept times as Atoll prints them, and secrets as editors save them."""

import json
import pathlib
import re

from cluster import ClusterTest, main
from installation import Installation


class SpellingsTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.site = Installation()
        self.addCleanup(self.site.__exit__, None, None, None)
        self.site.start("eu-1", self.site.topology("topology.toml", "eu-1"))
        self.site.wait_until_ready("eu-1")
        self.site.call("eu-1", "SET", "key", "value")
        self.root = pathlib.Path(self.site.root)

    def output(self, *words):
        return self.site.atoll(*words).stdout

    def test_printed_times_are_accepted(self):
        backup = json.loads(self.output("backup", "--to", "backups", "--json", "--metrics-file", "metrics"))
        times = [str(backup["ended_ms"])]
        times += re.findall(r"last_success_timestamp_seconds{.*} (.*)", (self.root / "metrics").read_text())
        for text in (self.site.log("eu-1"), self.output("events"), self.output("inspect", "key"),
                     next(self.root.glob("backups/0*")).name):
            times.append(re.findall(r"\d{4}-?\d\d-?\d\dT[\d:.]+Z", text)[0])
        self.assertEqual(len(times), 6)
        for time in times:
            self.output("events", "--since", time)
            self.output("conflicts", "--since", time)
        self.output("restore", "backups", "--dry-run", "--before", str(backup["ended_ms"] + 1))
        for time in times[:2]:
            refused = self.site.atoll("restore", "backups", "--dry-run", "--before", time, check=False)
            self.assertIn("found no backup", refused.stdout)

    def test_saved_keys_are_accepted(self):
        public = re.findall(r"atoll-backup-public-\S+", self.output("backup", "keygen", "secret"))[0]
        self.output("backup", "--to", "backups", "--encrypt-to", "\ufeff" + public + " \r")
        secret = (self.root / "secret").read_text().split()[-1]
        verify = ("backup", "verify", "backups", "--decrypt-with", "saved")
        for form in ("\ufeff{}\r\n", '"{}" \n', "# another file\n\ufeff{}"):
            (self.root / "saved").write_text(form.format(secret), "utf-8")
            self.output(*verify)
        (self.root / "saved").write_text(secret, "utf-16")
        self.assertIn("UTF-16", self.site.atoll(*verify, check=False).stdout)


if __name__ == "__main__":
    main()

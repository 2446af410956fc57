#!/usr/bin/env python3
"""A command that follows a cluster keeps working through changes of the cluster, or ends with an error."""

import pathlib
import subprocess

from cluster import ATOLL, WAIT_SECONDS_MAX, ClusterTest, long_only, main, wait_until
from installation import Installation

FEED = "feed_hours = 1\n"
FOLLOWERS = {"events": ("--follow",), "conflicts": ("--watch",), "changes": ()}


def wait_for_output(site, command, text):
    def has_printed():
        has_ended = site.processes[command].poll() is not None
        output = pathlib.Path(site.path(command + ".out")).read_text()
        assert text in output or not has_ended, output
        return text in output

    wait_until("{} prints {}".format(command, text), has_printed)


def start_followers(site, *options):
    wait_until("a key is written", lambda: site.atoll("set", "early", "1", *options, check=False).returncode == 0)
    for command, flags in FOLLOWERS.items():
        with open(site.path(command + ".out"), "w") as output:
            site.processes[command] = subprocess.Popen([ATOLL, command, *flags, *options], cwd=site.root, stdout=output,
                                                       stderr=output)
    for command, text in (("events", "\n"), ("conflicts", "new ones appear"), ("changes", "early")):
        wait_for_output(site, command, text)


class FollowingTest(ClusterTest):
    def move_cluster(self, site, node):
        site.start("eu-1", site.topology("own.toml", "eu-1"))
        start_followers(site, "-t", site.topology("old.toml", "eu-1"))
        site.start(node, site.topology("both.toml", "eu-1", node), "--join")
        site.atoll("topology", "apply", "both.toml", "-t", "old.toml")
        site.atoll("topology", "apply", site.topology("new.toml", node), "-t", "both.toml")
        site.processes["eu-1"].wait(WAIT_SECONDS_MAX)
        site.call(node, "FLUSHALL")
        wait_for_output(site, "events", "FLUSHALL")

    def test_all_nodes_are_replaced(self):
        with Installation(defaults=FEED) as site:
            self.move_cluster(site, "eu-2")
            site.call("eu-2", "SET", "latecomer", "1")
            wait_for_output(site, "changes", "latecomer")

    @long_only
    def test_the_region_is_replaced_and_then_lost(self):
        with Installation(defaults=FEED) as site:
            self.move_cluster(site, "us-1")
            self.assertEqual(site.processes["changes"].wait(WAIT_SECONDS_MAX), 1)
            wait_for_output(site, "changes", "left the cluster")
            site.kill("us-1")
            wait_for_output(site, "conflicts", "region us does not answer")
            for command in ("events", "conflicts"):
                self.assertEqual(site.processes[command].wait(WAIT_SECONDS_MAX), 1, command)

    def test_the_user_is_removed(self):
        with Installation(defaults=FEED) as site:
            site.make_users_and_certificate()
            site.atoll("access", "add", "shipper", "--write", "*", "--may", "operate", "--key", "shipper.key")
            site.start("eu-1", site.topology("topology.toml", "eu-1"), "--config", "users.toml")
            start_followers(site, "--key", "shipper.key")
            site.atoll("access", "remove", "shipper")
            for command in FOLLOWERS:
                self.assertEqual(site.processes[command].wait(WAIT_SECONDS_MAX), 1, command)


if __name__ == "__main__":
    main()

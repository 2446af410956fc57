#!/usr/bin/env python3
"""Commands tell the truth despite an outdated topology file, too few permissions or an unfinished change."""

import os
import socket
import time

from cluster import ClusterTest, long_only, main, wait_until
from installation import Installation

USERS, KEY = ("--config", "users.toml"), ("--key", "ops.key")


class OperatorsTest(ClusterTest):
    def test_commands_include_a_region_that_their_file_lacks(self):
        with Installation() as site:
            old = ("-t", site.topology("old.toml", "eu-1"))
            site.start("eu-1", site.topology("own.toml", "eu-1"))  # The node updates a file that names no peer.
            site.wait_until_ready("eu-1")
            site.start("us-1", site.topology("new.toml", "eu-1", "us-1"), "--join")
            site.atoll("topology", "apply", "new.toml", *old)
            self.assertIn("us: equal", site.atoll("digest", "--wait", "60", *old).stdout)
            site.atoll("node", "forget-disk", "us-1", *old)
            site.kill("us-1")
            site.atoll("set", "late", "1", *old)
            for command in (("digest",), ("digest", "--json"), ("status",), ("status", "--json"), ("inspect", "late"),
                            ("hot",)):
                result = site.atoll(*command, *old, check=False)
                self.assertNotEqual(result.returncode, 0, command)
                self.assertIn("old.toml is outdated: it lacks us-1", result.stdout, command)
            self.assertNotIn("outdated", site.atoll("digest", "-t", "new.toml", check=False).stdout)

            site.start("us-1", "new.toml")
            site.wait_until_ready("us-1")
            begun = site.atoll("topology", "apply", "old.toml", "-t", "new.toml", "--no-wait")
            self.assertIn("refuses clients", begun.stdout)
            wait_until("us-1 refuses clients", lambda: self.refuses(site, "us-1"))
            self.assertRegex(site.atoll("status", "-t", "new.toml", check=False).stdout,
                             "region us is being removed: .*refuse clients.*only while `atoll topology apply --resume`")

    def test_status_fails_while_a_start_file_lists_no_peer(self):
        with Installation() as site:
            site.start("eu-1", site.topology("own.toml", "eu-1"), "--keep-topology-file")
            site.wait_until_ready("eu-1")
            site.atoll("status", "-t", "own.toml")
            site.start("eu-2", site.topology("topology.toml", "eu-1", "eu-2"), "--join")
            site.atoll("topology", "apply", "topology.toml", "-t", "own.toml")
            status = site.atoll("status", check=False)
            self.assertIn("eu-1 would run as a new, empty cluster", status.stdout)
            self.assertNotEqual(status.returncode, 0)
            site.topology("own.toml", "eu-1", "eu-2")
            wait_until("the status passes", lambda: site.atoll("status", check=False).returncode == 0)

    def test_status_fails_while_all_nodes_wait_to_be_added(self):
        with Installation() as site:
            site.start("eu-1", site.topology("topology.toml", "eu-1"), "--join")
            wait_until("the node answers", lambda: "joining" in site.atoll("status", check=False).stdout)
            self.assertEqual(site.atoll("status", check=False).returncode, 1)

    def test_status_counts_only_the_partitions_that_need_a_dead_newcomer(self):
        with Installation() as site:
            site.start("eu-1", site.topology("own.toml", "eu-1"))
            site.wait_until_ready("eu-1")
            for key in range(100):
                site.call("eu-1", "SET", key, os.urandom(100_000))
            site.replicas = 2
            site.start("eu-2", site.topology("topology.toml", "eu-1", "eu-2"), "--join")
            site.atoll("topology", "apply", "topology.toml", "-t", "own.toml", "--no-wait", "--rate", "1")
            site.kill("eu-2")
            self.assertNotIn("16 of 16 partitions take no writes", site.atoll("status", check=False).stdout)

    @staticmethod
    def refuses(site, name):
        try:
            return site.call(name, "GET", "late") != b"1"
        except (OSError, EOFError):
            return True

    def test_missing_permissions_and_needless_keys_are_named(self):
        with Installation() as site:
            site.make_users_and_certificate()
            site.atoll("access", "add", "shop", "--write", "shop:*", "--key", "shop.key")
            site.atoll("access", "add", "watcher", "--may", "status", "--key", "watcher.key")
            site.start("eu-1", site.topology("topology.toml", "eu-1"))
            site.wait_until_ready("eu-1")
            needless = site.atoll("get", "k", "--deadline", "1000", *KEY, check=False).stdout
            self.assertIn("A node without users takes no key", needless)
            self.assertNotIn("0 attempts", needless)
            site.start("eu-1", "topology.toml", *USERS)
            site.wait_until_ready("eu-1")
            site.topology("next.toml", "eu-1", "eu-2")
            for command in (("node", "hold", "eu-1", "--for", "1h"), ("topology", "plan", "next.toml")):
                refused = site.atoll(*command, "--key", "shop.key", check=False).stdout
                self.assertIn('"operate"', refused, command)
                self.assertNotIn("upgrade", refused, command)
            self.assertIn('"operate"', site.atoll("node", "hold", "eu-1", "--for", "1h", "--key", "watcher.key",
                                                  check=False).stdout)

    @long_only
    def test_the_address_of_a_given_up_node_is_not_called_once_another_node_has_it(self):
        with Installation() as site:
            site.make_users_and_certificate()
            for name in ("eu-1", "ap-1"):
                site.start(name, site.topology("two.toml", "eu-1", "ap-1"), *USERS)
            wait_until("the nodes agree on their format", lambda: all(
                status.get("data_format", 0) >= 5 for status in site.statuses("-t", "two.toml", *KEY).values()))
            site.kill("ap-1")
            site.topology("one.toml", "eu-1")
            wait_until("ap is given up", lambda: site.atoll(
                "topology", "apply", "one.toml", "-t", "two.toml", "--dead", "ap", *KEY, check=False).returncode == 0)
            with socket.create_server(("127.0.0.1", site.port("ap-1", "client"))) as listener:
                listener.settimeout(120)
                listener.accept()[0].close()  # Until now, the address is called.
            site.places["ap-2"] = site.places["ap-1"]
            site.start("ap-2", site.topology("again.toml", "eu-1", "ap-2"), "--join", *USERS)
            site.atoll("topology", "apply", "again.toml", "-t", "one.toml", *KEY)
            counts = []

            def is_quiet():
                """For longer than two rounds of calls, no handshake has failed."""
                counts.append(site.log("ap-2").count("client connection ended"))
                time.sleep(1)
                return len(counts) > 10 and counts[-1] == counts[-10]

            self.assertTrue(any(is_quiet() for _ in range(60)))


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""The README and the manual's procedures work as written, and the manual explains every alert."""

import glob
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import unittest

import redis

from cluster import Cluster, main, wait_until
from pages import BUILD, SOURCE, PageTest
from redis_server import RedisServer

# Each machine is a directory. `ssh MACHINE atoll node init ...` runs with that machine's paths. Without systemd,
# the command prints how to start the node, and this script does so in place of systemd.
SSH = r"""
set -e
machine=$PWD/machines/$1
shift
mkdir -p "$machine/etc/atoll" "$machine/var/lib/atoll"
printed=$("$@" --topology "$machine/etc/atoll/topology.toml" --data "$machine/var/lib/atoll" --base-port "$BASE_PORT")
echo "$printed"
if daemon=$(grep '^  atolld ' <<<"$printed"); then
  eval "exec $daemon" </dev/null &>"$machine/log.txt" &
  echo $! >"$machine/pid"
fi"""
SCP = r"""
arguments=()
for argument; do
  [[ $argument != *:/* ]] || argument=machines/${argument/:/}
  arguments+=("$argument")
done
exec cp "${arguments[@]}" """.rstrip()


def read(path):
    with open(os.path.join(SOURCE, path)) as file:
        return file.read()


def is_gone(pid):
    try:
        with open("/proc/{}/stat".format(pid)) as stat:
            return stat.read().rpartition(") ")[2].startswith("Z")
    except OSError:
        return True


@unittest.skipIf(shutil.which("redis-cli") is None, "needs redis-cli")
class ExamplesTest(PageTest):
    MUST_SUCCEED = True
    WAN_DELAY = "40ms"  # As after tools/quickstart: a read that does not wait for replication overtakes the write.

    def test_readme(self):
        self.run_command("build/atoll dev up", [], ["..."])  # tools/quickstart ends with this command.
        self.run_page("README.md")

    def test_data_types(self):
        self.run_page("docs/concepts/data-types.md")


@unittest.skipIf(shutil.which("redis-cli") is None, "needs redis-cli")
class InstallationTest(PageTest):
    LOGS = "machines/*/log.txt"
    MUST_SUCCEED = True

    def here(self, text):
        """The machine 10.R.0.N has the address 127.55.R.N."""
        return re.sub(r"\b10\.(\d)\.0\.(\d)\b", r"127.55.\1.\2", super().here(text))

    def kill_nodes(self):
        for path in glob.glob(self.dir + "/machines/*/pid"):
            with open(path) as file:
                pid = int(file.read())
            if not is_gone(pid):
                os.kill(pid, signal.SIGKILL)
                wait_until("the node has exited", lambda: is_gone(pid))

    def test_three_regions(self):
        self.add_program("ssh", SSH)
        self.add_program("scp", SCP)
        self.environment.update(BASE_PORT=str(self.base), PATH=BUILD + ":" + self.environment["PATH"])
        self.addCleanup(self.kill_nodes)
        self.run_page("docs/operations/three-regions.md", commands_min=20)

        def healthy():
            status = subprocess.run(["build/atoll", "status"], cwd=self.dir, capture_output=True, text=True).stdout
            return len(re.findall(r" vote .* 8/8 ", status)) == 9

        wait_until("all nodes vote and have 8/8 peers, as the page says", healthy)
        checked = subprocess.run(["build/atoll", "topology", "check", "--json"], cwd=self.dir, capture_output=True)
        self.assertEqual([region["n"] for region in json.loads(checked.stdout)["regions"]], [3, 3, 3])


class MigrationTest(unittest.TestCase):
    def test_keys_are_copied_with_their_ttls_and_the_rest_is_reported(self):
        url = self.enterContext(RedisServer()).url
        source = redis.Redis.from_url(url)
        source.set("string", b"\xff\0", ex=3600)
        source.incrby("counter", 41)
        source.sadd("set", *range(1200))
        source.hset("hash", mapping={field: -field for field in range(1200)})
        source.expire("hash", 3600)
        source.rpush("list", *range(600))
        source.zadd("zset", {member: member / 7 for member in range(600)})
        source.xadd("stream", {"a": 1})
        source.set("k" * 65537, "the key is too long")
        with Cluster(regions="eu", nodes=1) as cluster:
            port = cluster.base_port + 1
            target = redis.Redis(port=port)
            target.sadd("set", "left by an interrupted copy")
            done = subprocess.run([sys.executable, os.path.join(SOURCE, "docs/examples/copy_keys.py"), url,
                                   "redis://127.0.0.1:{}".format(port)], capture_output=True, text=True, timeout=240)
            self.assertEqual((done.returncode, done.stdout), (1, "6 keys copied, 2 skipped\n"), done.stderr)
            self.assertIn("skipped b'stream'", done.stderr)
            self.assertEqual((target.get("string"), target.incr("counter")), (b"\xff\0", 42))
            self.assertEqual(target.smembers("set"), source.smembers("set"))
            self.assertEqual(target.hgetall("hash"), source.hgetall("hash"))
            self.assertEqual(target.lrange("list", 0, -1), source.lrange("list", 0, -1))
            self.assertEqual(*(server.zrange("zset", 0, -1, withscores=True) for server in (target, source)))
            for key in ("string", "counter", "set", "hash"):
                self.assertEqual(*(server.execute_command("PEXPIRETIME", key) for server in (target, source)), key)


class AlertsTest(unittest.TestCase):
    def test_each_alert_has_a_section_with_its_severity(self):
        rules = re.findall(r"- alert: (\w+)\n(?:.*\n)*?.*severity: (\w+)", read("tools/alerts.yml"))
        sections = re.findall(r"### (Atoll\w+)\n\n(\w+)\. ", read("docs/operations/monitoring.md"))
        self.assertTrue(rules)
        self.assertCountEqual(rules, [(name, severity.lower()) for name, severity in sections])


if __name__ == "__main__":
    main()

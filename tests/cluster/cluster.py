"""A dev cluster for one test: on free ports, in a directory of its own, gone when the test is over.

    with Cluster(regions="eu,us") as cluster, cluster.load() as load:
        load.wait(200)
        cluster.kill("eu-1")
        load.wait(200, "eu")
        result = load.finish()

The programs come from the environment: ATOLL (atolld lies beside it) and CLUSTER_LOAD. The suite long sets
ATOLL_CLUSTER_LONG, which adds the slowest cases and runs the others at their full size."""

import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

import ports
from resp_client import Error

ATOLL = os.environ.get("ATOLL", "build/atoll")
CLUSTER_LOAD = os.environ.get("CLUSTER_LOAD", "build/tests/cluster/cluster_load")
LOG_LINES_SHOWN = 40
HTTP_PORT_OFFSET, PEER_PORT_OFFSET = 1000, 2000
WAIT_SECONDS_MAX = 120  # Only a hang exceeds this limit.
COMMAND_SECONDS_MAX = 300  # A topology change takes a minute on any machine.
LONG_RUN = "ATOLL_CLUSTER_LONG" in os.environ or "--long" in sys.argv
STALL_MS = 1000  # less than a node waits before it takes a silent peer for dead

# No command or node may ask the metadata service of the machine that runs the tests.
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"

# Meson ends a test that takes too long with SIGTERM; its cluster must not stay.
signal.signal(signal.SIGTERM, lambda number, frame: sys.exit(1))


class Failed(AssertionError):
    """A command ended with another status than it should."""


class Cluster:
    def __init__(self, regions="eu,us,ap", nodes=None, wan_delay="5ms", environment=None, secure=False, program=ATOLL,
                 partitions=None, room_for=ports.REGIONS_MAX, placement=None, whole=None, sites=None, **defaults):
        """`environment`: what the nodes have in theirs on top. `secure`: with a user and certificates. `defaults`: what the topology's section of that name is
        to say instead. `program`: the `atoll` that runs commands, and starts the `atolld` beside it.
        `partitions`: how many the cluster has outside the suite long. A busy node moves four a second.
        `room_for`: how many regions the cluster may have at a time.
        `placement`, `whole`: the options of `atoll dev up`. A released `program` always places keys by hash.
        `sites`: makes a stretched cluster, whose sites take the place of `regions`. `nodes` may then be a list."""
        self.layout, regions = ("--stretched", sites) if sites else ("--regions", regions)
        if nodes is None:
            nodes = 1 if sites else 3
        self.placement = (["--placement", placement] if placement else []) + (["--whole", whole] if whole else [])
        if partitions and not LONG_RUN and program == ATOLL:
            self.placement += ["--partitions", str(partitions)]
        elif partitions and not LONG_RUN:
            defaults["partitions"] = partitions
        self.program, self.room_for = program, room_for
        self.regions, self.nodes, self.wan_delay, self.defaults = regions.split(","), nodes, wan_delay, defaults
        self.environment, self.ports = {**os.environ, **(environment or {})}, None
        assert len(self.regions) <= ports.REGIONS_MAX
        self.secure = ["--secure"] if secure else []
        self.root = tempfile.mkdtemp(prefix="atoll-cluster-")
        self.dir = os.path.join(self.root, "dev")
        self.topology = os.path.join(self.dir, "topology.toml")

    def __enter__(self):
        try:
            self._up()
        except BaseException:
            self._show_logs()
            self._remove()
            raise
        return self

    def __exit__(self, kind, error, trace):
        if kind is not None:
            self._show_logs()
        self._remove()

    def _up(self):
        self.ports = ports.free_ports(self.room_for)
        self.base_port = self.ports.base
        nodes = ",".join(map(str, self.nodes)) if isinstance(self.nodes, list) else str(self.nodes)
        self.dev("up", self.layout, ",".join(self.regions), "--nodes", nodes, "--base-port",
                 str(self.base_port), "--wan-delay", self.wan_delay, *self.secure, *self.placement)
        self._change_defaults()

    def _change_defaults(self):
        if not self.defaults:
            return
        with open(self.topology) as file:
            text = file.read()
        for name, value in self.defaults.items():
            text, count = re.subn("^{} = .*$".format(name), "{} = {}".format(name, value), text, flags=re.M)
            if count != 1:
                raise Failed("the topology has no default " + name)
        with open(self.topology, "w") as file:
            file.write(text)
        for region in self.regions:
            self.kill(region)
        if "partitions" in self.defaults:  # The number is fixed for the life of a data directory.
            for node in self.names():
                self.wipe(node)
        self.dev("up")

    def add_to_topology(self, header: str, text: str) -> None:
        """Restarts all nodes with `text` in each section of the topology file that has this header."""
        self.dev("down")
        with open(self.topology) as file:
            old = file.read()
        if header not in old:
            raise Failed("the topology has no section " + header)
        with open(self.topology, "w") as file:
            file.write(old.replace(header, header + "\n" + text))
        self.dev("up")

    def add_settings(self, text):
        """Restarts all nodes with `text` at the end of their settings file."""
        with open(os.path.join(self.dir, "atolld.toml"), "a") as file:
            file.write("\n" + text)
        for region in self.regions:
            self.kill(region)
        self.dev("up")

    def _remove(self):
        self.dev("down", check=False)
        shutil.rmtree(self.root, ignore_errors=True)
        if self.ports is not None:
            self.ports.close()

    def _show_logs(self):
        for name in self.names():
            try:
                with open(os.path.join(self.node_dir(name), "log.txt"), errors="replace") as log:
                    lines = log.readlines()[-LOG_LINES_SHOWN:]
            except OSError:
                continue
            print("---- {}\n{}".format(name, "".join(lines)), flush=True)

    def names(self, region=None):
        counts = self.nodes if isinstance(self.nodes, list) else [self.nodes] * len(self.regions)
        return ["{}-{}".format(r, j + 1) for r, count in zip(self.regions, counts) if region in (None, r)
                for j in range(count)]

    def port(self, node):
        """The port on which this node takes Redis clients."""
        region, number = node.rsplit("-", 1)
        return self.base_port + 100 * self.regions.index(region) + int(number)

    def cluster_port(self, node):
        """The port on which this node takes Redis Cluster clients."""
        return self.port(node) + ports.CLUSTER_PORT_OFFSET

    def sentinel_port(self, node):
        return self.port(node) + ports.SENTINEL_PORT_OFFSET

    def replica_port(self, node):
        return self.port(node) + ports.REPLICA_PORT_OFFSET

    def node_dir(self, node):
        return os.path.join(self.dir, node)

    # ---- commands

    def run(self, *args, check=True, timeout=COMMAND_SECONDS_MAX, env=None):
        result = subprocess.run([self.program, *args], capture_output=True, text=True, timeout=timeout, errors="replace",
                                env=env)
        if check and result.returncode != 0:
            raise Failed("atoll {}: status {}\n{}{}".format(" ".join(args), result.returncode, result.stdout,
                                                            result.stderr))
        return result

    def dev(self, verb, *args, check=True):
        return self.run("dev", verb, *args, "--dir", self.dir, check=check, env=self.environment)

    def atoll(self, verb, *args, check=True):
        """Any other command: its output without the newline at the end."""
        return self.run(verb, "-t", self.topology, *args, check=check).stdout.rstrip("\n")

    def statuses(self, *nodes):
        """What these nodes, or all, say of themselves. One that is busy may answer too late, and is asked again."""
        found = {}

        def answered():
            for status in json.loads(self.atoll("status", "--json", check=False))["nodes"]:
                found[status["node"]] = status
            return not any("unreachable" in found[node] for node in nodes or found)

        wait_until("{} say how they are".format(", ".join(nodes) or "all nodes"), answered)
        return found

    def status(self, node):
        return self.statuses(node)[node]

    def metrics(self, node: str, timeout: float = WAIT_SECONDS_MAX) -> dict[str, float]:
        """Returns the node's metrics by their names, which include the labels."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port(node) + HTTP_PORT_OFFSET, timeout=timeout)
        with contextlib.closing(connection):
            connection.request("GET", "/metrics")
            text = connection.getresponse().read().decode()
        return {name: float(value) for name, value in re.findall(r"^(atoll_.*) (\S+)$", text, re.M)}

    def processes(self, check=False):
        """What `dev status` says of each node. `check`: all of them serve."""
        nodes = json.loads(self.dev("status", "--json", check=check).stdout)["nodes"]
        return {process["node"]: process for process in nodes}

    def kill(self, target):
        return self.dev("kill", target)

    def start(self, target):
        return self.dev("start", target)

    def wipe(self, node):
        """Removes everything but the key from the data directory of a stopped node."""
        for name in set(os.listdir(self.node_dir(node))) - {"node.key"}:
            path = os.path.join(self.node_dir(node), name)
            (shutil.rmtree if os.path.isdir(path) else os.remove)(path)

    def accept_losses(self) -> None:
        for status in json.loads(self.atoll("status", "--json", check=False) or "{}").get("nodes", []):
            if status.get("lost_writes"):
                self.run("node", "forget-disk", status["node"], "-t", self.topology)

    def cut(self, *ends):
        """Cuts the link between two regions or sites, or all links of one site."""
        return self.dev("cut", *ends)

    def heal(self, *pair):
        return self.dev("heal", *pair)

    def load(self, *loads, placed=False):
        """Writes in the background: those that load_spec.h describes, or everywhere. `placed`: they begin when every
        key is coordinated by the first node of its preference list."""
        return Load(self.topology, loads, placed)


class Load:
    """Writes in the background (cluster_load.cc) until finish()."""

    def __init__(self, topology, loads, placed):
        self.placed = placed
        self.process = subprocess.Popen([CLUSTER_LOAD, topology, *loads], stdin=subprocess.PIPE,
                                        stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        try:
            if self.placed:
                self._tell("placed")
            self._tell("start")
        except BaseException as error:
            self.__exit__(type(error), error, None)
            raise
        return self

    def __exit__(self, kind, error, trace):
        if self.process.poll() is None:
            self.process.kill()
        self.process.wait()
        self.process.stdin.close()
        self.process.stdout.close()

    def _say(self, line):
        self.process.stdin.write(line + "\n")
        self.process.stdin.flush()
        return self.process.stdout.readline().strip()

    def _tell(self, *words):
        answer = self._say(" ".join(words))
        if answer != "ok":
            raise Failed("{}: {}".format(" ".join(words), answer or "the load ended"))

    def wait(self, count, *loads):
        """Until that many more writes are acknowledged in each of the loads (none named: in all)."""
        self._tell("wait", str(count), *loads)

    def hurry(self, *loads):
        """Until the next wait for them ends, each session of these loads always has a write in flight."""
        self._tell("hurry", *loads)

    def wait_rejected(self, count, *loads):
        """The same for writes that are rejected."""
        self._tell("rejected", str(count), *loads)

    def end(self, *loads):
        """They write no more; finish() judges what they have written."""
        self._tell("end", *loads)

    def wait_placed(self):
        """Until every key is coordinated by the first node of its preference list."""
        self._tell("placed")

    def finish(self, topology=""):
        """Stops the writing, and returns what all nodes hold compared with what was acknowledged. Raises when
        anything is wrong. `topology`: the file that the nodes go by in the end, if it is another one."""
        answer = self._say("stop " + topology)
        status = self.process.wait(timeout=120)
        result = json.loads(answer) if answer else {}
        print(json.dumps(result), flush=True)
        if status != 0 or not result:
            raise Failed("the load ended with status {}: {}".format(status, answer))
        return result


def wait_until(what, holds):
    """Polls until `holds()` is true. Time spent in `holds()` counts only toward COMMAND_SECONDS_MAX, since a busy
    machine makes each call slow."""
    began = time.monotonic()
    for _ in range(WAIT_SECONDS_MAX * 10):
        if holds():
            return
        if time.monotonic() - began > COMMAND_SECONDS_MAX:
            break
        time.sleep(0.1)
    raise Failed("waited {:.0f} s in vain: {}".format(time.monotonic() - began, what))


def timed_out(reply):
    """Whether a Redis reply says that the request's timeout expired, or that its partition changed its coordinator."""
    return isinstance(reply, Error) and reply.args[0].startswith(("TIMEOUT", "UNKNOWN", "UNAVAILABLE"))


def insist(client, *words):
    """Repeats an idempotent Redis command until it does not time out, and returns its reply."""
    reply = None

    def answered():
        nonlocal reply
        reply = client.call(*words)
        return not timed_out(reply)

    wait_until("{} does not time out".format(words[0]), answered)
    return reply


long_only = unittest.skipUnless(LONG_RUN, "runs in the suite long")


def rounds(default):
    """How often the tests that repeat a fault do so: ATOLL_CLUSTER_ROUNDS overrides."""
    return int(os.environ.get("ATOLL_CLUSTER_ROUNDS", default))


SKIPPED = 77  # what Meson takes for it


def main():
    """Runs the tests of the file. Where all of them had to be skipped, the exit status says so."""
    result = unittest.main(argv=[word for word in sys.argv if word != "--long"], verbosity=2, exit=False).result
    if not result.wasSuccessful():
        sys.exit(1)
    sys.exit(SKIPPED if result.testsRun == len(result.skipped) > 0 else 0)


class ClusterTest(unittest.TestCase):
    longMessage = True

    def assert_untouched(self, result, *loads):
        """Every write of these loads was acknowledged."""
        for load in loads:
            told = result["loads"][load]
            self.assertGreater(told["done"], 0, load)
            if result["stalled_ms"] >= STALL_MS:  # nodes may have suspected each other (stall_watch.h)
                print("the machine stood still for {} ms: unknown writes are nobody's fault".format(
                    result["stalled_ms"]))
                self.assertEqual(told["rejected"], 0, told["reasons"])
            else:
                self.assertEqual(told["reasons"], {}, load)


class SharedClusterTest(ClusterTest):
    """The tests of a class share one cluster, but never one in which a test has failed. That test may have left a cut
    link, a stopped node, or a leader election that is still going on, so the next test gets a new cluster."""

    regions, nodes = "eu", 3
    placement, whole = "", ""
    partitions = None
    sites = ""
    cluster = None
    any_failed = False

    @classmethod
    def prepare(cls):
        """Runs for each new cluster."""

    @classmethod
    def discard_cluster(cls, show_logs=False):
        if cls.cluster is not None:
            cluster, cls.cluster = cls.cluster, None
            cluster.__exit__(Failed if show_logs else None, None, None)

    @classmethod
    def tearDownClass(cls):
        cls.discard_cluster()

    def setUp(self):
        if self.cluster is None:
            type(self).cluster = Cluster(regions=self.regions, nodes=self.nodes, placement=self.placement,
                                         whole=self.whole, partitions=self.partitions, sites=self.sites).__enter__()
            self.prepare()
        self.began = time.time()

    def run(self, result=None):
        faults_before = len(result.failures) + len(result.errors)
        self.overloads_cluster = False  # A test sets this if it may pass although nodes have suspected each other.
        super().run(result)
        failed = len(result.failures) + len(result.errors) > faults_before
        type(self).any_failed |= failed
        if failed or self.overloads_cluster:
            self.discard_cluster(show_logs=failed)
        return result

    def assert_ttl(self, left, seconds):
        """`left` remains of a TTL of `seconds` that this test has set. A second is allowed for rounding."""
        self.assertLessEqual(left, seconds)
        self.assertGreaterEqual(left, seconds - (time.time() - self.began) - 1)

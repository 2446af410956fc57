"""The sources and targets of mirror_test.py. A Redis and a cluster offer each fault under the same name."""

import contextlib
import os
import re
import shutil
import subprocess
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from backups import OtherShape, write
from cluster import wait_until
from imports import SYNCS_AT_ONCE, Redis, RedisCluster, set_feed_hours
from leaving_test import take_away
from small_disk import SmallDisk


class RedisStore(Redis):
    def __init__(self, nodes=1, **_):
        super().__init__("--proto-max-bulk-len", "1mb")
        self.address = self.url

    def stop(self):
        self.save()
        self.kill()

    def fall_back(self, backup=None):
        """Loses all data, and starts again with the result of save(), or empty."""
        self.kill()
        Path(self.file).write_bytes(backup) if backup else Path(self.file).unlink(missing_ok=True)
        self.start()

    def run_unseen(self, follower, *commands):
        self.drop_import(*commands)

    @contextlib.contextmanager
    def full(self):
        self.run(("CONFIG", "SET", "maxmemory", self.figure("used_memory") + 1_000_000))
        yield
        self.run(("CONFIG", "SET", "maxmemory", 0))


class ClusterStore:
    """Has the methods of RedisStore."""
    call = Redis.call

    def __init__(self, nodes=1, **defaults):
        self.cluster = OtherShape(4 * nodes, regions="eu", nodes=nodes)
        self.cluster.defaults = defaults
        self.cluster.placement += ["--feed-hours", "1"]
        self.exits = contextlib.ExitStack()
        self.exits.enter_context(self.cluster)
        self.address, self.port = self.cluster.topology, self.cluster.port("eu-1")
        self.run()

    def close(self):
        self.exits.close()

    def run(self, *commands):
        return write(self.cluster, commands)

    def stop(self):
        self.cluster.kill("eu")

    def start(self):
        self.cluster.start("eu")

    def save(self):
        folder = os.path.join(self.cluster.root, "backups")
        shutil.rmtree(folder, ignore_errors=True)
        self.cluster.atoll("backup", "--to", folder, "--nice", "0")
        return folder

    def await_reads(self, count):
        """Waits until the node eu-1 has served this many further reads of a mirror."""
        def served():
            with urllib.request.urlopen("http://127.0.0.1:{}/metrics".format(self.port + 1000)) as page:
                return sum(map(float, re.findall(r'_seconds_count{.*op="dump"} (\S+)', page.read().decode())))

        goal = served() + count
        wait_until("the mirror reads", lambda: served() >= goal)

    def lose_disk(self, node):
        """Without another replica, the node serves only with the operator's consent."""
        self.cluster.kill(node)
        self.cluster.wipe(node)
        with subprocess.Popen([self.cluster.program, "dev", "start", node, "--dir", self.cluster.dir]):
            wait_until("the node asks", lambda: "forget-disk" in self.cluster.atoll("status", check=False))
            self.cluster.run("node", "forget-disk", node, "-t", self.address)

    def fall_back(self, backup=None):
        self.stop()
        self.cluster.wipe("eu-1")
        self.start()
        self.run()
        if backup:
            self.cluster.atoll("restore", backup, "--yes", "--rebuilt")

    def run_unseen(self, follower, *commands):
        with follower.paused():
            set_feed_hours(self.cluster, 0)
            self.run(*commands)
            set_feed_hours(self.cluster, 1)

    @contextlib.contextmanager
    def full(self):
        self.stop()
        disk = self.exits.enter_context(SmallDisk(self.cluster.node_dir("eu-1")))
        self.start()
        self.exits.callback(self.stop)
        disk.fill()
        wait_until("writes are refused", lambda: "full" in str(
            [self.call("SET", b"ballast:" + os.urandom(8), os.urandom(500_000)) for _ in range(4)]))
        yield
        disk.make_room()


class MovingRedis:
    """A Redis whose keys move() takes from the server `holder` to the server `spare`."""

    def __init__(self, address, holder, spare):
        self.address, self.holder, self.spare = address, holder, spare

    @property
    def port(self):
        return self.holder.port

    def run(self, *commands):
        return self.holder.run(*commands)


class RedisWithSentinel(MovingRedis):
    def __init__(self, test):
        primary = test.redis(*SYNCS_AT_ONCE)
        replica, self.sentinel = test.replica_of(primary), test.sentinel(primary)
        super().__init__(self.sentinel.url, primary, replica)

    def move(self, meanwhile):
        self.spare.await_sync(self.holder)
        wait_until("the failover begins", lambda: self.sentinel.call("SENTINEL", "FAILOVER", "shop") == "OK")
        wait_until("the failover is done", lambda: self.spare.port == int(
            self.sentinel.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop")[1]))
        self.holder.kill()
        self.holder = self.spare
        meanwhile()


class RedisWithSlots(MovingRedis):
    def __init__(self, test):
        self.shards = RedisCluster(test, primaries=1, spares=1)
        super().__init__(self.shards.servers[0].url, *self.shards.servers)

    def move(self, meanwhile):
        slots = {self.shards.begin_move(key, self.holder, self.spare) for key in self.holder.call("KEYS", "*")}
        meanwhile()
        for slot in slots:
            self.shards.end_move(slot, self.holder, self.spare)
        self.holder = self.spare


class ClusterWithReplicas(ClusterStore):
    def __init__(self, test):
        super().__init__(3)
        test.addCleanup(self.close)

    def move(self, meanwhile):
        self.cluster.kill("eu-2")
        wait_until("the failover is done", lambda: isinstance(self.call("KEYS", "*"), list))
        meanwhile()


class ClusterWithRing(ClusterStore):
    def __init__(self, test):
        super().__init__(2, partitions=8, n=1, r=1, w=1)
        test.addCleanup(self.close)

    def move(self, meanwhile):
        with ThreadPoolExecutor() as pool:
            change = pool.submit(take_away, self.cluster, "eu-2")
            meanwhile()
            change.result()

#!/usr/bin/env python3
"""Runs default pipelines of redis-py, which are transactions, on release 0.6 and on this version. No pipeline may fail
that passes in 0.6, and none may exceed its limit on the nodes' CPU time. Both versions have to be built with the same
optimization. upgrade_test.py says where the release comes from."""

import contextlib
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis
from cluster import ATOLL, Cluster, ClusterTest, main, wait_until
from pipelines_test import keys_named, renew, run_pipeline, store_expiring, values_of
from transactions_test import wait_for_watch
from upgrade_test import RELEASE_0_6, build_release

SIZES = (10, 100, 200, 1000, 10_000, 50_000)
KEYS_OF_CASE_MIN = 5000  # Smaller pipelines are repeated, so that their CPU time is measurable.
CPU_RATIO_MAX = 2
# Release 0.6 overlaps the writes of more than 64 commands, and commits each as one plain update. Up to about 500 keys,
# a partition has only one or two of the keys, and still pays for a lock, a record and an apply. These pipelines cost up
# to 2.8 times as much as in 0.6, and their limit leaves room for noise.
SPARSE_SIZES, CPU_RATIO_OF_SPARSE_MAX = range(65, 501), 3.5
READ_PAUSE_SECONDS = 0.02


def cpu_seconds(pid):
    """Reads the clock that clock_getcpuclockid() returns for the process on Linux."""
    return time.clock_gettime(~pid << 3 | 2)


class Case:
    """The pipelines of one size on one version. Each has its own keys."""

    def __init__(self, cluster, name, size):
        self.cluster, self.is_atomic = cluster, cluster.program == ATOLL
        self.keys = keys_named("{}:{}".format(name, size), max(size, KEYS_OF_CASE_MIN))
        self.batches = [self.keys[first:first + size] for first in range(0, len(self.keys), size)]
        self.pids = {node: process["pid"] for node, process in cluster.processes().items()}
        self.writer, self.reader = (redis.Redis("127.0.0.1", cluster.port(node), decode_responses=True)
                                    for node in ("eu-1", "eu-2"))
        self.errors, self.cpu_seconds = [], 0

    def close(self):
        self.writer.close()
        self.reader.close()

    def measure(self, pipeline, nodes=("eu-1", "eu-2", "eu-3")):
        """Returns the result of `pipeline` for each batch of keys, or None where it has failed."""
        results, before = [], sum(cpu_seconds(self.pids[node]) for node in nodes)
        for batch in self.batches:
            try:
                results.append(pipeline(batch))
            except redis.ResponseError as error:
                results.append(None)
                self.errors.append(str(error)[:200])
        with contextlib.suppress(redis.ResponseError):
            self.writer.dbsize()  # This waits until the prepared updates are applied.
        self.cpu_seconds = sum(cpu_seconds(self.pids[node]) for node in nodes) - before
        return results

    def with_expiring_keys(self):
        store_expiring(self.writer, self.keys)
        for batch, values in zip(self.batches, self.measure(lambda batch: renew(self.writer, batch))):
            assert values is None or values_of(self.reader, batch) == values, "exactly the renewed keys remain"

    def beside_readers(self):
        ended, current = threading.Event(), [self.batches[0]]

        def read(stride):
            turn = 0
            while not ended.wait(READ_PAUSE_SECONDS):
                batch, turn = current[0], turn + stride
                pair = batch[turn % len(batch)], batch[-1 - turn % len(batch)]
                try:
                    first, second = map(self.reader.get, pair)
                except redis.ResponseError as error:
                    self.errors.append("reader: {}".format(error))
                    continue
                assert first in (None, pair[0]) and second in (None, pair[1]), "a reader has seen a wrong value"
                assert second or not first or not self.is_atomic, "a reader has seen a part of a pipeline"

        def write(batch):
            current[0] = batch
            return run_pipeline(self.writer, (("SET", key, key) for key in batch))

        with ThreadPoolExecutor() as pool:
            readers = [pool.submit(read, stride) for stride in (1, 7919)]
            try:
                results = self.measure(write)
            finally:
                ended.set()
            for reader in readers:
                reader.result()
        for batch, replies in zip(self.batches, results):
            assert replies is None or values_of(self.reader, batch) == batch, "an acknowledged write is lost"

    def with_killed_node(self):
        """Kills a node that the client does not use, as soon as the pipelines give that node work."""
        ended, idle = threading.Event(), cpu_seconds(self.pids["eu-3"])

        def kill():
            while cpu_seconds(self.pids["eu-3"]) < idle + 0.03 and not ended.wait(0.001):
                pass
            self.cluster.kill("eu-3")

        with ThreadPoolExecutor() as pool:
            killing = pool.submit(kill)
            try:
                results = self.measure(lambda batch: run_pipeline(self.writer, (("INCRBY", key, 1) for key in batch)),
                                       nodes=("eu-1", "eu-2"))
            finally:
                ended.set()
            killing.result()
        self.cluster.start("eu-3")
        wait_until("the cluster is healthy",
                   lambda: self.cluster.run("status", "-t", self.cluster.topology, check=False).returncode == 0)
        for batch, replies in zip(self.batches, results):
            values = set(values_of(self.reader, batch))
            if replies is not None:
                assert set(replies) == {1} and values == {"1"}, "an increment is lost or doubled"
            assert values in ({"1"}, {None}) or not self.is_atomic, "a failed pipeline is partly applied"


class PipelinesLongTest(ClusterTest):
    def compare(self, scenario):
        release = os.environ.get("ATOLL_RELEASE_0_6") or build_release(RELEASE_0_6)
        clusters = [self.enterContext(Cluster(regions="eu", nodes=3, program=program)) for program in (release, ATOLL)]
        for cluster in clusters:
            wait_for_watch(cluster)
        for size in SIZES:
            with self.subTest(keys=size):
                old, new = (self.enterContext(contextlib.closing(Case(cluster, scenario.__name__, size)))
                            for cluster in clusters)
                scenario(old)
                scenario(new)
                print("{} keys: {:.2f} s of CPU time and {} errors in 0.6, {:.2f} s and {} errors now".format(
                    size, old.cpu_seconds, len(old.errors), new.cpu_seconds, len(new.errors)), flush=True)
                if not old.errors:
                    self.assertEqual(new.errors[:3], [])
                    ratio_max = CPU_RATIO_OF_SPARSE_MAX if size in SPARSE_SIZES else CPU_RATIO_MAX
                    self.assertLessEqual(new.cpu_seconds, ratio_max * old.cpu_seconds)

    def test_ttls_end_meanwhile_g14(self):
        self.compare(Case.with_expiring_keys)

    def test_others_read_the_keys_g14(self):
        self.compare(Case.beside_readers)

    def test_a_node_is_killed_g14(self):
        self.compare(Case.with_killed_node)


if __name__ == "__main__":
    main()

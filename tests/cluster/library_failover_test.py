#!/usr/bin/env python3
"""A long-lived client of the C++ library, `atoll shell`, leaves a region that cannot serve, and returns to it.
tests/client/core_regions_test.cc checks the rules and their timing without sockets."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import subprocess
from typing import Any, Iterator

from cluster import Cluster, ClusterTest, insist, main, wait_until
from resp_client import Client


class Shell:
    def __init__(self, process: subprocess.Popen, errors: pathlib.Path) -> None:
        self.process, self.errors = process, errors

    def __call__(self, line: str) -> Any:
        assert self.process.stdin and self.process.stdout
        self.process.stdin.write(line + " --region eu --any-region --deadline 60000 --json\n")
        return json.loads(self.process.stdout.readline())

    def last_move(self) -> str:
        return "".join(self.errors.read_text().splitlines()[-1:])

    def wait_for_move(self, words: str) -> None:
        wait_until(words, lambda: words in self.last_move())


@contextlib.contextmanager
def shell_of(cluster: Cluster) -> Iterator[Shell]:
    errors = pathlib.Path(cluster.root, "shell.txt")
    with errors.open("w") as file, subprocess.Popen([cluster.program, "shell", "-t", cluster.topology], text=True,
                                                    bufsize=1, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                    stderr=file) as process:
        yield Shell(process, errors)


class LibraryFailoverTest(ClusterTest):
    def test_the_failed_call_reads_a_hash_and_the_client_returns(self) -> None:
        with Cluster(regions="eu,us", nodes=1, partitions=16) as cluster, shell_of(cluster) as shell:
            shell("hset cart apples 1")
            cluster.atoll("digest", "--wait", "60")
            cluster.kill("eu")
            self.assertTrue(shell("hget cart apples")["found"])
            shell.wait_for_move("atoll: moved from region eu to us, because no node of eu responds")
            cluster.start("eu")
            shell.wait_for_move("atoll: moved from region us to eu")

    def test_the_home_region_loses_its_quorum(self) -> None:
        with Cluster(regions="eu,us", partitions=16) as cluster, shell_of(cluster) as shell:
            shell("set name ada")
            cluster.atoll("digest", "--wait", "60")
            cluster.kill("eu-1")
            cluster.kill("eu-2")
            self.assertEqual(shell("get name")["value"], "ada")
            shell.wait_for_move("from region eu to us")
            self.assertEqual(shell("set name grace")["outcome"], "done")
            cluster.start("eu-1")
            cluster.start("eu-2")
            shell.wait_for_move("from region us to eu")

    def test_the_home_region_returns_with_a_backlog_and_no_read_is_old(self) -> None:
        keys = [f"stock:{number}" for number in range(20)]
        with Cluster(regions="eu,us", nodes=1, partitions=16) as cluster, contextlib.ExitStack() as stack:
            cluster.add_to_topology("[[link]]", "bytes_per_second_max = 1000000")
            shell = stack.enter_context(shell_of(cluster))
            for key in keys:
                shell(f"set {key} old")
            cluster.atoll("digest", "--wait", "60")
            cluster.kill("eu")
            shell.wait_for_move("from region eu to us")
            us = stack.enter_context(contextlib.closing(Client(cluster.port("us-1"))))
            for number in range(60):
                insist(us, "SET", f"page:{number}", os.urandom(100_000))
            for key in keys:
                shell(f"set {key} new")

            def reads_at_home() -> bool:
                is_home = "from region us to eu" in shell.last_move()
                self.assertEqual([shell("get " + key)["value"] for key in keys], ["new"] * len(keys))
                return is_home

            start = stack.enter_context(concurrent.futures.ThreadPoolExecutor()).submit(cluster.start, "eu")
            wait_until("the client has returned", reads_at_home)
            start.result()


if __name__ == "__main__":
    main()

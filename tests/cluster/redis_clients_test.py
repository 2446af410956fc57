#!/usr/bin/env python3
"""The clients that people have, unchanged, against every region: redis-cli, redis-benchmark, hiredis and others."""

import os
import re
import shutil
import subprocess
import unittest

import library_errors
from cluster import LONG_RUN, SharedClusterTest, main, wait_until

try:
    import redis
except ImportError:
    redis = None

HIREDIS_CLIENT = os.environ.get("HIREDIS_CLIENT", "build/tests/cluster/hiredis_client")


class RedisClientsTest(SharedClusterTest):
    regions = "eu,us"

    @classmethod
    def prepare(cls):
        cls.ports = {region: cls.cluster.base_port + 100 * i + 1 for i, region in enumerate(("eu", "us"))}

    def run_program(self, *args):
        if shutil.which(args[0]) is None:
            self.skipTest(args[0] + " is not installed")
        result = subprocess.run(args, capture_output=True, text=True, timeout=120)
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        return result.stdout

    def benchmark(self, *args):
        """It ends at the first error, and a node that was too busy to be heard for 1.5 s is one: then once more."""
        if shutil.which("redis-benchmark") is None:
            self.skipTest("redis-benchmark is not installed")
        for _ in range(5):
            result = subprocess.run(["redis-benchmark", *args], capture_output=True, text=True, timeout=120)
            if not re.search("Error from server: (UNKNOWN|UNAVAILABLE|TIMEOUT) ", result.stdout + result.stderr):
                break
        self.assertEqual(result.returncode, 0, result.stdout + result.stderr)
        return result.stdout

    def test_redis_cli(self):
        for port in self.ports.values():
            cli = ["redis-cli", "-p", str(port)]
            self.assertEqual(self.run_program(*cli, "SET", "cli", "value"), "OK\n")
            self.assertEqual(self.run_program(*cli, "-3", "GET", "cli"), "value\n")
            self.assertEqual(self.run_program(*cli, "HSET", "cli:%d" % port, "f", "1"), "1\n")
            self.assertIn("# Atoll", self.run_program(*cli, "INFO"))
            self.assertIn("atoll.siblings", self.run_program(*cli, "COMMAND", "LIST"))

    def test_redis_benchmark(self):
        self.overloads_cluster = True
        requests = "5000" if LONG_RUN else "1600"
        for port in self.ports.values():
            for test in ("set", "get", "incr", "sadd", "spop", "mset", "hset"):
                out = self.benchmark("-p", str(port), "-t", test, "-P", "16", "-n", requests, "-q", "-d", "100")
                self.assertNotIn("Error", out)
                self.assertIn(test.upper(), out)

    def test_libraries_raise_what_is_refused(self):
        """phpredis answers `false` for errors that begin with ERR: a refused command would fail silently."""
        for name, library in library_errors.LIBRARIES.items():
            with self.subTest(name):
                if library.files:
                    library_errors.check(self, name, self.ports["eu"])

    @unittest.skipIf(redis is None, "python3-redis is not installed")
    def test_redis_py(self):
        eu, us = (redis.Redis(port=port, decode_responses=True) for port in self.ports.values())
        self.assertTrue(eu.set("user:1", "Ada"))
        self.assertIsNone(eu.set("user:1", "Bob", nx=True))
        self.assertEqual(eu.get("user:1"), "Ada")
        with eu.pipeline(transaction=False) as pipeline:
            for i in range(100):
                pipeline.incr("visits").sadd("seen", i).hset("profile", mapping={"age": i})
            answers = pipeline.execute()
        self.assertEqual(answers[-3:], [100, 1, 0])
        self.assertEqual(eu.smembers("seen"), {str(i) for i in range(100)})
        self.assertEqual(eu.hgetall("profile"), {"age": "99"})
        self.assertEqual(set(eu.sscan_iter("seen")), {str(i) for i in range(100)})
        self.assertIn("user:1", set(eu.scan_iter("user:*")))
        answers = eu.pipeline().set("n", 5).incr("n").sadd("n", "x").mget("n", "user:1").execute(raise_on_error=False)
        self.assertEqual(answers[:2] + answers[3:], [True, 6, ["6", "Ada"]])
        self.assertIn("WRONGTYPE", str(answers[2]))
        with self.assertRaises(redis.exceptions.ResponseError) as aborted:
            eu.pipeline().incr("visits").execute_command("SWAPDB", 0, 1).execute()
        self.assertIn("NOTOFFERED", str(aborted.exception))
        self.assertEqual(eu.get("visits"), "100")  # nothing was done, and the connection goes on
        with self.assertRaises(redis.ResponseError) as raised:
            eu.sadd("user:1", "x")
        self.assertIn("WRONGTYPE", str(raised.exception))
        self.assertEqual(eu.info("atoll")["region"], "eu")
        wait_until("the other region has it all", lambda: us.get("visits") == "100" and us.scard("seen") == 100)
        us.incrby("visits", 5)
        us.srem("seen", 5)
        wait_until("the first region has the answer",
                   lambda: eu.get("visits") == "105" and not eu.sismember("seen", 5))

    def test_hiredis(self):
        for port in self.ports.values():
            self.assertIn("hiredis: ok", self.run_program(HIREDIS_CLIENT, str(port)))


if __name__ == "__main__":
    main()

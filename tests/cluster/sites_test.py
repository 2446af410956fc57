#!/usr/bin/env python3
"""Stretched development clusters. Commands tests `atoll dev` and `atoll status`. Applications runs patterns that go
wrong between ordinary regions, and Cuts cuts each site off while all sites work."""

import collections
import concurrent.futures
import itertools
import json
import os
import threading
import time

from cluster import Cluster, ClusterTest, SharedClusterTest, insist, main, timed_out, wait_until
from redis_server import await_blocked
from resp_client import Client, Error

SITES = "eu,us,ap"
ADD_JOB = """local number = redis.call('INCR', KEYS[1])
redis.call('HSET', KEYS[2], number, ARGV[1])
return redis.call('RPUSH', KEYS[3], number)"""
Call = collections.namedtuple("Call", "site words began ended reply")


def survey(cluster):
    return json.loads(cluster.atoll("status", "--json", check=False))["stretched"]


def wait_for_states(cluster, **states):
    """Waits until the named sites have these states, and all other sites are up."""
    wait_until("the sites are {}".format(states or "up"), lambda: all(
        site["state"] == states.get(site["name"], "up") for site in survey(cluster)["sites"]))


def wait_for_home(cluster):
    wait_until("the home coordinates all partitions", lambda: survey(cluster)["sites"][0]["coordinates"] == 16)


class Commands(ClusterTest):
    def assert_refused(self, result, message):
        self.assertEqual(result.returncode, 1, result.args)
        self.assertIn(message, result.stderr)

    def test_a_threshold_in_the_settings_keeps_its_meaning(self):
        with Cluster(sites=SITES) as cluster:
            cluster.add_settings("[slowlog]\nthreshold_us = 10000\n")
            with Client(cluster.port("eu-1")) as client:
                self.assertEqual(client.call("CONFIG", "GET", "slowlog-log-slower-than")[1], b"10000")

    def test_sites_are_cut_killed_and_addressed_by_name(self):
        with Cluster(sites=SITES) as cluster:
            self.assertEqual(survey(cluster)["home"], "eu")
            wait_until("the status is good", lambda: survey(cluster)["survives_site_loss"])
            status = cluster.atoll("status", check=False)
            for text in ("whole databases 0-15", "the cluster survives the loss of any one site"):
                self.assertIn(text, status)
            cluster.cut("eu")
            with Client(cluster.port("ap-1")) as client:
                self.assertEqual(insist(client, "SET", "k", "v"), "OK")
            self.assertEqual(cluster.atoll("get", "k", "--region", "us", "--deadline", "30000"), "v")
            self.assertEqual(cluster.atoll("get", "k", "--region", "eu", "--any-region", "--deadline", "30000"), "v")
            isolated = cluster.run("get", "k", "-t", cluster.topology, "--region", "eu", "--deadline", "1500",
                                   check=False)
            self.assert_refused(isolated, "eu-1")
            cluster.kill("eu")
            cluster.start("eu")  # The cut outlasts the restart.
            wait_for_states(cluster, eu="cut_off")
            result = cluster.run("status", "-t", cluster.topology, check=False)
            self.assertEqual(result.returncode, 1)
            for text in ("site eu is cut off", "would stop if it lost site us or ap"):
                self.assertIn(text, result.stdout)
            cluster.heal("eu")
            wait_for_states(cluster)
            cluster.kill("ap")
            wait_for_states(cluster, ap="unheard")
            self.assertEqual(cluster.atoll("get", "k", "--region", "eu", "--deadline", "30000"), "v")

    def test_the_second_of_two_sites_forwards_and_mistakes_are_refused(self):
        with Cluster(sites="eu,us") as cluster:
            self.assertEqual([site["role"] for site in survey(cluster)["sites"]], ["home", "forwarding"])
            self.assertIn("was running", cluster.dev("up").stdout)
            self.assertEqual(cluster.atoll("incr", "n", "--region", "us"), "1")
            self.assertIn("Region sites", cluster.atoll("hot", "--region", "us"))
            for args, message in (("kill mars", "sites are eu, us"), ("cut mars", "found no site 'mars'"),
                                  ("cut eu eu", "twice"), ("cut --link eu us", "only for regions"),
                                  ("add ap", "keeps its sites"), ("remove us", "keeps its sites"),
                                  ("up --regions eu,us", "beside it"), ("up --stretched us,eu", "holds a cluster")):
                self.assert_refused(cluster.dev(*args.split(), check=False), message)
            other = os.path.join(cluster.root, "other")
            for args, message in (("--stretched eu", "expected 2 to 10"), ("--stretched eu,sites", "another name"),
                                  ("--stretched a,b,c --nodes 2,1", "each of the 3 sites"),
                                  ("--stretched a,b --nodes 2,0", "found 0 nodes"), ("--nodes 2,1", "--stretched"),
                                  ("--stretched a,b --placement hash", "expected slots")):
                self.assert_refused(cluster.run("dev", "up", "--dir", other, "--base-port", str(cluster.base_port),
                                                *args.split(), check=False), message)
            self.assertFalse(os.path.exists(other))


class Applications(SharedClusterTest):
    sites, nodes = SITES, 1

    @classmethod
    def prepare(cls):
        wait_for_home(cls.cluster)  # A change of the coordinator fails watches, and forgets blocked clients.

    def setUp(self):
        super().setUp()
        self.clients = [self.connect(site) for site in self.cluster.regions]

    def connect(self, site):
        client = Client(self.cluster.port(site + "-1"))
        self.addCleanup(client.close)
        return client

    def at_once(self, *commands):
        """Sends one command at each site before it reads any reply."""
        for client, words in zip(self.clients, commands):
            client.send(*words)
        return [client.read() for client, _ in zip(self.clients, commands)]

    def test_a_lock_has_one_holder(self):
        for n in range(10):
            self.assertCountEqual(self.at_once(*[("SET", f"lock:{n}", "mine", "NX")] * 3), ["OK", None, None])

    def test_numbered_jobs_are_kept_and_each_runs_once(self):
        for n in range(0, 30, 3):
            self.at_once(*[("EVAL", ADD_JOB, 3, "last", "jobs", "queue", n + i) for i in range(3)])
        numbers = [number for _ in range(10) for _, number in self.at_once(*[("BRPOP", "queue", 60)] * 3)]
        self.assertCountEqual(map(int, self.clients[0].call("HMGET", "jobs", *numbers)), range(30))

    def test_a_pipeline_leaves_its_item_to_a_blocked_client(self):
        worker, client = self.clients[1:]
        for blocks, push, removal, left in (
                ("BLPOP {} 0", "RPUSH {} job", "LPOP {}", None), ("BLPOP {} 0", "RPUSH {} job", "DEL {}", 0),
                ("BZPOPMIN {} 0", "ZADD {} 1 job", "ZPOPMIN {}", []),
                ("BLPOP {} 0", "RPUSH {} job", "LRANGE {} 0 9", []),
                ("BLPOP {} 0", "RPUSH {} job", "LMPOP 1 {} LEFT", None),
                ("BLPOP {} 0", "RPUSH {} job", "LLEN {}", 0), ("BLPOP {} 0", "RPUSH {} job", "LREM {} 0 job", 0),
                ("BLPOP {} 0", "RPUSH {} job", "EVAL return(redis.call([[LPOP]],KEYS[1])) 1 {}", None),
                ("BLPOP {} 0", "EVAL redis.call([[RPUSH]],KEYS[1],[[job]]) 1 {}", "LPOP {}", None),
                ("BLPOP {} 0", "EVAL redis.call([[RPUSH]],KEYS[1],[[job]]) 1 {}",
                 "EVAL return(redis.call([[LLEN]],KEYS[1])) 1 {}", 0),
                ("BLPOP {} 0", "MULTI;RPUSH {} job;EXEC", "LPOP {}", None),
                ("BLPOP {} 0", "RPUSH source job;LMOVE source {} LEFT LEFT", "LPOP {}", None),
                ("BLPOP {} 0", "RPUSH source job;RENAME source {}", "LLEN {}", 0),
                ("BLPOP {} 0", "RPUSH {} job", "EXPIRE {} 0", 0),
                ("XREAD BLOCK 0 STREAMS {} $", "XADD {} * name job", "DEL {}", 1)):
            with self.subTest(push=push, removal=removal):
                client.call("DEL", "awaited")
                worker.send(*blocks.format("awaited").split())
                await_blocked(worker_site := self.connect("us"), 1)
                worker_site.call("SET", "other", 1)  # The worker's wait reaches the coordinator first.
                lines = ("SET other 2", *push.split(";"), removal, "SET other 3")
                client.socket.sendall("".join(line.format("awaited") + "\r\n" for line in lines).encode())
                reply = [client.read() for _ in lines][-2]
                if reply != left:
                    client.call("RPUSH", "awaited", "release")  # Otherwise the worker would block the next case.
                self.assertEqual((reply, "job" in str(worker.read())), (left, True))

    def test_pipelined_commands_on_several_keys_keep_their_order(self):
        steps = (("RPUSH from 2 1", 2), ("RENAME from to", "OK"), ("COPY to copy", 1), ("SORT copy STORE sorted", 2),
                 ("MSETNX one 1 two 2", 1), ("MSETNX two 0 three 3", 0), ("RENAMENX to copy", 0),
                 ("SET weight:1 9", "OK"), ("SORT sorted BY weight:*", [b"2", b"1"]),
                 ("XGROUP CREATE events group 0 MKSTREAM", "OK"), ("XGROUP CREATECONSUMER events group one", 1),
                 ("ZADD window 1 a 2 b", 2), ("ZREMRANGEBYSCORE window 0 1", 1), ("XADD events 1 a b", b"1-0"),
                 ("XTRIM events MAXLEN 0", 1), ("XGROUP DESTROY events group", 1), ("ZCARD window", 1),
                 ("SADD some a b", 2), ("SUNIONSTORE all some none", 2), ("ZINTERSTORE window 2 window all", 1),
                 ("ZSCORE window b", b"3"), ("BITOP OR bits one two", 1), ("GET bits", b"3"), ("PFADD seen a", 1),
                 ("PFMERGE sum seen", "OK"), ("PFCOUNT sum", 1),
                 ("EXISTS from to three", 1))
        self.clients[1].socket.sendall("".join(line + "\r\n" for line, _ in steps).encode())
        self.assertEqual([(line, self.clients[1].read()) for line, _ in steps], list(steps))

    def test_large_stores_of_a_pipeline_commit_one_by_one(self):
        client = self.clients[1]
        for first in range(0, 60_000, 10_000):
            client.call("SADD", "large", *range(first, first + 10_000))
        read_time = ("SET clock 1 EX 600", "PEXPIRETIME clock")  # A key's time stands still within one commit.
        lines = (*read_time, "COPY large large:1", "COPY large large:2", *read_time,
                 "SUNIONSTORE large:3 large:1 large:2", "SCARD large:3")
        client.raw("".join(line + "\r\n" for line in lines).encode())
        _, before, first, second, _, after, stored, count = [client.read() for _ in lines]
        self.assertEqual((first, second, stored, count), (1, 1, 60_000, 60_000))
        self.assertLess(before, after)

    def test_the_slow_log_allows_for_the_distance(self):
        client, name = self.clients[0], "slowlog-log-slower-than"
        self.assertEqual(client.call("CONFIG", "GET", name), [name.encode(), b"610000"])
        self.addCleanup(client.call, "CONFIG", "SET", name, 610_000)
        client.call("CONFIG", "SET", name, 5_000)  # This is half of a round trip.
        client.call("INCR", "timed")
        self.assertEqual(client.call("SLOWLOG", "GET", 1)[0][3][:2], [b"incr", b"timed"])

    def test_a_logout_holds_at_once_at_every_site(self):
        for here, there in itertools.permutations(self.clients, 2):
            there.call("SET", "session", "user")
            self.assertEqual(here.call("DEL", "session"), 1)
            self.assertIsNone(there.call("GET", "session"))

    def test_a_job_does_not_finish_while_a_dependent_job_registers(self):
        for worker, producer in itertools.permutations(self.clients, 2):
            worker.call("DEL", "finished", "dependents")
            for client, watched, changed in (worker, "dependents", "finished"), (producer, "finished", "dependents"):
                for words in ("WATCH", watched), ("MULTI",), ("SADD", changed, "job"):
                    client.call(*words)
            worker.send("EXEC")
            self.assertCountEqual([producer.call("EXEC"), worker.read()], [[1], None])

    def test_a_waiter_that_finds_no_result_gets_the_message(self):
        for n, (worker, site) in enumerate(itertools.product(self.clients, self.cluster.regions)):
            key, waiter = b"result:%d" % n, self.connect(site)
            waiter.call("SUBSCRIBE", key)
            self.assertIsNone(self.connect(site).call("GET", key))
            for words in ("MULTI",), ("SET", key, "done"), ("PUBLISH", key, "done"), ("EXEC",):
                worker.call(*words)
            self.assertEqual(waiter.read(), [b"message", key, b"done"])

    def test_a_batch_worker_trims_only_the_jobs_that_it_has_read(self):
        done = []
        for n in range(0, 20, 2):
            batch = self.at_once(("RPUSH", "batch", n), ("RPUSH", "batch", n + 1), ("LRANGE", "batch", 0, -1))[2]
            self.clients[2].call("LTRIM", "batch", len(batch), -1)
            done += batch
        self.assertCountEqual(map(int, done + self.clients[2].call("LRANGE", "batch", 0, -1)), range(20))

    def test_a_stream_reader_skips_no_entry(self):
        last = b"0"
        for reader in self.clients * 3:
            added = self.at_once(*[("XADD", "log", "*", "a", "b")] * 3)
            read = [entry[0] for entry in reader.call("XREAD", "STREAMS", "log", last)[0][1]]
            self.assertCountEqual(read, added)
            last = read[-1]


class Workload:
    """Clients at all sites take ids and locks, add and move jobs, and append to a stream."""

    def __init__(self, cluster):
        self.cluster, self.calls, self.stop = cluster, [], threading.Event()
        self.pool = concurrent.futures.ThreadPoolExecutor(2 * len(cluster.names()))

    def __enter__(self):
        self.workers = [self.pool.submit(self.work, node, n) for n, node in enumerate(self.cluster.names() * 2)]
        return self

    def __exit__(self, *_):
        self.stop.set()
        for worker in self.workers:
            worker.result()

    def work(self, node, worker):
        with Client(self.cluster.port(node)) as client:
            for n in itertools.count():
                name = b"%d.%d" % (worker, n)
                for words in (("INCR", "id"), ("SET", f"lock:{len(self.calls) // 50}", name, "NX"),
                              ("EVAL", ADD_JOB, 3, "last", "jobs", "queue", name),
                              ("LMOVE", "queue", "taken", "LEFT", "RIGHT"), ("XADD", "log", "*", "name", name)):
                    began = time.monotonic()
                    reply = client.call(*words)
                    self.calls.append(Call(node.split("-")[0], words, began, time.monotonic(), reply))
                    if self.stop.wait(0.02):
                        return

    def replies(self, site, since):
        return [call.reply for call in self.calls if call.site == site and call.began > since]

    def wait_for_progress(self, sites):
        since = time.monotonic()
        wait_until("the clients of {} succeed".format(sites), lambda: all(
            sum(not isinstance(reply, Error) for reply in self.replies(site, since)) >= 20 for site in sites))

    def successes(self, command):
        return [call for call in self.calls
                if call.words[0] == command and call.reply is not None and not isinstance(call.reply, Error)]


class Cuts(ClusterTest):
    def cut_each(self, cluster, sites):
        with Workload(cluster) as load:
            for site in sites:
                wait_for_home(cluster)
                load.wait_for_progress(cluster.regions)
                cluster.cut(site)
                since = time.monotonic()
                load.wait_for_progress(set(cluster.regions) - {site})
                wait_until("the isolated clients get replies", lambda: load.replies(site, since))
                self.assertEqual([reply for reply in load.replies(site, since) if not timed_out(reply)], [])
                wait_for_states(cluster, **{site: "cut_off"})
                cluster.heal()
            load.wait_for_progress(cluster.regions)
        cluster.atoll("digest", "--wait", "60")
        with Client(cluster.port("us-1")) as client:
            self.judge(load, client)

    def judge(self, load, client):
        for command in "INCR", "LMOVE", "XADD":
            replies = [call.reply for call in load.successes(command)]
            self.assertEqual(len(replies), len(set(replies)), command)
        for lower, higher in itertools.combinations(sorted(load.successes("INCR"), key=lambda call: call.reply), 2):
            self.assertLess(lower.began, higher.ended, "ids rise in real time")
        locks = [call.words for call in load.successes("SET")]
        self.assertEqual(insist(client, "MGET", *(words[1] for words in locks)), [words[2] for words in locks])
        jobs = insist(client, "HVALS", "jobs")
        taken, queued = (insist(client, "LRANGE", key, 0, -1) for key in ("taken", "queue"))
        self.assertEqual([int(number) for number in taken + queued], list(range(1, len(set(jobs)) + 1)))
        self.assertLessEqual({call.words[-1] for call in load.successes("EVAL")}, set(jobs))
        self.assertLessEqual({call.reply for call in load.successes("LMOVE")}, set(taken))
        entries = {entry[0] for entry in insist(client, "XRANGE", "log", "-", "+")}
        self.assertLessEqual({call.reply for call in load.successes("XADD")}, entries)

    def test_three_nodes(self):
        with Cluster(sites=SITES, wan_delay="40ms") as cluster:
            self.cut_each(cluster, cluster.regions)

    def test_five_nodes(self):
        with Cluster(sites=SITES, nodes=[2, 2, 1], wan_delay="40ms") as cluster:
            self.cut_each(cluster, cluster.regions)

    def test_a_fixed_home(self):
        with Cluster(sites="eu,us", nodes=[3, 1], wan_delay="40ms") as cluster:
            self.cut_each(cluster, ["us"])


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""The nodes act as Sentinels. --long adds real libraries, with a user and TLS, while each node is killed in turn."""

import os
import pathlib
import shutil
import sys
import time

import applications
from cluster import Cluster, ClusterTest, long_only, main, wait_until
from resp_client import Client

SERVED_AGAIN_SECONDS = 3


class SentinelTest(ClusterTest):
    login: tuple[str, ...] = ()

    def connect(self, node):
        client = Client(self.cluster.port(node))
        if self.login:
            client.call("AUTH", *self.login)
        return client

    def primary(self, name):
        """Waits until all nodes offer themselves and name the same primary, and returns that node."""
        ports = set()

        def agree():
            ports.clear()
            for node in self.cluster.names():
                with self.connect(node) as client:
                    address = client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name)
                    if not address or [one[-1] for one in client.call("SENTINEL", "SENTINELS", name)] != others:
                        return False
                    ports.add(int(address[1]))
            return len(ports) == 1

        others = [b"sentinel"] * (len(self.cluster.names()) - 1)
        wait_until("the Sentinels agree", agree)
        return next(node for node in self.cluster.names() if self.cluster.port(node) in ports)


class Protocol(SentinelTest):
    def check_failover(self, name, host):
        listeners = {node: self.enterContext(self.connect(node)) for node in self.cluster.names()}
        for listener in listeners.values():
            listener.call("SUBSCRIBE", "+switch-master")
        old = self.primary(name)
        self.cluster.kill(old)
        del listeners[old]
        for listener in listeners.values():
            while not listener.read()[2].startswith(f"{name} {host} {self.cluster.port(old)} {host} ".encode()):
                pass

    def test_a_primary_dies(self):
        self.cluster = self.enterContext(Cluster(regions="eu", partitions=4))
        with self.connect("eu-1") as client:
            client.call("HELLO", 3)
            names = {one[b"name"] for one in client.call("SENTINEL", "MASTERS")}
            self.assertEqual(names, {b"mymaster", *(b"db%d" % number for number in range(16))})
            self.assertEqual(client.call("SENTINEL", "REPLICAS", "db1"), [])
            self.assertIn("without blanks", str(client.call("SENTINEL", "MASTER", "a b")))
        self.check_failover("jobs-db1", "127.0.0.1")

    @long_only
    def test_a_cut_off_node_dismisses_the_clients_of_another_sentinel(self):
        self.cluster = self.enterContext(Cluster(regions="eu", partitions=4))
        other_machine = self.enterContext(Client(self.cluster.port("eu-1"), source="127.0.0.7"))
        with self.connect("eu-1") as client, self.connect("eu-2") as sentinel:
            sentinel.call("SENTINEL", "MASTERS")
            time.sleep(3)  # No reply shows whether eu-1 has heard of that question.
            self.assertEqual(client.call("PING"), "PONG")
            self.cluster.kill("eu-2")
            self.cluster.kill("eu-3")
            self.assertTrue(client.at_end())
            self.assertEqual(other_machine.call("PING"), "PONG")

    @long_only
    def test_nodes_have_names_and_addresses_but_no_cluster_port(self):
        self.cluster = self.enterContext(Cluster(regions="eu"))
        settings = pathlib.Path(self.cluster.dir, "atolld.toml")
        settings.write_text('[sentinel]\nannounce = "127.0.0.9"\nnames = { jobs = 2 }\n')
        self.cluster.kill("eu")
        self.cluster.start("eu")
        self.assertEqual(self.cluster.status("eu-1")["cluster_port"], "")
        wait_until("the name stands for its database", lambda: self.primary("jobs") == self.primary("db2"))
        with self.connect("eu-1") as client:
            replies = [client.call("SENTINEL", "MASTER", number) for number in range(1024)]
            self.assertIn("too many names", str(replies[-1]))
        self.check_failover("jobs", "127.0.0.9")


@long_only
class Libraries(SentinelTest):
    def install(self):
        folder = self.enterContext(applications.node_folder())
        python = [sys.executable, applications.FOLDER + "/sentinel_redis_py.py"]
        commands = {"ioredis": ["node", folder + "/sentinel_ioredis.mjs"], "redis-py-debian": python}
        if shutil.which("micromamba"):
            commands["redis-py"] = [*applications.install_recent_redis_py(folder), *python]
        if shutil.which("sidekiq"):
            commands["sidekiq"] = ["ruby", applications.FOLDER + "/sentinel_sidekiq.rb"]
        return commands

    def served_after(self, counter, since):
        def ends():
            return [one.ended for one in counter.requests() if one.began > since and not one.error]

        wait_until(f"{counter.process.args} is served", lambda: len(ends()) >= 10)
        return min(ends())

    def test_each_node_is_killed_in_turn(self):
        commands = self.install()
        self.cluster = self.enterContext(Cluster(regions="eu", secure=True))
        self.login = user, password = "dev", pathlib.Path(self.cluster.dir, "password").read_text().strip()
        environment = dict(os.environ, APP_USER=user, APP_PASSWORD=password, APP_CA=self.cluster.dir + "/tls.pem")
        ports = [self.cluster.port(node) for node in self.cluster.names()]
        self.primary("db1")
        counters = {name: self.enterContext(applications.Counter([*command, "incr", name, 20, *ports], environment))
                    for name, command in commands.items()}
        outages = []
        for node in self.cluster.names() * 2:
            self.primary("db1")
            since = time.time()
            for counter in counters.values():
                self.served_after(counter, since)
            killed = time.time()
            self.cluster.kill(node)
            dead = time.time()
            seconds = {name: round(self.served_after(one, dead) - killed, 2) for name, one in counters.items()}
            print(f"seconds until served after killing {node}: {seconds}", flush=True)
            outages += seconds.values()
            self.cluster.start(node)
        for name, counter in counters.items():
            done = sum(not one.error for one in counter.finish())
            with self.connect("eu-1") as client:
                client.call("SELECT", 1)
                counts = client.call("MGET", *(f"{name}:{key}" for key in range(applications.KEYS)))
            self.assertGreaterEqual(sum(int(count or 0) for count in counts), done, name)
        self.assertLess(max(outages), SERVED_AGAIN_SECONDS)


if __name__ == "__main__":
    main()

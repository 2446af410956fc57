#!/usr/bin/env python3
"""The nodes act as Sentinels. --long adds real libraries, with a user and TLS, while each node is killed in turn."""

import contextlib
import glob
import hashlib
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

import applications
from cluster import WAIT_SECONDS_MAX, Cluster, ClusterTest, long_only, main, wait_until
from library_errors import DEBIAN_GO
from redis_server import RedisServer, Reference
from resp_client import Client

SERVED_AGAIN_SECONDS = 3
# The first elections can move a primary, and so can the handovers 3 s after the start of a node.
SETTLED_SECONDS = 5


def fields(instance):
    return {name.decode(): value.decode() for name, value in zip(instance[::2], instance[1::2])}


def info(client, *sections):
    return dict(re.findall(r"^(\w+):(.*)\r$", client.call("INFO", *sections).decode(), re.M))


class SentinelTest(ClusterTest):
    login: tuple[str, ...] = ()

    def connect(self, node, port=None):
        client = Client(port or self.cluster.port(node))
        if self.login:
            client.call("AUTH", *self.login)
        return client

    def sentinel(self, node):
        return self.enterContext(self.connect(node, self.cluster.sentinel_port(node)))

    def primary(self, name, dead=()):
        """Returns the primary once all live nodes have settled, offer themselves, and name that node."""
        ports = set()

        def agree():
            ports.clear()
            for node in live:
                with self.connect(node) as client:
                    # INFO hides the uptime from users with few rights.
                    if not self.login and int(info(client, "server")["uptime_in_seconds"]) < SETTLED_SECONDS:
                        return False
                    others = [fields(one)["flags"] for one in client.call("SENTINEL", "SENTINELS", name)]
                    if others.count("sentinel") != len(live) - 1 or \
                            not str(client.call("SENTINEL", "CKQUORUM", name)).startswith("OK"):
                        return False
                    ports.add(int(client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name)[1]))
            return len(ports) == 1

        live = [node for node in self.cluster.names() if node not in dead]
        wait_until("the Sentinels agree", agree)
        return next(node for node in live if self.cluster.port(node) in ports)

    def await_switch(self, listener, name, old, host="127.0.0.1"):
        """Returns the port of the new primary."""
        beginning = f"{name} {host} {self.cluster.port(old)} {host} ".encode()
        while not (message := listener.read()[-1]).startswith(beginning):
            pass
        return int(message.split()[-1])

    def require_passwords_except_at_sentinels(self):
        """The user `default` has the password "secret", and `ops` is an operator with the same password."""
        users = pathlib.Path(self.cluster.dir, "users.toml")
        secrets = 'secrets = ["password:%s"]' % hashlib.sha256(b"secret").hexdigest()
        users.write_text(f'''plain = "any"
[[user]]\nname = "default"\nwrite = ["*"]\n{secrets}
[[user]]\nname = "ops"\nmay = ["operate"]\n{secrets}
[[user]]\nname = "narrow"\nread = ["k"]\ncommands = "-@all +get"\n{secrets}
''')
        settings = pathlib.Path(self.cluster.dir, "atolld.toml")
        settings.write_text(settings.read_text().replace("[sentinel_port]", "[sentinel_port]\nanonymous = true"))
        self.cluster.environment["ATOLL_KEY"] = self.cluster.node_dir("eu-1") + "/node.key"
        self.cluster.add_settings(f'[access]\nfile = "{users}"\n')
        self.login = ("default", "secret")


class Protocol(SentinelTest):
    def check_failover(self, name, host):
        listeners = {node: self.enterContext(self.connect(node)) for node in self.cluster.names()}
        for listener in listeners.values():
            listener.call("SUBSCRIBE", "+switch-master")
        old = self.primary(name)
        self.cluster.kill(old)
        del listeners[old]
        for listener in listeners.values():
            self.await_switch(listener, name, old, host)

    def test_a_primary_dies(self):
        self.cluster = self.enterContext(Cluster(regions="eu", partitions=4))
        self.primary("db1")
        with self.connect("eu-1") as client:
            client.call("HELLO", 3)
            names = {one[b"name"] for one in client.call("SENTINEL", "MASTERS")}
            self.assertEqual(names, {b"mymaster", *(b"db%d" % number for number in range(16))})
            self.assertIn("without blanks", str(client.call("SENTINEL", "MASTER", "a b")))
        self.check_failover("jobs-db1", "127.0.0.1")

    def test_all_nodes_announce_a_name_that_one_node_was_asked_for(self):
        self.cluster = self.enterContext(Cluster(regions="eu", partitions=4))
        old = self.primary("db1")
        asked = self.sentinel(old)
        asked.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop-db1")
        others = [node for node in self.cluster.names() if node != old]
        listeners = [self.sentinel(node) for node in others] + [self.enterContext(self.connect(others[0]))]
        for listener in listeners:
            listener.call("PSUBSCRIBE", "*")
        with self.connect(old) as client:
            self.assertEqual(client.call("PING"), "PONG")
            self.assertEqual(asked.call("SENTINEL", "FAILOVER", "db1"), "OK")
            new, = {self.await_switch(listener, "shop-db1", old) for listener in listeners}
            self.assertTrue(client.at_end())
        chosen = self.primary("db1")
        self.assertEqual(self.cluster.port(chosen), new)
        self.cluster.kill(chosen)
        self.await_switch(listeners[1 - others.index(chosen)], "shop-db1", chosen)

    def test_the_ports_play_their_roles(self):
        self.cluster = self.enterContext(Cluster(regions="eu", partitions=4))
        primary = self.primary("mymaster")
        sentinel, client = self.sentinel("eu-1"), self.enterContext(self.connect(primary))
        for asked in (sentinel, self.enterContext(self.connect("eu-1"))):
            self.assertEqual([int(fields(one)["port"]) for one in asked.call("SENTINEL", "SENTINELS", "mymaster")],
                             [self.cluster.sentinel_port(node) for node in ("eu-2", "eu-3")])
        self.assertEqual([info(one, "server")["redis_mode"] for one in (sentinel, client)], ["sentinel", "standalone"])
        self.assertIn(f"status=ok,address=127.0.0.1:{self.cluster.port(primary)},slaves=2,sentinels=3",
                      info(sentinel)["master0"])
        self.assertEqual([sentinel.call("ROLE")[0], client.call("ROLE")[0]], [b"sentinel", b"master"])
        client.call("SET", "k", "v")
        for line in ("GET k", "MGET k k", "SET k w", "SELECT 1", "MULTI", "EVAL return 0", "CLIENT LIST"):
            self.assertIn("ERR unknown", str(sentinel.call(*line.split())))
        self.assertEqual(sentinel.call("CLIENT", "TRACKING", "ON", "OPTIN"), "OK")
        replicas = [int(fields(one)["port"]) for one in sentinel.call("SENTINEL", "REPLICAS", "mymaster")]
        self.assertEqual(sorted(replicas), [self.cluster.replica_port(n) for n in self.cluster.names() if n != primary])
        with Client(replicas[0]) as replica:
            self.assertEqual(replica.call("ROLE")[:4],
                             [b"slave", b"127.0.0.1", self.cluster.port(primary), b"connected"])
            self.assertLessEqual({"role": "slave", "master_link_status": "up"}.items(), info(replica).items())
            self.assertEqual([replica.call("HELLO", 3)[b"role"], replica.call("GET", "k")], [b"replica", b"v"])
        sentinel.call("SUBSCRIBE", "news")
        self.assertEqual(client.call("PUBLISH", "news", "of the application"), 0)
        self.assertEqual(sentinel.call("PING"), [b"pong", b""])

    def test_a_node_without_a_quorum_never_answers_null(self):
        self.cluster = self.enterContext(Cluster(regions="eu", partitions=4))
        last = self.primary("mymaster")
        for node in set(self.cluster.names()) - {last}:
            self.cluster.kill(node)
        wait_until("the node misses its peers",
                   lambda: "NOQUORUM" in str(self.sentinel(last).call("SENTINEL", "CKQUORUM", "mymaster")))
        for port in (self.cluster.port(last), self.cluster.sentinel_port(last)):
            def names_another_node():
                with contextlib.suppress(EOFError, OSError), Client(port) as client:  # The node dismisses clients once.
                    return int(client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop")[1]) != self.cluster.port(last)
            wait_until("the node gives an address", names_another_node)
        self.cluster.kill(last)
        self.cluster.dev("start", last, check=False)
        for words in (["MASTERS"], ["MASTER", "shop"], ["GET-MASTER-ADDR-BY-NAME", "shop"], ["REPLICAS", "shop"]):
            self.assertRaises(EOFError, self.sentinel(last).call, "SENTINEL", *words)

    def test_asking_needs_no_password_but_a_failover_needs_an_operator(self):
        self.cluster = self.enterContext(Cluster(regions="eu", nodes=1, partitions=4))
        self.require_passwords_except_at_sentinels()
        self.primary("mymaster")
        for self.login in ((), ("secret",), ("wrong",), ("narrow", "secret"), ("ops", "wrong"), ("ops", "secret")):
            sentinel = self.enterContext(Client(self.cluster.sentinel_port("eu-1")))
            if self.login:
                self.assertEqual(sentinel.call("AUTH", *self.login), "OK")
            self.assertEqual(sentinel.call("HELLO", 3)[b"mode"], b"sentinel")
            self.assertEqual(info(sentinel)["redis_mode"], "sentinel")
            self.assertEqual(len(sentinel.call("SENTINEL", "REPLICAS", "shop")), 1)
            self.assertRegex(str(sentinel.call("SENTINEL", "FAILOVER", "shop")),
                             "^NOGOODSLAVE" if self.login == ("ops", "secret") else "^NOPERM")
            self.assertEqual(sentinel.call("PSUBSCRIBE", "*", *range(20))[2], 1)
        for port in (self.cluster.port("eu-1"), self.cluster.replica_port("eu-1")):
            self.assertIn("NOAUTH", str(self.enterContext(Client(port)).call("SENTINEL", "MASTERS")))

    @long_only
    def test_a_password_is_needed_by_default(self):
        self.cluster = self.enterContext(Cluster(regions="eu", nodes=1, secure=True))
        self.assertIn("NOAUTH", str(self.sentinel("eu-1").call("SENTINEL", "MASTERS")))
        self.assertIn("WRONGPASS", str(self.sentinel("eu-1").call("AUTH", "dev", "wrong")))

    @long_only
    def test_the_name_of_a_site_leads_to_its_node(self):
        self.cluster = self.enterContext(Cluster(sites="eu,us,ap"))
        self.assertEqual([self.primary("site-" + site) for site in ("eu", "us", "ap")], ["eu-1", "us-1", "ap-1"])
        listener = self.sentinel("eu-1")
        self.assertIn("site-us", [fields(one)["name"] for one in listener.call("SENTINEL", "MASTERS")])
        self.assertEqual([int(fields(one)["port"]) for one in listener.call("SENTINEL", "REPLICAS", "site-us")],
                         [self.cluster.replica_port("us-1")])
        listener.call("SUBSCRIBE", "+switch-master")
        self.cluster.kill("us-1")
        self.await_switch(listener, "site-us", "us-1")
        self.cluster.start("us-1")
        self.assertEqual(self.primary("site-us"), "us-1")

    @long_only
    def test_a_cut_off_site_sends_clients_to_another_site(self):
        self.cluster = self.enterContext(Cluster(sites="eu,us,ap", nodes=2, partitions=4))
        self.primary("site-ap")
        # The node closes only the connections of machines that have asked a Sentinel.
        listener = self.enterContext(Client(self.cluster.sentinel_port("ap-1"), source="127.0.0.9"))
        listener.call("SUBSCRIBE", "+switch-master")
        self.cluster.cut("ap")
        elsewhere = [self.cluster.port(node) for node in self.cluster.names() if not node.startswith("ap")]

        def names_another_site(node):
            with contextlib.suppress(EOFError, OSError), Client(self.cluster.sentinel_port(node)) as client:
                listed = [fields(one)["flags"] for one in client.call("SENTINEL", "MASTERS")]
                primary = fields(client.call("SENTINEL", "MASTER", "site-ap"))
                others = {fields(one)["flags"] for one in client.call("SENTINEL", "SENTINELS", "site-ap")}
                replicas = {fields(one)["flags"] for one in client.call("SENTINEL", "REPLICAS", "site-ap")}
                return "s_down" in listed[0] and others == {"sentinel"} and "slave" in replicas and \
                    primary["flags"] == "master" and int(primary["port"]) in elsewhere

        for node in ("ap-1", "ap-2"):
            wait_until(node + " names a node of another site", lambda: names_another_site(node))
        self.cluster.heal()
        announced = set()
        while not announced >= {b"site-eu", b"site-us", b"site-ap"}:
            announced.add(listener.read()[-1].split()[0])

    @long_only
    def test_replies_have_the_form_of_a_real_sentinel(self):
        primary = self.enterContext(Reference())
        self.enterContext(RedisServer("--replicaof", "127.0.0.1", primary.port, program=primary.command[0]))
        wait_until("the replica has connected",
                   lambda: info(self.enterContext(Client(primary.port)))["connected_slaves"] == "1")
        self.cluster = self.enterContext(Cluster(regions="eu", partitions=4))
        for name in "ab":
            settings = pathlib.Path(self.cluster.root, name + ".conf")
            settings.write_text(f"sentinel monitor mymaster 127.0.0.1 {primary.port} 2\n")
            server = self.enterContext(RedisServer("--sentinel", program=primary.command[0], configuration=settings))
        theirs, own = self.enterContext(Client(server.port)), self.sentinel(self.primary("mymaster"))
        wait_until("the Sentinels know all instances",
                   lambda: all(theirs.call("SENTINEL", kind, "mymaster") for kind in ("SENTINELS", "REPLICAS")))
        for words in (["MASTERS"], ["REPLICAS", "mymaster"], ["SENTINELS", "mymaster"]):
            self.assertEqual(*(list(fields(one.call("SENTINEL", *words)[0])) for one in (own, theirs)))
        self.assertEqual(*(one.call("HELLO")[::2] for one in (own, theirs)))
        self.assertEqual(*(re.findall(b"# .*", one.call("INFO")) for one in (own, theirs)))
        for line in ("GET k", "PUBLISH c m", "SUBSCRIBE +sdown"):
            self.assertEqual(*(one.call(*line.split()) for one in (own, theirs)))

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

    def install_readers(self):
        folder, here = self.enterContext(applications.node_folder()), applications.FOLDER
        python = [sys.executable, here + "/replicas_redis_py.py"]
        commands = {"redis-py-debian": python, "ioredis": ["node", folder + "/replicas.mjs", "ioredis"],
                    "node-redis": ["node", folder + "/replicas.mjs", "node-redis"]}
        if shutil.which("micromamba"):
            commands["redis-py"] = [*applications.install_recent_redis_py(folder), *python]
        for library, files in (("predis", "/usr/share/php/Predis"), ("phpredis", "/usr/lib/php/*/redis.so")):
            if glob.glob(files):
                commands[library] = ["php", here + "/replicas.php", library]
        if glob.glob("/usr/share/rubygems-integration/all/gems/redis-[0-9]*") + glob.glob("/usr/lib/ruby/*/redis.rb"):
            commands["redis-rb"] = ["ruby", here + "/replicas.rb"]
        if shutil.which("go") and os.path.isdir(DEBIAN_GO + "/src/gopkg.in/redis.v5"):
            subprocess.run(["go", "build", "-o", folder + "/go-redis", here + "/sentinel_go_redis.go"], check=True,
                           env={**os.environ, "GO111MODULE": "off", "GOPATH": DEBIAN_GO})
            commands["go-redis"] = [folder + "/go-redis"]
        print("libraries:", ", ".join(commands), flush=True)
        return commands

    def test_libraries_with_only_the_password_of_the_primary_read_from_replicas(self):
        commands, runs = self.install_readers(), itertools.count(1)
        self.cluster = self.enterContext(Cluster(regions="eu", partitions=4))
        self.require_passwords_except_at_sentinels()

        def run_all(nodes):
            for name, command in commands.items():
                found = subprocess.check_output([*command, *(str(self.cluster.sentinel_port(node)) for node in nodes)],
                                                env=dict(os.environ, APP_PASSWORD="secret"), timeout=WAIT_SECONDS_MAX)
                self.assertEqual(int(found), next(runs), name)

        old = self.primary("shop")
        nodes = sorted(self.cluster.names(), key=lambda node: node != old)
        run_all(nodes)
        self.cluster.kill(old)
        self.primary("shop", dead=[old])
        run_all(nodes)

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

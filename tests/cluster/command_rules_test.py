#!/usr/bin/env python3
"""ACL rules on commands mean what they mean in Valkey, and hold in scripts, in transactions and at every port."""

import base64
import contextlib
import hashlib
import http.client
import json
import os
import shutil
import subprocess
import unittest
import urllib.request

from cluster import Cluster, ClusterTest, SharedClusterTest, insist, long_only, main, wait_until
from redis_server import Reference, unused_port
from resp_client import Client, Error

HTTP_PORT_OFFSET = 1000  # from a node's Redis port
EXPORTER_RULES = ("+client +ping +info +config|get +cluster|info +slowlog +latency +memory +select +get +scan "
                  "+xinfo +type +pfcount +strlen +llen +scard +zcard +hlen +xlen +eval")


def as_root(cluster, *args):
    environment = dict(os.environ, ATOLL_KEY=cluster.node_dir("eu-1") + "/node.key")
    return cluster.run(*args, "-t", cluster.topology, env=environment).stdout


def rows_of(client):
    return {row[0].decode(): row for command in client.call("COMMAND") for row in (command, *command[9])}


class CommandRules(SharedClusterTest):
    nodes, partitions = 1, 4

    @classmethod
    def prepare(cls):
        cls.cluster.run("access", "init", "--cluster", "--open", "-t", cls.cluster.topology)
        as_root(cls.cluster, "access", "add", "default", "--may", "users")

    def setUp(self):
        super().setUp()
        self.admin = self.enterContext(Client(self.cluster.port(self.cluster.names()[-1])))

    def set_rules(self, rules):
        self.assertEqual(self.admin.call("ACL", "SETUSER", "app", *rules.split()), "OK")

    def user(self, rules, port=None):
        self.set_rules("reset on >secret ~* &* " + rules)
        client = self.enterContext(Client(port or self.cluster.port("eu-1")))
        self.assertEqual(client.call("AUTH", "app", "secret"), "OK")
        return client

    def assert_denied(self, reply, name):
        self.assertIn(f"no permissions to run the '{name}' command", str(reply))

    def http(self, method, path, body=None, headers=()):
        connection = http.client.HTTPConnection("127.0.0.1", self.cluster.port("eu-1") + HTTP_PORT_OFFSET)
        self.addCleanup(connection.close)
        login = {"Authorization": b"Basic " + base64.b64encode(b"app:secret")}
        connection.request(method, path, body, {**login, **dict(headers)})
        return connection.getresponse().status

    def test_categories_and_rules_agree_with_the_reference(self):
        reference = self.enterContext(Client(self.enterContext(Reference()).port))
        own, theirs = rows_of(self.admin), rows_of(reference)
        names = sorted(own.keys() & theirs.keys())
        self.assertEqual({name: wrong for name in names if (wrong := set(own[name][6]) ^ set(theirs[name][6]))}, {})
        self.assertEqual(*({name.decode() for name in client.call("ACL", "CAT", "dangerous")} & set(names)
                           for client in (self.admin, reference)))
        for rules in ("+@all -@dangerous +info", "+@list -@slow +del +config|get", "+@hash +client -@admin -client|id",
                      "+set -@string +get +get -get +@hash -hset +xgroup|create -xgroup +xinfo|stream"):
            self.user(rules)
            shown = self.admin.call("ACL", "GETUSER", "app")[5].decode()
            for text in (rules, shown):
                reference.call("ACL", "SETUSER", "app", "reset", "~*", "&*", *text.split())
                for name in names:
                    words = (name.split("|") + ["1"] * 9)[:abs(own[name][1])]
                    found, expected = (one.call("ACL", "DRYRUN", "app", *words) for one in (self.admin, reference))
                    if not isinstance(expected, Error):
                        self.assertEqual(found, expected, (text, name))

    def test_rules_for_version_0_5_allow_commands_without_keys(self):
        for rules in ("+@read", "+@read +@write", "+@read +@write +@pubsub", "+publish +spublish", "+acl"):
            app = self.user(rules)
            self.assertEqual([app.call(*line.split()) for line in ("PING", "SELECT 1", "MULTI", "EXEC")],
                             ["PONG", "OK", "OK", []])
            self.assertEqual(app.call("SET", "old", 1) == "OK", "+@write" in rules)
            self.assertEqual(self.admin.call("ACL", "GETUSER", "app")[5].decode(), "-@all " + rules)
            self.assertNotIn('"commands"', as_root(self.cluster, "access", "list", "--cluster", "--json"))

    def test_denials_hold_beside_whole_rights(self):
        app = self.user("-select +@read +set -@admin")
        self.set_rules("-keys")
        self.assertEqual([app.call("PING"), app.call("SET", "old", 1)], ["PONG", "OK"])
        for line in ("select 1", "del old", "keys *", "role", "publish c m"):
            self.assert_denied(app.call(*line.split()), line.split()[0])
        self.assert_denied(self.user("+get +publish +client|import-source").call("SELECT", 1), "select")
        as_root(self.cluster, "access", "add", "app", "--cluster", "--commands", "-@all +@read")
        self.set_rules("-keys")
        self.assertIn(b"no permissions", self.admin.call("ACL", "DRYRUN", "app", "PING"))

    def test_an_application_is_denied_dangerous_commands(self):
        for port in (self.cluster.port("eu-1"), self.cluster.cluster_port("eu-1")):
            app = self.user("+@all -@dangerous +info", port)
            for command, name in (("FLUSHALL", "flushall"), ("KEYS *", "keys"), ("CLIENT LIST", "client|list")):
                self.assert_denied(app.call(*command.split()), name)
            self.assertIn(b"role:master", app.call("INFO"))
        self.assertRegex(str(self.admin.call("ACL", "LIST")), r"user app on #\w+ ~\* &\* \+@all -@dangerous \+info")
        self.assertIn("+@all -@dangerous +info", as_root(self.cluster, "access", "list", "--cluster"))

    def test_rules_hold_in_pipelines_scripts_and_transactions(self):
        app = self.user("+@all -del -mget")
        self.admin.call("SET", "k", "v")
        app.raw(b"GET k\r\nMGET k k\r\nGET k\r\n")
        self.assertEqual([app.read() == b"v" for _ in range(3)], [True, False, True])
        script = ("EVAL", "redis.call('PUBLISH', 'c', #ARGV) return redis.call('DEL', 'k')", 1, "k")
        self.assert_denied(app.call(*script), "del")
        self.assert_denied(app.call(*script[:2], 0), "del")
        self.assertIsNone(app.call("EVAL", "return redis.acl_check_cmd('DEL', 'k')", 1, "k"))
        for commands in ([script], [("GET", "k"), script], [("DEL", "k")]):
            app.raw(b"".join(Client.encode(*words) for words in [("MULTI",), *commands, ("EXEC",)]) * 2)
            for _ in range(2):
                self.assert_denied([app.read() for _ in range(len(commands) + 2)], "del")
        self.assertEqual([app.call("MULTI"), app.call("UNLINK", "k")], ["OK", "QUEUED"])
        self.set_rules("-unlink")
        self.assert_denied(app.call("EXEC"), "unlink")
        for headers in ({}, {"Idempotency-Key": "script"}):
            self.assertEqual(self.http("POST", "/v1/redis", json.dumps(list(map(str, script))), headers), 422)
        self.assertEqual(app.call("GET", "k"), b"v")

    def test_rules_hold_for_http_and_the_library(self):
        self.user("+get +set")
        for headers in ({}, {"Idempotency-Key": "1"}):
            self.assertEqual(self.http("DELETE", "/v1/kv/h", None, headers), 403)
            self.assertEqual(self.http("PUT", "/v1/kv/h", "v", headers), 204)
        for path, status in (("kv/h", 200), ("kv/h?database=1", 403), ("keys", 403)):
            self.assertEqual(self.http("GET", "/v1/" + path), status, path)
        self.assertEqual(self.http("POST", "/v1/redis", '["FLUSHALL"]'), 403)
        key = self.cluster.root + "/app.key"
        as_root(self.cluster, "access", "add", "app", "--cluster", "--key", key)
        for words in (["del", "h"], ["redis", "DEL", "h"]):
            done = self.cluster.run(words[0], "-t", self.cluster.topology, "--key", key, *words[1:], check=False)
            self.assert_denied(done.stdout + done.stderr, "del")
        self.assertEqual(self.cluster.atoll("get", "h", "--key", key), "v")

    def server_rights(self, client):
        rights = {line for line in ("slowlog len", "slowlog reset", "client kill id 999999", "acl log")
                  if not isinstance(client.call(*line.split()), Error)}
        return {line.removesuffix(" id 999999") for line in rights} | (
            {"info"} if b"connected_clients" in client.call("INFO") else set())

    def test_rules_grant_commands_on_the_whole_node(self):
        monitoring = {"info", "slowlog len", "slowlog reset"}
        for rules, rights in ((EXPORTER_RULES, monitoring | {"client kill"}), ("+@read +info", {"info"}),
                              ("+@all", monitoring | {"client kill", "acl log"}), ("+@all -@dangerous +info", {"info"}),
                              ("+info +acl|log +slowlog -slowlog|reset", {"info", "acl log", "slowlog len"})):
            app = self.user(rules)
            self.set_rules(">other")
            self.assertEqual(self.server_rights(app), rights, rules)
            self.set_rules("reset on >secret ~* " + self.admin.call("ACL", "GETUSER", "app")[5].decode())
            self.assertEqual(self.server_rights(app), rights, rules)
            listed = json.loads(as_root(self.cluster, "access", "list", "--cluster", "--json"))["users"]
            self.assertIn("info", next(user for user in listed if user["name"] == "app")["node_commands"])
            self.admin.call("ACL", "DELUSER", "app")
            with open(self.cluster.root + "/users.acl", "w") as file:
                file.write(f"user app on >secret ~* {rules}\n")
            as_root(self.cluster, "access", "import", file.name, "--cluster")
            app = self.enterContext(Client(self.cluster.port("eu-1")))
            app.call("AUTH", "app", "secret")
            self.assertEqual(self.server_rights(app), rights, rules)

    def test_stored_restrictions_grant_only_what_they_name(self):
        app = self.user("+@all")
        for rules, rights in (("+@all", set()), ("+@all -keys", set()), ("-@all +@connection +@slow", set()),
                              ("+@all +info", {"info"}),
                              ("+@all +client|kill -client|id +info", {"info", "client kill"}),
                              ("-@all " + EXPORTER_RULES, {"info", "slowlog len", "slowlog reset"})):
            as_root(self.cluster, "access", "add", "app", "--cluster", "--commands", rules)
            self.set_rules(">other ~more")
            self.assertEqual(self.server_rights(app), rights, rules)

    @unittest.skipUnless(shutil.which("prometheus-redis-exporter"), "needs redis_exporter")
    def test_the_exporter_works_with_its_documented_user(self):
        self.user(EXPORTER_RULES)
        self.admin.call("SET", "exported", 1)
        self.admin.call("ACL", "LOG", "RESET")
        address, pages = f"127.0.0.1:{unused_port()}", []
        exporter = self.enterContext(subprocess.Popen(
            ["prometheus-redis-exporter", "-web.listen-address", address, "-redis.user", "app",
             "-redis.password", "secret", "-check-keys", "exported",
             "-redis.addr", f"127.0.0.1:{self.cluster.port(self.cluster.names()[-1])}"]))
        self.addCleanup(exporter.kill)

        def scrape():
            with contextlib.suppress(OSError):
                pages.append(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
                    f"http://{address}/metrics").read().decode())
            return pages

        wait_until("the exporter listens", scrape)
        for line in ("redis_up 1", 'redis_exporter_last_scrape_error{err=""} 0', "redis_memory_used_bytes ",
                     "redis_db_keys{", "redis_connected_clients ", "redis_commands_total{",
                     "redis_slowlog_length ", "redis_key_size{"):
            self.assertIn("\n" + line, pages[0])
        self.assertEqual(self.admin.call("ACL", "LOG"), [])

    def test_acl_log_agrees_with_the_reference(self):
        def log_of(admin, port):
            admin.call(*"ACL SETUSER app reset on >secret ~k &c +get +publish +multi +exec +eval +set".split())
            admin.call("ACL", "LOG", "RESET")
            with Client(port) as app:
                for line in ("GET k", "AUTH app wrong", "AUTH app secret", "GET other", "DEL k", "PUBLISH d m",
                             "GET other", "CLIENT LIST", "EVAL redis.call('incr','k') 1 k", "MULTI", "DEL k"):
                    app.call(*line.split())
            entries = admin.call("ACL", "LOG")
            return [entry[:10] + entry[10::2] for entry in entries]

        reference = self.enterContext(Reference())
        self.assertEqual(log_of(self.admin, self.cluster.port(self.cluster.names()[-1])),
                         log_of(self.enterContext(Client(reference.port)), reference.port))

    def test_acl_log_is_bounded(self):
        app = self.user("+get +acl|log resetkeys ~k")
        for number in range(200):
            app.call("GET", f"{number}" + "x" * 2000)
        entries = app.call("ACL", "LOG", 1000)
        self.assertEqual([len(entries), entries[0][7], len(app.call("ACL", "LOG"))], [128, b"(redacted)", 10])
        self.assertEqual([app.call("ACL", "LOG", "RESET"), app.call("ACL", "LOG")], ["OK", []])

    def test_an_http_call_needs_only_its_own_command(self):
        for rule, filling, method, path, status in (
                ("+del", "SADD c m", "DELETE", "set/c", 204), ("+del", "HSET c f v", "DELETE", "map/c", 204),
                ("+del", "RPUSH c i", "DELETE", "list/c", 204), ("+del", "ZADD c 1 m", "DELETE", "zset/c", 204),
                ("+del", "SET c v", "DELETE", "set/c", 409), ("+scard", "SADD c m", "DELETE", "set/c", 403),
                ("+zrange", "ZADD c 1 m", "GET", "zset/c", 200), ("+zcard", "ZADD c 1 m", "GET", "zset/c", 403),
                ("+zremrangebyrank", "ZADD c 1 m", "DELETE", "zset/c?start=0", 200),
                ("+zremrangebyrank", "ZADD c 1 m", "DELETE", "zset/c?min=0", 403),
                ("+ttl", "SET c v", "GET", "expiry/c", 200), ("+get", "SET c v", "GET", "expiry/c", 403)):
            self.user(rule)
            self.admin.call("DEL", "c")
            self.admin.call(*filling.split())
            self.assertEqual(self.http(method, "/v1/" + path), status, (rule, path))

    def test_monitor_needs_its_rule_and_all_databases(self):
        for rules in ("+@read", "+@read +@write +@pubsub", "+@read -keys", "+@all -select", "+@all -monitor"):
            app = self.user(rules)
            self.set_rules(">other")
            self.assert_denied(app.call("MONITOR"), "monitor")
            self.assertNotEqual(self.admin.call("ACL", "DRYRUN", "app", "MONITOR"), "OK")
        for rules, revocation in (("+@read +monitor", "-@all +@read"), ("+@all", "-monitor"), ("+@all", "-select")):
            app = self.user(rules)
            self.set_rules("+@write")
            self.assertEqual(app.call("MONITOR"), "OK")
            self.set_rules(revocation)
            self.assertTrue(app.at_end())

    def test_denials_cover_commands_that_need_no_right(self):
        for rule, line in (("-@pubsub", "PUBSUB NUMPAT"), ("-@pubsub", "SUBSCRIBE +switch-master"),
                           ("-info", "INFO replication")):
            self.assertIn("User app has no permissions", str(self.user("+@all " + rule).call(*line.split())))

    def test_invalidations_name_no_key_of_a_forbidden_database(self):
        app = self.user("+@all -select")
        app.call("HELLO", 3)
        app.call("CLIENT", "TRACKING", "ON", "BCAST")
        for line in ("SELECT 1", "SET hidden 1", "SELECT 0", "SET first 1"):
            self.admin.call(*line.split())
        while True:
            keys = app.read()[1]
            self.assertNotIn(b"hidden", keys)
            if b"last" in keys:
                break
            self.admin.call("SET", "last", 1)

    def test_conflicts_and_hot_keys_need_all_databases(self):
        for rules, status in (("+@all -keys", 200), ("+@all -select", 403)):
            reply = self.user(rules).call("ATOLL.CONFLICTS")
            self.assertEqual([self.http("GET", "/v1/" + path) for path in ("conflicts", "hot")], [status] * 2)
            self.assertEqual("NOPERM" in str(reply), status == 403)

    def test_no_rule_locks_root_out(self):
        for rules in ("-@all", "+@all"):
            as_root(self.cluster, "access", "add", "default", "--cluster", "--commands", rules)
            self.assertEqual(self.admin.call("PING") == "PONG", rules == "+@all")

    def test_users_may_hear_sentinels_but_not_imitate_them(self):
        app = self.user("+@all -@dangerous")
        self.assertIn("NOPERM", str(app.call("PUBLISH", "+switch-master", "x")))
        self.assertIn("NOPERM", str(app.call("EVAL", "redis.call('PUBLISH', '+switch-master', 'x')", 0)))
        self.set_rules("resetchannels")
        self.assertIsInstance(app.call("SENTINEL", "REPLICAS", "db1"), list)
        self.assertEqual(app.call("SUBSCRIBE", "+switch-master")[2], 1)

    @long_only
    def test_rules_survive_a_backup_and_a_restart(self):
        self.user("+@all -flushall")
        backup = self.cluster.root + "/backups"
        as_root(self.cluster, "backup", "--to", backup, "--users")
        with Cluster(regions="eu", nodes=1) as other:
            other.run("restore", backup, "--users", "--yes", "-t", other.topology)
            other.kill("eu")
            other.environment["ATOLL_KEY"] = other.node_dir("eu-1") + "/node.key"
            other.start("eu")
            with Client(other.port("eu-1")) as app:
                app.call("AUTH", "app", "secret")
                self.assert_denied(app.call("FLUSHALL"), "flushall")


class Stretched(ClusterTest):
    def test_a_pipelined_store_needs_no_write_right_to_its_source(self):
        cluster = self.enterContext(Cluster(sites="eu,us,ap"))
        admin, app = (self.enterContext(Client(cluster.port("eu-1"))) for _ in range(2))
        for line in ("SADD in:set 2 1", "SET secret:1 hidden"):
            insist(admin, *line.split())
        cluster.run("access", "init", "--cluster", "--open", "-t", cluster.topology)
        as_root(cluster, "access", "add", "default", "--may", "users")
        wait_until("the user exists",
                   lambda: admin.call(*"ACL SETUSER app on >secret +@all %R~in:* ~out:*".split()) == "OK")
        self.assertEqual(app.call("AUTH", "app", "secret"), "OK")
        for line, wanted in (("SUNIONSTORE out:all in:set", "2"), ("COPY in:set out:copy", "1"),
                             ("SORT in:set", "[b'1', b'2']"), ("SORT in:set GET secret:*", "NOPERM"),
                             ("SUNIONSTORE in:set out:all", "NOPERM"), ("RENAME in:set out:set", "NOPERM")):
            app.socket.sendall(f"{line}\r\nPING\r\n".encode())
            self.assertIn(wanted, str(app.read()), line)
            self.assertEqual(app.read(), "PONG")


class UsersFile(ClusterTest):
    def test_imported_and_written_rules_grant_info_and_the_slow_log(self):
        cluster = self.enterContext(Cluster(regions="eu", nodes=1, partitions=4))
        users, acl = cluster.root + "/users.toml", cluster.root + "/users.acl"
        with open(users, "w") as file:
            file.write(f'plain = "any"\n[[user]]\nname = "written"\nread = ["*"]\n'
                       f'commands = "-@all {EXPORTER_RULES}"\n'
                       f'secrets = ["password:{hashlib.sha256(b"secret").hexdigest()}"]\n')
        with open(acl, "w") as file:
            for name, rules in (("exporter", EXPORTER_RULES), ("reader", "+@read +info +slowlog"),
                                ("wide", "+@all -keys"), ("all", "+@all")):
                file.write(f"user {name} on >secret ~* {rules}\n")
        self.assertIn("\nall: in a users file", cluster.run("access", "import", acl, "--file", users).stderr)
        cluster.environment["ATOLL_KEY"] = cluster.node_dir("eu-1") + "/node.key"
        cluster.add_settings(f'[access]\nfile = "{users}"\n')
        for name in ("written", "exporter", "reader", "wide"):
            with Client(cluster.port("eu-1")) as client:
                client.call("AUTH", name, "secret")
                self.assertIn(b"connected_clients", client.call("INFO"), name)
                self.assertIsInstance(client.call("SLOWLOG", "LEN"), int, name)


@long_only
class WithoutSlots(CommandRules):
    nodes, placement = 3, "hash"


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
r"""docs/reference/redis.md names every command of Redis and says what it is here. A node and Valkey are asked.

Redis 7.0's own test program stops when a command between tests is refused. This change makes it go on:

  sed -i 's/^ *\[srv $level "client"\].*/if {$::cur_test eq ""} {catch {&} out; return $out}\n&/' tests/test_helper.tcl
  ./runtest --host HOST --port PORT --singledb --ignore-encoding --ignore-digest --durable --single unit/type/set

The tests that fail expect settings of redis-server, or commands that are not offered. Two
vary: "test large number of args" (protocol) passes with --only, and "FLUSHDB ASYNC can reclaim memory in background"
(lazyfree) fails if the node still has that memory."""

import os
import re
import shutil
import socket
import subprocess
import unittest

from cluster import Cluster, ClusterTest, main
from redis_server import Reference

DOCUMENT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "docs", "reference", "redis.md")
OFFERED = ("same", "with differences", "in part", "cluster port")
# What the subcommands that are offered need to be answered.
ARGUMENTS = {"SETNAME": ["me"], "SETINFO": ["LIB-NAME", "me"], "NO-EVICT": ["off"], "NO-TOUCH": ["off"],
             "GET": ["port"], "ENCODING": ["key"], "GETKEYS": ["GET", "key"], "LOAD": ["return"], "EXISTS": ["0"],
             "UNBLOCK": ["0"], "GETKEYSANDFLAGS": ["GET", "key"], "REPLY": ["ON"], "USAGE": ["key"],
             "CLIENT KILL": ["TYPE", "pubsub"], "CONFIG SET": ["notify-keyspace-events", "Ex"],
             "TRACKING": ["OFF"], "CACHING": ["YES"], "CAPA": ["redirect"],
             "GETUSER": ["default"], "DRYRUN": ["default", "GET", "key"], "SETUSER": ["app"], "DELUSER": ["app"]}


def cli(*args):
    done = subprocess.run(["redis-cli", *args], capture_output=True, text=True, timeout=60)
    if done.returncode != 0:
        raise AssertionError(done.stderr)
    return done.stdout.split("\n")[:-1]


def commands_of(*where):
    """Without subcommands, which COMMAND LIST names as "container|subcommand"."""
    return {name.upper() for name in cli(*where, "COMMAND", "LIST") if "|" not in name}


def table():
    """Command -> what it is here, as the document's first table says; every cell of it."""
    told = {}
    with open(DOCUMENT) as file:
        section = file.read().split("## Commands\n")[1].split("\n## ")[0]
    for line in section.split("\n"):
        if not line.startswith("| `"):
            continue
        names, here, note = (cell.strip() for cell in line.strip("|").split(" | "))
        for name in names.strip("`").split():
            assert name not in told, name + " stands in the table twice"
            told[name] = (here, note)
    return told


def refused_subcommands():
    """(command, subcommand) -> why, as the document's second table says."""
    with open(DOCUMENT) as file:
        section = file.read().split("## Subcommands that are not offered\n")[1].split("\n## ")[0]
    told = {}
    for names, why in re.findall(r"^\| (`.*`) \| (.*) \|$", section, re.M):
        for name in re.findall("`(.*?)`", names):
            told[tuple(name.split())] = why
    return told


def own_commands():
    with open(DOCUMENT) as file:
        section = file.read().split("## Atoll commands\n")[1].split("\n## ")[0]
    return set(re.findall(r"^\| `(ATOLL\.[A-Z]+)", section, re.M))


@unittest.skipIf(shutil.which("redis-cli") is None, "needs redis-cli")
class RedisTableTest(ClusterTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu", nodes=1))
        cls.port = str(cls.cluster.base_port + 1)

    def reference_port(self):
        return str(self.enterContext(Reference()).port)

    def test_every_command_of_redis_is_in_the_table(self):
        self.assertEqual(commands_of("-p", self.reference_port()) - set(table()), {"CLUSTERSCAN"})

    def test_what_the_table_offers_is_what_a_node_offers(self):
        offered = {name for name, (here, _) in table().items() if here in OFFERED}
        self.assertEqual(commands_of("-p", self.port), offered | own_commands())

    def test_each_row_says_what_and_why(self):
        for name, (here, note) in table().items():
            self.assertIn(here, OFFERED + ("not offered",), name)
            self.assertTrue(note, name)

    def ask(self, *words):
        """The first line of the answer; redis-cli has ideas of its own about some commands."""
        with socket.create_connection(("127.0.0.1", int(self.port)), timeout=30) as connection:
            connection.sendall(" ".join(words).encode() + b"\r\n")
            return connection.makefile("rb").readline().decode()

    def test_what_is_not_offered_is_refused(self):
        for name, note in ((name, note) for name, (here, note) in table().items() if here == "not offered"):
            answer, why = self.ask(name), re.sub(r"\[(.*?)\]\(.*?\)", r"\1", note).replace("`", "")
            code = "ERR" if name in ("FUNCTION", "LATENCY", "COMMANDLOG", "LOLWUT", "DEBUG") else "NOTOFFERED"
            self.assertRegex(answer, f"^-{code} (unknown command '{name}', with args beginning with: |DEBUG command)")
            self.assertTrue(answer.endswith("(not offered: {})\r\n".format(why)), answer)
        self.assertEqual(self.ask("GETX", "a"), "-ERR unknown command 'GETX', with args beginning with: 'a' \r\n")

    def test_subcommands_that_the_notes_name_are_there_and_no_others(self):
        cli("-p", self.port, "SET", "key", "value")
        listed, refused = [line.upper() for line in cli("-p", self.reference_port(), "COMMAND", "LIST")], set()
        for container in ("ACL", "CLIENT", "CONFIG", "OBJECT", "COMMAND", "SCRIPT", "MEMORY", "MODULE"):
            named = set(re.search(r"`([A-Z -]+)`", table()[container][1]).group(1).split())
            known = {line.split("|")[1] for line in listed if line.startswith(container + "|")} - {"HELP"}
            known -= {"IMPORT-SOURCE", "SHOW"}  # Redis 7.4 lacks these subcommands, too.
            for subcommand in named | known:
                arguments = ARGUMENTS.get(container + " " + subcommand, ARGUMENTS.get(subcommand, []))
                answer = self.ask(container, subcommand, *arguments)
                failed = answer.startswith("-") and not answer.startswith("-NOTBUSY")  # what SCRIPT KILL always finds
                failed = failed and "has no users yet" not in answer  # kept_users_test.py changes users.
                failed = failed and not answer.startswith("-ERR CLIENT CACHING")  # It needs tracking to be on.
                self.assertEqual(failed, subcommand not in named, container + " " + subcommand + answer)
                if subcommand not in named:
                    refused.add((container, subcommand))
                    why = refused_subcommands().get((container, subcommand))
                    self.assertTrue(answer.endswith("(not offered: {})\r\n".format(why)), answer)
        self.assertEqual(refused, set(refused_subcommands()))


if __name__ == "__main__":
    main()

#!/usr/bin/env python3
"""The same random commands give the same replies and data alone, pipelined, in a transaction and in a script."""

import os
import random
from typing import Any

import list_commands
import zset_commands
from cluster import LONG_RUN, SharedClusterTest, insist, main
from group_commands_test import random_pipeline
from resp_client import Client, Error
from resp_test import normal

SEED = int(os.environ.get("ATOLL_RESP_SEED", "1"))
ROUNDS = 500 if LONG_RUN else 15
LARGE_KEYS = ["list", "set", "hash", "zset"] * 10 if LONG_RUN else ["list", "set"]
PORTION = 4096  # Commands on more items than this run in portions.
READS: dict[str, list[Any]] = {"string": ["GET"], "list": ["LRANGE", 0, -1], "set": ["SMEMBERS"], "hash": ["HGETALL"],
                               "zset": ["ZRANGE", 0, -1, "WITHSCORES"]}
Commands = list[list[Any]]


def alone(client: Any, commands: Commands) -> Any:
    return [client.call(*words) for words in commands]


def pipelined(client: Any, commands: Commands) -> Any:
    client.raw(b"".join(Client.encode(*words) for words in commands))
    return [client.read() for _ in commands]


def in_transaction(client: Any, commands: Commands) -> Any:
    return pipelined(client, [["MULTI"], *commands, ["EXEC"]])[-1]


def in_script(client: Any, commands: Commands) -> Any:
    return client.call("EVAL", zset_commands.RUN_ALL, 0, *(word for words in commands for word in [*words, ";"]))


def data_of(client: Any) -> dict[bytes, Any]:
    data = {}
    for key in client.call("KEYS", "*"):
        read, *options = READS[client.call("TYPE", key)]
        data[key] = (read, client.call("TTL", key) > 0, normal([read], client.call(read, key, *options)))
    return data


def small_commands(dice: random.Random) -> Commands:
    lists, zsets = list_commands.RandomCommands(dice), zset_commands.RandomCommands(dice)
    a, b = dice.choices("abcd", k=2)
    commands = [*random_pipeline(dice, [""]), *(lists.on_one_key("l1") for _ in range(4)), *zsets.on_one_key()[1],
                zsets.on_several_keys(), ["DELIFEQ", b, dice.randrange(4)],
                ["MSETEX", 2, a, 1, b, 2, *dice.choice([[], ["NX"], ["XX", "KEEPTTL"], ["EXAT", 4_000_000_000]])]]
    dice.shuffle(commands)
    return [words for words in commands if words[0] not in ("MULTI", "EXEC", "EVAL")]


def large_commands(dice: random.Random, family: str) -> list[Commands]:
    """Returns commands that fill a key, and commands that remove most of it. Lua can unpack only 8,000 arguments."""
    items = list(range(PORTION + dice.randrange(100, 300)))
    most = dice.sample(items, PORTION + dice.randrange(1, 50))
    halves = [[word for item in items[start::2] for word in (item, item)] for start in (0, 1)]
    families: dict[str, tuple[Commands, Commands]] = {
        "list": ([["RPUSH", *items]], [["LTRIM", len(most), -2], ["LTRIM", 300, -300], ["RPOP", len(most)]]),
        "set": ([["SADD", *items]], [["SREM", *most], ["SPOP", 2 * PORTION]]),
        "hash": ([["HSET", *half] for half in halves], [["HDEL", *most]]),
        "zset": ([["ZADD", *half] for half in halves],
                 [["ZREM", *most], ["ZPOPMIN", len(most)], ["ZREMRANGEBYRANK", 3, len(most)]])}
    fills, removals = families[family]
    steps: list[Commands] = [[["DEL"], *fills], [dice.choice(removals), ["TYPE"]]]
    return [[[name, "large", *rest] for name, *rest in step] for step in steps]


class Paths(SharedClusterTest):
    regions, nodes = "eu", 3 if LONG_RUN else 1
    partitions: Any = 2
    cluster: Any

    def compare(self, batches: list[Commands]) -> None:
        """Each path has a database of its own."""
        paths = (alone, pipelined, in_transaction, in_script)
        clients = [self.enterContext(Client(self.cluster.port("eu-1"))) for _ in paths]
        for database, client in enumerate(clients, 1):
            client.call("SELECT", database)
            insist(client, "FLUSHDB")
        for commands in batches:
            results = []
            for path, client in zip(paths, clients):
                where = f"seed {SEED}, {path.__name__}: {[words[:8] for words in commands]}"
                replies = path(client, commands)
                self.assertNotIsInstance(replies, Error, where)
                replies = [sorted(reply) if words[0] == "SPOP" else reply for words, reply in zip(commands, replies)]
                results.append([*replies, data_of(client)])
                for found, expected in zip(results[-1], results[0], strict=True):
                    if found != expected:
                        self.fail(f"{where}\nfound    {found!s:.500}\nexpected {expected!s:.500}")

    def test_small_keys(self) -> None:
        dice = random.Random(SEED)
        self.compare([small_commands(dice) for _ in range(ROUNDS)])

    def test_large_keys(self) -> None:
        dice = random.Random(SEED)
        self.compare([step for family in LARGE_KEYS for step in large_commands(dice, family)])


if __name__ == "__main__":
    main()

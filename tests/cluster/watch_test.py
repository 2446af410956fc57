#!/usr/bin/env python3
"""A write that may change nothing aborts a watching transaction exactly if it does so on Valkey."""

from cluster import Cluster, ClusterTest, main, wait_until
from redis_server import Reference
from resp_client import Client

# The commands that prepare the watched key `k`, and the writes that are tried on it.
WRITES = {
    "SADD k a b; SADD other a": [
        "SADD k a", "SADD k a c", "SREM k z", "SMOVE other k a", "SMOVE k k a", "SPOP k 0", "SUNIONSTORE k k",
        "PERSIST k", "SREM k a; SADD k a", "SADD k c; SADD k a"],
    "SADD k a; EXPIREAT k 4000000000": ["SADD k a", "EXPIREAT k 4000000000", "EXPIRE k 5 NX"],
    "ZADD k 1 a inf i; ZINCRBY k 2 b": [
        "ZADD k 1.0 a 2 b inf i", "ZADD k 1 a 3 b", "ZADD k 3 a 1 a", "ZADD k XX 1 a", "ZADD k XX 2 a", "ZADD k CH 1 a",
        "ZINCRBY k 0 a", "ZINCRBY k 1 a", "ZINCRBY k 0 new", "ZINCRBY k 1 i", "ZUNIONSTORE k 1 k"],
    "HSET k a 1": ["HSET k a 1", "HSETNX k a 1", "HDEL k z", "HINCRBY k a 0"],
    "RPUSH k a": ["LSET k 0 a", "LTRIM k 0 -1", "LREM k 0 z", "LPOP k 0", "RPOPLPUSH k k"],
    "SET k 1": ["SET k 1", "SETNX k 2", "INCRBY k 0", "GETEX k PERSIST", "SADD k a"],
    "PING": ["DEL k", "LTRIM k 0 1", "SET k 1; DEL k", "RPUSH k a; LPOP k"],
}


def split(commands):
    return [command.split() for command in commands.split(";")]


def forms_of(write):
    yield "alone", split(write)
    yield "in a transaction", split("MULTI;" + write + "; TYPE k; EXEC")
    if not write.startswith(("SMOVE", "SUNIONSTORE", "ZUNIONSTORE")):
        script = " ".join("redis.call({})".format(", ".join(map(repr, words))) for words in split(write))
        yield "in a script", [["EVAL", script, 1, "k"]]


def aborting_writes(port):
    with Client(port) as watcher, Client(port) as writer:
        wait_until("lists can be written", lambda: isinstance(writer.call("RPUSH", "ready", 1), int))

        def aborts(preparation, commands):
            for words in split("DEL k other;" + preparation + "; WATCH k; MULTI; EXISTS k"):
                watcher.call(*words)
            for words in commands:
                writer.call(*words)
            return watcher.call("EXEC") is None

        return {(preparation, write, form) for preparation, writes in WRITES.items() for write in writes
                for form, commands in forms_of(write) if aborts(preparation, commands)}


class WatchTest(ClusterTest):
    def test_the_same_writes_abort_as_on_redis(self):
        with Reference() as redis, Cluster(regions="eu", nodes=1) as cluster:
            self.assertEqual(aborting_writes(cluster.port("eu-1")), aborting_writes(redis.port))


if __name__ == "__main__":
    main()

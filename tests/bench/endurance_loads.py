"""The application of the endurance benchmark.

To add a load, write a function that returns one pipeline of a region, and give the function a row in LOADS. The live
data of a load must reach its final size within about two minutes."""

from __future__ import annotations

import random
from random import getrandbits, randrange
from typing import Callable, NamedTuple

from pipelined_load import Pipeline, random_value
from servers import Client

command = Client.encode
CACHE_DATABASE, LOGIN_DATABASE = 2, 3
CACHE_MIB, MONTH = 16, 30 * 86_400
OBJECT_BYTES = 900  # One pipeline of cached_objects() adds at least this much to the cache.
DATABASE_SETTINGS = {CACHE_DATABASE: ["--cache", f"{CACHE_MIB}MiB"], LOGIN_DATABASE: ["--deletes-win"]}


def short_lived_keys(region: str) -> list[bytes]:
    return [command("SET", f"page:{region}:{getrandbits(48)}", random_value(200), "EX", 5) for _ in range(16)]


def sessions(region: str) -> list[bytes]:
    keys = [f"session:{region}:{randrange(2000)}" for _ in range(16)]
    return [*(command("GET", key) for key in keys[:4]),
            *(command("SET", key, random_value(1000), "EX", 60) for key in keys[4:14]),
            *(command("EXPIRE", key, 60) for key in keys[14:])]


def counters(_: str) -> list[bytes]:
    return [command("INCR", f"views:{randrange(500)}") for _ in range(16)]


def collections(region: str) -> list[bytes]:
    user = f"{{{region}:{randrange(50)}}}"
    return [command("HSET", "cart:" + user, randrange(10), random_value(50)),
            command("HDEL", "cart:" + user, randrange(10)),
            command("HGETALL", "cart:" + user),
            command("LPUSH", "recent:" + user, random_value(50)),
            command("LTRIM", "recent:" + user, 0, 4),
            command("SADD", f"online:{randrange(10)}", user),
            command("SREM", f"online:{randrange(10)}", user),
            command("ZINCRBY", f"scores:{randrange(10)}", 1, user)]


def deletes(region: str) -> list[bytes]:
    """The TTL removes a key whose DEL has failed."""
    keys = [f"upload:{region}:{getrandbits(48)}" for _ in range(8)]
    return [*(command("SET", key, random_value(200), "EX", 60) for key in keys), *(command("DEL", key) for key in keys)]


def conflicts(_: str) -> list[bytes]:
    """All regions overwrite one key, so its conflict journal soon reaches its limit."""
    return [command("SET", "banner", random_value(50))]


def cached_fragments(_: str) -> list[bytes]:
    """All regions fill and invalidate the same skewed keys. The keys have no TTL, so only evictions bound them."""
    keys = [f"fragment:{int(1e7 * random.random() ** 4)}" for _ in range(16)]
    return [*(command("GET", key) for key in keys[:6]),
            *(command("SET", key, random_value(1000)) for key in keys[6:14]),
            *(command("DEL", key) for key in keys[14:])]


def cached_objects(_: str) -> list[bytes]:
    """A hash and a counter with TTLs of 30 days. Their evictions leave fences."""
    number = getrandbits(48)
    return [command("HSET", f"product:{number}", "name", random_value(300), "text", random_value(400)),
            command("HINCRBY", f"product:{number}", "views", 1), command("EXPIRE", f"product:{number}", MONTH),
            command("INCRBY", f"stock:{number}", 1000), command("EXPIRE", f"stock:{number}", MONTH)]


def logins(_: str) -> list[bytes]:
    """Two of five visitors log out. No key is used again, so no later write removes the fence of a logout."""
    keys = [f"login:{getrandbits(64)}" for _ in range(5)]
    return [*(command("SET", key, random_value(300), "EX", 60) for key in keys),
            *(command("GET", key) for key in keys), *(command("DEL", key) for key in keys[:2])]


def accounts_of(region: str) -> list[str]:
    """Each account is a group of its own. The balances of a region's accounts add up to 0."""
    return [f"account:{region}:{number}" for number in range(100)]


def transfers(region: str) -> list[bytes]:
    (source, target), amount = random.sample(accounts_of(region), 2), randrange(1, 100)
    return [command("MULTI"), command("DECRBY", source, amount), command("INCRBY", target, amount), command("EXEC")]


class Load(NamedTuple):
    pipeline: Callable[[str], list[bytes]]
    weight: int  # The weights give the loads' shares of the pipelines.
    database: int = 0


LOADS = [Load(short_lived_keys, 20), Load(sessions, 30), Load(counters, 10), Load(collections, 10),
         Load(collections, 5, database=1), Load(deletes, 10), Load(conflicts, 15),
         Load(cached_fragments, 20, CACHE_DATABASE), Load(cached_objects, 10, CACHE_DATABASE),
         Load(logins, 10, LOGIN_DATABASE), Load(transfers, 10)]
DATABASES = sorted({load.database for load in LOADS})
LOTS = [load for load in LOADS for _ in range(load.weight)]


def next_pipeline(region: str) -> Pipeline:
    load = random.choice(LOTS)
    return Pipeline(load.pipeline(region), load.database)

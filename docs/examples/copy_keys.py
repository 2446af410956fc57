#!/usr/bin/env python3
"""Copies the keys of one database, with their expiry times (docs/operations/migrating.md).

    copy_keys.py redis://SOURCE:6379/0 redis://TARGET:7000/0

The source must run Redis 7.0 or later. No client may write to either server during the copy. Running the script again
replaces the keys that it copied before."""

import sys
from typing import Any

import redis  # type: ignore

PAGE = 500


def copy_members(source: Any, target: Any, key: bytes, kind: str) -> None:
    scan = {"set": source.sscan, "hash": source.hscan, "zset": source.zscan}[kind]
    cursor = None
    while cursor != 0:
        cursor, items = scan(key, cursor or 0, count=PAGE)
        if items and kind == "set":
            target.sadd(key, *items)
        elif items and kind == "hash":
            target.hset(key, mapping=items)
        elif items:
            target.zadd(key, dict(items))


def copy_key(source: Any, target: Any, key: bytes) -> None:
    """Raises ValueError for a data type that this script cannot copy."""
    # The expiry time is read first: a key that expires during the copy must not arrive without its TTL.
    expires_ms = source.execute_command("PEXPIRETIME", key)  # -1: no TTL; -2: no such key
    kind = source.type(key).decode()
    if expires_ms == -2 or kind == "none":
        return
    if kind == "string":
        value = source.get(key)
        if value is not None:
            target.set(key, value, pxat=expires_ms if expires_ms > 0 else None)
        return
    if kind not in ("set", "hash", "zset", "list"):
        raise ValueError(f"this script cannot copy the type {kind}")
    target.delete(key)
    if kind == "list":
        for first in range(0, source.llen(key), PAGE):
            target.rpush(key, *source.lrange(key, first, first + PAGE - 1))
    else:
        copy_members(source, target, key, kind)
    if expires_ms > 0:
        target.pexpireat(key, expires_ms)


def main() -> int:
    if len(sys.argv) != 3:
        print(__doc__, file=sys.stderr)
        return 2
    source, target = (redis.Redis.from_url(url) for url in sys.argv[1:])
    copied = skipped = 0
    for key in source.scan_iter(count=PAGE):
        try:
            copy_key(source, target, key)
            copied += 1
        except (ValueError, redis.ResponseError) as error:
            print(f"skipped {key!r}: {error}", file=sys.stderr)
            skipped += 1
    print(f"{copied} keys copied, {skipped} skipped")
    return 1 if skipped else 0


if __name__ == "__main__":
    sys.exit(main())

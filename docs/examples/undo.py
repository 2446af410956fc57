#!/usr/bin/env python3
"""Flushes a local cluster under load, and restores the moment before the flush (docs/tutorials/undo-flushall.md).

    undo.py EU_PORT US_PORT"""

import datetime
import json
import re
import subprocess
import sys
import threading
import time

import redis  # type: ignore

eu, us = (redis.Redis(port=int(port)) for port in sys.argv[1:])
stop = threading.Event()
orders: list[tuple[int, float]] = []  # Each order has the counter's value and the time of the reply.


def load() -> None:
    while not stop.wait(0.01):
        eu.set("order:%d" % len(orders), "plums")
        orders.append((eu.incr("placed"), time.time()))


def atoll(*words: str, check: bool = True) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["build/atoll", *words], check=check, capture_output=True, text=True)


follower = subprocess.Popen("build/atoll backup --to backups --region eu --follow".split(), stdout=subprocess.PIPE)
assert follower.stdout
try:
    next(line for line in follower.stdout if b"can be restored" in line)
    writer = threading.Thread(target=load, daemon=True)
    writer.start()
    time.sleep(3)
    at = datetime.datetime.now(datetime.timezone.utc).isoformat()
    eu.flushall()
    time.sleep(1.5)
finally:
    follower.terminate()

restore = atoll("restore", "backups", "--at", at, "--region", "eu", "--yes", check=False)
if restore.returncode != 0:  # The follower was not keeping up, so the refusal names the nearest time.
    at = re.findall(r"earlier time is --at (\S+)Z", restore.stderr)[0] + "+00:00"
    print(restore.stderr + "restoring " + at + " instead", file=sys.stderr)
    atoll("restore", "backups", "--at", at, "--region", "eu", "--yes")
stop.set()
writer.join()
atoll("digest", "--wait", "30")

limit = datetime.datetime.fromisoformat(at).timestamp() - 2
assert all(us.exists("order:%d" % n) for n, (_, replied) in enumerate(orders) if replied < limit)
print("every order that was two seconds old is back")

saved = json.loads(atoll("export", "--from", "backups", "--at", at, "--prefix", "placed").stdout or '{"value":0}')
flushed = next(n for n, (count, _) in enumerate(orders) if count <= n)
assert int(eu.get("placed")) == int(us.get("placed")) == int(saved["value"]) + len(orders) - flushed
print("the counter equals its restored value plus the orders since the flush")

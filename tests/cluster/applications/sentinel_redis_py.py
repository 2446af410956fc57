"""An application on redis-py in Sentinel mode. applications.py describes its arguments."""

import itertools
import os
import select
import sys
import time

from redis import RedisError
from redis.sentinel import Sentinel

_, prefix, rate, *ports = sys.argv[1:]
nodes = [("127.0.0.1", int(port)) for port in ports]
options = {"username": os.environ["APP_USER"], "password": os.environ["APP_PASSWORD"],
           "ssl": True, "ssl_ca_certs": os.environ["APP_CA"]}

sentinel = Sentinel(nodes, sentinel_kwargs={**options, "retry": None}, **options)
client = sentinel.master_for("db1", db=1)

for number in itertools.cycle(range(100)):
    if select.select([sys.stdin], [], [], 1 / int(rate))[0]:
        break
    began, outcome = time.time(), "ok"
    try:
        client.incr(f"{prefix}:{number}")
    except RedisError as error:
        outcome = repr(error)
    print(number, int(1000 * began), int(1000 * time.time()), outcome, flush=True)

"""An application on redis-py's RedisCluster. applications.py describes its arguments."""

import itertools
import logging
import os
import select
import sys
import time

import redis
from redis.cluster import ClusterNode, RedisCluster

logging.disable()  # Version 4.3 logs a stack trace for each redirection.
mode, prefix, rate, *ports = sys.argv[1:]
nodes = [("127.0.0.1", int(port)) for port in ports]
username, password, ca_file = map(os.environ.get, ("APP_USER", "APP_PASSWORD", "APP_CA"))
keys = [f"{prefix}:{number}" for number in range(100)]
INCREMENT = "return redis.call('incr', KEYS[1])"
IS_RECENT = redis.VERSION >= (7,)  # Version 4.3 has neither transactions nor sharded pub/sub in cluster mode.

client = RedisCluster(
    startup_nodes=[ClusterNode(host, port) for host, port in nodes],
    socket_connect_timeout=1, socket_timeout=10, reinitialize_steps=1,
    username=username, password=password, ssl=bool(ca_file), ssl_ca_certs=ca_file)


def expect(found, expected):
    assert found == expected, (found, expected)


def hear(subscribe, publish, receive):
    for channel in keys[:6]:
        messages = filter(None, (receive(timeout=0.01) for _ in itertools.count()))
        subscribe(channel)
        expect(next(messages)["channel"], channel.encode())
        publish(channel, "hello")
        expect(next(messages)["data"], b"hello")


def features():
    digest, pipeline = client.script_load(INCREMENT), client.pipeline()
    for key in keys:
        expect(client.incr(key), 1)
        expect(client.evalsha(digest, 1, key), 2)
        expect(client.pipeline(transaction=IS_RECENT).incr(key).get("shop:{%s}" % key).execute(), [3, None])
        pipeline.incr(key)
    expect(pipeline.execute(), [4] * len(keys))
    expect(client.mget_nonatomic(keys), [b"4"] * len(keys))
    expect(sorted(key.decode() for key in client.scan_iter(prefix + ":*", 100)), sorted(keys))
    plain, sharded = client.pubsub(), client.pubsub()
    hear(plain.subscribe, client.publish, plain.get_message)
    if IS_RECENT:
        hear(sharded.ssubscribe, client.spublish, sharded.get_sharded_message)


def count(*ways):
    for number, key in itertools.cycle(enumerate(keys)):
        if select.select([sys.stdin], [], [], 1 / int(rate))[0]:
            return
        began, outcome = time.time(), "ok"
        try:
            ways[number % len(ways)](key)
        except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
            outcome = repr(error)
        print(number, int(1000 * began), int(1000 * time.time()), outcome, flush=True)


if mode == "features":
    features()
else:
    count(client.incr, lambda key: client.eval(INCREMENT, 1, key),
          lambda key: client.pipeline().incr(key).get(key).execute(),
          lambda key: client.pipeline(transaction=IS_RECENT).incr(key).get(key).execute())

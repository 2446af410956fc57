"""Increments a key at the primary, and prints its value at a replica. The arguments are the Sentinel ports."""

import os
import sys

from redis.sentinel import Sentinel

nodes = [("127.0.0.1", int(port)) for port in sys.argv[1:]]
sentinel = Sentinel(nodes, sentinel_kwargs={}, password=os.environ["APP_PASSWORD"])
sentinel.master_for("mymaster").incr("runs")
replica = sentinel.slave_for("mymaster")
assert replica.info("replication")["role"] == "slave"
print(int(replica.get("runs")))

#!/usr/bin/env python3
"""Times 100,000 SETs of different keys as a pipeline and between MULTI and EXEC, in turns on one ring of three.

    ATOLL=build/atoll tests/bench/transactions.py

It exits with 1 if the best transaction takes more than twice as long as the best pipeline."""

import os
import sys
import threading
import time

from optimized import optimized_build

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))

from cluster import Cluster, wait_until  # noqa: E402
from resp_client import Client  # noqa: E402

COMMANDS, ROUNDS = 100_000, 3


def seconds_for(client: Client, commands: bytes, replies: bytes) -> float:
    began = time.monotonic()
    sender = threading.Thread(target=client.raw, args=[commands])
    sender.start()
    if client.file.read(len(replies)) != replies:
        sys.exit("found other replies, expected OK for each SET")
    sender.join()
    return time.monotonic() - began


def main() -> None:
    sets = b"".join(Client.encode("SET", "key:%d" % number, "value") for number in range(COMMANDS))
    transaction = Client.encode("MULTI") + sets + Client.encode("EXEC")
    done = b"+OK\r\n" * COMMANDS
    queued = b"+OK\r\n" + b"+QUEUED\r\n" * COMMANDS + b"*%d\r\n" % COMMANDS
    pipelines, transactions = [], []
    with Cluster(regions="eu", nodes=3) as cluster, Client(cluster.port("eu-1"), timeout=600) as client:
        wait_until("the node takes WATCH", lambda: client.call("WATCH", "key") == "OK")
        client.call("UNWATCH")
        for _ in range(ROUNDS):
            pipelines.append(seconds_for(client, sets, done))
            transactions.append(seconds_for(client, transaction, queued + done))
    ratio = min(transactions) / min(pipelines)
    print("pipeline {:.2f} s, transaction {:.2f} s: {:.2f} times".format(min(pipelines), min(transactions), ratio))
    sys.exit(ratio > 2)


if __name__ == "__main__":
    optimized_build()
    main()

#!/usr/bin/env python3
"""Measures the latency of HTTP reads beside 200 slow clients, relative to the same reads without them. A third of the
slow clients send half a head, a third send half a body, and a third ask for 8 MiB and read nothing.

    ATOLL=build/atoll tests/bench/slow_http.py [--reads 500]"""

import argparse
import contextlib
import os
import socket
import sys
import time

from optimized import optimized_build

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))
from cluster import Cluster  # noqa: E402
from http_node import Node  # noqa: E402

HTTP_PORT_OFFSET = 1000  # from a node's Redis port
SLOW_CLIENTS = 200
SLOW_REQUESTS = (b"GET /v1/kv/",
                 b"PUT /v1/kv/half HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\nx",
                 b"GET /v1/kv/large HTTP/1.1\r\nHost: x\r\n\r\n")


def measure(node: Node, reads: int) -> tuple[float, float]:
    """Returns the median and the longest time in milliseconds until a read succeeded."""
    took = []
    for _ in range(reads):
        began = time.perf_counter()
        assert node.insist("GET", "/v1/kv/small").status == 200
        took.append(1000 * (time.perf_counter() - began))
    return sorted(took)[reads // 2], max(took)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--reads", type=int, default=500)
    reads = parser.parse_args().reads
    with Cluster(regions="eu") as cluster, contextlib.ExitStack() as stack:
        node = Node(cluster.port("eu-1") + HTTP_PORT_OFFSET, [])
        node.insist("PUT", "/v1/kv/small", b"v")
        node.insist("PUT", "/v1/kv/large", b"v" * (8 << 20))
        alone = measure(node, reads)
        for number in range(SLOW_CLIENTS):
            connection = stack.enter_context(socket.socket())
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            connection.connect(("127.0.0.1", node.port))
            connection.sendall(SLOW_REQUESTS[number % len(SLOW_REQUESTS)])
        beside = measure(node, reads)
    print("alone                 median {:7.2f} ms, longest {:7.2f} ms".format(*alone))
    print("beside slow clients   median {:7.2f} ms, longest {:7.2f} ms".format(*beside))
    print("ratio                 median {:7.2f},    longest {:7.2f}".format(beside[0] / alone[0], beside[1] / alone[1]))


if __name__ == "__main__":
    optimized_build()
    main()

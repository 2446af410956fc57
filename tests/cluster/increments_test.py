#!/usr/bin/env python3
"""Writes of Redis and HTTP clients, while the nodes that coordinate their keys are killed: each request takes effect
once and gets its true reply (G7, hazard 7, hazard 8)."""

from concurrent.futures import ThreadPoolExecutor

from cluster import Cluster, ClusterTest, insist, main, wait_until
from http_node import Node
from resp_client import Client

CLIENTS, DEPTH = 18, 20
HTTP_PORT_OFFSET = 1000  # from a node's Redis port


class IncrementsTest(ClusterTest):
    def test_their_coordinators_are_killed(self):
        rounds, running = [0] * CLIENTS, True

        def work(number):
            counter, queue = "counter{}".format(number), "queue{}".format(number)
            with Client(cluster.port("eu-1"), timeout=60) as client:
                self.assertEqual(client.call("SADD", "left", number), 1)
                while running:
                    sums = [rounds[number] * DEPTH + i + 1 for i in range(DEPTH)]
                    client.raw(Client.encode("INCR", counter) * DEPTH)
                    self.assertEqual([client.read() for _ in sums], sums)
                    self.assertEqual(client.call("LPUSH", queue, *sums[:3]), 3)
                    for job in sums[:3]:
                        self.assertEqual(client.call("BRPOP", queue, 30), [queue.encode(), b"%d" % job])
                    pairs = [("text{}:{}".format(number, i), value) for i, value in enumerate(sums)]
                    self.assertEqual(client.call("MSET", *(word for pair in pairs for word in pair)), "OK")
                    self.assertEqual(client.call("MGET", *dict(pairs)), [b"%d" % value for value in sums])
                    self.assertEqual(client.call("SMOVE", "left", "right", number), 1)
                    self.assertEqual(client.call("SMOVE", "right", "left", number), 1)
                    rounds[number] += 1

        def work_through_http(number):
            node = Node(cluster.port("eu-1") + HTTP_PORT_OFFSET, [])
            while running:
                key, value = "http{}:{}".format(number, rounds[number] % DEPTH), 10 * rounds[number]
                self.assertEqual(node.call("PUT", "/v1/kv/" + key, str(value)).status, 204)
                self.assertEqual(node.call("POST", "/v1/counter/" + key).json(), {"value": value + 1})
                rounds[number] += 1

        def await_progress():
            goals = [count + 3 for count in rounds]
            wait_until("all clients go on", lambda: any(worker.done() for worker in workers) or all(
                count >= goal for count, goal in zip(rounds, goals)))

        with Cluster(regions="eu", nodes=3) as cluster, ThreadPoolExecutor(CLIENTS) as pool:
            with Client(cluster.port("eu-1")) as first:
                insist(first, "LLEN", "nothing")
            workers = [pool.submit(work if number % 3 else work_through_http, number) for number in range(CLIENTS)]
            try:
                for node in ("eu-2", "eu-3"):
                    wait_until("the node coordinates", lambda: cluster.status(node)["epochs_held"] > 0)
                    await_progress()
                    cluster.kill(node)
                    await_progress()
                    cluster.start(node)
                    wait_until("all nodes serve", lambda: all(cluster.status(one)["ready"] for one in cluster.names()))
                await_progress()
            finally:
                running = False
            for worker in workers:
                worker.result()


if __name__ == "__main__":
    main()

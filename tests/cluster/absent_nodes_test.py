"""What the cluster port tells its clients while a node is down (docs/reference/cluster-port.md)."""

from pathlib import Path

from cluster import Cluster, ClusterTest, insist, main, wait_until
from cluster_port_test import KEYS, call, owners
from resp_client import Client


def info(port, name):
    return int(dict(line.split(":") for line in call(port, "CLUSTER", "INFO").decode().split())[name])


class AbsentNodes(ClusterTest):
    def setUp(self):
        # Each node must own slots. The ring's seed is random, and with 16 partitions one seed in 200 leaves a node out.
        self.cluster = self.enterContext(Cluster(regions="eu", partitions=48, room_for=1))
        self.ports = [self.cluster.cluster_port(node) for node in self.cluster.names()]
        self.await_owners(self.ports)

    def await_owners(self, ports):
        wait_until("the slots have moved", lambda: all(set(owners(port)) == set(ports) for port in ports))

    def assert_listed_as_failed(self, port, name):
        lines = [line.split() for line in call(port, "CLUSTER", "NODES").splitlines()]
        self.assertEqual([line[:3] + line[7:] for line in lines[2:]],
                         [[name, b"127.0.0.1:%d@0" % self.ports[2], b"master,fail", b"disconnected"]])
        _, slots, _, (node,) = call(port, "CLUSTER", "SHARDS")[2]
        self.assertEqual((slots, node[1], node[-1]), ([], name, b"fail"))
        self.assertEqual([info(port, "cluster_known_nodes"), info(port, "cluster_size")], [3, 2])
        self.assertEqual(call(port, "CLUSTER", "REPLICAS", name), [])

    def test_a_dead_node_stays_listed_and_its_heir_gets_a_new_epoch(self):
        name, slot = call(self.ports[2], "CLUSTER", "MYID"), owners(self.ports[2]).index(self.ports[2])
        epochs = {port: info(port, "cluster_my_epoch") for port in self.ports}
        self.cluster.kill("eu-3")
        self.await_owners(self.ports[:2])
        with self.subTest("the epoch"):
            heir = owners(self.ports[0])[slot]
            self.assertGreater(info(heir, "cluster_my_epoch"), epochs[heir])
        self.assert_listed_as_failed(self.ports[0], name)

        epoch = info(self.ports[0], "cluster_my_epoch")
        self.cluster.kill("eu-1")
        self.cluster.start("eu-1")
        self.await_owners(self.ports[:2])
        self.assert_listed_as_failed(self.ports[0], name)
        self.assertGreater(info(self.ports[0], "cluster_my_epoch"), epoch)

    def test_subscribers_on_all_running_nodes_can_get_each_event_once(self):
        settings = Path(self.cluster.dir, "atolld.toml")
        settings.write_text(settings.read_text().replace("[cluster_port]", "[cluster_port]\nnotify_own_keys = true"))
        for node in ("eu-1", "eu-2"):
            self.cluster.kill(node)
            self.cluster.start(node)
        self.await_owners(self.ports)
        self.cluster.kill("eu-3")
        self.await_owners(self.ports[:2])
        writer, channel = self.enterContext(Client(self.cluster.port("eu-1"))), "__keyevent@0__:set"
        insist(writer, "CONFIG", "SET", "notify-keyspace-events", "E$")
        insist(writer, "DBSIZE")  # All elections have ended.
        plain = [self.enterContext(Client(self.cluster.port(node))) for node in ("eu-1", "eu-2")]
        sharded = [self.enterContext(Client(port)) for port in self.ports[:2]]
        for subscriber in plain + sharded:
            insist(subscriber, "SUBSCRIBE", channel)
        insist(writer, "MSET", *(word for key in KEYS for word in (key, 1)))
        for subscriber in plain:
            self.assertCountEqual([subscriber.read()[2] for _ in KEYS], KEYS)
        heard = []
        for subscriber in sharded:
            subscriber.send("PING")
            heard += [message[2] for message in iter(subscriber.read, [b"pong", b""])]
        self.assertCountEqual(heard, KEYS)


if __name__ == "__main__":
    main()

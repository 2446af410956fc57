"""What the tests of pub/sub share."""

from cluster import ClusterTest, wait_until
from resp_client import Client


class PubsubTest(ClusterTest):
    """The attribute `cluster` names the cluster."""

    def client(self, node):
        client = Client(self.cluster.port(node))
        self.addCleanup(client.close)
        return client

    def subscriber(self, node, name, command="SUBSCRIBE"):
        client = self.client(node)
        self.assertEqual(client.call(command, name), [command.lower().encode(), name.encode(), 1])
        return client

    def wait_for_count(self, node, channel, count):
        with Client(self.cluster.port(node)) as client:
            wait_until("{} counts {} subscribers of {}".format(node, count, channel),
                       lambda: client.call("PUBSUB", "NUMSUB", channel) == [channel.encode(), count])

    def wait_for_pubsub(self):
        for node in self.cluster.names():
            self.wait_for_count(node, "", 0)

    def assert_receives(self, subscriber, *payloads):
        self.assertEqual([subscriber.read()[-1] for _ in payloads], [str(payload).encode() for payload in payloads])

    def figure(self, node, name):
        return self.cluster.status(node)["pubsub"][name]

#!/usr/bin/env python3
"""Pub/sub on real processes: replies beside those of Valkey, delivery between nodes and regions, scripts,
transactions, permissions, and subscribers that do not read. pubsub_faults_test.py has the slow cases."""


from cluster import Cluster, main, wait_until
from limited_users import Users
from redis_server import Reference
from resp_client import Client, Error
from subscribers import PubsubTest

COUNT_AND_PUBLISH = "local n = redis.call('incr', KEYS[1]) return redis.call('publish', ARGV[1], ARGV[2] or n)"
# Each line is a command of the subscriber (s) or of the publisher (p). The order of several channels in one reply is
# left out, because Redis has none.
DIALOGUE = """
    s UNSUBSCRIBE; s PUNSUBSCRIBE a; s SUBSCRIBE; s SUBSCRIBE a b a; s PSUBSCRIBE a* [b-c]?; s SSUBSCRIBE a;
    s PING; s PING x; s GET k; s GET; s NOSUCH; p PUBLISH a 1; p PUBLISH bc 2; p PUBLISH none 3; p SPUBLISH a 4;
    p SPUBLISH ab 5; p PUBSUB NUMSUB a z; p PUBSUB NUMSUB; p PUBSUB NUMPAT; p PUBSUB CHANNELS b*;
    p PUBSUB SHARDCHANNELS; p PUBSUB SHARDNUMSUB a b; p PUBSUB CHANNELS a b; p PUBSUB NUMPAT x; p PUBSUB;
    p PUBLISH a; s UNSUBSCRIBE z a; s UNSUBSCRIBE; s UNSUBSCRIBE; s PUNSUBSCRIBE a*; s PUNSUBSCRIBE; s PING;
    s SUNSUBSCRIBE; s PING; s SUBSCRIBE a; p MULTI; p PUBLISH a 6; p PUBSUB NUMPAT; p EXEC;
    p EVAL return(redis.call('publish','a',7)) 0; s RESET; s PING; p PUBLISH a 8; s SUBSCRIBE a; s QUIT"""


def dialogue(port, protocol):
    """Returns all bytes that the two clients receive. A PING after each command makes the subscriber catch up."""
    heard = b""
    with Client(port) as subscriber, Client(port) as publisher:
        subscriber.call("HELLO", protocol)
        for who, *words in (line.split() for line in DIALOGUE.split(";")):
            if who == "p":
                heard += repr(publisher.call(*words)).encode()
            else:
                subscriber.send(*words)
            if words == ["QUIT"]:
                return heard + subscriber.file.read()
            subscriber.send("PING", "caught-up")
            while not heard.endswith(b"caught-up\r\n"):
                heard += subscriber.file.readline()
            heard += b"|"


class OneNode(PubsubTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu", nodes=1))

    def test_replies_are_those_of_redis(self):
        port = self.enterContext(Reference()).port
        for protocol in (2, 3):
            ours, theirs = dialogue(self.cluster.port("eu-1"), protocol), dialogue(port, protocol)
            self.assertEqual(ours.split(b"|"), theirs.split(b"|"))

    def test_subscribers_are_listed(self):
        wait_until("earlier subscribers are gone", lambda: self.figure("eu-1", "subscriptions") == 0)
        subscriber, client = self.subscriber("eu-1", "listed"), self.client("eu-1")
        self.assertRegex(client.call("CLIENT", "LIST", "TYPE", "pubsub"), rb"^id=\d+ .* flags=P db=0 sub=1 .*\n$")
        self.assertIn(b"pubsub_channels:1\r\n", client.call("INFO", "stats"))
        subscriber.close()
        self.wait_for_count("eu-1", "listed", 0)

    def test_a_subscriber_that_does_not_read_is_disconnected_and_others_go_on_g9(self):
        stalled, reading = self.subscriber("eu-1", "much"), self.subscriber("eu-1", "much")
        publisher = self.client("eu-1")
        payload, sent = "x" * (1 << 20), 0
        while publisher.call("PUBLISH", "much", payload) == 2:
            self.assert_receives(reading, payload)
            sent += 1
            self.assertLess(sent, 64)  # The sockets hold some megabytes, too.
        self.assertGreaterEqual(sent, 8)
        self.assert_receives(reading, payload)
        self.assertLess(len(stalled.file.read()), sent << 20)
        self.assertEqual(self.figure("eu-1", "disconnected"), 1)
        largest = "x" * (16 << 20)
        self.assertEqual([publisher.call("PUBLISH", "much", one) for one in (largest, "next")], [1, 1])
        self.assert_receives(reading, largest, "next")

    def test_what_cannot_be_done_is_refused(self):
        client = self.client("eu-1")
        for command in ("SUBSCRIBE", "PSUBSCRIBE"):
            self.assertRegex(str(client.call(command, "a", "x" * 1025)), "^TOOLARGE .* at most 1024")
        self.assertRegex(str(client.call("PUBLISH", "x" * 1025, "")), "^TOOLARGE")
        self.assertRegex(str(client.call("EVAL_RO", "return redis.call('publish', 'a', 1)", 0)), "^ERR Write commands")
        self.assertEqual(client.call("MULTI"), "OK")
        self.assertRegex(str(client.call("SUBSCRIBE", "a")), "^NOTOFFERED")
        self.assertRegex(str(client.call("EXEC")), "^EXECABORT")


class TwoRegions(PubsubTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu,us", nodes=2, partitions=8))

    def setUp(self):
        self.wait_for_pubsub()

    def subscribers(self, channel):
        clients = [self.subscriber(node, channel) for node in ("eu-1", "eu-2", "us-1")]
        for node in self.cluster.names():
            self.wait_for_count(node, channel, 3)
        return clients

    def test_a_confirmed_subscriber_gets_the_next_message_of_its_region(self):
        publisher = self.client("eu-1")
        for number in range(20):
            subscriber = self.subscriber("eu-2", "{}:*".format(number), "PSUBSCRIBE")
            publisher.call("PUBLISH", "{}:x".format(number), number)
            self.assert_receives(subscriber, number)

    def test_commands_scripts_and_transactions_of_a_pipeline_arrive_in_order(self):
        subscribers, publisher = self.subscribers("ordered"), self.client("eu-1")
        commands = []
        for number in range(0, 200, 5):
            key = "ordered:{}".format(number)
            commands += [("EVAL", COUNT_AND_PUBLISH, 1, key, "ordered", number), ("PUBLISH", "ordered", number + 1),
                         ("MULTI",), ("PUBLISH", "ordered", number + 2),
                         ("EVAL", COUNT_AND_PUBLISH, 1, key, "ordered", number + 3), ("INCR", key), ("EXEC",),
                         ("EVAL", "return redis.call('publish', 'ordered', ARGV[1])", 0, number + 4)]
        publisher.raw(b"".join(Client.encode(*words) for words in commands))
        replies = [publisher.read() for _ in commands]
        self.assertEqual(replies[:8], [3, 3, "OK", "QUEUED", "QUEUED", "QUEUED", [3, 3, 3], 3])
        for subscriber in subscribers:
            self.assert_receives(subscriber, *range(200))

    def test_a_script_before_a_move_publishes_once(self):
        subscriber, publisher = self.subscriber("eu-1", "moved"), self.client("eu-1")
        script = "redis.call('publish', 'moved', 'once') return redis.call('sadd', KEYS[1], 'm')"
        for words in (("MULTI",), ("EVAL", script, 1, "from"), ("SMOVE", "from", "to", "m")):
            publisher.call(*words)
        self.assertEqual(publisher.call("EXEC"), [1, 1])
        publisher.call("PUBLISH", "moved", "next")
        self.assert_receives(subscriber, "once", "next")

    def test_what_fails_publishes_nothing(self):
        subscribers, publisher, rival = self.subscribers("failed"), self.client("eu-1"), self.client("eu-2")
        failing = "redis.call('publish', 'failed', 'script') error('no')"
        self.assertIsInstance(publisher.call("EVAL", failing, 1, "failed"), Error)
        for end in ("DISCARD", "EXEC"):
            self.assertEqual(publisher.call("WATCH", "failed"), "OK")
            rival.call("INCR", "failed")
            for words in (("MULTI",), ("PUBLISH", "failed", end), ("EVAL", COUNT_AND_PUBLISH, 1, "failed", "failed")):
                publisher.call(*words)
            self.assertIn(publisher.call(end), ("OK", None))
        publisher.call("PUBLISH", "failed", "only this")
        for subscriber in subscribers:
            self.assert_receives(subscriber, "only this")

    def test_z_a_restarted_node_loses_its_subscribers_and_publishes_at_once(self):
        subscribers = self.subscribers("restart")
        self.cluster.kill("eu-2")
        self.cluster.start("eu-2")
        self.client("eu-2").call("PUBLISH", "restart", "again")
        self.assert_receives(subscribers[0], "again")
        self.wait_for_count("us-2", "restart", 2)


class Permissions(PubsubTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu", nodes=1, secure=True))
        cls.users = Users(cls.cluster)
        cls.users.add("shop", "--write", "shop:*", "--read", "motd")
        cls.users.add("chat", "--subscribe", "room:*", "--subscribe", "lobby")
        cls.users.wait_for_reload()

    def user(self, name):
        client, _ = self.users.redis(name)
        self.addCleanup(client.close)
        return client

    def test_a_user_has_only_its_own_channels(self):
        self.user("ops").call("SUBSCRIBE", "secret")
        shop = self.user("shop")
        for words in (("SUBSCRIBE", "shop:a", "secret"), ("PSUBSCRIBE", "*"), ("PSUBSCRIBE", "shop*"),
                      ("PSUBSCRIBE", "motd*"), ("SSUBSCRIBE", "secret"), ("PUBLISH", "motd", 1),
                      ("PUBSUB", "NUMSUB", "secret"), ("EVAL", COUNT_AND_PUBLISH, 1, "shop:n", "secret")):
            self.assertRegex(str(shop.call(*words)), "^NOPERM", words)
        self.assertEqual((shop.call("PUBSUB", "CHANNELS"), shop.call("GET", "shop:n")), ([], None))
        self.assertEqual(shop.call("CLIENT", "LIST").count(b"\n"), 1)
        subscriber = self.user("shop")
        self.assertEqual(subscriber.call("PSUBSCRIBE", "shop:?")[2], 1)
        self.assertEqual(shop.call("EVAL", COUNT_AND_PUBLISH, 1, "shop:n", "shop:a"), 1)
        for words in (("MULTI",), ("INCR", "shop:n"), ("EVAL", COUNT_AND_PUBLISH, 1, "shop:n", "secret"),
                      ("EVAL", COUNT_AND_PUBLISH, 1, "shop:n", "shop:a")):
            shop.call(*words)
        self.assertRegex(str(shop.call("EXEC")), r"^\[2, Error\(.NOPERM.*, 1\]$")
        self.assert_receives(subscriber, 1, 3)

    def test_a_subscriber_loses_the_channels_that_its_next_user_may_not_have(self):
        publisher, password = self.user("ops"), self.users.passwords["shop"]
        for change in (("AUTH", "shop", password), ("HELLO", 3, "AUTH", "shop", password)):
            subscriber = self.user("ops")
            subscriber.call("HELLO", 3)
            for words in (("SUBSCRIBE", "motd"), ("SUBSCRIBE", "hidden"), ("PSUBSCRIBE", "h*"),
                          ("SSUBSCRIBE", "hidden"), ("MULTI",)):
                subscriber.call(*words)
            self.assertRegex(str(subscriber.call(*change)), "^NOTOFFERED")
            subscriber.call("DISCARD")
            self.assertNotIsInstance(subscriber.call(*change), Error)
            self.assertEqual((publisher.call("PUBLISH", "hidden", 1), publisher.call("SPUBLISH", "hidden", 1)), (0, 0))
            publisher.call("PUBLISH", "motd", 2)
            self.assertEqual([subscriber.read()[:2] for _ in range(4)],
                             [[b"unsubscribe", b"hidden"], [b"punsubscribe", b"h*"], [b"sunsubscribe", b"hidden"],
                              [b"message", b"motd"]])
            self.assertEqual(subscriber.call("UNSUBSCRIBE"), [b"unsubscribe", b"motd", 0])

    def test_a_subscriber_is_disconnected_when_its_permission_ends(self):
        in_room, in_lobby = self.user("chat"), self.user("chat")
        in_room.call("SUBSCRIBE", "room:1")
        in_lobby.call("SUBSCRIBE", "lobby")
        self.users.access("remove", "chat", "--subscribe", "room:*")
        self.assertTrue(in_room.at_end())
        self.assertEqual(self.user("ops").call("PUBLISH", "lobby", "still here"), 1)
        self.assert_receives(in_lobby, "still here")
        self.assertGreaterEqual(self.users.metric("atoll_pubsub_delivered_total"), 1)


if __name__ == "__main__":
    main()

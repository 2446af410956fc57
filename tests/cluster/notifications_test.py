#!/usr/bin/env python3
"""Keyspace notifications on real processes. tests/sim/notification_runs.cc has the failovers and restarts."""

from pathlib import Path

from cluster import Cluster, insist, main, wait_until
from http_node import Node
from limited_users import HTTP_PORT_OFFSET, Users
from redis_server import Reference
from resp_client import Client, Error
from subscribers import PubsubTest

SETTING = "notify-keyspace-events"
MANY = " ".join(map(str, range(5000)))
LIKE_REDIS = f"""
    SET s 1; SET s 2; SET s 3 NX; INCR s; INCR c; INCR c; SET s 4 EX 900; SET s 5 KEEPTTL; EXPIRE s 990; PERSIST s;
    PERSIST s; GETEX s EX 900; SET s 6; GETDEL s; DEL s; EXPIRE c 900; INCR c; DEL c;
    SADD a x y; SADD a x; SREM a z; EXPIRE a 900; SADD a z; SREM a x; SREM a y z; SADD a x; SET a 1; DEL a;
    HSET h f 1 g 2; HSET h f 1; HINCRBY h f 1; HSETNX h f 1; HDEL h f; HDEL h g; HINCRBY h f 1; DEL h;
    ZADD z 1 a 2 b; ZADD z 1 a; ZADD z 3 a; ZINCRBY z 1 a; ZREM z a; ZREM z b;
    RPUSH l a b c; LPUSH l d; LSET l 0 e; LINSERT l BEFORE b f; LREM l 0 f; RPOPLPUSH l l; LPOP l; RPOP l; DEL l;
    LPUSH l a; LPOP l; RPUSH l a b; RPOP l 2; RPUSH l a b; LREM l 1 a; RPOPLPUSH l l; BLPOP l 1;
    XADD x 1 f v; XADD x 2 f v; XGROUP CREATE x g 0; XREADGROUP GROUP g c COUNT 1 STREAMS x >;
    XREADGROUP GROUP g c STREAMS x >; XACK x g 1; XGROUP SETID x g 0; XDEL x 1; XGROUP DESTROY x g; DEL x;
    SADD big x {MANY}; SREM big {MANY}; RPUSH long {MANY}; LPOP long 4999; DEL long;
    EVAL redis.call('set','a',1);redis.call('sadd','b',1);redis.call('expire','b',900) 2 a b"""
# The rows follow the table of names in docs/reference/notifications.md.
UNLIKE_REDIS = {
    "APPEND s a": "s:set", "SETBIT s 1 0": "s:set", "PFADD p a": "p:set", "INCRBYFLOAT f 0.5": "f:incrby",
    "HINCRBYFLOAT h f 0.5": "h:hincrby", "HEXPIRE h 900 FIELDS 1 f": "h:hexpire", "HPERSIST h FIELDS 1 f": "h:hpersist",
    "SADD a x y": "a:sadd", "SPOP a": "a:srem", "SUNIONSTORE b a": "b:sadd", "RENAME b c": "b:del c:sadd",
    "ZADD z 1 a": "z:zadd", "ZPOPMIN z": "z:zrem z:del", "RPUSH l a b": "l:rpush", "LTRIM l 0 0": "l:rpop",
    "EVAL redis.call('lpop','l') 1 l": "l:lrem l:del",
    "XADD x 1 f v": "x:xadd", "XTRIM x MAXLEN 0": "x:xdel", "XSETID x 9": "",
    "EXPIRE s -1": "s:del",  # Redis has this name too, whereas Valkey says "expired".
}


def read_until_mark(subscriber, client):
    """Returns the channels and payloads of all messages so far. Both clients use the only node."""
    client.call("PUBLISH", "__keyspace@0__:mark", "mark")
    return list(iter(lambda: tuple(subscriber.read()[-2:]), (b"__keyspace@0__:mark", b"mark")))


def events_of_commands(port, database, flags, lines):
    with Client(port) as client, Client(port) as subscriber:
        client.call("SELECT", database)
        insist(client, "CONFIG", "SET", SETTING, flags)
        subscriber.call("PSUBSCRIBE", "__key*")
        for line in lines:
            insist(client, *line.split())
            client.call("EXISTS", "big", "long")  # A large update is acknowledged before it is merged.
            yield read_until_mark(subscriber, client)


def pipeline(client, commands):
    client.raw(b"".join(Client.encode(*words) for words in commands))
    errors = [reply for reply in (client.read() for _ in commands) if isinstance(reply, Error)]
    assert not errors, errors[0]


class OneNode(PubsubTest):
    @classmethod
    def setUpClass(cls):
        cls.cluster = cls.enterClassContext(Cluster(regions="eu", nodes=1))

    def listen(self, flags):
        client = self.client("eu-1")
        insist(client, "CONFIG", "SET", SETTING, flags)
        return self.subscriber("eu-1", "__key*", "PSUBSCRIBE"), client

    def test_events_are_those_of_redis(self):
        lines = LIKE_REDIS.replace("\n", " ").split("; ")
        ports = self.cluster.port("eu-1"), self.enterContext(Reference()).port
        for line, ours, theirs in zip(lines, *(list(events_of_commands(port, 1, "KEAn", lines)) for port in ports)):
            with self.subTest(line.strip()[:50]):
                self.assertEqual(ours, theirs)

    def test_other_commands_are_named_by_their_effects(self):
        found = [b" ".join(channel.split(b":")[1] + b":" + event for channel, event in events).decode()
                 for events in events_of_commands(self.cluster.port("eu-1"), 2, "KA", UNLIKE_REDIS)]
        self.assertEqual(found, list(UNLIKE_REDIS.values()))

    def test_a_hash_ends_with_its_last_field(self):
        subscriber, client = self.listen("KA")
        client.call("HSET", "fields", "a", 1, "b", 2)
        pipeline(client, [("MULTI",), ("HPEXPIRE", "fields", 300, "FIELDS", 1, "a"),
                          ("HPEXPIRE", "fields", 400, "FIELDS", 1, "b"), ("EXEC",)])
        self.assert_receives(subscriber, "hset", "hexpire", "hexpired", "hexpired", "del")

    def test_a_flush_reports_each_key(self):
        subscriber, client = self.listen("Eg")
        keys = [b"%d" % i for i in range(300)] + [b"\xff__:" * 10_000]
        pipeline(client, [("SELECT", 3), *(("SET", key, 1) for key in keys), ("FLUSHDB",)])
        self.assertCountEqual(read_until_mark(subscriber, client), [(b"__keyevent@3__:del", key) for key in keys])

    def test_reply_records_have_no_events(self):
        subscriber, client = self.listen("EA")
        node = Node(self.cluster.port("eu-1") + HTTP_PORT_OFFSET, [])
        node.call("PUT", "/v1/kv/order", b"1", {"Idempotency-Key": "once"})
        self.assertEqual(read_until_mark(subscriber, client), [(b"__keyevent@0__:set", b"order")])

    def test_other_settings_are_refused(self):
        _, client = self.listen("Ex")
        for words in ((SETTING, "Em"), (SETTING, "E?"), (SETTING, "KA", "port", 1), ("port", 1)):
            self.assertRegex(str(client.call("CONFIG", "SET", *words)), "^ERR ")
        pipeline(client, [("MULTI",), ("CONFIG", "GET", "notify*"), ("CONFIG", "SET", SETTING, "")])
        self.assertEqual(client.call("EXEC"), [[SETTING.encode(), b"xE"], "OK"])

    def test_a_subscription_to_an_unpublished_event_works_and_is_logged(self):
        self.listen("Ex")
        self.subscriber("eu-1", "__keyevent@0__:append")
        log = Path(self.cluster.node_dir("eu-1"), "log.txt")
        wait_until("the node warns", lambda: "the event 'append' is never" in log.read_text())


class TwoRegions(PubsubTest):
    def test_every_partition_reports_expiries_while_a_region_is_cut_off(self):
        self.cluster = cluster = self.enterContext(Cluster(regions="eu,us", nodes=2, partitions=8))
        self.wait_for_pubsub()
        client, far = self.client("eu-1"), self.client("us-1")
        self.assertEqual(client.call("CONFIG", "SET", SETTING, "Egx"), "OK")
        self.assertEqual(self.client("eu-2").call("CONFIG", "GET", SETTING)[1], b"gxE")
        self.assertEqual(far.call("CONFIG", "GET", SETTING)[1], b"")
        channel = "__keyevent@0__:expired"
        subscriber, elsewhere = self.subscriber("eu-2", channel), self.subscriber("us-1", channel)
        subscriber.call("SUBSCRIBE", "__keyevent@0__:del")
        sharded = [self.enterContext(Client(cluster.cluster_port(node))) for node in cluster.names("eu")]
        for one in sharded:
            one.call("SUBSCRIBE", channel)
        cluster.cut("eu", "us")
        keys = [b"key%d" % i for i in range(100)]
        for key in keys:
            insist(client, "SET", key, 1, "PX", 200)
        self.assertCountEqual([subscriber.read()[1:] for _ in keys], [[channel.encode(), key] for key in keys])
        cluster.heal()
        wait_until("the keys are removed",
                   lambda: sum(node["expired"] for node in cluster.statuses().values()) >= len(keys))
        insist(far, "SET", "far", 1, "PX", 200)
        self.assert_receives(subscriber, "far")
        for one in sharded:  # A published message could overtake the event of another node.
            self.assertCountEqual([one.read()[-1] for _ in range(len(keys) + 1)], keys + [b"far"])
        far.call("PUBLISH", channel, "end")
        self.assert_receives(elsewhere, "end")
        client.call("PUBLISH", channel, "end")
        for one in sharded:
            self.assert_receives(one, "end")


class WithUsers(PubsubTest):
    def test_users_change_and_hear_only_what_they_may(self):
        users = Users(self.enterContext(Cluster(regions="eu", nodes=1, secure=True)))
        users.add("app", "--write", "own*", "--subscribe", "__key*")
        users.wait_for_reload()
        ops, app = (self.enterContext(users.redis(name)[0]) for name in ("ops", "app"))
        self.assertRegex(str(app.call("CONFIG", "SET", SETTING, "KEA")), "^ERR .*'operate'")
        pipeline(app, [("MULTI",), ("SET", "own", 0), ("CONFIG", "SET", SETTING, "KEA")])
        self.assertRegex(str(app.call("EXEC")), "^EXECABORT nothing was done: ERR .*'operate'")
        self.assertEqual(app.call("EXISTS", "own"), 0)
        self.assertEqual([one.call("CONFIG", "SET", SETTING, "KEA") for one in (ops, app)], ["OK", "OK"])
        app.call("PSUBSCRIBE", "__key*")
        insist(ops, "MSET", "secret", 1, "secret__:own", 1, "own", 1)
        self.assertEqual(read_until_mark(app, ops), [(b"__keyspace@0__:own", b"set"), (b"__keyevent@0__:set", b"own")])


if __name__ == "__main__":
    main()

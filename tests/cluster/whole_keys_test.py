#!/usr/bin/env python3
"""Commands that delete, replace or copy a whole key follow the rules of SET while two regions are cut apart."""

import hashlib
import json

from backups import pipeline
from changes_test import FeedTest, http, with_feed
from cluster import insist, main, wait_until
from resp_client import Client

# For each type, these are the commands that write a number, and those that read it.
TYPES = {"string": ("SET {} {}", "GET {}"),
         "counter": ("INCRBY {} {}", "GET {}"),
         "set": ("SADD {} {}", "SMEMBERS {}"),
         "hash": ("HSET {} f {}", "HVALS {}"),
         "sums": ("HINCRBY {} f {}", "HVALS {}"),
         "zset": ("ZADD {} {} f", "ZSCORE {} f"),
         "list": ("RPUSH {} {}", "LRANGE {} 0 -1"),
         "stream": ("XADD {} * f {}", "XRANGE {} - +")}
# This script writes more entries than one step of XTRIM removes.
FILL = "for i = 1, 10005 do redis.call('XADD', KEYS[1], '*', 'f', 1) if ARGV[1] ~= '1' then break end end"
KINDS = TYPES | {"ids": ("XADD {} 1-1 f {}", "XRANGE {} - +"),
                 "long": ("EVALSHA " + hashlib.sha1(FILL.encode()).hexdigest() + " 1 {} {}", "XRANGE {} - +")}
SCRIPT = "for _, line in ipairs(ARGV) do redis.call(unpack(cjson.decode(line))) end"
OLD, NEW = 1, 2


def run(client, text, key=""):
    """Runs commands in one pipeline, or after `EVAL;` in a script. K is the key, and S the key of a source."""
    names = {"K": key, "S": key + ":source"}
    if "PAYLOAD" in text:
        names["PAYLOAD"] = client.call("DUMP", names["S"])
    commands = [[names.get(word, word) for word in line.split()] for line in text.split(";")]
    if commands[0] == ["EVAL"]:
        commands = [["EVAL", SCRIPT, 1, key, *map(json.dumps, commands[1:])]]
    return pipeline(client, commands)[-1]


def numbers(client, kind, key):
    reply = run(client, KINDS[kind][1].format("K"), key) or []
    if "XRANGE" in KINDS[kind][1]:
        reply = [fields[1] for _, fields in reply]
    return sorted(map(int, reply if isinstance(reply, list) else [reply]))


def cases(kinds, *texts):
    """Names a key for each type and command. Only with a hash tag are the key and its source in one group."""
    return {name.format(kind + ":" + text.replace(" ", "_")): (kind, text) for kind in kinds for text in texts
            for name in ["{{{}}}"] + ["{}"] * (" S " in text and not text.startswith("EVAL"))}


class WholeKeysTest(FeedTest):
    def setUp(self):
        super().setUp()
        self.use(self.enterContext(with_feed(regions="eu,us", nodes=1)))
        self.eu, self.us = (self.enterContext(Client(self.cluster.port(name))) for name in ("eu-1", "us-1"))
        for client in (self.eu, self.us):
            insist(client, "DBSIZE")

    def cut(self):
        self.settle()
        self.cluster.cut("eu", "us")

    def heal(self):
        self.cluster.heal()
        self.settle()

    def conflicts(self):
        found = {}
        for conflict in map(json.loads, self.cluster.atoll("conflicts", "--json").splitlines()):
            found.setdefault(conflict["key"], []).append(conflict)
        return found

    def marks(self):
        return sum(status["baselines_waiting"] for status in self.cluster.statuses().values())

    def items(self, key):
        items = self.eu.call("LRANGE", key, 0, -1)
        self.assertEqual((self.us.call("LRANGE", key, 0, -1), self.us.call("LLEN", key)), (items, len(items)), key)
        return b" ".join(items).decode()

    def extend_only_in_us(self, keys):
        """Leaves the regions cut apart. The keys hold OLD, and have expired only in eu. Their sources hold NEW."""
        for seconds in (3, 12, 48):  # On a busy machine, the extension may come too late.
            self.heal()
            self.eu.call("FLUSHALL")
            for end, value in ("", OLD), (":source", NEW):
                pipeline(self.eu, [KINDS[kind][0].format(key + end, value).split() for key, (kind, _) in keys.items()])
            pipeline(self.eu, [("EXPIRE", key, seconds) for key in keys])
            self.cut()
            if all(pipeline(self.us, [("EXPIRE", key, 3600) for key in keys])):
                return wait_until("the keys expire in eu", lambda: self.eu.call("EXISTS", *keys) == 0)
        self.fail("the TTLs could not be extended in time")

    def test_an_extended_key_is_discarded_only_by_commands_that_overwrite_it(self):
        deleted = (cases(TYPES, "DEL K", "UNLINK K", "PEXPIREAT K 1", "EVAL; DEL K", "EVAL; SET K 3; DEL K")
                   | cases(["string", "set"], "SUNIONSTORE K none", "ZUNIONSTORE K 1 none", "SORT none STORE K",
                           "BITOP OR K none", "EXPIRE K 0 LT")
                   | cases(["string", "counter"], "GETDEL K", "GETEX K PXAT 1")
                   | cases(["set"], "SREM K 1") | cases(["zset"], "ZREM K f") | cases(["hash", "sums"], "HDEL K f"))
        replaced = (cases(TYPES, "RENAME S K", "COPY S K REPLACE", "RESTORE K 0 PAYLOAD REPLACE", "EVAL; RENAME S K")
                    | cases(["string"], "MULTI; DEL K; SETNX K 2; EXEC") | cases(["list"], "SORT S STORE K")
                    | cases(["list"], "MULTI; LTRIM K 1 0; RPUSH K 2; EXEC", "RPUSH K 3; LTRIM K 1 0; RPUSH K 2")
                    | cases(["hash"], "HGETDEL K FIELDS 1 f; HSETNX K f 2"))
        joined = (cases(TYPES, "RENAMENX S K", "COPY S K", "RESTORE K 0 PAYLOAD", "EVAL; RENAMENX S K")
                  | cases(["string"], "BITOP OR K S K"))
        kept = (cases(TYPES, "EXPIRE K 0 NX", "RENAMENX S K; RENAME K S", "SORT K STORE K", "SUNIONSTORE K K")
                | cases(["set"], "GETDEL K", "SMOVE K S 1"))
        by_http = {"any": ("set", "kv"), "same": ("set", "set"), "other": ("hash", "set")}
        by_redis = deleted | replaced | joined | kept
        self.extend_only_in_us(by_redis | by_http)
        with Client(self.cluster.port("eu-1")) as watcher:
            watcher.call("WATCH", "{string:DEL_K}", "{string:PEXPIREAT_K_1}", "{set:SREM_K_1}")
            replies = {key: run(self.eu, text, key) for key, (_, text) in by_redis.items()}
            self.assertEqual(run(watcher, "MULTI; PING; EXEC"), ["PONG"])
        self.assertEqual([key for key in deleted if replies[key]], [])
        for key, (_, path) in by_http.items():
            self.assertEqual(http(self.cluster).call("DELETE", f"/v1/{path}/{key}").status, 404)
        self.heal()
        conflicts = self.conflicts()
        for key in (key for key, (kind, _) in joined.items() if kind == "list"):
            self.assertEqual(self.items(key), str(NEW), key)
        lost = {key: [int(one["value"].removeprefix("1:").rstrip(",")) for one in conflicts[key]] for key in conflicts}
        for group, expected in (deleted, 0), (replaced, NEW), (joined, OLD + NEW), (kept, OLD):
            with self.subTest(expected=expected):
                sums = {key: sum(numbers(self.us, kind, key) + lost.get(key, [])) for key, (kind, _) in group.items()}
                self.assertEqual([(key, found) for key, found in sums.items() if found != expected], [])
        self.assertEqual([self.us.call("EXISTS", key) for key in by_http], [0, 0, 1])

    def test_a_copy_onto_an_extended_list_keeps_that_list_as_a_conflict_and_hides_no_push(self):
        keys = cases(["list"], "COPY S K", "EXPIRE S 600; RENAMENX S K")
        self.extend_only_in_us(keys)
        for key, (_, text) in keys.items():
            run(self.us, "RPUSH K p", key)
            run(self.eu, text, key)
        self.heal()
        self.assertEqual({self.items(key) for key in keys}, {f"{NEW} p"})
        for (conflict,) in self.conflicts().values():
            self.cluster.atoll("conflicts", "restore", conflict["id"], "--yes")
        self.settle()
        self.assertEqual({self.items(key) for key in keys}, {f"{OLD} p"})

    def test_a_removal_by_value_or_range_discards_extended_items(self):
        removed = (cases(["stream"], "XTRIM K MAXLEN 0", "EVAL; XTRIM K MINID 9999999999999", "XADD K MAXLEN 0 * f 2")
                   | cases(["zset"], "ZREMRANGEBYSCORE K 0 1", "ZREMRANGEBYLEX K - +", "ZREMRANGEBYRANK K 0 -1",
                           "MULTI; ZADD K 2 g; ZREMRANGEBYSCORE K 0 2; EXEC")
                   | cases(["list"], "LREM K 0 1", "RPUSH K 1; LREM K 0 1") | cases(["ids"], "XDEL K 1-1")
                   | cases(["long"], "XTRIM K MAXLEN 0"))
        kept = (cases(["stream"], "XTRIM K MAXLEN 1", "XTRIM K MINID 1", "XDEL K 1-1")
                | cases(["zset"], "ZREMRANGEBYSCORE K (1 2", "ZPOPMIN K") | cases(["list"], "LREM K 0 2", "LPOP K"))
        self.eu.call("SCRIPT", "LOAD", FILL)
        self.extend_only_in_us(removed | kept)
        for key, (_, text) in (removed | kept).items():
            reply = run(self.eu, text, key)
            self.assertTrue(not reply or ";" in text or "XADD" in text, (key, reply))
        self.heal()
        self.assertEqual([key for key, (kind, _) in (removed | kept).items() if numbers(self.us, kind, key)], [*kept])

    def test_a_first_ttl_covers_concurrent_writes_unless_they_follow_a_delete(self):
        # Each story has the commands from before the cut, those of eu before its EXPIRE, and those of us.
        covered = [("PING", write, write) for write in ("APPEND K a", "SETBIT K 1 1", "PFADD K a", "SETRANGE K 0 a")]
        covered += [(write, "PING", write) for write in ("HSET K f 1", "SADD K a", "ZADD K 1 a")]
        covered += [("RPUSH K a", "PING", "RPUSH K b; LPOP K"), ("XADD K * f 1", "PING", "XADD K MAXLEN 1 * f 2")]
        spared = [(write, "PING", f"{way}{removal}; {write}") for way in ("", "EVAL; ") for write, removal in (
            ("APPEND K a", "DEL K"), ("HSET K f 1", "DEL K"), ("HSET K f 1", "HDEL K f"), ("SADD K a", "SPOP K"),
            ("ZADD K 1 a", "ZPOPMIN K"), ("RPUSH K a", "LPOP K"), ("RPUSH K a", "LTRIM K 1 0"),
            ("SADD K a", "RENAME K S"), ("SADD K a", "SUNIONSTORE K K"), ("XADD K * f 1", "DEL K"))]
        stories = {f"{{{number}}}": story for number, story in enumerate(covered + spared)}
        for key, (before, _, _) in stories.items():
            run(self.eu, before, key)
        self.cut()
        for key, (_, in_eu, in_us) in stories.items():
            self.assertEqual(run(self.eu, in_eu + "; EXPIRE K 3600", key), 1)
            run(self.us, in_us, key)
        self.heal()
        for client in (self.eu, self.us):
            self.assertEqual([story for key, story in stories.items() if client.call("TTL", key) == -1], spared)

    def test_delete_marks_are_invisible_and_go_when_the_regions_meet(self):
        self.cut()
        for key in ["absent", *TYPES]:
            run(self.eu, "SADD K a; DEL K; RPUSH K a; LPOP K", key)
        pipeline(self.eu, [write.format(kind, NEW).split() for kind, (write, _) in TYPES.items()])
        self.assertGreaterEqual(self.marks(), len(TYPES) + 1)  # The scrub may have noted a mark for a second time.
        self.assertEqual([numbers(self.eu, kind, kind) for kind in TYPES], [[NEW]] * len(TYPES))
        self.assertEqual((self.eu.call("DBSIZE"), self.eu.call("KEYS", "a*")), (len(TYPES), []))
        self.by_command()
        self.assert_equal_to("eu-1")
        self.heal()
        self.assertEqual(self.conflicts(), {})
        wait_until("the marks are gone", lambda: self.marks() == 0)

    def test_the_timer_and_the_mark_of_an_emptied_queue_go_before_its_ttl_ends(self):
        for command in ("RPUSH queue a", "EXPIRE queue 3600", "LPOP queue"):
            run(self.eu, command)

        def has_timer():
            replicas = json.loads(self.cluster.atoll("inspect", "queue", "--json", check=False))["replicas"]
            return any(replica["timers"] for replica in replicas)

        wait_until("the timer and the mark are gone", lambda: not has_timer() and self.marks() == 0)
        self.assertEqual(run(self.eu, "RPUSH queue b; TTL queue"), -1)

    def test_two_regions_create_a_member_and_the_increment_counts_last(self):
        self.cut()
        run(self.eu, "ZINCRBY z -1 m")
        run(self.us, "ZADD z GT -5 m")
        self.heal()
        self.assertEqual([client.call("ZSCORE", "z", "m") for client in (self.eu, self.us)], [b"-6"] * 2)

    def test_a_flush_discards_extended_keys(self):
        for database, flush in (0, "FLUSHALL"), (3, "MULTI; FLUSHDB; EXEC"):
            for client in (self.eu, self.us):
                client.call("SELECT", database)
            self.extend_only_in_us(cases(TYPES, "flushed"))
            run(self.eu, flush)
            self.heal()
            self.assertEqual(self.us.call("KEYS", "*"), [])

    def test_two_regions_replace_a_list_and_readers_get_one(self):
        ways = cases(["equal", "equal-new", "other", "other-new"], "MULTI; DEL K; RPUSH K a b X; EXPIRE K 600; EXEC",
                     "EVAL; UNLINK K; RPUSH K X; LPUSH K a; LINSERT K AFTER a b", "SORT S ALPHA STORE K",
                     "MULTI; LTRIM K 1 0; RPUSH K a b X; EXEC", "MULTI; EXPIRE K 0; RPUSH K a b X; EXEC",
                     "RENAME S K", "COPY S K REPLACE", "RESTORE K 0 PAYLOAD REPLACE")
        ways |= cases(["equal-new", "other-new"], "RENAMENX S K", "COPY S K", "RESTORE K 0 PAYLOAD")
        pipeline(self.eu, [("RPUSH", key, "old") for key, (kind, _) in ways.items() if "new" not in kind])
        self.cut()
        for client in (self.eu, self.us):
            for key, (kind, text) in ways.items():
                last = " d" if client is self.eu and "other" in kind else " c"
                run(client, "RPUSH S a b" + last, key)
                run(client, text.replace(" X", last), key)
        self.by_http()
        self.heal()
        self.assertEqual([key for key in ways if self.items(key) != "a b c"], [])
        for state in "open", "lost":
            self.assertEqual({key: [(one["state"], one["type"], one["value"]) for one in listed]
                              for key, listed in self.conflicts().items()},
                             {key: [(state, "list", "1:a,1:b,1:d,")] for key in ways if "other" in key})
            self.by_http()
            self.assert_equal_to("eu-1")
            pipeline(self.eu, [("LPOP", key, 3) for key in ways])
            self.assertEqual(self.eu.call("EXISTS", *ways), 0)
            self.settle()

    def test_no_push_is_hidden_by_a_replacement(self):
        refill = "MULTI; DEL K; RPUSH K a; EXEC; "
        ways = cases(["list"], "RPUSH K p", "DEL K; RPUSH K p", "MULTI; RPUSH K p; EXEC", refill + "RPUSH K p",
                     refill + "MULTI; RPUSH K p; EXEC", "DEL K; MULTI; RPUSH K p; EXEC",
                     refill + "MULTI; RENAME K S; RPUSH K p; EXEC")
        self.cut()
        for key, (_, text) in ways.items():
            run(self.eu, "SET S 1; INCR S; " + text, key)  # The commands queue up, and share one update.
        for key in ways:
            run(self.us, refill + "LPUSH K q", key)
        self.heal()
        self.assertEqual({key: self.items(key) for key in ways}, dict.fromkeys(ways, "q a p"))

    def test_a_losing_list_is_backed_up_and_can_be_restored(self):
        large = " ".join(map(str, range(6000)))  # Such an update is merged in steps.
        self.cut()
        for client, items in (self.eu, "a b"), (self.us, "c"):
            for key, text in ("open", items), ("lost", items), ("large", large):
                run(client, f"MULTI; DEL K; RPUSH K {text}; EXEC", key)
        self.heal()
        run(self.eu, "RPUSH open p; DEL lost")
        self.settle()
        self.assertEqual((self.items("large"), self.items("open")), (large, "c p"))
        self.cluster.atoll("backup", "--to", self.cluster.root + "/backup")
        for (conflict,) in self.conflicts().values():
            self.cluster.atoll("conflicts", "restore", conflict["id"], "--yes")
        self.settle()
        self.assertEqual((self.items("open"), self.items("lost"), self.conflicts()), ("a b p", "a b", {}))
        for change, expected in ("RPOP open", "a b"), ("FLUSHALL", "c p"):
            run(self.eu, change)
            self.settle()
            self.cluster.atoll("restore", self.cluster.root + "/backup", check=False)
            self.settle()
            self.assertEqual((self.items("large"), self.items("open")), (large, expected))

    def test_two_regions_rename_a_counter_and_a_conflict_explains_the_loss(self):
        increments = {"counter": "INCRBY S {}", "sums": "HINCRBY S f {}", "zset": "ZINCRBY S {} f"}
        for key, text in increments.items():
            run(self.eu, text.format(10), key)
        self.cut()
        for client in (self.eu, self.us):
            for key, text in increments.items():
                run(client, text.format(5) + "; RENAME S K", key)
        self.heal()
        conflicts = self.conflicts()
        for key in increments:
            (conflict,) = conflicts[key]
            self.assertCountEqual([*numbers(self.eu, key, key), int(conflict["value"])], [15, 15])
            self.assertIn("rename a counter in only one", self.cluster.atoll("conflicts", "show", conflict["id"]))


if __name__ == "__main__":
    main()

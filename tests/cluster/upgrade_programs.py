"""Redis programs that keep working while nodes are killed and upgraded, and afterwards check what they were told."""

import math
import threading
import time

from cluster import wait_until
from resp_client import Client, Error

# A transaction that a failure stops before its first write has no effect, so it is not counted as unsure.
NOT_RUN = ("EXECABORT nothing was done: UNAVAILABLE", "EXECABORT nothing was done: TIMEOUT")
WHILE_NODES_DIE = ("UNAVAILABLE", "UNKNOWN", "TIMEOUT", "EXECABORT not begun", *NOT_RUN)


def await_progress(programs):
    for program, before in [(one, one.progress()) for one in programs]:
        wait_until(program.key + " is written on", lambda: program.progress() >= before + 1)


class Program(threading.Thread):
    """Takes step after step on one key, at the nodes of one region in turn. `errors` collects what must not happen."""

    PAUSE = 0.02  # between two steps, in seconds
    EXPECTED_ERRORS = WHILE_NODES_DIE

    def __init__(self, ports, key):
        super().__init__(daemon=True)
        self.ports, self.key, self.turn = ports, key, 0
        self.done, self.unsure, self.errors, self.ending = 0, 0, set(), threading.Event()
        self.start()

    def step(self, client):
        """Sends the commands of one turn with send()."""
        raise NotImplementedError

    def check(self, test, client):
        """Compares a node's data with the replies, after the program has ended."""
        raise NotImplementedError

    def run(self):
        while not self.ending.wait(self.PAUSE):
            self.turn += 1
            try:
                with Client(self.ports[self.turn % len(self.ports)]) as client:
                    self.step(client)
            except OSError:  # The node is down, and nothing was sent.
                pass

    def send(self, client, *commands):
        """Returns the replies, or None if the commands may or may not have taken effect."""
        try:
            replies = [client.call(*command) for command in commands]
        except (OSError, EOFError):
            self.unsure += 1
            return None
        if commands[-1] == ("EXEC",):
            replies = replies[-1] if isinstance(replies[-1], list) else replies[-1:]
        errors = [str(one) for one in replies if isinstance(one, Error) and not str(one).startswith("COUNTED")]
        self.done += not errors
        self.unsure += any(not error.startswith(NOT_RUN) for error in errors)
        self.errors.update(error for error in errors if not error.startswith(self.EXPECTED_ERRORS))
        return None if errors else replies

    def progress(self):
        """Returns a number that rises by one with each stretch of work that is worth waiting for."""
        return self.done / 30


class Counting(Program):
    """Counts in the field `n` with the given commands."""

    PAUSE = 0.005

    def __init__(self, ports, key, commands):
        self.commands = commands
        super().__init__(ports, key)

    def step(self, client):
        self.send(client, *self.commands)

    def check(self, test, client):
        counted = int(client.call("HGET", self.key, "n"))
        test.assertTrue(self.done <= counted <= self.done + self.unsure, (self.key, self.done, counted, self.unsure))


class Queueing(Program):
    """Pushes rising numbers to a list, and pops in every fourth turn."""

    def __init__(self, ports, key):
        self.pushed, self.popped, self.unsure_pops = [], [], 0
        super().__init__(ports, key)

    def step(self, client):
        if self.turn % 4 != 0:
            if self.send(client, ("RPUSH", self.key, self.turn)):
                self.pushed.append(self.turn)
            return
        replies = self.send(client, ("LPOP", self.key))
        self.unsure_pops += replies is None
        if replies and replies[0] is not None:
            self.popped.append(int(replies[0]))

    def check(self, test, client):
        items = self.popped + [int(item) for item in client.call("LRANGE", self.key, 0, -1)]
        pushed = set(self.pushed)
        acknowledged = [item for item in items if item in pushed]
        test.assertEqual(len(items), len(set(items)), self.key + " has given an item twice")
        test.assertEqual(acknowledged, sorted(acknowledged), self.key + " is out of order")
        test.assertLessEqual(len(pushed) - len(acknowledged), self.unsure_pops, self.key + " has lost items")


class Streaming(Program):
    """Adds an entry to a stream, and reads and acknowledges entries as a member of the group `workers`."""

    def __init__(self, ports, key):
        self.added, self.delivered = set(), []
        with Client(ports[0]) as client:
            assert client.call("XGROUP", "CREATE", key, "workers", 0, "MKSTREAM") == "OK"
        super().__init__(ports, key)

    def step(self, client):
        self.added.update(self.send(client, ("XADD", self.key, "*", "turn", self.turn)) or [])
        replies = self.send(client, ("XREADGROUP", "GROUP", "workers", "one", "STREAMS", self.key, ">"))
        if replies and replies[0]:
            ids = [entry[0] for entry in replies[0][0][1]]
            self.delivered += ids
            self.send(client, ("XACK", self.key, "workers", *ids))

    def check(self, test, client):
        stored = {entry[0] for entry in client.call("XRANGE", self.key, "-", "+")}
        pending = {entry[0] for entry in client.call("XPENDING", self.key, "workers", "-", "+", len(stored))}
        test.assertEqual(self.added - stored, set(), self.key + " has lost entries")
        test.assertEqual(len(self.delivered), len(set(self.delivered)), self.key + " has delivered an entry twice")
        test.assertEqual(stored - pending - set(self.delivered), set(), self.key + " has skipped entries")


class Ranking(Program):
    """Adds a member to a sorted set, and counts it in the member `total` within the same transaction."""

    def __init__(self, ports, key):
        self.added = set()
        super().__init__(ports, key)

    def step(self, client):
        if self.send(client, ("MULTI",), ("ZADD", self.key, self.turn, self.turn), ("ZINCRBY", self.key, 1, "total"),
                     ("EXEC",)):
            self.added.add(self.turn)

    def check(self, test, client):
        found = client.call("ZRANGE", self.key, 0, -1, "WITHSCORES")
        scores = dict(zip(found[::2], map(int, found[1::2])))
        test.assertEqual(scores.pop(b"total"), len(scores), self.key + " has a part of a transaction")
        test.assertTrue(all(int(member) == score for member, score in scores.items()), self.key)
        test.assertEqual(self.added - set(scores.values()), set(), self.key + " has lost members")


class Transferring(Program):
    """Moves an amount between two groups, and a member between two further groups.

    Until the upgrade is complete, the groups commit one after the other, so a kill may leave half of a transfer. Each
    key must still have every acknowledged transfer exactly once, and the member must not get lost."""

    def __init__(self, ports, key):
        self.payer, self.payee, self.left, self.right = (key + name for name in (":payer", ":payee", ":left", ":right"))
        with Client(ports[0]) as client:
            assert client.call("SADD", self.left, "member") == 1
        super().__init__(ports, key)

    def step(self, client):
        sets = (self.left, self.right) if self.turn % 2 else (self.right, self.left)
        self.send(client, ("MULTI",), ("DECR", self.payer), ("INCR", self.payee), ("SMOVE", *sets, "member"), ("EXEC",))

    def check(self, test, client):
        for count in (-int(client.call("GET", self.payer)), int(client.call("GET", self.payee))):
            test.assertTrue(self.done <= count <= self.done + self.unsure, (self.key, self.done, count, self.unsure))
        test.assertEqual(client.call("SUNION", self.left, self.right), [b"member"], self.key)


class TransferringInTurn(Transferring):
    """Release 0.6 itself returns this further error if a coordinator is killed between two groups' commits."""

    EXPECTED_ERRORS = (*WHILE_NODES_DIE, "BUSY the command has lost its hold on one of its keys")


class Expiring(Program):
    """Adds a field to a hash and extends the hash's TTL. After every `rests_after` turns, it lets the hash expire.

    Each reply is judged by the times at which the commands were sent and answered, so a slow machine only makes the
    program check less. `extended` and `begun_anew` count what it has checked."""

    PAUSE = 0.05
    MARGIN = 0.1  # for the rounding of timestamps, in seconds

    def __init__(self, ports, key, ttl, in_transaction, rests_after=None):
        self.ttl, self.in_transaction, self.rests_after = ttl, in_transaction, rests_after
        self.hash, self.extended, self.begun_anew = key, 0, 0
        self.forget()
        super().__init__(ports, key)

    def forget(self):
        self.fields, self.first_expiry, self.alive_until, self.gone_after = set(), math.inf, 0, math.inf

    def step(self, client):
        field = str(self.turn).encode()
        commands = [("HSET", self.hash, field, 1), ("PEXPIRE", self.hash, int(self.ttl * 1000)), ("HKEYS", self.hash)]
        began = time.time()
        replies = self.send(client, *([("MULTI",), *commands, ("EXEC",)] if self.in_transaction else commands))
        if replies is not None:
            self.judge(field, set(replies[-1]), began, time.time())
        elif self.in_transaction:
            self.gone_after = math.inf
        else:  # The write may come back late, and merge like a concurrent one.
            self.hash = "{}:{}".format(self.key, self.turn)
            self.forget()
        if self.rests_after and self.turn % self.rests_after == 0:
            self.ending.wait(self.ttl + 2 * self.MARGIN)

    def judge(self, field, found, began, ended):
        if ended < self.alive_until:
            self.extended += began > self.first_expiry
            if not self.fields | {field} <= found:
                self.errors.add("fields are gone before the extended TTL has ended, in turn {}".format(self.turn))
        elif began > self.gone_after:
            self.begun_anew += 1
            if not found <= {field}:
                self.errors.add("expired fields are back in turn {}".format(self.turn))
        self.alive_until = began + self.ttl - self.MARGIN if field in found else 0
        self.gone_after = ended + self.ttl + self.MARGIN
        if not found & self.fields:
            self.first_expiry = self.gone_after
        self.fields = found

    def progress(self):
        """Counts how often the hash has begun anew, or has outlived its first TTL."""
        return self.begun_anew if self.rests_after else self.extended

    def check(self, test, client):
        wait_until(self.hash + " expires", lambda: client.call("EXISTS", self.hash) == 0 or self.gone_after == math.inf)

"""The checks that every library's lock and limiter must pass, with one client on each node of a region.

A client wraps one library. A lock's client has these methods, and a limiter's client the last two:

    acquire(name, seconds)       tries once, and returns whether it has the lock
    wait(name, seconds)          returns when it has the lock
    extend(name, seconds)        returns whether the lease is now that long
    release(name)                returns whether the lock was still its own, or None if the library does not say
    hit(name, limit, seconds)    returns whether the request is allowed
    reset(name, limit, seconds)  forgets the hits"""

import json
import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor

from cluster import Failed, SharedClusterTest, wait_until
from resp_client import Client

LONG = 600  # seconds that no test outlasts
ROUNDS = 20


class Program:
    """A client in another language. The process reads a JSON list [method, argument...] from each line, and answers
    with a line of JSON."""

    def __init__(self, command, folder):
        self.process = subprocess.Popen(command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def close(self):
        self.process.kill()
        self.process.communicate()

    def call(self, *words):
        print(json.dumps(words), file=self.process.stdin, flush=True)
        line = self.process.stdout.readline()
        try:
            return json.loads(line)
        except ValueError:
            raise Failed("{}: found {!r}, expected JSON".format(words, line)) from None

    def __getattr__(self, method):
        return lambda *arguments: self.call(method, *arguments)


def together(work, clients):
    """Runs `work` for all clients at once, and returns the results."""
    with ThreadPoolExecutor(len(clients)) as pool:
        return list(pool.map(work, clients))


def fresh_name():
    return uuid.uuid4().hex


def wait_for_scripts(cluster):
    """A node takes scripts and deadlines once it has heard that all other nodes know them."""
    for node in cluster.names():
        with Client(cluster.port(node)) as client:
            wait_until(node + " takes scripts and deadlines",
                       lambda: client.call("EVAL", "return redis.call('SET', KEYS[1], 1, 'EX', 1)", 1, node) == "OK")


class LockChecks(SharedClusterTest):
    @classmethod
    def prepare(cls):
        cls.ports = [cls.cluster.port(node) for node in cls.cluster.names()]
        wait_for_scripts(cls.cluster)

    def setUp(self):
        """Every library has to load its scripts by itself."""
        super().setUp()
        self.assertEqual(self.ask("SCRIPT", "FLUSH"), "OK")

    def ask(self, *words):
        with Client(self.ports[0]) as client:
            return client.call(*words)

    def programs(self, command, folder):
        """Starts a process for each node, whose port becomes the last argument."""
        programs = [Program([*command, str(port)], folder) for port in self.ports]
        for program in programs:
            self.addCleanup(program.close)
        return programs

    def keys_of(self, name):
        """Libraries put prefixes and suffixes around a name."""
        return self.ask("KEYS", "*{}*".format(name))

    def assert_deadline(self, name, seconds):
        keys = self.keys_of(name)
        self.assertNotEqual(keys, [])
        for key in keys:
            self.assert_ttl(self.ask("TTL", key), seconds)

    def check_lock(self, clients, extends=True):
        self.check_release(clients)
        self.check_expiry(clients, extends)
        self.check_contention(clients)

    def check_release(self, clients):
        name = fresh_name()
        for holder in clients:
            self.assertIs(holder.acquire(name, LONG), True)
            self.assertEqual([other.acquire(name, LONG) for other in clients if other is not holder], [False, False])
            self.assert_deadline(name, LONG)
            self.assertIn(holder.release(name), (True, None))
            self.assertEqual(self.keys_of(name), [])

    def check_expiry(self, clients, extends):
        """A holder whose lease has ended can neither extend nor release the lock of the next holder."""
        name, (late, holder, other) = fresh_name(), clients
        # Redlock gives a lock up if acquiring it took longer than its lease.
        wait_until("the first holder has the lock", lambda: late.acquire(name, 1))
        wait_until("the lease ends", lambda: holder.acquire(name, LONG))
        if extends:
            self.assertIs(holder.extend(name, 2 * LONG), True)
            self.assertIs(late.extend(name, 3 * LONG), False)
            self.assert_deadline(name, 2 * LONG)
        self.assertIn(late.release(name), (False, None))
        self.assertIs(other.acquire(name, LONG), False)

    def check_contention(self, clients):
        """Without a lock, a GET followed by a SET would lose increments."""
        name, counter = fresh_name(), fresh_name()

        def count(client):
            for _ in range(ROUNDS):
                client.wait(name, LONG)
                self.assertEqual(self.ask("SET", counter, int(self.ask("GET", counter) or 0) + 1), "OK")
                self.assertIn(client.release(name), (True, None))

        together(count, clients)
        self.assertEqual(int(self.ask("GET", counter)), ROUNDS * len(clients))

    def check_limiter(self, clients):
        name, limit = fresh_name(), 2 * ROUNDS
        # The first hit comes alone. If Laravel counts 1 on a key that another client has just created, it writes
        # the 1 back and loses the hits in between, with Redis as well.
        self.assertIs(clients[0].hit(name, limit, LONG), True)
        allowed = together(lambda client: [client.hit(name, limit, LONG) for _ in range(ROUNDS)], clients)
        self.assertEqual(sorted(sum(allowed, [])), [False] * (ROUNDS + 1) + [True] * (limit - 1))
        self.assert_deadline(name, LONG)
        clients[0].reset(name, limit, LONG)
        self.assertIs(clients[1].hit(name, limit, LONG), True)
        self.check_window(clients)

    def check_window(self, clients):
        name = fresh_name()
        wait_until("the limit is reached", lambda: not all(client.hit(name, 1, 1) for client in clients))
        wait_until("the next window begins", lambda: clients[0].hit(name, 1, 1))

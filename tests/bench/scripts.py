#!/usr/bin/env python3
"""What scripts cost other clients, and how many a node runs, for one node and for a ring of three on this machine.

The first table has the p99 of GETs (redis-benchmark, 50 connections and one) while 100 other connections send the
costliest script of a kind that the nodes allow, and its ratio to the p99 without scripts just before. The second table
has a limiter's script beside INCR. All figures are medians over the rounds.

    tests/bench/scripts.py [--build build] [--rounds 3] [--seconds 0.2] [--nodes 1,3] [--only KIND] [--base-port 22000]
"""

import argparse
import collections
import contextlib
import csv
import selectors
import socket
import statistics
import subprocess
import threading

from servers import atoll

SENDERS, READERS, KEYS = 100, (50, 1), 10_000
COUNT_MAX = 1 << 24
LOOP = "local x = 0 for i = 1, n do x = x + i end"
# Each kind has a script that does `n` pieces of work, and the key that connection number {} sends it with.
KINDS = {
    "loop": (LOOP, "own:{}"),
    "loop, one key": (LOOP, "hot"),
    "loop, no key": (LOOP, None),
    "strings": ("for i = 1, n do local s = string.format('%s:%g', 'a', i / 7):rep(8):upper() end", "own:{}"),
    "patterns": ("string.rep('a', n):find('.-.-.-b')", "own:{}"),
    "tables": ("local t = {} for i = 1, n do t[i] = {i * 7919 % 1009} end "
               "table.sort(t, function(a, b) return a[1] < b[1] end)", "own:{}"),
    "JSON": ("local t = {} for i = 1, n do t[i] = i / 7 end cjson.decode(cjson.encode(t))", "own:{}"),
    "comparisons": ("local a = ('x'):rep(2e4) local b = a .. 'y' for i = 1, n do local _ = a < b end", "own:{}"),
    "sorted zero bytes": ("local a = ('\\0'):rep(n) local b = a .. 'b' table.sort({a, b, a, b, a, b})", "own:{}"),
    "long numbers": ("local s = ('0'):rep(n) bit.bor(s, s, s, s) math.max(s, s, s, s)", "own:{}"),
    "numbers as text": ("for i = 1, n do local _ = i / 7 .. '' end", "own:{}"),
    "colliding keys": ("local t = {} for i = 1, n do t[2^52 + 2^20 + i * (2^32 - 1)] = 1 end", "own:{}"),
    "colliding strings": ("local s = ('x'):rep(200) for i = 1, n do local _ = i .. s end", "own:{}"),
    "emptied table": ("local t = {} for i = 1, 1e3 do t[i] = i end for i = 1, 1e3 do t[i] = nil end "
                      "for i = 1, n do next(t) end", "own:{}"),
    "varargs": ("local function f(...) for i = 1, n do select('#', ...) end end f(unpack({}, 1, 2e3))", "own:{}"),
    "caught errors": ("for i = 1, n do pcall(error) end", "own:{}"),
    "40 KB of source": ("if n < 0 then " + "n = n + #KEYS * 2 " * 2200 + "end " + LOOP, "own:{}"),
    "reads": ("for i = 1, n do redis.call('GET', KEYS[1]) end", "own:{}"),
    "increments": ("for i = 1, n do redis.call('INCR', KEYS[1]) end", "sum:{}"),
    "fields": ("for i = 1, n do redis.call('HSET', KEYS[1], i, i) end", "map:{}"),
    "endless": ("while true do end", "own:{}"),
}
LIMITER = ("local hits = redis.call('INCR', KEYS[1]) if hits == 1 then redis.call('EXPIRE', KEYS[1], 600) end "
           "return {hits, redis.call('PTTL', KEYS[1])}")


def encode(*words):
    words = [str(word).encode() for word in words]
    return b"*%d\r\n" % len(words) + b"".join(b"$%d\r\n%s\r\n" % (len(word), word) for word in words)


def ask(port, *words):
    done = subprocess.run(["redis-cli", "-p", str(port), *map(str, words)], capture_output=True, text=True, check=True,
                          timeout=60)
    return done.stdout.strip()


class Script:
    """The costliest script of a kind. It answers with one line, as errors do."""

    def __init__(self, port, kind):
        text, self.key = KINDS[kind]
        self.sha = ask(port, "SCRIPT", "LOAD", "local n = tonumber(ARGV[1]) {} return 1".format(text))
        self.count = self.largest_count(port)

    def words(self, number, count):
        return ["EVALSHA", self.sha, *([1, self.key.format(number)] if self.key else [0]), count]

    def allowed(self, port, count):
        """Asks twice, since the second run finds what the first one wrote."""
        answers = [ask(port, *self.words(0, count)) for _ in range(2)]
        for answer in answers:
            if answer != "1" and not answer.startswith("TOOLARGE"):
                raise SystemExit("found {!r}, expected 1 or TOOLARGE".format(answer))
        return answers == ["1", "1"]

    def largest_count(self, port):
        """Bisects to within a hundredth."""
        good, bad = 0, 1
        while bad < COUNT_MAX and self.allowed(port, bad):
            good, bad = bad, 4 * bad
        while bad - good > max(1, good // 100):
            middle = (good + bad) // 2
            good, bad = (middle, bad) if self.allowed(port, middle) else (good, middle)
        return good


class Senders:
    """Connections to all nodes, each of which sends the script again as soon as it is answered. The nodes run few of
    these scripts a second, so Python keeps up; redis-benchmark would end at the first error."""

    def __init__(self, ports, script, answers):
        self.selector, self.answers = selectors.DefaultSelector(), answers
        self.thread, self.flowing, self.over = threading.Thread(target=self.run), threading.Event(), False
        for number in range(SENDERS):
            connection = socket.create_connection(("127.0.0.1", ports[number % len(ports)]))
            command = encode(*script.words(number, script.count))
            self.selector.register(connection, selectors.EVENT_READ, command)

    def __enter__(self):
        self.thread.start()
        self.flowing.wait(30)
        return self

    def __exit__(self, *_):
        """Waits for all answers, so that no script is left for the next measurement."""
        self.over = True
        self.thread.join()
        if self.selector.get_map():
            raise SystemExit("a node has closed a connection, or has not answered a script for 30 s")
        self.selector.close()

    def run(self):
        for sender in self.selector.get_map().values():
            sender.fileobj.sendall(sender.data)
        while self.selector.get_map() and (ready := self.selector.select(30)):
            for sender, _ in ready:
                answer = sender.fileobj.recv(4096)
                if not answer:
                    return
                self.answers["done" if answer.startswith(b":") else answer[1:].split()[0].decode()] += 1
                if self.over:
                    self.selector.unregister(sender.fileobj).fileobj.close()
                else:
                    sender.fileobj.sendall(sender.data)
            self.flowing.set()


class Load:
    """A command for redis-benchmark. Each run has as many requests as the last one would have done in `seconds`."""

    def __init__(self, port, connections, seconds, *words):
        self.command = ["redis-benchmark", "-p", str(port), "-c", str(connections), "-r", str(KEYS), "--csv"]
        self.words, self.seconds = list(words), seconds
        self.requests = self.requests_min = 200 + 20 * connections

    def run(self):
        done = subprocess.run([*self.command, "-n", str(self.requests), *self.words], capture_output=True, text=True,
                              timeout=120)
        if done.returncode != 0 or "Error" in done.stdout + done.stderr:
            raise SystemExit("redis-benchmark: " + done.stdout + done.stderr)
        (row,) = csv.DictReader(line for line in done.stdout.splitlines() if line.startswith('"'))
        self.requests = max(self.requests_min, int(self.seconds * float(row["rps"])))
        return {name: float(value) for name, value in row.items() if name != "test"}

    def p99(self):
        return self.run()["p99_latency_ms"]


def compared(pairs, form):
    """Formats pairs of a reference and a figure as their medians and the median of their ratios."""
    medians = [form.format(statistics.median(column)) for column in zip(*pairs)]
    return [*medians, "{:.2f}".format(statistics.median(figure / reference for reference, figure in pairs))]


def disturbance(ports, kind, undisturbed, disturbed, rounds):
    script, answers, before, beside = Script(ports[0], kind), collections.Counter(), [], []
    for _ in range(rounds):
        before.append([reader.p99() for reader in undisturbed])
        with Senders(ports, script, answers):
            beside.append([reader.p99() for reader in disturbed])
    cells = [len(ports), kind, script.count, ", ".join("{} {}".format(n, word) for word, n in answers.most_common())]
    for without, with_scripts in zip(zip(*before), zip(*beside)):
        cells += compared(list(zip(without, with_scripts)), "{:.2f}")
    return cells


def throughput(ports, keys, suffix, arguments):
    sha = ask(ports[0], "SCRIPT", "LOAD", LIMITER)
    loads = [Load(ports[0], 50, 2 * arguments.seconds, *words)
             for words in (["INCR", "count" + suffix], ["EVALSHA", sha, "1", "limit" + suffix])]
    pairs = [[load.run()["rps"] for load in loads] for _ in range(arguments.rounds)]
    return [len(ports), keys, *compared(pairs, "{:,.0f}")]


def print_row(cells):
    print("| " + " | ".join(map(str, cells)) + " |", flush=True)


def print_head(*names):
    print()
    print_row(names)
    print_row(["---"] * len(names))


@contextlib.contextmanager
def filled_ring(arguments, nodes):
    with atoll(arguments.build, ["eu"], nodes, arguments.base_port) as (port, _, _):
        subprocess.run(["redis-benchmark", "-p", str(port), "-t", "set", "-n", str(3 * KEYS), "-r", str(KEYS), "-d",
                        "100", "-P", "16"], check=True, capture_output=True, timeout=120)
        yield range(port, port + nodes)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--build", default="build")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=0.2, help="of one measurement")
    parser.add_argument("--nodes", default="1,3", help="the sizes of the rings")
    parser.add_argument("--only", choices=KINDS, action="append")
    parser.add_argument("--base-port", type=int, default=22000)
    arguments, rates = parser.parse_args(), []
    print_head("nodes", "script", "n", "answers", *(name for count in READERS for name in (
        "GET p99 of {}, ms".format(count), "with scripts", "ratio")))
    for nodes in map(int, arguments.nodes.split(",")):
        with filled_ring(arguments, nodes) as ports:
            readers = [[Load(ports[0], count, arguments.seconds, "GET", "key:__rand_int__") for count in READERS]
                       for _ in range(2)]
            for kind in arguments.only or KINDS:
                print_row(disturbance(ports, kind, *readers, arguments.rounds))
            rates += [throughput(ports, 1, "", arguments), throughput(ports, KEYS, ":__rand_int__", arguments)]
    print_head("nodes", "keys", "INCR a second", "limiter scripts a second", "ratio")
    for cells in rates:
        print_row(cells)


if __name__ == "__main__":
    main()

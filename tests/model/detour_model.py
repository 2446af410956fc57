#!/usr/bin/env python3
"""Executable specification of detours (rule 26 of docs/internals/replication.md).

Nodes of several regions send each other a data frame in every step, over directed links that may be cut or slow. A run
changes the network a few times. After each change it waits, and then checks which frames arrive and which way they
took. The other protocols tolerate lost and late frames, so a wrong route costs time and nothing else. The model
therefore checks progress, and that no frame is relayed which must not be.
"""
import argparse
import itertools
import random
import sys
from dataclasses import dataclass, field
from typing import Optional

SECOND = 2  # steps
PATIENCE, RECOVERY = 3 * SECOND, 10 * SECOND
SETTLES = 20 * SECOND
LONG_AGO = -1000
Pair = tuple[int, int]


class Wrong(Exception):
    """A property does not hold."""


@dataclass(frozen=True)
class Message:
    kind: str  # data, beat, unheard; question, answer, delayed, unreachable
    origin: int
    target: int


@dataclass
class Path:
    """What a node knows of its way to one node of another region."""
    heard: int  # directly
    unheard: int = LONG_AGO  # when the peer last said that it does not hear this node directly
    failed: int = LONG_AGO
    via: Optional[int] = None
    confirmed: int = LONG_AGO
    tries: int = 0


@dataclass
class Node:
    number: int
    region: int
    old: bool  # it skips the messages of detours
    started: int = 0
    paths: dict[int, Path] = field(default_factory=dict)


class Cluster:
    def __init__(self, regions: list[int], old: set[int], off: str) -> None:
        self.nodes = [Node(number, region, number in old) for number, region in enumerate(regions)]
        self.off, self.now = off, 0
        self.pairs = [(a, b) for a, b in itertools.permutations(range(len(regions)), 2) if regions[a] != regions[b]]
        self.cut: set[Pair] = set()
        self.slow: set[Pair] = set()  # one large frame is crossing; both ends see its bytes move
        self.gone: set[Pair] = set()  # the first node has removed the region of the second from its topology
        self.queues: dict[Pair, list[Message]] = {pair: [] for pair in self.pairs}
        self.arrived: dict[Pair, tuple[int, int]] = {}  # of the last data frame: when, and from which neighbour
        self.relayed = 0
        for node in self.nodes:
            self.restart(node)

    def restart(self, node: Node) -> None:
        node.started = self.now
        node.paths = {b: Path(self.now) for a, b in self.pairs if a == node.number}

    def send(self, sender: Node, neighbour: int, message: Message) -> None:
        if (sender.number, neighbour) not in self.cut:
            self.queues[sender.number, neighbour].append(message)

    # --- what a node knows
    def knows(self, node: Node, peer: int) -> bool:
        has_left = (node.number, peer) in self.gone and self.off != "regions that left are refused"
        return peer in node.paths and not has_left

    def is_silent(self, node: Node, peer: int) -> bool:
        return self.now - node.paths[peer].heard >= PATIENCE

    def works(self, node: Node, peer: int) -> bool:
        return not self.is_silent(node, peer) and self.now - node.paths[peer].unheard >= PATIENCE

    def is_leg(self, node: Node, peer: int) -> bool:
        return self.knows(node, peer) and self.works(node, peer) and node.paths[peer].via is None

    def is_slow(self, node: Node, peer: int) -> bool:
        return bool({(node.number, peer), (peer, node.number)} & self.slow) and self.off != "a slow leg keeps its route"

    # --- the rules
    def look(self, node: Node, peer: int) -> None:
        path = node.paths[peer]
        if not self.works(node, peer):
            path.failed = self.now
        if path.via is not None:
            if self.is_slow(node, path.via):
                path.confirmed = self.now
            recovered = self.now - path.failed >= RECOVERY and self.off != "a link that works again is used"
            lost = not self.is_leg(node, path.via) or self.now - path.confirmed >= PATIENCE
            if recovered or (lost and self.off != "a lost forwarder is replaced"):
                path.via = None
        if self.now % SECOND != 0:
            return
        if path.via is not None:
            self.send(node, path.via, Message("question", node.number, peer))
            if self.off != "heartbeats try the direct link":
                self.send(node, peer, Message("beat", node.number, peer))
        elif self.is_silent(node, peer):
            self.search(node, peer)

    def search(self, node: Node, peer: int) -> None:
        path = node.paths[peer]
        third = [n for n in node.paths if self.nodes[n].region != self.nodes[peer].region and self.is_leg(node, n)]
        if not third:
            return
        candidate = third[(node.number + path.tries) % len(third)]
        path.tries += self.off != "candidates take turns"
        self.send(node, candidate, Message("question", node.number, peer))
        if self.off == "a route needs an answer":
            path.via, path.confirmed = candidate, self.now

    def forward(self, node: Node, sender: int, message: Message) -> None:
        passes = message.origin == sender and self.is_leg(node, sender) and self.is_leg(node, message.target)
        if passes:
            self.send(node, message.target, message)
            self.relayed += message.kind == "data"
        if message.kind == "question" and (not passes or self.is_slow(node, message.target)):
            self.send(node, sender, Message("delayed" if passes else "unreachable", message.target, sender))

    def take_probe(self, node: Node, sender: int, message: Message) -> None:
        path = node.paths[message.origin]
        if message.kind == "question":
            if path.via is not None or self.now - node.started >= PATIENCE or self.off == "a new process waits":
                self.send(node, sender, Message("answer", node.number, message.origin))
        elif path.via == sender:
            path.confirmed = LONG_AGO if message.kind == "unreachable" else self.now
        elif message.kind == "answer" and path.via is None and self.is_silent(node, message.origin):
            if self.is_leg(node, sender):
                path.via, path.confirmed = sender, self.now

    def follow(self, node: Node, sender: int, origin: int) -> None:
        path = node.paths[origin]
        if path.via is None:
            follows = self.now - path.failed < RECOVERY and self.off != "a node answers the same way"
        else:
            follows = path.via != sender and origin < node.number and self.off != "the lower node chooses"
        if follows and self.is_leg(node, sender):
            path.via, path.confirmed = sender, self.now

    def receive(self, node: Node, sender: int, message: Message) -> None:
        if not self.knows(node, sender):
            return
        node.paths[sender].heard = self.now
        direct = (message.origin, message.target) == (sender, node.number)
        if not direct and (node.old or not self.knows(node, message.origin)):
            return
        if message.target != node.number:
            self.forward(node, sender, message)
        elif message.kind not in ("data", "beat", "unheard"):
            self.take_probe(node, sender, message)
        else:
            if message.kind == "unheard":
                node.paths[message.origin].unheard = self.now
            if message.kind == "data":
                self.arrived[message.origin, node.number] = self.now, sender
            if not direct:
                self.follow(node, sender, message.origin)
                if self.off == "only direct frames prove a link":
                    node.paths[message.origin].heard = self.now

    def step(self) -> None:
        self.now += 1
        arriving = {pair: self.queues[pair] for pair in self.pairs if pair not in self.slow}
        self.queues.update({pair: [] for pair in arriving})
        for sender, receiver in self.slow:
            self.nodes[receiver].paths[sender].heard = self.now
        for (sender, receiver), messages in arriving.items():
            for message in messages:
                self.receive(self.nodes[receiver], sender, message)
        for a, b in self.pairs:
            node = self.nodes[a]
            if not self.knows(node, b):
                continue
            if not node.old:
                self.look(node, b)
            via = node.paths[b].via
            way = b if via is None else via
            self.send(node, way, Message("data", a, b))
            if self.is_silent(node, b):
                self.send(node, way if self.off == "Unheard takes the direct link" else b, Message("unheard", a, b))

    def run(self, steps: int) -> None:
        for _ in range(steps):
            self.step()

    # --- properties
    def linked(self, a: int, b: int) -> bool:
        return (a, b) in self.queues and not {(a, b), (b, a)} & (self.cut | self.gone)

    def has_detour(self, a: int, b: int) -> bool:
        new = [node.number for node in self.nodes if not node.old]
        return a in new and b in new and any(self.linked(a, n) and self.linked(n, b) for n in new)

    def check(self) -> None:
        for a, b in self.pairs:
            when, neighbour = self.arrived.get((a, b), (LONG_AGO, a))
            flows, via = when == self.now, self.nodes[a].paths[b].via
            if (b, a) in self.gone:
                if flows:
                    raise Wrong(f"{b} takes frames of {a}, whose region has left")
            elif (a, b) in self.gone:
                continue
            elif not flows and ((a, b) not in self.cut or self.has_detour(a, b)):
                raise Wrong(f"frames of {a} do not reach {b}")
            elif self.linked(a, b) and neighbour != a:
                raise Wrong(f"frames of {a} for {b} take a detour, and the direct link works")
            elif via != self.nodes[b].paths[a].via:
                raise Wrong(f"{a} and {b} use different ways")


def change_links(cluster: Cluster, dice: random.Random) -> None:
    cluster.cut = set()
    for a, b in dice.sample(cluster.pairs, dice.randrange(4)):
        cluster.cut |= {(a, b), (b, a)} if dice.random() < 0.6 else {(a, b)}
    if dice.random() < 0.3:
        dead = dice.randrange(len(cluster.nodes))
        cluster.cut |= {pair for pair in cluster.pairs if dead in pair}
    cluster.run(SETTLES)
    for _ in range(RECOVERY + PATIENCE):
        cluster.step()
        cluster.check()


def slow_down_a_leg(cluster: Cluster, dice: random.Random) -> None:
    def routes() -> list[tuple[int, int, int]]:
        return [(a, via, b) for a, b in cluster.pairs if (via := cluster.nodes[a].paths[b].via) is not None]

    before = routes()
    if not before:
        return
    a, via, b = dice.choice(before)
    cluster.slow = {dice.choice(((a, via), (via, b)))}
    cluster.run(SETTLES)
    if routes() != before:
        raise Wrong(f"the slow link {cluster.slow} has changed a route")
    cluster.slow = set()


def restart_a_node(cluster: Cluster, dice: random.Random) -> None:
    """The node is away for a while, and one of its connections comes back later than the others."""
    cluster.cut = set()
    cluster.run(SETTLES)
    node, relayed = dice.choice(cluster.nodes), cluster.relayed
    late = dice.choice(sorted(node.paths))
    cluster.cut = {pair for pair in cluster.pairs if node.number in pair}
    cluster.run(PATIENCE + dice.randrange(PATIENCE))
    cluster.restart(node)
    cluster.cut = {(late, node.number), (node.number, late)}
    cluster.run(PATIENCE - 1)
    cluster.cut = set()
    cluster.run(PATIENCE)
    if cluster.relayed != relayed:
        raise Wrong(f"the restart of {node.number} has caused a detour")


def give_up_a_region(cluster: Cluster, dice: random.Random) -> None:
    """One region knows that another one has left, and the rest of the cluster does not know it yet."""
    ours, theirs = dice.sample(sorted({node.region for node in cluster.nodes}), 2)
    region = [node.region for node in cluster.nodes]
    cluster.gone = {(a, b) for a, b in cluster.pairs if (region[a], region[b]) == (ours, theirs)}
    cluster.cut = {(b, a) for a, b in cluster.gone} | cluster.gone
    cluster.run(SETTLES)
    cluster.check()


def explore(runs: int, off: str) -> Optional[str]:
    for seed in range(runs):
        dice = random.Random(seed)
        regions = dice.choice(([0, 1, 2], [0, 1, 2, 2], [0, 0, 1, 2, 2], [0, 1, 2, 3]))
        cluster = Cluster(regions, {n for n in range(len(regions)) if dice.random() < 0.1}, off)
        try:
            for phase in (change_links, slow_down_a_leg, change_links, restart_a_node, give_up_a_region):
                phase(cluster, dice)
        except Wrong as wrong:
            return f"seed {seed}: {wrong}"
    return None


RULES = ("a route needs an answer", "candidates take turns", "a node answers the same way", "the lower node chooses",
         "only direct frames prove a link", "heartbeats try the direct link", "a link that works again is used",
         "a lost forwarder is replaced", "a slow leg keeps its route", "a new process waits",
         "Unheard takes the direct link", "regions that left are refused")


def main() -> int:
    parser = argparse.ArgumentParser(description="Checks how frames find their way around links that are cut.")
    parser.add_argument("--runs", type=int, default=20, help="random runs with all rules")
    runs = parser.parse_args().runs
    wrong = explore(runs, "")
    print(f"{runs} runs: {wrong or 'all properties hold'}\n\nRules switched off, one at a time")
    missed = 0
    for rule in RULES:
        found = explore(300, rule)
        print(f"{rule:34} {found or 'MISSED'}")
        missed += found is None
    return 1 if wrong or missed else 0


if __name__ == "__main__":
    sys.exit(main())

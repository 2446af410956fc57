#!/usr/bin/env python3
"""How finished starts are folded, as an executable specification: rules 38 and 39 of COORDINATOR.md.

One partition has three replicas and a spare node in its home region, and one replica in another region. Each update
writes one key, and overwrites what its writer holds. Coordinators change at any time, and deposed ones go on. Messages
are late or lost. Nodes restart, write alone, leave hints, hold conditional writes back, leave the ring, and lose their
disks, which may come back. A floor (node, start) makes every dot of that node up to that start count as processed.

The operator gives up the updates that only a lost disk holds. No other update may end up beneath a floor without being
among the updates that the fold has named, and all replicas must end with the same values.

    python3 folding_model.py [RUNS]    runs, then the rule without each of its parts
"""

from __future__ import annotations

import copy
import random
import sys
from dataclasses import dataclass, field
from typing import NamedTuple, Optional

HOME, FAR = range(4), 4
PARTS = ("the start is over", "every node answers", "the other region answers", "the updates are the same",
         "no write awaits its verdict", "no hint waits", "replicas answer after the hints", "the epoch is promised",
         "the ring is the same", "no earlier disk may return", "a fold follows its updates", "strays are erased",
         "an unconfirmed start jumps")
# Few runs need these parts, so the search for such a run begins shortly before one.
FIRST_SEEDS = {"replicas answer after the hints": 2980, "the ring is the same": 1840}


class Dot(NamedTuple):
    node: int
    start: int
    number: int  # It is unique, like the random part of an actor.


class Fold(NamedTuple):
    node: int
    start: int
    issued: frozenset[Dot]


@dataclass
class Disk:
    start: int = 1
    clock: set[Dot] = field(default_factory=set)
    floors: dict[int, int] = field(default_factory=dict)
    live: set[Dot] = field(default_factory=set)
    void: set[Dot] = field(default_factory=set)
    pending: set[Dot] = field(default_factory=set)  # conditional writes without a committed verdict
    hints: set[Dot] = field(default_factory=set)
    promised: int = 0

    def has(self, dot: Dot) -> bool:
        return dot in self.clock or dot.start <= self.floors.get(dot.node, 0)

    def beneath(self, node: int, start: int) -> frozenset[Dot]:
        """The clock keeps the dots beneath its floors only so that the model can compare them."""
        return frozenset(dot for dot in self.clock if dot.node == node and dot.start <= start)

    def holds(self) -> set[Dot]:
        return self.clock | self.pending | self.hints


@dataclass
class Round:
    leader: int
    epoch: int
    ring: tuple[int, ...]
    fold: Fold
    passes: list[list[int]]  # the nodes that have yet to answer


class Cluster:
    def __init__(self, dice: random.Random, off: str) -> None:
        self.dice, self.off = dice, off
        self.disks = [Disk() for _ in range(FAR + 1)]
        self.ring: tuple[int, ...] = (0, 1, 2)
        self.epoch = self.leader = self.time = 0
        self.overwrites: dict[Dot, frozenset[Dot]] = {}
        self.appends: list[tuple[int, int, Dot]] = []  # to whom, under which epoch
        self.earlier: dict[int, Disk] = {}
        self.may_return: set[int] = set()
        self.given_up: set[Dot] = set()
        self.rounds: list[Round] = []
        self.folds: list[Fold] = []
        # Some runs have many ring changes, and others many lost disks.
        changes, losses = dice.choice(((2, 2), (8, 0), (0, 8)))
        self.weights = (14, 3, 8, 16, 2, 6, changes, losses, 3 * losses, 14, 22, 8)

    def needs(self, part: str) -> bool:
        return part != self.off

    def merge(self, disk: Disk, dot: Dot) -> None:
        disk.pending.discard(dot)
        if not disk.has(dot):
            disk.clock.add(dot)
            disk.void |= self.overwrites[dot]
            disk.live = (disk.live | {dot}) - disk.void

    def exchange(self, into: Disk, source: Disk) -> None:
        """Rows travel, and not updates: a dot that a clock has and no row holds was removed."""
        new = {dot for dot in source.live if not into.has(dot)}
        into.live = ({dot for dot in into.live if dot in source.live or not source.has(dot)} | new)
        into.void |= source.void
        into.live -= into.void
        into.clock |= source.clock
        for node, start in source.floors.items():
            into.floors[node] = max(start, into.floors.get(node, 0))

    # -- writes

    def issue(self, node: int) -> Dot:
        dot = Dot(node, self.disks[node].start, len(self.overwrites))
        self.overwrites[dot] = frozenset(one for one in sorted(self.disks[node].live) if self.dice.random() < 0.5)
        return dot

    def write(self) -> None:
        node, kind = self.dice.choice((self.leader, self.dice.choice(self.ring))), self.dice.randrange(5)
        dot, disk = self.issue(node), self.disks[node]
        if kind == 0:
            disk.pending.add(dot)
        elif kind == 1:  # The writer's own log loses the update.
            self.disks[self.dice.choice(HOME)].hints.add(dot)
        elif kind == 2 and node == self.leader:  # It is sent before its sync, and the power fails.
            self.appends.append((self.dice.choice(self.ring), self.epoch, dot))
            self.restart(node)
        else:
            self.merge(disk, dot)

    def deliver(self) -> None:
        if self.appends:
            to, epoch, dot = self.appends.pop(self.dice.randrange(len(self.appends)))
            if to in self.ring and self.disks[to].promised <= epoch:
                self.merge(self.disks[to], dot)

    def hand_off(self, node: int) -> None:
        disk = self.disks[node]
        for dot in sorted(disk.hints | disk.pending):
            self.merge(self.disks[self.leader], dot)
        disk.hints.clear()
        disk.pending.clear()

    def replicate(self) -> None:
        """Only committed updates leave the region."""
        leader = self.disks[self.leader]
        for node in self.ring:
            if self.dice.random() < 0.9:
                self.exchange(leader, self.disks[node])
                self.exchange(self.disks[node], leader)
                if self.dice.random() < 0.7:
                    self.disks[node].promised = self.epoch
        if self.dice.random() < 0.8 and all(self.disks[node].clock >= leader.clock for node in self.ring):
            self.exchange(self.disks[FAR], leader)

    # -- faults

    def elect(self) -> None:
        self.epoch, self.leader = self.epoch + 1, self.dice.choice(self.ring)
        self.disks[self.leader].promised = self.epoch

    def restart(self, node: int) -> None:
        self.disks[node].start += 1
        self.rounds = [one for one in self.rounds if one.leader != node]
        if node == self.leader:
            self.elect()

    def change_ring(self) -> None:
        """The replica that leaves hands its updates off later."""
        goes, comes = self.dice.choice(self.ring), next(node for node in HOME if node not in self.ring)
        self.ring = tuple(comes if node == goes else node for node in self.ring)
        self.exchange(self.disks[comes], self.disks[self.dice.choice([one for one in self.ring if one != comes])])
        self.disks[comes].promised = self.epoch
        left = self.disks[goes]
        self.disks[goes] = Disk(left.start, hints=left.holds(), promised=left.promised)
        self.elect()

    def swap_disk(self, node: int) -> None:
        """The node starts on an empty disk or on its earlier one. Its peers notice, and it fetches their data."""
        present, disk = self.disks[node], self.earlier.pop(node, Disk())
        self.earlier[node] = present
        others = [self.disks[one] for one in self.ring if one != node]
        for other in others:
            if self.has_strays(disk, other.floors, other.clock) and self.needs("strays are erased"):
                disk = Disk(hints=disk.hints, pending=disk.pending)
        for other in others:
            self.exchange(disk, other)
        disk.start, disk.promised = present.start, present.promised
        self.disks[node] = disk
        self.may_return.add(node)
        self.restart(node)

    def has_strays(self, disk: Disk, floors: dict[int, int], issued: set[Dot]) -> bool:
        return any(not disk.beneath(node, start) <= issued for node, start in floors.items())

    def forget_disk(self, node: int) -> None:
        if node in self.may_return:
            self.may_return.remove(node)
            self.given_up |= self.earlier[node].holds() - set().union(*(disk.holds() for disk in self.disks))

    # -- folding

    def begin_round(self, node: int) -> None:
        disk = self.disks[self.leader]
        last = self.disks[node].start - self.needs("the start is over")
        start = max((dot.start for dot in disk.beneath(node, last)), default=0)
        if start <= disk.floors.get(node, 0):
            return
        nodes, replicas = list(HOME), [*self.ring, FAR][:None if self.needs("the other region answers") else -1]
        if not self.needs("every node answers"):
            silent = self.dice.choice(HOME)
            nodes, replicas = [one for one in nodes if one != silent], [one for one in replicas if one != silent]
        passes = [nodes, replicas] if self.needs("replicas answer after the hints") else [sorted({*nodes, *replicas})]
        fold = Fold(node, start, disk.beneath(node, start))
        self.rounds.append(Round(self.leader, self.epoch, self.ring, fold, passes))

    def agrees(self, node: int, asked: Round) -> bool:
        disk, fold = self.disks[node], asked.fold
        is_replica = node == FAR or node in self.ring

        def any_beneath(dots: set[Dot]) -> bool:
            return any(dot.node == fold.node and dot.start <= fold.start for dot in dots)

        obstacles = {
            "the ring is the same": asked.ring != self.ring,
            "no earlier disk may return": node in self.may_return,
            "no hint waits": any_beneath(disk.hints),
            "no write awaits its verdict": any_beneath(disk.pending),
            "the updates are the same": is_replica and disk.beneath(fold.node, fold.start) != fold.issued,
            "the epoch is promised": node in self.ring and disk.promised < asked.epoch}
        return not any(stands and self.needs(part) for part, stands in obstacles.items())

    def answer(self) -> None:
        if not self.rounds:
            return
        asked = self.rounds.pop(self.dice.randrange(len(self.rounds)))
        for _ in range(self.dice.randint(1, 8)):
            nodes = asked.passes[0]
            if not self.agrees(nodes.pop(self.dice.randrange(len(nodes))), asked):
                return
            asked.passes = [one for one in asked.passes if one]
            if not asked.passes:
                assert asked.fold.issued <= self.disks[FAR].clock, "a start is folded that another region lacks"
                self.folds.append(asked.fold)
                return
        self.rounds.append(asked)

    def merge_fold(self, node: int, fold: Fold) -> None:
        disk = self.disks[node]
        if not fold.issued <= disk.clock and self.needs("a fold follows its updates"):
            return
        if self.has_strays(disk, {fold.node: fold.start}, set(fold.issued)) and self.needs("strays are erased"):
            raise Outdated
        disk.floors[fold.node] = max(fold.start, disk.floors.get(fold.node, 0))

    def act(self) -> None:
        self.time += 2  # The wall clock outruns the restarts.
        node = self.dice.choice((*HOME, 0, 0))
        kind = self.dice.choices(range(12), self.weights)[0]
        if kind == 11 and self.folds:
            self.merge_fold(self.dice.choice((*self.ring, FAR)), self.dice.choice(self.folds))
        elif kind < 11 and (kind != 7 or node in self.ring):
            (self.write, self.deliver, lambda: self.hand_off(node), self.replicate, self.elect,
             lambda: self.restart(node), self.change_ring, lambda: self.swap_disk(node),
             lambda: self.forget_disk(node), lambda: self.begin_round(node), self.answer)[kind]()

    # -- checks

    def check_folds(self) -> None:
        """Updates that are still on their way count only if a replica would take them."""
        disks = self.disks + [self.earlier[node] for node in self.may_return]
        held = set().union(*(disk.holds() for disk in disks))
        held |= {dot for to, epoch, dot in self.appends if to in self.ring and self.disks[to].promised <= epoch}
        for fold in self.folds:
            lost = {dot for dot in held if dot.node == fold.node and dot.start <= fold.start} - fold.issued
            assert lost <= self.given_up, "a fold has covered an update that it does not name"

    def restore_cold_copy(self, copies: list[Disk]) -> None:
        """The home region returns from a copy while it is cut off, and takes a write."""
        node = self.leader
        self.disks[node].start = max(copies[node].start + 1, self.time * self.needs("an unconfirmed start jumps"))
        assert not self.disks[FAR].has(self.issue(node)), "the other region ignores a new write"

    def heal(self) -> None:
        self.disks[FAR] = Disk()  # It is empty, and receives the folds first.
        for fold in self.folds:
            self.merge_fold(FAR, fold)
        replicas = [self.disks[node] for node in (*self.ring, FAR)]
        for into in replicas * 2:
            for source in replicas:
                self.exchange(into, source)
        floors = replicas[0].floors
        updates = {dot for dot in replicas[0].clock
                   if dot.start > floors.get(dot.node, 0) or any(dot in fold.issued for fold in self.folds)}
        expected = updates.difference(*(self.overwrites[dot] for dot in updates))
        assert all(disk.live == expected for disk in replicas), "a value is lost, or a removed value is back"


class Outdated(Exception):
    """A replica with strays has met the fold. It is fetched again, which the run does not follow."""


def run(seed: int, off: str = "") -> tuple[Optional[str], int]:
    cluster = Cluster(random.Random(seed), off)
    copies = copy.deepcopy(cluster.disks)
    try:
        for _ in range(120):
            cluster.act()
            if cluster.folds:
                cluster.check_folds()
        cluster.restore_cold_copy(copies)
        cluster.heal()
    except Outdated:
        pass
    except AssertionError as wrong:
        return str(wrong), len(cluster.folds)
    return None, len(cluster.folds)


def main(args: list[str]) -> int:
    count, bad, folds = int(args[0]) if args else 1000, 0, 0
    for seed in range(count):
        wrong, made = run(seed)
        folds += made
        if wrong is not None:
            print("seed %d: %s" % (seed, wrong))
            bad += 1
    print("%d runs, %d folds, %d wrong\n\nThe rule without one of its parts" % (count, folds, bad))
    for part in PARTS:
        found = next((seed for seed in range(FIRST_SEEDS.get(part, 0), 20_000) if run(seed, part)[0]), None)
        print("%-35s %s" % (part, "MISSED" if found is None else "seed %d: %s" % (found, run(found, part)[0])))
        bad += found is None
    return bad


if __name__ == "__main__":
    sys.exit(1 if main(sys.argv[1:]) else 0)

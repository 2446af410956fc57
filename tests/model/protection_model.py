#!/usr/bin/env python3
"""Which nodes refuse clients for lack of users, as an executable specification of region/core/cluster/protection.h.

Nodes start with or without users, stop, lose their disks, and hear each other's declarations in any order. The other
protections follow the same rule. Each run plays four stories, and judges them by what the operator has done.

    python3 protection_model.py [RUNS]    runs, then the rule without each of its parts
"""

from __future__ import annotations

import itertools
import random
import sys
from dataclasses import dataclass, field
from typing import Optional

NODES = range(3)
PARTS = ("the disk remembers the requirement", "peers pass the requirement on", "a protected peer is proof enough",
         "an open peer allows an open node", "the requirement ends with the last protected node",
         "only all nodes together end the requirement", "a waiver lets its node serve",
         "only a protection of all nodes is required")


@dataclass(frozen=True)
class Declaration:
    has_users: bool
    is_required: bool
    is_open: bool


@dataclass
class Disk:
    is_required: bool = False
    is_waived: bool = False


@dataclass
class Process:
    has_users: bool
    disk: Disk
    heard: dict[int, Declaration] = field(default_factory=dict)
    knows_open_peer: bool = False
    is_open: bool = False

    def judge(self, off: str) -> None:
        peers, disk = self.heard.values(), self.disk
        is_complete = len(peers) == len(NODES) - 1
        some_have = any(peer.has_users for peer in peers)
        all_have = is_complete and all(peer.has_users for peer in peers)
        disk.is_waived &= not self.has_users
        disk.is_required |= any(peer.is_required for peer in peers) and off != "peers pass the requirement on"
        disk.is_required |= self.has_users and (all_have or off == "only a protection of all nodes is required")
        is_abandoned = ((is_complete or off == "only all nodes together end the requirement")
                        and not (self.has_users or some_have))
        if is_abandoned and off != "the requirement ends with the last protected node":
            disk.is_required = False
        is_waived = disk.is_waived and off != "a waiver lets its node serve"
        disk.is_required &= not is_waived
        self.knows_open_peer |= any(peer.is_open for peer in peers) and off != "an open peer allows an open node"
        is_outdone = some_have and not self.knows_open_peer and off != "a protected peer is proof enough"
        self.is_open = not self.has_users and (is_waived or not (disk.is_required or is_outdone))


class Cluster:
    def __init__(self, dice: random.Random, off: str, has_users: bool) -> None:
        self.dice, self.off = dice, off
        self.disks = [Disk() for _ in NODES]
        self.running: dict[int, Process] = {}
        for node in NODES:
            self.start(node, has_users)

    def start(self, node: int, has_users: bool, waives: bool = False) -> None:
        disk = self.disks[node]
        disk.is_waived |= waives
        disk.is_required &= self.off != "the disk remembers the requirement"
        self.running[node] = Process(has_users, disk)
        self.running[node].judge(self.off)

    def tell(self, sender: int, receiver: int) -> None:
        one = self.running[sender]
        self.running[receiver].heard[sender] = Declaration(one.has_users, one.disk.is_required, one.is_open)
        self.running[receiver].judge(self.off)

    def talk_a_little(self) -> None:
        for pair in itertools.permutations(self.running, 2):
            if self.dice.random() < 0.3:
                self.tell(*pair)

    def settle(self) -> None:
        for _ in NODES:
            for pair in itertools.permutations(self.running, 2):
                self.tell(*pair)


def mistakes(cluster: Cluster) -> None:
    """All nodes have had users, and node 0 keeps them. The others return in any state."""
    cluster.settle()
    wiped: set[int] = set()
    waived: set[int] = set()
    for _ in range(12):
        node, chance = cluster.dice.choice(NODES), cluster.dice.random()
        has_users, waives = node == 0 or chance > 0.85, 0.7 < chance < 0.85
        if chance < 0.2 and node != 0:
            cluster.disks[node] = Disk()
            wiped.add(node)
            waived.discard(node)
        if has_users:
            waived.discard(node)
        elif waives:  # A waiver erases the requirement from the disk.
            waived.add(node)
            wiped.add(node)
        cluster.start(node, has_users, waives)
        cluster.talk_a_little()
        for node, one in cluster.running.items():
            may_not_know = node in wiped and 0 not in one.heard
            assert node in waived or may_not_know or not one.is_open, "a node is open by mistake"
            assert node not in waived or one.is_open, "a node refuses clients against the operator's word"


def newcomer(cluster: Cluster) -> None:
    """Node 2 starts for the first time, without users, so the others have never seen users on all nodes."""
    cluster.start(2, False)
    cluster.tell(cluster.dice.randrange(2), 2)
    assert not cluster.running[2].is_open, "a new node is open"


def introduction(cluster: Cluster) -> None:
    """Users come node by node, and a node that lacks them may restart while another such node serves."""
    cluster.settle()
    waiting = cluster.dice.sample(NODES, len(NODES))
    while waiting:
        cluster.start(waiting.pop(), True)
        cluster.talk_a_little()
        if len(waiting) > 1 and cluster.dice.random() < 0.5:
            cluster.start(waiting[0], False)
            cluster.settle()
        assert all(cluster.running[node].is_open for node in waiting), "a node refuses clients before its turn"


def removal(cluster: Cluster) -> None:
    """Users are taken from all nodes, with or without waivers. Later they may come again."""
    cluster.settle()
    for node in cluster.dice.sample(NODES, len(NODES)):
        cluster.start(node, False, cluster.dice.random() < 0.3)
        cluster.talk_a_little()
    cluster.settle()
    assert all(one.is_open for one in cluster.running.values()), "a cluster without users refuses clients"
    introduction(cluster)


def run(seed: int, off: str = "") -> Optional[str]:
    try:
        for story in mistakes, newcomer, introduction, removal:
            story(Cluster(random.Random(seed), off, has_users=story is not introduction))
    except AssertionError as wrong:
        return str(wrong)
    return None


def main(args: list[str]) -> int:
    count, bad = int(args[0]) if args else 1000, 0
    for seed in range(count):
        if (wrong := run(seed)) is not None:
            print("seed %d: %s" % (seed, wrong))
            bad += 1
    print("%d runs, %d wrong\n\nThe rule without one of its parts" % (count, bad))
    for part in PARTS:
        found = next((seed for seed in range(1000) if run(seed, part) is not None), None)
        print("%-50s %s" % (part, "MISSED" if found is None else "seed %d: %s" % (found, run(found, part))))
        bad += found is None
    return bad


if __name__ == "__main__":
    sys.exit(1 if main(sys.argv[1:]) else 0)

#!/usr/bin/env python3
"""Searches all states of small models of lost disks, rollbacks and the votes of recovering nodes (rules 100 to 103)."""

import itertools
import sys
from typing import Iterator, NamedTuple, Optional

from state_graph import Graph, report, require

NODES = frozenset(range(3))
TURNS_MAX = 6


class Region(NamedTuple):
    """The cluster's only region has acknowledged one write on two of its three disks."""
    holders: frozenset[int] = frozenset({0, 1})
    voters: frozenset[int] = NODES
    dead: frozenset[int] = frozenset()
    given_up: frozenset[int] = frozenset()
    is_accepted: bool = False


def check_losses(mutation: str) -> None:
    def moves(now: Region) -> Iterator[tuple[str, Region]]:
        for quorum in itertools.combinations(now.voters, 2):
            require(bool(now.holders & set(quorum)) or now.is_accepted, "a silent loss")
        for node in NODES - now.dead:
            without = now._replace(holders=now.holders - {node}, voters=now.voters - {node})
            yield f"empty {node}", without
            if not now.dead:
                yield f"destroy {node}", without._replace(dead=frozenset({node}))
            may_use_rest = now.dead <= now.given_up and (now.is_accepted or mutation == "no consent")
            if node not in now.voters and (len(now.voters) >= 2 or may_use_rest):
                yield f"recover {node}", now._replace(voters=now.voters | {node},
                                                      holders=now.holders | {node} if now.holders else now.holders)
        if len(now.voters) < 2:
            yield "accept", now._replace(is_accepted=True)
            if mutation != "dead nodes are awaited":
                yield "accept --dead", now._replace(is_accepted=True, given_up=now.dead)

    Graph(Region(), moves).require_progress(lambda now: len(now.voters) >= 2, ("recover", "accept"))


class Link(NamedTuple):
    """Any turn that was ever sent can arrive at any time. A rollback breaks the connection, and so empties it."""
    sent: int = 0
    received: int = 0
    witnessed: int = 0
    outward: frozenset[int] = frozenset()
    inward: frozenset[int] = frozenset()
    snapshot: Optional[tuple[int, int]] = None
    is_rolled_back: bool = False
    must_notice: bool = False


def check_rollbacks(mutation: str) -> None:
    def moves(now: Link) -> Iterator[tuple[str, Link]]:
        turn = (now.sent if mutation == "a node counts alone" else now.received) + 1
        if turn <= TURNS_MAX:
            yield "send", now._replace(sent=turn, outward=now.outward | {turn})
        yield "answer", now._replace(inward=now.inward | {now.witnessed + 1})
        for turn in now.outward:
            yield f"witness {turn}", now._replace(witnessed=max(now.witnessed, turn))
        for turn in now.inward:
            notices = turn != now.sent + 1 if mutation == "any other turn is a rollback" else turn > now.sent + 1
            require(now.is_rolled_back or not notices, "a false alarm")
            require(notices or not now.must_notice, "an unnoticed rollback")
            if not notices:
                yield f"hear {turn}", now._replace(received=max(now.received, turn))
        if now.snapshot is None:
            yield "snapshot", now._replace(snapshot=(now.sent, now.received))
        elif not now.is_rolled_back:
            yield "revert", Link(*now.snapshot, now.witnessed, snapshot=now.snapshot, is_rolled_back=True,
                                 must_notice=now.witnessed > now.snapshot[1] + 1)

    Graph(Link(), moves)


def check_votes(mutation: str) -> None:
    """A majority has accepted a revision. No other revision may win while a surviving disk has the first one."""
    subsets = [frozenset(some) for count in range(4) for some in itertools.combinations(NODES, count)]
    for accepted, lost, asked in itertools.product(subsets, repeat=3):
        all_count = (asked == NODES or mutation == "any recovering node votes") and mutation != "only voters vote"
        has_quorum = len(asked if all_count else asked - lost) >= 2
        require(has_quorum or asked != NODES, "the survivors cannot give up a region")
        if has_quorum and len(accepted) >= 2 and accepted - lost:
            require(bool(asked & (accepted - lost)), "two revisions with one number")


CHECKS = {"losses": check_losses, "rollbacks": check_rollbacks, "votes": check_votes}
MUTATIONS = {"no consent": "losses", "dead nodes are awaited": "losses", "a node counts alone": "rollbacks",
             "any other turn is a rollback": "rollbacks", "any recovering node votes": "votes",
             "only voters vote": "votes"}

if __name__ == "__main__":
    sys.exit(report(lambda scenario, mutation: CHECKS[scenario](mutation), CHECKS, MUTATIONS))

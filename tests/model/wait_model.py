#!/usr/bin/env python3
"""Rule 57: a write that was acknowledged with two regions survives the loss of its own region.

A client makes two idempotent writes in region A, and repeats a write after a timeout. A repeated write has no update
of its own, like a reply from a receipt. Each region has one failover. An update reaches region B by any path, so
streams, detours and syncs are the same move. Answers stay in the network, and may arrive at any time."""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

Dots = FrozenSet[int]
NONE: Dots = frozenset()
WRITES = 2


class State(NamedTuple):
    acknowledged: int = 0  # The client works on the write with this number.
    is_written: bool = False
    awaited: Optional[Dots] = None
    logged: Dots = NONE  # W replicas of A have these updates.
    committed: Dots = NONE  # A's present coordinator knows that.
    deposed: Optional[Dots] = None  # A's earlier coordinator has these updates.
    entered_in_b: Dots = NONE
    committed_in_b: Dots = NONE
    has_b_failed_over: bool = False
    is_b_arriving: bool = False
    question: Optional[Dots] = None
    answers: FrozenSet[Dots] = frozenset()


Moves = Iterator[Tuple[str, State]]


def client_moves(s: State, mutation: str) -> Moves:
    done = s._replace(acknowledged=s.acknowledged + 1, is_written=False, awaited=None)
    if not s.is_written:
        own = {s.acknowledged}
        yield "write", s._replace(is_written=True, logged=s.logged | own, committed=s.committed | own)
        if mutation == "a write without effect does not wait" and own <= s.logged:
            yield "reply", done
        if mutation == "the write may be weak":
            yield "write to one replica", s._replace(is_written=True)
        return
    yield "time out", s._replace(is_written=False, awaited=None)
    if s.awaited is None:
        vector = s.committed if mutation == "the vector has only committed updates" else s.logged
        yield "read", s._replace(awaited=vector, question=vector)
        if mutation == "the read needs no quorum" and s.deposed is not None:
            yield "read at the deposed coordinator", s._replace(awaited=s.deposed, question=s.deposed)
        return
    if mutation != "a question is sent once":
        yield "ask again", s._replace(question=s.awaited)
    counts = not s.is_b_arriving or mutation == "an arriving region counts"
    if counts and any(s.awaited <= answer or mutation == "any answer confirms" for answer in s.answers):
        yield "reply", done


def moves(s: State, mutation: str) -> Moves:
    surviving = NONE if s.is_b_arriving else s.committed_in_b  # An operator may withdraw an arriving region.
    require(surviving >= set(range(s.acknowledged)), "an acknowledged write would be lost with its region")
    if s.acknowledged < WRITES:
        yield from client_moves(s, mutation)
    if s.deposed is None:
        yield "fail over in A", s._replace(deposed=s.logged, committed=NONE)
    if not s.has_b_failed_over:
        yield "fail over in B", s._replace(has_b_failed_over=True, entered_in_b=s.committed_in_b, question=None)
    yield "commit in A", s._replace(committed=s.logged)
    for dot in s.committed:
        yield "deliver", s._replace(entered_in_b=s.entered_in_b | {dot})
    yield "commit in B", s._replace(committed_in_b=s.entered_in_b)
    yield "open B", s._replace(is_b_arriving=False)
    held = s.entered_in_b if mutation == "uncommitted updates are confirmed" else s.committed_in_b
    if s.question is not None and s.question <= held:
        yield "answer", s._replace(question=None, answers=s.answers | {held})


def check(scenario: str, mutation: str) -> None:
    graph = Graph(State(is_b_arriving=scenario == "arriving"), lambda s: moves(s, mutation))
    graph.require_progress(lambda s: s.acknowledged == WRITES,
                           ("write", "read", "ask", "reply", "commit", "deliver", "open", "answer"))


if __name__ == "__main__":
    sys.exit(report(check, ("serving", "arriving"), {
        "a write without effect does not wait": "serving",
        "the write may be weak": "serving",
        "the vector has only committed updates": "serving",
        "the read needs no quorum": "serving",
        "a question is sent once": "serving",
        "any answer confirms": "serving",
        "uncommitted updates are confirmed": "serving",
        "an arriving region counts": "arriving"}))

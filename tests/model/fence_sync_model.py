#!/usr/bin/env python3
"""Executable specification of fences in a staged sync (docs/internals/replication/caches.md, rule 107).

A key has two rows, which travel in two chunks, as in staged_sync_model.py. Sender and receiver get the key's updates in
any order, also during the sync, and forget the fence when they may. In one scenario the receiver has an empty disk, so
it can merge a write whose writer has forgotten the fence before the sync brings that fence. After the sync, the
receiver's rows must always be what its version vector implies.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

Dots = FrozenSet[int]
NONE: Dots = frozenset()
# CHANGE is concurrent with FENCE. The writer of REFILL holds the fence, and the writer of LATER has forgotten it.
BASE, CHANGE, FENCE, REFILL, LATER = range(5)
SEEN = {BASE: NONE, CHANGE: frozenset({BASE}), FENCE: frozenset({BASE}), REFILL: frozenset({BASE, FENCE}),
        LATER: frozenset({BASE, CHANGE, FENCE, REFILL})}
ROWS = (frozenset({BASE, LATER}), frozenset({CHANGE, REFILL}))  # No update removes the dots that it has seen.


class Replica(NamedTuple):
    clock: Dots = NONE
    live: Dots = NONE
    holds_fence: bool = False
    heard: Dots = NONE  # The writers of the key had these dots, which the version vector lacks.
    arrived: Tuple[Dots, ...] = ()  # A running sync has one entry for each merged row: the version vector of its scan.

    def meet(self, carries: bool, seen: Dots, mutation: str) -> Tuple["Replica", bool]:
        """Merges the other side's fence, and says whether that side's rows count."""
        out = self
        if carries and FENCE not in self.clock and not self.holds_fence:
            has_it = FENCE in self.heard and mutation != "early writes are not noted"
            has_it |= any(FENCE in scan for scan in self.arrived) and mutation != "merged ranges lack the scan's fences"
            out = out._replace(holds_fence=True, live=out.live if has_it else NONE)
        return out, not out.holds_fence or carries or FENCE in seen

    def apply(self, dot: int, mutation: str) -> "Replica":
        if dot in self.clock:
            return self
        out, counts = self.meet(dot in (FENCE, REFILL), SEEN[dot], mutation)
        is_gone = any(dot in row and dot in scan for row, scan in zip(ROWS, self.arrived))
        if counts:
            out = out._replace(live=out.live if is_gone else out.live | {dot} - {FENCE}, heard=out.heard | SEEN[dot])
        return out._replace(clock=out.clock | {dot}, heard=out.heard - out.clock - {dot})

    def receive(self, sender: "Replica", scan: Dots, mutation: str) -> "Replica":
        row = ROWS[len(self.arrived)]
        carries = sender.holds_fence and mutation != "chunks lack the fence"
        out, counts = self.meet(carries, sender.clock | sender.heard, mutation)
        if counts or mutation == "a sender that lacks the fence counts":
            live = (out.live - ((sender.clock & row) - sender.live)) | ((sender.live & row) - out.clock)
            out = out._replace(live=live, heard=(out.heard | sender.heard) - out.clock)
        return out._replace(arrived=(*out.arrived, scan))


class State(NamedTuple):
    phase: str = "before"
    sender: Replica = Replica()
    receiver: Replica = Replica()
    scan: Dots = NONE
    has_passed: bool = False  # All replicas have had the fence.


def moves(s: State, scenario: str, mutation: str) -> Iterator[Tuple[str, State]]:
    sent, own = s.sender, s.receiver
    if FENCE in sent.clock & own.clock:
        yield "a horizon", s._replace(has_passed=True)
    for dot in SEEN:
        if dot == LATER and not s.has_passed:
            continue
        if scenario != "empty disk" or dot >= REFILL or mutation == "an empty replica gets old updates":
            yield f"{dot} at the receiver", s._replace(receiver=own.apply(dot, mutation))
        if s.phase != "joined":
            yield f"{dot} at the sender", s._replace(sender=sent.apply(dot, mutation))
    awaited = frozenset({BASE, CHANGE, FENCE})
    if mutation == "a horizon ignores hints":  # Until a replica has CHANGE, only a stand-in keeps that write.
        awaited -= {CHANGE} - sent.clock - own.clock
    for name, one in ("sender", sent), ("receiver", own):
        if s.has_passed and (awaited <= one.clock or mutation == "a horizon awaits no concurrent write"):
            forgetful = one._replace(holds_fence=False)
            yield f"the {name} forgets", s._replace(sender=forgetful) if one is sent else s._replace(receiver=forgetful)
    if s.phase == "before":
        require(own.clock != set(SEEN) or own.live == {REFILL, LATER}, "wrong rows without a sync")
        yield "begin", s._replace(phase="scanning", scan=sent.clock)
    elif s.phase == "scanning" and len(own.arrived) < len(ROWS):
        yield "a chunk", s._replace(receiver=own.receive(sent, s.scan, mutation))
    elif s.phase == "scanning":
        clock = own.clock | s.scan
        joined = own._replace(clock=clock, heard=own.heard - clock, arrived=())
        yield "join", s._replace(phase="joined", receiver=joined)
    elif sent.clock <= own.clock and (FENCE in own.clock or LATER not in own.clock):
        lost = {BASE, CHANGE, FENCE} if own.clock & {FENCE, REFILL} else NONE
        require(own.live == own.clock - lost, "wrong rows")


def check(scenario: str, mutation: str) -> object:
    start = State()
    if scenario == "empty disk":
        start = State(sender=Replica(frozenset({BASE, CHANGE, FENCE}), NONE, True), has_passed=True)
    return Graph(start, lambda s: moves(s, scenario, mutation))


if __name__ == "__main__":
    sys.exit(report(check, ["running replicas", "empty disk"], {
        "chunks lack the fence": "running replicas",
        "a sender that lacks the fence counts": "running replicas",
        "a horizon awaits no concurrent write": "running replicas",
        "a horizon ignores hints": "running replicas",
        "early writes are not noted": "empty disk",
        "an empty replica gets old updates": "empty disk",
        "merged ranges lack the scan's fences": "empty disk",
    }))

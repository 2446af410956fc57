#!/usr/bin/env python3
"""Executable specification of syncs from the backlog and of resumed syncs (docs/internals/replication/syncs.md,
rules 114 and 115).

A partition has two rows, which travel in two chunks. Two senders and the receiver get the updates in any order. A scan
may end after the first chunk, and either sender may then resume the sync with a new scan. The receiver's rows must
finally be what its version vector implies, and that vector must cover the vector of the last scan.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

Dots = FrozenSet[int]
NONE: Dots = frozenset()
# Update 1 adds a value to the second row, and update 2 deletes that value. Update 3 adds a value to the first row.
ROWS = (frozenset({3}), frozenset({1, 2}))
SEEN = {1: NONE, 2: frozenset({1}), 3: NONE}
DELETES = {2}


class Replica(NamedTuple):
    clock: Dots = NONE
    live: Dots = NONE
    context: Dots = NONE

    def apply(self, dot: int, trims: bool = True) -> "Replica":
        if dot in self.clock:
            return self
        clock, context = self.clock | {dot}, self.context | (SEEN[dot] - self.clock)
        live = (self.live - SEEN[dot]) | ({dot} - DELETES - self.context)
        return Replica(clock, live, context - clock if trims else context)

    def merge_row(self, row: Dots, sent: "Replica") -> "Replica":
        removed = ((sent.clock | sent.context) - sent.live) & row
        added = (sent.live & row) - self.clock - self.context
        return Replica(self.clock, (self.live - removed) | added, self.context | ((sent.context & row) - self.clock))


class State(NamedTuple):
    senders: Tuple[Replica, Replica] = (Replica(), Replica())
    receiver: Replica = Replica()
    scanning: int = -1  # the sender whose scan runs
    has_begun: bool = False
    clock: Dots = NONE  # the version vector from before the first scan
    awaited: Dots = NONE
    known: Dots = NONE  # The last scan sends no deltas of these updates.
    chunks: Tuple[Replica, ...] = ()


def finish(s: State) -> None:
    own = s.receiver
    for row, chunk in zip(ROWS, s.chunks):
        own = own.merge_row(row, chunk)
    own = Replica(own.clock | s.clock, own.live, own.context - s.clock)
    sender = s.senders[s.scanning]
    for dot in sorted(sender.clock - s.clock - s.known):
        own = own.apply(dot)
    require(own.clock >= sender.clock, "a missing update")
    deleted = NONE.union(*(SEEN[dot] for dot in own.clock))
    require(own.live == own.clock - DELETES - deleted, "a wrong row")


def moves(s: State, mutation: str) -> Iterator[Tuple[str, State]]:
    for dot in SEEN:
        if dot in ROWS[1]:
            yield f"{dot} at the receiver", s._replace(receiver=s.receiver.apply(dot))
        for i, sender in enumerate(s.senders):
            changed = sender.apply(dot, trims=s.scanning != i)
            senders = (changed, s.senders[1]) if i == 0 else (s.senders[0], changed)
            yield f"{dot} at sender {i}", s._replace(senders=senders)
    if not s.has_begun:
        first = s.senders[0]
        yield "begin", s._replace(scanning=0, has_begun=True, clock=first.clock, awaited=first.context)
        claims_all = mutation == "a backlog sync claims the sender's vector"
        claimed = first.clock if claims_all else first.clock & s.receiver.clock
        finish(s._replace(scanning=0, clock=claimed, known=s.receiver.clock))
    elif s.scanning < 0:
        for i, sender in enumerate(s.senders):
            is_current = sender.clock >= s.clock.union(*(chunk.clock for chunk in s.chunks))
            may_have_trimmed = bool(sender.clock & s.awaited) and mutation != "a sender resumes after a trim"
            if (is_current or mutation == "a sender resumes although it lags") and not may_have_trimmed:
                known = sender.clock if mutation == "no deltas from between the scans" else s.receiver.clock
                yield f"sender {i} resumes", s._replace(scanning=i, known=known)
    elif len(s.chunks) < len(ROWS):
        yield "chunk", s._replace(chunks=s.chunks + (s.senders[s.scanning],))
        trimmed = [one._replace(context=one.context - one.clock) for one in s.senders]
        yield "interrupt", s._replace(scanning=-1, senders=(trimmed[0], trimmed[1]))
    else:
        finish(s)


if __name__ == "__main__":
    sys.exit(report(lambda _, mutation: Graph(State(), lambda s: moves(s, mutation)), ["two rows"], {
        "a backlog sync claims the sender's vector": "two rows",
        "a sender resumes after a trim": "two rows",
        "a sender resumes although it lags": "two rows",
        "no deltas from between the scans": "two rows",
    }))

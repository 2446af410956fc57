#!/usr/bin/env python3
"""Other regions show one region's updates of a group in order (rule 48).

A region that shows an update must show every update of its group that was committed before that update was made. An
update is merged whole, so transfers then keep their sum. No state may be a permanent stall. There are two halves:

- Sending: the origin loses updates, gets them back late, and fails over to a backlog in any order, in which applied
  writes are pending again. The receiving region is one set of updates. The stream's window holds one update, and any
  committed update may arrive at any time, which covers lost, repeated and reordered batches.
- Receiving: three replicas with W = 2 get updates that their coordinator admits in order, among any number of lost
  messages, elections and syncs. The first update may be a fold, and the last may be a conditional write of the
  receiving region that has read the others.

Deposed coordinators make no updates here, because late writes are exempt. Disks never fill, and rings never change.

Then each condition is left out in turn. --long adds a failover to the first half, and an update to the second.
"""

import itertools
import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

Dots = FrozenSet[int]
NONE: Dots = frozenset()
IS_LONG = "--long" in sys.argv
# A letter is an update and names its group. Capitals are conditional writes.
UPDATES = {"sending plain writes": "aaa", "sending scripts": "AaA", "sending two groups": "Aba"}
MUTATIONS = {
    "the receiver trusts the stream's order": "sending plain writes",
    "the receiver waits for the whole context": "sending plain writes",
    "a batch names only committed updates": "sending plain writes",
    "a batch does not name pending updates": "sending scripts",
    "writes pass inherited updates": "sending scripts",
    "wanted updates wait for their turn": "sending scripts",
    "the oldest wanted update does not fit into the batch": "sending scripts",
    "a sync passes inherited updates": "sending scripts",
    "a follower serves another region's sync": "sending plain writes",
    "an update passes deferred updates of its group": "sending two groups",
    "an Append names no earlier updates": "receiving",
    "a Late names no earlier updates": "receiving",
    "the updates of a sync are not named": "receiving",
    "the fillers of a fold are named": "receiving",
    "a conditional write passes what it has read": "receiving",
    "later updates are named, too": "receiving",
}


def subsets(dots: Dots) -> Iterator[Dots]:
    return (frozenset(some) for size in range(len(dots) + 1) for some in itertools.combinations(sorted(dots), size))


class Origin(NamedTuple):
    contexts: Tuple[Dots, ...] = ()
    follows: Tuple[Dots, ...] = ()  # The guarantee demands these updates. The protocol cannot see this field.
    acknowledged: Dots = NONE  # by any coordinator
    backlog: Tuple[int, ...] = ()
    clock: Dots = NONE
    pending: Dots = NONE
    inherited: Dots = NONE
    committed: Dots = NONE  # as far as this coordinator knows
    failovers: int = 0
    remote: Dots = NONE


class Sending:
    def __init__(self, updates: str, mutation: str) -> None:
        self.updates = updates
        self.mutation = mutation
        self.conditional = frozenset(dot for dot, letter in enumerate(updates) if letter.isupper())
        self.group = [frozenset(dot for dot, other in enumerate(updates.lower()) if other == letter)
                      for letter in updates.lower()]

    def writes(self, state: Origin) -> Iterator[Tuple[str, Origin]]:
        new = len(state.contexts)
        for dot in sorted(set(range(new)) - state.clock - self.conditional):
            yield f"late {dot}", state._replace(clock=state.clock | {dot}, backlog=state.backlog + (dot,))
        for dot in sorted((state.clock | state.pending) - state.committed):
            yield f"commit {dot}", state._replace(
                clock=state.clock | {dot}, pending=state.pending - {dot}, inherited=state.inherited - {dot},
                committed=state.committed | {dot}, acknowledged=state.acknowledged | {dot})
        if new == len(self.updates):
            return
        if not state.inherited & self.group[new] or self.mutation == "writes pass inherited updates":
            yield f"write {new}", state._replace(
                contexts=state.contexts + (state.clock,), backlog=state.backlog + (new,),
                follows=state.follows + (state.acknowledged & self.group[new],),
                clock=state.clock | ({new} - self.conditional), pending=state.pending | ({new} & self.conditional))

    def failovers(self, state: Origin) -> Iterator[Tuple[str, Origin]]:
        for survivors in subsets((state.clock | state.pending) - state.acknowledged):
            held = state.acknowledged | survivors
            for undone in subsets(state.acknowledged & self.conditional):
                pending = undone | (survivors & self.conditional)
                for listed in dict.fromkeys((held, held - ({0} - pending))):  # The oldest may have left the log.
                    for backlog in itertools.permutations(sorted(listed - state.remote)):
                        yield f"failover to {list(backlog)}", state._replace(
                            backlog=backlog, clock=held - pending, pending=pending, inherited=pending,
                            committed=NONE, failovers=state.failovers + 1)

    def missing(self, state: Origin, dot: int) -> Dots:
        held = {"the receiver trusts the stream's order": NONE,
                "the receiver waits for the whole context": state.contexts[dot],
                "a batch names only committed updates": state.committed,
                "a batch does not name pending updates": state.clock}.get(self.mutation, state.clock | state.pending)
        return (state.contexts[dot] & held) - state.remote

    def deliveries(self, state: Origin) -> Iterator[Tuple[str, Dots]]:
        due = list(state.backlog[:1])
        if self.mutation != "wanted updates wait for their turn":
            for dot in due:
                due.extend(self.missing(state, dot))
            is_reversed = self.mutation == "the oldest wanted update does not fit into the batch"
            due[1:] = sorted(due[1:], reverse=is_reversed)[:1]
        sendable = state.committed.intersection(state.backlog)
        for dot in sorted(sendable):
            missing = self.missing(state, dot)
            if not missing:
                yield f"{'stream' if dot in due else 'stray'} {dot}", frozenset({dot})
            elif missing <= sendable and (not missing & self.group[dot] or
                                          self.mutation == "an update passes deferred updates of its group"):
                yield f"{dot} passes", frozenset({dot})
        if state.clock == state.committed:
            if not state.inherited or self.mutation == "a sync passes inherited updates":
                yield "needed sync" if state.clock - state.remote - sendable else "sync", state.clock
        if self.mutation == "a follower serves another region's sync":
            yield from (("sync", some) for some in subsets(state.committed))

    def moves(self, state: Origin) -> Iterator[Tuple[str, Origin]]:
        require(all(state.follows[dot] <= state.remote for dot in state.remote), "out of order")
        yield from self.writes(state)
        for name, dots in self.deliveries(state):
            backlog = tuple(dot for dot in state.backlog if dot not in dots)
            yield name, state._replace(remote=state.remote | dots, backlog=backlog)
        if state.failovers < 1 + IS_LONG:
            yield from self.failovers(state)


class Replica(NamedTuple):
    backlog: Tuple[int, ...] = ()
    clock: Dots = NONE
    committed: Dots = NONE  # as far as this replica knows

    def log(self, dot: int) -> "Replica":
        return self._replace(backlog=self.backlog + (dot,), clock=self.clock | {dot})


Region = Tuple[Replica, ...]  # The coordinator is the first.


class Receiving:
    def __init__(self, mutation: str) -> None:
        self.mutation = mutation
        self.all = frozenset(range(2 + IS_LONG))

    def transfers(self, message: str, sender: Replica, receiver: Replica) -> Iterator[Tuple[str, Replica]]:
        unlisted = sender.clock.difference(sender.backlog)
        for at, dot in enumerate(sender.backlog):
            earlier = frozenset(sender.backlog[:at])
            before = {f"{message} names no earlier updates": NONE,
                      "the updates of a sync are not named": earlier,
                      "later updates are named, too": sender.clock - {dot}}.get(self.mutation, earlier | unlisted)
            if self.mutation == "the fillers of a fold are named":
                before |= sender.clock & {0}  # Fillers are in no backlog, and arrive only with their fold.
            if self.mutation == "a conditional write passes what it has read" and dot == max(self.all):
                before = NONE
            if dot not in receiver.clock and before - sender.committed <= receiver.clock:
                yield f"{message} of {dot}", receiver.log(dot)
        if unlisted - receiver.clock:
            yield "needed sync", receiver._replace(clock=receiver.clock | sender.clock)

    def steps(self, region: Region) -> Iterator[Tuple[str, Region]]:
        own = region[0]
        count = len(own.clock)
        require(own.clock == frozenset(range(count)), "out of order")
        if own.clock != self.all:
            yield f"admit {count}", (own.log(count), *region[1:])
            yield "remote sync", (own._replace(clock=own.clock | {count}), *region[1:])
        for one, other in itertools.permutations(region[1:]):
            yield from ((name, (own, after, other)) for name, after in self.transfers("an Append", own, one))
            yield from ((name, (after, one, other)) for name, after in self.transfers("a Late", one, own))
            yield "commit", (own._replace(committed=own.committed | (own.clock & one.clock)), one, other)
            yield "progress", (own, one._replace(committed=own.committed & one.clock), other)
            for name, after in self.transfers("a Late", other, one):
                yield f"a candidate gets {name}", (own, after, other)
            if own.clock <= one.clock or other.clock <= one.clock:
                yield "election", (one, own, other)

    def moves(self, region: Region) -> Iterator[Tuple[str, Region]]:
        """The two followers are interchangeable, so they are sorted."""
        for name, (own, *others) in self.steps(region):
            yield name, (own, *sorted(others, key=lambda one: (one.backlog, sorted(one.clock), sorted(one.committed))))


def check(scenario: str, mutation: str) -> None:
    if scenario in UPDATES:
        Graph(Origin(), Sending(UPDATES[scenario], mutation).moves).require_progress(
            lambda state: state.clock | state.pending <= state.remote, ("commit", "stream", "needed sync"))
        return
    model = Receiving(mutation)
    start: Region = (Replica(),) * 3
    Graph(start, model.moves).require_progress(lambda region: all(one.clock == model.all for one in region),
                                               ("admit", "an Append", "commit", "needed sync"))


if __name__ == "__main__":
    sys.exit(report(check, [*UPDATES, "receiving"], MUTATIONS))

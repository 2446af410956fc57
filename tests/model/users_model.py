#!/usr/bin/env python3
"""Rule 61: a grant counts exactly if it follows every revocation of its fact, and every removal of its user.

Two nodes change one user with one secret, and exchange their states in every order. The check compares what each
node concludes from its entries with the whole causal history, which the nodes do not keep."""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

Dot = Tuple[int, int]  # a Lamport counter, and a node
USER, SECRET = "user", "secret"
CHANGES_MAX = 4


class Entry(NamedTuple):
    dot: Dot
    fact: str
    revokes: bool
    after: FrozenSet[Dot]  # In the history, these are all dots that the author had seen.


class Replica(NamedTuple):
    seen: FrozenSet[Dot] = frozenset()
    entries: FrozenSet[Entry] = frozenset()


class State(NamedTuple):
    replicas: Tuple[Replica, ...] = (Replica(), Replica())
    history: FrozenSet[Entry] = frozenset()

    def put(self, node: int, replica: Replica) -> "State":
        return self._replace(replicas=self.replicas[:node] + (replica,) + self.replicas[node + 1:])


class Rules:
    def __init__(self, mutation: str) -> None:
        self.mutation = mutation

    def revocations(self, entries: FrozenSet[Entry], fact: str) -> FrozenSet[Dot]:
        facts = {fact} if self.mutation == "a removal spares concurrent secrets" else {fact, USER}
        return frozenset(entry.dot for entry in entries if entry.revokes and entry.fact in facts)

    def counts(self, entries: FrozenSet[Entry], grant: Entry) -> bool:
        unseen = self.revocations(entries, grant.fact) - grant.after
        return not grant.revokes and all(self.mutation == "the later change wins" and grant.dot > dot for dot in unseen)

    def facts(self, entries: FrozenSet[Entry]) -> FrozenSet[str]:
        return frozenset(entry.fact for entry in entries if self.counts(entries, entry))

    def change(self, state: State, node: int, fact: str, revokes: bool) -> State:
        own = state.replicas[node]
        dot = (max(own.seen, default=(0, 0))[0] + 1, node)
        if revokes:
            kept = {entry for entry in own.entries if fact not in (entry.fact, USER)}
        else:
            kept = {entry for entry in own.entries
                    if entry.fact != fact or (entry.revokes and self.mutation != "a grant erases revocations")}
        entry = Entry(dot, fact, revokes, frozenset() if revokes else self.revocations(own.entries, fact))
        state = state.put(node, Replica(own.seen | {dot}, frozenset(kept | {entry})))
        return state._replace(history=state.history | {entry._replace(after=own.seen)})

    def merge(self, own: Replica, other: Replica) -> Replica:
        if self.mutation == "a merge is a union":
            return Replica(own.seen | other.seen, own.entries | other.entries)
        kept = {entry for entry in own.entries if entry in other.entries or entry.dot not in other.seen}
        return Replica(own.seen | other.seen, frozenset(kept | {e for e in other.entries if e.dot not in own.seen}))

    def moves(self, state: State) -> Iterator[Tuple[str, State]]:
        for node, own in enumerate(state.replicas):
            other = state.replicas[1 - node]
            known = frozenset(entry for entry in state.history if entry.dot in own.seen)
            require(self.facts(own.entries) == Rules("").facts(known), "the entries contradict the history")
            require(own.seen != other.seen or own == other, "equal versions with different entries")
            yield f"{node} merges", state.put(node, self.merge(own, other))
            if len(own.seen | other.seen) == CHANGES_MAX:
                continue
            for fact in (USER, SECRET):
                yield f"{node} grants the {fact}", self.change(state, node, fact, False)
                yield f"{node} revokes the {fact}", self.change(state, node, fact, True)
            if own.seen and (own.seen == other.seen or self.mutation == "revocations are dropped early"):
                live = frozenset(entry for entry in own.entries if self.counts(own.entries, entry))
                yield f"{node} prunes", state.put(node, Replica(own.seen | {(max(own.seen)[0] + 1, node)}, live))


if __name__ == "__main__":
    sys.exit(report(lambda _, mutation: Graph(State(), Rules(mutation).moves), ["two nodes"], dict.fromkeys([
        "the later change wins", "a removal spares concurrent secrets", "a grant erases revocations",
        "a merge is a union", "revocations are dropped early"], "two nodes")))

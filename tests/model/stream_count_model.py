#!/usr/bin/env python3
"""A node stream counts the votes on an update in place of its coordinator (rule 72).

Node x coordinates, and streams one update to y, or to y and z. Two logs commit it. The stream gives its votes to the
coordinator's version vectors when the update is complete, or when the coordinator releases it.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

SCENARIOS = {"two recipients": "xyz", "one recipient": "xy"}
MUTATIONS = {
    "an unsynced log counts": "two recipients",
    "a quorum completes the update": "two recipients",
    "a lost disk releases nothing": "two recipients",
    "a release drops the votes": "two recipients",
    "a new recipient releases nothing": "one recipient",
}
W = 2


class State(NamedTuple):
    route: FrozenSet[str]  # The coordinator credits a complete update to these nodes.
    logs: FrozenSet[str] = frozenset()
    votes: FrozenSet[str] = frozenset()
    vectors: FrozenSet[str] = frozenset()
    is_counted: bool = True


def check(scenario: str, mutation: str) -> None:
    copies = frozenset(SCENARIOS[scenario])

    def release(s: State, unless: str = "never") -> State:
        if mutation == unless or not s.is_counted:
            return s
        kept = frozenset() if mutation == "a release drops the votes" else s.votes
        return s._replace(vectors=s.vectors | kept, votes=frozenset(), is_counted=False)

    def moves(s: State) -> Iterator[Tuple[str, State]]:
        counted = s.votes | {"x"} if mutation == "an unsynced log counts" else s.votes
        require(len(counted) < W or len(s.logs) >= W, "the stream commits without a quorum")
        require(s.vectors <= s.logs, "an update counts in a log that lacks it")
        for node in copies - s.logs:
            synced = s._replace(logs=s.logs | {node})
            yield f"vote {node}", (synced._replace(votes=s.votes | {node}) if s.is_counted else
                                   synced._replace(vectors=s.vectors | {node}))
        for node in "yz":
            released = release(s)
            yield f"lose the vote of {node}", s._replace(logs=s.logs | {node})
            yield f"resend to {node}", released._replace(logs=s.logs | {node}, vectors=released.vectors | {node})
            told = release(s, "a lost disk releases nothing")
            yield f"wipe {node}", told._replace(logs=s.logs - {node}, vectors=told.vectors - {node})
        if s.votes == copies or (mutation == "a quorum completes the update" and len(s.votes) >= W):
            yield "complete", s._replace(vectors=s.vectors | s.route, votes=frozenset(), is_counted=False)
        yield "add z", release(s, "a new recipient releases nothing")._replace(route=frozenset("xyz"))
        yield "overdue", release(s)

    Graph(State(copies), moves).require_progress(lambda s: len(s.vectors) == 3, ("vote", "resend", "overdue"))


if __name__ == "__main__":
    sys.exit(report(check, SCENARIOS, MUTATIONS))

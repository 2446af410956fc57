#!/usr/bin/env python3
"""All copies of a request with an idempotency key get one reply, and at most one of them takes effect (rule 58).

The request pops from a queue that another client fills. One update at a time is pending. A failover either commits
that update or supersedes it for good (rule 12), and loses its reply. All copies arrive within the record's TTL.
"""

import sys
from typing import Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

APART = "the record is an update of its own"
ONLY_EFFECTS = "a request without effect leaves no record"
EARLY = "a pending record is replayed"
LATE = "an update that an election has missed returns"
EVICTS = "a full disk drops records"


class Update(NamedTuple):
    popped: int
    record: Optional[int]


class State(NamedTuple):
    copies: int = 3
    pushed: int = 0
    popped: int = 0
    record: Optional[int] = None
    pending: Optional[Update] = None
    missed: int = 0
    replies: Tuple[int, ...] = ()


def reply(state: State, count: int) -> State:
    return state._replace(replies=state.replies + (count,))


def commit(state: State, update: Update) -> State:
    return state._replace(popped=state.popped + update.popped, record=update.record, pending=None)


def arrive(state: State, mutation: str) -> Iterator[Tuple[str, State]]:
    count = min(1, state.pushed - state.popped)
    if state.pending:
        if mutation == EARLY:
            yield "replay", reply(state, state.pending.popped)
    elif state.record is not None:
        yield "replay", reply(state, state.record)
    elif count == 0 and mutation == ONLY_EFFECTS:
        yield "run", reply(state, 0)
    else:
        yield "run", state._replace(pending=Update(count, None if mutation == APART else count))


def check(_: str, mutation: str) -> None:
    def moves(state: State) -> Iterator[Tuple[str, State]]:
        require(state.popped <= 1, "the request has taken effect twice")
        require(len(set(state.replies)) <= 1, "two copies have different replies")
        require(state.pending is not None or set(state.replies) <= {state.popped}, "a reply is untrue")
        if state.copies:
            yield from arrive(state._replace(copies=state.copies - 1), mutation)
        if state.pushed < 2:
            yield "push", state._replace(pushed=state.pushed + 1)
        if update := state.pending:
            done = commit(state, update)
            yield "commit", (done._replace(pending=Update(0, update.popped)) if update.record is None
                             else reply(done, update.record))
            yield "the election finds it", done
            yield "the election misses it", state._replace(pending=None, missed=update.popped)
        if mutation == LATE and state.missed:
            yield "late write", state._replace(popped=state.popped + 1, record=1, missed=0)
        if mutation == EVICTS:
            yield "evict", state._replace(record=None)

    Graph(State(), moves).require_progress(lambda state: not state.copies, ("run", "replay", "commit"))


if __name__ == "__main__":
    sys.exit(report(check, ["one key"], dict.fromkeys([APART, ONLY_EFFECTS, EARLY, LATE, EVICTS], "one key")))

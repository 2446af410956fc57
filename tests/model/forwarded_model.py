#!/usr/bin/env python3
"""A forwarded transaction takes effect once (rule 119 of docs/internals/replication/commit.md).

The sender forwards a transaction to the coordinator of its busy key, whose port drives the commit. The sender may
stop waiting at any moment. It then inquires, and forwards the transaction again under a new id if the inquiry has
cancelled the old id. If the driver gives the transaction back, the sender commits it by itself. The driver may fail,
or lose the reply to its decision. The model explores every order of these steps, and checks:

- The transaction takes effect at most once, and exactly once if its client gets a reply.
- The client always gets a reply.

The model takes from receipt_model.py that a pending update either commits or is superseded for good, and from
commit_model.py that the decision alone decides. Each condition is then left out in turn.
"""

import sys
from typing import Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

IDS = 2
MUTATIONS = dict.fromkeys([
    "the decision carries no receipt",
    "a cancelled id is not checked",
    "an inquiry passes the pending decision",
    "the decision passes a pending cancellation",
    "an unknown outcome gives the transaction back",
], "one transaction")


class Attempt(NamedTuple):
    driver: str = "idle"  # This becomes "driving", "deciding", and "done", "refused", "unknown" or "dead".
    decision: str = "none"  # This becomes "pending", and then "committed" or "superseded".
    cancellation: str = "none"  # This becomes "pending", and then "committed".


class State(NamedTuple):
    attempts: Tuple[Attempt, ...] = (Attempt(),) * IDS
    current: int = 0
    sender: str = "ready"  # This becomes "waiting", "inquiring", "alone" or "answered".
    own_commits: int = 0

    def changed(self, index: int, **fields: str) -> "State":
        attempts = list(self.attempts)
        attempts[index] = attempts[index]._replace(**fields)
        return self._replace(attempts=tuple(attempts))


def driver_moves(state: State, index: int, mutation: str) -> Iterator[Tuple[str, State]]:
    attempt = state.attempts[index]
    if attempt.driver in ("driving", "deciding"):
        yield f"the driver of {index} fails", state.changed(index, driver="dead")
    if attempt.driver == "driving":
        yield f"the locks of {index} time out", state.changed(index, driver="refused")
        is_cancelled = attempt.cancellation == "committed" and mutation != "a cancelled id is not checked"
        waits = attempt.cancellation == "pending" and mutation != "the decision passes a pending cancellation"
        if not is_cancelled and not waits:
            yield f"{index} is decided", state.changed(index, driver="deciding", decision="pending")
    if attempt.decision == "pending":
        for outcome in ("committed", "superseded"):
            yield f"the decision of {index} is {outcome}", state.changed(index, decision=outcome)
    if attempt.driver == "deciding":
        gives_back = mutation == "an unknown outcome gives the transaction back"
        yield f"the driver of {index} times out", state.changed(index, driver="refused" if gives_back else "unknown")
        if attempt.decision != "pending":
            heard = "done" if attempt.decision == "committed" else "refused"
            yield f"the driver of {index} hears", state.changed(index, driver=heard)


def inquiry_moves(state: State, mutation: str) -> Iterator[Tuple[str, State]]:
    index, attempt = state.current, state.attempts[state.current]
    if attempt.cancellation == "pending":
        cancelled = state.changed(index, cancellation="committed")
        is_last = index + 1 == IDS
        yield "the cancellation commits", cancelled._replace(current=index + (not is_last),
                                                             sender="alone" if is_last else "ready")
    elif attempt.decision == "committed" and mutation != "the decision carries no receipt":
        yield "the inquiry finds the receipt", state._replace(sender="answered")
    elif attempt.decision != "pending" or mutation == "an inquiry passes the pending decision":
        yield "the inquiry cancels", state.changed(index, cancellation="pending")


def moves(state: State, mutation: str) -> Iterator[Tuple[str, State]]:
    commits = state.own_commits + sum(attempt.decision == "committed" for attempt in state.attempts)
    require(commits <= 1, "the transaction has taken effect twice")
    require(commits == 1 or state.sender != "answered", "an answered transaction has not taken effect")
    for index in range(IDS):
        yield from driver_moves(state, index, mutation)
    if state.sender == "ready":
        yield "the sender forwards", state.changed(state.current, driver="driving")._replace(sender="waiting")
    elif state.sender == "waiting":
        yield "the sender stops waiting", state._replace(sender="inquiring")
        if (driver := state.attempts[state.current].driver) in ("done", "refused"):
            yield "the sender gets the response", state._replace(sender="answered" if driver == "done" else "alone")
    elif state.sender == "inquiring":
        yield from inquiry_moves(state, mutation)
    elif state.sender == "alone":
        yield "the sender commits", state._replace(sender="answered", own_commits=1)


def check(_: str, mutation: str) -> None:
    graph = Graph(State(), lambda state: moves(state, mutation))
    graph.require_progress(lambda state: state.sender == "answered", ("",))


if __name__ == "__main__":
    sys.exit(report(check, ["one transaction"], MUTATIONS))

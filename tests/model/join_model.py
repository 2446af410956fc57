#!/usr/bin/env python3
"""Rule 62: two machines present one join token to two nodes, which may lag behind the agreed revisions.

Agreement (rule 22, files_model.py) is a log here: a proposal is chosen only if it follows the last revision. A machine
may stop for ever at any step. At most one machine gets the secrets, and none gets them with a token that expired or
was revoked before its claim. A member has the secrets, and no machine becomes a member after a revocation.
The removal of the inviting user reaches each node separately, and a node that knows of it yields no secrets,
even after the user has got the same rights again."""

import sys
from typing import Iterator, NamedTuple

from state_graph import Graph, report, require


class Revision(NamedTuple):
    invited: bool = True
    claimant: str = ""
    member: str = ""


class State(NamedTuple):
    log: tuple[Revision, ...] = (Revision(),)
    known: tuple[int, ...] = (0, 0)  # Each node uses the revision with this index.
    expired: bool = False
    informed: frozenset[str] = frozenset()  # These machines have the secrets.
    orphaned: frozenset[int] = frozenset()  # These nodes know that the inviter was removed.
    regranted: bool = False  # The inviter may operate again, by a grant that the invitation does not name.


def present(state: State, machine: str, node: int, fault: str) -> State:
    revives = state.regranted and fault == "any grant counts"
    if node in state.orphaned and fault != "the inviter is ignored" and not revives:
        return state
    index = state.known[node]
    seen = state.log[index]
    if not seen.invited or seen.member or (state.expired and fault != "expiry is ignored"):
        return state
    if seen.claimant == machine or fault == ("any claim opens" if seen.claimant else "secrets before agreement"):
        require(not state.expired, "an expired token yields secrets")
        require(node not in state.orphaned, "the token of a removed user yields secrets")
        return state._replace(informed=state.informed | {machine})
    if not seen.claimant and (index == len(state.log) - 1 or (fault == "a node decides alone" and len(state.log) < 4)):
        return state._replace(log=(*state.log, seen._replace(claimant=machine)))
    return state


def moves(state: State, fault: str) -> Iterator[tuple[str, State]]:
    last = state.log[-1]
    require(len(state.informed) <= 1, "two machines have the secrets")
    require(state.informed <= {revision.claimant for revision in state.log}, "secrets without a claim")
    require(not last.member or last.member in state.informed, "a member cannot start")
    require(not last.member or last.invited, "a revoked machine has joined")
    yield "expire", state._replace(expired=True)
    if state.orphaned:
        yield "grant again", state._replace(regranted=True)
    if last.invited and not last.member:
        yield "revoke", state._replace(log=(*state.log, Revision(invited=False)))
    for node in range(len(state.known)):
        yield f"remove the inviter at {node}", state._replace(orphaned=state.orphaned | {node})
        known = (*state.known[:node], len(state.log) - 1, *state.known[node + 1:])
        yield f"learn {node}", state._replace(known=known)
        for machine in "ab":
            yield f"present {machine} to {node}", present(state, machine, node, fault)
    for machine in state.informed:
        if not last.member and not state.expired and (last.claimant == machine or fault == "the change is unchecked"):
            yield f"add {machine}", state._replace(log=(*state.log, last._replace(member=machine)))


def check(_: str, fault: str) -> None:
    graph = Graph(State(), lambda state: moves(state, fault))
    graph.require_progress(lambda state: state.expired or len(state.orphaned) == 2 or not state.log[-1].invited
                           or state.log[-1].member != "", ("learn", "present", "add"))


if __name__ == "__main__":
    FAULTS = ("secrets before agreement", "a node decides alone", "any claim opens", "expiry is ignored",
              "the change is unchecked", "the inviter is ignored", "any grant counts")
    sys.exit(report(check, ["two machines"], dict.fromkeys(FAULTS, "two machines")))

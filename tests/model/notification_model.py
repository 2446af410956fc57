#!/usr/bin/env python3
"""Executable specification of keyspace notifications (rule 60 of docs/internals/replication.md).

Three replicas hold one key that is about to expire, and a client may extend its TTL. Either `expire` or `expired` is
published, at most once, and only when no election can undo it. If each coordinator hands over to the next one, the
event is not lost. Elections and commits are single steps here; coordinator_model.py has their messages.
"""
import sys
from typing import Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

EPOCHS = 3


class Replica(NamedTuple):
    promised: int = 1
    logged_in: int = 0  # This is the epoch of `event`.
    event: str = ""  # `expire` stands for the extension, and `expired` for a timestamp behind the expiry time.
    leads: bool = False
    has_quorum: bool = False
    owes: bool = False  # The coordinator knows that no predecessor has published the event.
    predecessor: int = 0  # Only this epoch's handover may be adopted.
    has_trace: bool = True  # The key's rows or the coordinator's memory still show the expiry.


class State(NamedTuple):
    replicas: Tuple[Replica, ...] = (Replica(leads=True, owes=True), Replica(), Replica())
    handovers: Tuple[Tuple[int, int], ...] = ()  # Each has its receiver, and the epoch that still owed the event.
    committed: str = ""
    published: Tuple[str, ...] = ()

    def put(self, node: int, replica: Replica) -> "State":
        return self._replace(replicas=self.replicas[:node] + (replica,) + self.replicas[node + 1:])


class Rules(NamedTuple):
    is_planned: bool
    mutation: str

    def promise(self, state: State, node: int, epoch: int, owner: int) -> State:
        old = state.replicas[node]
        if old.leads and old.owes and self.mutation != "nothing is handed over":
            state = state._replace(handovers=state.handovers + ((owner, old.promised),))
        return state.put(node, Replica(epoch, old.logged_in, old.event))

    def elect(self, state: State, node: int, voter: int) -> Optional[State]:
        own, other = state.replicas[node], state.replicas[voter]
        epoch = max(replica.promised for replica in state.replicas) + 1
        if epoch > EPOCHS or (self.is_planned and (state.handovers or not other.leads or own.promised != epoch - 1)):
            return None
        logged_in, event = max((own.logged_in, own.event), (other.logged_in, other.event))
        missed_a_term = logged_in > own.promised and self.mutation != "served epochs are ignored"
        owes = not event or self.mutation == "a successor repeats what it inherits"
        state = self.promise(self.promise(state, node, epoch, node), voter, epoch, node)
        predecessor = 0 if missed_a_term else own.promised
        return state.put(node, Replica(epoch, logged_in, event, True, False, owes, predecessor))

    def lead(self, state: State, node: int) -> Iterator[Tuple[str, State]]:
        own = state.replicas[node]
        for event in () if own.event else ("expire", "expired"):
            yield f"{node} logs {event}", state.put(node, own._replace(logged_in=own.promised, event=event))
        for other, replica in enumerate(state.replicas):
            if other != node and own.event and replica.promised <= own.promised:
                after = self.promise(state, other, own.promised, node)._replace(committed=own.event)
                after = after.put(other, Replica(own.promised, own.promised, own.event))
                yield f"{node} sends to {other}", after.put(node, own._replace(logged_in=own.promised, has_quorum=True))
        if own.event == "expired" and not own.owes and self.mutation == "a rewrite hides an inherited expiry":
            yield f"{node} rewrites the key", state.put(node, own._replace(has_trace=False))
        if own.owes and (own.has_quorum or self.mutation == f"{own.event} needs no quorum"):
            after = state.put(node, own._replace(owes=False, predecessor=0))
            yield f"{node} publishes", after._replace(published=state.published + (own.event,))

    def adopt(self, state: State, node: int, epoch: int) -> State:
        own = state.replicas[node]
        state = state._replace(handovers=tuple(one for one in state.handovers if one != (node, epoch)))
        fits = own.predecessor == epoch or (own.predecessor > 0 and self.mutation == "any handover is adopted")
        return state.put(node, own._replace(owes=True)) if fits and own.has_trace else state

    def moves(self, state: State) -> Iterator[Tuple[str, State]]:
        require(len(state.published) <= 1, "a repeated event")
        require(state.published in ((), (state.committed,)), "a false event")
        for node, epoch in state.handovers:
            yield f"{node} hears from epoch {epoch}", self.adopt(state, node, epoch)
        for node, replica in enumerate(state.replicas):
            if replica.leads:
                yield from self.lead(state, node)
            for voter in range(len(state.replicas)):
                if voter != node and (after := self.elect(state, node, voter)):
                    yield f"election of {node} by {voter}", after


def check(scenario: str, mutation: str) -> None:
    graph = Graph(State(), Rules(scenario == "handovers", mutation).moves)
    if scenario == "handovers":
        graph.require_progress(lambda state: bool(state.published), ("0", "1", "2"))


if __name__ == "__main__":
    sys.exit(report(check, ["failovers", "handovers"], {
        "expire needs no quorum": "failovers",
        "expired needs no quorum": "failovers",
        "a successor repeats what it inherits": "failovers",
        "any handover is adopted": "failovers",
        "served epochs are ignored": "failovers",
        "nothing is handed over": "handovers",
        "a rewrite hides an inherited expiry": "handovers",
    }))

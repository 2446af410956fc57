#!/usr/bin/env python3
"""The executable specification of rule 63: the bounded audit trail and its gossip.

Three nodes stand in a line, so the middle node has to pass events on. Pushes and answers may be lost, and one node
may lose its disk. A digest is modelled by the set itself."""

import itertools
import sys
from typing import FrozenSet, Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

Event = Tuple[int, str]  # a time and a user
Events = FrozenSet[Event]
LINKS = ((0, 1), (1, 0), (1, 2), (2, 1))
RECORDS = ((0, (1, "quiet")), (2, (2, "flood")), (0, (3, "flood")))  # the recording node and its event
ROOM = 2


def add(events: Events, new: Event, room: int, mutation: str) -> Events:
    """Adds an event. A full set drops the oldest event of the user who has the most."""
    both = events | {new}
    if len(both) <= room:
        return both
    if mutation == "full_set_refuses":
        return events
    if mutation == "oldest_dropped":
        return both - {min(both)}
    return both - {min(both, key=lambda event: (-sum(user == event[1] for _, user in both), event))}


def check_orders(mutation: str) -> None:
    for users in itertools.product("abc", repeat=5):
        results = set()
        for order in itertools.permutations(enumerate(users)):
            kept: Events = frozenset()
            for event in order:
                kept = add(kept, event, 3, mutation)
            results.add(kept)
        require(len(results) == 1, f"the order of arrival decides which events of {users} are kept")
        require({user for _, user in results.pop()} == set(users), f"one of {users} is pushed out")


class State(NamedTuple):
    trails: Tuple[Events, ...] = (frozenset(),) * 3
    known: Tuple[Optional[Events], ...] = (None,) * len(LINKS)  # what a link's first node has heard from the other
    recorded: int = 0
    has_lost_disk: bool = False

    def holding(self, node: int, events: Events) -> "State":
        return self._replace(trails=self.trails[:node] + (events,) + self.trails[node + 1:])

    def merging(self, node: int, events: Events) -> "State":
        kept = self.trails[node]
        for event in events:
            kept = add(kept, event, ROOM, "")
        return self.holding(node, kept)

    def knowing(self, node: int, peer: int, digest: Optional[Events]) -> "State":
        at = LINKS.index((node, peer))
        return self._replace(known=self.known[:at] + (digest,) + self.known[at + 1:])

    def askers(self) -> Iterator[Tuple[int, int]]:
        return (link for link, digest in zip(LINKS, self.known) if digest != self.trails[link[0]])


def moves(state: State, mutation: str) -> Iterator[Tuple[str, State]]:
    require(any(state.askers()) or len(set(state.trails)) == 1, "unequal nodes are silent")
    if state.recorded < len(RECORDS):
        node, event = RECORDS[state.recorded]
        after = state.merging(node, frozenset({event}))._replace(recorded=state.recorded + 1)
        yield f"record at {node}", after
        yield f"record and push at {node}", after.merging(1, frozenset({event})).knowing(1, node, after.trails[node])
    for node, peer in state.askers():
        asked = state if mutation == "asker_digest_ignored" else state.knowing(peer, node, state.trails[node])
        if mutation == "asked_once":
            yield f"lose the question of {node} to {peer}", state.knowing(node, peer, state.trails[node])
        yield f"lose the answer of {peer} to {node}", asked
        yield f"ask {peer} from {node}", asked.merging(node, state.trails[peer]).knowing(node, peer, state.trails[peer])
    for node in range(0 if state.has_lost_disk else 3):
        known = tuple(None if node in link else old for link, old in zip(LINKS, state.known))
        yield f"wipe {node}", state.holding(node, frozenset())._replace(known=known, has_lost_disk=True)


def check(scenario: str, mutation: str) -> None:
    if scenario == "orders":
        check_orders(mutation)
    else:
        graph = Graph(State(), lambda state: moves(state, mutation))
        graph.require_progress(lambda state: not any(state.askers()), ("ask",))


if __name__ == "__main__":
    sys.exit(report(check, ("orders", "gossip"), {"full_set_refuses": "orders", "oldest_dropped": "orders",
                                                  "asker_digest_ignored": "gossip", "asked_once": "gossip"}))

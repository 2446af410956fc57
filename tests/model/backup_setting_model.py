#!/usr/bin/env python3
"""The nodes agree on the latest backup setting, and one node writes that backup (rule 120).

An operator changes the setting twice, at any nodes. A change's version exceeds the clock and the node's own version.
Nodes send their setting at any time, and one node may die. The store has a lock, which admits one writer.
"""

import sys
from typing import Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

NODES, CHANGES = range(3), 2
ONCE, CLOCK, NO_STANDBY, NO_LOCK = MUTATIONS = ("a setting is sent only by the node that took it",
                                                "the clock alone gives the version", "no node stands by",
                                                "a writer takes no lock")
Id = Tuple[int, int]  # This is the version, and the node that has taken the setting.


class State(NamedTuple):
    settings: Tuple[Id, ...] = ((0, 0),) * len(NODES)
    writers: Tuple[Optional[Id], ...] = (None,) * len(NODES)
    changes: int = 0
    dead: Optional[int] = None


def check(_: str, mutation: str) -> None:
    def alive(s: State) -> list[int]:
        return [node for node in NODES if node != s.dead]

    def with_setting(s: State, node: int, setting: Id) -> State:
        return s._replace(settings=(*s.settings[:node], setting, *s.settings[node + 1:]))

    def with_writer(s: State, node: int, setting: Optional[Id]) -> State:
        return s._replace(writers=(*s.writers[:node], setting, *s.writers[node + 1:]))

    def moves(s: State) -> Iterator[Tuple[str, State]]:
        require(sum(writer is not None for writer in s.writers) <= 1, "two nodes write to the folder")
        for node in alive(s):
            own = s.settings[node]
            for clock in (1, 2) if s.changes < CHANGES else ():
                new = (clock if mutation == CLOCK else max(clock, own[0] + 1), node)
                require(new > own, "a change loses against the setting that it replaces")
                yield "change", with_setting(s, node, new)._replace(changes=s.changes + 1)
            if s.dead is None:
                yield "die", with_writer(s, node, None)._replace(dead=node)
            for peer in alive(s) if mutation != ONCE or own[1] == node else ():
                yield "send", with_setting(s, peer, max(own, s.settings[peer]))
            if s.writers[node] not in (None, own):
                yield "stop", with_writer(s, node, None)
            is_free = not any(s.writers) or mutation == NO_LOCK
            if own[0] > 0 and is_free and (mutation != NO_STANDBY or own[1] == node):
                yield "start", with_writer(s, node, own)

    def is_settled(s: State) -> bool:
        latest = max(s.settings[node] for node in alive(s))
        return all(s.settings[node] == latest for node in alive(s)) and (latest[0] == 0 or latest in s.writers)

    Graph(State(), moves).require_progress(is_settled, ("send", "stop", "start"))


if __name__ == "__main__":
    sys.exit(report(check, ["three nodes"], dict.fromkeys(MUTATIONS, "three nodes")))

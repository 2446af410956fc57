#!/usr/bin/env python3
"""A put-back tells a consumer group which of the restored entries it had delivered (rule 70).

A backup holds some entries of a stream, and its group has passed those up to a saved cursor. Clients read, rewind and
delete while restores put the entries back one by one. The group must deliver exactly the entries that are due.
"""

import sys
from typing import FrozenSet, Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require

IDS = frozenset(range(1, 6))
BACKUP = IDS - {2}
MUTATIONS = dict.fromkeys(["every restored entry is unread", "the present cursor decides",
                           "the cursor skips the entries before a restored one",
                           "entries that are present count as restored"], "one lane")
ALL_UNREAD, NO_HOLE, SKIPS, REPEATS = MUTATIONS


class State(NamedTuple):
    entries: FrozenSet[int] = IDS
    cursor: int = 0
    holes: FrozenSet[int] = frozenset()
    due: FrozenSet[int] = IDS  # Only the checker knows these entries.

    def unread(self) -> FrozenSet[int]:
        return frozenset(entry for entry in self.entries if entry > self.cursor or entry in self.holes)


def put_back(state: State, entry: int, saved: int, mutation: str) -> State:
    if entry not in state.entries:
        state = state._replace(entries=state.entries | {entry}, due=state.due | {entry} if entry > saved else state.due)
    elif mutation != REPEATS:
        return state
    if entry > saved or mutation == ALL_UNREAD:
        return state if entry > state.cursor or mutation == NO_HOLE else state._replace(holes=state.holes | {entry})
    skipped = range(0) if mutation == SKIPS else range(state.cursor + 1, entry)
    return state._replace(cursor=max(state.cursor, entry), holes=state.holes.union(skipped) - {entry})


def check(_: str, mutation: str) -> None:
    def moves(state: State) -> Iterator[Tuple[str, State]]:
        require(state.unread() <= state.due, "an entry is delivered again")
        require(state.due <= state.unread(), "an entry is never delivered")
        yield "rewind", State(state.entries, due=state.entries)
        for entry in sorted(state.unread())[:1]:
            yield "read", State(state.entries, max(state.cursor, entry), state.holes - {entry}, state.due - {entry})
        for entry in sorted(state.entries):
            yield f"delete {entry}", state._replace(entries=state.entries - {entry}, due=state.due - {entry})
        for entry in sorted(BACKUP):
            yield f"put back {entry}", put_back(state, entry, saved, mutation)

    for saved in range(max(IDS) + 1):
        Graph(State(), moves)


if __name__ == "__main__":
    sys.exit(report(check, ["one lane"], MUTATIONS))

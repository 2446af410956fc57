#!/usr/bin/env python3
"""A merge in steps survives checkpoints, damage and restarts, and no read sees a part of it (rule 91).

Each update increments all items of one key, so that a skipped step and a repeated step both show.
"""
import sys
from typing import Iterator, NamedTuple, Optional, Tuple

from state_graph import Graph, report, require

ITEMS, AMOUNTS = 2, (1, 10, 100)
MUTATIONS = dict.fromkeys(["a checkpoint omits the progress", "a checkpoint keeps the earlier update",
                           "a checkpoint forgets the damage", "a restart repeats the steps",
                           "the log is replayed first", "reads do not wait"], "one key")


class Image(NamedTuple):
    rows: Tuple[int, ...] = (0,) * ITEMS
    clock: int = 0
    amount: int = 0
    merged: int = ITEMS
    is_abandoned: bool = False

    def begin(self) -> "Image":
        return self._replace(clock=self.clock + 1, amount=AMOUNTS[self.clock], merged=0)

    def step(self) -> "Image":
        rows = tuple(value + self.amount * (at == self.merged) for at, value in enumerate(self.rows))
        return self._replace(rows=rows, merged=self.merged + 1)

    def finish(self) -> "Image":
        return self if self.merged == ITEMS else self.step().finish()


class State(NamedTuple):
    memory: Image = Image()
    disk: Image = Image()
    frozen: Optional[Image] = None
    synced: int = 0  # So many updates are durable and acknowledged.


def freeze(state: State, mutation: str) -> Image:
    if mutation == "a checkpoint omits the progress":
        return state.memory._replace(merged=ITEMS)
    if mutation == "a checkpoint keeps the earlier update" and state.disk.merged < ITEMS:
        return state.memory._replace(amount=state.disk.amount)
    if mutation == "a checkpoint forgets the damage":
        return state.memory._replace(is_abandoned=False)
    return state.memory


def recover(state: State, mutation: str) -> Image:
    image = state.disk
    if mutation == "a restart repeats the steps" and image.merged < ITEMS:
        image = image._replace(merged=0)
    while image.clock < state.synced:
        image = (image if mutation == "the log is replayed first" else image.finish()).begin().finish()
    return image.finish()


def check(_: str, mutation: str) -> None:
    def moves(state: State) -> Iterator[Tuple[str, State]]:
        memory = state.memory
        is_whole = memory.merged == ITEMS and not memory.is_abandoned
        if is_whole or mutation == "reads do not wait":
            require(set(memory.rows) == {sum(AMOUNTS[:memory.clock])}, "a read sees a part of an update")
        require(memory.clock >= state.synced, "an acknowledged update is lost")
        if is_whole and memory.clock < len(AMOUNTS):
            yield "log", state._replace(memory=memory.begin())
        if memory.merged < ITEMS:
            yield "step", state._replace(memory=memory.step())
            yield "damage", state._replace(memory=memory._replace(merged=ITEMS, is_abandoned=True))
        if state.frozen is None:
            yield "freeze", state._replace(frozen=freeze(state, mutation))
        elif state.frozen.clock <= state.synced:
            yield "write", state._replace(disk=state.frozen, frozen=None)
        yield "sync", state._replace(synced=memory.clock)
        yield "restart", state._replace(memory=recover(state, mutation), frozen=None)

    Graph(State(), moves)


if __name__ == "__main__":
    sys.exit(report(check, ["one key"], MUTATIONS))

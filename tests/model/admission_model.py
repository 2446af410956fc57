#!/usr/bin/env python3
"""Specifies rule 77 without its timers. Connections send commands of one or two writes through windows that hold one
write of each size. Every connection must keep its order, every command must end, and BUSY must mean that nothing of the
command was done."""

import sys
from typing import Iterator, NamedTuple, Tuple

from state_graph import Graph, report, require


class Write(NamedTuple):
    connection: int
    command: int
    size: str
    lock: str = ""  # The write "takes", "needs" or "ends" the only lock.


WRITES = (Write(0, 0, "large"), Write(0, 1, "small"), Write(1, 2, "large"), Write(1, 2, "large"),
          Write(2, 3, "small", "takes"), Write(2, 3, "small", "ends"), Write(3, 4, "small", "needs"))


class State(NamedTuple):
    stages: Tuple[str, ...] = ("new",) * len(WRITES)
    queue: Tuple[int, ...] = ()

    def move(self, number: int, stage: str) -> Tuple[str, "State"]:
        queue = tuple(other for other in self.queue if other != number) + (number,) * (stage == "deferred")
        return f"{stage} {number}", State(self.stages[:number] + (stage,) + self.stages[number + 1:], queue)


def moves(state: State, mutation: str) -> Iterator[Tuple[str, State]]:
    pairs = list(zip(WRITES, state.stages))
    is_locked = {write.lock for write, stage in pairs if stage == "done"} & {"takes", "ends"} == {"takes"}
    for number, (write, stage) in enumerate(pairs):
        earlier = {its for other, its in pairs[:number] if other.connection == write.connection}
        parts = [its for other, its in pairs if other.command == write.command]
        require(not {"refused", "done"} <= set(parts), "a refused command has an effect")
        require(stage != "running" or "deferred" not in earlier, "a write overtakes its connection")
        first = next((other for other in state.queue if WRITES[other].size == write.size), number)
        has_room = first == number and not any(its == "running" and other.size == write.size for other, its in pairs)
        is_suspended = "deferred" in earlier and mutation != "the connection goes on"
        if stage == "new" and "new" not in earlier and not is_suspended:
            is_exempt = write.lock in ("takes", "ends") and mutation != "locks are deferred"
            yield state.move(number, "running" if has_room or is_exempt else "deferred")
        if stage == "deferred" and has_room:
            yield state.move(number, "running")
        if stage == "deferred" and (len(parts) == 1 or mutation == "any write is refused"):
            yield state.move(number, "refused")
        if stage == "running" and not (write.lock == "needs" and is_locked):
            yield state.move(number, "done")


def check(_: str, mutation: str) -> None:
    graph = Graph(State(), lambda state: moves(state, mutation))
    graph.require_progress(lambda state: set(state.stages) <= {"done", "refused"}, ("running", "deferred", "done"))


if __name__ == "__main__":
    MUTATIONS = ("the connection goes on", "locks are deferred", "any write is refused")
    sys.exit(report(check, ["four connections"], dict.fromkeys(MUTATIONS, "four connections")))

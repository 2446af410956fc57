#!/usr/bin/env python3
"""Specifies rule 77 in two parts.

Connections send commands of one or two writes through windows that hold one write of each size. Every connection must
keep its order, every command must end, and BUSY must mean that nothing of the command was done.

Scripts wait for their turns at a healthy coordinator, which runs one script in each step of time. No script may time
out during its commit, and no script may be refused while it could still be served."""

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


TIMEOUT, COMMIT_MAX, SCRIPTS = 4, 2, 5


class Script(NamedTuple):
    is_patient: bool  # The client has named no timeout.
    time_left: int = TIMEOUT
    commit_left: int = 0


class Coordinator(NamedTuple):
    unsent: int = SCRIPTS
    waiting: Tuple[Script, ...] = ()
    committing: Tuple[Script, ...] = ()


def keep_waiting(script: Script, mutation: str) -> Tuple[Script, ...]:
    """Returns the script after one step of time in the queue, or nothing if it is refused."""
    if script.is_patient and mutation != "a waiting script times out":
        return (script,)
    reserve = {"a write begins until its timeout": 0, "a refusal comes early": COMMIT_MAX + 1}.get(mutation, COMMIT_MAX)
    later = script._replace(time_left=script.time_left - 1)
    if later.time_left >= max(reserve, 1):
        return (later,)
    require(not script.is_patient and later.time_left < COMMIT_MAX, "a script is refused although it can be served")
    return ()


def turn_moves(state: Coordinator, mutation: str) -> Iterator[Tuple[str, Coordinator]]:
    for is_patient in (False, True) if state.unsent else ():
        yield "arrival", state._replace(unsent=state.unsent - 1, waiting=state.waiting + (Script(is_patient),))
    for commit in range(1, COMMIT_MAX + 1):
        begun = state.committing + tuple(first._replace(commit_left=commit) for first in state.waiting[:1])
        require(all(one.time_left > 0 for one in begun), "a write ends as UNKNOWN")
        committing = tuple(Script(False, one.time_left - 1, one.commit_left - 1)
                           for one in begun if one.commit_left > 1)
        waiting = tuple(later for one in state.waiting[1:] for later in keep_waiting(one, mutation))
        yield "turn", Coordinator(state.unsent, waiting, committing)


def check(scenario: str, mutation: str) -> None:
    if scenario == "scripts":
        turns = Graph(Coordinator(), lambda state: turn_moves(state, mutation))
        turns.require_progress(lambda state: not state.waiting and not state.committing, ("turn",))
        return
    graph = Graph(State(), lambda state: moves(state, mutation))
    graph.require_progress(lambda state: set(state.stages) <= {"done", "refused"}, ("running", "deferred", "done"))


if __name__ == "__main__":
    OF_WINDOWS = ("the connection goes on", "locks are deferred", "any write is refused")
    OF_TURNS = ("a waiting script times out", "a write begins until its timeout", "a refusal comes early")
    sys.exit(report(check, ["four connections", "scripts"],
                    {**dict.fromkeys(OF_WINDOWS, "four connections"), **dict.fromkeys(OF_TURNS, "scripts")}))

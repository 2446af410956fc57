#!/usr/bin/env python3
"""SMOVE of one member among three sets, as a node before version 0.7 runs it (rule 24).

Coordinators still serve these requests during an upgrade. Current nodes use the commit of commit_model.py.

Each step of a move is one linearizable request on one key. A move holds the member in both of its sets, in the order
of the keys. It adds the member to the destination, and then removes it from the source. The program explores every
order of the steps of two moves, or of one move and an SREM. A fault ends any hold, as a failover or a stall does, or
stops a move for good. The program checks:

- Never lost: the member is in some set, unless an SREM has removed it.
- Taken once: of the commands that take the member out of the same set, at most one replies 1.
- No silent copy: unless a move has ended without a known result, no more sets have the member than before.
- Known results: without a fault, every command gets a known result, and no command waits for ever.
- No copy by waiting: a hold that ends before its move holds both keys makes no result unknown.

Then each condition is left out in turn, and the program shows what goes wrong without it.
"""

import sys
from collections import deque
from typing import Deque, Dict, Iterator, NamedTuple, Optional, Tuple, TypeVar

MUTATIONS = (
    "moves do not wait for a hold",
    "other writes do not wait for a hold",
    "holds are not taken in the order of the keys",
    "a move does not prove its hold on the source",
    "a move's addition waits for a hold",
    "a move removes before it adds",
    "a removal ignores the member's version",
    "a move replies 1 without its hold",
)
NOBODY, ABSENT = -1, 0
T = TypeVar("T")


class Command(NamedTuple):
    source: int
    destination: Optional[int]  # An SREM has none.
    step: int = 0
    seen: int = ABSENT  # the member's version in the source
    reply: str = ""


class State(NamedTuple):
    versions: Tuple[int, ...]  # of the member in each set
    commands: Tuple[Command, ...]
    holders: Tuple[int, ...] = (NOBODY,) * 3
    faults: int = 0
    has_late_fault: bool = False  # A fault has hit a move that had proven its hold.


def starts() -> Iterator[State]:
    for versions in ((0, 1, 0), (1, 1, 0)):
        for first in (0, 2):
            for second in (Command(1, 0), Command(1, 2), Command(first, 1), Command(1, None)):
                yield State(versions, (Command(1, first), second))


def replaced(values: Tuple[T, ...], index: int, value: T) -> Tuple[T, ...]:
    return values[:index] + (value,) + values[index + 1:]


def released(state: State, who: int, key: Optional[int] = None) -> State:
    return state._replace(holders=tuple(NOBODY if holder == who and key in (None, index) else holder
                                        for index, holder in enumerate(state.holders)))


def changed(state: State, who: int, command: Command) -> State:
    state = state._replace(commands=replaced(state.commands, who, command))
    return released(state, who) if command.reply else state


class Model:
    def __init__(self, mutation: str) -> None:
        self.mutation = mutation
        writes = ("remove", "add") if mutation == "a move removes before it adds" else ("add", "remove")
        self.steps = ("hold", "hold", "prove") + writes

    def waits(self, state: State, who: int, key: int) -> bool:
        is_move = state.commands[who].destination is not None
        ignores = "moves do not wait for a hold" if is_move else "other writes do not wait for a hold"
        return state.holders[key] not in (NOBODY, who) and self.mutation != ignores

    def hold(self, state: State, who: int, key: int) -> State:
        move = state.commands[who]
        after = move._replace(step=move.step + 1)
        if key == move.source:
            after = after._replace(seen=state.versions[key], reply="0" if state.versions[key] == ABSENT else "")
        return changed(state._replace(holders=replaced(state.holders, key, who)), who, after)

    def remove(self, state: State, who: int) -> Tuple[State, str]:
        move = state.commands[who]
        version = state.versions[move.source]
        if version == move.seen or (version != ABSENT and self.mutation == "a removal ignores the member's version"):
            return state._replace(versions=replaced(state.versions, move.source, ABSENT)), "1"
        is_sure = state.holders[move.source] == who or self.mutation == "a move replies 1 without its hold"
        return state, "1" if is_sure else "unknown"

    def advance(self, state: State, who: int) -> Optional[State]:
        """Returns the state after the command's next step, or None if the command has to wait."""
        move = state.commands[who]
        if move.destination is None:
            if self.waits(state, who, move.source):
                return None
            done = move._replace(reply="0" if state.versions[move.source] == ABSENT else "1")
            return changed(state._replace(versions=replaced(state.versions, move.source, ABSENT)), who, done)
        step, after = self.steps[move.step], move._replace(step=move.step + 1)
        if step == "prove":
            if state.holders[move.source] == who or self.mutation == "a move does not prove its hold on the source":
                return changed(state, who, after)
            return changed(released(state, who), who, move._replace(step=0))
        keys = [move.source, move.destination]
        if self.mutation != "holds are not taken in the order of the keys":
            keys.sort()
        key = keys[move.step] if step == "hold" else move.destination if step == "add" else move.source
        if self.waits(state, who, key) and (step != "add" or self.mutation == "a move's addition waits for a hold"):
            return None
        if step == "hold":
            return self.hold(state, who, key)
        reply = "1"
        if step == "add":
            state = state._replace(versions=replaced(state.versions, key, 2 + who))
        else:
            state, reply = self.remove(state, who)
        after = after._replace(reply=reply if after.step == len(self.steps) else "")
        return changed(released(state, who, key), who, after)

    def faults(self, state: State) -> Iterator[Tuple[str, State]]:
        if state.faults == 2:
            return
        for who, move in enumerate(state.commands):
            if move.reply or move.destination is None:
                continue
            hit = state._replace(faults=state.faults + 1, has_late_fault=state.has_late_fault or move.step > 2)
            if move.step > 2:
                yield f"move {who} stops", changed(hit, who, move._replace(reply="unknown"))
            for key in (key for key, holder in enumerate(state.holders) if holder == who):
                yield f"move {who} loses its hold in set {key}", released(hit, who, key)

    @staticmethod
    def wrong(start: State, state: State, is_stuck: bool) -> str:
        replies = [command.reply for command in state.commands]
        first, second = state.commands
        if is_stuck:
            return "the commands wait for each other"
        if not all(replies):
            return ""
        copies = sum(version != ABSENT for version in state.versions)
        if copies == 0 and (second.destination, second.reply) != (None, "1"):
            return "the member is lost"
        if first.source == second.source and replies == ["1", "1"]:
            return "the member is taken twice"
        if "unknown" not in replies and copies > sum(version != ABSENT for version in start.versions):
            return "the member is copied silently"
        return "a result is unknown" if "unknown" in replies and not state.has_late_fault else ""

    def explore(self, start: State) -> Optional[str]:
        """Returns a shortest run that goes wrong."""
        runs: Dict[State, Tuple[str, ...]] = {start: ()}
        queue: Deque[State] = deque(runs)
        while queue:
            state = queue.popleft()
            running = [who for who, command in enumerate(state.commands) if not command.reply]
            advanced = [(f"command {who} goes on", self.advance(state, who)) for who in running]
            steps = [(name, after) for name, after in advanced if after is not None]
            wrong = self.wrong(start, state, bool(running) and not steps)
            if wrong:
                return f"{wrong} after " + ", ".join(runs[state])
            for name, after in steps + list(self.faults(state)):
                if after not in runs:
                    runs[after] = runs[state] + (name,)
                    queue.append(after)
        return None if any(state.commands[0].reply == "1" for state in runs) else "the member is never moved"

    def first_wrong(self) -> Optional[str]:
        return next(filter(None, map(self.explore, starts())), None)


def main() -> int:
    wrong = Model("").first_wrong()
    print("the rule:", wrong or "holds")
    missed = 0
    for mutation in MUTATIONS:
        found = Model(mutation).first_wrong()
        print(f"{mutation}: {found or 'NOT NOTICED'}")
        missed += found is None
    return 1 if wrong or missed else 0


if __name__ == "__main__":
    sys.exit(main())

#!/usr/bin/env python3
"""Queue entries and the earlier writes of their connection (rule 50 of docs/internals/replication.md).

The model runs every program of four writes on three groups, as a pipeline and as a transaction. Requests take effect
in any order, and any request may fail. The requirements are:

- No reader sees an entry while an earlier write of another kind and group is missing.
- In a transaction, each group gets one update. If no order of these updates suits all entries, the first requirement
  holds as long as the transaction keeps its holds. Otherwise it also holds after the transaction has failed.
- No pipeline waits forever, and neither do two concurrent transactions.

Then each rule is changed in turn, and the program shows what goes wrong.
"""

import itertools
import sys
from typing import Collection, Iterator, NamedTuple, Optional, Sequence

MUTATIONS = ("an entry waits only for lower kinds", "an entry follows a failed write", "a group has no order",
             "groups run at their last writes", "early entries are not hidden", "entries are hidden for one update",
             "a transaction takes no holds first", "holds are taken in the order of the updates")
GROUPS, PLAIN = "abc", 0


class Write(NamedTuple):
    group: str
    kind: int


Program = Sequence[Write]


def jobs_of(program: Program, entry: int) -> set[int]:
    group, kind = program[entry]
    return {at for at in range(entry) if kind not in (PLAIN, program[at].kind) and program[at].group != group}


def check_pipeline(program: Program, mutation: str) -> Optional[str]:
    states = [("open",) * len(program)]
    for state in states:
        following = set()
        for at, write in enumerate(program):
            jobs = jobs_of(program, at)
            lane = {earlier for earlier in range(at) if program[earlier].group == write.group}
            if state[at] == "done" and any(state[job] != "done" for job in jobs):
                return "an entry of a pipeline overtakes its job"
            if state[at] == "done" and any(state[earlier] == "open" for earlier in lane):
                return "a write overtakes a write of its group"
            if mutation == "an entry waits only for lower kinds":
                jobs = {job for job in jobs if program[job].kind < write.kind}
            awaited = jobs if mutation == "a group has no order" else jobs | lane
            if state[at] != "open" or any(state[earlier] == "open" for earlier in awaited):
                continue
            following.add(state[:at] + ("failed",) + state[at + 1:])
            if all(state[job] == "done" for job in jobs) or mutation == "an entry follows a failed write":
                following.add(state[:at] + ("done",) + state[at + 1:])
        if "open" in state and not following:
            return "a pipeline waits forever"
        states += sorted(following.difference(states))
    return None


def order_of_updates(program: Program, mutation: str) -> list[str]:
    def place(group: str) -> int:
        writes = [at for at, write in enumerate(program) if write.group == group]
        entries = [at for at in writes if program[at].kind != PLAIN]
        if mutation == "groups run at their last writes":
            return writes[-1]
        return min([at for at in writes if at not in entries] + entries[-1:]) if entries else -1
    return sorted({write.group for write in program}, key=place)


def lacks_job(program: Program, visible: Collection[str], updated: Collection[str]) -> bool:
    return any(program[job].group not in updated
               for at, write in enumerate(program) if write.group in visible for job in jobs_of(program, at))


def has_suitable_order(program: Program) -> bool:
    pairs = [(job.group, entry.group) for job, entry in itertools.combinations(program, 2) if entry.kind != PLAIN]
    return any(all(order.index(job) <= order.index(entry) for job, entry in pairs)
               for order in itertools.permutations(GROUPS))


def check_transaction(program: Program, mutation: str) -> Optional[str]:
    updated: set[str] = set()
    hidden: set[str] = set()
    for group in order_of_updates(program, mutation):
        updated.add(group)
        if mutation == "entries are hidden for one update":
            hidden.clear()
        if lacks_job(program, [group], updated) and mutation != "early entries are not hidden":
            hidden.add(group)
        if lacks_job(program, updated - hidden, updated):
            return "an entry of a transaction overtakes its job"
        if hidden and has_suitable_order(program):
            return "a failure leaves an entry without its job, which another order avoids"
    return None


def check_rivals(orders: Sequence[Sequence[str]], mutation: str) -> Optional[str]:
    """Each of two transactions keeps the groups that it has held or updated until it ends."""
    def needs(order: Sequence[str]) -> list[str]:
        holds = order if mutation == "holds are taken in the order of the updates" else sorted(order)
        return [*order] if mutation == "a transaction takes no holds first" else [*holds, *order]
    first, second = map(needs, orders)
    states = [(0, 0)]
    for i, j in states:
        if i == len(first) or j == len(second):
            continue
        following = [(i + 1, j)] * (first[i] not in second[:j]) + [(i, j + 1)] * (second[j] not in first[:i])
        if not following:
            return "two transactions wait for each other"
        states += sorted(set(following).difference(states))
    return None


def findings(mutation: str) -> Iterator[Optional[str]]:
    for orders in itertools.product([*itertools.permutations(GROUPS, 2), *itertools.permutations(GROUPS)], repeat=2):
        yield check_rivals(orders, mutation)
    for program in itertools.product([Write(group, kind) for group in GROUPS for kind in range(3)], repeat=4):
        if GROUPS.startswith("".join(dict.fromkeys(write.group for write in program))):  # The names do not matter.
            yield check_transaction(program, mutation) or check_pipeline(program, mutation)


def main() -> int:
    wrong, *found = (next(filter(None, findings(mutation)), None) for mutation in ("", *MUTATIONS))
    print("the rules:", wrong or "hold")
    for mutation, what in zip(MUTATIONS, found):
        print(f"{mutation}: {what or 'NOT NOTICED'}")
    return 1 if wrong or None in found else 0


if __name__ == "__main__":
    sys.exit(main())
